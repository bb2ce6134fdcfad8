//! The probe `breakdown`: regroups a sum by each label, to find the values that make up its change.
mod term;

use std::collections::{BTreeMap, BTreeSet};

pub(super) use self::term::{Term, terms};
use super::ask::Asker;
use super::counts::Share;
use super::names::{SERVICE_LABELS, is_outcome, preference, service_of};
use super::rank::{Candidate, score};
use super::report::{Figure, Finding, Label, Probe, Signal};
use super::rows::{self, is_reserved, matchers_of};
use super::shift::{LENIENT, SHORT_BASELINE, STRICT, has_baseline, has_changed, shift};
use super::steps::{Labels, Steps, Table, best, get, mean, sum};
use super::suspects::Evidence;
use super::times::duration;
use super::words;
use crate::error::{Error, Result};

const TERMS_MAX: usize = 8;
const GROUPS_MAX: usize = 3;
/// Min difference between a value's part of the change and its usual share.
const LEAD_MIN: f64 = 0.2;
/// Series that name the services of the subject.
const NAMING_SERIES_MAX: usize = 100;

/// Series with common values. Without labels, it is the whole sum.
#[derive(Clone)]
struct Group {
    labels: Labels,
    steps: Steps,
    lead: f64,
}

/// Reports the findings, and returns the labels of the series that changed most.
pub(super) async fn of_subject(ask: &Asker<'_>, terms: &[Term]) -> Result<Vec<Labels>> {
    let mut changed = Vec::new();
    if terms.len() > TERMS_MAX {
        ask.leave_unfinished(
            Probe::Breakdown,
            &format!("it looked at the first {TERMS_MAX} of the query's {} parts", terms.len()),
        );
    }
    for term in terms.iter().take(TERMS_MAX) {
        if term.is_substitute && !changed.is_empty() {
            continue;
        }
        let table = match probe(ask, term, false).await {
            Err(error @ (Error::Limit { .. } | Error::TooManySamples)) => {
                ask.leave_unfinished(Probe::Breakdown, &error.to_string());
                continue;
            }
            table => table?,
        };
        let sized = table.into_iter().map(|(labels, steps)| (labels, change(&Steps::total(ask.times, [&steps])).abs()));
        let sized = best(sized, NAMING_SERIES_MAX, |(_, size)| *size);
        let size_min = sized.first().map_or(0.0, |(_, size)| size / 10.0);
        changed.extend(sized.into_iter().filter(|(_, size)| *size >= size_min).map(|(labels, _)| labels));
    }
    Ok(changed)
}

