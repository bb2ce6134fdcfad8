//! The task that makes this node follow the metadata: opens and closes replicas, and brings raft memberships and leaders to what
//! the metadata says.
mod counts;
pub(crate) mod disk;
mod heal;
mod heir;
mod open;
pub mod recover;
mod relapse;
pub(crate) mod remains;
pub(crate) mod salvage;
mod seed;
pub(crate) mod split;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::Instant;
use tracing::{debug, error, info};
use trine_raft::{Group, NodeId, ReplicaId};
use trine_store::entry::encode_raise;

use self::salvage::Salvage;
use crate::balancer::{able_nodes, vote_patience};
use crate::context::{NodeContext, NodeLog};
use crate::error::{Error, chain};
use crate::host::clock::unix_ms;
use crate::host::level::Level;
use crate::meta::{self, Command, META_SHARD, MetaState, ShardRecord};
use crate::placement::planner::metadata_votes;
use crate::placement::{
    ChangeLeader, GroupView, MembershipStep, change_leader, dropped, membership_step, preferred_leaders,
};
use crate::shard::{Replica, ReplicaContext};
pub(crate) use counts::Counts;
use heal::{Closed, Looked};
pub(crate) use heir::heir;
use open::Opening;
use relapse::Relapses;
use seed::Seeding;

/// Interval between two rounds while nothing changes.
const TICK: Duration = Duration::from_millis(300);
/// Once no group has changed for this time, the replicas are checked only at this interval.
const IDLE_TICK: Duration = Duration::from_secs(1);
/// Interval between two rounds while a shard that is led here moves a replica. Each step of a move waits for a look.
const MOVING_TICK: Duration = Duration::from_millis(40);
/// The same while a replica waits for its first data. Requests for its slots wait, too.
const SEEDING_TICK: Duration = Duration::from_millis(15);
/// Membership changes at a time.
const CHANGES_AT_ONCE: usize = 8;
/// Timeout of a change of membership. The reconciler then checks the group again.
const CHANGE_PATIENCE: Duration = Duration::from_secs(4);
/// A leader stays at least this long before it is moved for balance.
const LEADER_REST: Duration = Duration::from_secs(3);

/// A replica that is to be open here.
#[derive(Clone, Copy, Debug)]
struct Wanted {
    shard: u32,
    replica: u64,
    founder: u64,
}

pub(crate) struct Reconciler {
    context: Arc<NodeContext>,
    counts: Arc<Counts>,
    log: Arc<NodeLog>,
    replica_context: ReplicaContext,
    replicas: BTreeMap<u32, Replica>,
    /// Replicas on their way, by shard.
    opening: BTreeMap<u32, Opening>,
    arriving: JoinSet<Result<Replica, Error>>,
    led_since: BTreeMap<u32, Instant>,
    /// The term in which each shard was last handed over for balance, so that a second try is not counted.
    moved_in: BTreeMap<u32, u64>,
    /// Membership changes in progress, one a group: they wait for learners, and the rounds must not.
    changing: BTreeMap<u32, JoinHandle<()>>,
    /// Entries that raise a shard's feature level, on their way.
    raising: BTreeMap<u32, JoinHandle<()>>,
    /// Replicas that cannot be opened, by shard.
    damaged: BTreeMap<u32, Closed>,
    looked: Looked,
    relapses: Relapses,
    seeding: Seeding,
    salvage: Arc<Salvage>,
    /// When this round began, all of the metadata log on this node was applied: what an older leader has decided, and
    /// what this node did before it was restarted, is then known.
    metadata_is_current: bool,
    /// The metadata has been current, and level with its leader, in this life of the process.
    has_caught_up: bool,
    /// The last round that had a reason to check the replicas.
    busy_at: Instant,
    /// The last round that checked them.
    checked_at: Instant,
}

