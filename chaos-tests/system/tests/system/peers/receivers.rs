//! Clients of Jaeger, Zipkin and OpenTelemetry in every encoding send a thousand spans each. Every node finds all of them.
use std::net::UdpSocket;

use serde_json::{Value, json};
use trine_test_kit::{Cluster, Http, now_ns, output_of, until};

use super::{SCRIPTS, TIMEOUT, last, protocol_cluster};
use crate::harness::{old_python, sdk_python};

/// Each client with the listener that it sends to.
const CLIENTS: [(&str, &str); 14] = [
    ("otlp-grpc", "otlp_grpc"),
    ("otlp-protobuf", "otlp_http"),
    ("otlp-json", "otlp_http"),
    ("jaeger-binary-udp", "jaeger_binary"),
    ("jaeger-thrift-udp", "jaeger_compact"),
    ("jaeger-client", "jaeger_compact"),
    ("jaeger-thrift-http", "jaeger_http"),
    ("jaeger-grpc", "jaeger_grpc"),
    ("zipkin-json", "zipkin"),
    ("zipkin-proto", "zipkin"),
    ("py-zipkin-v1-json", "zipkin"),
    ("py-zipkin-v1-thrift", "zipkin"),
    ("py-zipkin-v2-json", "zipkin"),
    ("py-zipkin-v2-proto", "zipkin"),
];

