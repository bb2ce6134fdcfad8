//! Applies log entries to a directory that belongs to no raft group: for a restore, and for the last copy of a shard.
//!
//! The older blocks need not be there. Compactions are noted in the manifest and not carried out.

use std::path::{Path, PathBuf};

use crate::entry::{SealReason, encode_seal};
use crate::shard::child::{CHILDREN_DIR, child_dir, remove_dir};
use crate::shard::files::{FileError, read_manifest};
use crate::shard::{Applied, LogPosition, Manifest, OpenBlocks, ShardConfig, ShardState};
use crate::{codec, rows, tsdb};

/// Failure of a replay.
#[derive(Debug, thiserror::Error)]
pub enum ReplayError {
    #[error("log entry {index} does not decode")]
    Entry { index: u64, source: codec::Error },
    #[error("the log has made no shard {shard}")]
    NoChild { shard: u32 },
    #[error(transparent)]
    Files(#[from] FileError),
    #[error(transparent)]
    Metrics(#[from] tsdb::Error),
    #[error(transparent)]
    Rows(#[from] rows::Error),
}

/// A shard's state on its way through a log. It holds one head in memory.
#[derive(Debug)]
pub struct Replay {
    dir: PathBuf,
    config: ShardConfig,
    state: ShardState,
    manifest: Manifest,
}

impl Replay {
    /// Begins behind a manifest. New blocks and manifests go into `dir`.
    pub fn new(dir: &Path, config: ShardConfig, manifest: Manifest) -> Self {
        let state = ShardState::new(manifest.shard, config.clone(), Some((manifest.clone(), OpenBlocks::default())));
        Self { dir: dir.to_owned(), config, state, manifest }
    }

    /// The manifest of the last seal.
    pub fn manifest(&self) -> &Manifest {
        &self.manifest
    }

    /// Log index of the last entry, or of the last seal if the log ends before it.
    pub fn index(&self) -> u64 {
        self.state.position().index.max(self.manifest.last_seal())
    }

    /// Applies the entry at this index. Entries of raft itself are empty.
    pub fn apply(&mut self, index: u64, entry: &[u8]) -> Result<(), ReplayError> {
        let position = LogPosition { index, ..LogPosition::default() };
        if entry.is_empty() {
            self.state.skip(position);
            return Ok(());
        }
        let applied = self.state.apply(position, entry).map_err(|source| ReplayError::Entry { index, source })?;
        if let Applied::Sealed(job) = applied {
            self.manifest = job.run(&self.dir, &self.manifest)?.manifest;
            self.state.sealed(OpenBlocks::default());
        }
        self.compress()
    }

    /// Keeps the head as small as a replica would.
    fn compress(&mut self) -> Result<(), ReplayError> {
        let ShardState { metrics, logs, traces, .. } = &mut self.state;
        if let Some(job) = metrics.freeze_job() {
            metrics.install(job.run()?);
        }
        for head in [logs, traces] {
            if let Some(job) = head.freeze_job() {
                head.install(job.run()?);
            }
        }
        Ok(())
    }

    /// Goes on as the new shard of the split that was applied last.
    pub fn follow_child(&mut self, shard: u32) -> Result<(), ReplayError> {
        let manifest = read_manifest(&child_dir(&self.dir, shard))?.ok_or(ReplayError::NoChild { shard })?;
        *self = Self::new(&self.dir, self.config.clone(), manifest);
        Ok(())
    }

    /// Removes the new shards of all splits so far.
    pub fn forget_children(&self) -> Result<(), ReplayError> {
        Ok(remove_dir(&self.dir.join(CHILDREN_DIR))?)
    }

    /// Seals the head at a later index, and returns the manifest that has every entry.
    pub fn finish(mut self, index: u64) -> Result<Manifest, ReplayError> {
        self.apply(index, &encode_seal(SealReason::Requested))?;
        Ok(self.manifest)
    }
}
