//! Fetching the block files that a snapshot's manifest names and this node lacks.
//!
//! Files come into `<replica>/incoming` and move to the blocks only once all of them are there and checked: until then
//! the manifest in force does not name them, and what is in the blocks unnamed is removed at a start. So a fetch that
//! breaks off, by the source's end or by this node's, goes on where it was.
use std::collections::BTreeSet;
use std::fs;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures::StreamExt;
use futures::stream::BoxStream;
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::Instant;
use tracing::{debug, info};
use trine_raft::NodeId;
use trine_store::shard::{BLOCKS_DIR, BlockEntry, Manifest, entry_of};

use super::awaited::Awaited;
use super::load::Load;

/// Directory of what is being fetched, in a replica's directory.
pub(super) const INCOMING_DIR: &str = "incoming";
/// A source that gives nothing new so many times in a row is given up.
const TRIES_WITHOUT_PROGRESS: u32 = 8;
const RETRY_PAUSE: Duration = Duration::from_millis(500);
/// Bytes that are fetched without waiting for a turn.
const AT_ONCE_BYTES: u64 = 4 << 20;
/// Age up to which a manifest's blocks are surely still at their source. The source keeps blocks for longer after it has merged them.
const MANIFEST_FRESH: Duration = Duration::from_secs(20);
/// Time over which the rate of copies is an average.
const LOAD_WINDOW: Duration = Duration::from_secs(10);
/// Time that a copy may make up for. Without it, the time for writing and syncing would come on top of that of the rate.
const PACE_CREDIT: Duration = Duration::from_millis(100);
/// A source that is silent for so long has broken off.
const CHUNK_PATIENCE: Duration = Duration::from_secs(10);

/// Reads another node's block files. Implemented over gRPC by [`crate::rpc::Peers`].
#[async_trait]
pub trait BlockSource: Send + Sync + 'static {
    /// The bytes of a block file of `shard` on `node` from `offset` on, in order. The node keeps the inputs of its
    /// compactions for further reads, unless the block `is_new`.
    async fn read_block(
        &self,
        node: NodeId,
        shard: u32,
        file: &str,
        offset: u64,
        is_new: bool,
    ) -> io::Result<BoxStream<'static, io::Result<Bytes>>>;

    /// The blocks of `shard` that the manifest on `node` names.
    async fn list_blocks(&self, node: NodeId, shard: u32) -> io::Result<ListedBlocks>;

    /// Returns those of the awaited blocks that `node` can serve, or `None` while it still works on them.
    async fn new_blocks(&self, node: NodeId, shard: u32, awaited: Awaited) -> io::Result<Option<Vec<BlockEntry>>>;
}

/// Finds the living nodes in this node's zone that have a replica of a shard.
pub type Neighbours = Arc<dyn Fn(u32) -> Vec<NodeId> + Send + Sync>;

/// A replica's blocks as another node sees them.
#[derive(Clone, Debug, Default)]
pub struct ListedBlocks {
    /// Log index of the manifest.
    pub position: u64,
    /// Log index of the last compaction that it has applied since its start (0: none), if it has carried out all.
    pub compacted: Option<u64>,
    pub blocks: Vec<ListedBlock>,
}

impl ListedBlocks {
    /// Whether the replica has not reached the seal or compaction that makes a block. Followers apply later than leaders.
    pub(super) fn is_yet_to_make(&self, block: &BlockEntry) -> bool {
        // The seal of one signal leaves the position where it is.
        let reached = self.blocks.iter().map(|listed| listed.entry.made_at).fold(self.position, u64::max);
        // A compaction that is applied and not carried out may wait for a damaged block for ever.
        reached < block.made_at && (block.window_ms == 0 || self.compacted.is_some())
    }
}

/// One of them.
#[derive(Clone, Debug)]
pub struct ListedBlock {
    pub entry: BlockEntry,
    /// It cannot be read there.
    pub damaged: bool,
}

