//! The test for a cluster in which the balancer has nothing left to do.
use std::time::Duration;

use serde_json::Value;

use crate::http::Http;

/// A shard has so many voters once there are as many nodes.
const VOTERS_MAX: usize = 3;
/// A node that never answers must not keep the caller from its own deadline.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);

/// Asks the admin API of one node. The error says what is still moving.
pub async fn is_settled(http: &Http, nodes_count: usize) -> Result<(), String> {
    let answer = tokio::time::timeout(ANSWER_TIMEOUT, ask(http, nodes_count)).await;
    answer.map_err(|_elapsed| format!("{} does not answer within {ANSWER_TIMEOUT:?}", http.base()))?
}

async fn ask(http: &Http, nodes_count: usize) -> Result<(), String> {
    let shards = http.try_json("/admin/v1/shards", &[]).await?;
    let reply = http.try_get("/admin/v1/operations", &[]).await?;
    // The first release has no operations.
    let operations = if reply.status == 404 { Value::Null } else { reply.success()?.json() };
    judge(items(&shards), items(&operations["operations"]), nodes_count)
}

fn judge(shards: &[Value], operations: &[Value], nodes_count: usize) -> Result<(), String> {
    if shards.is_empty() {
        return Err("the cluster has no shards".to_owned());
    }
    let led_by = |node: &Value| shards.iter().filter(|shard| shard["leader"] == *node).count();
    for shard in shards {
        let (leader, replicas) = (&shard["leader"], items(&shard["replicas"]));
        let has_its_voters =
            replicas.len() == nodes_count.min(VOTERS_MAX) && replicas.iter().all(|r| r["voter"] == true);
        if leader.is_null() || !has_its_voters {
            return Err(format!("a shard lacks its leader, or has other replicas than its voters: {shard}"));
        }
        if replicas.iter().any(|replica| led_by(&replica["node"]) + 2 <= led_by(leader)) {
            return Err(format!("a shard's leader leads two shards more than one of its followers: {shard}"));
        }
    }
    match operations.iter().find(|operation| operation["state"] == "running" || operation["state"] == "paused") {
        Some(operation) => Err(format!("an operation is open: {operation}")),
        None => Ok(()),
    }
}

fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_cluster_is_settled_with_all_voters_even_leaders_and_no_open_operation() {
        // Each letter names a node, and the first one leads. A capital one has no vote.
        let shard = |nodes: &&str| {
            let replicas: Vec<_> =
                nodes.chars().map(|node| json!({"node": node, "voter": node.is_lowercase()})).collect();
            json!({"leader": nodes[..1], "replicas": replicas})
        };
        let is_settled = |shards: &[&str], state: &str| {
            judge(&shards.iter().map(shard).collect::<Vec<_>>(), &[json!({"state": state})], 3).is_ok()
        };
        assert!(is_settled(&["abc", "abc", "bac", "cab"], "done"));
        assert!(is_settled(&["cab", "abc"], "done"));
        assert!(!is_settled(&["cab", "abc"], "running"));
        for shards in [&[][..], &["abc", "abc", "bac", "bac"], &["abc", "bacd"], &["abc", "ba"], &["abc", "baC"]] {
            assert!(!is_settled(shards, "done"), "{shards:?}");
        }
    }
}
