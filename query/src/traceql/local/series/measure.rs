//! All first-stage functions but `compare`: counts, sums, extremes and histograms, by labels.
use std::sync::Arc;

use hashbrown::{HashMap, HashSet};
use trine_store::rows::{Mask, SpanChunk, TraceId};

use super::counts::{Counts, Labels, SERIES_BYTES, Spans};
use super::weights::Weights;
use crate::error::Result;
use crate::memory::Account;
use crate::traceql::ast::{Field, MetricsFunction};
use crate::traceql::columns::FieldColumn;
use crate::traceql::counting::{Counted, Grid, INTEGERS, Sum, measured, power_of};
use crate::traceql::eval::condition::{Choice, Prefer};
use crate::traceql::eval::lookup::At;
use crate::traceql::eval::pipeline::needs_of;
use crate::traceql::eval::reads::Reads;
use crate::traceql::eval::value::Val;
use crate::traceql::fragment::Series;
use crate::traceql::local::visit::Visitor;
use crate::traceql::precise;
use crate::traceql::some_groups::SomeGroups;
use crate::traceql::trace::Needs;

/// A tally is kept for later queries if it has at most this many bytes for each span that it counts.
const KEPT_BYTES_PER_SPAN: usize = 32;

/// A first-stage function.
pub(super) struct Measure {
    by: Vec<Field>,
    measured: Option<Field>,
    /// Fields of events and links are read from those that the filters have matched.
    choice: Choice,
    is_histogram: bool,
    is_precise: bool,
    sum: Sum,
    grid: Grid,
    exemplars: u32,
    series_max: u32,
    weights: Weights,
    no_cache: bool,
    /// Names the function among kept tallies.
    name: String,
}

/// The result of one chunk. It does not depend on the query's range, so a dashboard that moves finds it again.
#[derive(Default)]
struct Tally {
    /// Key and labels of each group.
    groups: Vec<(Vec<u8>, Labels)>,
    cells: Vec<Cell>,
}

/// Group, row of the example, and spans.
type Cell = (u32, u32, Spans);

/// One span that stands for `count` spans, for a function without a measured field.
fn unmeasured(time_ns: i64, count: f64) -> Spans {
    Spans { count, value: 0.0, power: 0, example: (time_ns, 0.0) }
}

impl Measure {
    pub(super) fn new(counted: &Counted<'_>, grid: Grid, ask: &Series, weights: Weights) -> Result<Self> {
        let Series { exemplars, series_max, no_cache, .. } = *ask;
        let Counted { pipeline, function, by } = counted;
        let is_histogram =
            matches!(function, MetricsFunction::QuantileOverTime(..) | MetricsFunction::HistogramOverTime(_));
        let is_precise = ask.is_precise && matches!(function, MetricsFunction::QuantileOverTime(..));
        let measured = measured(function).cloned();
        let weights = if weights == Weights::PerTrace && measured.is_some() { Weights::One } else { weights };
        let sum = Sum::of(function);
        let name = format!("{:?}", (by, &measured, is_histogram, is_precise, sum, weights));
        let mut needs = Needs::default();
        by.iter().chain(&measured).for_each(|field| needs_of(field, &mut needs));
        let filters = if needs == Needs::default() { Vec::new() } else { Reads::of_pipeline(pipeline).filters };
        let choice = Choice::compile(&filters, Prefer::First)?;
        Ok(Self {
            by: by.to_vec(),
            measured,
            choice,
            is_histogram,
            is_precise,
            sum,
            grid,
            exemplars,
            series_max,
            weights,
            no_cache,
            name,
        })
    }

    /// One span that stands for `count` spans, with the value of the measured field if the function has one. `None` if
    /// the span does not count.
    #[inline]
    fn one_span(&self, time_ns: i64, count: f64, found: Option<Val<'_>>) -> Option<Spans> {
        let Some(found) = found else { return Some(unmeasured(time_ns, count)) };
        let number = found.number().filter(|number| !number.is_nan())?;
        // Durations are shown in seconds.
        let value = if matches!(found, Val::Duration(_)) { number / 1e9 } else { number };
        let power = match found {
            _ if !self.is_histogram => 0,
            Val::Duration(ns) if self.is_precise => precise::bucket_of(ns)? + precise::OF_DURATIONS,
            Val::Int(int) if self.is_precise => precise::bucket_of(int)? + precise::OF_INTEGERS,
            Val::Duration(ns) => power_of(ns)?,
            Val::Int(int) => power_of(int)? + INTEGERS,
            _ => return None,
        };
        let weighed = if self.sum == Sum::Total { value * count } else { value };
        Some(Spans { count, value: weighed, power, example: (time_ns, value) })
    }