/// Progress of the copy that a replica needs before it can take part.
#[derive(Debug, Default)]
pub struct Copying {
    done_bytes: AtomicU64,
    all_bytes: AtomicU64,
    /// Names and checksums of files that were read and are sound, so that nobody reads them again.
    sound: Mutex<BTreeSet<(String, u32)>>,
}

impl Copying {
    /// Bytes that are there, and those that are needed. Both are 0 if nothing is to be copied.
    pub fn bytes(&self) -> (u64, u64) {
        (self.done_bytes.load(Ordering::Relaxed), self.all_bytes.load(Ordering::Relaxed))
    }

    fn sound(&self) -> std::sync::MutexGuard<'_, BTreeSet<(String, u32)>> {
        self.sound.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Takes note of the needed blocks, none of which counts as copied yet.
    fn begin(&self, blocks: &[BlockEntry]) {
        self.done_bytes.store(0, Ordering::Relaxed);
        self.all_bytes.store(blocks.iter().map(|entry| entry.bytes).sum(), Ordering::Relaxed);
    }

    /// Whether a file is what its manifest says.
    async fn has(&self, path: &Path, entry: &BlockEntry) -> io::Result<bool> {
        if len_of(path)? != entry.bytes || !path.exists() {
            return Ok(false);
        }
        let key = (entry.file.clone(), entry.crc);
        if self.sound().contains(&key) {
            return Ok(true);
        }
        let is_sound = crc_of(path).await? == entry.crc;
        if is_sound {
            self.sound().insert(key);
        }
        Ok(is_sound)
    }

    /// Keeps this replica's blocks that the source of a snapshot has evicted. One of them may be the last sound copy.
    pub(super) async fn keep_whole(&self, dir: &Path, own: &Manifest, snapshot: &mut Manifest) {
        for entry in snapshot.blocks.iter_mut().filter(|entry| entry.cold.is_some()) {
            if let Some(whole) =
                entry_of(own, &entry.file).filter(|own| own.cold.is_none() && own.digest == entry.digest)
                && self.has(&dir.join(BLOCKS_DIR).join(&whole.file), whole).await.unwrap_or(false)
            {
                *entry = whole.clone();
            }
        }
    }

    /// Forgets the progress once the replica takes part.
    pub(super) fn end(&self) {
        self.sound().clear();
        self.done_bytes.store(0, Ordering::Relaxed);
        self.all_bytes.store(0, Ordering::Relaxed);
    }
}

/// Node that files of a shard come from.
#[derive(Clone, Copy)]
struct Origin<'a> {
    source: &'a dyn BlockSource,
    node: NodeId,
    shard: u32,
    /// The node is given up when it has given nothing new so many times in a row.
    tries: u32,
    /// The file is the result of a seal or compaction. It does not count as a copy for a new replica.
    is_new: bool,
}

impl<'a> Origin<'a> {
    fn new((source, node): (&'a dyn BlockSource, NodeId), shard: u32) -> Self {
        Self { source, node, shard, tries: TRIES_WITHOUT_PROGRESS, is_new: false }
    }
}

/// Rate of some copies.
#[derive(Debug)]
struct Pace {
    /// 0: unbounded.
    bytes_per_second: AtomicU64,
    /// Time at which the bytes taken so far are within the rate.
    paid_at: Mutex<Instant>,
}

impl Pace {
    fn new(bytes_per_second: u64) -> Self {
        Self { bytes_per_second: AtomicU64::new(bytes_per_second), paid_at: Mutex::new(Instant::now()) }
    }

