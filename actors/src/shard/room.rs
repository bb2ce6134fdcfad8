//! Room for facts in the blocks of all nodes. The service `retention` keeps it up to date, and leaders follow it.
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};

use tracing::info;
use trine_store::limits::Cutoffs;
use trine_store::model::Signal;

/// Times of a signal's facts in one ms.
pub(crate) fn unit_of(signal: Signal) -> i64 {
    if signal == Signal::Metrics { 1 } else { 1_000_000 }
}

fn at(signal: Signal) -> usize {
    signal as usize - 1
}

/// From when on there is room for facts, and how big blocks may become for that to be followed.
#[derive(Debug)]
pub struct Room {
    /// By signal, in ms.
    from_ms: [AtomicI64; Signal::ALL.len()],
    block_bytes_max: [AtomicU64; Signal::ALL.len()],
}

impl Default for Room {
    /// Room for everything.
    fn default() -> Self {
        Self { from_ms: [i64::MIN; 3].map(AtomicI64::new), block_bytes_max: [u64::MAX; 3].map(AtomicU64::new) }
    }
}

impl Room {
    /// Facts of the signal before this time, in ms, have to go; `i64::MIN`: none.
    pub fn from_ms(&self, signal: Signal) -> i64 {
        self.from_ms[at(signal)].load(Ordering::Relaxed)
    }

    /// The same as cut-offs of all tenants.
    pub(crate) fn cutoffs(&self, signal: Signal) -> Cutoffs {
        match self.from_ms(signal) {
            i64::MIN => Cutoffs::default(),
            ms => Cutoffs::new(ms.saturating_mul(unit_of(signal)), []),
        }
    }

    pub(crate) fn block_bytes_max(&self, signal: Signal) -> u64 {
        self.block_bytes_max[at(signal)].load(Ordering::Relaxed)
    }

    /// Sets how many bytes a merged block may have, by signal.
    pub(crate) fn set_block_bytes_max(&self, bytes: [u64; Signal::ALL.len()]) {
        self.block_bytes_max.iter().zip(bytes).for_each(|(max, n)| max.store(n, Ordering::Relaxed));
    }

    /// Forgets times after `now_ms`, which a wrong clock has left.
    pub(crate) fn rewind(&self, now_ms: i64) {
        for from_ms in self.from_ms.iter().filter(|from_ms| from_ms.load(Ordering::Relaxed) > now_ms) {
            from_ms.store(i64::MIN, Ordering::Relaxed);
        }
    }

    /// What has no room any more does not get it back: it may be gone.
    pub(crate) fn advance(&self, from_ms: [i64; Signal::ALL.len()]) {
        for (signal, ms) in Signal::ALL.into_iter().zip(from_ms) {
            let before = self.from_ms[at(signal)].fetch_max(ms, Ordering::Relaxed);
            if ms > before {
                info!(signal = signal.as_str(), from_ms = ms, "size limit reached, expiring the oldest data");
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn room_that_is_gone_stays_gone() {
        let room = Room::default();
        assert_eq!(room.cutoffs(Signal::Logs), Cutoffs::default());
        room.advance([5, 7, i64::MIN]);
        room.advance([6, 3, i64::MIN]);
        assert_eq!(Signal::ALL.map(|s| room.from_ms(s)), [6, 7, i64::MIN]);
        assert_eq!(room.cutoffs(Signal::Logs), Cutoffs::new(7_000_000, []));
    }
}
