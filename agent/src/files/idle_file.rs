//! The file that holds the checkpoints of idle logs. It only grows, so an idle log is written once.
//!
//! The checkpoint `files/idle` names the file and its valid length. An entry therefore counts from the batch that carries
//! this length. docs/formats/agent-files.md has the same table.
//!
//! ```text
//! idle.NUMBER, version 1, little-endian
//!   0   4  magic "TRAI"
//!   4   1  version
//!   5   3  zero
//!   8  ..  entries; the last one of a job and a path counts
//! entry
//!   0   4  length of the rest, from byte 8
//!   4   4  crc32 of the rest
//!   8   8  hash of the job's name
//!  16   8  hash of the path without links; a removal ends here
//!  24   4  hash of inode and birth
//!  28   4  hash of inode, birth, length and last write
//!  32  ..  the log's checkpoint `name` behind its length, then its checkpoint `place`
//! ```
use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::unix::fs::{FileExt, MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use trine_store::codec::{self, Reader, put_bytes};

const HEADER: &[u8; 8] = b"TRAI\x01\0\0\0";
const PREFIX: &str = "idle.";
const FRAME_BYTES: usize = 8;
/// Most entries are shorter, so one read gets them.
const USUAL_BYTES: usize = 512;

/// A file and its valid length. The number 0 stands for no file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Extent {
    pub(super) number: u64,
    pub(super) bytes: u32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Entry<'a> {
    pub(super) job: u64,
    pub(super) path: u64,
    /// `None` for a log that is idle no more.
    pub(super) log: Option<SavedLog<'a>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct SavedLog<'a> {
    pub(super) inode: u32,
    pub(super) stamp: u32,
    pub(super) name: &'a [u8],
    pub(super) place: &'a [u8],
}

impl<'a> Entry<'a> {
    pub(super) fn write(&self, out: &mut Vec<u8>) {
        let start = out.len();
        out.extend([0; FRAME_BYTES]);
        out.extend(self.job.to_le_bytes());
        out.extend(self.path.to_le_bytes());
        if let Some(log) = self.log {
            out.extend(log.inode.to_le_bytes());
            out.extend(log.stamp.to_le_bytes());
            put_bytes(out, log.name);
            out.extend(log.place);
        }
        let (frame, rest) = out[start..].split_at_mut(FRAME_BYTES);
        frame[..4].copy_from_slice(&(rest.len() as u32).to_le_bytes());
        frame[4..].copy_from_slice(&crc32fast::hash(rest).to_le_bytes());
    }

    /// Reads the bytes of exactly one entry.
    pub(super) fn read(bytes: &'a [u8]) -> Result<Self, codec::Error> {
        let mut reader = Reader::new(bytes);
        let (length, checksum) = (reader.u32("length")?, reader.u32("checksum")?);
        if length as usize != reader.remaining() || crc32fast::hash(&bytes[FRAME_BYTES..]) != checksum {
            return Err(codec::Error::Invalid { what: "checksum", at: 4 });
        }
        let (job, path) = (reader.u64("job")?, reader.u64("path")?);
        if reader.is_empty() {
            return Ok(Self { job, path, log: None });
        }
        let (inode, stamp) = (reader.u32("inode")?, reader.u32("stamp")?);
        let name = reader.bytes("name")?;
        Ok(Self { job, path, log: Some(SavedLog { inode, stamp, name, place: &bytes[reader.position()..] }) })
    }
}

pub(super) struct IdleFile {
    pub(super) dir: PathBuf,
    /// The first append creates it.
    file: Option<File>,
    pub(super) extent: Extent,
}

impl IdleFile {
    pub(super) const FIRST_OFFSET: u32 = HEADER.len() as u32;

    pub(super) fn new(dir: &Path) -> Self {
        Self { dir: dir.to_owned(), file: None, extent: Extent::default() }
    }

    pub(super) fn open(dir: &Path, extent: Extent) -> io::Result<Self> {
        let file = OpenOptions::new().read(true).write(true).open(dir.join(name(extent.number)))?;
        let mut header = [0; HEADER.len()];
        file.read_exact_at(&mut header, 0)?;
        if header != *HEADER || file.metadata()?.len() < u64::from(extent.bytes) {
            return Err(io::Error::other(codec::Error::Invalid { what: "header or length", at: 0 }));
        }
        Ok(Self { dir: dir.to_owned(), file: Some(file), extent })
    }

    pub(super) fn is_deleted(&self) -> bool {
        self.file.as_ref().is_some_and(|file| file.metadata().is_ok_and(|found| found.nlink() == 0))
    }

    /// Writes and syncs entries, and returns the offset of the first. A failure leaves the extent as it is.
    pub(super) fn append(&mut self, entries: &[u8]) -> io::Result<u32> {
        let offset = self.extent.bytes.max(Self::FIRST_OFFSET);
        let end = u32::try_from(offset as usize + entries.len()).map_err(|_| io::ErrorKind::FileTooLarge)?;
        let write = |file: &File| file.write_all_at(entries, offset.into()).and_then(|()| file.sync_data());
        if let Some(file) = &self.file {
            write(file)?;
        } else {
            // A durable checkpoint may still name any older file.
            let number = self.numbers()?.into_iter().max().unwrap_or(0).saturating_add(1);
            let path = self.dir.join(name(number));
            let file = OpenOptions::new().read(true).write(true).create_new(true).mode(0o600).open(&path)?;
            let filled = file.write_all_at(HEADER, 0).and_then(|()| write(&file));
            if let Err(error) = filled.and_then(|()| File::open(&self.dir)?.sync_all()) {
                return fs::remove_file(&path).and(Err(error));
            }
            (self.file, self.extent.number) = (Some(file), number);
        }
        self.extent.bytes = end;
        Ok(offset)
    }

    /// Reads the entry at an offset. `buffer` then holds exactly its bytes.
    pub(super) fn read<'a>(&self, offset: u32, buffer: &'a mut Vec<u8>) -> io::Result<Entry<'a>> {
        let file = self.file.as_ref().ok_or(io::ErrorKind::NotFound)?;
        let rest = self.extent.bytes.saturating_sub(offset) as usize;
        let first = rest.min(USUAL_BYTES);
        buffer.resize(first, 0);
        file.read_exact_at(buffer, offset.into())?;
        let length = Reader::new(buffer).u32("length").map_err(io::Error::other)?;
        buffer.resize(rest.min(FRAME_BYTES + length as usize), 0);
        if let Some(more) = buffer.get_mut(first..) {
            file.read_exact_at(more, u64::from(offset) + first as u64)?;
        }
        Entry::read(buffer).map_err(io::Error::other)
    }

    /// Removes all other files of idle logs. No durable checkpoint may name them.
    pub(super) fn remove_others(&self) -> io::Result<()> {
        let mut others = self.numbers()?.into_iter().filter(|number| *number != self.extent.number);
        others.try_for_each(|number| fs::remove_file(self.dir.join(name(number))))
    }

    /// Removes a file that no checkpoint has ever named.
    pub(super) fn discard(self) -> io::Result<()> {
        self.file.map_or(Ok(()), |_| fs::remove_file(self.dir.join(name(self.extent.number))))
    }

    fn numbers(&self) -> io::Result<Vec<u64>> {
        let mut numbers = Vec::new();
        for entry in fs::read_dir(&self.dir)? {
            let found = entry?.file_name();
            let number = found.to_str().and_then(|found| found.strip_prefix(PREFIX)?.parse::<u64>().ok());
            numbers.extend(number.filter(|number| found == *name(*number)));
        }
        Ok(numbers)
    }
}

