//! The state that sources, writer and sender share, and the waits for its changes.
use std::borrow::Cow;
use std::collections::{BTreeMap, VecDeque};
use std::pin::pin;
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError, RwLock};
use std::time::{Duration, Instant};

use tokio::sync::Notify;
use tracing::warn;

use super::Bounds;
use super::backlog::Backlog;
use super::batch::Content;
use super::config::ClientConfig;
use super::folder::{Folder, is_in_memory};
use super::protocol::Protocol;
use super::record::{self, Checkpoints};
use super::streams::Known;
use crate::line;

/// Most bytes of batches that wait for the disk. More would not make the writer faster.
const PENDING_BYTES_MAX: usize = 6 << 20;
/// Least memory of the index, so that a small budget still spans an outage.
const INDEX_BYTES_MIN: usize = 1 << 20;
/// Repairs that the status lists.
const REPAIRS_MAX: usize = 8;

/// Losses by protocol, if it is known, and reason.
pub(super) type Losses = BTreeMap<(Option<Protocol>, Cow<'static, str>), Lost>;

/// One outbox as all its threads see it.
#[derive(Debug)]
pub(super) struct Shared {
    pub(super) name: String,
    /// Without credentials.
    pub(super) url: String,
    pub(super) folder: Folder,
    pub(super) is_in_memory: bool,
    pub(super) batch_bytes: usize,
    pub(super) bounds: Bounds,
    pub(super) opened: Instant,
    /// Readers of a segment hold it from the look-up of an offset to the read. Compaction holds it to swap the file.
    pub(super) offsets: RwLock<()>,
    /// Tells the sender of new requests.
    pub(super) written: Notify,
    /// Tells the prober of changes in the parking.
    pub(super) parked: Notify,
    known: Mutex<Known>,
    state: Mutex<State>,
    work: Condvar,
    changed: Condvar,
    changed_for_tasks: Notify,
}

/// Appends are numbered without a gap. An `_end` is the number behind the last append that it covers.
#[derive(Debug)]
pub(super) struct State {
    bounds: Bounds,
    /// Batches that the writer has not taken yet.
    pub(super) pending: VecDeque<Content>,
    /// Bytes of all batches that are not durable, also those that the writer holds.
    pub(super) pending_bytes: usize,
    /// The newest appended ones.
    pub(super) checkpoints: Checkpoints,
    pub(super) appended_end: u64,
    pub(super) durable_end: u64,
    /// A source waits for the fsync of the appends below this number.
    pub(super) awaited_end: u64,
    pub(super) backlog: Backlog,
    /// Header and snapshot of the open segment. They stay outside the bound, because no acknowledgement frees them.
    pub(super) snapshot_bytes: u64,
    /// Whether the positions files are behind.
    pub(super) is_unsaved: bool,
    /// Only the last batches of sources are taken, and the writer does not wait for more.
    pub(super) is_stopping: bool,
    /// The writer is to do its last work.
    pub(super) is_ending: bool,
    /// The writer has ended.
    pub(super) is_closed: bool,
    pub(super) write_error: Option<String>,
    pub(super) upkeep_error: Option<String>,
    /// The newest failure of a queue that has not succeeded since.
    pub(super) send_error: Option<String>,
    /// The newest failure of a parked stream, while there are any.
    pub(super) parking_error: Option<String>,
    pub(super) parked: Parked,
    pub(super) counts: Counts,
}

/// The content of the parking, for all that must not wait for its file.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Parked {
    /// Whether streams are parked, or were lately refused.
    pub(super) is_active: bool,
    pub(super) streams: u64,
    /// Streams that wait for a higher limit on streams.
    pub(super) refused_streams: u64,
    pub(super) bytes: u64,
    /// Time at which the oldest request was parked, in Unix seconds.
    pub(super) oldest_s: Option<u32>,
}

/// Totals since the start. The losses include those of earlier runs.
#[derive(Debug, Default)]
pub(super) struct Counts {
    /// Acknowledged lines, samples, data points or spans.
    pub(super) items: BTreeMap<Protocol, u64>,
    pub(super) sent_bytes: u64,
    pub(super) retries: u64,
    pub(super) losses: Losses,
    /// Damage of files that has cost nothing.
    pub(super) repairs: Vec<String>,
}

/// Data that will never be stored, for one reason.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Lost {
    pub(super) items: u64,
    pub(super) bytes: u64,
    /// Words about the newest case.
    pub(super) detail: String,
    /// Time of the newest case, in Unix ns.
    pub(super) time_ns: i64,
}

