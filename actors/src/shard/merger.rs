//! What the shard's actor does about compactions: has them merged beside everything else, puts the new blocks in, and
//! removes the files that nobody needs any more.
use std::collections::BTreeSet;
use std::io;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Duration;

use actix::{ActorFutureExt, AsyncContext, Context, Handler, Message, WrapFuture};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::Instant;
use tracing::{info, warn};
use trine_store::shard::{BLOCKS_DIR, CompactJob, Compacted, Compaction, FileError, Manifest, Swapped};
use trine_store::{rows, tsdb};

use super::actor::ShardActor;
use super::error::WorkError;
use super::evicted::cold_inputs;
use super::losses::despite_losses;
use super::pool::Pool;
use crate::error::chain;

/// Between two tries of a merge that failed: its inputs are being healed, or the disk is full.
const AGAIN: Duration = Duration::from_secs(10);
/// A file that the manifest has dropped stays at least this long after it, and after another node has read it: a
/// snapshot that is being fetched may name it.
const RETIRED_KEEP: Duration = Duration::from_secs(60);
/// Interval between two checks of dropped files, while there are any.
const RETIRED_TICK: Duration = Duration::from_secs(5);
/// Longest sleep of a merge at a time, so that it ends soon when it is told to.
const NAP: Duration = Duration::from_millis(50);

/// The merges of a node. They share threads, memory and a rate, so that they leave room for writes and queries.
#[derive(Debug)]
pub struct Merges {
    pool: Pool,
    /// A permit for each MiB.
    memory: Arc<Semaphore>,
    memory_mib: u32,
    /// 0: unbounded.
    bytes_per_second: u64,
    /// Time at which the bytes of all merges so far are within the rate.
    paid_at: Arc<Mutex<Option<std::time::Instant>>>,
    counts: Mutex<MergeCounts>,
}

/// Counters since the process started.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct MergeCounts {
    /// Compactions whose blocks were put in.
    pub done: u64,
    /// Merges that failed, and were or will be tried again.
    pub failed: u64,
    /// Blocks that were merged.
    pub blocks: u64,
    pub bytes_read: u64,
    pub bytes_written: u64,
    /// Facts that were left out: duplicates, expired ones, deleted ones.
    pub folded: u64,
    pub expired: u64,
    pub deleted: u64,
}

impl Merges {
    /// Merges take half of the cores, and together read at most `bytes_per_second` (0: unbounded).
    pub fn new(cores: usize, memory_bytes: u64, bytes_per_second: u64) -> Self {
        let memory_mib = (memory_bytes >> 20).clamp(1, 1 << 24) as u32;
        Self {
            pool: Pool::new(cores / 2),
            memory: Arc::new(Semaphore::new(memory_mib as usize)),
            memory_mib,
            bytes_per_second,
            paid_at: Arc::default(),
            counts: Mutex::default(),
        }
    }

    /// Estimates the memory of a merge. The merge itself reports a broken pool.
    async fn estimate(&self, job: Arc<CompactJob>, dir: PathBuf) -> u64 {
        let bytes = job.memory_bytes();
        if !job.may_have_large_trace() {
            return bytes;
        }
        bytes.saturating_add(self.pool.run(move || job.large_trace_bytes(&dir)).await.unwrap_or(0))
    }

    /// Waits for the memory of a merge. A merge that needs more than there is runs alone.
    async fn room(&self, bytes: u64) -> Option<OwnedSemaphorePermit> {
        let mib = bytes.div_ceil(1 << 20).min(u64::from(self.memory_mib));
        self.memory.clone().acquire_many_owned(mib as u32).await.ok()
    }

    /// Counters since the process started.
    pub fn counts(&self) -> MergeCounts {
        *self.counts.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn count(&self, count: impl FnOnce(&mut MergeCounts)) {
        count(&mut self.counts.lock().unwrap_or_else(PoisonError::into_inner));
    }

    /// Told of bytes that a merge has read: sleeps as the pace wants it, and fails once `cancelled`.
    #[expect(clippy::disallowed_methods, reason = "a blocking thread sleeps by the machine's clock")]
    fn pace(&self, cancelled: Arc<AtomicBool>) -> impl FnMut(u64) -> io::Result<()> + Send + 'static {
        let (bytes_per_second, all_paid_at) = (self.bytes_per_second, self.paid_at.clone());
        move |bytes| {
            let nanos = bytes.saturating_mul(1_000_000_000).checked_div(bytes_per_second).unwrap_or(0);
            let paid_at = {
                let mut all = all_paid_at.lock().unwrap_or_else(PoisonError::into_inner);
                let now = std::time::Instant::now();
                let from = all.map_or(now, |at| at.max(now));
                *all.insert(from + Duration::from_nanos(nanos))
            };
            loop {
                if cancelled.load(Ordering::Relaxed) {
                    return Err(io::Error::new(io::ErrorKind::Interrupted, "the replica is closed or was replaced"));
                }
                // Sleeping for less than a nap would only cost.
                let left = paid_at.saturating_duration_since(std::time::Instant::now());
                if left < NAP || bytes == 0 {
                    return Ok(());
                }
                std::thread::sleep(NAP);
            }
        }
    }
}

