//! Reads of kept traces and their lines, and the routes that keep them.
use prost::Message;
use reqwest::Method;
use serde_json::{Value, json};
use tonic_prost::ProstCodec;
use trine_test_kit::{Cluster, Http, Reply, now_ms, now_ns, until};

use super::{TIMEOUT, admin, items, request, set, settled_cluster, text};
use crate::backup::trine;

const RULES: &str = "/trine/v1/keep/rules";
const LINES: &str = "/loki/api/v1/query_range";
const JSON: (&str, &str) = ("content-type", "application/json");
const WARNING: &str = "x-trine-warning";
const ALL: &str = r#"{app=~".+"}"#;
const MINUTE_NS: i64 = 60_000_000_000;
const KEPT: [i64; 7] = [2, 4, 6, 8, 10, 12, 13];
/// The traces of the last three hours, and the kept ones.
const LEFT: [i64; 10] = [1, 2, 3, 4, 5, 6, 8, 10, 12, 13];

async fn post(http: &Http, tenant: &str, path: &str, body: Value) -> Reply {
    http.post(path, &[JSON, ("x-scope-orgid", tenant)], body.to_string().into()).await
}

/// Asks about the last eight hours.
async fn ask(http: &Http, tenant: &str, path: &str, query: &[(&str, &str)]) -> Reply {
    let [start, end] = [-8 * 3600, 0].map(|s| (now_ms() / 1000 + s).to_string());
    let mut query = query.to_vec();
    query.extend([("start", start.as_str()), ("end", end.as_str())]);
    http.get_with(path, &query, &[("x-scope-orgid", tenant), ("x-trine-strict", "true")]).await
}

/// Writes the traces 1 to 13, each half an hour older than the one before, with two spans and a line in two streams.
/// The second span of the last trace is only two hours old.
async fn fill(http: &Http, tenant: &str) {
    let now_ns = now_ns();
    let time = |trace: i64| (now_ns - (15 + 30 * trace) * MINUTE_NS).to_string();
    let span = |trace: i64, number: i64| {
        let time = if (trace, number) == (13, 2) { (now_ns - 120 * MINUTE_NS).to_string() } else { time(trace) };
        json!({"traceId": format!("{trace:032x}"), "spanId": format!("{number:016x}"), "name": format!("work-{trace}"),
            "startTimeUnixNano": time, "endTimeUnixNano": time})
    };
    let spans: Value = (1..=13).flat_map(|trace| [span(trace, 1), span(trace, 2)]).collect();
    post(http, tenant, "/v1/traces", json!({"resourceSpans": [{"scopeSpans": [{"spans": spans}]}]}))
        .await
        .success()
        .unwrap();
    let line = |trace: i64| json!([time(trace), trace.to_string(), {"trace_id": format!("{trace:032x}")}]);
    let values: Value = (1..=13).map(line).collect();
    let streams = ["shop", "debug"].map(|app| json!({"stream": {"app": app}, "values": values}));
    post(http, tenant, "/loki/api/v1/push", json!({"streams": streams})).await.success().unwrap();
}

fn ids(answer: &Value) -> Vec<i64> {
    items(&answer["traces"]).iter().map(|hit| i64::from_str_radix(text(&hit["traceID"]), 16).unwrap()).collect()
}

/// The sorted numbers of the lines that a query finds.
async fn lines(http: &Http, tenant: &str, query: &[(&str, &str)]) -> Vec<i64> {
    let answer = ask(http, tenant, LINES, query).await.success().unwrap().json();
    let values = items(&answer["data"]["result"]).iter().flat_map(|stream| items(&stream["values"]));
    let mut numbers: Vec<i64> = values.map(|value| text(&value[1]).parse().unwrap()).collect();
    numbers.sort_unstable();
    numbers
}

/// Shortens the retention, and waits until counts have only the spans and lines within it.
async fn expire(cluster: &Cluster, tenant: &str) {
    let streams = r#"[{selector: '{app="debug"}', period: 1h}]"#;
    set(cluster, tenant, json!({"retention.traces": "3h", "retention.logs": "3h", "logs.retention_stream": streams}))
        .await;
    let count = format!("sum(count_over_time({ALL}[8h]))");
    until("counts without expired data", TIMEOUT, || async {
        let spans = ask(&cluster.http, tenant, "/api/metrics/query", &[("q", "{} | count_over_time()")]).await.json();
        let lines = ask(&cluster.http, tenant, "/loki/api/v1/query", &[("query", &count)]).await.json();
        let is_right =
            spans["series"][0]["value"].as_f64() == Some(11.0) && lines["data"]["result"][0]["value"][1] == "6";
        if is_right { Ok(()) } else { Err(format!("{spans} {lines}")) }
    })
    .await;
}

