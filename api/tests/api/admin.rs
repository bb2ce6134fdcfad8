//! The admin REST and the node's own metrics.
use trine_store::model::Signal;

use crate::client::{Client, NOW_S};
use crate::prom::{HEADERS, write_request};

#[tokio::test]
async fn documents() {
    let client = Client::new();
    assert_eq!(client.get("/admin/v1/cluster").await.json()["shards_count"], 2);
    assert_eq!(client.get("/admin/v1/nodes").await.json()[0]["name"], "n1");
    assert_eq!(client.get("/admin/v1/shards").await.json()[1]["shard"], 1);
    let a = client.post("/admin/v1/flush", &[], "").await;
    assert_eq!(a.json()["shards"], serde_json::json!([0, 1]));
    assert_eq!(client.get("/admin/v1/flush").await.status, 405);
    let a = client.get("/admin/v1/openapi.json").await;
    assert!(a.json()["paths"]["/admin/v1/flush"]["post"].is_object());
    assert!(a.json()["paths"]["/admin/v1/scrub"]["get"].is_object());
    for (path, method) in [("/admin/v1/ledger", "get"), ("/admin/v1/nodes/{name}/remove", "post")] {
        for parameter in a.json()["paths"][path][method]["parameters"].as_array().unwrap() {
            let (name, place) = (parameter["name"].as_str().unwrap(), parameter["in"].as_str().unwrap());
            assert_eq!(place == "path", path.contains(&format!("{{{name}}}")), "{name} of {path} is in the {place}");
            assert_eq!(parameter["required"] == true, place == "path", "{parameter}");
        }
    }
    for (name, status, error) in
        [("n9", 404, "the cluster has no node named \"n9\"; it has n1"), ("n1", 400, "it is the only node")]
    {
        let a = client.post(&format!("/admin/v1/nodes/{name}/remove"), &[], "").await;
        assert_eq!((a.status.as_u16(), a.json()["error"].as_str().unwrap()), (status, error));
    }
    assert!(client.post("/admin/v1/scrub", &[], "").await.json()["nodes"][0]["running"] == true);
    assert!(client.get("/admin/v1/scrub").await.json()["nodes"][0]["running"] == false);
    let tenants = |rows: serde_json::Value| {
        rows["facts"].as_array().unwrap().iter().map(|r| r["tenant"].clone()).collect::<Vec<_>>()
    };
    assert_eq!(tenants(client.get("/admin/v1/ledger").await.json()), ["a", "b"]);
    assert_eq!(tenants(client.get("/admin/v1/ledger?tenant=b").await.json()), ["b"]);
    assert_eq!(client.post("/admin/v1/ledger/verify", &[], "").await.json()["balanced"], serde_json::Value::Null);
    assert_eq!(client.get("/admin/v1/ledger/verify").await.json()["balanced"], true);
    assert_eq!(client.get("/nowhere").await.status, 404);
}

