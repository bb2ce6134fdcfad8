//! Rules: each group is evaluated once per cluster, by the leader of the shard that has the slot of the group.
//!
//! A group needs no election of its own. When the leader of its shard changes, the next one reads the group's state from the
//! shard's registers and continues with the next evaluation time.
mod backfill;
mod changes;
mod drive;
mod ended;
mod env;
mod key;
mod labels;
mod lines;
pub mod notifier;
mod outage;
mod past;
mod places;
mod progress;
mod refusals;
mod restore;
mod results;
mod saved;
mod share;
mod silences;
#[cfg(test)]
mod simulation;
mod states;
mod throttle;
mod time;
mod times;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use arc_swap::{ArcSwap, ArcSwapOption};
use futures::FutureExt;
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::Instant;
use tracing::warn;
use trine_collect::config::{Loaded, RemoteWrites};
use trine_collect::live::Configuration;
use trine_collect::panics::{ChildPanics, RESTART_PAUSE};
use trine_collect::scrape::Unstored;
use trine_query::go::template::url_encode;
use trine_query::memory::Account;
use trine_query::panics;
use trine_query::rules::bulk::in_bulk;
use trine_query::rules::evaluate::{GroupState, PlannedGroup, Surroundings};
use trine_query::rules::group::{Group, Kind, Language, read_stored_group};
use trine_query::rules::overlay::Overlay;
use trine_query::scatter::{QueryContext, Restrictions};
use trine_store::fair::Pool;

use crate::config::{RulerClock, RulerConfig};
use crate::context::NodeContext;
use crate::context::registers::{ClusterRegisters, RegisterError};
use crate::error::WriteError;
use crate::gossip::Peer;
use crate::ingest::router::{Haste, Router};
use crate::ingest::spread::Spreader;
use crate::integrity::ledger::NodeLedger;
use crate::jobs::{Job, JobSpec, Jobs};
use crate::meta::{StoredGroup, StoredGroups};
use crate::scatter::ClusterScatter;
use crate::shard::ShardHandle;
pub use backfill::{BackfillError, BackfillWish};
use drive::Drive;
use key::{GroupKey, Source};
use labels::Differing;
use notifier::{Notifier, QueueLimits};
use outage::{Cadence, Outage};
pub use past::{Backtest, PastRules, TooMany};
use places::{Lanes, Places};
use refusals::Refusals;
use saved::Saved;
pub use silences::SilenceError;
pub use states::{GroupCounts, Last, RuledGroup, Shown};
use throttle::Throttle;

/// Time for which the files of two nodes may differ, because they change one after the other.
const FILES_PATIENCE: Duration = Duration::from_secs(60);
/// Interval at which a node looks which groups it owns. Each look also measures the lateness of the runtime.
const LOOK_EVERY: Duration = throttle::TICK;
/// Groups of a tenant that write results or states at a time. Thousands would fill the shards' queues in front of other writes.
/// With syncs of 500 ms, this still allows 7,000 groups a minute.
const WRITES_OF_TENANT: usize = 128;
/// Usual size of one write of many results. A large group would take all the memory for writes in flight.
const WRITE_BYTES: usize = 2 << 20;

/// Panics of groups outside of their rules, and of the senders of alerts.
static PANICS: ChildPanics = ChildPanics::none();

/// Everything besides the rules that their evaluation depends on.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Around {
    /// Interval of groups without their own, in ms.
    interval_ms: u64,
    cadence: Cadence,
    external_labels: Arc<BTreeMap<String, String>>,
    external_url: Arc<str>,
}

impl Around {
    /// Keeps an equal value, which lets running groups continue.
    fn or_equal(self, before: &Arc<Self>) -> Arc<Self> {
        if **before == self { before.clone() } else { Arc::new(self) }
    }

    /// A link to the view of an expression. For PromQL and the default tenant, it is the one that Prometheus makes.
    fn link(&self, tenant: &str, language: Language, expr: &str) -> String {
        let (base, expr) = (self.external_url.trim_end_matches('/'), url_encode(expr));
        let tenant = if tenant == "default" { String::new() } else { format!("&tenant={}", url_encode(tenant)) };
        match language {
            Language::PromQl => format!("{base}/graph?g0.expr={expr}&g0.tab=1{tenant}"),
            Language::LogQl => format!("{base}/ui/logs?q={expr}{tenant}"),
        }
    }
}

