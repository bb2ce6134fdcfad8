//! A snapshot of a node's blocks: hard links in a directory of their own, which take no room until blocks are compacted
//! away.
use std::fs;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use futures::future::join_all;
use tracing::info;
use trine_raft::GroupStatus;
use trine_store::shard::{BLOCKS_DIR, MANIFEST_FILE, Manifest};

use super::Cluster;
use crate::context::NodeContext;
use crate::host::disk::SNAPSHOTS_DIR;
use crate::jobs::{Failure, Job, JobSpec, Jobs};
use crate::shard::{PoolError, ShardHandle};

/// A block that is compacted away meanwhile is left out of another try.
const TRIES: u32 = 3;
/// Time that this node's followers get for their seals, after the leaders have finished theirs.
const SEALS_TIMEOUT: Duration = Duration::from_secs(30);
/// Interval between two looks for snapshots that have expired.
const EXPIRE_EVERY: Duration = Duration::from_secs(60);

/// Failure of a snapshot. What was linked until then goes when snapshots expire.
#[derive(Debug, thiserror::Error)]
pub enum SnapshotError {
    /// Heads were not sealed; the texts name shards and nodes.
    #[error("{}", reasons.join("; "))]
    NotFlushed { reasons: Vec<String> },
    #[error(transparent)]
    Pool(#[from] PoolError),
    #[error("{SNAPSHOTS_DIR}")]
    Link(#[source] io::Error),
}

impl Cluster {
    /// Links every block of this node's replicas, with their manifests, into a directory in `snapshots` of the data
    /// directory, whose name begins with `time`, and gives the name. Seals every head of the cluster first unless
    /// `skip_heads`. A block in quarantine is left out.
    pub async fn snapshot_blocks(&self, time: &str, skip_heads: bool) -> Result<String, SnapshotError> {
        if !skip_heads {
            let flushed = self.flush().await;
            if !flushed.errors.is_empty() {
                return Err(SnapshotError::NotFlushed { reasons: flushed.errors });
            }
            let handles: Vec<ShardHandle> = self.context.handles().values().cloned().collect();
            let sealed = join_all(handles.iter().map(|h| until_sealed(h, flushed.indexes.get(&h.shard).copied())));
            if tokio::time::timeout(SEALS_TIMEOUT, sealed).await.is_err() {
                return Err(SnapshotError::NotFlushed {
                    reasons: vec!["this node is still writing its blocks".into()],
                });
            }
        }
        let data_dir = self.context.config.data_dir.clone();
        let name = format!("{time}-{:016x}", rand::random::<u64>());
        let to = data_dir.join(SNAPSHOTS_DIR).join(&name);
        for handle in self.context.handles().values() {
            let (data_dir, to, handle) = (data_dir.clone(), to.clone(), handle.clone());
            let linked = self.context.pool.run(move || link_replica(&data_dir, &handle, &to)).await;
            linked?.map_err(SnapshotError::Link)?;
        }
        Ok(name)
    }
}

/// Waits until a voter has applied the entry at `index`, and has written its seals.
async fn until_sealed(handle: &ShardHandle, index: Option<u64>) {
    // A new replica may copy its blocks for hours.
    if !handle.group.status().voters.contains_key(&handle.group.replica()) {
        return;
    }
    // A replica that stops meanwhile has left this node, or is linked as it is.
    let is_done = |status: &GroupStatus| status.applied.map(|at| at.index) >= index || status.stopped.is_some();
    let mut status = handle.group.watch();
    status.wait_for(is_done).await.map(drop).ok();
    handle.finish_seals().await.ok();
}

/// Starts the job that removes old snapshots.
pub(super) fn start(jobs: &Jobs, context: &Arc<NodeContext>) {
    jobs.supervise_with(JobSpec::always("snapshots"), context.clone(), expire);
}

/// Removes snapshots that are older than the configuration allows. They keep blocks on the disk that compactions and
/// retention have dropped. Runs until it is aborted.
async fn expire(context: Arc<NodeContext>, job: Job) {
    let keep = Duration::from_millis(context.config.snapshots_keep_ms);
    let mut backoff = job.backoff("");
    while !keep.is_zero() {
        let dir = context.config.data_dir.join(SNAPSHOTS_DIR);
        let own = context.clone();
        let is_old = move |made_ms| own.clocks.age_ms(made_ms) > own.config.snapshots_keep_ms;
        match context.pool.run(move || remove_older(&dir, is_old)).await {
            Ok(Ok(())) => backoff.succeed(),
            Ok(Err(error)) => {
                backoff.fail(Failure::new(format!("remove an expired snapshot: {error}")).lasting());
            }
            Err(error) => {
                backoff.fail(error);
            }
        }
        tokio::time::sleep(keep.min(EXPIRE_EVERY)).await;
    }
}

fn remove_older(dir: &Path, is_old: impl Fn(u64) -> bool) -> io::Result<()> {
    for snapshot in fs::read_dir(dir).into_iter().flatten() {
        let snapshot = snapshot?;
        let found = snapshot.metadata()?;
        if found.is_dir()
            && found.modified()?.duration_since(UNIX_EPOCH).is_ok_and(|made| is_old(made.as_millis() as u64))
        {
            fs::remove_dir_all(snapshot.path())?;
            info!(snapshot = %snapshot.path().display(), "removed a snapshot that has expired");
        }
    }
    Ok(())
}

fn link_replica(data_dir: &Path, handle: &ShardHandle, to: &Path) -> io::Result<()> {
    let from = crate::shard::directory(data_dir, handle.shard, handle.replica);
    let to = to.join(from.file_name().unwrap_or_default());
    let mut tries = 1;
    loop {
        let manifest = handle.observed().manifest.load_full();
        let is_there = |file: &str| !handle.observed().lost.load().contains_key(file);
        match link_blocks(&from, &to, &manifest, is_there) {
            Err(e) if e.kind() == io::ErrorKind::NotFound && tries < TRIES => tries += 1,
            done => return done,
        }
    }
}

fn link_blocks(from: &Path, to: &Path, manifest: &Manifest, is_there: impl Fn(&str) -> bool) -> io::Result<()> {
    let blocks = to.join(BLOCKS_DIR);
    if blocks.exists() {
        fs::remove_dir_all(&blocks)?;
    }
    fs::create_dir_all(&blocks)?;
    for block in manifest.blocks.iter().filter(|block| is_there(&block.file)) {
        fs::hard_link(from.join(BLOCKS_DIR).join(&*block.local_file()), blocks.join(&*block.local_file()))?;
    }
    fs::write(to.join(MANIFEST_FILE), manifest.encode())?;
    fs::File::open(&blocks)?.sync_all()?;
    fs::File::open(to)?.sync_all()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::clock::unix_ms;
    use crate::host::clock_skew::ClockSkew;
    use trine_store::model::Signal;
    use trine_store::shard::BlockEntry;

    #[test]
    fn a_snapshot_has_the_blocks_of_the_manifest_and_only_those() {
        let dir = tempfile::tempdir().unwrap();
        let (from, to) = (dir.path().join("00001-2"), dir.path().join("snapshots/s/00001-2"));
        fs::create_dir_all(from.join(BLOCKS_DIR)).unwrap();
        for file in ["a", "b", "retired"] {
            fs::write(from.join(BLOCKS_DIR).join(file), file).unwrap();
        }
        let entry = |file: &str| BlockEntry {
            signal: Signal::Logs,
            file: file.into(),
            bytes: 1,
            crc: 0,
            facts: 1,
            series: 1,
            min_time: 0,
            max_time: 0,
            digest: 0,
            made_at: 1,
            window_ms: 0,
            cold: None,
        };
        let manifest = Manifest { blocks: vec![entry("a"), entry("lost"), entry("b")], ..Manifest::default() };
        link_blocks(&from, &to, &manifest, |_| true).unwrap_err();
        link_blocks(&from, &to, &manifest, |file| file != "lost").unwrap();
        let mut files: Vec<_> = fs::read_dir(to.join(BLOCKS_DIR)).unwrap().map(|f| f.unwrap().file_name()).collect();
        files.sort();
        assert_eq!(files, ["a", "b"]);
        assert_eq!(Manifest::decode(&fs::read(to.join(MANIFEST_FILE)).unwrap()).unwrap().blocks, manifest.blocks);
    }

    #[tokio::test(start_paused = true)]
    async fn a_snapshot_of_the_future_ages_by_the_running_time() {
        let dir = tempfile::tempdir().unwrap();
        let clocks = ClockSkew::new(600_000, dir.path());
        let snapshot = dir.path().join("s");
        fs::create_dir(&snapshot).unwrap();
        let tomorrow = UNIX_EPOCH + Duration::from_millis(unix_ms() + 86_400_000);
        fs::File::open(&snapshot).unwrap().set_modified(tomorrow).unwrap();
        for is_kept in [true, false] {
            tokio::time::advance(Duration::from_secs(2)).await;
            remove_older(dir.path(), |made_ms| clocks.age_ms(made_ms) > 3_000).unwrap();
            assert_eq!(snapshot.exists(), is_kept);
        }
    }
}
