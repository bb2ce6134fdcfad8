//! The functions of JMESPath.
use std::borrow::Cow;
use std::cmp::Ordering;

use serde_json::Value;

use super::evaluate::is_equal;
use super::{Fault, Node};
use crate::stage::json::write;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::stage) enum Function {
    Abs,
    Average,
    Ceil,
    Contains,
    EndsWith,
    Floor,
    Join,
    Keys,
    Length,
    Map,
    /// `max` and `max_by`.
    Max,
    Merge,
    /// `min` and `min_by`.
    Min,
    NotNull,
    Reverse,
    /// `sort` and `sort_by`.
    Sort,
    StartsWith,
    Sum,
    ToArray,
    ToNumber,
    ToString,
    Type,
    Values,
}

impl Function {
    /// The function of this name, if it takes `count` arguments.
    pub(super) fn find(name: &str, count: usize) -> Result<Self, Fault> {
        let (function, expected) = match name {
            "abs" => (Self::Abs, 1),
            "avg" => (Self::Average, 1),
            "ceil" => (Self::Ceil, 1),
            "contains" => (Self::Contains, 2),
            "ends_with" => (Self::EndsWith, 2),
            "floor" => (Self::Floor, 1),
            "join" => (Self::Join, 2),
            "keys" => (Self::Keys, 1),
            "length" => (Self::Length, 1),
            "map" => (Self::Map, 2),
            "max" => (Self::Max, 1),
            "max_by" => (Self::Max, 2),
            "merge" => (Self::Merge, count.max(1)),
            "min" => (Self::Min, 1),
            "min_by" => (Self::Min, 2),
            "not_null" => (Self::NotNull, count.max(1)),
            "reverse" => (Self::Reverse, 1),
            "sort" => (Self::Sort, 1),
            "sort_by" => (Self::Sort, 2),
            "starts_with" => (Self::StartsWith, 2),
            "sum" => (Self::Sum, 1),
            "to_array" => (Self::ToArray, 1),
            "to_number" => (Self::ToNumber, 1),
            "to_string" => (Self::ToString, 1),
            "type" => (Self::Type, 1),
            "values" => (Self::Values, 1),
            _ => return Err(Fault::UnknownFunction { name: name.to_owned() }),
        };
        if count == expected { Ok(function) } else { Err(Fault::Arguments { name: name.to_owned(), count }) }
    }

    /// The result; `None` for an argument of a wrong type.
    pub(super) fn call(self, arguments: &[Node], current: &Value) -> Option<Value> {
        match (self, arguments) {
            (Self::Map, [Node::Reference(each), list]) => {
                let list = list.evaluate(current)?;
                list.as_array()?.iter().map(|item| each.evaluate(item).map(Cow::into_owned)).collect()
            }
            (Self::Max | Self::Min | Self::Sort, [list]) => self.order(&*list.evaluate(current)?, &Node::Current),
            (Self::Max | Self::Min | Self::Sort, [list, Node::Reference(key)]) => {
                self.order(&*list.evaluate(current)?, key)
            }
            _ => {
                let values: Vec<_> = arguments.iter().map(|node| node.evaluate(current)).collect::<Option<_>>()?;
                self.apply(&values.iter().map(|value| &**value).collect::<Vec<_>>())
            }
        }
    }

    fn apply(self, arguments: &[&Value]) -> Option<Value> {
        let sum = |items: &[Value]| items.iter().try_fold(0.0, |sum, item| Some(sum + item.as_f64()?));
        Some(match (self, arguments) {
            (Self::Abs, [number]) => number.as_f64()?.abs().into(),
            (Self::Ceil, [number]) => number.as_f64()?.ceil().into(),
            (Self::Floor, [number]) => number.as_f64()?.floor().into(),
            (Self::Sum, [Value::Array(items)]) => sum(items)?.into(),
            // The average of no numbers is no number, which becomes null.
            (Self::Average, [Value::Array(items)]) => (sum(items)? / items.len() as f64).into(),
            (Self::Contains, [Value::String(text), part]) => {
                part.as_str().is_some_and(|part| text.contains(part)).into()
            }
            (Self::Contains, [Value::Array(items), wanted]) => items.iter().any(|item| is_equal(item, wanted)).into(),
            (Self::StartsWith, [text, part]) => text.as_str()?.starts_with(part.as_str()?).into(),
            (Self::EndsWith, [text, part]) => text.as_str()?.ends_with(part.as_str()?).into(),
            (Self::Join, [Value::String(glue), Value::Array(items)]) => {
                items.iter().map(Value::as_str).collect::<Option<Vec<_>>>()?.join(glue).into()
            }
            (Self::Keys, [Value::Object(members)]) => members.keys().cloned().collect(),
            (Self::Values, [Value::Object(members)]) => members.values().cloned().collect(),
            (Self::Length, [Value::String(text)]) => text.chars().count().into(),
            (Self::Length, [Value::Array(items)]) => items.len().into(),
            (Self::Length, [Value::Object(members)]) => members.len().into(),
            (Self::Merge, objects) => {
                let objects: Vec<_> =
                    objects.iter().map(|object| object.as_object().cloned()).collect::<Option<_>>()?;
                objects.into_iter().flatten().collect()
            }
            (Self::NotNull, values) => values.iter().find(|value| !value.is_null()).map(|&value| value.clone()).into(),
            (Self::Reverse, [Value::String(text)]) => text.chars().rev().collect::<String>().into(),
            (Self::Reverse, [Value::Array(items)]) => items.iter().rev().cloned().collect(),
            (Self::ToArray, [same @ Value::Array(_)]) | (Self::ToNumber, [same @ Value::Number(_)]) => (*same).clone(),
            (Self::ToArray, [other]) => Value::Array(vec![(*other).clone()]),
            (Self::ToNumber, [other]) => other.as_str().and_then(|text| text.parse::<f64>().ok()).into(),
            (Self::ToString, [value]) => write::text(value, &mut String::new()).unwrap_or("null").into(),
            (Self::Type, [value]) => type_name(value).into(),
            _ => return None,
        })
    }

    /// Sorts a list, or picks its least or greatest item. The keys are all numbers or all strings.
    fn order(self, list: &Value, key: &Node) -> Option<Value> {
        let keyed = list.as_array()?.iter().map(|item| Some((key.evaluate(item)?, item)));
        let mut keyed: Vec<_> = keyed.collect::<Option<_>>()?;
        if !keyed.iter().all(|(key, _)| key.is_number()) && !keyed.iter().all(|(key, _)| key.is_string()) {
            return None;
        }
        keyed.sort_by(|(left, _), (right, _)| {
            let order = left.as_f64().partial_cmp(&right.as_f64()).unwrap_or(Ordering::Equal);
            let order = order.then_with(|| left.as_str().cmp(&right.as_str()));
            if self == Self::Max { order.reverse() } else { order }
        });
        let mut items = keyed.into_iter().map(|(_, item)| item.clone());
        Some(if self == Self::Sort { items.collect() } else { items.next().into() })
    }
}

fn type_name(value: &Value) -> &'static str {
    match value {
        Value::Null => "null",
        Value::Bool(_) => "boolean",
        Value::Number(_) => "number",
        Value::String(_) => "string",
        Value::Array(_) => "array",
        Value::Object(_) => "object",
    }
}
