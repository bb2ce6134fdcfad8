//! Followers take the blocks of their leader, unless these are wrong or late (ADR 0044).
use trine_actors::meta::META_SHARD;
use trine_actors::shard::BlockOrigin;
use trine_actors::{Cluster, ClusterConfig};
use trine_store::model::signal::{key_hash, slot_of_hash};
use trine_store::model::{Labels, Signal};
use trine_store::part::RowsPartBuilder;
use trine_store::shard::{BLOCKS_DIR, read_manifest};

use crate::healing::cluster::{Nodes, PATIENCE, TENANT, TIME_MS, until};
use crate::virtual_time::{self, Process};

/// Starts three nodes, of which each leads one shard.
async fn start(change: fn(&mut ClusterConfig), bug: Option<&str>) -> Nodes {
    let nodes = Nodes::start_changed(3, 3, &change, bug).await;
    nodes.wait_even_leaders().await;
    nodes
}

fn no_merges(config: &mut ClusterConfig) {
    config.compaction.windows_ms.clear();
}

/// A block is on its way for seconds.
fn slow_transfers(config: &mut ClusterConfig) {
    no_merges(config);
    config.fetch_bytes_per_second = 1;
}

/// Writes the `n`-th line into the shard that the first node leads, and flushes it.
async fn seal_line(nodes: &Nodes, n: i64) {
    write_line(&nodes.nodes[0], n).await;
    assert_eq!(nodes.nodes[0].flush().await.errors, Vec::<String>::new());
}

/// Writes the `n`-th line into the shard that a node leads.
async fn write_line(node: &Cluster, n: i64) {
    let shard = node.own_status().replicas.iter().find(|r| r.leads && r.shard != META_SHARD).unwrap().shard;
    let hash = |key: &Labels| key_hash(TENANT, key.as_bytes());
    let mut keys = (0..1000).map(|app: u32| Labels::from_pairs([("app", app.to_string().as_str())]).unwrap());
    let key = keys.find(|key| node.shard_of(slot_of_hash(hash(key))) == shard).unwrap();
    let mut part = RowsPartBuilder::new(Signal::Logs, TENANT);
    let stream = part.stream(hash(&key), key.as_bytes());
    part.row(stream, (TIME_MS + n) * 1_000_000, b"the right line", std::iter::empty());
    node.write(vec![(shard, part.finish().into())]).await.unwrap();
}

/// Takes a snapshot of a node, and counts its blocks.
async fn blocks_in_snapshot(nodes: &Nodes, node: usize) -> usize {
    let name = nodes.nodes[node].snapshot_blocks("now", false).await.unwrap();
    let shards = std::fs::read_dir(nodes.data_dir(node).join("snapshots").join(name)).unwrap().flatten();
    shards.flat_map(|shard| std::fs::read_dir(shard.path().join(BLOCKS_DIR)).unwrap()).count()
}

/// Waits for the counts of each node's blocks: written, fetched, refused, late.
async fn until_origins(nodes: &Nodes, expected: &[[u64; 4]]) {
    trine_test_kit::until("the blocks have their origins", PATIENCE, || async {
        let counts: Vec<_> = nodes.nodes.iter().map(|node| BlockOrigin::ALL.map(|of| node.new_blocks(of))).collect();
        if counts == expected { Ok(()) } else { Err(format!("{counts:?}")) }
    })
    .await;
    assert!(nodes.nodes.iter().all(|node| node.unbalanced_rows() == 0));
}

/// Lines and digest of each block in a node's manifests.
fn content(nodes: &Nodes, node: usize) -> Vec<(u64, u128)> {
    let shards = std::fs::read_dir(nodes.data_dir(node).join("shards")).unwrap().flatten();
    let manifests = shards.filter_map(|shard| read_manifest(&shard.path()).unwrap());
    manifests.flat_map(|manifest| manifest.blocks).map(|block| (block.facts, block.digest)).collect()
}

