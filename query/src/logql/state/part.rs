//! The state of some samples. States merge to the same result in any order, so the order of threads does not show.
use crate::logql::plan::StateKind;

/// Doubles of one step in a message.
pub(super) fn sent_width(kind: StateKind) -> usize {
    match kind {
        StateKind::Avg => 2,
        StateKind::Variance => 3,
        _ => 1,
    }
}

/// Doubles of one step in memory. Sums have their rounding error as the last one, first and last values their order.
pub(super) fn kept_width(kind: StateKind) -> usize {
    sent_width(kind) + usize::from(matches!(kind, StateKind::Sum | StateKind::Avg | StateKind::First | StateKind::Last))
}

/// Whether a time goes with the doubles.
pub(super) fn is_timed(kind: StateKind) -> bool {
    matches!(kind, StateKind::First | StateKind::Last | StateKind::Samples)
}

#[derive(Clone, Copy, Debug)]
pub(in crate::logql) struct Part {
    pub(super) values: [f64; 3],
    pub(super) time_ns: i64,
}

impl Part {
    /// One sample. `order` is its place among samples of its time.
    #[inline]
    pub(in crate::logql) fn one(kind: StateKind, value: f64, (time_ns, order): (i64, u64)) -> Self {
        let values = match kind {
            StateKind::Variance => [1.0, value, 0.0],
            StateKind::Avg => [value, 1.0, 0.0],
            StateKind::First | StateKind::Last => [value, f64::from_bits(order), 0.0],
            _ => [value, 0.0, 0.0],
        };
        Self { values, time_ns }
    }

    #[inline]
    pub(super) fn of(values: &[f64], time_ns: i64) -> Self {
        Self { values: std::array::from_fn(|at| values.get(at).copied().unwrap_or(0.0)), time_ns }
    }

    #[inline]
    pub(in crate::logql) fn merge(&mut self, kind: StateKind, other: &Self) {
        let place = |part: &Self| (part.time_ns, part.values[1].to_bits());
        let ([own, second, third], [theirs, their_second, their_third]) = (self.values, other.values);
        match kind {
            StateKind::Count | StateKind::Bytes => self.values[0] += theirs,
            StateKind::Sum => {
                let (sum, error) = two_sum(own, theirs);
                self.values = [sum, second + their_second + error, 0.0];
            }
            StateKind::Avg => {
                let (sum, error) = two_sum(own, theirs);
                self.values = [sum, second + their_second, third + their_third + error];
            }
            StateKind::Min if own.is_nan() || theirs < own => *self = *other,
            StateKind::Max if own.is_nan() || theirs > own => *self = *other,
            // Chan's merge of counts, means and sums of squared distances.
            StateKind::Variance => {
                let (count, delta) = (own + theirs, their_second - second);
                let squares = third + (their_third + delta * delta * own * theirs / count);
                self.values = [count, second + delta * theirs / count, squares];
            }
            StateKind::First if place(other) < place(self) => *self = *other,
            StateKind::Last if place(other) >= place(self) => *self = *other,
            StateKind::Min | StateKind::Max | StateKind::First | StateKind::Last | StateKind::Samples => {}
        }
    }

    /// The doubles of a message.
    pub(super) fn rounded(&self, kind: StateKind) -> [f64; 3] {
        let mut values = self.values;
        if matches!(kind, StateKind::Sum | StateKind::Avg) && values[0].is_finite() {
            values[0] += values[sent_width(kind)];
        }
        values
    }
}

/// The rounded sum and its exact error, by Knuth's TwoSum.
#[inline]
fn two_sum(a: f64, b: f64) -> (f64, f64) {
    let sum = a + b;
    let of_b = sum - a;
    (sum, (a - (sum - of_b)) + (b - of_b))
}
