//! `/admin/v1/cardinality`: the tenants, metrics and labels that make the most series, and their growth.
use std::cmp::Reverse;
use std::sync::Arc;

use axum::Json;
use axum::extract::Query;
use trine_protocol::admin::{
    AdminCardinality, AdminLabelCardinality, AdminMetricCardinality, AdminOffender, AdminPairCardinality,
    AdminTenantCardinality,
};
use trine_query::aside;
use trine_query::promql::{self, TenantCensus};
use trine_query::scatter::{QueryContext, Restrictions};
use trine_store::index::Matcher;
use utoipa_axum::routes;

use super::handler::{Answer, Known, Routes};
use crate::error::ApiError;
use crate::ingest::limits::largest_label;
use crate::request::tenant::check_name;
use crate::request::top;
use crate::state::Api;

const HOUR_MS: i64 = 3_600_000;
const NAME: &str = "__name__";
const LIMIT_DEFAULT: usize = 10;
/// Each row of metrics is a question to all shards.
const LIMIT_MAX: usize = 50;
/// Tenants that are looked at in one request when none is named.
const TENANTS_MAX: usize = 20;

pub(super) fn routes() -> Routes {
    Routes::default().routes(routes!(cardinality))
}

/// Tenant and length of the tables.
#[derive(Debug, Default, serde::Deserialize, utoipa::IntoParams)]
#[into_params(parameter_in = Query)]
struct CardinalityParams {
    /// Tenant to show; if absent, the twenty tenants with the most samples.
    tenant: Option<String>,
    /// Rows of each table, from 1 to 50; 10 if absent.
    limit: Option<usize>,
}

/// Shows the tenants, metrics and labels that make the most series, among series with samples in the last two hours.
#[utoipa::path(
    get,
    path = "/admin/v1/cardinality",
    params(CardinalityParams),
    responses((status = 200, body = AdminCardinality), (status = 400, description = "a parameter is not valid"))
)]
async fn cardinality(Known(node): Known, Query(params): Query<CardinalityParams>) -> Answer<AdminCardinality> {
    let limit = params.limit.unwrap_or(LIMIT_DEFAULT);
    if !(1..=LIMIT_MAX).contains(&limit) {
        return Err(ApiError::BadRequest(format!("limit must be between 1 and {LIMIT_MAX}, got {limit}")).into());
    }
    let (names, left_out) = match &params.tenant {
        Some(tenant) => {
            check_name(tenant)?;
            node.api.check_not_deleted(tenant)?;
            (vec![tenant.clone()], 0)
        }
        None => tenants(&node.api).await,
    };
    let mut tenants = Vec::with_capacity(names.len());
    for name in names {
        let name: Arc<str> = name.into();
        let listed = node.api.list(&name, "promql", "cardinality");
        let ctx = node.api.listed_context(Some(&listed), &name, Restrictions::NONE, None, false);
        tenants.push(listed.run(aside::run(Box::pin(tenant(node.api.clone(), ctx, limit)))).await?);
    }
    tenants.sort_by(|a, b| b.series.cmp(&a.series).then_with(|| a.tenant.cmp(&b.tenant)));
    Ok(Json(AdminCardinality { tenants, tenants_left_out: left_out }))
}

/// Returns the tenants with the most samples, largest first, and the number of those left out.
async fn tenants(api: &Api) -> (Vec<String>, u64) {
    let ledger = api.accounts().ledger().await;
    let metrics = ledger.facts.into_iter().filter(|row| row.signal == "metrics" && !row.tenant.is_empty());
    let mut rows: Vec<(u64, String)> = metrics.map(|row| (row.applied.max(row.received), row.tenant)).collect();
    rows.retain(|(_, name)| !api.health().is_deleted(name));
    rows.sort_by_key(|(samples, name)| (Reverse(*samples), name.clone()));
    let left_out = rows.len().saturating_sub(TENANTS_MAX) as u64;
    (rows.into_iter().take(TENANTS_MAX).map(|(_, name)| name).collect(), left_out)
}

