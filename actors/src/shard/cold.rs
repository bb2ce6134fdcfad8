//! Reads the content of evicted blocks from their bucket, through a cache on the disk (ADR 0046).
//!
//! `store` stays synchronous: a read parks its thread while tasks fetch the pages. Nothing here writes to a bucket.

mod cache;
mod fetcher;
mod reader;
mod remote;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, HashMap};
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use trine_bucket::Client;
use trine_store::objects::Object;
use trine_store::read_at::ReadAt;
use trine_store::shard::ObjectSource;

use self::cache::PageCache;
use self::fetcher::Fetcher;
pub(crate) use self::reader::{Failure, QueryReader};
use self::remote::Remote;

/// A node's access to the objects of its evicted blocks.
#[derive(Debug)]
pub(crate) struct Cold {
    pub(crate) cache: PageCache,
    fetcher: Fetcher,
    /// By path. Both halves of a split share an object, and so its pages.
    open: Mutex<HashMap<String, Weak<Remote>>>,
    is_used: AtomicBool,
    /// The folders that do not answer, with the reasons. Their reads fail at once, until the service `tier` finds them again.
    outages: Mutex<BTreeMap<String, String>>,
}

impl Cold {
    /// Touches no file. Requests and the cache's index share `memory_bytes`.
    pub(crate) fn new(store: Option<Client>, data_dir: &Path, disk_bytes: u64, memory_bytes: u64) -> Self {
        Self {
            cache: PageCache::new(data_dir, disk_bytes / 10, memory_bytes / 4),
            fetcher: Fetcher::new(store, memory_bytes / 4 * 3),
            open: Mutex::default(),
            is_used: AtomicBool::new(false),
            outages: Mutex::default(),
        }
    }

    /// Whether this process has opened an evicted block.
    pub(crate) fn is_used(&self) -> bool {
        self.is_used.load(Ordering::Relaxed)
    }

    /// Paths of the objects that replicas or running queries have open.
    pub(crate) fn open_objects(&self) -> Vec<String> {
        lock(&self.open).keys().cloned().collect()
    }

    pub(crate) fn outages(&self) -> MutexGuard<'_, BTreeMap<String, String>> {
        lock(&self.outages)
    }

    /// Requests and bytes since the start.
    pub(crate) fn fetched(&self) -> trine_query::completeness::Fetched {
        self.fetcher.fetched()
    }
}

impl ObjectSource for Cold {
    fn open(self: Arc<Self>, object: &Arc<Object>) -> Arc<dyn ReadAt> {
        self.is_used.store(true, Ordering::Relaxed);
        let mut open = lock(&self.open);
        let known = open.entry(object.path()).or_default();
        let remote = known.upgrade().unwrap_or_else(|| Remote::new(self.clone(), object.clone()));
        *known = Arc::downgrade(&remote);
        remote
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
