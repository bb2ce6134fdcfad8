//! The time that deletes and schedules: each node guards its own clock, and the median of all nodes applies (ADR 0058).
use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, UNIX_EPOCH};

use tokio::time::Instant;

use super::{ClockSkew, Seen, median};
use crate::host::clock::{FUTURE_MS, unix_ms};
use crate::host::clock_guard::{ClockGuard, JUMP_MS};
use crate::host::note;

const NOTE: &str = "clock";
/// Time in which a node without a past takes over the doubts of the others.
const NEW_FOR: Duration = Duration::from_secs(60);

#[derive(Debug)]
pub(super) struct Trusted {
    guard: Mutex<ClockGuard>,
    started: Instant,
    is_new: bool,
    /// Trusted times by node.
    others: Mutex<BTreeMap<u64, Seen>>,
    /// Locked while the note is written.
    data_dir: tokio::sync::Mutex<PathBuf>,
}

impl Trusted {
    pub(super) fn open(data_dir: &Path) -> Self {
        let now_ms = unix_ms();
        let plain = |last_ms: u64| [last_ms.min(now_ms), 0, 0, 0, 0, 0];
        let last = note::load(data_dir, NOTE).or_else(|| last_write_ms(data_dir).map(plain));
        Self {
            guard: Mutex::new(ClockGuard::new(last.unwrap_or(plain(now_ms)), now_ms)),
            started: Instant::now(),
            is_new: last.is_none(),
            others: Mutex::default(),
            data_dir: data_dir.to_owned().into(),
        }
    }
}

/// The last time of a directory without a note, such as one of an earlier release.
fn last_write_ms(data_dir: &Path) -> Option<u64> {
    let files = std::fs::read_dir(data_dir.join("wal")).ok()?;
    let newest = files.filter_map(|file| file.ok()?.metadata().ok()?.modified().ok()).max()?;
    Some(newest.duration_since(UNIX_EPOCH).ok()?.as_millis() as u64)
}

