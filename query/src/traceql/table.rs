//! Gives all attributes of one name in a search answer one type: text, integer, finite float or boolean.
//!
//! Grafana makes a typed column of each name, and its plugin panics at a value of another type. Only the asking node
//! sees the whole answer, so it decides. This also covers the hits of nodes that run an older release.
use std::collections::HashMap;

use trine_store::model::Value;

use crate::traceql::model::TraceHit;
use crate::traceql::scalar::{scalars, text};

/// A float holds every integer up to this magnitude.
const EXACT_MAX: u64 = 1 << 53;

/// The type of each name in the hits so far.
#[derive(Debug, Default)]
pub(crate) struct Table {
    types: HashMap<String, ColumnType>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ColumnType {
    Text,
    Bool,
    Int,
    /// Integers of which a float would round some.
    LargeInt,
    Float,
}

impl Table {
    /// Converts the attributes of hits. Returns whether the hits of earlier calls still have the types of their names.
    pub(crate) fn fit(&mut self, hits: &mut [TraceHit]) -> bool {
        let before = self.types.clone();
        each_list(hits, &mut |attrs| {
            *attrs = scalars(std::mem::take(attrs));
            for (name, value) in attrs {
                let found = ColumnType::of_value(value);
                if let Some(known) = self.types.get_mut(name) {
                    *known = known.join(found);
                } else {
                    self.types.insert(name.clone(), found);
                }
            }
        });
        each_list(hits, &mut |attrs| {
            for (name, value) in attrs {
                match (self.types.get(name), &*value) {
                    (_, Value::Str(_)) => {}
                    (Some(ColumnType::Text), _) => *value = Value::Str(text(value)),
                    (Some(ColumnType::Float), Value::Int(int)) => *value = Value::Double(*int as f64),
                    _ => {}
                }
            }
        });
        before.iter().all(|(name, known)| self.types.get(name) == Some(known))
    }
}

impl ColumnType {
    fn of_value(value: &Value) -> Self {
        match value {
            Value::Bool(_) => Self::Bool,
            Value::Int(int) if int.unsigned_abs() <= EXACT_MAX => Self::Int,
            Value::Int(_) => Self::LargeInt,
            Value::Double(double) if double.is_finite() => Self::Float,
            _ => Self::Text,
        }
    }

    /// The type that holds the values of both without a loss.
    fn join(self, other: Self) -> Self {
        match (self, other) {
            _ if self == other => self,
            (Self::Int, wider @ (Self::LargeInt | Self::Float))
            | (wider @ (Self::LargeInt | Self::Float), Self::Int) => wider,
            _ => Self::Text,
        }
    }
}

type Attributes = Vec<(String, Value)>;

/// Visits the attributes of span sets and of spans. Grafana puts both into one table.
fn each_list(hits: &mut [TraceHit], each: &mut dyn FnMut(&mut Attributes)) {
    for set in hits.iter_mut().flat_map(|hit| &mut hit.span_sets) {
        each(&mut set.attrs);
        set.spans.iter_mut().for_each(|span| each(&mut span.attrs));
    }
}
