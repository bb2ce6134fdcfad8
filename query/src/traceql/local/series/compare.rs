//! `compare`: counts the values of every attribute, apart for a selection of spans and for the others.
use std::collections::BTreeSet;

use hashbrown::HashMap;
use trine_store::model::{Attr, Scope};
use trine_store::rows::{Mask, SpanChunk, TraceId};

use super::counts::{Counts, Spans, label};
use super::weights::Weights;
use crate::error::Result;
use crate::memory::Account;
use crate::traceql::ast::{Field, Intrinsic};
use crate::traceql::columns::{FieldColumn, Filter, Traces, attribute};
use crate::traceql::counting::{Grid, Selection, Sum};
use crate::traceql::eval::condition::Condition;
use crate::traceql::eval::lookup::At;
use crate::traceql::eval::value::Val;
use crate::traceql::local::visit::Visitor;
use crate::traceql::scalar::scalar;

/// Values of one attribute that are counted; beyond them only totals are known.
const VALUES_MAX: usize = 2_000;
const META: &str = "__meta_type";
/// The intrinsics that are compared, and whether their names have a scope.
const INTRINSICS: [(Intrinsic, bool); 9] = {
    use Intrinsic::*;
    [
        (Name, false),
        (RootName, false),
        (RootServiceName, false),
        (StatusMessage, false),
        (Kind, false),
        (Status, false),
        (ChildCount, true),
        (InstrumentationName, true),
        (InstrumentationVersion, true),
    ]
};

/// The function `compare`.
pub(super) struct Compare {
    /// The selection for single spans and for columns, and its closed time range in ns.
    condition: Option<Condition>,
    filter: Filter,
    range: (i64, i64),
    fields: Vec<Field>,
    /// The compared intrinsics with the names of their labels.
    intrinsics: Vec<(Field, String)>,
    grid: Grid,
    exemplars: u32,
    weights: Weights,
}

/// Spans in one bucket of time, all in the selection or all outside of it.
#[derive(Clone, Copy)]
struct Alike<'t> {
    is_selected: bool,
    count: f64,
    /// Positions of their traces, for the hint `per_trace`.
    traces: &'t [u32],
    time_ns: i64,
    trace_id: &'t dyn Fn() -> Result<TraceId>,
}

impl Compare {
    pub(super) fn new((filter, range): Selection<'_>, grid: Grid, exemplars: u32, weights: Weights) -> Result<Self> {
        let mut fields: Vec<Field> = intrinsics().collect();
        filter.inspect(|filter| filter.fields(&mut |field| fields.push(field.clone())));
        Ok(Self {
            condition: filter.map(Condition::compile).transpose()?,
            filter: Filter::compile(filter)?,
            // A span on an edge belongs to the range that ends there.
            range: range.map_or((i64::MIN, i64::MAX), |(start_ns, end_ns)| (start_ns.saturating_add(1), end_ns)),
            fields,
            intrinsics: intrinsics().map(|field| (field.clone(), field.to_string())).collect(),
            grid,
            exemplars,
            weights,
        })
    }

    /// Calls `each` once for the rows that agree in their id, their bucket and being selected.
    fn by_id(
        &self,
        chunk: &SpanChunk<'_>,
        (rows, selected): (&Mask, &Mask),
        ids: &[u32],
        mut each: impl FnMut(u32, Alike<'_>) -> Result<()>,
    ) -> Result<()> {
        let times = chunk.times()?;
        let weight = self.weights.of_rows(chunk)?;
        let table = (self.weights == Weights::PerTrace).then(|| chunk.traces()).transpose()?;
        // Count, first row and last row of each cell. `before` links its rows.
        let mut cells: HashMap<_, (f64, u32, u32)> = HashMap::new();
        let (mut before, mut traces) = (vec![0; ids.len()], Vec::new());
        for row in rows.iter() {
            let key = (ids[row as usize], selected.contains(row), self.grid.bucket(times[row as usize]));
            let (count, _, last) = cells.entry(key).or_insert((0.0, row, row));
            *count += weight(row);
            before[row as usize] = std::mem::replace(last, row);
        }
        cells.into_iter().try_for_each(|((id, is_selected, _), (count, first, last))| {
            if let Some(table) = &table {
                let rows = std::iter::successors(Some(last), |row| (*row != first).then(|| before[*row as usize]));
                traces.clear();
                traces.extend(rows.map(|row| table.trace_of[row as usize]));
            }
            let time_ns = times[first as usize];
            each(id, Alike { is_selected, count, traces: &traces, time_ns, trace_id: &|| Ok(chunk.trace_id(first)?) })
        })
    }
}

impl Visitor for Compare {
    type Partial = Counts;

    const READS_ALL: bool = true;

    fn fields(&self) -> Vec<Field> {
        self.fields.clone()
    }

