//! Limits of tenants that hold for the whole cluster: rates of ingestion, and numbers of active series and log streams.
//!
//! One live node counts for a tenant, and the others ask it. A surface asks before it stores a request, for its share of a rate. A
//! shard's leader asks before it proposes new series. A node that gets no answer goes by its own part of a limit.
mod active;
mod bucket;
mod counts;
mod places;
mod rates;
mod room;
mod series;
mod table;

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use arc_swap::ArcSwap;
use tokio::time::Instant;
use trine_store::fair::{Limit, Pool};
use trine_store::model::Signal;
use trine_store::model::signal::key_hash;

use crate::context::NodeContext;
use crate::jobs::{Job, JobSpec, Jobs};
use crate::meta::MetaState;
use crate::rpc::proto;
use bucket::Rate;
use counts::Counts;
use rates::Gates;
use room::Rooms;
use series::Trackers;
use table::LimitsTable;

pub use table::TenantLimits;

/// Interval between reports of active series.
const TICK: Duration = Duration::from_secs(1);

/// A request that is over its tenant's rate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OverRate {
    /// Samples or bytes a second.
    pub per_second: u64,
    pub burst: u64,
    pub retry_after: Duration,
}

/// Use of a tenant's limits for one signal.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Usage {
    /// Samples or bytes a second over the last ten seconds. 0 while there is no limit of the rate.
    pub per_second: u64,
    /// Active series or log streams. 0 while there is no limit of their number.
    pub active_series: u64,
}

/// The limits as this node knows them, and its counts.
pub(crate) struct Limits {
    context: Arc<NodeContext>,
    /// The table, and the metadata that it is made from.
    table: ArcSwap<(Arc<MetaState>, Arc<LimitsTable>)>,
    /// Counts of the tenants that this node counts for.
    counts: Mutex<Counts>,
    gates: Gates,
    trackers: Trackers,
    rooms: Rooms,
    /// Only counts the series that found no memory.
    refused_series: Pool,
}

/// Starts the job that shares the counts of series.
pub(crate) fn start(jobs: &Jobs, limits: &Arc<Limits>) {
    jobs.supervise_with(JobSpec::always("limits"), limits.clone(), Limits::run);
}

impl Limits {
    pub(crate) fn new(context: Arc<NodeContext>) -> Self {
        let counts = Mutex::new(Counts::new(Instant::now()));
        Self {
            context,
            table: ArcSwap::default(),
            counts,
            gates: Gates::default(),
            trackers: Trackers::default(),
            rooms: Rooms::default(),
            refused_series: Pool::new(Limit { capacity: 0, reserve: 0 }),
        }
    }

    /// Reports active series, and forgets what is not used any more.
    async fn run(self: Arc<Self>, job: Job) {
        let mut ticks = tokio::time::interval(TICK);
        ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        let mut nodes = self.ready_nodes();
        loop {
            ticks.tick().await;
            let nodes_now = self.ready_nodes();
            if nodes_now != nodes {
                nodes = nodes_now;
                self.counts().begin(Instant::now());
            }
            self.report_series().await;
            let now = Instant::now();
            self.counts().sweep(now);
            self.gates.sweep(now);
            job.succeed();
        }
    }

    /// Nodes that may count.
    fn ready_nodes(&self) -> Vec<u64> {
        self.context
            .live()
            .into_iter()
            .filter(|(node, peer)| peer.ready && !self.context.is_slow(*node))
            .map(|(node, _)| node)
            .collect()
    }

    /// The limits of the current metadata. A table that lagged behind would let a new node refuse data by default limits.
    fn table(&self) -> Arc<LimitsTable> {
        let meta = self.context.meta();
        let known = self.table.load();
        let (source, table) = &**known;
        if Arc::ptr_eq(source, &meta) {
            return table.clone();
        }
        let [before, rows] = [source, &meta].map(|meta| meta.settings.as_ref().map(|settings| &settings.rows));
        let table = if before == rows {
            table.clone()
        } else {
            Arc::new(rows.map(LimitsTable::from).unwrap_or_default().with_trail_in(&self.context.config.own_tenant))
        };
        self.table.store(Arc::new((meta, table.clone())));
        table
    }

    fn counts(&self) -> MutexGuard<'_, Counts> {
        self.counts.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Limits of a tenant; `None` if it has none.
    pub(crate) fn of(&self, tenant: &str) -> Option<Arc<TenantLimits>> {
        self.table().of(tenant).cloned()
    }

    /// The live node that counts for a tenant, and the number of live nodes. Each tenant has its own order of nodes, so another node
    /// takes over when one dies or turns slow, and the other tenants stay.
    fn counting_node(&self, tenant: &str) -> (u64, u64) {
        let me = self.context.node_id();
        let Some(gossip) = self.context.gossip.get() else { return (me, 1) };
        let live = gossip.live();
        let live = live.borrow();
        let ready =
            live.iter().filter(|(node, peer)| peer.ready && !self.context.is_slow(**node)).map(|(node, _)| *node);
        let best = ready.max_by_key(|node| key_hash(tenant, &node.to_le_bytes()));
        (best.unwrap_or(me), live.len().max(1) as u64)
    }

    /// Use of a tenant's limits, by signal.
    pub(crate) async fn usage(&self, tenant: &str) -> [Usage; Signal::ALL.len()] {
        let (node, _) = self.counting_node(tenant);
        if node == self.context.node_id() {
            return self.counts().usage(tenant, Instant::now());
        }
        let request = proto::LimitsRequest { usage_of: tenant.to_owned(), ..proto::LimitsRequest::default() };
        let mut usage = [Usage::default(); Signal::ALL.len()];
        for told in self.context.ask(node, &request).await.map(|reply| reply.usage).unwrap_or_default() {
            if let Some(signal) = signal_of(told.signal) {
                usage[signal as usize - 1] = Usage { per_second: told.per_second, active_series: told.active_series };
            }
        }
        usage
    }

    /// Answers another node.
    pub(crate) fn answer(&self, request: &proto::LimitsRequest) -> proto::LimitsReply {
        let now = Instant::now();
        let rates = request.rates.iter().map(|claim| self.grant_rate(claim, now)).collect();
        let series = request.series.iter().map(|claim| self.grant_series(claim, now)).collect();
        let usage = match request.usage_of.as_str() {
            "" => Vec::new(),
            tenant => {
                let usage = self.counts().usage(tenant, now).into_iter().zip(Signal::ALL);
                let told = usage.map(|(usage, signal)| proto::SignalUsage {
                    signal: u32::from(signal as u8),
                    per_second: usage.per_second,
                    active_series: usage.active_series,
                });
                told.collect()
            }
        };
        proto::LimitsReply { rates, series, usage }
    }

    fn rate_of(&self, tenant: &str, signal: Signal) -> Option<Rate> {
        self.table().of(tenant)?.rate(signal)
    }
}

fn signal_of(number: u32) -> Option<Signal> {
    u8::try_from(number).ok().and_then(Signal::from_u8)
}
