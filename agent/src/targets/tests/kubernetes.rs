//! Targets while the API server fails, or sends its events faster than a real one can be made to.
use std::collections::BTreeSet;
use std::path::Path;

use trine_test_kit::ScriptedApi;

use super::super::{Pods, default_pod_job};
use super::*;

fn host_in(dir: &Path, server: &ScriptedApi) -> Host {
    Host { pods_dir: dir.to_owned(), kubeconfig: Some(server.kubeconfig.clone()), ..Host::new(NODE) }
}

fn pod(name: &str, uid: &str) -> Value {
    json!({
        "metadata": {"namespace": "shop", "name": name, "uid": uid},
        "spec": {"nodeName": NODE, "containers": [{"name": "main"}]},
        "status": {"phase": "Running", "podIP": "127.0.0.1"},
    })
}

fn make_folder(host: &Host, name: &str) {
    std::fs::create_dir_all(host.pods_dir.join(name).join("main")).unwrap();
}

#[tokio::test]
async fn answers_of_429_and_500_are_named_and_cost_no_target() {
    for status in [429, 500] {
        let (dir, server) = (tempfile::tempdir().unwrap(), ScriptedApi::start().await);
        let (board, refusal) = (StatusBoard::default(), format!("answered {status}"));
        let targets = default_pod_job(&host_in(dir.path(), &server), &board);
        server.expect("/pods").await.refuse(status).await;
        problem_with(&board, &refusal).await;
        let events = server.list_and_watch(1, &[pod("a", "1")]).await;
        let before = until(&targets, |all| all.len() == 1).await;
        eventually("the end of the problem", || board.status().problems.is_empty().then_some(())).await;

        events.end().await;
        server.expect_watch(1).await.refuse(status).await;
        problem_with(&board, &refusal).await;
        assert_eq!(*targets.subscribe().borrow(), before);
        let mut events = server.expect_watch(1).await.open().await;
        events.send("ADDED", 2, pod("b", "2")).await;
        until(&targets, |all| all.len() == 2).await;
    }
}

#[tokio::test]
async fn an_unreported_folder_gets_the_labels_of_its_path_until_the_api_knows_better() {
    let (dir, server) = (tempfile::tempdir().unwrap(), ScriptedApi::start().await);
    let host = Host { label_wait: Duration::from_millis(20), linger: Duration::ZERO, ..host_in(dir.path(), &server) };
    let board = StatusBoard::default();
    make_folder(&host, "shop_a_1");
    make_folder(&host, "no-pod");
    let targets = default_pod_job(&host, &board);
    server.expect("/pods").await.refuse(500).await;
    let found = until(&targets, |all| !all.is_empty()).await;
    let own = [("namespace", "shop"), ("pod", "a"), ("container", "main"), ("node_name", NODE)];
    assert_eq!((found.len(), &found[0].labels), (1, &labels(&[&own[..], &[("app", "a"), ("job", "shop/a")]].concat())));
    problem_with(&board, "such as shop_a_1").await;

    let mut reported = pod("a", "1");
    reported["metadata"]["labels"] = json!({"app": "cart"});
    let mut events = server.list_and_watch(1, std::slice::from_ref(&reported)).await;
    let known = until(&targets, |all| all.iter().any(|target| target.labels["app"] == "cart")).await;
    assert_eq!((known.len(), &known[0].pattern), (1, &found[0].pattern));

    // The labels outlive the pod for as long as its folder does. The second pod shows that the deletion has arrived.
    events.send("DELETED", 2, reported).await;
    events.send("ADDED", 3, pod("b", "2")).await;
    assert!(until(&targets, |all| all.iter().any(|target| target.labels["pod"] == "b")).await.contains(&known[0]));
    std::fs::remove_dir_all(host.pods_dir.join("shop_a_1")).unwrap();
    until(&targets, |all| all.len() == 1).await;
}

#[tokio::test]
async fn a_thousand_pods_that_are_deleted_at_once_all_get_their_labels() {
    let (dir, server) = (tempfile::tempdir().unwrap(), ScriptedApi::start().await);
    let (host, board) = (Host { linger: 10 * PATIENCE, ..host_in(dir.path(), &server) }, StatusBoard::default());
    let (targets, pods) = (default_pod_job(&host, &board), Pods::start(&host, &board));
    let mut events = server.list_and_watch(1, &[]).await;
    for number in 0..1000 {
        let mut pod = pod(&format!("job-{number}"), &format!("uid-{number}"));
        pod["metadata"]["labels"] = json!({"app": format!("app-{number}")});
        pod["status"] = json!({"phase": "Pending"});
        events.send("ADDED", 2 * number + 2, pod.clone()).await;
        events.send("DELETED", 2 * number + 3, pod).await;
    }
    let found = until(&targets, |all| all.len() == 1000).await;
    let found: BTreeSet<_> =
        found.iter().map(|target| (target.pattern.clone(), target.labels["job"].clone())).collect();
    let root = host.pods_dir.display();
    let expected = (0..1000).map(|n| (format!("{root}/shop_job-{n}_uid-{n}/main/*.log"), format!("shop/app-{n}")));
    assert_eq!(found, expected.collect());
    eventually("all pods", || (0..1000).all(|n| pods.by_uid(&format!("uid-{n}")).is_some()).then_some(())).await;
}
