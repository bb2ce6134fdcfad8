//! Scrape jobs with their targets, and Alertmanagers.
use axum::Router;
use axum::response::Response;
use serde_json::{Value, json};
use trine_query::promql::format_duration_ms;
use trine_query::rules::status::Alertmanagers;
use trine_query::targets::{ActiveTarget, DroppedTarget, MetricFamily, RelabelStep, TargetLabels, TargetsAsk};

use super::render::plain;
use super::series::type_name;
use crate::decode::time::{bad_parameter, rfc3339_text};
use crate::error::{ApiError, Family};
use crate::request::call::{Call, Outcome, get};
use crate::request::reply;
use crate::state::Api;
use crate::state::notifications::idle_jobs;

pub(super) fn routes() -> Router<Api> {
    let family = Family::Prometheus;
    Router::new()
        .route("/api/v1/targets", get(family, "prom_targets", targets))
        .route("/api/v1/targets/metadata", get(family, "prom_targets", metadata))
        .route("/api/v1/targets/relabel_steps", get(family, "prom_targets", relabel_steps))
        .route("/api/v1/scrape_pools", get(family, "prom_targets", pools))
        .route("/api/v1/scrape_pools/config", get(family, "prom_targets", pool_config))
        .route("/api/v1/alertmanagers", get(family, "prom_alertmanagers", alertmanagers))
}

/// An unknown state shows no target. `owner`, `tenant`, `lastScrapeSamples` and `reason` are Trine's own fields.
async fn targets(call: Call) -> Outcome {
    let state = call.params.get("state").unwrap_or_default().to_lowercase();
    let shows = |kind: &str| state.is_empty() || state == "any" || state == kind;
    let pool = call.params.get("scrapePool").filter(|pool| !pool.is_empty()).map(str::to_owned);
    let ask = TargetsAsk { pool, with_active: shows("active"), with_dropped: shows("dropped"), with_families: false };
    let found = call.api.rules().targets(ask).await;
    let dropped = |target: DroppedTarget| json!({ "discoveredLabels": target.discovered, "scrapePool": target.pool, "reason": target.reason });
    let data = format!(
        r#"{{"activeTargets":[{}],"droppedTargets":[{}],"droppedTargetCounts":{}}}"#,
        joined(found.active.into_iter().map(active)),
        joined(found.dropped.into_iter().map(dropped)),
        json!(shows("dropped").then_some(found.dropped_counts)),
    );
    Ok(with_warnings(&data, &[idle_jobs(&call.api.health().troubles()), found.warnings].concat()))
}

/// Writes values one by one, with commas. A tree of them all would take several times the memory of their text.
fn joined(values: impl Iterator<Item = Value>) -> String {
    values.fold(
        String::new(),
        |text, value| if text.is_empty() { value.to_string() } else { text + "," + &value.to_string() },
    )
}

fn with_warnings(data: &impl std::fmt::Display, warnings: &[String]) -> Response {
    match warnings {
        [] => plain(&data.to_string()),
        warnings => reply::json(format!("{{\"status\":\"success\",\"data\":{data},\"warnings\":{}}}", json!(warnings))),
    }
}

fn active(target: ActiveTarget) -> Value {
    let last = target.last.as_ref();
    let error = last.and_then(|last| last.error.as_deref());
    let time = last.map(|last| rfc3339_text(last.time_ms.saturating_mul(1_000_000)));
    json!({
        "discoveredLabels": target.discovered,
        "labels": target.labels,
        "scrapePool": target.pool,
        "scrapeUrl": target.url,
        "globalUrl": target.url,
        "lastError": error.unwrap_or_default(),
        "lastScrape": time.as_deref().unwrap_or("0001-01-01T00:00:00Z"),
        "lastScrapeDuration": last.map_or(0.0, |last| last.seconds),
        "health": last.map_or("unknown", |_| if error.is_some() { "down" } else { "up" }),
        "scrapeInterval": format_duration_ms(target.interval_ms),
        "scrapeTimeout": format_duration_ms(target.timeout_ms),
        "lastScrapeSamples": last.map_or(0, |last| last.samples),
        "owner": target.owner,
        "tenant": target.tenant,
    })
}

