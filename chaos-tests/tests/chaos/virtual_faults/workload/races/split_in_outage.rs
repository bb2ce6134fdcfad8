//! A shard splits while the receiver of its samples is down. The new shard must send its part of the backlog.
use std::time::Duration;

use tokio::time::sleep;

use crate::virtual_faults::workload::client::Client;
use crate::virtual_faults::workload::operations::forward::{DELAY_MS, Receiver};
use crate::virtual_faults::workload::operations::{reshape, write};
use crate::virtual_faults::workload::world::World;

pub(crate) async fn play(world: &World, client: &Client, receiver: &Receiver) -> Option<()> {
    world.tell("the receiver goes down");
    receiver.set_down(true);
    for _ in 0..2 {
        write::new_items(world, client).await?;
    }
    // A shard without a position begins one delay before the start of its node. The backlog must be older than that.
    sleep(Duration::from_millis(DELAY_MS as u64)).await;
    world.tell("all nodes restart");
    world.kill_all();
    world.heal().await?;
    let id = reshape::begin_split(world, 0).await?;
    world.finish(&id).await?;
    world.tell("the receiver is back");
    receiver.set_down(false);
    world.count("races split-in-outage", 1);
    receiver.check(world, client).await
}
