//! What every request shares: the cluster, the settings, the budget, the counters, the clock.
pub(crate) mod growths;
mod idle_drops;
pub(crate) mod last_refusals;
pub(crate) mod latest;
pub(crate) mod notes;
pub(crate) mod notifications;
pub(crate) mod places;
pub(crate) mod running;
pub(crate) mod slow;
pub(crate) mod stopping;
pub(crate) mod tails;
pub(crate) mod tenant_config;

use std::sync::{Arc, LazyLock, OnceLock};
use std::time::{Instant, SystemTime, UNIX_EPOCH};

use arc_swap::ArcSwap;
use tokio::sync::mpsc;
use trine_protocol::admin::AdminLedgerRow;
use trine_query::memory::Account;
use trine_query::savings::DropRule;
use trine_query::scatter::{QueryContext, Restrictions};
use trine_store::fair::{Limit, Report};
use trine_store::model::{Signal, Slot};
use trine_store::shard::PartOutcome;

use self::growths::Growths;
use self::idle_drops::IdleDrops;
use self::last_refusals::LastRefusals;
use self::latest::Latest;
use self::notes::Notes;
use self::notifications::{Active, Notifications};
use self::places::Places;
use self::running::{Listed, RunningQueries};
use self::tails::Tails;
use self::tenant_config::LimitedConfigs;
use crate::backend::{
    Accounts, Backend, Blocks, Deletions, Health, Ingest, Logins, Read, Rules, SavingsRules, ShardPart, Usage, Views,
};
use crate::config::ApiConfig;
use crate::credentials::{AccessMode, AccessTable, Audit, AuditRecord, READING_TOKENS, RefusedRequests};
use crate::decode::budget::Budget;
use crate::decode::conflicts::Conflicts;
use crate::decode::deltas::Deltas;
use crate::decode::series_cache::SeriesCache;
use crate::decode::snappy::Buffers;
use crate::error::{ApiError, failures};
use crate::identity::Issuers;
use crate::metrics::{MetricFamily, MetricsSource, Registry, TenantCount};

/// Remote reads that are answered at a time, as in Prometheus. Others wait.
const REMOTE_READS: Limit = Limit { capacity: 10, reserve: 10 };

/// Nanoseconds since the Unix epoch.
pub type Clock = fn() -> i64;

#[expect(clippy::disallowed_methods, reason = "the owner of the wall clock")]
fn system_clock() -> i64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(since.as_nanos()).unwrap_or(i64::MAX)
}

/// The state of all surfaces; cheap to clone.
#[derive(Clone)]
pub struct Api(Arc<Inner>);

struct Inner {
    backend: Backend,
    config: ApiConfig,
    budget: Budget,
    registry: Registry,
    sources: Vec<Arc<dyn MetricsSource>>,
    clock: Clock,
    started_ns: i64,
    deltas: Deltas,
    buffers: Buffers,
    series_cache: SeriesCache,
    notifications: Notifications,
    access: ArcSwap<AccessTable>,
    issuers: OnceLock<Issuers>,
    refused: RefusedRequests,
    audit: Audit,
    growths: Growths,
    configs: LimitedConfigs,
    tails: Tails,
    remote_reads: Places,
    running: RunningQueries,
    notes: Notes,
    last_refusals: LastRefusals,
    idle_drops: IdleDrops,
    ledger_rows: Latest<Vec<AdminLedgerRow>>,
}

impl Api {
    /// `sources` add families to `/metrics`.
    pub fn new(backend: Backend, config: ApiConfig, sources: Vec<Arc<dyn MetricsSource>>) -> Self {
        Self::with_clock(backend, config, sources, system_clock)
    }

