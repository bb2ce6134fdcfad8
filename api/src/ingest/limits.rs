//! Limits of tenants, in the words of Mimir, Loki and Tempo.
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use trine_query::aside;
use trine_query::drop_rules::Dropped;
use trine_query::promql::{self, LabelCensus};
use trine_query::scatter::Restrictions;
use trine_store::index::Matcher;
use trine_store::model::{Labels, Signal};
use trine_store::part::{PartHead, PartRef};
use trine_store::shard::{OverLimit, PartOutcome};

use crate::backend::{LogPolicy, OverRate, ShardPart, TenantLimits};
use crate::config::ApiConfig;
use crate::error::{ApiError, seconds_of};
use crate::ingest::expired;
use crate::ingest::refusals::Refusals;
use crate::state::Api;
use crate::state::tenant_config::ConfigOf;

/// Reasons in the ledger.
const RATE_LIMITED: &str = "rate_limited";
const LABEL_LIMIT: &str = "label_limit";
const SERIES_LIMIT: &str = "series_limit";
/// The same for new series for which their shard has no memory.
const SERIES_MEMORY: &str = "series_memory";
const NAME: &str = "__name__";
/// Longest time that the refusal of a series waits to name the label that grows.
const CENSUS_PATIENCE: Duration = Duration::from_secs(1);

impl Api {
    /// Limits of a tenant, or the strictest ones of several as `a|b`.
    pub(crate) fn limits_of(&self, tenants: &str) -> TenantLimits {
        tenants.split('|').map(|tenant| self.ingest().limits(tenant)).reduce(TenantLimits::and).unwrap_or_default()
    }

    /// Tells the ledger of dropped facts. Returns the part of a request's `amount` that is left for the rate limit.
    pub(crate) fn count_dropped(&self, tenant: &str, signal: Signal, dropped: &Dropped, amount: u64) -> u64 {
        if !dropped.by_rule.is_empty() {
            self.ingest().count_dropped(tenant, signal, dropped);
        }
        amount.saturating_sub(dropped.amount)
    }

    /// Switches, lists and rules for the logs of one tenant.
    pub(crate) fn log_policy(&self, tenant: &str) -> Arc<LogPolicy> {
        self.ingest().log_policy(tenant).map_or_else(LogPolicy::usual, Arc::new)
    }

    /// The configuration, with the limits of a tenant in place of the node's own.
    pub(crate) fn config_of(&self, tenants: &str) -> ConfigOf<'_> {
        let limits = self.limits_of(tenants);
        if limits == TenantLimits::default() {
            return ConfigOf::Node(self.config());
        }
        ConfigOf::Tenant(self.configs().get(&limits, || self.config_with(&limits)))
    }

    fn config_with(&self, limits: &TenantLimits) -> ApiConfig {
        let mut config = self.config().clone();
        let size = |own: &mut usize, limit: u64| {
            if limit > 0 {
                *own = usize::try_from(limit).unwrap_or(usize::MAX);
            }
        };
        let time = |own: &mut i64, limit: u64| {
            if limit > 0 {
                *own = i64::try_from(limit).unwrap_or(i64::MAX);
            }
        };
        size(&mut config.stream_labels_max, limits.stream_labels);
        size(&mut config.label_name_bytes_max, limits.stream_label_name_bytes);
        size(&mut config.label_value_bytes_max, limits.stream_label_value_bytes);
        size(&mut config.line_bytes_max, limits.line_bytes);
        size(&mut config.structured_metadata_bytes_max, limits.metadata_bytes);
        size(&mut config.structured_metadata_entries_max, limits.metadata_entries);
        size(&mut config.log_series_max, limits.logs_query_series);
        size(&mut config.log_entries_max, limits.logs_query_entries);
        time(&mut config.log_query_range_ms_max, limits.logs_range_ms);
        time(&mut config.trace_search_range_s_max, limits.search_range_ms.div_ceil(1000));
        if limits.metrics_query_samples > 0 {
            config.query_samples_max = limits.metrics_query_samples;
        }
        config
    }
}

/// Refuses a request before it is read, if this node knows that its tenant is over the rate.
pub(crate) fn check_rate(api: &Api, tenant: &str, (signal, piece): (Signal, Piece)) -> Result<(), ApiError> {
    if piece == Piece::Later {
        return Ok(());
    }
    let over = api.ingest().over_rate(tenant, signal);
    over.map_or(Ok(()), |over| Err(rate_error(tenant, signal, over, None)))
}

