//! The byte budget of request bodies in flight. Decoders are refused at once; a body that arrives waits a moment for room.
//!
//! Tenants share it (ADR 0067). A request that must yield is refused at its next step, and its client repeats it.
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use trine_store::fair::{Claim, Limit, Pool, Verdict};

use crate::error::ApiError;

/// Granularity of the budget.
const UNIT_BYTES: usize = 1024;
/// Requests make no claim while all together hold this part of the budget at most, so a small write takes no lock.
/// The pool does not know their bytes.
const UNCLAIMED_PART: usize = 8;
/// A node's whole memory budget, in budgets of requests.
const NODE_BUDGETS: usize = 8;
/// Longest wait of a request for room. Most peaks are over by then, and clients need not repeat the request.
const ROOM_TIMEOUT: Duration = Duration::from_secs(2);
/// Interval at which a waiting request looks for room.
const ROOM_LOOK: Duration = Duration::from_millis(10);
/// Seconds after which a refused client may try again.
const RETRY_AFTER_S: u64 = 5;

/// Bytes that bodies may take at once, compressed and decoded.
#[derive(Clone, Debug)]
pub(crate) struct Budget {
    units: Pool,
    units_max: usize,
    counts: Arc<Counts>,
    /// Requests whose tenant is not known yet share the empty name.
    tenant: Arc<str>,
}

#[derive(Debug, Default)]
struct Counts {
    /// Units of all requests, with or without a claim.
    used: AtomicUsize,
    /// The sum of the peaks of all requests, in units.
    peaks: AtomicU64,
}

/// Bytes held until dropped.
#[derive(Debug)]
pub(crate) struct Held {
    budget: Budget,
    request: Arc<Holder>,
    own: usize,
    /// The part of `own` that the claim holds.
    claimed: usize,
    /// Units that the same request holds beside these.
    beside: usize,
    /// The part of `own` from [`Self::decode_leniently`].
    lenient: usize,
}

/// One request in the budget.
#[derive(Debug)]
struct Holder {
    claim: OnceLock<Claim>,
    /// Time for which the request has waited for room.
    waited_ms: AtomicU64,
    /// Most units that it has held, up to the end of its last [`Held`].
    peak: AtomicUsize,
}

fn units_of(bytes: usize) -> usize {
    bytes.div_ceil(UNIT_BYTES)
}

fn busy() -> ApiError {
    ApiError::Busy { pool: "the pool of request bodies".to_owned(), retry_after_s: RETRY_AFTER_S }
}

impl Budget {
    pub(crate) fn new(bytes_max: usize) -> Self {
        let units_max = units_of(bytes_max);
        let units = Pool::new(Limit { capacity: units_max as u64, reserve: units_max as u64 / 8 });
        Self { units, units_max, counts: Arc::default(), tenant: Arc::default() }
    }

    /// The same budget for the requests of a tenant.
    pub(crate) fn for_tenant(&self, tenant: &Arc<str>) -> Self {
        Self {
            units: self.units.clone(),
            units_max: self.units_max,
            counts: self.counts.clone(),
            tenant: tenant.clone(),
        }
    }

    /// Takes `bytes` now or refuses: for a while, or for good when the whole budget would not do.
    pub(crate) fn take(&self, bytes: usize) -> Result<Held, ApiError> {
        let request =
            Arc::new(Holder { claim: OnceLock::new(), waited_ms: AtomicU64::new(0), peak: AtomicUsize::new(0) });
        let mut held = Held { budget: self.clone(), request, own: 0, claimed: 0, beside: 0, lenient: 0 };
        held.grow(bytes)?;
        Ok(held)
    }

    /// Fails if `bytes` never fit.
    pub(crate) fn check(&self, bytes: usize) -> Result<(), ApiError> {
        if units_of(bytes) > self.units_max { Err(self.too_large()) } else { Ok(()) }
    }

    fn too_large(&self) -> ApiError {
        let bytes_max = self.units_max * UNIT_BYTES;
        let text =
            format!("the request takes more than {bytes_max} bytes of memory once decoded: send it in smaller pieces");
        ApiError::TooLarge(text)
    }

    /// Bytes taken now.
    pub(crate) fn used_bytes(&self) -> usize {
        self.counts.used.load(Ordering::Relaxed) * UNIT_BYTES
    }

    /// The sum of the peaks of all requests.
    pub(crate) fn peaks_bytes(&self) -> u64 {
        self.counts.peaks.load(Ordering::Relaxed) * UNIT_BYTES as u64
    }
}

impl Held {
    fn units(&self) -> usize {
        self.own + self.beside
    }

    fn claim(&self) -> &Claim {
        self.request.claim.get_or_init(|| self.budget.units.claim(&self.budget.tenant))
    }

