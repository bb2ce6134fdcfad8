//! `/trine/v1/explain`: reads the subject and the times, and runs Explain within the tenant's limits.
mod alert;

use std::collections::BTreeSet;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use axum::Router;
use futures::future::BoxFuture;
use trine_protocol::explain::{Explanation, PATH, Signal};
use trine_query::explain::{self, Guard, Range, Request, Subject, Times};
use trine_query::fragment::Language;
use trine_query::scatter::{Completeness, QueryContext};
use trine_query::{Error, aside, logql};

use crate::decode::time::{bad_parameter, prom_time_ms};
use crate::error::{ApiError, Family};
use crate::request::call::{self, Call, Outcome};
use crate::request::{inner_queries, query_limits, reply};
use crate::state::Api;

const TIMEOUT_MS: i64 = 10_000;
const SHARDS_TIMEOUT: Duration = Duration::from_secs(3);
/// Time range of a request without `start`.
const RANGE_MS: i64 = 600_000;
const SUBJECTS: [&str; 5] = ["service", "alert", "promql", "logql", "traceql"];

pub(crate) fn routes() -> Router<Api> {
    Router::new().route(PATH, call::query(Family::Admin, "explain", route))
}

/// Says what changed between a time range and its baseline, and names suspects. A request names exactly one subject.
#[utoipa::path(
    get,
    path = "/trine/v1/explain",
    tag = "explain",
    operation_id = "explain",
    params(
        ("service" = Option<String>, Query, description = "Subject: the name of a service."),
        ("alert" = Option<String>, Query, description = "Subject: the name of an alert."),
        ("promql" = Option<String>, Query, description = "Subject: a PromQL query."),
        ("logql" = Option<String>, Query, description = "Subject: a LogQL query."),
        ("traceql" = Option<String>, Query, description = "Subject: a TraceQL query."),
        ("label" = Option<Vec<String>>, Query, description = "`name=value` of the alert."),
        ("start" = Option<String>, Query, description = "Unix seconds or RFC 3339, like all times."),
        ("end" = Option<String>, Query, description = "End of the range."),
        ("baseline_start" = Option<String>, Query, description = "Start of another baseline."),
        ("baseline_end" = Option<String>, Query, description = "End of another baseline."),
        ("plots" = Option<bool>, Query, description = "`false` leaves the plots out.")
    ),
    responses((status = 200, body = Explanation), (status = 400, description = "a parameter is not valid"))
)]
async fn route(call: Call) -> Outcome {
    let (explanation, completeness) = answer(&call).await?;
    Ok(reply::complete(reply::document(&explanation)?, &completeness))
}

/// Answers the question in the parameters of a call.
pub(crate) async fn answer(call: &Call) -> Result<(Explanation, Completeness), ApiError> {
    let given: Vec<_> = call.params.iter().filter(|(name, text)| SUBJECTS.contains(name) && !text.is_empty()).collect();
    let [(kind, text)] = given[..] else {
        return Err(ApiError::BadRequest(format!(
            "give exactly one of the parameters {}; such as service=checkout",
            SUBJECTS.join(", ")
        )));
    };
    if kind != "alert" && call.params.get("label").is_some() {
        return Err(bad_parameter("label", "only an alert takes labels; put them into a query instead"));
    }
    let has_plots = match call.params.get("plots") {
        None | Some("true" | "1") => true,
        Some("false" | "0") => false,
        Some(other) => return Err(bad_parameter("plots", format!("{other:?} is neither true nor false"))),
    };
    let (subject, usual) = match kind {
        "alert" => alert::subject(call, text).await?,
        "promql" => (Subject::PromQl(text.to_owned(), Vec::new()), None),
        "logql" => {
            query_limits::check_query(call, text, &logql::parse(text)?)?;
            (Subject::LogQl(text.to_owned(), Vec::new()), None)
        }
        "traceql" => (Subject::TraceQl(text.to_owned()), None),
        _ => (Subject::Service(text.to_owned()), None),
    };
    let (scatter, ctx, limits) = (call.scatter(), &call.context(Some(TIMEOUT_MS)), inner_queries::limits(call.into())?);
    // The probes compare and rank much more than they fetch.
    aside::leave(ctx).await?;
    let guard = &Limits { call, ctx, oldest_line_ns: limits.oldest_line_ns, dropped: Mutex::default() };
    let request = Request {
        subject,
        times: times(call, usual)?,
        now_ms: call.api.now_ms(),
        shards_deadline: Instant::now() + SHARDS_TIMEOUT,
        limits,
        guard,
    };
    let listed = call.list("explain", &format!("{kind}={text}"));
    let (mut explanation, mut completeness) = listed.run(explain::explain(&scatter, ctx, &request)).await?;
    guard
        .dropped
        .lock()
        .unwrap_or_else(PoisonError::into_inner)
        .iter()
        .for_each(|text| completeness.note(text.clone()));
    if !has_plots {
        explanation.findings.iter_mut().chain(&mut explanation.verdict.changes).for_each(|finding| finding.plot = None);
    }
    Ok((explanation, completeness))
}

/// `usual` is the subject's own range, for a request without times.
fn times(call: &Call, usual: Option<Range>) -> Result<Times, ApiError> {
    let time_ms = |name: &str| {
        let read = |text| {
            prom_time_ms(text)
                .ok_or_else(|| bad_parameter(name, format!("cannot parse {text:?}; give Unix seconds or RFC 3339")))
        };
        call.params.get(name).map(read).transpose()
    };
    let (start_ms, end_ms) = (time_ms("start")?, time_ms("end")?);
    let range = usual.filter(|_| start_ms.or(end_ms).is_none()).unwrap_or_else(|| {
        let end_ms = end_ms.unwrap_or_else(|| call.api.now_ms());
        Range { start_ms: start_ms.unwrap_or(end_ms.saturating_sub(RANGE_MS)), end_ms }
    });
    Ok(Times::new(range, time_ms("baseline_start")?, time_ms("baseline_end")?)?)
}

struct Limits<'a> {
    call: &'a Call,
    ctx: &'a QueryContext,
    oldest_line_ns: i64,
    /// Warnings of the queries about drop rules, whose start or end may be the very difference.
    dropped: Mutex<BTreeSet<String>>,
}

impl Guard for Limits<'_> {
    fn check<'a>(&'a self, signal: Signal, query: &'a str, range: Range) -> BoxFuture<'a, trine_query::Result<()>> {
        Box::pin(async move {
            let language = match signal {
                Signal::Logs if range.ns().0 < self.oldest_line_ns => {
                    return Err(Error::Limit {
                        message: "the tenant may not query lines of this age; choose later times".to_owned(),
                    });
                }
                Signal::Logs => Language::LogQl,
                Signal::Metrics => Language::PromQl,
                Signal::Spans => Language::TraceQl,
            };
            let dropped = self.call.dropped(language, query, || (range.start_ms, range.end_ms)).await;
            self.dropped.lock().unwrap_or_else(PoisonError::into_inner).extend(dropped);
            inner_queries::check(self.call.into(), self.ctx, (language, query), range.ns()).await
        })
    }
}
