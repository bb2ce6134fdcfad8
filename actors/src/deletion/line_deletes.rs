//! Brings the shards to the state that the metadata has for each request to delete log lines or traces.
//!
//! The node that takes a request or a cancellation does the first step, so that its answer can wait for it. The metadata's
//! leader does the others, and those that such a node has left.
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::time::{Instant, sleep};
use tracing::info;
use trine_store::limits::{DeleteStep, LinesStep};
use trine_store::model::Signal;

use crate::context::NodeContext;
use crate::deletion::has_bug;
use crate::deletion::lease::LEASES_OVER;
use crate::deletion::series::{NotApplied, PATIENCE, in_shards};
use crate::host::level::Level;
use crate::jobs::{Failure, InRestore, JobSpec, Jobs, Next, Owner, Worker};
use crate::meta::{Command, LineDelete, LineDeleteChange, LineDeleteState, MetaState};
use crate::rpc::proto;

/// Pause before each look at a request. The first one leaves a new request to the node that has taken it.
const TICK: Duration = Duration::from_secs(2);
/// Further requests wait while so many remove lines. Each of them asks its shards at each look.
const REMOVING_MAX: usize = 64;
/// Requests that the leader hides or cancels at a time.
const ANNOUNCING_MAX: usize = 64;
/// A restore hides the lines itself, once its shards are there.
const JOB: JobSpec = JobSpec {
    name: "row_deletions",
    owner: Owner::MetadataLeader,
    level: Level::SECOND,
    in_restore: InRestore::WaitsForData,
};

/// The work of one task. A request that asks shards has its own, so that it holds up no other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Work {
    /// Tells the shards of a request or of its cancellation.
    Announce(u64),
    Remove(u64),
    /// Ends the cancel windows and the wipes of all requests.
    EndWaits,
}

pub(super) fn start(jobs: &Jobs, context: Arc<NodeContext>) {
    jobs.each_with(
        JOB,
        |now| wanted(&now.meta),
        move |work| Task { context: context.clone(), work, has_outwaited_copies: false },
    );
}

fn wanted(meta: &MetaState) -> Vec<Work> {
    let (mut all, mut later) = (Vec::new(), BTreeSet::new());
    for request in meta.line_deletes.requests() {
        match request.state {
            LineDeleteState::Hiding | LineDeleteState::Cancelled => all.push(Work::Announce(request.id)),
            LineDeleteState::Removing { .. } => later.extend([Work::Remove(request.id)]),
            LineDeleteState::Hidden | LineDeleteState::Wiping { .. } => later.extend([Work::EndWaits]),
            LineDeleteState::Processed => {}
        }
    }
    all.truncate(ANNOUNCING_MAX);
    // The operator of a restored cluster may still cancel a request whose window has passed since the backup.
    if !meta.is_unconfirmed() {
        all.extend(later);
    }
    all
}

struct Task {
    context: Arc<NodeContext>,
    work: Work,
    /// A new leader waits again, because it does not know the time at which the removal was recorded.
    has_outwaited_copies: bool,
}

impl Worker for Task {
    async fn step(&mut self) -> Result<Next, Failure> {
        sleep(TICK).await;
        match self.work {
            Work::Announce(id) => advance(&self.context, id).await?,
            Work::Remove(id) => {
                if !self.has_outwaited_copies {
                    outwait_copies(&self.context, id).await;
                    self.has_outwaited_copies = true;
                }
                remove(&self.context, id).await?;
            }
            Work::EndWaits => end_waits(&self.context).await?,
        }
        Ok(Next::Now)
    }
}

/// Has all shards hide the data of a new request, or show that of a cancelled one. Does nothing in other states.
pub(crate) async fn advance(context: &Arc<NodeContext>, id: u64) -> Result<(), NotApplied> {
    let meta = context.meta();
    if let Some(cancelled) = meta.line_deletes.get(id).filter(|request| request.state == LineDeleteState::Cancelled) {
        // Another request may cover the same data, and its node may have died before it told the shards.
        for other in meta.line_deletes.requests() {
            if other.state == LineDeleteState::Hiding && other.tenant == cancelled.tenant {
                announce(context, other.id).await?;
            }
        }
    }
    announce(context, id).await
}

