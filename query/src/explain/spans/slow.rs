//! Finds operations that got slower, and the duration that divides their slow spans from the others.
//!
//! A twentieth of all spans is above the baseline's 95th percentile, which would hide a few very slow ones. So each power of
//! two above it is tried, too.
use std::collections::BTreeMap;

use super::Trouble;
use super::operations::{Operation, Operations};
use crate::error::Result;
use crate::explain::ask::Asker;
use crate::explain::contrast::TESTS;
use crate::explain::counts::{COUNT_MIN, Rise, rise};
use crate::explain::report::Signal;
use crate::explain::steps::{Steps, best, sum};

/// Factor by which slow spans must rise.
const FACTOR: f64 = 2.0;
/// Distance from the 95th percentile, for changes that stay within a power of two.
const MARGIN: f64 = 1.1;
const SLOW_SHARE_MAX: f64 = 0.05;
const TROUBLES_MAX: usize = 8;

pub(super) async fn find(ask: &Asker<'_>, operations: &Operations) -> Result<Vec<Trouble>> {
    let tests = operations.durations.values().map(|powers| powers.len().div_ceil(2)).sum::<usize>().max(TESTS);
    let mut by_service: BTreeMap<&str, Vec<(&Operation, f64, Rise)>> = BTreeMap::new();
    for (operation, powers) in &operations.durations {
        if let Some((limit_ns, rise)) = best_limit(ask, powers, tests) {
            by_service.entry(&operation.service).or_default().push((operation, limit_ns, rise));
        }
    }
    let mut chosen = Vec::new();
    for risen in by_service.into_values() {
        // One limit for the whole service is simpler, unless the usual spans of another name drown the slow ones.
        let mut risen =
            best(risen, 2, |(operation, _, rise)| rise.z * if operation.name.is_none() { 1.2 } else { 1.0 });
        let is_whole = risen[0].0.name.is_none();
        risen.retain(|(operation, ..)| operation.name.is_none() == is_whole);
        chosen.extend(risen);
    }
    let mut limits: Vec<_> = best(chosen, TROUBLES_MAX, |(.., rise)| rise.z)
        .into_iter()
        .map(|(operation, ns, _)| (operation.clone(), ns))
        .collect();
    if limits.is_empty() {
        limits = slightly_slower(ask, operations).await?;
    }
    let mut troubles = Vec::new();
    for (operation, limit_ns) in limits {
        let limit = duration(limit_ns);
        let condition = format!("duration > {limit}");
        let hits = ask.steps(&operation.rows().and(&condition)).await?;
        if rise(&hits, operations.spans(&operation), FACTOR, tests).is_some_and(|rise| !rise.recurs) {
            troubles.push(Trouble { operation, condition, verb: format!("took over {limit}"), hits });
        }
    }
    Ok(troubles)
}

/// The limit in ns above which the spans have risen most clearly.
fn best_limit(ask: &Asker<'_>, powers: &BTreeMap<i32, Steps>, tests: usize) -> Option<(f64, Rise)> {
    let all = Steps::total(ask.times, powers.values());
    let tried = powers.keys().skip(1).filter_map(|power| {
        let above = Steps::total(ask.times, powers.range(power..).map(|(_, steps)| steps));
        let rise = rise(&above, &all, FACTOR, tests).filter(|rise| !rise.recurs)?;
        (sum(&above.now) - rise.excess <= SLOW_SHARE_MAX * sum(&all.now)).then_some((f64::from(power - 1).exp2(), rise))
    });
    tried.max_by(|a, b| a.1.z.total_cmp(&b.1.z))
}

/// Operations in which a fifth of the spans is slow now, each with its limit in ns.
async fn slightly_slower(ask: &Asker<'_>, operations: &Operations) -> Result<Vec<(Operation, f64)>> {
    let mut quantiles = Vec::new();
    for (quantile, range) in [(1.0 - SLOW_SHARE_MAX, ask.times.before), (0.8, ask.times.now)] {
        let query = format!(
            "{} | quantile_over_time(duration, {quantile}) by ({}) with (precise=true)",
            operations.rows.text(),
            operations.by
        );
        let series = ask.instant(Signal::Spans, &query, range).await?;
        quantiles.push(
            series
                .iter()
                .filter_map(|(labels, s)| Some((Operation::of(labels).last()?, s * 1e9)))
                .collect::<BTreeMap<_, _>>(),
        );
    }
    let limits = quantiles[0].iter().map(|(operation, ns)| (operation.clone(), MARGIN * ns));
    let slower = limits.filter(|(operation, limit_ns)| {
        sum(&operations.spans(operation).now) >= COUNT_MIN
            && quantiles[1].get(operation).is_some_and(|ns| ns > limit_ns)
    });
    Ok(best(slower, TROUBLES_MAX, |(operation, limit_ns)| quantiles[1][operation] / limit_ns))
}

/// Two significant digits, as TraceQL takes them.
fn duration(ns: f64) -> String {
    let units = [(1e9, "s"), (1e6, "ms"), (1e3, "us")];
    let (size, unit) = units.into_iter().find(|(size, _)| ns >= *size).unwrap_or((1.0, "ns"));
    format!("{}{unit}", format!("{:.1e}", ns / size).parse().unwrap_or(ns / size))
}
