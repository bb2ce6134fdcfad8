//! Clusters with nodes of an earlier release and of today's: each node can go back until the upgrade is finalised.
use std::collections::BTreeSet;
use std::path::Path;

use serde_json::json;
use trine_store::level::Level;
use trine_test_kit::{binary, until, until_blocking};

use super::kept::{Kept, Nodes};
use super::{TIMEOUT, below_level, refused};
use crate::operations::zones::{under_writes, until_applied};

const LAST_OLD_NODE: &str = "upgrade first: node-3 runs";

/// Settings belong to level 2. The new nodes refuse them alike, whichever release leads the metadata.
async fn settings_are_refused(nodes: &Nodes) {
    until("refusals of both new nodes that name the last old one", TIMEOUT, || async {
        for http in nodes.all_http().take(2) {
            let undo = http.post("/admin/v1/settings/changes/1/undo", &[], Vec::new()).await;
            for refused in [http.get("/admin/v1/settings", &[]).await, undo] {
                assert_eq!(refused.status, 409, "{}", refused.text());
                if !refused.text().contains(LAST_OLD_NODE) {
                    return Err(refused.text());
                }
            }
        }
        Ok(())
    })
    .await;
}

async fn backups_recoveries_and_splits_are_refused(nodes: &Nodes) {
    let http = nodes.http(1);
    let dir = tempfile::tempdir().unwrap();
    let cluster = http.json("/admin/v1/cluster", &[]).await["id"].take();
    let mut requests = vec![("restore/confirm", json!({})), ("recovery", json!({"confirm_cluster": cluster}))];
    for dry_run in [false, true] {
        requests.extend([
            ("operations", json!({"kind": "backup", "to": dir.path(), "dry_run": dry_run})),
            ("operations", json!({"kind": "verify", "from": dir.path(), "dry_run": dry_run})),
            ("operations", json!({"kind": "restore", "from": dir.path(), "dry_run": dry_run})),
            ("operations", json!({"kind": "split", "shard": 1, "dry_run": dry_run})),
        ]);
    }
    for (path, body) in requests {
        let refused = http.post(&format!("/admin/v1/{path}"), &[], body.to_string().into()).await;
        assert!(refused.status == 409 && refused.text().contains("upgrade first"), "{path} {body}: {}", refused.text());
    }
    assert_eq!(http.get("/admin/v1/recovery", &[]).await.status, 409);
    assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 0, "a refused backup has written");
}

/// Nodes of both releases copy their shards into one backup, and the old one reads it.
fn a_backup_is_made_together(nodes: &Nodes, old: &Path) {
    let dir = tempfile::tempdir().unwrap();
    nodes.run(&format!("backup create --to {}", dir.path().display())).unwrap();
    let verifying = Nodes::found(&[old]);
    verifying.run(&format!("backup verify --from {}", dir.path().display())).unwrap();
}

