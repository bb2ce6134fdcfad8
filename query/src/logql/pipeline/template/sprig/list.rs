//! Sprig's functions of lists.
use std::collections::BTreeSet;
use std::sync::Arc;

use super::{items, list_of, words};
use crate::go::template::{Called, Value, functions};

functions! {
    /// Functions of lists.
    ListFunction {
        List = "list" | "tuple", [Many];
        First = "first" | "mustFirst", [Any];
        Last = "last" | "mustLast", [Any];
        Rest = "rest" | "mustRest", [Any];
        Initial = "initial" | "mustInitial", [Any];
        Reverse = "reverse" | "mustReverse", [Any];
        Compact = "compact" | "mustCompact", [Any];
        Append = "append" | "mustAppend" | "push" | "mustPush", [Any, Any];
        Prepend = "prepend" | "mustPrepend", [Any, Any];
        Concatenate = "concat", [Many];
        Unique = "uniq" | "mustUniq", [Any];
        Without = "without" | "mustWithout", [Any, Many];
        Chunk = "chunk" | "mustChunk", [Int, Any];
        Has = "has" | "mustHas", [Any, Any];
        Sort = "sortAlpha", [Any];
        ToTexts = "toStrings", [Any];
        Until = "until", [Int];
        UntilStep = "untilStep", [Int, Int, Int];
        Sequence = "seq", [Many];
    }
}

impl ListFunction {
    pub(crate) fn apply(self, arguments: &[Value]) -> Called<Value> {
        let list = |at: usize| items(&arguments[at]).map(|items| items.iter().cloned());
        let int = |at: usize| arguments[at].to_int();
        match self {
            Self::List => list_of(&mut arguments.iter().cloned()),
            Self::First => Ok(list(0)?.next().unwrap_or(Value::Nil)),
            Self::Last => Ok(list(0)?.next_back().unwrap_or(Value::Nil)),
            Self::Rest => list_of(&mut list(0)?.skip(1)),
            Self::Initial => list_of(&mut list(0)?.rev().skip(1).rev()),
            Self::Reverse => list_of(&mut list(0)?.rev()),
            Self::Compact => list_of(&mut list(0)?.filter(Value::is_true)),
            Self::Append => list_of(&mut list(0)?.chain([arguments[1].clone()])),
            Self::Prepend => list_of(&mut [arguments[1].clone()].into_iter().chain(list(0)?)),
            Self::Concatenate => {
                let lists = arguments.iter().map(items).collect::<Called<Vec<_>>>()?;
                list_of(&mut lists.into_iter().flatten().cloned())
            }
            Self::Unique => {
                let mut seen = BTreeSet::new();
                list_of(&mut list(0)?.filter(|item| seen.insert(identity(item))))
            }
            Self::Without => {
                let unwanted: BTreeSet<String> = arguments[1..].iter().map(identity).collect();
                list_of(&mut list(0)?.filter(|item| !unwanted.contains(&identity(item))))
            }
            Self::Chunk => {
                let size = usize::try_from(int(0)).ok().filter(|size| *size > 0).ok_or("the size must be 1 or more")?;
                list_of(&mut items(&arguments[1])?.chunks(size).map(|chunk| Value::List(Arc::new(chunk.to_vec()))))
            }
            Self::Has => Ok(Value::Bool(arguments[1] != Value::Nil && items(&arguments[1])?.contains(&arguments[0]))),
            Self::Sort | Self::ToTexts => {
                let mut words = words(&arguments[0]);
                if self == Self::Sort {
                    words.sort();
                }
                list_of(&mut words.into_iter().map(Value::Text))
            }
            Self::Until => steps(0, int(0), int(0).signum()),
            Self::UntilStep => steps(int(0), int(1), int(2)),
            Self::Sequence => {
                let (first, step, last) = match arguments.len() {
                    1 => (1, None, int(0)),
                    2 => (int(0), None, int(1)),
                    3 => (int(0), Some(int(1)), int(2)),
                    _ => return Ok(Value::Text(String::new())),
                };
                let direction = if last < first { -1 } else { 1 };
                let numbers = steps(first, last.saturating_add(direction), step.unwrap_or(direction))?;
                Ok(Value::Text(words(&numbers).join(" ")))
            }
        }
    }
}

/// A text that only equal values share. A set of these avoids comparing each pair of items.
fn identity(value: &Value) -> String {
    format!("{value:?}")
}

/// The integers from `start` up or down to `stop`, without `stop`.
fn steps(start: i64, stop: i64, step: i64) -> Called<Value> {
    let numbers = std::iter::successors(Some(start), |number| number.checked_add(step));
    let is_before_stop = |number: &i64| (step > 0 && *number < stop) || (step < 0 && *number > stop);
    list_of(&mut numbers.take_while(is_before_stop).map(Value::Int))
}