impl Reconciler {
    pub(crate) fn new(
        context: Arc<NodeContext>,
        counts: Arc<Counts>,
        log: Arc<NodeLog>,
        replica_context: ReplicaContext,
        salvage: Arc<Salvage>,
    ) -> Self {
        Self {
            context,
            counts,
            log,
            replica_context,
            replicas: BTreeMap::new(),
            opening: BTreeMap::new(),
            arriving: JoinSet::new(),
            led_since: BTreeMap::new(),
            moved_in: BTreeMap::new(),
            changing: BTreeMap::new(),
            raising: BTreeMap::new(),
            damaged: BTreeMap::new(),
            looked: Looked::default(),
            relapses: Relapses::default(),
            seeding: Seeding::default(),
            salvage,
            metadata_is_current: false,
            has_caught_up: false,
            busy_at: Instant::now(),
            checked_at: Instant::now(),
        }
    }

    /// Runs until the node stops, then hands over leaders and closes every replica.
    pub(crate) async fn run(mut self, mut stop: watch::Receiver<bool>) {
        let mut ticks = tokio::time::interval(TICK);
        ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        let mut meta_changes = match self.context.meta.get() {
            Some(meta) => meta.state.clone(),
            None => return,
        };
        while !*stop.borrow() {
            crate::jobs::provoke("reconciler", &self.context.meta());
            self.round().await;
            tokio::select! {
                _ = ticks.tick() => continue,
                () = tokio::time::sleep(MOVING_TICK), if self.leads_a_move() => {}
                () = tokio::time::sleep(SEEDING_TICK), if self.awaits_seeds() => {}
                Some(arrived) = self.arriving.join_next_with_id() => self.arrived(arrived).await,
                changed = meta_changes.changed() => if changed.is_err() { break },
                _ = stop.changed() => {}
            }
            self.busy_at = Instant::now();
        }
        self.arriving.abort_all();
        self.replica_context.multi.hand_over_leaders(Duration::from_secs(5)).await;
        self.context.handles.store(Arc::default());
        for (_, replica) in std::mem::take(&mut self.replicas) {
            replica.close().await;
        }
    }

    fn awaits_seeds(&self) -> bool {
        let (state, me) = (self.context.meta(), self.context.node_id());
        let is_new =
            |record: &ShardRecord| record.on_node(me).is_some_and(|held| state.origins.contains_key(&held.replica));
        !state.origins.is_empty() && self.seeding.has_not_failed() && state.shards.values().any(is_new)
    }

    fn leads_a_move(&self) -> bool {
        let state = self.context.meta();
        let leads = |shard: &u32| self.replicas.get(shard).is_some_and(|replica| replica.handle.group.is_leader());
        state.shards.iter().any(|(shard, record)| !record.leaving.is_empty() && leads(shard))
    }

    /// Whether this round checks the replicas. An idle node does so less often, because the cost grows with the shards.
    fn is_check_due(&mut self) -> bool {
        let now = Instant::now();
        let has_work = !self.opening.is_empty() || !self.damaged.is_empty() || !self.changing.is_empty();
        if self.replica_context.multi.take_changes() || has_work || self.context.disk.is_full() {
            self.busy_at = now;
        }
        let is_due = now < self.busy_at + IDLE_TICK || now >= self.checked_at + IDLE_TICK;
        if is_due {
            self.checked_at = now;
        }
        is_due
    }

    async fn round(&mut self) {
        // Before the state is read, or it could be older than what this speaks of.
        let meta = self.context.meta.get();
        let status = meta.map(|meta| meta.group.status());
        let is_applied = status.is_some_and(|status| status.applied.map(|p| p.index) >= status.last_log);
        // A process that has caught up once forgets nothing. A busy log always has a tail, which must not delay new replicas.
        self.has_caught_up |= is_applied && meta.is_some_and(|meta| meta.group.has_caught_up());
        self.metadata_is_current = is_applied || self.has_caught_up;
        let state = self.context.meta();
        if state.level >= Level::THIRD {
            self.replica_context.multi.share_messages();
        }
        self.context.slots.refresh(&state);
        let live = self.context.live();
        for node in state.nodes.values() {
            self.context.remember(node);
        }
        self.context.remember_live(&live);
        let me = self.context.node_id();
        self.context
            .book
            .set_paths(state.nodes.keys().map(|node| (NodeId(*node), state.path_between(me, *node))).collect());
        if !self.is_check_due() {
            return;
        }
        let now_ms = unix_ms();
        // Nodes in maintenance lead nothing and get nothing new.
        let live: BTreeSet<u64> = live.keys().copied().filter(|node| !state.in_maintenance(*node, now_ms)).collect();
        self.open_and_close(&state).await;
        self.contribute(&state);
        self.heal(&state).await;
        self.follow_membership(&state);
        self.balance_leaders(&state, &live).await;
        self.raise_levels(&state);
    }

