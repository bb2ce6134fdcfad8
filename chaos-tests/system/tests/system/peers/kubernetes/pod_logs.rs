//! The agent's targets for the logs of pods, and its table of pods. Both run in this process.
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use serde_json::json;
use trine_agent::status::StatusBoard;
use trine_agent::targets::{FileTarget, Host, Pods, Targets, default_pod_job};
use trine_collect::config::{ScrapeConfig, settle_log_job};
use trine_collect::discovery::PodWatch;
use trine_query::go::yaml;
use trine_test_kit::ApiServer;

use super::promtail_chart::the_chart_and_the_default_job_give_the_same_labels;
use super::{NODE, NODE_IP, POD_IP, TIMEOUT, clear, create, eventually, labels, lists_count, owned_by, pod};

#[tokio::test]
async fn the_agent_follows_the_pods_of_its_node() {
    let Some(api) = ApiServer::around_test() else { return };
    api.install_roles("monitoring", &["agent.enabled=true"]).await;
    api.mount_account("monitoring", "trine-agent").await;
    let fresh = async || {
        clear(&api).await;
        Host { pods_dir: tempfile::tempdir_in(api.dir()).unwrap().keep(), ..Host::new(NODE) }
    };
    the_chart_and_the_default_job_give_the_same_labels(&api).await;
    the_default_job_gives_the_labels_of_the_chart(&api, &fresh().await).await;
    all_users_share_one_watch_for_the_pods_of_the_node(&api, &fresh().await).await;
    the_selectors_of_a_job_stay_beside_the_one_for_the_node(&api, &fresh().await).await;
    a_pod_waits_for_its_address_only_if_the_rules_use_it(&api, &fresh().await).await;
    a_folder_waits_for_its_pod(&api, &fresh().await).await;
    an_address_leads_to_the_pod_that_runs_with_it(&api, &fresh().await).await;
    a_watch_reports_a_pod_that_came_and_went_between_two_reads_once(&api, &fresh().await).await;
    the_target_of_a_deleted_pod_ends_after_its_time(&api, &fresh().await).await;
    a_pod_that_returns_under_its_name_does_not_take_the_labels_of_the_old_one(&api, &fresh().await).await;
    api.assert_nothing_forbidden();
    let requests = api.requests();
    assert!(requests.iter().all(|request| request.target.contains("spec.nodeName%3Dnode-1")), "{requests:?}");
}

fn start(job: &str, host: &Host, board: &StatusBoard) -> Targets {
    let mut job: ScrapeConfig = yaml::read(job).unwrap();
    assert_eq!(settle_log_job(&mut job.discovery, &mut job.relabel_configs), []);
    Targets::start("test", &job.discovery, &job.relabel_configs, host, board)
}

async fn until(targets: &Targets, holds: impl Fn(&[FileTarget]) -> bool) -> Arc<Vec<FileTarget>> {
    let mut receiver = targets.subscribe();
    let found = tokio::time::timeout(TIMEOUT, receiver.wait_for(|all| holds(all))).await;
    found.unwrap_or_else(|_| panic!("the targets are {:?}", targets.subscribe().borrow())).unwrap().clone()
}

async fn the_default_job_gives_the_labels_of_the_chart(api: &ApiServer, host: &Host) {
    let mut recommended = pod("a", NODE);
    recommended["metadata"]["labels"] = json!({
        "app.kubernetes.io/name": "cart", "app": "old", "app.kubernetes.io/instance": "eu", "component": "api",
    });
    recommended["spec"]["containers"][0]["ports"] = json!([{"containerPort": 80}, {"containerPort": 81}]);
    let mut deployed = pod("b", NODE);
    deployed["metadata"]["ownerReferences"] = owned_by("web-shop-5d8f7c9b64");
    deployed["spec"]["initContainers"] = json!([{"name": "setup", "image": "shop"}]);
    deployed["status"] = json!({"phase": "Pending"});
    let mut mirror = pod("c", NODE);
    mirror["metadata"]["annotations"] = json!({"kubernetes.io/config.hash": "0123abcd"});
    let mut escaping = pod("d", NODE);
    escaping["metadata"]["annotations"] = json!({"kubernetes.io/config.hash": "x/../../other"});
    let (a, b) = (create(api, recommended).await, create(api, deployed).await);
    api.apply(mirror).await;
    let d = create(api, escaping).await;

    let board = StatusBoard::default();
    let targets = default_pod_job(host, &board);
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
        target("a", &a, "main", "cart", &[("instance", "eu"), ("component", "api")]),
        target("b", &b, "main", "web-shop", &[]),
        target("b", &b, "setup", "web-shop", &[]),
        target("c", "0123abcd", "main", "c", &[]),
    ];
    assert_eq!(*found, expected);
    let words = format!("the pod shop/d/{d} has no label __path__");
    eventually(&words, || board.status().problems.into_iter().find(|problem| problem.contains(&words))).await;
}

