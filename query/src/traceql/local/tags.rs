//! Names and values of attributes in a shard.
use std::collections::{BTreeMap, BTreeSet};

use trine_store::model::events::{decode_events, decode_links};
use trine_store::model::{Attr, Scope, intrinsic};
use trine_store::rows::{Mask, SpanChunk, TraceId};

use super::Shards;
use super::frames::Frames;
use super::visit::{Visitor, visit};
use crate::error::{Error, Result};
use crate::memory::{Account, Charge, Exceeded, text_bytes};
use crate::traceql::ast::{AttributeScope, Field, Intrinsic, Query};
use crate::traceql::columns::{FieldColumn, narrow_by_events};
use crate::traceql::eval::lookup::At;
use crate::traceql::eval::pipeline::searched;
use crate::traceql::eval::value::Val;
use crate::traceql::fragment::{NameMessage, TagValues, Tags};
use crate::traceql::lenient;
use crate::traceql::model::{SearchMetrics, TagValue};
use crate::traceql::parser::{parse, parse_field};
use crate::traceql::wire::{encode_metrics, encode_value};

/// Scopes whose attributes have names that users know.
const SCOPES: [Scope; 5] = [Scope::Resource, Scope::Record, Scope::Event, Scope::Link, Scope::Instrumentation];

/// What a value of a column weighs, besides long texts.
const VALUE_BYTES: u64 = 96;

/// The least items up to a limit, whatever order they come in.
struct Bounded<T> {
    items: BTreeSet<T>,
    limit: usize,
    truncated: bool,
    held: Charge,
    /// Items are no longer taken in: the account is full.
    full: Option<Exceeded>,
}

impl<T: Ord + Weighed> Bounded<T> {
    fn new(limit: usize, memory: &Account) -> Self {
        Self { items: BTreeSet::new(), limit, truncated: false, held: memory.open(), full: None }
    }

    fn insert(&mut self, item: T) {
        if self.full.is_some() || self.items.contains(&item) {
            return;
        }
        if self.items.len() >= self.limit {
            self.truncated = true;
            if self.items.last().is_none_or(|last| *last < item) {
                return;
            }
            self.held.sub(self.items.pop_last().map_or(0, |last| last.weight()));
        }
        match self.held.add(item.weight()) {
            Ok(()) => drop(self.items.insert(item)),
            Err(exceeded) => self.full = Some(exceeded),
        }
    }

    /// [`Error::Memory`] once an item did not fit the account.
    fn check(&self) -> Result<()> {
        self.full.map_or(Ok(()), |exceeded| Err(exceeded.into()))
    }
}

trait Weighed {
    fn weight(&self) -> u64;
}

impl Weighed for String {
    fn weight(&self) -> u64 {
        text_bytes(self)
    }
}

impl Weighed for TagValue {
    fn weight(&self) -> u64 {
        text_bytes(&self.value)
    }
}

/// Sends the names of attributes by scope.
pub(super) fn names(ask: &Tags, shards: Shards<'_>, frames: &mut Frames<'_, '_>) -> Result<()> {
    let scopes = SCOPES.into_iter().filter(|scope| ask.scope.is_none_or(|wanted| wanted == *scope as u32)).collect();
    let names = Names { scopes, limit: ask.bounds.limit() };
    let filter = or_all(lenient::filter(&ask.filter)?)?.bound(&frames.limits.sets)?;
    let mut metrics = SearchMetrics::default();
    let partials = visit(names, searched(&filter)?, (shards, ask.bounds.range()), frames, &mut metrics)?;
    let mut truncated = false;
    for (scope, found) in partials.into_iter().flat_map(|found| found.0) {
        found.check()?;
        truncated |= found.truncated;
        found.items.into_iter().try_for_each(|name| frames.name(NameMessage { scope: scope as u32, name }))?;
    }
    frames.metrics(encode_metrics(metrics, truncated))
}

/// Sends the distinct values of fields.
pub(super) fn values(ask: &TagValues, shards: Shards<'_>, frames: &mut Frames<'_, '_>) -> Result<()> {
    let limits = frames.limits;
    let limit = ask.bounds.limit();
    let range = ask.bounds.range();
    let filter = lenient::filter(&ask.filter)?;
    // The directories also have hidden streams, and those of deleted traces.
    let mut tombstones = shards.traces().flat_map(|view| view.tombstones(shards.tenant));
    let is_filtered = filter.is_some() || limits.restriction.is_some() || tombstones.next().is_some();
    let filter = or_all(filter)?.bound(&limits.sets)?;
    let mut metrics = SearchMetrics::default();
    let mut partials = Vec::new();
    for field in &ask.fields {
        let field = parse_field(field)?;
        let Some(column) = stream_column(&field).filter(|_| !is_filtered) else {
            partials.extend(visit(
                FieldValues { field, limit },
                searched(&filter)?,
                (shards, range),
                frames,
                &mut metrics,
            )?);
            continue;
        };
        // The directories know the streams of a range.
        let mut found = Bounded::new(limit, &limits.memory);
        for view in shards.traces() {
            limits.stop.check()?;
            let values =
                view.attr_values(shards.tenant, column, range.half_open(), limit.saturating_add(1), &limits.memory)?;
            let _held = limits.memory.charge(values.len() as u64 * VALUE_BYTES)?;
            values.iter().for_each(|value| each_value(&Val::from_value(value), &mut |value| found.insert(value)));
        }
        partials.push(found);
    }
    for found in &partials {
        found.check()?;
        found.items.iter().try_for_each(|value| frames.value(encode_value(value)))?;
    }
    frames.metrics(encode_metrics(metrics, partials.iter().any(|found| found.truncated)))
}

