//! Boot in stages: identity; then, beside each other, the log on the one hand, and listener, gossip, joining or
//! creating a cluster on the other; then the replicas. Only the first is waited for: clients are answered meanwhile.
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::{Arc, PoisonError};
use std::time::{Duration, Instant};

use tokio::net::TcpListener;
use tokio::sync::{oneshot, watch};
use tracing::{error, info, warn};
use trine_raft::{Admit, GroupId, Multi, MultiConfig, NodeId, ReplicaId, Storage};
use trine_store::shard::ShardConfig;
use trine_store::wal::{OnFatal, OpenProgress, Wal, WalConfig};

use super::founding::{Move, Sight, next_move};
use super::membership::Standing;
use super::services::Services;
use super::{Cluster, first_voters, leave, listen, preflight, releases, scale_in, snapshots, watches};
use crate::balancer;
use crate::clock::unix_ms;
use crate::config::ClusterConfig;
use crate::context::{MetaGroup, NodeContext, NodeLog};
use crate::device::WalDevice;
use crate::discovery::{self, Seeds, Source};
use crate::error::{Error, chain, io_error};
use crate::gossip::{Gossip, Own, Peer};
use crate::healing::{Found, Healing, Kind, Reason};
use crate::identity::Identity;
use crate::level::{Level, number_of, shut_first_release_out};
use crate::meta::{Command, MetaMachine, MetaState, NodeRecord};
use crate::planner::near_sources;
use crate::retention;
use crate::rpc::{answer, proto};
use crate::settings;
use crate::shard::{Arbiters, CompactorConfig, Neighbours, ReplicaContext};
use crate::steward::Steward;

/// Time limit for a member's answer to a node that wants to join.
const JOIN_PATIENCE: Duration = Duration::from_secs(5);
/// The same trouble is told again after this long.
const TELL_AGAIN: Duration = Duration::from_secs(30);
/// Time without a new or lost peer after which a node has heard of all that run.
const SETTLED_AFTER: Duration = Duration::from_secs(3);
/// Replica id of the founder in the metadata group.
const FOUNDER_META_REPLICA: u64 = 1;

pub(super) async fn start(config: ClusterConfig) -> Result<Cluster, Error> {
    std::fs::create_dir_all(&config.data_dir).map_err(io_error("create directory", &config.data_dir))?;
    let healing = Healing::open(&config.data_dir).map_err(io_error("open the quarantine in", &config.data_dir))?;
    let identity = preflight::identity(&config, &healing)?;
    let context = Arc::new(NodeContext::new(config, identity, healing));
    context.prove_identity(context.config.node_certificate.as_ref())?;
    if context.is_open() {
        warn!(port = %context.config.rpc_listen, "everybody who reaches the node-to-node port can read and change all data; give all nodes the same cluster.key");
    }
    let services = Arc::new(Services::new(&context));
    let (booting, with) = (context.clone(), services.clone());
    let (fail, failed) = oneshot::channel();
    let task = tokio::spawn(async move {
        match boot(&booting, &with).await {
            Ok(Booted::Member(log)) => run_services(booting, with, log).await,
            Ok(Booted::Outside) => {}
            // A receiver that is gone belongs to a process that ends anyhow.
            Err(error) => drop(fail.send(error)),
        }
    });
    let (tasks, failed) = (tokio::sync::Mutex::new(vec![task]), tokio::sync::Mutex::new(failed));
    Ok(Cluster { context, services, tasks: Arc::new(tasks), failed: Arc::new(failed) })
}

/// Result of a boot that did not fail.
enum Booted {
    /// With the log open, as a member of a cluster.
    Member(Arc<NodeLog>),
    /// Without a cluster, or because the node is stopping.
    Outside,
}

