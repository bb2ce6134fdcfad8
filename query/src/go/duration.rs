//! Durations in the grammar of Go's `time.ParseDuration`: `1h5m`, `-1.5s`, `250ms`. Prometheus' grammar is in `prom_duration`.
//!
//! [`terms`] is the parser. The other functions add its terms up to nanoseconds. Each rounds fractions in its own way, which
//! shows in answers.
use super::values::Unreadable;

const HOUR_NS: i64 = 3_600_000_000_000;

/// The units that a duration may have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Units {
    /// From `ns` to `h`.
    Go,
    /// Also `d`, `w` and `y` (365 days).
    WithDays,
}

/// The reason why a text is no number with a unit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BadTerm<'a> {
    Number,
    /// An unknown or empty unit.
    Unit(&'a str),
}

/// The numbers of a duration without a sign, each with the nanoseconds of its unit. An error is the last item.
pub fn terms(text: &str, units: Units) -> impl Iterator<Item = Result<(&str, i64), BadTerm<'_>>> {
    let digits = |text: &str| text.bytes().take_while(u8::is_ascii_digit).count();
    let mut rest = Some(if text == "0" { "0s" } else { text });
    std::iter::from_fn(move || {
        let text = rest.take()?;
        let whole = digits(text);
        let fraction = text[whole..].strip_prefix('.').map_or(0, |after| 1 + digits(after));
        let (number, after) = text.split_at(whole + fraction);
        if matches!(number, "" | ".") {
            return Some(Err(BadTerm::Number));
        }
        let (unit, after) = after.split_at(after.find(|c: char| c.is_ascii_digit() || c == '.').unwrap_or(after.len()));
        let unit_ns = match (unit, units) {
            ("ns", _) => 1,
            ("us" | "µs" | "μs", _) => 1_000,
            ("ms", _) => 1_000_000,
            ("s", _) => 1_000_000_000,
            ("m", _) => 60_000_000_000,
            ("h", _) => HOUR_NS,
            ("d", Units::WithDays) => 24 * HOUR_NS,
            ("w", Units::WithDays) => 7 * 24 * HOUR_NS,
            ("y", Units::WithDays) => 365 * 24 * HOUR_NS,
            _ => return Some(Err(BadTerm::Unit(unit))),
        };
        rest = (!after.is_empty()).then_some(after);
        Some(Ok((number, unit_ns)))
    })
}

/// Folds the terms behind the sign, and returns the sign with the sum. `add` returns `None` for an overflow.
fn sum<T: Default>(text: &str, units: Units, add: impl Fn(T, &str, i64) -> Option<T>) -> Result<(i64, T), BadTerm<'_>> {
    let total = terms(text.strip_prefix(['+', '-']).unwrap_or(text), units).try_fold(T::default(), |total, term| {
        let (number, unit_ns) = term?;
        add(total, number, unit_ns).ok_or(BadTerm::Number)
    })?;
    Ok((if text.starts_with('-') { -1 } else { 1 }, total))
}

/// Digits times their unit. No digits are zero.
fn whole_ns(digits: &str, unit_ns: i64) -> Option<i64> {
    if digits.is_empty() { Some(0) } else { digits.parse::<i64>().ok()?.checked_mul(unit_ns) }
}

/// A duration in a log line or a template, with Go's errors. Each fraction is a float, and is cut.
pub(crate) fn value_ns(text: &str) -> Result<i64, Unreadable> {
    let total = sum(text, Units::Go, |total: i64, number, unit_ns| {
        let (whole, fraction) = number.split_at(number.find('.').unwrap_or(number.len()));
        let fraction_ns = fraction.parse::<f64>().unwrap_or(0.0) * unit_ns as f64;
        whole_ns(whole, unit_ns)?.checked_add(fraction_ns as i64)?.checked_add(total)
    });
    total.map(|(sign, ns)| sign * ns).map_err(|bad| match bad {
        BadTerm::Number => Unreadable::Duration { text: text.to_owned() },
        BadTerm::Unit("") => Unreadable::DurationWithoutUnit { text: text.to_owned() },
        BadTerm::Unit(unit) => Unreadable::DurationUnit { unit: unit.to_owned(), text: text.to_owned() },
    })
}