    /// Shards that are led here follow the cluster's feature level.
    fn raise_levels(&mut self, state: &MetaState) {
        self.raising.retain(|_, task| !task.is_finished());
        for (shard, replica) in &self.replicas {
            let handle = &replica.handle;
            let is_behind = handle.observed().level() < state.level;
            if !is_behind || !handle.group.is_leader() || self.raising.contains_key(shard) {
                continue;
            }
            let (handle, level, shard) = (handle.clone(), state.level, *shard);
            let raise = async move {
                if let Err(error) = handle.propose(encode_raise(level), false).await {
                    debug!(shard, %error, "the shard's feature level could not be raised, trying again");
                }
            };
            self.raising.insert(shard, tokio::spawn(raise));
        }
    }

    async fn open_and_close(&mut self, state: &MetaState) {
        let me = self.context.node_id();
        let wanted: Vec<Wanted> = state
            .shards
            .iter()
            .filter_map(|(shard, record)| {
                let replica = record.opened_on(me)?.replica;
                Some(Wanted { shard: *shard, replica, founder: record.founder })
            })
            .collect();
        self.close_unwanted(&wanted).await;
        let is_coming =
            |wanted: &&Wanted| !self.replicas.contains_key(&wanted.shard) && !self.damaged.contains_key(&wanted.shard);
        self.context.work().set_opening(wanted.iter().filter(is_coming).map(|wanted| wanted.replica).collect());
        self.open_missing(state, wanted).await;
    }

    /// `wanted` is in the order of the shards.
    async fn close_unwanted(&mut self, wanted: &[Wanted]) {
        let gone: Vec<u32> = self
            .replicas
            .iter()
            .filter(|(shard, r)| {
                let found = wanted.binary_search_by_key(*shard, |wanted| wanted.shard);
                let still = found.is_ok_and(|at| wanted[at].replica == r.handle.replica);
                !still || r.failure().is_some()
            })
            .map(|(shard, _)| *shard)
            .collect();
        for shard in gone {
            if let Some(replica) = self.replicas.remove(&shard) {
                match replica.failure() {
                    Some(failure) => self.relapsed(shard, &failure),
                    None => info!(shard, replica = replica.handle.replica, "closing a replica that is not wanted here"),
                }
                self.publish();
                replica.close().await;
            }
        }
    }

