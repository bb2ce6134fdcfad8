//! Numbered traces with log lines, and the check that exactly the failed ones are left.
use std::ops::Range;

use serde_json::{Value, json};
use trine_test_kit::{Http, now_ms};
use xxhash_rust::xxh3::xxh3_128;

pub(super) const MINUTE_NS: i64 = 60_000_000_000;
pub(super) const SELECTOR: &str = r#"{namespace="shop"}"#;
const STREAMS: [&str; 2] = ["cart", "payment"];

/// One tenant at one node.
#[derive(Clone)]
pub(super) struct Shop {
    pub(super) http: Http,
    pub(super) tenant: &'static str,
}

pub(super) fn id_of(trace: i64) -> String {
    format!("{:032x}", xxh3_128(&trace.to_le_bytes()))
}

pub(super) fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

/// Two traces in a hundred.
fn has_failed(trace: &i64) -> bool {
    trace % 50 == 0
}

/// A text that no other row has, and that compresses badly.
fn payload(trace: i64, row: i64) -> String {
    (0..12).map(|n| id_of(-(trace * 100 + row * 12 + n))).collect()
}

pub(super) fn span(trace: i64, number: i64, time_ns: i64) -> Value {
    json!({"traceId": id_of(trace), "spanId": format!("{:016x}", number + 1), "name": "work",
        "startTimeUnixNano": time_ns.to_string(), "endTimeUnixNano": (time_ns + 1_000).to_string()})
}

/// A span with a value of each type. Only the second span of a trace fails.
fn rich_span(trace: i64, number: i64, time_ns: i64) -> Value {
    let mut span = span(trace, number, time_ns);
    span["status"] = json!({"code": if number == 1 && has_failed(&trace) { 2 } else { 0 }});
    span["events"] = json!([{"name": "retry", "timeUnixNano": time_ns.to_string()}]);
    span["attributes"] = json!([
        {"key": "text", "value": {"stringValue": payload(trace, number)}},
        {"key": "count", "value": {"intValue": "-7"}},
        {"key": "ratio", "value": {"doubleValue": 0.25}},
        {"key": "flag", "value": {"boolValue": true}},
        {"key": "list", "value": {"arrayValue": {"values": [{"stringValue": "a"}]}}},
    ]);
    span
}

impl Shop {
    pub(super) async fn post(&self, path: &str, body: Value) {
        let headers = [("content-type", "application/json"), ("x-scope-orgid", self.tenant)];
        self.http.post(path, &headers, body.to_string().into_bytes()).await.success().unwrap();
    }

    pub(super) async fn get(&self, path: &str, query: &[(&str, &str)]) -> Result<Value, String> {
        let headers = [("x-scope-orgid", self.tenant), ("x-trine-strict", "true")];
        Ok(self.http.get_with(path, query, &headers).await.success()?.json())
    }

    pub(super) async fn push_spans(&self, spans: impl Iterator<Item = Value>) {
        let spans: Value = spans.collect();
        self.post("/v1/traces", json!({"resourceSpans": [{"scopeSpans": [{"spans": spans}]}]})).await;
    }

    /// Each line is a trace, a time and a text.
    pub(super) async fn push_lines(&self, app: &str, lines: impl Iterator<Item = (i64, i64, String)>) {
        let values: Value =
            lines.map(|(trace, ns, text)| json!([ns.to_string(), text, {"trace_id": id_of(trace)}])).collect();
        let stream = json!({"stream": {"namespace": "shop", "app": app}, "values": values});
        self.post("/loki/api/v1/push", json!({"streams": [stream]})).await;
    }

    /// Writes traces over the half hour from a time on. Each has two spans in different windows, and a line beside each span.
    pub(super) async fn fill(&self, traces: Range<i64>, from_ns: i64) {
        let step_ns = 20 * MINUTE_NS / (traces.end - traces.start);
        for (number, app) in (0_i64..).zip(STREAMS) {
            let time = |trace: i64| from_ns + (trace - traces.start) * step_ns + number * 10 * MINUTE_NS;
            for batch in Vec::from_iter(traces.clone()).chunks(500) {
                self.push_spans(batch.iter().map(|&trace| rich_span(trace, number, time(trace)))).await;
                self.push_lines(app, batch.iter().map(|&trace| (trace, time(trace), payload(trace, number + 2)))).await;
            }
        }
    }

    /// The spans of each failed trace, as sorted texts.
    pub(super) async fn failed_spans(&self, traces: Range<i64>) -> Vec<String> {
        let mut all = Vec::new();
        for trace in traces.filter(has_failed) {
            let found = self.get(&format!("/api/traces/{}", id_of(trace)), &[]).await.unwrap();
            let scopes = items(&found["batches"]).iter().flat_map(|batch| items(&batch["scopeSpans"]));
            let spans = Vec::from_iter(scopes.flat_map(|scope| items(&scope["spans"])).map(Value::to_string));
            assert_eq!(spans.len(), 2, "{found}");
            all.extend(spans);
        }
        all.sort();
        all
    }

    /// Fails unless searches of the last week find exactly the failed traces and their lines.
    pub(super) async fn has_only_failed(&self, traces: Range<i64>) -> Result<(), String> {
        let failed = traces.filter(has_failed);
        let [start, end] = [-6 * 86_400, 0].map(|s| (now_ms() / 1000 + s).to_string());
        let query = |name: &'static str, text: &'static str| {
            [(name, text), ("start", &*start), ("end", &*end), ("limit", "300")]
        };
        let found = self.get("/api/search", &query("q", "{}")).await?;
        let ids = items(&found["traces"]).iter().map(|hit| format!("{:0>32}", hit["traceID"].as_str().unwrap()));
        same("traces", ids.collect(), failed.clone().map(id_of).collect())?;
        let found = self.get("/loki/api/v1/query_range", &query("query", SELECTOR)).await?;
        let values = items(&found["data"]["result"]).iter().flat_map(|stream| items(&stream["values"]));
        let lines = values.map(|value| value[1].as_str().unwrap().to_owned());
        same("lines", lines.collect(), failed.flat_map(|trace| [payload(trace, 2), payload(trace, 3)]).collect())
    }
}

fn same(what: &str, mut found: Vec<String>, mut expected: Vec<String>) -> Result<(), String> {
    found.sort();
    expected.sort();
    if found == expected {
        Ok(())
    } else {
        Err(format!("{} {what} differ from the {} expected", found.len(), expected.len()))
    }
}
