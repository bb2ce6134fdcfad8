//! Exact decimal arithmetic, in which `0.1 + 0.2` is `0.3`.
use num_bigint::{BigInt, Sign};

use crate::go::template::{Called, Value};

/// Digits of a quotient behind the point.
const QUOTIENT_DIGITS: i64 = 16;
/// Most digits of a number. The sum of the largest and the smallest float has 650.
const DIGITS_MAX: u64 = 2_000;

/// The number `digits × 10^exponent`.
pub(super) struct Decimal {
    digits: BigInt,
    exponent: i64,
}

/// Combines numbers from left to right, and gives the float that is nearest to the result.
pub(super) fn fold(arguments: &[Value], operation: fn(Decimal, Decimal) -> Called<Decimal>) -> Called<f64> {
    let Some((first, others)) = arguments.split_first() else { return Ok(0.0) };
    let mut result = Decimal::new(first)?;
    for other in others {
        result = operation(result, Decimal::new(other)?)?;
        check_digits(result.digits.bits() * 3 / 10)?;
    }
    format!("{}e{}", result.digits, result.exponent).parse::<f64>().map_err(|error| error.to_string())
}

fn check_digits(count: u64) -> Called<()> {
    if count <= DIGITS_MAX { Ok(()) } else { Err(format!("a number has more than {DIGITS_MAX} digits")) }
}

impl Decimal {
    /// The shortest decimal that reads back as the same float.
    fn new(value: &Value) -> Called<Self> {
        let float = value.to_float();
        let read = || {
            let text = format!("{float:e}");
            let (mantissa, exponent) = text.split_once('e')?;
            let behind_point = mantissa.split_once('.').map_or(0, |(_, fraction)| fraction.len() as i64);
            let digits: i64 = mantissa.replace('.', "").parse().ok()?;
            Some(Self { digits: digits.into(), exponent: exponent.parse::<i64>().ok()? - behind_point })
        };
        read().ok_or_else(|| format!("Cannot create a Decimal from {}", Value::Float(float)))
    }

    /// The digits for an exponent that is at most the number's own.
    fn digits_at(self, exponent: i64) -> Called<BigInt> {
        let zeros = self.exponent.abs_diff(exponent);
        check_digits(zeros)?;
        Ok(self.digits * BigInt::from(10).pow(zeros as u32))
    }

    pub(super) fn plus(self, other: Self) -> Called<Self> {
        let exponent = self.exponent.min(other.exponent);
        Ok(Self { digits: self.digits_at(exponent)? + other.digits_at(exponent)?, exponent })
    }

    pub(super) fn minus(self, other: Self) -> Called<Self> {
        self.plus(Self { digits: -other.digits, exponent: other.exponent })
    }

    pub(super) fn times(self, other: Self) -> Called<Self> {
        Ok(Self { digits: self.digits * other.digits, exponent: self.exponent + other.exponent })
    }

    /// The quotient with [`QUOTIENT_DIGITS`]. A half is rounded away from zero.
    pub(super) fn over(mut self, other: Self) -> Called<Self> {
        if other.digits.sign() == Sign::NoSign {
            return Err("decimal division by 0".to_owned());
        }
        self.exponent += QUOTIENT_DIGITS;
        let exponent = self.exponent.min(other.exponent);
        let (dividend_sign, dividend) = self.digits_at(exponent)?.into_parts();
        let (divisor_sign, divisor) = other.digits_at(exponent)?.into_parts();
        let size = (dividend * 2u32 + &divisor) / (divisor * 2u32);
        Ok(Self { digits: BigInt::from_biguint(dividend_sign * divisor_sign, size), exponent: -QUOTIENT_DIGITS })
    }
}
