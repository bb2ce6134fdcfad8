//! Values of attributes and intrinsics of a span in its trace.
use std::borrow::Cow;

use trine_store::model::events::{Event, Link};
use trine_store::model::{Attr, Scope, Value, intrinsic};

use super::pipeline::needs_of;
use super::value::Val;
use crate::traceql::ast::{AttributeScope, Field, Intrinsic, Kind, Status};
use crate::traceql::model::SpanRow;
use crate::traceql::trace::{Needs, Span, Trace};

/// Every resource has this attribute. It is empty where none was sent.
pub(crate) const SERVICE_NAME: &str = "service.name";
static NO_NAME: Value = Value::Str(String::new());

/// The events or links of a span that an expression speaks of.
#[derive(Debug)]
pub(crate) enum Chosen<'a, T> {
    /// All of them: a field has a list of values.
    All,
    One(&'a T),
    /// The span has none: comparisons of their fields fail.
    Nothing,
}

impl<T> Clone for Chosen<'_, T> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<T> Copy for Chosen<'_, T> {}

impl<'a, T> Chosen<'a, T> {
    /// The field that `value` reads, of the chosen one or of `all`.
    fn value(self, all: &'a [T], value: impl Fn(&'a T) -> Val<'a>) -> Val<'a> {
        match self {
            Self::All => list(all.iter().map(value)),
            Self::One(one) => value(one),
            Self::Nothing => Val::Nowhere,
        }
    }

    /// The attribute of the chosen one, or of the last one of `all` that has it.
    fn stored(self, all: &'a [T], attrs: impl Fn(&'a T) -> &'a [Attr], name: &str) -> Option<&'a Value> {
        match self {
            Self::All => all.iter().rev().find_map(|one| find(attrs(one), name)),
            Self::One(one) => find(attrs(one), name),
            Self::Nothing => None,
        }
    }

    /// The chosen one, then each of `all`.
    fn then_each(self, all: &'a [T]) -> impl Iterator<Item = Self> {
        matches!(self, Self::One(_)).then_some(self).into_iter().chain(all.iter().map(Self::One))
    }
}

/// One span of a trace.
#[derive(Clone, Copy, Debug)]
pub(crate) struct At<'a> {
    pub(crate) trace: &'a Trace,
    pub(crate) span: &'a Span,
    pub(crate) position: usize,
    pub(crate) event: Chosen<'a, Event>,
    pub(crate) link: Chosen<'a, Link>,
}

impl<'a> At<'a> {
    /// The span at a position of the trace, with all its events and links.
    pub(crate) fn new(trace: &'a Trace, position: usize) -> Self {
        Self { trace, span: trace.span(position), position, event: Chosen::All, link: Chosen::All }
    }

    pub(crate) fn start_ns(self) -> i64 {
        self.trace.span_start_ns(self.position)
    }