/// The last minutes, as parameters.
fn range() -> [(&'static str, String); 2] {
    let now = now_ns() / 1_000_000_000;
    [("start", (now - 900).to_string()), ("end", (now + 1).to_string())]
}

async fn ask(node: &Http, path: &str, query: &str) -> Value {
    let [(_, start), (_, end)] = range();
    node.json(path, &[("q", query), ("start", &start), ("end", &end), ("limit", "5")]).await
}

/// Number of spans that a query finds.
async fn count(node: &Http, spans: &str) -> f64 {
    let answer = ask(node, "/api/metrics/query", &format!("{{ {spans} }} | count_over_time()")).await;
    answer["series"][0]["value"].as_f64().unwrap_or(0.0)
}

#[tokio::test]
async fn spans_of_jaegers_and_zipkins_clients_are_found() {
    let cluster = protocol_cluster(&[]).await;
    bad_input_is_counted_or_refused(&cluster).await;
    a_shared_id_is_two_spans(&cluster).await;
    let (old, new) = (old_python(), sdk_python());
    for (client, listener) in CLIENTS {
        let python = if client.starts_with("otlp") { &new } else { &old };
        let to = cluster.receivers[listener];
        let (host, port) = (to.ip().to_string(), to.port().to_string());
        output_of(super::client(python).arg(format!("{SCRIPTS}/receivers.py")).args([client, &host, &port, "1000"]));
        let service = format!("resource.service.name = \"client-{client}\"");
        for node in &cluster.nodes {
            until(&format!("all spans of {client}"), TIMEOUT, || async {
                // Packets over UDP have no answer.
                match count(&node.http, &service).await {
                    1000.0 => Ok(()),
                    found => Err(format!("{found} spans")),
                }
            })
            .await;
            spans_are_as_sent(&node.http, client, &service).await;
        }
    }
}

async fn spans_are_as_sent(node: &Http, client: &str, service: &str) {
    assert_eq!(count(node, &format!("{service} && name = \"work\" && status = error")).await, 334.0, "{client}");
    assert_eq!(count(node, &format!("{service} && nestedSetParent < 0 && kind = server")).await, 100.0, "{client}");
    // Some clients write an event's name as its message, or its attributes into its name.
    let begun = "(event:name =~ \".*begun.*\" || event.message = \"begun\")";
    let found = ask(node, "/api/search", &format!("{{ {service} && {begun} }} >> {{ }}")).await;
    let id = found["traces"][0]["traceID"].as_str().unwrap_or_else(|| panic!("{client}: {found}"));
    assert_eq!(found["traces"][0]["rootServiceName"], json!(format!("client-{client}")));
    let trace = node.json(&format!("/api/v2/traces/{id}"), &[]).await;
    let scopes = trace["trace"]["resourceSpans"].as_array().into_iter().flatten();
    let scopes = scopes.flat_map(|resource| resource["scopeSpans"].as_array().into_iter().flatten());
    assert_eq!(scopes.filter_map(|scope| scope["spans"].as_array()).map(Vec::len).sum::<usize>(), 10, "{trace}");
}

fn listener(cluster: &Cluster, name: &str) -> Http {
    Http::new(&format!("http://{}", cluster.receivers[name]))
}

async fn bad_input_is_counted_or_refused(cluster: &Cluster) {
    let socket = UdpSocket::bind("127.0.0.1:0").expect("a port is free");
    let compact = |rest: &[u8]| [b"\x82\x81\x00\x09emitBatch", rest].concat();
    let binary = |rest: &[u8]| [b"\x80\x01\x00\x04\x00\x00\x00\x09emitBatch\x00\x00\x00\x00", rest].concat();
    for (listener, reason, packet) in [
        ("jaeger_compact", "not_thrift", b"hello".to_vec()),
        ("jaeger_compact", "truncated", compact(b"\x19\xfc\xff\xff\xff\x7f")),
        ("jaeger_compact", "too_deep", compact(&[0x1c; 1000])),
        ("jaeger_binary", "not_thrift", b"hello".to_vec()),
        ("jaeger_binary", "truncated", binary(b"\x0b\x00\x01\x7f\xff\xff\xff")),
        ("jaeger_binary", "too_deep", binary(&b"\x0c\x00\x01".repeat(1000))),
    ] {
        socket.send_to(&packet, cluster.receivers[listener]).expect("the packet is sent");
        let line = format!("trine_api_dropped_packets_total{{listener=\"{listener}\",reason=\"{reason}\"}} 1\n");
        until(&line, TIMEOUT, || async {
            let page = cluster.http.get("/metrics", &[]).await.text();
            page.contains(&line).then_some(()).ok_or_else(|| "not counted".to_owned())
        })
        .await;
    }
    for (name, path, media) in [
        ("jaeger_http", "/api/traces", "application/x-thrift"),
        ("zipkin", "/api/v1/spans", "application/x-thrift"),
        ("zipkin", "/api/v2/spans", "application/x-protobuf"),
        ("zipkin", "/api/v2/spans", "application/json"),
    ] {
        let reply = listener(cluster, name).post(path, &[("Content-Type", media)], b"hello".to_vec()).await;
        assert!(reply.status == 400 && !reply.body.is_empty(), "{path}, {media}: {reply:?}");
    }
}

async fn a_shared_id_is_two_spans(cluster: &Cluster) {
    let span = |id: u8, parent: Option<u8>, kind: &str, service: &str| {
        json!({"traceId": "00000000000000aa", "id": format!("{id:016x}"), "parentId": parent.map(|id| format!("{id:016x}")),
            "kind": kind, "shared": service == "callee", "name": "shared", "timestamp": now_ns() / 1000, "duration": 5,
            "localEndpoint": {"serviceName": service}})
    };
    let spans = json!([
        span(1, None, "SERVER", "edge"),
        span(2, Some(1), "CLIENT", "caller"),
        span(2, Some(1), "SERVER", "callee"),
        span(3, Some(2), "CLIENT", "below")
    ]);
    let headers = [("Content-Type", "application/json")];
    let reply = listener(cluster, "zipkin").post("/api/v2/spans", &headers, spans.to_string().into_bytes()).await;
    assert_eq!(reply.status, 202, "{}", reply.text());
    for from in ["heads", "blocks"] {
        let node = &last(cluster).http;
        assert_eq!(count(node, "name = \"shared\"").await, 4.0, "{from}");
        let chain = ["edge", "callee", "below"].map(|name| format!("{{ resource.service.name = \"{name}\" }}"));
        for (query, matched) in
            [("{ name = \"shared\" }".to_owned(), 4), (format!("{} >> {{}}", chain[0]), 3), (chain.join(" >> "), 1)]
        {
            assert_eq!(
                ask(node, "/api/search", &query).await["traces"][0]["spanSet"]["matched"],
                matched,
                "{from}: {query}"
            );
        }
        cluster.flush().await;
    }
}
