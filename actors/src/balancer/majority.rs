//! Majorities of shards without one of their nodes: a pure judgement over what the nodes report.
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use trine_raft::LEARNER_BEHIND_MAX;

use crate::error::PeerError;
use crate::meta::{META_SHARD, MetaState, ShardRecord};
use crate::rpc::proto::{ReplicaStatus, StatusReply};

/// Answers of the nodes, by node id.
pub(crate) type Statuses = BTreeMap<u64, Result<StatusReply, PeerError>>;

/// A shard that loses its majority without a node, or has none already.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("without {node}, {} has no majority: {missing}", Named(*shard))]
pub struct MajorityLoss {
    /// [`META_SHARD`] for the metadata group.
    pub shard: u32,
    /// Name of the node.
    pub node: String,
    pub missing: Missing,
}

/// Replica that the majority lacks.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Missing {
    /// The node has a permit to stop, or was asked to stop earlier.
    #[error("{on} is stopping; wait until it is ready again")]
    Stopping { on: String },
    /// It may take over soon.
    #[error("its replica on {on} is still catching up")]
    Behind { on: String },
    #[error("its replica on {on} does not answer; start that node")]
    Silent { on: String },
    #[error("its replica on {on} is in maintenance; end that with `trine admin activate {on}`")]
    Maintenance { on: String },
    #[error("no other node has a vote; add nodes until the cluster has three")]
    Nothing,
    #[error("it has none already; start the nodes that do not run")]
    Majority,
}

impl MajorityLoss {
    /// Whether waiting may help: a node that does not answer may be on its way back.
    pub fn may_pass(&self) -> bool {
        self.awaited().is_some()
    }

    /// Returns the name of the node that is worth waiting for.
    pub(crate) fn awaited(&self) -> Option<&str> {
        match &self.missing {
            Missing::Stopping { on } | Missing::Behind { on } | Missing::Silent { on } => Some(on),
            Missing::Maintenance { .. } | Missing::Nothing | Missing::Majority => None,
        }
    }
}

/// Nodes that a majority cannot count on, even if they answer.
#[derive(Debug, Default)]
pub(crate) struct Absent {
    pub(crate) stopping: BTreeSet<u64>,
    pub(crate) maintenance: BTreeSet<u64>,
}

impl Absent {
    /// Finds the nodes whose turn to stop comes before that of `node`: those with a permit, and then those that were asked
    /// to stop, by time and id.
    pub(crate) fn ahead_of(state: &MetaState, statuses: &Statuses, node: u64, now_ms: u64) -> Self {
        let status = |id: u64| statuses.get(&id)?.as_ref().ok();
        let has_permit = |id: u64| {
            state.stops.permits.get(&id).is_some_and(|permit| {
                now_ms < permit.until_ms && status(id).is_none_or(|status| status.started_unix_ms == permit.started_ms)
            })
        };
        let turn = |id: u64| Some((status(id)?.stopping_unix_ms?, id));
        let is_earlier = |id: u64| turn(id).is_some_and(|other| turn(node).is_none_or(|own| other < own));
        let is_ahead = |id: &u64| *id != node && (has_permit(*id) || (!has_permit(node) && is_earlier(*id)));
        Self { stopping: state.nodes.keys().copied().filter(is_ahead).collect(), maintenance: BTreeSet::new() }
    }

    fn contains(&self, node: &u64) -> bool {
        self.stopping.contains(node) || self.maintenance.contains(node)
    }
}

struct Named(u32);

impl fmt::Display for Named {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            META_SHARD => f.write_str("the metadata"),
            shard => write!(f, "shard {shard}"),
        }
    }
}

/// Finds a shard that would have no majority without `node`, nor the nodes in `absent`. One that only waits for a replica comes
/// before others.
pub(crate) fn loss_without(state: &MetaState, statuses: &Statuses, node: u64, absent: &Absent) -> Option<MajorityLoss> {
    let losses = state.records().filter_map(|(shard, record)| {
        let missing = Group::new(shard, record, statuses).missing_without(state, node, absent)?;
        Some(MajorityLoss { shard, node: name_of(state, node), missing })
    });
    losses.min_by_key(|loss| (!loss.may_pass(), !matches!(loss.missing, Missing::Behind { .. })))
}

