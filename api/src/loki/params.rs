//! Parameters of Loki's query endpoints.
use trine_query::logql::{Direction, SeriesLimit};

use crate::decode::time::{loki_time_ns, prom_duration_ms, seconds_or_duration_ms};
use crate::error::ApiError;
use crate::request::call::Call;
use crate::request::{kept, query_limits};
use crate::text::units::{self, Unit};

const NS: i64 = 1_000_000_000;
/// Range of a query that names no start.
const SINCE_NS: i64 = 3600 * NS;
/// Lines of a query that names no limit.
const LIMIT: usize = 100;
/// Most points of one series.
const POINTS_MAX: i64 = 11_000;

fn bad(text: impl Into<String>) -> ApiError {
    ApiError::BadRequest(text.into())
}

/// A time, or `default` when it is absent.
pub(super) fn time(call: &Call, name: &str, default_ns: i64) -> Result<i64, ApiError> {
    match call.params.get(name) {
        None => Ok(default_ns),
        Some(text) => loki_time_ns(text).ok_or_else(|| bad(format!("parsing time {text:?} as RFC 3339: cannot parse"))),
    }
}

/// Warnings about times that were sent in another unit than Loki reads.
pub(super) fn wrong_units(call: &Call) -> impl Iterator<Item = String> {
    let times = ["time", "start", "end"].into_iter().filter_map(|name| Some((name, call.params.get(name)?)));
    // Shorter ones are seconds.
    let of_ns = times.filter(|(_, text)| text.len() > 10 && text.bytes().all(|b| b.is_ascii_digit()));
    of_ns.filter_map(|(name, text)| units::warning(name, text, Unit::Nanoseconds))
}

/// The part of the range that the request may see, in ns. If there is none, an empty range at the time 0.
pub(super) fn range(call: &Call) -> Result<(i64, i64), ApiError> {
    Ok(visible_range(call)?.unwrap_or_default())
}

/// The part of the range that the request may see; `None` if all of it is too old.
pub(super) fn visible_range(call: &Call) -> Result<Option<(i64, i64)>, ApiError> {
    let (start_ns, end_ns) = whole_range(call)?;
    let oldest_ns = query_limits::oldest_ns(call)?;
    Ok((end_ns >= oldest_ns).then_some((start_ns.max(oldest_ns), end_ns)))
}

/// The warning for a log query whose range the lookback shortens, if its tenant keeps lines.
pub(super) fn hidden_kept(call: &Call) -> Option<String> {
    let is_cut = !kept::companions(&call.api, &call.tenant).is_empty()
        && whole_range(call).ok()?.0 < query_limits::oldest_ns(call).ok()?;
    is_cut.then(|| {
        "logs.max_query_lookback hides the start of this range, with any kept log lines; raise it to read them"
            .to_owned()
    })
}

/// `start`, `end` or `since`, in ns.
fn whole_range(call: &Call) -> Result<(i64, i64), ApiError> {
    let now_ns = call.api.now_ns();
    let since_ns = match call.params.get("since") {
        None => SINCE_NS,
        Some(text) => prom_duration_ms(text)
            .map(|ms| ms.saturating_mul(1_000_000))
            .ok_or_else(|| bad(format!("not a valid duration string: {text:?}")))?,
    };
    let end_ns = time(call, "end", now_ns)?;
    let start_ns = time(call, "start", end_ns.min(now_ns).saturating_sub(since_ns))?;
    if end_ns < start_ns {
        return Err(bad("end timestamp must not be before or equal to start time"));
    }
    Ok((start_ns, end_ns))
}

/// `direction`, backward by default.
pub(super) fn direction(call: &Call) -> Result<Direction, ApiError> {
    match call.params.get("direction") {
        None => Ok(Direction::Backward),
        Some(text) if text.eq_ignore_ascii_case("forward") => Ok(Direction::Forward),
        Some(text) if text.eq_ignore_ascii_case("backward") => Ok(Direction::Backward),
        Some(text) => Err(bad(format!("invalid direction '{text}'"))),
    }
}

/// `limit`, positive.
pub(super) fn limit(call: &Call, names: &[&str], default: usize) -> Result<usize, ApiError> {
    let Some(text) = call.params.get_any(names) else { return Ok(default) };
    let n: i64 = text.parse().map_err(|_| bad(format!("strconv.Atoi: parsing {text:?}: invalid syntax")))?;
    usize::try_from(n).ok().filter(|n| *n > 0).ok_or_else(|| bad("limit must be a positive value"))
}

/// `limit` of a log query.
pub(super) fn line_limit(call: &Call) -> Result<usize, ApiError> {
    limit(call, &["limit"], LIMIT)
}

