//! Counters of the reconciler since the process started.
use std::sync::atomic::{AtomicU64, Ordering};

use crate::shard::Failure;

#[derive(Debug, Default)]
pub(crate) struct Counts {
    /// Replicas that stopped over their storage and were opened again.
    storage: AtomicU64,
    /// Replicas that stopped over a panic and were opened again.
    panic: AtomicU64,
    /// Replicas whose replacement this node has brought to its end.
    replaced: AtomicU64,
    /// Leaders that this node has begun to hand over for balance.
    leader_moves: AtomicU64,
}

impl Counts {
    pub(super) fn count_failure(&self, failure: &Failure) {
        let counter = match failure {
            Failure::Storage(_) => &self.storage,
            Failure::Panic(_) => &self.panic,
        };
        counter.fetch_add(1, Ordering::Relaxed);
    }

    pub(super) fn count_replaced(&self) {
        self.replaced.fetch_add(1, Ordering::Relaxed);
    }

    pub(super) fn count_leader_move(&self) {
        self.leader_moves.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn leader_moves(&self) -> u64 {
        self.leader_moves.load(Ordering::Relaxed)
    }

    /// Replicas that stopped by themselves and were opened again, by reason.
    pub(crate) fn reopened(&self) -> [(&'static str, u64); 2] {
        [("storage", self.storage.load(Ordering::Relaxed)), ("panic", self.panic.load(Ordering::Relaxed))]
    }

    pub(crate) fn replaced(&self) -> u64 {
        self.replaced.load(Ordering::Relaxed)
    }
}