/// Finds a shard that cannot replace its replica on a dead node, because another one does not answer either, and the rest are no
/// majority.
pub(crate) fn stuck_without(state: &MetaState, statuses: &Statuses, node: u64) -> Option<MajorityLoss> {
    state.records().find_map(|(shard, record)| {
        record.on_node(node)?;
        let group = Group::new(shard, record, statuses);
        let voters = &group.newest?.voters;
        let nodes = voters.iter().filter_map(|voter| group.nodes.get(voter).copied());
        let silent: Vec<u64> = nodes.filter(|at| !group.is_reached(*at)).collect();
        let other = silent.iter().find(|at| **at != node)?;
        let missing = Missing::Silent { on: name_of(state, *other) };
        (silent.len() * 2 >= voters.len()).then(|| MajorityLoss { shard, node: name_of(state, node), missing })
    })
}

fn name_of(state: &MetaState, node: u64) -> String {
    state.nodes.get(&node).map_or_else(|| format!("node {node}"), |known| known.name.clone())
}

/// A group as its nodes report it.
struct Group<'a> {
    statuses: &'a Statuses,
    shard: u32,
    record: &'a ShardRecord,
    /// Node of each replica, leaving ones included.
    nodes: BTreeMap<u64, u64>,
    /// Report of the leader, or of the replica that knows most.
    newest: Option<&'a ReplicaStatus>,
}

impl<'a> Group<'a> {
    fn new(shard: u32, record: &'a ShardRecord, statuses: &'a Statuses) -> Self {
        let leaving = record.leaving.iter().map(|r| (r.replica, r.node));
        let nodes = record.replicas.iter().map(|r| (r.replica, r.node)).chain(leaving).collect();
        let reports = statuses.values().flatten().flat_map(|status| &status.replicas).filter(|r| r.shard == shard);
        let newest = reports.max_by_key(|r| (r.leads, r.term, r.applied_index));
        Self { statuses, shard, record, nodes, newest }
    }

    fn missing_without(&self, state: &MetaState, node: u64, absent: &Absent) -> Option<Missing> {
        let Some(newest) = self.newest else {
            // No node that is ready has a replica.
            return self.record.on_node(node).map(|_| Missing::Majority);
        };
        let voters = &newest.voters;
        let on = |replica: &u64| self.nodes.get(replica).copied();
        if !voters.iter().any(|replica| on(replica) == Some(node)) {
            return None;
        }
        let serves = |replica: &&u64| {
            on(replica).is_some_and(|at| at != node && !absent.contains(&at)) && self.is_current(**replica)
        };
        if voters.iter().filter(serves).count() > voters.len() / 2 {
            return None;
        }
        let is_silent = |replica: &&u64| on(replica).is_none_or(|at| !self.is_reached(at));
        if voters.iter().filter(is_silent).count() * 2 > voters.len() {
            return Some(Missing::Majority);
        }
        let mut others: Vec<(u64, u64)> =
            self.nodes.iter().map(|(r, n)| (*r, *n)).filter(|(_, n)| *n != node).collect();
        // The newest replica first: it takes the place of a lost one.
        others.reverse();
        let find =
            |is: &dyn Fn(u64, u64) -> bool| others.iter().find(|(r, n)| is(*r, *n)).map(|(_, n)| name_of(state, *n));
        let is_changing = self.is_changing(voters);
        let votes = |replica: u64| voters.contains(&replica);
        let is_behind = |replica| is_changing || (votes(replica) && !self.is_current(replica));
        let stopping = find(&|replica, at| votes(replica) && absent.stopping.contains(&at));
        let behind = || find(&|replica, at| !absent.contains(&at) && self.is_reached(at) && is_behind(replica));
        let maintenance = || find(&|replica, at| votes(replica) && absent.maintenance.contains(&at));
        let silent = || find(&|replica, at| votes(replica) && !self.is_reached(at));
        Some(if let Some(on) = stopping {
            Missing::Stopping { on }
        } else if let Some(on) = behind() {
            Missing::Behind { on }
        } else if let Some(on) = silent() {
            Missing::Silent { on }
        } else if let Some(on) = maintenance() {
            Missing::Maintenance { on }
        } else {
            Missing::Nothing
        })
    }

