//! The value of a setting and its encoding.
use std::fmt;

use serde::de::{Error, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// No setting has this number. In the encoding, a text follows it.
const TEXT_FOLLOWS: u64 = u64::MAX;

/// Value of a setting. Most are numbers, whose meaning and unit are those of the [`super::Setting`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SettingValue {
    Number(u64),
    /// Checked names or numbers, with commas between them, or a checked document as JSON.
    Text(String),
}

impl SettingValue {
    pub fn number(&self) -> Option<u64> {
        if let Self::Number(number) = self { Some(*number) } else { None }
    }

    pub fn text(&self) -> Option<&str> {
        if let Self::Text(text) = self { Some(text) } else { None }
    }
}

impl Serialize for SettingValue {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Number(number) => ((*number).min(TEXT_FOLLOWS - 1),).serialize(serializer),
            Self::Text(text) => (TEXT_FOLLOWS, text).serialize(serializer),
        }
    }
}

impl<'de> Deserialize<'de> for SettingValue {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_tuple(2, ValueVisitor)
    }
}

struct ValueVisitor;

impl<'de> Visitor<'de> for ValueVisitor {
    type Value = SettingValue;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the value of a setting")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut fields: A) -> Result<SettingValue, A::Error> {
        let value = match fields.next_element()? {
            Some(TEXT_FOLLOWS) => fields.next_element()?.map(SettingValue::Text),
            number => number.map(SettingValue::Number),
        };
        value.ok_or_else(|| A::Error::missing_field("value"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::meta::{decode, encode};

    #[test]
    fn the_encoding_is_fixed() {
        let values = [SettingValue::Number(7), SettingValue::Text("a,b".to_owned()), SettingValue::Number(9)];
        let bytes = b"\x01\x07\xfd\xff\xff\xff\xff\xff\xff\xff\xff\x03a,b\x09";
        assert_eq!(encode(&values), bytes);
        assert_eq!(decode::<[SettingValue; 3]>("values", bytes).unwrap(), values);
    }
}
