//! The check before each batch of writes into a folder: no other cluster with this id has written there (ADR 0059).
//!
//! A node commits a ticket, writes it into the folder, and then lists the tickets. Of two clusters, at least one sees the
//! other's. The batch must have only data from before its ticket, so that a copy of the disks that knows the ticket has them.

use std::time::Duration;

use tracing::{error, warn};

use super::blocking;
use crate::backup::{BackupError, Directory};
use crate::context::NodeContext;
use crate::host::clock::unix_ns;
use crate::host::level::Level;
use crate::meta::{Command, Ticket, WritersChange};

/// Time limit for a committed change to reach this node's metadata.
const ARRIVAL_TIMEOUT: Duration = Duration::from_secs(10);

/// Returns the directory with the archive of the cluster's history. Below level 4 it checks only the marker.
pub(crate) async fn admit(context: &NodeContext, directory: &Directory) -> Result<Directory, BackupError> {
    let meta = context.meta();
    let directory = directory.in_history(meta.writers.history);
    let halted = || BackupError::Halted { directory: directory.name(), cluster: meta.cluster.clone() };
    if meta.writers.halted.contains(&directory.name()) {
        return Err(halted());
    }
    // A directory without its marker may not be mounted. Writes into the mount point would fill the node's disk.
    let cluster = within(&directory, Directory::cluster).await?;
    if cluster != meta.cluster {
        return Err(BackupError::OtherCluster { directory: directory.name(), cluster });
    }
    if meta.level < Level::FOURTH {
        return Ok(directory);
    }
    let own = issue(context).await?;
    let (tickets, is_forked) = within(&directory, move |directory| {
        directory.write(&directory.ticket_path(own), b"A node writes here.\n")?;
        directory.writers()
    })
    .await?;
    let has_foreign = || tickets.iter().any(|ticket| !context.meta().writers.knows(*ticket));
    if has_foreign() {
        // The ticket may be a new one of another node. After one more commit, the metadata here has it.
        issue(context).await?;
    }
    if context.meta().writers.history != directory.history() {
        return Err(BackupError::interrupted("the cluster has begun a new archive"));
    }
    if is_forked || has_foreign() {
        halt(context, &directory).await?;
        return Err(halted());
    }
    within(&directory, move |directory| {
        let mut older = tickets.into_iter().filter(|ticket| ticket.number < own.number);
        older.try_for_each(|ticket| directory.remove(&directory.ticket_path(ticket)))
    })
    .await?;
    Ok(directory)
}

async fn within<T: Send + 'static>(
    directory: &Directory,
    work: impl FnOnce(&Directory) -> Result<T, BackupError> + Send + 'static,
) -> Result<T, BackupError> {
    let directory = directory.clone();
    blocking(move || work(&directory)).await
}

/// Afterwards this node's metadata has all earlier tickets.
async fn issue(context: &NodeContext) -> Result<Ticket, BackupError> {
    let writer = context.work().writer.clone();
    // The metadata keeps only the last ticket of a process, so its tasks ask in turn.
    let mut writer = writer.lock().await;
    let process = *writer.get_or_insert_with(rand::random);
    // Copies of a running machine draw the same numbers.
    let nonce = rand::random::<u64>() ^ unix_ns() as u64;
    change(context, WritersChange::Issue { process, nonce }).await?;
    let late = || BackupError::interrupted("the metadata of this node is behind");
    let mut state = context.meta.get().ok_or_else(late)?.state.clone();
    let arrived = state.wait_for(|meta| meta.writers.last_of(process).is_some_and(|last| last.nonce == nonce));
    let meta = tokio::time::timeout(ARRIVAL_TIMEOUT, arrived).await.ok().and_then(Result::ok);
    meta.and_then(|meta| meta.writers.last_of(process)).ok_or_else(late)
}

async fn change(context: &NodeContext, change: WritersChange) -> Result<(), BackupError> {
    context.meta_command(&Command::ChangeWriters(change)).await.map(drop).map_err(BackupError::interrupted)
}

/// The note comes first, because a halted cluster writes nothing more.
async fn halt(context: &NodeContext, directory: &Directory) -> Result<(), BackupError> {
    within(directory, Directory::note_fork).await?;
    error!(folder = directory.name(), "another cluster with this id uses the folder, halting backups and the tier");
    change(context, WritersChange::Halt { folder: directory.name(), history: directory.history() }).await
}

/// Takes the cluster's folders over from the other one. A new archive keeps the logs of the two apart.
pub(crate) async fn take_over(context: &NodeContext, round: Option<u64>) -> Result<(), BackupError> {
    let meta = context.meta();
    let mut used = Vec::from_iter(meta.tier.folder.iter().chain(meta.backups.plan.as_ref().map(|plan| &plan.to)));
    used.dedup();
    // Expiry writes into former folders, so an unknown ticket there would halt the cluster again.
    let mut former =
        Vec::from_iter(meta.writers.halted.iter().chain(meta.folders.former.iter().map(|folder| &folder.to)));
    former.retain(|name| !used.contains(name));
    for name in former {
        if let Err(error) = clear(context, name).await {
            warn!(%error, "a former backup directory keeps the tickets of the other cluster");
        }
    }
    for name in used {
        clear(context, name).await?;
    }
    change(context, WritersChange::Resume { history: rand::random(), round }).await
}

async fn clear(context: &NodeContext, name: &str) -> Result<(), BackupError> {
    let own = issue(context).await?;
    let meta = context.meta();
    within(&context.directory(name)?.in_history(meta.writers.history), move |directory| {
        directory.check_present()?;
        // The ticket stays for a third copy, which may have another history.
        directory.write(&directory.ticket_path(own), b"A node has taken this folder over.\n")?;
        let mut foreign = directory.writers()?.0;
        foreign.retain(|ticket| !meta.writers.knows(*ticket));
        if !foreign.is_empty() {
            directory.note_fork()?;
        }
        foreign.into_iter().try_for_each(|ticket| directory.remove_durably(&directory.ticket_path(ticket)))
    })
    .await
}
