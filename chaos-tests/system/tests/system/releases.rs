//! Earlier releases: today's build opens their data whole, keeps their interfaces, and can be taken back to the last one.
//!
//! The data, the old binaries and the expected answers lie outside of the repository, in `compat`.
mod absent;
mod back;
mod first;
pub(crate) mod kept;
mod refused;
mod rights;
mod services;
mod upgrade;

use std::collections::BTreeSet;
use std::process::Command;
use std::time::Duration;

use trine_store::level::Level;
use trine_test_kit::{Turn, binary, output_of, until_blocking};

use self::kept::{Kept, Nodes, TIER_ANSWERS};
use crate::peers::deleted_traces::{push_spans, until_deletions};

const TIMEOUT: Duration = Duration::from_secs(90);
/// A time between the two kept backups.
const RESTORE_AT: &str = "2026-12-04T12:38:31Z";

/// The words with which a finalised cluster refuses a node of an earlier release.
fn below_level() -> String {
    format!("does not know feature level {}", Level::NEWEST.number())
}

/// Returns the nodes, which keep the level of their data.
async fn open_whole(kept: &Kept, archive: &str) -> Nodes {
    let nodes = Nodes::start(kept, archive, &binary());
    kept.check(&nodes);
    nodes.wait_level(kept.level).await;
    nodes
}

/// The data is also whole once the cluster has risen to today's level and has sealed it.
async fn open_whole_and_rise(kept: &Kept) {
    let mut nodes = open_whole(kept, "one-node").await;
    nodes.finalize(1).await;
    nodes.flush().await;
    nodes.restart(1).await;
    kept.check(&nodes);
}

#[tokio::test]
async fn data_of_one_node_of_the_first_release_opens_whole() {
    let Some(kept) = Kept::of_first_release() else { return };
    open_whole_and_rise(&kept).await;
}

#[tokio::test]
async fn data_of_one_node_of_the_second_release_opens_whole() {
    let Some(kept) = Kept::of_second_release() else { return };
    open_whole_and_rise(&kept).await;
}

#[tokio::test]
async fn data_of_three_nodes_of_the_first_release_opens_whole() {
    let Some(kept) = Kept::of_first_release() else { return };
    open_whole(&kept, "three-nodes").await;
}

#[tokio::test]
async fn data_of_three_nodes_of_the_second_release_opens_whole() {
    let Some(kept) = Kept::of_second_release() else { return };
    open_whole(&kept, "three-nodes").await;
}

#[tokio::test]
async fn data_of_one_node_of_the_third_release_opens_whole() {
    let Some(kept) = Kept::of_third_release() else { return };
    open_whole_and_rise(&kept).await;
}

#[tokio::test]
async fn data_of_three_nodes_of_the_third_release_opens_whole() {
    let Some(kept) = Kept::of_third_release() else { return };
    open_whole(&kept, "three-nodes").await;
}

#[tokio::test]
async fn the_tier_of_three_nodes_of_the_third_release_opens_whole() {
    let Some(kept) = Kept::of_third_release() else { return };
    let nodes = open_whole(&kept, "tier").await;
    nodes.finalize(1).await;
    kept.ask(&nodes, "tier-answers.jsonl").unwrap();
}

#[tokio::test]
async fn a_cluster_is_rebuilt_from_the_bucket_of_the_third_release() {
    let Some(kept) = Kept::of_third_release() else { return };
    let dir = tempfile::tempdir().unwrap();
    kept.unpack("tier", dir.path());
    let bucket = format!("file://{}/bucket", dir.path().display());
    let mut nodes = Nodes::found(&[&binary()]);
    nodes.set(1, &[&format!("object_store.url={bucket}")]);
    nodes.restart(1).await;
    restore(&kept, &nodes, &bucket, "", &TIER_ANSWERS);
}

#[test]
fn explain_asks_to_upgrade_a_node_of_the_second_release() {
    let Some(kept) = Kept::of_second_release() else { return };
    let refusal = Nodes::found(&[&kept.binary()]).run_with(&binary(), "explain --service a").unwrap_err();
    assert!(refusal.contains("needs a release after 0.2.0"), "{refusal}");
}

