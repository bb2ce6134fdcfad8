//! The times of one shard's archived entries, without the jumps of its leaders' clocks (ADR 0059).
//!
//! The order of a log is certain, and its stamps are not. A step back in the stamps ends a stretch that was ahead, or
//! begins one that is behind. Such a stretch gets the earliest times that fit, so a restore rather has too much.

/// Stamps within this distance belong to one run.
const STEP_MS: i64 = 1_000;
/// The two jumps of one clock differ by at most this time, because even an idle shard has an entry each minute.
pub(super) const MATCH_MS: i64 = 120_000;

/// Entries whose stamps rise in small steps. Times are Unix ms.
#[derive(Clone, Copy, Debug)]
struct Run {
    index: u64,
    first_ms: i64,
    last_ms: i64,
}

/// Collects the stamps of a log. It keeps one item for each pause or jump.
#[derive(Debug)]
pub(super) struct Stamps(Vec<Run>);

#[derive(Clone, Copy, Debug)]
struct Correction {
    index: u64,
    shift_ms: i64,
    max_ms: i64,
}

/// The default corrects nothing.
#[derive(Debug, Default)]
pub(super) struct Timeline(Vec<Correction>);

/// Leaves room for sums and differences.
fn signed(time_ms: u64) -> i64 {
    time_ms.min(1 << 56) as i64
}

impl Stamps {
    /// No entry was made before `start_ms`.
    pub(super) fn new(start_ms: u64) -> Self {
        Self(vec![Run { index: 0, first_ms: signed(start_ms), last_ms: signed(start_ms) }])
    }

    pub(super) fn push(&mut self, index: u64, stamp_ms: u64) {
        let stamp_ms = signed(stamp_ms);
        match self.0.last_mut() {
            Some(run) if (0..=STEP_MS).contains(&(stamp_ms - run.last_ms)) => run.last_ms = stamp_ms,
            _ => self.0.push(Run { index, first_ms: stamp_ms, last_ms: stamp_ms }),
        }
    }

    /// No entry was made after `end_ms`.
    pub(super) fn finish(mut self, end_ms: u64) -> Timeline {
        self.push(u64::MAX, end_ms);
        let runs = self.0;
        let mut steps = Vec::from_iter(runs.windows(2).map(|pair| pair[1].first_ms - pair[0].last_ms));
        (0..steps.len()).for_each(|at| cancel_step_back(&mut steps, at));
        let mut corrections = Vec::with_capacity(runs.len());
        // The steps keep their sum, so the last run keeps its times.
        let mut next_ms = None;
        let mut max_ms = i64::MAX;
        for (at, run) in runs.iter().enumerate().rev() {
            let shift_ms = next_ms.map_or(0, |next_ms: i64| next_ms - steps[at] - run.last_ms);
            corrections.push(Correction { index: run.index, shift_ms, max_ms });
            next_ms = Some(run.first_ms + shift_ms);
            max_ms = max_ms.min(run.first_ms + shift_ms);
        }
        corrections.reverse();
        Timeline(corrections)
    }
}

/// Pairs a step back with the step ahead of the same clock. The time that has truly passed goes to the later of the two.
fn cancel_step_back(steps: &mut [i64], at: usize) {
    let back_ms = -steps[at];
    if back_ms <= STEP_MS {
        return;
    }
    let matches = |other: &usize| (back_ms..=back_ms + MATCH_MS).contains(&steps[*other]);
    // Only a clear match may make entries later, because a restore could lack them then.
    let other = (0..at)
        .rfind(matches)
        .or_else(|| (at + 1..steps.len()).find(matches).filter(|_| back_ms > MATCH_MS))
        .or_else(|| (0..at).rfind(|other| steps[*other] >= back_ms));
    if let Some(other) = other {
        let earlier_ms = std::mem::take(&mut steps[at.min(other)]);
        steps[at.max(other)] += earlier_ms;
    } else {
        // The clock may have gone ahead in several jumps.
        for earlier in (0..at).rev() {
            if steps[at] < 0 && steps[earlier] > MATCH_MS {
                steps[at] += std::mem::take(&mut steps[earlier]);
            }
        }
    }
}

impl Timeline {
    /// The time of an entry, in Unix ms. It never falls along the log.
    pub(super) fn time_ms(&self, index: u64, stamp_ms: u64) -> u64 {
        let run = self.0[..self.0.partition_point(|run| run.index <= index)].last();
        run.map_or(stamp_ms, |run| (signed(stamp_ms) + run.shift_ms).min(run.max_ms).max(0) as u64)
    }
}

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::{RngExt, SeedableRng};

    use super::*;

    const START_MS: i64 = 1_800_000_000_000;

    /// Times count from the start of the log.
    fn corrected(stamps_ms: &[i64], end_ms: i64) -> Vec<i64> {
        let entries = || (1..).zip(stamps_ms.iter().map(|ms| (START_MS + ms) as u64));
        let mut stamps = Stamps::new(START_MS as u64);
        entries().for_each(|(index, ms)| stamps.push(index, ms));
        let timeline = stamps.finish((START_MS + end_ms) as u64);
        entries().map(|(index, ms)| timeline.time_ms(index, ms) as i64 - START_MS).collect()
    }

    #[test]
    fn pauses_stay_and_jumps_go() {
        for (case, stamps_s, end_s, times_s) in [
            ("an outage", [5, 10, 7200, 7205], 9000, [5, 10, 7200, 7205]),
            ("ahead", [5, 3610, 3612, 15], 9000, [5, 5, 7, 15]),
            ("ahead to the end", [5, 10, 3615, 3620], 30, [5, 10, 10, 15]),
            ("ahead twice", [5, 3610, 7215, 20], 30, [5, 5, 5, 20]),
            ("behind", [5, -3590, -3588, 15], 9000, [5, 5, 7, 15]),
            ("behind after an outage", [5, 7200, 3605, 7210], 9000, [5, 7200, 7200, 7210]),
        ] {
            assert_eq!(corrected(&stamps_s.map(|s| s * 1000), end_s * 1000), times_s.map(|s| s * 1000), "{case}");
        }
    }

    #[test]
    fn no_entry_gets_a_later_time_than_its_true_one_and_right_stamps_stay() {
        for seed in 0..500 {
            let mut rng = StdRng::seed_from_u64(seed);
            let (mut truth, mut stamps) = (Vec::new(), Vec::new());
            let mut now_ms = 0;
            for stretch in 0..7 {
                let size_ms = rng.random_range(300_000..400_000) << (2 * stretch);
                let wrong_ms: i64 = if stretch % 2 == 0 { 0 } else { [size_ms, -size_ms][rng.random_range(0..2)] };
                for _ in 0..rng.random_range(1..30) {
                    now_ms += rng.random_range(0..5_000);
                    truth.push(now_ms);
                    stamps.push(now_ms + wrong_ms);
                }
            }
            let times = corrected(&stamps, now_ms + 1);
            assert!(times.is_sorted(), "seed {seed}");
            for ((time, truth), stamp) in times.iter().zip(truth).zip(stamps) {
                let early_ms_max = if stamp == truth { 0 } else { 5_000 };
                assert!((0..=early_ms_max).contains(&(truth - time)), "seed {seed}");
            }
        }
    }
}
