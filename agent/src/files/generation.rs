//! One file of a log while the agent reads it.
use std::io;
use std::time::Instant;

use super::handle::{Handle, Rest, Stat, Tally};
use super::lines::HOLE_BYTES_MIN;
use super::record::{Digest, HEAD_BYTES, Record, TAIL_BYTES};
use super::trouble::{Findings, Lost, Reason, Trouble};

pub(super) struct Generation {
    pub(super) record: Record,
    /// The plain file stays open when a `.gz` replaces it, so its packing may differ from the record's.
    pub(super) handle: Option<Handle>,
    /// Whether the file has the log's own name.
    pub(super) is_live: bool,
    pub(super) is_binary: bool,
    pub(super) disk_bytes: u64,
    /// Length on disk at which the file ended inside a line, or inside its compressed stream.
    pub(super) stalled_bytes: Option<u64>,
    /// Time at which the file last grew or lost the log's name.
    pub(super) changed: Instant,
    /// Time at which the open file was found deleted.
    pub(super) deleted: Option<Instant>,
}

/// The outcome of a read. The buffer holds the bytes before the offset first.
pub(super) struct Chunk {
    pub(super) start: usize,
    pub(super) end: usize,
    pub(super) rest: Rest,
}

impl Generation {
    pub(super) fn new(record: Record, now: Instant) -> Self {
        Self {
            disk_bytes: record.finished_bytes,
            record,
            handle: None,
            is_live: false,
            is_binary: false,
            stalled_bytes: None,
            changed: now,
            deleted: None,
        }
    }

    pub(super) fn is_packed(&self) -> bool {
        self.handle.as_ref().map_or(self.record.packing, |handle| handle.packing).is_some()
    }

    /// Whether nothing is left to read for now.
    pub(super) fn is_read(&self) -> bool {
        let record = &self.record;
        let is_at_end = record.offset >= record.size;
        let is_finished = record.finished_bytes == self.disk_bytes || record.is_size_final && is_at_end;
        record.is_released || self.is_binary || if self.is_packed() { is_finished } else { is_at_end }
    }

    /// Whether the file is plain text of which no line has been read.
    pub(super) fn is_untouched(&self) -> bool {
        self.record.offset == 0 && !self.is_packed() && !self.is_binary
    }

    pub(super) fn is_stalled(&self) -> bool {
        self.stalled_bytes == Some(self.disk_bytes)
    }

    pub(super) fn unread_bytes(&self) -> u64 {
        if self.is_binary { 0 } else { self.record.unread_bytes() }
    }

    /// The file as it was last measured.
    pub(super) fn stat(&self) -> Stat {
        let Record { identity, modified_ns, .. } = self.record;
        Stat { identity, bytes: self.disk_bytes, modified_ns, is_deleted: self.deleted.is_some() }
    }

    pub(super) fn close(&mut self) {
        self.handle = None;
        self.deleted = None;
    }

    /// Takes a file whose content is known to be this generation's.
    pub(super) fn attach(&mut self, handle: Handle, stat: &Stat, now: Instant, findings: &mut Findings) {
        let size = handle.content_bytes(stat);
        if handle.packing.is_none() && size < self.record.size {
            let bytes = self.unread_bytes().min(self.record.size - size);
            findings.losses.extend((bytes > 0).then_some(Lost { reason: Reason::Truncated, bytes, is_exact: false }));
            self.record.size = size;
        }
        self.handle = Some(handle);
        self.deleted = None;
        self.measure(stat, now);
    }

    /// Learns the size of the open file. Returns `false` and closes it if its content is another one now.
    pub(super) fn refresh(&mut self, now: Instant) -> io::Result<bool> {
        let Some(handle) = &self.handle else { return Ok(true) };
        let stat = handle.stat()?;
        let is_same = if handle.packing.is_some() {
            stat.bytes == self.disk_bytes || self.record.has_head(handle)?
        } else {
            let mut buffer = [0; HEAD_BYTES];
            let head = handle.peek(0, &mut buffer)?;
            let record = &mut self.record;
            let is_same = stat.bytes >= record.size && record.head.begins(head) && record.has_tail(handle)?;
            if is_same {
                record.learn_head(head);
            }
            is_same
        };
        if is_same {
            self.measure(&stat, now);
        } else {
            self.close();
        }
        Ok(is_same)
    }

