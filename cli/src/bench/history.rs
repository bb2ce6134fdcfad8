//! The cost of older data: the same searches over the same recent spans, alone and after the whole load.
use serde::Serialize;

use super::load::Load;
use super::measure::measure;
use super::queries::{Asked, QueryTime, search};
use super::target::Target;
use super::traces::TracesShape;
use crate::error::Error;

/// Answer times of searches over the recent spans.
#[derive(Clone, Debug, Serialize)]
pub(super) struct History {
    /// The older data, in multiples of the recent spans.
    pub(super) times: u32,
    pub(super) alone: Vec<QueryTime>,
    pub(super) after_load: Vec<QueryTime>,
}

/// Returns the load, moved back in time, and the recent spans that follow it at the same rate.
pub(super) fn shapes(load: TracesShape, times: u32) -> (TracesShape, TracesShape) {
    let span_ns = load.span_ns / i64::from(times);
    let recent = TracesShape { seed: !load.seed, spans: load.spans / u64::from(times), span_ns, ..load };
    (TracesShape { end_ns: load.end_ns - span_ns, ..load }, recent)
}

/// Sends and seals the recent spans, and times searches over their range.
pub(super) async fn search_recent(
    client: &reqwest::Client,
    recent: &Load,
    target: &Target,
    repeat: u32,
) -> Result<Vec<QueryTime>, Error> {
    let Some(asked) = Asked::over(recent, repeat) else { return Ok(Vec::new()) };
    match measure(client, recent, target, None).await?.flaw() {
        Some(flaw) => Err(Error::Bench(flaw)),
        None => search(client, target, asked).await,
    }
}
