//! `/admin/v1/demotions`: labels that Trine removes from the series of a metric when it receives them.
use async_trait::async_trait;
use axum::Json;
use trine_protocol::admin::{AdminDemotion, AdminDemotions, DemotionOutcome, DemotionRequest, RestoreRequest};
use trine_query::promql::{self, InstantQuery, Value};
use trine_query::scatter::Restrictions;
use trine_store::model::{Demotion, LabelOfMetric};
use utoipa_axum::routes;

use super::handler::{Answer, Known, Routes};
use crate::backend::NotChanged;
use crate::error::ApiError;
use crate::request::tenant::{TENANT_DEFAULT, check_name};
use crate::state::Api;
use crate::text::json::push_json_str;
use crate::text::json_body;

/// Keeps the table of demoted labels.
#[async_trait]
pub trait DemotionAdmin {
    /// Returns the table of demoted labels, in the order in which they were demoted.
    fn demoted_labels(&self) -> Vec<Demotion>;

    /// Lets samples of a metric lose a label. Returns the sample time from which they do, in ms.
    async fn demote(&self, what: &LabelOfMetric) -> Result<i64, NotChanged>;

    /// Lets samples of a metric keep a demoted label again. Returns the sample time from which they do, in ms.
    async fn restore(&self, what: &LabelOfMetric) -> Result<i64, NotChanged>;
}

pub(super) fn routes() -> Routes {
    Routes::default().routes(routes!(demotions, demote)).routes(routes!(restore))
}

/// Lists the demoted labels.
#[utoipa::path(get, path = "/admin/v1/demotions", responses((status = 200, body = AdminDemotions)))]
async fn demotions(Known(node): Known) -> Json<AdminDemotions> {
    let rows = node.admin.demoted_labels().into_iter();
    Json(AdminDemotions { demotions: rows.map(|row| document(row, node.api.now_ms())).collect() })
}

/// Demotes a label: samples of the metric lose it, starting some seconds from now. Without `force`, the request is refused if
/// series of several active sources would become one.
#[utoipa::path(
    post,
    path = "/admin/v1/demotions",
    request_body = DemotionRequest,
    responses((status = 200, body = DemotionOutcome), (status = 400, description = "the request is refused"))
)]
async fn demote(Known(node): Known, body: axum::body::Bytes) -> Answer<DemotionOutcome> {
    let request: DemotionRequest =
        json_body::parse_object(&body).map_err(|e| ApiError::BadRequest(format!("not a demotion request: {e}")))?;
    let what = named(request.tenant, request.metric, request.label)?;
    let mut outcome = preview(&node.api, &what).await?;
    outcome.objection = objection(&what, &outcome);
    if request.dry_run {
        return Ok(Json(outcome));
    }
    if let (Some(reason), false) = (&outcome.objection, request.force) {
        return Err(ApiError::BadRequest(format!("{reason}. Add force (--force) to demote the label anyway")).into());
    }
    let from_ms = node.admin.demote(&what).await?;
    outcome.demotion = Some(document(Demotion { of: what, from_ms, until_ms: i64::MAX }, node.api.now_ms()));
    Ok(Json(outcome))
}

/// Ends a demotion: samples keep the label again, starting some seconds from now.
#[utoipa::path(
    post,
    path = "/admin/v1/demotions/restore",
    operation_id = "restore_label",
    request_body = RestoreRequest,
    responses((status = 200, body = AdminDemotion), (status = 400, description = "the request is refused"))
)]
async fn restore(Known(node): Known, body: axum::body::Bytes) -> Answer<AdminDemotion> {
    let request: RestoreRequest =
        json_body::parse_object(&body).map_err(|e| ApiError::BadRequest(format!("not a restore request: {e}")))?;
    let what = named(request.tenant, request.metric, request.label)?;
    // The newest: an end that was asked for before is answered again.
    let row = node.admin.demoted_labels().into_iter().rev().find(|row| row.of == what);
    let until_ms = node.admin.restore(&what).await?;
    // A node that lags may not have the row yet.
    let from_ms = row.map_or(until_ms, |row| row.from_ms);
    Ok(Json(document(Demotion { of: what, from_ms, until_ms }, node.api.now_ms())))
}

fn named(tenant: Option<String>, metric: String, label: String) -> Result<LabelOfMetric, ApiError> {
    let tenant = tenant.unwrap_or_else(|| TENANT_DEFAULT.to_owned());
    check_name(&tenant)?;
    for (what, name) in [("metric", &metric), ("label", &label)] {
        if name.is_empty() {
            return Err(ApiError::BadRequest(format!("the {what} is missing")));
        }
    }
    if label == "__name__" {
        return Err(ApiError::BadRequest("the label __name__ is the metric itself and cannot be demoted".to_owned()));
    }
    Ok(LabelOfMetric { tenant, metric, label })
}

