//! Small replicated state of services: registers of shards, and rule groups in the metadata.
use std::path::Path;

use bytes::Bytes;
use trine_actors::Retention;
use trine_actors::cluster::RuleGroupError;
use trine_actors::context::registers::{Register, RegisterChange, RegisterError};
use trine_store::shard::{CompactionPolicy, read_manifest};

use crate::healing::cluster::{Nodes, PATIENCE, TENANT, until};
use crate::virtual_time;

const SHARD: u32 = 1;

async fn start(count: usize) -> Nodes {
    let policy = CompactionPolicy { windows_ms: Vec::new(), ..CompactionPolicy::default() };
    let nodes = Nodes::start_release(count, policy, Retention::default(), "test+level.2").await;
    nodes.wait_even_leaders().await;
    until("the shard has level 2", || async { read(&nodes, b"").await.is_some() }).await;
    nodes
}

fn change(key: &'static str, replaces: u64, value: &'static str) -> RegisterChange {
    let (key, value) = (Bytes::from_static(key.as_bytes()), Bytes::from_static(value.as_bytes()));
    RegisterChange { key, slot: 4095, replaces, value }
}

/// Answer of the node that leads the shard, if there is one now.
async fn read(nodes: &Nodes, prefix: &[u8]) -> Option<Vec<Register>> {
    for node in &nodes.nodes {
        match node.registers().read(SHARD, prefix).await {
            Ok(registers) => return Some(registers),
            Err(RegisterError::NotLeader | RegisterError::Level | RegisterError::Unavailable(_)) => {}
            Err(error) => panic!("{error}"),
        }
    }
    None
}

/// Writes through the node that leads the shard.
async fn write(nodes: &Nodes, change: &RegisterChange) -> Result<u64, RegisterError> {
    let mut turns = nodes.nodes.iter().cycle();
    trine_test_kit::until("a leader answers", PATIENCE, || {
        let node = turns.next().unwrap();
        async move {
            match node.registers().write(SHARD, change.clone()).await {
                Err(error @ RegisterError::NotLeader) => Err(error.to_string()),
                answer => Ok(answer),
            }
        }
    })
    .await
}

/// Whether a manifest below a data directory has the register.
fn is_in_manifest(data_dir: &Path, key: &[u8]) -> bool {
    let replicas = std::fs::read_dir(data_dir.join("shards")).into_iter().flatten().flatten();
    let manifests = replicas.filter_map(|replica| read_manifest(&replica.path()).ok()?);
    manifests.into_iter().any(|manifest| manifest.registers.with_prefix(key).count() > 0)
}

#[test]
fn registers_survive_their_leader_the_end_of_the_log_and_a_lost_disk() {
    virtual_time::run(async {
        let mut nodes = start(3).await;
        let version = write(&nodes, &change("group/1", 0, "a")).await.unwrap();
        assert_eq!(write(&nodes, &change("group/1", 0, "b")).await, Err(RegisterError::Changed { version }));
        let version = write(&nodes, &change("group/1", version, "b")).await.unwrap();
        let gone = write(&nodes, &change("group/2", 0, "c")).await.unwrap();
        assert_eq!(write(&nodes, &change("group/2", gone, "")).await, Ok(0));
        let RegisterChange { key, slot, value, .. } = change("group/1", 0, "b");
        let expected = vec![Register { key, slot, version, value }];
        assert_eq!(read(&nodes, b"group/").await, Some(expected.clone()));
        assert_eq!(read(&nodes, b"h").await, Some(Vec::new()));

        // The log up to here is purged once the blocks are written, so a new replica gets the registers from a manifest.
        nodes.write("up", 8).await;
        for node in 0..3 {
            until("the manifest has the register", || async { is_in_manifest(nodes.data_dir(node), b"group/1") }).await;
        }
        for node in 0..3 {
            nodes.restart(node, |_| {}).await;
            until("the registers are there again", || async {
                read(&nodes, b"group/").await == Some(expected.clone())
            })
            .await;
        }
        nodes.restart(2, |dir| std::fs::remove_dir_all(dir.join("shards")).unwrap()).await;
        until("the new replica has the register", || async { is_in_manifest(nodes.data_dir(2), b"group/1") }).await;
        nodes.stop().await;
    });
}

#[test]
fn every_node_knows_a_stored_rule_group_and_its_end() {
    virtual_time::run(async {
        let mut nodes = start(3).await;
        let long = "y".repeat(1 << 20);
        for (node, name, text) in [(0, "a", "short"), (1, "b", &*long), (2, "c", "short")] {
            let cluster = &nodes.nodes[node];
            // The metadata's leader may be changing.
            until("the group is stored", || async {
                match cluster.store_rule_group(TENANT, 1, "n", name, text).await {
                    Err(RuleGroupError::Unavailable(_)) => false,
                    stored => stored.map(|()| true).unwrap(),
                }
            })
            .await;
            let known: Vec<_> =
                cluster.rule_groups().iter().map(|group| (group.name.clone(), group.text.len())).collect();
            assert!(known.contains(&(name.to_owned(), text.len())), "{known:?}");
        }
        for node in &nodes.nodes {
            until("the node knows all groups", || async { node.rule_groups_after(0).await.iter().count() == 3 }).await;
        }
        let refused = nodes.nodes[0].store_rule_group(TENANT, 1, "n", "d", &format!("{long}y")).await.unwrap_err();
        assert!(matches!(&refused, RuleGroupError::Limit(text) if text.contains("1048576")), "{refused}");
        nodes.restart(1, |_| {}).await;
        let restarted = &nodes.nodes[1];
        assert!(restarted.delete_rule_groups(TENANT, 1, "n", Some("a")).await.unwrap());
        assert_eq!(restarted.rule_groups().iter().count(), 2);
        assert!(!restarted.delete_rule_groups(TENANT, 1, "n", Some("a")).await.unwrap());
        assert!(restarted.delete_rule_groups(TENANT, 1, "n", None).await.unwrap());
        assert_eq!(restarted.rule_groups().iter().count(), 0);
        nodes.stop().await;
    });
}

#[test]
fn a_cluster_at_level_1_has_neither() {
    virtual_time::run(async {
        let nodes = Nodes::start(1).await;
        let node = &nodes.nodes[0];
        assert_eq!(node.registers().write(SHARD, change("k", 0, "v")).await, Err(RegisterError::Level));
        assert_eq!(node.registers().read(SHARD, b"").await, Err(RegisterError::Level));
        let stored = node.store_rule_group(TENANT, 1, "n", "g", "y").await.unwrap_err();
        let deleted = node.delete_rule_groups(TENANT, 1, "n", None).await.unwrap_err();
        for refused in [stored, deleted] {
            assert!(
                matches!(&refused, RuleGroupError::Level(text) if text.starts_with("finish the upgrade")),
                "{refused}"
            );
        }
        nodes.stop().await;
    });
}
