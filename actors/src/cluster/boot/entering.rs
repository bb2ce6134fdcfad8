//! Finds the cluster of a starting node: the one that it returns to, one that takes it in, or a new one.
use std::collections::BTreeSet;
use std::sync::{Arc, PoisonError};
use std::time::Duration;

use tokio::time::Instant;
use tracing::{error, info, warn};

use super::metadata::open_meta;
use super::{FOUNDER_META_REPLICA, own_record};
use crate::cluster::founding::{Move, Sight, next_move};
use crate::cluster::listen::Listener;
use crate::cluster::membership::Standing;
use crate::cluster::releases;
use crate::cluster::services::Services;
use crate::context::NodeContext;
use crate::discovery::{self, Seeds};
use crate::error::{Error, chain, io_error};
use crate::gossip::Peer;
use crate::host::healing::{Found, Kind, Reason};
use crate::host::identity::Identity;
use crate::meta::NodeRecord;
use crate::rpc::{answer, proto};

/// Time limit for a member's answer to a node that wants to join.
const JOIN_PATIENCE: Duration = Duration::from_secs(5);
/// The same trouble is told again after this long.
const TELL_AGAIN: Duration = Duration::from_secs(30);
/// Time without a new or lost peer after which a node has heard of all that run.
const SETTLED_AFTER: Duration = Duration::from_secs(3);

/// Opens the metadata group: of the cluster this node belongs to, of one that a peer names, or of a new one.
pub(super) async fn enter_cluster(
    context: &Arc<NodeContext>,
    services: &Arc<Services>,
    listener: Listener,
) -> Result<(), Error> {
    let identity = context.identity.lock().unwrap_or_else(PoisonError::into_inner).clone();
    let found = discovery::start(context);
    let identity = if identity.cluster.is_empty() {
        find_cluster(context, &identity.rejoin, found).await?
    } else {
        match refuse_the_past(context, &found).await? {
            Standing::Member => identity,
            Standing::NeedsMetadata => join_anew(context, &identity).await?,
        }
    };
    open_meta(context, services, &identity, listener).await
}

/// Ends the process if the cluster has replaced or removed this node, before anything it has takes part in anything.
/// Goes on if no member answers, as when a whole cluster starts. Raft then keeps outdated replicas from doing harm.
async fn refuse_the_past(context: &NodeContext, seeds: &Seeds) -> Result<Standing, Error> {
    let dir = context.config.data_dir.join("meta");
    let export = crate::meta::read_export(&dir).map_err(io_error("read the metadata in", &dir))?;
    let mut nodes: Vec<NodeRecord> = export.map(|e| e.state.nodes.into_values().collect()).unwrap_or_default();
    let began = Instant::now();
    let mut standing = context.standing(&nodes).await;
    if standing.is_none() {
        // The export may be older than some members, or missing. Gossip knows them too, a moment later.
        let mut others = first_peers(context, seeds, began).await;
        // A node that is ready was silent only because DNS did not lead to it.
        let live = context.live();
        others.retain(|other| !nodes.contains(other) || live.get(&other.id).is_some_and(|peer| peer.ready));
        standing = context.standing(&others).await;
        nodes.extend(others);
    }
    match standing {
        Some(Err(refusal)) => {
            hand_over_former(context, nodes).await;
            context.end_as_gone(&refusal);
            Err(Error::Gone(refusal))
        }
        Some(Ok(standing)) => {
            releases::check_before_returning(context, &nodes).await;
            Ok(standing)
        }
        None => Ok(Standing::Member),
    }
}

/// Time in which gossip mostly finds the nodes that run, and the time that a node waits for a member among them.
const GOSSIP_PATIENCE: (Duration, Duration) = (Duration::from_millis(600), Duration::from_secs(2));

/// The nodes that gossip shows once it has found a member of the cluster, or as many nodes as there are seeds.
async fn first_peers(context: &NodeContext, seeds: &Seeds, began: Instant) -> Vec<NodeRecord> {
    tokio::time::sleep_until(began + GOSSIP_PATIENCE.0).await;
    if let Some(gossip) = context.gossip.get() {
        let (cluster, me, mut live) = (context.cluster_id(), context.node_id(), gossip.live());
        let seeds_count = seeds.borrow().as_ref().map_or(usize::MAX, |seeds| seeds.len());
        let found = live.wait_for(|peers| {
            peers.len() >= seeds_count || peers.values().any(|peer| peer.cluster == cluster && peer.node.id != me)
        });
        // The other nodes may all be down.
        drop(tokio::time::timeout_at(began + GOSSIP_PATIENCE.1, found).await);
    }
    context.live().into_values().map(|peer| peer.node).collect()
}

