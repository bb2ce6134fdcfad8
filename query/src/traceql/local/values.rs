//! The distinct values of one field among the spans of a search, for a filter across signals.
use trine_store::rows::{Mask, SpanChunk, TraceId};

use super::Shards;
use super::frames::Frames;
use super::visit::{Visitor, visit};
use crate::error::Result;
use crate::fragment::set::ValueSet;
use crate::memory::Account;
use crate::traceql::ast::Field;
use crate::traceql::columns::FieldColumn;
use crate::traceql::eval::lookup::At;
use crate::traceql::eval::pipeline::searched;
use crate::traceql::eval::value::Val;
use crate::traceql::fragment::{ValueMessage, Values};
use crate::traceql::model::SearchMetrics;
use crate::traceql::parser::{parse, parse_field};

pub(super) fn values(ask: &Values, shards: Shards<'_>, frames: &mut Frames<'_, '_>) -> Result<()> {
    let (key, query) = (Key(parse_field(&ask.field)?), parse(&ask.query)?);
    let spans = (shards, ask.bounds.range());
    let partials = visit(key, searched(&query)?, spans, frames, &mut SearchMetrics::default())?;
    let mut all = partials.iter().flat_map(ValueSet::texts);
    all.try_for_each(|value| frames.value(ValueMessage { tag_type: 0, value }))
}

struct Key(Field);

impl Visitor for Key {
    type Partial = ValueSet;

    /// Each visit has the trace id, so no trace is put together for it.
    fn fields(&self) -> Vec<Field> {
        if self.0 == Field::TRACE_ID { Vec::new() } else { vec![self.0.clone()] }
    }

    fn begin(&self, memory: &Account) -> ValueSet {
        ValueSet::new(self.0 == Field::TRACE_ID, memory)
    }

    fn columns(&self, chunk: &SpanChunk<'_>, rows: &mut Mask, found: &mut ValueSet) -> Result<()> {
        if self.0 == Field::TRACE_ID {
            rows.iter().try_for_each(|row| found.insert_id(u128::from_be_bytes(chunk.trace_id(row)?)))?;
            rows.clear();
        } else if let Some(column) = FieldColumn::read(chunk, &self.0)? {
            rows.ids(column.ids(), column.count()).iter().try_for_each(|id| insert(&column.value(id)?, found))?;
            rows.clear();
        }
        Ok(())
    }

    fn span(&self, at: At<'_>, trace_id: TraceId, found: &mut ValueSet) -> Result<()> {
        if self.0 == Field::TRACE_ID {
            found.insert_id(u128::from_be_bytes(trace_id))
        } else {
            insert(&at.field(&self.0), found)
        }
    }
}

fn insert(value: &Val<'_>, found: &mut ValueSet) -> Result<()> {
    let mut inserted = Ok(());
    value.each_text(&mut |_, text| {
        if inserted.is_ok() {
            inserted = found.insert(text);
        }
    });
    inserted
}
