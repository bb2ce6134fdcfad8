//! A cluster in memory, without logs or disks, for the tests of this crate and for the fuzz targets. A release lacks it.
#![allow(clippy::unwrap_used, reason = "only tests run this")]
mod admin;
pub mod rules;
pub mod savings;

use std::collections::HashSet;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures::stream::{self, BoxStream, StreamExt};
use trine_query::drop_rules::{CompiledDrops, Dropped, TenantDrops};
use trine_query::fragment::{Fragment, FragmentLimits};
use trine_query::memory::QueryMemory;
use trine_query::run_fragment;
use trine_query::scatter::{Item, QueryContext, Scatter, ShardAnswer};
use trine_store::codec;
use trine_store::index::Matcher;
use trine_store::model::{Demotion, Demotions, SLOTS, Signal, Slot, Spreads, TenantDemotions};
use trine_store::part::PartRef;
use trine_store::rows::{self, RowsHead, RowsView};
use trine_store::shard::{PartOutcome, ShardView};
use trine_store::tsdb::{self, MetricsHead, MetricsView};

use self::rules::StoredRules;
use self::savings::StoredSavings;
use crate::backend::{
    BlockShare, Election, FoundTraces, Health, Ingest, LogPolicy, OverRate, Read, ReplicaClaim, ShardPart,
    TenantLimits, Troubles, Usage, WriteError,
};

/// Number of the shards of [`heads`].
pub const SHARDS: u32 = 2;

/// Takes the writes of one shard, and shows them to queries.
pub trait Shard: Send {
    fn apply(&mut self, part: &[u8]) -> Result<PartOutcome, codec::Error>;
    fn view(&mut self) -> Arc<ShardView>;
}

/// Returns empty shards that apply parts to real heads at once.
pub fn heads() -> Vec<Box<dyn Shard>> {
    (0..SHARDS).map(|shard| Box::new(Heads::new(shard)) as Box<dyn Shard>).collect()
}

struct Heads {
    shard: u32,
    position: u64,
    metrics: MetricsHead,
    logs: RowsHead,
    arrivals: rows::Arrivals,
    traces: RowsHead,
    digests: HashSet<u128>,
}

impl Heads {
    fn new(shard: u32) -> Self {
        Self {
            shard,
            position: 0,
            metrics: MetricsHead::new(tsdb::HeadConfig::default()),
            logs: RowsHead::new(Signal::Logs, rows::HeadConfig::default()),
            traces: RowsHead::new(Signal::Traces, rows::HeadConfig::default()),
            arrivals: rows::Arrivals::default(),
            digests: HashSet::new(),
        }
    }
}

impl Shard for Heads {
    fn apply(&mut self, part: &[u8]) -> Result<PartOutcome, codec::Error> {
        let part = PartRef::decode(part)?;
        if !self.digests.insert(part.digest) {
            return Ok(PartOutcome { repeated: part.facts_count, ..PartOutcome::default() });
        }
        self.position += 1;
        let tenant: Arc<str> = Arc::from(part.tenant);
        if part.signal == Signal::Metrics {
            let refs: Result<Vec<_>, _> =
                part.defs.iter().map(|d| self.metrics.resolve(&tenant, d.hash, d.key)).collect();
            return self.metrics.append(&tenant, self.position, &refs?, part.body);
        }
        let head = if part.signal == Signal::Logs { &mut self.logs } else { &mut self.traces };
        let refs: Result<Vec<_>, _> = part.defs.iter().map(|d| head.resolve(&tenant, d.hash, d.key)).collect();
        let outcome = head.append(&tenant, self.position, &refs?, part.body, part.assigned_ns)?;
        if part.signal == Signal::Logs && outcome.accepted > 0 {
            head.announce(&mut self.arrivals);
        }
        Ok(outcome)
    }

