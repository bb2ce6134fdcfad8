//! Counts the spans of a metrics query by time and labels.
mod compare;
mod counts;
mod measure;
mod once;
mod weights;

use self::compare::Compare;
use self::measure::Measure;
use self::weights::Weights;
use super::Shards;
use super::frames::Frames;
use super::visit::visit;
use crate::error::{Error, Result};
use crate::traceql::ast::Body;
use crate::traceql::counting::{Grid, counted, selection};
use crate::traceql::fragment::Series;
use crate::traceql::model::SearchMetrics;
use crate::traceql::parser::parse;
use crate::traceql::source::Range;
use crate::traceql::wire::encode_metrics;

/// Sends the partial series of all first-stage functions. The asking node merges those of threads as those of nodes.
pub(super) fn series(ask: &Series, shards: Shards<'_>, frames: &mut Frames<'_, '_>) -> Result<()> {
    let query = parse(&ask.query)?.bound(&frames.limits.sets)?;
    let Body::Metrics(expr) = &query.body else {
        return Err(Error::Unsupported { what: "series of a search".to_owned() });
    };
    let grid = Grid { start_ns: ask.start_ns, step_ns: ask.step_ns.max(1), count: ask.count };
    // The left edge belongs to the bucket before.
    let spans = (shards, Range { start_ns: grid.start_ns.saturating_add(1), end_ns: grid.end_ns() });
    let weights = Weights::of_query(&query);
    let mut metrics = SearchMetrics::default();
    for (function, counted) in (0..).zip(counted(expr)) {
        let partials = match selection(counted.function) {
            Some(selection) => visit(
                Compare::new(selection, grid, ask.exemplars, weights)?,
                counted.pipeline,
                spans,
                frames,
                &mut metrics,
            )?,
            None => visit(Measure::new(&counted, grid, ask, weights)?, counted.pipeline, spans, frames, &mut metrics)?,
        };
        partials.into_iter().try_for_each(|counts| counts.send(function, frames))?;
    }
    frames.metrics(encode_metrics(metrics, false))
}
