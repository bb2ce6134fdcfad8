//! Opens a node's replica of the metadata. The founder also writes the first commands.
use std::sync::{Arc, PoisonError};
use std::time::Duration;

use tokio::sync::watch;
use tracing::warn;
use trine_raft::{Admit, GroupId, Multi, MultiConfig, NodeId, ReplicaId, Storage};

use super::{FOUNDER_META_REPLICA, own_record};
use crate::cluster::listen::Listener;
use crate::cluster::services::Services;
use crate::cluster::{first_voters, listen};
use crate::context::{MetaGroup, NodeContext};
use crate::error::{Error, io_error};
use crate::host::identity::Identity;
use crate::host::level::{Level, number_of, shut_older_releases_out};
use crate::meta::{Command, MetaMachine, MetaState};
use crate::settings;

pub(super) async fn open_meta(
    context: &Arc<NodeContext>,
    services: &Arc<Services>,
    identity: &Identity,
    listener: Listener,
) -> Result<(), Error> {
    let raft_error = |source| Error::Raft { group: 0, source: Box::new(source) };
    let disk = context.disk.clone();
    let multi_config = MultiConfig {
        replay_bytes: context.budget.shares.replay,
        // The metadata is small, and a full node must learn what becomes of it.
        admit: Admit::new(move |group| group == GroupId(0) || disk.admits_appends()),
        ..MultiConfig::new(identity.cluster.clone(), NodeId(identity.node_id))
    };
    #[cfg(debug_assertions)]
    let multi_config = match &context.virtual_host {
        Some(host) => MultiConfig { bugs: host.bugs(), ..multi_config },
        None => multi_config,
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
    let meta = MetaGroup { group, machine, state, spreads, demotions, drops: Default::default() };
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
    let mut leads = group.watch();
    loop {
        let status = leads.borrow_and_update().clone();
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
            let defaults = (level >= Level::THIRD).then_some(Command::UseNewDefaults);
            let done = async {
                for command in start.iter().chain(&close).chain([&command]).chain(&raise).chain(&defaults) {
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
    let is_prepared = shut_older_releases_out(&context.config.data_dir, lowest.number()).is_ok();
    if is_prepared { lowest } else { Level::FIRST }
}