/// A duration in a parameter of a request. The sum is a float, and is cut.
pub fn parameter_ns(text: &str) -> Option<i64> {
    let add = |total: f64, number: &str, unit_ns| Some(total + number.parse::<f64>().ok()? * unit_ns as f64);
    let (sign, total) = sum(text, Units::Go, add).ok()?;
    (total < i64::MAX as f64).then_some(sign * total as i64)
}

/// A duration in LogQL or in the agent's configuration. The sum of the numbers with a point is a float, and is rounded.
pub fn logql_ns(text: &str) -> Option<i64> {
    let add = |(exact, float): (i64, f64), number: &str, unit_ns| match number.contains('.') {
        true => Some((exact, float + number.parse::<f64>().ok()? * unit_ns as f64)),
        false => Some((exact.checked_add(whole_ns(number, unit_ns)?)?, float)),
    };
    let (sign, (exact, float)) = sum(text, Units::WithDays, add).ok()?;
    exact.checked_add(float.round() as i64).filter(|_| float < 9e18).map(|ns| sign * ns)
}

/// A duration in TraceQL. Each fraction is exact in 18 digits, and is cut.
pub fn traceql_ns(text: &str) -> Option<i64> {
    let total = sum(text, Units::WithDays, |total: i64, number, unit_ns| {
        let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
        let fraction = &fraction[..fraction.len().min(18)];
        let fraction_ns =
            fraction.parse::<i128>().unwrap_or(0) * i128::from(unit_ns) / 10i128.pow(fraction.len() as u32);
        whole_ns(whole, unit_ns).filter(|_| whole.len() <= 20)?.checked_add(fraction_ns as i64)?.checked_add(total)
    });
    total.ok().map(|(sign, ns)| sign * ns)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::go::template::Duration;

    fn all(text: &str) -> [Option<i64>; 4] {
        [value_ns(text).ok(), parameter_ns(text), logql_ns(text), traceql_ns(text)]
    }

    #[test]
    fn all_readers_have_one_grammar() {
        for (text, ns) in [
            ("1h15m30.5s", 4_530_500_000_000),
            ("1h0.0m0s", HOUR_NS),
            ("-1m2ms", -60_002_000_000),
            ("+.5ms", 500_000),
            ("1.µs2us3ns", 3003),
            ("0", 0),
        ] {
            assert_eq!(all(text), [Some(ns); 4], "{text}");
        }
        for text in ["", "s", "1", "1x", ".s", "1..2s", "-", "999999999h", "99999999999w", "1s0"] {
            assert_eq!(all(text), [None; 4], "{text}");
        }
    }

    #[test]
    fn readers_differ_in_days_and_rounding() {
        let days = Some(373 * 24 * HOUR_NS);
        assert_eq!(all("1d1w1y"), [None, None, days, days]);
        assert_eq!(all("1.001s"), [1_001_000_000, 1_000_999_999, 1_001_000_000, 1_001_000_000].map(Some));
        assert_eq!(all("1.5ns"), [1, 1, 2, 1].map(Some));
    }

    #[test]
    fn errors_have_gos_words() {
        for (text, expected) in [
            ("", "time: invalid duration \"\""),
            ("oops", "time: invalid duration \"oops\""),
            ("90", "time: missing unit in duration \"90\""),
            ("1d", "time: unknown unit \"d\" in duration \"1d\""),
            ("99999999999h", "time: invalid duration \"99999999999h\""),
        ] {
            assert_eq!(value_ns(text).unwrap_err().to_string(), expected);
        }
    }

    proptest! {
        #[test]
        fn durations_come_back(ns in -i64::MAX..i64::MAX) {
            prop_assert_eq!(traceql_ns(&Duration(ns).to_string()), Some(ns));
        }

        #[test]
        fn garbage_never_panics(text: String) {
            let _unchecked = all(&text);
        }
    }
}
