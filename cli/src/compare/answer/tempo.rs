//! Reads Tempo's searches and metrics. Their JSON leaves out zeros and empty lists.
use std::collections::BTreeMap;
use std::rc::Rc;

use serde::Deserialize;
use serde::de::Error as _;
use serde_json::Value as Json;

use super::{Answer, Flaw, Number, Row, Series, time_ns};
use crate::compare::question::PAGE;

#[derive(Default, Deserialize)]
#[serde(default)]
struct Reply {
    traces: Option<Vec<Trace>>,
    series: Option<Vec<Samples>>,
    metrics: Option<Jobs>,
    status: Json,
    message: String,
}

#[derive(Clone, Copy, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Jobs {
    completed_jobs: u64,
    total_jobs: u64,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Trace {
    #[serde(rename = "traceID")]
    id: String,
    root_service_name: String,
    root_trace_name: String,
    start_time_unix_nano: Option<String>,
    duration_ms: u64,
    span_set: Option<SpanSet>,
    span_sets: Option<Vec<SpanSet>>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct SpanSet {
    spans: Vec<Span>,
    matched: usize,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Span {
    #[serde(rename = "spanID")]
    id: String,
    start_time_unix_nano: String,
    duration_nanos: Number,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Samples {
    labels: Vec<Label>,
    samples: Vec<Sample>,
    value: Number,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Label {
    key: String,
    /// One value under the name of its type.
    value: BTreeMap<String, Json>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Sample {
    timestamp_ms: Number,
    value: Number,
}

/// Makes a row of each trace and of each matching span. Attributes are left out, because Trine shows more of them.
pub(super) fn search(body: &[u8], end_ms: i64) -> Result<Answer, Flaw> {
    let traces = complete(body)?.traces.unwrap_or_default();
    let mut answer = Answer { is_full: traces.len() >= PAGE, ..Answer::default() };
    for trace in traces {
        let time_ns = time_ns(trace.start_time_unix_nano.as_deref().unwrap_or("0"))?;
        // Only Trine's range includes its last second.
        if time_ns.0 / 1_000_000 >= end_ms {
            continue;
        }
        let subject: Rc<str> = format!("trace {:0>32}", trace.id).into();
        let mut add = |text| answer.rows.push(Row { time_ns, subject: subject.clone(), text });
        add(format!("root {}: {}, {} ms", trace.root_service_name, trace.root_trace_name, trace.duration_ms));
        for set in trace.span_sets.unwrap_or_else(|| Vec::from_iter(trace.span_set)) {
            // A list that is cut may have any of the spans.
            if set.matched > set.spans.len() {
                add(format!("spans that match: {}", set.matched));
                continue;
            }
            for span in set.spans {
                add(format!("span {:0>16}, {} ns from {}", span.id, span.duration_nanos.0, span.start_time_unix_nano));
            }
        }
    }
    Ok(answer)
}

/// `instant_ms` is the time of an instant query, whose series have one value and no samples.
pub(super) fn metrics(body: &[u8], instant_ms: Option<i64>) -> Result<Answer, Flaw> {
    let series = |samples: Samples| {
        let points = samples.samples.iter().map(|sample| (sample.timestamp_ms.0 as i64, sample.value.0));
        let points = points.chain(instant_ms.map(|time_ms| (time_ms, samples.value.0))).collect();
        Series::floats(samples.labels.into_iter().map(label).collect(), points)
    };
    Ok(Answer { series: complete(body)?.series.into_iter().flatten().map(series).collect(), ..Answer::default() })
}

fn label(label: Label) -> (String, String) {
    let value = match label.value.into_values().next().unwrap_or_default() {
        Json::String(text) => text,
        other => other.as_f64().map_or_else(|| other.to_string(), |number| number.to_string()),
    };
    (label.key, value)
}

fn complete(body: &[u8]) -> Result<Reply, Flaw> {
    let reply: Reply = serde_json::from_slice(body)?;
    if reply.traces.is_none() && reply.series.is_none() && reply.metrics.is_none() {
        return Err(serde_json::Error::missing_field("metrics").into());
    }
    if reply.status == "PARTIAL" || reply.status == 1 {
        return Err(Flaw::Partial(format!("it is marked as partial: {}", reply.message)));
    }
    // A search ends early once its page is full.
    let Jobs { completed_jobs, total_jobs } = reply.metrics.unwrap_or_default();
    if completed_jobs < total_jobs && reply.traces.as_ref().is_none_or(|traces| traces.len() < PAGE) {
        return Err(Flaw::Partial(format!("only {completed_jobs} of {total_jobs} jobs were completed")));
    }
    Ok(reply)
}
