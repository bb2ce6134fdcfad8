//! Operations: moves of replicas that an operator has asked for, or that have begun by themselves, with their outcome.
//!
//! The metadata's leader plans and drives them, and the next leader goes on with them. How far a copy is, the copying node says
//! on request; no log entry tells it.
use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::backfill::Backfill;
use super::command::Reply;
use super::state::{LeavingReplica, MetaState, ReplicaRecord, ShardRecord};
use super::tasks::{Task, TaskKind};
use crate::error::wire_text::Refusal;
use crate::host::level::Level;

/// Operations that may be open.
const OPEN_MAX: usize = 16;
/// Ended operations that are remembered.
const PAST_MAX: usize = 256;
/// Moves that an ended operation keeps. Its sums count all of them.
const PAST_MOVES_MAX: usize = 64;
const ID_BYTES_MAX: usize = 64;
/// Times of its latest moves that a shard keeps.
const TIMES_MAX: usize = 3;

/// Purpose of an operation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Work {
    /// Gives each node its share of data, load and leaders.
    Rebalance,
    /// Moves all replicas away from these nodes, to `by` if it is named.
    Drain { nodes: BTreeSet<u64>, by: Option<u64> },
    /// Moves one replica.
    Move { shard: u32, from: u64, to: u64 },
    /// Makes the replicas of dead nodes elsewhere, and separates those that share a zone.
    Repair,
    /// Evaluates recording rules over a past time.
    Backfill(Box<Backfill>),
    /// Makes, verifies or restores a backup, or splits a shard.
    Task(Box<Task>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum OperationState {
    Running,
    /// Nothing new begins. Copies that have begun go on.
    Paused,
    Done,
    Cancelled,
    /// A task has ended with problems.
    Failed,
}

impl OperationState {
    pub fn is_open(self) -> bool {
        matches!(self, Self::Running | Self::Paused)
    }
}

/// Reason of a move. Percentages are those by which the old node exceeds its share.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Why {
    /// The shard has fewer replicas than it should have.
    Missing,
    /// The shard has more replicas than it should have.
    Surplus,
    Dead,
    Draining,
    /// Another replica of the shard is in the same zone.
    Zone,
    DiskFull,
    Bytes {
        percent: u32,
    },
    Load {
        percent: u32,
    },
    Asked,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MoveState {
    Copying,
    Done,
    /// The old replica has its place back.
    TakenBack,
}

/// A move that has begun.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MoveRecord {
    pub shard: u32,
    /// The replica that leaves.
    pub replica: u64,
    pub from: u64,
    pub to: u64,
    pub bytes: u64,
    pub why: Why,
    pub state: MoveState,
}

/// An operation that was started.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Operation {
    pub id: String,
    pub work: Work,
    pub state: OperationState,
    /// Nobody has asked for it.
    pub is_automatic: bool,
    /// Greatest rate at which a node copies; 0 for that of the settings.
    pub bytes_per_s: u64,
    /// Unix ms.
    pub began_ms: u64,
    /// Unix ms; 0 while it is open.
    pub ended_ms: u64,
    pub moves: Vec<MoveRecord>,
    /// Sums over all moves, also those that are no longer listed.
    pub moves_begun: u64,
    pub bytes_begun: u64,
}

/// Request for an operation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewOperation {
    /// Chosen by who asks, so that repeating the request is harmless.
    pub id: Option<String>,
    pub work: Work,
    pub is_automatic: bool,
    pub bytes_per_s: u64,
    /// Unix ms.
    pub at_ms: u64,
    /// Generation of the layout that the request was planned for.
    pub generation: Option<u64>,
    /// Draining nodes that the request knew of.
    pub beside: BTreeSet<u64>,
}

impl NewOperation {
    /// An operation that no operator has asked for.
    pub fn automatic(work: Work, at_ms: u64) -> Self {
        Self { id: None, work, is_automatic: true, bytes_per_s: 0, at_ms, generation: None, beside: BTreeSet::new() }
    }
}

/// Change of an open operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Steering {
    Pause,
    Resume,
    /// Replicas that have not moved yet stay where they are.
    Cancel,
    /// Everything is where it should be.
    End,
}

/// Options of a node that an operator has changed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeOptions {
    /// Counts instead of the zone that the node announces.
    pub zone: Option<String>,
    /// Share of data that the node gets, as a percentage of that of other nodes.
    pub weight: Option<u32>,
}

