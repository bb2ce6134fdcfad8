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
mod idle;
mod progress;
mod requests;
mod restore;
mod steps;
mod verify;

use std::sync::Arc;
use std::time::Duration;

use tracing::{info, warn};

pub(crate) use admission::{admit, take_over};
pub(crate) use archiver::Archiver;
pub use requests::BackupWish;
pub(crate) use requests::{claim_tier, directory_of, plan_backup, plan_restore, plan_verify};
pub(crate) use steps::answer_step;

use crate::backup::BackupError;
use crate::context::NodeContext;
use crate::host::level::Level;
use crate::jobs::{Failure, InRestore, JobSpec, Jobs, Next, Owner, Situation, Worker};
use crate::meta::{Command, NewOperation, OperationState, Outcome, TaskKind};

/// Interval between two looks at the schedules. A longer sleep would miss a correction of the clocks.
const TICK: Duration = Duration::from_millis(500);

const OPERATIONS: JobSpec = JobSpec {
    name: "backup_operations",
    owner: Owner::MetadataLeader,
    level: Level::SECOND,
    in_restore: InRestore::Runs,
};
const SCHEDULE: JobSpec = JobSpec {
    name: "backup_schedule",
    owner: Owner::MetadataLeader,
    level: Level::SECOND,
    in_restore: InRestore::WaitsForData,
};

pub(crate) fn start(jobs: &Jobs, context: &Arc<NodeContext>, archiver: &Arc<Archiver>) {
    let own = context.clone();
    jobs.each_with(OPERATIONS, running, move |id| Driver { context: own.clone(), id, outcome: None });
    let own = context.clone();
    jobs.each(
        SCHEDULE,
        |now| Vec::from_iter(now.meta.backup_plans().any(|plan| plan.every_ms > 0).then_some(())),
        move |()| begin_scheduled(own.clone()),
    );
    archiver.start(jobs);
    idle::start(jobs, context);
}

/// The ids of the operations that need a driver.
fn running(now: &Situation) -> Vec<String> {
    let is_running = |id: &str| now.meta.balance.find(id).is_some_and(|open| open.state == OperationState::Running);
    now.meta
        .open_tasks()
        .filter(|(id, kind)| is_running(id) && !matches!(kind, TaskKind::Split { .. } | TaskKind::Keep { .. }))
        .map(|(id, _)| id.to_owned())
        .collect()
}

async fn begin_scheduled(context: Arc<NodeContext>) -> Result<Next, Failure> {
    let meta = context.meta();
    let now_ms = context.stamp_ms();
    if let Some(to) = meta.due_backup(now_ms).filter(|_| !meta.is_backing_up()) {
        let kind = TaskKind::Backup { to: to.to_owned(), every_ms: None, keep_ms: None };
        context.meta_command(&Command::StartOperation(NewOperation::automatic(kind.into(), now_ms))).await?;
    }
    Ok(Next::After(TICK))
}

/// Does an operation, and writes its outcome into the metadata.
struct Driver {
    context: Arc<NodeContext>,
    id: String,
    /// The outcome until the metadata has it, so that a failed commit does not repeat the work.
    outcome: Option<Outcome>,
}

impl Worker for Driver {
    async fn step(&mut self) -> Result<Next, Failure> {
        if self.outcome.is_none() {
            self.outcome = carry_out(&self.context, &self.id).await;
        }
        if let Some(outcome) = self.outcome.clone() {
            let end = Command::EndTask { id: self.id.clone(), at_ms: self.context.stamp_ms(), outcome };
            self.context.meta_command(&end).await?;
        }
        Ok(Next::Never)
    }
}

/// Returns `None` if the operation has ended meanwhile.
async fn carry_out(context: &Arc<NodeContext>, id: &str) -> Option<Outcome> {
    let kind = context.meta().open_tasks().find(|(open, _)| *open == id)?.1.clone();
    let done = match &kind {
        TaskKind::Backup { to, .. } => backup::make(context, id, to).await,
        TaskKind::Verify { from, backup } => verify::on_request(context, id, from, backup.clone()).await,
        TaskKind::Restore { from, backup, .. } => Ok(restore::watch(context, id, (from, backup)).await),
        TaskKind::Split { .. } | TaskKind::Keep { .. } => return None,
    };
    let outcome = done.unwrap_or_else(|error| Outcome { problems: vec![error.to_string()], ..Outcome::default() });
    match &outcome.problems[..] {
        [] => info!(id, kind = kind.word(), bytes = outcome.bytes, "an operation is done"),
        problems => warn!(id, kind = kind.word(), ?problems, "an operation has failed"),
    }
    Some(outcome)
}

/// Does work on the backup directory. That may be slow or hang, so it never uses the pool of the shards.
pub(crate) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, BackupError> + Send + 'static,
) -> Result<T, BackupError> {
    tokio::task::spawn_blocking(work).await.map_err(BackupError::interrupted)?
}
