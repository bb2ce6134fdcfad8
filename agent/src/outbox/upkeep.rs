//! The writer's work between records: it stores the positions, and frees the space of acknowledged requests.
use std::fs::{self, File};
use std::io::{self, Read};
use std::sync::PoisonError;
use std::time::{Duration, Instant};

use tracing::warn;
use trine_store::error_chain;

use super::backlog::Usage;
use super::error::Error;
use super::positions;
use super::record::{self, Checkpoints, Header, RecordBuilder};
use super::recovery::COMPACTING;
use super::segment::{self, Stretch};
use super::shared::State;
use super::writer::{DISK_PAUSE, Writer};

/// Longest time for which the positions files lack an acknowledgement. A crash repeats the requests of this time.
const SAVE_PERIOD: Duration = Duration::from_secs(2);
/// Least size of a positions file.
const POSITIONS_BYTES_MIN: usize = 16 << 10;

impl Writer {
    /// Time of the next upkeep. `None` if there is nothing to do.
    pub(super) fn upkeep_due(&self, state: &State, now: Instant) -> Option<Instant> {
        let due = if self.must_close(state) || self.spent(state).next().is_some() || self.sparse(state).is_some() {
            now
        } else if state.is_unsaved {
            self.saved_at.map_or(now, |saved_at| saved_at + SAVE_PERIOD)
        } else {
            return None;
        };
        Some(self.upkeep_failed_at.map_or(due, |failed_at| due.max(failed_at + DISK_PAUSE)))
    }

    pub(super) fn keep_up(&mut self) {
        // Each step runs whatever became of the others, because a full disk refuses some, and the others free it.
        let steps = [self.close_segment(), self.save_positions(), self.remove_spent(), self.compact()];
        let error = steps.into_iter().find_map(Result::err).map(|error| error_chain(&error));
        self.upkeep_failed_at = error.as_ref().map(|_| Instant::now());
        let before = std::mem::replace(&mut self.shared.lock().upkeep_error, error.clone());
        if let (None, Some(error)) = (before, error) {
            warn!(client = self.shared.name, error, "the outbox cannot store its positions or free its space");
        }
        self.shared.announce();
    }

    /// Whether the open segment holds space that the outbox lacks. Only a closed segment can be freed.
    fn must_close(&self, state: &State) -> bool {
        let segments = state.backlog.segments();
        let is_idle = |usage: &Usage| usage.waiting_count == 0 || usage.is_sparse() && state.send_error.is_some();
        self.lacks_space(state)
            && match &self.open {
                Some(open) => open.bytes > open.snapshot_bytes && segments.get(&open.number).is_some_and(is_idle),
                // No append will come to start a segment, and the closed ones wait for its snapshot.
                None => !segments.is_empty(),
            }
    }

    fn lacks_space(&self, state: &State) -> bool {
        state.used_bytes() >= self.shared.bounds.disk_bytes || state.write_error.is_some()
    }

    fn close_segment(&mut self) -> Result<(), Error> {
        let state = self.shared.lock();
        let (must_close, number) = (self.must_close(&state), state.durable_end);
        drop(state);
        if must_close {
            self.open = None;
            self.open = Some(self.start_segment(number)?);
        }
        Ok(())
    }

    /// Closed segments without a waiting request whose checkpoints are safe in other files.
    fn spent<'a>(&'a self, state: &'a State) -> impl Iterator<Item = u64> + 'a {
        // Without a later snapshot the positions files are the only copy. They can hold all once nothing waits.
        let end = match &self.open {
            Some(open) => open.number,
            None if state.backlog.queues().is_empty() && self.lacks_space(state) => u64::MAX,
            None => 0,
        };
        state.backlog.segments().range(..end).filter(|(_, usage)| usage.waiting_count == 0).map(|(number, _)| *number)
    }

    fn remove_spent(&mut self) -> Result<(), Error> {
        let mut state = self.shared.lock();
        let spent: Vec<u64> = self.spent(&state).collect();
        if !spent.is_empty() && self.open.is_none() && self.saved_end < state.durable_end {
            state.is_unsaved = true;
            return Ok(());
        }
        drop(state);
        for number in spent {
            self.shared.folder.remove(&segment::name(number))?;
            self.shared.lock().backlog.remove(number);
        }
        Ok(())
    }

    /// A closed segment that a refused queue keeps on disk, although the other queues are done with it.
    fn sparse(&self, state: &State) -> Option<u64> {
        let is_needed = state.send_error.is_some() && state.used_bytes() >= self.shared.bounds.disk_bytes / 2;
        let open = self.open.as_ref().filter(|_| is_needed)?;
        let mut closed = state.backlog.segments().range(..open.number);
        closed.find(|(_, usage)| usage.waiting_count > 0 && usage.is_sparse()).map(|(number, _)| *number)
    }

