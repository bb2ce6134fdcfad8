//! The part of a group in the registers of its shard, which tenants share (ADR 0067).
//!
//! The leader of a shard evaluates all its groups, so it can count their bytes by tenant. Apply cannot.
use trine_store::fair::{Claim, Limit};
use trine_store::registers::{RESERVE_BYTES, SHARD_BYTES_MAX};

/// The registers of one shard.
pub(super) const LIMIT: Limit = Limit { capacity: SHARD_BYTES_MAX, reserve: RESERVE_BYTES };
/// Bytes that are asked for at a time. The state of an earlier owner may not fit, and must still count as far as it does.
const STEP_BYTES: u64 = 16 << 10;

/// The bytes that one group holds.
pub(super) struct Share {
    claim: Claim,
    held: u64,
}

impl Share {
    pub(super) fn new(claim: Claim) -> Self {
        Self { claim, held: 0 }
    }

    /// Holds so many bytes from now on. Returns whether all of them fit.
    pub(super) fn hold(&mut self, bytes: u64) -> bool {
        if bytes < self.held {
            self.claim.give(self.held - bytes);
            self.held = bytes;
        }
        while self.held < bytes {
            let step = STEP_BYTES.min(bytes - self.held);
            if self.claim.take(step).is_err() {
                return false;
            }
            self.held += step;
        }
        true
    }

    /// Returns the bytes that the group must now give up for smaller tenants.
    pub(super) fn surplus(&self) -> u64 {
        if !self.claim.must_yield() {
            return 0;
        }
        let pool = self.claim.pool();
        // A shard has no reserve before level 4, so the smaller tenant may hold nothing yet.
        pool.total().saturating_sub(pool.limit().capacity).max(1)
    }

    /// Lets the group grow again, once it has given the surplus up.
    pub(super) fn resume(&self) {
        self.claim.resume();
    }
}