/// Groups that the cluster has to evaluate.
#[derive(Debug, Default)]
pub(crate) struct Wanted {
    groups: BTreeMap<GroupKey, Arc<PlannedGroup>>,
    /// The texts of the stored ones, so that a change reads only the changed groups.
    texts: BTreeMap<GroupKey, Arc<StoredGroup>>,
    around: Arc<Around>,
    /// Takes the place of `around` for tenants with recording rules. Their intervals must not restart or delay others' groups.
    of_tenants: BTreeMap<Arc<str>, Arc<Around>>,
    /// The receivers of the same configuration as the groups and the external labels.
    remote_write: Arc<RemoteWrites>,
}

impl Wanted {
    fn around_of(&self, tenant: &str) -> &Arc<Around> {
        self.of_tenants.get(tenant).unwrap_or(&self.around)
    }
}

/// The longest interval of each tenant's recording rules. `interval_ms` is that of groups without their own.
fn recording_intervals_ms(groups: &BTreeMap<GroupKey, Arc<PlannedGroup>>, interval_ms: u64) -> BTreeMap<Arc<str>, u64> {
    let mut out = BTreeMap::new();
    for (key, planned) in groups {
        if planned.group.rules.iter().any(|rule| matches!(rule.kind, Kind::Record(_))) {
            let longest_ms = out.entry(key.tenant.clone()).or_insert(0);
            *longest_ms = planned.group.interval_ms.unwrap_or(interval_ms).max(*longest_ms);
        }
    }
    out
}

/// Evaluates the groups that this node owns.
pub(crate) struct Ruler {
    context: Arc<NodeContext>,
    config: RulerConfig,
    router: Router,
    ledger: Arc<NodeLedger>,
    scatter: ClusterScatter,
    registers: ClusterRegisters,
    /// Room in the registers, by shard.
    registers_pools: Mutex<BTreeMap<u32, Pool>>,
    spreader: Arc<Spreader>,
    lanes: Lanes,
    throttle: Throttle,
    writing: Places,
    past_places: Pool,
    pub(crate) configuration: Configuration,
    pub(crate) notifier: Notifier,
    /// Stale markers of deleted groups.
    pub(crate) unstored: Unstored,
    wanted: ArcSwap<Wanted>,
    started_ms: i64,
    outage: ArcSwapOption<Outage>,
    /// Groups that this node evaluates.
    shown: Mutex<BTreeMap<GroupKey, Arc<Shown>>>,
    /// Nodes that have had other configuration files for a while.
    strangers: Mutex<Vec<String>>,
}

/// A group that is being evaluated. Dropping it ends that.
struct Running {
    group: Arc<PlannedGroup>,
    around: Arc<Around>,
    shown: Arc<Shown>,
    task: JoinHandle<()>,
}

