//! Judges the stored samples of the targets. It finds their scheduled times in the samples, and asks no node for them.
use std::cmp::Reverse;
use std::collections::BTreeMap;

use super::stored::{SERIES_PER_TARGET, Samples, Series, Stored};
use super::targets::COUNTER;
use crate::error::{Error, Result};

const GAP: &str = "no gap exceeds 2 intervals";
const ONCE: &str = "no time is scraped twice";
const PLANNED: &str = "a planned stop misses no scrape time";
const UP: &str = "`up` is never 0";
const RISING: &str = "the stored counters never reset";
const PRESENT: &str = "no series vanishes";

/// The times of a run, in Unix ms.
pub(super) struct Limits {
    pub(super) interval_ms: i64,
    /// Longest time between two samples of a series. Without one, missed times are only counted.
    pub(super) gap_ms_max: Option<i64>,
    /// Beginning of the judged time.
    pub(super) from_ms: i64,
    /// End of the last fault. All later stops are planned.
    pub(super) planned_from_ms: i64,
    /// End of the last stop. Every series has a later sample.
    pub(super) to_ms: i64,
}

/// Figures of a run that has kept all promises.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Summary {
    pub(super) series: usize,
    /// Unix ms from which all series exist.
    pub(super) complete_from_ms: i64,
    pub(super) scrapes: usize,
    /// Answers of targets that are missing between their stored counters.
    pub(super) not_stored: u64,
    /// Scheduled times without a sample of the counter.
    pub(super) missed: i64,
    pub(super) gap_ms_max: i64,
}

pub(super) fn samples(stored: &Stored, targets: usize, limits: &Limits) -> Result<Summary> {
    let mut summary = Summary::default();
    for target in 0..targets {
        let Some(series) = stored.0.get(&target).filter(|series| series.len() == SERIES_PER_TARGET) else {
            let evidence = format!("target {target} has {:?}", stored.0.get(&target).map(Series::keys));
            return Err(Error::Promise { promise: PRESENT, evidence });
        };
        let judge = |offset_ms| one_target(target, series, offset_ms, limits, summary);
        let offsets_ms = offsets_ms(series, limits.interval_ms);
        let fitting = offsets_ms.iter().find_map(|offset_ms| judge(*offset_ms).ok());
        summary = fitting.map_or_else(|| judge(offsets_ms.first().copied().unwrap_or_default()), Ok)?;
    }
    Ok(summary)
}

/// Checks that a graph shows all series at each of its steps.
pub(super) fn graph(counts: &Samples, series: usize) -> Result<()> {
    match counts.iter().find(|(_, count)| *count != series as f64) {
        None => Ok(()),
        Some((time_ms, count)) => {
            Err(Error::Promise { promise: PRESENT, evidence: format!("{count} of {series} at Unix ms {time_ms}") })
        }
    }
}

/// Possible offsets of a target's scheduled times, the most frequent first.
///
/// Any scrape may be late, but none is early. The least late one therefore has an offset that serves as the true one.
fn offsets_ms(series: &Series, interval_ms: i64) -> Vec<i64> {
    let mut counts = BTreeMap::<i64, usize>::new();
    series.values().flatten().for_each(|(time_ms, _)| *counts.entry(time_ms % interval_ms).or_default() += 1);
    let mut offsets_ms: Vec<i64> = counts.keys().copied().collect();
    offsets_ms.sort_by_key(|offset_ms| Reverse(counts[offset_ms]));
    offsets_ms
}

/// Adds a target to the summary if all its series keep the promises with this offset.
fn one_target(
    target: usize,
    series: &Series,
    offset_ms: i64,
    limits: &Limits,
    mut summary: Summary,
) -> Result<Summary> {
    for (name, samples) in series {
        one_series(name, samples, offset_ms, limits, &mut summary).map_err(|(promise, time_ms)| {
            let near = samples.iter().filter(|(ms, _)| (ms - time_ms).abs() <= 4 * limits.interval_ms);
            let near: Samples = near.map(|(ms, value)| (ms - limits.from_ms, *value)).collect();
            let (at_ms, planned_ms) = (time_ms - limits.from_ms, limits.planned_from_ms - limits.from_ms);
            let evidence = format!(
                "{name} of target {target} at {at_ms} ms has {near:?}; the run began at Unix ms {}, and its planned \
                 stops at {planned_ms} ms",
                limits.from_ms
            );
            Error::Promise { promise, evidence }
        })?;
    }
    Ok(summary)
}

