//! Moves each sealed block into a directory. The answers stay equal, and no sweep deletes an object that a replica names.
//!
//! A cold read blocks a thread until a task of the same node has read the file. That task waits for no timer, so the
//! virtual clock goes on.
use trine_actors::Cluster;

use crate::virtual_faults::workload::journal::Wrong;
use crate::virtual_faults::workload::world::{World, manifest_of, need, text};

pub(crate) async fn enable(world: &World) -> Option<()> {
    world.tell("enable the tier");
    let settings = [
        ("tier.local.metrics", "0s"),
        ("tier.local.logs", "0s"),
        ("tier.local.traces", "0s"),
        ("tier.sweep_interval", "8s"),
        ("tier.delete_delay", "5s"),
    ];
    world.set(None, &settings).await?;
    world.request("enable the tier", |node: Cluster| async move { node.enable_tier().await.map_err(text) }).await
}

/// Makes all blocks cold, and has a sweep compare the objects with the replicas.
pub(crate) async fn evict_and_sweep(world: &World) -> Option<()> {
    let flush = |node: Cluster| async move {
        let errors = node.flush().await.errors;
        need(errors.is_empty(), &errors)
    };
    world.request("flush", flush).await?;
    let is_cold = |node: &Cluster| -> Result<(), String> {
        for manifest in node.meta().shards.keys().filter_map(|shard| manifest_of(node, *shard)) {
            // A split can leave a block of metrics without samples, which gets no object.
            let local = manifest.blocks.iter().find(|block| block.cold.is_none() && block.facts > 0);
            need(local.is_none(), (manifest.shard, local, node.tier_here()))?;
        }
        Ok(())
    };
    world.on_all("all blocks are evicted", is_cold).await?;
    let round = world.meta().tier.round;
    let has_swept = |node: &Cluster| {
        let last = node.meta().tier.last_sweep.clone();
        need(
            last.as_ref().is_some_and(|last| last.round > round && (last.problem.is_none() || last.missing > 0)),
            &last,
        )
    };
    world.on_all("a sweep ends", has_swept).await?;
    let sweep = world.meta().tier.last_sweep.clone().unwrap();
    world.count("checked objects", sweep.objects as usize);
    world.demand(sweep.missing == 0 && sweep.objects > 0, Wrong::MissingObject, &text(&sweep))
}