/// Moves the three nodes of `kept` from the release `from` to today's, with one step back.
async fn upgrade(kept: &Kept, from: &Kept) {
    let (old, today) = (from.binary(), binary());
    let last_old_node = format!("{LAST_OLD_NODE} {}", from.release());
    let mut nodes = Nodes::start(kept, "three-nodes", &old);
    for node in [1, 2] {
        nodes.replace(node, &today).await;
    }
    // A node announces its release a moment after its start.
    until("the refusal that names the last old node", TIMEOUT, || async {
        let refused = nodes.try_finalize(1).await;
        assert_eq!(refused.status, 409, "{}", refused.text());
        if refused.text().contains(&last_old_node) { Ok(()) } else { Err(refused.text()) }
    })
    .await;
    if kept.level == Level::FIRST {
        settings_are_refused(&nodes).await;
        backups_recoveries_and_splits_are_refused(&nodes).await;
    } else {
        a_backup_is_made_together(&nodes, &old);
    }
    nodes.replace(1, &old).await;
    kept.check(&nodes);
    for node in [3, 1] {
        nodes.replace(node, &today).await;
    }
    kept.check(&nodes);
    nodes.finalize(2).await;
    kept.check(&nodes);
    for http in nodes.all_http() {
        let settings = until("settings on every node", TIMEOUT, || http.try_json("/admin/v1/settings", &[])).await;
        assert_eq!(settings["cluster"]["replication_factor"], "3", "{settings}");
        let forwarding = until("the settings of level 3", TIMEOUT, || async {
            let settings = http.try_json("/admin/v1/settings", &[]).await?;
            settings["cluster"].get("remote_write.enabled").cloned().ok_or(settings.to_string())
        });
        if kept.level >= Level::THIRD {
            assert_eq!(forwarding.await, "true", "a cluster of 0.3.0 keeps its defaults");
            continue;
        }
        assert_eq!(forwarding.await, "false", "0.2.0 has ignored remote_write");
        let filtered = http.get("/api/v1/query", &[("query", "up{__promql__=`x`}")]).await.text();
        assert!(filtered.contains(r#""result":[]"#), "{filtered}");
        let mcp = http.post("/api/mcp", &[], Vec::new()).await;
        assert!(mcp.status == 404 && mcp.text().contains("mcp.enabled=true"), "{}", mcp.text());
    }
    // An earlier release ends at once and changes nothing.
    if kept.level == Level::FIRST {
        nodes.fail(1, &kept.binary()).await;
    }
    nodes.fail(1, &old).await;
    nodes.replace(1, &today).await;
    kept.check(&nodes);
}

#[tokio::test]
async fn an_upgrade_can_be_taken_back_until_it_is_finalised() {
    let Some(kept) = Kept::of_third_release() else { return };
    upgrade(&kept, &kept).await;
}

#[tokio::test]
async fn an_upgrade_may_skip_the_third_release() {
    let Some(kept) = Kept::of_second_release() else { return };
    upgrade(&kept, &kept).await;
}

#[tokio::test]
async fn a_cluster_at_level_1_refuses_later_features_until_it_is_finalised() {
    let (Some(first), Some(second)) = (Kept::of_first_release(), Kept::of_second_release()) else { return };
    upgrade(&first, &second).await;
}

/// Every node refuses a request with the same status, whichever release it runs and whichever the leader of the metadata.
#[tokio::test]
async fn both_releases_work_in_one_cluster() {
    let Some(kept) = Kept::of_third_release() else { return };
    let today = binary();
    let mut nodes = Nodes::start(&kept, "three-nodes", &kept.binary());
    nodes.replace(2, &today).await;
    kept.check(&nodes);

    let mut statuses = BTreeSet::new();
    let mut led = BTreeSet::new();
    // A node that restarts loses the lead, so that sooner or later each release has had it.
    loop {
        let leader = until("a leader of the metadata", TIMEOUT, || nodes.metadata_leader()).await;
        if led.insert(nodes.runs(leader, &today)) {
            statuses.extend(refused::statuses(&nodes).await);
        }
        if led.len() == 2 {
            break;
        }
        nodes.restart(leader).await;
    }
    assert_eq!(statuses.len(), 1, "{statuses:#?}");
}

#[tokio::test]
async fn founders_of_both_releases_begin_at_the_old_level_and_the_new_one_refuses_an_old_node() {
    let Some(kept) = Kept::of_third_release() else { return };
    let (old, today) = (kept.binary(), binary());
    let mut nodes = Nodes::found(&[&today, &today, &old]);
    nodes.wait_level(kept.level).await;
    nodes.replace(3, &today).await;
    nodes.finalize(1).await;
    let newcomer = nodes.spawn_newcomer(&old);
    until_blocking("the reason in the old node's log", TIMEOUT, || {
        let log = newcomer.log();
        if log.contains(&below_level()) { Ok(()) } else { Err(log) }
    });
    let listed = nodes.http(1).json("/admin/v1/upgrade", &[]).await;
    assert_eq!(listed["nodes"].as_array().unwrap().len(), 3, "{listed}");
}

/// Finalising replaces every connection between zones.
#[tokio::test]
async fn compression_between_zones_begins_with_finalising_and_fails_no_write() {
    let Some(kept) = Kept::of_third_release() else { return };
    let (old, today) = (kept.binary(), binary());
    let mut nodes = Nodes::found(&[&old, &old, &old]);
    let all: Vec<_> = nodes.all_http().collect();
    nodes.wait_level(kept.level).await;
    for node in 1..=3 {
        nodes.set(node, &[&format!("node.zone=\"zone-{node}\"")]);
        nodes.replace(node, &today).await;
    }
    under_writes(&all, async {
        // Below level 4, a connection does not tell its zone.
        until_applied(&all, "unknown", "plain").await;
        nodes.finalize(1).await;
        until_applied(&all, "other", "compressed").await;
    })
    .await;
}
