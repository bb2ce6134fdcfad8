//! Limits of a tenant hold for the whole cluster while its clients change from node to node, and clients that repeat lose nothing.
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use futures::future::join_all;
use serde_json::{Value, json};
use trine_protocol::remote_write::{TimeSeries, WriteRequest};
use trine_protocol::snappy;
use trine_test_kit::{now_ms, now_ns, output_of, until};

use super::{TIMEOUT, last, set, settled_cluster, spread_timeout, trine};

/// A push of `lines` lines of 1,000 bytes, none of which another push has.
fn push(client: usize, round: usize, lines: usize) -> Vec<u8> {
    let at_ns = now_ns();
    let line =
        |n: usize| json!([(at_ns + n as i64).to_string(), format!("{:0>1000}", format!("{client} {round} {n}"))]);
    let values: Vec<Value> = (0..lines).map(line).collect();
    let stream = json!({"stream": {"app": "limits", "client": client.to_string()}, "values": values});
    json!({"streams": [stream]}).to_string().into_bytes()
}

#[tokio::test]
async fn a_rate_holds_over_all_nodes_and_no_line_is_lost() {
    const BYTES_PER_SECOND: f64 = 200_000.0;
    const LINES: usize = 20;
    let cluster = settled_cluster(&[]).await;
    set(&cluster, "busy", json!({"logs.ingestion_rate_mb": (BYTES_PER_SECOND / f64::from(1 << 20)).to_string()})).await;
    let [busy, calm] = ["busy", "calm"].map(|tenant| [("x-scope-orgid", tenant), ("content-type", "application/json")]);
    let path = "/loki/api/v1/push";
    // The limit is in force once a node refuses what is far beyond it.
    until("the limit in force", TIMEOUT, || async {
        let statuses = join_all(cluster.nodes.iter().map(|node| async {
            let replies = join_all((0..3).map(|n| node.http.post(path, &busy, push(99, n, 300)))).await;
            replies.into_iter().map(|reply| reply.status).max()
        }));
        let statuses = statuses.await;
        if statuses.iter().all(|status| *status == Some(429)) { Ok(()) } else { Err(format!("{statuses:?}")) }
    })
    .await;
    until("room again", TIMEOUT, || async {
        let status = cluster.http.post(path, &busy, push(98, 0, 1)).await.status;
        if status == 204 { Ok(()) } else { Err(status.to_string()) }
    })
    .await;

    let (began, refused) = (Instant::now(), AtomicU64::new(0));
    let pushed = join_all((0..6).map(|client| {
        let (cluster, refused) = (&cluster, &refused);
        async move {
            let mut lines = 0;
            for round in 0.. {
                if began.elapsed() > Duration::from_secs(12) {
                    break;
                }
                let body = push(client, round, LINES);
                for attempt in 0.. {
                    let node = &cluster.nodes[(client + round + attempt) % 3];
                    let reply = node.http.post(path, &busy, body.clone()).await;
                    if reply.status == 204 {
                        break;
                    }
                    assert_eq!(reply.status, 429, "{}", reply.text());
                    assert!(reply.text().contains("ingestion rate limit exceeded for user busy"), "{}", reply.text());
                    refused.fetch_add(1, Ordering::Relaxed);
                    let pause: u64 = reply.headers["retry-after"].to_str().unwrap().parse().unwrap();
                    tokio::time::sleep(Duration::from_secs(pause)).await;
                }
                lines += LINES;
            }
            lines
        }
    }))
    .await;
    let (seconds, lines) = (began.elapsed().as_secs_f64(), pushed.iter().sum::<usize>());
    let rate = lines as f64 * 1_000.0 / seconds;
    assert!(refused.load(Ordering::Relaxed) > 0, "the clients wanted more than they may");
    // One second's amount may come at once.
    let most = BYTES_PER_SECOND * (seconds + 1.0) / seconds * 1.1;
    assert!(rate <= most, "{rate} bytes a second in {seconds} s, at most {most}");
    let query = [("query", r#"sum(count_over_time({app="limits", client=~"[0-5]"}[5m]))"#)];
    let answer =
        cluster.nodes[1].http.get_with("/loki/api/v1/query", &query, &[("x-scope-orgid", "busy")]).await.json();
    assert_eq!(answer["data"]["result"][0]["value"][1], lines.to_string(), "{answer}");
    let other = cluster.http.post(path, &calm, push(7, 0, 300)).await;
    assert_eq!(other.status, 204, "another tenant has its own rate: {}", other.text());
}

/// One sample of each series `up{n="…"}`.
fn samples(series: impl Iterator<Item = usize>) -> Vec<u8> {
    let one = |n: usize| TimeSeries::of(&[("__name__", "up"), ("n", &n.to_string())], 1.0, now_ms());
    snappy::body(&WriteRequest::of(series.map(one).collect()))
}

#[tokio::test]
async fn new_series_beyond_the_limit_are_refused_by_name_and_the_others_are_stored() {
    const LIMIT: usize = 200;
    let cluster = settled_cluster(&[]).await;
    set(&cluster, "team", json!({"metrics.max_global_series_per_user": LIMIT.to_string()})).await;
    for node in &cluster.nodes {
        until("the limit on every node", spread_timeout(), || async {
            let limits = node.http.try_get("/admin/v1/limits", &[("tenant", "team")]).await?.success()?.json();
            let is_set = limits["limits"].as_array().into_iter().flatten().any(|limit| limit["used"] == 0.0);
            if is_set { Ok(()) } else { Err(limits.to_string()) }
        })
        .await;
    }
    let headers = [("x-scope-orgid", "team"), ("content-type", "application/x-protobuf")];
    let write = async |node: usize, series: std::ops::Range<usize>| {
        cluster.nodes[node].http.post("/api/v1/write", &headers, samples(series)).await
    };
    let count = async || -> usize {
        let query = [("query", "count(up)")];
        let answer = cluster.http.get_with("/api/v1/query", &query, &headers[..1]).await.json();
        answer["data"]["result"][0]["value"][1].as_str().map_or(0, |count| count.parse().unwrap())
    };
    let mut statuses = BTreeSet::new();
    for n in 0..8 {
        let reply = write(n % 3, n * 50..n * 50 + 50).await;
        statuses.insert(reply.status);
        if reply.status != 204 {
            let text = reply.text();
            assert!(text.contains("err-mimir-max-series-per-user") && text.contains("metric \"up\" grows"), "{text}");
        }
    }
    // A 429 would keep Prometheus from sending anything else.
    assert_eq!(statuses, [204, 400].into());
    // Shards that have just got another leader may be counted twice for a moment, so senders fill the room in a few tries.
    until("as many series as the limit allows", TIMEOUT, || async {
        for n in 0..8 {
            write(n % 3, n * 50..n * 50 + 50).await;
        }
        let stored = count().await;
        assert!(stored <= LIMIT * 105 / 100, "{stored} series");
        if stored >= LIMIT * 95 / 100 { Ok(()) } else { Err(format!("{stored} series")) }
    })
    .await;
    let again = write(1, 0..50).await;
    assert_eq!(again.status, 204, "series that exist go on: {}", again.text());

    let mut show = trine(last(&cluster), &["admin", "limits", "show", "--tenant", "team"]);
    let mut used = || -> usize {
        let text = output_of(&mut show);
        let row = text.lines().find(|line| line.contains("max_global_series_per_user")).unwrap();
        row.split_whitespace().last().unwrap().parse().unwrap()
    };
    until("the use of the limit", TIMEOUT, || {
        let used = used();
        let is_right = (LIMIT * 95 / 100..=LIMIT * 105 / 100).contains(&used);
        async move { if is_right { Ok(()) } else { Err(format!("{used} series")) } }
    })
    .await;

    let file = cluster.dir().join("overrides.yaml");
    std::fs::write(
        &file,
        "overrides:\n  team:\n    max_global_series_per_user: 0\n    ruler_max_rule_groups_per_tenant: 7\n",
    )
    .unwrap();
    let text = output_of(trine(last(&cluster), &["admin", "limits", "import"]).arg(&file));
    assert!(text.contains("ruler_max_rule_groups_per_tenant") && text.contains(", applied"), "{text}");
    until("all series without the limit", TIMEOUT, || async {
        let reply = write(0, 0..400).await;
        if reply.status == 204 { Ok(()) } else { Err(reply.text()) }
    })
    .await;
    assert_eq!(count().await, 400);
}