fn document(row: Demotion, now_ms: i64) -> AdminDemotion {
    AdminDemotion {
        tenant: row.of.tenant,
        metric: row.of.metric,
        label: row.of.label,
        from_unix_ms: row.from_ms,
        until_unix_ms: (row.until_ms != i64::MAX).then_some(row.until_ms),
        in_effect: (row.from_ms..row.until_ms).contains(&now_ms),
    }
}

/// Returns a query that counts, for each series without the label, the current series that would become it.
fn preview_query(what: &LabelOfMetric) -> String {
    let quoted = |text: &str| {
        // Every escape of JSON means the same in PromQL.
        let mut out = String::new();
        push_json_str(&mut out, text);
        out
    };
    let (metric, label) = (quoted(&what.metric), quoted(&what.label));
    format!("count without ({label}) ({{__name__={metric},{label}!=\"\"}})")
}

async fn preview(api: &Api, what: &LabelOfMetric) -> Result<DemotionOutcome, ApiError> {
    let (scatter, config) = (api.read().scatter(), api.config());
    let (query, time_ms) = (preview_query(what), api.now_ms());
    let tenant: std::sync::Arc<str> = what.tenant.as_str().into();
    let listed = api.list(&tenant, "promql", &query);
    let ctx = api.listed_context(Some(&listed), &tenant, Restrictions::NONE, None, false);
    let query = InstantQuery { query, time_ms, lookback_ms: config.lookback_ms, limit: 0 };
    let samples_max = config.query_samples_max;
    let work = async move { promql::instant_within(&scatter, &ctx, &query, samples_max).await.map(outcome_of) };
    listed.run(trine_query::aside::run(Box::pin(work))).await
}

fn outcome_of(answer: promql::Answer) -> DemotionOutcome {
    let mut outcome = DemotionOutcome { warnings: answer.warnings, ..DemotionOutcome::default() };
    let Value::Vector(left) = answer.value else { return outcome };
    for series in &left {
        let sources = series.value as u64;
        outcome.series += sources;
        outcome.series_left += 1;
        outcome.shared += u64::from(sources > 1);
        outcome.sources_most = outcome.sources_most.max(sources);
    }
    outcome
}

/// Returns the reason to refuse the demotion without `force`, if there is one.
fn objection(what: &LabelOfMetric, outcome: &DemotionOutcome) -> Option<String> {
    let LabelOfMetric { tenant, metric, label } = what;
    let DemotionOutcome { series, series_left, shared, sources_most, .. } = outcome;
    if *series == 0 {
        return Some(format!(
            "no series of metric {metric:?} of tenant {tenant:?} has a current sample and label {label:?}"
        ));
    }
    (*shared > 0).then(|| {
        format!(
            "without label {label:?}, the {series} series of {metric:?} would become {series_left}, and {shared} of these would get \
             samples from up to {sources_most} sources. Trine would keep one sample for each time, so counters would jump between \
             sources. Aggregate the series with a recording rule or in the agent instead"
        )
    })
}

#[cfg(test)]
mod tests {
    use trine_store::index::Matcher;

    use super::*;

    #[test]
    fn any_name_can_be_asked_for() {
        let (tenant, metric) = ("t".to_owned(), "a\"b\\c\nü\u{1}".to_owned());
        let query = preview_query(&LabelOfMetric { tenant, metric: metric.clone(), label: "user id".to_owned() });
        assert!(query.starts_with("count without (\"user id\") ("), "{query}");
        let selector = query.split_once(" (").unwrap().1.split_once(" (").unwrap().1.trim_end_matches(')').to_owned();
        let matchers = promql::parse_selector(&selector).unwrap();
        assert!(matchers.contains(&Matcher::equal("__name__", &metric)), "{selector}");
        assert!(matchers.iter().any(|m| m.name == "user id"), "{selector}");
    }

    #[test]
    fn sources_that_would_meet_are_an_objection() {
        let what = LabelOfMetric { tenant: "t".into(), metric: "m".into(), label: "l".into() };
        let outcome = |series, shared, sources_most| {
            let series_left = 1;
            objection(&what, &DemotionOutcome { series, series_left, shared, sources_most, ..Default::default() })
        };
        assert!(outcome(0, 0, 0).unwrap().contains("no series"));
        assert!(outcome(3, 1, 3).unwrap().contains("up to 3 sources"));
        assert_eq!(outcome(1, 0, 1), None);
    }
}
