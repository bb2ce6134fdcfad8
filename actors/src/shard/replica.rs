//! Opening and closing a shard's replica on this node.
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use actix::{Actor, Addr};
use tokio::sync::{Semaphore, mpsc, watch};
use tokio::task::JoinHandle;
use trine_raft::{GroupId, LogDevice, Multi, NodeId, ReplicaId, Stopped, Storage};
use trine_store::model::Spreads;
use trine_store::shard::{FileError, OnDamage, ShardConfig};

use super::actor::{ActorParts, Observed, Recovered, ShardActor, Stop, recover};
use super::arbiters::Arbiters;
use super::compactor::{CompactorConfig, compact};
use super::error::Failed;
use super::failure::Failure;
use super::fetch::{BlockSource, Fetches, Neighbours};
use super::handle::{QUEUE_PARTS, ShardHandle};
use super::healer::{COMPLAINTS_QUEUED, Complaint, Healer};
use super::leader_blocks::{LeaderBlocks, NewBlocks};
use super::machine::ShardMachine;
use super::merger::Merges;
use super::pool::Pool;
use super::proposer::Proposer;
use super::seal_policy::SealCounts;
use crate::error::{Error, chain, io_error};
use crate::host::budget::Budget;
use crate::host::disk::DiskGuard;
use crate::host::healing::{Healing, Reason};
use crate::meta::MetaState;
use crate::shard::sealer::keep;

/// What all replicas of a node share.
#[derive(Clone)]
pub struct ReplicaContext {
    pub data_dir: PathBuf,
    /// This node.
    pub node: NodeId,
    pub multi: Arc<Multi>,
    pub device: Arc<dyn LogDevice>,
    pub arbiters: Arbiters,
    pub source: Arc<dyn BlockSource>,
    pub object_store: Option<trine_bucket::Client>,
    pub neighbours: Neighbours,
    pub budget: Arc<Budget>,
    pub pool: Pool,
    /// Bounds what snapshots fetch.
    pub fetches: Arc<Fetches>,
    pub config: ShardConfig,
    /// Age at which a head is sealed.
    pub head_age_max: Duration,
    pub seals: Arc<SealCounts>,
    pub meta: watch::Receiver<Arc<MetaState>>,
    pub spreads: watch::Receiver<Spreads>,
    /// Returns the time for the stamp of an entry, in Unix ms.
    pub stamp_ms: Arc<dyn Fn() -> u64 + Send + Sync>,
    /// Bounds how much is merged at a time.
    pub merges: Arc<Merges>,
    pub compactor: Arc<CompactorConfig>,
    /// Streams that hold the write-ahead log back.
    pub log_pressure: watch::Receiver<Vec<u64>>,
    /// Where damage is written down.
    pub healing: Healing,
    pub disk: Arc<DiskGuard>,
    pub new_blocks: Arc<NewBlocks>,
    #[cfg(debug_assertions)]
    pub bugs: trine_raft::Bugs,
}

/// Raft group of a shard: group 0 is the metadata group.
fn group_of(shard: u32) -> GroupId {
    GroupId(u64::from(shard) + 1)
}

/// A running replica. Drop does not stop it: call [`Self::close`].
pub struct Replica {
    pub handle: ShardHandle,
    addr: Addr<ShardActor>,
    /// Held by whatever writes blocks or the manifest.
    writing: Arc<Semaphore>,
    /// Held by whatever merges blocks.
    merging: Arc<Semaphore>,
    failed: watch::Receiver<Option<Failed>>,
    stop: watch::Sender<bool>,
    tasks: Vec<JoinHandle<()>>,
}

