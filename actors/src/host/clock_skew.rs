//! Comparison of this node's wall clock with those of the other nodes.
//!
//! A node whose clock is far behind refuses fresh data as data of the future, and one far ahead refuses it as too old. Neither
//! is the client's fault, so such a node serves nobody until its clock is right. Each answer between nodes has the `date` of
//! HTTP, so no message needs a field for it.
mod trusted;

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, UNIX_EPOCH};

use tokio::time::Instant;

use crate::host::clock::unix_ms;

/// Smallest difference that counts, because dates have whole seconds and answers take time.
const LIMIT_LEAST_MS: i64 = 30_000;
/// Time for which a comparison holds.
const FRESH: Duration = Duration::from_secs(30);
/// Time for which a comparison can prove this node's clock wrong. A clock that differs is asked each second, so an older
/// comparison is with a node that is gone or silent. Two of those must not outvote the nodes that answer.
const RECENT: Duration = Duration::from_secs(6);

/// Comparisons with the other nodes.
#[derive(Debug)]
pub(crate) struct ClockSkew {
    /// Difference from which on a clock counts as wrong.
    limit_ms: i64,
    /// By node.
    seen: Mutex<BTreeMap<u64, Seen>>,
    /// Seconds by which this node's clock is ahead of most others; 0 while it is right.
    wrong_s: AtomicI64,
    trusted: trusted::Trusted,
}

/// The clock of another node.
#[derive(Clone, Copy, Debug)]
struct Seen {
    /// Unix ms.
    theirs_ms: i64,
    /// Time by which this node's clock was ahead of it, in ms.
    ahead_ms: i64,
    /// Whether that node has reported an unconfirmed jump.
    has_jump: bool,
    at: Instant,
}

impl Seen {
    fn new(theirs_ms: i64) -> Self {
        Self { theirs_ms, ahead_ms: unix_ms() as i64 - theirs_ms, has_jump: false, at: Instant::now() }
    }

    fn is_fresh(&self) -> bool {
        self.at.elapsed() < FRESH
    }

    /// The other node's time now. This node's own clock may have jumped since, so it does not count here.
    fn now_ms(&self) -> i64 {
        self.theirs_ms.saturating_add(self.at.elapsed().as_millis() as i64)
    }
}

fn median(own_ms: u64, others: &BTreeMap<u64, Seen>, nodes_count: usize) -> Option<u64> {
    let others = others.values().filter(|seen| seen.is_fresh()).map(Seen::now_ms);
    let mut times: Vec<i64> = others.chain([own_ms as i64]).collect();
    times.sort_unstable();
    // Of two in the middle the earlier one, because a late time deletes data.
    let median = times[(times.len() - 1) / 2];
    (times.len() * 2 > nodes_count).then(|| u64::try_from(median).unwrap_or(0))
}

impl ClockSkew {
    /// `future_ms_max` is how far ahead of this node's clock data may be.
    pub(crate) fn new(future_ms_max: u64, data_dir: &Path) -> Self {
        let limit_ms = i64::try_from(future_ms_max / 2).unwrap_or(i64::MAX).max(LIMIT_LEAST_MS);
        Self { limit_ms, seen: Mutex::default(), wrong_s: AtomicI64::new(0), trusted: trusted::Trusted::open(data_dir) }
    }

    /// Compares with the date of an answer that `node` has just given.
    pub(crate) fn compare(&self, node: u64, date: &str) {
        // The HTTP server reads the machine's clock. In virtual time, only the times of `hear` are those of the nodes.
        #[cfg(debug_assertions)]
        if trine_raft::virtual_time::is_on() {
            return;
        }
        let Ok(date) = httpdate::parse_http_date(date) else { return };
        let theirs_ms = date.duration_since(UNIX_EPOCH).map_or(0, |since| since.as_millis() as i64);
        self.note(node, theirs_ms);
    }

    /// Compares with the time of an answer that `node` has just given, in Unix ms.
    fn note(&self, node: u64, theirs_ms: i64) {
        self.seen.lock().unwrap_or_else(PoisonError::into_inner).insert(node, Seen::new(theirs_ms));
    }

    /// The time by the wall clocks of most nodes, in Unix ms. It follows a jump of all clocks, so it must delete nothing.
    /// `None` unless the clocks of more than half of the cluster's nodes are known.
    pub(crate) fn wall_ms(&self, nodes_count: usize) -> Option<u64> {
        median(unix_ms(), &self.seen.lock().unwrap_or_else(PoisonError::into_inner), nodes_count)
    }

