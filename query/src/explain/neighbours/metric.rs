//! One metric among the neighbours: the rates of a counter, the means of a histogram, or the levels of a gauge.
use std::collections::{BTreeMap, BTreeSet};

use trine_store::index::Matcher;

use crate::error::Result;
use crate::explain::ask::Asker;
use crate::explain::contrast::TESTS;
use crate::explain::counts::{COUNT_MIN, Rise, rise_of_events};
use crate::explain::names::{
    ERROR_WORDS, SERVICE_LABELS, has_word, is_failure, is_opaque, is_outcome, is_place, preference,
};
use crate::explain::rank::{Candidate, score};
use crate::explain::report::{Finding, Label, Probe, Signal};
use crate::explain::rows::{self, is_reserved, matchers_of, one_of, selector};
use crate::explain::shift::{LENIENT, STRICT, has_changed, shift};
use crate::explain::steps::{Labels, Steps, Table, best, get, label, sum};
use crate::explain::suspects::Evidence;
use crate::explain::times::{Times, duration};
use crate::explain::words;

/// Rises of a series without a type that make it a counter, if it never falls.
const RISES_MIN: usize = 4;
/// Scrapes that show their interval.
const SCRAPES_MIN: usize = 8;
/// Words for events of which a single one matters.
const RARE_EVENTS: [&str; 3] = ["restarts", "oom", "panics"];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Gauge,
    Counter,
    /// The `_sum` of a histogram or summary, divided by its `_count`.
    Mean,
}

pub(super) struct Metric {
    name: String,
    kind: Kind,
    /// Without the name. A counter has its increase in each step.
    series: Table,
}

impl Metric {
    /// `table` has the stored values, with one step more before each range.
    pub(super) fn all(table: Table) -> Vec<Self> {
        let mut by_name: BTreeMap<String, Table> = BTreeMap::new();
        for (mut labels, steps) in table {
            let series = by_name.entry(get(&labels, "__name__").to_owned()).or_default();
            labels.retain(|label| !is_reserved(&label.name));
            series.insert(labels, steps);
        }
        let mut all: Vec<Self> = Vec::new();
        let families: BTreeSet<String> =
            by_name.keys().filter_map(|name| name.strip_suffix("_sum")).map(str::to_owned).collect();
        for (name, series) in by_name {
            let has_sibling = name.rsplit_once('_').is_some_and(|(family, _)| families.contains(family));
            let mut metric = Self::new(name, series, has_sibling);
            let count = metric.name.strip_suffix("_sum").map(|family| format!("{family}_count"));
            if let Some(at) = count.and_then(|count| all.binary_search_by(|known| known.name.cmp(&count)).ok()) {
                metric.divide_by(&all[at]);
            }
            all.push(metric);
        }
        all
    }

    /// `has_sibling` tells a `_count` with a `_sum` from a gauge of that name.
    fn new(name: String, mut series: Table, has_sibling: bool) -> Self {
        let moves = |is: fn(&f64, &f64) -> bool| {
            series.values().flat_map(|steps| steps.before.windows(2)).filter(|pair| is(&pair[0], &pair[1])).count()
        };
        let (ups, downs) = (moves(f64::lt), moves(f64::gt));
        let is_named = ["_count", "_sum"].iter().any(|suffix| name.ends_with(suffix));
        let falls_now = series.values().flat_map(|steps| steps.now.windows(2)).any(|pair| pair[0] > pair[1]);
        let is_counter = name.ends_with("_total")
            || 10 * downs <= ups && is_named && (ups > 0 || has_sibling)
            || downs == 0
                && (ups >= 20 * series.len() || ups >= RISES_MIN && !falls_now && !has_word(&name, &["memory"]));
        let value = |pair: &[f64]| {
            if is_counter && (pair[1] >= pair[0] || pair[0].is_nan()) { pair[1] - pair[0] } else { pair[1] }
        };
        for values in series.values_mut().flat_map(|steps| [&mut steps.before, &mut steps.now]) {
            *values = values.windows(2).map(value).collect();
        }
        if is_counter {
            even_out(&mut series);
        }
        Self { name, kind: if is_counter { Kind::Counter } else { Kind::Gauge }, series }
    }

    fn divide_by(&mut self, counts: &Self) {
        self.kind = Kind::Mean;
        self.series.retain(|labels, sums| {
            let counts = counts.series.get(labels).filter(|counts| sum(&counts.now) >= COUNT_MIN);
            counts.map(|counts| *sums = sums.zip(counts, |sum, count| sum / count)).is_some()
        });
    }

