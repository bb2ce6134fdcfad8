//! Copies of blocks, into a backup directory and out of it. Each copy is checked on its way.

use std::collections::HashMap;
use std::io::{self, Read, Write};
use std::path::Path;

use trine_store::shard::BlockEntry;

use super::directory::{Directory, names, open};
use super::error::BackupError;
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
        let (blocks, damaged) = (directory.blocks(), directory.damaged_files());
        let sound = names(&blocks)?.into_iter().filter(|name| !damaged.contains(&blocks.join(name)));
        Ok(Self(sound.filter_map(|name| parse_name(&name)).collect()))
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.0.values().map(|(_, bytes)| bytes).sum()
    }

    /// The entry of the stored copy. Another replica may have encoded the same content in another way.
    pub(crate) fn find(&self, directory: &Directory, entry: &BlockEntry) -> Option<BlockEntry> {
        let (crc, bytes) = *self.0.get(&(entry.signal.as_str().to_owned(), entry.digest))?;
        let stored = BlockEntry { crc, bytes, ..entry.clone() };
        open(&directory.block(&stored)).is_ok_and(|(_, found)| found == bytes).then_some(stored)
    }

    pub(crate) fn add(&mut self, entry: &BlockEntry) {
        self.0.insert((entry.signal.as_str().to_owned(), entry.digest), (entry.crc, entry.bytes));
    }
}

/// Copies a block. The new file is durable and has the entry's checksum, or it does not exist.
pub(crate) fn copy_checked(from: &Path, to: &Path, entry: &BlockEntry, meter: &Meter) -> Result<(), BackupError> {
    Directory::write_with(to, |out| {
        read_checked(from, (entry.crc, entry.bytes), meter, &mut |chunk| {
            out.write_all(chunk).map_err(BackupError::io("write", to))
        })
    })
}

/// Gives `sink` the bytes of a file, and fails at the end if they have another checksum or length.
pub(super) fn read_checked(
    path: &Path,
    (crc, bytes): (u32, u64),
    meter: &Meter,
    sink: &mut dyn FnMut(&[u8]) -> Result<(), BackupError>,
) -> Result<(), BackupError> {
    let (mut file, found) = open(path)?;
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
        sink(read)?;
        meter.add(read.len() as u64)?;
    }
}
