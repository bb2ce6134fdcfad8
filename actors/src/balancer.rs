//! The task by which the metadata's leader places replicas and leaders, and drives operations. [`crate::placement::planner`] decides what
//! goes where.
mod automatic;
mod decide;
mod drained;
mod known;
pub(crate) mod majority;
pub(crate) mod status;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;
use tracing::{info, warn};

pub(crate) use automatic::{Pause, pause_of};
pub(crate) use decide::operation_of;
pub use decide::{Decision, decide};
pub use drained::farewell;
pub(crate) use known::Known;

use drained::Drained;

use crate::context::{NodeContext, Presence};
use crate::gossip::Peer;
use crate::host::clock::unix_ms;
use crate::jobs::{Failure, Job, JobSpec, Jobs};
use crate::meta::{self, Command, LeavingReplica, META_SHARD, MetaState, Setting, SettingsRows, ShardRecord};
use crate::placement::planner::{Goals, Policy, Situation};

/// Interval at which the nodes are asked while nothing moves, and while something does.
const ASK_EVERY: Duration = Duration::from_secs(10);
const ASK_OFTEN: Duration = Duration::from_secs(1);
/// Changes of the metadata and of the living nodes within this time are looked at together.
const CALM: Duration = Duration::from_millis(100);
/// Gossip takes an overloaded node for dead after a stall of a second. Its leaders stay planned there for so long.
/// The shards of a node that is really dead elect other leaders without the plan.
const LAPSE_MAX: Duration = Duration::from_secs(10);

/// Starts the balancer. Followers run it too, because they note absent nodes and limit their copies.
pub(crate) fn start(jobs: &Jobs, context: &Arc<NodeContext>) {
    jobs.supervise_with(JobSpec::always("balancer"), context.clone(), run);
}

/// Runs on every node until it is aborted, and works where the metadata's leader is.
async fn run(context: Arc<NodeContext>, job: Job) {
    let Some(mut metadata) = context.meta.get().map(|meta| meta.state.clone()) else { return };
    let Some(mut live) = context.gossip.get().map(|gossip| gossip.live()) else { return };
    let mut balancer = Balancer { context, known: None, drained: Drained::default(), is_busy: false, leaving: 0 };
    let mut backoff = job.backoff("");
    loop {
        backoff.note(balancer.round().await);
        let pause = balancer.pause();
        tokio::select! {
            () = tokio::time::sleep(pause) => {}
            changed = metadata.changed() => if changed.is_err() { return },
            changed = live.changed() => if changed.is_err() { return },
        }
        tokio::time::sleep(CALM).await;
        drop((metadata.borrow_and_update(), live.borrow_and_update()));
    }
}

struct Balancer {
    context: Arc<NodeContext>,
    /// Facts of the nodes, and when they were asked for them.
    known: Option<(Instant, Known)>,
    drained: Drained,
    /// Something is on its way, as the last round has found.
    is_busy: bool,
    /// Replicas that were on their way out in the last round.
    leaving: usize,
}

/// Policy of a cluster. One without settings goes by what the nodes' files say.
pub(crate) fn policy_of(context: &NodeContext, meta: &MetaState) -> Policy {
    let rows = meta.settings.as_ref().map(|table| &table.rows);
    let replication_factor = context.replication_factor().unwrap_or(context.config.replication_factor);
    Policy { replication_factor, ..Policy::of(rows.unwrap_or(&SettingsRows::default())) }
}

/// Nodes that may lead shards.
pub(crate) fn able_nodes(context: &NodeContext, meta: &MetaState, now_ms: u64) -> BTreeSet<u64> {
    let live = context.live();
    let with_room = context.with_room(&live);
    let may_lead = |node: &u64| {
        let is_ready = live.get(node).is_some_and(|peer| peer.ready) && with_room.contains(node);
        is_ready && !meta.retiring.contains(node) && !meta.in_maintenance(*node, now_ms)
    };
    // A leader without Prometheus' configuration would neither scrape the targets of its shards nor evaluate their rules.
    let is_configured = |node: &u64| live.get(node).is_some_and(|peer| peer.labels != Peer::UNCONFIGURED);
    let (configured, others): (BTreeSet<u64>, _) = meta.nodes.keys().copied().filter(may_lead).partition(is_configured);
    let able = if configured.is_empty() { others } else { configured };
    let (slow, mut fast): (BTreeSet<u64>, _) = able.into_iter().partition(|node| context.is_slow(*node));
    // A slow leader is better than none.
    let is_needed = |node: &u64| {
        let mut held = meta.shards.values().filter(|record| record.on_node(*node).is_some());
        held.any(|record| record.replicas.iter().all(|other| !fast.contains(&other.node)))
    };
    let needed: Vec<u64> = slow.into_iter().filter(is_needed).collect();
    fast.extend(needed);
    fast
}

/// Nodes that are to lead shards, and that have only just vanished from gossip.
fn lapsed_leaders(meta: &MetaState, presence: &Presence, now_ms: u64) -> BTreeSet<u64> {
    let has_lapsed = |node: &u64| {
        let (is_alive, since) = presence.of(*node);
        !is_alive && since < LAPSE_MAX && !meta.retiring.contains(node) && !meta.in_maintenance(*node, now_ms)
    };
    meta.balance.leaders.values().copied().filter(has_lapsed).collect()
}

