//! The tier: old blocks move into a bucket, once for all replicas (ADR 0046). `shard::cold` reads them there.
//!
//! Leaders upload blocks, each replica evicts by itself, and the metadata's leader deletes objects in sweeps. No write,
//! election or start waits for anything here.

mod evict;
mod plan;
mod resume;
#[cfg(test)]
mod simulation;
mod status;
mod steps;
mod sweep;
mod sweeper;
mod upload;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::Instant;
use tracing::{info, warn};
use trine_store::shard::{BlockEntry, MERGES_DIR, Offer};

pub(crate) use self::resume::take_over_objects;
pub use self::status::NodeTier;
pub(crate) use self::steps::{fuzz_step, status_of};
use crate::backup::{BackupError, Directory, Meter};
use crate::backup_jobs::{admit, blocking, claim_tier};
use crate::context::NodeContext;
use crate::host::clock::unix_ms;
use crate::host::level::Level;
use crate::jobs::{Failure, InRestore, Job, JobSpec, Jobs, Owner};
use crate::meta::{Command, TierChange};
use crate::shard::{ShardHandle, directory};

const TICK: Duration = Duration::from_secs(1);
/// Pause before the work on a block is retried.
const RETRY: Duration = Duration::from_secs(30);
/// Pause before an outage is tested again.
const OUTAGE_PAUSE: Duration = Duration::from_secs(2);

const DISK: JobSpec =
    JobSpec { name: "tier_disk", owner: Owner::EveryNode, level: Level::FIRST, in_restore: InRestore::Runs };

pub(crate) fn start(jobs: &Jobs, keeper: &Arc<Keeper>) {
    sweeper::start(jobs, keeper);
    upload::start(jobs, keeper);
    jobs.supervise_with(DISK, keeper.clone(), Keeper::run);
}

/// The service that keeps this node's blocks in their places.
pub(crate) struct Keeper {
    context: Arc<NodeContext>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// Bytes that each led shard has to upload.
    backlog: BTreeMap<u32, u64>,
    /// Bytes that are to come back to the disk.
    fetch_bytes: u64,
    /// The last time at which some node needed more room than evictions could make.
    pressed_at: Option<Instant>,
    /// The disk is so far above `tier.disk` that the cache has to go.
    is_disk_short: bool,
    /// Time and reason of the last failure, by shard and block.
    failed: BTreeMap<(u32, String), (Instant, String)>,
    /// An outage that an upload or an eviction has met. Queries keep their own in `shard::cold`.
    outage: Option<(Instant, String)>,
    uploaded: u64,
    evicted: u64,
}

impl Keeper {
    pub(crate) fn new(context: Arc<NodeContext>) -> Self {
        Self { context, state: Mutex::default() }
    }

    /// Enables a configured tier, and then looks after this node's disk and cache.
    async fn run(self: Arc<Self>, job: Job) {
        self.tidy_cache(false).await;
        let Some(mut metadata) = self.context.meta.get().map(|meta| meta.state.clone()) else { return };
        let mut backoff = job.backoff("");
        while self.context.config.enables_tier && self.context.meta().tier == Default::default() {
            let tried = self.try_to_enable().await;
            let pause = tried.as_ref().map_or(RETRY, |pause| *pause);
            backoff.note(tried.map(drop));
            tokio::time::sleep(pause).await;
        }
        backoff.succeed();
        self.lock().outage = None;
        // A cluster without a tier has no timer for it.
        if metadata.wait_for(|meta| meta.tier != Default::default()).await.is_ok() {
            tokio::join!(self.keep_evicting(), self.keep_reading(&job));
        }
    }

    /// Returns the pause until the next try.
    async fn try_to_enable(&self) -> Result<Duration, Failure> {
        let context = &self.context;
        let leads = context.meta.get().is_some_and(|meta| meta.group.leads());
        if !leads || context.meta().level < Level::THIRD || context.ready().is_err() {
            return Ok(TICK);
        }
        let enable = async {
            let folder = claim_tier(context).await?;
            context
                .meta_propose(&Command::ChangeTier(TierChange::Enable { folder }))
                .await
                .map_err(BackupError::interrupted)
        };
        let Err(error) = enable.await else {
            info!("enabled the tier");
            return Ok(Duration::ZERO);
        };
        self.lock().outage = Some((Instant::now(), error.to_string()));
        Err(Failure::new(format!("the tier is not enabled: {error}")).lasting())
    }

