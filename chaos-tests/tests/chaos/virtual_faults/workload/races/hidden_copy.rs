//! A rule passes while deletions hide its data. After their cancellation, the copies must be whole.
use trine_store::model::Signal;

use crate::virtual_faults::workload::client::Client;
use crate::virtual_faults::workload::operations::{cancel, keep};
use crate::virtual_faults::workload::world::World;

pub(crate) async fn play(world: &World, client: &Client) -> Option<()> {
    cancel::hide(world, client, Signal::Logs, client.numbers()).await?;
    cancel::hide(world, client, Signal::Traces, client.some_numbers()).await?;
    keep::add_rule(world, client).await?;
    keep::until_copied(world, client).await?;
    world.count("races hidden-copy", 1);
    cancel::all(world, client).await
}
