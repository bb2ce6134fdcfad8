//! Writes: where facts go, under which limits, and what became of them.
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use trine_query::drop_rules::{Dropped, TenantDrops};
use trine_store::model::{Signal, Slot, Spreads, TenantDemotions};
use trine_store::shard::PartOutcome;

use super::{LogPolicy, OverRate, TenantLimits};

/// Stores facts in the cluster.
#[async_trait]
pub trait Ingest: Send + Sync + 'static {
    /// Returns the shard that owns a slot now. Splits a request into one part builder a shard.
    fn shard_of(&self, slot: Slot) -> u32;

    /// Whether this is the id of the cluster.
    fn is_cluster(&self, _id: &str) -> bool {
        false
    }

    /// Returns the slots of log entries, as far as this node knows them.
    fn spreads(&self) -> Spreads;

    /// Returns the labels that samples of the tenant's metrics lose, as far as this node knows; `None` if there are none.
    fn demotions(&self, tenant: &str) -> Option<TenantDemotions>;

    /// Returns the tenant's drop rules, also the removed ones, as far as this node knows them; `None` if there are none.
    fn drops(&self, _tenant: &str) -> Option<Arc<TenantDrops>> {
        None
    }

    /// Counts facts that rules have dropped.
    fn count_dropped(&self, _tenant: &str, _signal: Signal, _dropped: &Dropped) {}

    /// Returns the time in ms for which a tenant's facts of a signal are kept, 0 for ever. `None` while this node's own
    /// configuration counts.
    fn retention_ms(&self, tenant: &str, signal: Signal) -> Option<i64>;

    /// Returns the oldest time in ms that the size limit leaves room for; facts of the signal before it are not kept.
    /// `i64::MIN` while there is room for everything.
    fn room_from_ms(&self, signal: Signal) -> i64;

    /// Returns the time in ms before which facts of the tenant have expired already. It stays when the retention grows.
    fn expired_before_ms(&self, _tenant: &str, _signal: Signal) -> i64 {
        i64::MIN
    }

    /// This node's time in Unix ms, without any unconfirmed jump ahead.
    fn trusted_ms(&self) -> i64 {
        i64::MAX
    }

    /// Returns the oldest time in ms at which a new fact would be seen, apart from the retention.
    fn kept_from_ms(&self, tenant: &str, signal: Signal) -> i64 {
        self.room_from_ms(signal).max(self.expired_before_ms(tenant, signal))
    }

    /// Returns the limits that an operator has set for a tenant.
    fn limits(&self, _tenant: &str) -> TenantLimits {
        TenantLimits::default()
    }

    /// Returns the switches, lists and rules that an operator has set for a tenant's logs; `None` if the defaults count.
    fn log_policy(&self, _tenant: &str) -> Option<LogPolicy> {
        None
    }

    /// Returns the refusal of a request that comes now, if this node knows already that its tenant is over its rate.
    fn over_rate(&self, _tenant: &str, _signal: Signal) -> Option<OverRate> {
        None
    }

    /// Takes the amount of a request out of its tenant's rate: samples for metrics, bytes for logs and traces.
    async fn admit(&self, _tenant: &str, _signal: Signal, _amount: u64) -> Result<(), OverRate> {
        Ok(())
    }

    /// Takes an amount out of its tenant's rate that has passed already, as later pieces of an admitted request.
    fn charge(&self, _tenant: &str, _signal: Signal, _amount: u64) {}

    /// Returns once the slots of log entries at `time_ns` are settled and known here.
    async fn settle(&self, time_ns: i64) -> Result<(), WriteError>;

    /// Writes all parts of one request, which are of one tenant and signal. Returns once every part is fsynced on a majority
    /// and visible to queries. The outcomes have the order of `parts`. With `may_wait`, the parts may first wait for those of
    /// other requests.
    async fn write(&self, parts: Vec<ShardPart>, may_wait: bool) -> Result<Vec<PartOutcome>, WriteError>;

    /// Renews the lease of a pair's elected replica, or elects the claimant once that lease has run out.
    async fn elect(&self, claim: &ReplicaClaim) -> Result<Election, WriteError>;

    /// Counts facts that were refused before they became parts, under a reason of a fixed set.
    fn reject(&self, tenant: &str, signal: Signal, reason: &'static str, facts: u64);
}

/// An encoded part with the shard that owns all its facts. `slot` is the slot of its first fact.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShardPart {
    pub shard: u32,
    pub slot: Slot,
    /// Bytes that [`trine_store::part::PartRef`] reads.
    pub part: Bytes,
    /// Whether all its series have lost labels. Samples of several sources may then meet in one series, where the first sample
    /// of a time is kept.
    pub demoted: bool,
}

/// Reason for not acknowledging a write. Each variant says what the client can do.
#[derive(Clone, Debug, thiserror::Error)]
pub enum WriteError {
    /// A budget is exhausted; the same request may succeed later.
    #[error("too many requests in flight: {pool} is full")]
    Busy { pool: String, retry_after: Duration },
    /// No leader could be reached in time.
    #[error("{reason}")]
    Unavailable { reason: String, retry_after: Duration },
    /// One part is beyond what a log entry may hold; retrying cannot help.
    #[error("a part of the request is too large")]
    TooLarge,
    /// The shard refused the content; retrying cannot help.
    #[error("{0}")]
    Invalid(String),
    #[error("{0}")]
    Internal(String),
}

/// A request of one replica of a pair of agents that send the same.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplicaClaim {
    pub tenant: String,
    /// Name of the pair.
    pub cluster: String,
    pub replica: String,
    /// Time at which the request was received, Unix ms.
    pub now_ms: i64,
    /// Silence of the elected replica, in ms, after which another one is elected.
    pub failover_ms: i64,
    /// Shortest time between two renewals of the elected replica's lease, ms.
    pub renew_ms: i64,
}

/// The replica of a pair whose samples are stored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Election {
    /// The claimant.
    Elected,
    /// The replica of this name.
    Other(String),
    /// None, because the tenant has this many pairs already and may not have more.
    TooMany(usize),
}
