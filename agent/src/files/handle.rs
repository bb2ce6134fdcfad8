//! An open file, plain or compressed, that is read at any offset of its content.
use std::fs::{File, Metadata};
use std::io::{self, Read};
use std::os::fd::AsRawFd;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use bzip2::read::MultiBzDecoder;
use flate2::read::{MultiGzDecoder, ZlibDecoder};
use rustix::fs::{Mode, OFlags, SeekFrom};
use rustix::io::Errno;

use super::format::Packing;

/// Content that one read skips on its way to an offset, so that other files get their turns.
const SKIP_BYTES_MAX: u64 = 4 << 20;
/// The best ratio of deflate.
const RATIO_MAX: u64 = 1032;

/// The marks by which a file system tells files apart.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Identity {
    pub(super) device: u64,
    pub(super) inode: u64,
    /// Unix ns, or 0 on a file system without times of birth.
    pub(super) born_ns: i64,
}

impl Identity {
    /// Whether both may be one file. Devices are not compared, because their numbers change with a reboot.
    pub(super) fn fits(self, other: Self) -> bool {
        self.inode == other.inode && (self.born_ns == other.born_ns || self.born_ns == 0 || other.born_ns == 0)
    }
}

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Stat {
    pub(super) identity: Identity,
    pub(super) bytes: u64,
    pub(super) modified_ns: i64,
    pub(super) is_deleted: bool,
}

impl Stat {
    /// `None` unless the path leads to a regular file.
    pub(super) fn find(path: &Path) -> io::Result<Option<Self>> {
        match std::fs::symlink_metadata(path) {
            Ok(metadata) => Ok(metadata.is_file().then(|| Self::from(&metadata))),
            Err(error) if super::names::is_missing(&error) => Ok(None),
            Err(error) => Err(error),
        }
    }
}

impl From<&Metadata> for Stat {
    fn from(metadata: &Metadata) -> Self {
        let ns = |time: io::Result<SystemTime>| {
            let since = time.ok().and_then(|time| time.duration_since(UNIX_EPOCH).ok());
            since.and_then(|since| i64::try_from(since.as_nanos()).ok()).unwrap_or(0)
        };
        let identity = Identity { device: metadata.dev(), inode: metadata.ino(), born_ns: ns(metadata.created()) };
        Self {
            identity,
            bytes: metadata.len(),
            modified_ns: ns(metadata.modified()),
            is_deleted: metadata.nlink() == 0,
        }
    }
}

/// The number of living clones, beside the first.
#[derive(Clone, Debug, Default)]
pub(super) struct Tally(Arc<()>);

impl Tally {
    pub(super) fn count(&self) -> usize {
        Arc::strong_count(&self.0) - 1
    }
}

pub(super) struct Handle {
    file: Arc<File>,
    pub(super) packing: Option<Packing>,
    inflater: Option<Box<Inflater>>,
    _descriptor: Tally,
}

/// The state of a compressed file behind the bytes that a read gave.
#[derive(Debug)]
pub(super) enum Rest {
    More,
    End,
    Damaged(io::Error),
}

struct Inflater {
    decoder: Box<dyn Read + Send>,
    /// Offset of `window` in the content.
    start: u64,
    /// Content that was inflated and may be asked for again.
    window: Vec<u8>,
    _slot: Tally,
}

struct Cursor {
    file: Arc<File>,
    offset: u64,
}

impl Read for Cursor {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.file.read_at(buffer, self.offset)?;
        self.offset += count as u64;
        Ok(count)
    }
}

impl Handle {
    /// Opens a regular file. `None` says that something else, or nothing, has taken its place.
    pub(super) fn open(path: &Path, packing: Option<Packing>, tally: &Tally) -> io::Result<Option<(Self, Stat)>> {
        // Without NONBLOCK, a pipe under this name would stop the thread.
        let flags = OFlags::RDONLY | OFlags::CLOEXEC | OFlags::NONBLOCK | OFlags::NOCTTY;
        let file = match rustix::fs::open(path, flags, Mode::empty()).map_err(io::Error::from) {
            Ok(descriptor) => Arc::new(File::from(descriptor)),
            Err(error) if super::names::is_missing(&error) => return Ok(None),
            Err(error) => return Err(error),
        };
        let metadata = file.metadata()?;
        let handle = Self { file, packing, inflater: None, _descriptor: tally.clone() };
        Ok(metadata.is_file().then(|| (handle, Stat::from(&metadata))))
    }

    /// A second reader of the same descriptor.
    pub(super) fn share(&self, tally: &Tally) -> Self {
        Self { file: self.file.clone(), packing: self.packing, inflater: None, _descriptor: tally.clone() }
    }

    pub(super) fn stat(&self) -> io::Result<Stat> {
        Ok(Stat::from(&self.file.metadata()?))
    }

    /// The path that the file has now, if `/proc` is mounted.
    pub(super) fn path(&self) -> Option<PathBuf> {
        std::fs::read_link(format!("/proc/self/fd/{}", self.file.as_raw_fd())).ok()
    }

