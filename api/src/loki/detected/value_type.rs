//! The type that a text looks like, in Loki's words.
use trine_query::go::duration;

/// Type of a field's value.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum ValueType {
    Int,
    Float,
    Boolean,
    Duration,
    Bytes,
    #[default]
    String,
}

/// Texts that Go reads as a bool. Numbers are among them, but they are ints first.
const BOOLEANS: [&str; 10] = ["t", "T", "true", "True", "TRUE", "f", "F", "false", "False", "FALSE"];
/// Units of sizes, in lower case.
const SIZES: [(&str, f64); 17] = [
    ("b", 1.0),
    ("k", 1e3),
    ("kb", 1e3),
    ("ki", 1024.0),
    ("kib", 1024.0),
    ("m", 1e6),
    ("mb", 1e6),
    ("mi", 1_048_576.0),
    ("mib", 1_048_576.0),
    ("g", 1e9),
    ("gb", 1e9),
    ("gi", 1_073_741_824.0),
    ("gib", 1_073_741_824.0),
    ("t", 1e12),
    ("tb", 1e12),
    ("ti", 1_099_511_627_776.0),
    ("tib", 1_099_511_627_776.0),
];

impl ValueType {
    pub(super) fn of(value: &str) -> Self {
        if value.parse::<i64>().is_ok() {
            Self::Int
        } else if value.parse::<f64>().is_ok() {
            Self::Float
        } else if BOOLEANS.contains(&value) {
            Self::Boolean
        } else if is_duration(value) {
            Self::Duration
        } else if size(value).is_some() {
            Self::Bytes
        } else {
            Self::String
        }
    }

    pub(super) fn as_str(self) -> &'static str {
        match self {
            Self::Int => "int",
            Self::Float => "float",
            Self::Boolean => "boolean",
            Self::Duration => "duration",
            Self::Bytes => "bytes",
            Self::String => "string",
        }
    }
}

/// Whether a text is a duration. Days and weeks count where nothing follows them.
fn is_duration(value: &str) -> bool {
    let whole = value.strip_suffix(['d', 'w']).is_some_and(|n| !n.is_empty() && n.bytes().all(|b| b.is_ascii_digit()));
    whole || duration::parameter_ns(value).is_some()
}

/// Bytes of a size with a unit, such as `1.5KiB`.
fn size(value: &str) -> Option<f64> {
    let digits = value.bytes().take_while(|b| b.is_ascii_digit() || *b == b'.').count();
    let unit = value[digits..].trim().to_ascii_lowercase();
    let (_, factor) = SIZES.into_iter().find(|(name, _)| *name == unit)?;
    Some(value[..digits].parse::<f64>().ok()? * factor)
}

/// A value as the list of values shows it: sizes in decimal units with at most one digit behind the point, others as they are.
pub(super) fn shown(value: &str) -> String {
    const UNITS: [&str; 7] = ["B", "kB", "MB", "GB", "TB", "PB", "EB"];
    let bytes = size(value).filter(|_| ValueType::of(value) == ValueType::Bytes);
    let Some(bytes) = bytes else { return value.to_owned() };
    let (mut shown, mut unit) = (bytes, 0);
    while shown >= 1000.0 && unit < UNITS.len() - 1 {
        shown /= 1000.0;
        unit += 1;
    }
    let shown = (shown * 10.0 + 0.5).floor() / 10.0;
    let digits = usize::from(unit > 0 && shown < 10.0);
    format!("{shown:.digits$}{}", UNITS[unit])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_have_the_type_that_they_look_like() {
        for (value, expected) in [
            ("5", "int"),
            ("-5", "int"),
            ("9223372036854775808", "float"),
            ("1.5", "float"),
            ("NaN", "float"),
            ("T", "boolean"),
            ("False", "boolean"),
            ("1", "int"),
            ("0.5s", "duration"),
            ("1h0m0s", "duration"),
            ("1d", "duration"),
            ("1w", "duration"),
            ("1y", "string"),
            ("5k", "bytes"),
            ("6 KB", "bytes"),
            ("10.0.0.1", "string"),
            ("0x10", "string"),
            ("", "string"),
            ("é", "string"),
        ] {
            assert_eq!(ValueType::of(value).as_str(), expected, "{value}");
        }
    }

    #[test]
    fn sizes_are_shown_in_decimal_units() {
        for (value, expected) in [
            ("1B", "1B"),
            ("999B", "999B"),
            ("1000B", "1.0kB"),
            ("1.5KiB", "1.5kB"),
            ("10kb", "10kB"),
            ("12MiB", "13MB"),
            ("1GiB", "1.1GB"),
            ("3TB", "3.0TB"),
            ("6 KB", "6.0kB"),
            ("1m", "1m"),
            ("90s", "90s"),
            ("5", "5"),
            ("words", "words"),
        ] {
            assert_eq!(shown(value), expected, "{value}");
        }
    }
}
