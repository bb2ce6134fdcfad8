//! Brings the shards to the state that the metadata has for each request to delete log lines or traces.
//!
//! The node that takes a request or a cancellation does the first step, so that its answer can wait for it. The metadata's
//! leader does the others, and those that such a node has left.
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::{StreamExt, stream};
use tokio::time::Instant;
use tracing::{info, warn};
use trine_store::limits::{DeleteStep, LinesStep};
use trine_store::model::Signal;

use crate::context::NodeContext;
use crate::deletion::series::{LeaderTurns, NotApplied, PATIENCE, in_shards};
use crate::error::chain;
use crate::meta::{Command, LineDelete, LineDeleteChange, LineDeleteState};
use crate::rpc::proto;

/// Interval between two looks at the open requests.
const TICK: Duration = Duration::from_secs(2);
/// Further requests wait while so many remove lines. Each of them asks its shards at each look.
const REMOVING_MAX: usize = 64;

/// Works while this node leads the metadata. Runs until it is aborted.
pub(crate) async fn finish(context: Arc<NodeContext>) {
    let mut turns = LeaderTurns::every(TICK);
    loop {
        turns.next(&context).await;
        let meta = context.meta();
        // A restore hides the lines itself, once its shards are there.
        if meta.open_restore().is_some() {
            continue;
        }
        let table = &meta.line_deletes;
        let open: Vec<u64> =
            table.requests().iter().filter(|r| r.state != LineDeleteState::Processed).map(|r| r.id).collect();
        // Together, so that a request that waits for a shard does not hold up the others.
        let context = &context;
        let advanced = stream::iter(open).for_each_concurrent(2 * REMOVING_MAX, |id| async move {
            if let Err(error) = advance(context, id).await {
                warn!(id, error = chain(&error), "a request to delete log lines does not get further, retrying");
            }
        });
        advanced.await;
    }
}

/// Does the next step of a request, if there is one.
pub(crate) async fn advance(context: &Arc<NodeContext>, id: u64) -> Result<(), NotApplied> {
    let meta = context.meta();
    let Some(request) = meta.line_deletes.get(id) else { return Ok(()) };
    let all = || meta.shards.keys().copied().collect::<BTreeSet<u32>>();
    let to = |to| LineDeleteChange::Advance { id, to };
    let change = match &request.state {
        LineDeleteState::Hiding => {
            apply(context, request, DeleteStep::Hide, all()).await?;
            to(LineDeleteState::Hidden)
        }
        LineDeleteState::Hidden => {
            // One node's clock may be wrong, and lines that it removed early would be gone.
            let is_due = context.clocks.time_of_wait_ms(meta.nodes_in_use(), request.made_ms) > Some(request.due_ms);
            let is_removing = |other: &&LineDelete| matches!(other.state, LineDeleteState::Removing { .. });
            if !is_due || meta.line_deletes.requests().iter().filter(is_removing).count() >= REMOVING_MAX {
                return Ok(());
            }
            to(LineDeleteState::Removing { left: all() })
        }
        LineDeleteState::Removing { left } => match apply(context, request, DeleteStep::Remove, left.clone()).await? {
            still if still.is_empty() && request.signal() == Signal::Traces => {
                to(LineDeleteState::Wiping { wiped: BTreeMap::new() })
            }
            still if still.is_empty() => {
                info!(id, tenant = request.tenant, "the lines of a delete request are removed from all blocks");
                to(LineDeleteState::Processed)
            }
            still if !is_progress(left, &still) => return Ok(()),
            still => to(LineDeleteState::Removing { left: still }),
        },
        LineDeleteState::Wiping { .. } => {
            let is_repeating = meta.line_deletes.open_repeats(request).next().is_some();
            if is_repeating || meta.nodes.keys().any(|node| meta.awaits_wipe(request, *node)) {
                return Ok(());
            }
            info!(id, tenant = request.tenant, "the traces of a delete request are erased from all nodes");
            to(LineDeleteState::Processed)
        }
        LineDeleteState::Processed => return Ok(()),
        LineDeleteState::Cancelled => {
            apply(context, request, DeleteStep::Cancel, all()).await?;
            LineDeleteChange::Forget { id }
        }
    };
    context.meta_command(&Command::ChangeLineDeletes(change)).await?;
    Ok(())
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

    #[test]
    fn a_parent_is_asked_until_its_new_child_is_done() {
        let progress = |still: &[u32]| is_progress(&[0, 1].into(), &still.iter().copied().collect());
        assert!(progress(&[1]) && !progress(&[0, 1]) && !progress(&[2]) && !progress(&[1, 2]));
    }
}
