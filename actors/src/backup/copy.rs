//! Copies of blocks, into a backup directory and out of it. Each copy is checked on its way.

use std::collections::HashMap;
use std::io::{self, Read, Write};
use std::path::Path;

use trine_store::shard::BlockEntry;

use super::directory::Directory;
use super::disk;
use super::error::BackupError;
use super::files::Opened;
use super::verify::Meter;

const CHUNK_BYTES: usize = 1 << 20;

/// The blocks that a directory has, without those that a verification has found damaged: checksum and length, by signal and digest.
#[derive(Debug, Default)]
pub(crate) struct Stored(HashMap<(String, u128), (u32, u64)>);

/// Signal and digest, checksum and length of a block by its name.
pub(super) fn parse_name(name: &str) -> Option<((String, u128), (u32, u64))> {
    let mut fields = name.strip_suffix(".trnb")?.split('-');
    let key = (fields.next()?.to_owned(), u128::from_str_radix(fields.next()?, 16).ok()?);
    Some((key, (u32::from_str_radix(fields.next()?, 16).ok()?, fields.next()?.parse().ok()?)))
}

impl Stored {
    pub(crate) fn list(directory: &Directory) -> Result<Self, BackupError> {
        let (blocks, damaged) = (directory.blocks(), directory.damaged_files()?);
        let sound = directory.entries(&blocks)?.into_iter().filter(|file| !damaged.contains(&blocks.join(&file.name)));
        Ok(Self(
            sound.filter_map(|file| parse_name(&file.name).filter(|(_, (_, bytes))| *bytes == file.bytes)).collect(),
        ))
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.0.values().map(|(_, bytes)| bytes).sum()
    }

    /// The entry of the stored copy. Another replica may have encoded the same content in another way.
    pub(crate) fn find(&self, directory: &Directory, entry: &BlockEntry) -> Option<BlockEntry> {
        let (crc, bytes) = *self.0.get(&(entry.signal.as_str().to_owned(), entry.digest))?;
        let stored = BlockEntry { crc, bytes, cold: None, ..entry.clone() };
        // A file system may list a file that this node cannot open.
        (directory.bucket().is_some() || directory.open(&directory.block(&stored)).is_ok()).then_some(stored)
    }

    pub(crate) fn add(&mut self, entry: &BlockEntry) {
        self.0.insert((entry.signal.as_str().to_owned(), entry.digest), (entry.crc, entry.bytes));
    }
}

impl Directory {
    /// Copies a local block into the directory. The copy is durable and has the entry's checksum, or it does not exist.
    pub(crate) fn store_block(&self, from: &Path, entry: &BlockEntry, meter: &Meter) -> Result<(), BackupError> {
        let to = self.block(entry);
        let (file, found) = disk::open(from)?.ok_or_else(|| BackupError::missing(from))?;
        self.write_with(&to, |out| {
            copy_checked((from, (Box::new(file), found)), (&to, out), (entry.crc, entry.bytes), meter)
        })
    }

    /// Copies a block into a local file, with the same promise.
    pub(crate) fn fetch_block(&self, entry: &BlockEntry, to: &Path) -> Result<(), BackupError> {
        let from = self.block(entry);
        self.with_second_read(|| {
            let opened = self.open(&from)?;
            disk::write(to, |out| copy_checked((&from, opened), (to, out), (entry.crc, entry.bytes), &Meter::new(0)))
        })
    }

    /// Reads a block, and compares it with a checksum and a length.
    pub(super) fn check_block(&self, path: &Path, expected: (u32, u64), meter: &Meter) -> Result<(), BackupError> {
        self.with_second_read(|| copy_checked((path, self.open(path)?), (path, &mut io::sink()), expected, meter))
    }
}

/// Copies a file, and fails at the end if it has another checksum or length.
pub(super) fn copy_checked(
    (path, (mut file, found)): (&Path, Opened),
    (to, out): (&Path, &mut dyn Write),
    (crc, bytes): (u32, u64),
    meter: &Meter,
) -> Result<(), BackupError> {
    if found != bytes {
        return Err(BackupError::damaged(path, format!("it has {found} bytes instead of {bytes}")));
    }
    let (mut hasher, mut chunk) = (crc32fast::Hasher::new(), vec![0; CHUNK_BYTES.min(bytes as usize).max(1)]);
    loop {
        let read = match file.read(&mut chunk) {
            Ok(0) if hasher.clone().finalize() == crc => return Ok(()),
            Ok(0) => return Err(BackupError::damaged(path, "its checksum does not match")),
            Ok(read) => &chunk[..read],
            Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
            Err(error) => return Err(BackupError::io("read", path)(error)),
        };
        hasher.update(read);
        out.write_all(read).map_err(BackupError::io("write", to))?;
        meter.add(read.len() as u64)?;
    }
}