    fn follow_membership(&mut self, state: &MetaState) {
        self.changing.retain(|_, task| !task.is_finished());
        let (agreed, own) = (self.context.replication_factor(), self.context.config.replication_factor);
        let shards = self.replicas.iter().filter_map(|(shard, r)| {
            let group = Some(&r.handle.group).filter(|group| group.is_leader())?.clone();
            // The planner takes replicas away from level 2 on. Before that, this node's own file may be the one that differs, so it
            // never takes votes away.
            let of_level_1 = || agreed.unwrap_or_else(|| own.max(group.status().voters.len()));
            let voters_max = if state.level > Level::FIRST { usize::MAX } else { of_level_1() };
            Some((*shard, group, state.shards.get(shard)?, voters_max))
        });
        let dead = self.context.presence.dead_for(vote_patience(state));
        let voting = self.context.meta.get().map(|meta| view_of(&meta.group).voters).unwrap_or_default();
        let (votes, voters_max) = metadata_votes(state, &dead, &voting);
        let meta = self.context.meta.get().map(|m| (META_SHARD, m.group.clone(), &votes, voters_max));
        // The metadata group first: a node opens its shards' replicas only once it has the metadata.
        for (shard, group, record, voters_max) in meta.into_iter().chain(shards) {
            if !group.is_leader() || self.changing.contains_key(&shard) || self.changing.len() >= CHANGES_AT_ONCE {
                continue;
            }
            if self.context.yields_leaders() && heir(&self.context, shard, &group).is_some() {
                // A change that begins now could be half done when the leader goes.
                continue;
            }
            let view = view_of(&group);
            let step = membership_step(record, voters_max, &view).map(Next::Step);
            let Some(next) = step.or_else(|| dropped(record, &view).map(Next::Drop)) else { continue };
            let (context, counts, record) = (self.context.clone(), self.counts.clone(), record.clone());
            let task = async move {
                let taken = async {
                    match next {
                        Next::Step(step) => take_step(&group, &record, step).await,
                        Next::Drop(replica) => drop_replica(&context, &counts, shard, replica).await,
                    }
                };
                match tokio::time::timeout(CHANGE_PATIENCE, taken).await {
                    Ok(Ok(())) => {}
                    Ok(Err(error)) => {
                        debug!(shard, error = chain(&error), "membership step did not work, trying again")
                    }
                    Err(_) => debug!(shard, "membership step takes long, looking again"),
                }
            };
            self.changing.insert(shard, tokio::spawn(task));
        }
    }

    /// The metadata of level 1 names no leaders, so each node works them out.
    fn leaders_at_level_1(&self, state: &MetaState, live: &BTreeSet<u64>) -> BTreeMap<u32, u64> {
        let mut voters = BTreeMap::new();
        for (shard, record) in &state.shards {
            let status = self.replicas.get(shard).map(|r| r.handle.group.status());
            let votes = |replica: u64| status.as_ref().is_none_or(|s| s.voters.contains_key(&ReplicaId(replica)));
            let nodes = record.replicas.iter().filter(|r| votes(r.replica)).map(|r| r.node).collect();
            voters.insert(*shard, nodes);
        }
        let with_room = self.context.with_room(&self.context.live());
        let live: BTreeSet<u64> = live.intersection(&with_room).copied().collect();
        preferred_leaders(&voters, &live)
    }

    /// Moves leaders of shards that another node should lead, a few a round.
    async fn balance_leaders(&mut self, state: &MetaState, live: &BTreeSet<u64>) {
        // A slow node may keep leaders that have no heir, but not with a full disk.
        if self.context.must_lead_nothing() || (self.context.yields_leaders() && !self.context.disk.is_full()) {
            return;
        }
        let preferred = match state.level {
            Level::FIRST => &self.leaders_at_level_1(state, live),
            _ => &state.balance.leaders,
        };
        let me = self.context.node_id();
        let mut moved = 0;
        for (shard, replica) in &self.replicas {
            if !replica.handle.group.is_leader() {
                self.led_since.remove(shard);
                continue;
            }
            let since = *self.led_since.entry(*shard).or_insert_with(Instant::now);
            let Some(&target) = preferred.get(shard) else { continue };
            let rested = since.elapsed() >= LEADER_REST || self.context.disk.is_full();
            if target == me || !rested || moved >= 4 || !peer_ready(&self.context, target) {
                continue;
            }
            // The plan may be older than the target's slowness, and it gives a recovered node all leaders at once.
            let is_barred = self.context.slowness.load().bars(target, *shard);
            if is_barred && able_nodes(&self.context, state, unix_ms()).contains(&me) {
                continue;
            }
            let Some(to) = state.shards[shard].on_node(target) else { continue };
            let view = view_of(&replica.handle.group);
            if self.changing.contains_key(shard) || !view.is_settled() || !view.may_lead(to.replica) {
                continue;
            }
            moved += 1;
            let term = replica.handle.group.term();
            if self.moved_in.insert(*shard, term) != Some(term) {
                self.counts.count_leader_move();
            }
            debug!(shard, target, "moving a leader for balance");
            replica.handle.group.transfer_leader(ReplicaId(to.replica));
        }
    }
}

