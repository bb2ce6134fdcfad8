//! The founding of three nodes, their turns to stop, and nodes that follow the scale of a StatefulSet.
use std::cell::Cell;
use std::collections::BTreeMap;
use std::future::ready;
use std::ops::Range;
use std::process::Command;
use std::time::Duration;

use rustix::process::Signal;
use serde_json::{Value, json};
use tempfile::TempDir;
use trine_test_kit::{
    ApiServer, Http, NodeCommand, Program, Reply, Turn, binary, is_settled, memory_dir, now_ns, until,
};

/// Far shorter than the grace period of the nodes, so a node that waits for nothing fails the test.
const TIMEOUT: Duration = Duration::from_secs(60);
/// Streams of one push, enough to reach every shard.
const STREAMS: u64 = 32;

/// Nodes with the names of pods. The test plays the kubelet.
struct Pods {
    running: BTreeMap<usize, Program>,
    commands: Vec<NodeCommand>,
    /// Client of the first node.
    http: Http,
    dir: TempDir,
    _turn: Turn,
}

impl Pods {
    async fn new(count: usize, settings: &[&str]) -> Self {
        let turn = Turn::take(count).await;
        let dir = memory_dir();
        let node = |n| NodeCommand::new(binary(), &format!("trine-{n}"), dir.path().join(format!("data-{n}")));
        let nodes: Vec<_> = (0..count).map(node).collect();
        let seeds: Vec<_> = nodes[..3].iter().map(|node| node.addresses.gossip).collect();
        let configure =
            |node: NodeCommand| node.join(&seeds, 3).settings(&["node.stop_grace_s=600"]).settings(settings);
        let commands: Vec<_> = nodes.into_iter().map(configure).collect();
        Self { running: BTreeMap::new(), http: commands[0].http(), commands, dir, _turn: turn }
    }

    fn spawn(&mut self, pods: Range<usize>) {
        for n in pods {
            self.running.entry(n).or_insert_with(|| self.commands[n].spawn(self.dir.path()));
        }
    }

    async fn start(&mut self, pods: Range<usize>) {
        self.spawn(pods.clone());
        for n in pods {
            answers(&self.commands[n].http(), "/ready", 200, "").await;
        }
    }

    fn terminate(&self, pods: Range<usize>) {
        pods.for_each(|n| self.running[&n].signal(Signal::TERM));
    }

    async fn ended(&mut self, pods: Range<usize>) {
        for n in pods {
            let mut program = self.running.remove(&n).unwrap();
            let status = || ready(program.status().unwrap().ok_or(format!("trine-{n} runs")));
            assert!(until("the end of a node", TIMEOUT, status).await.success());
        }
    }

    async fn stop(&mut self, pods: Range<usize>) {
        self.terminate(pods.clone());
        self.ended(pods).await;
    }

    /// Returns the first of the pods that logs a text.
    async fn logs(&self, pods: Range<usize>, text: &str) -> usize {
        let find = || pods.clone().find(|n| self.running[n].log().contains(text));
        until(text, TIMEOUT, || ready(find().ok_or(format!("not in the logs of {pods:?}")))).await
    }

    fn admin(&self, arguments: &str) -> Result<(), String> {
        let mut command = Command::new(binary());
        let output = command.args(["admin", "--url", self.http.base()]).args(arguments.split(' ')).output().unwrap();
        if output.status.success() { Ok(()) } else { Err(String::from_utf8_lossy(&output.stderr).into_owned()) }
    }

    /// Waits until the first nodes have replicas, and all others are drained.
    async fn in_use(&self, count: usize) {
        until(&format!("{count} nodes in use"), TIMEOUT, || async {
            let nodes = self.http.try_json("/admin/v1/nodes", &[]).await?;
            let is_right = |node: &Value| match (0..count).any(|n| node["name"] == format!("trine-{n}")) {
                true => node["replicas_count"] != 0 && node["draining"] == false,
                false => node["drained"] == true,
            };
            match nodes.as_array().unwrap().iter().find(|node| !is_right(node)) {
                Some(node) => Err(node.to_string()),
                None if count == 2 => Ok(()),
                None => is_settled(&self.http, count).await,
            }
        })
        .await;
    }
}

