//! Checks a deletion, and counts the data that it matches. Every shard must answer.
//!
//! The search includes hidden data, because a cancellation or a longer retention would bring it back.
//! Only requests with the same selection go on hiding, because scripts repeat a deletion until nothing matches.
use std::collections::BTreeSet;
use std::sync::Arc;

use trine_protocol::deletions::{Amount, NewDeletion, Receipt, Selection, id_of};
use trine_query::fragment::filter::refuse_in;
use trine_query::logql::ast::Expr;
use trine_query::logql::local::check_deletion;
use trine_query::logql::{self, Direction, LogInstant, LogValue};
use trine_query::promql;
use trine_query::reveal::Reveal;
use trine_query::scatter::{QueryContext, Scatter};
use trine_query::traceql::refuse_filters;
use trine_store::index::Matcher;
use trine_store::model::Signal;
use trine_store::model::tenant::Companion;

use super::traces::{self, Both, Matches};
use crate::backend::FoundTraces;
use crate::error::ApiError;
use crate::loki::delete::without_audit_trail;
use crate::request::call::Call;
use crate::request::tenant::TENANT_OWN;

/// Largest amounts that a query deletes without force.
const SERIES_UNFORCED_MAX: u64 = 100;
const LINES_UNFORCED_MAX: u64 = 10_000;
const TRACES_UNFORCED_MAX: usize = 100;
const QUERY_BYTES_MAX: usize = 64 << 10;
/// Range of the times that a request may name, from 1973 to 2255. Times in other units lie outside of it.
const TIME_MS_MIN: i64 = 100_000_000_000;
const TIME_MS_MAX: i64 = 9_000_000_000_000;
const MS_NS: i64 = 1_000_000;

// A restore repeats the ids of a deletion of traces, and not its query.
const EXPIRED_SPANS: &str = "expired spans, which a restore of an earlier time may show; add --expired for these";
const ONLY_IN_BACKUPS: &str = "matching traces that only backups still have; repeat the deletion after a restore";

/// The data to delete. Ranges include both ends.
pub(super) enum Target {
    Series { matchers: Vec<Matcher>, range_ms: (i64, i64) },
    Lines { query: String, range_ns: (i64, i64) },
    Traces(FoundTraces),
}

impl Target {
    pub(super) fn signal(&self) -> Signal {
        match self {
            Self::Series { .. } => Signal::Metrics,
            Self::Lines { .. } => Signal::Logs,
            Self::Traces(_) => Signal::Traces,
        }
    }
}

/// A target, and the part of the receipt that describes it.
pub(super) struct Found {
    pub(super) target: Target,
    pub(super) receipt: Receipt,
    /// The matching data that the target may lack, for people.
    pub(super) exceptions: Vec<String>,
}

fn bad(text: impl Into<String>) -> ApiError {
    ApiError::BadRequest(text.into())
}

pub(super) async fn find(call: &Call, new: &NewDeletion) -> Result<Found, ApiError> {
    // The query may hold a secret, so the list does not show it.
    let listed = call.list("deletion", &new.signal);
    let ctx = QueryContext { no_cache: true, ..call.strict_context(&listed, None) };
    listed.run(Box::pin(find_in(call, ctx, new))).await
}

async fn find_in(call: &Call, ctx: QueryContext, new: &NewDeletion) -> Result<Found, ApiError> {
    let has_kept = call.api.savings().of(&call.tenant).is_some_and(|savings| savings.has_kept);
    let kept = has_kept.then(|| QueryContext { tenant: Companion::Kept.of(&call.tenant).into(), ..ctx.clone() });
    let both = [Some(&ctx), kept.as_ref()];
    let mut found = match new.signal.as_str() {
        "metrics" => series(call, &ctx, new).await?,
        "logs" => lines(call, both, new).await?,
        "traces" if new.trace_ids.is_empty() => traces_by_query(call, both, new).await?,
        "traces" => traces_by_id(call, both, new).await?,
        _ => return Err(bad("the signal must be metrics, logs or traces")),
    };
    found.receipt.signal = new.signal.clone();
    found.receipt.tenant = call.tenant.to_string();
    found.receipt.dry_run = new.dry_run;
    if !found.receipt.is_empty() {
        found.receipt.same_requests.clear();
    }
    Ok(found)
}

/// Names those of some requests that a cancellation can still end.
fn open_among(call: &Call, ids: &[u64]) -> Vec<String> {
    let mut requests = call.api.deletions().requests(&call.tenant);
    requests.retain(|request| {
        matches!(request.state.as_str(), "hiding" | "hidden" | "removing")
            && id_of(&request.id).is_some_and(|id| ids.contains(&id))
    });
    requests.into_iter().map(|request| request.id).collect()
}

