//! Replicas that begin with data: their directories are prepared before they are born. And the reverse: replicas that are
//! kept aside contribute their data.
//!
//! Each of them gets a manifest that names the group's first voters, at a position of term 0. Raft takes that for a snapshot,
//! and the log goes on from its index. A replica that cannot be prepared begins empty and fetches a snapshot from its leader.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::Path;
use std::time::Duration;

use tokio::task::{JoinHandle, JoinSet};
use tokio::time::Instant;
use tracing::{info, warn};
use trine_raft::{Group, GroupStatus, NodeId, ReplicaId, first_voters};
use trine_store::entry::{encode_raise, encode_split};
use trine_store::shard::{
    CHILDREN_DIR, LogPosition, MANIFEST_FILE, Manifest, Replay, child_dir, link_blocks, read_manifest, remove_dir,
    write_manifest,
};
use trine_store::slots::SlotRange;

use super::Reconciler;
use crate::backup::{Directory, Point};
use crate::host::level::Level;
use crate::meta::{MetaState, Origin, ReplicaRecord, Source};
use crate::shard::retired_replica::{other, replay};
use crate::shard::{ReplicaContext, directory};

/// Replays at a time. Each holds a head in memory.
const REPLAYS_MAX: usize = 2;
/// Pause after a failure.
const RETRY: Duration = Duration::from_secs(5);
/// The log of a recovered shard goes on so far behind the survivor's. No index then means two entries, to a tail or an archive.
const INDEXES_SKIPPED: u64 = 1 << 32;
/// Interval at which a new shard's first leader asks for votes, and the number of times. The other replicas open at about the
/// same time.
const ASK_EVERY: Duration = Duration::from_millis(40);
const ASKS_MAX: usize = 25;

/// Work for replicas that are not open, by replica.
#[derive(Debug, Default)]
pub(super) struct Seeding {
    running: BTreeMap<u64, JoinHandle<io::Result<()>>>,
    failed: BTreeMap<u64, Instant>,
    /// Replicas that stand for election as soon as they are open.
    pub(super) candidates: BTreeSet<u64>,
    /// PromtailPositions replicas whose contribution has begun.
    contributing: BTreeSet<u64>,
    contributions: JoinSet<()>,
}

impl Seeding {
    pub(super) fn has_not_failed(&self) -> bool {
        self.failed.is_empty()
    }
}

type Job = Box<dyn FnOnce(&ReplicaContext, &Path) -> io::Result<Manifest> + Send>;

/// Next step for a replica without a manifest.
enum Seed {
    Wait,
    Empty,
    /// Makes the files in a directory beside the replica's, and returns their manifest.
    Run(Job),
}

impl Reconciler {
    /// Whether an unborn replica may be born now. Begins to prepare its directory if it has an origin.
    pub(super) async fn is_seeded(&mut self, state: &MetaState, shard: u32, replica: u64) -> bool {
        let Some(origin) = state.origins.get(&replica) else { return true };
        if self.seeding.running.get(&replica).is_some_and(|task| !task.is_finished()) {
            return false;
        }
        if let Some(task) = self.seeding.running.remove(&replica)
            && let Err(error) = task.await.map_err(other).and_then(|done| done)
        {
            warn!(shard, replica, %error, "the first data of a replica could not be prepared, retrying after a pause");
            self.context.work().unprepared.insert(replica, format!("shard {shard}: {error}"));
            self.seeding.failed.insert(replica, Instant::now());
        }
        let dir = directory(&self.replica_context.data_dir, shard, replica);
        if dir.join(MANIFEST_FILE).exists() {
            self.context.work().unprepared.remove(&replica);
            if matches!(origin.source, Source::Split { leader, .. } if leader == self.context.node_id()) {
                self.seeding.candidates.insert(replica);
            }
            return true;
        }
        self.seeding.failed.retain(|_, at| at.elapsed() < RETRY);
        let is_replay = !matches!(origin.source, Source::Split { .. });
        if self.seeding.failed.contains_key(&replica) || (is_replay && self.seeding.running.len() >= REPLAYS_MAX) {
            return false;
        }
        match self.seed(state, shard, origin) {
            Seed::Wait => false,
            Seed::Empty => true,
            Seed::Run(job) => {
                let (context, voters) = (self.replica_context.clone(), origin.voters.clone());
                let task = tokio::task::spawn_blocking(move || prepare(&context, job, &voters, &dir));
                self.seeding.running.insert(replica, task);
                false
            }
        }
    }