async fn announce(context: &Arc<NodeContext>, id: u64) -> Result<(), NotApplied> {
    let meta = context.meta();
    let Some(request) = meta.line_deletes.get(id) else { return Ok(()) };
    let (step, change) = match request.state {
        LineDeleteState::Hiding => (DeleteStep::Hide, LineDeleteChange::Advance { id, to: LineDeleteState::Hidden }),
        LineDeleteState::Cancelled => (DeleteStep::Cancel, LineDeleteChange::Forget { id }),
        _ => return Ok(()),
    };
    apply(context, request, step, all_shards(&meta)).await?;
    context.meta_command(&Command::ChangeLineDeletes(change)).await?;
    Ok(())
}

async fn end_waits(context: &NodeContext) -> Result<(), NotApplied> {
    let meta = context.meta();
    let requests = meta.line_deletes.requests();
    let mut removing = requests.iter().filter(|one| matches!(one.state, LineDeleteState::Removing { .. })).count();
    for request in requests {
        let id = request.id;
        match request.state {
            LineDeleteState::Hidden if removing < REMOVING_MAX && is_due(context, &meta, request) => {
                removing += 1;
                record(context, id, LineDeleteState::Removing { left: all_shards(&meta) }).await?;
            }
            LineDeleteState::Wiping { .. } if is_wiped(&meta, request) => {
                info!(id, tenant = request.tenant, "the traces of a delete request are erased from all nodes");
                record(context, id, LineDeleteState::Processed).await?;
            }
            _ => {}
        }
    }
    Ok(())
}

/// Goes by the clocks of most nodes, because lines that one wrong clock removed early would be gone.
fn is_due(context: &NodeContext, meta: &MetaState, request: &LineDelete) -> bool {
    context.clocks.time_of_wait_ms(meta.nodes_in_use(), request.made_ms) > Some(request.due_ms)
}

fn is_wiped(meta: &MetaState, request: &LineDelete) -> bool {
    meta.line_deletes.open_repeats(request).next().is_none()
        && !meta.nodes.keys().any(|node| meta.awaits_wipe(request, *node))
}

/// Returns once no copy of the request's data is on its way. Writers with later leases leave that data out.
async fn outwait_copies(context: &NodeContext, id: u64) {
    let meta = context.meta();
    let Some(request) = meta.line_deletes.get(id) else { return };
    // The metadata has this mark before a tenant's first copy.
    if meta.savings.of(&request.tenant).is_some_and(|own| own.has_kept) && !has_bug(context, "late-copies") {
        sleep(LEASES_OVER).await;
    }
}

/// Has the shards begin a removal, and records their progress.
async fn remove(context: &Arc<NodeContext>, id: u64) -> Result<(), NotApplied> {
    let meta = context.meta();
    let Some(request) = meta.line_deletes.get(id) else { return Ok(()) };
    let LineDeleteState::Removing { left } = &request.state else { return Ok(()) };
    let ask = |shards: BTreeSet<u32>| apply(context, request, DeleteStep::Remove, shards);
    let progress = if has_bug(context, "early-processed") {
        Some(ask(left.clone()).await?)
    } else {
        poll(left, all_shards(&meta), ask).await?
    };
    let Some(still) = progress else { return Ok(()) };
    let to = if !still.is_empty() {
        LineDeleteState::Removing { left: still }
    } else if request.signal() == Signal::Traces {
        LineDeleteState::Wiping { wiped: BTreeMap::new() }
    } else {
        info!(id, tenant = request.tenant, "the lines of a delete request are removed from all blocks");
        LineDeleteState::Processed
    };
    record(context, id, to).await
}

