//! Places for evaluations: a bound on the groups that a node evaluates at a time. Half of the places are the most that one tenant
//! gets, so that slow groups of a tenant do not delay those of others. Slow groups have lanes of their own, so that they do not
//! delay the quick groups of their tenant either.
use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Duration;

use futures::FutureExt;
use futures::future::BoxFuture;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, timeout_at};

/// Longest evaluation in each lane but the last.
const LANE_LIMITS: [Duration; 2] = [Duration::from_secs(1), Duration::from_secs(10)];

/// Places for quick, slow and very slow evaluations.
pub(super) struct Lanes([Places; LANE_LIMITS.len() + 1]);

impl Lanes {
    /// `of_tenant` groups of each tenant are evaluated at a time in each lane.
    pub(super) fn new(of_tenant: usize) -> Self {
        Self(std::array::from_fn(|_| Places::new(of_tenant)))
    }

    /// Does work in the lane for its usual time. Work that takes longer moves to the next lane. If that one is full, the work is
    /// dropped, and begins again once there is a place.
    pub(super) async fn run<'a, T>(
        &self,
        tenant: &Arc<str>,
        usual: Duration,
        work: impl Fn() -> BoxFuture<'a, T>,
    ) -> T {
        let mut lane = LANE_LIMITS.iter().filter(|limit| usual > **limit).count();
        loop {
            let mut place = self.0[lane].take(tenant).await;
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

/// The places of one lane.
struct Places {
    all: Arc<Semaphore>,
    of_tenant: usize,
    /// Places of each tenant that has one or waits for one.
    tenants: Mutex<HashMap<Arc<str>, Weak<Semaphore>>>,
}

/// A place, which is free again once it is dropped.
struct Place {
    _all: Option<OwnedSemaphorePermit>,
    _of_tenant: Option<OwnedSemaphorePermit>,
}

impl Places {
    fn new(of_tenant: usize) -> Self {
        Self { all: Arc::new(Semaphore::new(of_tenant * 2)), of_tenant, tenants: Mutex::default() }
    }

    async fn take(&self, tenant: &Arc<str>) -> Place {
        // The tenant's own place comes first, so that nobody waits with a place of all. No semaphore is ever closed.
        let of_tenant = self.tenant(tenant).acquire_owned().await.ok();
        Place { _all: self.all.clone().acquire_owned().await.ok(), _of_tenant: of_tenant }
    }

    fn tenant(&self, tenant: &Arc<str>) -> Arc<Semaphore> {
        let mut tenants = self.tenants.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(known) = tenants.get(tenant).and_then(Weak::upgrade) {
            return known;
        }
        tenants.retain(|_, places| places.strong_count() > 0);
        let places = Arc::new(Semaphore::new(self.of_tenant));
        tenants.insert(tenant.clone(), Arc::downgrade(&places));
        places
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
            lanes.run(tenant, Duration::from_secs(usual_s), work).await;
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
        drop(other);
        drop(places.take(&b).await);
        assert_eq!(places.tenants.lock().unwrap().len(), 1, "tenants without groups are forgotten");
    }
}