#[tokio::test]
async fn deletions_of_traces_and_saving_rules_wait_for_the_end_of_the_upgrade() {
    let Some(kept) = Kept::of_second_release() else { return };
    let mut nodes = Nodes::found(&[&kept.binary()]);
    nodes.wait_level(kept.level).await;
    push_spans(&nodes.http(1), "a", 1).await;
    let delete = "delete traces 1 --tenant a";
    let saving = [
        "keep add errors --traces {status=error} --no-wait --tenant a",
        "keep trace 2 --tenant a",
        "drop add gc --metrics go_gc --force --tenant a",
    ];
    let usage = "usage --json --tenant a";
    for line in [delete, saving[0], saving[2], usage] {
        let refusal = nodes.run_with(&binary(), line).unwrap_err();
        assert!(refusal.contains("needs a release after 0.2.0"), "{line}: {refusal}");
    }
    nodes.replace(1, &binary()).await;
    until_deletions(&nodes.http(1)).await;
    for line in saving.into_iter().chain([delete]) {
        let refusal = nodes.run(line).unwrap_err();
        assert!(refusal.contains("finish the upgrade first"), "{line}: {refusal}");
    }
    let warns = || nodes.run(usage).unwrap().contains("before the upgrade is finalised");
    assert!(warns());
    nodes.finalize(1).await;
    assert!(!warns());
    for line in saving {
        nodes.run(line).expect(line);
    }
    let receipt = nodes.run(delete).unwrap();
    assert!(receipt.contains("Deleted 1 trace with 1 span"), "{receipt}");
    assert_eq!(nodes.http(1).get_with("/api/traces/1", &[], &[("x-scope-orgid", "a")]).await.status, 404);
}

/// Verifies and restores a backup, and checks the answers of some files besides the usual ones.
fn restore(kept: &Kept, nodes: &Nodes, from: &str, flags: &str, answers: &[&str]) {
    nodes.run(&format!("backup verify --from {from}")).unwrap();
    nodes.run(format!("backup restore --from {from} {flags}").trim_end()).unwrap();
    nodes.run("backup confirm").unwrap();
    for file in answers {
        // Restored settings and tokens are in force a moment later.
        until_blocking(file, TIMEOUT, || kept.ask(nodes, file));
    }
    kept.check(nodes);
}

fn restore_backup(kept: &Kept) {
    let dir = tempfile::tempdir().unwrap();
    kept.unpack("backup", dir.path());
    let from = format!("{}/backup", dir.path().display());
    restore(kept, &Nodes::found(&[&binary()]), &from, &format!("--at {RESTORE_AT}"), &["backup-answers.jsonl"]);
}

#[test]
fn a_backup_of_the_second_release_is_restored() {
    let Some(kept) = Kept::of_second_release() else { return };
    restore_backup(&kept);
}

#[test]
fn a_backup_of_the_third_release_is_restored() {
    let Some(kept) = Kept::of_third_release() else { return };
    restore_backup(&kept);
}

#[test]
fn the_agent_takes_over_the_state_of_earlier_releases() {
    let _turn = Turn::take_blocking(1);
    for kept in [Kept::of_second_release(), Kept::of_third_release()].into_iter().flatten() {
        output_of(Command::new(kept.script("agent.py")).arg(binary()).arg(&kept.folder));
    }
}

#[test]
fn the_chart_has_all_values_of_the_third_release() {
    let Some(kept) = Kept::of_third_release() else { return };
    let chart = concat!(env!("CARGO_MANIFEST_DIR"), "/../../deploy/helm");
    output_of(Command::new(kept.script("chart.py")).arg(chart).arg(kept.folder.join("chart-values.txt")));
}

#[test]
fn no_interface_of_an_earlier_release_is_missing() {
    let releases = [Kept::of_first_release(), Kept::of_second_release(), Kept::of_third_release()];
    let [Some(first), Some(second), Some(third)] = &releases else { return };
    let lists = [first, second, third].map(|kept| std::fs::read_to_string(kept.folder.join("interfaces.txt")).unwrap());
    let all: BTreeSet<&str> = lists.iter().flat_map(|list| list.lines()).collect();
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, Vec::from_iter(all).join("\n")).unwrap();
    let _turn = Turn::take_blocking(1);
    output_of(Command::new(second.script("interfaces.py")).arg(binary()).arg(file.path()));
}
