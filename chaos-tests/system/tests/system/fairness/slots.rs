//! Long scans hold back no rule and no small query, and the report of pools names their tenants.
use std::time::Duration;

use futures::future::select_all;
use serde_json::{Value, json};
use trine_test_kit::{Cluster, Http, now_ns, until};

use crate::backup::trine;

const TIMEOUT: Duration = Duration::from_secs(60);
const BUSY: [&str; 2] = ["busy-a", "busy-b"];

async fn push(http: &Http, tenant: &str, app: &str, streams: usize, lines: usize) {
    for pod in 0..streams {
        let line = |n| [now_ns().to_string(), format!("{n} path=/ status=200 {}", "Mozilla/5.0 ".repeat(30))];
        let values: Vec<_> = (0..lines).map(line).collect();
        let body = json!({"streams": [{"stream": {"app": app, "pod": pod.to_string()}, "values": values}]});
        let headers = [("Content-Type", "application/json"), ("X-Scope-OrgID", tenant)];
        http.post("/loki/api/v1/push", &headers, body.to_string().into()).await.success().unwrap();
    }
}

async fn ask(http: &Http, tenant: &str, path: &str, query: &str) -> String {
    http.get_with(path, &[("query", query)], &[("X-Scope-OrgID", tenant)]).await.text()
}

/// The second rule reads the shards, because it is in another group.
async fn rules_run(http: &Http, tenant: &str) {
    for (name, expr) in [("first", "vector(1)"), ("second", "first")] {
        let group = json!({"name": name, "interval": "1s", "rules": [{"record": name, "expr": expr}]});
        let headers = [("X-Scope-OrgID", tenant)];
        http.post("/prometheus/config/v1/rules/space", &headers, group.to_string().into()).await.success().unwrap();
    }
    until("the result of the second rule", TIMEOUT, || async {
        let text = ask(http, tenant, "/api/v1/query", "second").await;
        if text.contains(r#""second""#) { Ok(()) } else { Err(text) }
    })
    .await;
}

#[tokio::test]
async fn rules_and_small_queries_end_before_any_of_six_scans() {
    let cluster = Cluster::three(&[]).await;
    let http = &cluster.http;
    until("settings", TIMEOUT, || http.try_json("/admin/v1/settings", &[])).await;
    for tenant in BUSY {
        push(http, tenant, "shop", 20, 1000).await;
    }
    push(http, "quiet", "small", 1, 1).await;
    // Each scan needs far more CPU time than the rest of this test.
    let stages: Vec<_> =
        (0..40).map(|n| format!(r#"| regexp `.* path=.* status=(?P<s{n}>.*) .*` | s{n}!="""#)).collect();
    let query = format!(r#"sum(count_over_time({{app="shop"}} {} [1h]))"#, stages.join(" "));
    let scans = BUSY.repeat(3).into_iter().map(|tenant| Box::pin(ask(http, tenant, "/loki/api/v1/query", &query)));
    let others = async {
        until("both tenants in the slots of all nodes", TIMEOUT, || async {
            let all = http.try_json("/admin/v1/pools", &[]).await?;
            let users = all["pools"][0]["tenants"].as_array().unwrap();
            let are_listed = BUSY.iter().all(|name| users.iter().any(|own| own["tenant"] == *name));
            if are_listed && all["warnings"] == json!([]) { Ok(()) } else { Err(all.to_string()) }
        })
        .await;
        let small = ask(http, "quiet", "/loki/api/v1/query_range", r#"{app="small"}"#).await;
        assert!(small.contains("Mozilla"), "{small}");
        tokio::join!(rules_run(http, "quiet"), rules_run(http, BUSY[0]));

        let printed = trine(&cluster, "admin tenants", 0, &["query_slots", "REFUSALS"]).await;
        assert!(!printed.contains("query_slots"), "scripts read the first table alone: {printed}");
        let own: Value = http.json("/admin/v1/pools", &[("tenant", "quiet")]).await;
        assert!(own["pools"].as_array().unwrap().len() == 12 && !own.to_string().contains("busy"), "{own}");
    };
    tokio::select! {
        (answer, ..) = select_all(scans) => panic!("a scan has ended first: {answer}"),
        () = others => {}
    }
}
