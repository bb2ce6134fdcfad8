//! The probes of spans: chooses the failed, slow and selected spans that are worth a comparison.
mod operations;
mod origin;
mod slow;

use std::collections::BTreeSet;

use trine_store::model::Value;

pub(super) use self::operations::Operation;
use self::operations::Operations;
use super::ask::{Asker, Shares};
use super::contrast::{Comparison, FACTOR, Role, TESTS};
use super::counts::{is_enough, rise, surprise};
use super::rank::Candidate;
use super::report::{Finding, Probe, Signal};
use super::rows::{self, Rows};
use super::scope::Scope;
use super::steps::{Steps, best, sum};
use super::suspects::Evidence;
use super::times::duration;
use super::{verdict, words};
use crate::error::Result;

/// Services or operations whose spans are compared, for each kind of trouble.
const COMPARISONS_MAX: usize = 5;
const FAILED: &str = "status = error";
/// Some libraries leave the status unset.
const HTTP_STATUS: [&str; 2] = ["span.http.response.status_code", "span.http.status_code"];

/// The failed or slow spans of a service or of one of its operations.
struct Trouble {
    operation: Operation,
    /// The spans that are compared: those of the operation, without names that are always slow.
    all: Rows,
    condition: String,
    /// Such as "failed" or "took over 270ms".
    verb: String,
    hits: Steps,
    evidence: Evidence,
    /// Its importance to the subject, from 0 to 1.
    size: f64,
}

impl Trouble {
    fn rows(&self) -> Rows {
        self.all.and(&self.condition)
    }
}

/// Reports the first trouble of the subject's service that has risen, for the verdict.
async fn judge(ask: &Asker<'_>, scope: &Scope, operations: &Operations, troubles: &[Trouble]) -> Result<()> {
    let is_of_subject = |trouble: &&Trouble| scope.is_service && trouble.operation.service == scope.services[0];
    let has_risen =
        |trouble: &&Trouble| rise(&trouble.hits, operations.spans(&trouble.operation), FACTOR, TESTS).is_some();
    let Some(trouble) = troubles.iter().filter(is_of_subject).find(has_risen) else { return Ok(()) };
    let (Trouble { operation, verb, .. }, rows) = (trouble, trouble.rows());
    let Shares { now, before, counts } = ask.shares(&trouble.all, &rows, verb).await?;
    let text = operation.share_text(verb, now, before);
    let change = Finding {
        signal: Signal::Spans,
        probe: Probe::Origin,
        text,
        score: 0.0,
        labels: Vec::new(),
        show: rows::query(rows.text(), ask.times.now),
        counts,
        plot: Some(trouble.hits.plot(ask.times, format!("traces that {verb}, per {}", duration(ask.times.step_ms)))),
    };
    ask.notes().judgement.changes.extend((now.value() > before.value()).then_some(change));
    Ok(())
}

pub(super) async fn probe(ask: &Asker<'_>, scope: &Scope) -> Result<()> {
    let Some(operations) = &Operations::read(ask, &scope.services).await? else { return Ok(()) };
    ask.notes().signals.insert(Signal::Spans);
    if sum(&operations.total.before) == 0.0 {
        ask.lack_baseline(Probe::Origin, "the baseline has no spans; choose another one");
    }
    if let Some(selected) = &scope.spans {
        of_selection(ask, operations, selected).await?;
    }
    of_failures(ask, scope, operations).await?;
    let slow = slow::find(ask, operations, &scope.services[0]).await?;
    judge(ask, scope, operations, &slow).await?;
    if !slow.is_empty() {
        let any: Vec<String> = slow.iter().map(|trouble| format!("({})", trouble.rows().conditions())).collect();
        let any = format!("({})", any.join(" || "));
        let origins = origin::probe(ask, operations, (&any, "slow requests"), &slow).await?;
        compare(ask, operations, slow, &origins).await?;
    }
    let subject = Operation::whole(&scope.services[0]);
    if scope.is_service {
        verdict::of_requests(ask, &subject.rows(), operations.spans(&subject)).await?;
    }
    of_traffic(ask, operations, &subject).await
}

async fn of_selection(ask: &Asker<'_>, operations: &Operations, selected: &Rows) -> Result<()> {
    let counts = operations.count(ask, selected).await?;
    let services: Vec<_> = counts.iter().filter(|(operation, _)| operation.name.is_none()).collect();
    for (service, hits) in best(services, COMPARISONS_MAX, |(_, hits)| sum(&hits.now)) {
        let (all, words) = (&service.rows(), format!("selected traces of {service}"));
        let (selected, exposure) = (&selected.and(&all.conditions()), operations.spans(service));
        let found = Comparison { all, selected, hits, exposure, words, role: Role::Selection }.run(ask).await?;
        ask.report(found.into_iter().map(|found| found.against(&service.service)));
    }
    Ok(())
}

