//! TraceQL: queries over whole traces, trace by id, search by tags, tag names and values.
//!
//! Start at [`engine`]: it parses the text ([`model`] has what goes in and comes out), scatters one fragment, and merges.
//! A trace lives whole in one shard, so a shard evaluates complete traces and the asking node only merges hits.
pub mod ast;
mod columns;
mod conditions;
mod counting;
pub mod engine;
mod eval;
pub mod filter;
pub(crate) mod filters;
mod folded;
pub(crate) mod fragment;
mod keeping;
mod large;
mod legacy;
pub(crate) mod lenient;
mod lexer;
pub(crate) mod local;
pub mod model;
pub mod parser;
mod precise;
mod print;
mod scalar;
mod some_groups;
mod source;
mod table;
mod trace;
pub mod validate;
pub(crate) mod wire;
mod zipkin;

#[cfg(test)]
mod tests;

pub use engine::{
    Exemplar, INTRINSIC_TAGS, MetricsAnswer, MetricsRequest, MetricsSeries, OnSlice, count_trace, first_series,
    metrics, metrics_in_slices, search, search_in_slices, tag_values, tag_values_v1, tags, tags_v1, trace_by_id,
    trace_slice, trace_with_filter,
};
pub use filter::{Around, FilteredTrace, TraceFilter};
pub use filters::refuse_filters;
pub use keeping::{check_keep_rule, estimate_keeping, keep_fragment};
pub use model::{
    ROOT_MISSING, ScopeTags, SearchAnswer, SearchMetrics, SearchQuery, SearchRequest, ServiceStats, SpanHit, SpanRow,
    SpanSetHit, SpanStream, TagScope, TagType, TagValue, TagValuesAnswer, TagsAnswer, TraceAnswer, TraceHit, TraceSize,
};