    fn begin(&self, memory: &Account) -> Counts {
        Counts::new(self.grid, Sum::Count, self.exemplars, memory)
    }

    fn columns(&self, chunk: &SpanChunk<'_>, rows: &mut Mask, counts: &mut Counts) -> Result<()> {
        let mut selected = chunk.rows_in(self.range.0, self.range.1.saturating_add(1))?;
        selected.intersect(rows);
        if !self.filter.apply(chunk, Traces::Whole, &mut selected)? {
            return Ok(());
        }
        if self.weights == Weights::PerTrace {
            counts.once.get_or_insert_default().begin_chunk();
        }
        let masks = (&*rows, &selected);
        for (field, name) in &self.intrinsics {
            let Some(column) = FieldColumn::read(chunk, field)? else { continue };
            self.by_id(chunk, masks, column.ids(), |id, spans| count(["", name], &column.value(id)?, spans, counts))?;
        }
        for (_, key) in chunk.keys(rows)?.into_iter().filter(|(scope, _)| *scope == Scope::Record) {
            let passing = chunk.again();
            let values = passing.values(Scope::Record, key)?;
            self.by_id(chunk, masks, values.ids(), |id, spans| {
                count(["span.", key], &attribute(values.get(id))?, spans, counts)
            })?;
        }
        let (streams, places) = chunk.streams()?;
        self.by_id(chunk, masks, places, |id, spans| count_attrs(&streams[id as usize].attrs(), spans, counts))?;
        rows.clear();
        Ok(())
    }

    fn span(&self, at: At<'_>, trace_id: TraceId, counts: &mut Counts) -> Result<()> {
        if self.weights == Weights::PerTrace {
            counts.once.get_or_insert_default().enter(trace_id);
        }
        let row = &at.span.row;
        let is_selected = (self.range.0..=self.range.1).contains(&at.start_ns())
            && self.condition.as_ref().map_or(Ok(true), |condition| condition.holds(at))?;
        let span = Alike {
            is_selected,
            count: self.weights.of_span(at),
            traces: &[0],
            time_ns: at.start_ns(),
            trace_id: &|| Ok(trace_id),
        };
        self.intrinsics.iter().try_for_each(|(field, name)| count(["", name], &at.field(field), span, counts))?;
        count_attrs(&row.attrs, span, counts)?;
        count_attrs(&row.stream.attrs, span, counts)
    }
}

fn intrinsics() -> impl Iterator<Item = Field> {
    INTRINSICS.into_iter().map(|(intrinsic, scoped)| Field::Intrinsic { intrinsic, scoped })
}

/// Counts the first value of each attribute of a span, or of its resource and scope.
fn count_attrs(attrs: &[Attr], spans: Alike<'_>, counts: &mut Counts) -> Result<()> {
    let mut seen = BTreeSet::new();
    for attr in attrs {
        let name = match attr.scope {
            Scope::Record => ["span.", &attr.key],
            Scope::Resource => ["resource.", &attr.key],
            Scope::Instrumentation => ["instrumentation.", &attr.key],
            _ => continue,
        };
        if seen.insert(name) {
            count(name, &Val::from_value(&attr.value), spans, counts)?;
        }
    }
    Ok(())
}

/// Counts spans with one value of an attribute, whose name is given as scope and key.
fn count(name: [&str; 2], value: &Val<'_>, alike: Alike<'_>, counts: &mut Counts) -> Result<()> {
    match value {
        Val::Nil | Val::Nowhere | Val::Other(_) => return Ok(()),
        Val::List(_) => {
            let shown = scalar(value.to_value()).map_or(Val::Nil, Val::from_owned);
            return count(name, &shown, alike, counts);
        }
        _ => {}
    }
    if let Some(once) = &mut counts.once {
        alike.traces.clone_into(&mut once.traces);
    }
    let kind = if alike.is_selected { "selection" } else { "baseline" };
    let spans = Spans { count: alike.count, value: 0.0, power: 0, example: (alike.time_ns, 0.0) };
    let without_value = || label(&name.concat(), "nil");
    counts.key.clear();
    counts.key.push(u8::from(alike.is_selected));
    name.iter().for_each(|part| Val::Str((*part).into()).push_key(&mut counts.key));
    counts.add(spans, || vec![label(META, &format!("{kind}_total")), without_value()], alike.trace_id)?;
    let name_len = counts.key.len();
    value.push_key(&mut counts.key);
    if !counts.has_series() {
        let values = counts.compared.entry(name.concat()).or_default();
        *values += 1;
        if *values > VALUES_MAX {
            counts.key.truncate(name_len);
            Val::Nil.push_key(&mut counts.key);
            let labels = || vec![label(META, kind), label("__meta_error", "__too_many_values__"), without_value()];
            return counts.add(spans, labels, alike.trace_id);
        }
    }
    counts.add(spans, || vec![label(META, kind), (name.concat(), value.to_value())], alike.trace_id)
}
