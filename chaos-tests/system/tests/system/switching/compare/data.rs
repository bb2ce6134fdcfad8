//! Samples, lines and spans that a test can change before it writes them.
use std::collections::BTreeMap;

use serde_json::{Value, json};
use trine_protocol::remote_write::{Sample, TimeSeries, WriteRequest};
use trine_protocol::snappy;
use trine_test_kit::Http;

/// Length of the range that is compared.
pub(super) const RANGE_MS: i64 = 300_000;

pub(super) type Labels = BTreeMap<String, String>;

#[derive(Clone, Default)]
pub(super) struct Data {
    pub(super) series: Vec<TimeSeries>,
    pub(super) lines: Vec<Line>,
    pub(super) spans: Vec<Span>,
}

#[derive(Clone)]
pub(super) struct Line {
    pub(super) labels: Labels,
    pub(super) time_ns: i64,
    pub(super) text: String,
    /// Structured metadata.
    pub(super) user: &'static str,
}

/// The span with the id 1 is the parent of the others.
#[derive(Clone)]
pub(super) struct Span {
    pub(super) service: String,
    pub(super) trace: i64,
    pub(super) id: i64,
    pub(super) name: &'static str,
    pub(super) start_ms: i64,
    pub(super) duration_ms: i64,
    pub(super) has_failed: bool,
}

pub(super) fn labels(pairs: &[(&str, &str)]) -> Labels {
    pairs.iter().map(|&(name, value)| (name.into(), value.into())).collect()
}

/// A counter with 40 samples, of which the last 20 are in the range.
///
/// It is far from 0 and has no sample on a step, because Prometheus 2 and 3 differ there.
pub(super) fn counter(labels: &Labels, start_ms: i64, slope: f64) -> TimeSeries {
    let pairs: Vec<_> = labels.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect();
    let sample = |n: i64| Sample {
        value: slope * (1_000_000 + 10 * n + n * n % 7) as f64,
        timestamp: start_ms - RANGE_MS + n * 15_000 + 700,
    };
    TimeSeries { samples: (0..40).map(sample).collect(), ..TimeSeries::of(&pairs, 0.0, 0) }
}

/// Ten lines in the range.
pub(super) fn lines(labels: &Labels, start_ms: i64, words: &str) -> impl Iterator<Item = Line> {
    (0..10).map(move |n| Line {
        labels: labels.clone(),
        time_ns: (start_ms + n * 29_000 + 300) * 1_000_000,
        text: format!("level={} took={n} {words}", ["error", "warn", "info", "debug"][n as usize % 4]),
        user: "ann",
    })
}

impl Data {
    pub(super) fn extend(&mut self, other: Self) {
        self.series.extend(other.series);
        self.lines.extend(other.lines);
        self.spans.extend(other.spans);
    }

    pub(super) async fn write(&self, http: &Http, tenant: &str) {
        self.write_series(http, tenant).await;
        self.write_lines(http, tenant).await;
        self.write_spans(http, tenant).await;
    }

    pub(super) async fn write_series(&self, http: &Http, tenant: &str) {
        for series in self.series.chunks(500) {
            let body = snappy::body(&WriteRequest::of(series.to_vec()));
            post(http, tenant, "/api/v1/write", "application/x-protobuf", body).await;
        }
    }

    pub(super) async fn write_lines(&self, http: &Http, tenant: &str) {
        let stream = |line: &Line| json!({"stream": line.labels, "values": [[line.time_ns.to_string(), line.text, {"user": line.user}]]});
        for lines in self.lines.chunks(500) {
            let body = json!({"streams": lines.iter().map(stream).collect::<Value>()});
            post(http, tenant, "/loki/api/v1/push", "application/json", body.to_string().into()).await;
        }
    }

    pub(super) async fn write_spans(&self, http: &Http, tenant: &str) {
        for spans in self.spans.chunks(5_000) {
            let body = json!({"resourceSpans": spans.iter().map(Span::otlp).collect::<Value>()});
            post(http, tenant, "/v1/traces", "application/json", body.to_string().into()).await;
        }
    }
}

impl Span {
    fn otlp(&self) -> Value {
        let span = json!({
            "traceId": format!("{:032x}", self.trace),
            "spanId": format!("{:016x}", self.id),
            "parentSpanId": if self.id == 1 { "" } else { "0000000000000001" },
            "name": self.name,
            "startTimeUnixNano": format!("{}000000", self.start_ms),
            "endTimeUnixNano": format!("{}000000", self.start_ms + self.duration_ms),
            "status": {"code": if self.has_failed { 2 } else { 0 }},
        });
        let service = json!({"key": "service.name", "value": {"stringValue": self.service}});
        json!({"resource": {"attributes": [service]}, "scopeSpans": [{"spans": [span]}]})
    }
}

async fn post(http: &Http, tenant: &str, path: &str, content_type: &str, body: Vec<u8>) {
    let mut headers = vec![("content-type", content_type)];
    headers.extend((!tenant.is_empty()).then_some(("x-scope-orgid", tenant)));
    http.post(path, &headers, body).await.success().unwrap();
}
