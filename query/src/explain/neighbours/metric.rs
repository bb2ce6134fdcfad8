//! One metric among the neighbours: the rates of a counter, the means of a histogram, or the levels of a gauge.
use std::collections::{BTreeMap, BTreeSet};

use trine_store::index::Matcher;

use crate::error::Result;
use crate::explain::ask::Asker;
use crate::explain::contrast::TESTS;
use crate::explain::counts::{COUNT_MIN, Rise, rise};
use crate::explain::names::{has_word, is_outcome, is_place, preference};
use crate::explain::rank::{Candidate, score};
use crate::explain::report::{Finding, Label, Probe, Signal};
use crate::explain::rows::{self, is_reserved, matchers_of, one_of, selector};
use crate::explain::shift::{LENIENT, STRICT, has_changed, shift};
use crate::explain::steps::{Labels, Steps, Table, best, get, label, present, sum};
use crate::explain::times::{Times, duration};
use crate::explain::words;

const ERROR_WORDS: [&str; 9] =
    ["error", "errors", "failed", "failure", "failures", "timeout", "timeouts", "unavailable", "internal"];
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
        for (name, series) in by_name {
            let mut metric = Self::new(name, series);
            let count = metric.name.strip_suffix("_sum").map(|family| format!("{family}_count"));
            if let Some(at) = count.and_then(|count| all.binary_search_by(|known| known.name.cmp(&count)).ok()) {
                metric.divide_by(&all[at]);
            }
            all.push(metric);
        }
        all
    }

    fn new(name: String, mut series: Table) -> Self {
        let moves = |is: fn(&f64, &f64) -> bool| {
            series.values().flat_map(|steps| steps.before.windows(2)).filter(|pair| is(&pair[0], &pair[1])).count()
        };
        let (ups, downs) = (moves(f64::lt), moves(f64::gt));
        let is_named = ["_count", "_sum"].iter().any(|suffix| name.ends_with(suffix));
        let is_counter =
            name.ends_with("_total") || 10 * downs <= ups && is_named || downs == 0 && ups >= 20 * series.len();
        let value = |pair: &[f64]| {
            if is_counter && (pair[1] >= pair[0] || pair[0].is_nan()) { pair[1] - pair[0] } else { pair[1] }
        };
        for values in series.values_mut().flat_map(|steps| [&mut steps.before, &mut steps.now]) {
            *values = values.windows(2).map(value).collect();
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
                && present(&steps.now).all(|events| events.fract() == 0.0)
        };
        let shifts = self.series.iter().filter(|(_, steps)| is_rare || !is_few(steps));
        let shifts =
            shifts.filter_map(|(labels, steps)| Some((labels, shift(steps, if is_rare { LENIENT } else { STRICT })?)));
        let shifts = best(shifts, usize::MAX, |(_, strength)| *strength);
        let (own, strength) = *shifts.first()?;
        let tells = |label: &&Label| self.series.keys().any(|labels| !labels.contains(label)) || is_place(&label.name);
        let mut telling: Labels = own.iter().filter(tells).cloned().collect();
        let is_common = |label: &Label| shifts.iter().all(|(labels, _)| labels.contains(label));
        telling.sort_by_cached_key(|label| (!is_common(label), preference(&label.name)));
        let common = telling.iter().take_while(|label| is_common(label)).count();
        Some(Shifted { metric: self, own, telling, common, others: shifts.len() - 1, strength })
    }

    /// Matchers for the series that count failures, if their sum has risen. Such series often begin with the first failure.
    pub(super) fn risen_errors(&self, times: Times) -> Option<(Vec<Matcher>, Rise)> {
        let is_failure = |Label { name, value }: &&Label| {
            (value.len() == 3 && value.starts_with('5') || has_word(value, &ERROR_WORDS)) && is_outcome(name)
        };
        let failures: BTreeSet<&Label> = self.series.keys().flatten().filter(is_failure).collect();
        if self.kind != Kind::Counter || failures.is_empty() && !has_word(&self.name, &ERROR_WORDS[..7]) {
            return None;
        }
        let mut matchers = vec![Matcher::equal("__name__", &self.name)];
        if let Some(Label { name, .. }) = failures.first() {
            let values: Vec<String> =
                failures.iter().filter(|label| label.name == *name).map(|label| label.value.clone()).collect();
            matchers.push(one_of(name, &values).ok()?);
        }
        let failing =
            self.series.iter().filter(|(labels, _)| matchers[1..].iter().all(|m| m.matches(get(labels, &m.name))));
        let hits = Steps::total(times, failing.map(|(_, steps)| steps));
        let exposure = match failures.is_empty() {
            true => self.series.values().fold(Steps::filled(times, 0.0), |alive, steps| {
                alive.zip(steps, |a, b| a.max(f64::from(b.is_finite())))
            }),
            false => Steps::total(times, self.series.values()),
        };
        Some((matchers, rise(&hits, &exposure, 2.0, TESTS).filter(|rise| !rise.recurs)?))
    }
}

pub(super) struct Shifted<'a> {
    metric: &'a Metric,
    own: &'a Labels,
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
        let shown = if *kind == Kind::Gauge {
            self.selector(name)
        } else {
            self.query(times.step_ms.max(super::WINDOW_MS_MIN))
        };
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
        Ok(Some(Candidate::new(finding)))
    }
}