    /// Time at which `bytes` more are within the rate.
    fn pay(&self, bytes: u64) -> Option<Instant> {
        let nanos = bytes.saturating_mul(1_000_000_000).checked_div(self.bytes_per_second.load(Ordering::Relaxed))?;
        let mut paid_at = self.paid_at.lock().unwrap_or_else(PoisonError::into_inner);
        let now = Instant::now();
        *paid_at = (*paid_at).max(now.checked_sub(PACE_CREDIT).unwrap_or(now)) + Duration::from_nanos(nanos);
        Some(*paid_at)
    }
}

/// All fetching of a node: so many replicas at a time, and so many bytes a second together, since what the disk and the
/// network do for a new replica they do not do for writes and queries.
#[derive(Debug)]
pub struct Fetches {
    slots: Semaphore,
    /// Moves leave a place to replicas that are lost, if there is more than one.
    move_slots: Semaphore,
    /// Blocks that heal a replica never wait for whole replicas.
    heal_slots: Semaphore,
    all: Pace,
    /// Blocks that other nodes read here.
    sent: Pace,
    /// Copies of shards whose old replica still serves. They have a rate of their own, because nobody waits for them.
    moves: Pace,
    moving: Mutex<BTreeSet<u32>>,
    /// Writes wait for this node: copies go on at half their rate.
    is_pressed: AtomicBool,
    bytes: AtomicU64,
    load: Load,
    files: AtomicU64,
    resumed: AtomicU64,
}

/// Counters since the process started.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FetchCounts {
    pub bytes: u64,
    pub files: u64,
    /// Files that went on where an earlier fetch broke off.
    pub resumed: u64,
}

impl Fetches {
    /// At most `at_once` replicas at a time and `bytes_per_second` (0: unbounded).
    pub fn new(at_once: usize, bytes_per_second: u64) -> Self {
        Self {
            slots: Semaphore::new(at_once.max(1)),
            move_slots: Semaphore::new(at_once.saturating_sub(1).max(1)),
            heal_slots: Semaphore::new(at_once.max(1)),
            all: Pace::new(bytes_per_second),
            sent: Pace::new(bytes_per_second),
            moves: Pace::new(0),
            moving: Mutex::default(),
            is_pressed: AtomicBool::new(false),
            bytes: AtomicU64::new(0),
            load: Load::over(LOAD_WINDOW),
            files: AtomicU64::new(0),
            resumed: AtomicU64::new(0),
        }
    }

    /// Names the shards whose copies can take their time, and the rate for them (0: that of all copies).
    pub(crate) fn set_moves(&self, shards: BTreeSet<u32>, bytes_per_second: u64) {
        *self.moving.lock().unwrap_or_else(PoisonError::into_inner) = shards;
        self.moves.bytes_per_second.store(bytes_per_second, Ordering::Relaxed);
    }

    /// Says whether writes wait for this node.
    pub(crate) fn set_pressed(&self, is_pressed: bool) {
        self.is_pressed.store(is_pressed, Ordering::Relaxed);
    }

    /// Counters since the process started.
    pub fn counts(&self) -> FetchCounts {
        let load = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        FetchCounts { bytes: load(&self.bytes), files: load(&self.files), resumed: load(&self.resumed) }
    }

    /// Bytes a second in the last seconds.
    pub fn per_second(&self) -> u64 {
        self.load.per_second() as u64
    }

    /// Waits until `bytes` more of a shard may have come.
    async fn pay(&self, shard: u32, bytes: u64) {
        self.bytes.fetch_add(bytes, Ordering::Relaxed);
        self.load.add(bytes);
        let due = [Some(&self.all), self.is_move(shard).then_some(&self.moves)].into_iter().flatten();
        if let Some(until) = due.filter_map(|pace| pace.pay(bytes * self.weight())).max() {
            tokio::time::sleep_until(until).await;
        }
    }

    /// Waits until another node may have read `bytes` more from here.
    pub(crate) async fn pay_sent(&self, bytes: u64) {
        if let Some(until) = self.sent.pay(bytes * self.weight()) {
            // The reader must not take a slow source for a dead one.
            tokio::time::sleep_until(until.min(Instant::now() + CHUNK_PATIENCE / 2)).await;
        }
    }

    fn weight(&self) -> u64 {
        if self.is_pressed.load(Ordering::Relaxed) { 2 } else { 1 }
    }

    fn is_move(&self, shard: u32) -> bool {
        self.moving.lock().unwrap_or_else(PoisonError::into_inner).contains(&shard)
    }

