//! A node's access to its object store: the runtime, the keys in force, and the memory of transfers.
use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::runtime::{Handle, Runtime};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::config::{ConfigError, ObjectStoreConfig};
use crate::connect::{Connector, Store};
use crate::error::Error;
use crate::location::Location;
use crate::secrets::{Secrets, Variables};
use crate::transport::{Count, Exchange, Operation, Transport, network};

/// Buffer of one upload or download. It is also the size of an upload's parts.
pub(crate) const TRANSFER_BYTES: usize = 16 << 20;
const TRANSFERS_MAX: usize = 8;
/// Buckets whose clients and tokens are kept.
const BUCKETS_MAX: usize = 16;

/// The access of one node. Clones share all bounds.
#[derive(Clone)]
pub struct Client(Arc<Shared>);

type Stores = BTreeMap<String, Arc<dyn Store>>;

struct Shared {
    home: Location,
    connector: Connector,
    /// Clients by bucket, and the keys that they were built with.
    stores: Mutex<(Secrets, Stores)>,
    transfers: Arc<Semaphore>,
    transfers_count: usize,
    handle: Handle,
    /// Drives the connections, so that their TLS delays no request of a client.
    runtime: Option<Runtime>,
}

impl Client {
    /// Returns `None` for an empty section, and for a directory. Reads no key and sends no request, so a start never waits for the store.
    ///
    /// Transfers hold at most `memory_bytes`, but one of them always runs.
    pub fn new(
        config: &ObjectStoreConfig,
        variables: Variables,
        memory_bytes: u64,
    ) -> Result<Option<Self>, ConfigError> {
        Self::over(config, variables, memory_bytes, || network(&config.ca_file).map_err(not_started))
    }

    pub(crate) fn over(
        config: &ObjectStoreConfig,
        variables: Variables,
        memory_bytes: u64,
        exchange: impl FnOnce() -> Result<Exchange, ConfigError>,
    ) -> Result<Option<Self>, ConfigError> {
        let Some((home, mode)) = config.parse()? else { return Ok(None) };
        let transport = Arc::new(Transport::new(exchange()?, Duration::from_secs(config.timeout_s)));
        let mut runtime = tokio::runtime::Builder::new_multi_thread();
        let runtime = runtime.worker_threads(2).thread_name("bucket").enable_all().build().map_err(not_started)?;
        runtime.spawn_blocking(trine_collect::http::load_system_certificates);
        let transfers_count = (memory_bytes as usize / TRANSFER_BYTES).clamp(1, TRANSFERS_MAX);
        Ok(Some(Self(Arc::new(Shared {
            home,
            connector: Connector { config: config.clone(), mode, variables, transport },
            stores: Mutex::default(),
            transfers: Arc::new(Semaphore::new(transfers_count)),
            transfers_count,
            handle: runtime.handle().clone(),
            runtime: Some(runtime),
        }))))
    }

    /// The folder that the configuration names.
    pub fn home(&self) -> &Location {
        &self.0.home
    }

    pub fn config(&self) -> &ObjectStoreConfig {
        &self.0.connector.config
    }

    pub fn count(&self, operation: Operation) -> Count {
        self.0.connector.transport.count(operation)
    }

    /// Whether the store has asked for fewer requests in the last seconds. Work that can wait should do so.
    pub fn is_throttled(&self) -> bool {
        self.0.connector.transport.open.is_throttled()
    }

    /// Number of threads with which one job should work on many small objects.
    pub fn threads_count(&self) -> usize {
        (self.0.transfers_count * 4).min(16)
    }

    /// Returns the client of a bucket, with the keys that the files have now.
    pub(crate) fn store(&self, bucket: &str) -> Result<Arc<dyn Store>, Error> {
        let connector = &self.0.connector;
        let secrets = Secrets::read(&connector.config, connector.mode, &connector.variables)?;
        let (built_with, stores) = &mut *self.0.stores.lock().unwrap_or_else(PoisonError::into_inner);
        if *built_with != secrets || stores.len() > BUCKETS_MAX {
            *built_with = secrets;
            stores.clear();
        }
        if !stores.contains_key(bucket) {
            stores.insert(bucket.to_owned(), connector.connect(&self.0.home, bucket, built_with)?);
        }
        Ok(stores[bucket].clone())
    }

    pub(crate) fn keeps_deleted(&self, bucket: &str) -> bool {
        self.0.connector.transport.keeps_deleted(bucket)
    }

    /// Blocks until the work is done.
    pub(crate) fn wait<T>(&self, work: impl Future<Output = T>) -> T {
        self.0.handle.block_on(work)
    }

    /// Runs work on the client's threads. Dropping the future ends it.
    pub(crate) async fn run<T: Send + 'static>(
        &self,
        work: impl Future<Output = Result<T, Error>> + Send + 'static,
    ) -> Result<T, Error> {
        let mut task = tokio::task::JoinSet::new();
        task.spawn_on(work, &self.0.handle);
        task.join_next().await.expect("the set has a task").map_err(Error::unexpected)?
    }

    /// Waits for the right to hold [`TRANSFER_BYTES`]. A thread that asks twice may wait for ever.
    pub(crate) fn begin_transfer(&self) -> Option<OwnedSemaphorePermit> {
        self.wait(self.0.transfers.clone().acquire_owned()).ok()
    }
}

impl fmt::Debug for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Client({})", self.0.home)
    }
}

impl Drop for Shared {
    fn drop(&mut self) {
        // The last clone may go in an async task, where a plain drop panics.
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}

fn not_started(error: impl fmt::Display) -> ConfigError {
    ConfigError { key: "url", reason: format!("the client does not start: {error}") }
}
