//! `query`, `query_range`, their first version, and `format_query`.
use std::sync::Arc;
use std::time::Instant;

use http::StatusCode;
use trine_query::fragment::Language;
use trine_query::logql::ast::Expr;
use trine_query::logql::{self, LogAnswer, LogInstant, LogQuery, LogStats, LogValue};
use trine_query::scatter::{Completeness, QueryContext};
use trine_query::{aside, dotted};
use trine_store::model::Signal;

use super::{params, render};
use crate::decode::time::rfc3339_text;
use crate::error::ApiError;
use crate::request::call::{Call, Outcome};
use crate::request::kept;
use crate::request::query_limits;
use crate::request::reply;
use crate::request::writer::Writer;
use crate::text::json::push_json_str;

pub(super) fn query_text(call: &Call) -> Result<String, ApiError> {
    let text = call.params.get("query").unwrap_or_default();
    if text.is_empty() {
        return Err(ApiError::BadRequest("parse error : syntax error: unexpected $end".to_owned()));
    }
    if text.len() > logql::QUERY_BYTES_MAX {
        let text = format!("query length exceeds the limit of {} bytes", logql::QUERY_BYTES_MAX);
        return Err(ApiError::BadRequest(text));
    }
    Ok(text.to_owned())
}

/// `/loki/api/v1/query`.
pub(super) async fn instant(call: Call) -> Outcome {
    let started = Instant::now();
    let ctx = query_limits::context(&call)?;
    let answer = run_instant(&call, &ctx).await?;
    render::answer(&ctx, &answer, params::categorize(&call), started.elapsed())
}

/// Runs an instant query under the tenant's limits.
pub(crate) async fn run_instant(call: &Call, ctx: &QueryContext) -> Result<LogAnswer, ApiError> {
    let query = LogInstant {
        query: query_text(call)?,
        time_ns: params::time(call, "time", call.api.now_ns())?,
        limit: params::line_limit(call)?,
        direction: params::direction(call)?,
    };
    let mut warning = None;
    if let Ok(expr) = logql::parse(&query.query) {
        warning = uncounted(call, &expr, query.time_ns);
        query_limits::check_query(call, &query.query, &expr)?;
        if matches!(expr, Expr::Metric(_)) && query.time_ns < query_limits::oldest_ns(call)? {
            return Ok(empty(ctx, LogValue::Vector(Vec::new())));
        }
        query_limits::check_bytes(call.into(), ctx, &expr, (query.time_ns, query.time_ns)).await?;
    }
    call.note(Language::LogQl, &query.query);
    let found = logql::instant_within(&call.scatter(), ctx, &query, params::series_limit(call)).await;
    let mut answer = found.map_err(|error| dotted::of_query(error, &query.query))?;
    aside::weigh(ctx, answer.held.bytes()).await?;
    answer.warnings.extend(params::wrong_units(call));
    answer.warnings.extend(warning);
    answer.warnings.extend(call.dropped_lines(&query.query, (query.time_ns, query.time_ns)).await);
    Ok(answer)
}

/// `/loki/api/v1/query_range`.
pub(super) async fn range(call: Call) -> Outcome {
    let started = Instant::now();
    let ctx = query_limits::context(&call)?;
    let mut answer = run_range(&call, &ctx, query_text(&call)?).await?;
    answer.warnings.extend(params::wrong_units(&call));
    render::answer(&ctx, &answer, params::categorize(&call), started.elapsed())
}

