//! Byte counts as people write them: `536870912`, `512MiB`.

/// Forms of a size, for messages.
pub const EXPECTED: &str = "a number of bytes, or a size like 512MiB or 2GiB";

/// A text that is no size.
#[derive(Debug, thiserror::Error)]
#[error("{0:?} is not {EXPECTED}")]
pub struct NoSize(String);

/// Bytes of a unit: binary with an `i`, as in Kubernetes also without the `B`; decimal otherwise.
fn unit_bytes(unit: &str) -> Option<u64> {
    Some(match unit.to_ascii_lowercase().as_str() {
        "" | "b" => 1,
        "kib" | "ki" => 1 << 10,
        "mib" | "mi" => 1 << 20,
        "gib" | "gi" => 1 << 30,
        "tib" | "ti" => 1 << 40,
        "kb" => 1_000,
        "mb" => 1_000_000,
        "gb" => 1_000_000_000,
        "tb" => 1_000_000_000_000,
        _ => return None,
    })
}

/// Parses a byte count; the error says what is expected.
pub fn parse(text: &str) -> Result<u64, NoSize> {
    let trimmed = text.trim();
    let digits = trimmed.len() - trimmed.trim_start_matches(|c: char| c.is_ascii_digit()).len();
    let (number, unit) = trimmed.split_at(digits);
    let count: Option<u64> = number.parse().ok();
    let bytes = count.zip(unit_bytes(unit.trim_start())).and_then(|(count, unit)| count.checked_mul(unit));
    bytes.ok_or_else(|| NoSize(text.to_owned()))
}

/// A byte count in three digits and a binary unit.
pub fn short(count: u64) -> String {
    const UNITS: [&str; 5] = ["B", "KiB", "MiB", "GiB", "TiB"];
    let (mut value, mut unit) = (count as f64, 0);
    while value >= 1000.0 && unit < UNITS.len() - 1 {
        value /= 1024.0;
        unit += 1;
    }
    if unit == 0 { format!("{count} B") } else { format!("{value:.1} {}", UNITS[unit]) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn byte_counts_are_short() {
        assert_eq!([short(5), short(1536), short(3 << 30)], ["5 B", "1.5 KiB", "3.0 GiB"]);
    }

    #[test]
    fn sizes() {
        for (text, bytes) in [
            ("0", Some(0)),
            ("536870912", Some(512 << 20)),
            ("512MiB", Some(512 << 20)),
            ("512 mib", Some(512 << 20)),
            ("2Gi", Some(2 << 30)),
            ("1kB", Some(1000)),
            ("7B", Some(7)),
            ("18446744073709551615", Some(u64::MAX)),
            ("18446744073709551616", None),
            ("16777216TiB", None),
            ("", None),
            ("MiB", None),
            ("-1", None),
            ("1.5GiB", None),
            ("512M", None),
            ("５", None),
        ] {
            assert_eq!(parse(text).ok(), bytes, "{text:?}");
        }
        assert!(parse("512M").unwrap_err().to_string().contains("512MiB"));
    }
}
