//! Every answer says what it comes from; one that lacks a shard says so, or is an error for who asked for strictness (P4).
use trine_api::credentials::AccessMode;

use crate::access::table;
use crate::client::{Client, JSON};

/// Every kind of answer that comes from shards.
const QUERIES: [&str; 26] = [
    "/api/v1/query?query=up",
    "/api/v1/query_range?query=rate(up[1m])&start=0&end=60&step=15",
    "/api/v1/labels",
    "/api/v1/label/job/values",
    "/api/v1/series?match[]=up",
    "/api/v1/metadata",
    "/api/v1/search/metric_names?include_metadata=true",
    "/api/v1/search/label_names?search[]=job",
    "/api/v1/search/label_values?label=job",
    "/loki/api/v1/query_range?query=%7Bapp=%22x%22%7D",
    "/loki/api/v1/query?query=sum(count_over_time(%7Bapp=%22x%22%7D[1m]))",
    "/loki/api/v1/labels",
    "/loki/api/v1/label/app/values",
    "/loki/api/v1/series?match[]=%7Bapp=%22x%22%7D",
    "/loki/api/v1/index/stats?query=%7Bapp=%22x%22%7D",
    "/loki/api/v1/index/volume?query=%7Bapp=%22x%22%7D",
    "/loki/api/v1/index/volume_range?query=%7Bapp=%22x%22%7D",
    "/loki/api/v1/detected_labels",
    "/loki/api/v1/detected_fields?query=%7Bapp=%22x%22%7D",
    "/api/traces/2",
    "/api/v2/traces/2",
    "/api/search?q=%7B%7D",
    "/api/search/tags",
    "/api/v2/search/tags",
    "/api/search/tag/service.name/values",
    "/api/v2/search/tag/resource.service.name/values",
];

#[tokio::test]
async fn every_answer_names_its_shards_replicas_and_positions() {
    let client = Client::new();
    for path in QUERIES {
        let whole = client.get(path).await;
        assert_eq!(whole.header("x-trine-completeness"), "2/2", "{path}: {} {}", whole.status, whole.text());
        let shards = r#"0;node="n1";replica=5;position=0, 1;node="n1";replica=5;position=0"#;
        assert_eq!(whole.header("x-trine-shards"), shards, "{path}");
    }
}

#[tokio::test]
async fn a_missing_shard_is_said_and_refused_when_strict() {
    let client = Client::new();
    *client.cluster.missing.lock().unwrap() = Some(1);
    let missing = "shard 1 is missing from this answer (node n1): down";
    // The inner query of a filter across signals is always strict.
    let filtered = client.get("/api/v1/query?query=up%7B__traceql__=%60on(job)%7B%7D%60%7D").await;
    assert!(filtered.status == 503 && filtered.text().contains(missing), "{}", filtered.text());
    // Whether the trace exists is not known: a 404 would be a lie.
    let unknown = client.get("/api/traces/2").await;
    assert_eq!((unknown.status.as_u16(), unknown.text().as_str()), (503, missing));
    for path in QUERIES.into_iter().filter(|p| !p.starts_with("/api/traces/")) {
        let part = client.get(path).await;
        assert_eq!(part.header("x-trine-completeness"), "1/2", "{path}: {} {}", part.status, part.text());
        let shards = r#"0;node="n1";replica=5;position=0, 1;node="n1";missing"#;
        assert_eq!(part.header("x-trine-shards"), shards, "{path}");
        let in_body = match path {
            // The bodies of these have no place for it.
            p if p.contains("/index/stats") || p.contains("/detected_") => true,
            p if p.starts_with("/api/search/tag") => true,
            p if p.starts_with("/api/v2/traces/") => part.json()["message"] == missing,
            p if p.starts_with("/api/v1/search/") => {
                part.text().lines().next() == Some(&format!("{{\"results\":[],\"warnings\":[\"{missing}\"]}}"))
            }
            p if p.contains("search") => {
                (&part.json()["metrics"]["completedJobs"], &part.json()["metrics"]["totalJobs"])
                    == (&1.into(), &2.into())
            }
            _ => part.json()["warnings"][0] == missing,
        };
        assert!(in_body, "{path}: {}", part.text());

        let lenient = [("x-trine-strict", "false, false"), ("FromAlert", "false")];
        assert_eq!(client.get_with(path, &lenient).await.status, 200, "{path}");
    }
    let metrics = ["/api/metrics/query?q=%7B%7D%7Crate()", "/api/metrics/query_range?q=%7B%7D%7Crate()"];
    for path in QUERIES.into_iter().chain(metrics) {
        for headers in [&[("x-trine-strict", "true")][..], &[("x-trine-strict", "false"), ("FromAlert", "true")]] {
            let strict = client.get_with(path, headers).await;
            assert_eq!(strict.status.as_u16(), 503, "{path} {headers:?}: {}", strict.text());
            assert!(strict.text().contains("shard 1"), "{path}: {}", strict.text());
        }
    }
}