/// Reports the findings, and returns the series. `has_risen` says that the caller has tested the sum already.
pub(super) async fn probe(ask: &Asker<'_>, term: &Term, has_risen: bool) -> Result<Table> {
    let family = ask.census(&term.family(), ask.times.now, &[]).await?;
    let within: Labels = term
        .within
        .iter()
        .filter(|label| !is_reserved(&label.name) && family.labels.contains_key(&label.name))
        .cloned()
        .collect();
    let matchers = [term.family(), matchers_of(&within)].concat();
    let family = if within.is_empty() { family } else { ask.census(&matchers, ask.times.now, &[]).await? };
    let table = ask.table(Signal::Metrics, &term.text(&within)).await?;
    if table.is_empty() {
        return Ok(table);
    }
    ask.notes().signals.insert(Signal::Metrics);
    // A missing series counts as 0, but only in steps in which its metric exists.
    let alive = ask.table(Signal::Metrics, &format!("count({})", rows::selector(&matchers))).await?;
    let alive = Steps::total(ask.times, alive.values()).lifetime();
    let share_of_series = |Label { name, value }: &Label| {
        family
            .labels
            .get(name)
            .and_then(|values| values.get(value))
            .map_or(0.0, |count| *count as f64 / family.series as f64)
    };
    let (whole, mut groups) = regroup(ask, &table, &alive, share_of_series);
    if !has_baseline(&whole.steps) || !ask.has_past(Signal::Metrics).await? {
        ask.lack_baseline(Probe::Breakdown, SHORT_BASELINE);
        return Ok(table);
    }
    let has_shifted = has_risen || shift(&whole.steps, LENIENT).is_some();
    groups.retain(|group| has_shifted || shift(&group.steps, STRICT).is_some());
    let lead_min = 0.7 * groups.iter().map(|group| group.lead).fold(0.0, f64::max);
    let groups = best(groups.into_iter().filter(|group| group.lead >= lead_min), GROUPS_MAX, |group| group.lead);
    if !has_risen {
        ask.notes().judgement.compare("its value");
    }
    if groups.is_empty() && !has_shifted {
        return Ok(table);
    }
    let has_gaps = !term.is_rate() && table.values().flat_map(Steps::iter).any(|value| !value.is_finite());
    let sum = Sum { term, within: &within, alive: &alive, has_gaps, is_one: table.len() == 1 };
    let totals = sum.means(ask, &[], "the whole sum").await?;
    if has_shifted && !has_risen {
        let change = sum.finding(ask, whole.clone(), &totals).await?;
        ask.notes().judgement.changes.extend(change);
    }
    let groups = if groups.is_empty() { vec![whole] } else { groups };
    for (at, group) in groups.into_iter().enumerate() {
        let members = table.keys().filter(|labels| group.labels.iter().all(|label| labels.contains(label)));
        let (services, lead) = (BTreeSet::from_iter(members.map(|labels| owner(labels))), group.lead);
        let Some(finding) = sum.finding(ask, group, &totals).await? else { continue };
        let key = if finding.labels.is_empty() { finding.text.clone() } else { words::labels(&finding.labels) };
        let found = Candidate { key, leads: at == 0, ..Candidate::new(finding, Evidence::Series, lead) };
        ask.report([services.into_iter().fold(found, Candidate::against)]);
    }
    Ok(table)
}

/// The service of a series. Those of containers have the job of their exporter.
fn owner(labels: &[Label]) -> &str {
    let is_exported = get(labels, "service_name").is_empty() && !get(labels, "container").is_empty();
    if is_exported { get(labels, "container") } else { service_of(labels) }
}

fn change(steps: &Steps) -> f64 {
    mean(&steps.now) - mean(&steps.before)
}

/// Returns the whole sum, and the groups whose part of its change exceeds their share.
fn regroup(
    ask: &Asker<'_>,
    table: &Table,
    alive: &Steps,
    share_of_series: impl Fn(&Label) -> f64,
) -> (Group, Vec<Group>) {
    let series: Vec<&Steps> = table.values().collect();
    let total = |members: &[usize]| {
        Steps::total(ask.times, members.iter().map(|at| series[*at])).zip(alive, |sum, alive| sum / alive)
    };
    let whole = total(&Vec::from_iter(0..series.len()));
    let mut by_label: BTreeMap<&Label, Vec<usize>> = BTreeMap::new();
    for (at, labels) in table.keys().enumerate() {
        labels
            .iter()
            .filter(|label| !is_reserved(&label.name))
            .for_each(|label| by_label.entry(label).or_default().push(at));
    }
    let own: Vec<f64> = (0..series.len()).map(|at| change(&total(&[at])) * change(&whole).signum()).collect();
    let moved = |members: &[usize]| members.iter().map(|at| own[*at]).sum::<f64>().max(0.0);
    let mut by_name: BTreeMap<&str, f64> = BTreeMap::new();
    by_label.iter().for_each(|(label, members)| *by_name.entry(&label.name).or_default() += moved(members));
    // A sum that was near 0 has no shares. The numbers of series take their place.
    let has_shares = mean(&whole.before).abs() > change(&whole).abs() / 3.0;
    let mut groups: BTreeMap<&[usize], Vec<(&Label, f64)>> = BTreeMap::new();
    for (label, members) in &by_label {
        let part = moved(members) / by_name[label.name.as_str()].max(change(&whole).abs());
        if part >= LEAD_MIN {
            let share =
                if has_shares { mean(&total(members).before) / mean(&whole.before) } else { share_of_series(label) };
            let lead = (part - share) * if is_outcome(&label.name) { 0.3 } else { 1.0 };
            if lead >= LEAD_MIN {
                groups.entry(members).or_default().push((label, lead));
            }
        }
    }
    let group = |(members, mut labels): (&[usize], Vec<(&Label, f64)>)| {
        labels.sort_by_key(|(label, _)| (is_outcome(&label.name), preference(&label.name)));
        let lead = labels.iter().map(|(_, lead)| *lead).fold(0.0, f64::max);
        Group { labels: labels.into_iter().map(|(label, _)| label.clone()).collect(), steps: total(members), lead }
    };
    let groups = groups.into_iter().map(group).collect();
    (Group { labels: Vec::new(), steps: whole, lead: 0.0 }, groups)
}

