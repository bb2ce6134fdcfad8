//! Runs the reconciler and the background tasks of a member until the node stops.
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tracing::error;
use trine_raft::NodeId;
use trine_store::shard::ShardConfig;

use crate::cluster::services::Services;
use crate::cluster::{first_voters, leave, scale_in, snapshots, upgrade, watches};
use crate::context::{NodeContext, NodeLog};
use crate::host::device::WalDevice;
use crate::placement::planner::near_sources;
use crate::reconciler::Reconciler;
use crate::shard::{Arbiters, CompactorConfig, Neighbours, ReplicaContext};
use crate::{balancer, deletion, retention, settings};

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

/// Starts one thread a core for the shard actors.
#[cfg_attr(not(debug_assertions), expect(unused_variables, reason = "only debug builds have virtual time"))]
fn start_arbiters(context: &NodeContext) -> std::io::Result<Arbiters> {
    #[cfg(debug_assertions)]
    if let Some(host) = &context.virtual_host {
        return Ok(Arbiters::within(host.system()));
    }
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    Arbiters::start(cores)
}

/// Interval at which a shard's leader looks for blocks to compact.
const COMPACTOR_TICK: Duration = Duration::from_secs(5);

pub(super) async fn run_services(context: Arc<NodeContext>, services: Arc<Services>, log: Arc<NodeLog>) {
    let (Some(multi), Some(meta)) = (context.multi.get().cloned(), context.meta.get()) else { return };
    let config = &context.config;
    let (log_pressure, log_pressure_rx) = watch::channel(Vec::new());
    let arbiters = match start_arbiters(&context) {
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
        object_store: config.object_store.clone(),
        neighbours: neighbours(&context),
        budget: context.budget.clone(),
        pool: context.pool.clone(),
        fetches: context.fetches.clone(),
        config: ShardConfig {
            block_cache: context.budget.block_cache.clone(),
            objects: Some(context.cold.clone()),
            line_tests: trine_query::logql::local::line_test,
            ..ShardConfig::default()
        },
        merges: services.merges.clone(),
        new_blocks: services.new_blocks.clone(),
        #[cfg(debug_assertions)]
        bugs: context.virtual_host.as_ref().map(|host| host.bugs()).unwrap_or_default(),
        compactor: Arc::new(CompactorConfig {
            policy: config.compaction.clone(),
            expiry: services.expiry.clone(),
            room: services.room.clone(),
            tick: COMPACTOR_TICK,
            meta: meta.state.clone(),
        }),
        head_age_max: Duration::from_millis(config.head_age_ms_max),
        seals: context.seals.clone(),
        meta: meta.state.clone(),
        spreads: meta.spreads.clone(),
        stamp_ms: context.stamp_clock(),
        log_pressure: log_pressure_rx,
        healing: context.healing.clone(),
        disk: context.disk.clone(),
    };
    let tasks = [
        tokio::spawn(watches::watch_node(context.clone(), log.clone(), log_pressure)),
        tokio::spawn(watches::watch_membership(context.clone())),
        tokio::spawn(watches::purge_metadata_log(context.clone())),
        tokio::spawn(watches::keep_spare_export(context.clone())),
        tokio::spawn(leave::lead_nothing_when_asked(context.clone())),
        tokio::spawn(leave::return_permits(context.clone())),
        tokio::spawn(scale_in::watch(context.clone())),
        tokio::spawn(first_voters::open_when_there(context.clone())),
        tokio::spawn(watches::measure_disk(context.clone())),
        tokio::spawn(balancer::run(context.clone())),
        tokio::spawn(crate::backup_jobs::run(context.clone())),
        tokio::spawn(crate::reconciler::split::run(context.clone())),
        tokio::spawn(services.archiver.clone().run()),
        tokio::spawn(services.tier.clone().run()),
        tokio::spawn(snapshots::expire(context.clone())),
        tokio::spawn(deletion::wiper::run(context.clone(), log.clone())),
        tokio::spawn(services.clone().generate()),
        tokio::spawn(services.copier.clone().run(services.expiry.clone())),
        tokio::spawn(services.forwarder.clone().run()),
        tokio::spawn(services.scraper.clone().run(services.ruler.configuration.subscribe())),
    ];
    let scrubbing = tokio::spawn(services.scrubber.clone().schedule());
    let deletions = futures::future::join(
        deletion::series::finish(context.clone()),
        deletion::line_deletes::finish(context.clone()),
    );
    let deleting = tokio::spawn(async move { deletions.await.0 });
    let making_room =
        tokio::spawn(retention::keep(context.clone(), services.room.clone(), services.size_limits.clone()));
    let keeping_settings = tokio::spawn(settings::keep(context.clone(), services.expiry.clone()));
    let ruling = tokio::spawn(services.ruler.clone().run());
    let limiting = tokio::spawn(services.limits.clone().run());
    let upgrading = tokio::spawn(upgrade::finalize_in_time(context.clone()));
    let spreading = {
        let services = services.clone();
        tokio::spawn(async move { services.spreader.run().await })
    };
    let reconciler =
        Reconciler::new(context.clone(), services.reconciler.clone(), log, replica_context, services.salvage.clone());
    reconciler.run(context.stopping.subscribe()).await;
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
