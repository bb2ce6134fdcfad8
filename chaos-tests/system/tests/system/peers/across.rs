//! Filters across signals. Each numbered row is a series, a line and a trace, with a pod and a class of its own in each signal.
mod joins;
mod routes;
mod rules;

use std::collections::BTreeSet;
use std::ops::Range;

use serde_json::{Value, json};
use trine_store::model::signal::key_hash;
use trine_test_kit::{Http, Reply, now_ms};

use super::{items, text};

const ROWS: u64 = 400;
const METRICS: &str = "/api/v1/query_range";
const LOGS: &str = "/loki/api/v1/query_range";
const TRACES: &str = "/api/search";
const SPAN_METRICS: &str = "/api/metrics/query_range";

/// The rows lie in the ten minutes after `start_s`.
#[derive(Clone, Copy)]
struct Data {
    start_s: i64,
    seed: u64,
}

fn attribute(key: &str, value: impl ToString) -> Value {
    json!({"key": key, "value": {"stringValue": value.to_string()}})
}

async fn post(http: &Http, path: &str, body: Value) {
    http.post(path, &[("content-type", "application/json")], body.to_string().into()).await.success().unwrap();
}

impl Data {
    fn new(seed: u64) -> Self {
        Self { start_s: now_ms() / 60_000 * 60 - 1200, seed }
    }

    fn random(self, signal: &str, n: u64) -> u64 {
        key_hash(signal, format!("{} {n}", self.seed).as_bytes())
    }

    fn class(self, signal: &str, n: u64) -> u64 {
        (self.random(signal, n) >> 32) % 10
    }

    /// Some names would change a query if they became a part of it, and some rows have none.
    fn pod(self, signal: &str, n: u64) -> String {
        let number = self.random(signal, n) as usize % 200;
        ["", ".*", "p31|p32", "\"} or `{\\", "7", "P33"]
            .get(number / 4)
            .map_or(format!("p{number}"), |odd| (*odd).to_owned())
    }

    fn time_ns(self, n: u64) -> String {
        format!("{}000000000", self.start_s + 60 + n as i64)
    }

    async fn push_series(self, http: &Http) {
        let point = |n| {
            let labels =
                [attribute("n", n), attribute("k", self.class(METRICS, n)), attribute("pod", self.pod(METRICS, n))];
            json!({"timeUnixNano": self.time_ns(n), "asDouble": 1, "attributes": labels})
        };
        let metric = json!({"name": "m", "gauge": {"dataPoints": Vec::from_iter((0..ROWS).map(point))}});
        post(http, "/v1/metrics", json!({"resourceMetrics": [{"scopeMetrics": [{"metrics": [metric]}]}]})).await;
    }

    async fn push_lines(self, http: &Http, rows: Range<u64>) {
        let stream = |n| {
            let (pod, id) = (self.pod(LOGS, n), 0xabc000 + n);
            let id = &[format!("{id:032x}"), format!("{id:016X}"), format!("{id:x}")][n as usize % 3];
            let line = json!({"who": pod, "tid": id, "class": format!("c{}", self.class(LOGS, n))}).to_string();
            let name = if n < ROWS - 20 { "trace_id" } else { "traceID" };
            let metadata = json!({name: id, "host": pod, "n": n.to_string(), "k": self.class(LOGS, n).to_string()});
            json!({"stream": {"app": "a", "pod": pod}, "values": [[self.time_ns(n), line, metadata]]})
        };
        post(http, "/loki/api/v1/push", json!({"streams": Vec::from_iter(rows.map(stream))})).await;
    }

    async fn push_spans(self, http: &Http, rows: Range<u64>, span_id: u8) {
        let resource = |n| {
            let pod = self.pod(TRACES, n);
            let user =
                if pod == "7" { json!({"key": "user", "value": {"intValue": "7"}}) } else { attribute("user", &pod) };
            let span = json!({
                "traceId": format!("{:032x}", 0xabc000 + n),
                "spanId": format!("{span_id:016x}"),
                "parentSpanId": if span_id == 1 { "" } else { "0000000000000001" },
                "name": "get",
                "startTimeUnixNano": self.time_ns(n),
                "endTimeUnixNano": self.time_ns(n + 1),
                "attributes": [attribute("n", n), attribute("k", self.class(TRACES, n)), user],
            });
            json!({"resource": {"attributes": [attribute("k8s.pod.name", pod)]}, "scopeSpans": [{"spans": [span]}]})
        };
        post(http, "/v1/traces", json!({"resourceSpans": Vec::from_iter(rows.map(resource))})).await;
    }

    /// Sends the query under the name that the route reads.
    async fn ask(self, http: &Http, tenant: &str, path: &str, query: &str) -> Reply {
        let [start, end] = [0, 600].map(|seconds| (self.start_s + seconds).to_string());
        let name = match path {
            _ if path.ends_with("/series") || path.starts_with("/api/v1/label") => "match[]",
            _ if path.contains("/v1/") => "query",
            _ => "q",
        };
        let step = if path == METRICS { "4s" } else { "60s" };
        let parameters = [(name, query), ("start", &*start), ("end", &*end), ("step", step), ("limit", "1000")];
        http.get_with(path, &parameters, &[("X-Scope-OrgID", tenant)]).await
    }

    /// The numbers of the rows in an answer.
    async fn rows(self, http: &Http, path: &str, query: &str) -> BTreeSet<u64> {
        let answer = self.ask(http, "default", path, query).await.success().expect(query).json();
        let labelled =
            items(&answer["data"]["result"]).iter().map(|row| &row.get("metric").unwrap_or(&row["stream"])["n"]);
        let counted = items(&answer["series"]).iter().map(|series| &series["labels"][0]["value"]["stringValue"]);
        let traces = items(&answer["traces"])
            .iter()
            .map(|hit| u64::from_str_radix(text(&hit["traceID"]), 16).unwrap() - 0xabc000);
        labelled.chain(counted).map(|n| text(n).parse().expect(query)).chain(traces).collect()
    }
}
