//! The way to one receiver: batches go to disk, and from there to the receiver until it acknowledges them.
//!
//! One record holds finished request bodies and the checkpoints of the sources up to those lines, under one checksum.
//! Nothing is sent before its fsync. After a crash a source resumes at the newest durable checkpoint, and the
//! requests without an acknowledgement are sent again byte for byte. The files are in docs/formats/agent-outbox.md.
//!
//! ```text
//! sources -> batch -> writer (thread): bodies, record, segment -> backlog -> sender (task): schedule, delivery, nodes
//!                     upkeep: positions, removal, compaction                 answer, refusal, split, set_aside
//!                                                                            limit, streams -> parking -> prober
//! ```
mod answer;
mod backlog;
mod batch;
mod bodies;
mod config;
mod delivery;
mod error;
mod folder;
mod limit;
#[cfg(test)]
pub(crate) mod mock;
mod nodes;
mod parking;
mod positions;
mod prober;
mod progress;
mod protocol;
mod push;
mod receipt;
mod record;
mod recovery;
mod refusal;
mod report;
mod schedule;
mod segment;
mod sender;
mod set_aside;
mod shared;
mod split;
mod streams;
#[cfg(test)]
mod tests;
mod upkeep;
mod writer;

use std::fmt;
use std::ops::Bound;
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::JoinHandle;
use std::time::Duration;

use tokio::task::AbortHandle;
use tracing::{error, warn};

pub use self::batch::Batch;
pub use self::config::{BackoffConfig, ClientConfig};
pub use self::error::{ConfigError, Error, Full};
pub use self::folder::{disk_bytes_default, is_in_memory};
pub use self::protocol::Protocol;
pub use self::receipt::Receipt;
pub use self::recovery::History;
pub use self::report::METRICS;
use self::shared::{Shared, State};
use crate::status::StatusBoard;

/// Bytes above the bounds that take the last batches of stopping sources.
const RESERVE_BYTES: u64 = 4 << 20;

/// Limits of one outbox. The batch that reaches a limit is still taken whole.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Bounds {
    /// Bytes of all segments. See [`disk_bytes_default`].
    pub disk_bytes: u64,
    /// Bytes of batches that wait for the disk, of requests on their way, and of the index of all other requests.
    pub memory_bytes: usize,
}

/// The outbox of one client. It is cheap to clone. Dropping the last clone ends the work without a grace.
#[derive(Clone)]
pub struct Outbox {
    shared: Arc<Shared>,
    workers: Arc<Workers>,
    history: History,
}

/// The thread that writes and the task that sends.
struct Workers {
    shared: Arc<Shared>,
    parking: Arc<parking::Parking>,
    writer: Mutex<Option<JoinHandle<()>>>,
    sender: AbortHandle,
}

impl Outbox {
    /// Locks the folder, reads all that it holds, and starts to send. Call it inside a tokio runtime.
    ///
    /// Damaged files are no error: the outbox names them on the board, and keeps the rest.
    pub fn open(
        dir: impl AsRef<Path>,
        config: &ClientConfig,
        bounds: Bounds,
        board: &StatusBoard,
    ) -> Result<Self, Error> {
        let nodes = nodes::Nodes::new(config)?;
        let folder = folder::Folder::lock(dir.as_ref())?;
        let shared = Arc::new(Shared::new(folder, config, nodes.shown_url(), bounds));
        if shared.is_in_memory {
            warn!(
                folder = %dir.as_ref().display(),
                "the outbox is in memory (tmpfs): a reboot empties it, and its bytes count against the memory limit; \
                 set --state-dir to a folder on a disk"
            );
        }
        let recovered = recovery::recover(&shared)?;
        let history = recovered.history;
        let parking = Arc::new(parking::Parking::open(shared.clone(), config.backoff_config)?);
        let writer = writer::Writer::new(shared.clone(), config, recovered);
        let writer = std::thread::Builder::new().name("outbox".to_owned()).spawn(|| writer.run());
        let writer = Mutex::new(Some(writer.map_err(Error::Thread)?));
        let courier = delivery::Courier::new(shared.clone(), nodes, parking.clone());
        let sender = tokio::spawn(sender::run(courier, config.backoff_config)).abort_handle();
        board.add(&shared);
        Ok(Self { workers: Arc::new(Workers { shared: shared.clone(), parking, writer, sender }), shared, history })
    }

    /// Name of the client.
    pub fn name(&self) -> &str {
        &self.shared.name
    }

    /// The locked folder. A source may keep files there that belong to its checkpoints.
    pub fn dir(&self) -> &Path {
        self.shared.folder.path()
    }

    /// The bound of all segments.
    pub fn disk_bytes_max(&self) -> u64 {
        self.shared.bounds.disk_bytes
    }

    /// The newest appended state of each key that begins with `prefix`, by key. The keys are whole.
    pub fn checkpoints(&self, prefix: &str) -> Vec<(String, Vec<u8>)> {
        let state = self.shared.lock();
        let from = state.checkpoints.range::<str, _>((Bound::Included(prefix), Bound::Unbounded));
        from.take_while(|(key, _)| key.starts_with(prefix))
            .map(|(key, state)| (key.to_string(), state.to_vec()))
            .collect()
    }

