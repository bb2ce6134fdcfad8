//! Backs up beside the clients, and restores that time into a new cluster. Later deletions and cancellations hold there.
use std::cell::Cell;
use std::time::Duration;

use tokio::time::sleep;
use trine_actors::backup::RestoreWish;
use trine_actors::cluster::{BackupWish, Wish};

use super::read;
use crate::virtual_faults::stage::Stage;
use crate::virtual_faults::workload::client::Client;
use crate::virtual_faults::workload::world::World;
use crate::virtual_time::configs;

#[derive(Default)]
pub(crate) struct Backup {
    /// Unix ms. `None` in a run without a backup.
    time_ms: Cell<Option<u64>>,
}

impl Backup {
    pub(crate) async fn make(&self, world: &World, clients: &[Client], after: Duration) -> Option<()> {
        sleep(after).await;
        clients.iter().for_each(|client| client.model.borrow_mut().begin_backup());
        self.time_ms.set(Some(back_up(world).await?));
        clients.iter().for_each(|client| client.model.borrow_mut().is_backing_up = false);
        Some(())
    }

    /// Ends the old cluster. The new one has a single node, which saves time.
    pub(crate) async fn restore(&self, old: &World, clients: &[Client]) -> Option<()> {
        let Some(time_ms) = self.time_ms.get() else { return Some(()) };
        // The archive lags by seconds. After a second backup, it has all deletions for certain.
        back_up(old).await?;
        old.kill_all();
        old.tell("restore the first backup into a new cluster, whose times begin at 0");
        let mut stage = Stage::new(0, None);
        stage.configs = configs(stage.dir.path(), 1, 1);
        stage.configs[0].object_store_url = Some(store(old));
        stage.may_heal = true;
        let new = World::new(stage, 0, old.features.clone(), old.journal.clone());
        let checked = fill_and_check(&new, clients, time_ms).await;
        new.end();
        checked
    }
}

fn store(world: &World) -> String {
    world.stage.configs[0].object_store_url.clone().unwrap()
}

/// Returns the time of the backup.
async fn back_up(world: &World) -> Option<u64> {
    world.tell("back up");
    let wish = BackupWish { to: Some(store(world)), ..BackupWish::default() };
    let id = world.begin(move |_| Some(Wish::Backup(wish))).await?;
    let operation = world.finish(&id).await?;
    let (name, time_ms) = operation.work.task().unwrap().outcome.backup.clone().unwrap();
    world.tell(&format!("the backup {name} is done"));
    Some(time_ms)
}

async fn fill_and_check(world: &World, clients: &[Client], time_ms: u64) -> Option<()> {
    world.start().await?;
    let wish = RestoreWish { from: store(world), at_ms: Some(time_ms), ..RestoreWish::default() };
    let id = world.begin(move |_| Some(Wish::Restore(wish))).await?;
    world.finish(&id).await?;
    for client in clients {
        client.model.borrow_mut().restore();
        read::check_all(world, client).await?;
    }
    world.count("checked restores", 1);
    Some(())
}