fn query_of(new: &NewDeletion) -> Result<&str, ApiError> {
    match new.query.as_deref().unwrap_or_default().trim() {
        _ if !new.trace_ids.is_empty() => Err(bad("trace ids delete only traces; send a query")),
        "" => Err(bad("the query is empty; name the data to delete")),
        query if query.len() > QUERY_BYTES_MAX => Err(bad(format!("a query may have {QUERY_BYTES_MAX} bytes"))),
        query => Ok(query),
    }
}

/// The range of a request, which ends at `latest_ms` or before.
fn range_ms(new: &NewDeletion, latest_ms: i64) -> Result<(i64, i64), ApiError> {
    let is_odd = |ms: &i64| *ms != 0 && !(TIME_MS_MIN..=TIME_MS_MAX).contains(ms);
    if let Some(ms) = new.start_ms.into_iter().chain(new.end_ms).find(is_odd) {
        return Err(bad(format!("the time {ms} ms is not between 1973 and 2255; check its unit")));
    }
    let (start_ms, end_ms) = (new.start_ms.unwrap_or(0), new.end_ms.unwrap_or(latest_ms).min(latest_ms));
    if start_ms > end_ms { Err(bad("the start must not be after the end")) } else { Ok((start_ms, end_ms)) }
}

fn in_ns((start_ms, end_ms): (i64, i64)) -> (i64, i64) {
    (start_ms * MS_NS, end_ms * MS_NS + (MS_NS - 1))
}