    /// Replaces one sparse segment by a copy with its waiting requests alone.
    fn compact(&mut self) -> Result<(), Error> {
        let folder = &self.shared.folder;
        let state = self.shared.lock();
        let Some(number) = self.sparse(&state) else { return Ok(()) };
        let mut waiting = state.backlog.waiting_in(number);
        drop(state);
        let path = folder.join(&segment::name(number));
        let old = fs::read(&path).map_err(Error::file("read", &path))?;
        let opened_s = crate::line::now_ns() as f64 / 1e9 - self.shared.opened.elapsed().as_secs_f64();
        let mut new = segment::header();
        for requests in waiting.chunk_by_mut(|a, b| a.1.record == b.1.record) {
            let first = requests[0].1;
            let mut record = RecordBuilder::new(std::iter::empty());
            for (_, slot) in requests {
                let request = old.get(slot.offset as usize..).and_then(|rest| rest.get(..slot.bytes as usize));
                // The sender finds and counts a damaged request. In the copy it would spoil its neighbours.
                let request = request.filter(|request| record::decode_request(request).is_some());
                slot.offset = request.map_or(u32::MAX, |request| (new.len() + record.copy(request)) as u32);
            }
            let written_s = (opened_s + f64::from(first.written_s)) as u32;
            let header = Header { is_snapshot: false, number: first.record, end: first.record + 1, written_s };
            new.extend(record.finish(header, number, new.len() as u64).map_err(Error::file("compact", &path))?);
        }
        folder.remove(COMPACTING)?;
        if let Err(error) = folder.write(&folder.open(COMPACTING)?, COMPACTING, &new, 0) {
            return folder.remove(COMPACTING).and(Err(error));
        }
        // The name needs no fsync: after a power cut either file has all waiting requests.
        let _offsets = self.shared.offsets.write().unwrap_or_else(PoisonError::into_inner);
        fs::rename(folder.join(COMPACTING), &path).map_err(Error::file("replace", &path))?;
        let mut state = self.shared.lock();
        waiting.iter().for_each(|(ticket, slot)| state.backlog.move_to(ticket, slot.record, slot.offset));
        state.backlog.set_size(number, new.len() as u64);
        Ok(())
    }

    /// Folds the acknowledged checkpoints into the positions, and writes one generation after the other.
    pub(super) fn save_positions(&mut self) -> Result<(), Error> {
        let mut state = self.shared.lock();
        if !std::mem::take(&mut state.is_unsaved) {
            return Ok(());
        }
        let oldest = state.backlog.oldest().and_then(|slot| Some((state.backlog.segment_of(slot.record)?, slot)));
        self.positions.durable_end = state.durable_end;
        self.positions.waiting = state.backlog.cursors();
        self.positions.losses.clone_from(&state.counts.losses);
        drop(state);
        self.saved_at = Some(Instant::now());
        let mut folded = Ok(());
        match oldest {
            None => {
                self.positions.checkpoints = self.durable.clone();
                self.positions.folded_end = self.positions.durable_end;
            }
            Some((_, slot)) if slot.record <= self.positions.folded_end => {}
            Some((segment, slot)) => folded = self.fold(segment, slot.record, slot.offset),
        }
        self.positions.generation += 1;
        let bytes = self.positions.encode();
        for _ in positions::NAMES {
            self.write_generation(&bytes).inspect_err(|_| self.shared.lock().is_unsaved = true)?;
            self.spare = 1 - self.spare;
        }
        self.saved_end = self.positions.folded_end;
        folded
    }

    /// Reads the checkpoints in front of a record, which is at or before `offset` in its segment.
    fn fold(&mut self, number: u64, end: u64, offset: u32) -> Result<(), Error> {
        let path = self.shared.folder.join(&segment::name(number));
        let mut bytes = Vec::with_capacity(offset.min(8 << 20) as usize);
        match File::open(&path).and_then(|file| file.take(offset.into()).read_to_end(&mut bytes)) {
            // The sender counts the requests of a segment that is gone.
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
            read => read.map_err(Error::file("read", &path))?,
        };
        let mut checkpoints = None;
        for stretch in segment::scan(number, &bytes).unwrap_or_default() {
            let Stretch::Record { header, payload, .. } = stretch else { continue };
            if header.is_snapshot {
                checkpoints = Some(Checkpoints::new());
            }
            if let Some(checkpoints) = checkpoints.as_mut().filter(|_| header.end <= end) {
                payload.apply(header, checkpoints);
            }
        }
        // A compacted segment has no snapshot. The positions then stay where they are.
        if let Some(checkpoints) = checkpoints {
            self.positions.checkpoints = checkpoints;
            self.positions.folded_end = end;
        }
        Ok(())
    }

    /// Overwrites the spare file in place. Padding keeps room for growth, so that this works on a full disk.
    fn write_generation(&self, bytes: &[u8]) -> Result<(), Error> {
        let folder = &self.shared.folder;
        let name = positions::NAMES[self.spare];
        let file = folder.open(name)?;
        let size = file.metadata().map_err(Error::file("read", folder.join(name)))?.len();
        if size >= bytes.len() as u64 {
            return folder.write(&file, name, bytes, 0);
        }
        let mut padded = bytes.to_vec();
        padded.resize((2 * bytes.len()).max(POSITIONS_BYTES_MIN), 0);
        folder.write(&file, name, &padded, 0)?;
        folder.sync()
    }
}
