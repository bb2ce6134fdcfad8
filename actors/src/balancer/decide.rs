//! Decisions of the metadata's leader: a pure function of what it knows.
use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};

use super::automatic;
use crate::host::level::Level;
use crate::meta::{
    Command, MetaState, MoveRecord, MoveState, Operation, OperationState, ShardRecord, Steering, Why, Work,
};
use crate::placement::planner::{Goals, Move, Plan, ShardVotes, Situation, next_moves, plan, plan_leaders};

/// Commands for the metadata, in their order.
#[derive(Clone, Debug, Default)]
pub struct Decision {
    pub commands: Vec<Command>,
    /// Something moves, or is about to.
    pub is_busy: bool,
}

/// Decides what is next. `able` are the nodes that may lead. The goals of `situation` do not count: the open operations do.
pub fn decide(situation: &Situation<'_>, able: &BTreeSet<u64>) -> Decision {
    let (meta, now_ms) = (situation.meta, situation.now_ms);
    // One that has begun by itself ends when nothing may begin by itself any more. A restless shard does not end it: half of a
    // rebalance would make more moves necessary.
    let may_go_on = |operation: &Operation, is_repair: bool| {
        let pause = automatic::pause_of(meta, now_ms, is_repair);
        !operation.is_automatic || matches!(pause, None | Some(automatic::Pause::Restless { .. }))
    };
    let rebalances = runs(meta, |operation| operation.work == Work::Rebalance && may_go_on(operation, false));
    let repairs =
        runs(meta, |operation| matches!(operation.work, Work::Rebalance | Work::Repair) && may_go_on(operation, true));
    let situation = Situation { goals: Goals { repair: repairs, balance: rebalances }, ..*situation };
    let plan = plan(&situation);
    let next = next_moves(&situation, &plan);
    let mut commands: Vec<Command> = next.iter().filter_map(|next| command_of(meta, next, now_ms)).collect();
    let is_moving = meta.shards.values().any(|record| !record.leaving.is_empty());
    let is_busy = is_moving || !plan.moves.is_empty() || awaits_voters(&situation);
    if meta.level > Level::FIRST {
        commands.extend(ended(&situation, &plan));
        commands.extend(automatic::begin(&situation));
        commands.extend(automatic::split(&situation));
        commands.extend(leaders(&situation, able));
    }
    Decision { commands, is_busy }
}

/// Whether new replicas have yet to get their votes. The metadata does not show that, so the nodes must be asked again soon.
fn awaits_voters(situation: &Situation<'_>) -> bool {
    situation.meta.shards.iter().any(|(shard, record)| {
        let voters = situation.shards.get(shard).map_or(0, |facts| facts.voters.len());
        voters > 0 && record.lacks_voters(voters)
    })
}

pub(super) fn runs(meta: &MetaState, is: impl Fn(&Operation) -> bool) -> bool {
    meta.balance.open.iter().any(|operation| operation.state == OperationState::Running && is(operation))
}

/// The open operation that a move belongs to: one that runs, if there is one.
pub(crate) fn operation_of<'a>(meta: &'a MetaState, next: &Move) -> Option<&'a Operation> {
    let is_of = |operation: &&Operation| match (&operation.work, next.why) {
        // The node has died to which the operation copied.
        (Work::Drain { .. } | Work::Move { .. }, Why::Dead) => operation
            .moves
            .iter()
            .any(|moved| moved.state == MoveState::Copying && moved.shard == next.shard && Some(moved.to) == next.from),
        (Work::Drain { nodes, .. }, Why::Draining) => next.from.is_some_and(|from| nodes.contains(&from)),
        (Work::Move { shard, from, to }, Why::Asked) => {
            (*shard, Some(*from), Some(*to)) == (next.shard, next.from, next.to)
        }
        (Work::Repair | Work::Rebalance, Why::Dead | Why::Zone) => true,
        (Work::Rebalance, Why::DiskFull | Why::Bytes { .. } | Why::Load { .. }) => true,
        _ => false,
    };
    meta.balance.open.iter().filter(is_of).min_by_key(|operation| operation.state != OperationState::Running)
}

/// The command that begins a move; `None` while its operation is paused.
fn command_of(meta: &MetaState, next: &Move, at_ms: u64) -> Option<Command> {
    let shard = next.shard;
    let held = next.from.map(|from| meta.shards.get(&shard)?.on_node(from)).unwrap_or_default();
    let replica = held.map(|held| held.replica);
    match (replica, next.to) {
        (None, Some(node)) if next.from.is_none() => Some(Command::AddReplica { shard, node }),
        (Some(replica), None) => Some(Command::RemoveReplica { shard, replica }),
        (Some(replica), Some(to)) => match operation_of(meta, next) {
            Some(operation) if operation.state == OperationState::Running => {
                let Move { bytes, why, .. } = *next;
                let record = MoveRecord { shard, replica, from: next.from?, to, bytes, why, state: MoveState::Copying };
                Some(Command::MoveReplica { operation: operation.id.clone(), record, at_ms })
            }
            Some(_) => None,
            // Not lost, even on a dead node: while a shard grows it may be the only one that votes, and a node that comes back
            // before its replica was replaced is still good for that.
            None => Some(Command::ReplaceReplica { shard, replica, node: to, lost: false }),
        },
        _ => None,
    }
}

/// Ends operations that have nothing left to do, and that do not wait for new nodes either.
fn ended(situation: &Situation<'_>, now: &Plan) -> Vec<Command> {
    let (meta, at_ms) = (situation.meta, situation.now_ms);
    let later = OnceCell::new();
    let is_done = |operation: &&Operation| {
        let is_copying = operation.moves.iter().any(|moved| moved.state == MoveState::Copying);
        let has_more = |plan: &Plan| {
            plan.moves.iter().any(|next| operation_of(meta, next).is_some_and(|of| of.id == operation.id))
        };
        let is_empty = match &operation.work {
            Work::Drain { nodes, .. } => !nodes.iter().any(|node| meta.holds_data(*node)),
            Work::Move { shard, from, to } => {
                let is_there = meta.shards.get(shard).is_some_and(|record| record.on_node(*from).is_some());
                !is_there || !meta.nodes.contains_key(to)
            }
            Work::Rebalance | Work::Repair => true,
            // They have drivers of their own.
            Work::Backfill(_) | Work::Task(_) => false,
        };
        let is_done_now = operation.state == OperationState::Running && !is_copying && !has_more(now) && is_empty;
        is_done_now && !has_more(later.get_or_init(|| plan(&situation.when_settled())))
    };
    let ended = meta.balance.open.iter().filter(is_done);
    ended.map(|done| Command::SteerOperation { id: done.id.clone(), steering: Steering::End, at_ms }).collect()
}

/// The command that changes who is to lead, if that is to change.
fn leaders(situation: &Situation<'_>, able: &BTreeSet<u64>) -> Option<Command> {
    let meta = situation.meta;
    let votes = |(shard, record): (&u32, &ShardRecord)| {
        let facts = situation.shards.get(shard);
        let votes = |replica: u64| facts.is_none_or(|f| f.voters.is_empty() || f.voters.contains(&replica));
        let nodes = record.replicas.iter().filter(|held| votes(held.replica)).map(|held| held.node).collect();
        (*shard, ShardVotes { nodes, load: facts.map_or(0.0, |facts| facts.load) })
    };
    let shards: BTreeMap<u32, ShardVotes> = meta.shards.iter().map(votes).collect();
    let leaders = plan_leaders(&shards, able, &meta.balance.leaders);
    (!leaders.is_empty()).then_some(Command::SetLeaders { leaders })
}