    /// Whether votes are on their way from one replica to another, or to more replicas. A stop in the middle of that could leave
    /// the shard without a majority of its old voters.
    fn is_changing(&self, voters: &[u64]) -> bool {
        let replicas = &self.record.replicas;
        let grows = self.shard != META_SHARD && !replicas.len().is_multiple_of(2) && replicas.len() > voters.len();
        grows || voters.iter().any(|voter| replicas.iter().all(|r| r.replica != *voter))
    }

    /// A node that hangs as it starts counts as reached, because it may be about to answer.
    fn is_reached(&self, node: u64) -> bool {
        matches!(self.statuses.get(&node), Some(Ok(_) | Err(PeerError::Late)))
    }

    fn report(&self, node: u64) -> Option<&ReplicaStatus> {
        self.statuses.get(&node)?.as_ref().ok()?.replicas.iter().find(|r| r.shard == self.shard)
    }

    /// Whether a replica is so close to the log's end that it costs its shard no pause.
    fn is_current(&self, replica: u64) -> bool {
        let report = self.nodes.get(&replica).and_then(|node| self.report(*node)).filter(|r| r.replica == replica);
        let end = self.newest.map_or(0, |newest| newest.applied_index);
        report.is_some_and(|r| r.applied_index.saturating_add(LEARNER_BEHIND_MAX) >= end)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::meta::{Command, NodeRecord, StopPermit};

    /// Three nodes with a replica each of shard 0 and of the metadata: ids 2, 4, 5, and 1, 6, 7.
    fn cluster() -> MetaState {
        let mut state = MetaState::default();
        let text = String::new;
        let node = |id: u64| NodeRecord {
            id,
            name: format!("n{id}"),
            rpc: text(),
            http: text(),
            zone: text(),
            version: text(),
        };
        state.apply(Command::CreateCluster { cluster: "c".into(), founder: node(1), meta_replica: 1, shards_count: 1 });
        for (shard, id) in [(0, 2), (0, 3), (META_SHARD, 2), (META_SHARD, 3)] {
            state.apply(Command::UpsertNode(node(id)));
            state.apply(Command::AddReplica { shard, node: id });
        }
        state
    }

    fn status(state: &MetaState, node: u64, applied: u64) -> Result<StatusReply, PeerError> {
        let report = |(shard, record): (u32, &ShardRecord)| {
            Some(ReplicaStatus {
                shard,
                replica: record.on_node(node)?.replica,
                leads: node == 1,
                applied_index: if shard == META_SHARD { 5 } else { applied },
                voters: record.replicas.iter().map(|r| r.replica).collect(),
                ..ReplicaStatus::default()
            })
        };
        Ok(StatusReply { replicas: state.records().filter_map(report).collect(), ..StatusReply::default() })
    }

    #[test]
    fn a_dead_node_is_replaced_while_most_voters_answer() {
        let state = cluster();
        let silent = || Err(PeerError::Silent);
        let stuck = |third| {
            let statuses = [(1, status(&state, 1, 1000)), (2, silent()), (3, third)].into();
            stuck_without(&state, &statuses, 2).map(|loss| loss.to_string())
        };
        // It may be far behind.
        assert_eq!(stuck(status(&state, 3, 10)), None);
        let text = stuck(silent()).unwrap();
        assert!(text.contains("its replica on n3 does not answer; start that node"), "{text}");
    }

    #[test]
    fn a_node_may_go_while_the_others_are_a_majority() {
        let state = cluster();
        let ask = |third: Result<StatusReply, PeerError>, absent: &[u64]| {
            let statuses = [(1, status(&state, 1, 1000)), (2, status(&state, 2, 990)), (3, third)].into();
            let absent = Absent { maintenance: absent.iter().copied().collect(), ..Absent::default() };
            loss_without(&state, &statuses, 2, &absent).map(|loss| loss.to_string())
        };
        assert_eq!(ask(status(&state, 3, 999), &[]), None);
        let nobody = loss_without(&state, &Statuses::new(), 2, &Absent::default()).unwrap();
        assert_eq!((nobody.missing.clone(), nobody.may_pass()), (Missing::Majority, false));
        for (third, absent, said) in [
            (
                status(&state, 3, 10),
                &[][..],
                "without n2, shard 0 has no majority: its replica on n3 is still catching up",
            ),
            (Ok(StatusReply::default()), &[], "its replica on n3 is still catching up"),
            (Err(PeerError::Late), &[], "its replica on n3 is still catching up"),
            (Err(PeerError::Silent), &[], "its replica on n3 does not answer; start that node"),
            (status(&state, 3, 999), &[3], "its replica on n3 is in maintenance"),
        ] {
            let text = ask(third, absent).unwrap();
            assert!(text.contains(said), "{text}");
        }
    }

    #[test]
    fn nodes_stop_by_their_permits_and_then_in_the_order_of_the_requests() {
        // Returns the nodes that may stop, when each was asked at these times and n3 may have a permit.
        let free = |asked_ms: [Option<u64>; 3], permit: Option<StopPermit>| {
            let mut state = cluster();
            state.stops.permits.extend(permit.map(|permit| (3, permit)));
            let report = |(node, stopping_unix_ms)| {
                (node, status(&state, node, 9).map(|status| StatusReply { stopping_unix_ms, ..status }))
            };
            let statuses: Statuses = (1..).zip(asked_ms).map(report).collect();
            let loss = |node| loss_without(&state, &statuses, node, &Absent::ahead_of(&state, &statuses, node, 50));
            assert!((1..=3).filter_map(loss).all(|loss| matches!(loss.missing, Missing::Stopping { .. })));
            (1..=3).filter(|node| loss(*node).is_none()).collect::<Vec<u64>>()
        };
        let permit = StopPermit { started_ms: 0, granted_ms: 1, until_ms: 51 };
        assert_eq!(free([None; 3], None), [1, 2, 3]);
        assert_eq!(free([None, Some(8), Some(7)], None), [3]);
        assert_eq!(free([None, Some(7), Some(7)], None), [2]);
        assert_eq!(free([None, Some(7), None], Some(permit)), [3]);
        assert_eq!(free([None; 3], Some(StopPermit { until_ms: 50, ..permit })), [1, 2, 3], "expired");
        assert_eq!(free([None; 3], Some(StopPermit { started_ms: 1, ..permit })), [1, 2, 3], "restarted");
    }

    #[test]
    fn the_metadata_counts_and_a_lost_majority_is_not_waited_for() {
        let mut state = cluster();
        state.shards.clear();
        let ask = |second| {
            let statuses = [(1, status(&state, 1, 9)), (2, second), (3, Err(PeerError::Silent))].into();
            loss_without(&state, &statuses, 1, &Absent::default()).map(|loss| (loss.shard, loss.may_pass()))
        };
        assert_eq!(ask(status(&state, 2, 9)), Some((META_SHARD, true)));
        assert_eq!(ask(Err(PeerError::Silent)), Some((META_SHARD, false)));
    }

    #[test]
    fn the_only_voter_waits_for_nobody() {
        let mut state = cluster();
        state
            .shards
            .insert(0, ShardRecord { replicas: state.shards[&0].replicas[..1].to_vec(), ..state.shards[&0].clone() });
        let statuses = (1..=3).map(|node| (node, status(&state, node, 9))).collect();
        let loss = loss_without(&state, &statuses, 1, &Absent::default()).unwrap();
        assert_eq!((loss.shard, &loss.missing, loss.may_pass()), (0, &Missing::Nothing, false));
        assert_eq!(loss_without(&state, &statuses, 2, &Absent::default()), None);
    }

    #[test]
    fn the_successor_of_a_lost_replica_is_waited_for() {
        let mut state = cluster();
        let before = [1, 2].map(|node| (node, status(&state, node, 1000)));
        let lost = state.shards[&0].on_node(3).unwrap().replica;
        state.apply(Command::ReplaceReplica { shard: 0, replica: lost, node: 3, lost: true });
        let mut empty = status(&state, 3, 0).unwrap();
        empty.replicas.retain(|r| r.shard == META_SHARD);
        // Once it has the data, it still waits for the vote of the lost one.
        for third in [empty, status(&state, 3, 1000).unwrap()] {
            let statuses = before.clone().into_iter().chain([(3, Ok(third))]).collect();
            let loss = loss_without(&state, &statuses, 2, &Absent::default()).unwrap();
            assert!(matches!(loss.missing, Missing::Behind { .. }), "{loss}");
        }
    }
}
