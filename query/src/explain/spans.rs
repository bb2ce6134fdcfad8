//! The probes of spans: chooses the failed, slow and selected spans that are worth a comparison.
mod operations;
mod origin;
mod slow;

use std::collections::BTreeSet;

use trine_store::model::Value;

use self::operations::{Operation, Operations};
use super::ask::Asker;
use super::contrast::{Comparison, FACTOR, Role, TESTS};
use super::counts::{COUNT_MIN, rise, surprise};
use super::report::{Probe, Signal};
use super::rows::Rows;
use super::scope::Scope;
use super::steps::{Steps, best, sum};
use super::words;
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
}

impl Trouble {
    fn rows(&self) -> Rows {
        self.all.and(&self.condition)
    }
}

pub(super) async fn probe(ask: &Asker<'_>, scope: &Scope) -> Result<()> {
    let Some(operations) = &Operations::read(ask, &scope.services).await? else { return Ok(()) };
    ask.notes().signals.insert(Signal::Spans);
    if sum(&operations.total.before) == 0.0 {
        ask.leave_unfinished(Probe::Origin, "the baseline has no spans; choose another one");
    }
    if let Some(selected) = &scope.spans {
        of_selection(ask, operations, selected).await?;
    }
    of_failures(ask, operations).await?;
    let slow = slow::find(ask, operations).await?;
    if !slow.is_empty() {
        let any: Vec<String> = slow.iter().map(|trouble| format!("({})", trouble.rows().conditions())).collect();
        let any = format!("({})", any.join(" || "));
        let origins = origin::probe(ask, operations, (&any, "slow requests"), &slow).await?;
        compare(ask, operations, slow, &origins).await?;
    }
    of_traffic(ask, operations, &Operation::whole(&scope.services[0])).await
}

async fn of_selection(ask: &Asker<'_>, operations: &Operations, selected: &Rows) -> Result<()> {
    let counts = operations.count(ask, selected).await?;
    let services: Vec<_> = counts.iter().filter(|(operation, _)| operation.name.is_none()).collect();
    for (service, hits) in best(services, COMPARISONS_MAX, |(_, hits)| sum(&hits.now)) {
        let (all, words) = (&service.rows(), format!("selected traces of {service}"));
        let (selected, exposure) = (&selected.and(&all.conditions()), operations.spans(service));
        ask.report(Comparison { all, selected, hits, exposure, words, role: Role::Selection }.run(ask).await?);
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

async fn of_failures(ask: &Asker<'_>, operations: &Operations) -> Result<()> {
    let condition = failure(ask, operations).await?;
    let counts = operations.count(ask, &operations.rows.and(&condition)).await?;
    let has_risen = |operation: &Operation| rise(&counts[operation], operations.spans(operation), 2.0, TESTS).is_some();
    // An operation is compared by itself if the usual failures of its service would hide it.
    let is_hidden = |operation: &Operation| has_risen(operation) && !has_risen(&Operation::whole(&operation.service));
    let mut failed = Vec::new();
    for (operation, hits) in &counts {
        if sum(&hits.now) >= COUNT_MIN && (operation.name.is_none() || is_hidden(operation)) {
            failed.push(Trouble {
                operation: operation.clone(),
                all: operation.rows(),
                condition: condition.clone(),
                verb: "failed".to_owned(),
                hits: hits.clone(),
            });
        }
    }
    if failed.is_empty() {
        return Ok(());
    }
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
        ask.report(Comparison { all, selected, hits, exposure, words, role }.run(ask).await?);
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
        ask.report(Comparison { all, selected, hits, exposure, words, role: Role::Several }.run(ask).await?);
    }
    Ok(())
}

/// Looks for the sender of additional requests.
async fn of_traffic(ask: &Asker<'_>, operations: &Operations, service: &Operation) -> Result<()> {
    let (all, hits) = (&service.rows(), operations.spans(service));
    if rise(hits, &hits.lifetime(), FACTOR, TESTS).is_some_and(|rise| !rise.recurs) {
        let words = format!("traces of {service}");
        ask.report(Comparison { all, selected: all, hits, exposure: hits, words, role: Role::Origin }.run(ask).await?);
    }
    Ok(())
}
