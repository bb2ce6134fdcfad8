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

use bytes::Bytes;
use tokio::sync::Semaphore;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{Instant, sleep};
use tracing::debug;
use trine_query::savings::KeepRule;

use self::drive::{Drive, Trouble};
use self::survey::Report;
use crate::context::NodeContext;
use crate::ingest::router::Router;
use crate::integrity::ledger::NodeLedger;
use crate::meta::MetaState;
use crate::scatter::ClusterScatter;
use crate::shard::{Expiry, ShardHandle};

/// Interval at which a node looks for work.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// The position of a rule is deleted when two sweeps in a row find no such rule.
const SWEEP_EVERY: Duration = Duration::from_secs(3600);
/// Max windows that a node copies at a time.
const TURNS_MAX: usize = 2;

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

    /// Works until the task is aborted.
    pub(crate) async fn run(self: Arc<Self>, expiry: Arc<Expiry>) {
        tokio::join!(self.follow_tenants(), self.watch(&expiry), self.sweep());
    }

    /// Keeps one task for each tenant with rules. A task ends by itself after the last rule.
    async fn follow_tenants(self: &Arc<Self>) {
        if self.context.config.ruler.no_rules {
            return;
        }
        let (mut tasks, mut running) = (JoinSet::new(), BTreeMap::<String, AbortHandle>::new());
        loop {
            sleep(LOOK_EVERY).await;
            while tasks.try_join_next().is_some() {}
            running.retain(|_, task| !task.is_finished());
            for (tenant, _) in rules_of(&self.context.meta()) {
                if !running.contains_key(tenant) {
                    let drive = Drive { copier: self.clone(), tenant: tenant.into() };
                    running.insert(tenant.to_owned(), tasks.spawn(drive.run()));
                }
            }
        }
    }

    /// Deletes the positions of removed rules.
    async fn sweep(&self) {
        let mut unused = BTreeSet::new();
        loop {
            sleep(SWEEP_EVERY).await;
            let (before, rules) = (std::mem::take(&mut unused), rule_ids(&self.context.meta()));
            for handle in self.led() {
                for (rule, saved) in position::read(&handle).await.unwrap_or_default() {
                    if rules.contains(&rule) {
                        continue;
                    }
                    unused.insert(rule);
                    if before.contains(&rule)
                        && let Err(error) =
                            position::write(&self.context, (rule, handle.shard), saved, Bytes::new()).await
                    {
                        debug!(shard = handle.shard, %error, "the position of a removed keep rule stays until the next sweep");
                    }
                }
            }
        }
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
