//! The one timer of all groups of a node (ADR 0041).
//!
//! At each beat, the node sends each peer one pulse, which names the sleeping groups that the node leads. Its other leaders send
//! their heartbeats in the same moment, so these share a message, too. openraft's own timer runs only on a replica that misses
//! its leader.
//!
//! A pulse names a list that has not changed by its hash. So the pulses of an idle node have one size for any number of groups.
//! A node that is silent gets a pulse even without a list, which shows its [absence](crate::absence) and its return.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::hash::{BuildHasher, RandomState};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use futures::FutureExt;
use openraft::Instant as _;
use tokio::task::coop::unconstrained;
use tokio::time::MissedTickBehavior;

use crate::absence::Absence;
use crate::config::MultiConfig;
use crate::connections::{Connections, Lane};
use crate::ids::{GroupId, NodeId};
use crate::registry::{Opened, Registry};
use crate::trunk::Client;
use crate::type_config::{Moment, RaftMetrics};
use crate::wire::{Malformed, VERSION, missing, proto};

/// Rows of all lists that a node keeps. They take 2 MiB.
const KEPT_ROWS_MAX: usize = 1 << 16;

/// A follower of a sleeping group, with the term and the index of the last entry.
#[derive(Clone, Copy, Debug, Hash)]
pub(crate) struct Sleeper {
    group: GroupId,
    replica: u64,
    term: u64,
    index: u64,
}

/// The sleepers of one peer at one beat.
struct List {
    sleepers: Vec<Sleeper>,
    hash: u64,
    /// Hash of the list that the peer keeps, or 0.
    kept: Arc<AtomicU64>,
}

/// Runs until the runtime ends.
pub(crate) async fn run(config: Arc<MultiConfig>, registry: Arc<Registry>, connections: Arc<Connections>) {
    let mut beats = tokio::time::interval(config.heartbeat);
    beats.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let hasher = RandomState::new();
    let mut kept: BTreeMap<NodeId, Arc<AtomicU64>> = BTreeMap::new();
    loop {
        beats.tick().await;
        let (now, shares) = (Moment::now(), connections.are_shared());
        let mut sleepers = BTreeMap::new();
        for (group, opened) in registry.all() {
            beat(&registry, &connections.absence, (group, &opened), now, shares.then_some(&mut sleepers));
        }
        kept.retain(|node, _| sleepers.contains_key(node));
        connections.absence.retain(|node| sleepers.contains_key(&node));
        for (node, sleepers) in sleepers {
            let list = List { hash: hasher.hash_one(&sleepers), sleepers, kept: kept.entry(node).or_default().clone() };
            tokio::spawn(send(config.clone(), registry.clone(), connections.clone(), node, list));
        }
    }
}

/// One beat of one replica. Without `sleepers`, a leader keeps openraft's timer.
fn beat(
    registry: &Registry,
    absence: &Absence,
    (group, opened): (GroupId, &Opened),
    now: Moment,
    sleepers: Option<&mut BTreeMap<NodeId, Vec<Sleeper>>>,
) {
    if opened.status.borrow().stopped.is_some() {
        return;
    }
    let interval = opened.config.heartbeat;
    let (needs_timer, needs_heartbeat) = opened.with_pulses(|metrics, pulses| {
        if !metrics.state.is_leader() {
            let silence = opened.progress.silence();
            if silence >= interval {
                registry.silence.notify_one();
            }
            let hears_leader = metrics.current_leader.is_some() && silence < interval * 2;
            // The other followers stand within a lease and an election timeout.
            let defers = registry.defers_elections.load(Ordering::Relaxed) && silence < opened.config.election_max * 3;
            let waits = pulses.is_waiting(now) || hears_leader || defers || opened.progress.ballots.is_resting();
            return (!waits, false);
        }
        let Some(sleepers) = sleepers else { return (true, false) };
        let away = away(metrics, absence);
        // Between two windows of steady writes, a pulse would only be refused.
        let may_sleep = !pulses.has_proposed_within(now, interval) && pulses.may_sleep(metrics, &away);
        // The answer to the last pulse is one interval old, and that to the last append one window.
        let age_max = if may_sleep { interval * 3 / 2 } else { interval * 3 / 4 };
        let mut needs_heartbeat = false;
        for (&replica, member) in metrics.membership_config.membership().nodes().filter(|(id, _)| **id != metrics.id) {
            let (node, answered) = (NodeId(member.node), pulses.answered(metrics, replica));
            if answered.is_none_or(|at| now > at + interval * 3) || absence.is_silent(node) {
                sleepers.entry(node).or_default();
            }
            if away.contains(&replica) {
                continue;
            }
            needs_heartbeat |= answered.is_none_or(|at| now > at + age_max);
            if let Some(index) = metrics.last_log_index.filter(|_| may_sleep) {
                let sleeper = Sleeper { group, replica, term: metrics.vote.leader_id.term, index };
                sleepers.entry(node).or_default().push(sleeper);
            }
        }
        (false, needs_heartbeat)
    });
    if opened.has_timer.swap(needs_timer, Ordering::Relaxed) != needs_timer {
        opened.raft.runtime_config().tick(needs_timer);
        opened.raft.runtime_config().elect(needs_timer);
    }
    if needs_heartbeat {
        // A core with a full queue must not hold up the other groups. It is asked again at the next beat.
        drop(unconstrained(opened.raft.trigger().heartbeat()).now_or_never());
    }
}

