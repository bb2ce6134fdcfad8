//! The archive behind the newest backup, which no catalogue names yet.
//!
//! ```text
//! tails/SHARD, from level 3 on:   document with the shard's splits, archived log
//! tails/node-ID, in a bucket:     the tails of one leader's shards
//! ```
//! A leader replaces its shard's tail again and again. A time can be restored once every shard's archive has a later
//! entry. Each replica then stops at the same entry, even while the old cluster adds more.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use trine_store::entry::Stamp;
use trine_store::shard::ArchivedLog;

use super::catalogue::{Catalogue, LogFile};
use super::dates::SLACK_MS;
use super::directory::{Directory, decode_document, encode_document};
use super::error::BackupError;
use super::node_tails::NodeTails;
use crate::host::clock::unix_ms;
use crate::host::level::Level;
use crate::meta::DoneSplit;

/// The clock of the storage counts as right if it is this close to the last stamp of some shard.
const STORAGE_SLACK_MS: u64 = 300_000;

/// The newest entries of a shard's log, which are too few for a file of their own.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Tail {
    /// All splits of the shard up to the end of `log`, and perhaps later ones.
    pub(crate) splits: Vec<TailSplit>,
    pub(crate) log: ArchivedLog,
}

/// The entry at `index` has given the slots from `at` on to a new shard.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct TailSplit {
    pub(crate) child: u32,
    pub(crate) at: u16,
    pub(crate) index: u64,
    pub(crate) time_ms: u64,
}

#[derive(Serialize, Deserialize)]
struct TailHead {
    splits: Vec<TailSplit>,
}

impl Tail {
    pub(super) fn encode(&self) -> io::Result<Vec<u8>> {
        let head = encode_document(Level::THIRD.number(), &TailHead { splits: self.splits.clone() })?;
        Ok([head, self.log.encode()?].concat())
    }

    pub(super) fn decode(path: &Path, bytes: &[u8]) -> Result<Self, BackupError> {
        let (head, log) = bytes.split_at(bytes.split_inclusive(|byte| *byte == b'\n').take(3).map(<[u8]>::len).sum());
        let TailHead { splits } = decode_document(path, head)?;
        Ok(Self { splits, log: ArchivedLog::decode(log).map_err(|error| BackupError::damaged(path, error))? })
    }
}

/// One shard's archive from an index on, up to its first gap.
#[derive(Debug, Default)]
pub(super) struct Stretch {
    pub(super) files: Vec<LogFile>,
    /// Follows the files. `None` if a gap lies between them.
    pub(super) tail: Option<ArchivedLog>,
    splits: Vec<TailSplit>,
}

/// The archive of all shards behind a backup.
#[derive(Clone, Debug, Default)]
pub(super) struct Archive {
    /// The newest time that can be restored, Unix ms.
    pub(super) until_ms: u64,
    /// No entry was made after this time.
    pub(super) ceiling_ms: u64,
    /// The index behind the last entry of each shard.
    pub(super) ends: BTreeMap<u32, u64>,
    pub(super) logs: Vec<LogFile>,
    /// A shard's own splits follow the one that has made it.
    pub(super) splits: Vec<DoneSplit>,
}

/// The end of one shard's archive. Times are Unix ms.
struct Reach {
    /// The last stamp, which may be wrong.
    last_ms: Option<u64>,
    /// A restore up to this time needs no entry.
    unneeded_ms: u64,
    /// Whether no gap lies before the tail.
    is_whole: bool,
}

impl Directory {
    pub(super) fn tail(&self, shard: u32) -> PathBuf {
        self.tails().join(shard.to_string())
    }

    pub(super) fn read_tail(&self, shard: u32) -> Result<Option<Tail>, BackupError> {
        let path = self.tail(shard);
        let Some(tail) = self.try_read(&path, |bytes| Tail::decode(&path, bytes))? else { return Ok(None) };
        if tail.log.shard == shard {
            Ok(Some(tail))
        } else {
            Err(BackupError::damaged(&path, "it is of another shard"))
        }
    }