    /// The length of the content. A `.gz` gives its last four bytes, which are right for a whole file below 4 GiB.
    pub(super) fn content_bytes(&self, stat: &Stat) -> u64 {
        let mut trailer = [0; 4];
        match (self.packing, stat.bytes.checked_sub(4)) {
            (None, _) => stat.bytes,
            (Some(Packing::Gzip), Some(offset)) if self.file.read_exact_at(&mut trailer, offset).is_ok() => {
                let bytes = u64::from(u32::from_le_bytes(trailer));
                if bytes <= stat.bytes.saturating_mul(RATIO_MAX) { bytes } else { 0 }
            }
            _ => 0,
        }
    }

    /// The content from its first byte.
    pub(super) fn stream(&self) -> Box<dyn Read + Send> {
        let cursor = Cursor { file: self.file.clone(), offset: 0 };
        match self.packing {
            None => Box::new(cursor),
            Some(Packing::Gzip) => Box::new(MultiGzDecoder::new(cursor)),
            Some(Packing::Zlib) => Box::new(ZlibDecoder::new(cursor)),
            Some(Packing::Bzip2) => Box::new(MultiBzDecoder::new(cursor)),
        }
    }

    /// The end of the hole of a sparse file at this offset. It is the offset itself if the file has data there.
    pub(super) fn end_of_hole(&self, offset: u64) -> u64 {
        match rustix::fs::seek(&*self.file, SeekFrom::Data(offset)) {
            Ok(data) => data,
            Err(Errno::NXIO) => u64::MAX,
            // A file system that cannot tell has its holes read.
            Err(_) => offset,
        }
    }

    /// The content at an offset, as far as it goes. A compressed file is inflated from its start.
    pub(super) fn peek<'a>(&self, offset: u64, buffer: &'a mut [u8]) -> io::Result<&'a [u8]> {
        let count = if self.packing.is_none() {
            fill(&mut Cursor { file: self.file.clone(), offset }, buffer)?
        } else {
            let mut stream = self.stream();
            io::copy(&mut stream.by_ref().take(offset), &mut io::sink())?;
            fill(&mut stream, buffer)?
        };
        Ok(&buffer[..count])
    }

    pub(super) fn is_inflating(&self) -> bool {
        self.inflater.is_some()
    }

    /// Frees the decoder. The next read inflates from the start.
    pub(super) fn rewind(&mut self) {
        self.inflater = None;
    }

    /// Inflates the content at an offset, and may give nothing on its way there. Offsets never fall between rewinds.
    pub(super) fn inflate(&mut self, offset: u64, buffer: &mut [u8], slots: &Tally) -> (usize, Rest) {
        let fresh =
            || Box::new(Inflater { decoder: self.stream(), start: 0, window: Vec::new(), _slot: slots.clone() });
        let known = self.inflater.as_ref().is_some_and(|inflater| inflater.start <= offset);
        if !known {
            self.inflater = Some(fresh());
        }
        let Some(inflater) = &mut self.inflater else { return (0, Rest::More) };
        let rest = inflater.advance(offset, buffer.len()).unwrap_or_else(Rest::Damaged);
        let count = inflater.window.len().min(buffer.len());
        buffer[..count].copy_from_slice(&inflater.window[..count]);
        if let Rest::Damaged(error) = &rest {
            // A decoder need not repeat its error.
            inflater.decoder = Box::new(Failed(error.kind(), error.to_string()));
        }
        (count, rest)
    }
}

/// The stand-in for a decoder that has failed.
struct Failed(io::ErrorKind, String);

impl Read for Failed {
    fn read(&mut self, _: &mut [u8]) -> io::Result<usize> {
        Err(io::Error::new(self.0, self.1.clone()))
    }
}

impl Inflater {
    fn advance(&mut self, offset: u64, wanted: usize) -> io::Result<Rest> {
        let dropped = (offset - self.start).min(self.window.len() as u64);
        self.window.drain(..dropped as usize);
        self.start += dropped;
        let gap = (offset - self.start).min(SKIP_BYTES_MAX);
        let skipped = io::copy(&mut self.decoder.by_ref().take(gap), &mut io::sink())?;
        self.start += skipped;
        if skipped < gap {
            return Ok(Rest::End);
        }
        if self.start < offset {
            return Ok(Rest::More);
        }
        let missing = wanted.saturating_sub(self.window.len());
        self.window.reserve_exact(missing);
        let added = self.decoder.by_ref().take(missing as u64).read_to_end(&mut self.window)?;
        Ok(if added < missing { Rest::End } else { Rest::More })
    }
}

fn fill(source: &mut impl Read, buffer: &mut [u8]) -> io::Result<usize> {
    let mut filled = 0;
    while filled < buffer.len() {
        match source.read(&mut buffer[filled..]) {
            Ok(0) => break,
            Ok(count) => filled += count,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    Ok(filled)
}