/// The fields of `tempopb.SearchRequest` and `tempopb.SearchResponse` that the test needs.
#[derive(Clone, PartialEq, Message)]
struct Search {
    #[prost(bytes = "vec", repeated, tag = "1")]
    traces: Vec<Vec<u8>>,
    #[prost(int64, tag = "5")]
    start_s: i64,
    #[prost(int64, tag = "6")]
    end_s: i64,
}

/// The number of traces in the last message of a streamed search.
async fn streamed(http: &Http) -> usize {
    let channel = tonic::transport::Endpoint::from_shared(http.base().to_owned()).unwrap().connect().await.unwrap();
    let mut grpc = tonic::client::Grpc::new(channel);
    grpc.ready().await.unwrap();
    let end_s = now_ms() / 1000;
    let mut search = tonic::Request::new(Search { traces: Vec::new(), start_s: end_s - 8 * 3600, end_s });
    search.metadata_mut().insert("x-scope-orgid", "a".parse().unwrap());
    let path = "/tempopb.StreamingQuerier/Search".parse().unwrap();
    let mut answer = grpc.server_streaming(search, path, ProstCodec::<Search, Search>::default()).await.unwrap();
    let mut count = 0;
    while let Some(message) = answer.get_mut().message().await.unwrap() {
        count = message.traces.len();
    }
    count
}

async fn assert_traces(http: &Http) {
    for (tenant, id, spans) in [("a", 2, 2), ("a", 12, 2), ("a", 13, 2), ("a", 7, 0), ("b", 12, 0), ("a|b", 12, 2)] {
        for path in ["/api/traces", "/api/v2/traces"] {
            let found = ask(http, tenant, &format!("{path}/{id:x}"), &[]).await.text();
            assert_eq!(found.matches("work-").count(), spans, "{tenant} {id}: {found}");
        }
    }
    for tenant in ["a", "a|b"] {
        let found = ask(http, tenant, "/api/search", &[("q", "{}")]).await;
        assert_eq!(ids(&found.json()), LEFT, "{tenant}");
        assert!(found.headers[WARNING].to_str().unwrap().contains("traces of tenant a"), "{:?}", found.headers);
    }
    assert_eq!(ids(&ask(http, "a", "/api/search", &[("q", "{}"), ("limit", "7")]).await.json()), LEFT[..7]);
    assert_eq!(streamed(http).await, LEFT.len());
    let recent = http.get_with("/api/search", &[("q", "{}"), ("since", "90m")], &[("x-scope-orgid", "a")]).await;
    assert!(ids(&recent.json()) == [1, 2] && !recent.headers.contains_key(WARNING), "{}", recent.text());
    let names = ask(http, "a", "/api/v2/search/tag/name/values", &[]).await.text();
    assert!(names.contains("work-12") && !names.contains("work-7"), "{names}");
    let params = json!({"name": "get-trace", "arguments": {"trace_id": format!("{:032x}", 12)}});
    let told =
        post(http, "a", "/mcp", json!({"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": params})).await;
    assert!(told.text().contains("work-12"), "{}", told.text());
}

