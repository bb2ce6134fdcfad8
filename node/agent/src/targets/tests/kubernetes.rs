//! Targets and pods from a mock of the API server.
use std::time::Duration;

use serde_json::json;

use super::super::mock::{ApiServer, Fault};
use super::super::{Pods, default_pod_job};
use super::*;

const OWN_NODE: &str = "fieldSelector=spec.nodeName%3Dnode-1";

fn make_folder(host: &Host, name: &str) {
    std::fs::create_dir_all(host.pods_dir.join(name).join("main")).unwrap();
}

#[tokio::test]
async fn the_default_job_gives_the_labels_of_the_chart() {
    let (dir, server) = (tempfile::tempdir().unwrap(), ApiServer::start().await);
    let host = host_in(dir.path(), &server);
    let mut recommended = pod("a", "uid-a", NODE);
    recommended["metadata"]["labels"] = json!({
        "app.kubernetes.io/name": "cart", "app": "old", "app.kubernetes.io/instance": "eu", "component": "api",
    });
    recommended["spec"]["containers"][0]["ports"] = json!([{"containerPort": 80}, {"containerPort": 81}]);
    let mut deployed = pod("b", "uid-b", NODE);
    deployed["metadata"]["ownerReferences"] =
        json!([{"kind": "ReplicaSet", "name": "web-shop-5d8f7c9b64", "controller": true}]);
    deployed["spec"]["initContainers"] = json!([{"name": "setup"}]);
    deployed["status"] = json!({"phase": "Pending"});
    let mut mirror = pod("c", "uid-of-mirror", NODE);
    mirror["metadata"]["annotations"] = json!({"kubernetes.io/config.hash": "0123abcd"});
    let mut escaping = pod("d", "uid-d", NODE);
    escaping["metadata"]["annotations"] = json!({"kubernetes.io/config.hash": "x/../../other"});
    [recommended, deployed, mirror, escaping].into_iter().for_each(|pod| server.apply(pod));

    let board = Board::default();
    let targets = default_pod_job(&host, &board);
    let found = until(&targets, |all| !all.is_empty()).await;
    let target = |pod: &str, uid: &str, container: &str, app: &str, more: &[(&str, &str)]| {
        let job = format!("shop/{app}");
        let common = [("namespace", "shop"), ("node_name", NODE), ("pod", pod), ("container", container)];
        FileTarget {
            pattern: format!("{}/shop_{pod}_{uid}/{container}/*.log", host.pods_dir.display()),
            exclude: None,
            labels: labels(&[&common[..], &[("app", app), ("job", &job)], more].concat()),
            pod: Some(format!("shop/{pod}")),
        }
    };
    let expected = [
        target("a", "uid-a", "main", "cart", &[("instance", "eu"), ("component", "api")]),
        target("b", "uid-b", "main", "web-shop", &[]),
        target("b", "uid-b", "setup", "web-shop", &[]),
        target("c", "0123abcd", "main", "c", &[]),
    ];
    assert_eq!(*found, expected);
    problem_with(&board, "the pod shop/d/uid-d has no label __path__").await;
}

#[tokio::test]
async fn among_10_000_pods_only_those_of_the_node_are_asked_for_and_all_users_share_one_watch() {
    let (dir, server) = (tempfile::tempdir().unwrap(), ApiServer::start().await);
    let host = host_in(dir.path(), &server);
    for number in 0..10_000 {
        server.apply(pod(&format!("pod-{number}"), &format!("uid-{number}"), &format!("node-{}", number % 40)));
    }
    let board = Board::default();
    let job = "{kubernetes_sd_configs: [{role: pod}], relabel_configs: [
        {source_labels: [__meta_kubernetes_pod_uid], target_label: __path__},
        {source_labels: [__meta_kubernetes_pod_node_name], target_label: __host__}]}";
    let (default, own, pods) = (default_pod_job(&host, &board), start(job, &host, &board), Pods::start(&host, &board));
    assert_eq!(until(&default, |all| !all.is_empty()).await.len(), 250);
    assert_eq!(until(&own, |all| !all.is_empty()).await.len(), 250);
    eventually("the pods", || pods.is_listed().then_some(())).await;
    assert!(pods.by_uid("uid-41").is_some() && pods.by_uid("uid-42").is_none());
    let requests = server.requests();
    assert!(requests.iter().all(|request| request.contains(OWN_NODE)), "{requests:?}");
    assert_eq!(requests.iter().filter(|path| path.contains("limit=") && !path.contains("continue=")).count(), 1);
}