    /// State of the folder at the time of [`Self::open`].
    pub fn history(&self) -> History {
        self.history
    }

    /// An empty batch. A source keeps it, and fills it again after each append.
    pub fn batch(&self) -> Batch {
        Batch::new(self.shared.batch_bytes)
    }

    /// Takes the content of the batch, or leaves it there if the outbox is full. It never waits.
    ///
    /// Appends become durable in their order. The outbox joins small ones, so a source need not hold lines back.
    pub fn try_append(&self, batch: &mut Batch) -> Result<Receipt, Full> {
        self.append(batch, 0)
    }

    /// Appends like [`Self::try_append`], and may use a small reserve above the bounds. It is for a source that stops.
    pub fn append_last(&self, batch: &mut Batch) -> Result<Receipt, Full> {
        self.append(batch, RESERVE_BYTES)
    }

    fn append(&self, batch: &mut Batch, reserve_bytes: u64) -> Result<Receipt, Full> {
        let state = self.shared.lock();
        if batch.is_empty() {
            return Ok(Receipt::new(self.shared.clone(), state.appended_end));
        }
        if !state.has_room(reserve_bytes) {
            return Err(Full);
        }
        // Other sources and the writer must not wait for the copy.
        drop(state);
        let content = batch.content().clone();
        let mut state = self.shared.lock();
        if !state.has_room(reserve_bytes) {
            return Err(Full);
        }
        let end = state.append(content);
        drop(state);
        self.shared.wake_writer();
        batch.clear();
        Ok(Receipt::new(self.shared.clone(), end))
    }

    /// Whether an append of any size would succeed now.
    pub fn has_room(&self) -> bool {
        self.shared.lock().has_room(0)
    }

    /// Blocks until the outbox has room, or for `timeout`. Returns whether it has room.
    pub fn wait_for_room(&self, timeout: Duration) -> bool {
        self.shared.wait(timeout, |state| state.has_room(0))
    }

    /// Waits until the outbox has room, which a stopped one never has. It is cancel-safe.
    pub async fn room(&self) {
        self.shared.until(|state| state.has_room(0)).await;
    }

    /// Writes what is appended, sends for at most `grace`, stores the positions and unlocks the folder.
    ///
    /// Requests without an acknowledgement stay in the folder for the next start. Later appends get [`Full`].
    pub async fn stop(&self, grace: Duration) {
        self.shared.lock().is_stopping = true;
        self.shared.wake_writer();
        // A limit on streams does not pass within the grace.
        let is_sent = |state: &State| {
            state.acknowledged_end() == state.appended_end && state.parked.streams == state.parked.refused_streams
        };
        let waited = tokio::time::timeout(grace, self.shared.until(|state| state.is_closed || is_sent(state))).await;
        let parked_bytes = self.shared.lock().parked.bytes;
        if waited.is_err() || parked_bytes > 0 {
            let bytes = self.shared.lock().backlog.waiting_bytes() + parked_bytes;
            warn!(client = self.name(), bytes, "requests stay in the outbox until the next start");
        }
        let workers = self.workers.clone();
        if let Err(error) = tokio::task::spawn_blocking(move || workers.end()).await {
            error!(client = self.name(), %error, "the outbox did not stop in order");
        }
    }
}

impl Workers {
    fn end(&self) {
        self.sender.abort();
        self.parking.close();
        self.shared.lock().is_ending = true;
        self.shared.wake_writer();
        // The guard makes a second caller wait, too, until the folder is unlocked.
        let mut writer = self.writer.lock().unwrap_or_else(PoisonError::into_inner);
        if writer.take().is_some_and(|writer| writer.join().is_err()) {
            error!(client = self.shared.name, "the writer of the outbox has panicked");
        }
    }
}

impl Drop for Workers {
    fn drop(&mut self) {
        self.end();
    }
}

impl fmt::Debug for Outbox {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.debug_struct("Outbox").field("name", &self.name()).finish_non_exhaustive()
    }
}

/// Reads any bytes as a segment, a record, a positions file, parked requests, a request and an answer.
#[doc(hidden)]
pub fn fuzz(bytes: &[u8]) {
    use std::hint::black_box;
    black_box(segment::scan(0, bytes).is_ok());
    black_box(record::Payload::decode(bytes).is_ok());
    black_box(positions::Positions::decode(bytes).is_ok());
    black_box(positions::Positions::decode_fields(bytes).is_ok());
    parking::fuzz(bytes);
    black_box(answer::partial_success(bytes));
    for protocol in Protocol::ALL {
        black_box(split::halves(protocol, bytes));
        black_box(streams::keys(&backlog::QueueKey { protocol, tenant: "".into() }, bytes));
        streams::put_joined(protocol, &[bytes.to_vec()], &mut Vec::new());
    }
    let (answer, request) = bytes.split_at(memchr::memchr(0, bytes).unwrap_or(bytes.len()));
    black_box(limit::Limit::from_answer(&String::from_utf8_lossy(answer), 1, false));
    let streams = push::decode(request.get(1..).unwrap_or_default()).unwrap_or_default();
    black_box(refusal::find(&String::from_utf8_lossy(answer), &streams));
}
