//! The setting `write.max_wait`, as clients of HTTP meet it (ADR 0072).
use std::time::Duration;

use futures::future::join_all;
use trine_test_kit::{Cluster, Http, until};

use super::settings::wait_settings;
use super::zones::{SHARDS, change, push, read};

const TIMEOUT: Duration = Duration::from_secs(60);
const AGENTS: u32 = 10;
const PUSHES: u32 = 3;
/// The agents take turns at this interval, so their writes do not overlap unless they wait.
const INTERVAL: Duration = Duration::from_millis(50);

async fn send_steadily(agent: &Http, turn: u32) {
    tokio::time::sleep(INTERVAL * turn).await;
    for _ in 0..PUSHES {
        tokio::time::sleep(INTERVAL * AGENTS).await;
        push(agent).await;
    }
}

#[tokio::test]
async fn agents_that_keep_their_connections_share_entries() {
    let cluster = Cluster::builder(1).start().await;
    wait_settings(&cluster).await;
    until("the longest window", TIMEOUT, || async {
        let (status, text) = change(&cluster, "write.max_wait", "1s").await;
        if (200..300).contains(&status) { Ok(()) } else { Err(text) }
    })
    .await;
    let agents: Vec<Http> = (0..AGENTS).map(|_| Http::new(&cluster.url)).collect();
    let applied = async || read(std::slice::from_ref(&cluster.http), ["trine_raft_applied_entries_total"]).await[0][0];

    // The first request of a connection does not wait, and a window with a lone write starts a rest.
    until("a round with a third of the entries", TIMEOUT, || async {
        let before = applied().await;
        join_all(agents.iter().zip(0..).map(|(agent, turn)| send_steadily(agent, turn))).await;
        let (entries, unshared) = (applied().await - before, f64::from(AGENTS * PUSHES) * SHARDS);
        if entries <= unshared / 3.0 { Ok(()) } else { Err(format!("{entries} entries for {unshared} parts")) }
    })
    .await;
}
