//! Services of a node for the groups that it evaluates. The ruler has them, and so does a simulation of a cluster.
use std::sync::{Arc, PoisonError};
use std::time::Duration;

use futures::future::BoxFuture;
use tokio::time::Instant;
use trine_query::rules::bulk::in_bulk;
use trine_query::rules::evaluate::{Evaluation, PlannedGroup, Surroundings};
use trine_query::rules::overlay::Overlay;
use trine_store::fair::Pool;
use trine_store::model::Slot;

use super::changes::Changes;
use super::notifier::Notification;
use super::outage::Outage;
use super::places::Place;
use super::refusals::Refusals;
use super::{Around, Ruler, results, share, throttle};
use crate::context::registers::{ClusterRegisters, Register, RegisterChange, RegisterError};
use crate::error::WriteError;
use crate::ingest::router::Haste;

/// Pause between two tries while a shard or a majority is missing.
const RETRY_PAUSE: Duration = Duration::from_millis(500);
/// Time for which the Alertmanagers' answers are awaited.
const ANSWER_PATIENCE: Duration = Duration::from_secs(60);

/// Registers of the shards that a node leads.
pub(super) trait Registers: Send + Sync + 'static {
    fn read(&self, shard: u32, prefix: &[u8]) -> impl Future<Output = Result<Vec<Register>, RegisterError>> + Send;

    /// Returns the version of the new value.
    fn write(&self, shard: u32, change: RegisterChange) -> impl Future<Output = Result<u64, RegisterError>> + Send;
}

impl Registers for ClusterRegisters {
    async fn read(&self, shard: u32, prefix: &[u8]) -> Result<Vec<Register>, RegisterError> {
        Self::read(self, shard, prefix).await
    }

    async fn write(&self, shard: u32, change: RegisterChange) -> Result<u64, RegisterError> {
        Self::write(self, shard, change).await
    }
}

/// A node, as one group sees it.
pub(super) trait RuleEnv: Send + Sync + 'static {
    type Registers: Registers;

    /// Unix time in ms by the clock of the node.
    fn now_ms(&self) -> i64;

    /// Returns once the clock shows a time.
    fn reach(&self, time_ms: i64) -> impl Future<Output = ()> + Send;

    /// Waits before another try.
    fn pause(&self) -> impl Future<Output = ()> + Send;

    /// Does the work of an evaluation once there is a place for it. It may be dropped and begun again. `usual` is the time that it
    /// took before.
    fn in_place<'a, T: Send + 'a>(
        &'a self,
        tenant: &'a Arc<str>,
        usual: Duration,
        work: impl Fn() -> BoxFuture<'a, T> + Send + 'a,
    ) -> BoxFuture<'a, T>;

    /// Counts the cost of an evaluation that took `ran`. Call it in its place, so that the tenant's next group sees it.
    fn charge(&self, _tenant: &Arc<str>, _evaluation: &Evaluation, _ran: Duration) {}

    /// Waits for the tenant's turn to write results or a state.
    fn turn_to_write(&self, tenant: &Arc<str>) -> impl Future<Output = Option<Place<'_>>> + Send;

    /// The memory for the states of all rules.
    fn state_pool(&self) -> Pool;

    /// The room in the registers of a shard.
    fn registers_pool(&self, shard: u32) -> Pool;

    /// Waits, at most until the deadline, while the tenant has many alerts in the queues.
    fn room_to_send(&self, tenant: &str, deadline: Instant) -> impl Future<Output = ()> + Send;

    /// Unix ms at which the node started.
    fn started_ms(&self) -> i64;

    /// The last outage of the cluster that the node has noticed.
    fn outage(&self) -> Option<Outage>;

    fn shard_of(&self, slot: Slot) -> u32;

    fn registers(&self) -> Self::Registers;

    /// Surroundings of one evaluation, whose queries may miss later writes. Each query may take as long as `patience`.
    fn surroundings(&self, tenant: &Arc<str>, around: &Around, patience: Duration) -> Surroundings;

    /// Counts an evaluation as a read of its data.
    fn note(&self, _tenant: &str, _group: &PlannedGroup) {}

    /// Whether a majority confirms that the node leads a shard.
    fn leads(&self, shard: u32) -> impl Future<Output = bool> + Send;

    /// Stores the samples of an evaluation, and log lines about alerts. A sample that is stored for the same time stays.
    fn store(
        &self,
        evaluation: &Evaluation,
        changes: &Changes<'_>,
    ) -> impl Future<Output = Result<Refusals, WriteError>> + Send;

    /// Sends alerts, and says later which ones every Alertmanager has accepted.
    fn send(&self, alerts: Vec<Notification>, accepted: impl FnOnce(Vec<bool>) + Send + 'static);

    /// Tenant whose alerts do not name it.
    fn own_tenant(&self) -> &str;
}

