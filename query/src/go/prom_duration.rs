//! Durations in the grammar of Prometheus' `model.Duration`: whole numbers, with units from `y` down to `ms`.
use std::fmt::Write;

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
}
