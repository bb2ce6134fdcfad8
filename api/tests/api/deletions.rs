//! Amounts and refusals of `/trine/v1/deletions`. Tests with real nodes cover the deletion itself.
use serde_json::{Value, json};

use crate::client::{Client, now_ns};

const PATH: &str = "/trine/v1/deletions";
const JSON: [(&str, &str); 1] = [("content-type", "application/json")];

/// Stores the traces from 1 to `count`. Each has one span, which is as many ns old as its id says.
async fn with_traces(count: i64) -> Client {
    let span = |n: i64| {
        json!({"traceId": format!("{n:032x}"), "spanId": format!("{n:016x}"), "name": "hunter2",
            "startTimeUnixNano": (now_ns() - n).to_string(), "endTimeUnixNano": now_ns().to_string()})
    };
    let spans: Value = (1..=count).map(span).collect();
    let body = json!({"resourceSpans": [{"scopeSpans": [{"spans": spans}]}]});
    let client = Client::new();
    assert_eq!(client.post("/v1/traces", &JSON, body.to_string()).await.status, 200);
    client
}

async fn accepted(client: &Client, body: Value) -> Value {
    let answer = client.post(PATH, &JSON, body.to_string()).await;
    assert_eq!(answer.status, 200, "{body}: {}", answer.text());
    answer.json()
}

async fn assert_refused(client: &Client, body: Value, status: u16, reason: &str) {
    let answer = client.post(PATH, &JSON, body.to_string()).await;
    assert!(answer.status == status && answer.text().contains(reason), "{body}: {} {}", answer.status, answer.text());
    assert!(client.cluster.deleted_traces.lock().unwrap().is_empty());
}

#[tokio::test]
async fn a_wrong_deletion_is_refused_with_its_reason() {
    let client = with_traces(1).await;
    for (body, reason) in [
        (json!({"query": "{}"}), "metrics, logs or traces"),
        (json!({"signal": "traces", "query": " "}), "the query is empty"),
        (json!({"signal": "traces", "query": "{}", "dryrun": true}), "dryrun"),
        (json!({"signal": "traces", "query": "{}", "trace_ids": ["1"]}), "leave out the query"),
        (json!({"signal": "traces", "trace_ids": ["1", "x"]}), "trace id number 2"),
        (json!({"signal": "traces", "query": "{}", "start_ms": 1_700_000_000}), "check its unit"),
        (json!({"signal": "traces", "query": "{}", "start_ms": 1_700_000_000_000_i64, "end_ms": 0}), "after the end"),
        (json!({"signal": "traces", "query": "{ .__promql__ = `up` }"}), "__promql__ is not allowed in a deletion"),
        (json!({"signal": "metrics", "query": "up{__traceql__=`{}`}"}), "__traceql__ is not allowed in a deletion"),
        (json!({"signal": "logs", "query": "{a=`b`, __promql__=`up`}"}), "__promql__ is not allowed in a deletion"),
        (json!({"signal": "logs", "trace_ids": ["1"]}), "only traces"),
    ] {
        assert_refused(&client, body, 400, reason).await;
    }
    let all = json!({"signal": "traces", "query": "{}"});
    assert_eq!(client.post(&format!("{PATH}?dry_run=true"), &JSON, all.to_string()).await.status, 400);
    assert_refused(&client, json!({"signal": "metrics", "query": "up"}), 409, "metrics.admin_api").await;
    *client.cluster.missing.lock().unwrap() = Some(1);
    assert_refused(&client, all, 503, "shard").await;
    assert_refused(&client, json!({"signal": "traces", "trace_ids": ["1"]}), 503, "shard").await;
}