impl ClockSkew {
    /// Each use reads both clocks, so no caller sees a jump before the guard does.
    fn guard(&self) -> MutexGuard<'_, ClockGuard> {
        let mut guard = self.trusted.guard.lock().unwrap_or_else(PoisonError::into_inner);
        guard.look(unix_ms(), self.trusted.started.elapsed().as_millis() as u64);
        guard
    }

    /// This node's time in Unix ms, without any unconfirmed jump ahead.
    pub(crate) fn trusted_ms(&self) -> u64 {
        self.guard().trusted_ms()
    }

    /// Size of the unconfirmed jump of this node's clock, negative for one back. 0 if there is none.
    pub(crate) fn jump_ms(&self) -> i64 {
        self.guard().jump_ms()
    }

    /// Whether this node's clock has jumped ahead while it ran. After a long stop, the clock is only unproven.
    pub(crate) fn is_disproved(&self) -> bool {
        self.guard().is_disproved()
    }

    /// Time that has passed for certain since a stored Unix ms. It also grows for one in the future.
    pub(crate) fn age_ms(&self, made_ms: u64) -> u64 {
        self.guard().age_ms(made_ms)
    }

    /// The trusted time of most nodes, in Unix ms. Neither one wrong clock nor a jump of all moves it ahead. `None` unless
    /// more than half of the cluster's nodes have told theirs.
    pub(crate) fn median_ms(&self, nodes_count: usize) -> Option<u64> {
        let own_ms = self.trusted_ms();
        median(own_ms, &self.trusted.others.lock().unwrap_or_else(PoisonError::into_inner), nodes_count)
    }

    /// The time while no jump is open and this node agrees with most others. Only this time may take stored ones back.
    pub(crate) fn settled_ms(&self, nodes_count: usize) -> Option<u64> {
        let median_ms = self.median_ms(nodes_count)?;
        let guard = self.guard();
        (guard.jump_ms() == 0 && median_ms.abs_diff(guard.trusted_ms()) < FUTURE_MS / 2).then_some(median_ms)
    }

    /// The time to compare with the end of a wait that began at `made_ms`. No jump shortens the wait or makes it endless.
    pub(crate) fn time_of_wait_ms(&self, nodes_count: usize, made_ms: u64) -> Option<u64> {
        let own_ms = made_ms.saturating_add(self.age_ms(made_ms));
        match self.settled_ms(nodes_count) {
            Some(now_ms) if made_ms > now_ms + FUTURE_MS => Some(own_ms),
            _ => Some(self.median_ms(nodes_count)?.min(own_ms)),
        }
    }

    /// Notes the wall clock and the trusted time that `node` has just told.
    pub(crate) fn hear(&self, node: u64, wall_ms: u64, trusted_ms: u64, has_jump: bool) {
        let signed = |ms: u64| i64::try_from(ms).unwrap_or(i64::MAX);
        self.note(node, signed(wall_ms));
        let mut others = self.trusted.others.lock().unwrap_or_else(PoisonError::into_inner);
        // New nodes have not seen the jump, and must not outvote those that have.
        let is_first = self.trusted.is_new && self.trusted.started.elapsed() < NEW_FOR && !others.contains_key(&node);
        if is_first && wall_ms.saturating_sub(trusted_ms) > JUMP_MS && self.shows(wall_ms) {
            self.guard().doubt(trusted_ms);
        }
        others.retain(|_, seen| seen.is_fresh());
        others.insert(node, Seen { has_jump, ..Seen::new(signed(trusted_ms)) });
    }

    /// Ends a jump to the time that most nodes trust, as after a long stop of this node alone.
    pub(crate) fn learn_from_others(&self, nodes_count: usize) {
        let others = self.trusted.others.lock().unwrap_or_else(PoisonError::into_inner);
        let mut guard = self.guard();
        let agrees =
            |seen: &&Seen| seen.is_fresh() && !seen.has_jump && seen.now_ms().abs_diff(unix_ms() as i64) < JUMP_MS / 2;
        if guard.jump_ms() != 0 && others.values().filter(agrees).count() * 2 > nodes_count {
            guard.confirm();
        }
    }

    /// Believes this node's clock if it shows about the time that an operator has confirmed.
    pub(crate) async fn confirm(&self, time_ms: u64) -> io::Result<()> {
        if self.shows(time_ms) {
            self.guard().confirm();
        }
        self.save().await
    }

    fn shows(&self, time_ms: u64) -> bool {
        unix_ms().abs_diff(time_ms) < FUTURE_MS / 2
    }

    /// Writes the note from which the next process continues.
    pub(crate) async fn save(&self) -> io::Result<()> {
        let data_dir = self.trusted.data_dir.lock().await;
        let numbers = self.guard().note();
        note::save(&data_dir, NOTE, &numbers).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const WEEK_MS: u64 = 7 * 24 * 3_600_000;

    #[tokio::test]
    async fn a_directory_of_an_earlier_release_has_a_last_time_and_most_nodes_confirm_the_clock() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::create_dir(dir.path().join("wal")).unwrap();
        let segment = std::fs::File::create(dir.path().join("wal/1")).unwrap();
        segment.set_modified(UNIX_EPOCH + Duration::from_millis(unix_ms() - WEEK_MS)).unwrap();
        let clocks = ClockSkew::new(600_000, dir.path());
        clocks.confirm(unix_ms() + WEEK_MS).await.unwrap();
        for node in [1, 2] {
            assert!(clocks.jump_ms() > 0 && clocks.settled_ms(3).is_none());
            clocks.hear(node, unix_ms(), unix_ms(), false);
            clocks.learn_from_others(3);
        }
        assert!(clocks.settled_ms(3).is_some());
    }

    #[test]
    fn new_nodes_do_not_outvote_one_that_has_seen_the_jump() {
        let clocks = ClockSkew::new(600_000, tempfile::tempdir().unwrap().path());
        clocks.hear(1, unix_ms(), unix_ms(), false);
        clocks.hear(2, unix_ms(), unix_ms() - WEEK_MS, true);
        clocks.learn_from_others(3);
        assert!(clocks.median_ms(3).unwrap() < unix_ms() - WEEK_MS / 2);
    }
}
