//! The columnar engine of log entries and spans.
//!
//! A [`RowsHead`] takes applied parts, a [`RowsView`] is what readers see: heads and sealed [`Block`]s, merged and
//! deduplicated by natural key. Rows are kept in *granules*, one compressed column an attribute, with statistics and
//! filters that let readers skip them. Byte tables: `docs/formats/rows-block.md`.
mod attr_names;
mod block;
mod column;
mod columns;
mod config;
mod count;
mod demand;
mod distinct;
mod error;
mod fields;
mod filter;
mod foreign;
mod format;
mod freeze;
mod granule;
mod head;
mod logs;
mod measure;
mod merge;
mod needles;
mod piece;
mod presence;
mod reading;
mod region;
mod removal;
mod row;
mod run;
mod scan;
mod select;
mod slices;
mod spans;
mod stream;
mod stream_table;
mod tail;
mod templates;
#[cfg(test)]
mod tests;
mod view;
mod words;
mod write;

pub(crate) use block::decode_tables;
pub use block::{Block, BlockSummary, compact, compact_without, contents, recount, seal, seal_counted, verify};
pub(crate) use column::decode_columns;
pub use columns::{Chunk, Mask, Values};
pub use config::HeadConfig;
pub use count::CountRows;
pub use error::{Error, Result};
pub use fields::{FieldKey, FieldShape, Fields, Syntax};
pub use freeze::{FreezeJob, Frozen};
pub use head::{HeadStats, HeadView, RowsHead};
pub use logs::{Arrivals, LogChunk, LogChunks, Stretch};
pub use measure::MeasureStreams;
pub use needles::Needles;
pub(crate) use removal::test_of;
pub use removal::{CompileLineTest, Deletion, LineTest, Removal};
pub use row::{AttrRef, Row, RowBatch, TraceRows, ValueRef};
pub use scan::{AttrCondition, AttrTest, RowOrder, RowScan, ScanStats, StreamClass, StreamSelector};
pub use slices::Slice;
pub use spans::{
    EventColumns, Joiner, Parent, Place, SpanChunk, SpanChunks, SpanKey, TraceEntry, TraceId, TracePieces, TraceScan,
    TraceTable, Tree, joined_spans_max, link_parents,
};
pub use stream::{StreamInfo, StreamRef, StreamStats};
pub use templates::{Template, Templates};
pub use view::{RowsView, Scan};
