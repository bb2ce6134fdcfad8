//! JSON that clients send: with or without a byte-order mark, and data with texts that are broken in places.
//!
//! Settings must be what the client meant, so [`parse`] refuses a broken text. In telemetry [`parse_lossy`] and [`raw`]
//! replace only the broken characters.
pub(crate) mod raw;

use std::borrow::Cow;

use serde::de::DeserializeOwned;

use crate::text::utf8::lossy;

/// UTF-8's byte-order mark, which PowerShell and Windows editors write. RFC 8259 (8.1) lets a reader ignore it.
const BYTE_ORDER_MARK: &[u8] = b"\xef\xbb\xbf";

/// Reason why a body is not the JSON document that was asked for.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    #[error(transparent)]
    Json(serde_json::Error),
    #[error("the document is a list, not an object in braces")]
    List,
    #[error("the text is {0}, but JSON must be UTF-8")]
    Encoding(&'static str),
    #[error("the text is not UTF-8 at line {line} column {column}, but JSON must be UTF-8")]
    NotUtf8 { line: usize, column: usize },
}

/// Reads a whole body whose texts are all valid.
pub(crate) fn parse<T: DeserializeOwned>(body: &[u8]) -> Result<T, Error> {
    let text = without_mark(body);
    // Text in another encoding is never valid JSON, so only a body that fails is looked at again.
    serde_json::from_slice(text).map_err(|error| match (wide_encoding(body), std::str::from_utf8(text)) {
        (Some(encoding), _) => Error::Encoding(encoding),
        (None, Err(bad)) => not_utf8(&text[..bad.valid_up_to()]),
        (None, Ok(_)) => Error::Json(error),
    })
}

/// Reads a whole body that is an object. From a list, serde would read the fields in their order.
pub(crate) fn parse_object<T: DeserializeOwned>(body: &[u8]) -> Result<T, Error> {
    if without_mark(body).trim_ascii_start().starts_with(b"[") { Err(Error::List) } else { parse(body) }
}

/// Reads a whole body in which U+FFFD replaces bytes that are not UTF-8 and halves of surrogate pairs.
pub(crate) fn parse_lossy<T: DeserializeOwned>(body: &[u8]) -> Result<T, Error> {
    parse(body).or_else(|error| match (&error, mended(without_mark(body))) {
        (Error::Json(_) | Error::NotUtf8 { .. }, Cow::Owned(text)) => serde_json::from_str(&text).map_err(Error::Json),
        _ => Err(error),
    })
}

fn without_mark(body: &[u8]) -> &[u8] {
    body.strip_prefix(BYTE_ORDER_MARK).unwrap_or(body)
}

/// The JSON text with valid characters only. It is borrowed if all are.
fn mended(json: &[u8]) -> Cow<'_, str> {
    match lossy(json) {
        Cow::Borrowed(text) => with_whole_pairs(text).map_or(Cow::Borrowed(text), Cow::Owned),
        Cow::Owned(text) => Cow::Owned(with_whole_pairs(&text).unwrap_or(text)),
    }
}

/// The JSON text with `\ufffd` for each half of a surrogate pair. `None` if there is none.
fn with_whole_pairs(json: &str) -> Option<String> {
    /// Length of `\uXXXX`.
    const ESCAPE: usize = 6;
    let bytes = json.as_bytes();
    let (mut out, mut copied, mut at) = (String::new(), 0, 0);
    while let Some(found) = bytes.get(at..).and_then(|rest| rest.iter().position(|byte| *byte == b'\\')) {
        at += found;
        match (code_unit(bytes, at), code_unit(bytes, at + ESCAPE)) {
            (Some(0xd800..0xdc00), Some(0xdc00..0xe000)) => at += 2 * ESCAPE,
            (Some(0xd800..0xe000), _) => {
                out.push_str(&json[copied..at]);
                out.push_str("\\ufffd");
                at += ESCAPE;
                copied = at;
            }
            (Some(_), _) => at += ESCAPE,
            // The backslash and the character that it escapes, which may be another backslash.
            (None, _) => at += 2,
        }
    }
    (copied > 0).then(|| out + &json[copied..])
}

/// UTF-16 code unit of the escape `\uXXXX` at `at`.
fn code_unit(json: &[u8], at: usize) -> Option<u16> {
    let digits = json.get(at..)?.strip_prefix(b"\\u")?.get(..4)?;
    let digits = std::str::from_utf8(digits).ok().filter(|digits| digits.bytes().all(|b| b.is_ascii_hexdigit()))?;
    u16::from_str_radix(digits, 16).ok()
}

/// Error for a text whose first wrong byte follows `valid`. Lines and columns count from 1. Columns are bytes, as in
/// serde_json's errors.
fn not_utf8(valid: &[u8]) -> Error {
    let line = valid.split(|byte| *byte == b'\n').count();
    let column = valid.rsplit(|byte| *byte == b'\n').next().map_or(0, <[u8]>::len) + 1;
    Error::NotUtf8 { line, column }
}