async fn series(call: &Call, ctx: &QueryContext, new: &NewDeletion) -> Result<Found, ApiError> {
    let matchers = promql::parse_selector(query_of(new)?)
        .map_err(|error| bad(format!(r#"{error}; an example is orders_total{{user="ada"}}"#)))?;
    if call.api.has_filters() {
        refuse_in(&matchers, "a deletion")?;
    }
    let range_ms = range_ms(new, TIME_MS_MAX)?;
    if !call.api.config().admin_api {
        let reason = "this node deletes no series; set metrics.admin_api=true in its configuration, and restart it";
        return Err(ApiError::Conflict(reason.to_owned()));
    }
    let sets = std::slice::from_ref(&matchers);
    let series = promql::series(&call.scatter(), ctx, sets, range_ms.0, range_ms.1, 0).await?.value.len() as u64;
    let amount = Amount { series: Some(series), ..Amount::default() };
    let receipt = Receipt { amount, needs_force: series > SERIES_UNFORCED_MAX, ..Receipt::default() };
    Ok(Found { target: Target::Series { matchers, range_ms }, receipt, exceptions: Vec::new() })
}

async fn lines(call: &Call, [own, kept]: Both<'_>, new: &NewDeletion) -> Result<Found, ApiError> {
    let query = query_of(new)?;
    check_deletion(query, call.api.has_filters())
        .map_err(|error| bad(format!(r#"{error}; an example is {{app="shop"}} |= "password""#)))?;
    let query = if *call.tenant == *TENANT_OWN { without_audit_trail(query)? } else { query.to_owned() };
    let (start_ms, end_ms) = range_ms(new, call.api.now_ms())?;
    let range_ns = in_ns((start_ms, end_ms));
    let Expr::Log(log) = logql::parse(&query)? else { return Err(bad("a metric query names no lines")) };
    // A deletion also takes the lines that a stage cannot read, and these would fail a count.
    let count =
        format!("sum(count_over_time({log} | drop __error__, __error_details__ [{}ms]))", end_ms - start_ms + 1);
    let count = LogInstant { query: count, time_ns: range_ns.1, limit: 1, direction: Direction::Backward };
    let obeyed = call.api.deletions().same_requests(&call.tenant, Selection::LogQl(&query, range_ns));
    let same_requests = open_among(call, &obeyed);
    let scatter = Reveal { obeyed, expired_spans: false }.scatter(call.scatter());
    let (lines, kept_copies) = (sum(&scatter, own, &count).await?, sum(&scatter, kept, &count).await?);
    let amount = Amount { lines: Some(lines), ..Amount::default() };
    let needs_force = lines.max(kept_copies) > LINES_UNFORCED_MAX;
    let receipt = Receipt { amount, kept_copies, needs_force, same_requests, ..Receipt::default() };
    Ok(Found { target: Target::Lines { query, range_ns }, receipt, exceptions: Vec::new() })
}

async fn sum(scatter: &Arc<dyn Scatter>, ctx: Option<&QueryContext>, count: &LogInstant) -> Result<u64, ApiError> {
    let Some(ctx) = ctx else { return Ok(0) };
    let LogValue::Vector(sums) = logql::instant(scatter, ctx, count).await?.value else {
        return Err(ApiError::Internal("the count of lines is no vector".to_owned()));
    };
    Ok(sums.first().map_or(0, |sum| sum.value as u64))
}

async fn traces_by_query(call: &Call, both: Both<'_>, new: &NewDeletion) -> Result<Found, ApiError> {
    let range_ns = in_ns(range_ms(new, TIME_MS_MAX)?);
    let query = query_of(new)?;
    if call.api.has_filters() {
        refuse_filters(query, "a deletion")?;
    }
    // This also lets each part pass over the parts before it. Their hashes are those of the untrimmed query.
    let selection = Selection::TraceQl(new.query.as_deref().unwrap_or_default(), range_ns);
    let obeyed = call.api.deletions().same_requests(&call.tenant, selection);
    let same_requests = open_among(call, &obeyed);
    let scatter = Reveal { obeyed, expired_spans: new.expired }.scatter(call.scatter());
    let mut matches = traces::search(&scatter, both, query, range_ns).await?;
    let has_more = matches.cut(new.in_parts)?;
    let needs_force = matches.spans.len() > TRACES_UNFORCED_MAX;
    let ids = matches.ids();
    // Only a real deletion needs the times of all spans.
    if !new.dry_run && (new.force || !needs_force) {
        matches = traces::look_up(&scatter, both, &ids).await?;
    }
    // The last part rewrites all blocks of the range, for the sake of expired spans. So does a part with a trace that
    // has gone since the search, because a backup may have that trace at any time of the range.
    if !has_more || matches.spans.len() < ids.len() {
        matches.widen(range_ns);
    }
    let mut found =
        found_of(new, &matches, ids, Receipt { needs_force, has_more, same_requests, ..Receipt::default() });
    found.exceptions.push(ONLY_IN_BACKUPS.to_owned());
    if !found.receipt.same_requests.is_empty() {
        let parts = found.receipt.same_requests.join(", ");
        found.exceptions.push(format!("the traces of earlier requests with this query, if you cancel these: {parts}"));
    }
    Ok(found)
}

async fn traces_by_id(call: &Call, both: Both<'_>, new: &NewDeletion) -> Result<Found, ApiError> {
    if new.query.is_some() || new.start_ms.is_some() || new.end_ms.is_some() {
        return Err(bad("trace ids name whole traces; leave out the query, the start and the end"));
    }
    let ids = traces::parse_ids(&new.trace_ids)?;
    let obeyed = call.api.deletions().same_requests(&call.tenant, Selection::TraceIds(&ids));
    let same_requests = open_among(call, &obeyed);
    let scatter = Reveal { obeyed, expired_spans: new.expired }.scatter(call.scatter());
    let mut matches = traces::look_up(&scatter, both, &ids).await?;
    // A request with further traces is another one, and must hold by itself.
    if !matches.spans.is_empty() && !same_requests.is_empty() {
        let scatter = Reveal { obeyed: Vec::new(), expired_spans: new.expired }.scatter(call.scatter());
        matches = traces::look_up(&scatter, both, &ids).await?;
    }
    let unknown_trace_ids = ids.difference(&matches.ids()).map(hex::encode).collect();
    let receipt = Receipt { unknown_trace_ids, same_requests, ..Receipt::default() };
    if !new.expired {
        return Ok(found_of(new, &matches, matches.ids(), receipt));
    }
    // A backup may have the unknown traces, at any time.
    matches.widen(in_ns((0, TIME_MS_MAX)));
    Ok(found_of(new, &matches, ids, receipt))
}

/// The request gets all `ids`, and the receipt those with spans.
fn found_of(new: &NewDeletion, matches: &Matches, ids: BTreeSet<[u8; 16]>, rest: Receipt) -> Found {
    debug_assert!(matches.spans.keys().all(|id| ids.contains(id)), "a receipt names only deleted traces");
    let spans: u64 = matches.spans.values().map(|&[own, kept]| own.max(kept)).sum();
    let kept_copies: u64 = matches.spans.values().map(|&[_, kept]| kept).sum();
    let amount = Amount::of_traces(matches.spans.len(), spans);
    let trace_ids = matches.spans.keys().map(hex::encode).collect();
    let target = Target::Traces(FoundTraces { ids, spans, range_ns: matches.range_ns });
    let exceptions = if new.expired { Vec::new() } else { vec![EXPIRED_SPANS.to_owned()] };
    Found { target, receipt: Receipt { amount, kept_copies, trace_ids, ..rest }, exceptions }
}
