//! The bridge from a raft group to its shard actor.
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use actix::Addr;
use async_trait::async_trait;
use bytes::Bytes;
use trine_raft::{Committed, Machine, NodeId, Position, Recovered, SnapshotManifest};
use trine_store::shard::{BlockOpener, LogPosition, Manifest, write_manifest};

use super::actor::{Apply, Install, Observed, Reset, ShardActor};
use super::fetch::{self, BlockSource, Fetches, Neighbours};
use super::pool::Pool;
use crate::error::chain;
use crate::host::budget::Budget;

/// A replay waits while more batches than this are not frozen. It applies small ones much faster than they are
/// frozen, and a query pays for each one.
const REPLAY_TAIL_BATCHES_MAX: usize = 256;

/// State machine of one shard group.
pub(super) struct ShardMachine {
    pub(super) shard: u32,
    pub(super) dir: PathBuf,
    pub(super) addr: Addr<ShardActor>,
    pub(super) observed: Arc<Observed>,
    pub(super) source: Arc<dyn BlockSource>,
    pub(super) neighbours: Neighbours,
    pub(super) fetches: Arc<Fetches>,
    pub(super) pool: Pool,
    pub(super) opener: BlockOpener,
    pub(super) budget: Arc<Budget>,
    /// Whether the replica has replayed its log and joined its group.
    pub(super) joined: Arc<AtomicBool>,
    /// Counts bytes of entries applied.
    pub(super) replayed: Arc<AtomicU64>,
    /// Held while blocks are fetched ahead: a new leader sends its snapshot, too.
    pub(super) prefetching: tokio::sync::Mutex<()>,
    #[cfg(debug_assertions)]
    pub(super) bugs: trine_raft::Bugs,
}

/// Changes a word in an entry, as bad memory could. The replica then seals a block that is sound in itself, but wrong.
#[cfg(debug_assertions)]
fn alter(mut entry: Committed) -> Committed {
    if let trine_raft::Payload::Normal(bytes) = &mut entry.payload
        && let Some(at) = bytes.windows(5).position(|word| word == b"right")
    {
        *bytes = [&bytes[..at], &b"wrong"[..], &bytes[at + 5..]].concat().into();
    }
    entry
}

/// Whether the bug `stall-apply` holds an entry up: a split, or one with the word that [`alter`] changes.
#[cfg(debug_assertions)]
fn stalls(entry: &Committed) -> bool {
    use trine_store::entry::Entry;
    let trine_raft::Payload::Normal(bytes) = &entry.payload else { return false };
    matches!(Entry::decode(bytes), Ok(Entry::Split { .. })) || bytes.windows(5).any(|word| word == b"right")
}

fn position(p: LogPosition) -> Position {
    Position { term: p.term, leader: p.leader, index: p.index }
}

