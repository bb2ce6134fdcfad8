//! Checks that rules and single traces share.
use trine_query::fragment::filter::TRACE_ID_LABELS;
use trine_query::logql::local::check_kept_lines;
use trine_query::logql::{self, Direction, LogQuery, LogValue};
use trine_query::promql::format_duration_ms;
use trine_store::model::Signal;
use trine_store::model::tenant::Companion;

use crate::error::ApiError;
use crate::request::call::Call;

/// Time for a search that decides nothing.
const SEARCH_MS: i64 = 5_000;

pub(super) fn logs(query: &str) -> Result<(), ApiError> {
    check_kept_lines(query).map_err(|error| ApiError::BadRequest(format!("the query for logs: {error}")))
}

/// Returns a warning unless a query finds a line with a trace id. The lack would otherwise show only after the expiry.
pub(super) async fn trace_ids(call: &Call, query: &str, (start_ns, end_ns): (i64, i64)) -> Option<String> {
    let listed = call.list("logql", query);
    let ctx = call.api.listed_context(Some(&listed), &call.tenant, Some(SEARCH_MS), true);
    let has_line = async |stage: String| -> Result<bool, ApiError> {
        let query = format!("{}{stage}", logql::parse(query)?);
        let search = LogQuery {
            query,
            start_ns,
            end_ns,
            step_ms: 3_600_000,
            interval_ns: 0,
            limit: 1,
            direction: Direction::Backward,
        };
        let found = listed.run(logql::query_range(&call.scatter(), &ctx, &search)).await?.value;
        Ok(matches!(found, LogValue::Streams(streams) if !streams.is_empty()))
    };
    let has_id = TRACE_ID_LABELS.map(|label| format!("{label}=~`0*[1-9a-fA-F][0-9a-fA-F]{{0,31}}`")).join(" or ");
    let advice = "an id in the text needs a parser such as `| json`, and a name such as trace_id";
    match tokio::try_join!(has_line(String::new()), has_line(format!(" | {has_id}"))) {
        Ok((_, true)) => None,
        Ok((false, _)) => {
            Some("the query for logs matches no line of the last day; check its labels and filters".to_owned())
        }
        Ok((true, _)) => Some(format!("the query for logs finds no line with a trace id in the last day; {advice}")),
        Err(error) => Some(format!("the query for logs could not be checked for trace ids: {error}")),
    }
}

/// The setting `retention.kept`; 0 for ever.
pub(super) fn retention_ms(call: &Call) -> u64 {
    call.api.retention_ms(&Companion::Kept.of(&call.tenant), Signal::Traces).unsigned_abs()
}

/// Refuses copies that would not outlive their traces.
pub(super) fn retention(call: &Call) -> Result<(), ApiError> {
    let (kept_ms, traces_ms) = (retention_ms(call), call.api.retention_ms(&call.tenant, Signal::Traces).unsigned_abs());
    if is_longer(kept_ms, traces_ms) {
        return Ok(());
    }
    let [kept, traces] = [kept_ms, traces_ms].map(period);
    Err(ApiError::Conflict(format!(
        "retention.kept ({kept}) is not longer than retention.traces ({traces}), so no copy would outlive its trace; \
         change one of them with `trine admin settings set`"
    )))
}

/// Refuses copies of lines that queries could not reach.
pub(super) fn lookback(call: &Call) -> Result<(), ApiError> {
    let (kept_ms, lookback_ms) = (retention_ms(call), call.api.limits_of(&call.tenant).logs_lookback_ms);
    if !is_longer(kept_ms, lookback_ms) {
        return Ok(());
    }
    let [kept, lookback] = [kept_ms, lookback_ms].map(period);
    Err(ApiError::Conflict(format!(
        "logs.max_query_lookback ({lookback}) is shorter than retention.kept ({kept}), so queries would miss kept \
         lines; raise it with `trine admin settings set`, or add --force"
    )))
}

/// Compares two periods, of which 0 is the longest.
fn is_longer(ms: u64, than_ms: u64) -> bool {
    than_ms != 0 && (ms == 0 || ms > than_ms)
}

fn period(ms: u64) -> String {
    if ms == 0 { "forever".to_owned() } else { format_duration_ms(ms) }
}