    /// Ends the outages that queries have met, and keeps the cache within the disk.
    async fn keep_reading(&self, job: &Job) {
        loop {
            tokio::time::sleep(OUTAGE_PAUSE).await;
            let is_pressed = self.context.disk.is_full() || self.lock().is_disk_short;
            self.tidy_cache(is_pressed).await;
            let folders = Vec::from_iter(self.context.cold.outages().keys().cloned());
            for folder in folders {
                let is_needed = self.context.cold.open_objects().iter().any(|path| path.starts_with(&folder));
                if !is_needed || self.in_folder(&folder, |directory, _| directory.check_present()).await.is_ok() {
                    self.context.cold.outages().remove(&folder);
                    info!(folder, "queries read the bucket again");
                }
            }
            job.succeed();
        }
    }

    async fn tidy_cache(&self, is_pressed: bool) {
        let cold = self.context.cold.clone();
        if let Ok(Err(error)) = tokio::task::spawn_blocking(move || cold.cache.tidy(is_pressed)).await {
            warn!(%error, "the cache of the tier could not be cleaned");
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The time that most nodes have, in Unix ms. One wrong clock must not evict all data.
    fn now_ms(&self) -> Option<i64> {
        let median_ms = self.context.clocks.median_ms(self.context.meta().nodes_in_use())?;
        i64::try_from(median_ms.min(unix_ms())).ok()
    }

    /// Fails unless this cluster is the only one that uses the folder.
    async fn admit(&self, folder: &str) -> Result<(), BackupError> {
        admit(&self.context, &self.context.directory(folder)?).await.map(drop)
    }

    /// Works on a folder in another thread, at the rate of copies. Dropping the future cancels a copy.
    async fn in_folder<T: Send + 'static>(
        &self,
        folder: &str,
        work: impl FnOnce(&Directory, &Meter) -> Result<T, BackupError> + Send + 'static,
    ) -> Result<T, BackupError> {
        struct Cancel(Arc<Meter>);
        impl Drop for Cancel {
            fn drop(&mut self) {
                self.0.cancel();
            }
        }
        let directory = self.context.directory(folder)?;
        let meter = Arc::new(Meter::new(self.context.config.fetch_bytes_per_second));
        let _cancel = Cancel(meter.clone());
        blocking(move || work(&directory, &meter)).await
    }

    fn dir_of(&self, handle: &ShardHandle) -> PathBuf {
        directory(&self.context.config.data_dir, handle.shard, handle.replica)
    }

    /// A place for a download. Dropping it removes the file, and so does the next start.
    fn temporary(&self, handle: &ShardHandle, entry: BlockEntry) -> Offer {
        Offer { path: self.dir_of(handle).join(MERGES_DIR).join(format!("tier-{:016x}", rand::random::<u64>())), entry }
    }

    /// Whether work on a block may begin. Queries come first while the store throttles.
    fn may_try(&self, handle: &ShardHandle, file: &str) -> bool {
        let state = self.lock();
        let is_throttled = self.context.config.object_store.as_ref().is_some_and(|store| store.is_throttled());
        !is_throttled
            && state.outage.as_ref().is_none_or(|(at, _)| at.elapsed() >= OUTAGE_PAUSE)
            && state.failed.get(&(handle.shard, file.to_owned())).is_none_or(|(at, _)| at.elapsed() >= RETRY)
    }

    /// Takes note of the end of work on a block. Returns whether it has succeeded.
    fn note(&self, handle: &ShardHandle, file: &str, outcome: Result<(), BackupError>) -> bool {
        let mut state = self.lock();
        let key = (handle.shard, file.to_owned());
        state.failed.retain(|other, (at, _)| *other != key && at.elapsed() < 4 * RETRY);
        let Err(error) = outcome else {
            state.outage = None;
            return true;
        };
        // A merge, a move or an election has come in between, and the next plan knows that.
        if matches!(error, BackupError::Interrupted { .. }) {
            return false;
        }
        let failure = (Instant::now(), error.to_string());
        if !error.is_outage() {
            warn!(shard = handle.shard, file, %error, "a block was not moved to or from the bucket, retrying");
        } else if state.outage.replace(failure.clone()).is_none() {
            warn!(%error, "the bucket does not answer, so blocks stay where they are");
        }
        // The failure may concern only this block's folder, so the other blocks get their turn.
        if !error.may_retry() || !self.context.meta().tier.pinned.is_empty() {
            state.failed.insert(key, failure);
        }
        false
    }
}
