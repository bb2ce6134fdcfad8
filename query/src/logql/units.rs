//! Text forms of durations, byte sizes and quoted strings.
use trine_store::go_string;

use crate::go::values::size_bytes;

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
    use crate::go::duration::logql_ns;

    #[test]
    fn durations() {
        for text in ["5m", "1d", "1w", "25h", "1h30m", "250ms", "20m10s", "-5m"] {
            let ns = logql_ns(text).unwrap();
            assert_eq!(logql_ns(&format_duration(ns)), Some(ns), "{text}");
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
