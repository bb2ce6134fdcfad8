//! Durations in Promtail's file. Promtail reads them as Go does, not as Prometheus does.
use std::time::Duration;

use serde::{Deserialize, Deserializer, de};
use trine_query::go::duration;

/// Reads a duration such as `1.5h`, `30m1h` or `2d`. A bare number counts nanoseconds. An empty value is `None`.
pub(crate) fn read<'de, D: Deserializer<'de>>(from: D) -> Result<Option<Duration>, D::Error> {
    read_with(from, |text| with_unit(text).or_else(|| bare_ns(text)))
}

/// The same for a field in which Promtail refuses a bare number.
pub(crate) fn read_with_unit<'de, D: Deserializer<'de>>(from: D) -> Result<Option<Duration>, D::Error> {
    read_with(from, with_unit)
}

fn read_with<'de, D: Deserializer<'de>>(from: D, parse: fn(&str) -> Option<i64>) -> Result<Option<Duration>, D::Error> {
    let Some(text) = Option::<String>::deserialize(from)?.filter(|text| !text.is_empty()) else { return Ok(None) };
    let ns = parse(&text).and_then(|ns| u64::try_from(ns).ok());
    let refused =
        || de::Error::custom(format!("{text:?} is not a duration of 0 or more, such as 500ms, 1m30s or 1.5h"));
    ns.map(|ns| Some(Duration::from_nanos(ns))).ok_or_else(refused)
}

/// Go's durations end at 292 years. A longer one would overflow the monotonic clock.
fn with_unit(text: &str) -> Option<i64> {
    // Earlier releases also took `1 hour` and `PT1H`.
    duration::logql_ns(text).or_else(|| i64::try_from(text.parse::<jiff::SignedDuration>().ok()?.as_nanos()).ok())
}

/// Helm writes large numbers such as `1e+09`.
fn bare_ns(text: &str) -> Option<i64> {
    text.parse().ok().or_else(|| text.parse::<f64>().ok().filter(|ns| ns.abs() < 9e18).map(|ns| ns as i64))
}

/// A value for [`read`], in a section that is read key by key.
#[derive(Deserialize)]
#[serde(transparent)]
pub(crate) struct Period(#[serde(deserialize_with = "read")] pub(crate) Option<Duration>);

#[cfg(test)]
mod tests {
    use trine_query::go::yaml;

    use super::*;

    #[test]
    fn durations_are_those_of_go() {
        let read = |text: &str| yaml::read::<Vec<Period>>(&format!("- {text}\n")).map(|mut list| list.remove(0).0);
        for (text, ms) in [
            ("1.5h", 5_400_000),
            ("30m1h", 5_400_000),
            ("+.5s", 500),
            ("2000us", 2),
            ("0", 0),
            ("1d", 86_400_000),
            ("3000000", 3),
            ("1e+09", 1000),
            ("1 hour", 3_600_000),
        ] {
            assert_eq!(read(text).unwrap(), Some(Duration::from_millis(ms)), "{text}");
        }
        for text in ["", "''", "null"] {
            assert_eq!(read(text).unwrap(), None, "{text}");
        }
        for text in ["soon", "-1s", "300y", "1x"] {
            assert!(read(text).unwrap_err().message.contains("such as 500ms"), "{text}");
        }
    }
}