/// Opens the log and enters the cluster, at the same time.
async fn boot(context: &Arc<NodeContext>, services: &Arc<Services>) -> Result<Booted, Error> {
    let entering = async {
        let wanted = context.config.rpc_listen;
        let listen_error = |source| Error::Listen { address: wanted.to_string(), source };
        let listener = TcpListener::bind(wanted).await.map_err(listen_error)?;
        start_gossip(context, listener.local_addr().map_err(listen_error)?).await?;
        let Some(entered) = context.unless_stopped(enter_cluster(context, services, listener)).await else {
            return Ok(false);
        };
        if let Err(error) = &entered {
            error!(error = chain(error), "this node cannot enter a cluster");
        }
        Ok(entered.is_ok())
    };
    let (log, entered) = tokio::try_join!(open_log(context), entering)?;
    Ok(log.filter(|_| entered).map_or(Booted::Outside, Booted::Member))
}

/// Opens the log on a thread of its own; `None` when the node is stopped meanwhile.
async fn open_log(context: &Arc<NodeContext>) -> Result<Option<Arc<NodeLog>>, Error> {
    let (config, cache_bytes) = (context.config.clone(), context.budget.shares.wal_cache);
    let progress = context.boot.log.clone();
    let opening = tokio::task::spawn_blocking(move || open_wal(&config, cache_bytes, progress));
    let mut stopping = context.stopping.subscribe();
    let opened = tokio::select! {
        opened = opening => opened,
        // What the thread does until the process ends is what a crash would have left.
        _ = stopping.wait_for(|stopping| *stopping) => return Ok(None),
    };
    let panicked = |_| Error::Wal {
        path: context.config.data_dir.join("wal").display().to_string(),
        source: std::io::Error::other("the thread that opens it panicked"),
    };
    let log = Arc::new(opened.map_err(panicked)??);
    // Set here alone, once.
    drop(context.log.set(log.clone()));
    Ok(Some(log))
}

/// The log, and the streams that recovery found damaged with what they lost.
fn open_wal(config: &ClusterConfig, cache_bytes: u64, progress: OpenProgress) -> Result<NodeLog, Error> {
    let started = Instant::now();
    let dir = config.data_dir.join("wal");
    std::fs::create_dir_all(&dir).map_err(io_error("create directory", &dir))?;
    let wal_config = WalConfig {
        cache_bytes: cache_bytes as usize,
        progress,
        retain_bytes_soft: config.wal_bytes_soft,
        on_fatal: OnFatal::new(|error: &std::io::Error| {
            // A failed fsync may have lost what it should have kept: going on could acknowledge what is not on disk.
            error!(%error, "the write-ahead log failed, ending the process");
            std::process::exit(74);
        }),
        ..WalConfig::default()
    };
    let wal_error = |source| Error::Wal { path: dir.display().to_string(), source };
    let (wal, report) = Wal::open(&dir, wal_config).map_err(wal_error)?;
    if report.corrupt.is_empty() {
        info!(took_ms = started.elapsed().as_millis() as u64, ?report, "write-ahead log opened");
    } else {
        error!(?report, "the write-ahead log is damaged, replacing the replicas whose entries it lost");
    }
    let corrupt_streams = report.corrupt.iter().map(|c| (c.stream, format!("{:?} at {:?}", c.loss, c.place))).collect();
    Ok(NodeLog { wal, corrupt_streams })
}

async fn start_gossip(context: &Arc<NodeContext>, rpc_listen: SocketAddr) -> Result<(), Error> {
    let config = &context.config;
    let identity = context.identity.lock().unwrap_or_else(PoisonError::into_inner).clone();
    let advertise = (config.advertise_host.as_str(), config.gossip_listen.port());
    let resolved = tokio::net::lookup_host(advertise).await.ok().and_then(|mut found| found.next());
    let advertise = resolved.ok_or_else(|| Error::Advertise { host: config.advertise_host.clone() })?;
    let zone = match config.zone.is_empty() {
        true => discovery::zone_of(&config.join, &config.node_name).await.unwrap_or_default(),
        false => config.zone.clone(),
    };
    let node = NodeRecord {
        id: identity.node_id,
        name: identity.node_name.clone(),
        rpc: format!("{}:{}", config.advertise_host, rpc_listen.port()),
        http: config.http_advertise.clone(),
        zone,
        version: config.version.clone(),
    };
    let own = Own {
        peer: Peer {
            node,
            cluster: identity.cluster.clone(),
            ready: false,
            disk_full: false,
            room_from_ms: [i64::MIN; 3],
            labels: String::new(),
            gossip: Some(advertise),
        },
        listen: config.gossip_listen,
        advertise,
        seeds: config
            .join
            .iter()
            .filter(|entry| matches!(Source::parse(entry), Ok(Source::Host(_))))
            .cloned()
            .collect(),
        keys: config.cluster_keys.clone(),
        generation: unix_ms(),
    };
    let gossip = Gossip::start(own).await?;
    context.gossip.set(gossip).map_err(|_| Error::StartedTwice { what: "gossip" })
}

