//! Log lines for queries that read by column.
//!
//! Start at [`LogChunks`]. A chunk is a granule or a tail batch. Both show their lines by stream and time, so a *position*
//! in a chunk is not always the number of a stored row.
mod arrivals;
mod chunk;
mod chunks;
mod fields;
mod fresh;
mod repeats;
mod sorted;

pub use arrivals::Arrivals;
pub use chunk::LogChunk;
pub use chunks::{LogChunks, Stretch};
