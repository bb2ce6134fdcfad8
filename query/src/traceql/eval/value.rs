//! Values at run time: comparison and arithmetic over mixed types, where a mismatch is "no" and never an error.
use std::borrow::Cow;
use std::cmp::Ordering;

use trine_store::model::Value;

use crate::error::{Error, Result};
use crate::go::template::Duration;
use crate::traceql::ast::{BinaryOp, Kind, Static, Status};
use crate::traceql::model::TagType;
use crate::traceql::scalar;

/// A value of a span's field or of an expression.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Val<'a> {
    /// Absent.
    Nil,
    /// A field of an event or link where there is none. No comparison holds, not even `= nil`.
    Nowhere,
    Bool(bool),
    Int(i64),
    Float(f64),
    Str(Cow<'a, str>),
    /// Nanoseconds.
    Duration(i64),
    Status(Status),
    Kind(Kind),
    /// Elements of an array, or one value an event or link.
    List(Vec<Val<'a>>),
    /// There, but of a type that nothing compares with: bytes, maps.
    Other(Box<Value>),
}

impl<'a> Val<'a> {
    /// Visits the value, or the elements of a list, as the query editor shows them.
    pub(crate) fn each_text(&self, each: &mut dyn FnMut(TagType, &str)) {
        match self {
            Self::Str(s) => each(TagType::String, s),
            Self::Int(i) => each(TagType::Int, &i.to_string()),
            Self::Float(f) => each(TagType::Float, &f.to_string()),
            Self::Bool(b) => each(TagType::Bool, &b.to_string()),
            Self::Duration(ns) => each(TagType::Duration, &Duration(*ns).to_string()),
            Self::Status(s) => each(TagType::Keyword, s.as_str()),
            Self::Kind(k) => each(TagType::Keyword, k.as_str()),
            Self::List(items) => items.iter().for_each(|item| item.each_text(each)),
            Self::Nil | Self::Nowhere | Self::Other(_) => {}
        }
    }

    pub(crate) fn from_static(value: &'a Static) -> Self {
        match value {
            Static::Nil => Self::Nil,
            Static::Bool(b) => Self::Bool(*b),
            Static::Int(i) => Self::Int(*i),
            Static::Float(f) => Self::Float(*f),
            Static::Str(s) => Self::Str(Cow::Borrowed(s)),
            Static::Duration(ns) => Self::Duration(*ns),
            Static::Status(s) => Self::Status(*s),
            Static::Kind(k) => Self::Kind(*k),
        }
    }

    /// An array of one text, number or boolean stands for its element, as in Tempo.
    pub(crate) fn from_value(value: &'a Value) -> Self {
        match value {
            Value::Str(s) => Self::Str(Cow::Borrowed(s)),
            Value::Bool(b) => Self::Bool(*b),
            Value::Int(i) => Self::Int(*i),
            Value::Double(d) => Self::Float(*d),
            Value::Array(items) => match &items[..] {
                [] => Self::Nil,
                [only @ (Value::Str(_) | Value::Bool(_) | Value::Int(_) | Value::Double(_))] => Self::from_value(only),
                _ => Self::List(items.iter().map(Self::from_value).collect()),
            },
            Value::Bytes(_) | Value::Map(_) => Self::Other(Box::new(value.clone())),
            Value::Empty => Self::Nil,
        }
    }

    /// As [`Self::from_value`], for a value that nothing else keeps.
    pub(crate) fn from_owned(value: Value) -> Self {
        match value {
            Value::Str(s) => Self::Str(Cow::Owned(s)),
            Value::Bytes(_) | Value::Map(_) => Self::Other(Box::new(value)),
            other => Val::from_value(&other).into_owned(),
        }
    }

    /// As results show it: durations as Go strings, status and kind as words, nothing as "nil".
    pub(crate) fn to_value(&self) -> Value {
        match self {
            Self::Nil | Self::Nowhere => Value::Str("nil".to_owned()),
            Self::Bool(b) => Value::Bool(*b),
            Self::Int(i) => Value::Int(*i),
            Self::Float(f) => Value::Double(*f),
            Self::Str(s) => Value::Str(s.to_string()),
            Self::Duration(ns) => Value::Str(Duration(*ns).to_string()),
            Self::Status(s) => Value::Str(s.as_str().to_owned()),
            Self::Kind(k) => Value::Str(k.as_str().to_owned()),
            Self::List(items) => Value::Array(items.iter().map(Self::to_value).collect()),
            Self::Other(value) => (**value).clone(),
        }
    }

    /// The same value with copies of its texts.
    pub(crate) fn into_owned(self) -> Val<'static> {
        match self {
            Self::Str(text) => Val::Str(text.into_owned().into()),
            Self::List(items) => Val::List(items.into_iter().map(Self::into_owned).collect()),
            Self::Nil => Val::Nil,
            Self::Nowhere => Val::Nowhere,
            Self::Bool(b) => Val::Bool(b),
            Self::Int(i) => Val::Int(i),
            Self::Float(f) => Val::Float(f),
            Self::Duration(ns) => Val::Duration(ns),
            Self::Status(status) => Val::Status(status),
            Self::Kind(kind) => Val::Kind(kind),
            Self::Other(value) => Val::Other(value),
        }
    }

    pub(crate) fn is_true(&self) -> bool {
        matches!(self, Self::Bool(true))
    }

    /// As a number; durations in ns.
    pub(crate) fn number(&self) -> Option<f64> {
        match self {
            Self::Int(i) | Self::Duration(i) => Some(*i as f64),
            Self::Float(f) => Some(*f),
            _ => None,
        }
    }

    /// Appends the value's type and bytes, so that values of different types or contents differ.
    pub(crate) fn push_key(&self, key: &mut Vec<u8>) {
        let text = |key: &mut Vec<u8>, tag: u8, bytes: &[u8]| {
            key.push(tag);
            key.extend_from_slice(&(bytes.len() as u32).to_le_bytes());
            key.extend_from_slice(bytes);
        };
        match self {
            Self::Nil | Self::Nowhere => key.push(0),
            Self::Bool(b) => text(key, 1, &[u8::from(*b)]),
            Self::Int(i) => text(key, 2, &i.to_le_bytes()),
            Self::Float(f) => text(key, 3, &f.to_bits().to_le_bytes()),
            Self::Str(s) => text(key, 4, s.as_bytes()),
            Self::Duration(ns) => text(key, 5, &ns.to_le_bytes()),
            Self::Status(status) => text(key, 6, &[*status as u8]),
            Self::Kind(kind) => text(key, 7, &[*kind as u8]),
            Self::List(items) => {
                text(key, 8, &(items.len() as u32).to_le_bytes());
                items.iter().for_each(|item| item.push_key(key));
            }
            Self::Other(value) => text(key, 9, scalar::text(value).as_bytes()),
        }
    }

    /// Key under which equal values of one type group.
    pub(crate) fn group_key(&self) -> String {
        format!("{self:?}")
    }
}