    /// The series that shifted most.
    pub(super) fn shifted(&self) -> Option<Shifted<'_>> {
        let is_rare = self.kind == Kind::Counter && has_word(&self.name, &RARE_EVENTS);
        let is_few = |steps: &Steps| {
            self.kind == Kind::Counter
                && sum(&steps.now).max(sum(&steps.before)) < COUNT_MIN
                && !self.name.ends_with("_seconds_total")
        };
        let shifts = self.series.iter().filter(|(_, steps)| is_rare || !is_few(steps));
        let shifts =
            shifts.filter_map(|(labels, steps)| Some((labels, shift(steps, if is_rare { LENIENT } else { STRICT })?)));
        let shifts = best(shifts, usize::MAX, |(_, strength)| *strength);
        let (own, strength) = *shifts.first()?;
        let is_known_place = |label: &Label| is_place(&label.name) && !is_opaque(&label.value);
        let tells = |label: &&Label| self.series.keys().any(|labels| !labels.contains(label)) || is_known_place(label);
        let mut telling: Labels = own.iter().filter(tells).cloned().collect();
        let is_common = |label: &Label| shifts.iter().all(|(labels, _)| labels.contains(label));
        telling.sort_by_cached_key(|label| (!is_common(label), is_opaque(&label.value), preference(&label.name)));
        // The narrowest place implies the others, and the service.
        let is_implied = |label: &Label| is_place(&label.name) || SERVICE_LABELS.contains(&label.name.as_str());
        if let [_, rest @ ..] = &mut telling[..] {
            rest.sort_by_cached_key(|label| (!is_common(label), is_implied(label)));
        }
        let common = telling.iter().take_while(|label| is_common(label)).count();
        Some(Shifted { metric: self, own, telling, common, others: shifts.len() - 1, strength })
    }

    /// Matchers for the series that count failures, if these have risen. Such series often begin with the first failure.
    pub(super) fn risen_errors(&self, times: Times) -> Option<(Vec<Matcher>, Rise)> {
        let labels = self.series.keys().flatten();
        let failures: BTreeSet<&Label> = labels.filter(|label| is_failure(&label.name, &label.value)).collect();
        if self.kind != Kind::Counter || failures.is_empty() && !has_word(&self.name, &ERROR_WORDS[..7]) {
            return None;
        }
        let mut matchers = vec![Matcher::equal("__name__", &self.name)];
        if let Some(Label { name, .. }) = failures.first() {
            let values: Vec<String> =
                failures.iter().filter(|label| label.name == *name).map(|label| label.value.clone()).collect();
            matchers.push(one_of(name, &values).ok()?);
        }
        // The usual failures of the whole may hide those of one pod or customer.
        let mut groups: BTreeMap<Option<&Label>, [Vec<&Steps>; 2]> = BTreeMap::new();
        for (labels, steps) in &self.series {
            let is_failing = matchers[1..].iter().all(|matcher| matcher.matches(get(labels, &matcher.name)));
            for label in labels.iter().filter(|label| !is_outcome(&label.name)).map(Some).chain([None]) {
                let [failing, all] = groups.entry(label).or_default();
                failing.extend(is_failing.then_some(steps));
                all.push(steps);
            }
        }
        let alive = self
            .series
            .values()
            .fold(Steps::filled(times, 0.0), |alive, steps| alive.zip(steps, |a, b| a.max(f64::from(b.is_finite()))));
        let rises = groups.values().filter_map(|group| {
            let [hits, all] = group.each_ref().map(|series| Steps::total(times, series.iter().copied()));
            rise_of_events(&hits, if failures.is_empty() { &alive } else { &all }, 2.0, TESTS * groups.len())
                .filter(|rise| !rise.recurs)
        });
        Some((matchers, rises.max_by(|a, b| a.z.total_cmp(&b.z))?))
    }
}

/// Spreads each increase over the steps since the scrape before it, if scrapes are further apart than steps.
fn even_out(series: &mut Table) {
    let pauses = |steps: &Steps| {
        let runs: Vec<usize> = steps.before.split(|increase| *increase > 0.0).map(<[f64]>::len).collect();
        let inner = runs.get(1..runs.len() - 1).filter(|inner| inner.len() >= SCRAPES_MIN)?;
        Some((*inner.iter().max()?, *inner.iter().min()?))
    };
    // The busiest series grows with each scrape.
    let Some((pause, _)) = series.values().filter_map(pauses).min().filter(|(max, min)| *min > 0 && max - min <= 1)
    else {
        return;
    };
    for values in series.values_mut().flat_map(|steps| [&mut steps.before, &mut steps.now]) {
        for (at, run) in values.split_inclusive_mut(|increase| *increase != 0.0).enumerate() {
            let (increase, first) = (run[run.len() - 1], run.len().saturating_sub(pause + 1));
            let steps = if at == 0 { pause + 1 } else { run.len() - first };
            run[first..].fill(if increase == 0.0 { f64::NAN } else { increase / steps as f64 });
        }
    }
}