    fn view(&mut self) -> Arc<ShardView> {
        let rows = |signal, head: &mut RowsHead| RowsView { heads: vec![head.view()], ..RowsView::new(signal) };
        Arc::new(ShardView {
            shard: self.shard,
            position: self.position,
            metrics: MetricsView { heads: vec![self.metrics.view()], ..MetricsView::default() },
            logs: RowsView { arrivals: Arc::new(self.arrivals.clone()), ..rows(Signal::Logs, &mut self.logs) },
            traces: rows(Signal::Traces, &mut self.traces),
        })
    }
}

/// Samples that were deleted. Times are in ms.
#[derive(Clone, Debug)]
pub struct Deletion {
    pub tenant: String,
    pub matchers: Vec<Matcher>,
    pub range_ms: (i64, i64),
}

/// The double. `missing` is a shard that does not answer queries; `refuse` is what writes fail with.
pub struct Cluster {
    shards: Mutex<Vec<Box<dyn Shard>>>,
    /// The clock, which stands, in Unix seconds.
    now_s: i64,
    pub ready: Mutex<Result<(), String>>,
    pub missing: Mutex<Option<u32>>,
    pub refuse: Mutex<Option<WriteError>>,
    /// Queries hold a clone, and are never answered.
    pub stalled: Mutex<Option<Arc<()>>>,
    /// Outcomes of all writes so far.
    pub outcomes: Mutex<Vec<PartOutcome>>,
    /// What the surfaces refused: tenant, signal, reason, facts.
    pub rejected: Mutex<Vec<(String, Signal, &'static str, u64)>>,
    /// Where log entries go, and the times that were asked to be settled.
    pub spreads: Mutex<Spreads>,
    pub settled: Mutex<Vec<i64>>,
    /// Shards of all parts so far.
    pub written: Mutex<Vec<u32>>,
    /// What queries may hold.
    pub queries: QueryMemory,
    /// What every claim of a replica is told.
    pub election: Mutex<Election>,
    /// Labels that samples lose.
    pub demotions: Mutex<Vec<Demotion>>,
    drops: CompiledDrops,
    /// Facts that rules have dropped.
    pub dropped: Mutex<u64>,
    pub troubles: Mutex<Troubles>,
    /// Deletions so far.
    pub deleted: Mutex<Vec<Deletion>>,
    pub deleted_traces: Mutex<Vec<FoundTraces>>,
    /// The tenant that a deletion locks.
    pub locked: Mutex<Option<String>>,
    pub rules: StoredRules,
    pub savings: StoredSavings,
    /// Amount that tenants may still send; a request passes while it is not negative. `None`: no limit.
    pub allowance: Mutex<Option<i64>>,
    /// Limits of all tenants.
    pub limits: Mutex<TenantLimits>,
    /// Policies for logs, by tenant.
    pub policies: Mutex<std::collections::BTreeMap<String, LogPolicy>>,
}

impl Cluster {
    pub fn new(shards: Vec<Box<dyn Shard>>, queries: QueryMemory, now_s: i64) -> Self {
        Self {
            shards: Mutex::new(shards),
            now_s,
            ready: Mutex::new(Ok(())),
            missing: Mutex::new(None),
            refuse: Mutex::new(None),
            stalled: Mutex::new(None),
            outcomes: Mutex::new(Vec::new()),
            rejected: Mutex::new(Vec::new()),
            spreads: Mutex::new(Spreads::none()),
            settled: Mutex::new(Vec::new()),
            written: Mutex::new(Vec::new()),
            queries,
            election: Mutex::new(Election::Elected),
            demotions: Mutex::default(),
            drops: CompiledDrops::default(),
            dropped: Mutex::default(),
            troubles: Mutex::default(),
            deleted: Mutex::default(),
            deleted_traces: Mutex::default(),
            locked: Mutex::default(),
            rules: StoredRules::default(),
            savings: StoredSavings::default(),
            allowance: Mutex::default(),
            limits: Mutex::default(),
            policies: Mutex::default(),
        }
    }