    /// Waits for a turn to fetch the blocks of a manifest; not if little is missing, which takes no time.
    async fn slot(&self, shard: u32, dir: &Path, manifest: &Manifest) -> io::Result<Vec<SemaphorePermit<'_>>> {
        let dirs = [dir.join(BLOCKS_DIR), dir.join(INCOMING_DIR)];
        let is_here = |entry: &&BlockEntry| dirs.iter().any(|dir| dir.join(&*entry.local_file()).exists());
        let missing: u64 = manifest.blocks.iter().filter(|entry| !is_here(entry)).map(|entry| entry.bytes).sum();
        if missing <= AT_ONCE_BYTES {
            return Ok(Vec::new());
        }
        let mut places = Vec::new();
        if self.is_move(shard) {
            places.push(self.move_slots.acquire().await.map_err(io::Error::other)?);
        }
        places.push(self.slots.acquire().await.map_err(io::Error::other)?);
        Ok(places)
    }

    /// Fetches the blocks of a snapshot, so that installing it only moves files. Nothing else of the replica waits meanwhile. An
    /// error asks the leader for the newest snapshot; what has come stays.
    ///
    /// A replica on one of the nodes `near` comes before the leader, unless so little is missing that it takes no time.
    pub(super) async fn prefetch(
        &self,
        leader: (&dyn BlockSource, NodeId),
        near: &[NodeId],
        shard: u32,
        dir: &Path,
        manifest: &Manifest,
        copying: &Copying,
    ) -> io::Result<()> {
        let asked = Instant::now();
        let slot = self.slot(shard, dir, manifest).await?;
        let near = if slot.is_empty() { &[] } else { near };
        let leader = Origin::new(leader, shard);
        if asked.elapsed() < MANIFEST_FRESH {
            return self.gather_nearby(leader, near, dir, &manifest.blocks, copying).await;
        }
        // The leader may have removed files that the manifest names.
        let newest = leader.source.list_blocks(leader.node, shard).await?.blocks.into_iter().map(|listed| listed.entry);
        self.gather_nearby(leader, near, dir, &newest.collect::<Vec<_>>(), copying).await?;
        Err(io::Error::other("the snapshot has become old while it waited; the blocks of the newest one are here"))
    }

    /// Brings those blocks from a replica nearby that it has, and the others from the leader.
    async fn gather_nearby(
        &self,
        leader: Origin<'_>,
        near: &[NodeId],
        dir: &Path,
        blocks: &[BlockEntry],
        copying: &Copying,
    ) -> io::Result<()> {
        copying.begin(blocks);
        if let Some((node, there)) = nearby(leader, near, blocks).await {
            // The leader's part comes first. It soon removes blocks that it has merged, unless they are being read.
            let rest: Vec<BlockEntry> = blocks.iter().filter(|entry| !there.contains(entry)).cloned().collect();
            self.gather(leader, dir, &rest, copying).await?;
            // One try is enough, because the leader has the same blocks.
            match self.gather(Origin { node, tries: 1, ..leader }, dir, &there, copying).await {
                Ok(()) => return Ok(()),
                Err(error) => {
                    info!(shard = leader.shard, from = %node, %error, "a copy breaks off, going on with the shard's leader");
                }
            }
            copying.begin(blocks);
        }
        self.gather(leader, dir, blocks, copying).await
    }

    /// Brings every block of `manifest` into `dir`. A file that is there with the right length and checksum is kept,
    /// one that is there in part is resumed. Durable on return.
    pub(super) async fn fetch_blocks(
        &self,
        from: (&dyn BlockSource, NodeId),
        shard: u32,
        dir: &Path,
        manifest: &Manifest,
        copying: &Copying,
    ) -> io::Result<()> {
        let _slot = self.slot(shard, dir, manifest).await?;
        copying.begin(&manifest.blocks);
        self.gather(Origin::new(from, shard), dir, &manifest.blocks, copying).await?;
        let own = dir.join(BLOCKS_DIR);
        fs::create_dir_all(&own)?;
        let mut moved = 0;
        for entry in &manifest.blocks {
            let path = dir.join(INCOMING_DIR).join(&*entry.local_file());
            if path.exists() {
                fs::rename(path, own.join(&*entry.local_file()))?;
                moved += 1;
            }
        }
        fs::File::open(&own)?.sync_all()?;
        info!(shard, files = moved, leader = %from.1, "installed a snapshot's blocks");
        Ok(())
    }

    /// Brings those blocks into [`INCOMING_DIR`] that are not among the replica's own.
    async fn gather(&self, origin: Origin<'_>, dir: &Path, blocks: &[BlockEntry], copying: &Copying) -> io::Result<()> {
        let (own, incoming) = (dir.join(BLOCKS_DIR), dir.join(INCOMING_DIR));
        fs::create_dir_all(&incoming)?;
        for entry in blocks {
            let path = incoming.join(&*entry.local_file());
            if !copying.has(&own.join(&*entry.local_file()), entry).await? && !copying.has(&path, entry).await? {
                self.fetch_one(origin, &path, entry).await?;
                copying.sound().insert((entry.file.clone(), entry.crc));
                self.files.fetch_add(1, Ordering::Relaxed);
            }
            copying.done_bytes.fetch_add(entry.bytes, Ordering::Relaxed);
        }
        fs::File::open(&incoming)?.sync_all()
    }

    /// Brings one block to `path`, which is in a directory of its own. Durable and of the right checksum on return.
    pub(super) async fn fetch_block(
        &self,
        source: &dyn BlockSource,
        from: NodeId,
        shard: u32,
        path: &Path,
        entry: &BlockEntry,
    ) -> io::Result<()> {
        let _slot = self.heal_slots.acquire().await.map_err(io::Error::other)?;
        if let Some(dir) = path.parent() {
            fs::create_dir_all(dir)?;
        }
        self.fetch_one(Origin::new((source, from), shard), path, entry).await?;
        self.files.fetch_add(1, Ordering::Relaxed);
        Ok(())
    }

    /// Brings the result of a seal or compaction to `path`. It gives up early, because the caller can write the block itself.
    pub(super) async fn fetch_new(
        &self,
        leader: (&dyn BlockSource, NodeId),
        shard: u32,
        path: &Path,
        entry: &BlockEntry,
    ) -> io::Result<()> {
        self.fetch_one(Origin { tries: 1, is_new: true, ..Origin::new(leader, shard) }, path, entry).await
    }

    /// Fetches one file, again and again from where it broke off, as long as more of it comes.
    async fn fetch_one(&self, origin: Origin<'_>, path: &Path, entry: &BlockEntry) -> io::Result<()> {
        let partial = partial_of(path);
        let mut tries = 0;
        loop {
            let before = len_of(&partial)?;
            if before > 0 && !origin.is_new {
                self.resumed.fetch_add(1, Ordering::Relaxed);
            }
            let broke_off = match self.fetch_rest(origin, &partial, entry).await {
                Ok(()) => break,
                Err(error) => error,
            };
            tries = if len_of(&partial)? > before { 0 } else { tries + 1 };
            if tries >= origin.tries {
                return Err(broke_off);
            }
            debug!(shard = origin.shard, file = entry.file, %broke_off, "a fetch was interrupted, resuming it");
            tokio::time::sleep(RETRY_PAUSE).await;
        }
        if crc_of(&partial).await? != entry.crc {
            // Start over next time: what is there is not the right file.
            fs::remove_file(&partial)?;
            return Err(mismatch(origin, entry));
        }
        fs::rename(&partial, path)
    }

    /// Appends what is missing; `Ok` once the file is as long as it should be, and synced.
    async fn fetch_rest(&self, origin: Origin<'_>, partial: &Path, entry: &BlockEntry) -> io::Result<()> {
        let Origin { source, node, shard, is_new, .. } = origin;
        let mut file = fs::OpenOptions::new().create(true).append(true).open(partial)?;
        let mut len = file.metadata()?.len();
        if len > entry.bytes {
            file.set_len(0)?;
            len = 0;
        }
        if len < entry.bytes {
            let opened =
                tokio::time::timeout(CHUNK_PATIENCE, source.read_block(node, shard, &entry.local_file(), len, is_new))
                    .await;
            let mut chunks = opened.map_err(|_| silent(node))??;
            while len < entry.bytes {
                let chunk = tokio::time::timeout(CHUNK_PATIENCE, chunks.next()).await.map_err(|_| silent(node))?;
                let chunk = chunk.ok_or_else(|| mismatch(origin, entry))??;
                if chunk.len() as u64 > entry.bytes - len {
                    return Err(mismatch(origin, entry));
                }
                file.write_all(&chunk)?;
                len += chunk.len() as u64;
                if !is_new {
                    self.pay(shard, chunk.len() as u64).await;
                }
            }
        }
        // A sync of a whole block would hold up the requests on this thread.
        tokio::task::spawn_blocking(move || file.sync_all()).await.map_err(io::Error::other)?
    }
}