    /// Everything that the tally of some rows depends on.
    fn question(&self, chunk: &SpanChunk<'_>, rows: &Mask) -> Result<Vec<u8>> {
        let Grid { start_ns, step_ns, .. } = self.grid;
        let (first_ns, last_ns) = chunk.time_range();
        let has_no_edge = self.grid.bucket(first_ns).is_some_and(|first| Some(first) == self.grid.bucket(last_ns));
        let edges = if has_no_edge { [0, 0] } else { [step_ns, start_ns.rem_euclid(step_ns)] };
        let mut question = self.name.as_bytes().to_vec();
        question.extend(edges.map(i64::to_le_bytes).as_flattened());
        // Roots, durations and trees depend on the visible spans, too.
        [rows].into_iter().chain(chunk.visible()?).for_each(|rows| rows.push_key(&mut question));
        Ok(question)
    }

    /// Counts rows by their columns; `None` if a field has no column.
    fn tally(&self, chunk: &SpanChunk<'_>, rows: &Mask) -> Result<Option<Tally>> {
        let columns = self.by.iter().chain(&self.measured).map(|field| FieldColumn::read(chunk, field));
        let Some(columns) = columns.collect::<Result<Option<Vec<_>>>>()? else { return Ok(None) };
        let (by, measured) = columns.split_at(self.by.len());
        let mut tally = Tally::default();
        let groups = self.group(by, chunk, rows, &mut tally)?;
        let times = chunk.times()?;
        let weight = self.weights.of_rows(chunk)?;
        // Plain counts get their own copy of the loop, which then moves no value through memory.
        tally.cells = match measured.first() {
            None if self.weights == Weights::PerTrace => {
                let (table, mut firsts, mut seen) = (chunk.traces()?, rows.clone(), HashSet::new());
                let cell = |row: usize| (table.trace_of[row], groups[row], self.grid.bucket(times[row]));
                firsts.retain(|row| seen.insert(cell(row as usize)));
                self.cells(&firsts, &groups, |row| Ok(Some(unmeasured(times[row as usize], 1.0))))?
            }
            None => self.cells(rows, &groups, |row| Ok(Some(unmeasured(times[row as usize], weight(row)))))?,
            Some(column) => self.cells(rows, &groups, |row| {
                Ok(self.one_span(times[row as usize], weight(row), Some(column.at(row)?)))
            })?,
        };
        Ok(Some(tally))
    }

    /// Adds up the spans of each group, power and step.
    fn cells(&self, rows: &Mask, groups: &[u32], span_of: impl Fn(u32) -> Result<Option<Spans>>) -> Result<Vec<Cell>> {
        let mut cells: Vec<Cell> = Vec::new();
        let mut positions: HashMap<(u32, i32, u32), usize> = HashMap::new();
        for row in rows.iter() {
            let Some(span) = span_of(row)? else { continue };
            let (time_ns, _) = span.example;
            let Some(bucket) = self.grid.bucket(time_ns) else { continue };
            let group = groups[row as usize];
            let position = *positions.entry((group, span.power, bucket)).or_insert(cells.len());
            match cells.get_mut(position) {
                Some((.., spans)) => {
                    spans.count += span.count;
                    spans.value = self.sum.add(spans.value, span.value);
                }
                None => cells.push((group, row, span)),
            }
        }
        Ok(cells)
    }

