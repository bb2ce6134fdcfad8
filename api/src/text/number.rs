//! Numbers as Prometheus prints them.
use std::fmt::Write;

/// Appends a sample value: shortest decimal that comes back, plain for 1e-6 <= |v| < 1e21 and 0, otherwise with a signed
/// exponent of at least two digits; `NaN`, `+Inf`, `-Inf`.
pub fn push_float(out: &mut String, v: f64) {
    if let Some(count) = thousandths(v) {
        return push_seconds_short(out, count);
    }
    let written = if v.is_nan() {
        out.push_str("NaN");
        Ok(())
    } else if v.is_infinite() {
        out.push_str(if v > 0.0 { "+Inf" } else { "-Inf" });
        Ok(())
    } else if v == 0.0 || (1e-6..1e21).contains(&v.abs()) {
        write!(out, "{v}")
    } else {
        push_exponent(out, v)
    };
    debug_assert!(written.is_ok(), "writing to a string cannot fail");
}

/// The value in thousandths, if it is not negative and they give its shortest decimal.
#[inline]
pub(super) fn thousandths(v: f64) -> Option<i64> {
    // A decimal of up to 15 digits is the only such one of its float, so it is the shortest.
    let count = (v * 1000.0 + 0.5) as i64;
    ((0..1_000_000_000_000_000).contains(&count) && (count as f64 / 1000.0).to_bits() == v.to_bits()).then_some(count)
}

fn push_exponent(out: &mut String, v: f64) -> std::fmt::Result {
    let text = format!("{v:e}");
    let (mantissa, exponent) = text.split_once('e').unwrap_or((&text, "0"));
    let (sign, digits) = exponent.strip_prefix('-').map_or(('+', exponent), |d| ('-', d));
    write!(out, "{mantissa}e{sign}{digits:0>2}")
}

/// Appends the value of an alert: as [`push_float`], but always with an exponent.
pub(crate) fn push_float_exponent(out: &mut String, v: f64) {
    if v.is_finite() {
        let written = push_exponent(out, v);
        debug_assert!(written.is_ok(), "writing to a string cannot fail");
    } else {
        push_float(out, v);
    }
}

/// [`push_float`] into a new string.
pub(crate) fn float_text(v: f64) -> String {
    let mut out = String::new();
    push_float(&mut out, v);
    out
}

/// Appends milliseconds as a JSON number of seconds, whole or with exactly three decimals, as Prometheus does.
pub(crate) fn push_seconds(out: &mut String, time_ms: i64) {
    let magnitude = time_ms.unsigned_abs();
    if time_ms < 0 {
        out.push('-');
    }
    let (s, ms) = (magnitude / 1000, magnitude % 1000);
    push_digits(out, s, 1);
    if ms != 0 {
        out.push('.');
        push_digits(out, ms, 3);
    }
}

/// Appends a number with at least `digits_min` digits, which are 1 to 20. Faster than `write!`.
pub(crate) fn push_digits(out: &mut String, mut number: u64, digits_min: usize) {
    let mut digits = [0_u8; 20];
    let mut count = 0;
    while number > 0 {
        digits[count] = (number % 10) as u8;
        number /= 10;
        count += 1;
    }
    for digit in digits[..count.max(digits_min)].iter().rev() {
        // The mask tells the compiler that the character is ASCII.
        out.push(char::from(b'0' + (*digit & 15)));
    }
}

/// [`push_seconds`] without trailing zeros, as Loki does.
pub(crate) fn push_seconds_short(out: &mut String, time_ms: i64) {
    push_seconds(out, time_ms);
    while time_ms % 1000 != 0 && out.ends_with('0') {
        out.pop();
    }
}

/// A value without any exponent, as Loki prints it.
pub(crate) fn push_float_plain(out: &mut String, v: f64) {
    if v.is_finite() {
        let written = write!(out, "{v}");
        debug_assert!(written.is_ok(), "writing to a string cannot fail");
    } else {
        push_float(out, v);
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn floats_as_prometheus_prints_them() {
        for (v, text) in [
            (0.0, "0"),
            (-0.0, "-0"),
            (1.0, "1"),
            (0.1, "0.1"),
            (1e20, "100000000000000000000"),
            (1e21, "1e+21"),
            (1.5e300, "1.5e+300"),
            (1e-6, "0.000001"),
            (1e-7, "1e-07"),
            (-2.5e-9, "-2.5e-09"),
            (f64::NAN, "NaN"),
            (f64::INFINITY, "+Inf"),
            (f64::NEG_INFINITY, "-Inf"),
        ] {
            assert_eq!(float_text(v), text);
        }
    }

    #[test]
    fn seconds_keep_at_most_three_decimals() {
        for (ms, text) in [
            (1_435_781_451_781, "1435781451.781"),
            (1_435_781_430_000, "1435781430"),
            (4_000_500, "4000.500"),
            (10, "0.010"),
            (-1, "-0.001"),
        ] {
            let mut out = String::new();
            push_seconds(&mut out, ms);
            assert_eq!(out, text);
        }
        let mut out = String::new();
        push_seconds_short(&mut out, 4_000_500);
        assert_eq!(out, "4000.5");
    }

    proptest! {
        #[test]
        fn short_decimals_are_printed_as_all_others(digits: i64, shift in 0..64_u32, decimals in 0..5_i32) {
            let v = (digits >> shift) as f64 / 10_f64.powi(decimals);
            prop_assert_eq!(float_text(v), v.to_string());
        }

        #[test]
        fn a_printed_float_comes_back(bits: u64) {
            let v = f64::from_bits(bits);
            prop_assume!(v.is_finite());
            prop_assert_eq!(float_text(v).parse::<f64>().unwrap().to_bits(), bits);
        }
    }
}