struct Sum<'a> {
    term: &'a Term,
    within: &'a [Label],
    alive: &'a Steps,
    /// Whether a series may be NaN.
    has_gaps: bool,
    /// Whether it has only one series.
    is_one: bool,
}

impl Sum<'_> {
    fn text(&self, labels: &[Label]) -> String {
        let series = self.term.text(&[self.within, &labels[..labels.len().min(1)]].concat());
        // One NaN of an idle series would be the whole sum.
        if self.has_gaps { format!("sum(({series}) < +Inf)") } else { format!("sum({series})") }
    }

    /// The mean in the baseline, and in the range.
    async fn means(&self, ask: &Asker<'_>, labels: &[Label], name: &str) -> Result<Vec<Figure>> {
        let (times, mut figures) = (ask.times, Vec::new());
        for (range, alive, when) in
            [(times.before, &self.alive.before, " in the baseline"), (times.now, &self.alive.now, "")]
        {
            let [length, step] = [sum(alive) as i64 * times.step_ms, times.step_ms].map(duration);
            let query = format!("avg_over_time(({} or vector(0))[{length}:{step}])", self.text(labels));
            figures.push(ask.figure(&format!("mean of {name}{when}"), Signal::Metrics, query, range).await?);
        }
        Ok(figures)
    }

    async fn finding(
        &self,
        ask: &Asker<'_>,
        Group { labels, steps, lead }: Group,
        totals: &[Figure],
    ) -> Result<Option<Finding>> {
        let own = if labels.is_empty() { Vec::new() } else { self.means(ask, &labels, "these series").await? };
        let counts: Vec<Figure> =
            own.into_iter().chain(totals.iter().filter(|total| total.value.is_finite()).cloned()).collect();
        let [Figure { value: before, .. }, Figure { value: now, .. }, ..] = counts[..] else { return Ok(None) };
        let series = self.term.text(self.within);
        let whole = if self.is_one { series } else { format!("sum({series})") };
        let mut text =
            format!("{whole} {}", words::change(if whole.contains(" / ") { "" } else { &whole }, before, now));
        if !labels.is_empty() {
            text = format!("for {}, {text}", words::synonyms(&labels));
        }
        let part = (now - before) / (totals[1].value - totals[0].value);
        if !labels.is_empty() && (0.0..1.2).contains(&part) {
            text += &format!(", which is {} of its change", words::percent(Share { part, whole: 1.0 }));
        }
        Ok(has_changed(before, now).then(|| Finding {
            signal: Signal::Metrics,
            probe: Probe::Breakdown,
            text,
            score: score(Probe::Breakdown, lead)
                * if labels.iter().all(|label| SERVICE_LABELS.contains(&label.name.as_str())) { 0.7 } else { 1.0 },
            show: rows::query(self.text(&labels), ask.times.now),
            labels,
            counts,
            plot: Some(steps.plot(ask.times, "sum".to_owned())),
        }))
    }
}
