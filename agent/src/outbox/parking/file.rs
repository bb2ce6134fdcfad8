//! The file of the parked requests. See docs/formats/agent-outbox.md.
//!
//! ```text
//! parked, version 1, little-endian
//!   0   4  magic "TRAW"
//!   4   1  version
//!   5   3  zero
//!   8   4  crc32 of the bytes 0 to 7
//!  12  ..  records as in segment 0, each with one request of one stream, and with the stream's key as its number
//! ```
//!
//! The last letter of a record's magic becomes `D` once its request is done.
use std::fs::{self, File};
use std::io::{self, BufWriter, Write};
use std::ops::Range;
use std::os::unix::fs::FileExt;

use super::index::Slot;
use crate::outbox::backlog::QueueKey;
use crate::outbox::error::Error;
use crate::outbox::folder::Folder;
use crate::outbox::record::{self, ALL_STREAMS, Head, Header, RecordBuilder};
use crate::outbox::recovery::is_lasting;
use crate::outbox::{segment, split};

pub(in crate::outbox) const NAME: &str = "parked";
/// The copy that compaction builds.
const COPY_NAME: &str = "parked.new";
const MAGIC: &[u8; 4] = b"TRAW";
const VERSION: u8 = 1;
const DONE: u8 = b'D';
const DONE_OFFSET: usize = 3;
/// Bytes that are searched at a time for the next record behind damage.
const SEARCH_BYTES: usize = 4 << 10;

/// The file, which exists only while it has a request.
#[derive(Debug, Default)]
pub(super) struct ParkingFile {
    file: Option<File>,
    bytes: u64,
}

/// Reader of the bytes at an offset. It gives `None` for bytes that are missing or that the device refuses.
pub(super) type ReadAt<'a> = &'a dyn Fn(u64, usize) -> io::Result<Option<Vec<u8>>>;

/// Requests that are written together.
#[derive(Debug)]
pub(super) struct Addition {
    start: u64,
    bytes: Vec<u8>,
}

/// A record that is whole.
struct Whole {
    header: Header,
    queue: QueueKey,
    is_done: bool,
    bytes: Vec<u8>,
    request: Range<usize>,
    body_start: usize,
}

impl ParkingFile {
    /// Passes on all requests that wait, in their order. Returns the file and its unreadable stretches.
    pub(super) fn open(
        folder: &Folder,
        found: &mut dyn FnMut(&QueueKey, u64, Slot),
    ) -> Result<(Self, Vec<Range<u64>>), Error> {
        folder.remove(COPY_NAME)?;
        let path = folder.join(NAME);
        let failed = || Error::file("read", &path);
        if !path.try_exists().map_err(failed())? {
            return Ok((Self::default(), Vec::new()));
        }
        let file = folder.open(NAME)?;
        // A killed agent may have left requests in the page cache alone.
        let bytes = file.sync_data().and_then(|()| file.metadata()).map_err(failed())?.len().min(u32::MAX.into());
        let this = Self { file: Some(file), bytes };
        let header = this.read_at(0, segment::HEADER_BYTES).map_err(failed())?.unwrap_or_default();
        segment::has_header(&header, MAGIC, VERSION).map_err(|version| version.error(&path))?;
        let unreadable = scan(&|offset, length| this.read_at(offset, length), bytes, found).map_err(failed())?;
        Ok((this, unreadable))
    }

    pub(super) fn bytes(&self) -> u64 {
        self.bytes
    }

    pub(super) fn addition(&self) -> Addition {
        let bytes = if self.bytes == 0 { segment::file_header(MAGIC, VERSION) } else { Vec::new() };
        Addition { start: self.bytes, bytes }
    }

    /// Writes and syncs.
    pub(super) fn add(&mut self, folder: &Folder, addition: &Addition) -> Result<(), Error> {
        let file = match self.file.take() {
            Some(file) => file,
            None => folder.open(NAME)?,
        };
        let file = self.file.insert(file);
        let written = folder.write(file, NAME, &addition.bytes, addition.start);
        if let Err(error) = written.and_then(|()| if addition.start == 0 { folder.sync() } else { Ok(()) }) {
            file.set_len(addition.start).map_err(Error::file("shorten", folder.join(NAME)))?;
            return Err(error);
        }
        self.bytes += addition.bytes.len() as u64;
        Ok(())
    }

    /// The message of a request. `None` if it is damaged.
    pub(super) fn read(&self, slot: Slot) -> io::Result<Option<Vec<u8>>> {
        let whole = whole(&|offset, length| self.read_at(offset, length), slot.offset.into())?;
        Ok(whole.and_then(|whole| whole.queue.protocol.decompress(whole.body()).ok()))
    }

    /// Notes that a request is done. There is no fsync, because a power cut only repeats the request.
    pub(super) fn finish(&self, slot: Slot) -> io::Result<()> {
        let offset = u64::from(slot.offset) + DONE_OFFSET as u64;
        self.file.as_ref().filter(|_| offset < self.bytes).map_or(Ok(()), |file| file.write_all_at(&[DONE], offset))
    }

    pub(super) fn remove(&mut self, folder: &Folder) -> Result<(), Error> {
        folder.remove(NAME)?;
        *self = Self::default();
        Ok(())
    }

