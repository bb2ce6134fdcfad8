//! The steps of a backup that the driver asks of each node, and their way between nodes.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures::future::{join_all, try_join_all};
use serde::{Deserialize, Serialize};
use tonic::Status;

use super::archiver::Archiver;
use super::copy::{Marked, copy_shards, name_objects};
use super::cut::HOLD_MAX;
use super::heal::heal;
use super::progress::Shown;
use super::{admit, blocking};
use crate::backup::{BackupError, Mark};
use crate::context::NodeContext;
use crate::context::ask::Question;
use crate::host::level::Level;
use crate::meta::{decode, encode};
use crate::rpc::{Call, proto};
use crate::shard::{ShardHandle, directory};

/// Time limit for the blocks of a mark's seal.
const SEAL_PATIENCE: Duration = Duration::from_secs(120);
/// Interval at which a copy says that it still needs blocks which compactions have dropped.
const PIN_EVERY: Duration = Duration::from_secs(5);
/// Stands for "no limit" where a call needs one.
const YEAR: Duration = Duration::from_secs(365 * 24 * 3600);

/// Variants are added at the end only, because their number travels between nodes.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) enum Step {
    /// Looks for a file that the driver has made. That proves that the node shares the directory and may write to it.
    Probe { file: String },
    /// Holds acknowledgements back and proposes marks. Each shard comes with the end of its slots.
    Mark { hold: u64, shards: Vec<(u32, u16)> },
    /// Lets the acknowledgements go, and fails unless they were held back all along.
    Release { hold: u64, shards: Vec<u32> },
    /// Copies the manifests at the marks, their blocks, and the logs up to them.
    Copy { operation: String, to: String, backup: String, marks: Vec<Mark> },
    /// Looks for a backup that is to be restored.
    Look { from: String, backup: String },
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) enum Done {
    Nothing,
    Marked { marks: Vec<Mark>, time_ms: u64 },
    Copied { bytes: u64 },
    Failed { reason: String, may_retry: bool },
}

impl Done {
    pub(super) fn unexpected(self) -> BackupError {
        BackupError::Remote { reason: format!("a node answered {self:?} to a step of a backup") }
    }
}

#[async_trait]
impl Question for Step {
    /// An encoded [`Done`].
    type Reply = Bytes;

    fn timeout(&self) -> Duration {
        // A copy takes as long as its data needs. Keep-alive pings end the call if the node dies.
        YEAR
    }

    async fn send(&self, mut call: Call) -> Result<Bytes, Status> {
        let request = proto::StepRequest { to: call.to, step: encode(self).into() };
        Ok(call.client.backup(request).await?.into_inner().done)
    }
}

/// Asks a node, this one included, for a step.
pub(super) async fn ask(
    context: &NodeContext,
    node: u64,
    step: Step,
    patience: Option<Duration>,
) -> Result<Done, BackupError> {
    let asked = context.ask_within(node, &step, patience.unwrap_or(step.timeout()));
    let reply =
        asked.await.map_err(|error| BackupError::interrupted(format!("node {} {error}", context.node_name(node))))?;
    match decode("step", &reply).map_err(|error| BackupError::Remote { reason: error.to_string() })? {
        Done::Failed { reason, may_retry: true } => Err(BackupError::Interrupted { reason }),
        Done::Failed { reason, may_retry: false } => Err(BackupError::Remote { reason }),
        done => Ok(done),
    }
}

/// Carries out an encoded step, and encodes the answer.
pub(crate) async fn answer_step(context: &NodeContext, archiver: &Archiver, step: &[u8]) -> Vec<u8> {
    let done = match decode("step", step) {
        Ok(Step::Probe { file }) => probe(context, file).await,
        Ok(Step::Look { from, backup }) => {
            let directory = context.directory(&from);
            blocking(move || directory?.list()?.find(&backup).map(|_| Done::Nothing)).await
        }
        Ok(Step::Mark { hold, shards }) => mark(context, hold, &shards).await,
        Ok(Step::Release { hold, shards }) => release(context, hold, &shards).await,
        Ok(Step::Copy { operation, to, backup, marks }) => {
            let copied = copy(context, archiver, (&operation, &to, backup), &marks).await;
            copied.or_else(|error| {
                let may_retry = error.may_retry();
                Ok(Done::Failed { may_retry, reason: error.on_node(&to, &context.config.node_name).to_string() })
            })
        }
        Err(error) => Err(BackupError::Remote { reason: error.to_string() }),
    };
    encode(&done.unwrap_or_else(|error| Done::Failed {
        may_retry: matches!(error, BackupError::Interrupted { .. }),
        reason: error.to_string(),
    }))
}

