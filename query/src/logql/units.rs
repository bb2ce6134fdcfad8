//! Text forms of durations, byte sizes and quoted strings.
use trine_store::go_string;

use crate::go::values::size_bytes;

/// Go's `time.ParseDuration`, extended by the units `d`, `w` and `y` of Prometheus; a sign is allowed. Nanoseconds.
pub fn parse_duration_ns(text: &str) -> Option<i64> {
    let (negative, mut rest) = match text.strip_prefix('-') {
        Some(rest) => (true, rest),
        None => (false, text.strip_prefix('+').unwrap_or(text)),
    };
    if rest == "0" {
        return Some(0);
    }
    let mut total = 0f64;
    let mut exact = 0i64;
    let mut fraction_used = false;
    if rest.is_empty() {
        return None;
    }
    while !rest.is_empty() {
        let end = rest.find(|c: char| !c.is_ascii_digit() && c != '.')?;
        let number = &rest[..end];
        let unit_end = rest[end..].find(|c: char| c.is_ascii_digit() || c == '.').map_or(rest.len(), |i| end + i);
        let unit_ns: i64 = match &rest[end..unit_end] {
            "ns" => 1,
            "us" | "µs" | "μs" => 1_000,
            "ms" => 1_000_000,
            "s" => 1_000_000_000,
            "m" => 60_000_000_000,
            "h" => 3_600_000_000_000,
            "d" => 86_400_000_000_000,
            "w" => 7 * 86_400_000_000_000,
            "y" => 365 * 86_400_000_000_000,
            _ => return None,
        };
        if number.contains('.') {
            if number == "." {
                return None;
            }
            fraction_used = true;
            total += number.parse::<f64>().ok()? * unit_ns as f64;
        } else {
            exact = exact.checked_add(number.parse::<i64>().ok()?.checked_mul(unit_ns)?)?;
        }
        rest = &rest[unit_end..];
    }
    let fraction = if fraction_used { total.round() } else { 0.0 };
    if !(0.0..9e18).contains(&fraction) {
        return None;
    }
    let ns = exact.checked_add(fraction as i64)?;
    Some(if negative { -ns } else { ns })
}

/// The reason why a text is no range, in the words of Prometheus.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum BadRange {
    #[error("empty duration string")]
    Empty,
    #[error("not a valid duration string: {text:?}")]
    Invalid { text: String },
    #[error("unknown unit {unit:?} in duration {text:?}")]
    Unit { unit: String, text: String },
    #[error("duration out of range")]
    OutOfRange,
}

/// Units of ranges with their ns, in the order in which they may follow each other.
const RANGE_UNITS: [(&str, i64); 7] = [
    ("y", 365 * 86_400_000_000_000),
    ("w", 7 * 86_400_000_000_000),
    ("d", 86_400_000_000_000),
    ("h", 3_600_000_000_000),
    ("m", 60_000_000_000),
    ("s", 1_000_000_000),
    ("ms", 1_000_000),
];

/// The text between the brackets of a range as Prometheus reads it: whole numbers, each with a smaller unit than the one
/// before.
pub(super) fn range_ns(text: &str) -> Result<i64, BadRange> {
    let invalid = || BadRange::Invalid { text: text.to_owned() };
    let (mut rest, mut total, mut units) = (text, 0i64, &RANGE_UNITS[..]);
    if text.is_empty() {
        return Err(BadRange::Empty);
    }
    while !rest.is_empty() {
        let (number, after) = rest.split_at(rest.bytes().take_while(u8::is_ascii_digit).count());
        let (unit, after) = after.split_at(after.find(|c: char| c.is_ascii_digit()).unwrap_or(after.len()));
        if number.is_empty() || unit.is_empty() {
            return Err(invalid());
        }
        if RANGE_UNITS.iter().all(|(name, _)| *name != unit) {
            return Err(BadRange::Unit { unit: unit.to_owned(), text: text.to_owned() });
        }
        let at = units.iter().position(|(name, _)| *name == unit).ok_or_else(invalid)?;
        let ns = number.parse::<i64>().ok().and_then(|n| n.checked_mul(units[at].1)?.checked_add(total));
        total = ns.ok_or(BadRange::OutOfRange)?;
        units = &units[at + 1..];
        rest = after;
    }
    Ok(total)
}

