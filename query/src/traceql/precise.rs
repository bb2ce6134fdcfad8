//! The hint `precise`: quantiles from buckets that are at most 2 % wide.
//!
//! A bucket stands for its lower edge, so no quantile is above the max. Edges are decimal, so 100 ms stays 100 ms.
use super::counting::INTEGERS;

/// Number of the first bucket of durations, and of integers. Lower numbers are powers of two.
pub(crate) const OF_DURATIONS: i32 = 100_000;
pub(crate) const OF_INTEGERS: i32 = 200_000;

/// Returns 1,000 times the decimal exponent, plus the three leading digits of the lower edge. `None` below 0.
pub(crate) fn bucket_of(value: i64) -> Option<i32> {
    let value = u64::try_from(value).ok()?;
    let exponent = value.max(100).ilog10() - 2;
    let digits = (value / 10u64.pow(exponent)) as i32;
    let width = match digits {
        ..100 => 1,
        100..250 => 2,
        250..500 => 5,
        _ => 10,
    };
    Some(exponent as i32 * 1_000 + digits - digits % width)
}

/// In seconds for durations. Nodes of 0.2.0 ignore the hint, and send powers of two.
fn lower_edge(bucket: i32) -> f64 {
    let decimal = |number: i32| f64::from(number % 1_000) * 10f64.powi(number / 1_000);
    match bucket {
        OF_INTEGERS.. => decimal(bucket - OF_INTEGERS),
        OF_DURATIONS..OF_INTEGERS => decimal(bucket - OF_DURATIONS) / 1e9,
        INTEGERS..OF_DURATIONS => f64::from(bucket - INTEGERS).exp2() / 2.0,
        _ => f64::from(bucket).exp2() / 2e9,
    }
}

/// Returns the nearest-rank quantile of counts by bucket; 0 without any.
pub(crate) fn quantile(q: f64, counts: impl Iterator<Item = (i32, f64)>) -> f64 {
    let mut counts: Vec<(f64, f64)> = counts.map(|(bucket, count)| (lower_edge(bucket), count)).collect();
    counts.sort_by(|a, b| a.0.total_cmp(&b.0));
    let rank = q * counts.iter().map(|(_, count)| count).sum::<f64>();
    let mut seen = 0.0;
    let reached = counts.into_iter().find(|(_, count)| {
        seen += count;
        seen >= rank
    });
    reached.map_or(0.0, |(edge, _)| edge)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_edge_is_at_most_two_percent_below_its_values() {
        for value in (0..30_000).chain((0..63).map(|power| 1 << power)).chain([i64::MAX]) {
            let edge = lower_edge(OF_INTEGERS + bucket_of(value).unwrap());
            assert!((0.98 * value as f64..=value as f64).contains(&edge), "{value}: {edge}");
        }
        assert_eq!(bucket_of(-1), None);
    }

    #[test]
    fn the_powers_of_two_of_an_older_node_take_part() {
        let counts = [(30, 1.0), (OF_DURATIONS + bucket_of(100_000_000).unwrap(), 9.0)];
        assert_eq!([0.9, 1.0].map(|q| quantile(q, counts.into_iter())), [0.1, 0.536_870_912]);
    }
}