#[tokio::test]
async fn a_large_amount_needs_force_and_is_recorded_without_its_query() {
    let client = with_traces(101).await;
    let mut audit = client.api.audit().unwrap();
    let body = |dry_run: bool, force: bool| json!({"signal": "traces", "query": "{ name = `hunter2` }", "dry_run": dry_run, "force": force});
    assert_eq!(accepted(&client, body(true, true)).await["needs_force"], true);
    assert_refused(&client, body(false, false), 409, "101 traces with 101 spans").await;
    assert_eq!(accepted(&client, body(false, true)).await["amount"], json!({"traces": 101, "spans": 101}));
    let found = client.cluster.deleted_traces.lock().unwrap().remove(0);
    assert_eq!((found.ids.len(), found.range_ns.0), (101, 0), "expired spans may have any time of the range");
    for change in ["dry run: 101 traces with 101 spans", "", "request 0000000000000001: 101 traces with 101 spans"] {
        let record = audit.try_recv().unwrap();
        assert!(record.change == change && !json!(record).to_string().contains("hunter2"), "{}", json!(record));
    }
}

#[tokio::test]
async fn more_traces_than_a_request_holds_are_deleted_in_part_only_on_request() {
    let client = with_traces(4_001).await;
    assert_refused(&client, json!({"signal": "traces", "query": "{}", "force": true}), 400, "more than 4000").await;
    let receipt =
        accepted(&client, json!({"signal": "traces", "query": "{}", "in_parts": true, "dry_run": true})).await;
    assert_eq!([&receipt["has_more"], &receipt["amount"]["traces"]], [&json!(true), &json!(4_000)]);
}

#[tokio::test]
async fn unknown_ids_are_named_and_the_others_deleted() {
    let client = with_traces(10).await;
    let receipt = accepted(&client, json!({"signal": "traces", "trace_ids": ["A", "0a", "b"]})).await;
    let [known, unknown] = [10, 11].map(|n| json!([format!("{n:032x}")]));
    assert_eq!((&receipt["trace_ids"], &receipt["unknown_trace_ids"]), (&known, &unknown));
    let nothing = accepted(&client, json!({"signal": "traces", "trace_ids": ["b"]})).await;
    assert!(nothing["id"].is_null() && nothing["copies"].is_null(), "{nothing}");
    accepted(&client, json!({"signal": "traces", "trace_ids": ["b"], "expired": true})).await;
    let deleted = client.cluster.deleted_traces.lock().unwrap();
    let requests: Vec<_> = deleted.iter().map(|found| (found.ids.len(), found.range_ns.0)).collect();
    assert_eq!(requests, [(1, now_ns() - 10), (1, 0)], "a restore may bring back a trace that is unknown now");
}

#[tokio::test]
async fn the_count_of_lines_has_both_ends_and_the_lines_that_a_stage_cannot_read() {
    let client = Client::new();
    let start_ns = now_ns() - 1_000_000_000;
    let values = [-1, 0, 999_999, 1_000_000].map(|ns: i64| json!([(start_ns + ns).to_string(), "no json"]));
    let body = json!({"streams": [{"stream": {"a": "b"}, "values": values}]});
    assert_eq!(client.post("/loki/api/v1/push", &JSON, body.to_string()).await.status, 204);
    for (ms, lines) in [(None, 4), (Some(start_ns / 1_000_000), 2)] {
        let body = json!({"signal": "logs", "query": "{a=`b`} | json", "start_ms": ms, "end_ms": ms, "dry_run": true});
        assert_eq!(accepted(&client, body).await["amount"], json!({"lines": lines}));
    }
}

#[tokio::test]
async fn the_routes_of_loki_and_prometheus_are_recorded_without_access_control() {
    let client = Client::new();
    let mut audit = client.api.audit().unwrap();
    for path in ["/loki/api/v1/delete", "/prometheus/api/v1/admin/tsdb/delete_series"] {
        client.post(&format!("{path}?match[]=hunter2&query=%7Ba=%22hunter2%22%7D&start=1000000000"), &[], "").await;
        let record = json!(audit.try_recv().unwrap()).to_string();
        assert!(record.contains("/delete") && !record.contains("hunter2"), "{record}");
    }
}