    /// Takes `units` more if the request needs no claim for them.
    fn try_unclaimed(&mut self, units: usize) -> bool {
        let used_max = self.budget.units_max / UNCLAIMED_PART;
        let add = |used: usize| (used + units <= used_max).then_some(used + units);
        let is_taken = self.request.claim.get().is_none()
            && self.budget.counts.used.try_update(Ordering::Relaxed, Ordering::Relaxed, add).is_ok();
        if is_taken {
            self.own += units;
        }
        is_taken
    }

    /// Nothing yet, for a part of the same request that ends earlier.
    pub(crate) fn beside(&self) -> Self {
        let (budget, request) = (self.budget.clone(), self.request.clone());
        Self { budget, request, own: 0, claimed: 0, beside: self.units(), lenient: 0 }
    }

    /// Returns the refusal once a smaller tenant needs the room.
    pub(crate) async fn yielded(&self) -> ApiError {
        let Some(claim) = self.request.claim.get() else { return std::future::pending().await };
        std::future::poll_fn(|context| claim.poll_yield(context)).await;
        busy()
    }

    /// Takes `bytes` more, for what a body decodes to.
    pub(crate) fn grow(&mut self, bytes: usize) -> Result<(), ApiError> {
        // A lenient charge gives way, so that it never makes a request too large.
        let excess = (self.units() + units_of(bytes)).saturating_sub(self.budget.units_max);
        self.lenient = self.lenient.checked_sub(excess).ok_or_else(|| self.budget.too_large())?;
        let units = units_of(bytes) - excess;
        if units == 0 || self.try_unclaimed(units) {
            return Ok(());
        }
        self.claim().take((self.own - self.claimed + units) as u64).map_err(|_| busy())?;
        self.budget.counts.used.fetch_add(units, Ordering::Relaxed);
        self.own += units;
        self.claimed = self.own;
        Ok(())
    }

    /// Takes `bytes` more of a body that arrives. Waits for room, and leaves a part of the budget to decoders: if bodies held all
    /// of it, none could ever be finished.
    pub(crate) async fn arrive(&mut self, bytes: usize) -> Result<(), ApiError> {
        self.grow_soon(bytes, self.budget.units_max / 4).await
    }

    /// Takes `bytes` more like [`Self::grow`], but waits for room.
    pub(crate) async fn decode(&mut self, bytes: usize) -> Result<(), ApiError> {
        self.grow_soon(bytes, 0).await
    }

    /// Takes `bytes` like [`Self::decode`], but at most a quarter of the room that the request has left. Clients drop a request
    /// that is too large, so only one that endangers the node is refused for good.
    pub(crate) async fn decode_leniently(&mut self, bytes: usize) -> Result<(), ApiError> {
        self.budget.check(bytes / NODE_BUDGETS)?;
        let left_bytes = self.budget.units_max.saturating_sub(self.units()) * UNIT_BYTES;
        let bytes = bytes.min(left_bytes / 4);
        self.decode(bytes).await?;
        self.lenient += units_of(bytes);
        Ok(())
    }

    /// Waits up to [`ROOM_TIMEOUT`] in all for room that leaves `spare` units, or as many as a request of this size can leave.
    /// A tenant below an equal share need not leave any.
    async fn grow_soon(&mut self, bytes: usize, spare: usize) -> Result<(), ApiError> {
        let wanted = self.units() + units_of(bytes);
        let Some(left) = self.budget.units_max.checked_sub(wanted) else { return Err(self.budget.too_large()) };
        if self.try_unclaimed(units_of(bytes)) {
            return Ok(());
        }
        let missing = (self.own - self.claimed + units_of(bytes)) as u64;
        let limit = Limit { capacity: (self.budget.units_max - spare.min(left)) as u64, reserve: 0 };
        loop {
            if self.claim().must_yield() {
                return Err(busy());
            }
            if limit.judge(self.claim().standing(), missing) != Verdict::OverShare {
                match self.grow(bytes) {
                    Err(ApiError::Busy { .. }) => {}
                    done => return done,
                }
            }
            if self.request.waited_ms.load(Ordering::Relaxed) >= ROOM_TIMEOUT.as_millis() as u64 {
                // A request that holds nearly everything will hardly find more room later.
                let is_large = self.units() > self.budget.units_max / 8 * 7;
                return Err(if is_large { self.budget.too_large() } else { busy() });
            }
            // A queue would keep what is freed from those that do not wait.
            tokio::time::sleep(ROOM_LOOK).await;
            self.request.waited_ms.fetch_add(ROOM_LOOK.as_millis() as u64, Ordering::Relaxed);
        }
    }
}