    fn measure(&mut self, stat: &Stat, now: Instant) {
        let Some(handle) = &self.handle else { return };
        let record = &mut self.record;
        if handle.packing.is_none() {
            record.size = stat.bytes;
            record.is_size_final = stat.is_deleted;
        } else if !record.is_size_final && record.finished_bytes != stat.bytes && stat.bytes != self.disk_bytes {
            record.size = handle.content_bytes(stat).max(record.offset);
        }
        record.modified_ns = stat.modified_ns;
        if stat.bytes != self.disk_bytes {
            self.disk_bytes = stat.bytes;
            self.changed = now;
        }
        if stat.is_deleted {
            self.deleted.get_or_insert(now);
        }
    }

    /// Reads from the offset, but not beyond the size that is known. Returns `None` if the file must be found anew.
    ///
    /// One read takes the bytes before the offset, too. It therefore notices a truncation at any moment.
    pub(super) fn read(&mut self, buffer: &mut [u8], inflaters: &Tally) -> io::Result<Option<Chunk>> {
        let Some(handle) = &mut self.handle else { return Ok(None) };
        let start = self.record.tail.bytes;
        let from = self.record.offset - start as u64;
        if handle.packing.is_some() {
            let (end, rest) = handle.inflate(from, buffer, inflaters);
            return Ok(Some(Chunk { start, end: end.max(start), rest }));
        }
        let known = self.record.size.saturating_sub(from);
        let end = known.min(buffer.len() as u64) as usize;
        let bytes = handle.peek(from, &mut buffer[..end])?;
        let has_head = from > 0 || end < self.record.head.bytes || self.record.head.begins(bytes);
        if bytes.len() < end || !self.record.tail.begins(bytes) || !has_head {
            self.close();
            return Ok(None);
        }
        Ok(Some(Chunk { start, end, rest: if end as u64 == known { Rest::End } else { Rest::More } }))
    }

    /// Moves the offset to the end of `taken`, which begins where the buffer of the last read begins.
    pub(super) fn advance(&mut self, taken: &[u8]) {
        let record = &mut self.record;
        if taken.len() <= record.tail.bytes {
            return;
        }
        let from = record.offset - record.tail.bytes as u64;
        if from == 0 {
            record.learn_head(taken);
        }
        record.offset = from + taken.len() as u64;
        record.size = record.size.max(record.offset);
        record.tail = Digest::new(&taken[taken.len().saturating_sub(TAIL_BYTES)..]);
    }

    /// Moves the offset over a hole of a sparse file without reading it. Returns the number of bytes that it has skipped.
    pub(super) fn skip_hole(&mut self) -> io::Result<u64> {
        let Some(handle) = self.handle.as_ref().filter(|handle| handle.packing.is_none()) else { return Ok(0) };
        let record = &mut self.record;
        let end = handle.end_of_hole(record.offset).min(record.size);
        // The last NUL bytes stay, so that those at the start of the next block count as a hole. UTF-16 has even lengths.
        let skipped = end.saturating_sub(record.offset + HOLE_BYTES_MIN as u64) & !1;
        let zeros = [0; TAIL_BYTES];
        // The file may have been truncated since its size was measured.
        if skipped < TAIL_BYTES as u64
            || handle.peek(record.offset + skipped - TAIL_BYTES as u64, &mut [0; TAIL_BYTES])? != zeros
        {
            return Ok(0);
        }
        record.offset += skipped;
        record.tail = Digest::new(&zeros);
        Ok(skipped)
    }

    /// Notes that all lines of the last read are taken. `is_over` says that the file will not grow.
    pub(super) fn reach(&mut self, rest: Rest, is_over: bool, findings: &mut Findings) {
        let Some(handle) = &mut self.handle else { return };
        let record = &mut self.record;
        match rest {
            Rest::More => return,
            Rest::End if handle.packing.is_none() => self.stalled_bytes = Some(self.disk_bytes),
            // The kubelet gives a `.gz` its name before it writes the last bytes.
            Rest::Damaged(error) if error.kind() == io::ErrorKind::UnexpectedEof && !is_over => {
                self.stalled_bytes = Some(self.disk_bytes);
            }
            Rest::Damaged(error) => {
                // The last bytes of a file that is cut short are no length.
                let is_known = record.is_size_final || error.kind() != io::ErrorKind::UnexpectedEof;
                let bytes = if is_known { record.unread_bytes() } else { 0 };
                findings.losses.push(Lost { reason: Reason::Damaged, bytes, is_exact: record.is_size_final });
                findings.troubles.push(Trouble::Damaged { path: record.path.clone(), offset: record.offset, error });
                (record.finished_bytes, record.size) = (self.disk_bytes, record.offset);
            }
            Rest::End => (record.finished_bytes, record.size) = (self.disk_bytes, record.offset),
        }
        handle.rewind();
    }
}