/// The members on absent nodes. A group that has no majority without them stays awake for all.
fn away(metrics: &RaftMetrics, absence: &Absence) -> Vec<u64> {
    let membership = metrics.membership_config.membership();
    let absent = membership.nodes().filter(|(_, member)| absence.is_absent(NodeId(member.node)));
    let away: Vec<u64> = absent.map(|(replica, _)| *replica).collect();
    let has_majority = |voters: &BTreeSet<u64>| 2 * away.iter().filter(|id| voters.contains(id)).count() < voters.len();
    if membership.get_joint_config().iter().all(has_majority) { away } else { Vec::new() }
}

async fn send(
    config: Arc<MultiConfig>,
    registry: Arc<Registry>,
    connections: Arc<Connections>,
    node: NodeId,
    List { sleepers, hash, kept }: List,
) {
    let Some(channel) = connections.channel(node, Lane::Control) else { return };
    let is_repeat = kept.load(Ordering::Relaxed) == hash;
    let rows = if is_repeat { &[] } else { &sleepers[..] };
    let column = |field: fn(&Sleeper) -> u64| rows.iter().map(field).collect();
    let request = proto::PulseRequest {
        version: VERSION,
        cluster: config.cluster.clone(),
        node: node.0,
        sender: config.node.0,
        groups: column(|sleeper| sleeper.group.0),
        replicas: column(|sleeper| sleeper.replica),
        terms: column(|sleeper| sleeper.term),
        indexes: column(|sleeper| sleeper.index),
        list: hash,
    };
    let sent = Moment::now();
    let reply = tokio::time::timeout(config.election_min, Client::new(channel).pulse(request)).await;
    connections.absence.note(node, matches!(reply, Ok(Ok(_))));
    // Without an answer, the next beat wakes the groups.
    let Ok(Ok(reply)) = reply else { return };
    let proto::PulseReply { refused, has_list } = reply.into_inner();
    kept.store(if has_list { hash } else { 0 }, Ordering::Relaxed);
    if is_repeat && !has_list {
        return;
    }
    for (sleeper, _) in sleepers.iter().zip(0..).filter(|(_, row)| refused.binary_search(row).is_err()) {
        let Some(opened) = registry.get(sleeper.group) else { continue };
        opened.with_pulses(|metrics, pulses| {
            if metrics.state.is_leader() && metrics.vote.leader_id.term == sleeper.term {
                pulses.note_answer(sleeper.replica, sent);
            }
        });
    }
}

/// Receives pulses, and keeps the last list of each sender with its hash.
#[derive(Default)]
pub(crate) struct Receiver(Mutex<HashMap<u64, Kept>>);

type Kept = (u64, Arc<[Sleeper]>);

impl Receiver {
    /// Lets each named replica sleep that follows the sender and has applied its log.
    pub(crate) fn receive(
        &self,
        registry: &Registry,
        pulse: &proto::PulseRequest,
    ) -> Result<proto::PulseReply, Malformed> {
        let Some(list) = self.list(pulse)? else { return Ok(proto::PulseReply::default()) };
        let (now, random) = (Moment::now(), RandomState::new());
        let refused = list.iter().zip(0..).filter(|(row, _)| !accept(registry, pulse.sender, **row, now, &random));
        Ok(proto::PulseReply { refused: refused.map(|(_, row)| row).collect(), has_list: list.len() <= KEPT_ROWS_MAX })
    }