/// Returns the first broken promise and its time.
fn one_series(
    name: &str,
    samples: &Samples,
    offset_ms: i64,
    limits: &Limits,
    summary: &mut Summary,
) -> std::result::Result<(), (&'static str, i64)> {
    let (Some(first), Some(last)) = (samples.first(), samples.last()) else { return Err((PRESENT, limits.from_ms)) };
    summary.series += 1;
    summary.complete_from_ms = summary.complete_from_ms.max(first.0);
    let scheduled = |time_ms: i64| (time_ms - offset_ms).div_euclid(limits.interval_ms);
    if scheduled(last.0) + 1 < scheduled(limits.to_ms) {
        return Err((PRESENT, last.0));
    }
    if let Some((time_ms, _)) = samples.iter().find(|(_, value)| name == "up" && *value != 1.0) {
        return Err((UP, *time_ms));
    }
    for (&(before_ms, before), &(time_ms, value)) in samples.iter().zip(&samples[1..]) {
        let intervals = scheduled(time_ms) - scheduled(before_ms);
        match (intervals, limits.gap_ms_max) {
            (0, _) => return Err((ONCE, time_ms)),
            (1, _) | (_, None) => {}
            _ if time_ms > limits.planned_from_ms => return Err((PLANNED, time_ms)),
            (_, Some(gap_ms_max)) if time_ms - before_ms > gap_ms_max => return Err((GAP, time_ms)),
            _ => {}
        }
        summary.gap_ms_max = summary.gap_ms_max.max(time_ms - before_ms);
        if name == COUNTER {
            if value <= before {
                return Err((RISING, time_ms));
            }
            summary.not_stored += (value - before) as u64 - 1;
            summary.missed += intervals - 1;
        }
    }
    summary.scrapes += if name == COUNTER { samples.len() } else { 0 };
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIMITS: Limits =
        Limits { interval_ms: 100, gap_ms_max: Some(205), from_ms: 0, planned_from_ms: 600, to_ms: 800 };
    const SOUND: [i64; 8] = [30, 131, 290, 330, 532, 630, 730, 830];

    /// One target whose series have samples at these times.
    fn target(times_ms: &[i64]) -> Stored {
        let at = |value: fn(i64) -> f64| times_ms.iter().map(|ms| (*ms, value(*ms))).collect::<Samples>();
        let mut series: Series = ["up", "a", "b", "c", "d"].map(|name| (name.to_owned(), at(|_| 1.0))).into();
        series.insert(COUNTER.to_owned(), at(|ms| ((ms + 70) / 100) as f64));
        Stored([(0, series)].into())
    }

    fn broken(stored: &Stored) -> &'static str {
        match samples(stored, 1, &LIMITS) {
            Err(Error::Promise { promise, .. }) => promise,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn a_late_scrape_and_one_missed_time_are_allowed() {
        let expected =
            Summary { series: 6, complete_from_ms: 30, scrapes: 8, not_stored: 1, missed: 1, gap_ms_max: 202 };
        assert_eq!(samples(&target(&SOUND), 1, &LIMITS).unwrap(), expected);
    }

    #[test]
    fn late_scrapes_do_not_hide_the_scheduled_times() {
        assert_eq!(samples(&target(&[20, 80, 130, 230, 330, 430, 530, 630, 730]), 1, &LIMITS).unwrap().missed, 0);
    }

    #[test]
    fn without_a_limit_gaps_are_counted_and_a_second_scrape_is_still_found() {
        let limits = Limits { gap_ms_max: None, ..LIMITS };
        assert_eq!(samples(&target(&[30, 130, 430, 530, 630, 830]), 1, &limits).unwrap().missed, 3);
        assert!(samples(&target(&[30, 130, 210, 230, 330, 430, 530, 630, 730, 830]), 1, &limits).is_err());
    }

    #[test]
    fn each_broken_promise_is_found() {
        assert_eq!(broken(&target(&[30, 130, 210, 230, 330, 430, 530, 630, 730, 830])), ONCE);
        assert_eq!(broken(&target(&[30, 130, 360, 430, 530, 630, 730, 830])), GAP);
        assert_eq!(broken(&target(&[30, 130, 230, 330, 430, 530, 630, 830])), PLANNED);
        assert_eq!(broken(&target(&[30, 130, 230, 330, 430, 530])), PRESENT);
        assert_eq!(broken(&Stored::default()), PRESENT);
        for (name, promise) in [("up", UP), (COUNTER, RISING)] {
            let mut stored = target(&SOUND);
            stored.0.get_mut(&0).unwrap().get_mut(name).unwrap()[3].1 = 0.0;
            assert_eq!(broken(&stored), promise);
        }
        assert!(graph(&vec![(0, 6.0), (1, 6.0)], 6).is_ok());
        assert!(graph(&vec![(0, 6.0), (1, 5.0)], 6).is_err());
    }
}
