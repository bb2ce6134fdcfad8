//! Settings of a tenant's logs, and the header `X-Loki-Query-Limits`.
use serde_json::{Value, json};
use trine_api::backend::{AttributeRule, BlockedQuery, LogPolicy, OtlpRules, Place, TenantLimits};
use trine_store::index::{MatchOp, Matcher};

use crate::client::{Answer, Client, JSON, enc, now_ns};

const MINUTE_NS: i64 = 60_000_000_000;
const HOUR_MS: u64 = 3_600_000;

/// A client whose default tenant has a policy.
fn client(policy: LogPolicy, limits: TenantLimits) -> Client {
    let client = Client::new();
    client.cluster.policies.lock().unwrap().insert("default".to_owned(), policy);
    *client.cluster.limits.lock().unwrap() = limits;
    client
}

fn names(names: &[&str]) -> Vec<String> {
    names.iter().map(|name| (*name).to_owned()).collect()
}

fn entry(minutes_ago: i64, line: &str, metadata: Value) -> Value {
    json!([(now_ns() - minutes_ago * MINUTE_NS).to_string(), line, metadata])
}

async fn push(client: &Client, streams: &[(Value, &[Value])]) -> Answer {
    let streams: Vec<Value> =
        streams.iter().map(|(stream, values)| json!({"stream": stream, "values": values})).collect();
    client.post("/loki/api/v1/push", &JSON, json!({"streams": streams}).to_string()).await
}

fn range_path(query: &str) -> String {
    format!("/loki/api/v1/query_range?query={}&since=1d", enc(query))
}

/// Labels and metadata of each line, by the line's text.
async fn stored(client: &Client, query: &str) -> Value {
    let answer = client.get_with(&range_path(query), &[("x-loki-response-encoding-flags", "categorize-labels")]).await;
    let mut lines = json!({});
    for stream in answer.json()["data"]["result"].as_array().unwrap() {
        for entry in stream["values"].as_array().unwrap() {
            lines[entry[1].as_str().unwrap()] = json!([stream["stream"], entry[2]["structuredMetadata"]]);
        }
    }
    lines
}

async fn texts(client: &Client, query: &str) -> Vec<String> {
    let mut texts: Vec<String> = stored(client, query).await.as_object().unwrap().keys().cloned().collect();
    texts.sort();
    texts
}

#[track_caller]
fn assert_refused(answer: &Answer, parts: &[&str]) {
    let text = answer.text();
    assert!(
        answer.status == 400 && parts.iter().all(|part| text.contains(part)),
        "{parts:?}: {} {text}",
        answer.status
    );
}

