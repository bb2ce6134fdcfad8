//! Opens a replica that stopped by itself again, after a pause that grows. Pure: time is an argument.
//!
//! A panic never ends the process, because one entry may cause it on all nodes.
use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;

use crate::shard::Failure;

/// A stop so long after the one before counts as the first.
const FORGIVEN_AFTER: Duration = Duration::from_secs(60);
/// Before the first reopening. Twice as long before each further one.
const PAUSE_MIN: Duration = Duration::from_millis(250);
const PAUSE_MAX: Duration = Duration::from_secs(30);

/// Stops in a row of one replica.
#[derive(Clone, Copy, Debug)]
struct Row {
    stops: u32,
    /// Whether the last stop was a panic, and the replica has not been open since.
    is_down_by_panic: bool,
    last: Instant,
    open_from: Instant,
}

/// The replicas of a node that stopped by themselves, by shard.
#[derive(Debug, Default)]
pub(super) struct Relapses {
    rows: BTreeMap<u32, Row>,
}

impl Relapses {
    /// A shard's replica has stopped by itself. Returns the pause before it may be opened.
    pub(super) fn stopped(&mut self, shard: u32, failure: &Failure, now: Instant) -> Duration {
        let fresh = Row { stops: 0, is_down_by_panic: false, last: now, open_from: now };
        let row = self.rows.entry(shard).or_insert(fresh);
        if now.saturating_duration_since(row.last.max(row.open_from)) >= FORGIVEN_AFTER {
            *row = fresh;
        }
        let pause = PAUSE_MIN.saturating_mul(1 << row.stops.min(16)).min(PAUSE_MAX);
        row.stops += 1;
        row.is_down_by_panic = matches!(failure, Failure::Panic(_));
        (row.last, row.open_from) = (now, now + pause);
        pause
    }

    /// The shards that are closed because of a panic.
    pub(super) fn panicked(&self) -> impl Iterator<Item = u32> {
        self.rows.iter().filter(|(_, row)| row.is_down_by_panic).map(|(shard, _)| *shard)
    }

    /// Takes the shards that are open or have moved away out of [`Self::panicked`]. Returns whether there were any.
    pub(super) fn clear_panics(&mut self, is_missing: impl Fn(u32) -> bool) -> bool {
        let before = self.panicked().count();
        for (shard, row) in &mut self.rows {
            row.is_down_by_panic &= is_missing(*shard);
        }
        self.panicked().count() != before
    }

    /// Whether a shard's replica may be opened.
    pub(super) fn may_open(&self, shard: u32, now: Instant) -> bool {
        self.rows.get(&shard).is_none_or(|row| now >= row.open_from)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SHARD: u32 = 7;

    fn panic() -> Failure {
        Failure::Panic("as told".into())
    }

    #[test]
    fn pauses_grow_and_a_panic_closes_the_shard_until_it_is_open() {
        let (mut relapses, mut now) = (Relapses::default(), Instant::now());
        for (nth, pause_ms) in [250, 500, 1000].into_iter().enumerate() {
            let pause = Duration::from_millis(pause_ms);
            assert_eq!(relapses.stopped(SHARD, &panic(), now), pause, "{nth}");
            assert!(!relapses.may_open(SHARD, now) && relapses.may_open(SHARD + 1, now));
            now += pause;
            assert!(relapses.may_open(SHARD, now));
            now += FORGIVEN_AFTER - Duration::from_millis(1);
        }
        assert!(!relapses.clear_panics(|_| true) && relapses.panicked().eq([SHARD]));
        assert!(relapses.clear_panics(|_| false) && relapses.panicked().count() == 0);
    }

    #[test]
    fn a_minute_without_a_stop_is_a_new_beginning() {
        let (mut relapses, mut now) = (Relapses::default(), Instant::now());
        for _ in 0..10 {
            assert_eq!(relapses.stopped(SHARD, &panic(), now), PAUSE_MIN);
            now += PAUSE_MIN + FORGIVEN_AFTER;
        }
    }

    #[test]
    fn storage_errors_only_wait_longer() {
        let (mut relapses, mut now) = (Relapses::default(), Instant::now());
        let failure = Failure::Storage("seal".into());
        let mut last = Duration::ZERO;
        for _ in 0..40 {
            let pause = relapses.stopped(SHARD, &failure, now);
            assert!(pause >= last && pause <= PAUSE_MAX);
            (last, now) = (pause, now + pause);
        }
        assert_eq!(last, PAUSE_MAX);
    }
}