pub(super) struct Shifted<'a> {
    metric: &'a Metric,
    pub(super) own: &'a Labels,
    /// The labels that set the series apart. All shifted series have the first `common` ones.
    telling: Labels,
    common: usize,
    others: usize,
    pub(super) strength: f64,
}

impl Shifted<'_> {
    /// The query for the mean over a window.
    fn query(&self, window_ms: i64) -> String {
        let Metric { name, kind, .. } = self.metric;
        let range = |name: &str| format!("{}[{}]", self.selector(name), duration(window_ms));
        match kind {
            Kind::Gauge => format!("sum(avg_over_time({}))", range(name)),
            Kind::Counter => format!("sum(rate({}))", range(name)),
            Kind::Mean => {
                format!("sum(rate({})) / sum(rate({}))", range(name), range(&format!("{}_count", self.family())))
            }
        }
    }

    fn selector(&self, name: &str) -> String {
        selector(&[vec![Matcher::equal("__name__", name)], matchers_of(self.own)].concat())
    }

    fn family(&self) -> &str {
        self.metric.name.strip_suffix("_sum").filter(|_| self.metric.kind == Kind::Mean).unwrap_or(&self.metric.name)
    }

    pub(super) async fn finding(&self, ask: &Asker<'_>) -> Result<Option<Candidate>> {
        let (times, Metric { name, kind, series }) = (ask.times, self.metric);
        let steps = &series[self.own];
        let (prefix, title, step_s) = match kind {
            Kind::Gauge => ("", "value", 1.0),
            Kind::Counter => ("the rate of ", "rate per second", times.step_ms as f64 / 1000.0),
            Kind::Mean => ("the mean of ", "mean", 1.0),
        };
        // A rate over more than the life of its series would be too low.
        let life_ms = steps.before.iter().skip_while(|value| value.is_nan()).count() as i64 * times.step_ms;
        let before =
            ask.figure(&format!("{title} in the baseline"), Signal::Metrics, self.query(life_ms), times.before).await?;
        let now = ask.figure(title, Signal::Metrics, self.query(times.now.ms()), times.now).await?;
        if !has_changed(before.value, now.value) {
            return Ok(None);
        }
        let others = if self.others > 0 {
            format!("; {} more of its {} series changed", self.others, series.len())
        } else {
            String::new()
        };
        let shown = if *kind == Kind::Gauge { self.selector(name) } else { self.query(times.window_ms()) };
        let finding = Finding {
            signal: Signal::Metrics,
            probe: Probe::Neighbours,
            text: format!(
                "{prefix}{}{{{}}} {}{others}",
                words::name(self.family()),
                words::labels(&self.telling),
                words::change(name, before.value, now.value)
            ),
            score: score(Probe::Neighbours, self.strength),
            labels: [&self.telling[..self.common], &[label("__name__", name)]].concat(),
            show: rows::query(shown, times.now),
            counts: vec![before, now],
            plot: Some(steps.zip(steps, |value, _| value / step_s).plot(times, title.to_owned())),
        };
        Ok(Some(Candidate::new(finding, Evidence::Metric, self.strength)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shifts(name: &str, value: fn(i32) -> i32) -> bool {
        let [before, now] = [0..=60, 60..=70].map(|steps| steps.map(value).map(f64::from).collect());
        Metric::all(Table::from([(vec![label("__name__", name)], Steps { before, now })]))[0].shifted().is_some()
    }

    #[test]
    fn a_counter_counts_by_its_rate_also_with_resets_and_rare_scrapes() {
        assert!(!shifts("a_total", |at| at % 65 * 100 + 100) && !shifts("a_total", |at| at / 3 * 100));
        assert!(shifts("a_total", |at| at / 3 * 100 + (at - 60).max(0) / 3 * 50));
        assert!(shifts("a_total", |at| at.min(60) / 3 * 100));
        assert!(!shifts("netstat_InSegs", |at| 100 + at / 6 * 50), "a series that only rises is a counter");
        assert!(shifts("thread_count", |at| if at > 60 { 400 } else { 40 }));
    }
}
