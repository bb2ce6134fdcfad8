//! Repairs a node whose metadata or identity is damaged, with the help of a living cluster (ADR 0057).
//!
//! The node changes no file until the metadata has a leader. If the other nodes have each of its shards, it sets all its data
//! aside and joins under new ids. Otherwise it keeps its shards, and gets only a new replica of the metadata.
use std::sync::{Arc, PoisonError};
use std::time::Duration;

use futures::future::join_all;
use tokio::time::Instant;
use tracing::{info, warn};

use super::joining::{Complaints, RETRY_EVERY, ask_standing, ask_to_join, become_member, put_metadata_away};
use crate::cluster::preflight::Damage;
use crate::context::NodeContext;
use crate::error::{Error, PeerError, chain, io_error};
use crate::gossip::Peer;
use crate::host::healing::State;
use crate::host::identity::{ANY_CLUSTER, Identity};
use crate::meta::{self, Command, META_SHARD, Reply};
use crate::reconciler::remains::OF_A_CLUSTER;
use crate::rpc::proto;

/// Time limit for a member's answer. A member that is starting does not answer.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);
/// Time that the shards get to elect their leaders after the metadata has one.
const ELECTIONS_TIMEOUT: Duration = Duration::from_secs(10);

/// A cluster whose metadata has a leader, seen from outside.
pub(super) struct Living {
    pub(super) leader: Peer,
    /// The leaders of its shards.
    shards: Vec<proto::ReplicaStatus>,
}

impl Living {
    pub(super) async fn find(context: &NodeContext, cluster: &str) -> Option<Self> {
        let is_member = |peer: &Peer| !peer.cluster.is_empty() && [&*peer.cluster, ANY_CLUSTER].contains(&cluster);
        let others = context.live().into_values().filter(|peer| peer.node.id != context.node_id() && is_member(peer));
        let asks = others.map(|peer| async move {
            let status =
                context.ask_at(&peer.node, &peer.cluster, &proto::StatusRequest::default(), ANSWER_TIMEOUT).await;
            let mut led = status.ok()?.replicas;
            led.retain(|replica| replica.leads);
            Some((peer, led))
        });
        let answers: Vec<_> = join_all(asks).await.into_iter().flatten().collect();
        let leader = answers.iter().find(|(_, led)| led.iter().any(|replica| replica.shard == META_SHARD))?.0.clone();
        let members = answers.into_iter().filter(|(peer, _)| peer.cluster == leader.cluster);
        Some(Self { shards: members.flat_map(|(_, led)| led).collect(), leader })
    }
}

#[derive(Debug, PartialEq, Eq)]
enum Choice {
    SetAside,
    KeepShards,
    Wait { shard: u32 },
}

/// Decides on this node's replicas. `waited` is the time since the metadata has had a leader.
fn choose(
    replicas: &[(u32, u64)],
    leaders: &[proto::ReplicaStatus],
    standing: &proto::StandingReply,
    waited: Duration,
) -> Choice {
    let has_better_copy = |(shard, replica): &&(u32, u64)| {
        // A shard that has gone on without this replica may lack its last writes, which only a member can hand over.
        let follows = |leader: &proto::ReplicaStatus| !standing.member || leader.voters.contains(replica);
        leaders.iter().any(|leader| leader.shard == *shard && leader.blocks_lost == 0 && follows(leader))
    };
    match replicas.iter().find(|held| !has_better_copy(held)) {
        _ if standing.member && standing.meta_gone => Choice::KeepShards,
        None => Choice::SetAside,
        Some(_) if standing.member && waited >= ELECTIONS_TIMEOUT => Choice::KeepShards,
        Some(&(shard, _)) => Choice::Wait { shard },
    }
}

/// Returns once this node is a member again.
pub(super) async fn repair(context: &Arc<NodeContext>, damage: &Damage) -> Identity {
    let mut complaints = Complaints::default();
    let mut led_since = None;
    loop {
        let repaired = match Living::find(context, &damage.cluster).await {
            Some(living) => {
                let waited = led_since.get_or_insert_with(Instant::now).elapsed();
                try_repair(context, damage, &living, waited).await
            }
            None => Err(Error::NoLivingCluster),
        };
        let reason = match repaired {
            Ok(identity) => {
                context.damage.store(None);
                return identity;
            }
            Err(error) => chain(&error),
        };
        if complaints.is_due(&reason) {
            warn!(reason, "this node's metadata is damaged; it keeps its data and waits");
        }
        context.damage.store(Some(Arc::new(reason)));
        tokio::time::sleep(RETRY_EVERY).await;
    }
}

