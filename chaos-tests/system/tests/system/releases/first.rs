//! Today's commands and nodes meet release 0.1.0.
use trine_test_kit::{binary, until_blocking};

use super::TIMEOUT;
use super::kept::{Kept, Nodes};

const REASON: &str = "never runs beside 0.1.0";

#[tokio::test]
async fn commands_name_the_first_release_and_nodes_never_run_beside_it() {
    let Some(kept) = Kept::of_first_release() else { return };
    let (old, today) = (kept.binary(), binary());
    let mut nodes = Nodes::found(&[&old, &old, &old]);
    nodes.settle().await;
    let dir = tempfile::tempdir().unwrap();
    for command in ["status", "healing", &format!("export-metadata --out {}/export", dir.path().display())] {
        nodes.run_with(&today, &format!("admin {command}")).unwrap();
    }
    for command in ["admin may-stop node-2", "admin upgrade", "admin settings", "admin drain node-2", "backup list"] {
        let refusal = nodes.run_with(&today, command).unwrap_err();
        assert!(refusal.contains("runs 0.1.0, which does not have this command"), "{command}: {refusal}");
    }

    // The node that comes later ends, and can go on with the other release.
    let mut newcomer = nodes.spawn_newcomer(&today);
    until_blocking("the end of a new node", TIMEOUT, || newcomer.status().unwrap().ok_or(newcomer.log()));
    for log in [newcomer.log(), nodes.fail(3, &today).await] {
        assert!(log.contains(REASON), "{log}");
    }
    nodes.replace(3, &old).await;

    (1..=3).for_each(|node| nodes.program(node).kill().unwrap());
    for node in 1..=3 {
        nodes.begin(node, &today).await;
    }
    nodes.wait_ready();
    let log = nodes.fail(3, &old).await;
    assert!(log.contains("does not know feature level 2"), "{log}");
    until_blocking("the reason in a new node's log", TIMEOUT, || {
        let log = nodes.program(1).log();
        if log.contains(REASON) { Ok(()) } else { Err(log) }
    });
    nodes.replace(3, &today).await;
}
