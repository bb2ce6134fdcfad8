//! An autoscaler's query while a node is down: the tenant, the token or a parameter refuses the partial sum.
use serde_json::json;
use trine_test_kit::{Cluster, Pairs, now_ns, until};

use super::PATIENCE;
use crate::backup::trine;

const QUERY: &str = "/api/v1/query";

#[tokio::test]
async fn a_strict_tenant_token_or_parameter_gets_no_partial_sum() {
    let mut cluster = Cluster::three(&["cluster.replication_factor=1"]).await;
    until("the other nodes have a shard each", PATIENCE, || async {
        let reply = cluster.http.try_get("/api/search", &[("q", "{}")]).await?.success()?;
        let shards = reply.headers["x-trine-shards"].to_str().unwrap();
        (shards.contains("node-2") && shards.contains("node-3")).then_some(()).ok_or(shards.to_owned())
    })
    .await;
    let point = |n: i64| json!({"timeUnixNano": now_ns().to_string(), "asInt": 10, "attributes": [{"key": "n", "value": {"intValue": n}}]});
    let metric = json!({"name": "queue", "gauge": {"dataPoints": (0..100).map(point).collect::<Vec<_>>()}});
    let body = json!({"resourceMetrics": [{"scopeMetrics": [{"metrics": [metric]}]}]}).to_string();
    for tenant in ["default", "shop"] {
        let headers = [("content-type", "application/json"), ("x-scope-orgid", tenant)];
        cluster.http.post("/v1/metrics", &headers, body.clone().into()).await.success().unwrap();
    }
    trine(&cluster, "admin limits set query.strict=true --tenant shop", 0, &[]).await;
    trine(&cluster, "admin limits show --tenant shop", 0, &["query.strict"]).await;
    trine(&cluster, "admin token create agent --scope ingest --tenant a --strict", 1, &["add the scope read"]).await;
    let token = trine(&cluster, "admin token create keda --scope read --tenant default --strict", 0, &[]).await;
    trine(&cluster, "admin token list", 0, &["read (strict)"]).await;
    let bearer = format!("Bearer {}", token.trim());

    let plain = [("query", "sum(queue)"), ("timeout", "2s"), ("nocache", "1")];
    let with_parameter = [&plain[..], &[("partial_response", "false")]].concat();
    let strict: [(&Pairs<'_>, &Pairs<'_>); 4] = [
        (&plain, &[("x-scope-orgid", "shop")]),
        (&plain, &[("x-scope-orgid", "default|shop")]),
        (&plain, &[("authorization", bearer.as_str())]),
        (&with_parameter, &[]),
    ];
    for (query, headers) in strict {
        until("a complete answer", PATIENCE, || async { cluster.http.get_with(QUERY, query, headers).await.success() })
            .await;
    }
    cluster.kill(2);
    let partial = until("a partial answer", PATIENCE, || cluster.http.try_json(QUERY, &plain)).await;
    let sum: u32 = partial["data"]["result"][0]["value"][1].as_str().unwrap().parse().unwrap();
    assert!(sum < 1000 && partial["warnings"].is_array(), "{partial}");
    for (query, headers) in strict {
        let reply = cluster.http.get_with(QUERY, query, headers).await;
        assert!(reply.status == 503 && reply.text().contains("is missing"), "{query:?}: {}", reply.text());
    }
}
