//! Numbers as Go reads and writes them.
use super::quote::quote;

/// The NaN of a sample. It differs from the stale marker.
const NAN_BITS: u64 = 0x7ff8_0000_0000_0001;

/// Reads a decimal number, an infinity or `NaN`.
#[inline]
pub(super) fn parse_float(bytes: &[u8]) -> Option<f64> {
    // Most values are small integers, and a float holds 15 digits exactly.
    if (1..=15).contains(&bytes.len()) {
        let append = |sum: i64, byte: &u8| byte.is_ascii_digit().then(|| sum * 10 + i64::from(byte - b'0'));
        if let Some(integer) = bytes.iter().try_fold(0, append) {
            return Some(integer as f64);
        }
    }
    let value: f64 = str::from_utf8(bytes).ok()?.parse().ok()?;
    // Go refuses a NaN with a sign, and digits that overflow.
    if value.is_nan() {
        return (bytes.len() == 3).then_some(f64::from_bits(NAN_BITS));
    }
    (value.is_finite() || !bytes.iter().any(u8::is_ascii_digit)).then_some(value)
}

/// Prometheus' reason for a text that [`parse_float`] refuses.
pub(super) fn float_error(bytes: &[u8]) -> String {
    if bytes.iter().any(|byte| b"pP_".contains(byte)) {
        return "unsupported character in float".to_owned();
    }
    let overflows = str::from_utf8(bytes).is_ok_and(|text| text.parse().is_ok_and(f64::is_infinite));
    let reason = if overflows { "value out of range" } else { "invalid syntax" };
    format!("strconv.ParseFloat: parsing {}: {reason}", quote(bytes))
}

/// Writes a number as Go's `%g` does.
pub(super) fn general(value: f64) -> String {
    if value.is_infinite() {
        return if value > 0.0 { "+Inf" } else { "-Inf" }.to_owned();
    }
    if value.is_nan() || value == 0.0 || (1e-4..1e6).contains(&value.abs()) {
        return value.to_string();
    }
    let text = format!("{value:e}");
    let (digits, exponent) = text.split_once('e').unwrap_or((&text, "0"));
    let (sign, exponent) = exponent.strip_prefix('-').map_or(('+', exponent), |rest| ('-', rest));
    format!("{digits}e{sign}{exponent:0>2}")
}

/// Writes the value of a label `le` or `quantile` in the canonical form of OpenMetrics.
pub(super) fn canonical(value: f64) -> String {
    let text = general(if value == 0.0 { 0.0 } else { value });
    if value.is_finite() && !text.contains(['e', '.']) { text + ".0" } else { text }
}
