//! `/api/metrics/query_range` and `/api/metrics/query`, and their gRPC messages.
use std::sync::Arc;

use opentelemetry_proto::tonic::common::v1::KeyValue;
use trine_query::fragment::Language;
use trine_query::go::duration;
use trine_query::promql::format_duration_ms;
use trine_query::scatter::{QueryContext, Scatter};
use trine_query::traceql::{self, Exemplar, MetricsAnswer, MetricsRequest, MetricsSeries};
use trine_store::model::{Signal, Value};

use super::accept::Accept;
use super::json::{Message, push_double, push_pair};
use super::otlp::pair_of;
use super::search::jobs_of;
use super::{params, pb, search};
use crate::decode::time::{prom_duration_ms, rfc3339_time_ns};
use crate::error::ApiError;
use crate::request::call::{Call, Outcome};
use crate::request::kept;
use crate::request::params::Params;
use crate::request::reply;
use crate::state::slow::Watched;

const NS: i64 = 1_000_000_000;
/// Range of a query that names no start.
const SINCE_NS: i64 = 3600 * NS;
/// Most steps of a query.
const STEPS_MAX: i64 = 10_000;
/// Steps that a query gets which names none, about.
const STEPS: i64 = 240;
/// Lengths that such a step is a multiple of, in ns.
const STEP_UNITS: [i64; 6] = [3600 * NS, 300 * NS, 60 * NS, 15 * NS, 5 * NS, NS];
/// Ranges below a minute have steps that are multiples of this.
const SHORT_STEP_NS: i64 = NS / 20;
/// Most exemplars of an answer.
const EXEMPLARS_MAX: usize = 100;

fn bad(text: impl Into<String>) -> ApiError {
    ApiError::BadRequest(text.into())
}

/// Query, time range, and what to answer, from the URL or from a message.
pub(super) struct Asked {
    pub(super) query: String,
    pub(super) start_ns: i64,
    pub(super) end_ns: i64,
    /// `None` for one value over the whole range.
    pub(super) step_ns: Option<i64>,
    pub(super) exemplars: usize,
    pub(super) series_max: usize,
}

impl Asked {
    fn of_url(params: &Params, now_ns: i64, is_range: bool) -> Result<Self, ApiError> {
        let time = |name: &str| params.get(name).map(|text| time_ns(name, text)).transpose();
        let since_ns = match params.get("since") {
            Some(text) => prom_duration_ms(text).map(|ms| ms.saturating_mul(1_000_000)),
            None => Some(SINCE_NS),
        };
        let since_ns = since_ns.ok_or_else(|| bad("could not parse 'since' parameter: not a valid duration string"))?;
        let end_ns = time("end")?.unwrap_or(now_ns);
        let start_ns = time("start")?.unwrap_or_else(|| end_ns.min(now_ns).saturating_sub(since_ns));
        let count = |name: &str| -> Result<usize, ApiError> {
            let text = params.get(name).unwrap_or("0");
            text.parse()
                .map_err(|_| bad(format!("invalid {name}: strconv.ParseUint: parsing {text:?}: invalid syntax")))
        };
        let step_ns = match params.get("step").filter(|text| !text.is_empty()) {
            _ if !is_range => None,
            Some(text) => Some(step_ns(text)?),
            None => Some(default_step_ns(end_ns.saturating_sub(start_ns))),
        };
        let query = params.get("q").or_else(|| params.get("query")).unwrap_or_default().to_owned();
        Ok(Self { query, start_ns, end_ns, step_ns, exemplars: count("exemplars")?, series_max: count("maxSeries")? })
    }

    /// Checks the range and lays the steps over it. `limit_ms` is the tenant's longest range, 0 for none.
    pub(super) fn request(self, limit_ms: u64) -> Result<MetricsRequest, ApiError> {
        let Self { query, start_ns, end_ns, step_ns, exemplars, series_max } = self;
        params::check_query(&query)?;
        if end_ns <= start_ns {
            return Err(bad("end must be greater than start"));
        }
        let range_ns = end_ns.saturating_sub(start_ns);
        if limit_ms > 0 && range_ns / 1_000_000 > i64::try_from(limit_ms).unwrap_or(i64::MAX) {
            let seconds = limit_ms / 1000;
            return Err(bad(format!(
                "metrics query time range exceeds the maximum allowed duration of {}h{}m{}s",
                seconds / 3600,
                seconds / 60 % 60,
                seconds % 60
            )));
        }
        let exemplars = Some(exemplars.min(EXEMPLARS_MAX));
        let Some(step_ns) = step_ns else {
            return Ok(MetricsRequest { query, start_ns, step_ns: range_ns, count: 1, exemplars: Some(1), series_max });
        };
        if step_ns <= 0 {
            return Err(bad("step must be greater than 0"));
        }
        if range_ns / step_ns > STEPS_MAX {
            let least_ms = (range_ns / STEPS_MAX).unsigned_abs().div_ceil(1_000_000);
            let text = |ms: u64| format_duration_ms(ms);
            return Err(bad(format!(
                "step of {} is too small, minimum step for given range is {}",
                text(step_ns.unsigned_abs() / 1_000_000),
                text(least_ms)
            )));
        }
        // Each bucket ends at a multiple of the step. The first one ends at or before the start.
        let first_ns = start_ns.div_euclid(step_ns).saturating_sub(1).saturating_mul(step_ns);
        let steps = end_ns.saturating_sub(first_ns).saturating_add(step_ns - 1) / step_ns;
        let count = u32::try_from(steps).map_err(|_| bad("the range has too many steps"))?;
        Ok(MetricsRequest { query, start_ns: first_ns, step_ns, count, exemplars, series_max })
    }
}