impl Replica {
    /// Recovers the replica's state from its directory, applies again what the log has beyond it, and joins its raft
    /// group. Bytes of log are added to `replayed` as they are applied.
    pub(crate) async fn open(
        context: &ReplicaContext,
        shard: u32,
        replica: u64,
        replayed: Arc<AtomicU64>,
    ) -> Result<Self, Error> {
        let dir = directory(&context.data_dir, shard, replica);
        std::fs::create_dir_all(&dir).map_err(io_error("create directory", &dir))?;
        let (complain, complaints) = mpsc::channel(COMPLAINTS_QUEUED);
        let damage_met = Arc::new(AtomicU64::new(0));
        let config = ShardConfig { on_damage: on_damage(&complain, &damage_met), ..context.config.clone() };
        let (recover_dir, recover_config) = (dir.clone(), config.clone());
        let log_first = context.device.bounds(replica).first_index;
        let recovered = context.pool.run(move || recover(shard, &recover_dir, recover_config, log_first)).await;
        let Recovered { mut state, manifest, damaged } = recovered
            .map_err(|_| Error::Panicked { what: "the shard's files" })?
            .map_err(|source| file_error(shard, source))?;
        let (sealed, sealed_rx) = watch::channel(manifest.position.index);
        let (failed, failed_rx) = watch::channel(None);
        let observed = Arc::new(Observed::new(&mut state, manifest, damaged, damage_met));
        let (writing, merging) = (Arc::new(Semaphore::new(1)), Arc::new(Semaphore::new(1)));
        let leader_blocks = Arc::new(LeaderBlocks {
            shard,
            dir: dir.clone(),
            node: context.node,
            status: OnceLock::new(),
            source: context.source.clone(),
            fetches: context.fetches.clone(),
            budget: context.budget.clone(),
            meta: context.meta.clone(),
            new_blocks: context.new_blocks.clone(),
            runtime: tokio::runtime::Handle::current(),
        });
        let parts = ActorParts {
            leader_blocks: leader_blocks.clone(),
            files: writing.clone(),
            merge_files: merging.clone(),
            merges: context.merges.clone(),
            shard,
            dir: dir.clone(),
            config: config.clone(),
            budget: context.budget.clone(),
            pool: context.pool.clone(),
            observed: observed.clone(),
            sealed,
            failed,
        };
        let addr = ShardActor::start_in_arbiter(context.arbiters.of(shard), |_| ShardActor::new(parts, state));
        let joined = Arc::new(AtomicBool::new(false));
        let machine = ShardMachine {
            shard,
            dir: dir.clone(),
            addr: addr.clone(),
            observed: observed.clone(),
            source: context.source.clone(),
            neighbours: context.neighbours.clone(),
            fetches: context.fetches.clone(),
            pool: context.pool.clone(),
            opener: config.opener(),
            budget: context.budget.clone(),
            joined: joined.clone(),
            replayed,
            prefetching: tokio::sync::Mutex::default(),
            #[cfg(debug_assertions)]
            bugs: context.bugs.clone(),
        };
        let storage = Storage::Device(context.device.clone());
        let opened = context.multi.open(group_of(shard), ReplicaId(replica), storage, Arc::new(machine)).await;
        let group = match opened {
            Ok(group) => group,
            Err(error) => {
                // A panic must never count as damage, because all replicas may meet it, and repair would replace them all.
                let has_panicked = failed_rx.borrow().as_ref().is_some_and(Failed::is_panic);
                stop_actor(&addr, shard).await;
                drop((writing.acquire().await, merging.acquire().await));
                return Err(if has_panicked {
                    Error::Panicked { what: "the shard's log" }
                } else {
                    raft_error(shard, error)
                });
            }
        };
        joined.store(true, Ordering::Relaxed);
        leader_blocks.status.get_or_init(|| group.watch());
        let (work, queue) = mpsc::channel(QUEUE_PARTS);
        let budget = context.budget.clone();
        let handle = ShardHandle {
            shard,
            replica,
            group: group.clone(),
            addr: addr.clone(),
            observed,
            budget,
            disk: context.disk.clone(),
            work,
            complain,
            sealed: sealed_rx,
        };
        let (stop, stop_rx) = watch::channel(false);
        let healer = Healer {
            handle: handle.clone(),
            addr: addr.clone(),
            name: format!("{SHARDS_DIR}/{}", name(shard, replica)),
            dir,
            node: context.node,
            source: context.source.clone(),
            fetches: context.fetches.clone(),
            pool: context.pool.clone(),
            healing: context.healing.clone(),
            object_store: context.object_store.clone(),
            complaints,
            outvoted: BTreeMap::new(),
            damaged_objects: Default::default(),
            meta: context.meta.clone(),
        };
        let healer = tokio::spawn(healer.run(stop_rx.clone()));
        let compactor = compact(
            handle.clone(),
            context.compactor.clone(),
            stop_rx.clone(),
            #[cfg(debug_assertions)]
            context.bugs.clone(),
        );
        let sealer = keep(
            handle.clone(),
            (context.head_age_max, context.meta.clone()),
            context.budget.clone(),
            context.seals.clone(),
            context.log_pressure.clone(),
            stop_rx,
        );
        let proposer = tokio::spawn(
            Proposer::new(
                shard,
                group,
                queue,
                handle.observed.clone(),
                (context.spreads.clone(), context.meta.clone()),
                context.stamp_ms.clone(),
            )
            .run(),
        );
        let tasks = vec![proposer, tokio::spawn(sealer), tokio::spawn(compactor), healer];
        Ok(Self { handle, addr, writing, merging, failed: failed_rx, stop, tasks })
    }

