//! Moves replicas and splits shards. Both functions return the id of the operation.
use trine_actors::cluster::Wish;

use crate::virtual_faults::scenario::move_of;
use crate::virtual_faults::workload::world::World;

pub(crate) async fn begin_move(world: &World, shard: u32, replica: usize) -> Option<String> {
    world.tell(&format!("move a replica of shard {shard}"));
    world.count("moves", 1);
    world.begin(move |meta| move_of(meta, shard, replica)).await
}

pub(crate) async fn begin_split(world: &World, shard: u32) -> Option<String> {
    world.tell(&format!("split shard {shard}"));
    world.count("splits", 1);
    world.begin(move |_| Some(Wish::Split { shard, into: 2 })).await
}