/// Seconds with a point, seconds of up to ten digits, nanoseconds, or RFC 3339.
fn time_ns(name: &str, text: &str) -> Result<i64, ApiError> {
    let seconds = || Some((text.parse::<f64>().ok()? * 1000.0).round()).filter(|ms| ms.abs() < 9e15);
    let found = match text.parse::<i64>() {
        Ok(whole) if text.len() <= 10 => whole.checked_mul(NS),
        Ok(whole) => Some(whole),
        Err(_) if text.contains('.') && seconds().is_some() => {
            seconds().map(|ms| (ms as i64).saturating_mul(1_000_000))
        }
        Err(_) => rfc3339_time_ns(text),
    };
    found.ok_or_else(|| bad(format!("invalid {name}: could not parse {text:?} as a time")))
}

fn step_ns(text: &str) -> Result<i64, ApiError> {
    let seconds = text.parse::<f64>().ok().filter(|seconds| seconds.abs() < 9e9);
    let found = seconds.map(|seconds| (seconds * NS as f64) as i64).or_else(|| duration::parameter_ns(text));
    match found {
        None => Err(bad(format!("invalid step: cannot parse {text:?} to a valid duration"))),
        Some(ns) if ns <= 0 => {
            Err(bad("zero or negative query resolution step widths are not accepted. Try a positive integer"))
        }
        Some(ns) => Ok(ns),
    }
}

pub(super) fn default_step_ns(range_ns: i64) -> i64 {
    let wanted = range_ns / STEPS;
    if range_ns < 60 * NS {
        return (wanted / SHORT_STEP_NS).max(1) * SHORT_STEP_NS;
    }
    STEP_UNITS.into_iter().find(|unit| wanted >= *unit).map_or(NS, |unit| wanted / unit * unit)
}

/// `/api/metrics/query_range`.
pub(super) async fn range(call: Call) -> Outcome {
    answer(call, true).await
}

/// `/api/metrics/query`.
pub(super) async fn instant(call: Call) -> Outcome {
    answer(call, false).await
}

/// Runs a query under the tenant's limits. `is_rendered` says that the text of all series must fit, too.
pub(crate) async fn run(
    call: &Call,
    ctx: &QueryContext,
    is_range: bool,
    is_rendered: bool,
) -> Result<(MetricsRequest, MetricsAnswer), ApiError> {
    let asked = Asked::of_url(&call.params, call.api.now_ns(), is_range)?;
    let request = asked.request(call.api.limits_of(&call.tenant).traces_metrics_range_ms)?;
    call.note(Language::TraceQl, &request.query);
    let mut watched = Watched::span_metrics(&ctx.tenant, &request, call.api.config().slow_query_ms);
    let scatter = call.scatter();
    let outcome = traceql::metrics(&scatter, ctx, &request).await;
    let mut answer = match outcome {
        Ok(answer) if !is_rendered => answer,
        outcome => or_first_series(outcome, &scatter, ctx, &request).await?,
    };
    let end_ns = request.start_ns.saturating_add(request.step_ns.saturating_mul(request.count.into()));
    call.note_dropped(&request.query, (request.start_ns, end_ns), &mut answer.completeness).await;
    answer.completeness.notes.extend(kept::uncounted(&call.api, &call.tenant, Signal::Traces, request.start_ns));
    watched.inspected(answer.metrics, answer.series.len());
    Ok((request, answer))
}

/// Asks for the first series instead, if all of them or their text exceed the query's memory.
pub(super) async fn or_first_series(
    outcome: trine_query::Result<MetricsAnswer>,
    scatter: &Arc<dyn Scatter>,
    ctx: &QueryContext,
    request: &MetricsRequest,
) -> trine_query::Result<MetricsAnswer> {
    let outcome = outcome.and_then(|answer| {
        drop(search::rendering(ctx, answer.held.as_deref())?);
        Ok(answer)
    });
    match outcome {
        Ok(answer) => Ok(answer),
        Err(error) => traceql::first_series(scatter, ctx, request, error).await,
    }
}