/// The first of the nodes `near` that has some of the blocks, with those that it has: the same files, byte for byte.
async fn nearby(leader: Origin<'_>, near: &[NodeId], blocks: &[BlockEntry]) -> Option<(NodeId, Vec<BlockEntry>)> {
    for node in near.iter().filter(|node| **node != leader.node) {
        let listed = match leader.source.list_blocks(*node, leader.shard).await {
            Ok(listed) => listed.blocks,
            Err(error) => {
                debug!(shard = leader.shard, %node, %error, "a replica nearby does not list its blocks");
                continue;
            }
        };
        let sound = listed.iter().filter(|listed| !listed.damaged);
        let files: BTreeSet<(&str, u32)> = sound.map(|listed| (&*listed.entry.file, listed.entry.crc)).collect();
        let there = blocks.iter().filter(|entry| files.contains(&(&*entry.file, entry.crc)));
        let there: Vec<BlockEntry> = there.cloned().collect();
        if !there.is_empty() {
            return Some((*node, there));
        }
    }
    None
}

/// Removes what fetches of older snapshots have left.
pub(super) fn forget_incoming(dir: &Path) -> io::Result<()> {
    match fs::remove_dir_all(dir.join(INCOMING_DIR)) {
        Err(e) if e.kind() != io::ErrorKind::NotFound => Err(e),
        _ => Ok(()),
    }
}

