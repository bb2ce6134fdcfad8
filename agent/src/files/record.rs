//! The facts by which the agent recognises a file and its place in it, also after a restart.
use std::io;
use std::path::PathBuf;

use xxhash_rust::xxh3::xxh3_64;

use super::format::Packing;
use super::handle::{Handle, Identity, Stat};

/// First bytes of a file that are compared.
pub(super) const HEAD_BYTES: usize = 1024;
/// Bytes before the offset that are compared. They tell files apart that begin with the same bytes.
pub(super) const TAIL_BYTES: usize = 256;
/// Largest offset at which a compressed file is compared, because all bytes before it must be inflated in one go.
const INFLATED_BYTES_MAX: u64 = 128 << 20;

/// The length and the hash of some bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Digest {
    pub(super) bytes: usize,
    pub(super) hash: u64,
}

impl Digest {
    pub(super) fn new(bytes: &[u8]) -> Self {
        Self { bytes: bytes.len(), hash: xxh3_64(bytes) }
    }

    /// Whether `bytes` begin with the bytes of this digest.
    pub(super) fn begins(self, bytes: &[u8]) -> bool {
        self.bytes == 0 || bytes.get(..self.bytes).is_some_and(|bytes| xxh3_64(bytes) == self.hash)
    }
}

/// One file of a log. Offsets, sizes and digests count its content, so they stay right when the file is compressed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Record {
    pub(super) identity: Identity,
    /// The place at which the file was last seen.
    pub(super) path: PathBuf,
    pub(super) packing: Option<Packing>,
    pub(super) head: Digest,
    pub(super) tail: Digest,
    /// Start of the first line that the stages have not had.
    pub(super) offset: u64,
    pub(super) size: u64,
    /// Whether `size` was measured after the plain file had been deleted.
    pub(super) is_size_final: bool,
    /// Length on disk that a compressed file had when its reading ended.
    pub(super) finished_bytes: u64,
    pub(super) modified_ns: i64,
    /// Whether the file is read no more. It then only marks the border between old and new rotated files.
    pub(super) is_released: bool,
    pub(super) has_little_endian_mark: bool,
}

impl Record {
    /// A file that is read from its start.
    pub(super) fn new(path: PathBuf, handle: &Handle, stat: &Stat) -> Self {
        let mut record = Self {
            identity: stat.identity,
            path,
            packing: handle.packing,
            size: handle.content_bytes(stat),
            modified_ns: stat.modified_ns,
            ..Self::default()
        };
        // A file that cannot be read fails again in its turn, which reports it.
        if let Ok(head) = handle.peek(0, &mut [0; HEAD_BYTES]) {
            record.learn_head(head);
        }
        record
    }

    pub(super) fn unread_bytes(&self) -> u64 {
        if self.is_released { 0 } else { self.size.saturating_sub(self.offset) }
    }

    /// Takes the first bytes of the file, which are known to be its own.
    pub(super) fn learn_head(&mut self, start: &[u8]) {
        if self.head.bytes < start.len().min(HEAD_BYTES) {
            self.head = Digest::new(&start[..start.len().min(HEAD_BYTES)]);
            self.has_little_endian_mark = start.starts_with(b"\xff\xfe");
        }
    }

    /// Moves the offset without reading lines.
    pub(super) fn seek(&mut self, handle: &Handle, offset: u64) -> io::Result<()> {
        self.tail = digest_before(handle, offset)?;
        self.offset = offset;
        Ok(())
    }

    /// Whether a file begins like this one.
    pub(super) fn has_head(&self, handle: &Handle) -> io::Result<bool> {
        compare(handle, handle.peek(0, &mut [0; HEAD_BYTES][..self.head.bytes]).map(|head| self.head.begins(head)))
    }

    /// Whether a file begins like this one, and has the same bytes before the offset.
    pub(super) fn has_content(&self, handle: &Handle) -> io::Result<bool> {
        Ok(self.has_head(handle)? && self.has_tail(handle)?)
    }

    /// Whether a file can be read as far as the comparisons go, so that its equality is more than a guess.
    pub(super) fn can_compare(&self, handle: &Handle) -> bool {
        let end = self.size.max(self.head.bytes as u64).min(INFLATED_BYTES_MAX);
        handle.peek(end, &mut []).is_ok()
    }

    pub(super) fn has_tail(&self, handle: &Handle) -> io::Result<bool> {
        if self.offset == 0 || handle.packing.is_some() && self.offset > INFLATED_BYTES_MAX {
            return Ok(true);
        }
        compare(handle, digest_before(handle, self.offset).map(|tail| tail == self.tail))
    }
}

/// Whether `copy` holds the same last bytes as the plain file `original` has at that length.
pub(super) fn ends_alike(original: &Handle, copy: &Handle, length: u64) -> io::Result<bool> {
    if copy.packing.is_some() && length > INFLATED_BYTES_MAX {
        return Ok(true);
    }
    let expected = digest_before(original, length)?;
    let start = length.saturating_sub(TAIL_BYTES as u64);
    compare(copy, copy.peek(start, &mut [0; TAIL_BYTES + 1]).map(|end| Digest::new(end) == expected))
}

/// The start of the line that holds `offset`, if it lies within `buffer`'s length, and else `offset`.
pub(super) fn line_start(handle: &Handle, offset: u64, buffer: &mut [u8]) -> io::Result<u64> {
    let start = offset.saturating_sub(buffer.len() as u64);
    let bytes = handle.peek(start, &mut buffer[..(offset - start) as usize])?;
    // The low byte comes first in the newline of UTF-16LE.
    let is_wide = |index: usize| index > 0 && bytes[index - 1] == 0 && bytes.get(index + 1) == Some(&0);
    Ok(match memchr::memrchr(b'\n', bytes) {
        Some(index) => start + index as u64 + 1 + u64::from(is_wide(index)),
        None if start == 0 => 0,
        None => offset,
    })
}

fn digest_before(handle: &Handle, offset: u64) -> io::Result<Digest> {
    let start = offset.saturating_sub(TAIL_BYTES as u64);
    Ok(Digest::new(handle.peek(start, &mut [0; TAIL_BYTES][..(offset - start) as usize])?))
}

/// A compressed file that cannot be inflated counts as equal. Reading it from its start would repeat lines.
fn compare(handle: &Handle, is_equal: io::Result<bool>) -> io::Result<bool> {
    if handle.packing.is_some() { Ok(is_equal.unwrap_or(true)) } else { is_equal }
}
