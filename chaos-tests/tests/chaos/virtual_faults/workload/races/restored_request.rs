//! Requests are open at a moment between two backups, and are then cancelled. A restore of that moment must keep their data.
use trine_store::model::Signal;

use crate::virtual_faults::workload::client::Client;
use crate::virtual_faults::workload::operations::backup::{Backup, back_up};
use crate::virtual_faults::workload::operations::{cancel, delete};
use crate::virtual_faults::workload::world::World;

/// The window outlasts the race, and ends before the restore.
const WINDOW_S: u64 = 12;

pub(crate) async fn play(world: &World, clients: &[Client], backup: &Backup) -> Option<()> {
    let client = &clients[0];
    // The backup has the first request, and only the archive has the second.
    hide(world, client, Signal::Logs).await?;
    back_up(world).await?;
    hide(world, client, Signal::Traces).await?;
    backup.note_now(world, clients, false).await;
    cancel::all(world, client).await?;
    world.count("races restored-request", 1);
    back_up(world).await.map(drop)
}

async fn hide(world: &World, client: &Client, signal: Signal) -> Option<()> {
    let deletion = delete::request(world, client, signal, client.some_numbers(), WINDOW_S).await?;
    client.model.borrow_mut().cancellable.push(deletion);
    Some(())
}
