//! Boot in stages: identity; then, beside each other, the log on the one hand, and listener, gossip, joining or
//! creating a cluster on the other; then the replicas. Only the first is waited for: clients are answered meanwhile.
mod entering;
mod joining;
mod metadata;
mod repair;
mod running;

use std::net::{Ipv6Addr, SocketAddr};
use std::sync::{Arc, PoisonError};

use tokio::sync::oneshot;
use tokio::time::Instant;
use tracing::{error, info, warn};
use trine_collect::net::{host_and_port, resolve};
use trine_store::wal::{OnFatal, Wal, WalConfig};

use self::entering::enter_cluster;
use self::running::run_services;
use super::preflight::Damage;
use super::services::Services;
use super::{Cluster, listen, preflight};
use crate::config::ClusterConfig;
use crate::context::{NodeContext, NodeLog};
use crate::discovery::{self, Source};
use crate::error::{Error, chain, io_error};
use crate::gossip::{Gossip, Own, Peer};
use crate::host::clock::unix_ms;
use crate::host::healing::Healing;
use crate::meta::NodeRecord;

/// Replica id of the founder in the metadata group.
const FOUNDER_META_REPLICA: u64 = 1;

/// Takes the data directory, and reads the node's identity.
pub(super) fn prepare(config: ClusterConfig) -> Result<(NodeContext, Option<Damage>), Error> {
    std::fs::create_dir_all(&config.data_dir).map_err(io_error("create directory", &config.data_dir))?;
    let healing = Healing::open(&config.data_dir).map_err(io_error("open the quarantine in", &config.data_dir))?;
    let (identity, damage) = preflight::identity(&config, &healing)?;
    Ok((NodeContext::new(config, identity, healing), damage))
}

pub(super) fn start(context: NodeContext, damage: Option<Damage>) -> Result<Cluster, Error> {
    let context = Arc::new(context);
    context.prove_identity(context.config.node_certificate.as_ref())?;
    if context.is_open() {
        warn!(port = %context.config.rpc_listen, "everybody who reaches the node-to-node port can read and change all data; give all nodes the same cluster.key");
    }
    let services = Arc::new(Services::new(&context));
    let (booting, with) = (context.clone(), services.clone());
    let (fail, failed) = oneshot::channel();
    let task = tokio::spawn(async move {
        match boot(&booting, &with, damage.as_ref()).await {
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
async fn boot(context: &Arc<NodeContext>, services: &Arc<Services>, damage: Option<&Damage>) -> Result<Booted, Error> {
    let entering = async {
        let wanted = context.config.rpc_listen;
        let listen_error = |source| Error::Listen { address: wanted.to_string(), source };
        let (address, listener) = listen::bind(context).await.map_err(listen_error)?;
        start_gossip(context, address).await?;
        let Some(entered) = context.unless_stopped(enter_cluster(context, services, listener, damage)).await else {
            return Ok(false);
        };
        if let Err(error) = &entered {
            error!(error = chain(error), "this node cannot enter a cluster");
        }
        Ok(entered.is_ok())
    };
    let (log, entered) = match damage {
        None => tokio::try_join!(open_log(context), entering)?,
        // The repair may move the log away.
        Some(_) => match entering.await? {
            true => (open_log(context).await?, true),
            false => (None, false),
        },
    };
    Ok(log.filter(|_| entered).map_or(Booted::Outside, Booted::Member))
}

/// Opens the log on a thread of its own; `None` when the node is stopped meanwhile.
async fn open_log(context: &Arc<NodeContext>) -> Result<Option<Arc<NodeLog>>, Error> {
    let node = context.clone();
    let opening = tokio::task::spawn_blocking(move || open_wal(&node));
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
fn open_wal(context: &NodeContext) -> Result<NodeLog, Error> {
    let config = &context.config;
    let started = Instant::now();
    let dir = config.data_dir.join("wal");
    std::fs::create_dir_all(&dir).map_err(io_error("create directory", &dir))?;
    let wal_config = WalConfig {
        cache_bytes: context.budget.shares.wal_cache as usize,
        progress: context.boot.log.clone(),
        retain_bytes_soft: config.wal_bytes_soft,
        // With bursts, this is less than 600 syncs in any second.
        sync_interval: std::time::Duration::from_micros(1750),
        on_fatal: OnFatal::new(|error: &std::io::Error| {
            // A failed fsync may have lost what it should have kept: going on could acknowledge what is not on disk.
            error!(%error, "the write-ahead log failed, ending the process");
            #[expect(clippy::disallowed_methods, reason = "a virtual host replaces this callback")]
            std::process::exit(74);
        }),
        ..WalConfig::default()
    };
    let wal_error = |source| Error::Wal { path: dir.display().to_string(), source };
    let open = || {
        #[cfg(debug_assertions)]
        if let Some(host) = &context.virtual_host {
            return host.open_wal(&dir, wal_config);
        }
        Wal::open(&dir, wal_config)
    };
    let (wal, report) = open().map_err(wal_error)?;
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
    let found = resolve(&config.advertise_host, config.gossip_listen.port()).await.unwrap_or_default();
    let advertise = gossip_address(&found, config.gossip_listen)
        .ok_or_else(|| Error::Advertise { host: config.advertise_host.clone() })?;
    let zone = match config.zone.is_empty() {
        true => discovery::zone_of(&config.join, &config.node_name).await.unwrap_or_default(),
        false => config.zone.clone(),
    };
    let node = NodeRecord {
        id: identity.node_id,
        name: identity.node_name.clone(),
        rpc: host_and_port(&config.advertise_host, rpc_listen.port()),
        http: config.http_advertise.clone(),
        zone,
        version: config.version.clone(),
    };
    let own = Own {
        peer: Peer {
            node,
            cluster: identity.cluster.clone(),
            rejoin: identity.rejoin.clone(),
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
        #[cfg(debug_assertions)]
        virtual_host: context.virtual_host.clone(),
    };
    let gossip = Gossip::start(own).await?;
    context.gossip.set(gossip).map_err(|_| Error::StartedTwice { what: "gossip" })
}

/// Chooses among the addresses of the advertised host. It prefers the first one of a family that the listener has.
fn gossip_address(found: &[SocketAddr], listen: SocketAddr) -> Option<SocketAddr> {
    let is_heard =
        |address: &&SocketAddr| listen.ip() == Ipv6Addr::UNSPECIFIED || address.is_ipv4() == listen.is_ipv4();
    found.iter().find(is_heard).or(found.first()).copied()
}

pub(super) fn own_record(context: &NodeContext) -> Result<NodeRecord, Error> {
    let me = context.node_id();
    let own = context.live().remove(&me).map(|p| p.node);
    own.ok_or(Error::Unseen)
}
