//! Functions of numbers.
use super::decimal::{self, Decimal};
use super::{Called, LineFunction, Value};

/// Applies a function of numbers; `None` for others.
pub(super) fn apply(function: LineFunction, arguments: &[Value]) -> Option<Called<Value>> {
    let ints = || arguments.iter().map(Value::to_int);
    let int = |at: usize| arguments[at].to_int();
    let whole = |int: i64| Some(Ok(Value::Int(int)));
    let real = |float: f64| Some(Ok(Value::Float(float)));
    let exact = |operation: fn(Decimal, Decimal) -> Called<Decimal>| {
        Some(decimal::fold(arguments, operation).map(Value::Float))
    };
    match function {
        LineFunction::Int => whole(int(0)),
        LineFunction::Float => real(arguments[0].to_float()),
        LineFunction::Add => whole(ints().fold(0, i64::wrapping_add)),
        LineFunction::Subtract => whole(int(0).wrapping_sub(int(1))),
        LineFunction::Multiply => whole(ints().fold(1, i64::wrapping_mul)),
        LineFunction::Divide | LineFunction::Modulo if int(1) == 0 => {
            Some(Err("runtime error: integer divide by zero".to_owned()))
        }
        LineFunction::Divide => whole(int(0).wrapping_div(int(1))),
        LineFunction::Modulo => whole(int(0).wrapping_rem(int(1))),
        LineFunction::Max => whole(ints().fold(i64::MIN, i64::max)),
        LineFunction::Min => whole(ints().fold(i64::MAX, i64::min)),
        LineFunction::AddFloat => exact(Decimal::plus),
        LineFunction::SubtractFloat => exact(Decimal::minus),
        LineFunction::MultiplyFloat => exact(Decimal::times),
        LineFunction::DivideFloat => exact(Decimal::over),
        LineFunction::MaxFloat => real(nearest_to(f64::INFINITY, arguments)),
        LineFunction::MinFloat => real(nearest_to(f64::NEG_INFINITY, arguments)),
        LineFunction::Ceil => real(arguments[0].to_float().ceil()),
        LineFunction::Floor => real(arguments[0].to_float().floor()),
        LineFunction::Round => real(round(arguments)),
        _ => None,
    }
}

/// The largest or the smallest number. As in Go, NaN wins over every number but the infinity at that `end`.
fn nearest_to(end: f64, arguments: &[Value]) -> f64 {
    arguments.iter().map(Value::to_float).fold(-end, |a, b| match () {
        () if a == end || b == end => end,
        () if a.is_nan() || b.is_nan() => f64::NAN,
        () if end > 0.0 => a.max(b),
        () => a.min(b),
    })
}

/// `round x digits [up]`: up from a remainder of `up` on, 0.5 without it.
fn round(arguments: &[Value]) -> f64 {
    let up = arguments.get(2).map_or(0.5, Value::to_float);
    let factor = 10f64.powi(i32::try_from(arguments[1].to_int()).unwrap_or(0));
    let scaled = arguments[0].to_float() * factor;
    let rounded = if scaled.fract() >= up { scaled.ceil() } else { scaled.floor() };
    rounded / factor
}