async fn all_users_share_one_watch_for_the_pods_of_the_node(api: &ApiServer, host: &Host) {
    for number in 0..40 {
        api.apply(pod(&format!("pod-{number}"), &format!("node-{}", number % 20))).await;
    }
    let lists_before = lists_count(api);
    let board = StatusBoard::default();
    let job = "{kubernetes_sd_configs: [{role: pod}], relabel_configs: [
        {source_labels: [__meta_kubernetes_pod_uid], target_label: __path__},
        {source_labels: [__meta_kubernetes_pod_node_name], target_label: __host__}]}";
    let (default, own, pods) = (default_pod_job(host, &board), start(job, host, &board), Pods::start(host, &board));
    assert_eq!(until(&default, |all| !all.is_empty()).await.len(), 2);
    assert_eq!(until(&own, |all| !all.is_empty()).await.len(), 2);
    eventually("the pods", || pods.is_listed().then_some(())).await;
    assert!(pods.by_name("shop", "pod-21").is_some() && pods.by_name("shop", "pod-22").is_none());
    api.watches_are(1).await;
    assert_eq!(lists_count(api) - lists_before, 1);
}

async fn the_selectors_of_a_job_stay_beside_the_one_for_the_node(api: &ApiServer, host: &Host) {
    for (name, node) in [("a", NODE), ("b", NODE), ("c", "node-2")] {
        api.apply(pod(name, node)).await;
    }
    let job = "{kubernetes_sd_configs: [{role: pod, selectors: [{role: pod, field: 'metadata.name!=b'}]}],
        relabel_configs: [{source_labels: [__meta_kubernetes_pod_name], target_label: __path__}]}";
    let targets = start(job, host, &StatusBoard::default());
    let found = until(&targets, |all| !all.is_empty()).await;
    assert_eq!(found.iter().map(|target| &target.pattern).collect::<Vec<_>>(), ["a"]);
}

async fn a_pod_waits_for_its_address_only_if_the_rules_use_it(api: &ApiServer, host: &Host) {
    let mut pending = pod("a", NODE);
    pending["status"] = json!({"phase": "Pending"});
    api.apply(pending).await;
    api.apply(pod("b", NODE)).await;
    let job = "{kubernetes_sd_configs: [{role: pod}], relabel_configs: [
        {source_labels: [__meta_kubernetes_pod_name], target_label: __path__},
        {source_labels: [__meta_kubernetes_pod_ip], target_label: ip}]}";
    let targets = start(job, host, &StatusBoard::default());
    assert_eq!(until(&targets, |all| !all.is_empty()).await.len(), 1);
    api.apply(pod("a", NODE)).await;
    assert_eq!(until(&targets, |all| all.len() == 2).await[0].labels, labels(&[("ip", POD_IP)]));
}

async fn a_folder_waits_for_its_pod(api: &ApiServer, host: &Host) {
    let (host, board) = (Host { label_wait: 10 * TIMEOUT, ..host.clone() }, StatusBoard::default());
    let targets = default_pod_job(&host, &board);
    api.watches_are(1).await;
    let uid = create(api, pod("late", "")).await;
    std::fs::create_dir_all(host.pods_dir.join(format!("shop_late_{uid}/main"))).unwrap();
    let waiting = || -> f64 {
        let samples = board.status().samples.into_iter();
        samples.filter(|sample| sample.family == "trine_agent_targets_waiting").map(|sample| sample.value).sum()
    };
    eventually("a waiting pod", || (waiting() == 1.0).then_some(())).await;
    assert_eq!(**targets.subscribe().borrow(), []);
    let binding = json!({"metadata": {"name": "late"}, "target": {"name": NODE}});
    api.post("/api/v1/namespaces/shop/pods/late/binding", &binding).await;
    assert_eq!(until(&targets, |all| !all.is_empty()).await[0].pod.as_deref(), Some("shop/late"));
    assert_eq!((waiting(), board.status().problems), (0.0, vec![]));
}

