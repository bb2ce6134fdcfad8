//! Retention and number of replicas: one node's file changes neither, and operators change both while the nodes run.
use std::time::Duration;

use trine_actors::Retention;
use trine_actors::cluster::{SettingsError, StandDownError};
use trine_actors::meta::{ChangeRecord, ChangeState, SettingsChange};
use trine_store::model::Signal;
use trine_store::shard::CompactionPolicy;
use trine_test_kit::now_ms;

use crate::healing::cluster::{Nodes, PATIENCE, TENANT, until};
use crate::virtual_time;

const MINUTE_MS: i64 = 60_000;
const HOUR_MS: i64 = 60 * MINUTE_MS;
/// Enough for series in every shard.
const SERIES: usize = 8;

fn hour() -> Retention {
    Retention { signals_ms: [HOUR_MS as u64; 3], ..Retention::default() }
}

fn policy() -> CompactionPolicy {
    CompactionPolicy { windows_ms: Vec::new(), ..CompactionPolicy::default() }
}

/// Restarts a node with another file, and returns it once it leads a shard.
async fn restart_leader(nodes: &mut Nodes, retention: Retention, replication_factor: usize) -> usize {
    // The first node by id always gets a shard to lead.
    let leader = (0..nodes.nodes.len()).min_by_key(|node| nodes.nodes[*node].node_id()).unwrap();
    nodes.configs[leader].retention = retention;
    nodes.configs[leader].replication_factor = replication_factor;
    nodes.restart(leader, |_| {}).await;
    // From level 2 on, leaders stay where they are until a node must give one away.
    let other = nodes.configs[(leader + 1) % nodes.nodes.len()].node_name.clone();
    let maintain = async |time| nodes.nodes[leader].maintain(&other, time).await;
    until("another node leads nothing", || async {
        maintain(Duration::from_secs(60)).await.map_or_else(|e| matches!(e, StandDownError::Level(_)), |_| true)
    })
    .await;
    until("the restarted node leads a shard", || async { nodes.led(leader) > 0 }).await;
    drop(maintain(Duration::ZERO).await);
    leader
}

/// Writes series that are five minutes old, and others of another age. Returns their times.
async fn write_both(nodes: &Nodes, age_ms: i64) -> (i64, i64) {
    let (young_ms, old_ms) = (now_ms() - 5 * MINUTE_MS, now_ms() - age_ms);
    for n in 0..SERIES {
        nodes.write_at("young", n, young_ms).await.unwrap();
        nodes.write_at("old", n, old_ms).await.unwrap();
    }
    (young_ms, old_ms)
}

/// Waits until every leader has expired the old series, and checks that the rest is there.
async fn only_old_series_expire(nodes: &Nodes, (young_ms, old_ms): (i64, i64)) {
    until("old series are gone", || async { nodes.ask_at(0, "old", old_ms).await.0 == 0 }).await;
    for node in 0..nodes.nodes.len() {
        assert_eq!(nodes.ask_at(node, "young", young_ms).await, (SERIES, Vec::new()), "node {node}");
    }
}

#[test]
fn one_file_neither_deletes_data_nor_takes_replicas_away() {
    virtual_time::run(async {
        let mut nodes = Nodes::start_keeping(3, policy(), hour()).await;
        let short = Retention { signals_ms: [MINUTE_MS as u64; 3], ..Retention::default() };
        let other = restart_leader(&mut nodes, short, 1).await;
        let times = write_both(&nodes, 2 * HOUR_MS).await;
        only_old_series_expire(&nodes, times).await;
        for status in nodes.nodes.iter().map(|node| node.own_status()) {
            let voters: Vec<usize> = status.replicas.iter().map(|replica| replica.voters.len()).collect();
            assert_eq!(voters, [3; 3], "every group has all its voters");
        }
        assert!(nodes.led(other) > 0, "it still leads");
        let change = || SettingsChange::parse(None, [("retention.logs", "1d")]).unwrap();
        for node in &nodes.nodes {
            let refused = node.change_settings(change()).await.unwrap_err();
            assert!(matches!(refused, SettingsError::Unfinished(_)), "{refused}");
            assert!(refused.to_string().starts_with("finish the upgrade first: "), "{refused}");
            assert_eq!(node.retention_ms(TENANT, Signal::Logs), None);
        }
        nodes.stop().await;
    });
}

/// Changes a setting through a node, and returns the change once it is known there.
pub(super) async fn set(nodes: &Nodes, node: usize, name: &str, value: &str) -> ChangeRecord {
    let change = SettingsChange::parse(None, [(name, value)]).unwrap();
    trine_test_kit::until("the change is taken", PATIENCE, || async {
        match nodes.nodes[node].change_settings(change.clone()).await {
            // A node that has just started asks the others for their clocks first.
            Err(error @ SettingsError::NoClock) => Err(error.to_string()),
            taken => Ok(taken.unwrap().record),
        }
    })
    .await
}

/// Waits until every node keeps metrics for this time.
async fn in_force_everywhere(nodes: &Nodes, kept_ms: i64) {
    for node in &nodes.nodes {
        let kept = || node.retention_ms(TENANT, Signal::Metrics);
        until("the retention is in force", || async { kept() == Some(kept_ms as u64) }).await;
    }
}

#[test]
fn settings_are_in_force_on_every_node_and_deletions_can_be_undone() {
    virtual_time::run(async {
        let mut nodes = Nodes::start_release(3, policy(), Retention::default(), "test+level.2").await;
        nodes.nodes[2].settings().await.expect("a request right after the start waits for the settings");
        in_force_everywhere(&nodes, 0).await;
        let times = write_both(&nodes, 2 * HOUR_MS).await;
        let flushed = nodes.nodes[0].flush().await;
        assert!(flushed.errors.is_empty(), "{:?}", flushed.errors);

        let change = set(&nodes, 0, "retention.metrics", "1h").await;
        assert_eq!((change.state, change.due_ms - change.made_ms), (ChangeState::Waiting, HOUR_MS as u64));
        assert!(change.frees_bytes > 0, "{change:?}");
        let undone = nodes.nodes[1].undo_settings(change.id).await.unwrap();
        assert_eq!(undone.state, ChangeState::Undone);

        assert_eq!(set(&nodes, 1, "retention.delay", "1s").await.state, ChangeState::InForce);
        assert_eq!(nodes.ask_at(0, "old", times.1).await, (SERIES, Vec::new()), "nothing was deleted yet");
        let change = set(&nodes, 2, "retention.metrics", "1h").await;
        assert_eq!((change.state, change.due_ms - change.made_ms), (ChangeState::Waiting, 1000));
        in_force_everywhere(&nodes, HOUR_MS).await;
        only_old_series_expire(&nodes, times).await;

        let short = Retention { signals_ms: [MINUTE_MS as u64; 3], ..Retention::default() };
        restart_leader(&mut nodes, short, 1).await;
        set(&nodes, 0, "retention.metrics", "30m").await;
        let times = write_both(&nodes, 45 * MINUTE_MS).await;
        only_old_series_expire(&nodes, times).await;
        in_force_everywhere(&nodes, HOUR_MS / 2).await;
        assert!(nodes.nodes.iter().all(|node| node.replication_factor() == 3));
        nodes.stop().await;
    });
}
