//! Groups that sleep, and small writes that share their cost (ADR 0041). All times are virtual.
use std::time::Duration;

use futures::future::join_all;
use tokio::time::{Instant, sleep};

use super::cluster::{Nodes, until};
use crate::virtual_time::run;

/// Longer than every lease and election timeout.
const QUIET: Duration = Duration::from_secs(5);

/// Three nodes whose groups have been idle for [`QUIET`].
async fn sleeping(shards: u32) -> Nodes {
    let nodes = Nodes::start_changed(3, shards, &|_| (), None).await;
    nodes.wait_even_leaders().await;
    sleep(QUIET).await;
    nodes
}

/// The sums of the terms and of the last indexes of all replicas.
fn terms_and_entries(nodes: &Nodes) -> (u64, u64) {
    let replicas = nodes.nodes.iter().flat_map(|node| node.own_status().replicas);
    replicas.fold((0, 0), |(terms, entries), replica| (terms + replica.term, entries + replica.last_index))
}

#[test]
fn packets_and_bytes_of_an_idle_cluster_do_not_grow_with_its_shards() {
    let [few, many] = [3, 30].map(|shards| {
        run(async move {
            let nodes = sleeping(shards).await;
            let (packets, bytes) = (nodes.network.packets(), nodes.network.bytes());
            let before = terms_and_entries(&nodes);
            sleep(QUIET * 2).await;
            assert_eq!(terms_and_entries(&nodes), before);
            assert!(nodes.nodes.iter().all(|node| node.ready().is_ok()));
            (nodes.network.packets() - packets, nodes.network.bytes() - bytes)
        })
    });
    for (unit, few, many) in [("packets", few.0, many.0), ("bytes", few.1, many.1)] {
        assert!(few > 0 && many <= few * 11 / 10, "{few} {unit} with 3 shards, {many} with 30");
    }
}

#[test]
fn a_sleeping_leader_that_falls_silent_is_replaced_within_its_lease_and_a_timeout() {
    run(async {
        let nodes = sleeping(6).await;
        nodes.nodes[2].set_paused(true);
        let paused = Instant::now();
        until("the others lead all shards", || async { nodes.led(0) + nodes.led(1) == 6 }).await;
        assert!(paused.elapsed() < Duration::from_millis(2200), "{:?}", paused.elapsed());
        for n in 0..20 {
            nodes.write_one("up", n).await;
        }
        nodes.nodes[2].set_paused(false);
        assert_eq!(nodes.ask(2, "up").await, (20, Vec::new()));
    });
}

#[test]
fn a_follower_that_alone_misses_the_pulses_starts_no_term() {
    run(async {
        let nodes = sleeping(3).await;
        let (terms, _) = terms_and_entries(&nodes);
        nodes.network.cut(nodes.configs[1].rpc_listen.ip(), nodes.configs[2].rpc_listen.ip());
        sleep(QUIET).await;
        assert_eq!(terms_and_entries(&nodes).0, terms);
    });
}

#[test]
fn dense_small_writes_share_entries_and_syncs() {
    run(async {
        let nodes = &sleeping(3).await;
        let syncs = || nodes.nodes[1].wal_stats().fsyncs;
        let (before, syncs_before) = (terms_and_entries(nodes), syncs());
        // 5,000 writes a second.
        let write = |n: usize| async move {
            sleep(Duration::from_micros(200 * n as u64)).await;
            nodes.write_one("up", n).await;
        };
        join_all((0..1000).map(write)).await;
        let (after, syncs) = (terms_and_entries(nodes), syncs() - syncs_before);
        assert_eq!(after.0, before.0, "a write wakes its group without an election");
        // The writes span 50 ticks, and nine replicas count each tick's entry.
        assert!(after.1 - before.1 <= 55 * 9 && syncs <= 130, "{} entries, {syncs} syncs", after.1 - before.1);
        assert_eq!(nodes.ask(1, "up").await, (1000, Vec::new()));
    });
}