fn name(number: u64) -> String {
    format!("{PREFIX}{number}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_keeps_its_bytes_and_a_changed_entry_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        let saved = Entry { job: 1, path: 2, log: Some(SavedLog { inode: 3, stamp: 4, name: b"n", place: b"pp" }) };
        let removal = Entry { log: None, ..saved };
        let mut bytes = Vec::new();
        [saved, removal].iter().for_each(|entry| entry.write(&mut bytes));
        let mut file = IdleFile::new(dir.path());
        assert_eq!((file.append(&bytes).unwrap(), file.extent), (8, Extent { number: 1, bytes: 68 }));
        let expected = "54524149010000001c000000f7a9103d010000000000000002000000000000000300000004000000016e7070\
                        10000000b9ddf60001000000000000000200000000000000";
        assert_eq!(hex::encode(fs::read(dir.path().join("idle.1")).unwrap()), expected);

        let file = IdleFile::open(dir.path(), file.extent).unwrap();
        assert_eq!(file.read(8, &mut Vec::new()).unwrap(), saved);
        assert_eq!(file.read(44, &mut Vec::new()).unwrap(), removal);
        for index in 0..36 {
            let mut changed = bytes[..36].to_vec();
            changed[index] ^= 1;
            assert!(Entry::read(&changed).is_err() && Entry::read(&bytes[..index]).is_err());
        }
    }
}
