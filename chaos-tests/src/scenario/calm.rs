//! Waiting until the balancer has nothing left to do, for scenarios that depend on the places of leaders and replicas.
use std::time::Duration;

use crate::admin::{Shard, replicated};
use crate::cluster::{Cluster, VOTERS_MAX};
use crate::error::{Error, Result};
use crate::wait;

const TIMEOUT: Duration = Duration::from_secs(90);

/// Waits until every shard has exactly its voters, the leaders are even, and no operation is open. Asks the first node.
pub(super) async fn wait_calm(cluster: &Cluster) -> Result<()> {
    let admin = cluster.admin(0);
    let text = |error: Error| error.to_string();
    wait::until("all voters, even leaders and no open operation", TIMEOUT, || async {
        is_even(&admin.shards().await.map_err(text)?, cluster.len().min(VOTERS_MAX))?;
        let operations = admin.operations().await.map_err(text)?.operations;
        let open = operations.iter().find(|operation| matches!(operation.state.as_str(), "running" | "paused"));
        open.map_or(Ok(()), |operation| Err(format!("{operation:?}")))
    })
    .await
}

/// Names a shard that has other replicas than its voters, or whose leader leads two shards more than one of them.
fn is_even(shards: &[Shard], voters: usize) -> std::result::Result<(), String> {
    replicated(shards, voters)?;
    let led = |node: Option<&str>| shards.iter().filter(|shard| shard.leader.as_deref() == node).count();
    let will_change = |shard: &&Shard| {
        let most = led(shard.leader.as_deref());
        shard.replicas.len() != voters || shard.replicas.iter().any(|replica| led(Some(&replica.node)) + 2 <= most)
    };
    shards.iter().find(will_change).map_or(Ok(()), |shard| Err(format!("{shard:?}")))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::admin::Replica;

    /// Each letter names a node, and the first one leads.
    fn shard(nodes: &&str) -> Shard {
        let replica = |node: char| Replica { node: node.into(), voter: true, matched: None };
        let replicas = nodes.chars().map(replica).collect();
        Shard { shard: 0, leader: Some(nodes[..1].into()), replicas, last_log: None, applied: None, blocks_count: None }
    }

    #[test]
    fn leaders_are_even_once_no_voter_would_take_over() {
        let even = |shards: &[&str]| is_even(&shards.iter().map(shard).collect::<Vec<_>>(), 3).is_ok();
        assert!(even(&["abc", "abc", "bac", "cab"]));
        assert!(!even(&["abc", "abc", "bac", "bac"]));
        assert!(!even(&["abc", "bacd"]));
        assert!(!even(&["abc", "ba"]));
    }
}
