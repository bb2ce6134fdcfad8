//! Backs up beside the clients, and restores some moments into new clusters. Later deletions and cancellations hold there.
use std::cell::RefCell;
use std::time::Duration;

use tokio::time::sleep;
use trine_actors::Cluster;
use trine_actors::backup::{BackupSummary, RestoreWish};
use trine_actors::cluster::{BackupWish, Wish};

use super::{delete, ledger, read};
use crate::virtual_faults::stage::Stage;
use crate::virtual_faults::workload::client::Client;
use crate::virtual_faults::workload::journal::Wrong;
use crate::virtual_faults::workload::world::{World, text};
use crate::virtual_time::configs;

/// Time on both sides of a moment in which a change may count as earlier or as later. The nodes' clocks differ by less.
const BLUR: Duration = Duration::from_millis(700);

/// A time to restore.
#[derive(Clone, Copy)]
struct Moment {
    /// Unix ms.
    time_ms: u64,
    /// Whether a fault may have left a gap in the archived logs around it.
    may_be_lost: bool,
}

/// The moments of a run, in the order in which the models have them.
#[derive(Default)]
pub(crate) struct Backup(RefCell<Vec<Moment>>);

impl Backup {
    /// Notes the moment of a backup, and a later one. Each comes after its pause.
    pub(crate) async fn make(&self, world: &World, clients: &[Client], pauses: [Duration; 2]) -> Option<()> {
        sleep(pauses[0]).await;
        clients.iter().for_each(|client| client.model.borrow_mut().begin_moment());
        let time_ms = back_up(world).await?;
        self.end_moment(clients, Moment { time_ms, may_be_lost: false });
        sleep(pauses[1]).await;
        self.note_now(world, clients, true).await;
        Some(())
    }

    /// Notes a moment behind a backup. Its restore needs the archived logs and tables.
    pub(crate) async fn note_now(&self, world: &World, clients: &[Client], may_be_lost: bool) {
        clients.iter().for_each(|client| client.model.borrow_mut().begin_moment());
        sleep(BLUR).await;
        let time_ms = world.now_ms() as u64;
        world.tell(&format!("note the moment {time_ms} for a restore"));
        sleep(BLUR).await;
        self.end_moment(clients, Moment { time_ms, may_be_lost });
    }

    fn end_moment(&self, clients: &[Client], moment: Moment) {
        clients.iter().for_each(|client| client.model.borrow_mut().is_in_moment = false);
        self.0.borrow_mut().push(moment);
    }

    /// Ends the old cluster, and restores each moment.
    pub(crate) async fn restore(&self, old: &World, clients: &[Client]) -> Option<()> {
        let moments = self.0.take();
        if moments.is_empty() {
            return Some(());
        }
        // The archive lags by seconds. After one more backup, it has all deletions for certain.
        back_up(old).await?;
        let list = |node: Cluster| async move { node.backups(None).await.map(|all| all.backups).map_err(text) };
        let backups: Vec<BackupSummary> = old.request("list the backups", list).await?;
        // A restored cluster with a tier adds a folder of its own to the store.
        let from = old.meta().backups.directory.clone().unwrap();
        old.kill_all();
        for (index, Moment { time_ms, may_be_lost }) in moments.into_iter().enumerate() {
            if !backups.iter().any(|backup| (backup.restorable_from_ms..=backup.time_ms).contains(&time_ms)) {
                old.demand(may_be_lost, Wrong::Failure, &format!("{time_ms} cannot be restored from {backups:?}"))?;
                old.count("moments in a gap of the archive", 1);
                continue;
            }
            let has_gap =
                backups.iter().any(|later| later.time_ms > time_ms && later.restorable_from_ms == later.time_ms);
            old.count("restores before a gap of the archive", usize::from(has_gap));
            clients.iter().for_each(|client| client.model.borrow_mut().restore(index, has_gap));
            old.tell(&format!("restore the moment {time_ms} into a new cluster, whose times begin at 0"));
            let new = empty_cluster(old);
            let wish = RestoreWish { from: from.clone(), at_ms: Some(time_ms), ..RestoreWish::default() };
            let checked = Box::pin(fill_and_check(&new, clients, wish)).await;
            new.end();
            checked?;
            let is_backup = backups.iter().any(|backup| backup.time_ms == time_ms);
            old.count(if is_backup { "checked restores of a backup" } else { "checked restores between backups" }, 1);
        }
        Some(())
    }
}

fn store(world: &World) -> String {
    world.stage.configs[0].object_store_url.clone().unwrap()
}

/// Returns the time of the backup.
pub(crate) async fn back_up(world: &World) -> Option<u64> {
    world.tell("back up");
    let wish = BackupWish { to: Some(store(world)), ..BackupWish::default() };
    let id = world.begin(move |_| Some(Wish::Backup(wish))).await?;
    let operation = world.finish(&id).await?;
    let (name, time_ms) = operation.work.task().unwrap().outcome.backup.clone().unwrap();
    world.tell(&format!("the backup {name} is done, and has the moment {time_ms}"));
    Some(time_ms)
}

/// A single node saves time.
fn empty_cluster(old: &World) -> World {
    let mut stage = Stage::new(0, None);
    stage.configs = configs(stage.dir.path(), 1, 1);
    stage.configs[0].object_store_url = Some(store(old));
    stage.may_heal = true;
    World::new(stage, 0, old.features.clone(), old.journal.clone())
}

async fn fill_and_check(world: &World, clients: &[Client], wish: RestoreWish) -> Option<()> {
    world.start().await?;
    let id = world.begin(move |_| Some(Wish::Restore(wish))).await?;
    world.finish(&id).await?;
    // A replay only notes compactions. Until these have run, a former removal also hides the rows that were sent again.
    delete::until_rewritten(world).await?;
    for client in clients {
        read::check_all(world, client).await?;
    }
    world.tell("confirm the restore");
    world.request("confirm", |node: Cluster| async move { node.confirm_restore().await.map_err(text) }).await?;
    for client in clients {
        // No request is left afterwards, so none can take the data of a cancelled one later.
        delete::until_removed(world, client).await?;
        read::check_all(world, client).await?;
    }
    ledger::check(world).await
}