impl RuleEnv for Ruler {
    type Registers = ClusterRegisters;

    fn now_ms(&self) -> i64 {
        self.clock().now_ms()
    }

    async fn reach(&self, time_ms: i64) {
        self.clock().reach(time_ms).await;
    }

    async fn pause(&self) {
        tokio::time::sleep(RETRY_PAUSE).await;
    }

    fn in_place<'a, T: Send + 'a>(
        &'a self,
        tenant: &'a Arc<str>,
        usual: Duration,
        work: impl Fn() -> BoxFuture<'a, T> + Send + 'a,
    ) -> BoxFuture<'a, T> {
        Box::pin(self.lanes.run(tenant, usual, &self.throttle, work))
    }

    fn charge(&self, tenant: &Arc<str>, evaluation: &Evaluation, ran: Duration) {
        if self.throttle.is_on() {
            // Small queries are slow on a late node, too. Their time is no cost.
            let queries_s = if self.context.query_slots.has_busy_rules(tenant) { ran.as_secs_f64() } else { 0.0 };
            self.throttle.charge(tenant, throttle::cost_s(evaluation).max(queries_s));
        }
    }

    async fn turn_to_write(&self, tenant: &Arc<str>) -> Option<Place<'_>> {
        Some(self.writing.take(tenant).await)
    }

    fn state_pool(&self) -> Pool {
        self.context.budget.rules.clone()
    }

    fn registers_pool(&self, shard: u32) -> Pool {
        let mut pools = self.registers_pools.lock().unwrap_or_else(PoisonError::into_inner);
        pools.entry(shard).or_insert_with(|| Pool::new(share::LIMIT)).clone()
    }

    async fn room_to_send(&self, tenant: &str, deadline: Instant) {
        self.notifier.room(tenant, deadline).await;
    }

    fn started_ms(&self) -> i64 {
        self.started_ms
    }

    fn outage(&self) -> Option<Outage> {
        self.outage.load().as_deref().copied()
    }

    fn shard_of(&self, slot: Slot) -> u32 {
        self.context.shard_of(slot)
    }

    fn registers(&self) -> ClusterRegisters {
        self.registers.clone()
    }

    fn surroundings(&self, tenant: &Arc<str>, around: &Around, patience: Duration) -> Surroundings {
        // Rules find the results of earlier rules in the overlay, so the whole group needs only one confirmation.
        let overlay = Arc::new(Overlay::before(Arc::new(self.scatter.as_of_now())));
        Surroundings { overlay, ..Self::surroundings(self, tenant, around, patience) }
    }

    fn note(&self, tenant: &str, group: &PlannedGroup) {
        if let Some(notes) = self.context.notes.get() {
            notes.note_rules(tenant, group.language, &group.group.rules);
        }
    }

    async fn leads(&self, shard: u32) -> bool {
        let (views, _) = self.context.confirmed_views(&[shard]).await;
        !views.is_empty()
    }

    async fn store(&self, evaluation: &Evaluation, changes: &Changes<'_>) -> Result<Refusals, WriteError> {
        let shard_of = |slot| self.context.shard_of(slot);
        let parts = in_bulk(evaluation.samples.len().max(changes.before.items()), || {
            let mut parts = results::parts(&changes.key.tenant, &evaluation.samples, shard_of);
            parts.extend(changes.parts(&self.spreader.spreads(), shard_of));
            parts
        });
        self.offer(&parts, Haste::MayWait).await
    }

    fn send(&self, alerts: Vec<Notification>, accepted: impl FnOnce(Vec<bool>) + Send + 'static) {
        // The old cluster may still send the same alerts. These stay due, so they go out after the confirmation.
        if self.context.meta().is_unconfirmed() {
            return accepted(vec![false; alerts.len()]);
        }
        let delivery = self.notifier.send(alerts);
        tokio::spawn(async move { accepted(delivery.wait(ANSWER_PATIENCE).await) });
    }

    fn own_tenant(&self) -> &str {
        &self.config.tenant
    }
}
