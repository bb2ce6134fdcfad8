//! Numbers and sizes in the text of lines, as Go and Loki read them. Literals of LogQL are in its `units`.
use std::borrow::Cow;

use trine_store::go_string::quote;

/// The reason why a text cannot be read, in the words of Go and Loki.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Unreadable {
    #[error("strconv.ParseFloat: parsing {}: invalid syntax", quote(.text))]
    Number { text: String },
    #[error("strconv.ParseFloat: parsing {}: value out of range", quote(.text))]
    NumberOutOfRange { text: String },
    #[error("time: invalid duration {}", quote(.text))]
    Duration { text: String },
    #[error("time: missing unit in duration {}", quote(.text))]
    DurationWithoutUnit { text: String },
    #[error("time: unknown unit {} in duration {}", quote(.unit), quote(.text))]
    DurationUnit { unit: String, text: String },
    #[error("unhandled size name: {unit}")]
    SizeUnit { unit: String },
    #[error("too large: {text}")]
    SizeOutOfRange { text: String },
}

type Read<T> = Result<T, Unreadable>;

/// A number as Go's `strconv.ParseFloat` reads it: decimal or hexadecimal with an exponent, `Inf`, `NaN`.
pub(crate) fn number(text: &str) -> Read<f64> {
    let unsigned = text.strip_prefix(['+', '-']).unwrap_or(text);
    let value = match unsigned.strip_prefix("0x").or_else(|| unsigned.strip_prefix("0X")) {
        Some(hex) => without_underscores(hex, 16, true)
            .and_then(|hex| hex_float(&hex))
            .map(|value| if text.starts_with('-') { -value } else { value }),
        None => text.parse().ok().or_else(|| without_underscores(text, 10, false)?.parse().ok()),
    };
    match value {
        None => Err(Unreadable::Number { text: text.to_owned() }),
        Some(value) if value.is_infinite() && unsigned.starts_with(|c: char| c.is_ascii_digit() || c == '.') => {
            Err(Unreadable::NumberOutOfRange { text: text.to_owned() })
        }
        Some(value) => Ok(value),
    }
}

/// Reads a text as `strconv.ParseBool` does.
pub fn go_bool(text: &str) -> Option<bool> {
    match text {
        "1" | "t" | "T" | "true" | "TRUE" | "True" => Some(true),
        "0" | "f" | "F" | "false" | "FALSE" | "False" => Some(false),
        _ => None,
    }
}

/// An integer as Go's `strconv.ParseInt` reads it without a base: `-7`, `0x1f`, `0b1`, `0o7`, `07`, `1_000`.
pub(crate) fn integer(text: &str) -> Option<i64> {
    let unsigned = text.strip_prefix(['+', '-']).unwrap_or(text);
    let (radix, digits) = match unsigned.as_bytes() {
        [b'0', b'x' | b'X', ..] => (16, &unsigned[2..]),
        [b'0', b'b' | b'B', ..] => (2, &unsigned[2..]),
        [b'0', b'o' | b'O', ..] => (8, &unsigned[2..]),
        [b'0', _, ..] => (8, &unsigned[1..]),
        _ => (10, unsigned),
    };
    let digits = without_underscores(digits, radix, radix != 10).filter(|digits| !digits.starts_with('+'))?;
    let size = i128::from(u64::from_str_radix(&digits, radix).ok()?);
    i64::try_from(if text.starts_with('-') { -size } else { size }).ok()
}

/// `None` unless each underscore stands between two digits, or between the prefix of a base and a digit.
fn without_underscores(text: &str, radix: u32, has_prefix: bool) -> Option<Cow<'_, str>> {
    if !text.contains('_') {
        return Some(Cow::Borrowed(text));
    }
    let is_digit = |c: char| c.is_digit(radix);
    let separates =
        |at: usize| (text[..at].ends_with(is_digit) || (at == 0 && has_prefix)) && text[at + 1..].starts_with(is_digit);
    text.match_indices('_').all(|(at, _)| separates(at)).then(|| Cow::Owned(text.replace('_', "")))
}