async fn answer(call: Call, is_range: bool) -> Outcome {
    let ctx = call.context(None);
    let (request, mut answer) = run(&call, &ctx, is_range, true).await?;
    let rendering = search::rendering(&ctx, answer.held.as_deref())?;
    let completeness = answer.completeness.clone();
    let reply = search::render(&ctx, Accept::Json, answer.held.take(), move || {
        let _rendering = rendering;
        let text = if is_range {
            json_of_range(&range_message(&answer, request.series_max))
        } else {
            json_of_instant(&instant_message(&answer, request.series_max))
        };
        Ok(text.into_bytes())
    });
    Ok(reply::complete(reply.await?, &completeness))
}

fn labels_of(series: &MetricsSeries) -> Vec<KeyValue> {
    series.labels.iter().map(|(key, value)| pair_of(key, value)).collect()
}

fn metrics_of(answer: &MetricsAnswer) -> pb::SearchMetrics {
    let (done, total) = jobs_of(&answer.completeness);
    pb::SearchMetrics {
        inspected_traces: u32::try_from(answer.metrics.inspected_traces).unwrap_or(u32::MAX),
        inspected_bytes: answer.metrics.inspected_bytes,
        completed_jobs: done,
        total_jobs: total,
        inspected_spans: answer.metrics.inspected_spans,
        ..pb::SearchMetrics::default()
    }
}

/// Status and message of an answer that lacks something.
fn status_of(answer: &MetricsAnswer, series_max: usize) -> (pb::PartialStatus, String) {
    let cut = answer.truncated.then(|| {
        format!(
            "Response exceeds maximum series limit of {series_max}, a partial response is returned. Warning: the accuracy of each individual value is not guaranteed."
        )
    });
    let missing: Vec<String> = answer.completeness.warnings().into_iter().collect();
    let reasons: Vec<String> = cut.into_iter().chain(missing).collect();
    let status = if reasons.is_empty() { pb::PartialStatus::Complete } else { pb::PartialStatus::Partial };
    (status, reasons.join("; "))
}

pub(super) fn range_message(answer: &MetricsAnswer, series_max: usize) -> pb::QueryRangeResponse {
    let exemplar = |exemplar: &Exemplar| {
        let id = hex::encode(exemplar.trace_id);
        let id = id.trim_start_matches('0');
        pb::Exemplar {
            labels: vec![pair_of("trace:id", &Value::Str(id.to_owned()))],
            value: exemplar.value,
            timestamp_ms: exemplar.time_ms,
        }
    };
    let series = |series: &MetricsSeries| pb::TimeSeries {
        labels: labels_of(series),
        samples: series
            .samples
            .iter()
            .map(|(timestamp_ms, value)| pb::Sample { value: *value, timestamp_ms: *timestamp_ms })
            .collect(),
        exemplars: series.exemplars.iter().map(exemplar).collect(),
    };
    let (status, message) = status_of(answer, series_max);
    let series = answer.series.iter().map(series).collect();
    pb::QueryRangeResponse { series, metrics: Some(metrics_of(answer)), status: status as i32, message }
}

pub(super) fn instant_message(answer: &MetricsAnswer, series_max: usize) -> pb::QueryInstantResponse {
    let series = answer
        .series
        .iter()
        .filter_map(|series| Some(pb::InstantSeries { labels: labels_of(series), value: series.samples.last()?.1 }));
    let (status, message) = status_of(answer, series_max);
    let metrics = Some(metrics_of(answer));
    pb::QueryInstantResponse { series: series.collect(), metrics, status: status as i32, message }
}

fn json_of_range(response: &pb::QueryRangeResponse) -> String {
    let mut out = String::new();
    let mut m = Message::open(&mut out);
    crate::text::json::push_json_list(m.field("series"), &response.series, |out, series| {
        let mut m = Message::open(out);
        m.list("labels", &series.labels, push_pair);
        m.list("samples", &series.samples, |out, sample| push_sample(out, &[], sample.value, sample.timestamp_ms));
        m.list("exemplars", &series.exemplars, |out, exemplar| {
            push_sample(out, &exemplar.labels, exemplar.value, exemplar.timestamp_ms);
        });
        m.close();
    });
    push_end(m, response.metrics.as_ref(), response.status, &response.message);
    out
}

fn push_sample(out: &mut String, labels: &[KeyValue], value: f64, timestamp_ms: i64) {
    let mut m = Message::open(out);
    m.list("labels", labels, push_pair);
    if value != 0.0 {
        push_double(m.field("value"), value);
    }
    m.long("timestampMs", timestamp_ms.unsigned_abs());
    m.close();
}

