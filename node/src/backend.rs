//! The cluster as the API surfaces see it.
pub(crate) mod access;
mod admin;
mod chains;
pub(crate) mod issuers;
pub(crate) mod kubernetes_events;
mod limits;
mod rules;
mod savings;
pub(crate) mod usage;
mod views;

#[cfg(test)]
pub(crate) use admin::limits::own_bound;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use trine_actors::cluster::Haste;
use trine_actors::meta::{self, Claim, META_SHARD};
use trine_actors::rpc::proto::ReplicaStatus;
use trine_actors::{Cluster, Refusal};
use trine_api::backend::{
    Election, Health, Ingest, LogPolicy, OverRate, Read, ReplicaClaim, ShardPart, TenantLimits, Troubles, WriteError,
};
use trine_protocol::credentials::EXPIRY_NOTICE_MS;
use trine_query::drop_rules::{Dropped, TenantDrops};
use trine_query::memory::QueryMemory;
use trine_query::scatter::Scatter;
use trine_store::model::{Signal, Slot, Spreads, TenantDemotions};
use trine_store::shard::PartOutcome;

use crate::error::chain;
use crate::moment::now_ms;
use crate::tls::Ends;

/// Pause before a client repeats a request whose replica could not be elected. The metadata group has a leader by then.
const ELECTION_PAUSE: Duration = Duration::from_secs(2);

/// All traits of [`trine_api::Backend`] over a running [`Cluster`].
pub(crate) struct ClusterBackend {
    cluster: Cluster,
    scatter: Arc<dyn Scatter>,
    external_labels: BTreeMap<String, String>,
    certificates: Ends,
}

impl ClusterBackend {
    pub(crate) fn new(cluster: Cluster, external_labels: BTreeMap<String, String>, certificates: Ends) -> Self {
        let scatter = cluster.scatter();
        Self { cluster, scatter, external_labels, certificates }
    }
}

impl ClusterBackend {
    /// Names of tokens that expire soon.
    fn expiring(&self) -> Vec<String> {
        let now_ms = u64::try_from(now_ms()).unwrap_or(0);
        let is_near = |token: &&meta::TokenRecord| (now_ms..now_ms + EXPIRY_NOTICE_MS).contains(&token.ends_ms);
        self.cluster.credentials().tokens.iter().filter(is_near).map(|token| token.name.clone()).collect()
    }
}

fn write_error(error: trine_actors::WriteError) -> WriteError {
    use trine_actors::WriteError as E;
    match error {
        E::Busy { what, retry_after } => WriteError::Busy { pool: what, retry_after },
        E::Unavailable { retry_after, .. } | E::DiskFull { retry_after, .. } => {
            WriteError::Unavailable { reason: error.to_string(), retry_after }
        }
        E::Invalid { reason } => WriteError::Invalid(reason),
    }
}

fn over_rate(over: trine_actors::ingest::limits::OverRate) -> OverRate {
    let trine_actors::ingest::limits::OverRate { per_second, burst, retry_after } = over;
    OverRate { per_second, burst, retry_after }
}

#[async_trait]
impl Ingest for ClusterBackend {
    fn is_cluster(&self, id: &str) -> bool {
        self.cluster.meta().cluster == id
    }

    fn shard_of(&self, slot: Slot) -> u32 {
        self.cluster.shard_of(slot)
    }

    fn spreads(&self) -> Spreads {
        self.cluster.spreads()
    }

    fn demotions(&self, tenant: &str) -> Option<TenantDemotions> {
        self.cluster.demotions().of(tenant)
    }

    fn drops(&self, tenant: &str) -> Option<Arc<TenantDrops>> {
        self.cluster.drops(tenant)
    }

    fn count_dropped(&self, tenant: &str, signal: Signal, dropped: &Dropped) {
        self.cluster.count_dropped(tenant, signal, dropped);
    }

    fn retention_ms(&self, tenant: &str, signal: Signal) -> Option<i64> {
        self.cluster.retention_ms(tenant, signal).map(|ms| i64::try_from(ms).unwrap_or(i64::MAX))
    }

    fn limits(&self, tenant: &str) -> TenantLimits {
        self.cluster.limits(tenant).map(|set| limits::numbers(&set)).unwrap_or_default()
    }

    fn log_policy(&self, tenant: &str) -> Option<LogPolicy> {
        self.cluster.limits(tenant)?.logs().cloned()
    }

    fn over_rate(&self, tenant: &str, signal: Signal) -> Option<OverRate> {
        self.cluster.over_rate(tenant, signal).map(over_rate)
    }

    async fn admit(&self, tenant: &str, signal: Signal, amount: u64) -> Result<(), OverRate> {
        self.cluster.admit(tenant, signal, amount).await.map_err(over_rate)
    }

