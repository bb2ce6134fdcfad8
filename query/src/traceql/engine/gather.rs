//! Scatters one request and takes the frames as they come.
use std::sync::Arc;

use futures::StreamExt;

use super::gaps::Gaps;
use crate::error::{Error, Result};
use crate::fragment::{Fragment, Language};
use crate::memory;
use crate::scatter::{Completeness, Item, QueryContext, Scatter};
use crate::traceql::fragment::{Ask, Frame, LargeOptions, encode_request};
use crate::traceql::model::SearchMetrics;
use crate::traceql::wire::decode_metrics;

/// What all shards said besides their frames' contents.
#[derive(Default)]
pub(super) struct Gathered {
    pub(super) metrics: SearchMetrics,
    pub(super) truncated: bool,
    pub(super) completeness: Completeness,
    pub(super) skipped: Gaps,
    shortened: Gaps,
}

/// Sends `ask` to all shards, and hands each frame to `take`. A skipped trace fails a strict query, and is a warning in others.
pub(super) async fn gather(
    scatter: &Arc<dyn Scatter>,
    ctx: &QueryContext,
    ask: Ask,
    take: &mut (dyn FnMut(Frame) -> Result<()> + Send),
) -> Result<Gathered> {
    let mut gathered = gather_with(scatter, ctx, ask, LargeOptions::default(), take).await?;
    match gathered.skipped.skipped_warning() {
        Some(message) if ctx.strict => Err(Error::Limit { message }),
        skipped => {
            // They come first, because a search has room for only one warning.
            for warning in [gathered.shortened.shortened_warning(), skipped].into_iter().flatten() {
                gathered.completeness.notes.insert(0, warning);
            }
            Ok(gathered)
        }
    }
}

/// Sends `ask` to all shards, or to the one that has the trace. The caller must report the large traces.
pub(super) async fn gather_with(
    scatter: &Arc<dyn Scatter>,
    ctx: &QueryContext,
    ask: Ask,
    options: LargeOptions,
    take: &mut (dyn FnMut(Frame) -> Result<()> + Send),
) -> Result<Gathered> {
    let trace: Option<[u8; 16]> = if let Ask::Trace(id) = &ask { id.as_slice().try_into().ok() } else { None };
    let fragment = Fragment { language: Language::TraceQl, payload: encode_request(ask, Some(options)).into() };
    let mut items = match trace {
        Some(id) => scatter.scatter_trace(ctx, &id, fragment),
        None => scatter.scatter(ctx, fragment),
    };
    let mut gathered = Gathered::default();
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
                for trace in &frame.sizes {
                    let gaps = if trace.is_skipped { &mut gathered.skipped } else { &mut gathered.shortened };
                    gaps.add(trace);
                }
                take(frame)?;
            }
            Item::ShardDone(answer) => gathered.completeness.add(answer),
            Item::Note(text) => gathered.completeness.note(text),
        }
    }
    Ok(gathered)
}
