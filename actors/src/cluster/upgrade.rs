//! The end of an upgrade: the cluster rises to the feature level that all its nodes know.
//!
//! Until then each node can return to the release before. No message of level 2 is needed for that: who holds an upgrade is
//! asked of every node. The cluster rises without stopped nodes that are drained, or that an operator declares lost.
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use tracing::{info, warn};

use super::Cluster;
use crate::context::NodeContext;
use crate::context::ask::ASK_TIMEOUT;
use crate::error::{Error, PeerError, chain, io_error};
use crate::host::clock::unix_ms;
use crate::host::identity::Identity;
use crate::host::level::{Level, as_absent, let_older_releases_in, number_of, shut_older_releases_out};
use crate::jobs::{Failure, Job, JobSpec, Jobs};
use crate::meta::{self, Command, NodeRecord};
use crate::rpc::{answer, proto};

/// Time for which all nodes run a new release before the upgrade ends by itself.
const TRIAL: Duration = Duration::from_secs(24 * 3600);
/// Interval at which the leader of the metadata looks whether the time has come.
const LOOK_EVERY: Duration = Duration::from_secs(60);

/// Empty file in the data directory of each node while an operator holds the upgrade.
const HELD: &str = "upgrade.held";

/// State of an upgrade.
#[derive(Clone, Debug)]
pub struct UpgradeView {
    pub level: Level,
    pub nodes: Vec<UpgradeNode>,
    /// An operator has asked the cluster to stay at its level.
    pub is_held: bool,
    /// Time at which the upgrade ends by itself, Unix ms. `None` while something is in its way.
    pub finalize_at_ms: Option<u64>,
}

/// A node in an upgrade.
#[derive(Clone, Debug)]
pub struct UpgradeNode {
    pub name: String,
    pub version: String,
    /// Reason why the cluster cannot rise to the newest level; `None` for a node that is ready for it.
    pub blocks: Option<Blocks>,
}

/// Reason why a node keeps the cluster at its level.
#[derive(Clone, Debug, thiserror::Error)]
pub enum Blocks {
    #[error("runs {version}; install the new release there")]
    OldRelease { version: String },
    #[error("does not answer; start it, or name all lost nodes in `trine admin upgrade finalize --lost NODE,NODE`")]
    NoAnswer(#[source] PeerError),
}

/// Reason for not finalising an upgrade.
#[derive(Debug, thiserror::Error)]
pub enum UpgradeError {
    #[error("finish the upgrade first: {name} {blocks}")]
    Blocked { name: String, blocks: Blocks },
    #[error("the cluster has no node named {name:?}; it has {}", existing.join(", "))]
    UnknownNode { name: String, existing: Vec<String> },
    /// Every node is ready for the new level.
    #[error("finish the upgrade first: run `trine admin upgrade finalize`")]
    NotFinalized,
    #[error("{name} could not prepare for the new level")]
    NotPrepared { name: String, source: PeerError },
    #[error("the new level could not be written to the metadata")]
    NotRecorded(#[from] meta::Error),
}

impl Cluster {
    /// Releases of all nodes, and what keeps the cluster at its level.
    pub async fn upgrade(&self) -> UpgradeView {
        view(&self.context, &[]).await
    }

    /// Raises the cluster to the newest level. No node can return to the release before afterwards.
    ///
    /// The nodes with the names in `lost` need not answer. They stay members, and can return with this release.
    pub async fn finalize_upgrade(&self, lost: &[String]) -> Result<Level, UpgradeError> {
        let existing = self.context.meta().node_names();
        if let Some(name) = lost.iter().find(|name| !existing.contains(name)) {
            return Err(UpgradeError::UnknownNode { name: name.clone(), existing });
        }
        finalize(&self.context, true, lost).await
    }