/// A merge on its way.
#[derive(Debug)]
pub(super) struct Merging {
    cancelled: Arc<AtomicBool>,
}

impl Merging {
    pub(super) fn cancel(&self) {
        self.cancelled.store(true, Ordering::Relaxed);
    }
}

/// A file that the manifest does not name any more.
#[derive(Debug)]
pub(super) struct Retired {
    file: String,
    since: Instant,
    metrics: Vec<Weak<tsdb::Block>>,
    rows: Vec<Weak<rows::Block>>,
}

impl Retired {
    /// Whether a query, a snapshot or a verification may still want it.
    fn is_wanted(&self, fetched_ago: Option<Duration>) -> bool {
        self.since.elapsed() < RETIRED_KEEP
            || fetched_ago.is_some_and(|ago| ago < RETIRED_KEEP)
            || self.metrics.iter().any(|b| b.strong_count() > 0)
            || self.rows.iter().any(|b| b.strong_count() > 0)
    }
}

/// When another node last read a block file of this replica.
#[derive(Debug, Default)]
pub struct LastFetch {
    /// Milliseconds after the first one, plus one; 0 before there was any.
    at: AtomicU64,
    first: std::sync::OnceLock<Instant>,
}

impl LastFetch {
    /// Another node reads.
    pub(crate) fn now(&self) {
        let elapsed = self.first.get_or_init(Instant::now).elapsed();
        self.at.store(elapsed.as_millis() as u64 + 1, Ordering::Relaxed);
    }

    fn ago(&self) -> Option<Duration> {
        let at = self.at.load(Ordering::Relaxed).checked_sub(1)?;
        Some(self.first.get()?.elapsed().saturating_sub(Duration::from_millis(at)))
    }
}

#[derive(Debug, Message)]
#[rtype(result = "()")]
struct MergeDone {
    resets: u64,
    result: Result<Box<Compacted>, WorkError>,
}

#[derive(Debug, Message)]
#[rtype(result = "()")]
struct SwapDone {
    resets: u64,
    compacted: Box<Compacted>,
    result: Result<Option<Box<Swapped>>, FileError>,
}

impl ShardActor {
    /// Publishes which compactions are yet to be carried out.
    pub(super) fn publish_pending(&self) {
        if **self.observed.pending.load() != *self.state.pending() {
            self.observed.pending.store(Arc::new(self.state.pending().to_vec()));
            self.observed.carried_out.notify_waiters();
        }
    }

    /// Begins the first merge that is possible now: one at a time.
    pub(super) fn start_merge(&mut self, ctx: &mut Context<Self>) {
        let Some(last) = self.state.pending().last().map(|c| c.index) else { return };
        // A merge counts until its block is put in, or a second one would write to the same file.
        let is_busy = self.merging.is_some() || !self.merged.is_empty() || self.swapping;
        // Which compactions are void is known once all blocks before them are there.
        if is_busy || self.sealing_at.front().is_some_and(|at| *at <= last) {
            return;
        }
        let manifest = self.observed.manifest.load_full();
        self.state.settle_pending(&manifest);
        self.publish_pending();
        let view = self.observed.view.load_full();
        // The service `tier` fetches cold inputs, so that a merge reads at most a remnant from the bucket.
        let is_local = |c: &&Compaction| c.loss.is_some() || cold_inputs(&view, &c.request, &c.cutoffs).is_empty();
        let ready = self
            .state
            .pending()
            .iter()
            .filter(|c| c.is_ready(&manifest))
            .filter(is_local)
            .find_map(|c| despite_losses(c, &view, &manifest));
        let Some(job) = ready.map(|c| CompactJob::new(&c, &manifest, &self.config)) else { return };
        let cancelled = Arc::new(AtomicBool::new(false));
        self.merging = Some(Merging { cancelled: cancelled.clone() });
        let (dir, merges, files) = (self.dir.clone(), self.merges.clone(), self.merge_files.clone());
        let (addr, resets) = (ctx.address(), self.resets);
        let leader_blocks = self.leader_blocks.clone();
        let wanted =
            leader_blocks.of_compaction(&job, self.state.level(), &cancelled).filter(|_| job.compaction.loss.is_none());
        let work = async move {
            let mut fetched = leader_blocks.fetch(wanted, &files).await;
            let held = files.acquire_owned().await;
            let job = Arc::new(job);
            let memory_bytes = merges.estimate(job.clone(), dir.clone()).await;
            let room = merges.room(memory_bytes).await;
            let mut pace = merges.pace(cancelled);
            let done = merges.pool.run(move || {
                let _held = (held, room);
                let accepted = fetched.accept(|offer| job.accept(&dir, &offer, &mut pace)).pop();
                let merged = accepted.map_or_else(|| job.run(&dir, &mut pace), Ok);
                merged.inspect(|merged| leader_blocks.report(&fetched, merged.output.as_slice()))
            });
            let result = done.await.map_err(WorkError::from).and_then(|r| Ok(r?));
            if addr.send(MergeDone { resets, result: result.map(Box::new) }).await.is_err() {
                info!("merge finished after its shard had stopped");
            }
        };
        ctx.spawn(work.into_actor(self));
    }

