//! Keeps one trace.
use trine_protocol::keep::{KeepTrace, KeptTrace};
use trine_protocol::text::plural::counted;
use trine_query::savings::Change;
use trine_query::traceql::{count_trace, trace_by_id};

use super::check;
use crate::error::ApiError;
use crate::request::call::{Call, Outcome, parse_like};
use crate::savings::{check_request, recorded};
use crate::tempo::trace_id_of;

const EXAMPLE: &str = r#"{"with_logs": "{namespace=`shop`}"}"#;

/// Keeps one trace. Answers once the copy is stored. A retry succeeds even if only the copy is left.
#[utoipa::path(
    post,
    path = "/trine/v1/keep/traces/{id}",
    tag = "keep",
    operation_id = "keep_trace",
    params(("id" = String, Path)),
    request_body = Option<KeepTrace>,
    responses((status = 200, body = KeptTrace), (status = 404, description = "the tenant has no such trace"))
)]
pub(super) async fn keep(call: Call) -> Outcome {
    check_request(&call, EXAMPLE)?;
    let id = trace_id_of(call.path("id"))?;
    let logs = logs_of(&call)?;
    let trace_id = hex::encode(id);
    let listed = call.list("keep", &trace_id);
    let ctx = call.strict_context(&listed, None);
    let spans = listed.run(trace_by_id(&call.scatter_with_kept(), &ctx, id)).await?.spans_total;
    if spans == 0 {
        return Err(ApiError::NotFound(format!(
            "the tenant {} has no trace {trace_id}; it may have expired",
            call.tenant
        )));
    }
    check::retention(&call)?;
    let has_expired = listed.run(count_trace(&call.scatter(), &ctx, id)).await?.spans == 0;
    let savings = call.api.savings();
    if savings.of(&call.tenant).is_none_or(|known| !known.has_kept) {
        savings.change(&call.tenant, Change::MarkKept).await?;
    }
    let lines = listed.run(savings.keep_trace(&ctx, id, &logs)).await?.lines;
    let change = format!("kept {} and {}", counted(spans, "span[s]"), counted(lines, "log line[s]"));
    recorded(&KeptTrace { trace_id, has_expired, spans, lines, retention_ms: check::retention_ms(&call) }, change)
}

/// The request's query for log lines, or else those of the tenant's rules.
fn logs_of(call: &Call) -> Result<Vec<String>, ApiError> {
    let asked =
        if call.body.is_empty() { KeepTrace::default() } else { parse_like(&call.body, "a trace to keep", EXAMPLE)? };
    if let Some(query) = asked.with_logs {
        check::logs(&query)?;
        return Ok(vec![query]);
    }
    let savings = call.api.savings().of(&call.tenant).unwrap_or_default();
    let mut queries: Vec<String> = savings.keep.iter().filter_map(|rule| rule.logs.clone()).collect();
    queries.sort_unstable();
    queries.dedup();
    Ok(queries)
}