async fn assert_lines(http: &Http) {
    let shop = ("query", r#"{app="shop"}"#);
    assert_eq!(lines(http, "a", &[shop]).await, LEFT);
    assert_eq!(lines(http, "b", &[shop]).await, LEFT[..5]);
    assert_eq!(lines(http, "a|b", &[("query", r#"{app="shop", __tenant_id__="a"}"#)]).await, LEFT);
    assert_eq!(lines(http, "a", &[("query", r#"{app="debug"}"#)]).await, [1, 2, 4, 6, 8, 10, 12, 13]);
    assert_eq!(lines(http, "a", &[shop, ("limit", "7")]).await, LEFT[..7]);
    assert_eq!(lines(http, "a", &[shop, ("limit", "7"), ("direction", "forward")]).await, LEFT[3..]);
    // The query of Grafana's link from a trace to its lines.
    assert_eq!(lines(http, "a", &[("query", &format!("{ALL} | trace_id=\"{:032x}\"", 12))]).await, [12, 12]);
    let across = r#"{app="shop"} | __traceql__ = `{ name = "work-12" }`"#;
    assert_eq!(lines(http, "a", &[("query", across)]).await, [12]);
    for (tenant, warnings) in [("a", 1), ("b", 0)] {
        let answer = ask(http, tenant, LINES, &[shop]).await.json();
        assert_eq!(items(&answer["warnings"]).len(), warnings, "{answer}");
    }
}

#[tokio::test]
async fn every_read_has_kept_data_once_and_no_count_has_it() {
    let cluster = settled_cluster(&[]).await;
    let http = &cluster.http;
    set(&cluster, "a", json!({"retention.kept": "900d"})).await;
    let settings = json!({"settings": {"retention.delay": "0s"}});
    admin(http, "", Method::PATCH, "/admin/v1/settings", settings).await;
    fill(http, "a").await;
    fill(http, "b").await;
    for id in KEPT {
        let kept = post(http, "a", &format!("/trine/v1/keep/traces/{id:x}"), json!({"with_logs": ALL})).await.json();
        assert!(kept["spans"] == 2 && kept["lines"] == 2, "{kept}");
    }
    cluster.flush().await;
    expire(&cluster, "b").await;
    expire(&cluster, "a").await;
    for node in &cluster.nodes {
        assert_traces(&node.http).await;
        assert_lines(&node.http).await;
    }
    for (tenant, path, query, warns) in [
        ("a", "/api/metrics/query", ("q", "{} | count_over_time()"), true),
        ("b", "/api/metrics/query", ("q", "{} | count_over_time()"), false),
        ("a", LINES, ("query", "rate({app=`shop`}[1m])"), true),
        ("a", "/loki/api/v1/query", ("query", "rate({app=`debug`}[2h])"), true),
        ("a", "/loki/api/v1/query", ("query", "rate({app=`debug`}[5m])"), false),
    ] {
        let answer = ask(http, tenant, path, &[query]).await.success().unwrap().text();
        assert_eq!(answer.contains("leave out the kept ones"), warns, "{tenant} {query:?}: {answer}");
    }
    trine(&cluster, "keep trace c --tenant a", 0, &["already kept, with 2 spans"]).await;
    assert_eq!(post(http, "b", "/trine/v1/keep/traces/c", json!({})).await.status, 404);
    let of_companion = ask(http, "a~kept", "/api/traces/c", &[]).await;
    assert_eq!(of_companion.status, 400, "{}", of_companion.text());

    set(&cluster, "a", json!({"logs.max_query_lookback": "4h"})).await;
    until("the warning about the lookback", TIMEOUT, || async {
        let answer = ask(http, "a", LINES, &[("query", ALL)]).await.text();
        if answer.contains("logs.max_query_lookback") { Ok(()) } else { Err(answer) }
    })
    .await;
}

async fn filled_node() -> Cluster {
    let cluster = Cluster::one(&[]).await;
    set(&cluster, "a", json!({"retention.kept": "900d"})).await;
    fill(&cluster.http, "a").await;
    cluster
}

#[tokio::test]
async fn lines_can_be_added_to_a_kept_trace_that_has_expired() {
    let cluster = filled_node().await;
    let (http, path) = (&cluster.http, "/trine/v1/keep/traces/c");
    assert_eq!(post(http, "a", path, json!({})).await.json()["lines"], 0);
    admin(http, "", Method::PATCH, "/admin/v1/settings", json!({"settings": {"retention.delay": "0s"}})).await;
    set(&cluster, "a", json!({"retention.traces": "3h"})).await;
    until("expired spans", TIMEOUT, || async {
        let spans = ask(http, "a", "/api/metrics/query", &[("q", "{} | count_over_time()")]).await.json();
        if spans["series"][0]["value"].as_f64() == Some(11.0) { Ok(()) } else { Err(spans.to_string()) }
    })
    .await;
    let kept = post(http, "a", path, json!({"with_logs": ALL})).await.json();
    assert!(kept["spans"] == 2 && kept["lines"] == 2, "{kept}");
}

#[tokio::test]
async fn bad_rules_are_refused_with_their_reason() {
    let cluster = filled_node().await;
    set(&cluster, "long", json!({"retention.traces": "forever"})).await;
    set(&cluster, "near", json!({"retention.kept": "900d", "logs.max_query_lookback": "1d"})).await;
    // Limits are in force a moment after their setting.
    until("the lookback", TIMEOUT, || async {
        let limits = ask(&cluster.http, "near", "/loki/api/v1/drilldown-limits", &[]).await.json();
        if limits["limits"]["max_query_lookback"] == "1d" { Ok(()) } else { Err(limits.to_string()) }
    })
    .await;
    for (tenant, field, value, status, reason) in [
        ("a", "name", json!("a/b"), 400, "name"),
        ("a", "traces", json!(" "), 400, "empty"),
        ("a", "traces", json!("{ status = "), 400, "the query for traces"),
        ("a", "traces", json!("{} | rate()"), 400, "metrics"),
        ("a", "with_logs", json!("rate({app=`shop`}[1m])"), 400, "the query for logs"),
        ("a", "share", json!(5), 400, "0.01 means 1 %"),
        ("a", "share", json!(0), 400, "0.01 means 1 %"),
        ("a", "dryrun", json!(true), 400, "dryrun"),
        ("a", "force", json!(false), 409, "% of the last day's bytes"),
        ("long", "force", json!(false), 409, "retention.traces (forever)"),
        ("near", "with_logs", json!(ALL), 409, "logs.max_query_lookback (1d)"),
    ] {
        let mut rule = json!({"name": "all", "traces": "{}"});
        rule[field] = value;
        let answer = post(&cluster.http, tenant, RULES, rule).await;
        assert!(answer.status == status && answer.text().contains(reason), "{field}: {}", answer.text());
        assert_eq!(ask(&cluster.http, tenant, RULES, &[]).await.json()["rules"], json!([]));
    }
    let forced = json!({"name": "all", "traces": "{}", "force": true});
    assert_eq!(post(&cluster.http, "a", &format!("{RULES}?dry_run=true"), forced).await.status, 400);
    assert_eq!(post(&cluster.http, "a", "/trine/v1/keep/traces/xyz", json!({})).await.status, 400);
}

#[tokio::test]
async fn a_rule_is_tried_added_recorded_and_removed_in_its_own_tenant() {
    let cluster = filled_node().await;
    let http = &cluster.http;
    let tried = post(http, "a", RULES, json!({"name": "all", "traces": "{}", "dry_run": true})).await.json();
    assert!(tried["needs_force"] == true && tried["estimate"]["share"].as_f64() > Some(0.9), "{tried}");
    assert_eq!(ask(http, "a", RULES, &[]).await.json()["rules"], json!([]));
    for (traces, force, status) in [("{}", true, 200), ("{}", false, 200), ("{ name = `other` }", true, 409)] {
        let answer = post(http, "a", RULES, json!({"name": "all", "traces": traces, "force": force})).await;
        assert_eq!(answer.status, status, "{}", answer.text());
    }
    assert_eq!(ask(http, "b", RULES, &[]).await.json()["rules"], json!([]));
    until("the end of the first pass", TIMEOUT, || async {
        let list = ask(http, "a", RULES, &[]).await.json();
        if list["rules"][0]["progress"].as_f64() == Some(1.0) { Ok(()) } else { Err(list.to_string()) }
    })
    .await;
    for (tenant, status) in [("b", 404_u16), ("a", 204), ("a", 404)] {
        let removal = request(http, Method::DELETE, &format!("{RULES}/all")).header("x-scope-orgid", tenant);
        assert_eq!(removal.send().await.unwrap().status(), status, "{tenant}");
    }
    post(http, "a", "/trine/v1/keep/traces/1", json!({})).await.success().unwrap();
    until("the audit trail", TIMEOUT, || async {
        let trail = ask(http, "trine", LINES, &[("query", r#"{source="trine-audit"}"#)]).await.text();
        let records = ["keep rule all: share 1, ", "DELETE /trine/v1/keep/rules/all", "kept 2 spans"];
        if records.iter().all(|record| trail.contains(record)) { Ok(()) } else { Err(trail) }
    })
    .await;
}

#[tokio::test]
async fn rules_need_the_scope_for_rules_and_one_trace_needs_write() {
    let cluster = filled_node().await;
    let http = &cluster.http;
    let create = async |name: &str, scope: &str| {
        let printed = trine(&cluster, &format!("admin token create {name} --scope {scope}"), 0, &[]).await;
        printed.split_whitespace().find(|word| word.starts_with("trine_")).unwrap().to_owned()
    };
    let root = create("root", "admin --tenant *").await;
    let cases = [
        (create("reader", "read --tenant a").await, [200_u16, 403, 403]),
        (create("agent", "ingest --tenant a").await, [403, 403, 403]),
        (create("ruler", "rules --tenant a").await, [200, 200, 403]),
        (create("writer", "write --tenant a").await, [403, 200, 200]),
        (create("stranger", "write --tenant b").await, [403, 403, 403]),
    ];
    admin(http, &root, Method::PATCH, "/admin/v1/settings", json!({"settings": {"access.mode": "required"}})).await;
    until("required tokens", TIMEOUT, || async {
        (http.get(RULES, &[]).await.status == 401).then_some(()).ok_or_else(String::new)
    })
    .await;
    for (token, statuses) in cases {
        let bearer = format!("Bearer {token}");
        let headers = [JSON, ("x-scope-orgid", "a"), ("authorization", bearer.as_str())];
        let rule = json!({"name": "errors", "traces": "{ status = error }"}).to_string();
        let answers = [
            http.get_with(RULES, &[], &headers).await.status,
            http.post(RULES, &headers, rule.into()).await.status,
            http.post("/trine/v1/keep/traces/1", &headers, Vec::new()).await.status,
        ];
        assert_eq!(answers, statuses);
    }
}
