//! The one timer of all groups of a node (ADR 0041).
//!
//! At each beat, the node sends each peer one pulse, which names the sleeping groups that the node leads. Its other leaders send
//! their heartbeats in the same moment, so these share a message, too. openraft's own timer runs only on a replica that misses
//! its leader.

use std::collections::BTreeMap;
use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::FutureExt;
use openraft::Instant as _;
use tokio::task::coop::unconstrained;
use tokio::time::MissedTickBehavior;

use crate::config::MultiConfig;
use crate::connections::{Connections, Lane};
use crate::ids::{GroupId, NodeId};
use crate::registry::{Opened, Registry};
use crate::trunk::Client;
use crate::type_config::{Moment, RaftMetrics};
use crate::wire::{Malformed, VERSION, missing, proto};

/// A follower of a sleeping group, with the term and the index of the last entry.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Sleeper {
    group: GroupId,
    replica: u64,
    term: u64,
    index: u64,
}

/// Runs until the runtime ends.
pub(crate) async fn run(config: Arc<MultiConfig>, registry: Arc<Registry>, connections: Arc<Connections>) {
    let mut beats = tokio::time::interval(config.heartbeat);
    beats.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        beats.tick().await;
        let (now, shares) = (Moment::now(), connections.are_shared());
        let mut sleepers = BTreeMap::new();
        for (group, opened) in registry.all() {
            beat(&registry, (group, &opened), now, shares.then_some(&mut sleepers));
        }
        for (node, sleepers) in sleepers {
            tokio::spawn(send(config.clone(), registry.clone(), connections.clone(), node, sleepers));
        }
    }
}

/// One beat of one replica. Without `sleepers`, a leader keeps openraft's timer.
fn beat(
    registry: &Registry,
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
            return (!pulses.is_waiting(now) && !hears_leader, false);
        }
        let Some(sleepers) = sleepers else { return (true, false) };
        let may_sleep = pulses.may_sleep(metrics);
        // The answer to the last pulse is one interval old.
        let age_max = if may_sleep { interval * 3 / 2 } else { interval / 2 };
        let mut needs_heartbeat = false;
        for (&replica, member) in metrics.membership_config.membership().nodes().filter(|(id, _)| **id != metrics.id) {
            needs_heartbeat |= pulses.answered(metrics, replica).is_none_or(|at| now > at + age_max);
            if let Some(index) = metrics.last_log_index.filter(|_| may_sleep) {
                let sleeper = Sleeper { group, replica, term: metrics.vote.leader_id.term, index };
                sleepers.entry(NodeId(member.node)).or_default().push(sleeper);
            }
        }
        (false, needs_heartbeat)
    });
    if opened.has_timer.swap(needs_timer, Ordering::Relaxed) != needs_timer {
        opened.raft.runtime_config().tick(needs_timer);
    }
    if needs_heartbeat {
        // A core with a full queue must not hold up the other groups. It is asked again at the next beat.
        drop(unconstrained(opened.raft.trigger().heartbeat()).now_or_never());
    }
}

async fn send(
    config: Arc<MultiConfig>,
    registry: Arc<Registry>,
    connections: Arc<Connections>,
    node: NodeId,
    sleepers: Vec<Sleeper>,
) {
    let Some(channel) = connections.channel(node, Lane::Control) else { return };
    let column = |field: fn(&Sleeper) -> u64| sleepers.iter().map(field).collect();
    let request = proto::PulseRequest {
        version: VERSION,
        cluster: config.cluster.clone(),
        node: node.0,
        sender: config.node.0,
        groups: column(|sleeper| sleeper.group.0),
        replicas: column(|sleeper| sleeper.replica),
        terms: column(|sleeper| sleeper.term),
        indexes: column(|sleeper| sleeper.index),
    };
    let sent = Moment::now();
    // Without an answer, the next beat wakes the groups.
    let Ok(Ok(reply)) = tokio::time::timeout(config.election_min, Client::new(channel).pulse(request)).await else {
        return;
    };
    for (sleeper, _) in sleepers.iter().zip(reply.into_inner().accepted).filter(|(_, accepted)| *accepted) {
        let Some(opened) = registry.get(sleeper.group) else { continue };
        opened.with_pulses(|metrics, pulses| {
            if metrics.state.is_leader() && metrics.vote.leader_id.term == sleeper.term {
                pulses.note_answer(sleeper.replica, sent);
            }
        });
    }
}

/// The rows of a pulse.
pub(crate) fn sleepers(pulse: &proto::PulseRequest) -> Result<impl Iterator<Item = Sleeper>, Malformed> {
    let proto::PulseRequest { groups, replicas, terms, indexes, .. } = pulse;
    if [replicas, terms, indexes].iter().any(|column| column.len() != groups.len()) {
        return Err(missing("a value in a column of the pulse"));
    }
    let row = |n: usize| Sleeper { group: GroupId(groups[n]), replica: replicas[n], term: terms[n], index: indexes[n] };
    Ok((0..groups.len()).map(row))
}

/// Lets each named replica sleep that follows the sender and has applied its log. Returns one answer for each.
pub(crate) fn receive(registry: &Registry, pulse: &proto::PulseRequest) -> Result<Vec<bool>, Malformed> {
    let (now, random) = (Moment::now(), RandomState::new());
    let accept = |sleeper: Sleeper| {
        let Some(opened) = registry.get(sleeper.group) else { return false };
        if opened.status.borrow().stopped.is_some() {
            return false;
        }
        let timeout = election_timeout(&opened.config, random.hash_one(sleeper.group));
        opened.with_pulses(|metrics, pulses| {
            let is_accepted = follows(metrics, pulse.sender, sleeper)
                && opened.progress.is_still(&metrics.vote)
                && pulses.hear(now, timeout);
            if is_accepted {
                opened.progress.heard(&metrics.vote, metrics.last_applied);
            }
            is_accepted
        })
    };
    Ok(sleepers(pulse)?.map(accept).collect())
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
