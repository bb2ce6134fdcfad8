//! The byte budget of request bodies in flight. Decoders are refused at once; a body that arrives waits a moment for room.
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::error::ApiError;

/// Granularity of the budget, so that a semaphore's u32 can count any memory.
const UNIT_BYTES: usize = 1024;
/// Longest wait of a request for room. Most peaks are over by then, and clients need not repeat the request.
const ROOM_TIMEOUT: Duration = Duration::from_secs(2);
/// Interval at which a waiting request looks for room.
const ROOM_LOOK: Duration = Duration::from_millis(10);
/// Seconds after which a refused client may try again.
const RETRY_AFTER_S: u64 = 5;

/// Bytes that bodies may take at once, compressed and decoded.
#[derive(Clone, Debug)]
pub(crate) struct Budget {
    units: Arc<Semaphore>,
    units_max: usize,
}

/// Bytes held until dropped.
#[derive(Debug)]
pub(crate) struct Held {
    budget: Budget,
    permits: OwnedSemaphorePermit,
    /// Units that the same request holds beside these.
    beside: usize,
    /// Time for which the request has waited for room, in ms.
    waited: Arc<AtomicU64>,
}

fn units_of(bytes: usize) -> u32 {
    u32::try_from(bytes.div_ceil(UNIT_BYTES)).unwrap_or(u32::MAX)
}

impl Budget {
    pub(crate) fn new(bytes_max: usize) -> Self {
        let units_max = bytes_max.div_ceil(UNIT_BYTES).min(Semaphore::MAX_PERMITS);
        Self { units: Arc::new(Semaphore::new(units_max)), units_max }
    }

    /// Takes `bytes` now or refuses: for a while, or for good when the whole budget would not do.
    pub(crate) fn take(&self, bytes: usize) -> Result<Held, ApiError> {
        self.check(bytes)?;
        Ok(Held { budget: self.clone(), permits: self.permits(bytes)?, beside: 0, waited: Arc::default() })
    }

    fn permits(&self, bytes: usize) -> Result<OwnedSemaphorePermit, ApiError> {
        let permits = Arc::clone(&self.units).try_acquire_many_owned(units_of(bytes));
        permits.map_err(|_| ApiError::Busy { retry_after_s: RETRY_AFTER_S })
    }

    /// Fails if `bytes` never fit.
    pub(crate) fn check(&self, bytes: usize) -> Result<(), ApiError> {
        if units_of(bytes) as usize > self.units_max { Err(self.too_large()) } else { Ok(()) }
    }

    fn too_large(&self) -> ApiError {
        let bytes_max = self.units_max * UNIT_BYTES;
        let text =
            format!("the request takes more than {bytes_max} bytes of memory once decoded: send it in smaller pieces");
        ApiError::TooLarge(text)
    }

    /// Bytes taken now.
    pub(crate) fn used_bytes(&self) -> usize {
        (self.units_max - self.units.available_permits()) * UNIT_BYTES
    }
}

impl Held {
    fn units(&self) -> usize {
        self.permits.num_permits() + self.beside
    }

    /// Nothing yet, for a part of the same request that ends earlier.
    pub(crate) fn beside(&self) -> Self {
        let empty = Arc::clone(&self.budget.units).try_acquire_many_owned(0);
        let permits = empty.expect("a semaphore that is never closed always gives no permits");
        Self { budget: self.budget.clone(), permits, beside: self.units(), waited: Arc::clone(&self.waited) }
    }

    /// Takes `bytes` more, for what a body decodes to.
    pub(crate) fn grow(&mut self, bytes: usize) -> Result<(), ApiError> {
        if self.units() + units_of(bytes) as usize > self.budget.units_max {
            return Err(self.budget.too_large());
        }
        self.permits.merge(self.budget.permits(bytes)?);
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

    /// Waits up to [`ROOM_TIMEOUT`] in all for room that leaves `spare` units, or as many as a request of this size can leave.
    async fn grow_soon(&mut self, bytes: usize, spare: usize) -> Result<(), ApiError> {
        let wanted = self.units() + units_of(bytes) as usize;
        let Some(left) = self.budget.units_max.checked_sub(wanted) else { return Err(self.budget.too_large()) };
        let free = units_of(bytes) as usize + spare.min(left);
        loop {
            if self.budget.units.available_permits() >= free {
                match self.grow(bytes) {
                    Err(ApiError::Busy { .. }) => {}
                    done => return done,
                }
            }
            if self.waited.load(Ordering::Relaxed) >= ROOM_TIMEOUT.as_millis() as u64 {
                // A request that holds nearly everything will hardly find more room later.
                let is_large = self.units() > self.budget.units_max / 8 * 7;
                let busy = ApiError::Busy { retry_after_s: RETRY_AFTER_S };
                return Err(if is_large { self.budget.too_large() } else { busy });
            }
            // The semaphore's own queue would keep what is freed from those that do not wait.
            tokio::time::sleep(ROOM_LOOK).await;
            self.waited.fetch_add(ROOM_LOOK.as_millis() as u64, Ordering::Relaxed);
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
        let (_other, mut held) = (large.take(UNIT_BYTES).unwrap(), large.take(79 * UNIT_BYTES).unwrap());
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