#[tokio::test]
async fn settings_are_changed_and_refusals_say_what_to_do() {
    let client = Client::new();
    let answer = client.get("/admin/v1/settings").await;
    assert_eq!(
        (answer.status.as_u16(), &answer.json()["error"]),
        (409, &"finish the upgrade first: n2 runs 0.1.0".into())
    );
    for (body, status, part) in [
        (r#"{"tenant":"a","settings":{"retention.logs":"14d"}}"#, 200, r#""retention.logs":"14d""#),
        (r#"{"settings":{"retention.log":"14d"}}"#, 400, "retention.log"),
        (r#"{"tenant":"a/b","settings":{"retention.logs":"14d"}}"#, 400, "a/b"),
        (r#"{"retention.logs":"14d"}"#, 400, "unknown field `retention.logs`, expected one of `tenant`, `settings`"),
    ] {
        let answer = client.ask("PATCH", "/admin/v1/settings", &[], body).await;
        assert_eq!(answer.status, status, "{body}");
        assert!(answer.text().contains(part), "{}", answer.text());
    }
    for (id, status) in [("31", 200), ("32", 503), ("33", 404), ("x", 404)] {
        let answer = client.post(&format!("/admin/v1/settings/changes/{id}/undo"), &[], "").await;
        assert_eq!(answer.status, status, "{id}");
    }
}

#[tokio::test]
async fn operations_are_planned_started_and_changed() {
    let client = Client::new();
    assert_eq!(client.get("/admin/v1/operations").await.json()["balancing_paused"], "balance.mode is off");
    for (body, status, part) in [
        (r#"{"kind":"rebalance","dry_run":true}"#, 200, r#""kind":"rebalance""#),
        (r#"{"kind":"drain","nodes":["n2"]}"#, 200, r#""nodes":["n2"]"#),
        (r#"{"kind":"drain","nodes":["n1"]}"#, 409, "shard 0 lacks another node to go to"),
        (r#"{"kind":"merge"}"#, 400, "unknown variant `merge`, expected one of `rebalance`"),
        (r#"{"kind":"drain","node":"n2"}"#, 400, "unknown field `node`"),
        ("", 400, r#"Send a document like {\"kind\""#),
    ] {
        let answer = client.post("/admin/v1/operations", &[], body).await;
        assert_eq!(answer.status, status, "{body}");
        assert!(answer.text().contains(part), "{}", answer.text());
    }
    for (path, state) in [("pause", "paused"), ("resume", "running"), ("cancel", "cancelled")] {
        let answer = client.post(&format!("/admin/v1/operations/op-1/{path}"), &[], "").await;
        assert_eq!((answer.status.as_u16(), &answer.json()["state"]), (200, &state.into()));
    }
    assert_eq!(client.get("/admin/v1/operations/op-1").await.json()["id"], "op-1");
    assert_eq!(client.get("/admin/v1/operations/op-9").await.status, 404);
    assert_eq!(client.post("/admin/v1/operations/op-9/cancel", &[], "").await.status, 404);
}

/// A misspelt filter must not widen a request to another directory or to all shards.
#[tokio::test]
async fn requests_for_backups_and_recoveries_are_read_strictly() {
    let client = Client::new();
    for (method, path, body, status, part) in [
        ("GET", "backups?from=/mnt/a%20b", "", 200, r#""directory":"/mnt/a b""#),
        ("GET", "backups?form=/mnt/b", "", 400, "unknown field `form`"),
        ("DELETE", "backups/schedule", "", 200, r#""every_ms":900000"#),
        ("DELETE", "backups/schedule/tier", "", 200, r#""every_ms":900000"#),
        ("GET", "restore", "", 200, r#""restored":false"#),
        ("POST", "restore/confirm", "", 409, "was not restored"),
        ("GET", "recovery?shard=7", "", 200, r#""shard":7"#),
        ("GET", "recovery?shard=x", "", 400, r#"{"error":"#),
        ("POST", "recovery", r#"{"shards":[7],"confirm_cluster":"c"}"#, 200, r#""shard":7"#),
        ("POST", "recovery", r#"{"shard":7,"confirm_cluster":"c"}"#, 400, "unknown field `shard`"),
        ("POST", "recovery", r#"{"shards":[7]}"#, 400, "missing field `confirm_cluster`"),
    ] {
        let answer = client.ask(method, &format!("/admin/v1/{path}"), &[], body).await;
        assert_eq!(answer.status, status, "{method} {path} {body}");
        assert!(answer.text().contains(part), "{}", answer.text());
    }
}

/// The settings of the cluster count, and not those of the node that receives the facts.
#[tokio::test]
async fn facts_beyond_the_retention_of_the_settings_are_refused() {
    let client = Client::new();
    let old_ms = (NOW_S - 2 * 86_400) * 1000;
    for (tenant, is_kept) in [("kept-for-a-day", false), ("a", true)] {
        let headers: Vec<_> = HEADERS.iter().copied().chain([("x-scope-orgid", tenant)]).collect();
        let samples = write_request(&[(&[("__name__", "up")], &[(old_ms, 1.0)])]);
        let answer = client.post("/api/v1/write", &headers, samples).await;
        assert_eq!(answer.status.is_success(), is_kept, "{tenant}: {}", answer.text());
        let json = [("content-type", "application/json"), ("x-scope-orgid", tenant)];
        let line = format!(r#"{{"streams":[{{"stream":{{"app":"x"}},"values":[["{old_ms}000000","l"]]}}]}}"#);
        let answer = client.post("/loki/api/v1/push", &json, line).await;
        assert_eq!(answer.status.is_success(), is_kept, "{tenant}: {}", answer.text());
    }
}

/// Facts that no shard sees are counted for their tenant, whichever surface refuses them.
#[tokio::test]
async fn refused_facts_are_counted_by_reason() {
    let client = Client::new();
    let (far_ms, tenant) = ((NOW_S + 90 * 86_400) * 1000, ("x-scope-orgid", "a"));
    let samples = write_request(&[(&[("__name__", "up")], &[(far_ms, 1.0), (NOW_S * 1000, 1.0)])]);
    let mut headers = HEADERS.to_vec();
    headers.push(tenant);
    assert_eq!(client.post("/api/v1/write", &headers, samples).await.status, 400);
    let json = [("content-type", "application/json"), tenant];
    let line = format!(r#"{{"streams":[{{"stream":{{"app":"x"}},"values":[["{far_ms}000000","l"]]}}]}}"#);
    assert_eq!(client.post("/loki/api/v1/push", &json, line).await.status, 400);
    let spans = r#"{"resourceSpans":[{"scopeSpans":[{"spans":[
        {"traceId":"0102030405060708090a0b0c0d0e0f10","spanId":"0102030405060708","name":"good"},
        {"traceId":"0102030405060708090a0b0c0d0e0f10","spanId":"","name":"bad"}]}]}]}"#;
    assert_eq!(client.post("/v1/traces", &json, spans).await.status, 200);
    let rejected = client.cluster.rejected.lock().unwrap().clone();
    let expected = [
        ("a".to_owned(), Signal::Metrics, "too_far_in_future", 1),
        ("a".to_owned(), Signal::Logs, "too_far_in_future", 1),
        ("a".to_owned(), Signal::Traces, "invalid_span_id", 1),
    ];
    assert_eq!(rejected, expected);
}

#[tokio::test]
async fn every_family_is_documented() {
    let client = Client::new();
    client.get("/api/v1/query?query=1").await;
    let text = client.get("/metrics").await.text();
    assert!(text.contains("trine_api_requests_total{operation=\"prom_query\",code=\"200\"} 1\n"), "{text}");
    let table = std::fs::read_to_string("../docs/metrics.md").unwrap();
    for name in text.lines().filter_map(|l| l.strip_prefix("# TYPE ")).filter_map(|l| l.split(' ').next()) {
        assert!(table.contains(&format!("`{name}`")), "{name} is not in docs/metrics.md");
    }
}