/// `step` in ms; its default makes about 250 points.
pub(super) fn step_ms(call: &Call, start_ns: i64, end_ns: i64) -> Result<i64, ApiError> {
    let range_ns = end_ns.saturating_sub(start_ns);
    let Some(text) = call.params.get("step") else { return Ok((range_ns / NS / 250).max(1) * 1000) };
    let ms = seconds_or_duration_ms(text).ok_or_else(|| bad(format!("cannot parse {text:?} to a valid duration")))?;
    if ms <= 0 {
        return Err(bad("zero or negative query resolution step widths are not accepted. Try a positive integer"));
    }
    if range_ns / 1_000_000 / ms > POINTS_MAX {
        return Err(bad(
            "exceeded maximum resolution of 11,000 points per time series. Try increasing the value of the step parameter",
        ));
    }
    Ok(ms)
}

/// The range of a metric query, which is evaluated at multiples of its step: rounded down at its start, up at its end.
pub(super) fn to_steps((start_ns, end_ns): (i64, i64), step_ms: i64) -> (i64, i64) {
    let step_ns = step_ms.saturating_mul(1_000_000).max(1);
    let beyond_ns = end_ns.rem_euclid(step_ns);
    let up_ns = if beyond_ns == 0 { 0 } else { step_ns - beyond_ns };
    (start_ns.saturating_sub(start_ns.rem_euclid(step_ns)), end_ns.saturating_add(up_ns))
}

/// `interval` in ns, 0 for none.
pub(super) fn interval_ns(call: &Call) -> Result<i64, ApiError> {
    let Some(text) = call.params.get("interval") else { return Ok(0) };
    let ms = seconds_or_duration_ms(text).ok_or_else(|| bad(format!("cannot parse {text:?} to a valid duration")))?;
    if ms < 0 {
        return Err(bad("interval must be >= 0"));
    }
    Ok(ms.saturating_mul(1_000_000))
}

/// Whether the client reads indexed labels, structured metadata and parsed labels apart.
pub(super) fn categorize(call: &Call) -> bool {
    call.header("x-loki-response-encoding-flags").split(',').any(|flag| flag.trim() == "categorize-labels")
}

/// The configured limit of series. Logs Drilldown shows the first ones of a field with many values, so it gets them.
pub(super) fn series_limit(call: &Call) -> SeriesLimit {
    let truncates = query_limits::tags(call).any(|(name, value)| {
        name.eq_ignore_ascii_case("source") && value.eq_ignore_ascii_case("grafana-lokiexplore-app")
    });
    SeriesLimit { max: call.api.config_of(&call.tenant).log_series_max, truncates }
}

/// Refuses more lines than the configuration allows.
pub(super) fn check_lines(call: &Call, limit: usize) -> Result<(), ApiError> {
    let max = query_limits::bounds(call)?.logs_query_entries;
    if limit as u64 <= max {
        return Ok(());
    }
    Err(bad(format!("max entries limit per query exceeded, limit > max_entries_limit_per_query ({limit} > {max})")))
}

/// Refuses ranges beyond the configured limit.
pub(super) fn check_range(call: &Call, start_ns: i64, end_ns: i64) -> Result<(), ApiError> {
    let max_ms = i64::try_from(query_limits::bounds(call)?.logs_range_ms).unwrap_or(i64::MAX);
    let range_ms = end_ns.saturating_sub(start_ns) / 1_000_000;
    if max_ms > 0 && range_ms > max_ms {
        let units: String = wrong_units(call).map(|warning| format!("; {warning}")).collect();
        return Err(bad(format!(
            "the query time range exceeds the limit (query length: {}, limit: {}){units}",
            hours_text(range_ms),
            hours_text(max_ms)
        )));
    }
    Ok(())
}

/// Go's text of whole seconds: `721h0m0s`.
fn hours_text(ms: i64) -> String {
    let s = ms / 1000;
    format!("{}h{}m{}s", s / 3600, s / 60 % 60, s % 60)
}

#[cfg(test)]
mod tests {
    use super::to_steps;

    #[test]
    fn metric_queries_run_at_multiples_of_their_step() {
        const MS: i64 = 1_000_000;
        for (range, step_ms, expected) in [
            ((60, 120), 30, (60, 120)),
            ((61, 119), 30, (60, 120)),
            ((60, 121), 30, (60, 150)),
            ((-1, 1), 30, (-30, 30)),
        ] {
            let in_ns = |(start, end): (i64, i64)| (start * MS, end * MS);
            assert_eq!(to_steps(in_ns(range), step_ms), in_ns(expected), "{range:?}");
        }
    }
}