/// `None`: the types do not compare.
fn ordering(left: &Val<'_>, right: &Val<'_>) -> Option<Option<Ordering>> {
    match (left, right) {
        (Val::Int(a) | Val::Duration(a), Val::Int(b) | Val::Duration(b)) => Some(Some(a.cmp(b))),
        (Val::Str(a), Val::Str(b)) => Some(Some(a.cmp(b))),
        (Val::Bool(a), Val::Bool(b)) => Some(Some(a.cmp(b))),
        (Val::Status(a), Val::Status(b)) => Some(Some((*a as u8).cmp(&(*b as u8)))),
        (Val::Kind(a), Val::Kind(b)) => Some(Some((*a as u8).cmp(&(*b as u8)))),
        _ => Some(left.number()?.partial_cmp(&right.number()?)),
    }
}

/// Compares two values. Absent on either side is `false`, also for `!=`. A list satisfies `!=` when none of its elements
/// equals, and any other operator when one of them does.
pub(crate) fn compare(op: BinaryOp, left: &Val<'_>, right: &Val<'_>) -> bool {
    if !matches!(left, Val::List(_)) && !matches!(right, Val::List(_)) {
        return compare_one(op, left, right).unwrap_or(false);
    }
    let rights = elements(right);
    let mut results = elements(left).iter().flat_map(|l| rights.iter().filter_map(move |r| compare_one(op, l, r)));
    if op == BinaryOp::NotEq {
        results.next().is_some_and(|first| first && results.all(|r| r))
    } else {
        results.any(|r| r)
    }
}

