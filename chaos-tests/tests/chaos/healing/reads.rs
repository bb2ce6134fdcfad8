//! The replicas that answer a query, and the messages that it costs.
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use tokio::time::{Instant, sleep};
use trine_actors::cluster::{Wish, WishOptions};
use trine_actors::host::level::announced;
use trine_actors::meta::META_SHARD;
use trine_actors::{Cluster, Retention};
use trine_query::promql::{LOOKBACK_MS_DEFAULT, RangeQuery, Value, range};
use trine_query::scatter::{QueryContext, Scatter};
use trine_store::shard::CompactionPolicy;

use crate::healing::cluster::{Nodes, TIME_MS, corrupt, until};
use crate::virtual_time::{self, query_context};

const SERIES: usize = 20;
/// Steps of a small query, and of a large one.
const SMALL: i64 = 1;
const LARGE: i64 = 60_000;
/// Nodes and shards of a cluster in which a node has only some of the shards.
const MANY_NODES: usize = 5;
const MANY_SHARDS: usize = 2;

/// Three nodes with some series. Also returns the node that leads neither shard.
async fn start(version: &str) -> (Nodes, usize) {
    let nodes = Nodes::start_release(3, CompactionPolicy::default(), Retention::default(), version).await;
    nodes.wait_even_leaders().await;
    nodes.write("up", SERIES).await;
    let follower = (0..3).find(|node| nodes.led(*node) == 0).unwrap();
    (nodes, follower)
}

/// Counts the series, and the shards that `node` has answered for. A series that two shards show counts twice.
async fn count(scatter: &Arc<dyn Scatter>, node: usize, steps: i64) -> (usize, usize) {
    let query = RangeQuery {
        query: "count(up)".into(),
        start_ms: TIME_MS + 1 - steps,
        end_ms: TIME_MS,
        step_ms: 1,
        lookback_ms: LOOKBACK_MS_DEFAULT,
        limit: 0,
    };
    let ctx = QueryContext { strict: true, no_cache: true, ..query_context(Duration::from_secs(20)) };
    let answer = range(scatter, &ctx, &query).await.unwrap();
    let Value::Matrix(matrix) = answer.value else { panic!("a range query gives a matrix") };
    let own = answer.completeness.shards.iter().filter(|shard| *shard.node == format!("node-{}", node + 1));
    (matrix[0].points[0].1 as usize, own.count())
}

fn confirmations(nodes: &Nodes) -> u64 {
    nodes.nodes.iter().map(|node| node.confirmations_sent()).sum()
}

/// Starts many nodes with some series. Each node has learnt the leaders from queries.
async fn start_many() -> Nodes {
    let nodes = Nodes::start_changed(MANY_NODES, MANY_SHARDS as u32, &|_| {}, None).await;
    nodes.wait_even_leaders().await;
    for n in 0..SERIES {
        nodes.write_one("up", n).await;
    }
    // The groups fall asleep, so no recent append vouches for a leader.
    sleep(Duration::from_secs(5)).await;
    // A node learns a leader only from a wrong guess. If it asks a node that has given its replica away, and then guesses
    // right, it needs a second query.
    for (node, process) in nodes.nodes.iter().enumerate().cycle().take(2 * MANY_NODES) {
        assert_eq!(count(&process.scatter(), node, LARGE).await.0, SERIES);
    }
    nodes
}

/// Number of shards of which a node has a replica.
fn held(nodes: &Nodes, node: usize) -> usize {
    nodes.nodes[node].own_status().replicas.iter().filter(|r| r.shard != META_SHARD).count()
}

#[test]
fn a_lone_query_on_many_nodes_calls_each_node_at_most_once_and_sees_the_last_write() {
    virtual_time::run(async {
        let nodes = start_many().await;
        let calls = || nodes.nodes.iter().map(|node| node.fragments_sent()).sum::<u64>();
        let mut written = SERIES;
        // A node with all shards would answer a small query alone.
        for node in (0..MANY_NODES).filter(|node| held(&nodes, *node) < MANY_SHARDS) {
            let scatter = nodes.nodes[node].scatter();
            for steps in [SMALL, LARGE] {
                nodes.write_one("up", written).await;
                written += 1;
                let (calls_before, confirmations_before) = (calls(), confirmations(&nodes));
                assert_eq!(count(&scatter, node, steps).await, (written, nodes.led(node)));
                let made = calls() - calls_before;
                assert!((1..MANY_NODES as u64).contains(&made), "node {node}, {steps} steps: {made} calls");
                assert_eq!(confirmations(&nodes), confirmations_before, "node {node}, {steps} steps");
            }
        }
        assert!(written > SERIES, "some node lacks a shard");
    });
}