async fn try_repair(
    context: &NodeContext,
    damage: &Damage,
    living: &Living,
    waited: Duration,
) -> Result<Identity, Error> {
    let standing = match &damage.former {
        // An earlier try has chosen already.
        Some(former) if former.node_id == context.node_id() => {
            return renew_metadata(context, &living.leader, damage.record).await;
        }
        // A copy of a disk must not take the id of its running original.
        Some(former) if !context.live().contains_key(&former.node_id) => {
            ask_standing(context, &living.leader, former).await?
        }
        Some(former) => return Err(Error::FormerSelfRuns { name: former.node_name.clone() }),
        None => proto::StandingReply::default(),
    };
    match (choose(&damage.replicas, &living.shards, &standing, waited), &damage.former) {
        (Choice::Wait { shard }, _) => Err(Error::NoBetterCopy { shard }),
        (Choice::KeepShards, Some(former)) => {
            context.identity.lock().unwrap_or_else(PoisonError::into_inner).node_id = former.node_id;
            context.gossip.get().ok_or(Error::Unseen)?.change_id(former.node_id).await;
            renew_metadata(context, &living.leader, damage.record).await
        }
        _ => set_aside(context, &living.leader, damage.record).await,
    }
}

/// Joins in the place of this node's old self. Only then do its files go into quarantine.
async fn set_aside(context: &NodeContext, leader: &Peer, record: u64) -> Result<Identity, Error> {
    let reply = ask_to_join(context, leader).await?;
    // The identity goes last, so that a start after a crash still finds damage.
    for name in OF_A_CLUSTER.into_iter().chain([meta::SPARE_FILE, "identity"]) {
        let path = context.config.data_dir.join(name);
        context.healing.quarantine(record, &path).map_err(io_error("quarantine", &path))?;
    }
    let identity = become_member(context, &reply)?;
    context.healing.update(record, State::Healing, "other nodes have all its shards, so it joins as a new node");
    Ok(identity)
}

/// Replaces this node's replica of the metadata, and nothing else.
pub(super) async fn renew_metadata(context: &NodeContext, leader: &Peer, record: u64) -> Result<Identity, Error> {
    let mut reply = ask_to_join(context, leader).await?;
    // The reply may name the damaged replica, which must never vote again.
    let (replica, node) = (reply.meta_replica, context.node_id());
    let command = meta::encode(&Command::ReplaceReplica { shard: META_SHARD, replica, node, lost: true }).into();
    let refused = |source| Error::NotTakenIn { member: leader.node.name.clone(), source };
    let request = proto::ProposeRequest { to: None, command };
    let proposed = context.ask_at(&leader.node, &leader.cluster, &request, ANSWER_TIMEOUT).await.map_err(refused)?;
    reply.meta_replica = match meta::decode("reply", &proposed.reply) {
        Ok(Reply::Replica(new)) => new,
        Ok(Reply::Refused(refusal)) => return Err(refused(refusal.into())),
        _ => return Err(refused(PeerError::Silent)),
    };
    put_metadata_away(context, record)?;
    let identity = become_member(context, &reply)?;
    context.healing.update(record, State::Healed, "this node got a new copy of the metadata, and kept its shards");
    info!(replica = identity.meta_replica, "fetching a new copy of the metadata");
    Ok(identity)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn data_is_set_aside_only_for_a_better_copy() {
        let leader = |voter, blocks_lost| {
            vec![proto::ReplicaStatus { shard: 3, voters: vec![voter, 8, 9], blocks_lost, ..Default::default() }]
        };
        let stranger = proto::StandingReply::default();
        let member = proto::StandingReply { member: true, ..stranger.clone() };
        let recovered = proto::StandingReply { meta_gone: true, ..member.clone() };
        for (leaders, standing, waited_s, expected) in [
            (leader(7, 0), &member, 0, Choice::SetAside),
            (leader(6, 0), &stranger, 0, Choice::SetAside),
            (leader(7, 0), &recovered, 0, Choice::KeepShards),
            (Vec::new(), &member, 9, Choice::Wait { shard: 3 }),
            (Vec::new(), &member, 10, Choice::KeepShards),
            (leader(7, 1), &member, 10, Choice::KeepShards),
            (leader(6, 0), &member, 10, Choice::KeepShards),
            (Vec::new(), &stranger, 9_999, Choice::Wait { shard: 3 }),
        ] {
            let chosen = choose(&[(3, 7)], &leaders, standing, Duration::from_secs(waited_s));
            assert_eq!(chosen, expected, "{leaders:?} {standing:?}");
        }
    }
}
