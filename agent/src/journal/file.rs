//! One journal file, read by systemd's published format: <https://systemd.io/JOURNAL_FILE_FORMAT/>.
//!
//! The reader follows the chain of arrays that lists all entries, and never uses the hash tables. It trusts no offset and
//! no length. It maps nothing into memory, so a file that shrinks gives an error, not a signal.
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;

use super::compression::Compression;
use super::cursor::{Cursor, Id};
use super::entry::{Entry, NAME_BYTES_MAX, VALUE_BYTES_MAX};
use super::error::Fault;

const MAGIC: &[u8; 8] = b"LPKSHHRH";
/// Bytes of the header that every release of systemd writes.
const HEADER_BYTES: usize = 208;
/// Flags that a reader must know: xz, LZ4, keyed hashes, zstd and the compact form.
const KNOWN_FLAGS: u32 = 0x1f;
const COMPACT: u32 = 0x10;
/// Types of objects.
const DATA: u8 = 1;
const ENTRY: u8 = 3;
const ENTRY_ARRAY: u8 = 6;
/// Bytes before the items of an entry, and before the items of an array.
const ENTRY_HEAD_BYTES: usize = 64;
const ARRAY_HEAD_BYTES: usize = 24;
/// Most fields of an entry. journald takes 1,024 from a program, and adds its own.
const FIELDS_MAX: usize = 2048;
/// Most arrays of a chain. Each is about twice as long as the one before it.
const ARRAYS_MAX: usize = 128;
/// Bytes of an object that the first read asks for. They hold most objects whole.
const FIRST_READ_BYTES: usize = 512;
/// Fields that are remembered, and the longest of them.
const CACHED_FIELDS: usize = 509;
const CACHED_FIELD_BYTES_MAX: usize = 256;

/// The bytes of a file.
pub(super) trait Storage {
    fn length(&self) -> io::Result<u64>;

    /// Fills the buffer as far as the file goes, and returns the number of bytes.
    fn read_from(&self, offset: u64, buffer: &mut [u8]) -> io::Result<usize>;
}

impl Storage for File {
    fn length(&self) -> io::Result<u64> {
        Ok(self.metadata()?.len())
    }

    fn read_from(&self, offset: u64, buffer: &mut [u8]) -> io::Result<usize> {
        let mut filled = 0;
        while filled < buffer.len() {
            match self.read_at(&mut buffer[filled..], offset + filled as u64) {
                Ok(0) => break,
                Ok(bytes) => filled += bytes,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        Ok(filled)
    }
}

impl Storage for &[u8] {
    fn length(&self) -> io::Result<u64> {
        Ok(self.len() as u64)
    }

    fn read_from(&self, offset: u64, buffer: &mut [u8]) -> io::Result<usize> {
        let rest = usize::try_from(offset).ok().and_then(|offset| self.get(offset..)).unwrap_or_default();
        let bytes = rest.len().min(buffer.len());
        buffer[..bytes].copy_from_slice(&rest[..bytes]);
        Ok(bytes)
    }
}

/// The header of a file at one moment. journald counts an entry only after it has written all of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Header {
    /// Identity of the file, which rotation keeps.
    pub(super) file: Id,
    pub(super) series: Id,
    pub(super) entries: u64,
    pub(super) first_number: u64,
    pub(super) last_number: u64,
    pub(super) last_time_us: u64,
    is_compact: bool,
    first_array: u64,
    length: u64,
}

impl Header {
    pub(super) fn read(storage: &dyn Storage) -> Result<Self, Fault> {
        let mut bytes = [0; HEADER_BYTES];
        if storage.read_from(0, &mut bytes)? < HEADER_BYTES || !bytes.starts_with(MAGIC) {
            return Err(Fault::NoJournal);
        }
        let flags = u32::from_le_bytes(array(&bytes, 12));
        if flags & !KNOWN_FLAGS != 0 {
            return Err(Fault::Features(flags));
        }
        // The length is taken after the header, so it covers every entry that the header counts.
        let length = storage.length()?;
        Ok(Self {
            file: array(&bytes, 24),
            series: array(&bytes, 72),
            entries: number(&bytes, 152).min(length / ENTRY_HEAD_BYTES as u64),
            last_number: number(&bytes, 160),
            first_number: number(&bytes, 168),
            first_array: number(&bytes, 176),
            last_time_us: number(&bytes, 192),
            is_compact: flags & COMPACT != 0,
            length,
        })
    }
}

/// An array of the chain.
#[derive(Clone, Copy, Debug)]
struct Array {
    offset: u64,
    /// Indexes of its first entry, and of the first entry of the next array.
    start: u64,
    end: u64,
}

/// The known part of a file's chain of arrays.
#[derive(Debug, Default)]
pub(super) struct Chain(Vec<Array>);

/// Short fields by file and offset. Most fields of an entry are those of the entries before it.
#[derive(Debug)]
pub(super) struct FieldCache(Vec<(Id, u64, Vec<u8>)>);

impl Default for FieldCache {
    fn default() -> Self {
        Self(vec![(Id::default(), u64::MAX, Vec::new()); CACHED_FIELDS])
    }
}

/// The objects of a file.
#[derive(Clone, Copy)]
pub(super) struct Objects<'a> {
    pub(super) storage: &'a dyn Storage,
    pub(super) header: &'a Header,
}

