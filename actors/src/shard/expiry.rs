//! Retention and time by which leaders expire facts. The service `settings` keeps them up to date.
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use arc_swap::ArcSwapOption;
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
}

#[derive(Debug)]
struct Agreed {
    ages: Arc<RetentionPeriods>,
    streams: Arc<RulesByTenant>,
    /// Unix ms.
    now_ms: u64,
    at: Instant,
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
    pub(crate) fn set(&self, agreed: Option<(Arc<RetentionPeriods>, u64)>, streams: Arc<RulesByTenant>) {
        self.agreed.store(agreed.map(|(ages, now_ms)| Arc::new(Agreed { ages, streams, now_ms, at: Instant::now() })));
    }

    /// The rules for log streams. They count only while [`Self::agreed`] has a retention.
    pub(crate) fn streams(&self) -> Option<Arc<RulesByTenant>> {
        self.agreed.load().as_ref().map(|agreed| agreed.streams.clone())
    }

    /// The retention, and the time of now in Unix ms. This node's clock may have jumped, so only the time since the last news is
    /// added.
    pub(crate) fn agreed(&self) -> Option<(Arc<RetentionPeriods>, u64)> {
        let agreed = self.agreed.load_full()?;
        let since = agreed.at.elapsed();
        (since < FRESH).then(|| (agreed.ages.clone(), agreed.now_ms.saturating_add(since.as_millis() as u64)))
    }
}
