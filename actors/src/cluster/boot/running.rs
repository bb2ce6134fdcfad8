//! Runs the reconciler and the jobs of a member until the node stops.
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tracing::error;
use trine_query::panics;
use trine_raft::NodeId;
use trine_store::shard::ShardConfig;

use crate::cluster::services::Services;
use crate::cluster::{first_voters, leave, scale_in, slowness, snapshots, upgrade, watches};
use crate::context::{NodeContext, NodeLog};
use crate::host::device::WalDevice;
use crate::ingest::{limits, spread};
use crate::integrity::scrub;
use crate::jobs::{JobSpec, Jobs};
use crate::placement::planner::near_sources;
use crate::reconciler::{Reconciler, end_process, split};
use crate::shard::{Arbiters, CompactorConfig, Neighbours, ReplicaContext};
use crate::{
    backup_jobs, balancer, deletion, forward, keep, kubernetes_events, retention, ruler, scraper, settings, tier,
};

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
    let jobs = Jobs::new(&context, services.jobs.clone());
    watches::start(&jobs, &context, &log, log_pressure);
    start_jobs(&jobs, &context, &services, &log);
    let reconciler =
        Reconciler::new(context.clone(), services.reconciler.clone(), log, replica_context, services.salvage.clone());
    // The reconciler owns the open replicas, so a new one could not take them over.
    if let Err(panicked) = panics::contain_async(Box::pin(reconciler.run(context.stopping.subscribe()))).await {
        end_process(&context, "the reconciler", &panicked.to_string());
    }
    drop(jobs);
    arbiters.stop();
}

fn start_jobs(jobs: &Jobs, context: &Arc<NodeContext>, services: &Arc<Services>, log: &Arc<NodeLog>) {
    first_voters::start(jobs, context);
    leave::start(jobs, context);
    scale_in::start(jobs, context);
    upgrade::start(jobs, context);
    slowness::start(jobs, context);
    balancer::start(jobs, context);
    split::start(jobs, context);
    settings::start(jobs, context, services.expiry.clone());
    retention::start(jobs, context, services.room.clone(), services.size_limits.clone());
    snapshots::start(jobs, context);
    scrub::start(jobs, &services.scrubber);
    limits::start(jobs, &services.limits);
    spread::start(jobs, &services.spreader);
    jobs.supervise_with(JobSpec::always("span_metrics"), services.clone(), Services::generate);
    ruler::start(jobs, &services.ruler);
    scraper::start(jobs, services.scraper.clone(), &services.ruler.configuration);
    kubernetes_events::start(jobs, context, &services.event_sink);
    forward::start(jobs, &services.forwarder);
    keep::start(jobs, &services.copier, services.expiry.clone());
    deletion::start(jobs, context, log);
    backup_jobs::start(jobs, context, &services.archiver);
    tier::start(jobs, &services.tier);
}