    /// Decides whether this node's clock is wrong: it is if it differs from those of more than half of the cluster's nodes.
    pub(crate) fn decide(&self, nodes_count: usize) {
        let mut seen = self.seen.lock().unwrap_or_else(PoisonError::into_inner);
        seen.retain(|_, seen| seen.is_fresh());
        let differences = || seen.values().filter(|seen| seen.at.elapsed() < RECENT).map(|seen| seen.ahead_ms);
        let is_most = |count: usize| count * 2 > nodes_count;
        let wrong_ms = if is_most(differences().filter(|ahead_ms| *ahead_ms > self.limit_ms).count()) {
            differences().max()
        } else if is_most(differences().filter(|ahead_ms| *ahead_ms < -self.limit_ms).count()) {
            differences().min()
        } else {
            None
        };
        self.wrong_s.store(wrong_ms.unwrap_or(0) / 1000, Ordering::Relaxed);
    }

    /// Whether some clock differs, so that all others should be asked soon.
    pub(crate) fn differ(&self) -> bool {
        let seen = self.seen.lock().unwrap_or_else(PoisonError::into_inner);
        seen.values().any(|seen| seen.ahead_ms.abs() > self.limit_ms)
    }

    /// Seconds by which this node's clock is ahead of most others, or behind them if negative. `None` while it is right.
    pub(crate) fn wrong_s(&self) -> Option<i64> {
        Some(self.wrong_s.load(Ordering::Relaxed)).filter(|seconds| *seconds != 0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_clock_that_differs_from_most_is_wrong() {
        for (nodes_count, ahead_s, wrong_s) in [
            (1, &[][..], None),
            (2, &[3600], None),
            (3, &[3600], None),
            (3, &[0, 3600], None),
            (3, &[3600, 3601], Some(3601)),
            (3, &[-3600, -3601], Some(-3601)),
            (3, &[-3600, 3600], None),
            (3, &[299, 299], None),
            (5, &[400, 400, 0], None),
            (5, &[400, 400, 400, 0], Some(400)),
        ] {
            let clocks = ClockSkew::new(600_000, tempfile::tempdir().unwrap().path());
            ahead_s.iter().zip(1..).for_each(|(seconds, node)| clocks.note(node, unix_ms() as i64 - seconds * 1000));
            clocks.decide(nodes_count);
            assert_eq!(clocks.wrong_s(), wrong_s, "{nodes_count} {ahead_s:?}");
        }
    }

    #[test]
    fn a_date_is_compared_and_a_clock_that_is_set_right_serves_again() {
        let clocks = ClockSkew::new(600_000, tempfile::tempdir().unwrap().path());
        clocks.compare(1, "Thu, 01 Jan 1970 00:00:00 GMT");
        clocks.compare(2, "Thu, 01 Jan 1970 00:00:00 GMT");
        clocks.compare(2, "no date");
        clocks.decide(3);
        assert!(clocks.differ() && clocks.wrong_s().is_some_and(|seconds| seconds > 1_700_000_000));
        (1..3).for_each(|node| clocks.note(node, unix_ms() as i64 - 10));
        clocks.decide(3);
        assert_eq!((clocks.differ(), clocks.wrong_s()), (false, None));
    }

    /// Data older than the retention are deleted by this time.
    #[test]
    fn one_clock_that_is_ahead_does_not_move_the_time() {
        const YEAR_S: i64 = 365 * 24 * 3600;
        // By how much the others are ahead of this node, and the time that counts. This node may be the one that is ahead.
        for (nodes_count, ahead_s, expected_s) in [
            (1, &[][..], Some(0)),
            (2, &[], None),
            (2, &[YEAR_S], Some(0)),
            (2, &[-YEAR_S], Some(-YEAR_S)),
            (3, &[], None),
            (3, &[-YEAR_S, -YEAR_S], Some(-YEAR_S)),
            (3, &[-YEAR_S], Some(-YEAR_S)),
            (3, &[0, YEAR_S], Some(0)),
            (5, &[0], None),
            (5, &[0, 0, YEAR_S, -YEAR_S], Some(0)),
        ] {
            let clocks = ClockSkew::new(600_000, tempfile::tempdir().unwrap().path());
            let now_ms = unix_ms() as i64;
            let times = ahead_s.iter().map(|seconds| (now_ms + seconds * 1000).unsigned_abs());
            times.zip(1..).for_each(|(time_ms, node)| clocks.hear(node, time_ms, time_ms, false));
            let median_s = clocks.median_ms(nodes_count).map(|ms| (ms as i64 - now_ms + 500).div_euclid(1000));
            // A busy machine may pause here for some seconds.
            let is_near =
                |median_s: i64| expected_s.is_some_and(|expected_s| (0..20).contains(&(median_s - expected_s)));
            assert!(median_s.map_or(expected_s.is_none(), is_near), "{nodes_count} {ahead_s:?}: {median_s:?}");
        }
    }
}
