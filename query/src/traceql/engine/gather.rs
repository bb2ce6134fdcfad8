//! Scatters one request and takes the frames as they come.
use std::sync::Arc;

use futures::StreamExt;
use prost::Message;

use crate::error::Result;
use crate::fragment::{Fragment, Language};
use crate::memory;
use crate::scatter::{Completeness, Item, QueryContext, Scatter};
use crate::traceql::fragment::{Ask, Frame, Request};
use crate::traceql::model::SearchMetrics;
use crate::traceql::wire::decode_metrics;

/// What all shards said besides their frames' contents.
pub(super) struct Gathered {
    pub(super) metrics: SearchMetrics,
    pub(super) truncated: bool,
    pub(super) completeness: Completeness,
}

/// Sends `ask` to all shards, or to the one that has the trace, and hands each frame to `take`.
pub(super) async fn gather(
    scatter: &Arc<dyn Scatter>,
    ctx: &QueryContext,
    ask: Ask,
    take: &mut (dyn FnMut(Frame) -> Result<()> + Send),
) -> Result<Gathered> {
    let trace: Option<[u8; 16]> = if let Ask::Trace(id) = &ask { id.as_slice().try_into().ok() } else { None };
    let fragment = Fragment { language: Language::TraceQl, payload: Request::new(ask).encode_to_vec().into() };
    let mut items = match trace {
        Some(id) => scatter.scatter_trace(ctx, &id, fragment),
        None => scatter.scatter(ctx, fragment),
    };
    let mut gathered =
        Gathered { metrics: SearchMetrics::default(), truncated: false, completeness: Completeness::default() };
    while let Some(item) = items.next().await {
        match item? {
            Item::Frame(bytes) => {
                crate::aside::weigh(ctx, bytes.len() as u64).await?;
                let _decoding = memory::decoding(&ctx.memory, bytes.len())?;
                let frame = Frame::read(&bytes)?;
                if let Some(metrics) = frame.metrics {
                    gathered.metrics.add(decode_metrics(metrics));
                    gathered.truncated |= metrics.truncated;
                }
                take(frame)?;
            }
            Item::ShardDone(answer) => gathered.completeness.add(answer),
            Item::Note(text) => gathered.completeness.note(text),
        }
    }
    Ok(gathered)
}