/// Operations and what balances the cluster. The export has it from level 2 on.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Balance {
    /// In the order of their beginning.
    pub open: Vec<Operation>,
    /// The oldest one first.
    pub past: Vec<Operation>,
    /// Number of operations ever made.
    pub made: u64,
    /// Times at which balancing has moved a shard, in Unix ms, the latest one last.
    pub moved_ms: BTreeMap<u32, Vec<u64>>,
    /// Options of nodes, by id.
    pub options: BTreeMap<u64, NodeOptions>,
    /// Node that is to lead each shard.
    pub leaders: BTreeMap<u32, u64>,
}

impl Balance {
    pub fn find(&self, id: &str) -> Option<&Operation> {
        self.open.iter().chain(&self.past).find(|operation| operation.id == id)
    }

    pub(super) fn close(&mut self, at: usize, state: OperationState, at_ms: u64) {
        let mut ended = self.open.remove(at);
        if let Work::Backfill(backfill) = &mut ended.work {
            backfill.shrink();
        }
        (ended.state, ended.ended_ms) = (state, at_ms);
        let surplus = ended.moves.len().saturating_sub(PAST_MOVES_MAX);
        ended.moves.drain(..surplus);
        self.past.push(ended);
        let surplus = self.past.len().saturating_sub(PAST_MAX);
        self.past.drain(..surplus);
    }
}

impl Work {
    /// Puts the successor of a node into its place.
    pub(super) fn rename(&mut self, old: u64, new: u64) {
        let put = |node: &mut u64| {
            if *node == old {
                *node = new;
            }
        };
        match self {
            Self::Drain { nodes, by } => {
                if nodes.remove(&old) {
                    nodes.insert(new);
                }
                by.iter_mut().for_each(put);
            }
            Self::Move { from, to, .. } => [from, to].into_iter().for_each(put),
            Self::Rebalance | Self::Repair | Self::Backfill(_) | Self::Task(_) => {}
        }
    }

    /// Nodes that it empties.
    pub fn drained(&self) -> impl Iterator<Item = u64> + '_ {
        let nodes = match self {
            Self::Drain { nodes, .. } => Some(nodes),
            Self::Rebalance | Self::Move { .. } | Self::Repair | Self::Backfill(_) | Self::Task(_) => None,
        };
        nodes.into_iter().flatten().copied()
    }

    /// Word of its kind in the API.
    pub fn kind(&self) -> &'static str {
        match self {
            Self::Rebalance => "rebalance",
            Self::Drain { by: None, .. } => "drain",
            Self::Drain { by: Some(_), .. } => "replace",
            Self::Move { .. } => "move",
            Self::Repair => "repair",
            Self::Backfill(_) => "backfill",
            Self::Task(task) => task.kind.word(),
        }
    }

    /// Whether a request with the same id asks for the same.
    fn is_like(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Backfill(one), Self::Backfill(other)) => one.is_like(other),
            (Self::Task(one), Self::Task(other)) => one.kind.is_like(&other.kind),
            _ => self == other,
        }
    }
}

impl MetaState {
    /// Rises with every change of where replicas are.
    pub fn layout_generation(&self) -> u64 {
        self.shards.values().map(|record| record.generation).sum()
    }

    /// Whether a node has replicas of shards, leaving ones included.
    pub fn holds_data(&self, node: u64) -> bool {
        let leaves = |record: &ShardRecord| record.leaving.iter().any(|left| left.node == node);
        self.shards.values().any(|record| record.on_node(node).is_some() || leaves(record))
    }

    /// Number of nodes without those that were drained.
    pub fn nodes_in_use(&self) -> usize {
        self.nodes.keys().filter(|node| !self.retiring.contains(node) || self.holds_data(**node)).count()
    }

    /// Zone that counts for a node.
    pub fn zone_of(&self, node: u64) -> &str {
        let changed = self.balance.options.get(&node).and_then(|options| options.zone.as_deref());
        changed.or_else(|| Some(self.nodes.get(&node)?.zone.as_str())).unwrap_or_default()
    }

