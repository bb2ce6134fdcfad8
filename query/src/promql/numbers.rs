//! Texts of literals to values and back: numbers, durations, quoted strings.
use std::fmt::Write;

use trine_store::go_string;

/// A number literal as Prometheus reads it: Go's integer syntax first, then its float syntax.
pub(super) fn parse_number(text: &str) -> Option<f64> {
    let plain: String = text.chars().filter(|c| *c != '_').collect();
    let lower = plain.to_ascii_lowercase();
    match lower.as_str() {
        "inf" | "+inf" => return Some(f64::INFINITY),
        "-inf" => return Some(f64::NEG_INFINITY),
        "nan" => return Some(f64::NAN),
        _ => {}
    }
    if let Some(hex) = lower.strip_prefix("0x") {
        return u64::from_str_radix(hex, 16).ok().map(|v| v as f64);
    }
    let is_octal = lower.len() > 1 && lower.starts_with('0') && lower.bytes().all(|b| (b'0'..=b'7').contains(&b));
    if is_octal {
        return u64::from_str_radix(&lower, 8).ok().map(|v| v as f64);
    }
    lower.parse().ok().filter(|v: &f64| v.is_finite())
}

const UNITS: [(&str, u64); 7] = [
    ("y", 365 * 24 * 3_600_000),
    ("w", 7 * 24 * 3_600_000),
    ("d", 24 * 3_600_000),
    ("h", 3_600_000),
    ("m", 60_000),
    ("s", 1_000),
    ("ms", 1),
];

/// Milliseconds of a duration such as `1h30m`: each unit at most once, from large to small.
pub fn parse_duration_ms(text: &str) -> Result<u64, String> {
    duration_ms(text, false)
}

/// Nanoseconds of the text between the brackets of a range in LogQL. The grammar is the same, but some errors differ.
pub(crate) fn logql_range_ns(text: &str) -> Result<i64, String> {
    duration_ms(text, true).map(|ms| ms as i64 * 1_000_000)
}

fn duration_ms(text: &str, is_logql: bool) -> Result<u64, String> {
    let out_of_range = || "duration out of range".to_owned();
    let invalid = || format!("not a valid duration string: {text:?}");
    let mut rest = text;
    let mut next_unit = 0;
    let mut total = 0u64;
    if text.is_empty() {
        return Err("empty duration string".to_owned());
    }
    while !rest.is_empty() {
        let digits = rest.bytes().take_while(u8::is_ascii_digit).count();
        let is_unit = |b: &u8| if is_logql { digits > 0 && !b.is_ascii_digit() } else { b.is_ascii_alphabetic() };
        let letters = rest[digits..].bytes().take_while(is_unit).count();
        let unit = &rest[digits..digits + letters];
        let unknown = || if letters == 0 { invalid() } else { format!("unknown unit {unit:?} in duration {text:?}") };
        let position = UNITS.iter().position(|(name, _)| *name == unit).ok_or_else(unknown)?;
        if position < next_unit || digits == 0 {
            return Err(invalid());
        }
        next_unit = position + 1;
        let count: u64 = rest[..digits].parse().map_err(|_| if is_logql { out_of_range() } else { invalid() })?;
        total = count
            .checked_mul(UNITS[position].1)
            .and_then(|ms| total.checked_add(ms))
            .filter(|ms| *ms <= i64::MAX as u64 / 1_000_000)
            .ok_or_else(out_of_range)?;
        rest = &rest[digits + letters..];
    }
    Ok(total)
}

/// A duration as Prometheus prints it: `90000` is `1m30s`; years and weeks only when nothing is left.
pub fn format_duration_ms(ms: u64) -> String {
    if ms == 0 {
        return "0s".to_owned();
    }
    let mut left = ms;
    let mut out = String::new();
    for (unit, unit_ms) in UNITS {
        let exact_only = matches!(unit, "y" | "w");
        if exact_only && !left.is_multiple_of(unit_ms) {
            continue;
        }
        let count = left / unit_ms;
        if count > 0 {
            write!(out, "{count}{unit}").expect("writing to a String cannot fail");
            left -= count * unit_ms;
        }
    }
    out
}

/// Shortest decimal without exponent, as Go's `FormatFloat(v, 'f', -1, 64)`.
pub(super) fn format_number(value: f64) -> String {
    if value.is_nan() {
        "NaN".to_owned()
    } else if value.is_infinite() {
        if value > 0.0 { "+Inf" } else { "-Inf" }.to_owned()
    } else {
        value.to_string()
    }
}

/// Go's `%g`: shortest digits, with an exponent below 1e-4 and from 1e21 on.
pub(super) fn format_general(value: f64) -> String {
    let magnitude = value.abs();
    if !value.is_finite() || magnitude == 0.0 || (1e-4..1e21).contains(&magnitude) {
        return format_number(value);
    }
    let text = format!("{value:e}");
    let (digits, exponent) = text.split_once('e').unwrap_or((&text, "0"));
    let exponent: i32 = exponent.parse().unwrap_or(0);
    let sign = if exponent < 0 { '-' } else { '+' };
    format!("{digits}e{sign}{:02}", exponent.abs())
}

/// The text of a quoted string; `None` if an escape is not one or the bytes are not UTF-8.
pub(super) fn unquote(quoted: &str) -> Option<String> {
    let quote = quoted.chars().next()?;
    let inner = quoted.strip_prefix(quote)?.strip_suffix(quote)?;
    if quote == '`' || !inner.contains('\\') {
        return Some(inner.to_owned());
    }
    String::from_utf8(go_string::unquote(inner, quote)?).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations() {
        for (text, ms) in
            [("5m", 300_000), ("1h30m", 5_400_000), ("100ms", 100), ("1y", 31_536_000_000), ("2w", 1_209_600_000)]
        {
            assert_eq!(parse_duration_ms(text), Ok(ms));
            assert_eq!(format_duration_ms(ms), text);
        }
        assert!(parse_duration_ms("5m1h").is_err());
        assert!(parse_duration_ms("9999999999y").is_err());
    }

    #[test]
    fn ranges() {
        for (text, expected) in [
            ("5m", "300000000000"),
            ("1h30m", "5400000000000"),
            ("0s", "0"),
            ("", "empty duration string"),
            ("5", "not a valid duration string: \"5\""),
            ("-5m", "not a valid duration string: \"-5m\""),
            ("5s1m", "not a valid duration string: \"5s1m\""),
            ("5m5m", "not a valid duration string: \"5m5m\""),
            ("1.5h", "unknown unit \".\" in duration \"1.5h\""),
            ("1ns", "unknown unit \"ns\" in duration \"1ns\""),
            ("99999999999h", "duration out of range"),
        ] {
            assert_eq!(logql_range_ns(text).map_or_else(|e| e, |ns| ns.to_string()), expected, "{text}");
        }
    }

    #[test]
    fn strings() {
        for (quoted, text) in [(r#""a\n\x41\u00e4\101""#, "a\nAäA"), (r"`a\n`", r"a\n"), (r"'it\'s'", "it's")] {
            assert_eq!(unquote(quoted).as_deref(), Some(text));
        }
    }

    #[test]
    fn numbers() {
        assert_eq!(parse_number("0x1F"), Some(31.0));
        assert_eq!(parse_number("1_000"), Some(1000.0));
        assert_eq!(parse_number("017"), Some(15.0));
        assert_eq!(parse_number("1e3"), Some(1000.0));
        assert_eq!(format_general(1e-7), "1e-07");
        assert_eq!(format_general(1.5), "1.5");
    }
}
