//! A scrape job in force, with everything that its targets share.
use std::hash::Hash;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError, Weak};

use hashbrown::HashMap;
use trine_query::targets::MetricFamily;

use crate::config::ScrapeConfig;
use crate::http::{HttpClient, HttpError};

/// Metadata is stored again after this time, so that it does not expire.
const FAMILIES_AGAIN_MS: i64 = 5 * 60_000;
/// A table is not swept before it has so many entries.
const SWEPT_MIN: usize = 1024;

pub struct Job {
    pub config: ScrapeConfig,
    /// Tenant of the targets that name none.
    pub(super) tenant: Arc<str>,
    pub(super) client: HttpClient,
    /// Targets of the job on all nodes.
    pub(super) target_count: AtomicU64,
    /// Labels of series without those of their target. Targets of one program have mostly the same.
    pub(super) labels: Shared<u128, [u8]>,
    pub(super) families: Shared<u64, Families>,
}

impl Job {
    pub fn new(config: ScrapeConfig, tenant: Arc<str>) -> Result<Self, HttpError> {
        let (target_count, labels, families) = Default::default();
        Ok(Self { client: HttpClient::new(&config.http)?, config, tenant, target_count, labels, families })
    }
}

/// The metric families of a page.
#[derive(Debug)]
pub(super) struct Families {
    /// Hash of the tenant and of all families.
    pub(super) digest: u64,
    pub(super) all: Vec<MetricFamily>,
    stored_ms: AtomicI64,
}

impl Families {
    pub(super) fn new(digest: u64, all: Vec<MetricFamily>) -> Self {
        Self { digest, all, stored_ms: AtomicI64::new(i64::MIN) }
    }

    /// Whether the caller is to store them now.
    pub(super) fn take_turn(&self, now_ms: i64) -> bool {
        let due = |stored_ms: i64| (now_ms >= stored_ms.saturating_add(FAMILIES_AGAIN_MS)).then_some(now_ms);
        self.stored_ms.try_update(Ordering::Relaxed, Ordering::Relaxed, due).is_ok()
    }
}

/// Values by their digests, for as long as a target has them.
pub(super) struct Shared<K, V: ?Sized>(Mutex<(HashMap<K, Weak<V>>, usize)>);

impl<K, V: ?Sized> Default for Shared<K, V> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<K: Hash + Eq, V: ?Sized> Shared<K, V> {
    pub(super) fn get(&self, digest: &K) -> Option<Arc<V>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).0.get(digest)?.upgrade()
    }

    pub(super) fn insert(&self, digest: K, value: Arc<V>) -> Arc<V> {
        let (table, alive) = &mut *self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if table.len() >= SWEPT_MIN.max(2 * *alive) {
            table.retain(|_, value| value.strong_count() > 0);
            *alive = table.len();
        }
        table.insert(digest, Arc::downgrade(&value));
        value
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use crate::config::parse;

    /// The job `j` of the tenant `t`, with settings in YAML's flow style.
    pub(in super::super) fn job(settings: &str) -> Job {
        let mut config = parse(format!("scrape_configs: [{{job_name: j, {settings}}}]").into_bytes()).unwrap();
        Job::new(config.scrape_configs.remove(0), Arc::from("t")).unwrap()
    }
}