    /// Like [`Api::new`] with a clock of the caller's.
    pub fn with_clock(backend: Backend, config: ApiConfig, sources: Vec<Arc<dyn MetricsSource>>, clock: Clock) -> Self {
        let budget = Budget::new(config.inflight_bytes_max);
        let registry = Registry::default();
        let series_cache = SeriesCache::new(config.series_cache_bytes);
        let notes = Notes::new(config.usage_bytes_max);
        let deltas = Deltas::new(config.deltas_bytes_max);
        let tails =
            Tails::new(Limit { capacity: config.tails_bytes_max as u64, reserve: config.tails_reserve_bytes as u64 });
        Self(Arc::new(Inner {
            backend,
            config,
            budget,
            registry,
            sources,
            clock,
            started_ns: clock(),
            deltas,
            buffers: Buffers::default(),
            series_cache,
            notifications: Notifications::default(),
            access: ArcSwap::default(),
            issuers: OnceLock::new(),
            refused: RefusedRequests::default(),
            audit: Audit::default(),
            growths: Growths::default(),
            configs: LimitedConfigs::default(),
            tails,
            remote_reads: Places::new("remote reads", REMOTE_READS),
            running: RunningQueries::default(),
            notes,
            last_refusals: LastRefusals::default(),
            idle_drops: IdleDrops::default(),
            ledger_rows: Latest::default(),
        }))
    }

    pub(crate) fn ingest(&self) -> &dyn Ingest {
        &*self.0.backend.ingest
    }

    pub(crate) fn read(&self) -> &dyn Read {
        &*self.0.backend.read
    }

    pub(crate) fn health(&self) -> &dyn Health {
        &*self.0.backend.health
    }

    pub(crate) fn accounts(&self) -> &dyn Accounts {
        &*self.0.backend.accounts
    }

    pub(crate) fn blocks(&self) -> &dyn Blocks {
        &*self.0.backend.blocks
    }

    pub(crate) fn deletions(&self) -> &dyn Deletions {
        &*self.0.backend.deletions
    }

    pub(crate) fn rules(&self) -> &dyn Rules {
        &*self.0.backend.rules
    }

    pub(crate) fn savings(&self) -> &dyn SavingsRules {
        &*self.0.backend.savings
    }

    pub(crate) fn views(&self) -> &dyn Views {
        &*self.0.backend.views
    }

    pub(crate) fn logins(&self) -> &dyn Logins {
        &*self.0.backend.logins
    }

    pub(crate) fn usage(&self) -> &dyn Usage {
        &*self.0.backend.usage
    }

    pub(crate) fn notes(&self) -> &Notes {
        &self.0.notes
    }

    pub fn running(&self) -> &RunningQueries {
        &self.0.running
    }

    pub(crate) fn config(&self) -> &ApiConfig {
        &self.0.config
    }

    /// Time in ms for which a tenant's facts of a signal are kept; 0 for ever.
    pub(crate) fn retention_ms(&self, tenant: &str, signal: Signal) -> i64 {
        self.ingest().retention_ms(tenant, signal).unwrap_or_else(|| self.config().retention_ms_of(tenant))
    }

    /// The Unix ms by which writes are too old. Clients do not retry those, so it follows no unconfirmed jump ahead.
    pub(crate) fn expiry_now_ms(&self) -> i64 {
        self.now_ms().min(self.ingest().trusted_ms())
    }

    pub(crate) fn budget(&self) -> &Budget {
        &self.0.budget
    }

    /// Every metric family of this process, as `/metrics` shows them.
    pub fn families(&self) -> Vec<MetricFamily> {
        let mut families = self.registry().families(
            self.budget().used_bytes(),
            self.budget().peaks_bytes(),
            self.read().query_memory(),
        );
        families.extend(self.sources().iter().flat_map(|source| source.families()));
        families
    }

    pub(crate) fn registry(&self) -> &Registry {
        &self.0.registry
    }

    pub(crate) fn sources(&self) -> &[Arc<dyn MetricsSource>] {
        &self.0.sources
    }

    /// Sums of what came as differences.
    pub(crate) fn deltas(&self) -> &Deltas {
        &self.0.deltas
    }

    /// Buffers for decoded bodies.
    pub(crate) fn buffers(&self) -> &Buffers {
        &self.0.buffers
    }

    /// Series of remote write that were seen before.
    pub(crate) fn series_cache(&self) -> &SeriesCache {
        &self.0.series_cache
    }

    /// What whoever runs this node should know, and who listens.
    pub(crate) fn notifications(&self) -> &Notifications {
        &self.0.notifications
    }