/// Part of a request that is stored at a time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Piece {
    /// The whole request, or its beginning. A tenant over its rate is refused here.
    First,
    /// Any later part. It is never refused, or a client would repeat a large request for ever.
    Later,
}

/// Takes a piece of a request out of its tenant's rate: `amount` has samples for metrics, bytes for logs and traces.
pub(crate) async fn admit(
    api: &Api,
    tenant: &str,
    (signal, piece): (Signal, Piece),
    (facts, amount): (u64, u64),
) -> Result<(), ApiError> {
    if piece == Piece::Later {
        api.ingest().charge(tenant, signal, amount);
        return Ok(());
    }
    api.ingest().admit(tenant, signal, amount).await.map_err(|over| {
        api.reject(tenant, signal, RATE_LIMITED, facts);
        rate_error(tenant, signal, over, Some((facts, amount)))
    })
}

fn rate_error(tenant: &str, signal: Signal, over: OverRate, request: Option<(u64, u64)>) -> ApiError {
    let OverRate { per_second, burst, retry_after } = over;
    let more = format!("`trine admin limits show --tenant {tenant}` shows the limits and their use");
    let text = match signal {
        Signal::Metrics => format!(
            "tenant {tenant} is over its ingestion rate of {per_second} samples a second (burst: {burst}); {more} (err-mimir-tenant-max-ingestion-rate)"
        ),
        Signal::Logs => {
            let request = request.map_or_else(String::new, |(lines, bytes)| {
                format!(" while attempting to ingest '{lines}' lines totaling '{bytes}' bytes")
            });
            format!("ingestion rate limit exceeded for user {tenant} (limit: {per_second} bytes/sec){request}, {more}")
        }
        Signal::Traces => {
            let request = request.map_or_else(String::new, |(_, bytes)| format!(" while adding {bytes} bytes"));
            format!(
                "RATE_LIMITED: ingestion rate limit (local: {per_second} bytes/s, global: {per_second} bytes/s, burst: {burst} bytes) exceeded{request} for user {tenant}. {more}"
            )
        }
    };
    ApiError::OverLimit { text, retry_after_s: seconds_of(retry_after).max(1) }
}

/// Takes the samples of a request out of their tenant's rate, and leaves series with too many or too long labels out of `parts`.
pub(crate) async fn admit_samples(
    api: &Api,
    tenant: &str,
    piece: Piece,
    parts: &mut Vec<ShardPart>,
    samples: u64,
) -> Result<Refusals, ApiError> {
    admit(api, tenant, (Signal::Metrics, piece), (samples, samples)).await?;
    let limits = api.limits_of(tenant);
    let mut refused = Refusals::default();
    if limits.series_labels > 0 || limits.series_label_name_bytes > 0 || limits.series_label_value_bytes > 0 {
        parts.retain_mut(|part| check_labels(part, &limits, &mut refused));
        refused.count(api, tenant, Signal::Metrics);
    }
    Ok(refused)
}

/// Returns whether anything of the part is left.
fn check_labels(part: &mut ShardPart, limits: &TenantLimits, refused: &mut Refusals) -> bool {
    let bytes = part.part.clone();
    // A part of this node's own making can be read.
    let Ok(decoded) = PartRef::decode(&bytes) else { return true };
    let mut left_out = BTreeSet::new();
    for (position, def) in (0..).zip(&decoded.defs) {
        let Ok(labels) = Labels::decode(def.key) else { continue };
        if let Some(text) = bad_labels(&labels, limits) {
            left_out.insert(position);
            refused.add(LABEL_LIMIT, 0, || text);
        }
    }
    if left_out.is_empty() {
        return true;
    }
    let Ok(rest) = decoded.without(&left_out) else { return true };
    let kept = PartHead::decode(&rest.part).map_or(0, |head| head.facts_count);
    refused.add_alike(LABEL_LIMIT, u64::from(decoded.facts_count.saturating_sub(kept)));
    let is_empty = PartRef::decode(&rest.part).is_ok_and(|rest| rest.body.is_empty());
    part.part = rest.part.into();
    !is_empty
}