async fn answers(http: &Http, path: &str, status: u16, part: &str) {
    until(&format!("{status} {part:?} from {}{path}", http.base()), TIMEOUT, || async {
        let reply = http.try_get(path, &[]).await?;
        if reply.status == status && reply.text().contains(part) { Ok(()) } else { Err(reply.text()) }
    })
    .await;
}

async fn push(http: &Http) -> Reply {
    let stream =
        |n: u64| json!({"stream": {"job": "stops", "n": n.to_string()}, "values": [[now_ns().to_string(), "line"]]});
    let body = json!({"streams": (0..STREAMS).map(stream).collect::<Vec<_>>()});
    http.post("/loki/api/v1/push", &[("content-type", "application/json")], body.to_string().into()).await
}

/// Writes and reads without a retry until `steps` are done. Each answer has all lines, which `lines` counts.
async fn under_load(http: &Http, lines: &mut u64, steps: impl Future<Output = ()>) {
    let is_done = Cell::new(false);
    let load = async {
        let mut pace = tokio::time::interval(Duration::from_millis(100));
        loop {
            pace.tick().await;
            let is_last = is_done.get();
            push(http).await.success().unwrap();
            *lines += STREAMS;
            let time = (now_ns() + 1_000_000_000).to_string();
            let query = [("query", r#"sum(count_over_time({job="stops"}[1h]))"#), ("time", &time)];
            let answer = http.json("/loki/api/v1/query", &query).await;
            assert_eq!(answer["data"]["result"][0]["value"][1], lines.to_string(), "{answer}");
            if is_last {
                return;
            }
        }
    };
    tokio::join!(load, async {
        steps.await;
        is_done.set(true);
    });
}

#[tokio::test]
async fn three_nodes_open_with_three_voters_and_take_turns_to_stop() {
    let mut pods = Pods::new(3, &[]).await;
    let http = pods.http.clone();

    // A node with a full disk joins, and gets no vote in a shard.
    let sound = pods.commands[2].clone();
    pods.commands[2].set(&["storage.disk_reserve_bytes=1000000000000000"]);
    pods.spawn(0..3);
    for node in pods.commands.iter().rev().map(NodeCommand::http) {
        answers(&node, "/ready", 503, "three voters").await;
        assert_eq!(push(&node).await.status, 503);
    }
    pods.stop(2..3).await;
    pods.commands[2] = sound;
    pods.start(0..3).await;
    for shard in http.json("/admin/v1/shards", &[]).await.as_array().unwrap() {
        assert_eq!(shard["replicas"].as_array().unwrap().iter().filter(|r| r["voter"] == true).count(), 3, "{shard}");
    }

    pods.admin("maintenance trine-2 --for 10m").unwrap();
    answers(&http, "/admin/v1/nodes/trine-1/may-stop", 409, "trine-2 is in maintenance").await;
    pods.admin("activate trine-2").unwrap();
    answers(&http, "/admin/v1/nodes/trine-1/may-stop", 200, "").await;
    pods.admin("may-stop trine-2 --reserve 10m").unwrap();
    assert!(pods.admin("may-stop trine-1 --reserve 10m").unwrap_err().contains("trine-2 is stopping"));
    pods.admin("may-stop trine-2 --release").unwrap();
    pods.admin("may-stop trine-1 --reserve 1s").unwrap();
    pods.admin("may-stop trine-2 --wait 1m").unwrap();

    under_load(&http, &mut 0, async {
        pods.terminate(1..3);
        let first = pods.logs(1..3, "has the permit to stop").await;
        let second = 3 - first;
        let reason = format!("trine-{first} is stopping");
        pods.ended(first..first + 1).await;
        pods.logs(second..second + 1, &reason).await;
        answers(&http, &format!("/admin/v1/nodes/trine-{second}/may-stop"), 409, &reason).await;
        answers(&pods.commands[second].http(), "/ready", 503, "stopping").await;
        pods.start(first..first + 1).await;
        pods.ended(second..second + 1).await;
        pods.start(0..3).await;
    })
    .await;

    // A second signal ends the wait, and so does the end of the grace period.
    pods.admin("may-stop trine-0 --wait 1m --reserve 10m").unwrap();
    pods.terminate(2..3);
    pods.logs(2..3, "trine-0 is stopping").await;
    pods.stop(2..3).await;
    pods.commands[2].set(&["node.stop_grace_s=3"]);
    pods.start(2..3).await;
    pods.terminate(2..3);
    pods.logs(2..3, "the grace period ends").await;
    pods.ended(2..3).await;
    pods.admin("may-stop trine-0 --release").unwrap();
    // An earlier process may have left its permit. For three seconds, that makes the next stop part of the same one.
    pods.admin("may-stop trine-2 --release").unwrap();

    // A whole cluster stops, one node after the other and all together.
    pods.stop(1..2).await;
    pods.stop(0..1).await;
    pods.commands[2].set(&["node.stop_grace_s=600"]);
    pods.start(0..3).await;
    pods.stop(0..3).await;
}

async fn scale(api: &ApiServer, replicas: usize) {
    let labels = json!({"app": "trine"});
    let template =
        json!({"metadata": {"labels": labels}, "spec": {"containers": [{"name": "trine", "image": "trine"}]}});
    let spec = json!({"replicas": replicas, "selector": {"matchLabels": labels}, "template": template});
    let metadata = json!({"name": "trine", "namespace": "shop"});
    api.apply(json!({"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": metadata, "spec": spec})).await;
}

/// Starts the pods of a StatefulSet, with the account and the rights of the chart.
async fn install(api: &ApiServer, count: usize) -> Pods {
    api.install_roles("shop", &[]).await;
    api.mount_account("shop", "trine").await;
    scale(api, count).await;
    let mut pods = Pods::new(count, &["cluster.stateful_set=trine", "cluster.shards=8"]).await;
    pods.start(0..count).await;
    pods.in_use(count).await;
    pods
}

#[tokio::test]
async fn pods_follow_the_scale_without_a_failed_request() {
    let Some(api) = ApiServer::around_test() else { return };
    let mut pods = install(&api, 5).await;
    let http = pods.http.clone();
    under_load(&http, &mut 0, async {
        for count in [3, 5, 2, 3, 1, 3] {
            let before = pods.running.len();
            scale(&api, count).await;
            pods.stop(count..before).await;
            pods.start(0..count).await;
            pods.in_use(count).await;
        }
        // The scale changes when one pod has ended, and another one waits for it.
        pods.stop(2..3).await;
        pods.terminate(1..2);
        pods.logs(1..2, "trine-2 is stopping").await;
        scale(&api, 1).await;
        pods.ended(1..2).await;
        pods.in_use(1).await;
    })
    .await;
    api.assert_nothing_forbidden();

    // A cluster that has shrunk is no new one.
    pods.stop(0..1).await;
    pods.start(0..1).await;
    scale(&api, 3).await;
    pods.start(0..3).await;
    pods.in_use(3).await;
    scale(&api, 0).await;
    pods.stop(1..3).await;
}

#[tokio::test]
async fn a_drain_that_does_not_fit_names_its_shards_and_a_larger_scale_restores_them() {
    let Some(api) = ApiServer::around_test() else { return };
    let mut pods = install(&api, 5).await;
    let http = pods.http.clone();
    let mut lines = 0;
    under_load(&http, &mut lines, ready(())).await;
    let is_at_risk = async || {
        let metrics = http.get("/metrics", &[]).await.text();
        metrics.lines().any(|line| line.starts_with("trine_shard_at_risk{shard=") && line.ends_with(" 1"))
    };

    // The only node that stays takes no replicas, so the drain cannot end.
    pods.admin("maintenance trine-0 --for 10m").unwrap();
    scale(&api, 1).await;
    pods.terminate(1..5);
    until("a shard at risk", TIMEOUT, || async { is_at_risk().await.then_some(()).ok_or("none".to_owned()) }).await;
    pods.stop(2..5).await;
    assert!(is_at_risk().await);
    scale(&api, 5).await;
    pods.spawn(2..5);
    pods.ended(1..2).await;
    pods.start(0..5).await;
    pods.admin("activate trine-0").unwrap();
    until("a settled cluster", TIMEOUT, || is_settled(&http, 5)).await;
    under_load(&http, &mut lines, ready(())).await;
    assert!(!is_at_risk().await);

    // The metadata's leader drains a pod that had ended before.
    pods.stop(4..5).await;
    scale(&api, 4).await;
    answers(&http, "/admin/v1/nodes", 200, r#""drained":true"#).await;

    // An uninstallation takes the rights away before the pods ask.
    api.kubectl(&["delete", "--namespace=shop", "statefulsets,roles", "--all"]);
    pods.stop(0..4).await;
}