    fn seed(&self, state: &MetaState, shard: u32, origin: &Origin) -> Seed {
        match origin.source {
            Source::Split { parent, .. } => self.seed_of_split(state, parent, shard),
            Source::Backup { first, end } => {
                let Some(restored) = state.restored.clone() else { return Seed::Empty };
                // A node that comes long after the restore gets the data from the others. The backup may be gone by then.
                let has_begun = origin.voters.iter().filter(|voter| state.opened.contains(&voter.replica)).count() * 2
                    > origin.voters.len();
                if state.open_restore().is_none() && has_begun {
                    return Seed::Empty;
                }
                let behind = state.last_restore().and_then(|task| task.outcome.backup.clone()).map(|(id, _)| id);
                let route = state.restore_route.clone();
                Seed::Run(Box::new(move |context, work| {
                    Directory::new(&restored.from, context.object_store.as_ref())
                        .and_then(|from| match route {
                            Some(route) => Point::on_route(&from, restored.at_ms, route),
                            None => Point::resume(from, restored.at_ms, behind.as_deref()),
                        })
                        .and_then(|point| point.shard(SlotRange { first, end }, work, context.config.clone()))
                        .map_err(other)
                }))
            }
            Source::Survivor { replica } if self.is_in_use(replica) => Seed::Wait,
            Source::Survivor { replica } => {
                let (splits, spreads) = (state.splits_of(shard), state.places.spreads());
                Seed::Run(Box::new(move |context, work| {
                    let mut replayed =
                        replay(&context.data_dir, (shard, replica), (&*context.device, context.config.clone()), work)?;
                    keep_children(&directory(&context.data_dir, shard, replica), work)?;
                    // The lost majority may have split the shard without the survivor. The splits that it has change nothing.
                    let splits = splits.into_iter().map(|split| encode_split(split, &spreads));
                    for entry in [encode_raise(Level::SECOND)].into_iter().chain(splits) {
                        replayed.apply(replayed.index() + 1, &entry).map_err(other)?;
                    }
                    let index = replayed.index() + INDEXES_SKIPPED;
                    replayed.finish(index).map_err(other)
                }))
            }
            Source::Nothing { index } => Seed::Run(Box::new(move |context, work| {
                let empty = Manifest { shard, level: Level::SECOND, ..Manifest::default() };
                Replay::new(work, context.config.clone(), empty).finish(index).map_err(other)
            })),
        }
    }

    /// The files of a split count once the old shard's manifest has it. Before that, a restart would write them again.
    fn seed_of_split(&self, state: &MetaState, parent: u32, shard: u32) -> Seed {
        let held = state.shards.get(&parent).and_then(|record| record.opened_on(self.context.node_id()));
        let Some(held) = held.filter(|_| !self.damaged.contains_key(&parent)) else { return Seed::Empty };
        let Some(open) = self.replicas.get(&parent).filter(|open| open.handle.replica == held.replica) else {
            return Seed::Wait;
        };
        let share = open.handle.observed().manifest.load().limits.share.clone();
        if !share.is_some_and(|share| share.splits().iter().any(|past| past.split.child == shard)) {
            return Seed::Wait;
        }
        let from = child_dir(&directory(&self.replica_context.data_dir, parent, held.replica), shard);
        if !from.join(MANIFEST_FILE).exists() {
            return Seed::Empty;
        }
        Seed::Run(Box::new(move |_, work| link_replica(&from, work)))
    }

    fn is_in_use(&self, replica: u64) -> bool {
        self.replicas.values().any(|open| open.handle.replica == replica)
            || self.opening.values().any(|opening| opening.replica() == replica)
    }