impl Shared {
    pub(super) fn new(folder: Folder, config: &ClientConfig, url: String, bounds: Bounds) -> Self {
        let state = State {
            bounds,
            pending: VecDeque::new(),
            pending_bytes: 0,
            checkpoints: Checkpoints::new(),
            appended_end: 0,
            durable_end: 0,
            awaited_end: 0,
            backlog: Backlog::default(),
            snapshot_bytes: 0,
            is_unsaved: false,
            is_stopping: false,
            is_ending: false,
            is_closed: false,
            write_error: None,
            upkeep_error: None,
            send_error: None,
            parking_error: None,
            parked: Parked::default(),
            counts: Counts::default(),
        };
        Self {
            name: config.name(),
            url,
            is_in_memory: is_in_memory(folder.path()),
            folder,
            batch_bytes: config.batch_bytes(),
            bounds,
            opened: Instant::now(),
            offsets: RwLock::default(),
            written: Notify::new(),
            parked: Notify::new(),
            known: Mutex::new(Known::new(Instant::now())),
            state: Mutex::new(state),
            work: Condvar::new(),
            changed: Condvar::new(),
            changed_for_tasks: Notify::new(),
        }
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn known(&self) -> MutexGuard<'_, Known> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Counts a loss. The next positions make it durable, together with the end of its request.
    pub(super) fn lose(&self, protocol: Option<Protocol>, reason: &'static str, lost: Lost) {
        let mut state = self.lock();
        state.counts.lose(protocol, reason, lost);
        state.is_unsaved = true;
        drop(state);
        self.wake_writer();
    }

    /// Names damage that has cost nothing.
    pub(super) fn note_repair(&self, state: &mut State, detail: String) {
        warn!(client = self.name, detail, "found damage in the outbox");
        if state.counts.repairs.len() < REPAIRS_MAX {
            state.counts.repairs.push(detail);
        }
    }

    pub(super) fn wake_writer(&self) {
        self.work.notify_one();
    }

    /// Lets the writer sleep until it is woken, or until the deadline.
    pub(super) fn sleep<'a>(&self, state: MutexGuard<'a, State>, deadline: Option<Instant>) -> MutexGuard<'a, State> {
        match deadline.map(|deadline| deadline.saturating_duration_since(Instant::now())) {
            Some(time) => self.work.wait_timeout(state, time).unwrap_or_else(PoisonError::into_inner).0,
            None => self.work.wait(state).unwrap_or_else(PoisonError::into_inner),
        }
    }

    /// Wakes all that wait for room, an fsync or an acknowledgement.
    pub(super) fn announce(&self) {
        self.changed.notify_all();
        self.changed_for_tasks.notify_waiters();
    }

    /// Blocks until the condition holds, or for `timeout`. Returns whether it holds.
    pub(super) fn wait(&self, timeout: Duration, holds: impl Fn(&State) -> bool) -> bool {
        let waited = self.changed.wait_timeout_while(self.lock(), timeout, |state| !holds(state));
        holds(&waited.unwrap_or_else(PoisonError::into_inner).0)
    }

    /// Waits until the condition holds. It is cancel-safe.
    pub(super) async fn until(&self, holds: impl Fn(&State) -> bool) {
        loop {
            let mut changed = pin!(self.changed_for_tasks.notified());
            changed.as_mut().enable();
            if holds(&self.lock()) {
                return;
            }
            changed.await;
        }
    }
}

impl State {
    /// Bytes that count against the bound on disk.
    pub(super) fn used_bytes(&self) -> u64 {
        self.backlog.disk_bytes().saturating_sub(self.snapshot_bytes)
    }

    /// Whether the requests take half of the bound on disk, or their index half of its memory.
    pub(super) fn is_half_full(&self) -> bool {
        self.used_bytes() >= self.bounds.disk_bytes / 2 || self.backlog.memory_bytes() >= self.index_bytes_max() / 2
    }

    pub(super) fn index_bytes_max(&self) -> usize {
        (self.bounds.memory_bytes / 4).max(INDEX_BYTES_MIN)
    }

    pub(super) fn has_room(&self, reserve_bytes: u64) -> bool {
        let Bounds { disk_bytes, memory_bytes } = self.bounds;
        let pending_bytes = self.pending_bytes as u64;
        // Half of the memory is for batches, a quarter for the index, and a quarter for requests on their way.
        let fits = pending_bytes < (memory_bytes / 2).clamp(1, PENDING_BYTES_MAX) as u64 + reserve_bytes
            && self.used_bytes() + pending_bytes < disk_bytes.max(1).saturating_add(reserve_bytes);
        let is_well =
            !self.is_stopping && self.write_error.is_none() && self.backlog.memory_bytes() < self.index_bytes_max();
        fits && !self.is_ending && !self.is_closed && (is_well || reserve_bytes > 0)
    }

    /// Returns the end of the appends with this one.
    pub(super) fn append(&mut self, content: Content) -> u64 {
        record::apply(&content.marks, &mut self.checkpoints);
        self.pending_bytes += content.bytes();
        self.pending.push_back(content);
        self.appended_end += 1;
        self.appended_end
    }

    pub(super) fn acknowledged_end(&self) -> u64 {
        self.backlog.oldest().map_or(self.durable_end, |slot| slot.record)
    }

    /// Whether nothing of the appends below `end` waits. Any parked stream may hold lines of them.
    pub(super) fn is_acknowledged(&self, end: u64) -> bool {
        self.acknowledged_end() >= end && self.parked.streams == 0
    }
}

impl Counts {
    pub(super) fn lose(&mut self, protocol: Option<Protocol>, reason: &'static str, lost: Lost) {
        let total = self.losses.entry((protocol, reason.into())).or_default();
        total.items = total.items.saturating_add(lost.items);
        total.bytes = total.bytes.saturating_add(lost.bytes);
        (total.detail, total.time_ns) = (lost.detail, line::now_ns());
    }
}
