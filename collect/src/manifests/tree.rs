//! A YAML document of any shape, with the places of its keys and items.
use std::fmt;

use serde::de::{Deserialize, Deserializer, MapAccess, SeqAccess, Visitor};
use serde_json::Value;
use serde_saphyr::Spanned;

/// Line and column, from 1.
pub(super) type Place = (u64, u64);

pub(super) enum Tree {
    Scalar(Value),
    List(Vec<Spanned<Tree>>),
    Map(Vec<(Spanned<String>, Tree)>),
}

pub(super) fn place<T>(node: &Spanned<T>) -> Place {
    (node.defined.line(), node.defined.column())
}

impl Tree {
    pub(super) fn get(&self, key: &str) -> Option<&Self> {
        let Self::Map(entries) = self else { return None };
        entries.iter().find(|(name, _)| name.value == key).map(|(_, value)| value)
    }

    pub(super) fn text(&self) -> Option<&str> {
        if let Self::Scalar(value) = self { value.as_str() } else { None }
    }

    /// Writes the tree after `head`, which is an indented key or dash. Each key and item gets a line, with its place.
    /// Keys with the name `without` are left out.
    pub(super) fn write(&self, head: String, origin: Place, without: &str, lines: &mut Vec<(String, Place)>) {
        let indent = " ".repeat(head.len() - head.trim_start().len() + 2);
        match self {
            Self::Scalar(Value::Null) => lines.push((head, origin)),
            Self::Scalar(value) => lines.push((format!("{head} {value}"), origin)),
            Self::List(items) => {
                lines.push((if items.is_empty() { head + " []" } else { head }, origin));
                items.iter().for_each(|item| item.value.write(format!("{indent}-"), place(item), without, lines));
            }
            Self::Map(entries) => {
                lines.push((if entries.is_empty() { head + " {}" } else { head }, origin));
                for (key, value) in entries.iter().filter(|(key, _)| key.value != without) {
                    value.write(format!("{indent}{}:", Value::from(key.value.as_str())), place(key), without, lines);
                }
            }
        }
    }
}

impl<'de> Deserialize<'de> for Tree {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(AnyNode)
    }
}

struct AnyNode;

impl<'de> Visitor<'de> for AnyNode {
    type Value = Tree;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a scalar, a list or a mapping")
    }

    fn visit_unit<E>(self) -> Result<Tree, E> {
        Ok(Tree::Scalar(Value::Null))
    }

    fn visit_bool<E>(self, value: bool) -> Result<Tree, E> {
        Ok(Tree::Scalar(value.into()))
    }

    fn visit_i64<E>(self, value: i64) -> Result<Tree, E> {
        Ok(Tree::Scalar(value.into()))
    }

    fn visit_u64<E>(self, value: u64) -> Result<Tree, E> {
        Ok(Tree::Scalar(value.into()))
    }

    fn visit_f64<E>(self, value: f64) -> Result<Tree, E> {
        Ok(Tree::Scalar(value.into()))
    }

    fn visit_str<E>(self, value: &str) -> Result<Tree, E> {
        Ok(Tree::Scalar(value.into()))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Tree, A::Error> {
        std::iter::from_fn(|| items.next_element().transpose()).collect::<Result<_, _>>().map(Tree::List)
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<Tree, A::Error> {
        std::iter::from_fn(|| entries.next_entry().transpose()).collect::<Result<_, _>>().map(Tree::Map)
    }
}
