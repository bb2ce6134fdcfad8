//! The thread that makes appended batches durable. All batches that wait become one record with one fsync.
use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt;
use std::sync::Arc;
use std::time::{Duration, Instant};

use tracing::{error, info, warn};
use trine_store::error_chain;

use super::batch::Content;
use super::bodies::Encoder;
use super::config::ClientConfig;
use super::error::Error;
use super::positions::Positions;
use super::record::{self, Checkpoints, Header, Payload, RecordBuilder};
use super::recovery::{OpenSegment, Recovered};
use super::segment;
use super::shared::{Shared, State};
use crate::line;

/// Size from which a segment takes no further record. The start reads one segment at a time into memory.
const SEGMENT_BYTES_MAX: u64 = 4 << 20;
/// Bytes of batches in one record, before compression. Only the last batch goes beyond them.
const RECORD_BYTES: usize = 3 << 20;
/// Time from one small record to the next. It turns a trickle of appends into few fsyncs and requests.
const PACE: Duration = Duration::from_millis(20);
/// The same while [`BEHIND_COUNT`] requests wait. Fewer, larger requests let the sender catch up.
const PACE_BEHIND: Duration = Duration::from_millis(250);
const BEHIND_COUNT: u64 = 64;
/// Pause after the disk has refused a write.
pub(super) const DISK_PAUSE: Duration = Duration::from_millis(250);

/// Owner of the files of an outbox.
#[derive(Debug)]
pub(super) struct Writer {
    pub(super) shared: Arc<Shared>,
    encoder: Encoder,
    batch_wait: Duration,
    /// If there is one, its snapshot is durable, and the marks of all earlier segments are no longer needed.
    pub(super) open: Option<OpenSegment>,
    /// Checkpoints behind the last durable record.
    pub(super) durable: Checkpoints,
    pub(super) positions: Positions,
    /// Index of the positions file that is written first.
    pub(super) spare: usize,
    /// `folded_end` of the positions that both files hold.
    pub(super) saved_end: u64,
    pub(super) saved_at: Option<Instant>,
    pub(super) upkeep_failed_at: Option<Instant>,
    tried_at: Option<Instant>,
}

impl Writer {
    pub(super) fn new(shared: Arc<Shared>, config: &ClientConfig, recovered: Recovered) -> Self {
        let Recovered { positions, spare, open, .. } = recovered;
        let durable = shared.lock().checkpoints.clone();
        Self {
            encoder: Encoder { external_labels: config.external_labels.clone(), message_bytes_max: shared.batch_bytes },
            batch_wait: config.batchwait,
            shared,
            open,
            durable,
            positions,
            spare,
            saved_end: 0,
            saved_at: None,
            upkeep_failed_at: None,
            tried_at: None,
        }
    }

    pub(super) fn run(mut self) {
        loop {
            let shared = self.shared.clone();
            let mut state = shared.lock();
            let (is_write_due, is_upkeep_due) = loop {
                let now = Instant::now();
                let deadlines = [self.write_due(&state, now), self.upkeep_due(&state, now)];
                let [write, upkeep] = deadlines.map(|deadline| deadline.is_some_and(|deadline| deadline <= now));
                if write || upkeep || state.is_ending {
                    break (write, upkeep);
                }
                state = shared.sleep(state, deadlines.into_iter().flatten().min());
            };
            if state.is_ending {
                drop(state);
                return self.end();
            }
            drop(state);
            if is_upkeep_due {
                self.keep_up();
            }
            if is_write_due {
                self.write_pending();
            }
        }
    }

    fn end(&mut self) {
        while self.write_pending() {}
        if let bytes @ 1.. = self.shared.lock().pending_bytes {
            error!(client = self.shared.name, bytes, "batches could not be written; files and journal are read again");
        }
        if self.shared.lock().is_unsaved
            && let Err(error) = self.save_positions()
        {
            warn!(client = self.shared.name, error = error_chain(&error), "the next start repeats some requests");
        }
    }

    /// Time of the next record. `None` if no batch waits.
    fn write_due(&self, state: &State, now: Instant) -> Option<Instant> {
        state.pending.front()?;
        let is_large = state.pending_bytes >= self.shared.batch_bytes / 2 || !state.has_room(0);
        let pause = match () {
            () if state.write_error.is_some() => DISK_PAUSE,
            () if is_large => Duration::ZERO,
            () if state.backlog.waiting_count() >= BEHIND_COUNT => PACE_BEHIND.min(self.batch_wait),
            () if state.awaited_end > state.durable_end => Duration::ZERO,
            () => PACE.min(self.batch_wait),
        };
        Some(self.tried_at.map_or(now, |tried_at| tried_at + pause))
    }