#[tokio::test]
async fn a_parameter_a_token_or_the_tenant_refuses_a_partial_answer() {
    let client = Client::new();
    *client.cluster.missing.lock().unwrap() = Some(1);
    let lenient = ("x-trine-strict", "false");
    for path in QUERIES.into_iter().filter(|path| !path.starts_with("/api/traces/")) {
        let with = |parameter: &str| format!("{path}{}{parameter}", if path.contains('?') { '&' } else { '?' });
        for (parameter, status) in [
            ("partial_response=false", 503),
            ("partial_response=False", 503),
            ("partial_response=0", 503),
            ("deny_partial_response=1", 503),
            ("partial_response=true", 200),
            ("partial_response=", 200),
        ] {
            assert_eq!(client.get(&with(parameter)).await.status, status, "{path} {parameter}");
        }
        for mode in [AccessMode::Required, AccessMode::Observe, AccessMode::Off] {
            client.api.set_access(table(mode));
            for (token, status) in [("Bearer strict", 503), ("Bearer reader", 200)] {
                let answer = client.get_with(path, &[("authorization", token), lenient]).await;
                assert_eq!(answer.status, status, "{path} {token} {mode:?}");
            }
        }
        client.cluster.limits.lock().unwrap().is_strict = true;
        assert_eq!(client.get_with(&with("partial_response=true"), &[lenient]).await.status, 503, "{path}");
        client.cluster.limits.lock().unwrap().is_strict = false;
    }
    assert_eq!(client.form("/api/v1/query", "query=up&partial_response=false").await.status, 503);
}

#[tokio::test]
async fn the_parameter_is_no_tag_of_a_search() {
    let client = Client::new();
    let time = (crate::client::now_ns() - 1_000_000_000).to_string();
    let span = serde_json::json!({"traceId": "1f".repeat(16), "spanId": "01".repeat(8), "startTimeUnixNano": time, "endTimeUnixNano": time});
    let body = serde_json::json!({"resourceSpans": [{"scopeSpans": [{"spans": [span]}]}]});
    assert_eq!(client.post("/v1/traces", &JSON, body.to_string()).await.status, 200);
    assert_eq!(client.get("/api/search?partial_response=false").await.json()["traces"][0]["traceID"], "1f".repeat(16));
}

#[tokio::test]
async fn a_tool_of_mcp_names_a_missing_shard_and_fails_when_strict() {
    let client = Client::new();
    *client.cluster.missing.lock().unwrap() = Some(1);
    for (tool, arguments) in [
        ("traceql-search", r#"{"query": "{}"}"#),
        ("traceql-metrics-range", r#"{"query": "{} | rate()"}"#),
        ("get-trace", r#"{"trace_id": "2"}"#),
        ("get-attribute-names", "{}"),
        ("get-attribute-values", r#"{"name": "span.a"}"#),
        ("promql", r#"{"query": "up"}"#),
        ("logql", r#"{"query": "{a=`b`}"}"#),
        ("log-patterns", r#"{"query": "{a=`b`}"}"#),
        ("list-names", r#"{"kind": "metrics"}"#),
        ("list-names", r#"{"kind": "labels", "signal": "logs"}"#),
        ("list-names", r#"{"kind": "services"}"#),
    ] {
        let params = format!(r#"{{"name": "{tool}", "arguments": {arguments}}}"#);
        let message = format!(r#"{{"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": {params}}}"#);
        for strict in ["false", "true"] {
            let headers = [("content-type", "application/json"), ("x-trine-strict", strict)];
            let reply = client.post("/mcp", &headers, message.clone().into_bytes()).await;
            assert_eq!(reply.text().matches("shard 1 is missing").count(), 1, "{tool}: {}", reply.text());
            assert_eq!(reply.json()["result"]["isError"], strict == "true" || tool == "get-trace", "{tool}");
        }
    }
}