fn bad_labels(labels: &Labels, limits: &TenantLimits) -> Option<String> {
    let is_over = |len: usize, limit: u64| limit > 0 && len as u64 > limit;
    let count = labels.iter().count();
    if is_over(count, limits.series_labels) {
        let limit = limits.series_labels;
        return Some(format!(
            "{count} labels, limit {limit} (err-mimir-max-label-names-per-series) in series {labels}"
        ));
    }
    labels.iter().find_map(|(name, value)| {
        if is_over(name.len(), limits.series_label_name_bytes) {
            let limit = limits.series_label_name_bytes;
            Some(format!("label name of {} bytes, limit {limit} (err-mimir-label-name-too-long): {name:?}", name.len()))
        } else if is_over(value.len(), limits.series_label_value_bytes) {
            let limit = limits.series_label_value_bytes;
            Some(format!(
                "value of label {name:?} has {} bytes, limit {limit} (err-mimir-label-value-too-long) in series {labels}",
                value.len()
            ))
        } else {
            None
        }
    })
}

/// Refusals of the shards: expired facts, and new series or streams beyond the tenant's limit or the shard's memory.
pub(crate) async fn left_out(
    api: &Api,
    tenant: &str,
    signal: Signal,
    parts: &[ShardPart],
    outcomes: &[PartOutcome],
) -> Refusals {
    let mut refused = expired::refusals(api, parts, outcomes);
    let over: Vec<(&ShardPart, &OverLimit)> =
        parts.iter().zip(outcomes).filter_map(|(part, outcome)| Some((part, outcome.over_limit.as_deref()?))).collect();
    let (without_memory, over): (Vec<_>, Vec<_>) = over.into_iter().partition(|(_, over)| over.is_of_memory);
    if let Some((part, first)) = without_memory.first() {
        let facts = without_memory.iter().map(|(_, over)| u64::from(over.facts)).sum();
        api.registry().count_rejected(signal.as_str(), SERIES_MEMORY, facts);
        refused.add(SERIES_MEMORY, facts, || no_memory(tenant, part, first));
    }
    let Some((_, first)) = over.first().copied() else { return refused };
    let series: Vec<Labels> = over.iter().flat_map(|(part, over)| labels_of(part, &over.series)).collect();
    let facts = over.iter().map(|(_, over)| u64::from(over.facts)).sum();
    let growth = match signal {
        Signal::Metrics => growing_metric(api, tenant, &series).await,
        _ => growing_label(&series),
    };
    let OverLimit { metric, limit, active, .. } = first;
    let text = match (signal, metric) {
        (Signal::Metrics, Some(metric)) => format!(
            "metric {metric} of tenant {tenant} has {active} active series, limit {limit} (err-mimir-max-series-per-metric){growth}; `trine admin cardinality --tenant {tenant}` shows more"
        ),
        (Signal::Metrics, None) => format!(
            "tenant {tenant} has {active} active series, limit {limit} (err-mimir-max-series-per-user){growth}; `trine admin cardinality --tenant {tenant}` shows more"
        ),
        _ => {
            let stream = series.first().map(Labels::to_string).unwrap_or_default();
            format!(
                "maximum active stream limit exceeded when trying to create stream {stream}, user {tenant} has {active} active streams, limit {limit}{growth}; `trine admin limits show --tenant {tenant}` shows more"
            )
        }
    };
    // The shard's node has told the ledger.
    api.registry().count_rejected(signal.as_str(), SERIES_LIMIT, facts);
    refused.add(SERIES_LIMIT, facts, || text);
    // Agents of Loki repeat a request only some times. Prometheus would repeat it for ever, and the samples behind it would wait.
    refused.passes_later = signal != Signal::Metrics;
    refused
}

fn no_memory(tenant: &str, part: &ShardPart, over: &OverLimit) -> String {
    let example = labels_of(part, &over.series[..over.series.len().min(1)]);
    let metric = example.first().and_then(|labels| labels.get("__name__")).unwrap_or_default();
    format!(
        "no memory for new series, such as one of metric {metric}: the pool of series is full, and tenant {tenant} has used its part of it; shard {} has {} active series of all tenants in its {} MiB of `node.memory_bytes`; known series are still stored; add memory or nodes beyond three, or drop series that `trine admin cardinality --tenant {tenant}` shows; `trine admin tenants` shows the parts of all tenants",
        part.shard,
        over.active,
        over.limit >> 20
    )
}

fn labels_of(part: &ShardPart, positions: &[u32]) -> Vec<Labels> {
    let Ok(part) = PartRef::decode(&part.part) else { return Vec::new() };
    let def = |position: &u32| Labels::decode(part.defs.get(*position as usize)?.key).ok();
    positions.iter().filter_map(def).collect()
}

