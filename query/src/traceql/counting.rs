//! First-stage functions of metrics queries, as shards evaluate them and the asking node ends them.
use crate::traceql::ast::{Field, FieldExpr, MetricsExpr, MetricsFunction, Pipeline};

/// Buckets of time: bucket `i` holds `start_ns + i * step_ns < t <= start_ns + (i + 1) * step_ns`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Grid {
    pub(crate) start_ns: i64,
    pub(crate) step_ns: i64,
    pub(crate) count: u32,
}

impl Grid {
    /// The bucket of a time; a time on an edge belongs to the bucket that ends there.
    pub(crate) fn bucket(&self, time_ns: i64) -> Option<u32> {
        let after = time_ns.checked_sub(self.start_ns).filter(|after| *after > 0)?;
        let bucket = (after - 1) / self.step_ns;
        u32::try_from(bucket).ok().filter(|bucket| *bucket < self.count)
    }

    pub(crate) fn end_ns(&self) -> i64 {
        self.start_ns.saturating_add(self.step_ns.saturating_mul(i64::from(self.count)))
    }

    /// Time of a bucket's sample: its right edge, in Unix ms.
    pub(crate) fn sample_ms(&self, bucket: u32) -> i64 {
        self.start_ns.saturating_add(self.step_ns.saturating_mul(i64::from(bucket) + 1)) / 1_000_000
    }
}

/// A pipeline of spans with the function that counts them.
pub(crate) struct Counted<'q> {
    pub(crate) pipeline: &'q Pipeline,
    pub(crate) function: &'q MetricsFunction,
    pub(crate) by: &'q [Field],
}

/// The first stages of a query from left to right.
pub(crate) fn counted(expr: &MetricsExpr) -> Vec<Counted<'_>> {
    match expr {
        MetricsExpr::Aggregate { pipeline, function, by } => vec![Counted { pipeline, function, by }],
        MetricsExpr::Rank { input, .. } | MetricsExpr::Filter { input, .. } => counted(input),
        MetricsExpr::Math { left, right, .. } => counted(left).into_iter().chain(counted(right)).collect(),
        MetricsExpr::Number(_) => Vec::new(),
    }
}

/// Way in which the values of a bucket add up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Sum {
    /// Only the number of spans counts.
    Count,
    Total,
    Least,
    Greatest,
}

impl Sum {
    pub(crate) fn of(function: &MetricsFunction) -> Self {
        use MetricsFunction::*;
        match function {
            MinOverTime(_) => Self::Least,
            MaxOverTime(_) => Self::Greatest,
            SumOverTime(_) | AvgOverTime(_) => Self::Total,
            Rate | CountOverTime | QuantileOverTime(..) | HistogramOverTime(_) | Compare(..) => Self::Count,
        }
    }

    pub(crate) fn add(self, before: f64, value: f64) -> f64 {
        match self {
            Self::Count => 0.0,
            Self::Total => before + value,
            Self::Least => before.min(value),
            Self::Greatest => before.max(value),
        }
    }
}

/// The field whose values a function reads.
pub(crate) fn measured(function: &MetricsFunction) -> Option<&Field> {
    use MetricsFunction::*;
    match function {
        Rate | CountOverTime | Compare(..) => None,
        MinOverTime(field) | MaxOverTime(field) | AvgOverTime(field) | SumOverTime(field) => Some(field),
        QuantileOverTime(field, _) | HistogramOverTime(field) => Some(field),
    }
}

/// The selection of `compare`, and its time range in ns if it has one.
pub(crate) type Selection<'q> = (Option<&'q FieldExpr>, Option<(i64, i64)>);

/// The selection of `compare`; `None` for other functions.
pub(crate) fn selection(function: &MetricsFunction) -> Option<Selection<'_>> {
    let MetricsFunction::Compare(filter, numbers) = function else { return None };
    let range = match numbers[..] {
        [_, start_ns, end_ns] if start_ns != 0 || end_ns != 0 => Some((start_ns, end_ns)),
        _ => None,
    };
    Some((filter.as_ref(), range))
}

/// Added to the power of two of a bucket of integers, which tells it from one of durations.
pub(crate) const INTEGERS: i32 = 1_000;

/// Power of two of the histogram bucket that ends at or above a value: 2^power / 2 < value <= 2^power. `None` below 2.
pub(crate) fn power_of(value: i64) -> Option<i32> {
    let value = u64::try_from(value).ok().filter(|value| *value >= 2)?;
    Some((64 - (value - 1).leading_zeros()) as i32)
}

/// Value at quantile `q` of counts by power of two, in the unit of the values; 0 without any. Counts within a bucket are taken
/// to grow exponentially.
pub(crate) fn quantile(q: f64, counts: &[(i32, f64)]) -> f64 {
    let total: f64 = counts.iter().map(|(_, count)| count).sum();
    let rank = (q * total).ceil().max(1.0).min(total);
    let mut below = 0.0;
    let mut edge = None;
    for (power, count) in counts.iter().filter(|(_, count)| *count > 0.0) {
        let (upper, lower) = (f64::from(*power), edge.unwrap_or(f64::from(*power) - 1.0));
        if below + count >= rank {
            let part = (rank - below) / count;
            return (lower + (upper - lower) * part).exp2();
        }
        below += count;
        edge = Some(upper);
    }
    0.0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_edge_belongs_to_the_bucket_that_ends_there() {
        let grid = Grid { start_ns: 100, step_ns: 10, count: 3 };
        let buckets = [99, 100, 101, 110, 111, 130, 131].map(|time_ns| grid.bucket(time_ns));
        assert_eq!(buckets, [None, None, Some(0), Some(0), Some(1), Some(2), None]);
        assert_eq!(grid.end_ns(), 130);
    }

    #[test]
    fn histogram_buckets_end_at_powers_of_two() {
        let powers = [i64::MIN, 0, 1, 2, 3, 4, 5, 1024, 1025, i64::MAX].map(power_of);
        assert_eq!(powers, [None, None, None, Some(1), Some(2), Some(2), Some(3), Some(10), Some(11), Some(63)]);
    }

    #[test]
    fn quantiles_lie_between_the_edges_of_their_bucket() {
        assert_eq!(quantile(0.5, &[]), 0.0);
        assert_eq!(quantile(0.5, &[(3, 0.0)]), 0.0);
        // All of the first bucket: its upper edge.
        assert_eq!(quantile(0.5, &[(3, 10.0), (4, 10.0)]), 8.0);
        assert_eq!(quantile(1.0, &[(3, 10.0), (4, 10.0)]), 16.0);
        // Half of the second bucket, half-way between 8 and 16 on a logarithmic scale.
        assert!((quantile(0.75, &[(3, 10.0), (4, 10.0)]) - 8.0 * 2f64.sqrt()).abs() < 1e-9);
        assert!(quantile(0.0, &[(3, 10.0)]) > 4.0);
    }
}
