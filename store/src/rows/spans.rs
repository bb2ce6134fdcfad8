//! Spans as traces: tables of traces, trees, the index of trace ids, and traces that lie in several pieces.
//!
//! Queries start at [`SpanChunks`]. Blocks from version 2 on store tables, trees and index. For all other pieces, the first
//! query computes them with the code that the seal uses, and the cache keeps them. See ADR 0022.
mod by_id;
mod by_start;
mod chunk;
mod chunks;
mod derived;
mod events;
mod index;
mod join;
mod pieces;
mod scan;
mod shown;
mod sieve;
mod source;
mod splits;
mod stream_values;
mod table;
#[cfg(test)]
mod tests;
mod tree;

pub(crate) use by_id::lookup;
pub use chunk::SpanChunk;
pub use chunks::{Joiner, SpanChunks};
pub(crate) use derived::{add_derived, decode_derived};
pub use events::EventColumns;
pub(crate) use index::{IndexEntry, encode_pages, pieces_with, split_rows_max};
pub use pieces::{TracePieces, joined_spans_max};
pub use scan::TraceScan;
pub(crate) use shown::ShownSpans;
pub(crate) use source::{PIECES_AHEAD, SpanSource};
pub(crate) use splits::NEAR_NS;
pub(crate) use stream_values::stream_values;
pub use table::{TraceEntry, TraceTable};
pub use tree::{Parent, Place, SpanKey, Tree, link_parents};

/// Id of a trace; zeros for rows without one.
pub type TraceId = [u8; 16];
