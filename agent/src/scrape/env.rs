//! One node as the environment of scraping: it owns every target, and has no store to ask for the past.
use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use trine_collect::scrape::{Memory, Policy, Samples, ScrapeEnv, Terms};
use trine_store::model::{Labels, Slot};

use super::delivery::Delivery;
use crate::line::{self, now_ns};

/// The only shard, and the only term in which the agent leads it.
const LEAD: (u32, u64) = (0, 1);
/// Longest sleep between two looks at the clock, which may jump.
const STEP_MS: i64 = 5_000;
/// Most bytes of the labels of a series. The receiver applies its own limits.
const SERIES_BYTES_MAX: usize = 64 << 10;
/// Time for which the last scrape of a target is remembered. Series end by themselves well before that.
const REMEMBER_MS: u64 = 15 * 60_000;

/// Tenant and labels of a target.
type TargetKey = (Arc<str>, Labels);

pub(super) struct NodeEnv {
    pub(super) delivery: Delivery,
    external_labels: Mutex<Arc<line::Labels>>,
    /// Unix ms of the last scrape of each target.
    scraped: Mutex<HashMap<TargetKey, i64>>,
}

impl NodeEnv {
    pub(super) fn new(delivery: Delivery) -> Self {
        Self { delivery, external_labels: Mutex::default(), scraped: Mutex::default() }
    }

    pub(super) fn set_external_labels(&self, labels: line::Labels) {
        *lock(&self.external_labels) = Arc::new(labels);
    }

    fn remember(&self, tenant: &Arc<str>, scrapes: &[Samples]) {
        let now_ms = self.now_ms();
        let mut scraped = lock(&self.scraped);
        scraped.retain(|_, time_ms| time_ms.abs_diff(now_ms) < REMEMBER_MS);
        let last = |scrape: &Samples| Some(((tenant.clone(), scrape.target().clone()), scrape.scraped_ms()?));
        scraped.extend(scrapes.iter().filter_map(last));
    }
}

impl ScrapeEnv for NodeEnv {
    fn now_ms(&self) -> i64 {
        now_ns() / 1_000_000
    }

    async fn reach(&self, time_ms: i64) {
        while let left_ms @ 1.. = time_ms.saturating_sub(self.now_ms()) {
            tokio::time::sleep(Duration::from_millis(left_ms.min(STEP_MS) as u64)).await;
        }
    }

    fn shard_of(&self, _: Slot) -> u32 {
        LEAD.0
    }

    fn led(&self) -> Terms {
        Terms::from([LEAD])
    }

    fn term(&self, _: u32) -> Option<u64> {
        Some(LEAD.1)
    }

    async fn confirm(&self, _: &[u32]) -> Terms {
        self.led()
    }

    fn policy(&self, _: &str) -> Policy {
        Policy {
            times_ms: (i64::MIN, i64::MAX),
            series_bytes_max: SERIES_BYTES_MAX,
            labels_max: [0; 3],
            keeps_start_timestamps: false,
        }
    }

    async fn store(&self, tenant: &Arc<str>, scrapes: Vec<Samples>, until_ms: i64, _: &Memory) -> u64 {
        self.remember(tenant, &scrapes);
        let external = lock(&self.external_labels).clone();
        let patience = Duration::from_millis(until_ms.saturating_sub(self.now_ms()).max(0) as u64);
        self.delivery.deliver(tenant, scrapes, external, patience).await;
        // Only the receiver can tell that a series has another value at the same time.
        0
    }

    async fn last_scrapes(&self, _: &Arc<str>, _: (i64, i64)) -> Option<HashMap<Labels, i64>> {
        // A target without a past is scraped at once, which keeps the gap of a restart short.
        Some(HashMap::new())
    }

    /// The scraper asks before it marks the series of a target as stale. The answer is unknown if another target with
    /// these labels has been scraped since, and the scraper then marks nothing.
    async fn series(&self, tenant: &Arc<str>, labels: &Labels, (from_ms, _): (i64, i64)) -> Option<Vec<Labels>> {
        let has_all = |target: &Labels| labels.iter().all(|(name, value)| target.get(name) == Some(value));
        let is_newer = |(key, time_ms): (&TargetKey, &i64)| *time_ms > from_ms && key.0 == *tenant && has_all(&key.1);
        (!self.delivery.is_stopped() && !lock(&self.scraped).iter().any(is_newer)).then(Vec::new)
    }
}

fn lock<T>(value: &Mutex<T>) -> MutexGuard<'_, T> {
    value.lock().unwrap_or_else(PoisonError::into_inner)
}
