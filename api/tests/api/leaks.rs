//! Random requests over all read paths. No answer may have a fact of another tenant (P8).
use http::Method;
use http::Request;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use serde_json::json;
use trine_api::access::{Rule, rule_of};
use trine_api::credentials::AccessMode;

use crate::access::{paths, table};
use crate::client::{Client, NOW_S, enc};
use crate::prom_read::{READ_HEADERS, read_request};

/// Requests of the short form. `TRINE_LEAK_REQUESTS` sets another number.
const REQUESTS: usize = 5_000;
/// Part of each fact of the other tenant, which no request names.
const SECRET: &str = "hidden-from-others";

const PROMQL: [&str; 8] = [
    "{__name__=~\".+\"}",
    "secrets",
    "secrets{team!=\"\"}",
    "sum by (team) (secrets)",
    "count_values(\"team\", secrets)",
    "label_replace(secrets, \"x\", \"$1\", \"team\", \"(.*)\")",
    "secrets{__tenant_id__=\"b\"}",
    "secrets{",
];
const LOGQL: [&str; 5] = [
    "{app=~\".+\"}",
    "{app=~\".+\"} | json",
    "sum by (app) (count_over_time({app=~\".+\"}[1h]))",
    "{app=~\".+\", __tenant_id__=\"b\"}",
    "{app=",
];
const TRACEQL: [&str; 5] = [
    "{ }",
    "{ name != \"\" } | select(name)",
    "{ resource.service.name =~ \".*\" }",
    "{ } | count_over_time() by (resource.service.name)",
    "{ name =",
];
const NAMES: [&str; 8] = ["__name__", "team", "app", "__tenant_id__", "name", "resource.service.name", "secrets", "x"];

async fn plant(client: &Client, tenant: &str, fact: &str) {
    let headers = [("x-scope-orgid", tenant), ("content-type", "application/json")];
    let time = format!("{NOW_S}000000000");
    let line = json!({"streams": [{"stream": {"app": fact}, "values": [[&time, format!("{{\"key\": \"{fact}\"}}")]]}]});
    assert_eq!(client.post("/loki/api/v1/push", &headers, line.to_string()).await.status, 204);
    let attributes = json!([{"key": "team", "value": {"stringValue": fact}}]);
    let point = json!({"timeUnixNano": &time, "asDouble": 1.0, "attributes": attributes});
    let metric = json!({"name": "secrets", "description": fact, "gauge": {"dataPoints": [point]}});
    let metrics = json!({"resourceMetrics": [{"scopeMetrics": [{"metrics": [metric]}]}]});
    assert_eq!(client.post("/v1/metrics", &headers, metrics.to_string()).await.status, 200);
    let span = json!({"traceId": "07".repeat(16), "spanId": "01".repeat(8), "name": fact, "startTimeUnixNano": &time,
        "endTimeUnixNano": &time, "attributes": attributes});
    let traces = json!({"resourceSpans": [{"resource": {"attributes": [{"key": "service.name", "value": {"stringValue": fact}}]},
        "scopeSpans": [{"spans": [span]}]}]});
    assert_eq!(client.post("/v1/traces", &headers, traces.to_string()).await.status, 200);
}

/// Path and query of a random request.
fn target(paths: &[String], rng: &mut StdRng) -> String {
    let path = paths.choose(rng).unwrap().as_str();
    let parameter = match path.contains("traces") {
        true => "07".repeat(16),
        false => (*NAMES.choose(rng).unwrap()).to_owned(),
    };
    let path = path.replace("/x", &format!("/{parameter}"));
    let expressions = match path.as_str() {
        loki if loki.starts_with("/loki") || loki.starts_with("/api/prom") => &LOGQL[..],
        prometheus if prometheus.starts_with("/api/v1") || prometheus == "/federate" => &PROMQL[..],
        _ => &TRACEQL[..],
    };
    let expression = enc(expressions.choose(rng).unwrap());
    let name = NAMES.choose(rng).unwrap();
    let (start, end) = (NOW_S - rng.random_range(1..5000), NOW_S + rng.random_range(1..50));
    let more = ["", "&limit=1", "&stats=all", "&nocache=1", "&tenant=b", "&X-Scope-OrgID=b"].choose(rng).unwrap();
    // Explain needs exactly one subject, and refuses `label`.
    if path == "/trine/v1/explain" {
        let subjects = [("promql", &PROMQL[..]), ("logql", &LOGQL[..]), ("traceql", &TRACEQL[..])];
        let (subject, queries) = subjects.choose(rng).unwrap();
        return format!("{path}?{subject}={}&start={start}&end={end}{more}", enc(queries.choose(rng).unwrap()));
    }
    format!(
        "{path}?query={expression}&q={expression}&match[]={expression}&selector={expression}&metric={name}&label={name}&start={start}&end={end}&time={NOW_S}&step=60{more}"
    )
}

#[tokio::test]
async fn no_answer_has_a_fact_of_another_tenant() {
    let client = Client::new();
    plant(&client, "a", "seen-by-all").await;
    plant(&client, "b", SECRET).await;
    client.api.set_access(table(AccessMode::Required));
    let is_read =
        |path: &String| matches!(rule_of(path, &Method::GET), Rule::Read | Rule::ReadRules) && !path.ends_with("/live");
    let paths: Vec<String> = paths().into_iter().filter(is_read).collect();
    let requests = std::env::var("TRINE_LEAK_REQUESTS").map_or(REQUESTS, |text| text.parse().unwrap());
    let seed = trine_test_kit::seed();
    let all = [(2, "__name__", ".+")];
    let remote_read = read_request(&all, ((NOW_S - 5_000) * 1000, (NOW_S + 50) * 1000), &[], &[]);
    let (mut rng, mut found) = (StdRng::seed_from_u64(seed), 0);
    for _ in 0..requests {
        let target = target(&paths, &mut rng);
        let tenant = ["a", "a", "a", "", "b", "a|b", "b|a", "a|*"].choose(&mut rng).unwrap();
        // Remote read has its question in the body.
        let (method, target, body) = match rng.random_bool(0.05) {
            true => (Method::POST, "/api/v1/read".to_owned(), remote_read.clone()),
            false => (Method::GET, target, Vec::new()),
        };
        let request = Request::builder().method(method).uri(&target).header("x-scope-orgid", *tenant);
        let request = READ_HEADERS.iter().fold(request, |request, (name, value)| request.header(*name, *value));
        let request = request.header("authorization", "Bearer reader");
        let answer = client.send(request.body(axum::body::Body::from(body)).unwrap()).await;
        let text = answer.text();
        assert!(!text.contains(SECRET), "seed {seed}: {tenant:?} {target}: {text}");
        let is_refused = answer.status == 403 || answer.header("grpc-status") == "7";
        assert!(!tenant.contains('b') || is_refused, "seed {seed}: {tenant:?} {target}: {}", answer.status);
        found += usize::from(text.contains("seen-by-all"));
    }
    assert!(found * 30 > requests, "only {found} of {requests} answers have any fact");
}
