//! The test for a cluster in which the balancer has nothing left to do.
use serde_json::Value;

use crate::http::Http;

/// A shard has so many voters once there are as many nodes.
const VOTERS_MAX: usize = 3;

/// Asks the admin API of one node. The error says what is still moving.
pub(super) async fn ask(http: &Http, nodes_count: usize) -> Result<(), String> {
    let shards = http.try_json("/admin/v1/shards", &[]).await?;
    let reply = http.try_get("/admin/v1/operations", &[]).await?;
    // The first release has no operations.
    let operations = if reply.status == 404 { Value::Null } else { reply.success()?.json() };
    judge(items(&shards), items(&operations["operations"]), nodes_count)
}

fn judge(shards: &[Value], operations: &[Value], nodes_count: usize) -> Result<(), String> {
    let voters_count = |shard: &Value| items(&shard["replicas"]).iter().filter(|r| r["voter"] == true).count();
    let is_short = |shard: &&Value| shard["leader"].is_null() || voters_count(shard) < nodes_count.min(VOTERS_MAX);
    if let Some(shard) = shards.iter().find(is_short) {
        return Err(format!("a shard lacks its leader or a voter: {shard}"));
    }
    let led_by = |n: usize| shards.iter().filter(|shard| shard["leader"] == format!("node-{n}")).count();
    let led: Vec<usize> = (1..=nodes_count).map(led_by).collect();
    let even = shards.len() / nodes_count..=shards.len().div_ceil(nodes_count);
    if shards.is_empty() || !led.iter().all(|count| even.contains(count)) {
        return Err(format!("the nodes lead {led:?} shards"));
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
        let is_settled = |leaders: &[usize], is_voter: bool, state: &str| {
            let replicas = json!([{"voter": true}, {"voter": true}, {"voter": is_voter}]);
            let shard = |n| json!({"leader": format!("node-{n}"), "replicas": replicas});
            judge(&leaders.iter().map(shard).collect::<Vec<_>>(), &[json!({"state": state})], 3).is_ok()
        };
        assert!(is_settled(&[1, 2, 3, 1], true, "done"));
        assert!(is_settled(&[3, 1], true, "done"));
        assert!(!is_settled(&[], true, "done"));
        assert!(!is_settled(&[1, 2, 2, 1], true, "done"));
        assert!(!is_settled(&[1, 2, 3, 1], false, "done"));
        assert!(!is_settled(&[1, 2, 3, 1], true, "running"));
    }
}
