//! Erases this node's other copies of deleted traces and tenants, and reports that to the metadata (ADR 0053).
//!
//! It keeps nothing on disk: after a restart it begins again. It drops no entry of a log, and leaves that to seals.
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};
use std::{fs, io};

use tokio::sync::oneshot;
use tokio::time::Instant;
use tracing::{info, warn};
use trine_store::model::Signal;
use trine_store::shard::CHILDREN_DIR;
use trine_store::wal::Wal;

use crate::context::{NodeContext, NodeLog};
use crate::deletion::copies::{has_traces, repeat_of};
use crate::error::{PeerError, chain};
use crate::host::clock::unix_ms;
use crate::host::disk::SNAPSHOTS_DIR;
use crate::host::healing::{Kind, QUARANTINE_DIR, Record};
use crate::host::level::Level;
use crate::jobs::{Backoff, Failure, InRestore, Job, JobSpec, Jobs, Next, Owner};
use crate::meta::{self, Command, LineDeleteChange, LineDeleteState, TenantChange};
use crate::reconciler::salvage;
use crate::rpc::proto;
use crate::shard::{ShardHandle, WorkError, directory, is_file_of};

/// Pause between two looks at a step that is under way.
const PAUSE: Duration = Duration::from_millis(500);
/// Each wipe waits for seals and compactions. Only a longer wait counts as a failure of the job.
const USUAL_WAIT: Duration = Duration::from_secs(60);
const JOB: JobSpec = JobSpec {
    name: "wiper",
    owner: Owner::EveryNode,
    level: Level::THIRD,
    in_restore: InRestore::WaitsForConfirmation,
};

