//! Sizes as Prometheus writes them: `100MB` is 100 · 2²⁰ bytes.
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

use crate::section::Field;

/// Units with their size in bytes, the largest first.
const UNITS: [(&str, u64); 7] =
    [("EB", 1 << 60), ("PB", 1 << 50), ("TB", 1 << 40), ("GB", 1 << 30), ("MB", 1 << 20), ("KB", 1 << 10), ("B", 1)];

/// A number of bytes; 0 is no limit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Size(pub u64);

impl Size {
    fn parse(text: &str) -> Option<Self> {
        if text == "0" {
            return Some(Self(0));
        }
        let mut bytes = 0f64;
        let mut rest = text;
        while !rest.is_empty() || text.is_empty() {
            let digits = rest.find(|c: char| !c.is_ascii_digit() && c != '.')?;
            let number: f64 = rest[..digits].parse().ok()?;
            let letters = rest[digits..].find(|c: char| !c.is_ascii_alphabetic()).unwrap_or(rest.len() - digits);
            let unit = rest[digits..digits + letters].replace("iB", "B");
            bytes += number * UNITS.iter().find(|(name, _)| *name == unit)?.1 as f64;
            rest = &rest[digits + letters..];
        }
        (bytes < i64::MAX as f64).then_some(Self(bytes as u64))
    }
}

impl<'de> Deserialize<'de> for Size {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        Self::parse(&text)
            .ok_or_else(|| de::Error::custom(format!("invalid size {text:?}, expected one such as 100MB")))
    }
}

impl Serialize for Size {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let (name, unit) =
            UNITS.iter().find(|(_, unit)| self.0 >= *unit && self.0.is_multiple_of(*unit)).unwrap_or(&("B", 1));
        serializer.serialize_str(&format!("{}{name}", self.0 / unit))
    }
}

impl Field for Size {
    fn is_empty(&self) -> bool {
        self.0 == 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn units_are_powers_of_two() {
        let bytes = |text| Size::parse(text).map(|size| size.0);
        assert_eq!(bytes("0"), Some(0));
        assert_eq!(bytes("100MB"), Some(100 << 20));
        assert_eq!(bytes("1.5KiB"), Some(1536));
        assert_eq!(bytes("1MB512KB"), Some((1 << 20) + (512 << 10)));
        for text in ["", "5", "MB", "1mb", "1MB5", "-1B", "9999EB", "1..5MB"] {
            assert_eq!(bytes(text), None, "{text}");
        }
        assert_eq!(serde_json::to_string(&Size(100 << 20)).unwrap(), "\"100MB\"");
    }
}
