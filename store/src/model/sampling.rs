//! Weights of spans that a sampler has kept.

/// A smaller sampling ratio is a mistake, and would make a counter too large to count single spans.
const RATIO_MIN: f64 = 1e-9;

/// Number of spans that one span stands for at a sampling ratio; 1 without a valid ratio.
pub fn weight(ratio: Option<f64>) -> f64 {
    ratio.filter(|ratio| ratio.is_finite() && *ratio >= RATIO_MIN).map_or(1.0, f64::recip)
}

/// Sampling ratio by OpenTelemetry's `ot=th:HEX` in a trace state. The digits are the share that is dropped.
pub fn threshold_ratio(state: &str) -> Option<f64> {
    let own = state.split(',').find_map(|member| member.trim().strip_prefix("ot="))?;
    let digits = own.split(';').find_map(|field| field.strip_prefix("th:")).filter(|digits| digits.len() <= 14)?;
    let whole = 1u64 << (4 * digits.len());
    Some((whole - u64::from_str_radix(digits, 16).ok()?) as f64 / whole as f64)
}