impl Balancer {
    fn pause(&self) -> Duration {
        if self.is_busy { ASK_OFTEN } else { ASK_EVERY }
    }

    async fn round(&mut self) -> Result<(), Failure> {
        let context = self.context.clone();
        let (meta, live) = (context.meta(), context.live());
        context.presence.note(meta.nodes.keys().copied(), |node| live.contains_key(&node));
        limit_copies(&context, &meta);
        let status = context.meta.get().map(|meta| meta.group.status());
        // A new leader that plans before it knows what the old one did would do it twice.
        let leads = status.is_some_and(|s| s.is_leader && s.applied.map(|position| position.index) >= s.last_log);
        if !leads || meta.cluster.is_empty() {
            self.known = None;
            self.is_busy = false;
            return Ok(());
        }
        let leaving = meta.shards.values().map(|record| record.leaving.len()).sum();
        if leaving < std::mem::replace(&mut self.leaving, leaving) {
            // The facts still show the move that has ended, and the next one would wait for it.
            self.known = None;
        }
        self.is_busy |= leaving > 0;
        let known = self.ask(self.pause()).await;
        let meta = context.meta();
        let (policy, goals, now_ms) = (policy_of(&context, &meta), Goals::default(), unix_ms());
        let situation = Situation { meta: &meta, nodes: &known.nodes, shards: &known.shards, policy, goals, now_ms };
        let mut able = able_nodes(&context, &meta, now_ms);
        // Nodes may have come or gone while they were asked.
        let live_now = context.live();
        context.presence.note(meta.nodes.keys().copied(), |node| live_now.contains_key(&node));
        let lapsed = lapsed_leaders(&meta, &context.presence, now_ms);
        able.extend(lapsed.iter().filter(|node| !context.is_slow(**node)));
        let Decision { mut commands, is_busy } = decide(&situation, &able);
        let may_go = |command: &Command| self.drained.may_go(&meta, command, Instant::now(), |n| live.contains_key(&n));
        commands.extend(farewell(&meta).into_iter().filter(may_go));
        // Without settings, the number of replicas comes from the nodes' files, and this node's own may be the one that differs.
        commands.retain(|command| meta.settings.is_some() || !removes_data(command));
        self.is_busy = is_busy || !lapsed.is_empty();
        let mut outcome = Ok(());
        for command in commands {
            let change = meta.described(&command);
            info!(change, "placing replicas and leaders");
            match context.meta_propose(&command).await {
                Ok(_) => {}
                Err(meta::Error::Refused(refusal)) => {
                    warn!(%refusal, change, "the metadata refused a change of the placement");
                    outcome = Err(Failure::new(format!("change the placement: {refusal}")));
                }
                Err(error) => {
                    self.is_busy = true;
                    return Err(Failure::to("change the placement", &error));
                }
            }
        }
        outcome
    }

    /// Facts that are no older than this.
    async fn ask(&mut self, age: Duration) -> Known {
        if let Some((at, known)) = &mut self.known
            && at.elapsed() < age
        {
            known.look(&self.context);
            return known.clone();
        }
        let known = Known::ask(&self.context).await;
        self.known = Some((Instant::now(), known.clone()));
        known
    }
}

fn removes_data(command: &Command) -> bool {
    matches!(command, Command::RemoveReplica { shard, .. } if *shard != META_SHARD)
}

/// Gives moves that arrive here the rate of their operation, or that of the settings.
fn limit_copies(context: &NodeContext, meta: &MetaState) {
    let (me, live) = (context.node_id(), context.live());
    // The copy of a dead node's replica is none that can take its time.
    let moves_here = |record: &ShardRecord| {
        let here = record.on_node(me).map(|held| held.replica);
        let is_move = |left: &LeavingReplica| !left.lost && live.contains_key(&left.node);
        record.leaving.iter().any(|left| is_move(left) && Some(left.successor) == here)
    };
    let moving = meta.shards.iter().filter(|(_, record)| moves_here(record)).map(|(shard, _)| *shard).collect();
    let asked = meta.balance.open.iter().map(|operation| operation.bytes_per_s).filter(|rate| *rate > 0).min();
    context.fetches.set_moves(moving, asked.or_else(|| move_rate(meta)).unwrap_or(0));
}

/// Greatest rate at which a node copies for moves, in bytes a second; `None`: as its file says.
pub(crate) fn move_rate(meta: &MetaState) -> Option<u64> {
    let rate = meta.settings.as_ref()?.rows.get(None, Setting::BalanceRate);
    (rate > 0).then_some(rate)
}

/// Time after which a dead node loses its vote in the metadata group.
pub(crate) fn vote_patience(meta: &MetaState) -> Duration {
    let settle_ms = meta.settings.as_ref().map(|table| table.rows.get(None, Setting::BalanceSettle));
    Duration::from_millis(settle_ms.unwrap_or_else(|| Policy::default().settle_ms))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_short_lapse_of_gossip_keeps_the_planned_leaders() {
        let (mut meta, presence) = (MetaState::default(), Presence::default());
        meta.balance.leaders = [(0, 1), (1, 2), (2, 3)].into();
        meta.retiring.insert(3);
        presence.note(1..=4, |node| node == 1);
        assert_eq!(lapsed_leaders(&meta, &presence, 0), [2].into());
        tokio::time::advance(LAPSE_MAX).await;
        assert_eq!(lapsed_leaders(&meta, &presence, 0), [].into());
    }
}
