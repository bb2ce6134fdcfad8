//! TraceQL through the API: Tempo's verdicts on queries, the requests of Traces Drilldown, streams, and bad input.
mod drilldown;
mod odd;
mod streaming;

use std::collections::BTreeMap;
use std::path::Path;

use serde_json::{Value, json};
use trine_test_kit::{Cluster, Http, now_ms, until};

use super::{TIMEOUT, items, last, protocol_cluster};

const NS: i64 = 1_000_000_000;
/// One trace a minute. Every fifth has failed.
const TRACES: i64 = 60;

/// A node, and the hour with the traces in Unix seconds.
struct Hour<'a> {
    node: &'a Http,
    start_s: i64,
    end_s: i64,
}

impl Hour<'_> {
    /// Status and body of a query over the hour.
    async fn get(&self, path: &str, query: &str, more: &[(&str, &str)]) -> (u16, String) {
        let (start, end) = (self.start_s.to_string(), self.end_s.to_string());
        let mut parameters = BTreeMap::from([("q", query), ("start", &start), ("end", &end)]);
        parameters.extend(more.iter().copied());
        let reply = self.node.get(path, &Vec::from_iter(parameters)).await;
        (reply.status, reply.text())
    }

    async fn json(&self, path: &str, query: &str, more: &[(&str, &str)]) -> Value {
        let (status, text) = self.get(path, query, more).await;
        assert_eq!(status, 200, "{query}: {text}");
        serde_json::from_str(&text).expect("the answer is JSON")
    }
}

/// A server span of 50 ms. The parent 0 is none.
fn span(trace: i64, id: u8, parent: u8, name: &str, start_s: i64) -> Value {
    json!({"traceId": format!("{trace:032x}"), "spanId": format!("{id:016x}"), "parentSpanId": format!("{parent:016x}"),
        "name": name, "kind": 2, "startTimeUnixNano": start_s * NS, "endTimeUnixNano": start_s * NS + NS / 20})
}

async fn push(cluster: &Cluster, service: &str, spans: Vec<Value>) -> Value {
    let resource = json!({"attributes": [{"key": "service.name", "value": {"stringValue": service}}]});
    let request = json!({"resourceSpans": [{"resource": resource, "scopeSpans": [{"spans": spans}]}]});
    let headers = [("Content-Type", "application/json")];
    let post =
        || async { cluster.http.try_post("/v1/traces", &headers, request.to_string().into_bytes()).await?.success() };
    until("the acknowledgement", TIMEOUT, post).await.json()
}

async fn push_shop(cluster: &Cluster, start_s: i64) {
    for (service, id) in [("shop", 1), ("stock", 2)] {
        let spans = (1..=TRACES).map(|n| {
            let mut span = span(n, id, id - 1, "order", start_s + 60 * n - 30);
            span["attributes"] = json!([{"key": "items", "value": {"intValue": n % 3}}]);
            if n % 5 == 0 {
                let message = json!({"key": "exception.message", "value": {"stringValue": "sold out"}});
                span["status"] = json!({"code": 2});
                span["events"] = json!([{"name": "exception", "attributes": [message]}]);
            }
            span
        });
        assert_eq!(push(cluster, service, spans.collect()).await, json!({"partialSuccess": {}}));
    }
}

#[tokio::test]
async fn traceql_is_answered_as_grafana_expects() {
    let cluster = protocol_cluster(&["limits.slow_query_ms=1"]).await;
    let end_s = now_ms() / 3_600_000 * 3600;
    let start_s = end_s - 3600;
    push_shop(&cluster, start_s).await;
    let hours: Vec<Hour<'_>> = cluster.nodes.iter().map(|node| Hour { node: &node.http, start_s, end_s }).collect();
    let odd_hour = Hour { node: &last(&cluster).http, start_s: start_s - 7200, end_s: start_s - 3600 };
    odd::push_spans(&cluster, odd_hour.start_s + 60).await;
    for _from in ["heads", "blocks"] {
        for hour in &hours {
            drilldown::check(hour).await;
            streaming::check(hour).await;
        }
        odd::spans_are_found(&odd_hour).await;
        cluster.flush().await;
    }
    odd::parameters_are_refused(&hours[0]).await;
    verdicts_are_those_of_tempo(&hours).await;
    slow_queries_are_logged(&odd_hour, &cluster.dir().join(format!("node-{}.log", hours.len()))).await;
}

/// A release build answers a usual query within the limit of 1 ms. These try 40 patterns on 10,000 events.
async fn slow_queries_are_logged(hour: &Hour<'_>, log: &Path) {
    let spansets: Vec<String> = (0..40).map(|n| format!("{{ event:name =~ `\\w+-{n}\\w+` }}")).collect();
    for (path, stage) in [("/api/metrics/query_range", "rate()"), ("/api/search", "select(name)")] {
        hour.json(path, &format!("({}) | {stage}", spansets.join(" || ")), &[("step", "600")]).await;
        let words = ["slow query", "inspected_spans", "event:name =~", stage];
        until(&format!("a slow query with {stage}"), TIMEOUT, || async {
            let text = std::fs::read_to_string(log).expect("the node has a log");
            assert!(!text.contains("w+-39"), "the log has a value of the query: {text}");
            let is_logged = text.lines().any(|line| words.iter().all(|word| line.contains(word)));
            if is_logged { Ok(()) } else { Err("the log has none".to_owned()) }
        })
        .await;
    }
}

/// A valid query is answered as a search or as metrics. Both refuse any other, for the reason that its list names.
async fn verdicts_are_those_of_tempo(hours: &[Hour<'_>]) {
    let Some(path) = trine_samples::outside("conformance/traceql/examples.yaml", "left out") else { return };
    let text = std::fs::read_to_string(path).expect("the corpus can be read");
    let lists: BTreeMap<String, Vec<String>> =
        trine_query::go::yaml::read(&text).expect("the corpus has lists of queries");
    let mut wrong = Vec::new();
    for list in ["valid", "parse_fails", "validate_fails", "unsupported"] {
        println!("{list}: {} queries", lists[list].len());
        for (query, hour) in lists[list].iter().zip(hours.iter().cycle()) {
            let mut verdicts = Vec::new();
            for path in ["/api/search", "/api/metrics/query_range", "/api/metrics/query"] {
                verdicts.push(match hour.get(path, query, &[("step", "600")]).await {
                    (200, _) => "valid".to_owned(),
                    (400, text) if text.contains("parse error at line") => "parse_fails".to_owned(),
                    (400, text) if text.contains("not yet supported") => "unsupported".to_owned(),
                    (400, text) if text.contains("invalid TraceQL query") => "validate_fails".to_owned(),
                    (status, text) => format!("{status} {text}"),
                });
            }
            let is_right = match list {
                "valid" => verdicts[0] == list || verdicts[1..] == [list, list],
                "validate_fails" => verdicts.iter().all(|verdict| verdict == list || verdict == "unsupported"),
                _ => verdicts == [list; 3],
            };
            wrong.extend((!is_right).then(|| format!("{list}: {query}: {verdicts:?}")));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}