/// Name of the encoding if each character of `body` takes two or four bytes. A byte-order mark tells it, or the zeros
/// beside the first brace.
fn wide_encoding(body: &[u8]) -> Option<&'static str> {
    match body {
        [0xff, 0xfe, 0, 0, ..] | [0, 0, 0xfe, 0xff, ..] | [b'{', 0, 0, 0, ..] | [0, 0, 0, b'{', ..] => Some("UTF-32"),
        [0xff, 0xfe, ..] | [0xfe, 0xff, ..] | [b'{', 0, ..] | [0, b'{', ..] => Some("UTF-16"),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    const TEXT: &str = r#"{"a":"é"}"#;

    fn outcome(body: &[u8]) -> Result<Value, String> {
        parse(body).map_err(|e| e.to_string())
    }

    #[test]
    fn a_byte_order_mark_is_no_part_of_the_text() {
        assert_eq!(outcome(TEXT.as_bytes()), Ok(json!({"a": "é"})));
        assert_eq!(outcome(format!("\u{feff}{TEXT}").as_bytes()), Ok(json!({"a": "é"})));
        assert_eq!(outcome("\u{feff}\"\u{feff}\"".as_bytes()), Ok(json!("\u{feff}")));
        assert_eq!(outcome("\u{feff}".as_bytes()), outcome(b""));
        assert_eq!(outcome("\u{feff}\u{feff}1".as_bytes()).unwrap_err(), "expected value at line 1 column 1");
    }

    #[test]
    fn a_list_is_no_object() {
        #[derive(Debug, PartialEq, serde::Deserialize)]
        struct Document {
            a: String,
        }
        let document = |body: &[u8]| parse_object::<Document>(body).map_err(|e| e.to_string());
        assert_eq!(document(format!("\u{feff} {TEXT}").as_bytes()), Ok(Document { a: "é".into() }));
        for list in ["[]", " [\"é\"]"] {
            assert_eq!(document(list.as_bytes()), Err("the document is a list, not an object in braces".into()));
        }
    }

    #[test]
    fn broken_characters_of_data_are_replaced() {
        for (body, value) in [
            (&br#"["caf\u00e9"]"#[..], json!(["caf\u{e9}"])),
            (b"[\"caf\xe9\"]", json!(["caf\u{fffd}"])),
            (br#"["party \ud83c"]"#, json!(["party \u{fffd}"])),
            (br#"["\ud83c\udf89 \udf89\ud83c"]"#, json!(["\u{1f389} \u{fffd}\u{fffd}"])),
            (br#"["\ud83c\ud83c\udf89"]"#, json!(["\u{fffd}\u{1f389}"])),
            (br#"["\ud83cA","\\ud83c"]"#, json!(["\u{fffd}A", "\\ud83c"])),
            (b"{\"\xff\":\"\\ud83c\"}", json!({"\u{fffd}": "\u{fffd}"})),
        ] {
            let text = String::from_utf8_lossy(body);
            assert_eq!(parse_lossy::<Value>(body).unwrap(), value, "{text}");
            assert!(body.starts_with(br#"["caf\u"#) || parse::<Value>(body).is_err(), "{text}");
        }
        for (body, error) in [
            (&b"[\"\xe9\""[..], "EOF while parsing a list at line 1 column 6"),
            (br#"["\ud83"]"#, "invalid escape at line 1 column 8"),
            (b"\xff\xfe[\0]\0", "the text is UTF-16, but JSON must be UTF-8"),
        ] {
            assert_eq!(parse_lossy::<Value>(body).unwrap_err().to_string(), error);
        }
    }

    #[test]
    fn other_encodings_are_named() {
        let utf16 = |text: &str, bytes: fn(u16) -> [u8; 2]| text.encode_utf16().flat_map(bytes).collect::<Vec<u8>>();
        let utf32 =
            |text: &str, bytes: fn(u32) -> [u8; 4]| text.chars().map(u32::from).flat_map(bytes).collect::<Vec<u8>>();
        for mark in ["", "\u{feff}"] {
            let text = format!("{mark}{TEXT}");
            for (body, name) in [
                (utf16(&text, u16::to_le_bytes), "UTF-16"),
                (utf16(&text, u16::to_be_bytes), "UTF-16"),
                (utf32(&text, u32::to_le_bytes), "UTF-32"),
                (utf32(&text, u32::to_be_bytes), "UTF-32"),
            ] {
                assert_eq!(outcome(&body), Err(format!("the text is {name}, but JSON must be UTF-8")), "{body:?}");
            }
        }
        let latin1 = outcome(b"{\n\"a\":\n\"caf\xe9\"}");
        assert_eq!(latin1.unwrap_err(), "the text is not UTF-8 at line 3 column 5, but JSON must be UTF-8");
        assert_eq!(outcome(b"{").unwrap_err(), "EOF while parsing an object at line 1 column 1");
    }
}
