//! Explain: says what changed between a time range and its baseline, and names the services that may have caused it (ADR 0051).
//!
//! Probes are ordinary queries. A cheap query or a sample finds candidates, and exact counts confirm the best ones.
//!
//! ```text
//! scope                              from the subject to its services, streams and series
//! spans lines neighbours breakdown   the probes that compare counts and series
//! requests                           the probes that look into a sample of whole traces
//! saturation walk                    use of limits; the service graph of a subject without spans
//! contrast                           the values that set some spans or lines apart
//! verdict changes                    what changed for the subject; new versions, restarts and events of a suspect
//! ask rows times steps               queries, their texts, their times and their results
//! counts shift graph rank suspects   statistics and order; pure
//! names words report                 usual names of labels; sentences; the answer
//! ```
mod ask;
mod breakdown;
mod changes;
mod contrast;
mod counts;
mod graph;
mod lines;
mod names;
mod neighbours;
mod rank;
pub mod report;
mod requests;
mod rows;
mod saturation;
mod scope;
mod shift;
mod spans;
mod steps;
mod suspects;
mod times;
mod verdict;
mod walk;
mod words;

use std::sync::Arc;
use std::time::Instant;

use futures::future::try_join4;

use self::ask::Asker;
pub use self::ask::Guard;
pub use self::lines::http_status;
pub use self::names::SERVICE_LABELS;
use self::report::{Explanation, Probe, Signal};
use self::scope::Scope;
pub use self::scope::Subject;
use self::suspects::Accused;
pub use self::times::{Range, Times};
use crate::across::InnerLimits;
use crate::error::Result;
use crate::scatter::{Completeness, QueryContext, Scatter};

/// One question, with the limits of its tenant.
pub struct Request<'a> {
    pub subject: Subject,
    pub times: Times,
    /// The present, in Unix ms.
    pub now_ms: i64,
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
    probe(ask, scope).await?;

    let Accused { mut suspects, findings, left_out } = {
        let mut notes = ask.notes();
        let candidates = std::mem::take(&mut notes.candidates);
        let case = suspects::Case {
            services: &scope.services,
            own: scope.own(),
            is_service: scope.is_service,
            calls: &notes.calls,
            waiting: &notes.waiting,
            has_requests: notes.judgement.has_requests,
        };
        case.accuse(candidates)
    };
    for suspect in &mut suspects {
        let changes = changes::of(ask, &suspect.service);
        suspect.changes = ask.attempt(&[Probe::Neighbours], Box::pin(changes)).await?;
    }
    let verdict = verdict::give(ask, scope, !findings.is_empty());
    let notes = std::mem::take(&mut *ask.notes());
    let Times { now, before, .. } = request.times;
    let explanation = Explanation {
        start_ms: now.start_ms,
        end_ms: now.end_ms,
        baseline_start_ms: before.start_ms,
        baseline_end_ms: before.end_ms,
        services: scope.services.clone(),
        signals: notes.signals.into_iter().collect(),
        verdict,
        suspects,
        findings,
        left_out,
        unfinished: notes.unfinished,
    };
    Ok((explanation, notes.completeness))
}

async fn probe(ask: &Asker<'_>, scope: &Scope) -> Result<()> {
    let streams = &ask.attempt(&[Probe::Patterns, Probe::Fields], Box::pin(scope.labels(ask, Signal::Logs))).await?;
    let series = &ask.attempt(&[Probe::Neighbours], Box::pin(scope.labels(ask, Signal::Metrics))).await?;
    let mut metrics = neighbours::Neighbours::new(scope);
    let of_metrics = async {
        ask.attempt(&[Probe::Neighbours], Box::pin(saturation::probe(ask, scope, series))).await?;
        ask.attempt(&[Probe::Neighbours], Box::pin(metrics.of_scope(ask, series))).await
    };
    try_join4(
        ask.attempt(&[Probe::Attributes, Probe::Origin], Box::pin(spans::probe(ask, scope))),
        ask.attempt(&[Probe::Origin], Box::pin(requests::probe(ask, scope, streams))),
        ask.attempt(&[Probe::Patterns, Probe::Fields], Box::pin(lines::probe(ask, scope, streams))),
        of_metrics,
    )
    .await?;
    if !ask.notes().judgement.has_requests {
        ask.attempt(&[Probe::Origin], Box::pin(walk::probe(ask, scope, series))).await?;
    }
    ask.attempt(&[Probe::Neighbours], Box::pin(metrics.of_suspects(ask))).await
}
