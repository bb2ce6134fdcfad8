//! Limits by tenant, out of the rows of the settings.
use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, OnceLock};

use trine_protocol::log_policy::LogPolicy;
use trine_store::model::Signal;
use trine_store::model::tenant::is_companion;

use super::bucket::Rate;
use crate::meta::{Row, Setting, SettingsRows, log_policy};

/// Limits that could drop records of the audit trail, or hide them from queries.
const AGAINST_THE_TRAIL: [Setting; 12] = [
    Setting::LogsStreams,
    Setting::LogsQueryRange,
    Setting::LogsQueryLookback,
    Setting::LogsQueryInterval,
    Setting::LogsQueryTimeout,
    Setting::LogsQuerySeries,
    Setting::LogsQueryBytes,
    Setting::LogsQueryEntries,
    Setting::LogsRequiredLabels,
    Setting::LogsMatchers,
    Setting::LogsBlockedQueries,
    // It bounds the queries of all signals.
    Setting::MetricsQueryBytes,
];

/// Limits of one tenant.
#[derive(Clone, Debug, Default)]
pub struct TenantLimits {
    numbers: BTreeMap<Setting, u64>,
    /// The values of [`Setting::LOGS`] that are set, and the retention beside rules for streams.
    logs: Row,
    /// The same, compiled at their first use.
    compiled: OnceLock<LogPolicy>,
}

impl PartialEq for TenantLimits {
    fn eq(&self, other: &Self) -> bool {
        self.numbers == other.numbers && self.logs == other.logs
    }
}

impl TenantLimits {
    /// The value of a limit; 0 if it is off.
    pub fn get(&self, limit: Setting) -> u64 {
        self.numbers.get(&limit).copied().unwrap_or(0)
    }

    /// Switches, lists and rules for logs; `None` if none of them is set.
    pub fn logs(&self) -> Option<&LogPolicy> {
        (!self.logs.is_empty()).then(|| self.compiled.get_or_init(|| log_policy(&self.logs)))
    }

    /// Samples a second for metrics, bytes a second for logs and traces.
    pub(super) fn rate(&self, signal: Signal) -> Option<Rate> {
        let (rate, burst) = match signal {
            Signal::Metrics => (Setting::MetricsRate, Setting::MetricsBurst),
            Signal::Logs => (Setting::LogsRate, Setting::LogsBurst),
            Signal::Traces => (Setting::TracesRate, Setting::TracesBurst),
        };
        let per_second = self.get(rate);
        // Without a burst, the amount of one second may come at once.
        let burst = if self.get(burst) > 0 { self.get(burst) } else { per_second };
        (per_second > 0).then_some(Rate { per_second, burst })
    }

    /// Most active series of the tenant and of one metric, or most log streams; 0 if that limit is off.
    pub(super) fn series(&self, signal: Signal) -> (u64, u64) {
        match signal {
            Signal::Metrics => (self.get(Setting::MetricsSeries), self.get(Setting::MetricsSeriesOfMetric)),
            Signal::Logs => (self.get(Setting::LogsStreams), 0),
            Signal::Traces => (0, 0),
        }
    }
}

/// Limits of all tenants.
#[derive(Debug, Default, PartialEq)]
pub(super) struct LimitsTable {
    /// Limits of the tenants without a row; `None` if they have none.
    others: Option<Arc<TenantLimits>>,
    tenants: HashMap<String, Option<Arc<TenantLimits>>>,
}

impl From<&SettingsRows> for LimitsTable {
    fn from(rows: &SettingsRows) -> Self {
        let limits = |own: Option<&Row>| {
            let value = |limit: Setting| own.and_then(|row| row.get(&limit)).or_else(|| rows.cluster.get(&limit));
            let number = |limit: Setting| Some((limit, value(limit)?.number().filter(|number| *number > 0)?));
            let numbers: BTreeMap<Setting, u64> = Setting::LIMITS.into_iter().filter_map(number).collect();
            let retention = value(Setting::LogsStreamRetention).map(|_| Setting::RetentionLogs);
            let logs: Row = Setting::LOGS
                .into_iter()
                .chain(retention)
                .filter_map(|name| Some((name, value(name)?.clone())))
                .collect();
            let is_any = !numbers.is_empty() || !logs.is_empty();
            is_any.then(|| Arc::new(TenantLimits { numbers, logs, compiled: OnceLock::new() }))
        };
        let tenants = rows.tenants.iter().map(|(tenant, row)| (tenant.clone(), limits(Some(row)))).collect();
        Self { others: limits(None), tenants }
    }
}

impl LimitsTable {
    /// Frees the tenant of the audit trail from the limits that would work against it.
    pub(super) fn with_trail_in(mut self, tenant: &str) -> Self {
        if let Some(limits) = self.of(tenant) {
            let mut limits = TenantLimits::clone(limits);
            limits.numbers.retain(|limit, _| !AGAINST_THE_TRAIL.contains(limit));
            limits.logs.retain(|limit, _| !AGAINST_THE_TRAIL.contains(limit));
            self.tenants.insert(tenant.to_owned(), Some(Arc::new(limits)));
        }
        self
    }

    /// A companion has no limits: its facts have passed those of its owner.
    pub(super) fn of(&self, tenant: &str) -> Option<&Arc<TenantLimits>> {
        self.tenants.get(tenant).unwrap_or(&self.others).as_ref().filter(|_| !is_companion(tenant))
    }

    /// Whether no tenant has any limit.
    pub(super) fn is_empty(&self) -> bool {
        self.others.is_none() && self.tenants.values().all(Option::is_none)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::retention_periods::RetentionPeriods;
    use crate::meta::SettingsChange;

    #[test]
    fn a_tenant_has_the_clusters_limits_unless_it_has_its_own() {
        let mut rows = SettingsRows::new(&RetentionPeriods::default(), 3);
        assert!(LimitsTable::from(&rows).is_empty());
        for (tenant, texts) in [
            (None, [("metrics.ingestion_rate", "1000"), ("logs.max_global_streams_per_user", "7")]),
            (Some("a"), [("metrics.ingestion_rate", "off"), ("metrics.ingestion_burst_size", "50")]),
            (Some("b"), [("metrics.ingestion_rate", "20"), ("logs.max_global_streams_per_user", "off")]),
        ] {
            rows = rows.with(&SettingsChange::parse(tenant, texts).unwrap());
        }
        let table = LimitsTable::from(&rows);
        let rate = |tenant: &str| table.of(tenant).and_then(|limits| limits.rate(Signal::Metrics));
        assert_eq!(rate("other"), Some(Rate { per_second: 1000, burst: 1000 }));
        assert_eq!((rate("a"), rate("b")), (None, Some(Rate { per_second: 20, burst: 20 })));
        let streams = |tenant: &str| table.of(tenant).unwrap().series(Signal::Logs).0;
        assert_eq!((streams("other"), streams("a"), streams("b")), (7, 7, 0));
        assert!(table.of("b~kept").is_none() && table.of("other~usage").is_none());
        let table = table.with_trail_in("own");
        let own = table.of("own").unwrap();
        assert_eq!((own.series(Signal::Logs).0, own.get(Setting::MetricsRate)), (0, 1000));
    }
}