    /// Lets the former replicas on this node contribute their facts.
    pub(super) fn contribute(&mut self, state: &MetaState) {
        let me = self.context.node_id();
        self.seeding.contributing.retain(|replica| state.aside.contains_key(replica));
        while self.seeding.contributions.try_join_next().is_some() {}
        for (&replica, _) in state.aside.iter().filter(|(_, aside)| aside.node == me) {
            if !self.is_in_use(replica) && self.seeding.contributing.insert(replica) {
                self.seeding.contributions.spawn(self.salvage.clone().contribute(replica));
            }
        }
    }

    /// Removes the files that splits have left for new shards, once those do not need them.
    pub(super) fn clean_children(&self, state: &MetaState) {
        let me = self.context.node_id();
        let is_settled = |child: &u32| {
            let record = state.shards.get(child);
            record
                .is_some_and(|record| record.on_node(me).is_none_or(|held| !state.origins.contains_key(&held.replica)))
        };
        for open in self.replicas.values() {
            let dir = directory(&self.replica_context.data_dir, open.handle.shard, open.handle.replica);
            for child in children(&dir).filter(is_settled) {
                if let Err(error) = remove_dir(&child_dir(&dir, child)) {
                    warn!(shard = open.handle.shard, child, %error, "the files of a split could not be removed");
                }
            }
        }
    }
}

fn children(dir: &Path) -> impl Iterator<Item = u32> + use<> {
    let entries = std::fs::read_dir(dir.join(CHILDREN_DIR)).into_iter().flatten().flatten();
    entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok())
}

/// Links the blocks of one directory into another, and returns their manifest.
fn link_replica(from: &Path, to: &Path) -> io::Result<Manifest> {
    let manifest = read_manifest(from).map_err(other)?.ok_or_else(|| io::Error::other("the manifest is missing"))?;
    link_blocks(from, to, &manifest.blocks).map_err(other)?;
    Ok(manifest)
}

/// Takes the files of a split along that the metadata may not know yet.
fn keep_children(from: &Path, to: &Path) -> io::Result<()> {
    for child in children(from).filter(|child| !child_dir(to, *child).exists()) {
        let manifest = link_replica(&child_dir(from, child), &child_dir(to, child))?;
        write_manifest(&child_dir(to, child), &manifest).map_err(other)?;
    }
    Ok(())
}

/// Makes a replica's directory. It appears whole, or not at all.
fn prepare(context: &ReplicaContext, job: Job, voters: &[ReplicaRecord], dir: &Path) -> io::Result<()> {
    let work = dir.with_extension("new");
    remove_dir(&work).map_err(other)?;
    std::fs::create_dir_all(&work)?;
    let mut manifest = job(context, &work)?;
    #[cfg(debug_assertions)]
    if context.bugs.has("split-drops-progress") {
        manifest.registers = Default::default();
    }
    let voters =
        first_voters(voters.iter().map(|voter| (ReplicaId(voter.replica), NodeId(voter.node)))).map_err(other)?;
    manifest.position = LogPosition { index: manifest.position.index, ..LogPosition::default() };
    manifest.membership = Some((manifest.position, voters.to_vec()));
    write_manifest(&work, &manifest).map_err(other)?;
    remove_dir(dir).map_err(other)?;
    std::fs::rename(&work, dir)?;
    info!(
        shard = manifest.shard,
        index = manifest.position.index,
        blocks = manifest.blocks.len(),
        "prepared the first data of a replica"
    );
    Ok(())
}

/// Stands for election once a majority is open, so that the moved slots need not wait for an election timeout.
pub(super) async fn stand(group: Group) {
    let mut status = group.watch();
    let term = status.borrow().term;
    // A second election would void the votes that are on their way.
    let has_begun = |status: &GroupStatus| status.leader.is_some() || status.term != term;
    for _ in 0..ASKS_MAX {
        if has_begun(&status.borrow()) || group.elect().await.is_err() {
            return;
        }
        drop(tokio::time::timeout(ASK_EVERY, status.wait_for(has_begun)).await);
    }
}
