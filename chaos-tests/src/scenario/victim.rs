//! The choice of a node to kill.
use std::time::Duration;

use crate::cluster::Cluster;
use crate::error::Result;
use crate::wait;

const PATIENCE: Duration = Duration::from_secs(90);

/// Finds the node that leads most shards, leaving out `spared`. Waits until such a node leads at least one.
pub(super) async fn leader_besides(cluster: &Cluster, spared: usize) -> Result<usize> {
    wait::until("a leader to kill", PATIENCE, || async {
        let shards = cluster.admin(spared).shards().await.map_err(|error| error.to_string())?;
        let led = |n: &usize| shards.iter().filter(|shard| shard.leader.as_deref() == Some(cluster.name(*n))).count();
        let best = cluster.others(spared).into_iter().max_by_key(led);
        best.filter(|n| led(n) > 0).ok_or_else(|| format!("{shards:?}"))
    })
    .await
}