    /// Replaces the file by one with these requests alone, and gives them their new offsets.
    pub(super) fn compact(&mut self, folder: &Folder, slots: Vec<&mut Slot>) -> Result<(), Error> {
        let file = folder.open(COPY_NAME)?;
        let copied = self.copy(&file, &slots).and_then(|copied| {
            fs::rename(folder.join(COPY_NAME), folder.join(NAME))?;
            Ok(copied)
        });
        let (offsets, bytes) = match copied {
            Ok(copied) => copied,
            Err(error) => return folder.remove(COPY_NAME).and(Err(Error::file("compact", folder.join(NAME))(error))),
        };
        slots.into_iter().zip(offsets).for_each(|(slot, offset)| slot.offset = offset);
        *self = Self { file: Some(file), bytes };
        // Further requests go only to the new file.
        folder.sync()
    }

    fn copy(&self, file: &File, slots: &[&mut Slot]) -> io::Result<(Vec<u32>, u64)> {
        let mut out = BufWriter::new(file);
        out.write_all(&segment::file_header(MAGIC, VERSION))?;
        let mut end = segment::HEADER_BYTES as u64;
        let mut offsets = Vec::with_capacity(slots.len());
        for slot in slots {
            // A damaged request is counted once its turn has come.
            let Some(old) = whole(&|offset, length| self.read_at(offset, length), slot.offset.into())? else {
                offsets.push(u32::MAX);
                continue;
            };
            let mut record = RecordBuilder::new(std::iter::empty());
            record.copy(&old.bytes[old.request]);
            let bytes = record.finish(old.header, 0, end)?;
            out.write_all(&bytes)?;
            offsets.push(end as u32);
            end += bytes.len() as u64;
        }
        out.flush()?;
        file.sync_data()?;
        Ok((offsets, end))
    }

    fn read_at(&self, offset: u64, length: usize) -> io::Result<Option<Vec<u8>>> {
        let Some(file) = self.file.as_ref().filter(|_| offset + length as u64 <= self.bytes) else { return Ok(None) };
        let mut bytes = vec![0; length];
        match file.read_exact_at(&mut bytes, offset) {
            Err(error) if is_lasting(&error) => Ok(None),
            read => read.map(|()| Some(bytes)),
        }
    }
}

impl Addition {
    /// Adds the message of one stream.
    pub(super) fn push(&mut self, queue: &QueueKey, key: u64, message: &[u8], written_s: u32) -> io::Result<Slot> {
        let (protocol, items) = (queue.protocol, split::parts_count(queue.protocol, message));
        let mut record = RecordBuilder::new(std::iter::empty());
        record.add(&Head { protocol, streams: ALL_STREAMS, items, tenant: &queue.tenant }, message)?;
        let offset = self.start + self.bytes.len() as u64;
        let bytes = record.finish(Header { is_snapshot: false, number: key, end: key, written_s }, 0, offset)?;
        u32::try_from(offset + bytes.len() as u64).map_err(|_| io::ErrorKind::FileTooLarge)?;
        self.bytes.extend_from_slice(&bytes);
        Ok(Slot { offset: offset as u32, bytes: bytes.len() as u32, message_bytes: message.len() as u32, written_s })
    }
}

impl Whole {
    fn body(&self) -> &[u8] {
        &self.bytes[self.body_start..self.request.end]
    }
}

/// Passes on the requests that wait in a file of `size` bytes, and returns the stretches that are no record.
pub(super) fn scan(
    read_at: ReadAt<'_>,
    size: u64,
    found: &mut dyn FnMut(&QueueKey, u64, Slot),
) -> io::Result<Vec<Range<u64>>> {
    let mut unreadable: Vec<Range<u64>> = Vec::new();
    let mut offset = segment::HEADER_BYTES as u64;
    while offset < size {
        if let Some(whole) = whole(read_at, offset)? {
            let Header { number: key, written_s, .. } = whole.header;
            let message_bytes = whole.queue.protocol.message_bytes(whole.body()).max(1) as u32;
            if !whole.is_done {
                let slot = Slot { offset: offset as u32, bytes: whole.bytes.len() as u32, message_bytes, written_s };
                found(&whole.queue, key, slot);
            }
            offset += whole.bytes.len() as u64;
            continue;
        }
        let length = (size - offset - 1).min(SEARCH_BYTES as u64) as usize;
        let next = memchr::memchr(record::MAGIC[0], &read_at(offset + 1, length)?.unwrap_or_default());
        let end = offset + 1 + next.unwrap_or(length) as u64;
        match unreadable.last_mut().filter(|last| last.end == offset) {
            Some(last) => last.end = end,
            None => unreadable.push(offset..end),
        }
        offset = end;
    }
    Ok(unreadable)
}

fn whole(read_at: ReadAt<'_>, offset: u64) -> io::Result<Option<Whole>> {
    let Some(mut head) = read_at(offset, record::HEADER_BYTES)? else { return Ok(None) };
    let is_done = head[DONE_OFFSET] == DONE;
    if is_done {
        head[DONE_OFFSET] = record::MAGIC[DONE_OFFSET];
    }
    let Some(size) = record::size(&head, 0, offset) else { return Ok(None) };
    let Some(mut bytes) = read_at(offset, size)? else { return Ok(None) };
    bytes[..record::HEADER_BYTES].copy_from_slice(&head);
    let decoded = record::decode(&bytes, 0, offset).and_then(|(header, payload, _)| {
        let request = payload.requests.first()?.1.clone();
        let (head, start) = record::decode_request(&bytes[request.clone()])?;
        let queue = QueueKey { protocol: head.protocol, tenant: head.tenant.into() };
        Some((header, queue, request.start + start, request))
    });
    Ok(decoded.map(|(header, queue, body_start, request)| Whole { header, queue, is_done, bytes, request, body_start }))
}
