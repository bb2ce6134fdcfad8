//! Neither a wrong clock nor a new size limit deletes data before an operator can step in.
mod clocks;
mod sizes;

use std::time::Duration;

use serde_json::json;
use trine_test_kit::{Cluster, ClusterBuilder, Http, now_ns, until};

use crate::backup::trine;

const TIMEOUT: Duration = Duration::from_secs(60);
const DAY_S: i64 = 86_400;
const SECOND_NS: i64 = 1_000_000_000;

async fn start(nodes: ClusterBuilder) -> Cluster {
    let cluster = nodes.settings(&["cluster.shards=1"]).start().await;
    until("the settings", TIMEOUT, || cluster.http.try_json("/admin/v1/settings", &[])).await;
    cluster
}

async fn push(http: &Http, tenant: &str, age_s: i64) -> Result<(), String> {
    let line = [(now_ns() - age_s * SECOND_NS).to_string(), "line".to_owned()];
    let body = json!({"streams": [{"stream": {"app": "a"}, "values": [line]}]}).to_string();
    let headers = [("content-type", "application/json"), ("x-scope-orgid", tenant)];
    http.try_post("/loki/api/v1/push", &headers, body.into()).await?.success().map(drop)
}

/// Waits until a tenant has so many lines in the last four weeks.
async fn until_lines(http: &Http, tenant: &str, count: usize) {
    let [start, end] = [-28 * DAY_S, 60].map(|seconds| (now_ns() + seconds * SECOND_NS).to_string());
    let query = [("query", r#"{app="a"}"#), ("start", &start), ("end", &end)];
    until(&format!("{count} lines of {tenant}"), TIMEOUT, || async {
        let reply = http.get_with("/loki/api/v1/query_range", &query, &[("x-scope-orgid", tenant)]).await.success()?;
        let found = reply.json()["data"]["result"][0]["values"].as_array().map_or(0, Vec::len);
        if found == count { Ok(()) } else { Err(reply.text()) }
    })
    .await;
}

/// Waits until a node has a notification with these words, or no longer has it.
async fn until_notified(http: &Http, words: &str, is_wanted: bool) {
    until(&format!("{words}: {is_wanted}"), TIMEOUT, || async {
        let all = http.try_json("/api/v1/notifications", &[]).await?.to_string();
        if all.contains(words) == is_wanted { Ok(()) } else { Err(all) }
    })
    .await;
}

/// Lets a line of another tenant expire. That proves that the leader has looked for expired data since.
async fn let_expiry_run(cluster: &Cluster, tenant: &str) {
    trine(cluster, &format!("admin settings set retention.logs=1h --tenant {tenant}"), 0, &[]).await;
    until_lines(&cluster.http, tenant, 0).await;
}
