//! Runs the sweeps on the metadata's leader, and connects them to the cluster and its bucket.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use tracing::{info, warn};

use super::steps::{Step, ask};
use super::sweep::{Layout, Report, Result, ShardLayout, Sweep, World, nodes_of};
use super::{Keeper, RETRY, TICK};
use crate::backup::{BackupError, Notes};
use crate::host::level::Level;
use crate::jobs::{Failure, InRestore, JobSpec, Jobs, Next, Owner, Situation};
use crate::meta::{Command, MetaState, Setting, SweepOutcome, Tier, TierChange};

/// Longest pause after a sweep that has failed or was cut off.
const RETRY_MS: u64 = 30 * 60_000;
const ANNOUNCE_EVERY: Duration = Duration::from_secs(600);

const SWEEP: JobSpec = JobSpec {
    name: "tier_sweep",
    owner: Owner::MetadataLeader,
    level: Level::THIRD,
    in_restore: InRestore::WaitsForData,
};
const ANNOUNCE: JobSpec =
    JobSpec { name: "tier_announce", owner: Owner::MetadataLeader, level: Level::FOURTH, in_restore: InRestore::Runs };

pub(super) fn start(jobs: &Jobs, keeper: &Arc<Keeper>) {
    let folder = |now: &Situation| Vec::from_iter(now.meta.tier.folder.clone());
    let own = keeper.clone();
    jobs.each(SWEEP, folder, move |_| own.clone().sweep_if_due());
    let own = keeper.clone();
    jobs.each(ANNOUNCE, folder, move |folder| own.clone().announce(folder));
}

impl Keeper {
    /// Shows a copy of the cluster that this one runs, even if it has nothing to write.
    async fn announce(self: Arc<Self>, folder: String) -> std::result::Result<Next, Failure> {
        match self.admit(&folder).await {
            Ok(()) => Ok(Next::After(ANNOUNCE_EVERY)),
            // A halt has an alert of its own.
            Err(BackupError::Halted { .. }) => Ok(Next::After(RETRY)),
            Err(error) => Err(Failure::from(error).retry_after(RETRY)),
        }
    }

    async fn sweep_if_due(self: Arc<Self>) -> std::result::Result<Next, Failure> {
        let Some(sweep) = self.now_ms().and_then(|now_ms| due(&self.context.meta(), now_ms as u64)) else {
            return Ok(Next::After(TICK));
        };
        // An outage uses up no rounds, so the metadata still knows the last record afterwards.
        let tried = async {
            self.admit(&sweep.folder).await?;
            self.in_folder(&sweep.folder, |directory, _| directory.try_removal()).await
        };
        match tried.await {
            Ok(()) => {}
            Err(BackupError::Halted { .. }) => return Ok(Next::After(TICK)),
            Err(error @ BackupError::Interrupted { .. }) => return Err(Failure::from(error).retry_after(TICK)),
            Err(error) => {
                self.lock().outage = Some((tokio::time::Instant::now(), error.to_string()));
                return Err(Failure::from(error).retry_after(RETRY));
            }
        }
        match sweep.run(&Live { keeper: &self, folder: &sweep.folder }).await? {
            // The metadata has this problem, so its retry and its alert outlive the leader.
            Some(SweepOutcome { round, problem: Some(problem), .. }) => {
                warn!(round, problem, "a sweep of the bucket has ended early")
            }
            Some(SweepOutcome { round, objects, deleted, missing, .. }) => {
                info!(round, objects, deleted, missing, "swept the bucket")
            }
            None => {}
        }
        Ok(Next::After(TICK))
    }
}

fn due(meta: &MetaState, now_ms: u64) -> Option<Sweep> {
    let tier = &meta.tier;
    let has_ended = tier.last_sweep.as_ref().is_some_and(|last| last.round == tier.round && last.problem.is_none());
    let pause_ms = meta.setting(Setting::TierSweepInterval).min(if has_ended { u64::MAX } else { RETRY_MS });
    let is_due = now_ms.abs_diff(tier.began_ms) >= pause_ms && !meta.is_backing_up() && meta.open_restore().is_none();
    let folder = tier.folder.clone().filter(|_| is_due)?;
    Some(Sweep {
        folder,
        round: tier.round.checked_add(1)?,
        nonce: rand::random(),
        now_ms,
        delay_ms: meta.setting(Setting::TierDeleteDelay),
    })
}

struct Live<'k> {
    keeper: &'k Keeper,
    folder: &'k str,
}