/// Units of sizes in queries. A size in a line may have others, see [`crate::go::values::size_bytes`].
const SIZE_UNITS: [&str; 25] = [
    "B", "k", "K", "kB", "KB", "ki", "Ki", "kiB", "KiB", "M", "MB", "Mi", "MiB", "G", "GB", "Gi", "GiB", "T", "TB",
    "Ti", "TiB", "P", "PB", "Pi", "PiB",
];

/// Sizes with a unit such as `5KB` or `2.5KiB`; decimal units are powers of 1000, binary ones of 1024.
pub fn parse_bytes(text: &str) -> Option<u64> {
    let unit = text.trim_start_matches(|c: char| c.is_ascii_digit() || c == '.');
    if SIZE_UNITS.contains(&unit) { size_bytes(text).ok() } else { None }
}

/// `10m0s`, `250ms`: a duration as Prometheus prints it. Negative durations have a leading minus.
pub(super) fn format_duration(ns: i64) -> String {
    if ns == 0 {
        return "0s".to_owned();
    }
    let mut out = String::new();
    if ns < 0 {
        out.push('-');
    }
    let mut rest = ns.unsigned_abs();
    for (unit, size) in [
        ("w", 604_800_000_000_000),
        ("d", 86_400_000_000_000),
        ("h", 3_600_000_000_000),
        ("m", 60_000_000_000),
        ("s", 1_000_000_000),
        ("ms", 1_000_000),
        ("us", 1_000),
        ("ns", 1),
    ] {
        // Weeks and days only when nothing else is left, so that `1d` comes back as it was written.
        if (unit == "w" || unit == "d") && !rest.is_multiple_of(size) {
            continue;
        }
        let n = rest / size;
        if n > 0 {
            out.push_str(&format!("{n}{unit}"));
            rest -= n * size;
        }
    }
    out
}

/// Decodes the inside of a double-quoted Go string, with a replacement for bytes that are not UTF-8. `None` for an escape that
/// Go does not have.
pub(super) fn unquote(inner: &str) -> Option<String> {
    let bytes = go_string::unquote(inner, '"')?;
    Some(String::from_utf8(bytes).unwrap_or_else(|e| String::from_utf8_lossy(e.as_bytes()).into_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations() {
        let s = 1_000_000_000;
        for (text, ns) in [
            ("5m", Some(300 * s)),
            ("1h0.0m0s", Some(3600 * s)),
            ("1h15m30s", Some(4530 * s)),
            ("250ms", Some(s / 4)),
            ("-1s", Some(-s)),
            ("1w", Some(604_800 * s)),
            ("0.5s", Some(s / 2)),
            ("5", None),
            ("s", None),
            ("", None),
            ("1x", None),
            ("99999999999w", None),
        ] {
            assert_eq!(parse_duration_ns(text), ns, "{text}");
        }
        for text in ["5m", "1d", "1w", "25h", "1h30m", "250ms", "20m10s", "-5m"] {
            let ns = parse_duration_ns(text).unwrap();
            assert_eq!(parse_duration_ns(&format_duration(ns)), Some(ns), "{text}");
        }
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
            assert_eq!(range_ns(text).map_or_else(|e| e.to_string(), |ns| ns.to_string()), expected, "{text}");
        }
    }

    #[test]
    fn bytes() {
        for (text, bytes) in [
            ("42B", Some(42)),
            ("250kB", Some(250_000)),
            ("2.5KiB", Some(2560)),
            ("10GB", Some(10_000_000_000)),
            ("5x", None),
            ("5", None),
            ("5mb", None),
            ("", None),
        ] {
            assert_eq!(parse_bytes(text), bytes, "{text}");
        }
    }

    #[test]
    fn strings() {
        assert_eq!(unquote(r"\q"), None);
        assert_eq!(unquote(r"\xff").as_deref(), Some("\u{fffd}"));
        assert_eq!(unquote(r"\x41\101\u00e9").as_deref(), Some("AAé"));
    }
}
