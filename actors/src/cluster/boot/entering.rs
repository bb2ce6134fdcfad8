//! Finds the cluster of a starting node: the one that it returns to, one that takes it in, or a new one.
use std::collections::BTreeSet;
use std::sync::{Arc, PoisonError};
use std::time::Duration;

use tokio::time::Instant;
use tracing::{error, info, warn};

use super::FOUNDER_META_REPLICA;
use super::joining::{Complaints, RETRY_EVERY, ask_standing, ask_to_join, become_member, put_metadata_away};
use super::metadata::open_meta;
use super::repair::{Living, renew_metadata, repair};
use crate::cluster::founding::{Move, Sight, next_move};
use crate::cluster::listen::Listener;
use crate::cluster::membership::Standing;
use crate::cluster::preflight::Damage;
use crate::cluster::releases;
use crate::cluster::services::Services;
use crate::context::NodeContext;
use crate::discovery::{self, Seeds};
use crate::error::{Error, chain, io_error};
use crate::gossip::{Peer, Peers};
use crate::host::healing::{Found, Kind, Reason};
use crate::host::identity::Identity;
use crate::meta::NodeRecord;
use crate::rpc::proto;

/// Time for which a node listens before it founds a cluster alone. Members greet a missing node four times a second.
const LISTEN_MIN: Duration = Duration::from_secs(1);
/// The same once another node has talked to it.
const LISTEN_MAX: Duration = Duration::from_secs(10);
/// Time in which the running nodes elect a leader of the metadata, if they can.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(8);
/// Time without a new or lost peer after which a node has heard of all that run.
const SETTLED_AFTER: Duration = Duration::from_secs(3);

/// Opens the metadata group: of the cluster this node belongs to, of one that a peer names, or of a new one.
pub(super) async fn enter_cluster(
    context: &Arc<NodeContext>,
    services: &Arc<Services>,
    listener: Listener,
    damage: Option<&Damage>,
) -> Result<(), Error> {
    let identity = context.identity.lock().unwrap_or_else(PoisonError::into_inner).clone();
    let found = discovery::start(context);
    let identity = if let Some(damage) = damage {
        repair(context, damage).await
    } else if identity.cluster.is_empty() {
        find_cluster(context, identity, found).await?
    } else if let Some(renewed) = yield_recovery(context, &identity, &found).await? {
        renewed
    } else {
        match refuse_the_past(context, &found).await? {
            Standing::Member => identity,
            Standing::NeedsMetadata => join_anew(context, &identity).await?,
        }
    };
    open_meta(context, services, &identity, listener).await
}

/// At the first start after a recovery, gives the recovered metadata up if another node leads. An operator may have run the
/// command on each node, or beside a sound majority. Two leaders would be two clusters on the same shards.
async fn yield_recovery(context: &NodeContext, identity: &Identity, seeds: &Seeds) -> Result<Option<Identity>, Error> {
    if identity.meta_opened {
        return Ok(None);
    }
    let dir = context.config.data_dir.join("meta");
    let export = crate::meta::read_export(&dir).map_err(io_error("read the metadata in", &dir))?;
    if export.is_none_or(|export| export.state.meta.founder != identity.meta_replica) {
        return Ok(None);
    }
    let (began, mut complaints) = (Instant::now(), Complaints::default());
    first_peers(context, seeds, began).await;
    loop {
        if let Some(Living { leader, .. }) = Living::find(context, &identity.cluster).await {
            let record = note_superseded(context, identity, format!("{} leads the metadata already", leader.node.name));
            match renew_metadata(context, &leader, record).await.map_err(|error| chain(&error)) {
                Ok(identity) => return Ok(Some(identity)),
                Err(error) if complaints.is_due(&error) => {
                    warn!(error, "this node got no new copy of the metadata yet, retrying")
                }
                Err(_) => {}
            }
        } else {
            let mut members = context.live();
            members.retain(|id, peer| peer.cluster == identity.cluster && *id != identity.node_id);
            // The lowest id goes first.
            let turn = members.keys().next().map_or(0, |lowest| 1 + u32::from(*lowest < identity.node_id));
            if began.elapsed() >= ELECTION_TIMEOUT * turn {
                return Ok(None);
            }
        }
        tokio::time::sleep(RETRY_EVERY).await;
    }
}