#[tokio::test]
async fn the_selectors_of_a_job_stay_beside_the_one_for_the_node() {
    let (dir, server) = (tempfile::tempdir().unwrap(), ApiServer::start().await);
    for (name, node) in [("a", NODE), ("b", NODE), ("c", "node-2")] {
        server.apply(pod(name, name, node));
    }
    let job = "{kubernetes_sd_configs: [{role: pod, selectors: [{role: pod, field: 'metadata.name!=b'}]}],
        relabel_configs: [{source_labels: [__meta_kubernetes_pod_name], target_label: __path__}]}";
    let targets = start(job, &host_in(dir.path(), &server), &Board::default());
    let found = until(&targets, |all| !all.is_empty()).await;
    assert_eq!(found.iter().map(|target| &target.pattern).collect::<Vec<_>>(), ["a"]);
}

#[tokio::test]
async fn answers_of_429_and_500_are_named_and_cost_no_target() {
    for status in [429, 500] {
        let (dir, server) = (tempfile::tempdir().unwrap(), ApiServer::start().await);
        let (board, refusal) = (Board::default(), format!("answered {status}"));
        server.apply(pod("a", "1", NODE));
        server.refuse("Pod", Some(status));
        let targets = default_pod_job(&host_in(dir.path(), &server), &board);
        problem_with(&board, &refusal).await;
        server.refuse("Pod", None);
        let before = until(&targets, |all| all.len() == 1).await;

        server.watches_are(1).await;
        eventually("the end of the problem", || board.status().problems.is_empty().then_some(())).await;
        server.refuse("Pod", Some(status));
        server.inject(Fault::End);
        server.apply(pod("b", "2", NODE));
        problem_with(&board, &refusal).await;
        assert_eq!(*targets.subscribe().borrow(), before);
        server.refuse("Pod", None);
        until(&targets, |all| all.len() == 2).await;
    }
}

#[tokio::test]
async fn a_pod_that_returns_under_its_name_does_not_take_the_labels_of_the_old_one() {
    let (dir, server) = (tempfile::tempdir().unwrap(), ApiServer::start().await);
    let (host, board) = (host_in(dir.path(), &server), Board::default());
    let version = |uid: &str| {
        let mut pod = pod("db-0", uid, NODE);
        pod["metadata"]["labels"] = json!({"instance": uid});
        pod
    };
    let by_name = "{kubernetes_sd_configs: [{role: pod}], relabel_configs: [
        {source_labels: [__meta_kubernetes_pod_name], target_label: __path__},
        {source_labels: [__meta_kubernetes_pod_uid], target_label: instance}]}";
    server.apply(version("first"));
    let (default, by_name) = (default_pod_job(&host, &board), start(by_name, &host, &board));
    until(&default, |all| all.len() == 1).await;
    server.delete("Pod", "shop", "db-0");
    server.apply(version("second"));
    until(&default, |all| all.len() == 2).await;
    // A new list shows only that the uid has changed.
    server.inject(Fault::Gone);
    server.apply(version("third"));
    for target in until(&default, |all| all.len() == 3).await.iter() {
        assert!(target.pattern.contains(&format!("/shop_db-0_{}/", target.labels["instance"])), "{target:?}");
    }
    let found = until(&by_name, |all| all.iter().any(|target| target.labels["instance"] == "third")).await;
    assert_eq!(found.len(), 1, "one pattern has two sets of labels: {found:?}");
}

#[tokio::test]
async fn a_pod_waits_for_its_address_only_if_the_rules_use_it() {
    let (dir, server) = (tempfile::tempdir().unwrap(), ApiServer::start().await);
    let mut pending = pod("a", "1", NODE);
    pending["status"] = json!({"phase": "Pending"});
    server.apply(pending);
    server.apply(pod("b", "2", NODE));
    let job = "{kubernetes_sd_configs: [{role: pod}], relabel_configs: [
        {source_labels: [__meta_kubernetes_pod_name], target_label: __path__},
        {source_labels: [__meta_kubernetes_pod_ip], target_label: ip}]}";
    let targets = start(job, &host_in(dir.path(), &server), &Board::default());
    assert_eq!(until(&targets, |all| !all.is_empty()).await.len(), 1);
    server.apply(pod("a", "1", NODE));
    assert_eq!(until(&targets, |all| all.len() == 2).await[0].labels, labels(&[("ip", "127.0.0.1")]));
}

