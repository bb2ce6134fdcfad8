//! The length of the next stretch, from the memory that the last one took.

/// Times that are evaluated at once: in the first stretch, and at most.
const STEPS_FIRST: i64 = 32;
const STEPS_MAX: i64 = 10_000;
/// A stretch without data says little about the next one.
const GROWTH_MAX: i64 = 16;
/// Longer stretches are no faster.
const TARGET_BYTES_MAX: u64 = 64 << 20;

#[derive(Debug)]
pub(super) struct Pace {
    pub(super) steps: i64,
    /// Below the last length that failed. A query may need much more memory than its result.
    ceiling: i64,
}

impl Pace {
    pub(super) fn new() -> Self {
        Self { steps: STEPS_FIRST, ceiling: STEPS_MAX }
    }

    /// Follows a stretch whose points took `bytes`. Most of `room_bytes` is left to the queries.
    pub(super) fn passed(&mut self, bytes: u64, room_bytes: u64) {
        let target_bytes = (room_bytes / 4).min(TARGET_BYTES_MAX);
        let wanted = (self.steps.unsigned_abs() * target_bytes / bytes.max(1)) as i64;
        self.steps = wanted.min(self.steps * GROWTH_MAX).clamp(1, self.ceiling);
        self.ceiling = STEPS_MAX.min(self.ceiling + self.ceiling / 16 + 1);
    }

    /// Follows a stretch of `steps` that did not fit. Returns whether there is a slower pace.
    pub(super) fn shorten(&mut self, steps: i64) -> bool {
        // The end of the time may have cut a longer stretch to one step. It still gets its try at the slowest pace.
        let was_longer = self.steps > 1;
        self.steps = (steps / 4).max(1);
        self.ceiling = (steps / 2).max(1);
        was_longer
    }
}
