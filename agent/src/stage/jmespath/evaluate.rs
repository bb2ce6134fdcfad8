//! Applies an expression to a JSON value.
use std::borrow::Cow;

use serde_json::Value;

use super::{Comparison, Node};

impl Node {
    /// The result; `None` if a function meets a value of a wrong type.
    pub(in crate::stage) fn evaluate<'v>(&'v self, current: &'v Value) -> Option<Cow<'v, Value>> {
        let borrowed = |value: Option<&'v Value>| Some(Cow::Borrowed(value.unwrap_or(&Value::Null)));
        let owned = |node: &Self| node.evaluate(current).map(Cow::into_owned);
        Some(Cow::Owned(match self {
            Self::Current => return borrowed(Some(current)),
            Self::Literal(value) => return borrowed(Some(value)),
            Self::Field(key) => return borrowed(current.get(key)),
            Self::Index(index) => return borrowed(current.as_array().and_then(|items| item(items, *index))),
            Self::Then(first, second) => match first.evaluate(current)? {
                Cow::Borrowed(value) => return second.evaluate(value),
                Cow::Owned(value) => second.evaluate(&value)?.into_owned(),
            },
            Self::Or(first, second) | Self::And(first, second) => {
                let value = first.evaluate(current)?;
                let decides = is_true(&value) == matches!(self, Self::Or(..));
                return if decides { Some(value) } else { second.evaluate(current) };
            }
            Self::Not(inner) => Value::Bool(!is_true(&*inner.evaluate(current)?)),
            Self::Compare(comparison, left, right) => {
                compare(*comparison, &*left.evaluate(current)?, &*right.evaluate(current)?)
            }
            Self::Values => current.as_object().map_or(Value::Null, |members| members.values().cloned().collect()),
            Self::List(_) | Self::Object(_) if current.is_null() => Value::Null,
            Self::List(nodes) => nodes.iter().map(owned).collect::<Option<_>>()?,
            Self::Object(members) => {
                members.iter().map(|(key, node)| Some((key.clone(), owned(node)?))).collect::<Option<_>>()?
            }
            Self::Call(function, arguments) => function.call(arguments, current)?,
            Self::Reference(_) => return None,
            Self::Slice(_) | Self::Flatten | Self::Filter(_) | Self::Project(_) => match current {
                Value::Array(items) => Value::Array(self.evaluate_list(items)?),
                _ => Value::Null,
            },
        }))
    }

    /// The expressions that make a list from a list.
    fn evaluate_list(&self, items: &[Value]) -> Option<Vec<Value>> {
        if let Self::Slice(parts) = self {
            return Some(slice(items, *parts));
        }
        let mut out = Vec::new();
        for item in items {
            match (self, item) {
                (Self::Flatten, Value::Array(inner)) => out.extend_from_slice(inner),
                (Self::Filter(condition), _) if !is_true(&*condition.evaluate(item)?) => {}
                (Self::Project(each), _) => {
                    out.extend(Some(each.evaluate(item)?.into_owned()).filter(|value| !value.is_null()));
                }
                _ => out.push(item.clone()),
            }
        }
        Some(out)
    }
}

/// A negative index counts from the end.
fn item(items: &[Value], index: i64) -> Option<&Value> {
    items.get(usize::try_from(if index < 0 { index + items.len() as i64 } else { index }).ok()?)
}

/// A slice as Python makes it. The parser has refused a step of 0.
fn slice(items: &[Value], [start, end, step]: [Option<i64>; 3]) -> Vec<Value> {
    let count = items.len() as i64;
    let step = step.unwrap_or(1);
    let (lowest, highest) = if step > 0 { (0, count) } else { (-1, count - 1) };
    let bounded = |index: i64| (if index < 0 { index + count } else { index }).clamp(lowest, highest);
    let stride = usize::try_from(step.unsigned_abs()).unwrap_or(usize::MAX);
    let take = |index: i64| items[index as usize].clone();
    if step > 0 {
        (start.map_or(lowest, bounded)..end.map_or(highest, bounded)).step_by(stride).map(take).collect()
    } else {
        (end.map_or(lowest, bounded) + 1..=start.map_or(highest, bounded)).rev().step_by(stride).map(take).collect()
    }
}

fn is_true(value: &Value) -> bool {
    match value {
        Value::Null => false,
        Value::Bool(truth) => *truth,
        Value::Number(_) => true,
        Value::String(text) => !text.is_empty(),
        Value::Array(items) => !items.is_empty(),
        Value::Object(members) => !members.is_empty(),
    }
}

/// Equality for which `1` is `1.0`.
pub(super) fn is_equal(left: &Value, right: &Value) -> bool {
    left == right || ((left.is_f64() || right.is_f64()) && left.as_f64() == right.as_f64())
}

/// Only numbers have an order; for other values the result is null.
fn compare(comparison: Comparison, left: &Value, right: &Value) -> Value {
    let order = left.as_f64().zip(right.as_f64()).and_then(|(left, right)| left.partial_cmp(&right));
    match comparison {
        Comparison::Equal => is_equal(left, right).into(),
        Comparison::NotEqual => (!is_equal(left, right)).into(),
        Comparison::Is(wanted) => order.map(|order| order == wanted).into(),
        Comparison::IsNot(unwanted) => order.map(|order| order != unwanted).into(),
    }
}