/// Elements of a list, or the value itself.
fn elements<'v, 'a>(value: &'v Val<'a>) -> &'v [Val<'a>] {
    match value {
        Val::List(items) => items,
        value => std::slice::from_ref(value),
    }
}

/// `None` when the types do not compare.
fn compare_one(op: BinaryOp, left: &Val<'_>, right: &Val<'_>) -> Option<bool> {
    let order = ordering(left, right)?;
    let numeric = !matches!(left, Val::Bool(_) | Val::Status(_) | Val::Kind(_));
    match op {
        BinaryOp::Eq => Some(order == Some(Ordering::Equal)),
        BinaryOp::NotEq => Some(order != Some(Ordering::Equal)),
        _ if !numeric => None,
        BinaryOp::Less => Some(order == Some(Ordering::Less)),
        BinaryOp::LessEq => Some(matches!(order, Some(Ordering::Less | Ordering::Equal))),
        BinaryOp::Greater => Some(order == Some(Ordering::Greater)),
        BinaryOp::GreaterEq => Some(matches!(order, Some(Ordering::Greater | Ordering::Equal))),
        _ => None,
    }
}

/// Matches strings, or any string of a list; negated: strings of which none matches.
pub(crate) fn matches(value: &Val<'_>, regex: &regex::Regex, negated: bool) -> bool {
    match value {
        Val::Str(s) => regex.is_match(s) != negated,
        Val::List(items) => {
            let mut strings = items.iter().filter_map(|v| match v {
                Val::Str(s) => Some(regex.is_match(s)),
                _ => None,
            });
            if negated { strings.next().is_some_and(|first| !first && !strings.any(|m| m)) } else { strings.any(|m| m) }
        }
        _ => false,
    }
}

/// Arithmetic; [`Val::Nil`] when a side is no number. Dividing integers by zero is an error.
pub(crate) fn arithmetic<'a>(op: BinaryOp, left: &Val<'_>, right: &Val<'_>) -> Result<Val<'a>> {
    let whole = match (left, right) {
        (Val::Int(a), Val::Int(b)) => Some((*a, *b, false)),
        (Val::Int(a) | Val::Duration(a), Val::Int(b) | Val::Duration(b)) => Some((*a, *b, true)),
        _ => None,
    };
    if let Some((a, b, is_duration)) = whole {
        let value = integers(op, a, b)?;
        return Ok(if is_duration { Val::Duration(value) } else { Val::Int(value) });
    }
    let (Some(a), Some(b)) = (left.number(), right.number()) else { return Ok(Val::Nil) };
    Ok(Val::Float(match op {
        BinaryOp::Add => a + b,
        BinaryOp::Sub => a - b,
        BinaryOp::Mul => a * b,
        BinaryOp::Div => a / b,
        BinaryOp::Mod => a % b,
        BinaryOp::Pow => a.powf(b),
        _ => return Ok(Val::Nil),
    }))
}

fn integers(op: BinaryOp, a: i64, b: i64) -> Result<i64> {
    if b == 0 && matches!(op, BinaryOp::Div | BinaryOp::Mod) {
        return Err(Error::Execution { message: "integer division by zero".to_owned() });
    }
    Ok(match op {
        BinaryOp::Add => a.wrapping_add(b),
        BinaryOp::Sub => a.wrapping_sub(b),
        BinaryOp::Mul => a.wrapping_mul(b),
        BinaryOp::Div => a.wrapping_div(b),
        BinaryOp::Mod => a.wrapping_rem(b),
        // A float cast saturates.
        BinaryOp::Pow => (a as f64).powf(b as f64) as i64,
        _ => 0,
    })
}
