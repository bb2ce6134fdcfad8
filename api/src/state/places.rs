//! Places for requests of one kind, which tenants share by the rule of [`trine_store::fair`].
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::{Instant, timeout};
use trine_store::fair::{Claim, Full, Limit, Pool};

use crate::error::ApiError;

/// A waiting request asks again after this time, because a holder may have stalled.
const ASK_AGAIN: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(crate) struct Places {
    pub(super) pool: Pool,
    /// The requests in plain words, in the plural.
    name: &'static str,
    freed: Arc<Notify>,
}

/// One place, until it is dropped.
#[derive(Debug)]
pub(crate) struct Place {
    pub(super) claim: Claim,
    name: &'static str,
    freed: Arc<Notify>,
}

impl Places {
    pub(super) fn new(name: &'static str, limit: Limit) -> Self {
        Self { pool: Pool::new(limit), name, freed: Arc::default() }
    }

    pub(super) fn try_take(&self, tenant: &Arc<str>) -> Result<Place, Full> {
        let claim = self.pool.claim(tenant);
        claim.take(1)?;
        Ok(Place { claim, name: self.name, freed: self.freed.clone() })
    }

    /// Waits for a place. Cancel-safe.
    pub(crate) async fn take(&self, tenant: &Arc<str>) -> Place {
        let mut refused_at: Option<Instant> = None;
        loop {
            let freed = self.freed.notified();
            if let Ok(place) = self.try_take(tenant) {
                if let Some(since) = refused_at {
                    self.pool.count_wait(tenant, since.elapsed());
                }
                return place;
            }
            refused_at.get_or_insert_with(Instant::now);
            timeout(ASK_AGAIN, freed).await.unwrap_or_default();
        }
    }
}

impl Place {
    /// The error of a request that must yield its place.
    pub(super) fn refusal(&self) -> ApiError {
        let (count, name) = (self.claim.pool().limit().capacity, self.name);
        let reason =
            format!("all {count} places for {name} are in use, and this tenant must yield one: run fewer at once");
        ApiError::Overloaded { reason }
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        if self.claim.must_yield() {
            self.claim.pool().count_refusals(self.claim.tenant(), 1);
        }
        self.claim.give(1);
        self.freed.notify_waiters();
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use futures::FutureExt;
    use trine_query::memory::Account;

    use super::*;
    use crate::state::running::RunningQueries;

    #[tokio::test]
    async fn a_large_tenant_waits_and_yields_while_a_small_one_is_admitted() {
        let (places, running) = (Places::new("reads", Limit { capacity: 2, reserve: 2 }), RunningQueries::default());
        let large = Arc::<str>::from("large");
        let held = [(); 2].map(|()| running.enter(&large, "promql", "up", Account::unbounded()));
        held.iter().for_each(|listed| listed.hold(places.try_take(&large).unwrap()));
        let mut third = pin!(places.take(&large));
        assert!(third.as_mut().now_or_never().is_none());
        let _small = places.try_take(&"small".into()).unwrap();
        let [first, second] = held.map(|listed| listed.ended().now_or_never());
        assert!(first.unwrap().to_string().contains("all 2 places for reads") && second.is_none());
        let _third = third.now_or_never().unwrap();
        let used = places.pool.report().tenants["large"];
        assert_eq!((used.used, used.waits, used.refusals), (1, 1, 1));
    }
}
