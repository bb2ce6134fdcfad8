//! A tenant's data of all signals, large enough for several requests of each.
use opentelemetry_proto::tonic::common::v1::{AnyValue, KeyValue, any_value};
use opentelemetry_proto::tonic::resource::v1::Resource;
use opentelemetry_proto::tonic::trace::v1::{ResourceSpans, ScopeSpans, Span as TraceSpan, TracesData, span};
use prost::Message;
use serde_json::{Value, json};
use trine_protocol::remote_write::v2::{Exemplar, Metadata, Request, Sample, TimeSeries};
use trine_protocol::remote_write::{Histogram, Span};
use trine_protocol::snappy;
use trine_test_kit::Http;

use super::scale;

pub(crate) const HOUR_MS: i64 = 3_600_000;
/// The data covers so many hours.
pub(crate) const HOURS: i64 = 3;
pub(crate) const STALE: f64 = f64::from_bits(0x7ff0_0000_0000_0002);
pub(crate) const TRACES: u8 = 12;
const STEP_MS: i64 = 30_000;

/// A histogram that grows with `n`. Its buckets have a gap.
pub(crate) fn histogram(n: i64, timestamp: i64, is_float: bool) -> Histogram {
    let (counts, all) = ([n, 2 * n + 1, 3], 3 * n + 6);
    let spans = vec![Span { offset: -2, length: 2 }, Span { offset: 3, length: 1 }];
    let shape = Histogram {
        sum: n as f64 / 8.0,
        schema: 2,
        zero_threshold: 0.125,
        positive_spans: spans,
        timestamp,
        ..Histogram::default()
    };
    if is_float {
        let positive_counts = counts.map(|count| count as f64 / 2.0).to_vec();
        return Histogram {
            count_float: Some(all as f64 / 2.0),
            zero_count_float: Some(1.0),
            positive_counts,
            ..shape
        };
    }
    let positive_deltas = vec![counts[0], counts[1] - counts[0], counts[2] - counts[1]];
    Histogram { count_int: Some(all as u64), zero_count_int: Some(2), positive_deltas, ..shape }
}

/// Metrics that begin with `kept_` lose nothing in OpenMetrics.
fn metrics(start_ms: i64) -> Request {
    let mut request = Request::default();
    let times = || (0..HOURS * HOUR_MS / STEP_MS).map(|n| (n, start_ms + n * STEP_MS + n % 1000));
    let floats = |value: &dyn Fn(i64) -> f64| TimeSeries {
        samples: times()
            .map(|(n, timestamp)| Sample { value: Some(value(n)), timestamp, start_timestamp: 0 })
            .collect(),
        ..TimeSeries::default()
    };
    for number in 0..40 * scale() {
        let (name, pod) = (format!("kept_load_{}", number % 8), format!("pöd \"{number}\"\\\n"));
        request.add(&["__name__", &name, "pod", &pod], floats(&|n| (n * 7919 % 1000 - number) as f64 / 7.0));
    }
    let odd = [f64::NAN, f64::INFINITY, f64::NEG_INFINITY, -0.0, 1e-300, 1.7e308];
    request.add(&["__name__", "kept_odd", "le", "1"], floats(&|n| odd[n as usize % odd.len()]));
    let exemplar = Exemplar { labels_refs: request.refs(&["trace_id", "ab"]), value: 0.5, timestamp: start_ms + 7 };
    let metadata = Some(Metadata { kind: 1, help_ref: request.refs(&["Orders \"so far\""])[0], unit_ref: 0 });
    request.add(
        &["__name__", "kept_orders_total"],
        TimeSeries { exemplars: vec![exemplar], metadata, ..floats(&|n| n as f64) },
    );
    request.add(&["__name__", "other.ended", "k8s.pod", "a"], floats(&|n| if n % 50 == 49 { STALE } else { 1.0 }));
    // Its exemplar lies in another hour than its only sample.
    let exemplars =
        vec![Exemplar { labels_refs: request.refs(&["trace_id", "cd"]), value: 2.0, timestamp: start_ms + 1 }];
    let samples = vec![Sample { value: Some(1.0), timestamp: start_ms + HOUR_MS + 5, start_timestamp: start_ms }];
    request.add(&["__name__", "other_rare"], TimeSeries { samples, exemplars, ..TimeSeries::default() });
    for (name, is_float) in [("other_native", false), ("other_native_float", true)] {
        let histograms = times().map(|(n, time_ms)| histogram(n, time_ms, is_float)).collect();
        request.add(&["__name__", name], TimeSeries { histograms, ..TimeSeries::default() });
    }
    request
}

