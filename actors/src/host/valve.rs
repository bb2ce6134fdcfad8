//! Decides which work yields while the process is near its memory limit (P6, ADR 0067). It reads no clock and no file.
use std::time::Duration;

/// Bounds of the floor, in percent of the limit. The stages begin at 80, 85 and 90 %, and at the latest at 92, 94 and 96 %.
const FLOOR_PERCENT_MIN: u64 = 75;
const FLOOR_PERCENT_MAX: u64 = 90;
/// Each stage takes this part of the room between the floor and the limit.
const STAGE_PART: u64 = 5;
/// Memory that stays for this time raises the floor.
const WINDOW: Duration = Duration::from_secs(30);
/// A stage outlasts its cause by this time, so that immediate retries do not fill the pools again.
const HOLD: Duration = Duration::from_secs(5);
/// Fastest growth of the memory that the samples must keep up with.
const GROWTH_BYTES_PER_MS: u64 = 4 << 20;

/// The work that yields. Each stage includes the earlier ones. A metric shows the numbers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Stage {
    /// All shares have their whole size.
    #[default]
    Open = 0,
    /// The memory of searches, previews and tails is narrow.
    Searches = 1,
    /// The memory of the queries of rules is narrow.
    Rules = 2,
    /// Writes get only their reserve.
    Writes = 3,
}

/// Turns samples of the process's memory into a [`Stage`].
///
/// The allocator keeps some freed memory, and uses it again. Fixed marks could therefore hold an idle node back for ever.
/// So the stages count from a floor, which is the lowest recent sample.
#[derive(Debug, Default)]
pub struct Valve {
    stage: Stage,
    stage_seen: Duration,
    window_start: Duration,
    /// The lowest samples of the last window and of the current one.
    lowest_bytes: [u64; 2],
}

impl Valve {
    /// Takes a sample. `now` counts from the creation of the valve.
    pub fn observe(&mut self, now: Duration, used_bytes: u64, limit_bytes: u64) -> Stage {
        self.lowest_bytes = self.lowest_bytes.map(|lowest| lowest.min(used_bytes));
        if now >= self.window_start + WINDOW {
            self.window_start = now;
            self.lowest_bytes = [self.lowest_bytes[1], used_bytes];
        }
        let percent = limit_bytes / 100;
        let floor = self.lowest_bytes[0].clamp(percent * FLOOR_PERCENT_MIN, percent * FLOOR_PERCENT_MAX);
        let stage_bytes = ((limit_bytes - floor) / STAGE_PART).max(1);
        let stage = match used_bytes.saturating_sub(floor) / stage_bytes {
            0 => Stage::Open,
            1 => Stage::Searches,
            2 => Stage::Rules,
            _ => Stage::Writes,
        };
        if stage >= self.stage || now >= self.stage_seen + HOLD {
            self.stage = stage;
            self.stage_seen = now;
        }
        self.stage
    }

    /// Time until the next sample. A process far from its limit needs few.
    pub fn pause(used_bytes: u64, limit_bytes: u64) -> Duration {
        let room_bytes = (limit_bytes / 100 * FLOOR_PERCENT_MIN).saturating_sub(used_bytes);
        Duration::from_millis((room_bytes / GROWTH_BYTES_PER_MS).clamp(20, 1000))
    }
}

#[cfg(test)]
mod tests {
    use super::Stage::{Open, Rules, Searches, Writes};
    use super::*;

    /// Each sample has its second, its percent of the limit, and the stage that must follow.
    fn check(samples: &[(u64, u64, Stage)]) {
        let mut valve = Valve::default();
        for &(second, percent, stage) in samples {
            let found = valve.observe(Duration::from_secs(second), percent << 20, 100 << 20);
            assert_eq!(found, stage, "{percent} % at {second} s: {valve:?}");
        }
    }

    #[test]
    fn stages_begin_at_once_and_end_after_a_while() {
        check(&[(0, 79, Open), (1, 80, Searches), (2, 85, Rules), (3, 90, Writes), (7, 10, Writes), (8, 10, Open)]);
    }

    #[test]
    fn memory_that_stays_opens_the_valve_until_it_grows() {
        check(&[(0, 91, Writes), (30, 91, Writes), (60, 91, Open), (61, 92, Searches), (62, 96, Writes)]);
    }

    #[test]
    fn the_floor_falls_with_the_memory_and_never_reaches_the_limit() {
        check(&[(30, 88, Rules), (60, 88, Open), (61, 50, Open), (62, 80, Searches)]);
        check(&[(30, 97, Writes), (60, 97, Writes), (90, 120, Writes)]);
    }

    #[test]
    fn samples_are_frequent_only_near_the_limit() {
        let pause_ms = |used_gib: u64| Valve::pause(used_gib << 30, 16 << 30).as_millis();
        assert_eq!([1, 12, 17].map(pause_ms), [1000, 20, 20]);
    }
}
