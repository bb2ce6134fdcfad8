//! Sprig's functions of maps.
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::list_of;
use crate::go::template::{Called, Value, functions, text_of};

type Pairs = BTreeMap<String, Value>;

functions! {
    /// Functions of maps.
    MapFunction {
        Dictionary = "dict", [Many];
        Get = "get", [Any, Text];
        Dig = "dig", [Any, Any, Any, Many];
        HasKey = "hasKey", [Any, Text];
        Keys = "keys", [Many];
        Values = "values", [Any];
        Pluck = "pluck", [Text, Many];
        Pick = "pick", [Any, Many];
        Omit = "omit", [Any, Many];
        Set = "set", [Any, Text, Any];
        Unset = "unset", [Any, Text];
        Merge = "merge" | "mustMerge", [Any, Many];
        MergeOverwrite = "mergeOverwrite" | "mustMergeOverwrite", [Any, Many];
    }
}

impl MapFunction {
    pub(crate) fn changes_first(self) -> bool {
        matches!(self, Self::Set | Self::Unset | Self::Merge | Self::MergeOverwrite)
    }

    pub(crate) fn apply(self, arguments: &[Value]) -> Called<Value> {
        let text = |at: usize| text_of(arguments, at);
        let first = || pairs(&arguments[0]);
        let all_from = |at: usize| arguments[at..].iter().map(pairs).collect::<Called<Vec<_>>>();
        let empty = || Value::Text(String::new());
        let made: Pairs = match self {
            Self::Get => return Ok(first()?.get(text(1)?).cloned().unwrap_or_else(empty)),
            Self::Dig => return dig(arguments),
            Self::HasKey => return Ok(Value::Bool(first()?.contains_key(text(1)?))),
            Self::Keys => {
                return list_of(&mut all_from(0)?.into_iter().flat_map(Pairs::keys).cloned().map(Value::Text));
            }
            Self::Values => return list_of(&mut first()?.values().cloned()),
            Self::Pluck => {
                let name = text(0)?;
                return list_of(&mut all_from(1)?.into_iter().filter_map(|pairs| pairs.get(name)).cloned());
            }
            Self::Dictionary => {
                arguments.chunks(2).map(|pair| (pair[0].shown(), pair.get(1).cloned().unwrap_or_else(empty))).collect()
            }
            Self::Pick | Self::Omit | Self::Unset => {
                let names = (1..arguments.len()).map(text).collect::<Called<BTreeSet<_>>>()?;
                let mut kept = first()?.clone();
                kept.retain(|name, _| names.contains(name.as_str()) == (self == Self::Pick));
                kept
            }
            Self::Set => {
                let mut changed = first()?.clone();
                changed.insert(text(1)?.to_owned(), arguments[2].clone());
                changed
            }
            Self::Merge | Self::MergeOverwrite => {
                let mut merged = first()?.clone();
                all_from(1)?.into_iter().for_each(|other| merge(&mut merged, other, self == Self::MergeOverwrite));
                merged
            }
        };
        Ok(Value::Map(Arc::new(made)))
    }
}

fn pairs(value: &Value) -> Called<&Pairs> {
    match value {
        Value::Map(pairs) => Ok(pairs),
        other => Err(format!("wrong type for value; expected map[string]interface {{}}; got {}", other.kind())),
    }
}

/// `dig "a" "b" default map`: `map.a.b`, or the default.
fn dig(arguments: &[Value]) -> Called<Value> {
    let mut value = &arguments[arguments.len() - 1];
    for at in 0..arguments.len() - 2 {
        match pairs(value)?.get(text_of(arguments, at)?) {
            Some(inner) => value = inner,
            None => return Ok(arguments[arguments.len() - 2].clone()),
        }
    }
    Ok(value.clone())
}

/// Adds the pairs of `other`, also to inner maps. Without `overwrites`, only missing and empty values are set.
fn merge(own: &mut Pairs, other: &Pairs, overwrites: bool) {
    for (name, value) in other {
        match (own.entry(name.clone()).or_insert(Value::Nil), value) {
            (Value::Map(own), Value::Map(other)) => merge(Arc::make_mut(own), other, overwrites),
            (own, _) if overwrites || !own.is_true() => *own = value.clone(),
            _ => {}
        }
    }
}