impl Live<'_> {
    /// Tries the replicas in turn, because this node may not know the leader.
    async fn ask_leader(&self, shard: u32, step: &Step) -> Result<()> {
        let context = &self.keeper.context;
        let mut nodes = Vec::from_iter(context.leader_of(shard, 0));
        nodes.extend(context.meta().shards.get(&shard).into_iter().flat_map(|record| record.nodes()));
        let mut asked = Err(BackupError::interrupted(format!("shard {shard} has no replica")));
        for node in nodes {
            if asked.is_err() {
                asked = ask(context, node, step).await;
            }
        }
        asked
    }
}

impl World for Live<'_> {
    async fn change(&self, change: TierChange) -> Result<Tier> {
        let context = &self.keeper.context;
        context.meta_propose(&Command::ChangeTier(change)).await.map_err(BackupError::interrupted)?;
        Ok(context.meta().tier.clone())
    }

    fn layout(&self) -> Result<Layout> {
        let context = &self.keeper.context;
        let meta = context.meta();
        if let Some(aside) = meta.aside.values().next() {
            let (shard, node) = (aside.shard, context.node_name(aside.node));
            return Err(BackupError::interrupted(format!(
                "a former replica of shard {shard} on node {node} has yet to contribute its data"
            )));
        }
        let mut layout = Layout::new();
        for (_, shard) in &meta.slots {
            let (record, slots) = meta
                .shards
                .get(shard)
                .zip(meta.slots_of(*shard))
                .ok_or_else(|| BackupError::interrupted(format!("shard {shard} has no replica")))?;
            let leaving = record.leaving.iter().filter(|left| !left.lost).map(|left| (left.replica, left.node));
            let replicas = record.replicas.iter().map(|held| (held.replica, held.node)).chain(leaving).collect();
            layout.insert(
                *shard,
                ShardLayout { slots: (slots.first, slots.end), generation: record.generation, replicas },
            );
        }
        let live = context.live();
        match nodes_of(&layout).into_iter().find(|node| !live.contains_key(node)) {
            Some(node) => Err(BackupError::Silent { node: context.node_name(node) }),
            None => Ok(layout),
        }
    }

    async fn write_record(&self, record: String) -> Result<()> {
        self.keeper
            .in_folder(self.folder, move |directory, _| {
                directory.write(&directory.record_path(&record), b"A sweep has begun.\n")
            })
            .await
    }

    async fn records(&self) -> Result<Vec<String>> {
        self.keeper.in_folder(self.folder, |directory, _| directory.records()).await
    }

    async fn remove_record(&self, record: String) -> Result<()> {
        self.keeper.in_folder(self.folder, move |directory, _| directory.remove(&directory.record_path(&record))).await
    }

    async fn fence(&self, shard: u32, round: u64) -> Result<()> {
        self.ask_leader(shard, &Step::Fence { shard, round }).await
    }

    async fn report(&self, shard: u32, (replica, node): (u64, u64), round: u64) -> Result<Report> {
        ask(&self.keeper.context, node, &Step::Report { shard, replica, round }).await
    }

    async fn open_objects(&self, node: u64) -> Result<Vec<String>> {
        ask(&self.keeper.context, node, &Step::Open).await
    }

    async fn objects_of_backups(&self) -> Result<BTreeSet<String>> {
        self.keeper.in_folder(self.folder, |directory, _| directory.objects_of_backups()).await
    }

    async fn pinned_objects(&self) -> Result<BTreeSet<String>> {
        self.keeper.in_folder(self.folder, |directory, _| directory.pinned_objects()).await
    }

    async fn list(&self) -> Result<Vec<(String, u64)>> {
        self.keeper.in_folder(self.folder, |directory, _| directory.list_objects()).await
    }

    async fn doubt(&self, shard: u32, paths: Vec<String>) -> Result<()> {
        self.ask_leader(shard, &Step::Doubt { shard, paths }).await
    }

    async fn notes(&self) -> Result<Notes> {
        self.keeper.in_folder(self.folder, |directory, _| directory.notes()).await
    }

    async fn write_notes(&self, notes: Notes) -> Result<()> {
        self.keeper.in_folder(self.folder, move |directory, _| directory.write_notes(&notes)).await
    }

    async fn delete(&self, keys: Vec<String>) -> Result<()> {
        // Another cluster may have come since the sweep began.
        if !keys.is_empty() {
            self.keeper.admit(self.folder).await?;
        }
        self.keeper.in_folder(self.folder, move |directory, _| directory.remove_objects(&keys)).await
    }

    async fn unpin(&self, folder: &str) -> Result<()> {
        let cluster = self.keeper.context.cluster_id();
        match self.keeper.in_folder(folder, move |directory, _| directory.remove(&directory.pin_path(&cluster))).await {
            // The operator may have removed the old bucket.
            Err(error) if !error.may_retry() => {
                warn!(%error, "a pin that is no longer needed stays; remove it with `trine admin tier unpin`");
                Ok(())
            }
            removed => removed,
        }
    }
}