    /// Forgets all that requests have left outside of the shards.
    pub fn forget(&self) {
        self.outcomes.lock().unwrap().clear();
        self.rejected.lock().unwrap().clear();
        self.settled.lock().unwrap().clear();
        self.written.lock().unwrap().clear();
        self.demotions.lock().unwrap().clear();
        self.deleted.lock().unwrap().clear();
        self.deleted_traces.lock().unwrap().clear();
        self.rules.stored.lock().unwrap().clear();
        self.savings.tenants.lock().unwrap().clear();
        *self.spreads.lock().unwrap() = Spreads::none();
    }
}

/// What queries see; taken when the query starts.
struct Views {
    now_s: i64,
    views: Vec<Arc<ShardView>>,
    missing: Option<u32>,
    stalled: Option<Arc<()>>,
}

impl Scatter for Views {
    fn scatter(&self, ctx: &QueryContext, fragment: Fragment) -> BoxStream<'static, trine_query::Result<Item>> {
        if let Some(stalled) = self.stalled.clone() {
            let deadline = ctx.deadline;
            return stream::once(async move {
                let _held = stalled;
                tokio::time::sleep_until(deadline.into()).await;
                Err(trine_query::Error::Timeout)
            })
            .boxed();
        }
        let limits = FragmentLimits::new(64 << 20, ctx.deadline, ctx.memory.clone()).at(self.now_s * 1_000_000_000);
        let limits = limits.restricted(ctx.restriction());
        if let Some(shard) = self.missing.filter(|_| ctx.strict) {
            let (node, error) = ("n1".into(), Some("down".to_owned()));
            let down = ShardAnswer { shard, node, error, ..ShardAnswer::default() };
            return stream::iter([Err(trine_query::Error::ShardMissing(down.into()))]).boxed();
        }
        let here: Vec<Arc<ShardView>> = self.views.iter().filter(|v| Some(v.shard) != self.missing).cloned().collect();
        let mut items = Vec::new();
        let mut sink = |frame: Bytes| {
            items.push(Ok(Item::Frame(frame)));
            Ok(())
        };
        if let Err(error) = run_fragment(&fragment, &ctx.tenant, &here, &limits, &mut sink) {
            return stream::iter([Err(error)]).boxed();
        }
        for view in &self.views {
            let error = (Some(view.shard) == self.missing).then(|| "down".to_owned());
            let (shard, node) = (view.shard, "n1".into());
            let answer = match error {
                None => {
                    ShardAnswer { shard, node, replica: 5, position: view.position, error, fetched: Default::default() }
                }
                Some(_) => ShardAnswer { shard, node, error, ..ShardAnswer::default() },
            };
            items.push(Ok(Item::ShardDone(answer)));
        }
        stream::iter(items).boxed()
    }
}

#[async_trait]
impl Ingest for Cluster {
    fn shard_of(&self, slot: Slot) -> u32 {
        u32::from(slot.0) * self.shards.lock().unwrap().len() as u32 / u32::from(SLOTS)
    }

    fn spreads(&self) -> Spreads {
        self.spreads.lock().unwrap().clone()
    }

    fn demotions(&self, tenant: &str) -> Option<TenantDemotions> {
        Demotions::new(&self.demotions.lock().unwrap()).of(tenant)
    }

    fn drops(&self, tenant: &str) -> Option<Arc<TenantDrops>> {
        self.drops.of(tenant, self.savings.tenants.lock().unwrap().get(tenant)?)
    }

    fn count_dropped(&self, _tenant: &str, _signal: Signal, dropped: &Dropped) {
        *self.dropped.lock().unwrap() += dropped.by_rule.iter().map(|(_, facts)| facts).sum::<u64>();
    }

    fn retention_ms(&self, tenant: &str, _signal: Signal) -> Option<i64> {
        (tenant == "kept-for-a-day").then_some(86_400_000)
    }

    fn room_from_ms(&self, _signal: Signal) -> i64 {
        i64::MIN
    }

