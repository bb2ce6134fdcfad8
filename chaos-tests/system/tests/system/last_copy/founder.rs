//! A founder whose `join` names no other node loses its disk.
use trine_test_kit::binary;

use super::site::Site;

async fn start(names_itself: bool) -> Site {
    let mut site = Site::new(3, &binary()).await;
    let seeds = [site.nodes[0].addresses.gossip];
    for (n, node) in site.nodes.iter_mut().enumerate().take(3).skip(usize::from(!names_itself)) {
        *node = node.clone().join(&seeds, usize::from(n == 0));
    }
    site.spawn_all(&binary());
    site.settle().await;
    site.write().await;
    site
}

async fn wipe_and_rejoin(site: &mut Site) {
    site.kill(0);
    std::fs::remove_dir_all(site.path(0, "")).unwrap();
    site.wait_text(1, "/admin/v1/nodes", "\"alive\":false").await;
    site.spawn(0);
    site.write().await;
    assert_eq!(site.identity(0, "cluster"), site.identity(1, "cluster"));
}

#[tokio::test]
async fn it_rejoins_without_any_join() {
    wipe_and_rejoin(&mut start(false).await).await;
}

#[tokio::test]
async fn it_rejoins_or_both_sides_report_the_second_cluster() {
    let mut site = start(true).await;
    site.wait_text(1, "/admin/v1/access", "n0: with an empty disk, this node founds a second cluster").await;
    wipe_and_rejoin(&mut site).await;

    site.kill_all();
    std::fs::remove_dir_all(site.path(0, "")).unwrap();
    site.spawn(0);
    site.wait_ready(0).await;
    site.spawn_all(&binary());
    for (n, foreign) in [(0, 2), (1, 1)] {
        site.wait_text(n, "/api/v1/notifications", "Two clusters").await;
        site.wait_text(n, "/metrics", &format!("trine_cluster_foreign_nodes {foreign}")).await;
    }
}
