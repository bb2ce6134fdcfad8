//! The points of a series as JSON. They are most of an answer, so usual numbers are written eight digits at a time.
//!
//! The text is always that of [`push_seconds`] and [`push_float`].
use super::number::{push_float, push_seconds, thousandths};

/// Points that are collected as bytes before they become text.
const BATCH_POINTS: usize = 32;
const EIGHT_DIGITS: u64 = 100_000_000;
/// Eight times the character `0`.
const ZEROS: u64 = 0x3030_3030_3030_3030;

/// Appends `[[seconds,"value"],…]`. Times are in ms.
pub(crate) fn push_points(out: &mut String, points: &[(i64, f64)]) {
    let mut bytes: Vec<u8> = Vec::with_capacity(BATCH_POINTS * 48);
    let mut unusual = String::new();
    out.reserve(points.len() * 16);
    out.push('[');
    for batch in points.chunks(BATCH_POINTS) {
        bytes.clear();
        for (time_ms, value) in batch {
            bytes.push(b'[');
            put_seconds(&mut bytes, *time_ms, &mut unusual);
            bytes.extend_from_slice(b",\"");
            put_float(&mut bytes, *value, &mut unusual);
            bytes.extend_from_slice(b"\"],");
        }
        out.push_str(std::str::from_utf8(&bytes).expect("numbers are ASCII"));
    }
    if !points.is_empty() {
        out.pop();
    }
    out.push(']');
}

fn put_seconds(out: &mut Vec<u8>, time_ms: i64, unusual: &mut String) {
    if let Ok(time_ms) = u64::try_from(time_ms) {
        return put_thousandths(out, time_ms, false);
    }
    unusual.clear();
    push_seconds(unusual, time_ms);
    out.extend_from_slice(unusual.as_bytes());
}

fn put_float(out: &mut Vec<u8>, value: f64, unusual: &mut String) {
    if let Some(count) = thousandths(value) {
        return put_thousandths(out, count.unsigned_abs(), true);
    }
    // serde_json is much faster than `write!`, and has no exponent in this range. The two round differently only
    // midway between two shortest decimals, where no value with more than 24 binary places lies.
    let shifted = value * f64::from(1_u32 << 24);
    if (1e-4..1e9).contains(&value.abs()) && shifted as i64 as f64 != shifted {
        return serde_json::to_writer(out, &value).expect("writing to a vector cannot fail");
    }
    unusual.clear();
    push_float(unusual, value);
    out.extend_from_slice(unusual.as_bytes());
}

/// Appends `count / 1000`, whole or with three decimals; `is_short` drops zeros at their end. `count` is below 2^63.
fn put_thousandths(out: &mut Vec<u8>, count: u64, is_short: bool) {
    let (whole, fraction) = (count / 1000, (count % 1000) as u32);
    let is_long = whole >= EIGHT_DIGITS;
    let leading = digits(if is_long { whole / EIGHT_DIGITS } else { whole });
    let zeros = (leading.trailing_zeros() as usize / 8).min(7);
    out.extend_from_slice(&((leading | ZEROS) >> (8 * zeros)).to_le_bytes());
    out.truncate(out.len() - zeros);
    if is_long {
        out.extend_from_slice(&(digits(whole % EIGHT_DIGITS) | ZEROS).to_le_bytes());
    }
    if fraction > 0 {
        let decimals = ((fraction / 100) << 8) | ((fraction / 10 % 10) << 16) | ((fraction % 10) << 24);
        out.extend_from_slice(&(decimals | u32::from_le_bytes(*b".000")).to_le_bytes());
        if is_short {
            out.truncate(out.len() - decimals.leading_zeros() as usize / 8);
        }
    }
}

/// The eight digits of a number below 10^8, the first one in the lowest byte. One multiplication divides all parts.
fn digits(number: u64) -> u64 {
    let fours = (number / 10_000) | ((number % 10_000) << 32);
    let hundreds = ((fours * 10_486) >> 20) & 0x0000_007f_0000_007f;
    let twos = hundreds | ((fours - 100 * hundreds) << 16);
    let tens = ((twos * 103) >> 10) & 0x000f_000f_000f_000f;
    tens | ((twos - 10 * tens) << 8)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::text::json::push_json_list;

    fn number() -> impl Strategy<Value = i64> {
        (any::<i64>(), 0..64_u32).prop_map(|(bits, shift)| bits >> shift)
    }

    fn value() -> impl Strategy<Value = f64> {
        prop_oneof![
            any::<u64>().prop_map(f64::from_bits),
            (number(), 0..20_i32).prop_map(|(digits, places)| digits as f64 / 10_f64.powi(places)),
            (number(), 0..60_i32).prop_map(|(bits, places)| bits as f64 / 2_f64.powi(places)),
        ]
    }

    proptest! {
        #[test]
        fn points_have_the_text_of_single_numbers(points in prop::collection::vec((number(), value()), 0..200)) {
            let mut expected = String::new();
            push_json_list(&mut expected, &points, |out, (time_ms, value)| {
                out.push('[');
                push_seconds(out, *time_ms);
                out.push_str(",\"");
                push_float(out, *value);
                out.push_str("\"]");
            });
            let mut text = String::new();
            push_points(&mut text, &points);
            prop_assert_eq!(text, expected);
        }
    }
}
