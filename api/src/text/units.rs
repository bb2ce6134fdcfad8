//! Times that were sent in another unit than the one that is wanted: the commonest mistake of new clients.
use std::fmt;

/// Unit of a Unix time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Unit {
    Seconds,
    Milliseconds,
    Microseconds,
    Nanoseconds,
}

impl fmt::Display for Unit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Seconds => "seconds",
            Self::Milliseconds => "milliseconds",
            Self::Microseconds => "microseconds",
            Self::Nanoseconds => "nanoseconds",
        })
    }
}

/// The unit in which `time` is one of the years 2000 to 2099.
fn unit_of(time: f64) -> Option<Unit> {
    let units = [(1.0, Unit::Seconds), (1e3, Unit::Milliseconds), (1e6, Unit::Microseconds), (1e9, Unit::Nanoseconds)];
    units
        .into_iter()
        .find(|(per_second, _)| (946_684_800.0..4_102_444_800.0).contains(&(time / per_second)))
        .map(|u| u.1)
}

/// Words for the end of an error about `time`, which is read in `wanted`. Empty if no other unit fits.
pub(crate) fn hint(time: i64, wanted: Unit) -> String {
    match unit_of(time as f64) {
        Some(unit) if unit != wanted => format!("; the time looks like {unit}, and {wanted} are wanted"),
        _ => String::new(),
    }
}

/// Warning about a parameter whose number is no time of this century in the unit in which it was read.
pub(crate) fn warning(name: &str, text: &str, read_as: Unit) -> Option<String> {
    let unit = unit_of(text.parse().ok()?).filter(|unit| *unit != read_as)?;
    Some(format!("parameter \"{name}\" was read as {read_as}, but {text} looks like {unit}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn another_unit_is_named() {
        for (time, wanted, expected) in [
            (1_766_500_000, Unit::Nanoseconds, "; the time looks like seconds, and nanoseconds are wanted"),
            (1_766_500_000_000, Unit::Nanoseconds, "; the time looks like milliseconds, and nanoseconds are wanted"),
            (
                1_766_500_000_000_000,
                Unit::Milliseconds,
                "; the time looks like microseconds, and milliseconds are wanted",
            ),
            (1_766_500_000_000, Unit::Milliseconds, ""),
            (5, Unit::Nanoseconds, ""),
            (-1, Unit::Seconds, ""),
        ] {
            assert_eq!(hint(time, wanted), expected);
        }
        let expected = "parameter \"time\" was read as seconds, but 1766500000000 looks like milliseconds";
        assert_eq!(warning("time", "1766500000000", Unit::Seconds).as_deref(), Some(expected));
        assert_eq!(warning("time", "1766500000.5", Unit::Seconds), None);
        assert_eq!(warning("time", "2026-01-01T00:00:00Z", Unit::Seconds), None);
    }
}
