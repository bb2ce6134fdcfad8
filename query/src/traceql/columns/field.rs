//! A field of TraceQL as a column of a chunk.
use std::borrow::Cow;
use std::sync::Arc;

use trine_store::model::{Scope, Value, intrinsic};
use trine_store::rows::{SpanChunk, Tree, ValueRef, Values};

use crate::error::Result;
use crate::traceql::ast::{AttributeScope, Field, Intrinsic, Kind, Status};
use crate::traceql::eval::lookup::{SERVICE_NAME, hex};
use crate::traceql::eval::value::Val;

const NO_TEXT: Val<'static> = Val::Str(Cow::Borrowed(""));

/// Turns a stored value, or its absence, into the value of a field.
type Convert = for<'v> fn(Option<ValueRef<'v>>) -> Result<Val<'v>>;

/// An id for each row, and the value of each id. The ids of `stored` come first, then those of `listed`.
pub(crate) struct FieldColumn<'c> {
    stored: Option<(Arc<Values>, Convert)>,
    listed: Vec<Val<'c>>,
    /// `None`: the ids of `stored`.
    ids: Option<Cow<'c, [u32]>>,
}

impl<'c> FieldColumn<'c> {
    /// `None` for fields of events and links. Fields that are not [`is_own`] are true only for whole traces.
    pub(crate) fn read(chunk: &'c SpanChunk<'_>, field: &Field) -> Result<Option<Self>> {
        let (scope, name) = match field {
            Field::Intrinsic { intrinsic, .. } => return Self::of_intrinsic(chunk, *intrinsic),
            Field::Attribute { parent: true, .. } => return Ok(None),
            Field::Attribute { scope, name, .. } => (scope, name),
        };
        let or_nil = |value: Option<Value>| value.map_or(Val::Nil, Val::from_owned);
        Ok(Some(match scope {
            AttributeScope::Event | AttributeScope::Link => return Ok(None),
            AttributeScope::Span => Self::of_rows(chunk.values(Scope::Record, name)?, attribute),
            AttributeScope::Resource if name == SERVICE_NAME => {
                Self::of_streams(chunk, Scope::Resource, name, |value| value.map_or(NO_TEXT, Val::from_owned))?
            }
            AttributeScope::Resource => Self::of_streams(chunk, Scope::Resource, name, or_nil)?,
            AttributeScope::Instrumentation => Self::of_streams(chunk, Scope::Instrumentation, name, or_nil)?,
            AttributeScope::Any => {
                let own = chunk.values(Scope::Record, name)?;
                let resource = Self::of_streams(chunk, Scope::Resource, name, or_nil)?;
                let pairs = own.ids().iter().zip(resource.ids());
                let ids = pairs.map(|(&id, &stream)| if id == 0 { own.count() + stream } else { id }).collect();
                Self { ids: Some(ids), stored: Some((own, attribute)), ..resource }
            }
        }))
    }

    /// The id of each row.
    pub(crate) fn ids(&self) -> &[u32] {
        self.ids.as_deref().or(self.stored.as_ref().map(|(values, _)| values.ids())).unwrap_or_default()
    }

    /// All ids are below this number.
    pub(crate) fn count(&self) -> u32 {
        self.stored_count() + self.listed.len() as u32
    }

