//! `/loki/api/v1/delete`: requests to delete log lines, their list, and their cancellation.
use http::{HeaderValue, StatusCode};
use serde_json::{Value, json};
use trine_protocol::deletions::{id_of, id_text};
use trine_query::go::duration;
use trine_query::logql::ast::Expr;
use trine_query::logql::local::check_deletion;
use trine_query::logql::parse;
use trine_store::index::{MatchOp, Matcher};

use crate::backend::{DeleteProgress, DeleteRequest};
use crate::credentials::{AUDIT_SOURCE, Changed};
use crate::decode::time::rfc3339_time_ns;
use crate::error::ApiError;
use crate::request::call::{Call, Outcome};
use crate::request::reply;
use crate::request::tenant::TENANT_OWN;

const ID_HEADER: &str = "x-delete-request-id";

fn bad(text: &str) -> ApiError {
    ApiError::BadRequest(text.to_owned())
}

/// A time in Unix ns, or `None` if the parameter is absent. Only ten digits count as seconds, so that a time in ms or ns
/// cannot name a range by mistake.
fn time_ns(call: &Call, name: &str) -> Result<Option<i64>, ApiError> {
    let Some(text) = call.params.get(name).filter(|text| !text.is_empty()) else { return Ok(None) };
    let seconds = text.parse::<i64>().ok().filter(|_| text.len() == 10);
    let ns = seconds.and_then(|s| s.checked_mul(1_000_000_000)).or_else(|| rfc3339_time_ns(text));
    ns.map(Some).ok_or_else(|| bad(&format!("invalid {name} time: require unix seconds or RFC3339 format")))
}

/// Answers once no query sees the lines any more.
pub(super) async fn request(call: Call) -> Outcome {
    let query = call.params.get("query").filter(|query| !query.is_empty()).ok_or_else(|| bad("query not set"))?;
    let has_filter = check_deletion(query, call.api.has_filters())
        .map_err(|error| bad(&format!("invalid query expression: {error}")))?;
    let start_ns = time_ns(&call, "start")?.ok_or_else(|| bad("start time not set"))?;
    let now_ns = call.api.now_ns();
    let end_ns = time_ns(&call, "end")?.unwrap_or(now_ns);
    if end_ns > now_ns {
        return Err(bad("deletes in the future are not allowed"));
    }
    if start_ns >= end_ns {
        return Err(bad("start time can't be greater than or equal to end time"));
    }
    // Loki cuts its work by this interval. Trine works block by block, and only checks the value.
    let interval = call.params.get("max_interval").filter(|text| has_filter && !text.is_empty());
    if interval.is_some_and(|text| duration::parameter_ns(text).is_none_or(|ns| ns < 1_000_000_000)) {
        return Err(bad("invalid max_interval: valid time units are 's', 'm', 'h'"));
    }
    let query = if *call.tenant == *TENANT_OWN { without_audit_trail(query)? } else { query.to_owned() };
    let id = call.api.deletions().delete_lines(&call.tenant, &query, (start_ns, end_ns)).await?;
    let mut response = reply::empty(StatusCode::NO_CONTENT);
    // The record leaves out the query, because it may contain the very text that must go.
    response.extensions_mut().insert(Changed(format!("request {}", id_text(id))));
    let id = HeaderValue::try_from(id_text(id)).map_err(|error| ApiError::Internal(error.to_string()))?;
    response.headers_mut().insert(ID_HEADER, id);
    Ok(response)
}

/// Narrows a checked query, so that it finds no stream of the audit trail. Shards of every release obey such a request.
pub(crate) fn without_audit_trail(query: &str) -> Result<String, ApiError> {
    let Ok(Expr::Log(mut log)) = parse(query) else { return Err(bad("invalid query expression")) };
    if log.matchers.contains(&Matcher::equal("source", AUDIT_SOURCE)) {
        let reason = "the audit trail cannot be deleted; it expires by access.audit_retention_s of the nodes";
        return Err(ApiError::Forbidden(reason.to_owned()));
    }
    let others = Matcher::new("source", MatchOp::NotEq, AUDIT_SOURCE);
    log.matchers.push(others.map_err(|error| ApiError::Internal(error.to_string()))?);
    let narrowed = log.to_string();
    // A request that shards cannot read would fail every query of its tenant.
    check_deletion(&narrowed, false).map_err(|error| bad(&format!("invalid query expression: {error}")))?;
    Ok(narrowed)
}

/// The tenant's requests, oldest first. With `start` and `end`, only those that overlap this range.
pub(super) async fn list(call: Call) -> Outcome {
    let range = time_ns(&call, "start")?.zip(time_ns(&call, "end")?);
    let overlaps =
        |r: &&DeleteRequest| range.is_none_or(|(start_ns, end_ns)| r.start_ns <= end_ns && r.end_ns >= start_ns);
    let requests = call.api.deletions().line_deletes(&call.tenant).await;
    Ok(reply::json(requests.iter().filter(overlaps).map(row).collect::<Value>().to_string()))
}

/// Answers once queries see the lines again.
pub(super) async fn cancel(call: Call) -> Outcome {
    let id = call.params.get("request_id").and_then(id_of);
    let id = id.ok_or_else(|| ApiError::NotFound("could not find delete request with given id".to_owned()))?;
    call.api.deletions().cancel_line_delete(&call.tenant, id, call.params.get("force") == Some("true")).await?;
    Ok(reply::empty(StatusCode::NO_CONTENT))
}

fn row(request: &DeleteRequest) -> Value {
    // Whole seconds have no decimal point, because `logcli` reads them as integers.
    let seconds = |ms: i64| if ms % 1000 == 0 { json!(ms / 1000) } else { json!(ms as f64 / 1000.0) };
    let status = match request.progress {
        DeleteProgress::Received => "received".to_owned(),
        DeleteProgress::Removing { percent } => format!("{percent}% Complete"),
        DeleteProgress::Processed => "processed".to_owned(),
    };
    json!({
        "request_id": id_text(request.id),
        "start_time": seconds(request.start_ns.div_euclid(1_000_000)),
        "end_time": seconds(request.end_ns.div_euclid(1_000_000)),
        "query": request.query,
        "status": status,
        "created_at": seconds(request.made_ms),
        "user_id": "",
    })
}
