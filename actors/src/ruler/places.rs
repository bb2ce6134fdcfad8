//! Places for evaluations: a bound on the groups that a node evaluates at a time, which tenants share (ADR 0067). Slow groups
//! have lanes of their own, so that they do not delay the quick groups of their tenant either.
use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures::FutureExt;
use futures::future::BoxFuture;
use tokio::sync::{OwnedSemaphorePermit, oneshot};
use tokio::time::{Instant, timeout_at};
use trine_store::fair::{Claim, Limit, Pool, Report};

use super::lines::Lines;
use super::throttle::Throttle;

/// Longest evaluation in each lane but the last.
const LANE_LIMITS: [Duration; 2] = [Duration::from_secs(1), Duration::from_secs(10)];

/// Tenants that can use all their places at once. The reserve has as many places again.
const FULL_TENANTS: usize = 4;
/// A shorter time until a place counts as no wait.
const WAIT_MIN: Duration = Duration::from_millis(1);

/// Places for quick, slow and very slow evaluations.
pub(super) struct Lanes([Places; LANE_LIMITS.len() + 1]);

impl Lanes {
    /// `of_tenant` groups of each tenant are evaluated at a time in each lane.
    pub(super) fn new(of_tenant: usize) -> Self {
        Self(std::array::from_fn(|_| Places::new(of_tenant)))
    }

    /// The sum of all lanes.
    pub(super) fn report(&self) -> Report {
        let mut all = Report::default();
        for lane in self.0.iter().map(|places| places.pool.report()) {
            all.capacity += lane.capacity;
            for (tenant, of_lane) in lane.tenants {
                let sum = all.tenants.entry(tenant).or_default();
                sum.used += of_lane.used;
                sum.waits += of_lane.waits;
                sum.waited += of_lane.waited;
            }
        }
        all
    }

    /// Does work in the lane for its usual time. Work that takes longer moves to the next lane. If that one is full, the work is
    /// dropped, and begins again once there is a place.
    pub(super) async fn run<'a, T>(
        &self,
        tenant: &Arc<str>,
        usual: Duration,
        throttle: &Throttle,
        work: impl Fn() -> BoxFuture<'a, T>,
    ) -> T {
        let mut lane = LANE_LIMITS.iter().filter(|limit| usual > **limit).count();
        loop {
            let mut place = self.0[lane].take_under(tenant, Some(throttle)).await;
            let began = Instant::now();
            let mut working = work();
            loop {
                let Some(limit) = LANE_LIMITS.get(lane) else { return working.await };
                if let Ok(done) = timeout_at(began + *limit, &mut working).await {
                    return done;
                }
                lane += 1;
                let Some(next) = self.0[lane].take(tenant).now_or_never() else { break };
                drop(std::mem::replace(&mut place, next));
            }
        }
    }
}

/// The places of one lane. A large tenant yields by not getting its place again.
pub(super) struct Places {
    pool: Pool,
    tenants: Lines,
    /// Groups that the pool has refused, oldest first. Each tenant has only the front of its line here, so tenants take turns.
    waiting: Mutex<VecDeque<Waiter>>,
}

struct Waiter {
    claim: Arc<Claim>,
    admitted: oneshot::Sender<()>,
}

/// A place or the wait for one, until it is dropped.
pub(super) struct Place<'a> {
    places: &'a Places,
    claim: Arc<Claim>,
    _of_tenant: Option<OwnedSemaphorePermit>,
}

impl Drop for Place<'_> {
    fn drop(&mut self) {
        let mut waiting = self.places.waiting();
        waiting.retain(|waiter| !Arc::ptr_eq(&waiter.claim, &self.claim));
        self.claim.give(1);
        let pool = &self.places.pool;
        while pool.total() < pool.limit().capacity + pool.limit().reserve {
            let next = waiting.iter().position(|waiter| waiter.claim.take(1).is_ok());
            let Some(waiter) = next.and_then(|position| waiting.remove(position)) else { break };
            // A group that has just stopped waiting gives the place back itself.
            waiter.admitted.send(()).unwrap_or_default();
        }
    }
}

impl Places {
    pub(super) fn new(of_tenant: usize) -> Self {
        let capacity = (of_tenant * FULL_TENANTS) as u64;
        let pool = Pool::new(Limit { capacity, reserve: capacity });
        Self { pool, tenants: Lines::new(of_tenant), waiting: Mutex::default() }
    }

