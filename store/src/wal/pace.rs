//! A limit on the rate of syncs. After a quiet time, a short burst passes at once, so a lone write never waits.
use std::time::{Duration, Instant};

/// Syncs that may follow each other without a pause.
const BURST: u32 = 16;

#[derive(Debug)]
pub(super) struct Pace {
    interval: Duration,
    /// The time at which all syncs so far are paid for.
    paid: Instant,
}

impl Pace {
    pub(super) fn new(interval: Duration, now: Instant) -> Self {
        Self { interval, paid: now }
    }

    /// Counts one sync, and returns the pause before it. That is one interval at most.
    pub(super) fn pause(&mut self, now: Instant) -> Duration {
        self.paid = self.paid.max(now) + self.interval;
        (self.paid - now).saturating_sub(self.interval * BURST)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wal::writer::now;

    #[test]
    fn dense_syncs_keep_the_rate_and_lone_ones_do_not_wait() {
        let (interval, began) = (Duration::from_millis(2), now());
        let (mut pace, mut at) = (Pace::new(interval, began), began);
        for _ in 0..500 + BURST {
            let pause = pace.pause(at);
            assert!(pause <= interval);
            at += pause;
        }
        assert_eq!(at - began, Duration::from_secs(1));
        at += Duration::from_secs(60);
        let free = std::iter::repeat_with(|| pace.pause(at)).take_while(Duration::is_zero).count();
        assert_eq!(free, BURST as usize);
    }
}
