//! Positioned reads, so that blocks are read by range and never mapped: a mapped page's SIGBUS would hide damage.

mod ahead;
mod waiting;

use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt;

use bytes::Bytes;

use crate::faults::{self, Operation};
use crate::{codec, retry};

pub use ahead::ReadAhead;
pub(crate) use waiting::may_wait;
pub use waiting::without_waiting;

/// What is wrong with a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DamageKind {
    /// There is no such file.
    Missing,
    /// It is shorter or longer than it should be.
    Length,
    /// The device does not give its bytes.
    Unreadable,
    /// Its bytes are not those that were written.
    Checksum,
    /// Its bytes are those that were written, but the content is not what it should be.
    Content,
}

impl DamageKind {
    /// One word, for labels.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Missing => "missing",
            Self::Length => "length",
            Self::Unreadable => "unreadable",
            Self::Checksum => "checksum",
            Self::Content => "content",
        }
    }

    /// What an error of reading says.
    pub fn of_read(error: &io::Error) -> Self {
        match error.kind() {
            io::ErrorKind::NotFound => Self::Missing,
            io::ErrorKind::UnexpectedEof => Self::Length,
            _ => Self::Unreadable,
        }
    }
}

/// The reason why a bucket gives no bytes now. It says nothing about the block, so it never counts as damage.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct Unavailable(pub String);

impl From<Unavailable> for io::Error {
    fn from(reason: Unavailable) -> Self {
        Self::other(reason)
    }
}

/// Failure of a read with a checksum.
pub(crate) enum ReadError {
    Io(io::Error),
    Checksum { found: u32 },
}

/// Something of known length that can be read at any offset, from any thread.
pub trait ReadAt: Send + Sync + std::fmt::Debug {
    /// Total length in bytes.
    fn len(&self) -> u64;

    /// Fills `buf` from `offset`; `UnexpectedEof` when the file ends before.
    fn read_exact_at(&self, buf: &mut [u8], offset: u64) -> io::Result<()>;

    fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// `len` bytes from `offset`, if they are to be had without waiting for a disk. Never by default.
    fn read_ready(&self, _offset: u64, _len: usize) -> Option<Vec<u8>> {
        None
    }

    /// Whether a read may need a request to a bucket.
    fn is_cold(&self) -> bool {
        false
    }

    /// The note of a cold block's outline on the table at an offset. It only saves requests, so a damaged one counts as none.
    fn note(&self, _subject: u64) -> Option<Vec<u8>> {
        None
    }

    /// Begins to fetch ranges that will be read soon. They come sorted by their start. A local file does nothing.
    fn prefetch(&self, _ranges: &[Range<u64>]) {}

    /// Drops cached bytes that have failed their checksum. Returns whether another read may give other bytes.
    fn discard(&self, _range: Range<u64>) -> bool {
        false
    }

    /// Told by a reader that `section` at `offset` cannot be read or is not what was written. Nothing by default; a
    /// shard's block files tell their replica, which has them healed.
    fn report(&self, _offset: u64, _section: &'static str, _kind: DamageKind, _reason: &dyn std::fmt::Display) {}

    /// `len` bytes from `offset`, refused before allocating when they are not there.
    fn read_range(&self, offset: u64, len: usize) -> io::Result<Vec<u8>> {
        if offset.checked_add(len as u64).is_none_or(|end| end > self.len()) {
            return Err(io::Error::new(
                io::ErrorKind::UnexpectedEof,
                format!("range {offset}+{len} of {} bytes", self.len()),
            ));
        }
        let mut buf = vec![0; len];
        self.read_exact_at(&mut buf, offset)?;
        Ok(buf)
    }
}

impl dyn ReadAt + '_ {
    /// Reads a section, and reports its damage.
    pub(crate) fn read_checked(
        &self,
        offset: u64,
        len: u32,
        crc: u32,
        section: &'static str,
    ) -> Result<Vec<u8>, ReadError> {
        let read = || {
            let bytes = self.read_range(offset, len as usize).map_err(ReadError::Io)?;
            let found = crc32fast::hash(&bytes);
            if codec::crc_differs(found, crc) { Err(ReadError::Checksum { found }) } else { Ok(bytes) }
        };
        let discard = || self.discard(offset..offset + u64::from(len));
        let outcome = match read() {
            Err(ReadError::Checksum { .. }) if discard() => read(),
            first => first,
        };
        outcome.inspect_err(|error| match error {
            ReadError::Io(error) if error.get_ref().is_some_and(|cause| cause.is::<Unavailable>()) => {}
            ReadError::Io(error) => self.report(offset, section, DamageKind::of_read(error), error),
            ReadError::Checksum { found } => {
                discard();
                self.report(
                    offset,
                    section,
                    DamageKind::Checksum,
                    &format_args!("checksum {found:08x}, expected {crc:08x}"),
                );
            }
        })
    }
}

/// A file on the local disk.
#[derive(Debug)]
pub struct LocalFile {
    file: File,
    len: u64,
}

impl LocalFile {
    pub fn open(path: &std::path::Path) -> io::Result<Self> {
        let file = File::open(path)?;
        let len = file.metadata()?.len();
        Ok(Self { file, len })
    }
}

impl ReadAt for LocalFile {
    fn len(&self) -> u64 {
        self.len
    }

    fn read_exact_at(&self, buf: &mut [u8], offset: u64) -> io::Result<()> {
        retry::read(|| {
            faults::check(Operation::Read)?;
            FileExt::read_exact_at(&self.file, buf, offset)
        })
    }

    fn read_ready(&self, offset: u64, len: usize) -> Option<Vec<u8>> {
        if offset.checked_add(len as u64)? > self.len || faults::are_on() {
            return None;
        }
        read_cached(&self.file, offset, len)
    }
}

/// Reads from the kernel's page cache. Some file systems always refuse that.
#[cfg(target_os = "linux")]
pub fn read_cached(file: &File, offset: u64, len: usize) -> Option<Vec<u8>> {
    let mut buf = vec![0; len];
    let flags = rustix::io::ReadWriteFlags::NOWAIT;
    let read = rustix::io::preadv2(file, &mut [io::IoSliceMut::new(&mut buf)], offset, flags).ok()?;
    (read == len).then_some(buf)
}

#[cfg(not(target_os = "linux"))]
pub fn read_cached(_file: &File, _offset: u64, _len: usize) -> Option<Vec<u8>> {
    None
}

impl ReadAt for Bytes {
    fn len(&self) -> u64 {
        <[u8]>::len(self) as u64
    }

    fn read_ready(&self, offset: u64, len: usize) -> Option<Vec<u8>> {
        self.read_range(offset, len).ok()
    }

    fn read_exact_at(&self, buf: &mut [u8], offset: u64) -> io::Result<()> {
        let from = usize::try_from(offset).map_err(|_| io::ErrorKind::UnexpectedEof)?;
        match from.checked_add(buf.len()).and_then(|to| self.get(from..to)) {
            Some(bytes) => {
                buf.copy_from_slice(bytes);
                Ok(())
            }
            None => Err(io::ErrorKind::UnexpectedEof.into()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_read_without_waiting_is_whole_or_absent() {
        let path = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(path.path(), b"abcdef").unwrap();
        let file = LocalFile::open(path.path()).unwrap();
        assert!(file.read_ready(2, 3).is_none_or(|bytes| bytes == b"cde"));
        assert!(file.read_ready(u64::MAX, 1).is_none());
        path.as_file().set_len(4).unwrap();
        assert!(file.read_ready(2, 3).is_none());
    }
}
