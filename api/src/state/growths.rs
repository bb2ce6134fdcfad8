//! Labels that make metrics grow, remembered for the texts of refused series.
use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};

const LIFE_NS: i64 = 60_000_000_000;
const METRICS_MAX: usize = 1_000;

/// Tenant and metric.
type Key = (Arc<str>, String);

/// Descriptions by tenant and metric, with the time of the look in ns.
#[derive(Debug, Default)]
pub(crate) struct Growths(Mutex<HashMap<Key, (i64, String)>>);

impl Growths {
    /// A description that is not older than a minute.
    pub(crate) fn get(&self, key: &Key, now_ns: i64) -> Option<String> {
        let known = self.0.lock().unwrap_or_else(PoisonError::into_inner).get(key).cloned();
        known.filter(|(at, _)| now_ns.saturating_sub(*at) < LIFE_NS).map(|(_, text)| text)
    }

    pub(crate) fn insert(&self, key: Key, now_ns: i64, text: String) {
        let mut known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if known.len() >= METRICS_MAX {
            known.clear();
        }
        known.insert(key, (now_ns, text));
    }
}