fn json_of_instant(response: &pb::QueryInstantResponse) -> String {
    let mut out = String::new();
    let mut m = Message::open(&mut out);
    crate::text::json::push_json_list(m.field("series"), &response.series, |out, series| {
        let mut m = Message::open(out);
        m.list("labels", &series.labels, push_pair);
        if series.value != 0.0 {
            push_double(m.field("value"), series.value);
        }
        m.close();
    });
    push_end(m, response.metrics.as_ref(), response.status, &response.message);
    out
}

fn push_end(mut m: Message<'_>, metrics: Option<&pb::SearchMetrics>, status: i32, message: &str) {
    search::push_metrics(m.field("metrics"), metrics.unwrap_or(&pb::SearchMetrics::default()));
    if status == pb::PartialStatus::Partial as i32 {
        m.text("status", "PARTIAL");
    }
    m.text("message", message);
    m.close();
}

#[cfg(test)]
mod tests {
    use axum::http::Uri;

    use super::*;

    fn asked(pairs: &[(&str, &str)], is_range: bool) -> Result<MetricsRequest, ApiError> {
        let text: String = pairs.iter().map(|(name, value)| format!("{name}={value}&")).collect();
        let params = Params::parse(text.as_bytes(), &Uri::default()).unwrap();
        Asked::of_url(&params, 10_000 * NS, is_range)?.request(0)
    }

    #[test]
    fn steps_lie_at_multiples() {
        let request = asked(&[("q", "x"), ("start", "1005"), ("end", "1031"), ("step", "10")], true).unwrap();
        assert_eq!((request.start_ns / NS, request.step_ns / NS, request.count), (990, 10, 5));
        let whole = asked(&[("query", "x"), ("start", "1000.5"), ("end", "1031000000000")], false).unwrap();
        assert_eq!((whole.start_ns, whole.step_ns, whole.count), (1_000_500_000_000, 30_500_000_000, 1));
        let hour = asked(&[("q", "x")], true).unwrap();
        assert_eq!((hour.step_ns / NS, hour.count), (15, 242));
        assert_eq!(default_step_ns(30 * NS), 100_000_000);
        assert_eq!(default_step_ns(7 * 86_400 * NS), 2_400 * NS);
    }

    #[test]
    fn wrong_ranges_are_refused_in_tempos_words() {
        for (pairs, part) in [
            (&[("start", "10"), ("end", "10")][..], "end must be greater than start"),
            (&[("start", "1"), ("end", "9000"), ("step", "0.1")], "step of 100ms is too small"),
            (&[("step", "0")], "zero or negative"),
            (&[("step", "-5s")], "zero or negative"),
            (&[("step", "x")], "invalid step"),
            (&[("start", "yesterday")], "invalid start"),
            (&[("maxSeries", "-1")], "invalid maxSeries"),
        ] {
            let error = asked(pairs, true).unwrap_err().to_string();
            assert!(error.contains(part), "{error}");
        }
        let request = Asked::of_url(&Params::parse(b"start=0&end=90000", &Uri::default()).unwrap(), NS, true).unwrap();
        let error = request.request(86_400_000).unwrap_err().to_string();
        assert_eq!(error, "metrics query time range exceeds the maximum allowed duration of 24h0m0s");
    }

    #[test]
    fn the_contracts_answer() {
        let series = MetricsSeries {
            labels: vec![("resource.service.name".to_owned(), Value::Str("a".to_owned()))],
            samples: vec![(1000, 0.0), (2000, 1.5)],
            exemplars: vec![Exemplar { trace_id: 0x1f_u128.to_be_bytes(), time_ms: 1700, value: 1.5 }],
        };
        let answer = MetricsAnswer { series: vec![series], truncated: true, ..MetricsAnswer::default() };
        let text = json_of_range(&range_message(&answer, 1));
        let expected = r#"{"series":[{"labels":[{"key":"resource.service.name","value":{"stringValue":"a"}}],"samples":[{"timestampMs":"1000"},{"value":1.5,"timestampMs":"2000"}],"exemplars":[{"labels":[{"key":"trace:id","value":{"stringValue":"1f"}}],"value":1.5,"timestampMs":"1700"}]}],"metrics":{},"status":"PARTIAL","message":"Response exceeds maximum series limit of 1, "#;
        assert!(text.starts_with(expected), "{text}");
        let text = json_of_instant(&instant_message(&answer, 1));
        assert!(
            text.starts_with(
                r#"{"series":[{"labels":[{"key":"resource.service.name","value":{"stringValue":"a"}}],"value":1.5}],"#
            ),
            "{text}"
        );
    }
}
