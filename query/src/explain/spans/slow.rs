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
use crate::explain::counts::{COUNT_MIN, rise};
use crate::explain::report::Signal;
use crate::explain::rows::{Rows, differs};
use crate::explain::steps::{Steps, best, sum};
use crate::explain::suspects::Evidence;
use crate::explain::times::{Range, Times};

/// Factor by which slow spans must rise.
const FACTOR: f64 = 2.0;
/// Distance from the 95th percentile, for changes that stay within a power of two.
const MARGIN: f64 = 1.1;
const SLOW_SHARE_MAX: f64 = 0.05;
const PART_SPANS: f64 = 50_000.0;
const TROUBLES_MAX: usize = 8;
/// Names that the limit of a whole service may leave out.
const LEFT_OUT_MAX: usize = 10;
/// A slow span that takes less than this share of a slow request of the subject explains nothing.
const SIZE_MIN: f64 = 0.1;

/// A duration above which the spans of an operation seem to have risen.
struct Limit {
    operation: Operation,
    all: Rows,
    ns: f64,
    /// Orders the limits of one search.
    clarity: f64,
}

/// `subject` is the service whose usual durations give the scale.
pub(super) async fn find(ask: &Asker<'_>, operations: &Operations, subject: &str) -> Result<Vec<Trouble>> {
    let tests = operations.durations.values().map(|powers| powers.len().div_ceil(2)).sum::<usize>().max(TESTS);
    let all: Vec<_> = operations.durations.iter().collect();
    let mut limits = Vec::new();
    for service in all.chunk_by(|a, b| a.0.service == b.0.service) {
        let (whole, names) = (service[0], &service[1..]);
        let named = best(names.iter().filter_map(|own| best_limit(ask, *own, &[], tests)), 2, |limit| limit.clarity);
        // One limit for the whole service is simpler, so it wins unless that of a name is much clearer.
        match best_limit(ask, whole, names, tests)
            .filter(|own| named.iter().all(|other| other.clarity < 1.2 * own.clarity))
        {
            Some(limit) => limits.push(limit),
            None => limits.extend(named),
        }
    }
    // A part of each range tells whether all of it is worth reading.
    let (Times { now, before, .. }, parts) =
        (ask.times, (sum(&operations.total.now) / PART_SPANS).clamp(1.0, 10.0) as i64);
    if limits.is_empty()
        && !slightly_slower(ask, operations, before.part(3 * parts, 6 * parts), now.part(2 * parts / 3, parts))
            .await?
            .is_empty()
    {
        limits = slightly_slower(ask, operations, before, now).await?;
    }
    let scale_ns = operations.typical_ns(&Operation::whole(subject), 0.0, 0.9, |steps| &steps.before);
    let size_of = |limit: &Limit| {
        let slow_ns = operations.typical_ns(&limit.operation, limit.ns, 0.5, |steps| &steps.now);
        if scale_ns > 0.0 { (slow_ns / scale_ns / SIZE_MIN).log10().min(1.0) } else { 1.0 }
    };
    limits.retain(|limit| size_of(limit) > 0.0 || limit.operation.service == subject);
    let order = |limit: &Limit| limit.clarity + if limit.operation.service == subject { 1e6 } else { 0.0 };
    let mut troubles = Vec::new();
    for limit in best(limits, TROUBLES_MAX, order) {
        let size = size_of(&limit).max(0.0);
        let Limit { operation, all, ns, .. } = limit;
        let (condition, verb) = (format!("duration > {}", duration(ns)), format!("took over {}", duration(ns)));
        let hits = ask.steps(&all.and(&condition)).await?;
        if rise(&hits, operations.spans(&operation), FACTOR, TESTS).is_some_and(|rise| !rise.recurs) {
            troubles.push(Trouble { operation, all, condition, verb, hits, evidence: Evidence::Slowness, size });
        }
    }
    Ok(troubles)
}

type Durations<'a> = (&'a Operation, &'a BTreeMap<i32, Steps>);

/// The power of two above which the spans have risen most clearly. Of `names`, those that often take so long are left out.
fn best_limit(
    ask: &Asker<'_>,
    (operation, powers): Durations<'_>,
    names: &[Durations<'_>],
    tests: usize,
) -> Option<Limit> {
    let from = |powers: &BTreeMap<i32, Steps>, power: i32| {
        Steps::total(ask.times, powers.range(power..).map(|(_, steps)| steps))
    };
    let tried = powers.keys().skip(1).filter_map(|power| {
        let (mut above, mut spans, mut all) = (from(powers, *power), from(powers, 0), operation.rows());
        let counted = names.iter().map(|(own, powers)| (own, from(powers, *power), from(powers, 0)));
        let slow = counted.filter(|(_, above, spans)| sum(&above.before) > SLOW_SHARE_MAX * sum(&spans.before));
        for (own, own_above, own_spans) in best(slow, LEFT_OUT_MAX, |(_, above, _)| sum(&above.before)) {
            (above, spans) = (above.zip(&own_above, |a, b| a - b), spans.zip(&own_spans, |a, b| a - b));
            all = all.and(&differs("name", own.name.as_ref()?));
        }
        let rise = rise(&above, &spans, FACTOR, tests).filter(|rise| !rise.recurs)?;
        let is_rare = sum(&above.now) - rise.excess <= SLOW_SHARE_MAX * sum(&spans.now);
        is_rare.then(|| Limit { operation: operation.clone(), all, ns: f64::from(power - 1).exp2(), clarity: rise.z })
    });
    tried.max_by(|a, b| a.clarity.total_cmp(&b.clarity))
}

/// Operations in which a fifth of the spans is slow now.
async fn slightly_slower(ask: &Asker<'_>, operations: &Operations, before: Range, now: Range) -> Result<Vec<Limit>> {
    let mut quantiles = Vec::new();
    for (quantile, range) in [(1.0 - SLOW_SHARE_MAX, before), (0.8, now)] {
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
    let limits = quantiles[0].iter().filter_map(|(operation, ns)| {
        let clarity = quantiles[1].get(operation)? / ns;
        let is_slower = clarity > MARGIN && sum(&operations.spans(operation).now) >= COUNT_MIN;
        is_slower.then(|| Limit { operation: operation.clone(), all: operation.rows(), ns: MARGIN * ns, clarity })
    });
    Ok(limits.collect())
}

/// Two significant digits, as TraceQL takes them.
fn duration(ns: f64) -> String {
    let units = [(1e9, "s"), (1e6, "ms"), (1e3, "us")];
    let (size, unit) = units.into_iter().find(|(size, _)| ns >= *size).unwrap_or((1.0, "ns"));
    format!("{}{unit}", format!("{:.1e}", ns / size).parse().unwrap_or(ns / size))
}