fn or_all(filter: Option<Query>) -> Result<Query> {
    filter.map_or_else(|| parse("{}"), Ok)
}

/// Scope and key of a field that all spans of a stream share.
fn stream_column(field: &Field) -> Option<(Scope, &str)> {
    match field {
        Field::Attribute { scope: AttributeScope::Resource, name, .. } => Some((Scope::Resource, name)),
        Field::Attribute { scope: AttributeScope::Instrumentation, name, .. } => Some((Scope::Instrumentation, name)),
        _ => None,
    }
}

/// Collects the names of attributes.
struct Names {
    scopes: Vec<Scope>,
    limit: usize,
}

struct FoundNames(BTreeMap<Scope, Bounded<String>>);

impl FoundNames {
    fn add(&mut self, scope: Scope, name: &str) {
        if let Some(names) = self.0.get_mut(&scope).filter(|names| !names.items.contains(name)) {
            names.insert(name.to_owned());
        }
    }

    fn add_all(&mut self, attrs: &[Attr]) {
        attrs.iter().for_each(|attr| self.add(attr.scope, &attr.key));
    }
}

impl Visitor for Names {
    type Partial = FoundNames;

    const READS_ALL: bool = true;

    fn fields(&self) -> Vec<Field> {
        [Intrinsic::EventName, Intrinsic::LinkSpanId]
            .map(|intrinsic| Field::Intrinsic { intrinsic, scoped: true })
            .into()
    }

    fn begin(&self, memory: &Account) -> FoundNames {
        FoundNames(self.scopes.iter().map(|scope| (*scope, Bounded::new(self.limit, memory))).collect())
    }

    fn columns(&self, chunk: &SpanChunk<'_>, rows: &mut Mask, found: &mut FoundNames) -> Result<()> {
        let keys = chunk.keys(rows)?;
        keys.iter().for_each(|(scope, key)| found.add(*scope, key));
        let (streams, places) = chunk.streams()?;
        rows.ids(places, streams.len() as u32).iter().for_each(|at| found.add_all(&streams[at as usize].attrs()));
        let corrupt =
            |e: trine_store::codec::Error| Error::Corrupt { what: "span events or links", reason: e.to_string() };
        if self.scopes.contains(&Scope::Event) && keys.contains(&(Scope::Intrinsic, intrinsic::EVENTS)) {
            if let Some(events) = chunk.events()? {
                events.chunk.keys(&events.of_spans(rows))?.iter().for_each(|(scope, key)| found.add(*scope, key));
            } else {
                let events = chunk.values(Scope::Intrinsic, intrinsic::EVENTS)?;
                for row in rows.iter() {
                    decode_events(events.bytes(row))
                        .map_err(corrupt)?
                        .iter()
                        .for_each(|event| found.add_all(&event.attrs));
                }
            }
        }
        if self.scopes.contains(&Scope::Link) && keys.contains(&(Scope::Intrinsic, intrinsic::LINKS)) {
            let links = chunk.values(Scope::Intrinsic, intrinsic::LINKS)?;
            for row in rows.iter() {
                decode_links(links.bytes(row)).map_err(corrupt)?.iter().for_each(|link| found.add_all(&link.attrs));
            }
        }
        rows.clear();
        Ok(())
    }

    fn span(&self, at: At<'_>, _: TraceId, found: &mut FoundNames) -> Result<()> {
        found.add_all(&at.span.row.attrs);
        found.add_all(&at.span.row.stream.attrs);
        at.span.events.iter().for_each(|event| found.add_all(&event.attrs));
        at.span.links.iter().for_each(|link| found.add_all(&link.attrs));
        Ok(())
    }
}

/// Collects the values of one field.
struct FieldValues {
    field: Field,
    limit: usize,
}

impl Visitor for FieldValues {
    type Partial = Bounded<TagValue>;

    fn fields(&self) -> Vec<Field> {
        vec![self.field.clone()]
    }

    fn begin(&self, memory: &Account) -> Self::Partial {
        Bounded::new(self.limit, memory)
    }

    fn columns(&self, chunk: &SpanChunk<'_>, rows: &mut Mask, found: &mut Self::Partial) -> Result<()> {
        let Some(column) = FieldColumn::read(chunk, &self.field)? else {
            return narrow_by_events(chunk, &self.field, rows, |value| !matches!(value, Ok(Val::Nil | Val::Nowhere)));
        };
        for id in rows.ids(column.ids(), column.count()).iter() {
            each_value(&column.value(id)?, &mut |value| found.insert(value));
        }
        rows.clear();
        Ok(())
    }

    fn span(&self, at: At<'_>, _: TraceId, found: &mut Self::Partial) -> Result<()> {
        each_value(&at.field(&self.field), &mut |value| found.insert(value));
        Ok(())
    }
}

fn each_value(value: &Val<'_>, each: &mut dyn FnMut(TagValue)) {
    value.each_text(&mut |tag_type, text| each(TagValue { tag_type, value: text.to_owned() }));
}