    /// Files beyond the tail do not count, because they may have a split that it does not name.
    pub(super) fn stretch(&self, shard: u32, first: u64, of_nodes: &NodeTails) -> Result<Stretch, BackupError> {
        // The tail is read first, because its leader has written it after the files.
        let Some(Tail { mut splits, log }) = self.furthest_tail(shard, of_nodes)? else {
            return Ok(Stretch::default());
        };
        let (files, is_whole) = self.chain(shard, first, log.first_index)?;
        splits.retain(|split| (first..log.end_index()).contains(&split.index));
        Ok(Stretch { files, tail: is_whole.then_some(log), splits })
    }

    pub(super) fn archive_behind(&self, backup: &Catalogue) -> Result<Archive, BackupError> {
        let (mut archive, mut reached) = (Archive::default(), Vec::new());
        // Each shard with its first entry, and the time up to which a restore does not need its log.
        let mut left: Vec<_> = backup.marks.iter().map(|mark| (mark.shard, mark.index + 1, backup.time_ms)).collect();
        let of_nodes = self.all_node_tails()?;
        while !left.is_empty() {
            let stretches = self.map(&std::mem::take(&mut left), |&(shard, first, unneeded_ms)| {
                let Stretch { files, tail, mut splits } = self.stretch(shard, first, &of_nodes)?;
                let is_whole = tail.is_some();
                let last = tail.map(Ok).or_else(|| files.last().map(|file| self.read_log(*file))).transpose()?;
                let entries = last.iter().flat_map(ArchivedLog::entries).filter(|(index, _)| *index >= first);
                let last_ms = entries.filter_map(|(_, entry)| Stamp::read(entry)).last().map(|stamp| stamp.time_ms);
                // A restore cannot pass a split that it takes for a later one. So a split with a wrong stamp comes first.
                let limit_ms = last_ms.filter(|_| is_whole).map_or(u64::MAX, |ms| ms.min(unix_ms()) + SLACK_MS);
                splits
                    .iter_mut()
                    .filter(|split| split.time_ms > limit_ms)
                    .for_each(|split| split.time_ms = unneeded_ms);
                let end = last.map_or(first, |log| log.end_index().max(first));
                Ok((shard, end, files, splits, Reach { last_ms, unneeded_ms, is_whole }))
            })?;
            for (shard, end, files, splits, reach) in stretches {
                reached.push(reach);
                archive.ends.insert(shard, end);
                archive.logs.extend(files);
                for TailSplit { child, at, index, time_ms } in splits {
                    archive.splits.push(DoneSplit { shard, child, at, time_ms });
                    left.push((child, index + 1, time_ms.saturating_sub(1)));
                }
            }
        }
        let written_ms = self.written_times(&self.tails())?.max().unwrap_or(0);
        let is_storage_right =
            reached.iter().filter_map(|reach| reach.last_ms).any(|ms| ms.abs_diff(written_ms) < STORAGE_SLACK_MS);
        // Storage and stamps together outvote this node's clock, which may be behind.
        let written_ms = if is_storage_right { written_ms } else { written_ms.min(unix_ms()) };
        let stored_ms = if is_storage_right { written_ms + STORAGE_SLACK_MS } else { u64::MAX };
        archive.ceiling_ms = stored_ms.min(unix_ms().max(written_ms) + SLACK_MS);
        let possible = backup.time_ms.saturating_sub(SLACK_MS)..=archive.ceiling_ms;
        let until_ms = |reach: Reach| match reach.last_ms {
            Some(ms) if possible.contains(&ms) => ms.saturating_sub(1).max(reach.unneeded_ms),
            Some(_) if reach.is_whole => written_ms,
            _ => reach.unneeded_ms,
        };
        archive.until_ms = reached.into_iter().map(until_ms).min().unwrap_or(0).max(backup.time_ms);
        Ok(archive)
    }
}
