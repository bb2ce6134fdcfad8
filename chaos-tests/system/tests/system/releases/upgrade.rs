//! From the first release to today's: each node can go back until the upgrade is finalised.
use serde_json::json;

use crate::http::Reply;
use crate::kept::{Kept, Nodes};
use crate::until::until;
use crate::{PATIENCE, today};

async fn finalize(nodes: &Nodes, node: usize) -> Reply {
    let http = nodes.http().nth(node - 1).unwrap();
    http.post("/admin/v1/upgrade/finalize", &[], Vec::new()).await
}

async fn backups_recoveries_and_splits_are_refused(nodes: &Nodes) {
    let http = nodes.http().next().unwrap();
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

#[tokio::test]
async fn an_upgrade_can_be_taken_back_until_it_is_finalised() {
    let Some(kept) = Kept::of_first_release() else { return };
    let old = kept.old_binary();
    let nodes = Nodes::start(&kept, "three-nodes", &old);
    for node in [1, 2] {
        nodes.replace(node, today()).await;
    }
    // A node announces its release a moment after its start.
    until("the refusal that names the last old node", PATIENCE, || async {
        let refused = finalize(&nodes, 1).await;
        assert_eq!(refused.status, 409, "{}", refused.text());
        if refused.text().contains("upgrade first: node-3 runs 0.1.0") { Ok(()) } else { Err(refused.text()) }
    })
    .await;
    // Settings belong to the new level. The new nodes refuse them alike, whichever release leads the metadata.
    until("refusals of both new nodes that name the last old one", PATIENCE, || async {
        for http in nodes.http().take(2) {
            let undo = http.post("/admin/v1/settings/changes/1/undo", &[], Vec::new()).await;
            for refused in [http.get("/admin/v1/settings", &[]).await, undo] {
                assert_eq!(refused.status, 409, "{}", refused.text());
                if !refused.text().contains("upgrade first: node-3 runs 0.1.0") {
                    return Err(refused.text());
                }
            }
        }
        Ok(())
    })
    .await;
    backups_recoveries_and_splits_are_refused(&nodes).await;
    nodes.replace(1, &old).await;
    kept.check(&nodes);
    for node in [3, 1] {
        nodes.replace(node, today()).await;
    }
    kept.check(&nodes);
    until("the end of the upgrade", PATIENCE, || async {
        let reply = finalize(&nodes, 2).await;
        if reply.status == 200 { Ok(()) } else { Err(reply.text()) }
    })
    .await;
    until("the new level on every node", PATIENCE, || async {
        for http in nodes.http() {
            let cluster = http.try_get("/admin/v1/cluster", &[]).await?.success()?.json();
            if cluster["feature_level"] != 2 {
                return Err(cluster.to_string());
            }
        }
        Ok(())
    })
    .await;
    kept.check(&nodes);
    until("settings on every node", PATIENCE, || async {
        for http in nodes.http() {
            let settings = http.try_get("/admin/v1/settings", &[]).await?.success()?.json();
            assert_eq!(settings["cluster"]["replication_factor"], "3", "{settings}");
        }
        Ok(())
    })
    .await;
    // The first release ends at once and changes nothing.
    nodes.fail(1, &old).await;
    nodes.replace(1, today()).await;
    kept.check(&nodes);
}
