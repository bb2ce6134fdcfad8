//! Scrape jobs, which have no targets because they do not run yet, and Alertmanagers.
use axum::Router;
use serde_json::json;
use trine_query::rules::status::Alertmanagers;

use super::render::plain;
use crate::call::{Call, Outcome, get};
use crate::error::{ApiError, Family};
use crate::notifications::idle_jobs;
use crate::reply;
use crate::state::Api;
use crate::time::bad_parameter;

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

/// Of another state than these, nothing is shown; what is left out is an empty list, and dropped ones are not counted.
async fn targets(call: Call) -> Outcome {
    let state = call.params.get("state").unwrap_or_default().to_lowercase();
    let shows_dropped = matches!(state.as_str(), "" | "any" | "dropped");
    let counts = if shows_dropped { "{}" } else { "null" };
    let data = format!("{{\"activeTargets\":[],\"droppedTargets\":[],\"droppedTargetCounts\":{counts}}}");
    Ok(match &idle_jobs(&call.api.health().troubles())[..] {
        [] => plain(&data),
        warnings => reply::json(format!("{{\"status\":\"success\",\"data\":{data},\"warnings\":{}}}", json!(warnings))),
    })
}

async fn metadata(call: Call) -> Outcome {
    let p = &call.params;
    if p.get("limit").is_some_and(|text| text.parse::<i64>().is_err()) {
        return Err(ApiError::BadRequest("limit must be a number".to_owned()));
    }
    if let Some(text) = p.get("match_target") {
        trine_query::promql::parse_selector(text).map_err(|e| bad_parameter("match_target", e))?;
    }
    Ok(plain("[]"))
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
    if call.params.get("scrapePool").is_some() {
        let Some(labels) = call.params.get("labels") else {
            return Err(ApiError::BadRequest("no labels parameter provided".to_owned()));
        };
        serde_json::from_str::<std::collections::BTreeMap<String, String>>(labels)
            .map_err(|e| ApiError::BadRequest(format!("error parsing labels: {e}")))?;
    }
    pool(&call)?;
    Ok(plain("{\"steps\":[]}"))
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