    /// The rows of a pulse. `None` if it repeats a list that is not kept.
    fn list(&self, pulse: &proto::PulseRequest) -> Result<Option<Arc<[Sleeper]>>, Malformed> {
        let proto::PulseRequest { groups, replicas, terms, indexes, .. } = pulse;
        if [replicas, terms, indexes].iter().any(|column| column.len() != groups.len()) {
            return Err(missing("a value in a column of the pulse"));
        }
        let mut kept = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if groups.is_empty() {
            return Ok(kept.get(&pulse.sender).filter(|(hash, _)| *hash == pulse.list).map(|(_, list)| list.clone()));
        }
        let row =
            |n: usize| Sleeper { group: GroupId(groups[n]), replica: replicas[n], term: terms[n], index: indexes[n] };
        let list: Arc<[Sleeper]> = (0..groups.len()).map(row).collect();
        kept.insert(pulse.sender, (pulse.list, list.clone()));
        // Only the lists of nodes that have left add up. The others send theirs again.
        if kept.values().map(|(_, list)| list.len()).sum::<usize>() > KEPT_ROWS_MAX {
            kept.retain(|sender, (_, list)| *sender == pulse.sender && list.len() <= KEPT_ROWS_MAX);
        }
        Ok(Some(list))
    }
}

fn accept(registry: &Registry, sender: u64, sleeper: Sleeper, now: Moment, random: &RandomState) -> bool {
    let Some(opened) = registry.get(sleeper.group) else { return false };
    if opened.status.borrow().stopped.is_some() {
        return false;
    }
    let timeout = election_timeout(&opened.config, random.hash_one(sleeper.group));
    opened.with_pulses(|metrics, pulses| {
        let is_accepted =
            follows(metrics, sender, sleeper) && opened.progress.is_still(&metrics.vote) && pulses.hear(now, timeout);
        if is_accepted {
            opened.progress.heard(&metrics.vote, metrics.last_applied);
        }
        is_accepted
    })
}

fn follows(metrics: &RaftMetrics, sender: u64, sleeper: Sleeper) -> bool {
    let leader = metrics.vote.leader_id;
    let leader_node = metrics.membership_config.membership().get_node(&leader.node_id).map(|member| member.node);
    let applied = metrics.last_applied.filter(|applied| *applied.committed_leader_id() == leader);
    (metrics.id, leader.term, leader_node) == (sleeper.replica, sleeper.term, Some(sender))
        && metrics.vote.committed
        && applied.is_some_and(|applied| applied.index() >= sleeper.index)
}

/// The lease and a random election timeout, as in openraft. It ends one beat earlier, because only a beat notices its end.
fn election_timeout(config: &MultiConfig, random: u64) -> Duration {
    let drawn = (config.election_max - config.election_min) / 1024 * (random % 1024) as u32;
    config.election_max + config.election_min + drawn - config.heartbeat
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_receiver_keeps_the_last_list_of_each_sender_within_its_bound() {
        let (receiver, registry) = (Receiver::default(), Registry::default());
        let has_list = |sender, list, rows| {
            let column = || vec![1; rows];
            let pulse = proto::PulseRequest {
                sender,
                list,
                groups: column(),
                replicas: column(),
                terms: column(),
                indexes: column(),
                ..Default::default()
            };
            receiver.receive(&registry, &pulse).unwrap().has_list
        };
        assert!(has_list(1, 7, 2) && has_list(1, 8, 2) && has_list(2, 9, 2));
        assert_eq!([has_list(1, 7, 0), has_list(1, 8, 0), has_list(2, 8, 0)], [false, true, false]);
        assert!(has_list(2, 10, KEPT_ROWS_MAX));
        assert_eq!([has_list(1, 8, 0), has_list(2, 10, 0)], [false, true]);
        assert!(!has_list(2, 11, KEPT_ROWS_MAX + 1) && !has_list(2, 11, 0));
    }
}
