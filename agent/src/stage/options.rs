//! Forms and checks that the settings of all stages share.
use std::collections::BTreeMap;
use std::fmt;
use std::marker::PhantomData;

use serde::Deserialize;
use serde::de::{self, DeserializeSeed, Deserializer, IgnoredAny, IntoDeserializer, MapAccess, Visitor};
use trine_query::go::duration;
use trine_query::go::regex::GoRegex;
use trine_store::model::labels::is_label_name;

use super::error::Reason;

/// Names, each with the name or expression that gives its value. Without one, the name stands for itself.
pub(super) type Mapping = BTreeMap<String, Option<String>>;

/// The pairs of a mapping, with the names in the place of missing values.
pub(super) fn resolve(mapping: &Mapping) -> Vec<(String, String)> {
    let source = |name: &String, value: &Option<String>| present(value).unwrap_or_else(|| name.clone());
    mapping.iter().map(|(name, value)| (name.clone(), source(name, value))).collect()
}

/// The setting, unless it is missing or empty.
pub(super) fn present(value: &Option<String>) -> Option<String> {
    value.clone().filter(|text| !text.is_empty())
}

pub(super) fn required(key: &'static str, value: &Option<String>) -> Result<String, Reason> {
    present(value).ok_or(Reason::Missing { key })
}

pub(super) fn regex(key: &'static str, value: &Option<String>) -> Result<GoRegex, Reason> {
    GoRegex::new(&required(key, value)?).map_err(|error| Reason::Regex { key, message: error.reason })
}

pub(super) fn duration_ns(key: &'static str, value: &Option<String>) -> Result<Option<i64>, Reason> {
    let Some(text) = present(value) else { return Ok(None) };
    let read = duration::logql_ns(&text).filter(|ns| *ns >= 0);
    read.map(Some).ok_or_else(|| Reason::invalid(key, text, "a duration such as 3s or 24h"))
}

pub(super) fn check_label_name(name: &str) -> Result<(), Reason> {
    if is_label_name(name) { Ok(()) } else { Err(Reason::Name { kind: "label", name: name.to_owned() }) }
}

/// A number of bytes, such as `8kb`. Every unit is a power of 1024, as in Promtail.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Size(pub usize);

impl<'de> Deserialize<'de> for Size {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        let unit = text.trim_start_matches(|c: char| c.is_ascii_digit());
        let shift = match unit.trim().to_ascii_lowercase().as_str() {
            "" | "b" => Some(0),
            "k" | "kb" | "kib" => Some(10),
            "m" | "mb" | "mib" => Some(20),
            "g" | "gb" | "gib" => Some(30),
            _ => None,
        };
        let count = if text.is_empty() { Some(0) } else { text[..text.len() - unit.len()].parse::<usize>().ok() };
        let bytes = count.zip(shift).and_then(|(count, shift)| count.checked_mul(1 << shift));
        bytes.map(Self).ok_or_else(|| de::Error::custom(format!("{text:?} is no size; write it like 512, 8kb or 1mb")))
    }
}

/// Settings of a stage, and the keys that it does not know. Promtail starts with such keys, so the agent only warns.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Lenient<T> {
    pub(super) settings: T,
    /// One sentence for each unknown key.
    pub(super) ignored: Vec<String>,
}

impl<'de, T: Deserialize<'de>> Deserialize<'de> for Lenient<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Settings<T>(PhantomData<T>);

        impl<'de, T: Deserialize<'de>> Visitor<'de> for Settings<T> {
            type Value = Lenient<T>;

            fn expecting(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
                out.write_str("a mapping with the settings of the stage")
            }

            fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<Lenient<T>, A::Error> {
                let mut ignored = Vec::new();
                let settings = T::deserialize(KnownKeys { map, known: &[], ignored: &mut ignored })?;
                Ok(Lenient { settings, ignored })
            }
        }

        deserializer.deserialize_map(Settings(PhantomData))
    }
}

/// A mapping that shows a struct only the keys which it has.
struct KnownKeys<'i, A> {
    map: A,
    known: &'static [&'static str],
    ignored: &'i mut Vec<String>,
}

impl<'de, A: MapAccess<'de>> Deserializer<'de> for KnownKeys<'_, A> {
    type Error = A::Error;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, A::Error> {
        visitor.visit_map(self.map)
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        known: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, A::Error> {
        visitor.visit_map(Self { known, ..self })
    }

    serde::forward_to_deserialize_any! {
        bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char str string bytes byte_buf option unit unit_struct
        newtype_struct seq tuple tuple_struct map enum identifier ignored_any
    }
}

impl<'de, A: MapAccess<'de>> MapAccess<'de> for KnownKeys<'_, A> {
    type Error = A::Error;

    fn next_key_seed<K: DeserializeSeed<'de>>(&mut self, seed: K) -> Result<Option<K::Value>, A::Error> {
        while let Some(key) = self.map.next_key::<String>()? {
            // Promtail reads these keys in any case.
            if let Some(known) = self.known.iter().find(|known| known.eq_ignore_ascii_case(&key)) {
                return seed.deserialize((*known).into_deserializer()).map(Some);
            }
            self.map.next_value::<IgnoredAny>()?;
            self.ignored.push(trine_query::go::yaml::unknown("key", &key, self.known.iter().copied()));
        }
        Ok(None)
    }

    fn next_value_seed<V: DeserializeSeed<'de>>(&mut self, seed: V) -> Result<V::Value, A::Error> {
        self.map.next_value_seed(seed)
    }
}