    /// Waits for a place. Safe to cancel.
    pub(super) async fn take(&self, tenant: &Arc<str>) -> Place<'_> {
        self.take_under(tenant, None).await
    }

    async fn take_under(&self, tenant: &Arc<str>, throttle: Option<&Throttle>) -> Place<'_> {
        let began = Instant::now();
        // The tenant's own place comes first, so that no group waits with a shared one.
        let of_tenant = self.tenants.front(tenant).await;
        if let Some(throttle) = throttle {
            throttle.admit(tenant).await;
        }
        let place = Place { places: self, claim: Arc::new(self.pool.claim(tenant)), _of_tenant: of_tenant };
        if let Some(admission) = self.enter(&place.claim) {
            admission.await.unwrap_or_default();
        }
        let waited = began.elapsed();
        if waited >= WAIT_MIN {
            self.pool.count_wait(tenant, waited);
        }
        place
    }

    /// Takes a place, or joins the queue. One lock covers both, so that no place comes free in between.
    fn enter(&self, claim: &Arc<Claim>) -> Option<oneshot::Receiver<()>> {
        let mut waiting = self.waiting();
        claim.take(1).is_err().then(|| {
            let (admitted, admission) = oneshot::channel();
            waiting.push_back(Waiter { claim: claim.clone(), admitted });
            admission
        })
    }

    fn waiting(&self) -> MutexGuard<'_, VecDeque<Waiter>> {
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use futures::future::join_all;

    use super::*;

    /// Begins all groups at once, each with its usual and its present time in seconds. Returns the second at which each ends.
    async fn ends_s(groups: &[(u64, u64)]) -> Vec<u64> {
        let (lanes, tenant, began) = (&Lanes::new(2), &Arc::from("a"), Instant::now());
        let run = |(usual_s, takes_s)| async move {
            let work = || tokio::time::sleep(Duration::from_secs(takes_s)).boxed();
            lanes.run(tenant, Duration::from_secs(usual_s), &Throttle::new(2), work).await;
            began.elapsed().as_secs()
        };
        join_all(groups.iter().copied().map(run)).await
    }

    #[tokio::test(start_paused = true)]
    async fn slow_groups_do_not_delay_a_quick_one() {
        assert_eq!(ends_s(&[(16, 16), (16, 16), (16, 16), (3, 3), (0, 0)]).await, [16, 16, 32, 3, 0]);
        // Groups that have become slow give way after a second, and only those without a place begin again.
        assert_eq!(ends_s(&[(0, 16), (0, 16), (0, 0)]).await, [16, 16, 1]);
        assert_eq!(ends_s(&[(0, 5), (0, 5), (0, 5), (0, 5), (0, 0)]).await, [5, 5, 10, 10, 2]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_small_tenant_waits_for_no_backlog_of_others() {
        // Six tenants leave it a place. Forty take all places, and it waits for two groups of each at most.
        for (tenants, ahead_max) in [(6, 12), (40, 80 + 16)] {
            let (places, order) = (&Places::new(2), &Mutex::new(Vec::new()));
            let run = |tenant: usize| async move {
                let name: Arc<str> = tenant.to_string().into();
                let _place = places.take(&name).await;
                order.lock().unwrap().push(tenant);
                tokio::time::sleep(Duration::from_secs(100)).await;
            };
            join_all((0..tenants * 20).map(|group| group / 20).chain([tenants]).map(run)).await;
            let order = order.lock().unwrap();
            assert!(order[..=ahead_max].contains(&tenants), "{order:?}");
            assert_eq!((places.pool.total(), places.waiting().len()), (0, 0));
        }
    }

    #[tokio::test]
    async fn a_tenant_leaves_places_to_the_others() {
        let places = Places::new(2);
        let [a, b]: [Arc<str>; 2] = ["a".into(), "b".into()];
        let held = [places.take(&a).await, places.take(&a).await];
        assert!(places.take(&a).now_or_never().is_none());
        let other = places.take(&b).now_or_never();
        assert!(other.is_some());
        drop(held);
        assert!(places.take(&a).now_or_never().is_some());
    }

    #[tokio::test]
    async fn a_throttled_group_holds_no_shared_place_and_begins_once_the_node_recovers() {
        let (places, throttle) = (Places::new(2), Throttle::new(2));
        let [busy, small]: [Arc<str>; 2] = ["busy".into(), "small".into()];
        (0..50).for_each(|_| throttle.tick(Duration::from_secs(1), true));
        throttle.charge(&busy, 100.0);
        let mut waiting = places.take_under(&busy, Some(&throttle)).boxed();
        assert!((&mut waiting).now_or_never().is_none());
        assert_eq!(places.pool.total(), 0);
        assert!(places.take_under(&small, Some(&throttle)).now_or_never().is_some());
        (0..50).for_each(|_| throttle.tick(Duration::ZERO, true));
        assert!(!throttle.is_on());
        assert!(waiting.now_or_never().is_some());
    }
}
