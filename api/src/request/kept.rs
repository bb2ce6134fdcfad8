//! Lets a request read the kept traces and log lines of its tenants.
use std::collections::BTreeMap;
use std::sync::Arc;

use serde_json::Value;
use trine_query::promql::format_duration_ms;
use trine_query::scatter::Scatter;
use trine_query::tenants::Kept;
use trine_store::model::Signal;
use trine_store::model::tenant::Companion;

use crate::decode::time::prom_duration_ms;
use crate::state::Api;

/// The shards with the kept data of a tenant, or of several as `a|b`.
pub(super) fn shards(api: &Api, tenants: &str) -> Arc<dyn Scatter> {
    Kept::before(api.read().scatter(), companions(api, tenants))
}

/// The companions of those tenants that have ever kept anything.
pub(crate) fn companions(api: &Api, tenants: &str) -> BTreeMap<Arc<str>, Arc<str>> {
    let keeping = tenants.split('|').filter(|tenant| api.savings().of(tenant).is_some_and(|savings| savings.has_kept));
    keeping.map(|tenant| (tenant.into(), Companion::Kept.of(tenant).into())).collect()
}

/// The warning for a rate or count that reads from `start_ns` on, if kept data may be all that is left of that time.
pub(crate) fn uncounted(api: &Api, tenants: &str, signal: Signal, start_ns: i64) -> Option<String> {
    let age_ms = api.now_ms().saturating_sub(start_ns / 1_000_000);
    let periods_ms =
        companions(api, tenants).into_keys().filter_map(|tenant| shortest_retention_ms(api, &tenant, signal));
    let period = format_duration_ms(periods_ms.min().filter(|ms| *ms < age_ms)?.unsigned_abs());
    let noun = if signal == Signal::Logs { "log lines" } else { "traces" };
    Some(format!(
        "{noun} older than {period} may have expired; rates and counts leave out the kept ones, which a search shows"
    ))
}

/// The tenant's retention, or a shorter one of some streams. `None` if nothing expires.
fn shortest_retention_ms(api: &Api, tenant: &str, signal: Signal) -> Option<i64> {
    let mut periods_ms = vec![api.retention_ms(tenant, signal)];
    if signal == Signal::Logs
        && let Some((json, others_ms)) = &api.log_policy(tenant).stream_retention
    {
        let rules: Vec<Value> = serde_json::from_str(json).unwrap_or_default();
        periods_ms.extend(rules.iter().filter_map(|rule| prom_duration_ms(rule["period"].as_str()?)));
        periods_ms.push(i64::try_from(*others_ms).unwrap_or(0));
    }
    periods_ms.into_iter().filter(|ms| *ms > 0).min()
}
