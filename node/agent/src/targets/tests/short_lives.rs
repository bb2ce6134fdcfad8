//! Pods that are deleted before a reader of the watch has seen them.
use std::collections::BTreeSet;

use trine_actors::collect::discovery::PodWatch;

use super::super::mock::ApiServer;
use super::super::{Pods, default_pod_job};
use super::*;

#[tokio::test]
async fn a_thousand_pods_that_are_deleted_at_once_all_get_their_labels() {
    let (dir, server) = (tempfile::tempdir().unwrap(), ApiServer::start().await);
    let (host, board) = (Host { linger: 10 * PATIENCE, ..host_in(dir.path(), &server) }, Board::default());
    let (targets, pods) = (default_pod_job(&host, &board), Pods::start(&host, &board));
    server.watches_are(1).await;
    // The runtime has one thread, so the server sends each deletion right behind its creation.
    for number in 0..1000 {
        let mut pod = pod(&format!("job-{number}"), &format!("uid-{number}"), NODE);
        pod["metadata"]["labels"] = json!({"app": format!("app-{number}")});
        pod["status"] = json!({"phase": "Pending"});
        server.apply(pod);
        server.delete("Pod", "shop", &format!("job-{number}"));
    }
    let found = until(&targets, |all| all.len() == 1000).await;
    let found: BTreeSet<_> =
        found.iter().map(|target| (target.pattern.clone(), target.labels["job"].clone())).collect();
    let root = host.pods_dir.display();
    let expected = (0..1000).map(|n| (format!("{root}/shop_job-{n}_uid-{n}/main/*.log"), format!("shop/app-{n}")));
    assert_eq!(found, expected.collect());
    eventually("all pods", || (0..1000).all(|n| pods.by_uid(&format!("uid-{n}")).is_some()).then_some(())).await;
}

#[tokio::test]
async fn a_watch_reports_a_pod_that_came_and_went_between_two_reads_once() {
    let (dir, server) = (tempfile::tempdir().unwrap(), ApiServer::start().await);
    let host = host_in(dir.path(), &server);
    let mut slow = PodWatch::start(&host.pod_source()).await.unwrap();
    let pods = Pods::start(&host, &Board::default());
    server.watches_are(1).await;
    let mut read = || {
        let mut changes = Vec::new();
        assert!(slow.read(|change| changes.push((change.group.source, change.is_gone))).is_listed);
        changes
    };
    assert_eq!(read(), []);
    server.apply(pod("a", "1", NODE));
    server.delete("Pod", "shop", "a");
    server.apply(pod("b", "2", NODE));
    eventually("the second pod", || pods.by_uid("2")).await;
    assert_eq!(read(), [("shop/a/1".to_owned(), true), ("shop/b/2".to_owned(), false)]);
    assert_eq!(read(), []);
}

#[tokio::test]
async fn the_target_of_a_deleted_pod_ends_after_its_time() {
    let (dir, server) = (tempfile::tempdir().unwrap(), ApiServer::start().await);
    let host = Host { linger: Duration::from_millis(30), ..host_in(dir.path(), &server) };
    server.apply(pod("a", "1", NODE));
    let job = "{kubernetes_sd_configs: [{role: pod}], relabel_configs: [{target_label: __path__, replacement: /a}]}";
    let targets = start(job, &host, &Board::default());
    until(&targets, |all| all.len() == 1).await;
    server.delete("Pod", "shop", "a");
    until(&targets, <[_]>::is_empty).await;
}
