//! Conditions on one field of events or links. They keep more spans than match, because several conditions must hold
//! for the same event.
use trine_store::model::{Scope, intrinsic};
use trine_store::rows::{Mask, SpanChunk, ValueRef};

use super::field::attribute;
use crate::error::Result;
use crate::traceql::ast::{AttributeScope, Field, Intrinsic};
use crate::traceql::eval::pipeline::needs_of;
use crate::traceql::eval::value::Val;
use crate::traceql::trace::Needs;

/// Removes spans of which no event or link has a value that passes.
pub(crate) fn narrow_by_events(
    chunk: &SpanChunk<'_>,
    field: &Field,
    rows: &mut Mask,
    mut passes: impl FnMut(Result<Val<'_>>) -> bool,
) -> Result<()> {
    let mut needs = Needs::default();
    needs_of(field, &mut needs);
    if needs == Needs::default() || passes(Ok(Val::Nowhere)) {
        return Ok(());
    }
    let column = match field {
        Field::Attribute { scope: AttributeScope::Event, name, .. } => Some((Scope::Event, name.as_str())),
        Field::Intrinsic { intrinsic: Intrinsic::EventName, .. } => Some((Scope::Intrinsic, intrinsic::NAME)),
        _ => None,
    };
    if let Some((scope, key)) = column
        && let Some(events) = chunk.events()?
    {
        let values = events.chunk.values(scope, key)?;
        let mut passing = events.of_spans(rows);
        passing.retain_by_id(values.ids(), values.count(), |id| match values.get(id) {
            Some(ValueRef::Empty) => true,
            value => passes(attribute(value)),
        });
        rows.clear();
        passing.iter().for_each(|event| rows.insert(events.spans[event as usize]));
        return Ok(());
    }
    let encoded = chunk.values(Scope::Intrinsic, if needs.events { intrinsic::EVENTS } else { intrinsic::LINKS })?;
    rows.retain(|row| encoded.ids()[row as usize] != 0);
    Ok(())
}