async fn probe(context: &NodeContext, file: String) -> Result<Done, BackupError> {
    let (folder, name) = file.split_at(file.rfind('/').map_or(0, |slash| slash + 1));
    let (directory, name) = (context.directory(folder)?, name.to_owned());
    blocking(move || directory.answer_probe(&name).map(|()| Done::Nothing)).await
}

fn handle_of(context: &NodeContext, shard: u32) -> Result<ShardHandle, BackupError> {
    let handle = context.handles().get(&shard).cloned();
    handle.ok_or_else(|| BackupError::interrupted(format!("shard {shard} has left node {}", context.config.node_name)))
}

async fn mark(context: &NodeContext, hold: u64, shards: &[(u32, u16)]) -> Result<Done, BackupError> {
    let marks = shards.iter().map(|&(shard, end)| async move {
        let handle = handle_of(context, shard)?;
        let interrupted = |reason: &dyn std::fmt::Display| BackupError::interrupted(format!("shard {shard}: {reason}"));
        if handle.observed().level() < Level::SECOND {
            return Err(interrupted(&"its feature level is still 1"));
        }
        let index = handle.mark(hold, HOLD_MAX).await.map_err(|error| interrupted(&error))?;
        match handle.view().share().is_none_or(|share| share.slots().end == end) {
            true => Ok(Mark { shard, index }),
            false => Err(interrupted(&"it is being split")),
        }
    });
    Ok(Done::Marked { marks: try_join_all(marks).await?, time_ms: context.stamp_ms() })
}

async fn release(context: &NodeContext, hold: u64, shards: &[u32]) -> Result<Done, BackupError> {
    let handles = context.handles();
    let terms: Vec<Option<u64>> = shards.iter().map(|shard| handles.get(shard)?.release(hold)).collect();
    // Another leader would have acknowledged writes meanwhile. None has led if this one still does, in the same term.
    let (_, not_led) = context.confirmed_views(shards).await;
    for (shard, term) in shards.iter().zip(terms) {
        let has_led = term.is_some() && term == handles.get(shard).map(|handle| handle.group.term());
        if !has_led || not_led.iter().any(|(other, _)| other == shard) {
            return Err(BackupError::interrupted(format!("shard {shard} could not wait for the marks of the others")));
        }
    }
    Ok(Done::Nothing)
}

async fn copy(
    context: &NodeContext,
    archiver: &Archiver,
    (operation, to, backup): (&str, &str, String),
    marks: &[Mark],
) -> Result<Done, BackupError> {
    let target = context.directory(to)?;
    let target = admit(context, &target).await.map_err(|error| match error {
        BackupError::NotABackup { directory } | BackupError::OtherCluster { directory, .. }
            if target.bucket().is_none() =>
        {
            BackupError::NotShared { directory, node: context.config.node_name.clone() }
        }
        error => error,
    })?;
    let handles = marks.iter().map(|mark| handle_of(context, mark.shard)).collect::<Result<Vec<_>, _>>()?;
    let shown = Shown::new(context, operation);
    let work = async {
        let mut shards = Vec::new();
        for (handle, mark) in handles.iter().zip(marks) {
            let marked = handle.marked(mark.index, SEAL_PATIENCE).await;
            let manifest =
                marked.map_err(|error| BackupError::interrupted(format!("shard {}: {error}", mark.shard)))?;
            let mut manifest = Arc::unwrap_or_clone(manifest);
            let names_objects = context.meta().tier.is_enabled && context.meta().tier.folder.as_deref() == Some(to);
            if names_objects {
                name_objects(&mut manifest);
            }
            shards.push(Marked {
                handle: handle.clone(),
                dir: directory(&context.config.data_dir, handle.shard, handle.replica),
                manifest,
                names_objects,
            });
            archiver.archive(handle, &target, mark.index).await?;
        }
        let (target, meter) = (target.clone(), shown.meter());
        let store = context.config.object_store.clone();
        let unread = blocking(move || copy_shards((&target, store.as_ref()), &backup, shards, &meter)).await?;
        join_all(unread.iter().map(|block| heal(&block.handle, &block.file, &block.path))).await;
        // A healed block may be encoded in another way than the mark's manifest says, so the backup needs a new cut.
        match unread.first() {
            Some(block) => Err(BackupError::interrupted(format!("{}; see `trine admin healing`", block.error))),
            None => Ok(shown.meter().bytes_done.load(Ordering::Relaxed)),
        }
    };
    let pin = async {
        loop {
            handles.iter().for_each(|handle| handle.observed().fetched.now());
            tokio::time::sleep(PIN_EVERY).await;
        }
    };
    tokio::select! {
        copied = work => Ok(Done::Copied { bytes: copied? }),
        never = pin => never,
    }
}
