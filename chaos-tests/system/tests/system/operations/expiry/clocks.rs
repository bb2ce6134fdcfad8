//! Clocks that libfaketime moves.
use std::process::Command;

use serde_json::json;
use tempfile::TempDir;
use trine_test_kit::mock::reply;
use trine_test_kit::{Cluster, ClusterBuilder, Mock, binary, now_ms, output_of, until};

use super::{DAY_S, TIMEOUT, let_expiry_run, push, start, until_lines, until_notified};
use crate::backup::{document, trine};
use crate::harness::faketime::with_faketime;
use crate::releases::kept::Kept;

const YEAR_S: i64 = 365 * DAY_S;
const AHEAD: &str = "has jumped ahead";

/// A wall clock that nodes share.
struct Clock(TempDir);

impl Clock {
    fn new() -> Self {
        let clock = Self(TempDir::new().unwrap());
        clock.set(0);
        clock
    }

    fn set(&self, ahead_s: i64) {
        std::fs::write(self.0.path().join("new"), format!("{ahead_s:+}\n")).unwrap();
        std::fs::rename(self.0.path().join("new"), self.0.path().join("offset")).unwrap();
    }

    fn nodes(&self, count: usize) -> ClusterBuilder {
        with_faketime(Cluster::builder(count))
            .env("FAKETIME_TIMESTAMP_FILE", self.0.path().join("offset"))
            .env("FAKETIME_CACHE_DURATION", "1")
    }
}

async fn with_lines(nodes: ClusterBuilder) -> Cluster {
    let cluster = start(nodes).await;
    trine(&cluster, "admin settings set retention.delay=0s", 0, &[]).await;
    for (tenant, age_s) in [("a", 0), ("a", 25 * DAY_S), ("probe", DAY_S)] {
        push(&cluster.http, tenant, age_s).await.unwrap();
    }
    cluster.flush().await;
    cluster
}

async fn survives_a_jump(nodes_count: usize) {
    let clock = Clock::new();
    let mut cluster = with_lines(clock.nodes(nodes_count)).await;
    clock.set(YEAR_S);
    for node in &cluster.nodes {
        until_notified(&node.http, AHEAD, true).await;
    }
    trine(&cluster, "admin check", 0, &[AHEAD]).await;
    trine(&cluster, "admin expiry confirm-time", 1, &["--force"]).await;
    assert!(cluster.http.get("/metrics", &[]).await.text().contains("trine_node_clock_jump_seconds 3153"));
    let_expiry_run(&cluster, "probe").await;
    assert!(cluster.program(0).log().contains("expiry waits"));
    push(&cluster.http, "a", 0).await.unwrap();
    clock.set(0);
    until_notified(&cluster.http, "has jumped", false).await;
    until("a fresh write", TIMEOUT, || push(&cluster.http, "a", 0)).await;
    until_lines(&cluster.http, "a", 4).await;
}

#[tokio::test]
async fn a_single_node_loses_nothing_by_a_jump_of_a_year() {
    survives_a_jump(1).await;
}

#[tokio::test]
async fn a_cluster_loses_nothing_by_a_jump_of_all_clocks() {
    survives_a_jump(3).await;
}

#[tokio::test]
async fn a_jump_ends_no_backup_of_the_tier_and_no_time_to_cancel_a_deletion() {
    let (clock, bucket) = (Clock::new(), TempDir::new().unwrap());
    let url = format!("object_store.url=file://{}", bucket.path().display());
    let cluster = with_lines(clock.nodes(1).settings(&[&url, "object_store.enable_tier=true"])).await;
    let backups = || -> Vec<_> {
        let pattern = ["-path", "*/backups/*", "-name", "catalogue"];
        output_of(Command::new("find").arg(bucket.path()).args(pattern)).lines().map(str::to_owned).collect()
    };
    until("the first backup", TIMEOUT, || async { backups().pop().ok_or_else(String::new) }).await;
    trine(&cluster, "backup create", 0, &[]).await;
    let before = backups();
    let path = format!("/loki/api/v1/delete?query=%7Bapp%3D%22a%22%7D&start={}", now_ms() / 1000 - 26 * DAY_S);
    let deletion = cluster.http.post(&path, &[("x-scope-orgid", "a")], Vec::new()).await.success().unwrap();
    until_lines(&cluster.http, "a", 0).await;

    clock.set(YEAR_S);
    until_notified(&cluster.http, AHEAD, true).await;
    // Each backup lets older ones expire.
    trine(&cluster, "backup create", 0, &[]).await;
    let_expiry_run(&cluster, "probe").await;
    clock.set(0);
    until_notified(&cluster.http, "has jumped", false).await;

    let after = backups();
    assert!(before.len() >= 2 && before.iter().all(|backup| after.contains(backup)), "{before:?} {after:?}");
    let id = deletion.headers["x-delete-request-id"].to_str().unwrap();
    trine(&cluster, &format!("delete cancel {id} --tenant a"), 0, &[]).await;
    until_lines(&cluster.http, "a", 2).await;
}

