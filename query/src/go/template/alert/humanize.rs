//! Numbers, durations and times as people read them.
use crate::go;
use crate::go::template::function::Called;
use crate::go::template::printf::general;
use crate::go::template::time::Time;
use crate::go::template::value::{Value, shortest};

const LARGE: [&str; 8] = ["k", "M", "G", "T", "P", "E", "Z", "Y"];
const LARGE_BINARY: [&str; 8] = ["ki", "Mi", "Gi", "Ti", "Pi", "Ei", "Zi", "Yi"];
const SMALL: [&str; 8] = ["m", "u", "n", "p", "f", "a", "z", "y"];

/// The number that a value is or spells.
pub(super) fn number(value: &Value) -> Called<f64> {
    match value {
        Value::Float(float) => Ok(*float),
        Value::Int(int) => Ok(*int as f64),
        Value::Duration(duration) => Ok(duration.seconds()),
        Value::Text(text) => go::values::number(text).map_err(|error| error.to_string()),
        Value::Nil => Err("can't convert <nil> to float".to_owned()),
        other => Err(format!("can't convert {} to float", other.kind())),
    }
}

/// A number with four significant digits.
pub(super) fn four_digits(value: f64) -> String {
    if value.is_finite() { general(value, 4) } else { shortest(value) }
}

/// Divides by `step` until the number is smaller than it, and adds the prefix for that.
fn with_large(mut value: f64, step: f64, prefixes: [&str; 8]) -> String {
    let mut prefix = "";
    for next in prefixes {
        if value.abs() < step {
            break;
        }
        prefix = next;
        value /= step;
    }
    four_digits(value) + prefix
}

/// Multiplies by 1000 until the number is at least 1, and adds the prefix for that.
fn with_small(mut value: f64) -> String {
    let mut prefix = "";
    for next in SMALL {
        if value.abs() >= 1.0 {
            break;
        }
        prefix = next;
        value *= 1000.0;
    }
    four_digits(value) + prefix
}

/// `1234567` as `1.235M`, `0.001` as `1m`.
pub(super) fn humanize(value: f64) -> String {
    match value.abs() {
        size if size == 0.0 || !size.is_finite() => four_digits(value),
        size if size >= 1.0 => with_large(value, 1000.0, LARGE),
        _ => with_small(value),
    }
}

/// `2048` as `2ki`.
pub(super) fn humanize1024(value: f64) -> String {
    if value.abs() <= 1.0 || !value.is_finite() { four_digits(value) } else { with_large(value, 1024.0, LARGE_BINARY) }
}

/// Seconds as `1d 2h 3m 4s`, or as `1.5ms` below one.
pub(super) fn duration(value: f64) -> String {
    if !value.is_finite() {
        return four_digits(value);
    }
    if value == 0.0 {
        return four_digits(value) + "s";
    }
    if value.abs() < 1.0 {
        return with_small(value) + "s";
    }
    let sign = if value < 0.0 { "-" } else { "" };
    let whole = value.abs() as i64;
    let (days, hours, minutes, seconds) = (whole / 86_400, whole / 3600 % 24, whole / 60 % 60, whole % 60);
    if days > 0 {
        format!("{sign}{days}d {hours}h {minutes}m {seconds}s")
    } else if hours > 0 {
        format!("{sign}{hours}h {minutes}m {seconds}s")
    } else if minutes > 0 {
        format!("{sign}{minutes}m {seconds}s")
    } else {
        format!("{sign}{}s", four_digits(value.abs()))
    }
}

/// The time of a Unix time in seconds, in whole milliseconds.
pub(super) fn time(seconds: f64) -> Called<Time> {
    if !seconds.is_finite() {
        return Err("value is NaN or Inf".to_owned());
    }
    let ns = seconds * 1e9;
    if ns > i64::MAX as f64 || ns < i64::MIN as f64 {
        let shown = shortest(seconds);
        return Err(format!("{shown} cannot be represented as a nanoseconds timestamp since it overflows int64"));
    }
    Ok(Time::from_ns(i128::from(ns as i64 / 1_000_000 * 1_000_000)))
}

/// A Unix time in seconds as a date.
pub(super) fn timestamp(seconds: f64) -> Called<String> {
    if seconds.is_finite() { Ok(time(seconds)?.to_string()) } else { Ok(four_digits(seconds)) }
}