    /// Why the replica can no longer follow its log, if so.
    pub(crate) fn failure(&self) -> Option<Failure> {
        let failed = self.failed.borrow().as_ref().map(|failed| {
            if failed.is_panic() { Failure::Panic(chain(failed)) } else { Failure::Storage(chain(failed)) }
        });
        failed.or_else(|| match self.handle.group.with_status(|status| status.stopped.clone())? {
            panicked @ Stopped::Panicked => Some(Failure::Panic(panicked.to_string())),
            other @ (Stopped::Closed | Stopped::Failed(_)) => Some(Failure::Storage(other.to_string())),
        })
    }

    /// Leaves the raft group, stops the actor, and returns once nothing of it writes to the directory any more. Data
    /// stays.
    pub async fn close(self) {
        self.stop.send_replace(true);
        self.handle.group.stop().await;
        stop_actor(&self.addr, self.handle.shard).await;
        // A seal that has begun ends by itself, a merge when it is told to. What opens the directory next must not meet
        // them half written.
        drop((self.writing.acquire().await, self.merging.acquire().await));
        drop(self.handle);
        for task in self.tasks {
            task.abort();
        }
    }
}

/// Passes damage on to the healer, and counts it for the reader that met it.
fn on_damage(complain: &mpsc::Sender<Complaint>, met: &Arc<AtomicU64>) -> OnDamage {
    let (complain, met) = (complain.clone(), met.clone());
    OnDamage::new(move |damage| {
        met.fetch_add(1, Ordering::AcqRel);
        // Full or closed: the next scrub meets the damage again.
        if let Err(error) = complain.try_send(Complaint::Damage(damage)) {
            tracing::warn!(%error, "found damage while the replica's healer takes no reports; the next scrub finds it again");
        }
    })
}

/// Directory of all replicas in the data directory.
const SHARDS_DIR: &str = "shards";

fn name(shard: u32, replica: u64) -> String {
    format!("{shard:05}-{replica}")
}

/// The disk cannot read what it holds.
const EIO: i32 = 5;

async fn stop_actor(addr: &Addr<ShardActor>, shard: u32) {
    if addr.send(Stop).await.is_err() {
        tracing::debug!(shard, "the actor had stopped before");
    }
}

/// Whether files are damaged, or only cannot be read now.
fn file_error(shard: u32, source: FileError) -> Error {
    use std::io::ErrorKind as E;
    if source.is_of_later_release() {
        return Error::LaterRelease { shard, source: Box::new(source) };
    }
    let reason = match &source {
        FileError::Io { source, .. } if matches!(source.kind(), E::NotFound | E::InvalidData | E::UnexpectedEof) => {
            Reason::FileMissing
        }
        FileError::Io { source, .. } if source.raw_os_error() == Some(EIO) => Reason::FileUnreadable,
        FileError::Io { .. } => return Error::ShardFiles { shard, source: Box::new(source) },
        FileError::Manifest { .. } => Reason::ManifestDamaged,
        FileError::Mismatch { .. }
        | FileError::Length { .. }
        | FileError::Damaged { .. }
        | FileError::Metrics { .. }
        | FileError::Rows { .. } => Reason::BlockDamaged,
    };
    Error::Damaged { shard, reason, detail: chain(&source) }
}

/// Whether the log is damaged, or the group only cannot be opened now.
fn raft_error(shard: u32, error: trine_raft::Error) -> Error {
    use trine_raft::Error as E;
    let unreadable = |e: &std::io::Error| {
        use std::io::ErrorKind as K;
        matches!(e.kind(), K::InvalidData | K::UnexpectedEof) || e.raw_os_error() == Some(EIO)
    };
    let is_damage = match &error {
        E::Recover { source, .. } => unreadable(source),
        error => matches!(error, E::Fatal(_)),
    };
    match is_damage {
        true => Error::Damaged { shard, reason: Reason::LogUnusable, detail: chain(&error) },
        false => Error::Raft { group: group_of(shard).0, source: Box::new(error) },
    }
}

/// Where a replica keeps its manifest and blocks.
pub fn directory(data_dir: &std::path::Path, shard: u32, replica: u64) -> PathBuf {
    data_dir.join(SHARDS_DIR).join(name(shard, replica))
}
