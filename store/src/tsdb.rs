//! The time-series engine.
//!
//! A [`MetricsHead`] takes parts; its [`HeadView`]s and sealed [`Block`]s make a [`MetricsView`], which is all that
//! readers see. [`seal`] writes a head into a block.
mod block;
mod chunk;
mod error;
mod estimate;
mod head;
mod merge;
mod rollup;
#[cfg(test)]
mod tests;
mod times;
mod view;

pub(crate) use block::decode_tables;
pub use block::{
    Block, BlockCache, BlockSizes, BlockSummary, compact, compact_with_rollups, contents, recount, retain_tenants,
    seal, seal_counted, seal_view, verify, without_waiting,
};
pub use chunk::blobs::{pack, unpack};
pub(crate) use chunk::decode_columns;
pub use error::{Error, Result};
pub use estimate::{Estimate, Probe, SelectorKey};
pub use head::{FreezeJob, Frozen, HeadConfig, HeadStats, HeadView, MetricsHead, SeriesRef};
pub use rollup::{Gap, Summary, fits_rollups};
pub use view::{
    Batch, CountSeries, FamilyMetadata, FloatReader, MetricsView, Presence, Series, SeriesSet, TextSet, ViewStats,
};