    /// Looks at the node, and returns the notifications that last.
    pub(crate) fn lasting_troubles(&self) -> Active {
        self.0.notifications.look(self.health(), (&self.access(), self.issuers()), self.now_ns())
    }

    pub fn issuers(&self) -> &Issuers {
        static NONE: LazyLock<Issuers> = LazyLock::new(Issuers::default);
        self.0.issuers.get().unwrap_or(&NONE)
    }

    /// Lets the node trust issuers. Only the first call counts.
    pub fn set_issuers(&self, issuers: Issuers) {
        drop(self.0.issuers.set(issuers));
    }

    /// Tokens that count now, and what becomes of requests without one.
    pub fn access(&self) -> Arc<AccessTable> {
        self.0.access.load_full()
    }

    /// Replaces the tokens.
    pub fn set_access(&self, table: AccessTable) {
        self.0.access.store(Arc::new(table));
    }

    /// Requests that were refused for their credentials, or would be.
    pub fn refused(&self) -> &RefusedRequests {
        &self.0.refused
    }

    /// Records of changes and refusals from now on. `None` for all calls but the first two.
    pub fn audit(&self) -> Option<mpsc::Receiver<AuditRecord>> {
        self.0.audit.open()
    }

    /// Metrics whose new series were refused lately.
    pub(crate) fn growths(&self) -> &Growths {
        &self.0.growths
    }

    /// Configurations of tenants with limits.
    pub(crate) fn configs(&self) -> &LimitedConfigs {
        &self.0.configs
    }

    pub(crate) fn tails(&self) -> &Tails {
        &self.0.tails
    }

    /// Shrinks the memory of tails, or restores it. Backlogs drop their excess once any of them gets a line.
    pub fn set_tails_narrow(&self, is_narrow: bool) {
        self.0.tails.memory.set_narrow(is_narrow);
    }

    pub(crate) fn remote_reads(&self) -> &Places {
        &self.0.remote_reads
    }

