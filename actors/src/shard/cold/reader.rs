//! One fragment's reads of the bucket: its limits, its counts, and its place in the pool.

use std::any::Any;
use std::io;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use tokio::sync::Semaphore;
use trine_query::Error;
use trine_query::cold::{self, ColdReader};
use trine_query::completeness::Fetched;
use trine_query::slots::Turn;
use trine_query::stop::Stop;
use trine_store::read_at::Unavailable;

use super::lock;

/// Requests of one fragment that are open or next in line.
const OPEN_MAX: usize = 32;
/// A scan of cold blocks gets a tenth of a core that it shares with a write or a local query.
const BACKGROUND_NICE: i32 = 10;

/// A fragment's right to run.
pub(crate) trait Place: Send + Sync {
    /// Lets other fragments run during `wait`. Fails if too many wait already.
    fn park(&self, wait: &mut dyn FnMut()) -> Result<(), Error>;

    /// Whether fragments have their bytes and wait for a turn.
    fn is_crowded(&self) -> bool {
        false
    }
}

impl Place for Turn {
    fn park(&self, wait: &mut dyn FnMut()) -> Result<(), Error> {
        self.wait_for_bucket(wait)
    }

    fn is_crowded(&self) -> bool {
        self.has_cold_backlog()
    }
}

/// The cause of a failed read. The engines pass on only its text.
#[derive(Debug)]
pub(crate) enum Failure {
    Outage(String),
    Query(Error),
}

pub(crate) struct QueryReader {
    /// Never 0, which stands for all other readers.
    pub(super) id: u32,
    pub(super) tenant: Arc<str>,
    pub(super) stop: Stop,
    pub(super) open: Arc<Semaphore>,
    pub(super) place: Arc<dyn Place>,
    /// 0: no limit.
    bytes_max: u64,
    /// Bytes that earlier slices of the query have used of the limit.
    used_bytes: u64,
    fetched: Mutex<Fetched>,
    demand: AtomicU64,
    failure: Mutex<Option<Failure>>,
}

impl QueryReader {
    pub(crate) fn new(
        tenant: Arc<str>,
        stop: Stop,
        bytes_max: u64,
        used_bytes: u64,
        place: Arc<dyn Place>,
    ) -> Arc<Self> {
        static NEXT: AtomicU32 = AtomicU32::new(1);
        Arc::new(Self {
            id: NEXT.fetch_add(1, Ordering::Relaxed).max(1),
            tenant,
            stop,
            open: Arc::new(Semaphore::new(OPEN_MAX)),
            place,
            bytes_max,
            used_bytes,
            fetched: Mutex::default(),
            demand: AtomicU64::new(0),
            failure: Mutex::default(),
        })
    }

    /// The reader of this thread. Work in the background has none.
    pub(super) fn current() -> Option<Arc<Self>> {
        let reader: Arc<dyn Any + Send + Sync> = cold::reader()?;
        reader.downcast().ok()
    }

    pub(crate) fn fetched(&self) -> Fetched {
        *lock(&self.fetched)
    }

    pub(crate) fn take_failure(&self) -> Option<Failure> {
        lock(&self.failure).take()
    }

    pub(super) fn fail(reader: Option<&Self>, failure: Failure) -> io::Error {
        let reason = match &failure {
            Failure::Outage(reason) => reason.clone(),
            Failure::Query(error) => error.to_string(),
        };
        if let Some(reader) = reader {
            // Later failures follow from the first.
            lock(&reader.failure).get_or_insert(failure);
        }
        Unavailable(reason).into()
    }

    pub(super) fn count_read(&self, is_miss: bool) {
        if is_miss || self.demand() > 0 {
            self.demand.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Counts a request, unless it is beyond the limit.
    pub(super) fn admit(&self, bytes: u64) -> Result<(), Error> {
        // The caller holds the requests of an object, which other queries read, too.
        self.stop.check_without_pause()?;
        let mut fetched = lock(&self.fetched);
        if self.bytes_max > 0 && fetched.bytes + bytes > self.bytes_max.saturating_sub(self.used_bytes) {
            let mib = self.bytes_max >> 20;
            return Err(Error::Limit {
                message: format!(
                    "the query reads more than {mib} MiB from the bucket; narrow its selector or time range, or raise tier.max_bytes_per_query"
                ),
            });
        }
        *fetched = Fetched { requests: fetched.requests + 1, bytes: fetched.bytes + bytes };
        self.count_read(true);
        Ok(())
    }
}

impl ColdReader for QueryReader {
    /// Uses a thread of its own, because only root can raise a priority again.
    fn in_background(&self, work: &mut (dyn FnMut() + Send)) {
        let (runtime, reader) = (tokio::runtime::Handle::try_current(), cold::reader());
        let lowered = || {
            let _runtime = runtime.as_ref().map(|runtime| runtime.enter());
            // Other systems would slow the whole process.
            if cfg!(target_os = "linux")
                && let Err(error) = rustix::process::nice(BACKGROUND_NICE)
            {
                tracing::debug!(%error, "a scan of cold blocks keeps its priority");
            }
            cold::with_reader(reader, &mut *work);
        };
        let thread = std::thread::Builder::new().name("cold-scan".into()).stack_size(trine_query::depth::STACK_BYTES);
        match std::thread::scope(|scope| thread.spawn_scoped(scope, lowered).map(|thread| thread.join())) {
            Ok(ended) => ended.unwrap_or_else(|panic| std::panic::resume_unwind(panic)),
            Err(_) => work(),
        }
    }

    fn is_crowded(&self) -> bool {
        self.demand() > 0 && self.place.is_crowded()
    }

    fn demand(&self) -> u64 {
        self.demand.load(Ordering::Relaxed)
    }
}
