//! `trine tail` while nodes die, return and seal, and while shards move: each acknowledged line comes once.
use std::time::{Duration, Instant};

use reqwest::Method;
use serde_json::{Value, json};
use trine_test_kit::{Cluster, Http, Program, now_ns, output_of, until};

use super::{admin, settled_cluster, trine, until_settings};

const TIMEOUT: Duration = Duration::from_secs(90);
const STREAMS: usize = 40;

/// Pushes one line into each stream until that is acknowledged.
async fn push(http: &Http, round: usize) {
    let time = now_ns().to_string();
    let stream = |n| json!({"stream": {"app": "shop", "pod": format!("p{n}")}, "values": [[time, format!("line {}", round * STREAMS + n)]]});
    let body = json!({"streams": (0..STREAMS).map(stream).collect::<Vec<Value>>()}).to_string().into_bytes();
    let headers = [("Content-Type", "application/json")];
    until("a push", TIMEOUT, || async { http.try_post("/loki/api/v1/push", &headers, body.clone()).await?.success() })
        .await;
}

fn numbers(output: &str) -> Vec<usize> {
    let mut numbers: Vec<usize> = output.lines().filter_map(|line| line.split_once(" line ")?.1.parse().ok()).collect();
    numbers.sort_unstable();
    numbers
}

/// The output of the tail, once it has as many lines as these rounds have pushed.
async fn seen(cluster: &Cluster, rounds: usize) -> String {
    let look = || {
        let output = std::fs::read_to_string(cluster.dir().join("tail.log")).unwrap_or_default();
        std::future::ready(if numbers(&output).len() >= rounds * STREAMS { Ok(output) } else { Err(output) })
    };
    until("the lines in the tail", TIMEOUT, look).await
}

#[tokio::test]
async fn each_line_comes_once_while_nodes_die() {
    let mut cluster = settled_cluster(&[]).await;
    let http = cluster.http.clone();
    push(&http, 0).await;
    let _tail = Program::start(
        "tail",
        &mut trine(cluster.first(), &["tail", r#"{app="shop"}"#, "--limit", "100"]),
        cluster.dir(),
    );
    seen(&cluster, 1).await;
    for victim in [1, 2] {
        let first = 3 * victim - 2;
        push(&http, first).await;
        cluster.crash_one(victim, push(&http, first + 1)).await;
        push(&http, first + 2).await;
        cluster.flush().await;
    }
    let (output, all) = (seen(&cluster, 7).await, (0..7 * STREAMS).collect::<Vec<_>>());
    assert_eq!((numbers(&output), output.lines().count()), (all.clone(), all.len()), "{output}");

    let logql = |args: &[&str]| output_of(trine(cluster.first(), &["query", "logql"]).args(args));
    assert_eq!(numbers(&logql(&[r#"{app="shop"}"#, "--limit", "1000"])), all);
    assert!(logql(&[r#"{app="shop"}"#, "--format", "plot"]).contains("unknown"));
    assert!(logql(&[r#"sum(count_over_time({app="shop"}[1h]))"#, "--format", "csv"]).contains(",280"));
}

#[tokio::test]
async fn each_line_comes_once_while_its_only_replica_moves() {
    let cluster = settled_cluster(&[]).await;
    let http = &cluster.http;
    until_settings(&cluster).await;
    for settings in [
        json!({"retention.delay": "0s", "balance.settle": "0s", "balance.disk": "95%"}),
        json!({"replication_factor": "1"}),
    ] {
        admin(http, "", Method::PATCH, "/admin/v1/settings", json!({"settings": settings})).await;
    }
    let on_node = async |name: Option<&str>| {
        let shards = http.json("/admin/v1/shards", &[]).await;
        let replicas = shards.as_array().unwrap().iter().flat_map(|shard| shard["replicas"].as_array().unwrap());
        (
            replicas.filter(|replica| name.is_none_or(|name| replica["node"] == name)).count(),
            shards.as_array().unwrap().len(),
        )
    };
    until("one replica of each shard", TIMEOUT, || async {
        let (replicas, shards) = on_node(None).await;
        if replicas == shards { Ok(()) } else { Err(format!("{replicas} replicas")) }
    })
    .await;
    push(http, 0).await;
    let _tail = Program::start(
        "tail",
        &mut trine(cluster.first(), &["tail", r#"{app="shop"}"#, "--limit", "100"]),
        cluster.dir(),
    );
    seen(&cluster, 1).await;
    let shards = http.json("/admin/v1/shards", &[]).await;
    let drained = shards[0]["leader"].as_str().unwrap();
    admin(http, "", Method::POST, "/admin/v1/operations", json!({"kind": "drain", "nodes": [drained]})).await;
    let (started, mut rounds) = (Instant::now(), 1);
    while rounds < 3 || on_node(Some(drained)).await.0 > 0 {
        assert!(started.elapsed() < TIMEOUT, "{drained} still has replicas");
        push(http, rounds).await;
        rounds += 1;
        seen(&cluster, rounds).await;
    }
    assert_eq!(numbers(&seen(&cluster, rounds).await), (0..rounds * STREAMS).collect::<Vec<_>>());
}