impl Drop for Running {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// Starts the jobs of rules. They are apart, so that the panic of one leaves the others running.
pub(crate) fn start(jobs: &Jobs, ruler: &Arc<Ruler>) {
    let rules = JobSpec::always("rules");
    jobs.job(rules).adopt(&PANICS);
    jobs.supervise_with(rules, ruler.clone(), Ruler::evaluate_own);
    jobs.supervise_with(JobSpec::always("backfills"), ruler.clone(), Ruler::backfills);
    jobs.supervise_with(JobSpec::always("configuration"), ruler.clone(), |ruler: Arc<Ruler>, job: Job| async move {
        ruler.configuration.follow(move || job.succeed()).await
    });
    // A restart counts as a short outage, and not as one since the start of the node.
    let is_restart = AtomicBool::new(false);
    jobs.supervise_with(JobSpec::always("outages"), ruler.clone(), move |ruler: Arc<Ruler>, job| {
        let since_ms = if is_restart.swap(true, Ordering::Relaxed) { ruler.clock().now_ms() } else { ruler.started_ms };
        ruler.watch_outages(since_ms, job)
    });
}

impl Ruler {
    pub(crate) fn new(
        context: Arc<NodeContext>,
        router: Router,
        ledger: Arc<NodeLedger>,
        scatter: ClusterScatter,
        spreader: Arc<Spreader>,
    ) -> Self {
        let config = context.config.ruler.clone();
        Self {
            router,
            ledger,
            scatter,
            registers: ClusterRegisters::new(context.clone()),
            registers_pools: Mutex::default(),
            spreader,
            lanes: Lanes::new(context.config.pool_threads.max(2)),
            throttle: Throttle::new(context.config.pool_threads.max(2)),
            writing: Places::new(WRITES_OF_TENANT),
            past_places: Pool::new(past::PLACES),
            configuration: config
                .operator
                .iter()
                .cloned()
                .fold(Configuration::new(config.config_file.clone()), Configuration::with_kubernetes)
                .with_kubeconfig(config.kubeconfig_file.clone()),
            notifier: Notifier::new(QueueLimits::default()),
            unstored: Unstored::default(),
            wanted: ArcSwap::default(),
            started_ms: config.clock.now_ms(),
            outage: ArcSwapOption::empty(),
            shown: Mutex::default(),
            strangers: Mutex::default(),
            config,
            context,
        }
    }

    /// Evaluates groups until the task is aborted.
    async fn evaluate_own(self: Arc<Self>, job: Job) {
        // The groups of a run that has panicked have ended with it.
        self.shown().clear();
        let mut ending = JoinSet::new();
        let mut configured = self.configuration.subscribe();
        let mut stored = None;
        let mut differing = Differing::default();
        let mut same_since = Instant::now();
        let mut is_missing = false;
        let mut running: BTreeMap<GroupKey, Running> = BTreeMap::new();
        let mut looks = tokio::time::interval(LOOK_EVERY);
        looks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        loop {
            let lateness = looks.tick().await.elapsed();
            self.throttle.tick(lateness, self.is_shared());
            let groups = self.context.meta().rules.clone();
            let changes = (groups.changes(), self.context.meta().tenant_deletions.changes);
            let is_new = configured.has_changed().unwrap_or(false) | differing.look(&self.context.live());
            let was_missing = std::mem::replace(&mut is_missing, self.configuration.is_missing());
            if is_new || was_missing != is_missing || stored != Some(changes) {
                stored = Some(changes);
                let loaded = configured.borrow_and_update().clone();
                if let Some(gossip) = self.context.gossip.get() {
                    let announced = if is_missing { Peer::UNCONFIGURED.to_owned() } else { labels::announced(&loaded) };
                    gossip.announce_labels(&announced);
                }
                let external_labels = differing.without(&loaded.config.global.external_labels);
                // A single group may have thousands of rules to read.
                in_bulk(usize::MAX, || self.want(&loaded, external_labels, &groups));
            }
            let groups_count = self.wanted.load().groups.len();
            in_bulk(groups_count, || self.settle(&mut running, &mut ending));
            while ending.try_join_next().is_some() {}
            let strangers = labels::other_files(&self.context.live(), self.context.node_id());
            if strangers.is_empty() {
                same_since = Instant::now();
            }
            let is_long = same_since.elapsed() > FILES_PATIENCE;
            *self.strangers() = if is_long { strangers } else { Vec::new() };
            job.succeed();
        }
    }

    /// Whether several tenants use this node. The probe for outages runs as a rule of `prometheus.tenant`, but is no use.
    fn is_shared(&self) -> bool {
        let own = self.config.tenant.as_str();
        let has_rules = self.wanted.load().groups.keys().any(|key| *key.tenant == *own);
        self.context.query_slots.is_shared((!has_rules).then_some(own))
    }

    fn strangers(&self) -> MutexGuard<'_, Vec<String>> {
        self.strangers.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Names of the nodes that have had other configuration files for a while. Groups that are not in their files are not evaluated
    /// there.
    pub(crate) fn other_files(&self) -> Vec<String> {
        self.strangers().clone()
    }