/// Opens the metadata group: of the cluster this node belongs to, of one that a peer names, or of a new one.
async fn enter_cluster(
    context: &Arc<NodeContext>,
    services: &Arc<Services>,
    listener: TcpListener,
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
/// Where nobody answers, as when a whole cluster starts, raft alone keeps what is of the past from doing harm.
async fn refuse_the_past(context: &NodeContext, seeds: &Seeds) -> Result<Standing, Error> {
    let dir = context.config.data_dir.join("meta");
    let export = crate::meta::read_export(&dir).map_err(io_error("read the metadata in", &dir))?;
    let mut nodes: Vec<NodeRecord> = export.map(|e| e.state.nodes.into_values().collect()).unwrap_or_default();
    let began = tokio::time::Instant::now();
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
async fn first_peers(context: &NodeContext, seeds: &Seeds, began: tokio::time::Instant) -> Vec<NodeRecord> {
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
    if let Err(error) = crate::salvage::hand_over(context, &members).await {
        error!(%error, "this node has facts that its former cluster lacks, and could not hand them over; start it again");
        std::process::exit(1);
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

pub(super) fn own_record(context: &NodeContext) -> Result<NodeRecord, Error> {
    let me = context.node_id();
    let own = context.live().remove(&me).map(|p| p.node);
    own.ok_or(Error::Unseen)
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

async fn open_meta(
    context: &Arc<NodeContext>,
    services: &Arc<Services>,
    identity: &Identity,
    listener: TcpListener,
) -> Result<(), Error> {
    let raft_error = |source| Error::Raft { group: 0, source: Box::new(source) };
    let disk = context.disk.clone();
    let multi_config = MultiConfig {
        replay_bytes: context.budget.shares.replay,
        // The metadata is small, and a full node must learn what becomes of it.
        admit: Admit::new(move |group| group == GroupId(0) || disk.admits_appends()),
        ..MultiConfig::new(identity.cluster.clone(), NodeId(identity.node_id))
    };
    let multi = Multi::start(multi_config, context.book.clone()).map_err(raft_error)?;
    let multi = Arc::new(multi);
    listen::serve(context, services, &multi, listener);
    context.peers.set_cluster(&identity.cluster);
    let dir = context.config.data_dir.join("meta");
    let machine = Arc::new(MetaMachine::open(&dir).map_err(io_error("open metadata in", &dir))?);
    for node in machine.watch().borrow().nodes.values() {
        context.remember(node);
    }
    let storage = Storage::Sled(dir.join("log"));
    let opened = multi.open(GroupId(0), ReplicaId(identity.meta_replica), storage, machine.clone()).await;
    let group = opened.map_err(raft_error)?;
    remember_meta_opened(context)?;
    if identity.meta_replica == FOUNDER_META_REPLICA {
        found(context, &group, &machine.watch(), identity).await?;
    }
    if let Some(gossip) = context.gossip.get() {
        gossip.announce(&identity.cluster, false);
    }
    let state = machine.watch();
    let (spreads, demotions) = (machine.watch_spreads(), machine.watch_demotions());
    let meta = MetaGroup { group, machine, state, spreads, demotions };
    context.multi.set(multi).map_err(|_| Error::StartedTwice { what: "raft" })?;
    context.meta.set(meta).map_err(|_| Error::StartedTwice { what: "the metadata group" })
}

/// From here on a metadata store that is not there is a lost one.
fn remember_meta_opened(context: &NodeContext) -> Result<(), Error> {
    let mut identity = context.identity.lock().unwrap_or_else(PoisonError::into_inner);
    if !identity.meta_opened {
        identity.meta_opened = true;
        identity.save(&context.config.data_dir)?;
    }
    Ok(())
}

/// Interval at which the founder looks whether it leads its own group.
const FOUND_AGAIN: Duration = Duration::from_millis(500);

/// The founder initialises the metadata group and writes its first command; repeating it after a crash is harmless.
/// Nothing is left to do once the cluster is there: a founder that comes back is a member like any other, whoever
/// leads.
async fn found(
    context: &NodeContext,
    group: &trine_raft::Group,
    created: &watch::Receiver<Arc<MetaState>>,
    identity: &Identity,
) -> Result<(), Error> {
    let status = group.status();
    if status.voters.is_empty() && status.last_log.is_none() {
        let members = [(ReplicaId(identity.meta_replica), NodeId(identity.node_id))].into();
        group.initialize(members).await.map_err(|e| Error::Raft { group: 0, source: Box::new(e) })?;
    }
    let mut created = created.clone();
    loop {
        let status = group.status();
        let state = created.borrow_and_update().clone();
        // The first level has no settings, so a crash has interrupted such a founding.
        let is_founded = !state.cluster.is_empty() && (state.settings.is_none() || state.level > Level::FIRST);
        // Others are taken in by the cluster's metadata, so there is one.
        if status.voters.len() > 1 || is_founded {
            return Ok(());
        }
        if *context.stopping.borrow() {
            return Err(Error::Stopping);
        }
        // An entry that is not applied yet may have created the cluster.
        if status.is_leader
            && status.applied.map(|position| position.index) == status.last_log
            && let Ok(founder) = own_record(context)
        {
            let command = Command::CreateCluster {
                cluster: identity.cluster.clone(),
                founder,
                meta_replica: identity.meta_replica,
                shards_count: context.config.shards_count,
            };
            let level = founding_level(context);
            // The access mode comes first, so that no node ever sees the cluster without it.
            let start = settings::founding_rows(&context.config).map(|rows| Command::StartSettings { rows });
            let close = first_voters::are_expected(&context.config, level).then_some(Command::BeginFounding);
            // Nothing is there yet that an older release could lose.
            let raise = (level > Level::FIRST).then_some(Command::RaiseLevel { level: level.number() });
            let done = async {
                for command in start.iter().chain(&close).chain([&command]).chain(&raise) {
                    group.propose(crate::meta::encode(command).into())?.await?;
                }
                Ok::<_, trine_raft::ProposeError>(())
            };
            if start.is_some() && raise.is_none() {
                warn!("access.first_mode needs feature level 2, so the founding waits; stop all nodes of 0.1.0");
            } else if let Err(error) = done.await {
                warn!(%error, "the cluster could not be created yet, retrying");
            }
        }
        let mut leads = group.watch();
        tokio::select! {
            _ = created.changed() => {}
            _ = leads.changed() => {}
            () = tokio::time::sleep(FOUND_AGAIN) => {}
        }
    }
}

/// Level of a new cluster: the lowest one among the nodes that are there.
fn founding_level(context: &NodeContext) -> Level {
    let numbers = context.live().into_values().map(|peer| number_of(&peer.node.version));
    let lowest = numbers.min().and_then(Level::new).unwrap_or_default();
    let is_prepared = lowest > Level::FIRST && shut_first_release_out(&context.config.data_dir).is_ok();
    if is_prepared { lowest } else { Level::FIRST }
}

/// Replicas must not keep the context alive, because it holds their handles.
fn neighbours(context: &Arc<NodeContext>) -> Neighbours {
    let context = Arc::downgrade(context);
    Arc::new(move |shard| {
        let Some(context) = context.upgrade() else { return Vec::new() };
        let (meta, live) = (context.meta(), context.live());
        let near = near_sources(&meta, shard, context.node_id(), |node| live.contains_key(&node));
        near.map(|held| NodeId(held.node)).collect()
    })
}

/// Interval at which a shard's leader looks for blocks to compact.
const COMPACTOR_TICK: Duration = Duration::from_secs(5);

async fn run_services(context: Arc<NodeContext>, services: Arc<Services>, log: Arc<NodeLog>) {
    let (Some(multi), Some(meta)) = (context.multi.get().cloned(), context.meta.get()) else { return };
    let config = &context.config;
    let (log_pressure, log_pressure_rx) = watch::channel(Vec::new());
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let arbiters = match Arbiters::start(cores) {
        Ok(arbiters) => arbiters,
        Err(error) => return error!(%error, "the shard actors' threads do not start"),
    };
    let _watching = watches::watch_runtimes(&context, &multi, &arbiters).await;
    let replica_context = ReplicaContext {
        data_dir: config.data_dir.clone(),
        node: NodeId(context.node_id()),
        multi,
        device: Arc::new(WalDevice(log.wal.clone())),
        arbiters: arbiters.clone(),
        source: context.peers.clone(),
        neighbours: neighbours(&context),
        budget: context.budget.clone(),
        pool: context.pool.clone(),
        fetches: context.fetches.clone(),
        config: ShardConfig {
            block_cache: context.budget.block_cache.clone(),
            line_tests: trine_query::logql::local::line_test,
            ..ShardConfig::default()
        },
        merges: services.merges.clone(),
        compactor: Arc::new(CompactorConfig {
            policy: config.compaction.clone(),
            expiry: services.expiry.clone(),
            room: services.room.clone(),
            tick: COMPACTOR_TICK,
        }),
        head_age_max: Duration::from_millis(config.head_age_ms_max),
        seals: context.seals.clone(),
        meta: meta.state.clone(),
        spreads: meta.spreads.clone(),
        log_pressure: log_pressure_rx,
        healing: context.healing.clone(),
        disk: context.disk.clone(),
    };
    let tasks = [
        tokio::spawn(watches::watch_node(context.clone(), log.clone(), log_pressure)),
        tokio::spawn(watches::watch_membership(context.clone())),
        tokio::spawn(watches::purge_metadata_log(context.clone())),
        tokio::spawn(leave::lead_nothing_when_asked(context.clone())),
        tokio::spawn(leave::return_permits(context.clone())),
        tokio::spawn(scale_in::watch(context.clone())),
        tokio::spawn(first_voters::open_when_there(context.clone())),
        tokio::spawn(watches::measure_disk(context.clone())),
        tokio::spawn(balancer::run(context.clone())),
        tokio::spawn(crate::tasks::run(context.clone())),
        tokio::spawn(crate::split::run(context.clone())),
        tokio::spawn(services.archiver.clone().run()),
        tokio::spawn(snapshots::expire(context.clone())),
        tokio::spawn(services.clone().generate()),
        tokio::spawn(services.scraper.clone().run(services.ruler.configuration.subscribe())),
    ];
    let scrubbing = tokio::spawn(services.scrubber.clone().schedule());
    let deletions =
        futures::future::join(crate::deletions::finish(context.clone()), crate::line_deletes::finish(context.clone()));
    let deleting = tokio::spawn(async move { deletions.await.0 });
    let making_room = tokio::spawn(retention::keep(context.clone(), services.room.clone()));
    let keeping_settings = tokio::spawn(settings::keep(context.clone(), services.expiry.clone()));
    let ruling = tokio::spawn(services.ruler.clone().run());
    let limiting = tokio::spawn(services.limits.clone().run());
    let upgrading = tokio::spawn(super::upgrade::finalize_in_time(context.clone()));
    let spreading = {
        let services = services.clone();
        tokio::spawn(async move { services.spreader.run().await })
    };
    let steward =
        Steward::new(context.clone(), services.steward.clone(), log, replica_context, services.salvage.clone());
    steward.run(context.stopping.subscribe()).await;
    tasks.iter().for_each(tokio::task::JoinHandle::abort);
    scrubbing.abort();
    deleting.abort();
    spreading.abort();
    making_room.abort();
    keeping_settings.abort();
    upgrading.abort();
    ruling.abort();
    limiting.abort();
    arbiters.stop();
}