impl Objects<'_> {
    /// Cursor and offset of the entry with this index, which is below the header's count.
    pub(super) fn entry(self, chain: &mut Chain, index: u64) -> Result<(Cursor, u64), Fault> {
        let holder = self.array(chain, index)?;
        let width = if self.header.is_compact { 4 } else { 8 };
        let mut item = [0; 8];
        let place = holder.offset + ARRAY_HEAD_BYTES as u64 + (index - holder.start) * width;
        self.storage.read_from(place, &mut item[..width as usize])?;
        let offset = u64::from_le_bytes(item);
        let mut head = [0; ENTRY_HEAD_BYTES];
        self.object(offset, (ENTRY, "entry"), ENTRY_HEAD_BYTES, &mut head)?;
        let cursor = Cursor {
            series: self.header.series,
            number: number(&head, 16),
            time_us: number(&head, 24),
            monotonic_us: number(&head, 32),
            boot: array(&head, 40),
            hash: number(&head, 56),
        };
        // A wrong number would move the position past good entries.
        if !(self.header.first_number..=self.header.last_number).contains(&cursor.number) {
            return Err(Fault::Damaged { object: "entry", offset });
        }
        Ok((cursor, offset))
    }

    /// Index of the first entry that is not old. Old entries come first, and damaged ones take the side of the next.
    pub(super) fn first_new(self, chain: &mut Chain, is_old: impl Fn(&Cursor) -> bool) -> u64 {
        let (mut low, mut high) = (0, self.header.entries);
        while low < high {
            let middle = low + (high - low) / 2;
            match (middle..high).find_map(|index| Some((index, self.entry(chain, index).ok()?.0))) {
                Some((index, cursor)) if is_old(&cursor) => low = index + 1,
                _ => high = middle,
            }
        }
        low
    }

    /// Adds the fields of the entry at `offset`. The error is that of the last damaged field; the others are added.
    pub(super) fn fields(self, offset: u64, cache: &mut FieldCache, entry: &mut Entry) -> Result<(), Fault> {
        let width = if self.header.is_compact { 4 } else { 16 };
        let mut first = [0; FIRST_READ_BYTES];
        let size = self.object(offset, (ENTRY, "entry"), ENTRY_HEAD_BYTES, &mut first)?;
        if size > (ENTRY_HEAD_BYTES + FIELDS_MAX * width) as u64 {
            return Err(Fault::Damaged { object: "entry", offset });
        }
        let mut whole = Vec::new();
        let mut outcome = Ok(());
        for item in self.start(offset, size as usize, &first, &mut whole)?[ENTRY_HEAD_BYTES..].chunks_exact(width) {
            let field =
                if self.header.is_compact { u32::from_le_bytes(array(item, 0)).into() } else { number(item, 0) };
            if let Err(fault) = self.field(field, cache, entry) {
                outcome = Err(fault);
            }
        }
        outcome
    }

    fn field(self, offset: u64, cache: &mut FieldCache, entry: &mut Entry) -> Result<(), Fault> {
        // One byte more than a value may have shows that it is cut.
        const BYTES_MAX: usize = NAME_BYTES_MAX + VALUE_BYTES_MAX + 1;
        let damaged = Fault::Damaged { object: "field", offset };
        let slot = &mut cache.0[(offset / 8 % CACHED_FIELDS as u64) as usize];
        if (slot.0, slot.1) == (self.header.file, offset) {
            return if entry.push(&slot.2) { Ok(()) } else { Err(damaged) };
        }
        let head_bytes = if self.header.is_compact { 72 } else { 64 };
        let mut first = [0; FIRST_READ_BYTES];
        let size = self.object(offset, (DATA, "field"), head_bytes, &mut first)?;
        let compression = Compression::from_flags(first[1]);
        let wanted = head_bytes + compression.map_or(BYTES_MAX, |method| method.input_bytes_max(BYTES_MAX));
        let mut whole = Vec::new();
        let stored = &self.start(offset, size.min(wanted as u64) as usize, &first, &mut whole)?[head_bytes..];
        let plain = compression.map(|method| method.decompress(stored, BYTES_MAX)).transpose();
        let plain = plain.map_err(|source| Fault::Compression { offset, source })?;
        let field = plain.as_deref().unwrap_or(stored);
        if field.len() <= CACHED_FIELD_BYTES_MAX {
            (slot.0, slot.1) = (self.header.file, offset);
            field.clone_into(&mut slot.2);
        }
        if entry.push(field) { Ok(()) } else { Err(damaged) }
    }

    /// The array that lists the entry with this index.
    fn array(self, chain: &mut Chain, index: u64) -> Result<Array, Fault> {
        let kind = (ENTRY_ARRAY, "list of entries");
        let mut head = [0; ARRAY_HEAD_BYTES];
        loop {
            if let Some(holder) = chain.0.iter().find(|array| index < array.end) {
                return Ok(*holder);
            }
            // The link is read anew, because journald sets it when the array is full.
            let (offset, start) = match chain.0.last() {
                None => (self.header.first_array, 0),
                Some(last) => {
                    self.object(last.offset, kind, ARRAY_HEAD_BYTES, &mut head)?;
                    if number(&head, 16) <= last.offset || chain.0.len() >= ARRAYS_MAX {
                        return Err(Fault::Damaged { object: kind.1, offset: last.offset });
                    }
                    (number(&head, 16), last.end)
                }
            };
            let size = self.object(offset, kind, ARRAY_HEAD_BYTES, &mut head)?;
            let items = (size - ARRAY_HEAD_BYTES as u64) / if self.header.is_compact { 4 } else { 8 };
            chain.0.push(Array { offset, start, end: start + items });
        }
    }

    /// Reads the start of an object into `first`, checks its type, and returns its size.
    fn object(self, offset: u64, kind: (u8, &'static str), size_min: usize, first: &mut [u8]) -> Result<u64, Fault> {
        let damaged = Fault::Damaged { object: kind.1, offset };
        if !offset.is_multiple_of(8) || !(HEADER_BYTES as u64..self.header.length).contains(&offset) {
            return Err(damaged);
        }
        let filled = self.storage.read_from(offset, first)? as u64;
        let size = number(first, 8);
        let fits = (size_min as u64..=self.header.length - offset).contains(&size);
        if first[0] == kind.0 && fits && filled >= size.min(first.len() as u64) { Ok(size) } else { Err(damaged) }
    }

    /// The first `bytes` of an object: out of `first`, or else read into `whole`.
    fn start<'b>(self, offset: u64, bytes: usize, first: &'b [u8], whole: &'b mut Vec<u8>) -> Result<&'b [u8], Fault> {
        if let Some(start) = first.get(..bytes) {
            return Ok(start);
        }
        whole.resize(bytes, 0);
        if self.storage.read_from(offset, whole)? < bytes {
            return Err(Fault::Damaged { object: "object", offset });
        }
        Ok(whole)
    }
}

fn array<const N: usize>(bytes: &[u8], offset: usize) -> [u8; N] {
    std::array::from_fn(|index| bytes[offset + index])
}

fn number(bytes: &[u8], offset: usize) -> u64 {
    u64::from_le_bytes(array(bytes, offset))
}
