//! A classic histogram as a native one with custom buckets.
use trine_query::promql::histogram::CUSTOM;
use trine_query::promql::histogram::wire::HistogramMessage;

use super::ParseError;
use super::buckets::{float_layout, integer_layout};
use super::native::{BUCKETS_MAX, bucket_limit_error};
use super::number::general;

/// Longest run of empty buckets that stays inside a span of an integer histogram, as in Prometheus.
const GAP_MAX: i64 = 2;

/// The parts of a classic histogram, in any order.
#[derive(Default)]
pub(super) struct Classic {
    /// Upper bounds with cumulative counts.
    buckets: Vec<(f64, f64)>,
    pub(super) count: Option<f64>,
    pub(super) sum: f64,
}

impl Classic {
    /// Removes all parts and keeps the memory.
    pub(super) fn clear(&mut self) {
        self.buckets.clear();
        self.count = None;
        self.sum = 0.0;
    }

    pub(super) fn add_bucket(&mut self, le: f64, count: f64) -> Result<(), ParseError> {
        if le.is_nan() {
            return Err(ParseError("bucket boundary must not be NaN".to_owned()));
        }
        if self.buckets.len() >= BUCKETS_MAX {
            return Err(bucket_limit_error());
        }
        // A stored bound is finite, so the next bucket takes the observations of -Inf. Adding 0 turns -0 into 0.
        if le != f64::NEG_INFINITY {
            self.buckets.push((le + 0.0, count));
        }
        Ok(())
    }

    /// The native histogram, with integer counts if all counts are whole. The first of two equal bounds counts.
    pub(super) fn convert(&mut self) -> Result<HistogramMessage, ParseError> {
        self.buckets.sort_by(|a, b| a.0.total_cmp(&b.0));
        self.buckets.dedup_by(|a, b| a.0 == b.0);
        let last = self.buckets.last().copied();
        let count = self.count.or(last.map(|(_, count)| count)).unwrap_or(0.0);
        if last.is_none_or(|(le, _)| le.is_finite()) {
            self.buckets.push((f64::INFINITY, count));
        }
        self.check(count)?;

        let custom_values = self.buckets.iter().map(|(le, _)| *le).filter(|le| le.is_finite()).collect();
        let mut native = HistogramMessage { schema: CUSTOM, sum: self.sum, custom_values, ..Default::default() };
        let cumulative = || self.buckets.iter().map(|(_, count)| *count);
        let steps = (0..).zip(cumulative().zip([0.0].into_iter().chain(cumulative())));
        if cumulative().all(|count| count.fract() == 0.0 && count < i64::MAX as f64) {
            let buckets = steps.map(|(index, (count, below))| (index, count as i64 - below as i64));
            (native.positive_spans, native.positive_deltas) = integer_layout(buckets, GAP_MAX);
            native.count_int = Some(count as u64);
            native.zero_count_int = Some(0);
        } else {
            let buckets = steps.map(|(index, (count, below))| (index, count - below));
            (native.positive_spans, native.positive_counts) = float_layout(buckets);
            native.count_float = Some(count);
            native.zero_count_float = Some(0.0);
        }
        Ok(native)
    }

    /// Checks that the sorted buckets rise to `count`.
    fn check(&self, count: f64) -> Result<(), ParseError> {
        if count < 0.0 {
            return Err(ParseError(format!("count must be non-negative: count={}", general(count))));
        }
        let mut below = 0.0;
        for &(le, cumulative) in &self.buckets {
            if cumulative < 0.0 {
                return Err(ParseError(format!(
                    "bucket count must be non-negative: le={}, count={}",
                    general(le),
                    general(cumulative)
                )));
            }
            if cumulative < below {
                return Err(ParseError(format!(
                    "count is not cumulative: {} < {}",
                    general(cumulative),
                    general(below)
                )));
            }
            below = cumulative;
        }
        if below != count {
            return Err(ParseError(format!("count mismatch: count={count} != le=+Inf count={}", general(below))));
        }
        Ok(())
    }
}
