//! An account's part of a pool. It takes more than it needs, so that most charges take no lock.
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use crate::fair::Claim;

/// Bytes that a small account takes ahead.
const AHEAD_BYTES_MIN: u64 = 64 << 10;
/// A large account takes this part of its size ahead.
const AHEAD_PART: u64 = 64;

#[derive(Debug)]
pub(super) struct Lease {
    pub(super) claim: Claim,
    /// Taken from the pool, and not charged.
    spare: AtomicU64,
    was_refused: AtomicBool,
}

fn ahead_bytes(held: u64) -> u64 {
    (held / AHEAD_PART).max(AHEAD_BYTES_MIN)
}

impl Lease {
    pub(super) fn new(claim: Claim) -> Self {
        Self { claim, spare: AtomicU64::new(0), was_refused: AtomicBool::new(false) }
    }

    /// Takes `bytes` for an account that then holds `held` of its `bytes_max`.
    pub(super) fn take(&self, bytes: u64, held: u64, bytes_max: u64) -> bool {
        if self.claim.must_yield() {
            return false;
        }
        let spend = |spare: u64| Some(spare.saturating_sub(bytes));
        let (Ok(had) | Err(had)) = self.spare.try_update(Ordering::Relaxed, Ordering::Relaxed, spend);
        if had >= bytes {
            return true;
        }
        let ahead = self.claim.take_ahead(bytes - had, ahead_bytes(held).min(bytes_max.saturating_sub(held)));
        self.give(ahead.unwrap_or(had));
        ahead.is_ok()
    }

    /// Keeps `bytes` for the next charges.
    pub(super) fn give(&self, bytes: u64) {
        self.spare.fetch_add(bytes, Ordering::Relaxed);
    }

    /// Returns to the pool all that an account with `held` bytes will not need soon.
    pub(super) fn trim(&self, held: u64) {
        let must_yield = self.claim.must_yield();
        let kept = if held == 0 || must_yield { 0 } else { ahead_bytes(held) };
        let cut = |spare: u64| (spare > 2 * kept).then_some(kept);
        if let Ok(spare) = self.spare.try_update(Ordering::Relaxed, Ordering::Relaxed, cut) {
            self.claim.give(spare - kept);
        }
        // A job that keeps its account would otherwise be refused for ever.
        if held == 0 && must_yield {
            self.claim.resume();
        }
    }

    /// Counts one refusal for the account, although each of its parts may meet it.
    pub(super) fn count_refusal(&self) {
        if !self.was_refused.swap(true, Ordering::Relaxed) {
            self.claim.pool().count_refusals(self.claim.tenant(), 1);
        }
    }
}
