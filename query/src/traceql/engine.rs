//! Asks the shards, merges their frames, and gives the answers that `api` words.
mod gaps;
mod gather;
mod lookup;
mod merge;
mod metrics;
mod search;
mod slices;
mod tags;

pub use lookup::{count_trace, trace_by_id, trace_slice, trace_with_filter};
pub use metrics::{Exemplar, MetricsAnswer, MetricsRequest, MetricsSeries, first_series, metrics, metrics_in_slices};
pub(crate) use search::values;
pub use search::{search, search_in_slices};
pub use slices::OnSlice;
pub use tags::{INTRINSIC_TAGS, tag_values, tag_values_v1, tags, tags_v1};
