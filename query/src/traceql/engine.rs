//! Asks the shards, merges their frames, and gives the answers that `api` words.
mod gather;
mod merge;
mod metrics;
mod search;
mod slices;
mod tags;

use std::sync::Arc;

use crate::error::Result;
use crate::scatter::{QueryContext, Scatter};
use crate::traceql::fragment::Ask;
use crate::traceql::model::TraceAnswer;
use crate::traceql::source::span_bytes;
use crate::traceql::trace::deduplicated;
use crate::traceql::wire;
use crate::traceql::zipkin::untangle;

pub use metrics::{Exemplar, MetricsAnswer, MetricsRequest, MetricsSeries, metrics, metrics_in_slices};
pub(crate) use search::values;
pub use search::{search, search_in_slices};
pub use slices::OnSlice;
pub use tags::{INTRINSIC_TAGS, tag_values, tag_values_v1, tags, tags_v1};

/// All spans of one trace; none when no shard knows it. A server span that shares its id with a client span, as Zipkin has
/// it, is given an id of its own below the client's.
pub async fn trace_by_id(scatter: &Arc<dyn Scatter>, ctx: &QueryContext, id: [u8; 16]) -> Result<TraceAnswer> {
    let (mut spans, mut held) = (Vec::new(), ctx.memory.open());
    let gathered = gather::gather(scatter, ctx, Ask::Trace(id.to_vec()), &mut |frame| {
        let more = wire::spans(&frame)?;
        held.add(more.iter().map(span_bytes).sum())?;
        spans.extend(more);
        Ok(())
    })
    .await?;
    let spans = untangle(deduplicated(spans));
    let held = Some(Arc::new(held));
    Ok(TraceAnswer { spans, metrics: gathered.metrics, completeness: gathered.completeness, held })
}
