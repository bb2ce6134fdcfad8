//! Counts of each value in some spans or lines. Many rows are sampled, so a profile only finds candidates.
use std::collections::{BTreeMap, BTreeSet};

use trine_store::model::Value;

use super::line;
use crate::error::Result;
use crate::explain::ask::Asker;
use crate::explain::counts::COUNT_MIN;
use crate::explain::names::is_id;
use crate::explain::report::Signal;
use crate::explain::rows::{PER_TRACE, Rows, Term};
use crate::explain::steps::sum;
use crate::explain::times::Range;
use crate::logql::LogValue;
use crate::memory::Charge;

/// Sizes of a sample, and the number of moments that it comes from.
const SPANS: f64 = 8000.0;
const LINES: f64 = 400.0;
const MOMENTS: usize = 4;
/// Most frequent values of an attribute.
const VALUES_MAX: usize = 200;
/// Bytes of a term besides its name and value, which it has twice.
const TERM_BYTES: usize = 200;

pub(in crate::explain) struct Profile {
    counts: BTreeMap<Term, f64>,
    /// Traces or lines that were looked at.
    size: f64,
    /// Rows that each of them stands for.
    pub(super) scale: f64,
    held: Charge,
}

impl Profile {
    /// `steps` has the number of rows in each step of the range.
    pub(in crate::explain) async fn of(ask: &Asker<'_>, rows: &Rows, range: Range, steps: &[f64]) -> Result<Self> {
        Self::of_part(ask, rows, range, steps, f64::INFINITY).await
    }

    /// Looks at about `rows_max` rows. Rare rows cost as much as the time that they are spread over.
    pub(super) async fn of_part(
        ask: &Asker<'_>,
        rows: &Rows,
        range: Range,
        steps: &[f64],
        rows_max: f64,
    ) -> Result<Self> {
        let (total, wanted) =
            (sum(steps), if rows.signal == Signal::Spans { rows_max.clamp(LINES, SPANS) } else { LINES });
        let mut profile =
            Self { counts: BTreeMap::new(), size: 0.0, scale: (total / wanted).max(1.0), held: ask.charge(0)? };
        let parts = if total > wanted { moments(range, steps, wanted) } else { vec![range] };
        for part in parts.iter().filter(|_| total > 0.0) {
            match rows.signal {
                Signal::Spans => profile.add_spans(ask, rows, *part).await?,
                _ => profile.add_lines(ask, rows, *part, 2 * LINES as usize / parts.len()).await?,
            }
        }
        if rows.signal == Signal::Logs {
            profile.scale = (total / profile.size.max(1.0)).max(1.0);
        }
        Ok(profile)
    }

    async fn add_spans(&mut self, ask: &Asker<'_>, rows: &Rows, range: Range) -> Result<()> {
        let query = format!("{} | compare({{}}, {VALUES_MAX}) {PER_TRACE}", rows.text());
        for series in &ask.spans(&query, range, range.ms()).await?.series {
            let ([(_, Value::Str(kind)), (name, value)], [(_, count)]) = (&series.labels[..], &series.samples[..])
            else {
                continue;
            };
            match kind.as_str() {
                "selection" => self.add(Term::of_span(name, value), *count)?,
                "selection_total" if name == "name" => self.size += count,
                _ => {}
            }
        }
        Ok(())
    }

    async fn add_lines(&mut self, ask: &Asker<'_>, rows: &Rows, range: Range, limit: usize) -> Result<()> {
        let answer = ask.lines(rows, range, limit).await?;
        let LogValue::Streams(streams) = &answer.value else { return Ok(()) };
        for stream in streams {
            let lines = stream.entries.len() as f64;
            self.size += lines;
            self.add(stream.labels.iter().filter_map(|(name, value)| Term::of_line(name, value, true, "")), lines)?;
            stream.entries.iter().try_for_each(|entry| self.add(line::terms(&stream.labels, entry), 1.0))?;
        }
        Ok(())
    }

    fn add(&mut self, terms: impl IntoIterator<Item = Term>, count: f64) -> Result<()> {
        for term in terms.into_iter().filter(|term| !is_id(&term.label.name)) {
            let bytes = 2 * (term.label.name.len() + term.label.value.len()) + TERM_BYTES;
            let known = self.counts.entry(term).or_default();
            self.held.add(if *known == 0.0 { bytes as u64 } else { 0 })?;
            *known += count;
        }
        Ok(())
    }

    pub(in crate::explain) fn terms(&self) -> impl Iterator<Item = &Term> {
        self.counts.keys()
    }

    /// Whether the name of a value has other values, too.
    pub(in crate::explain) fn varies(&self, term: &Term) -> bool {
        let near = self.counts.range(..term).next_back().into_iter().chain(self.counts.range(term..).take(2));
        near.map(|(other, _)| other).any(|other| other.label.name == term.label.name && other != term)
    }

    /// Rows with a value in the sample.
    pub(super) fn seen(&self, term: &Term) -> f64 {
        self.counts.get(term).copied().unwrap_or(0.0)
    }

    /// Estimate of all rows with a value.
    pub(super) fn rows(&self, term: &Term) -> f64 {
        self.seen(term) * self.scale
    }

    pub(in crate::explain) fn share(&self, term: &Term) -> f64 {
        self.seen(term) / self.size.max(1.0)
    }

    /// The number of values that could have become a finding. Values of the same rows are one.
    pub(super) fn tests(&self) -> usize {
        let possible = self.counts.iter().filter(|(_, count)| **count * self.scale >= COUNT_MIN && **count < self.size);
        let mut by_name: BTreeMap<&str, Vec<u64>> = BTreeMap::new();
        possible.for_each(|(term, count)| by_name.entry(&term.label.name).or_default().push(*count as u64));
        by_name.values_mut().for_each(|counts| counts.sort_unstable());
        by_name.into_values().collect::<BTreeSet<_>>().iter().map(Vec::len).sum()
    }
}

/// Short ranges that hold about `wanted` rows together. They lie where the rows are, so a short spike gets its share.
fn moments(range: Range, steps: &[f64], wanted: f64) -> Vec<Range> {
    let time_ms = |mut row: f64| {
        for (at, rows) in (0..).zip(steps) {
            if row < *rows {
                let step = range.part(at, steps.len() as i64);
                return step.start_ms + (step.ms() as f64 * row / rows) as i64;
            }
            row -= rows;
        }
        range.end_ms
    };
    let moment = |at: usize| {
        let middle = sum(steps) * (at as f64 + 0.5) / MOMENTS as f64;
        let [start_ms, end_ms] = [-0.5, 0.5].map(|side| time_ms(middle + side * wanted / MOMENTS as f64));
        Range { start_ms, end_ms: end_ms.max(start_ms + 1) }
    };
    (0..MOMENTS).map(moment).collect()
}
