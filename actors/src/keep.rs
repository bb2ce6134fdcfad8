//! Keep rules: the leader of each shard copies the matching traces and their lines into the tenant's companion (ADR 0054).
mod copy;
mod drive;
mod pass;
mod position;
mod survey;
mod window;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::Semaphore;
use tokio::time::Instant;
use trine_query::savings::KeepRule;

use self::drive::{Drive, Trouble};
use self::position::Position;
use self::survey::Report;
use crate::context::NodeContext;
use crate::host::level::Level;
use crate::ingest::router::Router;
use crate::integrity::ledger::NodeLedger;
use crate::jobs::{InRestore, JobSpec, Jobs, Owner, Situation, cursor};
use crate::meta::MetaState;
use crate::scatter::ClusterScatter;
use crate::shard::{Expiry, ShardHandle};

/// Interval at which a node looks for work.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// Max windows that a node copies at a time.
const TURNS_MAX: usize = 2;

/// A position must not pass traces that a restore has yet to bring.
const COPY: JobSpec =
    JobSpec { name: "keep", owner: Owner::ShardLeader, level: Level::THIRD, in_restore: InRestore::WaitsForData };

/// The id of a rule, and a shard.
type Place = (u64, u32);

/// Copies for the shards that this node leads, and knows the progress of all.
pub(crate) struct Copier {
    context: Arc<NodeContext>,
    router: Router,
    ledger: Arc<NodeLedger>,
    scatter: ClusterScatter,
    /// A search keeps its slot of the query pool while lines are copied, so searches take at most half of the slots.
    turns: Semaphore,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// Failures on this node.
    troubles: BTreeMap<Place, Trouble>,
    /// The last data that each rule has left out on this node, and the count of such windows.
    gaps: BTreeMap<u64, (Instant, String)>,
    gaps_count: u64,
    /// The last answers of all leaders.
    reports: BTreeMap<Place, Report>,
}

/// All rules, each with its tenant.
fn rules_of(meta: &MetaState) -> Vec<(&str, &KeepRule)> {
    meta.savings.iter().flat_map(|(tenant, own)| own.keep.iter().map(move |rule| (tenant.as_str(), rule))).collect()
}

fn rule_ids(meta: &MetaState) -> BTreeSet<u64> {
    rules_of(meta).into_iter().map(|(_, rule)| rule.id).collect()
}

/// Starts the jobs that copy, that tell `expiry` the progress, and that forget removed rules.
pub(crate) fn start(jobs: &Jobs, copier: &Arc<Copier>, expiry: Arc<Expiry>) {
    let (own, driven, job) = (copier.clone(), copier.clone(), jobs.job(COPY));
    jobs.each_with(COPY, move |now| own.tenants(now), move |tenant| Drive::new(driven.clone(), tenant, job.clone()));
    jobs.supervise_with(JobSpec::always("keep_progress"), copier.clone(), move |copier: Arc<Copier>, job| {
        copier.watch(expiry.clone(), job)
    });
    let context = copier.context.clone();
    cursor::start_sweep::<Position>(jobs, "keep_sweep", &copier.context, move || Some(rule_ids(&context.meta())));
}

impl Copier {
    pub(crate) fn new(
        context: Arc<NodeContext>,
        router: Router,
        ledger: Arc<NodeLedger>,
        scatter: ClusterScatter,
    ) -> Self {
        let turns = Semaphore::new(context.config.pool_threads.clamp(1, TURNS_MAX));
        Self { context, router, ledger, scatter, turns, state: Mutex::default() }
    }

    /// The tenants with rules. Each has one task for all shards, so that these share a search.
    fn tenants(&self, now: &Situation) -> Vec<Arc<str>> {
        if self.context.config.ruler.no_rules {
            return Vec::new();
        }
        let keeping = now.meta.savings.iter().filter(|(_, own)| !own.keep.is_empty());
        keeping.map(|(tenant, _)| Arc::from(tenant.as_str())).collect()
    }

    /// Windows in which a rule has left data out since the process started.
    pub(crate) fn gaps_count(&self) -> u64 {
        self.state().gaps_count
    }

    fn led(&self) -> Vec<ShardHandle> {
        self.context.handles().values().filter(|handle| handle.group.is_leader()).cloned().collect()
    }

    /// The time that the nodes agree on. One clock that is ahead would skip traces.
    fn now_ms(&self) -> Option<i64> {
        i64::try_from(self.context.clocks.median_ms(self.context.meta().nodes_in_use())?).ok()
    }

    /// Whether a wrong clock has left this position.
    fn is_future(&self, until_ms: i64) -> bool {
        let now_ms = self.context.clocks.settled_ms(self.context.meta().nodes_in_use());
        now_ms.is_some_and(|now_ms| until_ms.unsigned_abs() > now_ms)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
