//! The first two steps of a stop, in which a node still answers every request, and the same hand-over for maintenance.
//!
//! A node waits for its turn, but never beyond its grace period (ADR 0037).
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;
use tracing::{debug, info, warn};

use super::maintenance::Roll;
use super::stateful_set::Scale;
use super::{Cluster, scale_in};
use crate::balancer::majority::{MajorityLoss, Missing};
use crate::context::NodeContext;
use crate::error::PeerError;
use crate::host::clock::unix_ms;
use crate::host::level::Level;
use crate::jobs::{Failure, Job, JobSpec, Jobs, Next};
use crate::meta::{Command, META_SHARD, MetaState};
use crate::reconciler::heir;

/// Interval at which a node looks for leaders that it has to hand over.
const LOOK_EVERY: Duration = Duration::from_millis(200);
/// A leader that is still here after this long is handed over again: longer than a hand-over takes.
const ASK_AGAIN: Duration = Duration::from_secs(3);
/// Interval at which a node asks how far other replicas are.
const FOLLOW_EVERY: Duration = Duration::from_millis(500);
/// Part of the grace period that is left for open requests and for closing the replicas, up to a third of it.
const CLOSING: Duration = Duration::from_secs(20);
/// Lifetime of the permit that a node takes for itself. A node that stays away for longer counts as down.
const PERMIT_LIFE: Duration = Duration::from_secs(900);
/// Time limit for one request for a permit.
const PERMIT_TIMEOUT: Duration = Duration::from_secs(2);
/// Longest wait for what may never come: a metadata group that fails, or a node that was down before this stop.
const SHORT_WAIT: Duration = Duration::from_secs(10);
/// Nodes that are asked to stop within this time stop together, even if the first one has ended meanwhile.
const TOGETHER_MS: u64 = 3000;

impl Cluster {
    /// Makes this node report that it is not ready, and hands its leaders over. Returns once load balancers send nothing more,
    /// and once it is the turn of this node. A pod that is scaled in drains itself first. Close the listeners then, and call
    /// [`Self::stop`].
    pub async fn leave(&self) {
        let (context, began) = (&self.context, Instant::now());
        let asked_ms = *context.leaving_unix_ms.get_or_init(unix_ms);
        context.leaving.send_replace(true);
        if let Some(gossip) = context.gossip.get() {
            gossip.announce(&context.cluster_id(), false);
        }
        let me = context.node_id();
        // There is no other place for requests or replicas without other nodes. Gossip may not have found them yet.
        if context.meta().nodes.keys().all(|node| *node == me) {
            return;
        }
        // Nothing was ever sent to a node that was not ready.
        let delay = Duration::from_millis(if context.has_served() { context.config.stop_delay_ms } else { 0 });
        let grace = Duration::from_millis(context.config.stop_grace_ms);
        let limit = delay.max(grace - CLOSING.min(grace / 3));
        let mut turn = Turn { context, began, asked_ms, down_before: None, permit: Permit::NotAsked, wait: None };
        if tokio::time::timeout(limit, turn.come(delay)).await.is_err()
            && let Some(reason) = turn.wait
        {
            let shards_at_risk: Vec<u32> =
                self.shard_risks().into_iter().filter(|(_, is)| *is).map(|(shard, _)| shard).collect();
            warn!(%reason, ?shards_at_risk, "stopping all the same, because the grace period ends");
        }
    }

    /// Turns true when this node is asked to stop.
    pub fn leaving(&self) -> tokio::sync::watch::Receiver<bool> {
        self.context.leaving.subscribe()
    }
}

/// Reason why a node does not stop yet.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
enum Wait {
    #[error("the StatefulSet has no place for this node, so its replicas move to other nodes")]
    Drain,
    #[error(transparent)]
    Majority(MajorityLoss),
    #[error("the metadata group has not granted the permit to stop yet")]
    Permit,
}

#[derive(Clone, Copy, Debug)]
enum Permit {
    NotAsked,
    AskedSince(Instant),
    /// It was granted, or the node does without it.
    Settled,
}

/// The wait of this node for its turn to stop.
struct Turn<'a> {
    context: &'a NodeContext,
    began: Instant,
    asked_ms: u64,
    /// Nodes that had ended before this one was asked to stop.
    down_before: Option<BTreeSet<u64>>,
    permit: Permit,
    wait: Option<Wait>,
}