    /// [`Val::Nil`] when the span has no such field, [`Val::Nowhere`] when it has no event or link that could have it.
    pub(crate) fn field(self, field: &Field) -> Val<'a> {
        match field {
            Field::Attribute { parent: true, .. } => Val::Nil,
            Field::Attribute { scope, name, .. } => self.attribute(*scope, name),
            Field::Intrinsic { intrinsic, .. } => self.intrinsic(*intrinsic),
        }
    }

    /// Like [`Self::field`], but with the value of one event or link: the chosen one, or else the first that has one.
    pub(crate) fn first(self, field: &Field) -> Val<'a> {
        let mut needs = Needs::default();
        needs_of(field, &mut needs);
        let value = |at: Self| Some(at.field(field)).filter(|value| !matches!(value, Val::Nil));
        let found = if needs.events {
            self.event.then_each(&self.span.events).find_map(|event| value(Self { event, ..self }))
        } else if needs.links {
            self.link.then_each(&self.span.links).find_map(|link| value(Self { link, ..self }))
        } else {
            value(self)
        };
        found.unwrap_or(Val::Nil)
    }

    /// An attribute as it is stored, or an intrinsic as results show it; `None` when absent.
    pub(crate) fn shown(self, field: &Field) -> Option<Value> {
        if let Field::Attribute { scope, name, parent: false } = field {
            return self.raw(*scope, name).cloned();
        }
        match self.field(field) {
            Val::Nil | Val::Nowhere | Val::Other(_) => None,
            // The last event or link speaks for all.
            Val::List(items) => items.last().map(Val::to_value),
            value => Some(value.to_value()),
        }
    }

    fn raw(self, scope: AttributeScope, name: &str) -> Option<&'a Value> {
        let row = &self.span.row;
        let own = || row.get(Scope::Record, name);
        let resource = || row.stream.get(Scope::Resource, name).or((name == SERVICE_NAME).then_some(&NO_NAME));
        match scope {
            AttributeScope::Span => own(),
            AttributeScope::Resource => resource(),
            AttributeScope::Instrumentation => row.stream.get(Scope::Instrumentation, name),
            AttributeScope::Any => own().or_else(|| row.stream.get(Scope::Resource, name)),
            AttributeScope::Event => self.event.stored(&self.span.events, |event| &event.attrs, name),
            AttributeScope::Link => self.link.stored(&self.span.links, |link| &link.attrs, name),
        }
    }

    fn attribute(self, scope: AttributeScope, name: &str) -> Val<'a> {
        match scope {
            AttributeScope::Event => self.event.value(&self.span.events, |e| named(&e.attrs, name)),
            AttributeScope::Link => self.link.value(&self.span.links, |l| named(&l.attrs, name)),
            AttributeScope::Any | AttributeScope::Span | AttributeScope::Resource | AttributeScope::Instrumentation => {
                self.raw(scope, name).map_or(Val::Nil, Val::from_value)
            }
        }
    }

    fn intrinsic(self, intrinsic: Intrinsic) -> Val<'a> {
        let (trace, span) = (self.trace, self.span);
        let row = &span.row;
        let place = &trace.tree.places[self.position];
        let hex = |id: &[u8]| Val::Str(Cow::Owned(hex(id)));
        match intrinsic {
            Intrinsic::Duration => Val::Duration(trace.span_duration_ns(self.position)),
            Intrinsic::Name => str(row.name()),
            Intrinsic::Status => Val::Status(Status::from_code(row.status_code())),
            Intrinsic::StatusMessage => str(text(row, intrinsic::STATUS_MESSAGE)),
            Intrinsic::Kind => Val::Kind(Kind::from_code(row.kind())),
            Intrinsic::ChildCount => Val::Int(place.child_count.into()),
            Intrinsic::RootName => str(trace.root_name()),
            Intrinsic::RootServiceName => str(trace.root_service()),
            Intrinsic::TraceDuration => Val::Duration(trace.duration_ns()),
            Intrinsic::TraceId => hex(&trace.id),
            Intrinsic::SpanId => hex(trace.span_id(self.position)),
            Intrinsic::ParentId if trace.parent_id(self.position).is_empty() => hex(&[0; 8]),
            Intrinsic::ParentId => hex(trace.parent_id(self.position)),
            Intrinsic::EventName => self.event.value(&span.events, |e| str(&e.name)),
            Intrinsic::EventTimeSinceStart => {
                let since = |e: &Event| Val::Duration(e.time_ns.saturating_sub(self.start_ns()));
                self.event.value(&span.events, since)
            }
            Intrinsic::LinkSpanId => self.link.value(&span.links, |l| hex(&l.span_id)),
            Intrinsic::LinkTraceId => self.link.value(&span.links, |l| hex(&l.trace_id)),
            Intrinsic::InstrumentationName => str(stream_text(row, intrinsic::SCOPE_NAME)),
            Intrinsic::InstrumentationVersion => str(stream_text(row, intrinsic::SCOPE_VERSION)),
            Intrinsic::NestedSetLeft => Val::Int(place.left.into()),
            Intrinsic::NestedSetRight => Val::Int(place.right.into()),
            Intrinsic::NestedSetParent => Val::Int(trace.tree.parent_left(self.position as u32)),
            Intrinsic::Parent => Val::Nil,
        }
    }
}

fn str(text: &str) -> Val<'_> {
    Val::Str(Cow::Borrowed(text))
}

fn text<'a>(row: &'a SpanRow, key: &str) -> &'a str {
    match row.intrinsic(key) {
        Some(Value::Str(s)) => s,
        _ => "",
    }
}

fn stream_text<'a>(row: &'a SpanRow, key: &str) -> &'a str {
    match row.stream.get(Scope::Intrinsic, key) {
        Some(Value::Str(s)) => s,
        _ => "",
    }
}

/// Values that are there, lists flattened. One value stands for itself, none is absent.
fn list<'a>(values: impl Iterator<Item = Val<'a>>) -> Val<'a> {
    let flat = |value: Val<'a>| match value {
        Val::List(items) => items,
        Val::Nil => Vec::new(),
        value => vec![value],
    };
    let mut values: Vec<_> = values.flat_map(flat).collect();
    match values.len() {
        0 => Val::Nil,
        1 => values.swap_remove(0),
        _ => Val::List(values),
    }
}

/// Value of `name` in the attributes of an event or link.
fn named<'a>(attrs: &'a [Attr], name: &str) -> Val<'a> {
    find(attrs, name).map_or(Val::Nil, Val::from_value)
}

fn find<'a>(attrs: &'a [Attr], name: &str) -> Option<&'a Value> {
    attrs.iter().find(|a| a.key == name).map(|a| &a.value)
}

/// Lower-case hexadecimal digits of an id.
pub(crate) fn hex(id: &[u8]) -> String {
    let mut out = String::with_capacity(2 * id.len());
    out.extend(
        id.iter().flat_map(|byte| [byte >> 4, byte & 15]).filter_map(|digit| char::from_digit(digit.into(), 16)),
    );
    out
}
