//! Sends the requests of cold reads: within the node's memory, in turns among tenants, and twice if one is slow.

use std::collections::HashMap;
use std::ops::Range;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, sleep};
use trine_bucket::{ANSWER_BYTES_MAX, Client};
use trine_query::completeness::Fetched;
use trine_store::objects::Object;

use super::cache::PAGE_BYTES;
use super::lock;
use super::reader::QueryReader;
use crate::backup::{BackupError, Directory};

/// Requests of all cold reads. Uploads and backups have the rest of the client's 64.
const OPEN_MAX: usize = 56;
/// Requests of one tenant that are open or next in line.
const TENANT_OPEN_MAX: usize = 48;
/// The same while scans wait for a core. More requests would only take CPU from local queries.
const CROWDED_OPEN_MAX: usize = 8;
/// At most one of so many requests is sent twice.
const REPEATED_ONE_OF: u32 = 20;
/// A request to a fast store is not repeated sooner than this.
const REPEAT_AFTER_MIN: Duration = Duration::from_millis(50);
/// A share that hangs for so long counts as an outage.
const DIRECTORY_TIMEOUT: Duration = Duration::from_secs(15);

#[derive(Debug)]
pub(super) struct Fetcher {
    store: Option<Client>,
    open: Arc<Semaphore>,
    /// A permit for each byte.
    memory: Arc<Semaphore>,
    tenants: Mutex<HashMap<Arc<str>, Arc<Semaphore>>>,
    history: Mutex<History>,
}

#[derive(Debug, Default)]
struct History {
    fetched: Fetched,
    /// Estimates, by the logarithm of a request's pages.
    medians: [Option<Duration>; 8],
    /// Each request adds one, and a repetition costs [`REPEATED_ONE_OF`].
    credit: u32,
}

impl Fetcher {
    pub(super) fn new(store: Option<Client>, memory_bytes: u64) -> Self {
        let memory =
            Arc::new(Semaphore::new((memory_bytes as usize).clamp(ANSWER_BYTES_MAX, OPEN_MAX * ANSWER_BYTES_MAX)));
        Self {
            store,
            open: Arc::new(Semaphore::new(OPEN_MAX)),
            memory,
            tenants: Mutex::default(),
            history: Mutex::default(),
        }
    }

    pub(super) fn fetched(&self) -> Fetched {
        lock(&self.history).fetched
    }

    /// Waits for a request's turn. Each queue lets only a few requests into the next one, so no query or tenant fills that.
    pub(super) async fn turn(&self, reader: Option<&QueryReader>, bytes: u64) -> Vec<OwnedSemaphorePermit> {
        let is_crowded = reader.is_some_and(|reader| reader.place.is_crowded());
        let weight = if is_crowded { (TENANT_OPEN_MAX / CROWDED_OPEN_MAX) as u32 } else { 1 };
        let own = reader.map(|reader| [(reader.open.clone(), 1), (self.of_tenant(&reader.tenant), weight)]);
        let mut permits = Vec::new();
        for (queue, count) in
            own.into_iter().flatten().chain([(self.open.clone(), 1), (self.memory.clone(), bytes as u32)])
        {
            permits.extend(queue.acquire_many_owned(count).await);
        }
        permits
    }

    fn of_tenant(&self, tenant: &Arc<str>) -> Arc<Semaphore> {
        let mut tenants = lock(&self.tenants);
        tenants.retain(|_, queue| Arc::strong_count(queue) > 1);
        tenants.entry(tenant.clone()).or_insert_with(|| Arc::new(Semaphore::new(TENANT_OPEN_MAX))).clone()
    }

    /// Reads a range. Only [`BackupError::Damaged`] says something about the object.
    pub(super) async fn fetch(&self, object: &Object, range: Range<u64>) -> Result<Bytes, BackupError> {
        let directory = Directory::new(&object.folder, self.store.as_ref())?;
        let bytes = range.end - range.start;
        let class = bytes.div_ceil(PAGE_BYTES).max(1).ilog2() as usize;
        let median = lock(&self.history).medians[class];
        let started = Instant::now();
        let second = async {
            let (Some(median), Some(_)) = (median, directory.bucket()) else { return None };
            sleep(REPEAT_AFTER_MIN.max(3 * median)).await;
            let _held = self.memory.try_acquire_many(bytes as u32).ok()?;
            lock(&self.history).spend_credit()?;
            directory.read_range(object, range.clone()).await.ok()
        };
        let read = tokio::select! {
            biased;
            read = directory.read_range(object, range.clone()) => read?,
            Some(read) = second => read,
            () = sleep(DIRECTORY_TIMEOUT), if directory.bucket().is_none() => {
                return Err(BackupError::interrupted(format!("{} does not answer", object.folder)));
            }
        };
        lock(&self.history).add(class, bytes, started.elapsed());
        Ok(read)
    }
}

impl History {
    fn add(&mut self, class: usize, bytes: u64, took: Duration) {
        self.fetched.requests += 1;
        self.fetched.bytes += bytes;
        self.credit = (self.credit + 1).min(8 * REPEATED_ONE_OF);
        let median = self.medians[class].get_or_insert(took);
        *median = if took > *median { *median * 9 / 8 } else { *median * 8 / 9 };
    }

    fn spend_credit(&mut self) -> Option<()> {
        self.credit = self.credit.checked_sub(REPEATED_ONE_OF)?;
        self.fetched.requests += 1;
        Some(())
    }
}
