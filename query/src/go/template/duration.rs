//! Lengths of time in nanoseconds.
use std::fmt;

pub(crate) const SECOND_NS: i64 = 1_000_000_000;

/// Nanoseconds, which may be negative.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Duration(pub(crate) i64);

impl Duration {
    pub(crate) fn seconds(self) -> f64 {
        // Go adds the two parts, which can change the last digit.
        (self.0 / SECOND_NS) as f64 + (self.0 % SECOND_NS) as f64 / SECOND_NS as f64
    }

    /// The next multiple of `unit` towards zero.
    pub(super) fn truncated(self, unit: Self) -> Self {
        if unit.0 <= 0 { self } else { Self(self.0 - self.0 % unit.0) }
    }

    /// The nearest multiple of `unit`; halves go away from zero.
    pub(crate) fn rounded(self, unit: Self) -> Self {
        if unit.0 <= 0 {
            return self;
        }
        let rest = self.0 % unit.0;
        let whole = self.0 - rest;
        if rest.unsigned_abs() >= unit.0.unsigned_abs() - rest.unsigned_abs() {
            Self(whole.saturating_add(unit.0 * self.0.signum()))
        } else {
            Self(whole)
        }
    }
}

/// Formats the duration like Go: `1h5m0.5s`, `3ms`.
impl fmt::Display for Duration {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ns = self.0.unsigned_abs();
        if self.0 < 0 {
            f.write_str("-")?;
        }
        let (unit_ns, unit) = match ns {
            0 => return f.write_str("0s"),
            1..1_000 => (1, "ns"),
            1_000..1_000_000 => (1_000, "µs"),
            1_000_000..1_000_000_000 => (1_000_000, "ms"),
            _ => (1_000_000_000, "s"),
        };
        let mut whole = ns / unit_ns;
        if unit == "s" {
            let (hours, minutes) = (whole / 3600, whole / 60 % 60);
            if hours > 0 {
                write!(f, "{hours}h")?;
            }
            if whole >= 60 {
                write!(f, "{minutes}m")?;
            }
            whole %= 60;
        }
        write!(f, "{whole}")?;
        let rest = ns % unit_ns;
        if rest > 0 {
            let digits = unit_ns.ilog10() as usize;
            write!(f, ".{}", format!("{rest:0digits$}").trim_end_matches('0'))?;
        }
        f.write_str(unit)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_print_like_gos() {
        for (ns, expected) in [
            (0, "0s"),
            (7, "7ns"),
            (1_500, "1.5µs"),
            (3_000_000, "3ms"),
            (90 * SECOND_NS, "1m30s"),
            (3600 * SECOND_NS, "1h0m0s"),
            (-3_900_500_000_000, "-1h5m0.5s"),
            (i64::MIN, "-2562047h47m16.854775808s"),
        ] {
            assert_eq!(Duration(ns).to_string(), expected);
        }
    }

    #[test]
    fn durations_are_cut_and_rounded() {
        let minute = Duration(60 * SECOND_NS);
        for (seconds, cut, rounded) in [(89, 60, 60), (90, 60, 120), (-90, -60, -120), (-29, 0, 0)] {
            let duration = Duration(seconds * SECOND_NS);
            assert_eq!(duration.truncated(minute), Duration(cut * SECOND_NS));
            assert_eq!(duration.rounded(minute), Duration(rounded * SECOND_NS));
        }
        assert_eq!(Duration(5).rounded(Duration(0)), Duration(5));
    }
}