    /// Notes which groups there are, and where their alerts go.
    fn want(&self, loaded: &Loaded, external_labels: BTreeMap<String, String>, stored: &StoredGroups) {
        let global = &loaded.config.global;
        let was_unheard = self.is_unheard();
        let mut alerting = loaded.config.alerting.clone();
        alerting.alertmanagers.extend(self.config.alertmanagers.clone());
        if let Err(error) = self.notifier.apply(&external_labels, &alerting) {
            warn!(%error, "some Alertmanagers of the configuration cannot be used, alerts go to the others");
        }
        let before = self.wanted.load_full();
        let mut groups = BTreeMap::new();
        let mut add = |key: GroupKey, language: Language, group: &Group| {
            // A deleted tenant gets no data, so its alerts would fire falsely.
            if self.context.meta().tenant_deletions.lock(&key.tenant).is_some() {
                return;
            }
            let known = before.groups.get(&key).filter(|known| known.group == *group);
            let plan = || {
                panics::provoke("plan", group.name.as_bytes());
                Arc::new(PlannedGroup::new(group.clone(), language))
            };
            match panics::contain(|| known.cloned().unwrap_or_else(plan)) {
                Ok(planned) => drop(groups.insert(key, planned)),
                Err(error) => warn!(tenant = &*key.tenant, group = key.name, %error, "a rule group does not run"),
            }
        };
        let offset_ms = Some(global.rule_query_offset.0).filter(|ms| *ms > 0);
        let tenant: Arc<str> = Arc::from(self.config.tenant.as_str());
        let files = if self.config.no_rules { &[] } else { &loaded.rule_files[..] };
        for file in files {
            for group in &file.groups {
                let source = Source::File(file.path.display().to_string());
                let key = GroupKey { tenant: tenant.clone(), source, name: group.name.clone() };
                let query_offset_ms = group.query_offset_ms.or(offset_ms);
                add(key, Language::PromQl, &Group { query_offset_ms, ..group.clone() });
            }
        }
        let mut texts = BTreeMap::new();
        for stored in stored.iter() {
            if self.config.no_rules {
                warn!(stored.tenant, stored.namespace, stored.name, "a rule group does not run because of --no-rules");
                continue;
            }
            let language = if stored.language == LOGQL { Language::LogQl } else { Language::PromQl };
            let source = Source::Api(language, stored.namespace.clone());
            let key = GroupKey { tenant: Arc::from(stored.tenant.as_str()), source, name: stored.name.clone() };
            texts.insert(key.clone(), stored.clone());
            if before.texts.get(&key) == Some(stored)
                && let Some(known) = before.groups.get(&key)
            {
                add(key, language, &known.group);
                continue;
            }
            match panics::contain(|| read_stored_group(&stored.text, language)) {
                Ok(Ok(group)) => add(key, language, &group),
                Ok(Err(error)) => warn!(group = stored.name, ?error, "a stored rule group cannot be read"),
                Err(error) => warn!(group = stored.name, %error, "a stored rule group cannot be read"),
            }
        }
        let interval_ms = global.evaluation_interval.0;
        let scrapes_ms: Vec<u64> = loaded.config.scrape_configs.iter().map(|job| job.scrape_interval.0).collect();
        let around = Around {
            interval_ms,
            cadence: Cadence::new(&scrapes_ms, 0),
            external_labels: Arc::new(external_labels),
            external_url: Arc::from(self.external_url()),
        };
        let mut of_tenants = BTreeMap::new();
        for (tenant, recording_ms) in recording_intervals_ms(&groups, interval_ms) {
            let own = Around { cadence: Cadence::new(&scrapes_ms, recording_ms), ..around.clone() };
            let own = own.or_equal(before.around_of(&tenant));
            of_tenants.insert(tenant, own);
        }
        let around = around.or_equal(&before.around);
        let remote_write = Arc::new(loaded.remote_write.clone());
        self.wanted.store(Arc::new(Wanted { groups, texts, around, of_tenants, remote_write }));
        if self.is_unheard() && !was_unheard {
            warn!("{}", SilenceError::NotConfigured);
        }
    }

