//! Divides the bytes of a signal among its rows, and finds the selectors that may match each row.
use std::collections::{BTreeSet, HashMap};

use trine_query::memory::Charge;
use trine_query::stop::Stop;
use trine_query::usage::{LEVEL, METRIC, SERVICE, SPAN_NAME, takes_any};
use trine_query::{Result, promql};
use trine_store::index::Matcher;
use trine_store::model::{Labels, Signal};

use super::briefly;
use super::matching::{Members, Tally, by_selector};
use super::measure::{Asker, Measured, Subject};
use super::sizes::Window;
use crate::state::notes::table::{Note, Term};

/// Selectors without a name whose metrics are looked up. Further ones count for all metrics.
const NAMELESS_MAX: usize = 256;

/// The metrics that selectors without a name find.
pub(super) type Names = HashMap<Vec<Term>, Vec<String>>;

/// Looks up the metrics of selectors such as `{job="a"}`, which would otherwise make all metrics count as read.
pub(super) async fn names(asker: Asker<'_>, notes: &[Note], (start_ms, end_ms): Window, held: &mut Charge) -> Names {
    let (ctx, mut found) = (briefly(asker.ctx), Names::new());
    for note in notes {
        if note.signal != Signal::Metrics as u8 || note.names_metric() || found.contains_key(&note.matchers) {
            continue;
        }
        let sets = [note.matchers.iter().filter_map(Term::matcher).collect::<Vec<_>>()];
        if sets[0].iter().any(|matcher| matcher.name == METRIC && !takes_any(matcher) && !matcher.matches_empty()) {
            continue;
        }
        let Ok(names) = promql::label_values(asker.scatter, &ctx, METRIC, &sets, start_ms, end_ms, 0).await else {
            break;
        };
        let bytes: usize = names.value.iter().map(|name| size_of::<String>() + name.len()).sum();
        if found.len() == NAMELESS_MAX || !names.completeness.warnings().is_empty() || held.add(bytes as u64).is_err() {
            break;
        }
        found.insert(note.matchers.clone(), names.value);
    }
    found
}

pub(super) struct Row {
    pub(super) signal: Signal,
    pub(super) subject: Subject,
    pub(super) bytes: f64,
    pub(super) bytes_per_day: f64,
    /// Places in [`Rows::selectors`].
    pub(super) read_by: Vec<usize>,
}

#[derive(Default)]
pub(super) struct Rows<'a> {
    pub(super) all: Vec<Row>,
    /// The notes of each selector.
    selectors: Vec<Vec<&'a Note>>,
}

impl<'a> Rows<'a> {
    pub(super) fn add(&mut self, measured: &mut Measured, notes: &'a [Note], names: &Names, stop: &Stop) -> Result<()> {
        let (signal, first, sum) = (measured.signal, self.all.len(), measured.weights.values().sum::<f64>());
        let day_sum: f64 = measured.day_weights.values().sum();
        for (subject, weight) in std::mem::take(&mut measured.weights) {
            let of_day = measured.day_weights.get(&subject).map_or(0.0, |weight| weight / day_sum);
            let bytes_per_day = measured.sizes.bytes_per_day * if day_sum > 0.0 { of_day } else { weight / sum };
            let bytes = measured.sizes.bytes * weight / sum;
            self.all.push(Row { signal, subject, bytes, bytes_per_day, read_by: Vec::new() });
        }
        let rows = &mut self.all[first..];
        let (labels, rows_of) = members(measured, rows);
        let members = Members::new(&labels);
        for (matchers, notes) in selectors(signal, notes, names) {
            stop.check()?;
            let (levels, others): (Vec<_>, Vec<_>) = matchers.into_iter().partition(|matcher| matcher.name == LEVEL);
            let found: BTreeSet<_> = select(&members, &others, signal).into_iter().map(|at| rows_of[at]).collect();
            for (start, end) in found {
                measured.held.add(((end - start) * size_of::<usize>()) as u64)?;
                for row in rows[start..end].iter_mut().filter(|row| has_level(&row.subject, &levels)) {
                    row.read_by.push(self.selectors.len());
                }
            }
            self.selectors.push(notes);
        }
        Ok(())
    }

    pub(super) fn readers(&self, row: &Row) -> Tally<'a> {
        let mut tally = Tally::default();
        row.read_by.iter().for_each(|selector| tally.add(&self.selectors[*selector]));
        tally
    }
}

/// The distinct selectors of a signal. Those of metrics have only matchers of the name.
fn selectors<'a>(
    signal: Signal,
    notes: &'a [Note],
    names: &Names,
) -> impl Iterator<Item = (Vec<Matcher>, Vec<&'a Note>)> {
    let is_wanted: fn(&str) -> bool = if signal == Signal::Metrics { |label| label == METRIC } else { |_| true };
    let of_signal = notes.iter().filter(|note| note.signal == signal as u8);
    let (nameless, others): (Vec<&Note>, Vec<&Note>) =
        of_signal.partition(|note| signal == Signal::Metrics && names.contains_key(&note.matchers));
    let named = nameless.into_iter().filter_map(move |note| {
        let found = names.get(&note.matchers).filter(|found| !found.is_empty())?;
        Some((vec![Matcher::any_of(METRIC, found.iter().map(String::as_str))], vec![note]))
    });
    by_selector(others, signal, is_wanted).chain(named)
}

/// Returns the label sets that selectors are matched against, and the range of sorted `rows` that each belongs to.
fn members(measured: &mut Measured, rows: &[Row]) -> (Vec<Labels>, Vec<(usize, usize)>) {
    let (mut all, mut ranges) = (Vec::new(), HashMap::new());
    for (at, row) in rows.iter().enumerate() {
        let pairs = match &row.subject {
            Subject::Metric(name) => vec![(METRIC, name.as_str())],
            Subject::Spans { service, name } => {
                vec![(SPAN_NAME, name.as_str()), (SERVICE, service.as_deref().unwrap_or_default())]
            }
            Subject::Lines { selector, .. } => {
                ranges.entry(selector.as_str()).or_insert((at, at)).1 = at + 1;
                continue;
            }
        };
        all.push((Labels::from_pairs(pairs).unwrap_or_else(|_| Labels::empty()), (at, at + 1)));
    }
    for stream in std::mem::take(&mut measured.streams) {
        let range = measured.naming.selector_of(&stream).and_then(|selector| ranges.get(selector.as_str()).copied());
        all.push((stream, range.unwrap_or_default()));
    }
    all.into_iter().unzip()
}

fn select(members: &Members<'_>, matchers: &[Matcher], signal: Signal) -> Vec<usize> {
    let found = members.select(matchers);
    if signal == Signal::Logs && found.is_empty() { members.of_services(matchers) } else { found }
}

fn has_level(subject: &Subject, matchers: &[Matcher]) -> bool {
    let Subject::Lines { level, .. } = subject else { return true };
    matchers.iter().all(|matcher| matcher.matches(level))
}
