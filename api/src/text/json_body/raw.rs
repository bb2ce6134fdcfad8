//! A JSON document as slices of its bytes: nothing is decoded before a reader asks for it.
//!
//! A reader can so refuse one item of the wrong type and take the others, and a number keeps the digits that were sent.
//! [`document`] checks the grammar, so that the walk only looks for the ends of values. It never panics on other bytes.
use std::borrow::Cow;

use serde::de::IgnoredAny;

use super::{Error, mended, parse, without_mark};
use crate::text::utf8::lossy;

/// A value of a document.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Raw<'a>(&'a [u8]);

/// Checks a whole body and returns its value.
pub(crate) fn document(body: &[u8]) -> Result<Raw<'_>, Error> {
    parse::<IgnoredAny>(body)?;
    Ok(Values(without_mark(body)).next().unwrap_or(Raw(b"null")))
}

impl<'a> Raw<'a> {
    pub(crate) fn is_null(self) -> bool {
        self.0 == b"null"
    }

    /// Names and values of an object, in its order.
    pub(crate) fn members(self) -> Option<impl Iterator<Item = (Cow<'a, str>, Raw<'a>)>> {
        let mut values = Values(self.0.strip_prefix(b"{")?);
        Some(std::iter::from_fn(move || Some((values.next()?.text(), values.next()?))))
    }

    /// The last member of this name, as in most readers.
    pub(crate) fn member(self, name: &str) -> Option<Raw<'a>> {
        self.members()?.filter(|(found, _)| found == name).last().map(|(_, value)| value)
    }

    /// Values of an array.
    pub(crate) fn elements(self) -> Option<impl Iterator<Item = Raw<'a>>> {
        self.0.strip_prefix(b"[").map(Values)
    }

    /// The characters of a string. U+FFFD replaces those that are broken.
    pub(crate) fn string(self) -> Option<Cow<'a, str>> {
        let inner = self.0.strip_prefix(b"\"")?.strip_suffix(b"\"")?;
        if !inner.contains(&b'\\') {
            return Some(lossy(inner));
        }
        serde_json::from_slice(self.0).or_else(|_| serde_json::from_str(&mended(self.0))).ok().map(Cow::Owned)
    }

    /// The characters of a string, or any other value as it is written.
    pub(crate) fn text(self) -> Cow<'a, str> {
        self.string().unwrap_or_else(|| lossy(self.0))
    }
}

/// Values one after the other, up to the end of their array or object.
#[derive(Clone, Copy, Debug)]
struct Values<'a>(&'a [u8]);

impl<'a> Iterator for Values<'a> {
    type Item = Raw<'a>;

    fn next(&mut self) -> Option<Raw<'a>> {
        let from = self.0.iter().position(|byte| !b" \t\r\n,:".contains(byte))?;
        let rest = &self.0[from..];
        if matches!(rest[0], b']' | b'}') {
            return None;
        }
        let (value, rest) = rest.split_at(length(rest));
        self.0 = rest;
        Some(Raw(value))
    }
}

/// Bytes of the value at the start of `json`.
fn length(json: &[u8]) -> usize {
    let (mut at, mut depth) = (0, 0usize);
    while let Some(byte) = json.get(at) {
        match byte {
            b'"' => at += string_length(&json[at..]),
            b'{' | b'[' => {
                depth += 1;
                at += 1;
            }
            b'}' | b']' => {
                depth = depth.saturating_sub(1);
                at += 1;
            }
            // A number or a word.
            _ if depth == 0 => {
                let is_end = |byte: &u8| b" \t\r\n,:]}".contains(byte);
                return json[at..].iter().position(is_end).map_or(json.len(), |len| at + len);
            }
            _ => at += 1,
        }
        if depth == 0 {
            return at.min(json.len());
        }
    }
    json.len()
}

/// Bytes of the string at the start of `json`, with its quotes.
fn string_length(json: &[u8]) -> usize {
    let mut at = 1;
    while let Some(found) = json.get(at..).and_then(|rest| rest.iter().position(|byte| matches!(byte, b'"' | b'\\'))) {
        at += found;
        if json[at] == b'"' {
            return at + 1;
        }
        at += 2;
    }
    json.len()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::Value;

    use super::*;

    /// Reads everything through slices.
    fn value_of(raw: Raw<'_>) -> Value {
        if let Some(members) = raw.members() {
            return Value::Object(members.map(|(name, value)| (name.into_owned(), value_of(value))).collect());
        }
        if let Some(elements) = raw.elements() {
            return Value::Array(elements.map(value_of).collect());
        }
        raw.string().map_or_else(|| raw.text().parse().unwrap(), |text| Value::String(text.into_owned()))
    }

    #[test]
    fn texts_are_as_they_were_sent() {
        let json = br#" {"a" : 1.50, "b":[true , null,"x\n\"\ud83c"], "c":{"d":"]}"},"a":-1e3 } "#;
        let document = document(json).unwrap();
        assert_eq!(document.member("a").unwrap().text(), "-1e3");
        let texts = |raw: Raw<'_>| raw.elements().unwrap().map(|v| v.text().into_owned()).collect::<Vec<_>>();
        assert_eq!(texts(document.member("b").unwrap()), ["true", "null", "x\n\"\u{fffd}"]);
        assert_eq!(document.member("c").unwrap().text(), r#"{"d":"]}"}"#);
        assert_eq!(document.members().unwrap().next().unwrap().1.text(), "1.50");
        assert!(document.member("d").is_none() && document.elements().is_none() && !document.is_null());
        assert!(super::document(b"[1").is_err() && super::document(b"").is_err());
    }

    fn any_json() -> impl Strategy<Value = Value> {
        let leaf = prop_oneof![
            Just(Value::Null),
            any::<bool>().prop_map(Value::from),
            any::<i64>().prop_map(Value::from),
            any::<String>().prop_map(Value::from),
        ];
        leaf.prop_recursive(4, 32, 5, |inner| {
            prop_oneof![
                proptest::collection::vec(inner.clone(), 0..5).prop_map(Value::from),
                proptest::collection::vec((any::<String>(), inner), 0..5)
                    .prop_map(|members| Value::Object(members.into_iter().collect())),
            ]
        })
    }

    proptest! {
        #[test]
        fn every_document_is_read_as_by_serde(value in any_json(), pretty: bool) {
            let json = if pretty { serde_json::to_vec_pretty(&value) } else { serde_json::to_vec(&value) }.unwrap();
            prop_assert_eq!(value_of(document(&json).unwrap()), value);
        }

        #[test]
        fn garbage_never_panics(bytes in r#"[{}\[\]",:\\u19ae ]{0,40}"#) {
            let raw = Raw(bytes.as_bytes());
            let members = raw.members().map_or(0, Iterator::count);
            let elements = raw.elements().map_or(0, Iterator::count);
            prop_assert!(members + elements <= bytes.len() && raw.text().len() <= 3 * bytes.len());
        }
    }
}
