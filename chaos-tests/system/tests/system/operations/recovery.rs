//! Guards against an operator's slips, and alerts. `releases::absent` has the recovery of a majority during an upgrade.
use std::process::Command;
use std::time::Duration;

use serde_json::{Value, json};
use trine_test_kit::{Cluster, binary, now_ns, output_of, until};

const TIMEOUT: Duration = Duration::from_secs(30);

#[tokio::test]
async fn a_replica_goes_into_a_zone_that_has_one_only_by_force() {
    let cluster = Cluster::builder(4).start().await;
    let http = &cluster.http;
    let admin = |line: &str| {
        output_of(Command::new(binary()).arg("admin").args(line.split(' ')).env("TRINE_URL", &cluster.url))
    };
    until("settings", TIMEOUT, || http.try_json("/admin/v1/settings", &[])).await;
    admin("settings set balance.mode=off");
    cluster.settle().await;
    let shards = http.json("/admin/v1/shards", &[]).await;
    let holders = [0, 1, 2].map(|n| shards[0]["replicas"][n]["node"].as_str().unwrap());
    let free = ["node-1", "node-2", "node-3", "node-4"].into_iter().find(|name| !holders.contains(name)).unwrap();
    for (node, zone) in holders.into_iter().chain([free]).zip(["a", "b", "c", "c"]) {
        admin(&format!("configure-node {node} --zone {zone}"));
    }
    until("the zones", TIMEOUT, || async {
        let nodes = http.try_json("/admin/v1/nodes", &[]).await?;
        if nodes.as_array().unwrap().iter().all(|node| node["zone"] != "") { Ok(()) } else { Err(nodes.to_string()) }
    })
    .await;

    let moved =
        |from: &str, key: &str, value: Value| json!({"kind": "move", "shard": 0, "from": from, "to": free, key: value});
    for (request, status, part) in [
        (moved(holders[0], "dry_run", true.into()), 409..410, "force"),
        (moved(holders[0], "dry_run", false.into()), 409..410, "force"),
        (json!({"kind": "replace", "nodes": [holders[0]], "by": free}), 409..410, "zone"),
        (moved(holders[2], "dry_run", true.into()), 200..300, "planned"),
        (json!({"kind": "repair", "force": true}), 400..401, "only move and replace"),
        (moved(holders[0], "force", true.into()), 200..300, "move"),
    ] {
        let reply = http.post("/admin/v1/operations", &[], request.to_string().into()).await;
        assert!(status.contains(&reply.status) && reply.text().contains(part), "{request}: {}", reply.text());
    }
}

#[tokio::test]
async fn a_panic_in_the_search_for_expired_data_is_counted() {
    let cluster = Cluster::builder(1).env("TRINE_TEST_BUG", "expiry-panics").start().await;
    let lines = json!({"streams": [{"stream": {"app": "a"}, "values": [[now_ns().to_string(), "line"]]}]});
    let headers = [("Content-Type", "application/json")];
    cluster.http.post("/loki/api/v1/push", &headers, lines.to_string().into()).await.success().unwrap();
    until("a counted failure", TIMEOUT, || async {
        let metrics = cluster.http.try_get("/metrics", &[]).await?.text();
        let count = metrics.lines().find_map(|line| line.strip_prefix("trine_store_expiries_failed_total ")).unwrap();
        if count.parse::<f64>().unwrap() > 0.0 { Ok(()) } else { Err(count.to_owned()) }
    })
    .await;
}

#[test]
fn alerts_fire_for_trouble_but_not_for_a_drained_node() {
    let series = [
        (r#"trine_node_ready{instance="dead"}"#, "1x120"),
        (r#"trine_node_info{instance="dead", node_name="n3"}"#, "1x120"),
        (r#"trine_node_ready{instance="drained"}"#, "1x120"),
        (r#"trine_node_info{instance="drained", node_name="n4"}"#, "1x120"),
        (r#"trine_cluster_drained_node{instance="other", node_name="n4"}"#, "_x121 1x20"),
        (r#"trine_store_expiries_failed_total{instance="other"}"#, "0+1x140"),
        (r#"trine_node_clock_jump_seconds{instance="other"}"#, "-3600x140"),
        (r#"trine_node_clock_jump_seconds{instance="healed"}"#, "3600x100 0x39"),
        ("trine_store_size_limit_waiting", "1x140"),
        (r#"trine_store_new_blocks_total{instance="other", origin="refused"}"#, "0x100 1x39"),
        (r#"trine_store_new_blocks_total{instance="healed", origin="refused"}"#, "0x10 1x129"),
        (r#"trine_store_new_blocks_total{instance="healed", origin="late"}"#, "0+1x140"),
        (r#"trine_shard_at_risk{shard="1"}"#, "0x140"),
        (r#"trine_shard_at_risk{shard="2"}"#, "1x140"),
        (r#"trine_cluster_slow_node{instance="other", node_name="n5", cause="disk"}"#, "1x140"),
        (r#"trine_cluster_slow_node{instance="healed", node_name="n5", cause="disk"}"#, "1x140"),
        (r#"trine_cluster_slow_node{instance="other", node_name="n6", cause="cpu"}"#, "1x120"),
        ("trine_backup_damaged_files", "2x140"),
        ("trine_backup_archive_failed", "1x140"),
        // The clock of the test begins at 0, so these are 5 and 20 days.
        ("trine_certificate_expiry_time_seconds", "432000x140"),
        (r#"trine_token_expiry_time_seconds{token="soon"}"#, "432000x140"),
        (r#"trine_token_expiry_time_seconds{token="later"}"#, "1728000x140"),
    ];
    let firing = [
        r#"{alertname="TrineNodeGone", instance="dead"}"#,
        r#"{alertname="TrineExpiryFails", instance="other"}"#,
        r#"{alertname="TrineClockJumped", instance="other"}"#,
        r#"{alertname="TrineSizeLimitWaits"}"#,
        r#"{alertname="TrineBlockRefused", instance="other"}"#,
        r#"{alertname="TrineShardAtRisk", shard="2"}"#,
        r#"{alertname="TrineNodeSlow", cause="disk"}"#,
        r#"{alertname="TrineBackupDamaged"}"#,
        r#"{alertname="TrineBackupArchiveFailed"}"#,
        r#"{alertname="TrineCertificateExpiresSoon"}"#,
        r#"{alertname="TrineTokenExpiresSoon", token="soon"}"#,
    ];
    let test = json!({
        "rule_files": [concat!(env!("CARGO_MANIFEST_DIR"), "/../../deploy/alerts/trine.yaml")],
        "evaluation_interval": "5m",
        "tests": [{
            "interval": "1m",
            "input_series": series.map(|(series, values)| json!({"series": series, "values": values})),
            "promql_expr_test": [{
                "expr": r#"sum by (alertname, cause, instance, shard, token) (ALERTS{alertstate="firing"})"#,
                "eval_time": "140m",
                "exp_samples": firing.map(|labels| json!({"labels": labels, "value": 1})),
            }],
        }],
    });
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, format!("{test:#}")).unwrap();
    output_of(Command::new(binary()).args(["rules", "test"]).arg(file.path()));
}
