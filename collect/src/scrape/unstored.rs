//! Times of samples that a node is still going to store. Forwarding stays behind them.
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// The number of promises for each time, in Unix ms.
#[derive(Clone, Debug, Default)]
pub struct Unstored(Arc<Mutex<BTreeMap<i64, usize>>>);

/// Samples that are on their way until this value is dropped.
#[derive(Debug)]
pub struct Promise {
    all: Unstored,
    time_ms: i64,
}

impl Unstored {
    pub fn promise(&self, time_ms: i64) -> Promise {
        *self.counts().entry(time_ms).or_default() += 1;
        Promise { all: self.clone(), time_ms }
    }

    pub fn oldest_ms(&self) -> Option<i64> {
        self.counts().keys().next().copied()
    }

    fn counts(&self) -> MutexGuard<'_, BTreeMap<i64, usize>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Promise {
    fn drop(&mut self) {
        let mut counts = self.all.counts();
        if let Some(count @ 2..) = counts.remove(&self.time_ms) {
            counts.insert(self.time_ms, count - 1);
        }
    }
}
