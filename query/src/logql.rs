//! LogQL: parse and plan on the node that was asked, one fragment a node beside the data, merge.
//!
//! Start at [`engine`] for the calls that `api` makes and at [`local`] for what a node does with a fragment. [`ast`] and
//! [`parser`] know the whole language.
pub mod answer;
pub mod ast;
pub mod engine;
mod filters;
pub mod fragment;
mod lexer;
pub mod local;
mod metadata_name;
pub mod parser;
mod pipeline;
mod plan;
mod print;
mod series_labels;
mod state;
pub mod templates;
mod units;

pub use answer::{
    Direction, IndexStats, LogAnswer, LogEntry, LogInstant, LogQuery, LogStats, LogStream, LogValue, MatrixSeries,
    Metadata, SeriesLimit, VectorSample, Volume, VolumeBy, VolumeQuery,
};
pub use engine::{
    Arrival, PatternSeries, Patterns, Tail, TailLine, index_stats, index_volume, instant, instant_within, label_values,
    labels, patterns, query_range, query_range_within, series,
};
pub use filters::scatter_of_selector;
pub use metadata_name::metadata_name;
pub use parser::{check_storable, parse, parse_selector};
pub use pipeline::{ANSI, Digest, Host, LineSelector, StageScope, StageTemplate, TemplateError, logfmt_pairs};
pub(crate) use pipeline::{LineBuffers, LineStages};
pub use series_labels::SeriesLabels;
pub use units::parse_bytes;

use crate::error::Result;

/// Longest query text that is looked at, in bytes.
pub const QUERY_BYTES_MAX: usize = 131_072;
/// Most series of a metric query's answer, if the caller names no other limit.
pub const SERIES_MAX: usize = 500;

/// The query in its canonical, indented form. Fails with [`crate::Error::Parse`].
pub fn format(query: &str) -> Result<String> {
    Ok(print::pretty(&parse(query)?))
}