fn other(reason: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> std::io::Error {
    std::io::Error::other(reason)
}

impl ShardMachine {
    fn manifest_of(&self, snapshot: &SnapshotManifest) -> std::io::Result<Manifest> {
        let manifest = Manifest::decode(&snapshot.manifest).map_err(|e| other(e.to_string()))?;
        match manifest.shard == self.shard {
            true => Ok(manifest),
            false => Err(other(format!("snapshot of shard {} for shard {}", manifest.shard, self.shard))),
        }
    }
}

#[async_trait]
impl Machine for ShardMachine {
    async fn recovered(&self) -> std::io::Result<Recovered> {
        let manifest = self.observed.manifest.load();
        let sealed = manifest.epoch > 0;
        Ok(Recovered {
            position: sealed.then(|| position(manifest.position)),
            membership: manifest.membership.clone().map(|(p, bytes)| (position(p), bytes.into())),
            snapshot_id: sealed.then(|| snapshot_id(&manifest)),
        })
    }

    async fn apply(&self, batch: Vec<Committed>) -> std::io::Result<Vec<Bytes>> {
        // A leader refuses writes when heads have no room; what was committed long ago, or elsewhere, can only wait.
        let shares = &self.budget.shares;
        let is_replay = !self.joined.load(Ordering::Relaxed);
        let bytes_max = if is_replay { shares.heads_replay } else { shares.heads_applied };
        self.budget.heads_may_grow(bytes_max).await;
        let bytes: usize = batch.iter().map(Committed::payload_bytes).sum();
        self.replayed.fetch_add(bytes as u64, Ordering::Relaxed);
        self.observed.load.add(bytes as u64);
        #[cfg(debug_assertions)]
        let batch = if self.bugs.has("alter-lines") { batch.into_iter().map(alter).collect() } else { batch };
        #[cfg(debug_assertions)]
        if self.bugs.has("stall-apply") && batch.iter().any(stalls) {
            tokio::time::sleep(std::time::Duration::from_secs(10)).await;
        }
        let applied = self.addr.send(Apply { batch }).await;
        if is_replay {
            let is_long = || {
                let view = self.observed.view.load();
                let has_backlog = view.metrics.heads.last().is_some_and(|open| open.has_backlog());
                self.addr.connected() && (view.tail_len() > REPLAY_TAIL_BATCHES_MAX || has_backlog)
            };
            self.budget.wait_while(is_long).await;
        }
        match applied {
            Ok(applied) => applied.map_err(|failed| other(chain(&failed))),
            Err(e) => Err(other(format!("shard {} stopped: {e}", self.shard))),
        }
    }

    async fn snapshot(&self) -> std::io::Result<Option<SnapshotManifest>> {
        let manifest = self.observed.manifest.load_full();
        if manifest.epoch == 0 {
            return Ok(None);
        }
        let membership = manifest.membership.clone();
        Ok(Some(SnapshotManifest {
            position: Some(position(manifest.position)),
            membership: membership.map_or((None, Bytes::new()), |(p, bytes)| (Some(position(p)), bytes.into())),
            id: snapshot_id(&manifest),
            manifest: manifest.encode().into(),
        }))
    }

    async fn prefetch(&self, snapshot: &SnapshotManifest, source: NodeId) -> std::io::Result<()> {
        let manifest = self.manifest_of(snapshot)?;
        let _only = self.prefetching.lock().await;
        let (leader, near) = ((&*self.source, source), (self.neighbours)(self.shard));
        let copying = &self.observed.copying;
        self.fetches.prefetch(leader, &near, self.shard, &self.dir, &manifest, copying).await
    }

    async fn install(&self, snapshot: SnapshotManifest, source: NodeId) -> std::io::Result<()> {
        let mut manifest = self.manifest_of(&snapshot)?;
        // openraft may know a newer membership than the seal did.
        if let (Some(at), bytes) = &snapshot.membership {
            let at = LogPosition { term: at.term, leader: at.leader, index: at.index };
            manifest.membership = Some((at, bytes.to_vec()));
        }
        // First, because a seal or a merge would write over the snapshot's block of the same name.
        let _installing = Install::begin(&self.addr).await.map_err(other)?;
        let (from, copying) = ((&*self.source, source), &self.observed.copying);
        copying.keep_whole(&self.dir, &self.observed.manifest.load_full(), &mut manifest).await;
        self.fetches.fetch_blocks(from, self.shard, &self.dir, &manifest, copying).await?;
        let (dir, made, opener) = (self.dir.clone(), manifest.clone(), self.opener.clone());
        let blocks = self.pool.run(move || {
            let blocks = opener.open_sound(&dir, &made.blocks)?;
            write_manifest(&dir, &made)?;
            Ok(blocks)
        });
        let blocks = blocks.await.map_err(|e| other(e.to_string()))?;
        let blocks = blocks.map_err(|e: trine_store::shard::FileError| other(chain(&e)))?;
        self.addr.send(Reset { manifest, blocks }).await.map_err(|e| other(e.to_string()))?;
        copying.end();
        fetch::forget_incoming(&self.dir)
    }
}

fn snapshot_id(manifest: &Manifest) -> String {
    format!("shard-{}-epoch-{}-index-{}", manifest.shard, manifest.epoch, manifest.position.index)
}