#[tokio::test]
async fn a_folder_waits_for_its_pod() {
    let (dir, server) = (tempfile::tempdir().unwrap(), ApiServer::start().await);
    let (host, board) = (Host { label_wait: 10 * PATIENCE, ..host_in(dir.path(), &server) }, Board::default());
    let targets = default_pod_job(&host, &board);
    server.watches_are(1).await;
    make_folder(&host, "shop_late_1");
    let waiting = || measured(&board.status(), "trine_agent_targets_waiting");
    eventually("a waiting pod", || (waiting() == 1.0).then_some(())).await;
    assert_eq!(**targets.subscribe().borrow(), []);
    server.apply(pod("late", "1", NODE));
    assert_eq!(until(&targets, |all| !all.is_empty()).await[0].pod.as_deref(), Some("shop/late"));
    assert_eq!((waiting(), board.status().problems), (0.0, vec![]));
}

#[tokio::test]
async fn an_unreported_folder_gets_the_labels_of_its_path_until_the_api_knows_better() {
    let (dir, server) = (tempfile::tempdir().unwrap(), ApiServer::start().await);
    let host = Host { label_wait: Duration::from_millis(20), linger: Duration::ZERO, ..host_in(dir.path(), &server) };
    let board = Board::default();
    server.refuse("Pod", Some(500));
    make_folder(&host, "shop_a_1");
    make_folder(&host, "no-pod");
    let targets = default_pod_job(&host, &board);
    let found = until(&targets, |all| !all.is_empty()).await;
    let own = [("namespace", "shop"), ("pod", "a"), ("container", "main"), ("node_name", NODE)];
    assert_eq!((found.len(), &found[0].labels), (1, &labels(&[&own[..], &[("app", "a"), ("job", "shop/a")]].concat())));
    problem_with(&board, "such as shop_a_1").await;

    let mut reported = pod("a", "1", NODE);
    reported["metadata"]["labels"] = json!({"app": "cart"});
    server.apply(reported);
    server.refuse("Pod", None);
    let known = until(&targets, |all| all.iter().any(|target| target.labels["app"] == "cart")).await;
    assert_eq!((known.len(), &known[0].pattern), (1, &found[0].pattern));

    // The labels outlive the pod for as long as its folder does. The second pod shows that the deletion has arrived.
    server.delete("Pod", "shop", "a");
    server.apply(pod("b", "2", NODE));
    assert!(until(&targets, |all| all.iter().any(|target| target.labels["pod"] == "b")).await.contains(&known[0]));
    std::fs::remove_dir_all(host.pods_dir.join("shop_a_1")).unwrap();
    until(&targets, |all| all.len() == 1).await;
}

#[tokio::test]
async fn an_address_leads_to_the_pod_that_runs_with_it() {
    let (dir, server) = (tempfile::tempdir().unwrap(), ApiServer::start().await);
    let mut finished = pod("a", "1", NODE);
    finished["status"]["phase"] = json!("Succeeded");
    let mut running = pod("web-5d8f7c9b64-x", "2", NODE);
    running["metadata"]["labels"] = json!({"pod-template-hash": "5d8f7c9b64"});
    running["metadata"]["ownerReferences"] =
        json!([{"kind": "ReplicaSet", "name": "web-5d8f7c9b64", "controller": true}]);
    let mut of_host = pod("c", "3", NODE);
    of_host["status"]["podIP"] = json!("127.0.0.2");
    [finished, running, of_host].into_iter().for_each(|pod| server.apply(pod));
    let pods = Pods::start(&host_in(dir.path(), &server), &Board::default());
    let found = eventually("the pods", || pods.by_ip("::ffff:127.0.0.1".parse().unwrap())).await;
    let attributes = [
        ("k8s.namespace.name", "shop"),
        ("k8s.pod.name", "web-5d8f7c9b64-x"),
        ("k8s.pod.uid", "2"),
        ("k8s.node.name", NODE),
        ("k8s.replicaset.name", "web-5d8f7c9b64"),
        ("k8s.deployment.name", "web"),
    ];
    assert_eq!(found.attributes().collect::<Vec<_>>(), attributes);
    assert_eq!(pods.by_ip("127.0.0.2".parse().unwrap()), None, "the host's address belongs to no single pod");
    let only_finished = Pods::from_iter([(*pods.by_uid("1").unwrap()).clone()]);
    assert_eq!(only_finished.by_ip("127.0.0.1".parse().unwrap()), None, "a new pod may have this address");

    server.delete("Pod", "shop", "c");
    server.apply(pod("c", "4", NODE));
    eventually("the new pod", || pods.by_name("shop", "c").filter(|pod| pod.uid == "4")).await;
    assert!(pods.by_uid("3").is_some(), "a deleted pod's last data come late");
}