impl Turn<'_> {
    /// Returns once `delay` has passed and nothing is left to wait for.
    async fn come(&mut self, delay: Duration) {
        let mut scale = Scale::Unknown;
        loop {
            // The scale may change while a pod terminates.
            scale = scale.refresh(self.context).await;
            let wait = match &scale {
                Scale::Ended => None,
                _ if scale_in::follow(self.context, &scale).await => Some(Wait::Drain),
                _ if self.context.has_served() => self.look().await,
                _ => None,
            };
            if let Some(reason) = wait.as_ref().filter(|_| wait != self.wait) {
                info!(%reason, "the stop waits");
            }
            self.wait = wait;
            let pause = if self.wait.is_some() { FOLLOW_EVERY } else { delay.saturating_sub(self.began.elapsed()) };
            if pause.is_zero() {
                return;
            }
            tokio::time::sleep(pause).await;
        }
    }

    async fn look(&mut self) -> Option<Wait> {
        let roll = Roll::call(self.context).await;
        if !self.does_another_stay(&roll) {
            return None;
        }
        let given_up = self.given_up(&roll);
        // A node in maintenance still votes, and waits for its own turn when it is asked to stop.
        match roll.loss(self.context.node_id(), BTreeSet::new()) {
            Some(loss) if loss.awaited().is_some_and(|name| given_up.contains(name)) => {
                warn!(%loss, "stopping all the same, because the other node was down before");
                None
            }
            Some(loss) if loss.may_pass() => {
                self.permit = Permit::NotAsked;
                Some(Wait::Majority(loss))
            }
            Some(MajorityLoss { missing: Missing::Majority, .. }) => None,
            _ => self.ask_for_permit(&roll).await,
        }
    }

    /// Whether some node goes on serving. Otherwise the whole cluster stops, and no majority is worth a wait.
    fn does_another_stay(&self, roll: &Roll) -> bool {
        let live = self.context.live();
        let mut in_use = roll.statuses.iter().filter(|(node, _)| !roll.meta.is_drained(**node));
        in_use.any(|(node, status)| match status {
            Ok(status) => status.stopping_unix_ms.is_none(),
            Err(_) => live.get(node).is_some_and(|peer| peer.ready),
        })
    }

    /// Returns the names of the nodes that are not waited for any longer. An operator who stops one node after the other
    /// wants them all down. Kubernetes starts its pods again, so a pod gives no node up.
    fn given_up(&mut self, roll: &Roll) -> BTreeSet<String> {
        let asked_ms = self.asked_ms;
        let down_before = self.down_before.get_or_insert_with(|| {
            let permits = &roll.meta.stops.permits;
            let is_recent =
                |node: &u64| permits.get(node).is_some_and(|p| asked_ms.saturating_sub(p.granted_ms) < TOGETHER_MS);
            let down = roll.statuses.iter().filter(|(_, status)| status.is_err()).map(|(node, _)| *node);
            down.filter(|node| !is_recent(node)).collect()
        });
        if self.began.elapsed() < SHORT_WAIT || !self.context.config.stateful_set.is_empty() {
            return BTreeSet::new();
        }
        let is_down = |node: &&u64| matches!(roll.statuses.get(node), Some(Err(PeerError::Silent)));
        down_before.iter().filter(is_down).map(|node| roll.meta.name_of(*node)).collect()
    }

    /// Without a permit, only the order of the requests to stop keeps two nodes apart.
    async fn ask_for_permit(&mut self, roll: &Roll) -> Option<Wait> {
        let since = match self.permit {
            _ if roll.meta.level < Level::THIRD => return None,
            Permit::Settled => return None,
            Permit::NotAsked => Instant::now(),
            Permit::AskedSince(since) => since,
        };
        let command = roll.permit(self.context.node_id(), PERMIT_LIFE);
        match tokio::time::timeout(PERMIT_TIMEOUT, self.context.meta_submit(&command)).await {
            Ok(Ok(_)) => info!("this node has the permit to stop"),
            _ if since.elapsed() >= SHORT_WAIT => {
                warn!("stopping without a permit, because the metadata group grants none")
            }
            _ => {
                self.permit = Permit::AskedSince(since);
                return Some(Wait::Permit);
            }
        }
        self.permit = Permit::Settled;
        None
    }
}

/// Starts the jobs that prepare a stop, and that clean up after one.
pub(super) fn start(jobs: &Jobs, context: &Arc<NodeContext>) {
    let own = context.clone();
    jobs.repeat(JobSpec::always("stop_permits"), move || return_permit(own.clone()));
    jobs.supervise_with(JobSpec::always("hand_over"), context.clone(), lead_nothing_when_asked);
}

/// Gives the permit of an earlier process back once this one is ready.
async fn return_permit(context: Arc<NodeContext>) -> Result<Next, Failure> {
    let node = context.node_id();
    let is_used = |meta: &MetaState| {
        meta.stops.permits.get(&node).is_some_and(|permit| permit.started_ms != context.started_unix_ms)
    };
    if !is_used(&context.meta()) {
        return Ok(Next::OnChange);
    }
    tokio::time::sleep(FOLLOW_EVERY).await;
    let meta = context.meta();
    if is_used(&meta) && context.ready().is_ok() {
        context.meta_command(&Command::SetStopPermit { node, permit: None, changes: meta.stops.changes }).await?;
    }
    Ok(Next::Now)
}

/// Leads nothing while this node is leaving, slow or in maintenance. Runs until it is aborted.
async fn lead_nothing_when_asked(context: Arc<NodeContext>, job: Job) {
    let mut asked: BTreeMap<u32, Instant> = BTreeMap::new();
    // A change of voters that began just before shows up by the next look.
    let mut had_heir: BTreeSet<u32> = BTreeSet::new();
    let mut looks = tokio::time::interval(LOOK_EVERY);
    let mut leaving = context.leaving.subscribe();
    loop {
        tokio::select! {
            _ = looks.tick() => {}
            Ok(()) = leaving.changed() => looks.reset(),
        }
        job.succeed();
        if !context.yields_leaders() {
            had_heir.clear();
            continue;
        }
        asked.retain(|_, at| at.elapsed() < ASK_AGAIN);
        let shards = context.handles().iter().map(|(shard, handle)| (*shard, handle.group.clone())).collect::<Vec<_>>();
        let metadata = context.meta.get().map(|meta| (META_SHARD, meta.group.clone()));
        for (shard, group) in shards.into_iter().chain(metadata) {
            let Some(heir) = heir(&context, shard, &group) else {
                had_heir.remove(&shard);
                continue;
            };
            if !had_heir.insert(shard) && !asked.contains_key(&shard) {
                debug!(shard, heir = heir.0, "handing a leader over");
                asked.insert(shard, Instant::now());
                group.transfer_leader(heir);
            }
        }
    }
}