    pub(super) fn start_operation(&mut self, new: NewOperation) -> Result<Reply, Refusal> {
        if self.level < Level::SECOND {
            return Err(Refusal::NeedsLevel { level: Level::SECOND.number() });
        }
        if let Some(id) = &new.id {
            let bytes = id.len();
            if bytes == 0 || bytes > ID_BYTES_MAX {
                return Err(Refusal::NameBytes { what: "an id".to_owned(), bytes, bytes_max: ID_BYTES_MAX });
            }
            match self.balance.find(id) {
                Some(known) if known.work.is_like(&new.work) => return Ok(Reply::Operation(id.clone())),
                Some(_) => return Err(Refusal::OperationExists { id: id.clone() }),
                None => {}
            }
        }
        if new.generation.is_some_and(|generation| generation != self.layout_generation()) {
            return Err(Refusal::LayoutChanged);
        }
        self.check_work(&new)?;
        if self.balance.open.len() >= OPEN_MAX {
            return Err(Refusal::ManyOperations { operations_max: OPEN_MAX });
        }
        let mut id = new.id;
        while id.as_ref().is_none_or(|id| self.balance.find(id).is_some()) {
            self.balance.made += 1;
            id = Some(format!("op-{}", self.balance.made));
        }
        let id = id.unwrap_or_default();
        self.retiring.extend(new.work.drained());
        if let Some(TaskKind::Backup { to, every_ms, keep_ms }) = new.work.task().map(|task| &task.kind) {
            self.begin_backup(to, (*every_ms, *keep_ms), new.at_ms);
        }
        self.balance.open.push(Operation {
            id: id.clone(),
            work: new.work,
            state: OperationState::Running,
            is_automatic: new.is_automatic,
            bytes_per_s: new.bytes_per_s,
            began_ms: new.at_ms,
            ended_ms: 0,
            moves: Vec::new(),
            moves_begun: 0,
            bytes_begun: 0,
        });
        self.advance_splits(new.at_ms);
        Ok(Reply::Operation(id))
    }

    fn check_work(&self, new: &NewOperation) -> Result<(), Refusal> {
        let known = |node: u64| self.nodes.contains_key(&node).then_some(()).ok_or(Refusal::UnknownNode { node });
        let same_kind = |operation: &&Operation| operation.work.kind() == new.work.kind();
        if let Work::Backfill(backfill) = &new.work {
            backfill.check()?;
        }
        match &new.work {
            Work::Rebalance | Work::Repair | Work::Backfill(_) => match self.balance.open.iter().find(same_kind) {
                Some(other) => Err(Refusal::OperationRuns { id: other.id.clone(), kind: other.work.kind().to_owned() }),
                None => Ok(()),
            },
            Work::Task(task) => self.check_task(&task.kind),
            Work::Drain { nodes, by } => {
                nodes.iter().chain(by).try_for_each(|node| known(*node))?;
                let is_same =
                    |open: &&Operation| nodes.iter().all(|node| open.work.drained().any(|other| other == *node));
                if let Some(Operation { id, work, .. }) = self.balance.open.iter().find(is_same) {
                    return Err(Refusal::OperationRuns { id: id.clone(), kind: work.kind().to_owned() });
                }
                // The request has not asked whether all of them together leave enough nodes.
                match self.retiring.iter().find(|node| !new.beside.contains(node)) {
                    Some(other) => Err(Refusal::OtherDrain { name: self.name_of(*other) }),
                    None => Ok(()),
                }
            }
            Work::Move { shard, from, to } => {
                known(*from)?;
                known(*to)?;
                let record = self.shards.get(shard).ok_or(Refusal::UnknownShard { shard: *shard })?;
                if record.on_node(*from).is_none() {
                    return Err(Refusal::NoReplicaThere { shard: *shard, name: self.name_of(*from) });
                }
                if record.on_node(*to).is_some() {
                    return Err(Refusal::NodeHasOther { node: *to, shard: *shard });
                }
                Ok(())
            }
        }
    }

    /// Name of a node, also of one that is gone.
    pub fn name_of(&self, node: u64) -> String {
        let name = self.nodes.get(&node).map(|known| &known.name);
        let name = name.or_else(|| self.gone.get(&node).map(|gone| &gone.name));
        name.map_or_else(|| format!("node {node}"), Clone::clone)
    }

    pub(super) fn steer_operation(&mut self, id: &str, steering: Steering, at_ms: u64) -> Result<Reply, Refusal> {
        let Some(at) = self.balance.open.iter().position(|operation| operation.id == id) else {
            let ended = self.balance.past.iter().find(|operation| operation.id == id);
            let ended = ended.ok_or_else(|| Refusal::UnknownOperation { id: id.to_owned() })?;
            return match (steering, ended.state) {
                (Steering::Cancel, OperationState::Cancelled) | (Steering::End, _) => Ok(Reply::Done),
                _ => Err(Refusal::OperationEnded { id: id.to_owned() }),
            };
        };
        // The old shards are gone, and the new ones need their data.
        if self.open_restore() == Some(id) {
            return Err(Refusal::CannotSteer { id: id.to_owned() });
        }
        match steering {
            Steering::Pause => self.balance.open[at].state = OperationState::Paused,
            Steering::Resume => self.balance.open[at].state = OperationState::Running,
            Steering::End => self.balance.close(at, OperationState::Done, at_ms),
            Steering::Cancel => {
                let operation = self.balance.open[at].clone();
                for node in operation.work.drained() {
                    let mut others = self.balance.open.iter().filter(|other| other.id != id);
                    if !others.any(|other| other.work.drained().any(|drained| drained == node)) {
                        self.retiring.remove(&node);
                    }
                }
                for moving in operation.moves.iter().filter(|moved| moved.state == MoveState::Copying) {
                    self.take_back(moving.shard, moving.replica);
                }
                self.balance.close(at, OperationState::Cancelled, at_ms);
            }
        }
        self.advance_splits(at_ms);
        Ok(Reply::Done)
    }

