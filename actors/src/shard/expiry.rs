//! Retention and time by which leaders expire facts. The service `settings` keeps them up to date.
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use arc_swap::{ArcSwap, ArcSwapOption};
use tokio::time::Instant;
use tracing::error;

use crate::config::retention_periods::{RetentionPeriods, RulesByTenant};

/// Time for which leaders go on without news.
const FRESH: Duration = Duration::from_secs(30);

/// Retention and time that the nodes agree on. Nothing expires by age while they do not.
#[derive(Debug, Default)]
pub struct Expiry {
    agreed: ArcSwapOption<Agreed>,
    failed: AtomicU64,
    /// Unix ms of the last news, or 0 while a clock is in doubt.
    settled_ms: AtomicU64,
    /// Unix ms up to which all shards have copied, by the id of the keep rule.
    pub(crate) copied_ms: ArcSwap<BTreeMap<u64, i64>>,
}

#[derive(Debug)]
struct Agreed {
    ages: Arc<RetentionPeriods>,
    streams: Arc<RulesByTenant>,
    /// Unix ms.
    now_ms: u64,
    at: Instant,
    next_replica: u64,
}

impl Expiry {
    /// Logs and counts a failed search for data to expire or to compact.
    pub(super) fn report_failure(&self, shard: u32, error: &str) {
        error!(shard, error, "the search for data to expire or to compact failed, retrying");
        self.failed.fetch_add(1, Ordering::Relaxed);
    }

    /// Failed searches since the process started.
    pub(crate) fn failed(&self) -> u64 {
        self.failed.load(Ordering::Relaxed)
    }

    /// Sets the retention, the rules for log streams, and the time of now in Unix ms.
    ///
    /// They apply to the replicas below `next_replica` of the same metadata. A later one may be from a restore, which
    /// brings its own retention.
    pub(crate) fn set(
        &self,
        agreed: Option<(Arc<RetentionPeriods>, u64)>,
        streams: Arc<RulesByTenant>,
        next_replica: u64,
    ) {
        self.agreed.store(
            agreed.map(|(ages, now_ms)| Arc::new(Agreed { ages, streams, now_ms, at: Instant::now(), next_replica })),
        );
    }

    pub(crate) fn set_settled(&self, now_ms: Option<u64>) {
        self.settled_ms.store(now_ms.unwrap_or(0), Ordering::Relaxed);
    }

    /// The time in Unix ms that may take cut-offs back. It applies only while [`Self::agreed`] has a retention.
    pub(super) fn settled_ms(&self) -> Option<u64> {
        Some(self.settled_ms.load(Ordering::Relaxed)).filter(|now_ms| *now_ms > 0)
    }

    /// The rules for log streams. They count only while [`Self::agreed`] has a retention.
    pub(crate) fn streams(&self) -> Option<Arc<RulesByTenant>> {
        self.agreed.load().as_ref().map(|agreed| agreed.streams.clone())
    }

    /// The retention, and the time of now in Unix ms. This node's clock may have jumped, so only the time since the last news is
    /// added.
    pub(crate) fn agreed(&self, replica: u64) -> Option<(Arc<RetentionPeriods>, u64)> {
        let agreed = self.agreed.load_full().filter(|agreed| replica < agreed.next_replica)?;
        let since = agreed.at.elapsed();
        (since < FRESH).then(|| (agreed.ages.clone(), agreed.now_ms.saturating_add(since.as_millis() as u64)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_retention_from_before_a_replica_does_not_apply_to_it() {
        let expiry = Expiry::default();
        let ages = Arc::new(RetentionPeriods { all_ms: [1000; 3], tenants_ms: Default::default() });
        expiry.set(Some((ages.clone(), 1)), Arc::default(), 6);
        assert!(expiry.agreed(5).is_some() && expiry.agreed(6).is_none());
        expiry.set(Some((ages, 2)), Arc::default(), 7);
        assert!(expiry.agreed(6).is_some());
    }
}