/// `1.8p3`: the exponent is a power of two and must be there.
fn hex_float(text: &str) -> Option<f64> {
    let (mantissa, exponent) = text.split_once(['p', 'P'])?;
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    if whole.is_empty() && fraction.is_empty() {
        return None;
    }
    let mut value = 0f64;
    for digit in whole.chars().chain(fraction.chars()) {
        value = value * 16.0 + f64::from(digit.to_digit(16)?);
    }
    let digits = exponent.strip_prefix(['+', '-']).unwrap_or(exponent);
    if digits.is_empty() || !digits.bytes().all(|b| b.is_ascii_digit()) {
        return None;
    }
    // Beyond this, any exponent gives zero or infinity.
    let exponent = exponent.parse::<i32>().unwrap_or(if exponent.starts_with('-') { -99_999 } else { 99_999 });
    Some(value * 2f64.powi(exponent.saturating_sub(4 * fraction.len() as i32)))
}

/// A size in bytes: `5KB`, `2.5KiB`, `2,048`. Decimal units are powers of 1000, binary ones of 1024, in any case.
pub(crate) fn size_bytes(text: &str) -> Read<u64> {
    let end = text.find(|c: char| !c.is_ascii_digit() && c != '.' && c != ',').unwrap_or(text.len());
    let value = number(&text[..end].replace(',', ""))?;
    let unit = text[end..].trim().to_lowercase();
    let Some(factor) = size_factor(&unit) else { return Err(Unreadable::SizeUnit { unit }) };
    let bytes = value * factor;
    if bytes < u64::MAX as f64 { Ok(bytes as u64) } else { Err(Unreadable::SizeOutOfRange { text: text.to_owned() }) }
}

/// Bytes of a unit in lower case.
fn size_factor(unit: &str) -> Option<f64> {
    if unit.is_empty() || unit == "b" {
        return Some(1.0);
    }
    let power = "kmgtpe".find(unit.chars().next()?)? as i32 + 1;
    match &unit[1..] {
        "" | "b" => Some(1000f64.powi(power)),
        "i" | "ib" => Some(1024f64.powi(power)),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn show<T: ToString>(read: Read<T>) -> String {
        read.map_or_else(|e| e.to_string(), |value| value.to_string())
    }

    #[test]
    fn numbers() {
        for (text, expected) in [
            ("5", "5"),
            ("-1.5e3", "-1500"),
            (".5", "0.5"),
            ("+Inf", "inf"),
            ("nan", "NaN"),
            ("0x1p3", "8"),
            ("-0x1.8P1", "-3"),
            ("1_000.2_5", "1000.25"),
            ("1_.5", "strconv.ParseFloat: parsing \"1_.5\": invalid syntax"),
            ("0x1A", "strconv.ParseFloat: parsing \"0x1A\": invalid syntax"),
            ("", "strconv.ParseFloat: parsing \"\": invalid syntax"),
            (" 5", "strconv.ParseFloat: parsing \" 5\": invalid syntax"),
            ("1e999", "strconv.ParseFloat: parsing \"1e999\": value out of range"),
        ] {
            assert_eq!(show(number(text)), expected, "{text}");
        }
    }

    #[test]
    fn integers() {
        for (text, expected) in
            [("0", 0), ("+7", 7), ("-0x1F", -31), ("0b11", 3), ("0o17", 15), ("010", 8), ("0_7", 7), ("1_000", 1000)]
        {
            assert_eq!(integer(text), Some(expected), "{text}");
        }
        assert_eq!(integer("-9223372036854775808"), Some(i64::MIN));
        for text in ["", "-", "08", "0x", "0x+1", "+-1", "1e3", "_1", "1__0", "1_", " 1", "0é", "9223372036854775808"]
        {
            assert_eq!(integer(text), None, "{text}");
        }
    }

    #[test]
    fn sizes() {
        for (text, expected) in [
            ("42B", "42"),
            ("1.5 KiB", "1536"),
            ("2,048", "2048"),
            ("2Kb", "2000"),
            ("1.5B", "1"),
            ("3e", "3000000000000000000"),
            ("oops", "strconv.ParseFloat: parsing \"\": invalid syntax"),
            ("1XB", "unhandled size name: xb"),
            ("99999EB", "too large: 99999EB"),
        ] {
            assert_eq!(show(size_bytes(text)), expected, "{text}");
        }
    }
}