#[tokio::test]
async fn after_a_long_stop_a_node_serves_and_expiry_waits_for_the_confirmation() {
    let clock = Clock::new();
    let mut cluster = with_lines(clock.nodes(1)).await;
    for days in [10, 11] {
        cluster.crash_one(0, async { clock.set(days * DAY_S) }).await;
        push(&cluster.http, "fresh", -days * DAY_S).await.unwrap();
    }
    let_expiry_run(&cluster, "probe").await;
    until_lines(&cluster.http, "a", 2).await;
    println!("{}", trine(&cluster, "admin expiry", 0, &["d ahead"]).await);
    trine(&cluster, &format!("backup create --to {}/backup", clock.0.path().display()), 0, &[]).await;
    let metrics = cluster.http.get("/metrics", &[]).await.text();
    let made_s = metrics.lines().find_map(|line| line.strip_prefix("trine_backup_success_time_seconds ")).unwrap();
    assert!(made_s.parse::<f64>().unwrap() as i64 > now_ms() / 1000 + 10 * DAY_S, "a backup has the clock's time");
    // The confirmation must not end the hour in which this change can be undone.
    trine(&cluster, "admin settings set retention.delay=1h", 0, &[]).await;
    trine(&cluster, "admin settings set retention.logs=1d", 0, &[]).await;
    trine(&cluster, "admin expiry confirm-time --force", 0, &[]).await;
    cluster.crash().await;
    until_lines(&cluster.http, "a", 1).await;
    trine(&cluster, "admin settings undo 4", 0, &[]).await;
}

#[tokio::test]
async fn cut_offs_that_the_third_release_left_in_the_future_are_taken_back() {
    let Some(kept) = Kept::of_third_release() else { return };
    let clock = Clock::new();
    let mut cluster = with_lines(clock.nodes(1).binary(kept.binary())).await;
    clock.set(YEAR_S);
    until_lines(&cluster.http, "a", 0).await;
    cluster.command(0).binary = binary();
    cluster.crash_one(0, async { clock.set(0) }).await;
    until_notified(&cluster.http, "expired times of the future", true).await;
    push(&cluster.http, "a", 0).await.unwrap_err();
    until("the end of the upgrade", TIMEOUT, || async {
        cluster.http.try_post("/admin/v1/upgrade/finalize", &[], Vec::new()).await?.success()
    })
    .await;
    until("a fresh write", TIMEOUT, || push(&cluster.http, "a", 0)).await;
    cluster.crash().await;
    push(&cluster.http, "a", 0).await.unwrap();
}

#[tokio::test]
async fn rules_and_tokens_come_back_from_the_future() {
    let clock = Clock::new();
    let cluster = start(clock.nodes(1)).await;
    let http = &cluster.http;
    let group = json!({"name": "g", "interval": "1s", "rules": [{"record": "r", "expr": "vector(time())"}]});
    http.post("/prometheus/config/v1/rules/n", &[], group.to_string().into()).await.success().unwrap();
    for ahead_s in [YEAR_S, 0] {
        clock.set(ahead_s);
        until_notified(http, AHEAD, ahead_s > 0).await;
        // After a jump ahead, the group begins with the hour that it has missed.
        let query = format!("max_over_time(r[2h]) > {}", now_ms() / 1000 + ahead_s / 2 + 1);
        until("a new result", TIMEOUT, || async {
            let answer = http.try_json("/api/v1/query", &[("query", &query)]).await?;
            if answer["data"]["result"][0].is_null() { Err(answer.to_string()) } else { Ok(()) }
        })
        .await;
        trine(&cluster, &format!("admin token create t{ahead_s} --scope admin --expires 1h"), 0, &[]).await;
    }
    until("tokens that last an hour", TIMEOUT, || async {
        let tokens = http.try_json("/admin/v1/tokens", &[]).await?;
        let is_near = |n: usize| tokens[n]["expires_unix_ms"].as_i64().unwrap().abs_diff(now_ms()) < 7_200_000;
        if is_near(0) && is_near(1) { Ok(()) } else { Err(tokens.to_string()) }
    })
    .await;
}