    /// Whether there are alerting rules, but no Alertmanager is configured.
    fn is_unheard(&self) -> bool {
        let wanted = self.wanted.load();
        let mut rules = wanted.groups.values().flat_map(|planned| &planned.group.rules);
        self.notifier.clients(&self.config.tenant).is_empty() && rules.any(|rule| !matches!(rule.kind, Kind::Record(_)))
    }

    fn external_url(&self) -> String {
        match self.config.external_url.as_str() {
            "" => format!("http://{}", self.context.config.http_advertise),
            url => url.to_owned(),
        }
    }

    /// Starts and ends the evaluation of groups, so that this node evaluates what it owns.
    fn settle(self: &Arc<Self>, running: &mut BTreeMap<GroupKey, Running>, ending: &mut JoinSet<bool>) {
        let wanted = self.wanted.load_full();
        let handles = self.context.handles();
        let leads = |key: &GroupKey| {
            let handle = handles.get(&self.context.shard_of(key.slot()));
            let has_slot =
                |handle: &ShardHandle| handle.view().share().is_none_or(|share| share.slots().contains(key.slot()));
            handle.is_some_and(|handle| handle.group.is_leader() && has_slot(handle))
        };
        let before = running.len();
        for (key, group) in running.iter().filter(|(key, _)| !wanted.groups.contains_key(key) && leads(key)) {
            let interval_ms = group.group.group.interval_ms.unwrap_or(group.around.interval_ms);
            ending.spawn(PANICS.contain(self.clone().end(key.clone(), group.shown.state(), interval_ms)));
        }
        running.retain(|key, group| wanted.groups.contains_key(key) && !group.task.is_finished() && leads(key));
        let mut has_changed = running.len() != before;
        for (key, group) in &wanted.groups {
            let known = running.get(key);
            let around = wanted.around_of(&key.tenant);
            let is_same =
                known.is_some_and(|known| Arc::ptr_eq(&known.group, group) && Arc::ptr_eq(&known.around, around));
            if is_same || !leads(key) {
                continue;
            }
            let state = known.and_then(|known| known.shown.carried(group, &known.group));
            running.remove(key);
            running.insert(key.clone(), self.start(key, group, around, state));
            has_changed = true;
        }
        if has_changed {
            *self.shown() = running.iter().map(|(key, running)| (key.clone(), running.shown.clone())).collect();
        }
    }

    fn start(
        self: &Arc<Self>,
        key: &GroupKey,
        group: &Arc<PlannedGroup>,
        around: &Arc<Around>,
        state: Option<GroupState>,
    ) -> Running {
        let copy = state.as_ref().map(|state| in_bulk(state.items(), || state.clone()));
        let shown = Arc::new(Shown::new(group.clone(), copy.unwrap_or_default()));
        let drive = Drive::new(self.clone(), key.clone(), group.clone(), around.clone(), shown.clone());
        let task = tokio::spawn(async move {
            // The next look starts the group again if this node still owns it.
            if !PANICS.contain(drive.run(state).map(drop)).await {
                tokio::time::sleep(RESTART_PAUSE).await;
            }
        });
        Running { group: group.clone(), around: around.clone(), shown, task }
    }

    /// Forgets the state of a group that is gone, and ends those of its series that no other group continues.
    async fn end(self: Arc<Self>, key: GroupKey, state: Arc<GroupState>, interval_ms: u64) {
        let shard = self.context.shard_of(key.slot());
        let pool = env::RuleEnv::registers_pool(&*self, shard);
        match Saved::new(self.registers.clone(), shard, &key, &pool).delete().await {
            Ok(()) | Err(RegisterError::Level) => {}
            Err(error) => warn!(group = key.name, %error, "the state of a deleted group stays"),
        }
        // The markers come two intervals later, and would bring the labels of a deleted tenant to the next one.
        if self.context.meta().tenant_deletions.refuses_writes(&key.tenant) {
            return;
        }
        let ended_ms = self.clock().now_ms();
        let _promise = self.unstored.promise(ended_ms);
        let now_ms = ended_ms + 2 * interval_ms as i64;
        // A smaller tenant must not wait two intervals for the memory. The series then end with the lookback time.
        if drive::unless_yielding(&state, self.clock().reach(now_ms)).await.is_none() {
            return;
        }
        let series = state.rules.iter().flat_map(|rule| &rule.written);
        let markers = match ended::markers(&self, &key.tenant, series, (ended_ms, now_ms)).await {
            Ok(markers) => markers,
            Err(error) => {
                warn!(group = key.name, %error, "the series of a deleted group end only with the lookback time");
                return;
            }
        };
        let parts =
            in_bulk(markers.len(), || results::parts(&key.tenant, &markers, |slot| self.context.shard_of(slot)));
        if !parts.is_empty()
            && let Err(error) = self.write(parts).await
        {
            warn!(group = key.name, %error, "the series of a deleted group end only with the lookback time");
        }
    }

