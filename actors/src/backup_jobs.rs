//! Backups, verifications and restores: the metadata's leader drives them, and the next leader begins them again.
//!
//! Each of them is safe to begin again. A backup copies only what the directory lacks, and a restore only watches the
//! replicas fill up. `steps` has the work of all other nodes.

mod admission;
mod archiver;
mod backup;
mod copy;
mod cut;
mod heal;
mod progress;
mod requests;
mod restore;
mod steps;
mod verify;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinSet;
use tracing::{debug, info, warn};

pub(crate) use admission::{admit, take_over};
pub(crate) use archiver::Archiver;
pub use requests::BackupWish;
pub(crate) use requests::{claim_tier, directory_of, plan_backup, plan_restore, plan_verify};
pub(crate) use steps::answer_step;

use crate::backup::BackupError;
use crate::context::NodeContext;
use crate::error::chain;
use crate::meta::{Command, MetaState, NewOperation, OperationState, Outcome, TaskKind};

const TICK: Duration = Duration::from_millis(500);

/// Runs on every node until it is aborted, and works where the metadata's leader is.
pub(crate) async fn run(context: Arc<NodeContext>) {
    let Some(mut metadata) = context.meta.get().map(|meta| meta.state.clone()) else { return };
    let (mut tasks, mut running) = (JoinSet::new(), BTreeMap::new());
    loop {
        let meta = metadata.borrow_and_update().clone();
        let leads = context.meta.get().is_some_and(|meta| meta.group.leads());
        let is_wanted =
            |id: &str| leads && meta.balance.find(id).is_some_and(|open| open.state == OperationState::Running);
        while tasks.try_join_next().is_some() {}
        running.retain(|id: &String, task: &mut tokio::task::AbortHandle| {
            if !is_wanted(id) {
                task.abort();
            }
            !task.is_finished()
        });
        for (id, kind) in meta
            .open_tasks()
            .filter(|(id, kind)| is_wanted(id) && !matches!(kind, TaskKind::Split { .. } | TaskKind::Keep { .. }))
        {
            let start = || tasks.spawn(carry_out(context.clone(), id.to_owned(), kind.clone()));
            running.entry(id.to_owned()).or_insert_with(start);
        }
        if leads {
            begin_scheduled(&context, &meta).await;
        }
        drop(tokio::time::timeout(TICK, metadata.changed()).await);
    }
}

async fn begin_scheduled(context: &NodeContext, meta: &MetaState) {
    let is_busy = meta.open_tasks().any(|(_, kind)| matches!(kind, TaskKind::Backup { .. } | TaskKind::Restore { .. }));
    let now_ms = context.stamp_ms();
    let Some(to) = meta.due_backup(now_ms).filter(|_| !is_busy) else { return };
    let kind = TaskKind::Backup { to: to.to_owned(), every_ms: None, keep_ms: None };
    let start = Command::StartOperation(NewOperation::automatic(kind.into(), now_ms));
    if let Err(error) = context.meta_command(&start).await {
        debug!(error = chain(&error), "the scheduled backup has not begun, trying again");
    }
}

/// Does a task, and writes its outcome into the metadata.
async fn carry_out(context: Arc<NodeContext>, id: String, kind: TaskKind) {
    let done = match &kind {
        TaskKind::Backup { to, .. } => backup::make(&context, &id, to).await,
        TaskKind::Verify { from, backup } => verify::on_request(&context, &id, from, backup.clone()).await,
        TaskKind::Restore { from, backup, .. } => Ok(restore::watch(&context, &id, (from, backup)).await),
        TaskKind::Split { .. } | TaskKind::Keep { .. } => return,
    };
    let outcome = done.unwrap_or_else(|error| Outcome { problems: vec![error.to_string()], ..Outcome::default() });
    match &outcome.problems[..] {
        [] => info!(id, kind = kind.word(), bytes = outcome.bytes, "an operation is done"),
        problems => warn!(id, kind = kind.word(), ?problems, "an operation has failed"),
    }
    let end = Command::EndTask { id: id.clone(), at_ms: context.stamp_ms(), outcome };
    while let Err(error) = context.meta_command(&end).await {
        debug!(id, error = chain(&error), "the end of an operation is not in the metadata yet, trying again");
        tokio::time::sleep(TICK).await;
    }
    // This task is aborted once the metadata here has the end. Until then, it must not begin again.
    std::future::pending::<()>().await;
}

/// Does work on the backup directory. That may be slow or hang, so it never uses the pool of the shards.
pub(crate) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, BackupError> + Send + 'static,
) -> Result<T, BackupError> {
    tokio::task::spawn_blocking(work).await.map_err(BackupError::interrupted)?
}