    fn merge_later(&mut self, ctx: &mut Context<Self>) {
        self.merges.count(|c| c.failed += 1);
        ctx.run_later(AGAIN, |actor, ctx| actor.start_merge(ctx));
    }

    /// Puts in a merged block.
    pub(super) fn start_swap(&mut self, compacted: Box<Compacted>, ctx: &mut Context<Self>) {
        (self.writing, self.swapping) = (true, true);
        let (dir, before, pool) = (self.dir.clone(), self.observed.manifest.load_full(), self.pool.clone());
        let (addr, resets, opener, files) = (ctx.address(), self.resets, self.config.opener(), self.files.clone());
        let work = async move {
            let held = files.acquire_owned().await;
            let done = pool.run(move || {
                let _held = held;
                let swapped = compacted.swap(&dir, &before, &opener);
                (compacted, swapped)
            });
            let Ok((compacted, swapped)) = done.await else { return };
            let result = swapped.map(|s| s.map(Box::new));
            if addr.send(SwapDone { resets, compacted, result }).await.is_err() {
                info!("compaction finished after its shard had stopped");
            }
        };
        ctx.spawn(work.into_actor(self));
    }

    /// Takes over what a compaction has put on disk.
    pub(super) fn take_swapped(&mut self, swapped: &Swapped, ctx: &mut Context<Self>) {
        self.retire_others(&swapped.manifest, ctx);
        self.change_lost(|lost| lost.retain(|file, _| !swapped.removed.contains(file)));
        self.state.swapped(swapped);
        self.observed.manifest.store(Arc::new(swapped.manifest.clone()));
        if self.sealing_at.is_empty() {
            self.state.settle_pending(&swapped.manifest);
        }
        self.publish_pending();
        self.publish();
    }

    /// Keeps the retired files that a snapshot names, because its leader has not compacted them yet.
    /// It retires no others, because the entries behind the snapshot may write them again.
    pub(super) fn keep_retired(&mut self, snapshot: &Manifest) {
        self.retired.retain(|retired| snapshot.blocks.iter().all(|entry| entry.local_file() != retired.file));
        self.publish_retired();
    }

    /// Retires the files that the next manifest does not name.
    pub(super) fn retire_others(&mut self, next: &Manifest, ctx: &mut Context<Self>) {
        let named: BTreeSet<_> = next.blocks.iter().map(|entry| entry.local_file()).collect();
        let has_timer = !self.retired.is_empty();
        self.retired.retain(|retired| !named.contains(&*retired.file));
        let view = self.observed.view.load_full();
        for entry in self.observed.manifest.load().blocks.iter().filter(|entry| !named.contains(&entry.local_file())) {
            let metrics = view.metrics.blocks.iter().filter(|b| b.name() == entry.file).map(Arc::downgrade).collect();
            let rows = view.logs.blocks.iter().chain(&view.traces.blocks);
            let rows = rows.filter(|b| b.name() == entry.file).map(Arc::downgrade).collect();
            self.retired.push(Retired { file: entry.local_file().into(), since: Instant::now(), metrics, rows });
        }
        if !has_timer && !self.retired.is_empty() {
            ctx.run_later(RETIRED_KEEP, Self::remove_retired);
        }
        self.publish_retired();
    }

    /// Keeps a retired file's name for a repair that is about to write it.
    pub(super) fn unretire(&mut self, file: &str) {
        self.unretire_all(|retired| retired == file);
    }

    /// Leaves the retired files that pass a test to the caller.
    pub(super) fn unretire_all(&mut self, is_taken: impl Fn(&str) -> bool) {
        self.retired.retain(|retired| !is_taken(&retired.file));
        self.publish_retired();
    }

    fn publish_retired(&self) {
        let files: BTreeSet<String> = self.retired.iter().map(|r| r.file.clone()).collect();
        self.observed.retired.store(Arc::new(files));
    }

