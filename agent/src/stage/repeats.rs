//! Keeps equal lines with one timestamp apart, because a receiver takes the second for a repeat and drops it.
//!
//! A line that equals an earlier one of its timestamp moves 1 ns on, and the later lines of that timestamp follow it, so
//! the order stays. Memory is bounded in the same way: a timestamp with too many lines to remember moves on, too.
use std::collections::VecDeque;

use smallvec::{SmallVec, smallvec};

/// Timestamps that are remembered, for lines that are not in the order of their times.
pub(super) const RUNS_MAX: usize = 16;
/// Lines that are remembered for one timestamp.
pub(super) const LINES_MAX: usize = 256;

/// Lines whose own times lie in `first_ns..=last_ns` get `last_ns`.
#[derive(Clone, Debug)]
pub(super) struct Run {
    pub(super) first_ns: i64,
    pub(super) last_ns: i64,
    /// Hashes of the lines at `last_ns`. Empty if they are forgotten: any line may then be a repeat.
    pub(super) lines: SmallVec<[u32; 4]>,
}

/// Runs that do not overlap, in the order of their use, the newest last.
#[derive(Debug, Default)]
pub(super) struct Repeats {
    pub(super) runs: VecDeque<Run>,
}

impl Repeats {
    /// The time at which a line is the only one with this hash. A collision of hashes costs 1 ns, and never a line.
    pub(super) fn place(&mut self, mut time_ns: i64, line: u32) -> i64 {
        loop {
            let found = self.runs.iter().rposition(|run| run.first_ns <= time_ns && time_ns <= run.last_ns);
            let Some(mut run) = found.and_then(|index| self.runs.remove(index)) else {
                if self.runs.len() >= RUNS_MAX {
                    self.runs.pop_front();
                }
                self.runs.push_back(Run { first_ns: time_ns, last_ns: time_ns, lines: smallvec![line] });
                return time_ns;
            };
            let is_new = (1..LINES_MAX).contains(&run.lines.len()) && !run.lines.contains(&line);
            let next_ns = run.last_ns.saturating_add(1);
            if is_new {
                run.lines.push(line);
            } else if next_ns > run.last_ns && self.runs.iter().any(|other| other.first_ns == next_ns) {
                self.runs.push_back(run);
                time_ns = next_ns;
                continue;
            } else {
                run.last_ns = next_ns;
                run.lines.clear();
                run.lines.push(line);
            }
            time_ns = run.last_ns;
            self.runs.push_back(run);
            return time_ns;
        }
    }

    /// Notes that the last line has got a later time than [`Self::place`] gave it. The later lines of its run follow.
    pub(super) fn move_last(&mut self, time_ns: i64, line: u32) {
        let Some(mut run) = self.runs.pop_back() else { return };
        self.runs.retain(|other| other.last_ns < run.first_ns || time_ns < other.first_ns);
        (run.last_ns, run.lines) = (time_ns, smallvec![line]);
        self.runs.push_back(run);
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    fn placed(lines: &[(i64, u32)]) -> Vec<i64> {
        let mut repeats = Repeats::default();
        lines.iter().map(|&(time_ns, line)| repeats.place(time_ns, line)).collect()
    }

    #[test]
    fn only_a_repeat_and_the_lines_behind_it_move() {
        assert_eq!(placed(&[(10, 1), (10, 2), (20, 1)]), [10, 10, 20]);
        assert_eq!(placed(&[(10, 1), (10, 2), (10, 1), (10, 3)]), [10, 10, 11, 11]);
        assert_eq!(placed(&[(10, 1), (20, 2), (10, 1)]), [10, 20, 11]);
        assert_eq!(placed(&[(10, 1), (10, 1), (11, 1)]), [10, 11, 12]);
        assert_eq!(placed(&[(11, 1), (10, 1), (10, 1)]), [11, 10, 12]);
        assert_eq!(placed(&[(i64::MAX, 1), (i64::MAX, 1)]), [i64::MAX, i64::MAX]);
    }

    #[test]
    fn a_repeat_is_kept_apart_after_any_number_of_lines() {
        let lines: Vec<(i64, u32)> = (0..3000).chain(0..3000).map(|line| (5, line)).collect();
        let times = placed(&lines);
        assert!(times.is_sorted());
        assert_eq!(times.iter().zip(&lines).collect::<BTreeSet<_>>().len(), lines.len());
    }

    proptest! {
        #[test]
        fn no_two_lines_are_equal_afterwards(lines in prop::collection::vec((0..RUNS_MAX as i64, 0..3u32), 0..100)) {
            let times = placed(&lines);
            let stored: BTreeSet<_> = times.iter().zip(&lines).map(|(time_ns, line)| (time_ns, line.1)).collect();
            prop_assert_eq!(stored.len(), lines.len());
        }
    }
}
