//! A block that the leader has written, on its way into a follower's manifest (ADR 0044).
use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use crate::read_at::LocalFile;
use crate::rows;
use crate::shard::BlockEntry;

/// A synced copy of another replica's block. Dropping it removes the file, unless a seal or a compaction has taken it.
#[derive(Debug)]
pub struct Offer {
    pub path: PathBuf,
    /// The entry in the other replica's manifest. The caller has compared its checksum with the file.
    pub entry: BlockEntry,
}

impl Offer {
    /// Opens the file. Fails unless the entry describes it, and has the name, log index and window that are expected.
    pub(super) fn open(&self, file: String, made_at: u64, window_ms: u64) -> io::Result<Arc<rows::Block>> {
        let block = rows::Block::open_with(Arc::new(LocalFile::open(&self.path)?), &file)?;
        let rows::BlockSummary { bytes, facts, series, min_time, max_time, digest } = block.summary();
        let (min_time, max_time) = (min_time.unwrap_or(i64::MAX), max_time.unwrap_or(i64::MIN));
        let (signal, crc) = (block.signal(), self.entry.crc);
        let found = BlockEntry {
            signal,
            file,
            bytes,
            crc,
            facts,
            series,
            min_time,
            max_time,
            digest,
            made_at,
            window_ms,
            cold: None,
        };
        if found != self.entry {
            return Err(io::Error::new(io::ErrorKind::InvalidData, "the block differs from its entry in the manifest"));
        }
        Ok(Arc::new(block))
    }
}

impl Drop for Offer {
    fn drop(&mut self) {
        // A file that stays goes at the next start.
        std::fs::remove_file(&self.path).ok();
    }
}
