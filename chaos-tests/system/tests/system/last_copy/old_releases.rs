//! Released binaries on data that they do not know, and the quarantines that they have made.
use std::path::Path;
use std::process::Command;

use trine_test_kit::{NodeCommand, binary, output_of, own_address, until, until_blocking};

use super::site::{Site, TIMEOUT};
use crate::releases::kept::{Kept, Nodes};

/// Names and checksums of all files below a directory.
fn checksums(dir: &Path) -> Vec<String> {
    let sums = output_of(Command::new("find").arg(dir).args(["-type", "f", "-exec", "cksum", "{}", "+"]));
    let mut sums: Vec<String> = sums.lines().map(str::to_owned).collect();
    sums.sort();
    sums
}

fn let_all_quarantine(site: &mut Site, old: &Path) {
    site.spawn_all(old);
    for n in 0..3 {
        until_blocking("a quarantine", TIMEOUT, || {
            let log = site.program(n).log();
            if log.contains("lost its part of cluster") { Ok(()) } else { Err(log) }
        });
        assert!(site.path(n, "quarantine/000001/shards").exists());
    }
    site.kill_all();
}

#[tokio::test]
async fn the_cluster_returns_by_itself_after_the_second_release_has_quarantined_it() {
    let (Some(second), Some(third)) = (Kept::of_second_release(), Kept::of_third_release()) else { return };
    let mut site = Site::with_data(3, &third.binary()).await;
    site.kill_all();
    let_all_quarantine(&mut site, &second.binary());
    // An operator has tried to help.
    std::fs::rename(site.path(1, "quarantine/000001/shards"), site.path(1, "shards")).unwrap();
    site.spawn_all(&binary());
    site.write().await;
}

#[tokio::test]
async fn one_command_recovers_what_the_third_release_has_quarantined() {
    let Some(third) = Kept::of_third_release() else { return };
    let old = third.binary();
    let mut site = Site::with_data(3, &old).await;
    site.run("admin split 2 --into 2");
    site.settle().await;
    site.write().await;
    site.kill_all();
    (0..3).for_each(|n| site.damage_log(n));
    let_all_quarantine(&mut site, &old);
    site.recover(1, "");
    site.spawn_all(&binary());
    site.write().await;
    site.check_one_metadata().await;
}

/// The kept nodes of 0.3.0 have used every feature, the tier included.
#[tokio::test]
async fn released_binaries_refuse_level_4_and_change_no_file() {
    let releases = [Kept::of_first_release(), Kept::of_second_release(), Kept::of_third_release()];
    let [Some(first), Some(second), Some(third)] = releases else { return };
    let mut nodes = Nodes::start(&third, "tier", &binary());
    nodes.finalize(1).await;
    nodes.flush().await;
    (1..=3).for_each(|node| nodes.program(node).kill().unwrap());
    for node in 1..=3 {
        let before = checksums(nodes.data_dir(node));
        for kept in [&first, &second, &third] {
            // Without the file of 0.3.0, whose keys would stop the older releases before they reach the data.
            let old = NodeCommand::new(kept.binary(), &format!("node-{node}"), nodes.data_dir(node));
            let mut old = old.join(&[own_address()], 3).spawn(nodes.data_dir(node).parent().unwrap());
            let status = until_blocking("the end", TIMEOUT, || old.status().unwrap().ok_or(old.log()));
            let is_refused = ["is of another release", "cannot write to"].iter().any(|text| old.log().contains(text));
            assert!(!status.success() && is_refused, "{}", old.log());
            assert_eq!(checksums(nodes.data_dir(node)), before);
        }
    }
}

#[tokio::test]
async fn a_failed_finalisation_lets_the_third_release_in_again() {
    let Some(third) = Kept::of_third_release() else { return };
    let old = third.binary();
    let mut site = Site::with_data(3, &old).await;
    site.kill_all();
    site.spawn_all(&binary());
    site.write().await;
    // Nodes prepare in the order of their ids, and the last one cannot write its identity.
    let last = (0..3).max_by_key(|n| site.identity(*n, "node_id").parse::<u64>().unwrap()).unwrap();
    std::fs::create_dir(site.path(last, "identity.new")).unwrap();
    let http = site.http(0);
    until("a failed preparation", TIMEOUT, || async {
        let text = http.post("/admin/v1/upgrade/finalize", &[], Vec::new()).await.text();
        if text.contains("could not prepare") { Ok(()) } else { Err(text) }
    })
    .await;
    site.kill_all();
    site.spawn_all(&old);
    site.write().await;
}
