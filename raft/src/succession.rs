//! Elections that begin early, because the leader's process is known to be gone.
//!
//! Followers bear a silent leader for its lease and an election timeout, up to two seconds, because it may only be slow. A host
//! that refuses connections has no such process any more. Its followers drop the lease, and stand for election at once.
//!
//! A wrong verdict does no harm. No promise rests on leases (see `confirm`), and a follower asks with a pre-vote, which those
//! who still hear the leader refuse.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::future::join_all;
use openraft::async_runtime::WatchReceiver;
use openraft::errors::Fatal;
use openraft::raft::TransferLeaderRequest;
use tracing::debug;

use crate::config::MultiConfig;
use crate::ids::{NodeId, ReplicaId};
use crate::peers::PeerBook;
use crate::registry::{Opened, Registry};
use crate::type_config::TypeConfig;

const LOOK_EVERY: Duration = Duration::from_millis(60);
/// A host that refuses a connection does so at once.
const REFUSAL_PATIENCE: Duration = Duration::from_millis(100);
/// Time between the candidacies of two followers, so that they do not spoil each other's election.
const TURN: Duration = Duration::from_millis(30);
/// The turn of a node that defers its elections. It must stand in the end, because it may have the longest log.
const DEFERRED_TURN: Duration = Duration::from_millis(500);

/// Runs until the runtime ends.
pub(crate) async fn run(config: Arc<MultiConfig>, registry: Arc<Registry>, peers: Arc<PeerBook>) {
    // After the end of this range, openraft's own timer has taken over.
    let suspect = config.heartbeat * 2..config.election_max * 2;
    loop {
        let peers = &peers;
        let defers = registry.defers_elections.load(Ordering::Relaxed);
        let mut leaders = leaders(&config, &registry);
        leaders.retain(|_, (silence, _)| *silence < suspect.end);
        // No node becomes a suspect before this pause is over.
        let longest = leaders.values().map(|(silence, _)| *silence).max().unwrap_or_default();
        let pause = suspect.start.saturating_sub(longest).max(LOOK_EVERY);
        leaders.retain(|_, (silence, _)| suspect.contains(silence));
        join_all(leaders.into_iter().map(|(node, (_, groups))| async move {
            if peers.refuses(node, REFUSAL_PATIENCE).await {
                join_all(groups.iter().map(|(leader, opened)| async move {
                    if let Err(error) = succeed(opened, *leader, defers).await {
                        debug!(%error, "a group has stopped before its election");
                    }
                }))
                .await;
            }
        }))
        .await;
        tokio::time::sleep(pause).await;
        if longest < config.heartbeat {
            // A beat notices the silence of a node before it is a suspect.
            registry.silence.notified().await;
        }
    }
}

/// The time for which a node is silent in all groups that it leads, with the leader and the follower here of each group.
type Led = (Duration, Vec<(ReplicaId, Opened)>);

fn leaders(config: &MultiConfig, registry: &Registry) -> BTreeMap<NodeId, Led> {
    let mut led = BTreeMap::new();
    for (_, opened) in registry.all() {
        let leader = opened.status.borrow().leader.filter(|(_, node)| *node != config.node);
        if let Some((leader, node)) = leader {
            let (silence, groups) = led.entry(node).or_insert((Duration::MAX, Vec::new()));
            *silence = opened.progress.silence().min(*silence);
            groups.push((leader, opened));
        }
    }
    led
}

/// Drops the lease of `leader`, and stands for election unless another follower has been faster.
async fn succeed(opened: &Opened, leader: ReplicaId, defers: bool) -> Result<(), Fatal<TypeConfig>> {
    let vote = opened.metrics.borrow_watched().vote;
    if vote.leader_id.node_id != leader.0 {
        return Ok(());
    }
    opened.with_pulses(|_, pulses| pulses.end(vote.leader_id));
    // A transfer to another replica ends the lease here, and does nothing else. Only an heir can refuse it.
    let _never_refused = opened.raft.handle_transfer_leader(TransferLeaderRequest::new(vote, leader.0, None)).await?;
    let turns =
        opened.status.borrow().voters.keys().filter(|voter| **voter != leader && **voter < opened.replica).count();
    tokio::time::sleep(if defers { DEFERRED_TURN } else { TURN * turns as u32 }).await;
    if opened.metrics.borrow_watched().vote == vote {
        opened.raft.trigger().elect(true).await?;
    }
    Ok(())
}
