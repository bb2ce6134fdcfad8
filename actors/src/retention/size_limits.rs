//! The size limits that delete on this node. A new or lower one of the configuration waits first.
use std::io;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};

use crate::config::{ClusterConfig, Retention};
use crate::host::note;

const NOTE: &str = "size-limits";
/// Keys of the limits, in their order.
pub(crate) const KEYS: [&str; 4] =
    ["retention.bytes", "retention.metrics_bytes", "retention.logs_bytes", "retention.traces_bytes"];

/// Limits are bytes, and 0 is none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Sizes {
    pub(crate) in_force: [u64; 4],
    pub(crate) configured: [u64; 4],
    /// Running time for which the configured limits have waited. No clock can shorten it.
    pub(crate) waited_ms: u64,
    pub(crate) is_undone: bool,
}

impl Sizes {
    /// A higher limit applies at once. Any change starts the wait again.
    fn configure(self, configured: [u64; 4]) -> Self {
        if configured == self.configured {
            return self;
        }
        let higher = |a: u64, b: u64| if a == 0 || b == 0 { 0 } else { a.max(b) };
        let in_force = std::array::from_fn(|at| higher(self.in_force[at], configured[at]));
        Self { in_force, configured, ..Self::default() }
    }

    pub(crate) fn is_waiting(&self) -> bool {
        self.in_force != self.configured && !self.is_undone
    }

    /// Lets running time pass.
    pub(super) fn wait(&mut self, passed_ms: u64, delay_ms: u64, is_disk_short: bool) {
        if self.is_waiting() {
            self.waited_ms = self.waited_ms.saturating_add(passed_ms);
            if self.waited_ms >= delay_ms || is_disk_short {
                self.confirm();
            }
        }
    }

    pub(crate) fn confirm(&mut self) {
        *self = Self { in_force: self.configured, configured: self.configured, ..Self::default() };
    }

    pub(crate) fn undo(&mut self) {
        self.is_undone |= self.is_waiting();
    }

    /// Limits that have only evicted blocks are new as limits that delete.
    pub(super) fn suspend(&mut self) {
        (self.in_force, self.waited_ms) = ([0; 4], 0);
    }

    pub(super) fn retention(&self) -> Retention {
        let [bytes_max, signals_bytes_max @ ..] = self.in_force;
        Retention { bytes_max, signals_bytes_max, ..Retention::default() }
    }

    fn note(&self) -> Vec<u64> {
        [&self.in_force[..], &self.configured, &[self.waited_ms, self.is_undone.into()]].concat()
    }

    fn from_note(numbers: [u64; 10]) -> Self {
        let limits = |first: usize| std::array::from_fn(|at| numbers[first + at]);
        Self { in_force: limits(0), configured: limits(4), waited_ms: numbers[8], is_undone: numbers[9] != 0 }
    }
}

#[derive(Debug)]
pub(crate) struct SizeLimits {
    sizes: Mutex<Sizes>,
    /// Content of the note. Locked while it is written.
    saved: tokio::sync::Mutex<Sizes>,
    data_dir: PathBuf,
    /// Whether the configured limits would delete more than those in force.
    pub(super) is_holding: AtomicBool,
}

impl SizeLimits {
    pub(crate) fn open(config: &ClusterConfig) -> Self {
        let saved = note::load(&config.data_dir, NOTE).map(Sizes::from_note).unwrap_or_default();
        let [metrics, logs, traces] = config.retention.signals_bytes_max;
        let sizes = saved.configure([config.retention.bytes_max, metrics, logs, traces]);
        Self { sizes: sizes.into(), saved: saved.into(), data_dir: config.data_dir.clone(), is_holding: false.into() }
    }

    pub(crate) fn sizes(&self) -> MutexGuard<'_, Sizes> {
        self.sizes.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether this node keeps data beyond a configured limit.
    pub(crate) fn is_holding(&self) -> bool {
        self.is_holding.load(Ordering::Relaxed)
    }

    /// Writes the note if the limits have changed.
    pub(crate) async fn save(&self) -> io::Result<()> {
        let mut saved = self.saved.lock().await;
        let sizes = *self.sizes();
        if sizes != *saved {
            note::save(&self.data_dir, NOTE, &sizes.note()).await?;
            *saved = sizes;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn restarted(sizes: Sizes, configured: [u64; 4]) -> Sizes {
        Sizes::from_note(sizes.note().try_into().unwrap()).configure(configured)
    }

    #[test]
    fn a_new_or_lower_limit_waits_over_restarts_and_a_higher_one_applies_at_once() {
        let (old, new) = ([0, 5, 5, 5], [3, 4, 6, 0]);
        let mut sizes = restarted(Sizes { in_force: old, configured: old, ..Sizes::default() }, new);
        sizes.wait(9, 10, false);
        assert_eq!(sizes.note(), [0, 5, 6, 0, 3, 4, 6, 0, 9, 0]);
        assert!(!restarted(sizes, [0, 5, 6, 0]).is_waiting());
        assert_eq!(restarted(sizes, [1; 4]).waited_ms, 0);
        let mut sizes = restarted(sizes, new);
        sizes.wait(1, 10, false);
        assert_eq!(sizes.in_force, new);
        sizes.suspend();
        assert!(sizes.is_waiting());
    }

    #[test]
    fn a_short_disk_ends_the_wait_unless_the_limit_is_undone() {
        let mut sizes = Sizes::default().configure([1; 4]);
        let mut undone = sizes;
        sizes.wait(0, 10, true);
        assert_eq!(sizes.in_force, [1; 4]);
        undone.undo();
        let mut undone = restarted(undone, [1; 4]);
        undone.wait(99, 10, true);
        assert_eq!(undone.in_force, [0; 4]);
    }
}