/// Runs a range query under the tenant's limits.
pub(crate) async fn run_range(call: &Call, ctx: &QueryContext, query: String) -> Result<LogAnswer, ApiError> {
    let Some((start_ns, end_ns)) = params::visible_range(call)? else {
        let is_log = matches!(logql::parse(&query)?, Expr::Log(_));
        let value = if is_log { LogValue::Streams(Vec::new()) } else { LogValue::Matrix(Vec::new()) };
        return Ok(with_hidden_kept(call, empty(ctx, value)));
    };
    params::check_range(call, start_ns, end_ns)?;
    let mut query = LogQuery {
        step_ms: params::step_ms(call, start_ns, end_ns)?,
        interval_ns: params::interval_ns(call)?,
        limit: params::line_limit(call)?,
        direction: params::direction(call)?,
        query,
        start_ns,
        end_ns,
    };
    let (mut is_log, mut warning) = (false, None);
    // A text that does not parse is left to the engine.
    if let Ok(expr) = logql::parse(&query.query) {
        is_log = matches!(expr, Expr::Log(_));
        warning = uncounted(call, &expr, start_ns);
        query_limits::check_query(call, &query.query, &expr)?;
        match &expr {
            Expr::Log(_) => params::check_lines(call, query.limit)?,
            Expr::Metric(_) => (query.start_ns, query.end_ns) = params::to_steps((start_ns, end_ns), query.step_ms),
        }
        query_limits::check_bytes(call.into(), ctx, &expr, (query.start_ns, query.end_ns)).await?;
    }
    let scatter = if is_log { call.scatter_with_kept() } else { call.scatter() };
    call.note(Language::LogQl, &query.query);
    let found = logql::query_range_within(&scatter, ctx, &query, params::series_limit(call)).await;
    let mut answer = found.map_err(|error| dotted::of_query(error, &query.query))?;
    aside::weigh(ctx, answer.held.bytes()).await?;
    answer.warnings.extend(warning);
    answer.warnings.extend(call.dropped_lines(&query.query, (query.start_ns, query.end_ns)).await);
    Ok(with_hidden_kept(call, answer))
}

/// The warning for a metric query that reaches back to kept lines.
fn uncounted(call: &Call, expr: &Expr, start_ns: i64) -> Option<String> {
    let Expr::Metric(_) = expr else { return None };
    let back_ns = expr.logs().iter().map(|log| log.1).max()?;
    kept::uncounted(&call.api, &call.tenant, Signal::Logs, start_ns.saturating_sub(back_ns))
}

fn with_hidden_kept(call: &Call, mut answer: LogAnswer) -> LogAnswer {
    if matches!(answer.value, LogValue::Streams(_)) {
        answer.warnings.extend(params::hidden_kept(call));
    }
    answer
}

/// The answer to a query for times that the request may not see.
fn empty(ctx: &QueryContext, value: LogValue) -> LogAnswer {
    let held = Arc::new(ctx.memory.open());
    LogAnswer { value, stats: LogStats::default(), warnings: Vec::new(), completeness: Completeness::default(), held }
}

/// `/api/prom/query`: log selectors only.
pub(super) async fn legacy(call: Call) -> Outcome {
    let mut query = query_text(&call)?;
    if let Some(regexp) = call.params.get("regexp") {
        query.push_str(&format!(" |~ {regexp:?}"));
    }
    let ctx = query_limits::context(&call)?;
    let answer = run_range(&call, &ctx, query).await?;
    let LogValue::Streams(streams) = &answer.value else {
        return Err(ApiError::BadRequest("legacy endpoints only support streams result type".to_owned()));
    };
    let mut writer = Writer::new(&ctx.memory);
    writer.text().push_str("{\"streams\":");
    writer.nested_list(streams, |writer, stream| {
        let out = writer.text();
        out.push_str("{\"labels\":");
        push_json_str(out, &stream.labels.to_string());
        out.push_str(",\"entries\":");
        writer.list(&stream.entries, |out, entry| {
            out.push_str("{\"ts\":");
            push_json_str(out, &rfc3339_text(entry.time_ns));
            out.push_str(",\"line\":");
            push_json_str(out, &entry.line);
            out.push('}');
        })?;
        writer.text().push('}');
        Ok(())
    })?;
    writer.text().push_str(",\"stats\":{}}\n");
    Ok(reply::complete(writer.respond("application/json; charset=UTF-8")?, &answer.completeness))
}

/// `/loki/api/v1/format_query`.
pub(super) async fn format(call: Call) -> Outcome {
    let (status, name, text) = match logql::format(call.params.get("query").unwrap_or_default()) {
        Ok(text) => (StatusCode::OK, "success\",\"data", text),
        Err(error) => (StatusCode::BAD_REQUEST, "invalid-query\",\"error", error.to_string()),
    };
    let mut out = format!("{{\"status\":\"{name}\":");
    push_json_str(&mut out, &text);
    out.push('}');
    Ok(reply::with_type(status, "application/json; charset=UTF-8", out))
}