    fn charge(&self, tenant: &str, signal: Signal, amount: u64) {
        self.cluster.charge(tenant, signal, amount);
    }

    fn room_from_ms(&self, signal: Signal) -> i64 {
        self.cluster.room_from_ms(signal)
    }

    fn trusted_ms(&self) -> i64 {
        self.cluster.trusted_ms().cast_signed()
    }

    fn expired_before_ms(&self, tenant: &str, signal: Signal) -> i64 {
        self.cluster.expired_before_ms(tenant, signal)
    }

    async fn settle(&self, time_ns: i64) -> Result<(), WriteError> {
        let settled = self.cluster.settle(time_ns).await;
        settled.map_err(|e| WriteError::Unavailable { reason: chain(&e), retry_after: Duration::from_secs(1) })
    }

    async fn write(&self, parts: Vec<ShardPart>, may_wait: bool) -> Result<Vec<PartOutcome>, WriteError> {
        let parts = parts.into_iter().map(|p| (p.shard, p.part)).collect();
        self.cluster.write_with(parts, if may_wait { Haste::MayWait } else { Haste::AtOnce }).await.map_err(write_error)
    }

    async fn elect(&self, claim: &ReplicaClaim) -> Result<Election, WriteError> {
        let ReplicaClaim { tenant, cluster, replica, now_ms, failover_ms, renew_ms } = claim.clone();
        let claim = Claim { tenant, cluster, replica, received_ms: now_ms, failover_ms };
        let claimant = claim.replica.clone();
        match self.cluster.elect(claim, renew_ms).await {
            Ok(elected) if elected == claimant => Ok(Election::Elected),
            Ok(elected) => Ok(Election::Other(elected)),
            Err(meta::Error::Refused(Refusal::TooManyPairs { pairs_max })) => Ok(Election::TooMany(pairs_max)),
            Err(error @ meta::Error::Refused(Refusal::PairNameTooLong { .. })) => {
                Err(WriteError::Invalid(chain(&error)))
            }
            Err(error) => Err(WriteError::Unavailable { reason: chain(&error), retry_after: ELECTION_PAUSE }),
        }
    }

    fn reject(&self, tenant: &str, signal: Signal, reason: &'static str, facts: u64) {
        self.cluster.reject(tenant, signal, reason, facts);
    }
}

impl Read for ClusterBackend {
    fn scatter(&self) -> Arc<dyn Scatter> {
        self.scatter.clone()
    }

    fn query_slots(&self) -> trine_query::slots::Slots {
        self.cluster.query_slots().clone()
    }

    fn query_memory(&self) -> &QueryMemory {
        self.cluster.query_memory()
    }

    fn serves_mcp(&self) -> bool {
        self.cluster.meta().setting(meta::Setting::McpEnabled) == 1
    }
}

impl Health for ClusterBackend {
    fn is_deleted(&self, tenant: &str) -> bool {
        self.cluster.meta().tenant_deletions.lock(tenant).is_some()
    }

    fn ready(&self) -> Result<(), String> {
        self.cluster.ready().map_err(|e| chain(&e))
    }

    fn serving(&self) -> Result<(), String> {
        self.cluster.serving().map_err(|e| chain(&e))
    }

    fn troubles(&self) -> Troubles {
        let replicas: Vec<ReplicaStatus> = self.cluster.own_status().replicas;
        let shards = |is: fn(&ReplicaStatus) -> bool| {
            let mut shards: Vec<u32> =
                replicas.iter().filter(|r| r.shard != META_SHARD && is(r)).map(|r| r.shard).collect();
            shards.sort_unstable();
            shards
        };
        Troubles {
            is_stopping: *self.cluster.leaving().borrow(),
            is_disk_full: self.cluster.disk().is_full(),
            leaderless: shards(|r| r.leader_replica == 0),
            second_cluster: self.cluster.second_cluster(),
            metadata_missing: self.cluster.metadata_missing(),
            damaged: shards(|r| r.blocks_lost > 0),
            expiring: self.expiring(),
            expiry: admin::expiry::warnings(&self.cluster.expiry()),
            certificates: self.certificates.warnings(),
            is_open: self.cluster.is_open(),
            lacks_compression: self.cluster.link().uncompressed_count() > 0,
            is_backup_damaged: self.cluster.backup_health().damaged_files > 0,
            has_rules_off: self.cluster.ruler_config().no_rules,
            is_halted: self.cluster.meta().is_halted(),
            is_restore_unconfirmed: self.cluster.meta().is_unconfirmed(),
            restless: self.cluster.restless_shard(),
            other_files: self.cluster.other_files(),
            unsupported: self.cluster.prometheus().unsupported(),
            alertmanagers: self.cluster.failing_alertmanagers(),
            scraping: self.cluster.scrape_troubles(),
            configuration: self.cluster.prometheus().error(),
        }
    }
}
