//! Limits on the samples of a write, whichever protocol they come by.
use std::sync::Arc;

use trine_query::drop_rules::TenantDrops;
use trine_store::model::{Signal, TenantDemotions};

use crate::config::ApiConfig;
use crate::decode::time::rfc3339_text;
use crate::state::Api;
use crate::text::units::{self, Unit};

/// Bounds on what is accepted.
#[derive(Clone, Debug)]
pub(crate) struct WriteLimits {
    pub(crate) now_ms: i64,
    pub(crate) future_ms_max: i64,
    /// Samples before this time are refused.
    pub(crate) oldest_ms: i64,
    pub(crate) series_bytes_max: usize,
    /// Keep since when a counter counts, where the writer says so.
    pub(crate) start_timestamps: bool,
    /// This label is taken off every series: replicas of a pair differ in nothing else.
    pub(crate) replica_label: Option<Arc<str>>,
    /// Labels that samples of some metrics lose.
    pub(crate) demotions: Option<TenantDemotions>,
    pub(crate) drops: Option<Arc<TenantDrops>>,
}

impl WriteLimits {
    /// Limits for what is received of a tenant now.
    pub(crate) fn of_tenant(api: &Api, tenant: &str) -> Self {
        let (config, now_ms) = (api.config(), api.now_ms());
        let expired = expired_before_ms(api.retention_ms(tenant, Signal::Metrics), api.expiry_now_ms());
        let oldest_ms = expired.max(api.ingest().kept_from_ms(tenant, Signal::Metrics));
        Self {
            oldest_ms,
            demotions: api.ingest().demotions(tenant),
            drops: api.ingest().drops(tenant),
            ..Self::of(config, now_ms)
        }
    }

    /// Limits of most tenants at a time.
    pub(crate) fn of(config: &ApiConfig, now_ms: i64) -> Self {
        Self {
            now_ms,
            future_ms_max: config.future_ms_max,
            oldest_ms: expired_before_ms(config.retention_ms, now_ms),
            series_bytes_max: config.series_bytes_max,
            start_timestamps: config.start_timestamps,
            replica_label: None,
            demotions: None,
            drops: None,
        }
    }

    /// Whether this label does not belong to a series.
    pub(crate) fn takes_off(&self, name: &str) -> bool {
        self.replica_label.as_deref() == Some(name)
    }

    /// Reason in the ledger and Prometheus' words for refusing a sample of this time, if it is refused.
    pub(crate) fn refusal(&self, time_ms: i64) -> Option<(&'static str, &'static str)> {
        if time_ms > self.newest_ms() {
            Some(("too_far_in_future", "out of bounds: timestamp is too far in the future"))
        } else if time_ms < self.oldest_ms {
            Some(("too_old", "too old sample"))
        } else {
            None
        }
    }

    /// Says of a refused time what it was read as, and which times are taken.
    pub(crate) fn explain(&self, time_ms: i64, sent_as: Unit) -> String {
        let text = |ms: i64| rfc3339_text(ms.saturating_mul(1_000_000));
        let is_new = time_ms > self.newest_ms();
        let (end, bound_ms) = if is_new { ("newest", self.newest_ms()) } else { ("oldest", self.oldest_ms) };
        let sent = if sent_as == Unit::Nanoseconds { time_ms.saturating_mul(1_000_000) } else { time_ms };
        let hint = units::hint(sent, sent_as);
        format!("a sample has the time {}, the {end} that is taken is {}{hint}", text(time_ms), text(bound_ms))
    }

    pub(crate) fn newest_ms(&self) -> i64 {
        self.now_ms.saturating_add(self.future_ms_max)
    }
}

/// What is older than this has expired; 0 ms of retention keep everything.
pub(crate) fn expired_before_ms(retention_ms: i64, now_ms: i64) -> i64 {
    if retention_ms > 0 { now_ms.saturating_sub(retention_ms) } else { i64::MIN }
}
