//! `/trine/v1/alerting` and `/trine/v1/silences`: a tenant's alerts and silences in the configured Alertmanagers.
use axum::Router;
use http::StatusCode;
use trine_protocol::alerting::{Alerting, CreatedSilence, Matcher, NewSilence};
use trine_store::index::{self, MatchOp};

use crate::credentials::Changed;
use crate::error::{ApiError, Family};
use crate::request::call::{self, Call, Outcome, parse_like};
use crate::request::reply;
use crate::state::Api;

/// The matchers must fit into the URL of a request to an Alertmanager.
const BODY_BYTES_MAX: usize = 16 << 10;
const DURATION_MS_MAX: u64 = 10 * 365 * 86_400_000;
const EXAMPLE: &str =
    r#"{"matchers": [{"name": "alertname", "value": "DiskFull"}], "duration_ms": 7200000, "comment": "new disk"}"#;

pub(crate) fn routes() -> Router<Api> {
    Router::new()
        .route("/trine/v1/alerting", call::get(Family::Admin, "alerting", alerting))
        .route("/trine/v1/silences", call::ingest(|_| Family::Admin, "silences", |_| BODY_BYTES_MAX, add))
        .route("/trine/v1/silences/{id}", call::delete(Family::Admin, "silences", expire))
}

/// Lists the tenant's alerts and silences in the Alertmanagers.
#[utoipa::path(get, path = "/trine/v1/alerting", tag = "alerting", responses((status = 200, body = Alerting)))]
async fn alerting(call: Call) -> Outcome {
    reply::document(&call.api.rules().alerting(&call.tenant).await)
}

/// Adds a silence.
#[utoipa::path(
    post,
    path = "/trine/v1/silences",
    tag = "alerting",
    operation_id = "add_silence",
    request_body = NewSilence,
    responses((status = 200, body = CreatedSilence), (status = 400, description = "the silence is not valid"))
)]
async fn add(call: Call) -> Outcome {
    let mut new: NewSilence = parse_like(&call.body, "a silence", EXAMPLE)?;
    check(&new).map_err(|reason| ApiError::BadRequest(reason.to_owned()))?;
    let author = call.holder().map(|holder| holder.name.to_string()).or(new.created_by);
    new.created_by = Some(author.filter(|author| !author.is_empty()).unwrap_or_else(|| "anonymous".to_owned()));
    let matchers: Vec<String> = new.matchers.iter().map(ToString::to_string).collect();
    let id = call
        .api
        .rules()
        .silence(&call.tenant, new, call.holder().is_none_or(|holder| holder.allows_all(&["write", "rules"])))
        .await?;
    let mut response = reply::document(&CreatedSilence { id })?;
    response.extensions_mut().insert(Changed(matchers.join(", ")));
    Ok(response)
}

fn check(new: &NewSilence) -> Result<(), &'static str> {
    if !new.matchers.iter().any(|matcher| matcher.is_equal && !matcher.value.is_empty()) {
        return Err("a silence needs a matcher with = or =~ and a value, such as alertname=DiskFull");
    }
    if new
        .matchers
        .iter()
        .any(|matcher| matcher.name.is_empty() || matcher.name.contains(['=', '!', '~', '"', ',', ' ']))
    {
        return Err("the name of a matcher must be the name of a label, such as alertname");
    }
    // An Alertmanager has this check, too, but the matcher that Trine adds for a tenant would pass it.
    if new.matchers.iter().all(matches_empty) {
        return Err(
            "all matchers also match an alert without their labels, so the silence is too wide; add one such as alertname=DiskFull, or write .+ for .*",
        );
    }
    if !(1_000..=DURATION_MS_MAX).contains(&new.duration_ms) {
        return Err("the duration of a silence must be from one second to ten years");
    }
    Ok(())
}

/// A broken pattern is left to the Alertmanager, which names its fault.
fn matches_empty(matcher: &Matcher) -> bool {
    let op = if matcher.is_regex { MatchOp::Regex } else { MatchOp::Eq };
    index::Matcher::new("", op, matcher.value.as_str()).is_ok_and(|plain| plain.matches("") == matcher.is_equal)
}

/// Expires a silence.
#[utoipa::path(
    delete,
    path = "/trine/v1/silences/{id}",
    tag = "alerting",
    operation_id = "expire_silence",
    params(("id" = String, Path)),
    responses(
        (status = 204, description = "the silence has expired"),
        (status = 404, description = "the tenant has no such silence")
    )
)]
async fn expire(call: Call) -> Outcome {
    call.api.rules().expire_silence(&call.tenant, call.path("id")).await?;
    Ok(reply::empty(StatusCode::NO_CONTENT))
}
