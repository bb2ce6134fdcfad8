//! Checks that rules and single traces share.
use trine_query::logql::local::check_kept_lines;
use trine_query::promql::format_duration_ms;
use trine_store::model::Signal;
use trine_store::model::tenant::Companion;

use crate::error::ApiError;
use crate::request::call::Call;

pub(super) fn logs(query: &str) -> Result<(), ApiError> {
    check_kept_lines(query).map_err(|error| ApiError::BadRequest(format!("the query for logs: {error}")))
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