/// The shortest condition for the failed spans of these services.
async fn failure(ask: &Asker<'_>, operations: &Operations) -> Result<String> {
    let query = format!(
        "{} | count_over_time() by ({})",
        operations.rows.and("status != error").text(),
        HTTP_STATUS.join(", ")
    );
    let answer = ask.spans(&query, ask.times.now, ask.times.now.ms()).await?;
    let unmarked = answer.series.iter().flat_map(|series| &series.labels).filter_map(|(name, status)| match status {
        Value::Int(500..600) => Some(format!(" || {name} >= 500")),
        Value::Str(text) if text.len() == 3 && text.starts_with('5') => Some(format!(r#" || {name} =~ "5..""#)),
        _ => None,
    });
    let unmarked = String::from_iter(unmarked.collect::<BTreeSet<_>>());
    Ok(if unmarked.is_empty() { FAILED.to_owned() } else { format!("({FAILED}{unmarked})") })
}

async fn of_failures(ask: &Asker<'_>, scope: &Scope, operations: &Operations) -> Result<()> {
    let condition = failure(ask, operations).await?;
    let counts = operations.count(ask, &operations.rows.and(&condition)).await?;
    let has_risen = |operation: &Operation| rise(&counts[operation], operations.spans(operation), 2.0, TESTS).is_some();
    // An operation is compared by itself if the usual failures of its service would hide it.
    let is_hidden = |operation: &Operation| has_risen(operation) && !has_risen(&Operation::whole(&operation.service));
    let mut failed = Vec::new();
    for (operation, hits) in &counts {
        let is_frequent = is_enough(sum(&hits.now), sum(&hits.before), operations.spans(operation), TESTS);
        if is_frequent && (operation.name.is_none() || is_hidden(operation)) {
            failed.push(Trouble {
                operation: operation.clone(),
                all: operation.rows(),
                condition: condition.clone(),
                verb: "failed".to_owned(),
                hits: hits.clone(),
                evidence: Evidence::Failures,
                size: 1.0,
            });
        }
    }
    if failed.is_empty() {
        return Ok(());
    }
    judge(ask, scope, operations, &failed).await?;
    let origins = origin::probe(ask, operations, (&condition, "failures"), &failed).await?;
    compare(ask, operations, failed, &origins).await
}

/// Compares within each service, because services differ in most attributes anyway. `origins` are services.
async fn compare(ask: &Asker<'_>, operations: &Operations, troubles: Vec<Trouble>, origins: &[String]) -> Result<()> {
    let is_origin = |trouble: &Trouble| origins.contains(&trouble.operation.service);
    let troubles = best(troubles, COMPARISONS_MAX, |trouble| {
        let (hits, all) = (&trouble.hits, operations.spans(&trouble.operation));
        let z = surprise(sum(&hits.now), sum(&hits.before), sum(&all.before).max(1.0) / sum(&all.now).max(1.0));
        z + if is_origin(trouble) { 1e6 } else { 0.0 }
    });
    for trouble in &troubles {
        let Trouble { operation, verb, hits, .. } = trouble;
        let (all, selected, exposure) = (&trouble.all, &trouble.rows(), operations.spans(operation));
        let role = if origins.is_empty() || is_origin(trouble) { Role::Origin } else { Role::Caller };
        let words = format!("traces that {verb} in {operation}");
        let mut found = Comparison { all, selected, hits, exposure, words, role }.run(ask).await?;
        for Candidate { blame, .. } in &mut found {
            blame.size *= trouble.size;
            blame.evidence = match role {
                Role::Caller => Evidence::Symptom,
                _ if trouble.evidence == Evidence::Slowness => Evidence::Slowness,
                _ => Evidence::Values,
            };
        }
        ask.report(found.into_iter().map(|found| found.against(&operation.service)));
    }
    // Services with one pod each may share a node.
    let several: Vec<&Trouble> = troubles.iter().filter(|trouble| is_origin(trouble)).collect();
    if origins.len() > 1 && several.len() > 1 {
        let any: Vec<String> = several.iter().map(|trouble| format!("({})", trouble.rows().conditions())).collect();
        let (all, exposure) = (&operations.rows, &operations.total);
        let (selected, hits) = (
            &all.and(&format!("({})", any.join(" || "))),
            &Steps::total(ask.times, several.iter().map(|trouble| &trouble.hits)),
        );
        let names: Vec<String> = several.iter().map(|trouble| words::name(&trouble.operation.service)).collect();
        let words = format!(
            "traces that {} in {}",
            if several[0].verb == "failed" { "failed" } else { "were slow" },
            names.join(" or ")
        );
        let mut found = Comparison { all, selected, hits, exposure, words, role: Role::Several }.run(ask).await?;
        let services = Vec::from_iter(several.iter().map(|trouble| trouble.operation.service.clone()));
        for Candidate { blame, .. } in &mut found {
            (blame.services, blame.evidence) = (services.clone(), several[0].evidence);
        }
        ask.report(found);
    }
    Ok(())
}

/// Looks for the sender of additional requests.
async fn of_traffic(ask: &Asker<'_>, operations: &Operations, service: &Operation) -> Result<()> {
    let (all, hits) = (&service.rows(), operations.spans(service));
    if rise(hits, &hits.lifetime(), FACTOR, TESTS).is_some_and(|rise| !rise.recurs) {
        let words = format!("traces of {service}");
        let found = Comparison { all, selected: all, hits, exposure: hits, words, role: Role::Origin }.run(ask).await?;
        ask.report(found.into_iter().map(|found| found.against(&service.service)));
    }
    Ok(())
}
