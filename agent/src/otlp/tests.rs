//! Exports by gRPC and HTTP, from the port to the receiver.
use opentelemetry_proto::tonic::collector::logs::v1::ExportLogsServiceRequest;
use opentelemetry_proto::tonic::collector::logs::v1::logs_service_client::LogsServiceClient;
use opentelemetry_proto::tonic::collector::metrics::v1::ExportMetricsServiceRequest;
use opentelemetry_proto::tonic::collector::metrics::v1::metrics_service_client::MetricsServiceClient;
use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
use opentelemetry_proto::tonic::collector::trace::v1::trace_service_client::TraceServiceClient;
use opentelemetry_proto::tonic::common::v1::any_value::Value;
use opentelemetry_proto::tonic::common::v1::{AnyValue, KeyValue};
use opentelemetry_proto::tonic::logs::v1::{LogRecord, ResourceLogs, ScopeLogs};
use opentelemetry_proto::tonic::metrics::v1::{Gauge, Metric, NumberDataPoint, ResourceMetrics, ScopeMetrics, metric};
use opentelemetry_proto::tonic::resource::v1::Resource;
use opentelemetry_proto::tonic::trace::v1::{ResourceSpans, ScopeSpans, Span};
use prost::Message;
use tonic::codec::CompressionEncoding;
use trine_api::otlp::relay::Export;

use super::*;
use crate::intake::testing::{Lane, MEMORY_BYTES, client, gzip};
use crate::outbox::Protocol;
use crate::targets::Pod;

const PROTOBUF: (&str, &str) = ("content-type", "application/x-protobuf");
const JSON: (&str, &str) = ("content-type", "application/json");

fn start(lane: &Lane, pods: Pods, memory_bytes: usize) -> Otlp {
    let any = Some((Ipv4Addr::LOCALHOST, 0).into());
    let started =
        Otlp::start(OtlpConfig { grpc: any, http: any }, pods, memory_bytes, vec![lane.outbox.clone()], &lane.board);
    lane.mock.runtime().block_on(started).unwrap()
}

fn grpc_url(otlp: &Otlp) -> String {
    format!("http://{}", otlp.addresses().grpc.unwrap())
}

/// Returns the status, the header `Retry-After` and the text of the answer.
async fn post(otlp: &Otlp, path: &str, headers: &[(&str, &str)], body: Vec<u8>) -> (u16, bool, String) {
    let request = client().build().unwrap().post(format!("http://{}{path}", otlp.addresses().http.unwrap())).body(body);
    let answer =
        headers.iter().fold(request, |request, (name, value)| request.header(*name, *value)).send().await.unwrap();
    (answer.status().as_u16(), answer.headers().contains_key("retry-after"), answer.text().await.unwrap())
}

fn text(text: &str) -> Option<AnyValue> {
    Some(AnyValue { value: Some(Value::StringValue(text.to_owned())) })
}

fn logs(attributes: &[(&str, &str)], texts: &[&str]) -> ExportLogsServiceRequest {
    let attribute =
        |(key, value): &(&str, &str)| KeyValue { key: (*key).to_owned(), value: text(value), ..Default::default() };
    let resource = Some(Resource { attributes: attributes.iter().map(attribute).collect(), ..Default::default() });
    let log_records =
        texts.iter().map(|line| LogRecord { time_unix_nano: 5, body: text(line), ..Default::default() }).collect();
    let scope_logs = vec![ScopeLogs { log_records, ..Default::default() }];
    ExportLogsServiceRequest { resource_logs: vec![ResourceLogs { resource, scope_logs, ..Default::default() }] }
}

fn metrics() -> ExportMetricsServiceRequest {
    let gauge = Gauge { data_points: vec![NumberDataPoint { time_unix_nano: 5, ..Default::default() }] };
    let metrics = vec![Metric { name: "m".to_owned(), data: Some(metric::Data::Gauge(gauge)), ..Default::default() }];
    let scope_metrics = vec![ScopeMetrics { metrics, ..Default::default() }];
    ExportMetricsServiceRequest { resource_metrics: vec![ResourceMetrics { scope_metrics, ..Default::default() }] }
}

fn traces() -> ExportTraceServiceRequest {
    let spans = vec![Span { trace_id: vec![1; 16], span_id: vec![2; 8], name: "s".to_owned(), ..Default::default() }];
    let scope_spans = vec![ScopeSpans { spans, ..Default::default() }];
    ExportTraceServiceRequest { resource_spans: vec![ResourceSpans { scope_spans, ..Default::default() }] }
}

