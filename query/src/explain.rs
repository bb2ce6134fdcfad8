//! Explain: ranks what differs between a time range and its baseline, over all three signals (ADR 0051).
//!
//! Probes are ordinary queries. A cheap query finds candidates, and exact counts confirm the best ones.
//!
//! ```text
//! scope                              from the subject to its services, streams and series
//! spans lines neighbours breakdown   the probes
//! contrast                           the values that set some spans or lines apart
//! ask rows times steps               queries, their texts, their times and their results
//! counts shift rank                  statistics and order; pure
//! names words report                 usual names of labels; sentences; the answer
//! ```
mod ask;
mod breakdown;
mod contrast;
mod counts;
mod lines;
mod names;
mod neighbours;
mod rank;
pub mod report;
mod rows;
mod scope;
mod shift;
mod spans;
mod steps;
mod times;
mod words;

use std::sync::Arc;
use std::time::Instant;

use futures::future::try_join3;

use self::ask::Asker;
pub use self::ask::Guard;
pub use self::lines::http_status;
pub use self::names::SERVICE_LABELS;
use self::report::{Explanation, Probe};
use self::scope::Scope;
pub use self::scope::Subject;
pub use self::times::{Range, Times};
use crate::across::InnerLimits;
use crate::error::Result;
use crate::scatter::{Completeness, QueryContext, Scatter};

const FINDINGS_MAX: usize = 20;
/// Findings that keep their plot.
const PLOTS_MAX: usize = 6;

/// One question, with the limits of its tenant.
pub struct Request<'a> {
    pub subject: Subject,
    pub times: Times,
    /// Shards that have not answered by then are left out, so that time remains for the others.
    pub shards_deadline: Instant,
    pub limits: InnerLimits,
    pub guard: &'a dyn Guard,
}

/// Runs all probes. A probe that meets a limit or the deadline is named in the answer, and its findings so far stay.
pub async fn explain(
    scatter: &Arc<dyn Scatter>,
    ctx: &QueryContext,
    request: &Request<'_>,
) -> Result<(Explanation, Completeness)> {
    let ask = &Asker::new(scatter, ctx, request);
    ask.find_missing_shards(request.shards_deadline).await;
    let scope = &Box::pin(Scope::of(ask, &request.subject)).await?;
    let mut metrics = neighbours::Neighbours::default();
    try_join3(
        ask.attempt(&[Probe::Attributes, Probe::Origin], Box::pin(spans::probe(ask, scope))),
        ask.attempt(&[Probe::Patterns, Probe::Fields], Box::pin(lines::probe(ask, scope))),
        ask.attempt(&[Probe::Neighbours], Box::pin(metrics.of_scope(ask, scope))),
    )
    .await?;
    ask.attempt(&[Probe::Neighbours], Box::pin(metrics.of_suspects(ask))).await?;

    let notes = std::mem::take(&mut *ask.notes());
    let mut findings = rank::rank(notes.candidates);
    let left_out = findings.len().saturating_sub(FINDINGS_MAX);
    findings.truncate(FINDINGS_MAX);
    findings.iter_mut().skip(PLOTS_MAX).for_each(|finding| finding.plot = None);
    let Times { now, before, .. } = request.times;
    let explanation = Explanation {
        start_ms: now.start_ms,
        end_ms: now.end_ms,
        baseline_start_ms: before.start_ms,
        baseline_end_ms: before.end_ms,
        services: scope.services.clone(),
        signals: notes.signals.into_iter().collect(),
        findings,
        left_out,
        unfinished: notes.unfinished,
    };
    Ok((explanation, notes.completeness))
}