/// Returns the shards that are left, if they have become fewer. `ask` names those that still remove, children included.
async fn poll<F: Future<Output = Result<BTreeSet<u32>, NotApplied>>>(
    left: &BTreeSet<u32>,
    all: BTreeSet<u32>,
    ask: impl Fn(BTreeSet<u32>) -> F,
) -> Result<Option<BTreeSet<u32>>, NotApplied> {
    let still = ask(left.clone()).await?;
    if !still.is_empty() {
        return Ok(is_progress(left, &still).then_some(still));
    }
    // The list may lack a busy shard. A late command from before a split takes the child off it, and a shard that was
    // done may have a new leader or child that is behind. So only an answer of all shards ends the removal.
    let is_done = *left == all || ask(all).await?.is_empty();
    Ok(is_done.then_some(still))
}

async fn record(context: &NodeContext, id: u64, to: LineDeleteState) -> Result<(), NotApplied> {
    context.meta_command(&Command::ChangeLineDeletes(LineDeleteChange::Advance { id, to })).await?;
    Ok(())
}

fn all_shards(meta: &MetaState) -> BTreeSet<u32> {
    meta.shards.keys().copied().collect()
}

/// Whether the shards that are left may become those that still remove. The metadata adds no shard to them, so the parent of a
/// split must stay until its child is done.
fn is_progress(left: &BTreeSet<u32>, still: &BTreeSet<u32>) -> bool {
    still.len() < left.len() && still.is_subset(left)
}

/// Has shards apply a step. Returns those that still hide lines of the request.
async fn apply(
    context: &Arc<NodeContext>,
    request: &LineDelete,
    step: DeleteStep,
    shards: BTreeSet<u32>,
) -> Result<BTreeSet<u32>, NotApplied> {
    let mut lines = Vec::new();
    LinesStep { step, delete: request.lines() }.encode(&mut lines);
    let asked = proto::DeleteRequest { lines: Bytes::from(lines), ..Default::default() };
    in_shards(context, shards, &asked, Instant::now() + PATIENCE).await
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::meta::{decode, encode};

    #[test]
    fn an_unconfirmed_cluster_only_hides_and_cancels() {
        use LineDeleteState::{Cancelled, Hidden, Hiding, Processed, Removing};
        let mut meta = MetaState::default();
        for (id, state) in (0_u64..).zip([Hiding, Cancelled, Removing { left: [0].into() }, Hidden, Hidden, Processed])
        {
            let (tenant, query) = ("t".to_owned(), id.to_string());
            let request = LineDelete { id, tenant, query, start_ns: 1, end_ns: 2, made_ms: 10, due_ms: 20, state };
            Arc::make_mut(&mut meta.line_deletes).adopt(request);
        }
        assert_eq!(wanted(&meta), [Work::Announce(0), Work::Announce(1), Work::Remove(2), Work::EndWaits]);
        // Only the metadata can build this record, so the test decodes it.
        let restored = ("/b", 0_u64, false, meta.tokens.clone(), 0_u64);
        meta.restored = Some(decode("restored", &encode(&restored)).unwrap());
        assert_eq!(wanted(&meta), [Work::Announce(0), Work::Announce(1)]);
    }

    #[tokio::test]
    async fn a_removal_waits_for_a_child_that_its_list_has_lost() {
        let set = |shards: &[u32]| shards.iter().copied().collect::<BTreeSet<u32>>();
        for (left, busy, expected) in [
            (set(&[]), set(&[2]), None),
            (set(&[1]), set(&[2]), None),
            (set(&[0, 1]), set(&[1, 2]), Some(set(&[1]))),
            (set(&[1]), set(&[]), Some(set(&[]))),
        ] {
            let ask = |shards: BTreeSet<u32>| std::future::ready(Ok::<_, NotApplied>(&shards & &busy));
            assert_eq!(poll(&left, set(&[0, 1, 2]), ask).await.unwrap(), expected, "left {left:?}, busy {busy:?}");
        }
    }

    #[test]
    fn a_parent_is_asked_until_its_new_child_is_done() {
        let progress = |still: &[u32]| is_progress(&[0, 1].into(), &still.iter().copied().collect());
        assert!(progress(&[1]) && !progress(&[0, 1]) && !progress(&[2]) && !progress(&[1, 2]));
    }
}
