//! Comparisons of values.
use std::cmp::Ordering;

use super::builtin::Builtin;
use super::function::Called;
use super::value::Value;

/// Applies a comparison. `eq` holds if any of the later arguments equals the first.
pub(super) fn compare(function: Builtin, arguments: &[Value]) -> Called<bool> {
    let Some((first, others)) = arguments.split_first().filter(|(_, others)| !others.is_empty()) else {
        return Err("missing argument for comparison".to_owned());
    };
    if matches!(function, Builtin::Equal | Builtin::NotEqual) {
        for other in others {
            if is_equal(first, other)? {
                return Ok(function == Builtin::Equal);
            }
        }
        return Ok(function == Builtin::NotEqual);
    }
    let order = order(first, &others[0])?;
    Ok(match function {
        Builtin::Less => order == Some(Ordering::Less),
        Builtin::LessOrEqual => matches!(order, Some(Ordering::Less | Ordering::Equal)),
        Builtin::Greater => order == Some(Ordering::Greater),
        _ => matches!(order, Some(Ordering::Greater | Ordering::Equal)),
    })
}

fn is_equal(a: &Value, b: &Value) -> Called<bool> {
    match (a, b) {
        (Value::Nil, other) | (other, Value::Nil) => Ok(*other == Value::Nil),
        (Value::Bool(a), Value::Bool(b)) => Ok(a == b),
        (a, b) => match order(a, b) {
            Ok(order) => Ok(order == Some(Ordering::Equal)),
            Err(_) if a.kind() == b.kind() => Err(format!("non-comparable type {a}: {}", a.kind())),
            Err(_) => Err("incompatible types for comparison".to_owned()),
        },
    }
}

/// Order of two values of one type. Durations, months and days of the week are whole numbers, too.
fn order(a: &Value, b: &Value) -> Called<Option<Ordering>> {
    Ok(match (a, b) {
        (Value::Text(a), Value::Text(b)) => Some(a.cmp(b)),
        (Value::Float(a), Value::Float(b)) => a.partial_cmp(b),
        (Value::Time(a), Value::Time(b)) => Some(a.cmp(b)),
        (a, b) => match (a.whole(), b.whole()) {
            (Some(a), Some(b)) => Some(a.cmp(&b)),
            _ if a.is_ordered() && b.is_ordered() => {
                return Err("incompatible types for comparison".to_owned());
            }
            _ => return Err("invalid type for comparison".to_owned()),
        },
    })
}