async fn an_address_leads_to_the_pod_that_runs_with_it(api: &ApiServer, host: &Host) {
    let mut finished = pod("a", NODE);
    finished["status"]["phase"] = json!("Succeeded");
    let mut running = pod("web-5d8f7c9b64-x", NODE);
    running["metadata"]["labels"] = json!({"pod-template-hash": "5d8f7c9b64"});
    running["metadata"]["ownerReferences"] = owned_by("web-5d8f7c9b64");
    let mut of_host = pod("c", NODE);
    of_host["status"]["podIP"] = json!(NODE_IP);
    let uids = [create(api, finished).await, create(api, running).await, create(api, of_host).await];
    let pods = Pods::start(host, &StatusBoard::default());
    let found = eventually("the pods", || pods.by_ip(format!("::ffff:{POD_IP}").parse().unwrap())).await;
    let attributes = [
        ("k8s.namespace.name", "shop"),
        ("k8s.pod.name", "web-5d8f7c9b64-x"),
        ("k8s.pod.uid", &uids[1]),
        ("k8s.node.name", NODE),
        ("k8s.replicaset.name", "web-5d8f7c9b64"),
        ("k8s.deployment.name", "web"),
    ];
    assert_eq!(found.attributes().collect::<Vec<_>>(), attributes);
    assert_eq!(pods.by_ip(NODE_IP.parse().unwrap()), None, "the host's address belongs to no single pod");
    let only_finished = Pods::from_iter([(*pods.by_uid(&uids[0]).unwrap()).clone()]);
    assert_eq!(only_finished.by_ip(POD_IP.parse().unwrap()), None, "a new pod may have this address");

    api.delete("Pod", "shop", "c").await;
    let uid = create(api, pod("c", NODE)).await;
    eventually("the new pod", || pods.by_name("shop", "c").filter(|pod| pod.uid == uid)).await;
    assert!(pods.by_uid(&uids[2]).is_some(), "a deleted pod's last data come late");
}

async fn a_watch_reports_a_pod_that_came_and_went_between_two_reads_once(api: &ApiServer, host: &Host) {
    let source = format!("{{role: pod, selectors: [{{role: pod, field: spec.nodeName={NODE}}}]}}");
    let mut slow = PodWatch::start(&yaml::read(&source).unwrap()).await.unwrap();
    let pods = Pods::start(host, &StatusBoard::default());
    api.watches_are(1).await;
    let mut read = || {
        let mut changes = Vec::new();
        assert!(slow.read(|change| changes.push((change.group.source, change.is_gone))).is_listed);
        changes
    };
    assert_eq!(read(), []);
    let a = create(api, pod("a", NODE)).await;
    api.delete("Pod", "shop", "a").await;
    let b = create(api, pod("b", NODE)).await;
    eventually("the second pod", || pods.by_uid(&b)).await;
    assert_eq!(read(), [(format!("shop/a/{a}"), true), (format!("shop/b/{b}"), false)]);
    assert_eq!(read(), []);
}

async fn the_target_of_a_deleted_pod_ends_after_its_time(api: &ApiServer, host: &Host) {
    let host = Host { linger: Duration::from_millis(30), ..host.clone() };
    api.apply(pod("a", NODE)).await;
    let job = "{kubernetes_sd_configs: [{role: pod}], relabel_configs: [{target_label: __path__, replacement: /a}]}";
    let targets = start(job, &host, &StatusBoard::default());
    until(&targets, |all| all.len() == 1).await;
    api.delete("Pod", "shop", "a").await;
    until(&targets, <[_]>::is_empty).await;
}

async fn a_pod_that_returns_under_its_name_does_not_take_the_labels_of_the_old_one(api: &ApiServer, host: &Host) {
    // These calls block the runtime's only thread, so the agent sees nothing between them.
    let create = |instance: &str| {
        let mut pod = pod("db-0", NODE);
        pod["apiVersion"] = "v1".into();
        pod["metadata"]["labels"] = json!({"instance": instance});
        let file = api.write("pod.json", &pod.to_string());
        let uid =
            api.kubectl(&["create", "--validate=false", "-f", file.to_str().unwrap(), "-o=jsonpath={.metadata.uid}"]);
        (instance.to_owned(), format!("{}/shop_db-0_{uid}/main/*.log", host.pods_dir.display()))
    };
    let replace = |instance: &str| {
        api.kubectl(&["delete", "pod", "--namespace=shop", "db-0", "--force"]);
        create(instance)
    };
    let by_name = "{kubernetes_sd_configs: [{role: pod}], relabel_configs: [
        {source_labels: [__meta_kubernetes_pod_name], target_label: __path__},
        {source_labels: [__meta_kubernetes_pod_label_instance], target_label: instance}]}";
    let (lasting, board) = (Host { linger: 10 * TIMEOUT, ..host.clone() }, StatusBoard::default());
    let first = create("first");
    let (default, by_name) = (default_pod_job(&lasting, &board), start(by_name, &lasting, &board));
    until(&default, |all| all.len() == 1).await;
    let second = replace("second");
    until(&default, |all| all.len() == 2).await;
    // The watch meets 410, and a new list shows only that the uid has changed.
    api.kubectl(&["create", "configmap", "later"]);
    api.restart();
    let third = replace("third");
    let found = until(&default, |all| all.len() == 3).await;
    let found = found.iter().map(|target| (target.labels["instance"].clone(), target.pattern.clone()));
    assert_eq!(found.collect::<BTreeSet<_>>(), BTreeSet::from([first, second, third]));
    let found = until(&by_name, |all| all.iter().any(|target| target.labels["instance"] == "third")).await;
    assert_eq!(found.len(), 1, "one pattern has two sets of labels: {found:?}");
}