async fn tenant(api: Api, ctx: QueryContext, limit: usize) -> Result<AdminTenantCardinality, ApiError> {
    let scatter = api.read().scatter();
    let (now_ms, end_ms) = (api.now_ms(), api.now_ms().saturating_add(api.config().future_ms_max));
    let census = promql::census(&scatter, &ctx, &[], (now_ms - 2 * HOUR_MS, end_ms), &[]).await?;
    let names = [NAME.to_owned()];
    let last = promql::census(&scatter, &ctx, &[], (now_ms - HOUR_MS, end_ms), &names).await?;
    let before = promql::census(&scatter, &ctx, &[], (now_ms - 2 * HOUR_MS, now_ms - HOUR_MS - 1), &names).await?;
    let mut out = summary(&ctx.tenant, &census, limit);
    out.growth = difference(last.series, before.series);
    for (metric, series) in top(&census, NAME, limit) {
        let matcher = [Matcher::equal(NAME, &metric)];
        let of_metric = promql::census(&scatter, &ctx, &matcher, (now_ms - 2 * HOUR_MS, end_ms), &[]).await?;
        let (label, values) = largest_label(&of_metric.labels);
        let growth = difference(series_of(&last, &metric), series_of(&before, &metric));
        out.metrics.push(AdminMetricCardinality { metric, series, growth, label, values });
    }
    // A demotion has no effect on metrics from traces.
    let is_generated =
        |name: &str| ["traces_spanmetrics_", "traces_service_graph_"].iter().any(|start| name.starts_with(start));
    let worst = out.metrics.iter().filter(|m| m.values > 0 && !is_generated(&m.metric)).max_by_key(|m| m.values);
    out.offender = worst.map(|m| AdminOffender {
        metric: m.metric.clone(),
        label: m.label.clone(),
        values: m.values,
        series: m.series,
    });
    out.warnings = [&census, &last, &before].into_iter().flat_map(|c| c.completeness.warnings()).collect();
    out.warnings.sort();
    out.warnings.dedup();
    Ok(out)
}

fn difference(now: u64, before: u64) -> i64 {
    let clamp = |n: u64| i64::try_from(n).unwrap_or(i64::MAX);
    clamp(now).saturating_sub(clamp(before))
}

fn series_of(census: &TenantCensus, metric: &str) -> u64 {
    census.labels.get(NAME).and_then(|metrics| metrics.get(metric)).copied().unwrap_or(0)
}

/// The values of a label with the most series.
fn top(census: &TenantCensus, label: &str, limit: usize) -> Vec<(String, u64)> {
    let values = census.labels.get(label).into_iter().flatten();
    top::top(values.map(|(value, series)| (value.clone(), *series)), limit)
}

/// Makes the tables that need no further query.
fn summary(tenant: &str, census: &TenantCensus, limit: usize) -> AdminTenantCardinality {
    let mut labels: Vec<AdminLabelCardinality> = census
        .labels
        .iter()
        .map(|(name, values)| AdminLabelCardinality {
            label: name.clone(),
            values: values.len() as u64,
            series: values.values().sum(),
        })
        .collect();
    let label_pairs = labels.iter().map(|l| l.values).sum();
    labels.sort_by(|a, b| b.values.cmp(&a.values).then_with(|| a.label.cmp(&b.label)));
    labels.truncate(limit);
    // No pair beyond the most frequent ones of its label is among the most frequent of all.
    let of_label = |label: &String| {
        let rows = top(census, label, limit).into_iter();
        rows.map(|(value, series)| AdminPairCardinality { label: label.clone(), value, series }).collect::<Vec<_>>()
    };
    let mut pairs: Vec<AdminPairCardinality> = census.labels.keys().flat_map(of_label).collect();
    pairs.sort_by(|a, b| b.series.cmp(&a.series).then_with(|| (&a.label, &a.value).cmp(&(&b.label, &b.value))));
    pairs.truncate(limit);
    AdminTenantCardinality {
        tenant: tenant.to_owned(),
        series: census.series,
        label_names: census.labels.len() as u64,
        label_pairs,
        labels,
        pairs,
        ..AdminTenantCardinality::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn differences_stay_in_bounds() {
        assert_eq!([difference(2, 5), difference(u64::MAX, 0)], [-3, i64::MAX]);
    }
}
