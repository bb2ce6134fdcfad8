//! Upgrades that end without some nodes, because these are lost or drained.
use serde_json::Value;
use trine_store::level::Level;
use trine_test_kit::{binary, until, until_blocking};

use super::back::{check_all, write_all};
use super::kept::{Kept, Nodes};
use super::{TIMEOUT, below_level};

/// Loses the disks of two nodes, and recovers the metadata on the first one with today's build. Returns the cluster's id.
async fn lose_majority(nodes: &mut Nodes) -> String {
    let http = nodes.http(1);
    let cluster = http.json("/admin/v1/cluster", &[]).await["id"].as_str().unwrap().to_owned();
    until("all writes on all replicas", TIMEOUT, || async {
        let shards = http.try_json("/admin/v1/shards", &[]).await?;
        let is_even = |shard: &Value| {
            let replicas = shard["replicas"].as_array().unwrap();
            shard["leader"].is_string() && replicas.iter().all(|replica| replica["matched"] == shard["last_log"])
        };
        if shards.as_array().unwrap().iter().all(is_even) { Ok(()) } else { Err(shards.to_string()) }
    })
    .await;
    for node in [2, 3] {
        nodes.program(node).kill().unwrap();
        std::fs::remove_dir_all(nodes.data_dir(node)).unwrap();
    }
    nodes.program(1).kill().unwrap();
    let recover = format!("admin recover-metadata --data-dir {}", nodes.data_dir(1).display());
    let look = nodes.run_with(&binary(), &recover).expect("a look has status 0");
    assert!(look.contains("no changes made") && look.contains(&cluster), "{look}");
    nodes.run_with(&binary(), &format!("{recover} --confirm-cluster {cluster}")).unwrap();
    nodes.begin(1, &binary()).await;
    until("the survivor as metadata leader", TIMEOUT, || nodes.metadata_leader()).await;
    cluster
}

fn finalizing_needs_the_names_of_all_the_lost(nodes: &Nodes) {
    for (flags, part) in [("", "--lost"), (" --lost node-2", "node-3 does not answer"), (" --lost n9", "no node named")]
    {
        // The survivor announces its release a moment after its start.
        until_blocking(part, TIMEOUT, || {
            let refusal = nodes.run(&format!("admin upgrade finalize{flags}")).unwrap_err();
            if refusal.contains(part) { Ok(()) } else { Err(refusal) }
        });
    }
}

fn finalize_without_the_lost(nodes: &Nodes) {
    until_blocking("the end of the upgrade", TIMEOUT, || nodes.run("admin upgrade finalize --lost node-2,node-3"));
}

fn recover_shards(nodes: &Nodes, cluster: &str) {
    // The plan is refused while the survivor opens its replicas.
    until_blocking("a plan", TIMEOUT, || nodes.run("admin recover-shard all"));
    nodes.run(&format!("admin recover-shard all --confirm-cluster {cluster}")).unwrap();
}

async fn start_the_lost_empty(nodes: &mut Nodes) {
    for node in [2, 3] {
        nodes.begin(node, &binary()).await;
    }
}

async fn wait_whole(nodes: &mut Nodes) {
    nodes.wait_ready();
    nodes.wait_level(Level::NEWEST).await;
    nodes.settle().await;
    until_blocking("settings", TIMEOUT, || nodes.run("admin settings"));
}

#[tokio::test]
async fn a_majority_that_is_lost_at_level_1_is_recovered() {
    let Some(kept) = Kept::of_first_release() else { return };
    let mut nodes = Nodes::start(&kept, "three-nodes", &kept.binary());
    let cluster = lose_majority(&mut nodes).await;
    let refusal = nodes.run("admin recover-shard all").unwrap_err();
    assert!(refusal.contains("finish the upgrade first"), "{refusal}");
    finalizing_needs_the_names_of_all_the_lost(&nodes);
    // A supervisor starts the lost nodes earlier than the manual says. One of them joins, and the other one waits.
    start_the_lost_empty(&mut nodes).await;
    until_blocking("a replaced node", TIMEOUT, || {
        let log = nodes.program(1).log();
        if log.contains("replaced a dead node") { Ok(()) } else { Err(log) }
    });
    finalize_without_the_lost(&nodes);
    recover_shards(&nodes, &cluster);
    wait_whole(&mut nodes).await;
    kept.check(&nodes);
}

#[tokio::test]
async fn a_majority_that_is_lost_during_the_upgrade_from_the_third_release_is_recovered() {
    let Some(kept) = Kept::of_third_release() else { return };
    let old = kept.binary();
    let mut nodes = Nodes::found(&[&old, &old, &old]);
    nodes.settle().await;
    let token = write_all(&nodes).await;
    // The lost nodes are one of each release.
    for node in [1, 2] {
        nodes.replace(node, &binary()).await;
    }
    let cluster = lose_majority(&mut nodes).await;
    recover_shards(&nodes, &cluster);
    until("a ready survivor", TIMEOUT, || async { nodes.http(1).try_get("/ready", &[]).await?.success() }).await;
    check_all(&nodes, &token, 2).await;
    finalizing_needs_the_names_of_all_the_lost(&nodes);
    finalize_without_the_lost(&nodes);
    start_the_lost_empty(&mut nodes).await;
    wait_whole(&mut nodes).await;
    check_all(&nodes, &token, 2).await;
}

#[tokio::test]
async fn a_drained_node_is_not_missed_and_returns_only_with_the_new_release() {
    let Some(kept) = Kept::of_third_release() else { return };
    let (old, today) = (kept.binary(), binary());
    let mut nodes = Nodes::found(&[&today, &today, &today, &old]);
    nodes.settle().await;
    until_blocking("settings", TIMEOUT, || nodes.run("admin settings"));
    nodes.run("admin drain node-4 --watch").unwrap();
    let refusal = nodes.run("admin upgrade finalize --lost node-4").unwrap_err();
    assert!(refusal.contains("node-4 runs 0.3.0"), "a node that answers counts: {refusal}");
    nodes.program(4).stop().await;

    let status = nodes.run("admin status").unwrap();
    assert!(status.lines().any(|line| line.starts_with("node-4") && line.contains("drained")), "{status}");
    for check in ["scrub --watch", "ledger --verify", "access", "settings set retention.logs=9d", "upgrade finalize"] {
        let said = nodes.run(&format!("admin {check}")).unwrap();
        assert!(!said.contains("node-4"), "{check}: {said}");
    }
    nodes.run("admin healing").unwrap();
    let http = nodes.http(1);
    let notifications = http.get("/api/v1/notifications", &[]).await.text();
    assert!(!notifications.contains("node-4"), "{notifications}");
    let metrics = http.get("/metrics", &[]).await.text();
    for line in [r#"trine_cluster_drained_node{node_name="node-4"} 1"#, r#"trine_node_info{node_name="node-1"} 1"#] {
        assert!(metrics.contains(line), "{line}");
    }

    let log = nodes.fail(4, &old).await;
    assert!(log.contains(&below_level()), "{log}");
    nodes.replace(4, &today).await;
    nodes.wait_level(Level::NEWEST).await;
}
