//! Several MB of each signal, under the names that the requests of all routes use.
use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
use opentelemetry_proto::tonic::trace::v1::{ResourceSpans, ScopeSpans, Span};
use prost::Message;
use serde_json::{Value, json};
use trine_protocol::remote_write::{Label, Sample, TimeSeries, WriteRequest};
use trine_protocol::snappy;
use trine_test_kit::{Http, now_ms, now_ns, until};

use super::{JSON, TIMEOUT};

const PROTOBUF: (&str, &str) = ("content-type", "application/x-protobuf");

pub(super) async fn post(http: &Http, path: &str, content_type: (&str, &str), body: Vec<u8>) {
    until(path, TIMEOUT, || async { http.post(path, &[content_type], body.clone()).await.success().map(drop) }).await;
}

/// Writes one sample for each of `count` series of `m`.
pub(super) async fn series(http: &Http, count: usize, timestamp: i64) {
    let label = |(name, value): (&str, String)| Label { name: name.into(), value: value.as_str().into() };
    let series = |n: usize| TimeSeries {
        labels: [("__name__", "m".to_owned()), ("n", n.to_string()), ("x", format!("{n:0>400}"))].map(label).into(),
        samples: vec![Sample { value: 1.0, timestamp }],
        ..TimeSeries::default()
    };
    for first in (0..count).step_by(2000) {
        let request = WriteRequest::of((first..count.min(first + 2000)).map(series).collect());
        post(http, "/api/v1/write", PROTOBUF, snappy::body(&request)).await;
    }
}

pub(super) async fn all(http: &Http) {
    series(http, 16_000, now_ms() - 2000).await;
    let time_ns = now_ns() - 30_000_000_000;
    for stream in 0..10 {
        let line = |n: i64| json!([(time_ns + n).to_string(), format!("n={n} x={stream}{n:a>1500}")]);
        let values: Vec<Value> = (0..500).map(line).collect();
        let body = json!({"streams": [{"stream": {"app": "a", "x": stream.to_string()}, "values": values}]});
        post(http, "/loki/api/v1/push", JSON, body.to_string().into()).await;
    }
    // Half of the spans are in the trace 1.
    let span = |n: u64| Span {
        trace_id: u128::from(if n < 4000 { 1 } else { n / 4 }).to_be_bytes().to_vec(),
        span_id: (n + 1).to_be_bytes().to_vec(),
        name: format!("{:a>800}", n % 50),
        start_time_unix_nano: time_ns.unsigned_abs(),
        end_time_unix_nano: time_ns.unsigned_abs() + n,
        ..Span::default()
    };
    for first in (0..8000_u64).step_by(1000) {
        let scope_spans =
            vec![ScopeSpans { spans: (first..first + 1000).map(span).collect(), ..ScopeSpans::default() }];
        let resource_spans = vec![ResourceSpans { scope_spans, ..ResourceSpans::default() }];
        post(http, "/v1/traces", PROTOBUF, ExportTraceServiceRequest { resource_spans }.encode_to_vec()).await;
    }
}

/// Lets 10,000 alerts fire. Their rule then rests, because its evaluations would count as memory of the routes.
pub(super) async fn alerts(http: &Http) {
    for (interval, seconds) in [("5s", 5), ("1d", 86_400)] {
        let group = json!({"name": "g", "interval": interval, "rules": [{"alert": "A", "expr": "m{n=~'.{1,4}'}"}]});
        post(http, "/config/v1/rules/many", JSON, group.to_string().into()).await;
        until("the alerts", TIMEOUT, || async {
            let answer = http.try_json("/api/v1/rules", &[("exclude_alerts", "true")]).await?;
            let group = &answer["data"]["groups"][0];
            let is_done = group["interval"] == seconds && group["rules"][0]["state"] == "firing";
            if is_done { Ok(()) } else { Err(answer.to_string()) }
        })
        .await;
    }
}