#[test]
fn a_paused_or_killed_node_that_leads_no_shard_delays_no_query() {
    /// A query takes a few ticks, and its shortest timeout is 250 ms.
    const DELAY_MAX: Duration = Duration::from_millis(100);
    for is_killed in [false, true] {
        virtual_time::run(async move {
            let mut nodes = start_many().await;
            let only_follows = |node: &usize| held(&nodes, *node) > 0 && nodes.led(*node) == 0;
            let follower = (0..MANY_NODES).find(only_follows).expect("there are more replicas of a shard than leaders");
            let last = MANY_NODES - 1;
            nodes.nodes.swap(follower, last);
            nodes.configs.swap(follower, last);
            if is_killed {
                nodes.kill_one(last);
            } else {
                nodes.nodes[last].set_paused(true);
            }
            nodes.write_one("up", SERIES).await;
            for (node, asked) in nodes.nodes[..last].iter().enumerate() {
                for steps in [SMALL, LARGE] {
                    let began = Instant::now();
                    assert_eq!(count(&asked.scatter(), node, steps).await.0, SERIES + 1);
                    let took = began.elapsed();
                    assert!(took <= DELAY_MAX, "killed: {is_killed}, node {node}, {steps} steps: {took:?}");
                }
            }
        });
    }
}

#[test]
fn a_small_query_stays_on_its_node_and_a_large_one_goes_to_the_leaders() {
    virtual_time::run(async {
        let (nodes, follower) = start(&announced("test")).await;
        for node in 0..3 {
            let scatter = nodes.nodes[node].scatter();
            nodes.write_one("up", SERIES + node).await;
            let before = nodes.nodes[node].confirmations_sent();
            assert_eq!(count(&scatter, node, SMALL).await, (SERIES + node + 1, 2));
            assert!(nodes.nodes[node].confirmations_sent() - before <= 2);
            assert_eq!(count(&scatter, node, LARGE).await, (SERIES + node + 1, nodes.led(node)));
        }
        let scatter = nodes.nodes[follower].scatter();
        let before = confirmations(&nodes);
        join_all((0..20).map(|_| count(&scatter, follower, SMALL))).await;
        assert_eq!(confirmations(&nodes) - before, 2, "queries that wait share one message to each leader");
        nodes.stop().await;
    });
}

#[test]
fn below_the_third_level_only_leaders_answer() {
    virtual_time::run(async {
        let (nodes, follower) = start("test+level.2").await;
        for scatter in [Cluster::scatter, Cluster::scatter_as_of_now] {
            assert_eq!(count(&scatter(&nodes.nodes[follower]), follower, SMALL).await, (SERIES, 0));
        }
        nodes.stop().await;
    });
}

#[test]
fn the_leaders_answer_for_a_damaged_follower() {
    virtual_time::run(async {
        let (nodes, follower) = start(&announced("test")).await;
        let scatter = nodes.nodes[follower].scatter();
        nodes.blocks(follower).iter().for_each(|file| corrupt(file));
        assert_eq!(count(&scatter, follower, SMALL).await, (SERIES, 0));
        until("the healed follower answers", || async { count(&scatter, follower, SMALL).await == (SERIES, 2) }).await;
        nodes.stop().await;
    });
}

#[test]
fn the_leader_answers_for_a_follower_that_lags() {
    virtual_time::run(async {
        let (mut nodes, follower) = start(&announced("test")).await;
        // A node with a full disk takes no entries.
        nodes.configs[follower].disk_reserve_bytes = u64::MAX / 2;
        nodes.restart(follower, |_| {}).await;
        let scatter = nodes.nodes[follower].scatter();
        until("the follower answers", || async { count(&scatter, follower, SMALL).await == (SERIES, 2) }).await;
        nodes.write_one("up", SERIES).await;
        assert_eq!(count(&scatter, follower, SMALL).await, (SERIES + 1, 1));
        nodes.stop().await;
    });
}

#[test]
fn the_queries_of_a_rule_group_confirm_once_and_see_each_series_once_after_a_split() {
    virtual_time::run(async {
        let (nodes, follower) = start(&announced("test")).await;
        let node = &nodes.nodes[follower];
        let scatter = node.scatter_as_of_now();
        let before = confirmations(&nodes);
        for (steps, own) in [(SMALL, 2), (LARGE, 0), (SMALL, 2)] {
            assert_eq!(count(&scatter, follower, steps).await, (SERIES, own));
        }
        assert_eq!(confirmations(&nodes) - before, 2, "one message to each leader");
        node.start_operation(&Wish::Split { shard: 0, into: 2 }, &WishOptions::default()).await.unwrap();
        until("the shard is split", || async {
            let is_split = node.meta().shards.len() == 3;
            assert_eq!(count(&scatter, follower, SMALL).await.0, SERIES);
            is_split
        })
        .await;
        nodes.stop().await;
    });
}

#[test]
fn a_split_beside_a_leader_whose_apply_stalls_shows_each_series_once() {
    virtual_time::run(async {
        let nodes = Nodes::start_changed(3, 3, &|_| {}, Some("stall-apply")).await;
        nodes.wait_even_leaders().await;
        nodes.write("up", 2 * SERIES).await;
        let stalled = nodes.nodes[0].own_status();
        let shard = stalled.replicas.iter().find(|r| r.leads && r.shard != META_SHARD).unwrap().shard;
        let node = &nodes.nodes[1];
        let scatter = node.scatter();
        node.start_operation(&Wish::Split { shard, into: 2 }, &WishOptions::default()).await.unwrap();
        until("the shard is split", || async { node.meta().shards.len() == 4 }).await;
        assert_eq!(count(&scatter, 1, LARGE).await.0, 2 * SERIES);
        nodes.stop().await;
    });
}