    /// Lists the groups in `tally`, and returns the group of each row. Values are read once for each combination of ids.
    fn group(&self, by: &[FieldColumn<'_>], chunk: &SpanChunk<'_>, rows: &Mask, tally: &mut Tally) -> Result<Vec<u32>> {
        let mut ids = by.first().map_or_else(|| vec![0; chunk.rows() as usize], |first| first.ids().to_vec());
        let mut count = by.first().map_or(1, FieldColumn::count) as usize;
        for column in by.iter().skip(1) {
            let mut pairs = HashMap::new();
            for row in rows.iter().map(|row| row as usize) {
                let next = pairs.len() as u32;
                ids[row] = *pairs.entry((ids[row], column.ids()[row])).or_insert(next);
            }
            count = pairs.len();
        }
        let mut groups: Vec<Option<u32>> = vec![None; count];
        let mut by_key: HashMap<Vec<u8>, u32> = HashMap::new();
        let mut key = Vec::new();
        for row in rows.iter() {
            let group = &mut groups[ids[row as usize] as usize];
            if group.is_none() {
                let values = by.iter().map(|column| column.at(row)).collect::<Result<Vec<_>>>()?;
                key.clear();
                values.iter().for_each(|value| value.push_key(&mut key));
                let found = *by_key.entry_ref(&key[..]).or_insert(tally.groups.len() as u32);
                if found as usize == tally.groups.len() {
                    chunk.hold(3 * key.len() + SERIES_BYTES)?;
                    tally.groups.push((key.clone(), self.labels(&values)));
                }
                *group = Some(found);
            }
            ids[row as usize] = group.unwrap_or_default();
        }
        Ok(ids)
    }

    /// Labels of the groups that a span has.
    fn labels(&self, values: &[Val<'_>]) -> Labels {
        let present = self.by.iter().zip(values).filter(|(_, value)| !matches!(value, Val::Nil | Val::Nowhere));
        present.map(|(field, value)| (field.to_string(), value.to_value())).collect()
    }
}

impl Visitor for Measure {
    type Partial = Counts;

    fn fields(&self) -> Vec<Field> {
        // This field makes each trace come whole.
        let of_trace = (self.weights == Weights::PerTrace).then_some(Field::TRACE_ID);
        self.by.iter().chain(&self.measured).cloned().chain(of_trace).collect()
    }

    fn stored_fields(&self) -> &'static [&'static str] {
        self.weights.stored_fields()
    }

    fn begin(&self, memory: &Account) -> Counts {
        let mut counts = Counts::new(self.grid, self.sum, self.exemplars, memory);
        counts.groups = SomeGroups::new(self.series_max);
        counts
    }

    fn columns(&self, chunk: &SpanChunk<'_>, rows: &mut Mask, counts: &mut Counts) -> Result<()> {
        let question = self.question(chunk, rows)?;
        let tally = match chunk.kept_answer::<Tally>(&question).filter(|_| !self.no_cache) {
            Some(kept) => kept,
            None => {
                let Some(tally) = self.tally(chunk, rows)?.map(Arc::new) else { return Ok(()) };
                let groups: usize = tally.groups.iter().map(|(key, _)| 2 * key.len() + SERIES_BYTES).sum();
                let bytes = groups + 2 * size_of_val(&tally.cells[..]);
                if bytes <= KEPT_BYTES_PER_SPAN * rows.count() as usize {
                    chunk.keep_answer(&question, tally.clone(), bytes);
                }
                tally
            }
        };
        // A tally has each trace once already.
        counts.once = None;
        for &(group, row, spans) in &tally.cells {
            let (key, labels) = &tally.groups[group as usize];
            counts.key.clone_from(key);
            counts.key.extend(spans.power.to_le_bytes());
            counts.add(spans, || labels.clone(), || Ok(chunk.trace_id(row)?))?;
        }
        rows.clear();
        Ok(())
    }

    fn span(&self, at: At<'_>, trace_id: TraceId, counts: &mut Counts) -> Result<()> {
        let at = self.choice.apply(at)?;
        if self.weights == Weights::PerTrace {
            counts.once.get_or_insert_default().enter(trace_id);
        }
        let found = self.measured.as_ref().map(|field| at.first(field));
        let Some(span) = self.one_span(at.start_ns(), self.weights.of_span(at), found) else { return Ok(()) };
        let values: Vec<Val<'_>> = self.by.iter().map(|field| at.first(field)).collect();
        counts.key.clear();
        values.iter().for_each(|value| value.push_key(&mut counts.key));
        counts.key.extend(span.power.to_le_bytes());
        counts.add(span, || self.labels(&values), || Ok(trace_id))
    }
}
