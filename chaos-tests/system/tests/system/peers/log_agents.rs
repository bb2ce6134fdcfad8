//! Pushes in the forms of Alloy, Promtail, Docker's logging driver, Fluent Bit and Vector: their paths, headers, encodings
//! and habits. Every line must come back once, with its time, its labels and its metadata.
use std::io::Write;

use serde_json::{Value, json};
use trine_protocol::loki_push::{EntryAdapter, PushRequest, StreamAdapter, Timestamp};
use trine_protocol::remote_write::Label;
use trine_protocol::snappy;
use trine_test_kit::{Cluster, Http, now_ns};

const PUSH: &str = "/loki/api/v1/push";
const PROTOBUF: Header = ("Content-Type", "application/x-protobuf");
const JSON: Header = ("Content-Type", "application/json");
const SNAPPY: Header = ("Content-Encoding", "snappy");
const GZIP: Header = ("Content-Encoding", "gzip");
/// Credentials that an agent keeps from the proxy before its Loki. A cluster without tokens ignores them.
const BASIC: Header = ("Authorization", "Basic bG9raTpzZWNyZXQ=");
const SECOND_NS: i64 = 1_000_000_000;

type Header = (&'static str, &'static str);

/// One request of an agent, and the lines that it stores.
struct Push {
    path: &'static str,
    headers: Vec<Header>,
    body: Vec<u8>,
    selector: &'static str,
    /// Time, text, labels and metadata of each line, oldest first.
    stored: Vec<Value>,
}

impl Push {
    async fn send(&self, node: &Http) {
        let reply = node.post(self.path, &self.headers, self.body.clone()).await;
        assert_eq!((reply.status, reply.text().as_str()), (204, ""), "{}", self.selector);
    }

    async fn check(&self, node: &Http) {
        let tenant = self.headers.iter().copied().filter(|(name, _)| *name == "X-Scope-OrgID");
        let headers: Vec<Header> = tenant.chain([("X-Loki-Response-Encoding-Flags", "categorize-labels")]).collect();
        let answer = node.get_with("/loki/api/v1/query_range", &[("query", self.selector)], &headers).await.json();
        let mut found = Vec::new();
        for stream in answer["data"]["result"].as_array().unwrap() {
            let line = |entry: &Value| json!([entry[0], entry[1], stream["stream"], entry[2]["structuredMetadata"]]);
            found.extend(stream["values"].as_array().unwrap().iter().map(line));
        }
        found.sort_by_key(Value::to_string);
        assert_eq!(found, self.stored, "{}", self.selector);
    }
}

fn stored(time_ns: i64, line: &str, labels: &Value, level: &str, mut metadata: Value) -> Value {
    metadata["detected_level"] = level.into();
    json!([time_ns.to_string(), line, labels, metadata])
}

fn entry(time_ns: i64, line: &str, metadata: &[(&str, &str)]) -> EntryAdapter {
    let pair = |(name, value): &(&str, &str)| Label { name: (*name).into(), value: (*value).into() };
    EntryAdapter {
        timestamp: Some(Timestamp::of_ns(time_ns)),
        line: line.into(),
        structured_metadata: metadata.iter().map(pair).collect(),
    }
}

fn protobuf(streams: Vec<(&str, Vec<EntryAdapter>)>) -> Vec<u8> {
    let streams =
        streams.into_iter().map(|(labels, entries)| StreamAdapter { labels: labels.into(), entries }).collect();
    snappy::body(&PushRequest { streams })
}

fn gzip(body: &str) -> Vec<u8> {
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::default());
    encoder.write_all(body.as_bytes()).unwrap();
    encoder.finish().unwrap()
}