async fn metadata(call: Call) -> Outcome {
    let p = &call.params;
    let limit = p.get("limit").map_or(Ok(-1), str::parse::<i64>);
    let limit = limit.map_err(|_| ApiError::BadRequest("limit must be a number".to_owned()))?;
    let matchers = p.get("match_target").filter(|text| !text.is_empty()).map(trine_query::promql::parse_selector);
    let matchers = matchers.transpose().map_err(|e| bad_parameter("match_target", e))?.unwrap_or_default();
    let metric = p.get("metric").filter(|name| !name.is_empty());
    let found =
        call.api.rules().targets(TargetsAsk { with_active: true, with_families: true, ..TargetsAsk::default() }).await;
    let is_matched = |target: &&ActiveTarget| {
        matchers.iter().all(|matcher| matcher.matches(target.labels.get(&matcher.name).map_or("", String::as_str)))
    };
    // The limit counts entries, and a target is never cut.
    let (mut entries, limit) = (Vec::new(), usize::try_from(limit).unwrap_or(usize::MAX));
    for target in found.active.iter().filter(is_matched) {
        if entries.len() >= limit {
            break;
        }
        let families = target.families.iter().filter(|family| metric.is_none_or(|name| name == family.name));
        entries.extend(families.map(|family| metadata_entry(&target.labels, family, metric.is_none())));
    }
    Ok(with_warnings(&Value::from(entries), &found.warnings))
}

fn metadata_entry(target: &TargetLabels, family: &MetricFamily, with_name: bool) -> Value {
    let mut entry =
        json!({ "target": target, "type": type_name(family.metric_type), "help": family.help, "unit": family.unit });
    if with_name {
        entry["metric"] = Value::from(family.name.as_str());
    }
    entry
}

/// The job that a request names, as YAML.
fn pool(call: &Call) -> Result<String, ApiError> {
    let Some(name) = call.params.get("scrapePool") else {
        return Err(ApiError::BadRequest("no scrapePool parameter provided".to_owned()));
    };
    let unknown = || ApiError::BadRequest(format!("error retrieving scrape config: scrape pool not found: {name:?}"));
    call.api.rules().scrape_jobs().remove(name).ok_or_else(unknown)
}

async fn relabel_steps(call: Call) -> Outcome {
    let mut labels = TargetLabels::new();
    let name = call.params.get("scrapePool");
    if name.is_some() {
        let Some(text) = call.params.get("labels") else {
            return Err(ApiError::BadRequest("no labels parameter provided".to_owned()));
        };
        labels = serde_json::from_str(text).map_err(|e| ApiError::BadRequest(format!("error parsing labels: {e}")))?;
    }
    pool(&call)?;
    let steps = call.api.rules().relabel_steps(name.unwrap_or_default(), &labels).unwrap_or_default();
    let step = |step: RelabelStep| json!({ "rule": step.rule, "output": step.output, "keep": step.keeps });
    Ok(plain(&json!({ "steps": steps.into_iter().map(step).collect::<Vec<_>>() }).to_string()))
}

async fn pools(call: Call) -> Outcome {
    let names: Vec<String> = call.api.rules().scrape_jobs().into_keys().collect();
    Ok(plain(&json!({ "scrapePools": names }).to_string()))
}

async fn pool_config(call: Call) -> Outcome {
    Ok(plain(&json!({ "yaml": pool(&call)? }).to_string()))
}

async fn alertmanagers(call: Call) -> Outcome {
    let Alertmanagers { active, dropped } = call.api.rules().alertmanagers();
    let urls = |urls: Vec<String>| urls.into_iter().map(|url| json!({ "url": url })).collect::<Vec<_>>();
    let data = json!({ "activeAlertmanagers": urls(active), "droppedAlertmanagers": urls(dropped) });
    Ok(plain(&data.to_string()))
}