/// Exit status of a process that ends itself over a defect: EX_SOFTWARE.
const EXIT_DEFECT: i32 = 70;

/// Ends the process: opening it again did not help or cannot be done, and a fresh start may help. Nothing acknowledged
/// is lost.
pub(crate) fn end_process(context: &NodeContext, what: &str, reason: &str) -> ! {
    error!(what, reason, "stopped for good, ending the process so that it is restarted");
    context.exit(EXIT_DEFECT);
}

fn peer_ready(context: &NodeContext, node: u64) -> bool {
    context.live().get(&node).is_some_and(|p| p.ready)
}

/// The founder's replica initialises its group, once.
async fn found(group: &Group, replica: u64, founder: u64, node: u64) {
    let status = group.status();
    if replica == founder && status.voters.is_empty() && status.last_log.is_none() {
        let members = BTreeMap::from([(ReplicaId(replica), NodeId(node))]);
        if let Err(error) = group.initialize(members).await {
            debug!(%error, "group was initialised before");
        }
    }
}

/// Failure of a step towards the membership that the metadata wants. It is tried again.
#[derive(Debug, thiserror::Error)]
enum StepError {
    #[error("no voter that stays has caught up")]
    NoHeir,
    #[error(transparent)]
    Raft(#[from] trine_raft::Error),
    #[error(transparent)]
    Meta(#[from] meta::Error),
}

/// The next step of a group's leader.
enum Next {
    Step(MembershipStep),
    /// Tells the metadata that raft is without this leaving replica.
    Drop(u64),
}

async fn drop_replica(context: &NodeContext, counts: &Counts, shard: u32, replica: u64) -> Result<(), StepError> {
    context.meta_submit(&Command::DropReplica { shard, replica }).await?;
    counts.count_replaced();
    info!(shard, replica, "replaced a replica");
    Ok(())
}

/// A voter that has not answered for longer may be dead: it takes over nobody's place.
const ANSWER_AGE_MAX: Duration = Duration::from_secs(1);

/// A group as placement sees it.
pub(crate) fn view_of(group: &Group) -> GroupView {
    let silent = group.silent(ANSWER_AGE_MAX).into_iter().map(|replica| replica.0).collect();
    let plain = |set: &BTreeMap<ReplicaId, NodeId>| set.keys().map(|r| r.0).collect::<BTreeSet<u64>>();
    group.with_status(|status| GroupView {
        voters: plain(&status.voters),
        changing_to: match &status.voter_sets[..] {
            [] | [_] => None,
            [.., newer] => Some(newer.iter().map(|r| r.0).collect()),
        },
        learners: plain(&status.learners),
        matched: status.matched.iter().filter_map(|(r, m)| Some((r.0, m.as_ref()?.index))).collect(),
        last_index: status.last_log.unwrap_or(0),
        membership_committed: status.membership.is_some() && status.membership <= status.committed,
        silent,
    })
}

async fn take_step(group: &Group, record: &ShardRecord, step: MembershipStep) -> Result<(), StepError> {
    match step {
        MembershipStep::AddLearner(r) => {
            group.add_learner(ReplicaId(r.replica), NodeId(r.node)).await?;
        }
        MembershipStep::RemoveLearners(learners) => {
            group.remove_learners(learners.into_iter().map(ReplicaId).collect()).await?;
        }
        MembershipStep::ChangeVoters(voters) => {
            let view = view_of(group);
            match change_leader(record, group.replica().0, &voters, &view) {
                ChangeLeader::Nobody => return Err(StepError::NoHeir),
                ChangeLeader::Heir(heir) => {
                    // A change in progress comes first.
                    if view.membership_committed {
                        group.transfer_leader(ReplicaId(heir));
                    }
                    return Ok(());
                }
                ChangeLeader::Same => {}
            }
            info!(group = group.id().0, ?voters, "changing voters");
            group.change_voters(voters.into_iter().map(ReplicaId).collect()).await?;
        }
    }
    Ok(())
}