    fn limits(&self, _tenant: &str) -> TenantLimits {
        *self.limits.lock().unwrap()
    }

    fn log_policy(&self, tenant: &str) -> Option<LogPolicy> {
        self.policies.lock().unwrap().get(tenant).cloned()
    }

    async fn admit(&self, tenant: &str, signal: Signal, amount: u64) -> Result<(), OverRate> {
        if let Some(over) = self.over_rate(tenant, signal) {
            return Err(over);
        }
        self.charge(tenant, signal, amount);
        Ok(())
    }

    fn over_rate(&self, _tenant: &str, _signal: Signal) -> Option<OverRate> {
        let is_over = self.allowance.lock().unwrap().is_some_and(|left| left < 0);
        is_over.then_some(OverRate { per_second: 1, burst: 1, retry_after: Duration::from_secs(7) })
    }

    fn charge(&self, _tenant: &str, _signal: Signal, amount: u64) {
        if let Some(left) = self.allowance.lock().unwrap().as_mut() {
            *left -= amount as i64;
        }
    }

    /// Settles a second more than it is asked for; no stream is spread then.
    async fn settle(&self, time_ns: i64) -> Result<(), WriteError> {
        self.settled.lock().unwrap().push(time_ns);
        if let Some(error) = self.refuse.lock().unwrap().clone() {
            return Err(error);
        }
        *self.spreads.lock().unwrap() = Spreads::new(Vec::new(), time_ns + 1_000_000_000);
        Ok(())
    }

    async fn write(&self, parts: Vec<ShardPart>, _may_wait: bool) -> Result<Vec<PartOutcome>, WriteError> {
        if let Some(error) = self.refuse.lock().unwrap().clone() {
            return Err(error);
        }
        self.written.lock().unwrap().extend(parts.iter().map(|p| p.shard));
        let mut shards = self.shards.lock().unwrap();
        let outcomes: Result<Vec<_>, _> = parts.iter().map(|p| shards[p.shard as usize].apply(&p.part)).collect();
        let outcomes = outcomes.map_err(|e| WriteError::Invalid(e.to_string()))?;
        self.outcomes.lock().unwrap().extend(outcomes.clone());
        Ok(outcomes)
    }

    async fn elect(&self, _claim: &ReplicaClaim) -> Result<Election, WriteError> {
        Ok(self.election.lock().unwrap().clone())
    }

    fn reject(&self, tenant: &str, signal: Signal, reason: &'static str, facts: u64) {
        if facts > 0 {
            self.rejected.lock().unwrap().push((tenant.to_owned(), signal, reason, facts));
        }
    }
}

impl Read for Cluster {
    fn scatter(&self) -> Arc<dyn Scatter> {
        let views = self.shards.lock().unwrap().iter_mut().map(|shard| shard.view()).collect();
        let (missing, stalled) = (*self.missing.lock().unwrap(), self.stalled.lock().unwrap().clone());
        Arc::new(Views { now_s: self.now_s, views, missing, stalled })
    }

    fn query_memory(&self) -> &QueryMemory {
        &self.queries
    }

    fn serves_mcp(&self) -> bool {
        true
    }
}

/// One node without blocks.
#[async_trait]
impl Usage for Cluster {
    async fn notes_of_others(&self, _tenant: &str) -> Vec<(String, Option<Vec<u8>>)> {
        Vec::new()
    }

    async fn block_shares(&self, _tenant: &str) -> Vec<BlockShare> {
        Vec::new()
    }
}

impl Health for Cluster {
    fn is_deleted(&self, tenant: &str) -> bool {
        self.locked.lock().unwrap().as_deref() == Some(tenant)
    }

    fn ready(&self) -> Result<(), String> {
        self.ready.lock().unwrap().clone()
    }

    fn serving(&self) -> Result<(), String> {
        self.ready()
    }

    fn troubles(&self) -> Troubles {
        self.troubles.lock().unwrap().clone()
    }
}
