//! A list of targets as Go's `encoding/json` reads it: names in any case, the last of equal keys, `null` for an empty
//! value, and U+FFFD for each byte that is not UTF-8.
use std::collections::BTreeMap;
use std::fmt;

use serde::de::{self, Deserialize, Deserializer, MapAccess, Visitor};

use super::Entry;

pub(super) fn read(bytes: &[u8]) -> serde_json::Result<Vec<Entry>> {
    let groups: Option<Vec<Group>> = serde_json::from_slice(bytes)?;
    Ok(groups.into_iter().flatten().map(|group| group.0).collect())
}

struct Group(Entry);

impl<'de> Deserialize<'de> for Group {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(Self(Entry::default()))
    }
}

impl<'de> Visitor<'de> for Group {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object with `targets` and `labels`")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut map: A) -> Result<Self, A::Error> {
        let text = |value: Option<Text>| value.map(|text| text.0);
        while let Some(Text(name)) = map.next_key()? {
            if name.eq_ignore_ascii_case("targets") {
                let targets: Option<Vec<Option<Text>>> = map.next_value()?;
                self.0.targets = targets.map(|targets| targets.into_iter().map(text).collect());
            } else if name.eq_ignore_ascii_case("labels") {
                let labels: Option<BTreeMap<Text, Option<Text>>> = map.next_value()?;
                self.0.labels = labels.map(|labels| labels.into_iter().map(|(n, v)| (n.0, text(v))).collect());
            } else {
                return Err(de::Error::unknown_field(&name, &["targets", "labels"]));
            }
        }
        Ok(self)
    }
}

#[derive(Default, PartialEq, Eq, PartialOrd, Ord)]
struct Text(String);

impl<'de> Deserialize<'de> for Text {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_bytes(Self::default())
    }
}

impl Visitor<'_> for Text {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a text in quotes")
    }

    fn visit_bytes<E: de::Error>(mut self, bytes: &[u8]) -> Result<Self, E> {
        for chunk in bytes.utf8_chunks() {
            self.0.push_str(chunk.valid());
            self.0.extend(chunk.invalid().iter().map(|_| char::REPLACEMENT_CHARACTER));
        }
        Ok(self)
    }
}