/// Alloy names snappy as the encoding, although the body is compressed only once. It quotes label values as Go does, and
/// leaves lines in the order in which it read them.
fn alloy(t: i64) -> Push {
    let text = r#"{filename="C:\\logs\\größe \"a\"\t\u00a0\x1b.log", job="alloy"}"#;
    let labels =
        json!({"filename": "C:\\logs\\größe \"a\"\t\u{a0}\u{1b}.log", "job": "alloy", "service_name": "alloy"});
    let trace = "ERROR no stock\n\tat Cart.add(Cart.java:7)";
    let metadata = [("trace_id", "0af7651916cd43dd"), ("k8s.pod.name", "cart-0"), ("user", "")];
    Push {
        path: PUSH,
        headers: vec![("User-Agent", "Alloy/v1.12.0 (linux; helm)"), PROTOBUF, SNAPPY, ("X-Scope-OrgID", "team-a")],
        body: protobuf(vec![(text, vec![entry(t + 2, trace, &metadata), entry(t + 1, "read later", &[])])]),
        selector: r#"{job="alloy"}"#,
        stored: vec![
            stored(t + 1, "read later", &labels, "unknown", json!({})),
            stored(t + 2, trace, &labels, "error", json!({"trace_id": "0af7651916cd43dd", "k8s_pod_name": "cart-0"})),
        ],
    }
}

/// Old files of Promtail name the first path, and it sends protobuf there. A stage that reads whole seconds gives lines the
/// same time. Protobuf leaves out the nanoseconds of such a time, and the text of an empty line.
fn promtail(t: i64) -> Push {
    let text = r#"{filename="/var/log/syslog", job="promtail", level="WARNING"}"#;
    let labels =
        json!({"filename": "/var/log/syslog", "job": "promtail", "level": "WARNING", "service_name": "promtail"});
    let lines = ["", "disk is slow", "disk is very slow"];
    Push {
        path: "/api/prom/push",
        headers: vec![("User-Agent", "promtail/3.5.0"), PROTOBUF],
        body: protobuf(vec![(text, lines.iter().map(|line| entry(t, line, &[])).collect())]),
        selector: r#"{job="promtail"}"#,
        stored: lines.iter().map(|line| stored(t, line, &labels, "warn", json!({}))).collect(),
    }
}

/// The driver has Promtail's client, and a stream for each output of a container. The name of the file may be empty, and a
/// terminal leaves colours and a carriage return in the line.
fn docker(t: i64) -> Push {
    let text = |source: &str| {
        format!(
            r#"{{compose_service="web", container_name="shop-web-1", filename="", host="docker", source="{source}"}}"#
        )
    };
    let labels = |source: &str| {
        let name = "shop-web-1";
        json!({"compose_service": "web", "container_name": name, "host": "docker", "service_name": name, "source": source})
    };
    let (out, err) = ("\u{1b}[32mready\u{1b}[0m\r", "[error] 7#7: no such file");
    Push {
        path: PUSH,
        headers: vec![("User-Agent", "promtail/"), PROTOBUF, BASIC],
        body: protobuf(vec![
            (&text("stdout"), vec![entry(t, out, &[])]),
            (&text("stderr"), vec![entry(t + 1, err, &[])]),
        ]),
        selector: r#"{host="docker"}"#,
        stored: vec![
            stored(t, out, &labels("stdout"), "unknown", json!({})),
            stored(t + 1, err, &labels("stderr"), "error", json!({})),
        ],
    }
}