    #[inline]
    pub(crate) fn value(&self, id: u32) -> Result<Val<'_>> {
        match &self.stored {
            Some((values, convert)) if id < values.count() => convert(values.get(id)),
            _ => Ok(self.listed[(id - self.stored_count()) as usize].clone()),
        }
    }

    /// The value of a row.
    #[inline]
    pub(crate) fn at(&self, row: u32) -> Result<Val<'_>> {
        self.value(self.ids()[row as usize])
    }

    fn stored_count(&self) -> u32 {
        self.stored.as_ref().map_or(0, |(values, _)| values.count())
    }

    fn of_intrinsic(chunk: &'c SpanChunk<'_>, field: Intrinsic) -> Result<Option<Self>> {
        use Intrinsic as I;
        let column =
            |key, convert| -> Result<Self> { Ok(Self::of_rows(chunk.values(Scope::Intrinsic, key)?, convert)) };
        let found = match field {
            I::Duration => column(intrinsic::DURATION_NS, |value| Ok(Val::Duration(int(value).max(0)))),
            I::Name => column(intrinsic::NAME, text),
            I::Status => column(intrinsic::STATUS_CODE, |value| Ok(Val::Status(Status::from_code(int(value))))),
            I::StatusMessage => column(intrinsic::STATUS_MESSAGE, text),
            I::Kind => column(intrinsic::KIND, |value| Ok(Val::Kind(Kind::from_code(int(value))))),
            I::TraceId => column(intrinsic::TRACE_ID, id),
            I::SpanId => column(intrinsic::SPAN_ID, id),
            I::ParentId => column(intrinsic::PARENT_SPAN_ID, parent_id),
            I::InstrumentationName => Self::of_streams(chunk, Scope::Intrinsic, intrinsic::SCOPE_NAME, stream_text),
            I::InstrumentationVersion => {
                Self::of_streams(chunk, Scope::Intrinsic, intrinsic::SCOPE_VERSION, stream_text)
            }
            I::RootName => column(intrinsic::NAME, text)?.of_roots(chunk),
            I::RootServiceName => Self::of_streams(chunk, Scope::Resource, SERVICE_NAME, stream_text)?.of_roots(chunk),
            I::TraceDuration => {
                let table = chunk.traces()?;
                let listed =
                    table.traces.iter().map(|trace| Val::Duration(trace.end_ns.saturating_sub(trace.start_ns)));
                Ok(Self { stored: None, listed: listed.collect(), ids: Some(Cow::Borrowed(&table.trace_of)) })
            }
            I::ChildCount => Self::of_tree(chunk, |tree, row| tree.places[row as usize].child_count.into()),
            I::NestedSetLeft => Self::of_tree(chunk, |tree, row| tree.places[row as usize].left.into()),
            I::NestedSetRight => Self::of_tree(chunk, |tree, row| tree.places[row as usize].right.into()),
            I::NestedSetParent => Self::of_tree(chunk, Tree::parent_left),
            I::EventName | I::EventTimeSinceStart | I::LinkSpanId | I::LinkTraceId | I::Parent => return Ok(None),
        };
        found.map(Some)
    }

    fn of_rows(values: Arc<Values>, convert: Convert) -> Self {
        Self { stored: Some((values, convert)), listed: Vec::new(), ids: None }
    }

    fn of_streams(
        chunk: &'c SpanChunk<'_>,
        scope: Scope,
        key: &str,
        convert: impl Fn(Option<Value>) -> Val<'c>,
    ) -> Result<Self> {
        let (streams, places) = chunk.streams()?;
        let listed = streams.into_iter().map(|stream| convert(stream.attr(scope, key))).collect();
        Ok(Self { stored: None, listed, ids: Some(Cow::Borrowed(places)) })
    }

    /// Gives each span the text of its trace's root, or an empty one.
    fn of_roots(mut self, chunk: &SpanChunk<'_>) -> Result<Self> {
        let table = chunk.traces()?;
        let of_root =
            |trace: &u32| table.traces[*trace as usize].root.map_or(self.count(), |row| self.ids()[row as usize]);
        self.ids = Some(table.trace_of.iter().map(of_root).collect());
        self.listed.push(NO_TEXT);
        Ok(self)
    }

    /// `number` is at least -1, and at most twice the number of rows.
    fn of_tree(chunk: &SpanChunk<'_>, number: impl Fn(&Tree, u32) -> i64) -> Result<Self> {
        let tree = chunk.tree()?;
        let ids: Vec<u32> = (0..chunk.rows()).map(|row| (number(tree, row) + 1) as u32).collect();
        let listed = (-1..i64::from(ids.iter().copied().max().unwrap_or_default())).map(Val::Int).collect();
        Ok(Self { stored: None, listed, ids: Some(ids.into()) })
    }
}

/// Whether a span has the field by itself, without the other spans of its trace.
pub(crate) fn is_own(field: &Field) -> bool {
    use Intrinsic::*;
    match field {
        Field::Attribute { parent, .. } => !parent,
        Field::Intrinsic { intrinsic, .. } => !matches!(
            intrinsic,
            ChildCount
                | RootName
                | RootServiceName
                | TraceDuration
                | TraceId
                | NestedSetLeft
                | NestedSetRight
                | NestedSetParent
                | Parent
        ),
    }
}

/// Whether a field depends on a span's place in the tree of its trace.
pub(crate) fn needs_tree(field: &Field) -> bool {
    use Intrinsic::*;
    matches!(field, Field::Intrinsic { intrinsic: ChildCount | NestedSetLeft | NestedSetRight | NestedSetParent, .. })
}

/// The value of an attribute, as [`Val::from_value`] gives it.
pub(crate) fn attribute(value: Option<ValueRef<'_>>) -> Result<Val<'_>> {
    Ok(match value {
        None | Some(ValueRef::Empty) => Val::Nil,
        Some(ValueRef::Str(text)) => Val::Str(text.into()),
        Some(ValueRef::Bool(b)) => Val::Bool(b),
        Some(ValueRef::Int(int)) => Val::Int(int),
        Some(ValueRef::Double(double)) => Val::Float(double),
        Some(other @ (ValueRef::Bytes(_) | ValueRef::Nested(..))) => Val::from_owned(other.to_value()?),
    })
}

fn int(value: Option<ValueRef<'_>>) -> i64 {
    if let Some(ValueRef::Int(int)) = value { int } else { 0 }
}

fn text(value: Option<ValueRef<'_>>) -> Result<Val<'_>> {
    Ok(if let Some(ValueRef::Str(text)) = value { Val::Str(text.into()) } else { NO_TEXT })
}

fn stream_text<'c>(value: Option<Value>) -> Val<'c> {
    if let Some(Value::Str(text)) = value { Val::Str(text.into()) } else { NO_TEXT }
}

fn id(value: Option<ValueRef<'_>>) -> Result<Val<'_>> {
    Ok(if let Some(ValueRef::Bytes(id)) = value { Val::Str(hex(id).into()) } else { NO_TEXT })
}

fn parent_id(value: Option<ValueRef<'_>>) -> Result<Val<'_>> {
    let parent = value.filter(|value| matches!(value, ValueRef::Bytes(id) if id.iter().any(|byte| *byte != 0)));
    id(parent.or(Some(ValueRef::Bytes(&[0; 8]))))
}