fn records(lane: &Lane) -> Vec<LogRecord> {
    lane.settle();
    let requests = lane.mock.accepted(Protocol::OtlpLogs).into_iter();
    let groups =
        requests.flat_map(|request| ExportLogsServiceRequest::decode(&request.message[..]).unwrap().resource_logs);
    groups.flat_map(|group| group.scope_logs).flat_map(|scope| scope.log_records).collect()
}

#[test]
fn three_signals_arrive_unchanged_in_each_form_with_their_tenant() {
    let lane = Lane::new();
    let otlp = start(&lane, Pods::default(), MEMORY_BYTES);
    let span = format!(r#"{{"traceId":"{}","spanId":"{}","name":"s"}}"#, "01".repeat(16), "02".repeat(8));
    let record = r#"{"timeUnixNano":"5","body":{"stringValue":"a"}}"#;
    let metric = r#"{"name":"m","gauge":{"dataPoints":[{"timeUnixNano":"5"}]}}"#;
    let signals = [
        ("/v1/logs", Protocol::OtlpLogs, logs(&[], &["a"]).encode_to_vec()),
        ("/v1/metrics", Protocol::OtlpMetrics, metrics().encode_to_vec()),
        ("/v1/traces", Protocol::OtlpTraces, traces().encode_to_vec()),
    ];
    let documents = [
        format!(r#"{{"resourceLogs":[{{"resource":{{}},"scopeLogs":[{{"logRecords":[{record}]}}]}}]}}"#),
        format!(r#"{{"resourceMetrics":[{{"scopeMetrics":[{{"metrics":[{metric}]}}]}}]}}"#),
        format!(r#"{{"resourceSpans":[{{"scopeSpans":[{{"spans":[{span}]}}]}}]}}"#),
    ];
    lane.mock.runtime().block_on(async {
        for ((path, _, protobuf), json) in signals.iter().zip(documents) {
            fuzz(protobuf);
            let headers = [PROTOBUF, ("content-encoding", "gzip"), ("x-scope-orgid", "protobuf")].repeat(2);
            assert_eq!(post(&otlp, path, &headers, gzip(protobuf)).await.0, 200);
            assert_eq!(post(&otlp, path, &[JSON, ("x-scope-orgid", "json")], json.into_bytes()).await.0, 200);
        }
        let channel = tonic::transport::Endpoint::new(grpc_url(&otlp)).unwrap().connect().await.unwrap();
        let tenant = |mut request: tonic::Request<()>| {
            request.metadata_mut().insert("x-scope-orgid", "grpc".parse().unwrap());
            request.metadata_mut().append("x-scope-orgid", "grpc".parse().unwrap());
            Ok(request)
        };
        let mut zipping =
            LogsServiceClient::with_interceptor(channel.clone(), tenant).send_compressed(CompressionEncoding::Gzip);
        zipping.export(logs(&[], &["a"])).await.unwrap();
        MetricsServiceClient::with_interceptor(channel.clone(), tenant).export(metrics()).await.unwrap();
        TraceServiceClient::with_interceptor(channel, tenant).export(traces()).await.unwrap();
        assert!(lane.outbox.try_append(&mut lane.outbox.batch()).unwrap().is_durable());
        otlp.stop().await;
    });
    lane.settle();
    for (path, protocol, protobuf) in signals {
        let mut found: Vec<_> =
            lane.mock.accepted(protocol).into_iter().map(|request| (request.tenant, request.message)).collect();
        found.sort();
        assert_eq!(
            found,
            ["grpc", "json", "protobuf"].map(|tenant| (Some(tenant.to_owned()), protobuf.clone())),
            "{path}"
        );
    }
}

#[test]
fn a_resource_gets_the_attributes_of_its_own_pod_only() {
    let pod = |name: &str, ip: &str| Pod {
        uid: format!("uid-{name}"),
        name: name.to_owned(),
        namespace: "shop".to_owned(),
        node_name: format!("node-of-{name}"),
        ip: ip.parse().ok(),
        ..Pod::default()
    };
    let pods: Pods = [pod("sender", "127.0.0.1"), pod("other", "10.0.0.2")].into_iter().collect();
    for (attributes, expected) in [
        (&[][..], Some("node-of-sender")),
        (&[("k8s.pod.uid", "uid-other")], Some("node-of-other")),
        (&[("k8s.pod.ip", "10.0.0.2")], Some("node-of-other")),
        (&[("k8s.namespace.name", "shop"), ("k8s.pod.name", "other")], Some("node-of-other")),
        (&[("k8s.node.name", "own")], Some("own")),
        (&[("k8s.pod.uid", "elsewhere")], None),
        (&[("k8s.pod.name", "elsewhere")], None),
    ] {
        let mut parts = Parts::new(Ipv4Addr::LOCALHOST.into(), 1, MEMORY_BYTES);
        parts.add(Export::Logs(logs(attributes, &["a"])), &pods);
        let mut request = Memory::new(MEMORY_BYTES, 1).take(Default::default(), Default::default()).unwrap();
        let mut sent = ExportLogsServiceRequest::decode(&parts.finish(&mut request).unwrap()[0].protobuf[..]).unwrap();
        let all = sent.resource_logs.remove(0).resource.unwrap().attributes.into_iter();
        let nodes: Vec<_> =
            all.filter(|attribute| attribute.key == "k8s.node.name").map(|attribute| attribute.value).collect();
        assert_eq!(nodes, Vec::from_iter(expected.map(text)), "{attributes:?}");
    }
}

#[test]
fn large_and_concurrent_requests_arrive_once_with_their_pod_and_a_time() {
    let lane = Lane::new();
    let pod = Pod { name: "sender".to_owned(), ip: Some(Ipv4Addr::LOCALHOST.into()), ..Pod::default() };
    let otlp = start(&lane, [pod].into_iter().collect(), MEMORY_BYTES);
    let line = "x".repeat(1000);
    let request = |count| {
        let mut request = logs(&[], &vec![line.as_str(); count]);
        request.resource_logs[0].scope_logs[0].log_records.iter_mut().for_each(|record| record.time_unix_nano = 0);
        request
    };
    lane.mock.runtime().block_on(async {
        let client = LogsServiceClient::connect(grpc_url(&otlp)).await.unwrap();
        let export = async |count| client.clone().export(request(count)).await;
        futures::future::try_join_all([1200].into_iter().chain([1; 30]).map(export)).await.unwrap();
    });
    let times: std::collections::BTreeSet<_> =
        records(&lane).iter().map(|record| record.observed_time_unix_nano).collect();
    assert_eq!((times.len(), records(&lane).len(), lane.count("trine_agent_received_total")), (1230, 1230, 1230));
    for request in lane.mock.accepted(Protocol::OtlpLogs) {
        let groups = ExportLogsServiceRequest::decode(&request.message[..]).unwrap().resource_logs;
        assert!(groups.into_iter().all(|group| group.resource.unwrap().attributes[0].value == text("sender")));
    }
}

#[test]
fn a_full_outbox_tells_clients_to_try_again() {
    let lane = Lane::full();
    let otlp = start(&lane, Pods::default(), MEMORY_BYTES);
    lane.mock.runtime().block_on(async {
        let mut client = LogsServiceClient::connect(grpc_url(&otlp)).await.unwrap();
        let refused = || logs(&[], &["refused"]);
        let (http, grpc) =
            tokio::join!(post(&otlp, "/v1/logs", &[PROTOBUF], refused().encode_to_vec()), client.export(refused()));
        assert_eq!((http.0, http.1), (503, true));
        let status = grpc.unwrap_err();
        assert_eq!(status.code(), tonic::Code::Unavailable);
        assert!(String::from_utf8_lossy(status.details()).contains("RetryInfo"));
        lane.mock.answer(204);
        lane.outbox.room().await;
        client.export(logs(&[], &["taken"])).await.unwrap();
    });
    assert_eq!(records(&lane).into_iter().map(|record| record.body).collect::<Vec<_>>(), [text("taken")]);
}

#[test]
fn bad_requests_are_named_and_reach_no_outbox() {
    let lane = Lane::new();
    let otlp = start(&lane, Pods::default(), 1 << 20);
    let mixed = br#"{"resourceLogs":[{"scopeLogs":[{"logRecords":[{"timeUnixNano":"soon"},{"timeUnixNano":"5"}]}]}]}"#;
    let whole = logs(&[], &["a"]).encode_to_vec();
    for (path, header, body, status, word) in [
        ("/v1/logs", JSON, mixed.to_vec(), 200, r#""rejectedLogRecords":"1""#),
        ("/v1/traces", JSON, mixed.to_vec(), 400, "belongs to /v1/logs"),
        ("/v1/logs", PROTOBUF, whole[..whole.len() - 1].to_vec(), 400, "proto"),
        ("/v1/logs", PROTOBUF, logs(&[], &[""; 10_000]).encode_to_vec(), 413, "smaller pieces"),
        ("/v1/logs", ("content-type", "text/plain"), whole.clone(), 415, "application/x-protobuf"),
        ("/v1/profiles", PROTOBUF, whole.clone(), 404, "/v1/logs"),
    ] {
        let answer = lane.mock.runtime().block_on(post(&otlp, path, &[header], body));
        assert!(answer.0 == status && answer.2.contains(word), "{answer:?}");
    }
    assert_eq!((records(&lane).len(), lane.lost("invalid")), (1, 1));
}