impl Drop for Held {
    fn drop(&mut self) {
        if self.own > 0 {
            self.budget.counts.used.fetch_sub(self.own, Ordering::Relaxed);
            let counted = self.request.peak.fetch_max(self.units(), Ordering::Relaxed);
            self.budget.counts.peaks.fetch_add(self.units().saturating_sub(counted) as u64, Ordering::Relaxed);
        }
        if self.claimed > 0 {
            self.claim().give(self.claimed as u64);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_body_waits_a_moment_for_room() {
        let budget = Budget::new(10 * UNIT_BYTES);
        let (first, mut second) = (budget.take(8 * UNIT_BYTES).unwrap(), budget.take(0).unwrap());
        assert!(matches!(second.decode(4 * UNIT_BYTES).await, Err(ApiError::Busy { .. })));
        let large = Budget::new(80 * UNIT_BYTES);
        let (mut held, _other) = (large.take(79 * UNIT_BYTES).unwrap(), large.take(UNIT_BYTES).unwrap());
        assert!(matches!(held.decode(UNIT_BYTES).await, Err(ApiError::TooLarge(_))));
        // Each request waits once.
        let mut second = budget.take(0).unwrap();
        let leaves = async {
            tokio::time::sleep(ROOM_TIMEOUT / 2).await;
            drop(first);
        };
        let (grown, ()) = futures::future::join(second.decode(4 * UNIT_BYTES), leaves).await;
        grown.unwrap();
        assert_eq!(budget.used_bytes(), 4 * UNIT_BYTES);
    }

    #[tokio::test(start_paused = true)]
    async fn arriving_bodies_leave_room_for_decoders() {
        let budget = Budget::new(100 * UNIT_BYTES);
        let (mut first, mut second) = (budget.take(0).unwrap(), budget.take(0).unwrap());
        first.arrive(70 * UNIT_BYTES).await.unwrap();
        assert!(matches!(second.arrive(10 * UNIT_BYTES).await, Err(ApiError::Busy { .. })));
        first.decode(30 * UNIT_BYTES).await.unwrap();
        drop((first, second));
        // A request that is alone may have everything.
        budget.take(0).unwrap().arrive(100 * UNIT_BYTES).await.unwrap();
    }

    #[tokio::test]
    async fn a_request_makes_a_claim_only_once_the_budget_fills() {
        let budget = Budget::new(80 * UNIT_BYTES);
        let uses = || (budget.used_bytes() / UNIT_BYTES, budget.units.total());
        let mut held = budget.take(2 * UNIT_BYTES).unwrap();
        held.arrive(8 * UNIT_BYTES).await.unwrap();
        assert!(held.request.claim.get().is_none() && uses() == (10, 0), "{held:?}");
        held.grow(1).unwrap();
        assert_eq!(uses(), (11, 11));
        drop(held);
        assert_eq!(uses(), (0, 0));
    }

    #[tokio::test]
    async fn a_lenient_charge_refuses_only_more_than_the_node_has() {
        let budget = Budget::new(100 * UNIT_BYTES);
        let body = budget.take(20 * UNIT_BYTES).unwrap();
        for (units, used) in [(5, Some(25)), (800, Some(40)), (801, None)] {
            let mut piece = body.beside();
            let taken = piece.decode_leniently(units * UNIT_BYTES).await;
            assert_eq!(taken.ok().map(|()| budget.used_bytes() / UNIT_BYTES), used);
        }
        drop(body);
        assert_eq!(budget.peaks_bytes(), 40 * UNIT_BYTES as u64);
    }

    #[tokio::test]
    async fn a_lenient_charge_leaves_the_whole_budget_to_its_request() {
        let budget = Budget::new(100 * UNIT_BYTES);
        let mut held = budget.take(20 * UNIT_BYTES).unwrap();
        held.decode_leniently(50 * UNIT_BYTES).await.unwrap();
        (0..8).for_each(|_| held.grow(10 * UNIT_BYTES).unwrap());
        assert_eq!(budget.used_bytes(), 100 * UNIT_BYTES);
        assert!(matches!(held.grow(1), Err(ApiError::TooLarge(_))));
    }

    #[test]
    fn refuses_and_gives_back() {
        let budget = Budget::new(10 * UNIT_BYTES);
        let mut held = budget.take(6 * UNIT_BYTES).unwrap();
        assert!(matches!(budget.take(5 * UNIT_BYTES), Err(ApiError::Busy { .. })));
        held.grow(4 * UNIT_BYTES).unwrap();
        assert_eq!(budget.used_bytes(), 10 * UNIT_BYTES);
        let other = budget.take(1).unwrap_err();
        assert!(matches!(other, ApiError::Busy { .. }));
        // Repeating what can never fit would not help.
        assert!(matches!(held.grow(1), Err(ApiError::TooLarge(_))));
        assert!(matches!(held.beside().grow(1), Err(ApiError::TooLarge(_))));
        assert!(matches!(budget.take(11 * UNIT_BYTES), Err(ApiError::TooLarge(_))));
        drop(held);
        assert_eq!(budget.used_bytes(), 0);
    }
}