#[tokio::test]
async fn a_node_with_a_wrong_clock_leads_nothing() {
    let clocks = [Clock::new(), Clock::new(), Clock::new()];
    let mut cluster = start(clocks[0].nodes(3)).await;
    for (n, clock) in clocks.iter().enumerate() {
        cluster.command(n).environment.push(("FAKETIME_TIMESTAMP_FILE".into(), clock.0.path().join("offset").into()));
    }
    cluster.crash().await;
    cluster.settle().await;
    let leader = cluster.http.json("/admin/v1/cluster", &[]).await["metadata_leader"].clone();
    let wrong = (0..3).find(|n| leader == cluster.command(*n).name).unwrap();
    clocks[wrong].set(YEAR_S);
    let right = &cluster.nodes[(wrong + 1) % 3].http;
    until("other leaders", TIMEOUT, || async {
        let of_metadata = right.try_json("/admin/v1/cluster", &[]).await?["metadata_leader"].clone();
        let leaders = [of_metadata, right.try_json("/admin/v1/shards", &[]).await?[0]["leader"].clone()];
        if leaders.iter().all(|name| name.is_string() && *name != leader) {
            Ok(())
        } else {
            Err(format!("{leaders:?}"))
        }
    })
    .await;
    clocks[wrong].set(0);
    until_notified(&cluster.nodes[wrong].http, AHEAD, false).await;
    assert_eq!(document(&cluster, "admin expiry").await["nodes"][wrong]["jump_s"], 0);
}

#[tokio::test]
async fn keeping_and_forwarding_come_back_from_the_future() {
    let clock = Clock::new();
    let receiver = Mock::start(|_| reply(204, &[], ""));
    let file = clock.0.path().join("prometheus.yml");
    let config = json!({"remote_write": [{"url": receiver.url, "queue_config": {"batch_send_deadline": "1s"}}]});
    std::fs::write(&file, config.to_string()).unwrap();
    // A new cluster believes its first clock.
    clock.set(DAY_S);
    let cluster = start(clock.nodes(1).settings(&[&format!("prometheus.config_file={file:?}")])).await;
    let http = &cluster.http;
    trine(&cluster, "admin settings set remote_write.delay=2s", 0, &[]).await;
    trine(&cluster, "keep add errors --traces {status=error} --no-wait", 0, &[]).await;
    let group = json!({"name": "g", "interval": "1s", "rules": [{"record": "r", "expr": "vector(1)"}]});
    http.post("/prometheus/config/v1/rules/n", &[], group.to_string().into()).await.success().unwrap();
    until_kept_and_forwarded(&cluster, DAY_S).await;

    clock.set(0);
    until_notified(http, "has jumped", true).await;
    trine(&cluster, "admin expiry confirm-time", 0, &[]).await;
    until_kept_and_forwarded(&cluster, 0).await;
}

/// Waits until the keep rule has come near the clock's time, and the receiver has taken further samples.
async fn until_kept_and_forwarded(cluster: &Cluster, ahead_s: i64) {
    until(&format!("a position {ahead_s} s ahead"), TIMEOUT, || async {
        let list = document(cluster, "keep list").await;
        let copied_s = list["rules"][0]["copied_until_ms"].as_i64().unwrap_or(0) / 1000;
        if copied_s.abs_diff(now_ms() / 1000 + ahead_s) < 7_200 { Ok(()) } else { Err(list.to_string()) }
    })
    .await;
    let before = forwarded(cluster).await;
    until(&format!("forwarded samples {ahead_s} s ahead"), TIMEOUT, || async {
        let sent = forwarded(cluster).await;
        if sent > before { Ok(()) } else { Err(format!("still {sent}")) }
    })
    .await;
}

async fn forwarded(cluster: &Cluster) -> f64 {
    let page = cluster.http.get("/metrics", &[]).await.text();
    let lines = page.lines().filter(|line| line.starts_with("prometheus_remote_storage_samples_total"));
    lines.map(|line| line.rsplit_once(' ').unwrap().1.parse::<f64>().unwrap()).sum()
}
