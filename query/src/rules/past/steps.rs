//! Evaluation times of a group within a stretch of time.

/// Times that are one step apart. There is at least one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Steps {
    pub first_ms: i64,
    pub last_ms: i64,
    /// At least 1.
    pub step_ms: i64,
}

impl Steps {
    /// The times from `min_ms` to `max_ms`, both possible, that are whole steps away from `at_ms`.
    pub fn between(at_ms: i64, step_ms: i64, min_ms: i64, max_ms: i64) -> Option<Self> {
        let step_ms = step_ms.max(1);
        let first_ms = min_ms + (at_ms - min_ms).rem_euclid(step_ms);
        let last_ms = max_ms - (max_ms - at_ms).rem_euclid(step_ms);
        (first_ms <= last_ms).then_some(Self { first_ms, last_ms, step_ms })
    }

    pub fn count(&self) -> usize {
        ((self.last_ms - self.first_ms) / self.step_ms) as usize + 1
    }

    pub fn times(&self) -> impl Iterator<Item = i64> + use<> {
        let Self { first_ms, step_ms, .. } = *self;
        (0..self.count() as i64).map(move |step| first_ms + step * step_ms)
    }

    /// The same steps at other times.
    pub fn earlier(&self, by_ms: i64) -> Self {
        Self { first_ms: self.first_ms - by_ms, last_ms: self.last_ms - by_ms, step_ms: self.step_ms }
    }

    /// The earlier and the later half; `None` for one time.
    pub(super) fn halves(&self) -> Option<(Self, Self)> {
        let count = self.count() as i64;
        if count < 2 {
            return None;
        }
        let middle_ms = self.first_ms + count / 2 * self.step_ms;
        Some((Self { last_ms: middle_ms - self.step_ms, ..*self }, Self { first_ms: middle_ms, ..*self }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_whole_steps_away_from_the_given_one() {
        let steps = Steps::between(1_000_007, 10, 100, 140).unwrap();
        assert_eq!(steps.times().collect::<Vec<_>>(), [107, 117, 127, 137]);
        let (first, second) = steps.halves().unwrap();
        assert_eq!((first.last_ms, second.first_ms, first.count(), second.count()), (117, 127, 2, 2));
        assert_eq!(Steps::between(7, 10, 108, 116), None);
        assert_eq!(Steps::between(7, 10, 107, 107).unwrap().halves(), None);
    }
}