pub(crate) fn lines_count() -> i64 {
    11_000 * scale()
}

fn logs(start_ms: i64) -> Value {
    let step_ns = HOURS * HOUR_MS * 1_000_000 / lines_count() - 1;
    let stream = |number: i64| {
        let value = |n: i64| json!([(start_ms * 1_000_000 + n * step_ns).to_string(), format!(" order {n}\t\"ä\"\n"), {"user": (n % 7).to_string()}]);
        json!({"stream": {"service_name": "shop", "pod": number.to_string()}, "values": (number..lines_count()).step_by(4).map(value).collect::<Vec<_>>()})
    };
    json!({"streams": (0..4).map(stream).collect::<Vec<_>>()})
}

/// A trace of about 900 kB, with events and links. Each two traces start together.
pub(crate) fn trace(number: u8, start_ms: i64) -> TracesData {
    let pair = |key: &str, text: String| {
        let value = Some(AnyValue { value: Some(any_value::Value::StringValue(text)) });
        vec![KeyValue { key: key.to_owned(), value, ..KeyValue::default() }]
    };
    let time_ns = (start_ms + i64::from(number / 2) * 60_000) as u64 * 1_000_000 + 3;
    let span = |id: u8| TraceSpan {
        trace_id: vec![number; 16],
        span_id: vec![id; 8],
        parent_span_id: if id > 1 { vec![1; 8] } else { Vec::new() },
        name: format!("step {id}"),
        start_time_unix_nano: time_ns + u64::from(id),
        end_time_unix_nano: time_ns + 1_000_000,
        attributes: pair("statement", format!("{number:02}{id:02}").repeat(15_000)),
        events: vec![span::Event {
            time_unix_nano: time_ns + 9,
            name: "retry".into(),
            attributes: pair("try", "2".into()),
            ..Default::default()
        }],
        links: vec![span::Link {
            trace_id: vec![99; 16],
            span_id: vec![id; 8],
            attributes: pair("cause", "batch".into()),
            ..Default::default()
        }],
        ..TraceSpan::default()
    };
    let resource = Some(Resource { attributes: pair("service.name", "shop".into()), ..Resource::default() });
    let scope_spans = vec![ScopeSpans { spans: (1..=15).map(span).collect(), ..ScopeSpans::default() }];
    TracesData { resource_spans: vec![ResourceSpans { resource, scope_spans, ..ResourceSpans::default() }] }
}

pub(crate) async fn post(http: &Http, tenant: &str, path: &str, content_type: &str, body: Vec<u8>) {
    http.post(path, &[("content-type", content_type), ("x-scope-orgid", tenant)], body).await.success().unwrap();
}

/// Writes the data of the [`HOURS`] from `start_ms` on.
pub(crate) async fn write(http: &Http, tenant: &str, start_ms: i64) {
    let body = snappy::body(&metrics(start_ms));
    post(http, tenant, "/api/v1/write", "application/x-protobuf;proto=io.prometheus.write.v2.Request", body).await;
    post(http, tenant, "/loki/api/v1/push", "application/json", logs(start_ms).to_string().into()).await;
    for number in 1..=TRACES {
        post(http, tenant, "/v1/traces", "application/x-protobuf", trace(number, start_ms).encode_to_vec()).await;
    }
}