/// The label with the most values among refused streams.
fn growing_label(series: &[Labels]) -> String {
    let mut values: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for (name, value) in series.iter().flat_map(Labels::iter) {
        values.entry(name).or_default().insert(value);
    }
    let most = values.into_iter().max_by_key(|(_, values)| values.len()).filter(|(_, values)| values.len() > 1);
    most.map(|(name, values)| format!("; label {name:?} has {} values in this request", values.len()))
        .unwrap_or_default()
}

/// The metric with the most refused series, and its label with the most values among the stored ones.
async fn growing_metric(api: &Api, tenant: &str, series: &[Labels]) -> String {
    let mut counts: BTreeMap<&str, u64> = BTreeMap::new();
    series.iter().filter_map(|labels| labels.get(NAME)).for_each(|metric| *counts.entry(metric).or_default() += 1);
    let Some((metric, _)) = counts.into_iter().max_by_key(|(_, count)| *count) else { return String::new() };
    let (key, now_ns) = ((Arc::from(tenant), metric.to_owned()), api.now_ns());
    if let Some(text) = api.growths().get(&key, now_ns) {
        return text;
    }
    // One look at a time: refusals that come meanwhile say this much.
    let grows = format!("; metric {metric:?} grows");
    api.growths().insert(key.clone(), now_ns, grows.clone());
    let listed = api.list(&key.0, "cardinality", metric);
    let (scatter, ctx) =
        (api.read().scatter(), api.listed_context(Some(&listed), &key.0, Restrictions::NONE, None, false));
    let (from_ms, to_ms) = (api.now_ms().saturating_sub(3_600_000), api.now_ms().saturating_add(60_000));
    let matcher = [Matcher::equal(NAME, metric)];
    let largest = aside::run(Box::pin(async move {
        // The label may have as many values as the tenant has series, and this thread serves writes.
        aside::leave(&ctx).await?;
        let census = promql::census(&scatter, &ctx, &matcher, (from_ms, to_ms), &[]).await?;
        Ok::<_, trine_query::Error>(largest_label(&census.labels))
    }));
    let largest = tokio::time::timeout(CENSUS_PATIENCE, listed.run(largest)).await;
    let (label, values) = largest.ok().and_then(Result::ok).unwrap_or_default();
    let text = match values {
        0 | 1 => grows,
        _ => format!("{grows} by its label {label:?}, which has {values} values"),
    };
    api.growths().insert(key, now_ns, text.clone());
    text
}

/// The label with the most values, the metric's name aside.
pub(crate) fn largest_label(labels: &BTreeMap<String, LabelCensus>) -> (String, u64) {
    let others = labels.iter().filter(|(name, _)| *name != NAME);
    let counted = others.map(|(name, values)| (name.clone(), values.len() as u64));
    counted.max_by(|a, b| a.1.cmp(&b.1).then_with(|| b.0.cmp(&a.0))).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_largest_label_has_the_most_values() {
        let values = |n: usize| (0..n).map(|v| (v.to_string(), 1)).collect::<LabelCensus>();
        let labels = [(NAME, 9), ("user", 3), ("pod", 3), ("job", 1)];
        let labels: BTreeMap<String, LabelCensus> = labels.map(|(l, n)| (l.to_owned(), values(n))).into();
        assert_eq!(largest_label(&labels), ("pod".to_owned(), 3));
        assert_eq!(largest_label(&BTreeMap::new()), (String::new(), 0));
    }

    #[test]
    fn the_label_that_grows_is_named() {
        let streams: Vec<Labels> =
            (0..5).map(|n| Labels::from_pairs([("app", "x"), ("user", &n.to_string())]).unwrap()).collect();
        assert_eq!(growing_label(&streams), "; label \"user\" has 5 values in this request");
        assert_eq!(growing_label(&streams[..1]), "");
    }

    #[test]
    fn the_strictest_limits_hold_for_several_tenants() {
        let limits = |labels, series| TenantLimits {
            series_labels: labels,
            metrics_query_series: series,
            ..TenantLimits::default()
        };
        assert_eq!(limits(0, 5).and(limits(3, 7)), limits(3, 5));
        assert_eq!(TenantLimits::default().and(TenantLimits::default()), TenantLimits::default());
    }
}