/// Fluent Bit's default: one stream whose lines are the records as JSON. It escapes all that is not ASCII, in the record and
/// in the body.
fn fluent_bit(t: i64) -> Push {
    let labels = json!({"job": "fluent-bit", "service_name": "fluent-bit"});
    let value = format!(r#"["{t}","{{\"log\":\"caf\\u00e9\\n\",\"level\":\"info\"}}"]"#);
    Push {
        path: PUSH,
        headers: vec![("User-Agent", "Fluent-Bit"), BASIC, JSON],
        body: format!(r#"{{"streams":[{{"stream":{{"job":"fluent-bit"}},"values":[{value}]}}]}}"#).into(),
        selector: r#"{job="fluent-bit"}"#,
        stored: vec![stored(t, r#"{"log":"caf\u00e9\n","level":"info"}"#, &labels, "info", json!({}))],
    }
}

/// With labels from records, Fluent Bit repeats the stream for each line. A label of the pod may repeat the name of a
/// configured one. The lines have the format `key_value`, and a record without the keys for metadata has an empty object.
fn fluent_bit_in_kubernetes(t: i64) -> Push {
    let stream = |time_ns: i64, rest: &str| {
        format!(r#"{{"stream":{{"job":"pods","app":"any","app":"cart"}},"values":[["{time_ns}",{rest}]]}}"#)
    };
    let first = stream(
        t,
        r#""level=\"warn\" log=\"3 \u20ac \ud83d\uded2\" n=3",{"pod":"cart-0","app.kubernetes.io/name":"cart"}"#,
    );
    let second = stream(t + 1, r#""log=\"a \"quote\" is not escaped\" tags=[\"a\" \"b\"]",{}"#);
    let labels = json!({"app": "cart", "job": "pods", "service_name": "cart"});
    let metadata = json!({"pod": "cart-0", "app_kubernetes_io_name": "cart"});
    Push {
        path: PUSH,
        headers: vec![("User-Agent", "Fluent-Bit"), JSON, GZIP, ("X-Scope-OrgID", "team-b")],
        body: gzip(&format!(r#"{{"streams":[{first},{second}]}}"#)),
        selector: r#"{job="pods"}"#,
        stored: vec![
            stored(t, "level=\"warn\" log=\"3 € \u{1f6d2}\" n=3", &labels, "warn", metadata),
            stored(t + 1, r#"log="a "quote" is not escaped" tags=["a" "b"]"#, &labels, "unknown", json!({})),
        ],
    }
}

/// Vector's three settings of `compression`. Its JSON has labels in any order and always an object for metadata. Its protobuf
/// has label values without escapes.
fn vector(t: i64) -> [Push; 3] {
    let line = r#"{"message":"paid 3 €","severity":"debug"}"#;
    let push = |selector: &'static str, form: &str, headers: &[Header], body: Vec<u8>| {
        let labels = json!({"form": form, "service_name": "unknown_service", "zone": "süd, {1}"});
        let stored = vec![
            stored(t, line, &labels, "debug", json!({"order_id": "42"})),
            stored(t + 1, "plain", &labels, "unknown", json!({})),
        ];
        let always = [("User-Agent", "Vector/0.50.0 (x86_64-unknown-linux-gnu)"), ("Accept-Encoding", "identity")];
        Push { path: PUSH, headers: [headers, &always].concat(), body, selector, stored }
    };
    let text = |form: &str| {
        let values = json!([[t.to_string(), line, {"order.id": "42"}], [(t + 1).to_string(), "plain", {}]]);
        format!(r#"{{"streams":[{{"stream":{{"zone":"süd, {{1}}","form":"{form}"}},"values":{values}}}]}}"#)
    };
    let entries = vec![entry(t, line, &[("order.id", "42")]), entry(t + 1, "plain", &[])];
    let message = protobuf(vec![(r#"{form="snappy", zone="süd, {1}"}"#, entries)]);
    [
        push(r#"{form="snappy"}"#, "snappy", &[PROTOBUF, SNAPPY], message),
        push(r#"{form="none"}"#, "none", &[JSON], text("none").into()),
        push(r#"{form="gzip"}"#, "gzip", &[JSON, GZIP], gzip(&text("gzip"))),
    ]
}

/// Returns the pushes of all agents, with lines of a minute ago.
fn pushes() -> Vec<Push> {
    let t = (now_ns() / SECOND_NS - 60) * SECOND_NS;
    let pushes = [alloy(t), promtail(t), docker(t), fluent_bit(t), fluent_bit_in_kubernetes(t)];
    pushes.into_iter().chain(vector(t)).collect()
}

#[tokio::test]
async fn lines_of_agents_arrive_once_with_their_labels_and_metadata() {
    let cluster = Cluster::three(&[]).await;
    // Vector's health check takes no other status, and follows no redirect.
    assert_eq!(cluster.http.get_with("/ready", &[], &[BASIC]).await.status, 200);
    let pushes = pushes();
    for push in &pushes {
        push.send(&cluster.http).await;
        // An agent that missed the answer sends the batch again, and a load balancer may choose another node.
        push.send(&cluster.nodes[1].http).await;
        push.check(&cluster.nodes[2].http).await;
    }
    cluster.flush().await;
    for push in &pushes {
        push.check(&cluster.nodes[2].http).await;
    }
}