    /// Removes the files that nobody wants any more.
    fn remove_retired(&mut self, ctx: &mut Context<Self>) {
        let fetched_ago = self.observed.fetched.ago();
        let (wanted, gone): (Vec<Retired>, Vec<Retired>) =
            self.retired.drain(..).partition(|retired| self.installs > 0 || retired.is_wanted(fetched_ago));
        self.retired = wanted;
        if !self.retired.is_empty() {
            ctx.run_later(RETIRED_TICK, Self::remove_retired);
        }
        if gone.is_empty() {
            return;
        }
        self.publish_retired();
        let (blocks_dir, shard, pool) = (self.dir.join(BLOCKS_DIR), self.shard, self.pool.clone());
        let paths: Vec<PathBuf> = gone.into_iter().map(|retired| blocks_dir.join(retired.file)).collect();
        self.removals += 1;
        let work = async move {
            let removed =
                pool.run(move || paths.iter().filter(|path| path.exists()).try_for_each(std::fs::remove_file));
            // What stays goes at the next start.
            if let Ok(Err(error)) = removed.await {
                warn!(shard, %error, "a block that was compacted could not be removed");
            }
        };
        ctx.spawn(work.into_actor(self).map(|(), actor: &mut Self, ctx| {
            actor.removals -= 1;
            actor.start_writing(ctx);
        }));
    }
}

impl Handler<MergeDone> for ShardActor {
    type Result = ();

    fn handle(&mut self, msg: MergeDone, ctx: &mut Self::Context) {
        if msg.resets != self.resets {
            // A snapshot came in between, and maybe another merge.
            return self.start_merge(ctx);
        }
        self.merging = None;
        match msg.result {
            Ok(compacted) => {
                self.merged.push_back(compacted);
                self.start_writing(ctx);
            }
            Err(error) => {
                warn!(shard = self.shard, reason = chain(&error), "blocks were not merged, retrying");
                self.merge_later(ctx);
            }
        }
    }
}

impl Handler<SwapDone> for ShardActor {
    type Result = ();

    fn handle(&mut self, msg: SwapDone, ctx: &mut Self::Context) {
        self.swapping = false;
        if msg.resets != self.resets {
            return self.start_merge(ctx);
        }
        self.writing = false;
        let Compacted { inputs, output, facts, compaction } = &*msg.compacted;
        match msg.result {
            Ok(Some(swapped)) => {
                let read: u64 = inputs.iter().map(|b| b.bytes).sum();
                let written = output.as_ref().map_or(0, |b| b.bytes);
                self.merges.count(|c| {
                    c.done += 1;
                    c.blocks += inputs.len() as u64;
                    c.bytes_read += read;
                    c.bytes_written += written;
                    c.folded += facts.iter().map(|f| f.folded).sum::<u64>();
                    c.expired += facts.iter().map(|f| f.expired).sum::<u64>();
                    c.deleted += facts.iter().map(|f| f.deleted).sum::<u64>();
                });
                let (signal, blocks) = (compaction.request.signal.as_str(), inputs.len());
                info!(shard = self.shard, signal, blocks, read, written, "compacted");
                self.take_swapped(&swapped, ctx);
            }
            Ok(None) => info!(shard = self.shard, index = compaction.index, "the blocks of a compaction have changed"),
            Err(error) => {
                warn!(shard = self.shard, reason = chain(&error), "a merged block could not be installed, retrying");
                self.merge_later(ctx);
            }
        }
        self.start_writing(ctx);
        self.start_merge(ctx);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn merges_run_side_by_side_as_far_as_their_memory_reaches() {
        use futures::FutureExt;
        let merges = Merges::new(8, 100 << 20, 0);
        let running = [40, 40, 40].map(|mib| merges.room(mib << 20).now_or_never());
        assert_eq!(running.iter().flatten().count(), 2);
        drop(running);
        let running = [500, 1].map(|mib| merges.room(mib << 20).now_or_never());
        assert_eq!(running.each_ref().map(Option::is_some), [true, false]);
    }

    #[test]
    fn a_merge_keeps_its_pace_and_ends_when_it_is_cancelled() {
        let cancelled = Arc::new(AtomicBool::new(false));
        let mut pace = Merges::new(1, 0, 1 << 20).pace(cancelled.clone());
        let began = Instant::now();
        pace(1 << 18).unwrap();
        assert!(
            began.elapsed() >= Duration::from_millis(150),
            "a quarter of a second less a nap: {:?}",
            began.elapsed()
        );
        cancelled.store(true, Ordering::Relaxed);
        assert_eq!(pace(1 << 30).unwrap_err().kind(), io::ErrorKind::Interrupted);
        let mut free = Merges::new(1, 0, 0).pace(Arc::default());
        free(u64::MAX).unwrap();
    }
}