/// The file that has the first bytes of `path` during its fetch.
pub(super) fn partial_of(path: &Path) -> PathBuf {
    path.with_extension("partial")
}

fn silent(from: NodeId) -> io::Error {
    io::Error::new(io::ErrorKind::TimedOut, format!("{from} gave nothing for {CHUNK_PATIENCE:?}"))
}

fn mismatch(Origin { shard, node, .. }: Origin<'_>, entry: &BlockEntry) -> io::Error {
    let reason = format!("block {} of shard {shard} from node {} is not what its manifest says", entry.file, node.0);
    io::Error::new(io::ErrorKind::InvalidData, reason)
}

fn len_of(path: &Path) -> io::Result<u64> {
    match fs::metadata(path) {
        Ok(meta) => Ok(meta.len()),
        Err(e) if e.kind() == io::ErrorKind::NotFound => Ok(0),
        Err(e) => Err(e),
    }
}

/// Checksum of a file. Large ones take seconds, so it is read on a thread where nobody waits for others.
async fn crc_of(path: &Path) -> io::Result<u32> {
    let path = path.to_owned();
    let read = tokio::task::spawn_blocking(move || {
        let mut hasher = crc32fast::Hasher::new();
        let mut file = fs::File::open(path)?;
        let mut buf = vec![0; 1 << 20];
        loop {
            match io::Read::read(&mut file, &mut buf)? {
                0 => return Ok(hasher.finalize()),
                n => hasher.update(&buf[..n]),
            }
        }
    });
    read.await.map_err(io::Error::other)?
}

#[cfg(test)]
mod tests;