fn note_superseded(context: &NodeContext, identity: &Identity, detail: String) -> u64 {
    let what = format!("metadata replica {}", identity.meta_replica);
    context.healing.found(Found { kind: Kind::Metadata, shard: None, what, reason: Reason::Superseded, detail })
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
    let record = note_superseded(context, identity, "the metadata was recovered without this copy".to_owned());
    loop {
        let peers = context.live();
        let member = peers.values().find(|p| p.cluster == identity.cluster && p.node.id != identity.node_id);
        let reply = match member {
            Some(member) => ask_to_join(context, member).await,
            None => Err(Error::NoMember),
        };
        match reply {
            Ok(reply) => {
                put_metadata_away(context, record)?;
                return become_member(context, &reply);
            }
            Err(error) => warn!(error = chain(&error), "this node got no new copy of the metadata yet, retrying"),
        }
        tokio::time::sleep(RETRY_EVERY).await;
    }
}

/// Waits until a peer takes this node in, or until it is this node's turn to create a cluster.
async fn find_cluster(context: &Arc<NodeContext>, mut identity: Identity, mut found: Seeds) -> Result<Identity, Error> {
    let gossip = context.gossip.get().ok_or(Error::Unseen)?;
    let mut live = gossip.live();
    // Nobody is known to have no cluster before all entries were looked up.
    drop(found.wait_for(Option::is_some).await);
    let (began, mut complaints) = (Instant::now(), Complaints::default());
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
            rejoin: &identity.rejoin,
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
            Move::Found => match former_cluster(context, &identity, &peers, began.elapsed()).await {
                Former::Absent => return create(context),
                Former::Unknown => None,
                Former::Found(cluster) => {
                    identity.rejoin = cluster;
                    None
                }
            },
            Move::Wait(reason) => reason,
        };
        if let Some(trouble) = trouble.filter(|trouble| complaints.is_due(trouble)) {
            warn!(reason = trouble, "not in a cluster yet, retrying");
        }
        // Peers change, or a join that failed is tried again.
        drop(tokio::time::timeout(RETRY_EVERY, live.changed()).await);
        if *context.stopping.borrow() {
            return Err(Error::Stopping);
        }
    }
}

/// The cluster that an empty node belonged to before it lost its disk.
enum Former {
    Absent,
    Unknown,
    Found(String),
}

/// Looks for a cluster that talks to this node's address and has a member with its name.
async fn former_cluster(context: &NodeContext, identity: &Identity, peers: &Peers, listened: Duration) -> Former {
    let has_company = context.gossip.get().is_some_and(|gossip| gossip.has_company());
    let mut is_unknown = peers.len() == 1 && (listened < LISTEN_MIN || has_company);
    for member in peers.values().filter(|peer| !peer.cluster.is_empty()) {
        match ask_standing(context, member, identity).await {
            Ok(standing) if standing.has_name => return Former::Found(member.cluster.clone()),
            Ok(_) => {}
            Err(_) => is_unknown = true,
        }
    }
    if is_unknown && listened < LISTEN_MAX { Former::Unknown } else { Former::Absent }
}

async fn join(context: &Arc<NodeContext>, member: &Peer) -> Result<Identity, Error> {
    releases::check_before_joining(context, &member.cluster);
    let reply = ask_to_join(context, member).await?;
    let identity = become_member(context, &reply)?;
    info!(cluster = identity.cluster, via = member.node.name, "joining a cluster");
    Ok(identity)
}

fn create(context: &NodeContext) -> Result<Identity, Error> {
    releases::check_before_joining(context, "");
    let cluster = format!("{:032x}", rand::random::<u128>());
    info!(cluster, "creating a cluster");
    become_member(context, &proto::JoinReply { cluster, meta_replica: FOUNDER_META_REPLICA, ..Default::default() })
}