    /// Keeps the cluster from rising by itself. One node that knows it is enough, because all are asked before that.
    pub async fn hold_upgrade(&self) -> Result<(), PeerError> {
        // This also opens the data directories to the release before, should an earlier try to finalise have been cut short.
        let answers = ask_all(&self.context, Level::FIRST.number(), Some(true)).await;
        let mut failed = None;
        for answer in answers {
            match answer {
                Ok(_) => return Ok(()),
                Err(error) => failed = Some(error),
            }
        }
        failed.map_or(Ok(()), Err)
    }
}

/// Asks every node that knows such requests.
async fn ask_all(
    context: &NodeContext,
    prepare: u32,
    hold: Option<bool>,
) -> Vec<Result<proto::UpgradeReply, PeerError>> {
    let meta = context.meta();
    let knowing = meta.nodes.values().filter(|record| number_of(&record.version) > Level::FIRST.number());
    join_all(knowing.map(|record| {
        let request = proto::UpgradeRequest { to: None, prepare, hold };
        ask(context, record, request)
    }))
    .await
}

/// Asks a node, or does it here.
async fn ask(
    context: &NodeContext,
    record: &NodeRecord,
    request: proto::UpgradeRequest,
) -> Result<proto::UpgradeReply, PeerError> {
    if record.id == context.node_id() {
        return answer(ASK_TIMEOUT, answer_upgrade(context, request)).await;
    }
    context.ask(record.id, &request).await
}

/// Answers another node, or this one.
pub(super) async fn answer_upgrade(
    context: &NodeContext,
    request: proto::UpgradeRequest,
) -> Result<tonic::Response<proto::UpgradeReply>, tonic::Status> {
    let dir = context.config.data_dir.clone();
    let current = context.meta().level;
    let changed = tokio::task::spawn_blocking(move || change_files(&dir, current, &request)).await;
    let changed = changed.map_err(|error| tonic::Status::internal(error.to_string()))?;
    let is_held = changed.map_err(|error| tonic::Status::internal(chain(&error)))?;
    let running_ms = context.started.elapsed().as_millis() as u64;
    Ok(tonic::Response::new(proto::UpgradeReply { is_held, started_unix_ms: context.started_unix_ms, running_ms }))
}

/// Returns whether the upgrade is held.
fn change_files(dir: &std::path::Path, current: Level, request: &proto::UpgradeRequest) -> Result<bool, Error> {
    let prepared = match request.prepare {
        0 => Ok(()),
        level if level > Level::FIRST.number() => shut_older_releases_out(dir, level),
        _ => let_older_releases_in(dir, current),
    };
    prepared.map_err(io_error("prepare for a new level", dir))?;
    let held = dir.join(HELD);
    match request.hold {
        Some(true) => {
            let created = std::fs::write(&held, "").and_then(|()| std::fs::File::open(dir)?.sync_all());
            created.map_err(io_error("create", &held))?;
        }
        Some(false) if held.exists() => std::fs::remove_file(&held).map_err(io_error("remove", &held))?,
        _ => {}
    }
    Ok(held.exists())
}

/// Leaves out the nodes that do not answer, if they are drained or `lost` names them.
async fn view(context: &NodeContext, lost: &[String]) -> UpgradeView {
    let (meta, live) = (context.meta(), &context.live());
    let asks = meta.nodes.values().map(|record| async move {
        let request = proto::UpgradeRequest { to: None, prepare: 0, hold: None };
        // The record of a node that has just gone back to the old release still has the new one.
        let announced = live.get(&record.id).map_or(&record.version, |peer| &peer.node.version);
        let old = [&record.version, announced].into_iter().find(|version| number_of(version) < Level::NEWEST.number());
        let reply = match (ask(context, record, request).await, old) {
            (Err(error), _) => Err(Blocks::NoAnswer(error)),
            (Ok(_), Some(version)) => Err(Blocks::OldRelease { version: version.clone() }),
            (Ok(reply), None) => Ok(reply),
        };
        (record, reply)
    });
    let mut replies = join_all(asks).await;
    replies.retain(|(record, reply)| {
        let is_excused = meta.is_drained(record.id) || lost.contains(&record.name);
        !(is_excused && matches!(reply, Err(Blocks::NoAnswer(_))))
    });
    // Running time, because a wrong clock must not end the time in which a rollback works.
    let running_ms = replies.iter().filter_map(|(_, reply)| Some(reply.as_ref().ok()?.running_ms)).min();
    let is_held =
        meta.level < Level::NEWEST && replies.iter().any(|(_, reply)| reply.as_ref().is_ok_and(|reply| reply.is_held));
    let is_blocked = replies.iter().any(|(_, reply)| reply.is_err());
    let finalize_at_ms = running_ms.map(|running_ms| unix_ms() + (TRIAL.as_millis() as u64).saturating_sub(running_ms));
    UpgradeView {
        level: meta.level,
        is_held,
        finalize_at_ms: finalize_at_ms.filter(|_| !is_held && !is_blocked && meta.level < Level::NEWEST),
        nodes: replies
            .into_iter()
            .map(|(record, reply)| UpgradeNode {
                name: record.name.clone(),
                version: record.version.clone(),
                blocks: reply.err(),
            })
            .collect(),
    }
}

/// The refusal of a feature that the cluster's level does not have.
pub(super) async fn unfinished(context: &NodeContext) -> UpgradeError {
    let blocking = view(context, &[]).await.nodes.into_iter().find_map(|node| Some((node.name, node.blocks?)));
    blocking.map_or(UpgradeError::NotFinalized, |(name, blocks)| UpgradeError::Blocked { name, blocks })
}

/// `is_asked` by an operator, which ends a hold.
async fn finalize(context: &NodeContext, is_asked: bool, lost: &[String]) -> Result<Level, UpgradeError> {
    let meta = context.meta();
    if meta.level >= Level::NEWEST {
        return Ok(meta.level);
    }
    let view = view(context, lost).await;
    if view.is_held && !is_asked {
        return Ok(meta.level);
    }
    let (present, absent): (Vec<&NodeRecord>, Vec<&NodeRecord>) =
        meta.nodes.values().partition(|record| view.nodes.iter().any(|node| node.name == record.name));
    for UpgradeNode { name, blocks, .. } in view.nodes {
        if let Some(blocks) = blocks {
            return Err(UpgradeError::Blocked { name, blocks });
        }
    }
    // Before anything of the new level is written anywhere, the metadata's log included.
    let raised = async {
        for record in present {
            let prepare = Level::NEWEST.number();
            let request = proto::UpgradeRequest { to: None, prepare, hold: None };
            let prepared = ask(context, record, request).await;
            prepared.map_err(|source| UpgradeError::NotPrepared { name: record.name.clone(), source })?;
        }
        // Every release raises the level only if all records have it, and the old level has no command to skip a node.
        for record in absent {
            warn!(node = record.name, "finalising without a node; it can only return with the new release");
            if number_of(&record.version) < Level::NEWEST.number() {
                let record = NodeRecord { version: as_absent(&record.version), ..record.clone() };
                context.meta_command(&Command::UpsertNode(record)).await?;
            }
        }
        context.meta_command(&Command::RaiseLevel { level: Level::NEWEST.number() }).await?;
        Ok(Level::NEWEST)
    };
    let raised = raised.await;
    if let Err(UpgradeError::NotPrepared { .. } | UpgradeError::NotRecorded(meta::Error::Refused(_))) = &raised {
        // Nothing has risen, so that every node can still return to the release before.
        drop(ask_all(context, Level::FIRST.number(), None).await);
    }
    if raised.is_ok() {
        // The next upgrade is not held.
        drop(ask_all(context, 0, Some(false)).await);
        info!(level = Level::NEWEST.number(), "the cluster has a new feature level");
    }
    raised
}

/// Starts the job that ends an upgrade.
pub(super) fn start(jobs: &Jobs, context: &Arc<NodeContext>) {
    jobs.supervise_with(JobSpec::always("upgrade"), context.clone(), finalize_in_time);
}

/// Finalises an upgrade once all nodes have run the new release for a day. Runs on every node, works on the metadata's leader.
async fn finalize_in_time(context: Arc<NodeContext>, job: Job) {
    let mut looks = tokio::time::interval(LOOK_EVERY);
    looks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    let mut was_prepared = false;
    let mut backoff = job.backoff("");
    loop {
        looks.tick().await;
        was_prepared = undo_stale_preparation(&context, was_prepared);
        let leads = context.meta.get().is_some_and(|meta| meta.group.status().is_leader);
        if !leads || context.started.elapsed() < TRIAL || context.meta().level >= Level::NEWEST {
            backoff.succeed();
            continue;
        }
        let due = view(&context, &[]).await.finalize_at_ms.is_some_and(|at_ms| at_ms <= unix_ms());
        if due && let Err(error) = finalize(&context, false, &[]).await {
            backoff.fail(Failure::new(format!("finalise the upgrade: {}", chain(&error))).lasting());
        } else {
            backoff.succeed();
        }
    }
}

/// Lets the release before in again if the level has not risen between two looks. The finalising node may have died.
/// Returns whether the data directory is prepared for a level that the cluster lacks.
fn undo_stale_preparation(context: &NodeContext, was_prepared: bool) -> bool {
    let is_current = context.meta.get().is_some_and(|meta| {
        let status = meta.group.status();
        meta.group.has_caught_up() && status.applied.map(|position| position.index) == status.last_log
    });
    let (dir, level) = (&context.config.data_dir, context.meta().level);
    let is_prepared = is_current && level < Level::FOURTH && Identity::is_closed(dir);
    if is_prepared && was_prepared {
        match let_older_releases_in(dir, level) {
            Ok(()) => info!("the upgrade was not finalised, so this node can still return to the release before"),
            Err(error) => warn!(%error, "the data directory could not be opened to the release before, retrying"),
        }
    }
    is_prepared && !was_prepared
}