    /// Surroundings of the evaluations for a tenant. Each query may take as long as `patience`.
    fn surroundings(&self, tenant: &Arc<str>, around: &Around, patience: Duration) -> Surroundings {
        let ctx = QueryContext {
            tenant: tenant.clone(),
            restrictions: Restrictions::NONE,
            // Each query gets its own.
            deadline: Instant::now().into_std(),
            strict: true,
            no_cache: false,
            count_steps: false,
            slots: self.context.query_slots.clone(),
            memory: self.context.budget.rule_queries.account_for(tenant),
        };
        Surroundings {
            ctx,
            patience,
            overlay: Arc::new(Overlay::before(Arc::new(self.scatter.clone()))),
            external_labels: around.external_labels.clone(),
            external_url: around.external_url.clone(),
            // The states of live rules bring their own claims.
            state_memory: Account::unbounded(),
        }
    }

    fn clock(&self) -> &RulerClock {
        &self.config.clock
    }

    fn shown(&self) -> MutexGuard<'_, BTreeMap<GroupKey, Arc<Shown>>> {
        self.shown.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Stores results. [`WriteError::Invalid`]: the shards have left some out.
    async fn write(&self, parts: Vec<(u32, bytes::Bytes)>) -> Result<(), WriteError> {
        let refusals = self.offer(&parts, Haste::AtOnce).await?;
        refusals.first().map_or(Ok(()), |reason| Err(WriteError::Invalid { reason: reason.to_owned() }))
    }

    /// Stores results, which count as received by this node. Returns those that the shards have left out.
    async fn offer(&self, parts: &[(u32, bytes::Bytes)], haste: Haste) -> Result<Refusals, WriteError> {
        let mut refusals = Refusals::default();
        let bytes: usize = parts.iter().map(|(_, part)| part.len()).sum();
        let writes = bytes.div_ceil(WRITE_BYTES).max(1);
        let haste = if writes > 1 { Haste::AtOnce } else { haste };
        for parts in parts.chunks(parts.len().div_ceil(writes).max(1)) {
            let on_their_way = self.ledger.intake.begin(parts.iter().map(|(_, part)| part));
            let outcomes = self.router.write(parts.to_vec(), haste).await?;
            on_their_way.acknowledge(&outcomes);
            parts.iter().zip(&outcomes).for_each(|((_, part), outcome)| refusals.note(part, outcome));
        }
        Ok(refusals)
    }
}

/// Number of PromQL in stored groups.
pub const PROMQL: u8 = 1;
/// Number of LogQL in stored groups.
pub const LOGQL: u8 = 2;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn links_lead_to_the_graph_of_the_expression() {
        let around = Around { external_url: Arc::from("http://prometheus.example/p/"), ..Around::default() };
        assert_eq!(
            around.link("default", Language::PromQl, "rate(a{b=\"é\"}[5m]) > 1"),
            "http://prometheus.example/p/graph?g0.expr=rate%28a%7Bb%3D%22%C3%A9%22%7D%5B5m%5D%29+%3E+1&g0.tab=1"
        );
        assert_eq!(
            around.link("a(1)", Language::LogQl, "x"),
            "http://prometheus.example/p/ui/logs?q=x&tenant=a%281%29"
        );
    }
}