/// The reason for a wait.
#[derive(Debug, thiserror::Error)]
enum Hindrance {
    #[error("shard {0} is not sealed on this node")]
    Unsealed(u32),
    #[error("shard {0} still rewrites, copies or heals blocks on this node")]
    Busy(u32),
    #[error("a backup is running")]
    Backup,
    #[error("late kept copies are still being removed")]
    Copies,
    #[error("a replica or the archive of backups still needs old segments of the write-ahead log")]
    Log,
    #[error("{} may have a copy; remove it if it is a snapshot or in quarantine, and nobody needs it", .0.display())]
    Kept(PathBuf),
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error(transparent)]
    Work(#[from] WorkError),
    #[error(transparent)]
    Peer(#[from] PeerError),
    #[error(transparent)]
    Meta(#[from] meta::Error),
}

/// The waits of one wipe.
struct Wait {
    began: Instant,
    backoff: Backoff,
}

impl Wait {
    async fn pause(&mut self, hindrance: Hindrance) {
        let pause = if self.began.elapsed() < USUAL_WAIT {
            PAUSE
        } else {
            self.backoff.fail(Failure::new(format!("deleted data is not erased yet: {}", chain(&hindrance))))
        };
        tokio::time::sleep(pause).await;
    }
}

pub(super) fn start(jobs: &Jobs, context: Arc<NodeContext>, log: Arc<NodeLog>) {
    let (job, node) = (jobs.job(JOB), context.clone());
    jobs.each(
        JOB,
        move |now| if now.meta.wipes_of(node.node_id()).is_empty() { Vec::new() } else { vec![()] },
        move |()| wipe_all(context.clone(), log.clone(), job.clone()),
    );
}

/// Works until no request waits for this node. Requests that are due together share one wipe.
///
/// Each step is retried by itself, because a new beginning would seal all shards again.
async fn wipe_all(context: Arc<NodeContext>, log: Arc<NodeLog>, job: Job) -> Result<Next, Failure> {
    let me = context.node_id();
    // The newest replica and the Unix ms of each request's wipe. The wall clock also dates the files to compare it with.
    let mut wiped = BTreeMap::<u64, (u64, u64)>::new();
    let mut wait = Wait { began: Instant::now(), backoff: job.backoff("") };
    while !context.meta().wipes_of(me).is_empty() {
        let (mut due, newest) = (context.meta().wipes_of(me), context.meta().newest_replica(me));
        wiped.retain(|id, (replica, _)| due.contains(id) && *replica >= newest);
        due.retain(|id| !wiped.contains_key(id));
        if !due.is_empty() {
            wait.began = Instant::now();
            wipe(&context, &log.wal, &due, &mut wait).await;
            wait.backoff.succeed();
            wiped.extend(due.into_iter().map(|id| (id, (newest, unix_ms()))));
        }
        let mut hindrance = None;
        for (id, (replica, at_ms)) in wiped.clone() {
            hindrance = report(&context, id, replica, at_ms).await.err().or(hindrance);
        }
        match hindrance {
            Some(hindrance) => wait.pause(hindrance).await,
            // This node applies its report a moment after the leader.
            None => tokio::time::sleep(PAUSE).await,
        }
    }
    Ok(Next::OnChange)
}

/// Erases the traces from the log, from the replicas' directories and from the cache of the tier.
async fn wipe(context: &NodeContext, wal: &Wal, requests: &[u64], wait: &mut Wait) {
    // A replica that lags would append the traces to the new segment.
    seal_all(context, wait).await;
    while let Err(error) = erase(wal).await {
        wait.pause(error.into()).await;
    }
    seal_all(context, wait).await;
    for (shard, replica) in replicas(context) {
        while let Err(hindrance) = remove_strays(context, (shard, replica), requests).await {
            wait.pause(hindrance).await;
        }
    }
    while wal.is_erasing() {
        wait.pause(Hindrance::Log).await;
    }
    while let Err(error) = clear_cache(context).await {
        wait.pause(error.into()).await;
    }
}

/// The shard and the id of each replica that belongs on this node.
fn replicas(context: &NodeContext) -> Vec<(u32, u64)> {
    let (meta, me) = (context.meta(), context.node_id());
    meta.shards.iter().filter_map(|(shard, record)| Some((*shard, record.opened_on(me)?.replica))).collect()
}

/// Returns `None` if the replica has left this node.
fn handle_of(context: &NodeContext, (shard, replica): (u32, u64)) -> Result<Option<ShardHandle>, Hindrance> {
    let held = context.meta().shards.get(&shard).and_then(|record| record.opened_on(context.node_id()));
    if held.is_none_or(|held| held.replica != replica) {
        return Ok(None);
    }
    let handle = context.handles().get(&shard).filter(|handle| handle.replica == replica).cloned();
    handle.map(Some).ok_or(Hindrance::Busy(shard))
}

/// Returns once each replica has written a seal that began after the call. Seals one shard at a time.
async fn seal_all(context: &NodeContext, wait: &mut Wait) {
    let mut seals = Vec::new();
    for held in replicas(context) {
        let index = loop {
            match ask_for_seal(context, held).await {
                Ok(index) => break index,
                Err(hindrance) => wait.pause(hindrance).await,
            }
        };
        seals.push((held, index));
    }
    for (held, index) in seals {
        while !has_sealed(context, held, index) {
            wait.pause(Hindrance::Unsealed(held.0)).await;
        }
    }
}

/// Returns the seal's log index, or 0 if the replica has left.
async fn ask_for_seal(context: &NodeContext, held: (u32, u64)) -> Result<u64, Hindrance> {
    let Some(handle) = handle_of(context, held)? else { return Ok(0) };
    let leader = handle.group.leader_node().ok_or(Hindrance::Unsealed(handle.shard))?.0;
    let reply = context.ask(leader, &proto::FlushRequest { to: None, shards: vec![handle.shard] }).await?;
    reply.indexes.first().copied().ok_or(Hindrance::Unsealed(handle.shard))
}

fn has_sealed(context: &NodeContext, held: (u32, u64), index: u64) -> bool {
    let Ok(handle) = handle_of(context, held) else { return false };
    handle.is_none_or(|handle| handle.observed().manifest.load().position.index >= index)
}

async fn erase(wal: &Wal) -> io::Result<()> {
    let (done, outcome) = oneshot::channel();
    wal.erase(Box::new(move |result| drop(done.send(result))));
    outcome.await.map_err(io::Error::other)?
}

async fn remove_strays(context: &NodeContext, held: (u32, u64), requests: &[u64]) -> Result<(), Hindrance> {
    let Some(handle) = handle_of(context, held)? else { return Ok(()) };
    // A backup reads the blocks of its cut, even if a compaction has replaced them.
    if context.meta().is_backing_up() {
        return Err(Hindrance::Backup);
    }
    let manifest = handle.observed().manifest.load_full();
    let is_rewritten = requests.iter().all(|id| manifest.limits.lines.tombstones.get(*id).is_none());
    let meta = context.meta();
    let has_tenant =
        requests.iter().filter_map(|id| meta.tenant_deletions.get(*id)).any(|one| handle.view().may_hold(&one.tenant));
    for signal in signals_of(context, requests) {
        if !is_rewritten || has_tenant || !handle.remove_strays(*signal).await? {
            return Err(Hindrance::Busy(handle.shard));
        }
    }
    Ok(())
}

/// The signals whose files may have the data of some requests.
fn signals_of(context: &NodeContext, requests: &[u64]) -> &'static [Signal] {
    let has_tenant = requests.iter().any(|id| context.meta().tenant_deletions.get(*id).is_some());
    if has_tenant { &Signal::ALL } else { &[Signal::Traces] }
}

async fn clear_cache(context: &NodeContext) -> io::Result<()> {
    let cold = context.cold.clone();
    tokio::task::spawn_blocking(move || cold.cache.clear()).await.map_err(io::Error::other)?
}

/// Reports a wipe, unless some directory from before it is left.
async fn report(context: &NodeContext, id: u64, newest: u64, wiped_ms: u64) -> Result<(), Hindrance> {
    let (data_dir, held, damage) = (context.config.data_dir.clone(), replicas(context), context.healing.records());
    let signals = signals_of(context, &[id]);
    let search = tokio::task::spawn_blocking(move || leftovers(&data_dir, &held, &damage, signals, wiped_ms));
    let mut found = search.await.map_err(io::Error::other)??;
    if let Some(path) = found.pop() {
        return Err(Hindrance::Kept(path));
    }
    let tenant = context.meta().tenant_deletions.get(id).map(|deletion| deletion.tenant.clone());
    if let Some(tenant) = tenant {
        return report_tenant(context, id, tenant, newest).await;
    }
    delete_late_copies(context, id).await?;
    let to = LineDeleteState::Wiping { wiped: [(context.node_id(), newest)].into() };
    context.meta_command(&Command::ChangeLineDeletes(LineDeleteChange::Advance { id, to })).await?;
    info!(id, "erased the traces of a delete request from this node");
    Ok(())
}

async fn report_tenant(context: &NodeContext, id: u64, tenant: String, newest_replica: u64) -> Result<(), Hindrance> {
    // These notes would otherwise be stored for the next tenant of the name.
    if let Some(notes) = context.notes.get().cloned() {
        tokio::task::spawn_blocking(move || notes.discard(&tenant)).await.map_err(io::Error::other)?;
    }
    let change = TenantChange::Wiped { node: context.node_id(), newest_replica };
    context.meta_command(&Command::ChangeTenantDeletion { id, change }).await?;
    info!(id, "erased a deleted tenant from this node");
    Ok(())
}

/// Repeats a request if a kept copy has come after its removal began. The request then waits for that repeat.
async fn delete_late_copies(context: &NodeContext, id: u64) -> Result<(), Hindrance> {
    let meta = context.meta();
    let Some(request) = meta.line_deletes.get(id).filter(|request| !request.is_repeat()) else { return Ok(()) };
    if meta
        .line_deletes
        .open_repeats(request)
        .any(|repeat| repeat.is_in_shards() || meta.awaits_wipe(repeat, context.node_id()))
    {
        return Err(Hindrance::Copies);
    }
    let repeat = repeat_of(request);
    for held in replicas(context) {
        let Some(handle) = handle_of(context, held)? else { continue };
        let (view, request, memory) = (handle.view(), repeat.clone(), context.budget.queries.account());
        let search = tokio::task::spawn_blocking(move || has_traces(view.without_lost().traces, &request, &memory));
        // A search may fail because it finds too much, and a needless repeat only costs time.
        let may_have_copies = search.await.map_err(io::Error::other)?.unwrap_or_else(|error| {
            warn!(
                id,
                shard = held.0,
                error = chain(&error),
                "the search for kept copies failed, so the deletion is repeated"
            );
            true
        });
        if may_have_copies {
            context.meta_command(&Command::ChangeLineDeletes(LineDeleteChange::Request(repeat))).await?;
            break;
        }
    }
    Ok(())
}

/// Lists the directories that may still have the traces. Their owners remove them, because they may have the only copy of other data.
fn leftovers(
    data_dir: &Path,
    held: &[(u32, u64)],
    damage: &[Record],
    signals: &[Signal],
    wiped_ms: u64,
) -> io::Result<Vec<PathBuf>> {
    let own: BTreeSet<PathBuf> = held.iter().map(|(shard, replica)| directory(data_dir, *shard, *replica)).collect();
    let mut found = folders(&data_dir.join("shards"))?;
    found.retain(|dir| !own.contains(dir));
    found.extend(folders(&data_dir.join(salvage::WORK_DIR))?);
    for dir in &own {
        found.extend(folders(&dir.join(CHILDREN_DIR))?);
    }
    for snapshot in folders(&data_dir.join(SNAPSHOTS_DIR))? {
        if snapshot.metadata()?.modified()? <= UNIX_EPOCH + Duration::from_millis(wiped_ms) {
            found.push(snapshot);
        }
    }
    let kept = damage.iter().filter(|record| !record.kept.is_empty() && record.time_ms <= wiped_ms);
    let with_data = kept
        .filter(|record| record.kind != Kind::Block || signals.iter().any(|signal| is_file_of(*signal, &record.what)));
    found.extend(with_data.map(|record| data_dir.join(QUARANTINE_DIR).join(&record.kept)).filter(|dir| dir.exists()));
    Ok(found)
}

fn folders(dir: &Path) -> io::Result<Vec<PathBuf>> {
    let entries = match fs::read_dir(dir) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
        entries => entries?.collect::<io::Result<Vec<_>>>()?,
    };
    Ok(entries.iter().map(fs::DirEntry::path).filter(|path| path.is_dir()).collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error::wire_text::Reason;
    use crate::host::healing::{Found, Healing};

    #[test]
    fn former_replicas_children_and_older_snapshots_and_damage_are_left_over() {
        let temporary = tempfile::tempdir().unwrap();
        let dir = temporary.path();
        let expected = [
            directory(dir, 1, 5),
            directory(dir, 0, 4).join("children/2"),
            dir.join("snapshots/one"),
            dir.join("quarantine/000001"),
        ];
        expected[..3].iter().for_each(|path| fs::create_dir_all(path).unwrap());
        let healing = Healing::open(dir).unwrap();
        for file in ["1-traces.trnb", "1-logs.trnb"] {
            fs::write(dir.join(file), "secret").unwrap();
            let (what, detail) = (file.to_owned(), String::new());
            let id = healing.found(Found { kind: Kind::Block, shard: Some(0), what, reason: Reason::Checksum, detail });
            healing.quarantine(id, &dir.join(file)).unwrap();
        }
        let left_by = |wiped_ms| leftovers(dir, &[(0, 4)], &healing.records(), &[Signal::Traces], wiped_ms).unwrap();
        assert_eq!(left_by(2 * unix_ms()), expected);
        assert_eq!(left_by(0), expected[..2]);
    }
}