#[test]
fn followers_fetch_seals_and_compactions_and_the_leader_still_removes_the_inputs() {
    virtual_time::run(async {
        let nodes = start(|_| {}, None).await;
        seal_line(&nodes, 0).await;
        seal_line(&nodes, 1).await;
        let inputs = nodes.blocks(0);
        until_origins(&nodes, &[[3, 0, 0, 0], [0, 3, 0, 0], [0, 3, 0, 0]]).await;
        until("each replica has one block", || async { (0..3).all(|node| content(&nodes, node).len() == 1) }).await;
        assert_eq!(content(&nodes, 0)[0].0, 2);
        assert!((1..3).all(|node| content(&nodes, node) == content(&nodes, 0)));
        // Followers go on fetching for longer than a leader keeps inputs.
        let mut seals = tokio::time::interval(PATIENCE / 4);
        for n in 2..8 {
            seals.tick().await;
            seal_line(&nodes, n).await;
        }
        assert_eq!(inputs.iter().take(2).filter(|input| input.exists()).count(), 0);
        nodes.stop().await;
    });
}

#[test]
fn no_follower_takes_a_wrong_block_and_a_scrub_corrects_the_leader() {
    virtual_time::run(async {
        let nodes = start(|_| {}, Some("alter-lines")).await;
        seal_line(&nodes, 0).await;
        seal_line(&nodes, 1).await;
        // Two seals and their compaction.
        until_origins(&nodes, &[[3, 0, 0, 0], [0, 0, 3, 0], [0, 0, 3, 0]]).await;
        until("all have compacted", || async { nodes.nodes.iter().all(|node| node.compactions_pending() == 0) }).await;
        let right = content(&nodes, 1);
        assert_eq!(content(&nodes, 2), right);
        assert_ne!(content(&nodes, 0), right);
        assert_eq!(nodes.scrub(0).await.disagreeing, 1);
        until("the leader has the block of its followers", || async { content(&nodes, 0) == right }).await;
        nodes.stop().await;
    });
}

#[test]
fn followers_write_the_block_themselves_when_the_leader_dies() {
    virtual_time::run(async {
        let mut nodes = start(slow_transfers, None).await;
        seal_line(&nodes, 0).await;
        let sealed = content(&nodes, 0);
        let is_fetching = |node: usize| {
            let mut shards = std::fs::read_dir(nodes.data_dir(node).join("shards")).unwrap().flatten();
            shards.any(|shard| shard.path().join(trine_store::shard::MERGES_DIR).exists())
        };
        until("the transfers have begun", || async { (1..3).all(is_fetching) }).await;
        nodes.kill_one(0);
        until_origins(&nodes, &[[0, 0, 0, 1]; 2]).await;
        assert!((0..2).all(|node| content(&nodes, node) == sealed));
    });
}

#[test]
fn a_snapshot_of_a_follower_has_the_block_without_waiting_for_a_slow_leader() {
    virtual_time::run(async {
        let nodes = start(slow_transfers, None).await;
        seal_line(&nodes, 0).await;
        assert_eq!(blocks_in_snapshot(&nodes, 1).await, 1);
        until_origins(&nodes, &[[1, 0, 0, 0], [0, 0, 0, 1], [0, 1, 0, 0]]).await;
        nodes.stop().await;
    });
}

#[test]
fn a_snapshot_waits_for_a_follower_whose_apply_stalls() {
    virtual_time::run(async {
        let nodes = start(no_merges, Some("stall-apply")).await;
        write_line(&nodes.nodes[1], 0).await;
        assert_eq!(blocks_in_snapshot(&nodes, 0).await, 1);
        nodes.stop().await;
    });
}

#[test]
fn a_snapshot_does_not_wait_for_the_copy_of_a_new_replica() {
    virtual_time::run(async {
        let mut nodes = start(slow_transfers, None).await;
        // A seal purges the log of the one before, so a new replica must copy blocks.
        for n in 0..3 {
            seal_line(&nodes, n).await;
        }
        nodes.nodes.remove(2).stop().await;
        std::fs::remove_dir_all(nodes.configs[2].data_dir.join("shards")).unwrap();
        nodes.nodes.push(Process::start(&nodes.network, &nodes.configs[2], None).await);
        let is_copying = || nodes.nodes[2].own_status().replicas.iter().any(|replica| replica.fetch_bytes > 0);
        until("the copy has begun", || async { is_copying() }).await;
        assert_eq!(blocks_in_snapshot(&nodes, 2).await, 0);
        assert!(is_copying());
        nodes.stop().await;
    });
}

#[test]
fn below_level_3_each_replica_writes_its_blocks() {
    virtual_time::run(async {
        let nodes = start(|config| config.version = "0.2.0+level.2".into(), None).await;
        seal_line(&nodes, 0).await;
        seal_line(&nodes, 1).await;
        until_origins(&nodes, &[[3, 0, 0, 0]; 3]).await;
        nodes.stop().await;
    });
}