#[tokio::test]
async fn long_lines_are_cut_between_characters() {
    let policy = LogPolicy { truncation_mark: Some("...".to_owned()), ..LogPolicy::default() };
    let client = client(policy, TenantLimits { line_bytes: 8, ..TenantLimits::default() });
    let entries = ["12345678", "123456789", "ääääää"].map(|line| entry(1, line, json!({})));
    assert_eq!(push(&client, &[(json!({"app": "a"}), &entries)]).await.status, 204);
    assert_eq!(texts(&client, r#"{app="a"}"#).await, ["12345...", "12345678", "ää..."]);
}

#[tokio::test]
async fn lines_beyond_the_limits_of_metadata_and_age_are_refused_alone() {
    let limits = TenantLimits {
        metadata_bytes: 10,
        metadata_entries: 2,
        line_age_ms: HOUR_MS,
        line_future_ms: 2 * HOUR_MS,
        ..TenantLimits::default()
    };
    let client = client(LogPolicy { enforced_labels: names(&["app", "team"]), ..LogPolicy::default() }, limits);
    let entries = [
        entry(59, "good", json!({"a": "1", "b": "2"})),
        entry(-119, "early", json!({})),
        entry(1, "large", json!({"a": "1234567890"})),
        entry(1, "many", json!({"a": "1", "b": "2", "c": "3"})),
        entry(61, "old", json!({})),
        entry(-121, "new", json!({})),
    ];
    let answer =
        push(&client, &[(json!({"app": "a", "team": "t"}), &entries), (json!({"app": "a"}), &entries[..1])]).await;
    let missing = "missing required labels 'team' for user 'default'";
    assert_refused(&answer, &["'11' bytes, limit: '10'", "'3', limit: '2'", "too old", "too new", missing]);
    let path =
        format!("/loki/api/v1/index/stats?query={}&since=1d&end={}", enc(r#"{app="a"}"#), now_ns() + 200 * MINUTE_NS);
    assert_eq!(client.get(&path).await.json()["entries"], 2);
}

#[tokio::test]
async fn without_metadata_and_discovery_lines_are_stored_as_they_came() {
    let policy = LogPolicy { allows_metadata: false, service_labels: Vec::new(), ..LogPolicy::default() };
    let client = client(policy, TenantLimits::default());
    let entries = [entry(1, "error: plain", json!({})), entry(1, "traced", json!({"trace_id": "1"}))];
    let answer = push(&client, &[(json!({"app": "a"}), &entries), (json!({}), &entries)]).await;
    assert_refused(&answer, &["this feature is disallowed", "at least one label pair is required"]);
    assert_eq!(stored(&client, r#"{app="a"}"#).await, json!({"error: plain": [{"app": "a"}, null]}));
}

#[tokio::test]
async fn service_and_level_come_from_the_tenants_names() {
    let policy = LogPolicy { service_labels: names(&["unit"]), level_fields: names(&["prio"]), ..LogPolicy::default() };
    let lines = ["level=dbg prio=wrn", r#"{"level":"dbg","prio":"wrn"}"#];
    for (discovers_levels, metadata) in [(true, json!({"detected_level": "warn"})), (false, Value::Null)] {
        let client = client(LogPolicy { discovers_levels, ..policy.clone() }, TenantLimits::default());
        let entries = lines.map(|line| entry(1, line, json!({})));
        assert_eq!(push(&client, &[(json!({"app": "a", "unit": "u"}), &entries)]).await.status, 204);
        let each = json!([{"app": "a", "service_name": "u", "unit": "u"}, metadata]);
        assert_eq!(stored(&client, r#"{app="a"}"#).await, json!({lines[0]: each, lines[1]: each}));
    }
}

fn rule(place: Place, regex: &str) -> AttributeRule {
    AttributeRule { place, names: Matcher::new("", MatchOp::Regex, regex).unwrap() }
}

/// Sends four records. The last two have no `zone`.
async fn export(client: &Client) -> Answer {
    let attributes = |pairs: &[(&str, &str)]| -> Vec<Value> {
        pairs.iter().map(|(key, value)| json!({"key": key, "value": {"stringValue": value}})).collect()
    };
    let record = |body: &str, zone: &str| {
        json!({"timeUnixNano": (now_ns() - MINUTE_NS).to_string(), "severityText": "WARN", "body": {"stringValue": body},
            "attributes": attributes(&[("zone", zone), ("user.id", "7"), ("user.name", "x")])})
    };
    let request = json!({"resourceLogs": [{
        "resource": {"attributes": attributes(&[("service.name", "shop"), ("k8s.pod.name", "p"), ("host.name", "h")])},
        "scopeLogs": [{
            "scope": {"attributes": attributes(&[("team", "t"), ("secret", "s")])},
            "logRecords": [record("one", "eu"), record("two", "us"), record("three", ""), record("four", "")],
        }],
    }]});
    client.post("/otlp/v1/logs", &JSON, request.to_string()).await
}

#[tokio::test]
async fn rules_place_the_attributes_of_otlp() {
    let otlp = OtlpRules {
        ignores_defaults: true,
        resource: vec![rule(Place::Label, r"(service|host)\.name")],
        scope: vec![rule(Place::Label, "team"), rule(Place::Nowhere, ".*")],
        record: vec![rule(Place::Metadata, r"user\.id"), rule(Place::Nowhere, "user.*"), rule(Place::Label, "zone")],
        severity_is_label: false,
        json: String::new(),
    };
    let client =
        client(LogPolicy { otlp, enforced_labels: names(&["zone"]), ..LogPolicy::default() }, TenantLimits::default());
    assert_refused(&export(&client).await, &["missing required labels 'zone'"]);
    let line = |zone: &str| {
        json!([
            {"host_name": "h", "service_name": "shop", "team": "t", "zone": zone},
            {"detected_level": "warn", "k8s_pod_name": "p", "severity_text": "WARN", "user_id": "7"},
        ])
    };
    assert_eq!(stored(&client, r#"{team="t"}"#).await, json!({"one": line("eu"), "two": line("us")}));
    let rejected = client.get("/metrics").await.text();
    assert!(rejected.contains("{signal=\"logs\",reason=\"invalid_stream\"} 2\n"), "{rejected}");
}

#[tokio::test]
async fn the_usual_labels_of_otlp_come_before_the_rules() {
    let otlp =
        OtlpRules { resource: vec![rule(Place::Nowhere, ".*")], severity_is_label: true, ..OtlpRules::default() };
    let client = client(LogPolicy { otlp, ..LogPolicy::default() }, TenantLimits::default());
    assert_eq!(export(&client).await.status, 204);
    let line = &stored(&client, r#"{service_name="shop"}"#).await["one"];
    assert_eq!(line[0], json!({"k8s_pod_name": "p", "service_name": "shop", "severity_text": "WARN"}));
    assert_eq!((&line[1]["host_name"], &line[1]["zone"]), (&Value::Null, &json!("eu")));
}

#[tokio::test]
async fn blocked_queries_are_refused_on_every_route_that_runs_them() {
    let exact = |text: &str| BlockedQuery { text: Some(Matcher::equal("", text)), ..BlockedQuery::default() };
    let blocked_queries = vec![
        exact(r#"{app="a"}"#),
        BlockedQuery { tags: vec![("Source".to_owned(), "Robot".to_owned())], ..exact(r#"{app="b"} |= "x""#) },
        BlockedQuery { types: names(&["filter", "metric"]), ..BlockedQuery::default() },
    ];
    let client = client(LogPolicy { blocked_queries, ..LogPolicy::default() }, TenantLimits::default());
    for route in ["loki/api/v1/query_range", "api/prom/query", "loki/api/v1/detected_fields", "loki/api/v1/tail"] {
        assert_refused(&client.get(&format!("/{route}?query={}", enc(r#" {app="a"} "#))).await, &["blocked by policy"]);
    }
    assert_refused(&client.get("/loki/api/v1/query?query=vector(1)").await, &["query blocked by policy"]);
    for (query, header, status) in [
        (r#"{app="c"}"#, ("x-query-tags", ""), 200),
        (r#"{app="c"} |= "x""#, ("x-query-tags", ""), 400),
        (r#"{app="b"} |= "x""#, ("x-query-tags", "source=human"), 200),
        (r#"{app="b"} |= "x""#, ("x-query-tags", "a=b, source=robot"), 400),
        (r#"{app="a"}"#, ("x-scope-orgid", "other"), 200),
        (r#"{app="a"}"#, ("x-scope-orgid", "other|default"), 400),
    ] {
        assert_eq!(client.get_with(&range_path(query), &[header]).await.status, status, "{query} {header:?}");
    }
}

#[tokio::test]
async fn each_selector_names_the_required_labels() {
    let policy = LogPolicy { required_labels: names(&["env"]), matchers_min: 2, ..LogPolicy::default() };
    let client = client(policy, TenantLimits::default());
    let second = r#"rate({env="p", app="a"}[1m]) / rate({app="a", pod="b"}[1m])"#;
    assert_refused(&client.get(&range_path(second)).await, &["missing required matchers [env]", "[app, pod]"]);
    assert_refused(&client.get(&range_path(r#"{env="p"}"#)).await, &["less label matchers than required (1 of 2)"]);
    assert_eq!(client.get(&range_path(r#"{env="p", app="a"}"#)).await.status, 200);
}

#[tokio::test]
async fn queries_see_nothing_before_the_lookback() {
    let client = client(LogPolicy::default(), TenantLimits { logs_lookback_ms: HOUR_MS, ..TenantLimits::default() });
    let (new, old) = ([entry(30, "new", json!({}))], [entry(300, "old", json!({}))]);
    assert_eq!(push(&client, &[(json!({"app": "new"}), &new), (json!({"app": "old"}), &old)]).await.status, 204);
    assert_eq!(texts(&client, r#"{app=~".+"}"#).await, ["new"]);
    let then_ns = now_ns() - 299 * MINUTE_NS;
    let count = enc(r#"count_over_time({app="old"}[5m])"#);
    for (path, kind) in [
        (format!("query_range?query={}&end={then_ns}", enc(r#"{app="old"}"#)), "streams"),
        (format!("query_range?query={count}&end={then_ns}"), "matrix"),
        (format!("query?query={count}&time={then_ns}"), "vector"),
    ] {
        let data = &client.get(&format!("/loki/api/v1/{path}")).await.json()["data"];
        assert_eq!((&data["resultType"], &data["result"]), (&json!(kind), &json!([])), "{path}");
    }
    assert_eq!(client.get(&format!("/loki/api/v1/label/app/values?end={then_ns}")).await.json()["data"], json!([]));
}

#[tokio::test]
async fn the_header_tightens_limits_and_loosens_none() {
    let limits = TenantLimits { logs_interval_ms: HOUR_MS, ..TenantLimits::default() };
    let client = client(LogPolicy { required_labels: names(&["app"]), ..LogPolicy::default() }, limits);
    assert_eq!(push(&client, &[(json!({"app": "a"}), &[entry(30, "a line", json!({}))])]).await.status, 204);
    let ask = async |path: &str, header: &str| client.get_with(path, &[("x-loki-query-limits", header)]).await;
    let (lines, rate) = (range_path(r#"{app="a"}"#), range_path(r#"rate({app="a"}[10m])"#));
    for (path, header, part) in [
        (&lines, r#"{"maxQueryLength":"1h"}"#, "limit: 1h0m0s"),
        (&lines, r#"{"maxEntriesLimitPerQuery":5}"#, "(100 > 5)"),
        (&lines, r#"{"maxQueryBytesRead":"1B"}"#, "too many bytes"),
        (&lines, r#"{"requiredLabels":["env"]}"#, "missing required matchers [env]"),
        (&lines, r#"{"minimumLabelsNumber":2}"#, "(1 of 2)"),
        (&rate, r#"{"maxQueryInterval":"5m"}"#, "[10m] > [5m]"),
        (&lines, r#"{"maxQueryLength":"soon"}"#, "X-Loki-Query-Limits: maxQueryLength is \"soon\""),
        (&lines, r#"{"maxEntriesLimitPerQuery":-1}"#, "maxEntriesLimitPerQuery is -1"),
        (&lines, "{", "header X-Loki-Query-Limits: "),
    ] {
        assert_refused(&ask(path, header).await, &[part]);
        assert_eq!(ask(path, r#"{"maxQueryLength":"0s","tsdbShardingStrategy":"bounded"}"#).await.status, 200);
    }
    for (path, header, part) in [
        (format!("{lines}&limit=5001"), r#"{"maxEntriesLimitPerQuery":9000}"#, "(5001 > 5000)"),
        (format!("{lines}&start=1"), r#"{"maxQueryLength":"99y"}"#, "limit: 721h0m0s"),
        (range_path(r#"rate({app="a"}[2h])"#), r#"{"maxQueryInterval":"1d"}"#, "[2h] > [1h]"),
        (range_path(r#"{env="a"}"#), r#"{"requiredLabels":[]}"#, "missing required matchers [app]"),
    ] {
        assert_refused(&ask(&path, header).await, &[part]);
    }
    assert_eq!(ask(&lines, r#"{"maxQueryLookback":"10m"}"#).await.json()["data"]["result"], json!([]));
    *client.cluster.stalled.lock().unwrap() = Some(std::sync::Arc::new(()));
    assert_eq!(ask(&lines, r#"{"maxQueryTime":"1ms"}"#).await.status, 504);
}

#[tokio::test]
async fn both_pages_show_the_values_in_force() {
    let otlp = OtlpRules { json: r#"{"severity_text_as_label":true}"#.to_owned(), ..OtlpRules::default() };
    let policy = LogPolicy {
        truncation_mark: Some(String::new()),
        service_labels: names(&["unit"]),
        otlp,
        ..LogPolicy::default()
    };
    let limits = TenantLimits {
        logs_range_ms: HOUR_MS / 2,
        logs_query_bytes: 3 << 30,
        logs_timeout_ms: HOUR_MS,
        ..TenantLimits::default()
    };
    let client = client(policy, limits);
    let shown: Value = trine_query::go::yaml::read(&client.get("/config/tenant/v1/limits").await.text()).unwrap();
    assert_eq!(shown, client.get("/loki/api/v1/drilldown-limits").await.json()["limits"]);
    for (key, value) in [
        ("max_line_size_truncate", json!(true)),
        ("discover_service_name", json!(["unit"])),
        ("otlp_config", json!({"severity_text_as_label": true})),
        ("max_query_length", json!("30m")),
        ("max_query_bytes_read", json!("3GB")),
        ("query_timeout", json!("2m")),
        ("creation_grace_period", json!("10m")),
    ] {
        assert_eq!(shown[key], value, "{key}");
    }
    let other = client.get_with("/config/tenant/v1/limits", &[("x-scope-orgid", "other")]).await.text();
    assert!(other.contains("max_line_size_truncate: false\n"), "{other}");
}

#[tokio::test]
async fn a_preview_has_the_limits_of_a_query() {
    let policy = LogPolicy { required_labels: names(&["env"]), ..LogPolicy::default() };
    let client =
        client(policy, TenantLimits { logs_range_ms: HOUR_MS, metrics_range_ms: HOUR_MS, ..TenantLimits::default() });
    let preview = async |language: &str, hours: i64, expr: &str| {
        let start_ms = (now_ns() - hours * 60 * MINUTE_NS) / 1_000_000;
        let rules = json!({"groups": [{"name": "g", "rules": [{"alert": "A", "expr": expr}]}]});
        let path = format!("/trine/v1/backtest?language={language}&start_unix_ms={start_ms}");
        client.post(&path, &JSON, rules.to_string()).await
    };
    assert_refused(&preview("logql", 0, r#"rate({app="a"}[1m])"#).await, &["missing required matchers [env]"]);
    assert_refused(&preview("logql", 12, r#"rate({env="p"}[1m])"#).await, &["time range exceeds the limit"]);
    let (long, allowed) = (preview("promql", 12, "up").await, preview("logql", 0, r#"rate({env="p"}[1m])"#).await);
    assert!(long.text().contains("err-mimir-max-total-query-length"), "{}", long.text());
    assert!(allowed.status == 200 && allowed.text().contains("report"), "{}", allowed.text());
}

#[tokio::test]
async fn the_limit_of_bytes_includes_the_history_that_a_previewed_alert_needs() {
    let client = client(LogPolicy::default(), TenantLimits { logs_query_bytes: 100, ..TenantLimits::default() });
    push(&client, &[(json!({"app": "a"}), &[entry(120, &"x".repeat(200), json!({}))])]).await;
    let preview = async |key: &str, time: &str| {
        let rule = json!({"alert": "A", "expr": r#"rate({app="a"}[1m])"#, key: time});
        let path = format!("/trine/v1/backtest?language=logql&start_unix_ms={}", (now_ns() - MINUTE_NS) / 1_000_000);
        client.post(&path, &JSON, json!({"groups": [{"name": "g", "rules": [rule]}]}).to_string()).await
    };
    assert_eq!(preview("for", "5m").await.status, 200);
    for key in ["for", "keep_firing_for"] {
        assert_refused(&preview(key, "3h").await, &["would read too many bytes"]);
    }
}
