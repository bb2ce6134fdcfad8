//! The files of a replica that no group uses any more, brought up to the end of its log.

use std::io;
use std::path::Path;

use trine_raft::{LogDevice, Payload, ReplicaId, read_log};
use trine_store::shard::{Manifest, Replay, ShardConfig, link_blocks, read_manifest};

use crate::error::chain;
use crate::shard::directory;

/// Links the replica's blocks into `to`, and applies its whole log there. The replica's own files do not change.
///
/// Entries count whether the replica knew them to be committed or not: a majority that is gone may have acknowledged them.
pub(crate) fn replay(
    data_dir: &Path,
    (shard, replica): (u32, u64),
    (device, config): (&dyn LogDevice, ShardConfig),
    to: &Path,
) -> io::Result<Replay> {
    let from = directory(data_dir, shard, replica);
    let manifest = read_manifest(&from).map_err(other)?;
    let mut next = manifest.as_ref().map_or(0, |manifest| manifest.position.index + 1);
    let manifest = manifest.unwrap_or(Manifest { shard, ..Manifest::default() });
    link_blocks(&from, to, &manifest.blocks).map_err(other)?;
    let mut replay = Replay::new(to, config, manifest);
    loop {
        let entries = read_log(device, ReplicaId(replica), next..u64::MAX)?;
        let Some(last) = entries.last() else { return Ok(replay) };
        // Behind a gap, the log still has whole writes: each one that begins a table of references, and those after it.
        next = last.position.index + 1;
        for entry in entries {
            let bytes: &[u8] = if let Payload::Normal(bytes) = &entry.payload { bytes } else { &[] };
            replay.apply(entry.position.index, bytes).map_err(other)?;
        }
    }
}

pub(crate) fn other(error: impl std::error::Error + 'static) -> io::Error {
    io::Error::other(chain(&error))
}