    /// Writes one record. Returns whether there was one, and the disk took it.
    fn write_pending(&mut self) -> bool {
        let shared = self.shared.clone();
        let mut state = shared.lock();
        let mut batches = Vec::new();
        let mut bytes = 0;
        while bytes < RECORD_BYTES
            && let Some(batch) = state.pending.pop_front()
        {
            bytes += batch.bytes();
            batches.push(batch);
        }
        let number = state.durable_end;
        drop(state);
        if batches.is_empty() {
            return false;
        }
        self.tried_at = Some(Instant::now());
        let written = self.write(number, &batches);
        let mut state = shared.lock();
        match &written {
            Ok(()) => {
                state.durable_end += batches.len() as u64;
                state.pending_bytes -= bytes;
                state.is_unsaved = true;
                if state.write_error.take().is_some() {
                    info!(client = shared.name, "the disk under the outbox takes writes again");
                }
            }
            Err(error) => {
                batches.into_iter().rev().for_each(|batch| state.pending.push_front(batch));
                let error = error_chain(error);
                if state.write_error.replace(error.clone()).is_none() {
                    warn!(client = shared.name, error, "the outbox cannot be written, so sources wait; check the disk");
                }
            }
        }
        drop(state);
        shared.written.notify_one();
        shared.announce();
        written.is_ok()
    }

    /// Makes the batches durable, and adds their requests to the backlog.
    fn write(&mut self, number: u64, batches: &[Content]) -> Result<(), Error> {
        let shared = self.shared.clone();
        let segment_bytes = (shared.bounds.disk_bytes / 8).min(SEGMENT_BYTES_MAX);
        // A file that a user has removed takes writes, but the sender could not read them.
        let is_usable = |open: &OpenSegment| {
            open.bytes - open.snapshot_bytes <= segment_bytes.max(open.snapshot_bytes.min(SEGMENT_BYTES_MAX))
                && open.file.metadata().is_ok_and(|file| file.nlink() > 0)
        };
        let open = match self.open.take().filter(is_usable) {
            Some(open) => open,
            None => self.start_segment(number)?,
        };
        let open = self.open.insert(open);
        let name = segment::name(open.number);
        let failed = |action| Error::file(action, shared.folder.join(&name));

        let marks = batches.iter().flat_map(|batch| &batch.marks);
        let marks: BTreeMap<&str, Option<&[u8]>> = marks.map(|(key, state)| (&**key, state.as_deref())).collect();
        let mut record = RecordBuilder::new(marks.into_iter());
        let now = Instant::now();
        let is_known = |key| shared.known().contains(key, now);
        self.encoder.encode(batches, &is_known, &mut record).map_err(failed("compress for"))?;
        let header = Header { is_snapshot: false, number, end: number + batches.len() as u64, written_s: now_s() };
        let bytes = record.finish(header, open.number, open.bytes).map_err(failed("write"))?;
        let payload = Payload::decode(&bytes[record::HEADER_BYTES..]);
        let payload = payload.map_err(std::io::Error::other).map_err(failed("check a record for"))?;

        if let Err(error) = shared.folder.write(&open.file, &name, &bytes, open.bytes) {
            // The next try writes all bytes again, because a failed fsync may have dropped any of them.
            open.file.set_len(open.bytes).map_err(failed("shorten"))?;
            return Err(error);
        }
        let offset = open.bytes as usize;
        open.bytes += bytes.len() as u64;
        batches.iter().for_each(|batch| record::apply(&batch.marks, &mut self.durable));
        let mut state = shared.lock();
        state.backlog.set_size(open.number, open.bytes);
        state.backlog.add((number, offset), &payload, shared.opened.elapsed().as_secs_f32(), |_| true);
        Ok(())
    }

    /// Makes a segment that begins with all checkpoints. The caller has given up the open one.
    pub(super) fn start_segment(&self, number: u64) -> Result<OpenSegment, Error> {
        let folder = &self.shared.folder;
        self.shared.lock().snapshot_bytes = 0;
        let name = segment::name(number);
        let snapshot = RecordBuilder::new(self.durable.iter().map(|(key, state)| (&**key, Some(&**state))));
        let header = Header { is_snapshot: true, number, end: number, written_s: now_s() };
        let snapshot = snapshot.finish(header, number, segment::HEADER_BYTES as u64);
        let bytes = [segment::header(), snapshot.map_err(Error::file("write", folder.join(&name)))?].concat();
        let file = folder.open(&name)?;
        if let Err(error) = folder.write(&file, &name, &bytes, 0).and_then(|()| folder.sync()) {
            folder.remove(&name)?;
            return Err(error);
        }
        let bytes = bytes.len() as u64;
        let mut state = self.shared.lock();
        state.backlog.set_size(number, bytes);
        state.snapshot_bytes = bytes;
        Ok(OpenSegment { number, file, bytes, snapshot_bytes: bytes })
    }
}

/// Runs after a panic, too, so that no source waits for a writer that is gone.
impl Drop for Writer {
    fn drop(&mut self) {
        if let Err(error) = self.shared.folder.unlock() {
            warn!(client = self.shared.name, error = error_chain(&error), "the outbox stays locked");
        }
        self.shared.lock().is_closed = true;
        self.shared.announce();
    }
}

pub(super) fn now_s() -> u32 {
    u32::try_from(line::now_ns() / 1_000_000_000).unwrap_or_default()
}