/// A shard may have gone on without this node's replica, which then has facts that no member has.
async fn hand_over_former(context: &NodeContext, mut members: Vec<NodeRecord>) {
    while context.log.get().is_none() {
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    members.extend(context.live().into_values().map(|peer| peer.node));
    if let Err(error) = crate::reconciler::salvage::hand_over(context, &members).await {
        error!(%error, "this node has facts that its former cluster lacks, and could not hand them over; start it again");
        context.exit(1);
    }
}

/// Puts this node's copy of the metadata away, which the cluster has gone on without, and asks for a new one. Its
/// shards' replicas are what they were.
async fn join_anew(context: &Arc<NodeContext>, identity: &Identity) -> Result<Identity, Error> {
    let (kind, what) = (Kind::Metadata, format!("metadata replica {}", identity.meta_replica));
    let detail = "the metadata was recovered without this copy".to_owned();
    let id = context.healing.found(Found { kind, shard: None, what, reason: Reason::Superseded, detail });
    let dir = context.config.data_dir.join("meta");
    loop {
        let peers = context.live();
        let member = peers.values().find(|p| p.cluster == identity.cluster && p.node.id != identity.node_id);
        let reply = match member {
            Some(member) => ask_to_join(context, member).await,
            None => Err(Error::NoMember),
        };
        match reply {
            Ok(reply) => {
                context.healing.quarantine(id, &dir).map_err(io_error("quarantine", &dir))?;
                return become_member(context, &reply.cluster, reply.meta_replica);
            }
            Err(error) => warn!(error = chain(&error), "this node got no new copy of the metadata yet, retrying"),
        }
        tokio::time::sleep(Duration::from_millis(500)).await;
    }
}

/// Waits until a peer takes this node in, or until it is this node's turn to create a cluster.
async fn find_cluster(context: &Arc<NodeContext>, rejoin: &str, mut found: Seeds) -> Result<Identity, Error> {
    let gossip = context.gossip.get().ok_or(Error::Unseen)?;
    let mut live = gossip.live();
    // Nobody is known to have no cluster before all entries were looked up.
    drop(found.wait_for(Option::is_some).await);
    let mut told: Option<(String, Instant)> = None;
    let mut seen_outside = BTreeSet::new();
    let (mut same_ids, mut same_since) = (Vec::new(), Instant::now());
    loop {
        let peers = live.borrow_and_update().clone();
        seen_outside.retain(|id| peers.contains_key(id));
        seen_outside.extend(peers.values().filter(|peer| peer.cluster.is_empty()).map(|peer| peer.node.id));
        if !peers.keys().eq(&same_ids) {
            (same_ids, same_since) = (peers.keys().copied().collect(), Instant::now());
        }
        let seeds = found.borrow_and_update().clone().unwrap_or_default();
        let sight = Sight {
            me: context.node_id(),
            peers: &peers,
            rejoin,
            expect: context.config.bootstrap_expect,
            own: peers.get(&context.node_id()).and_then(|p| p.gossip).unwrap_or(context.config.gossip_listen),
            seeds: &seeds,
            senders: &gossip.senders(),
            seen_outside: &seen_outside,
            is_settled: same_since.elapsed() >= SETTLED_AFTER,
        };
        let trouble = match next_move(&sight) {
            Move::Join(member) => match join(context, member).await {
                Ok(identity) => return Ok(identity),
                Err(error) => Some(chain(&error)),
            },
            Move::Found => return create(context),
            Move::Wait(reason) => reason,
        };
        if let Some(trouble) = trouble {
            // Once, and then now and again: it may take as long as the operator does.
            if told.as_ref().is_none_or(|(last, at)| *last != trouble || at.elapsed() > TELL_AGAIN) {
                warn!(reason = trouble, "not in a cluster yet, retrying");
                told = Some((trouble, Instant::now()));
            }
        }
        // Peers change, or a join that failed is tried again.
        drop(tokio::time::timeout(Duration::from_millis(500), live.changed()).await);
        if *context.stopping.borrow() {
            return Err(Error::Stopping);
        }
    }
}

async fn join(context: &Arc<NodeContext>, member: &Peer) -> Result<Identity, Error> {
    releases::check_before_joining(context, &member.cluster);
    let reply = ask_to_join(context, member).await?;
    let identity = become_member(context, &reply.cluster, reply.meta_replica)?;
    info!(cluster = identity.cluster, via = member.node.name, "joining a cluster");
    Ok(identity)
}

async fn ask_to_join(context: &NodeContext, member: &Peer) -> Result<proto::JoinReply, Error> {
    let own = own_record(context)?;
    let refused = |source| Error::NotTakenIn { member: member.node.name.clone(), source };
    let own_gossip = context.live().get(&context.node_id()).and_then(|own| own.gossip);
    let mut client = context.peers.connect(&member.address(own_gossip)).map_err(refused)?;
    let request = proto::JoinRequest { cluster: member.cluster.clone(), node: Some(own.into()) };
    let reply = answer(JOIN_PATIENCE, client.join(request)).await.map_err(refused)?;
    for node in reply.members.iter().cloned() {
        context.remember(&node.into());
    }
    Ok(reply)
}

fn create(context: &NodeContext) -> Result<Identity, Error> {
    releases::check_before_joining(context, "");
    let cluster = format!("{:032x}", rand::random::<u128>());
    let identity = become_member(context, &cluster, FOUNDER_META_REPLICA)?;
    info!(cluster, "creating a cluster");
    Ok(identity)
}

/// Writes down which cluster this node belongs to before it takes part.
fn become_member(context: &NodeContext, cluster: &str, meta_replica: u64) -> Result<Identity, Error> {
    let mut identity = context.identity.lock().unwrap_or_else(PoisonError::into_inner);
    identity.cluster = cluster.to_owned();
    identity.meta_replica = meta_replica;
    identity.meta_opened = false;
    identity.rejoin.clear();
    identity.save(&context.config.data_dir)?;
    Ok(identity.clone())
}
