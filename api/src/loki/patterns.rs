//! `GET /loki/api/v1/patterns`: the lines of some streams by pattern, level and step.
use trine_query::fragment::Language;
use trine_query::logql;
use trine_query::scatter::QueryContext;

use super::metadata::{check_selector, required_query};
use super::{params, render};
use crate::error::ApiError;
use crate::request::call::{Call, Outcome};
use crate::request::query_limits;
use crate::text::json::{push_json_list, push_json_str};

const NS: i64 = 1_000_000_000;
/// Shortest step, as in Loki.
const STEP_S_MIN: i64 = 10;

/// Finds the patterns under the tenant's limits.
pub(crate) async fn find(call: &Call, ctx: &QueryContext) -> Result<logql::Patterns, ApiError> {
    let (start_ns, end_ns) = params::range(call)?;
    params::check_range(call, start_ns, end_ns)?;
    let selector = check_selector(required_query(call)?)?;
    let step_ns = (params::step_ms(call, start_ns, end_ns)? / 1000).max(STEP_S_MIN).saturating_mul(NS);
    call.note(Language::LogQl, selector);
    query_limits::check_bytes(call.into(), ctx, &logql::parse(selector)?, (start_ns, end_ns)).await?;
    let mut found = logql::patterns(&call.scatter(), ctx, selector, (start_ns, end_ns, step_ns)).await?;
    found.completeness.notes.extend(call.dropped_lines(selector, (start_ns, end_ns)).await);
    Ok(found)
}

pub(super) async fn patterns(call: Call) -> Outcome {
    let ctx = query_limits::context(&call)?;
    let found = find(&call, &ctx).await?;
    let mut writer = render::open(&ctx);
    writer.list(&found.series, |out, series| {
        out.push_str("{\"pattern\":");
        push_json_str(out, &series.pattern);
        out.push_str(",\"level\":");
        push_json_str(out, &series.level);
        out.push_str(",\"samples\":");
        push_json_list(out, &series.counts, |out, (at_ns, count)| out.push_str(&format!("[{},{count}]", at_ns / NS)));
        out.push('}');
    })?;
    let unmatched = (found.unmatched > 0).then(|| format!("{} lines match none of these patterns", found.unmatched));
    render::close_with(writer, &found.completeness, unmatched)
}