    /// Gives a replica that is leaving its place back. The one that was to take it leaves instead.
    fn take_back(&mut self, shard: u32, replica: u64) {
        let Some(record) = self.record_mut(shard) else { return };
        let Some(at) = record.leaving.iter().position(|left| left.replica == replica && !left.lost) else { return };
        let LeavingReplica { node, successor, .. } = record.leaving[at];
        let Some(place) = record.replicas.iter().position(|held| held.replica == successor) else { return };
        if record.on_node(node).is_some() {
            return;
        }
        record.leaving.remove(at);
        let arriving = std::mem::replace(&mut record.replicas[place], ReplicaRecord { replica, node });
        let left = LeavingReplica { replica: successor, node: arriving.node, successor: replica, lost: false };
        record.leaving.push(left);
        record.generation += 1;
        self.note_end(shard, replica, MoveState::TakenBack);
    }

    /// Notes how the move of a replica has ended.
    pub(super) fn note_end(&mut self, shard: u32, replica: u64, state: MoveState) {
        let moves = self.balance.open.iter_mut().flat_map(|operation| &mut operation.moves);
        let copying = |moved: &&mut MoveRecord| moved.replica == replica && moved.state == MoveState::Copying;
        moves.filter(|moved| moved.shard == shard).filter(copying).for_each(|moved| moved.state = state);
    }

    /// Begins a move of an operation. Repeating it changes nothing.
    pub(super) fn move_replica(&mut self, id: &str, new: MoveRecord, at_ms: u64) -> Result<Reply, Refusal> {
        let unknown = || Refusal::UnknownOperation { id: id.to_owned() };
        let operation = self.balance.open.iter().position(|operation| operation.id == id).ok_or_else(unknown)?;
        if self.balance.open[operation].state != OperationState::Running {
            return Err(Refusal::OperationEnded { id: id.to_owned() });
        }
        let is_repeated = self.record(new.shard).is_some_and(|r| r.leaving.iter().any(|l| l.replica == new.replica));
        let reply = self.replace_replica(new.shard, new.replica, new.to, false);
        if is_repeated || !matches!(reply, Reply::Replica(_)) {
            return Ok(reply);
        }
        if matches!(new.why, Why::DiskFull | Why::Bytes { .. } | Why::Load { .. }) {
            let times = self.balance.moved_ms.entry(new.shard).or_default();
            times.push(at_ms);
            let surplus = times.len().saturating_sub(TIMES_MAX);
            times.drain(..surplus);
        }
        if new.why == Why::Draining && self.level >= Level::THIRD {
            // A drain undoes the balancing, so a cluster that grows again must not wait for the shard to rest.
            self.balance.moved_ms.remove(&new.shard);
        }
        let operation = &mut self.balance.open[operation];
        operation.moves_begun += 1;
        operation.bytes_begun = operation.bytes_begun.saturating_add(new.bytes);
        operation.moves.push(MoveRecord { state: MoveState::Copying, ..new });
        Ok(reply)
    }

    pub(super) fn configure_node(&mut self, node: u64, options: NodeOptions) -> Result<Reply, Refusal> {
        if self.level < Level::SECOND {
            return Err(Refusal::NeedsLevel { level: Level::SECOND.number() });
        }
        if !self.nodes.contains_key(&node) {
            return Err(Refusal::UnknownNode { node });
        }
        let known = self.balance.options.entry(node).or_default();
        known.zone = options.zone.or_else(|| known.zone.take());
        known.weight = options.weight.or(known.weight);
        Ok(Reply::Done)
    }

    /// Forgets what belongs to a node that is gone.
    pub(super) fn forget_options(&mut self, node: u64) {
        self.balance.options.remove(&node);
        self.balance.leaders.retain(|_, leader| *leader != node);
    }
}

#[cfg(test)]
mod tests;