    /// The pools of the surfaces on this node, by name. The refusals of `tail_memory` are dropped lines.
    pub fn pools(&self) -> [(&'static str, Report); 3] {
        [
            ("tails", self.0.tails.places.pool.report()),
            ("tail_memory", self.0.tails.memory.report()),
            ("remote_read", self.0.remote_reads.pool.report()),
        ]
    }

    /// Sums of the ledger by tenant and signal. They are some seconds old while a node is slow to answer.
    pub(crate) async fn ledger_rows(&self) -> Arc<Vec<AdminLedgerRow>> {
        let accounts = Arc::clone(&self.0.backend.accounts);
        self.0.ledger_rows.get(async move { accounts.ledger().await.facts }).await.unwrap_or_default()
    }

    /// Removes the drop rules that have dropped nothing. Each rule comes with its tenant.
    pub(crate) async fn remove_idle_drops(&self, rules: &mut Vec<(&str, &DropRule)>) {
        self.0.idle_drops.remove_idle(&*self.0.backend.accounts, rules).await;
    }

    pub(crate) fn last_refusals(&self) -> &LastRefusals {
        &self.0.last_refusals
    }

    /// Tells the log and the web UI why data of a tenant were refused. `what` is a signal or an operation.
    pub(crate) fn tell_refused(&self, tenant: &str, what: &'static str, reason: &dyn std::fmt::Display) {
        self.0.last_refusals.note(tenant, self.now_ms(), &reason.to_string());
        failures::tell_refused(tenant, what, reason);
    }

    pub(crate) fn record(&self, record: AuditRecord) {
        self.0.audit.record(record);
    }

    pub(crate) fn now_ns(&self) -> i64 {
        (self.0.clock)()
    }

    pub(crate) fn now_ms(&self) -> i64 {
        self.now_ns().div_euclid(1_000_000)
    }

    pub(crate) fn started_ns(&self) -> i64 {
        self.0.started_ns
    }

    pub(crate) fn shard_of(&self, slot: Slot) -> u32 {
        self.ingest().shard_of(slot)
    }

    /// Returns once the slots of log entries at `time_ns` are settled and known here.
    pub(crate) async fn settle(&self, time_ns: i64) -> Result<(), ApiError> {
        Ok(self.ingest().settle(time_ns).await?)
    }

    /// `Err` while this node takes no requests.
    pub(crate) fn check_ready(&self) -> Result<(), ApiError> {
        self.health().serving().map_err(|reason| ApiError::NotReady { reason })
    }

    /// Refuses a request for a deleted tenant, also as one of `a|b`. Senders do not retry this status.
    pub(crate) fn check_not_deleted(&self, tenants: &str) -> Result<(), ApiError> {
        let Some(tenant) = tenants.split('|').find(|tenant| self.health().is_deleted(tenant)) else { return Ok(()) };
        Err(ApiError::Forbidden(format!(
            "the tenant {tenant:?} is deleted, and its name is locked; `trine delete tenants` shows whether you can still cancel"
        )))
    }

    /// `Err` says why this node does not serve everything yet.
    pub(crate) fn ready(&self) -> Result<(), String> {
        match self.0.access.load().mode {
            AccessMode::Unknown => self.health().ready().and(Err(READING_TOKENS.to_owned())),
            _ => self.health().ready(),
        }
    }

    /// Writes the parts of one request and counts what became of them. No parts, nothing to wait for.
    pub(crate) async fn write(&self, parts: Vec<ShardPart>) -> Result<Vec<PartOutcome>, ApiError> {
        if parts.is_empty() {
            return Ok(Vec::new());
        }
        let demoted: Vec<bool> = parts.iter().map(|part| part.demoted).collect();
        let outcomes = self.ingest().write(parts, crate::haste::take_may_wait()).await?;
        self.registry().count_outcomes(demoted.into_iter().zip(&outcomes));
        Ok(outcomes)
    }

    /// Counts facts of a request that are refused for what they are.
    pub(crate) fn reject(&self, tenant: &str, signal: Signal, reason: &'static str, facts: u64) {
        self.registry().count_rejected(signal.as_str(), reason, facts);
        self.ingest().reject(tenant, signal, reason, facts);
    }

    /// Counts samples of a tenant that the shards have taken. `kept` were sent to them, and the conflicts among these were
    /// refused.
    pub(crate) fn count_samples(&self, tenant: &str, kept: u64, conflicts: Conflicts) {
        let samples = kept.saturating_sub(conflicts.refused + conflicts.demoted);
        self.registry().count_tenant(tenant, TenantCount { samples, ..TenantCount::default() });
    }

    /// Lists a query, and opens its account.
    pub(crate) fn list(&self, tenant: &Arc<str>, language: &'static str, text: &str) -> Listed {
        self.running().enter(tenant, language, text, self.account(tenant))
    }

    fn account(&self, tenant: &Arc<str>) -> Account {
        match self.limits_of(tenant).metrics_query_bytes {
            0 => self.read().query_memory().account_for(tenant),
            bytes_max => self.read().query_memory().account_for_within(tenant, bytes_max),
        }
    }

    /// Context of a query that may run for `timeout_ms` or the server's limit, whichever is less.
    /// It is not listed and sees all data, so it is only for jobs.
    pub(crate) fn query_context(&self, tenant: &Arc<str>, timeout_ms: Option<i64>, strict: bool) -> QueryContext {
        self.listed_context(None, tenant, Restrictions::NONE, timeout_ms, strict)
    }

    /// The same with the restrictions of a request, and with its account if it is listed.
    pub(crate) fn listed_context(
        &self,
        listed: Option<&Listed>,
        tenant: &Arc<str>,
        restrictions: Restrictions,
        timeout_ms: Option<i64>,
        strict: bool,
    ) -> QueryContext {
        let memory = listed.map_or_else(|| self.account(tenant), |listed| listed.memory().clone());
        let wanted = timeout_ms.map(|ms| std::time::Duration::from_millis(u64::try_from(ms).unwrap_or(0)));
        let deadline = Instant::now() + self.config().query_timeout(wanted);
        QueryContext {
            tenant: Arc::clone(tenant),
            restrictions,
            deadline,
            strict,
            no_cache: false,
            count_steps: false,
            slots: self.read().query_slots(),
            memory,
        }
    }
}

impl std::fmt::Debug for Api {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Api").field("config", self.config()).finish_non_exhaustive()
    }
}
