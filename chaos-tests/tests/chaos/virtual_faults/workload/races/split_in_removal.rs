//! A shard splits during a removal, and the new shard is the last to rewrite its blocks. The request must wait for it.
use std::time::Duration;

use tokio::time::sleep;
use trine_actors::Cluster;
use trine_actors::meta::LineDeleteState;
use trine_store::model::Signal;

use crate::virtual_faults::stage::NODES;
use crate::virtual_faults::workload::client::Client;
use crate::virtual_faults::workload::journal::Wrong;
use crate::virtual_faults::workload::operations::delete::{self, has_removed, state_of};
use crate::virtual_faults::workload::operations::reshape;
use crate::virtual_faults::workload::world::{World, need};

/// Time by which the new shard is slower. The metadata's leader looks at the request three times meanwhile.
const LAG: Duration = Duration::from_secs(7);

fn compaction(shard: u32) -> String {
    format!("compaction-{shard}")
}

pub(crate) async fn play(world: &World, client: &Client) -> Option<()> {
    let child = world.meta().shards.len() as u32;
    let holds = world.holds();
    world.tell(&format!("hold the compactions of the shards 0 and {child}"));
    for shard in [0, child] {
        holds.iter().for_each(|node| node.hold(&compaction(shard)));
    }
    delete::for_good(world, client, Signal::Logs, client.some_numbers()).await?;
    let id = client.model.borrow().removals.last().unwrap().ids[0];
    let has_begun = async || {
        let state = state_of(world, id);
        need(matches!(state, Some(LineDeleteState::Removing { .. } | LineDeleteState::Processed)), &state)
    };
    world.stage.until("the removal begins", has_begun).await?;
    let split = reshape::begin_split(world, 0).await?;
    world.finish(&split).await?;

    holds.iter().for_each(|node| node.release(&compaction(0)));
    let is_done = |node: &Cluster| need(has_removed(node, 0, &[id]) != Some(false), "it has deleted lines");
    world.on_all("the parent rewrites its blocks", is_done).await?;
    sleep(LAG).await;
    let is_clean = (0..NODES).any(|node| has_removed(&world.stage.node(node).unwrap(), child, &[id]) == Some(true));
    let is_open = state_of(world, id) != Some(LineDeleteState::Processed);
    let what = format!("the request {id} is processed, but all replicas of shard {child} have its lines");
    world.demand(is_clean || is_open, Wrong::FalseDone, &what)?;
    world.count("races split-in-removal", usize::from(!is_clean));
    holds.iter().for_each(|node| node.release(&compaction(child)));
    Some(())
}
