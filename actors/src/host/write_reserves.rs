//! Room for the writes of small tenants while a flood fills the parts in flight or the heads (ADR 0067).
//!
//! Tenants are counted only beyond these bounds, so a node with room pays nothing for it.
use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use trine_store::fair::{Claim, Limit, Pool};

/// A part counts for this much at least, which bounds the number of claims.
const PART_BYTES_MIN: u64 = 256;

#[derive(Debug)]
pub(crate) struct WriteReserves {
    inflight: Pool,
    heads: Pool,
    /// The parts that each tenant has added since the heads are full.
    in_heads: Mutex<HashMap<Arc<str>, Claim>>,
    are_heads_lent: AtomicBool,
}

impl WriteReserves {
    /// The reserves beside a share of `inflight_bytes`.
    pub(crate) fn new(inflight_bytes: u64) -> Self {
        let pool = |bytes| Pool::new(Limit { capacity: bytes, reserve: bytes });
        // A part can take several times its size in a head.
        let (inflight, heads) = (pool(inflight_bytes / 8), pool(inflight_bytes / 16));
        Self { inflight, heads, in_heads: Mutex::default(), are_heads_lent: AtomicBool::new(false) }
    }

    /// Room for a part in flight, until the claim is dropped.
    pub(crate) fn try_inflight(&self, tenant: &str, bytes: usize) -> Option<Claim> {
        let claim = self.inflight.claim(&tenant.into());
        claim.take(PART_BYTES_MIN.max(bytes as u64)).ok()?;
        Some(claim)
    }

    /// Takes room for a part in full heads, until [`Self::release_heads`]. Returns whether there was any.
    pub(crate) fn try_heads(&self, tenant: &str, bytes: usize) -> bool {
        let bytes = PART_BYTES_MIN.max(bytes as u64);
        let mut claims = self.in_heads.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(claim) = claims.get(tenant) {
            return claim.take(bytes).is_ok();
        }
        let tenant = Arc::<str>::from(tenant);
        let claim = self.heads.claim(&tenant);
        if claim.take(bytes).is_err() {
            return false;
        }
        claims.insert(tenant, claim);
        self.are_heads_lent.store(true, Ordering::Relaxed);
        true
    }

    /// Notes that the heads are within their bound.
    pub(crate) fn release_heads(&self) {
        if self.are_heads_lent.load(Ordering::Relaxed) {
            let mut claims = self.in_heads.lock().unwrap_or_else(PoisonError::into_inner);
            claims.clear();
            self.are_heads_lent.store(false, Ordering::Relaxed);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn six_floods_leave_room_for_a_small_write() {
        let reserves = WriteReserves::new(64 << 20);
        let mut held = Vec::new();
        for flood in ["a", "b", "c", "d", "e", "f"] {
            held.extend(std::iter::from_fn(|| reserves.try_inflight(flood, 16 << 10)));
            while reserves.try_heads(flood, 16 << 10) {}
        }
        assert!(held.len() <= 1024 && reserves.heads.total() <= 8 << 20, "{reserves:?}");
        assert!(
            reserves.try_inflight("quiet", 8 << 10).is_some() && reserves.try_heads("quiet", 8 << 10),
            "{reserves:?}"
        );
        reserves.release_heads();
        assert_eq!(reserves.heads.total(), 0);
    }
}
