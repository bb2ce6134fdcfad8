//! Damaged metadata, on one node and on all of them.
use std::fs;

use trine_test_kit::{binary, until_blocking};

use super::site::{Site, TIMEOUT};

/// Makes a token, and waits until a node's spare export has it.
fn add_token(site: &Site, n: usize) {
    site.run("admin token create before-the-damage --scope admin");
    until_blocking("a recent spare export", TIMEOUT, || {
        let spare = fs::read(site.path(n, "metadata.spare")).map_err(|error| error.to_string())?;
        String::from_utf8_lossy(&spare).contains("before-the-damage").then_some(()).ok_or_else(String::new)
    });
}

#[tokio::test]
async fn one_command_recovers_a_cluster_that_is_damaged_on_every_node() {
    let mut site = Site::with_data(3, &binary()).await;
    add_token(&site, 0);
    site.kill_all();
    site.damage_log(0);
    fs::remove_dir_all(site.path(1, "meta")).unwrap();
    fs::write(site.path(2, "identity"), "damaged").unwrap();
    site.spawn_all(&binary());
    for n in 0..3 {
        site.wait_text(n, "/ready", "recover-metadata").await;
        assert_eq!(fs::read_dir(site.path(n, "shards")).unwrap().count(), 4);
    }
    site.kill_all();
    site.recover(0, "");
    site.spawn_all(&binary());
    site.write().await;
    site.check_one_metadata().await;
    site.wait_text(2, "/admin/v1/tokens", "before-the-damage").await;
}

#[tokio::test]
async fn a_single_node_names_the_command_and_recovers() {
    let mut site = Site::with_data(1, &binary()).await;
    add_token(&site, 0);
    site.kill_all();
    fs::remove_dir_all(site.path(0, "meta")).unwrap();
    fs::remove_file(site.path(0, "identity")).unwrap();
    site.spawn(0);
    let end = until_blocking("the end", TIMEOUT, || site.program(0).ended().ok_or_else(String::new));
    assert!(site.program(0).log().contains("recover-metadata --data-dir"), "{end}");
    site.kill_all();
    site.recover(0, "");
    site.spawn(0);
    site.write().await;
    site.wait_text(0, "/admin/v1/tokens", "before-the-damage").await;
}

#[tokio::test]
async fn the_shards_add_the_nodes_and_splits_that_an_old_export_lacks() {
    let mut site = Site::new(3, &binary()).await;
    let seeds = [site.nodes[0].addresses.gossip];
    site.nodes = site.nodes.drain(..).zip([1, 0, 0]).map(|(node, expect)| node.join(&seeds, expect)).collect();
    site.spawn(0);
    site.wait_ready(0).await;
    let export = site.dir.path().join("export");
    site.run(&format!("admin export-metadata --output {}", export.display()));
    site.spawn_all(&binary());
    site.settle().await;
    site.write().await;
    site.run("admin split 1 --into 3");
    site.settle().await;
    site.write().await;
    site.kill_all();
    for n in 0..3 {
        fs::remove_dir_all(site.path(n, "meta")).unwrap();
        fs::remove_file(site.path(n, "metadata.spare")).unwrap();
    }
    site.recover(0, &format!("--from {}", export.display()));
    site.spawn_all(&binary());
    site.write().await;
    site.wait_text(1, "/admin/v1/cluster", "\"shards_count\":6").await;
}

#[tokio::test]
async fn a_recovery_on_every_node_makes_one_cluster() {
    let mut site = Site::with_data(3, &binary()).await;
    site.kill_all();
    for n in 0..3 {
        site.damage_log(n);
        site.recover(n, "");
    }
    site.spawn_all(&binary());
    site.write().await;
    site.check_one_metadata().await;
}

#[tokio::test]
async fn a_node_sets_its_data_aside_only_while_the_others_have_it() {
    let mut site = Site::with_data(3, &binary()).await;
    let first = site.identity(2, "node_id");
    site.kill(2);
    site.damage_log(2);
    site.spawn(2);
    site.write().await;
    let second = site.identity(2, "node_id");
    assert_ne!(second, first);
    assert!(fs::read_to_string(site.path(2, "quarantine/000001/identity")).unwrap().contains(&first));

    // With another node's shards gone, the third node alone has no majority of any shard.
    site.settle().await;
    site.kill_all();
    fs::remove_dir_all(site.path(1, "shards")).unwrap();
    site.damage_log(2);
    site.spawn_all(&binary());
    site.write().await;
    assert_eq!(site.identity(2, "node_id"), second);
    site.check_one_metadata().await;
}

#[tokio::test]
async fn empty_nodes_found_no_cluster_beside_the_last_copy() {
    let mut site = Site::with_data(3, &binary()).await;
    let cluster = site.identity(2, "cluster");
    add_token(&site, 2);
    site.kill_all();
    for path in [site.path(0, ""), site.path(1, ""), site.path(2, "meta")] {
        fs::remove_dir_all(path).unwrap();
    }
    site.spawn_all(&binary());
    until_blocking("a refusal to found", TIMEOUT, || {
        let log = site.program(0).log();
        if log.contains("n2 waits for cluster") { Ok(()) } else { Err(log) }
    });
    site.kill_all();
    site.recover(2, "");
    site.spawn(2);
    site.wait_text(2, "/ready", "has a leader").await;
    site.run(&format!("admin recover-shard all --confirm-cluster {cluster} --url {}", site.nodes[2].url()));
    site.spawn_all(&binary());
    site.write().await;
}

#[tokio::test]
async fn backups_resume_after_a_recovery_from_an_older_export() {
    let mut site = Site::with_data(1, &binary()).await;
    add_token(&site, 0);
    let backup = format!("backup create --to {}", site.dir.path().join("backups").display());
    let export = site.dir.path().join("export");
    site.run(&backup);
    site.run(&format!("admin export-metadata --output {}", export.display()));
    // The folder gets a ticket that the export lacks.
    site.run(&backup);
    site.kill_all();
    fs::remove_dir_all(site.path(0, "meta")).unwrap();
    fs::remove_file(site.path(0, "metadata.spare")).unwrap();
    site.recover(0, &format!("--from {}", export.display()));
    site.spawn(0);
    site.write().await;

    let refused = site.command(&backup).output().unwrap();
    assert!(!refused.status.success() && format!("{refused:?}").contains("trine backup resume"), "{refused:?}");
    site.wait_text(0, "/metrics", "trine_backup_halted 1\n").await;
    site.run(&format!("backup resume --confirm-cluster {}", site.identity(0, "cluster")));
    site.run(&backup);
    let verified = site.run("backup verify");
    assert!(verified.contains("no damage"), "{verified}");
}
