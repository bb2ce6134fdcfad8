//! Watches a restored cluster fill up. The reconcilers make the replicas, and their healers fetch the blocks.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;
use tracing::debug;

use super::blocking;
use crate::balancer::status::statuses;
use crate::context::NodeContext;
use crate::deletion::line_deletes::advance;
use crate::deletion::series::finish_all;
use crate::meta::{Command, LineDeleteState, META_SHARD, Outcome};
use crate::rpc::proto;

const LOOK_EVERY: Duration = Duration::from_millis(300);
/// Interval at which the backup is pinned again, so that the old cluster does not let it expire.
const PIN_EVERY: Duration = Duration::from_secs(60);
/// The restore fails once a replica could not be prepared for so long. Its node goes on trying.
const UNPREPARED_PATIENCE: Duration = Duration::from_secs(30);

/// Returns once each shard has a leader and all deletions, and each replica on a node that answers has all blocks that can be had.
pub(super) async fn watch(context: &Arc<NodeContext>, id: &str, (from, backup): (&str, &str)) -> Outcome {
    let (mut pinned, mut troubled) = (None::<Instant>, None::<Instant>);
    loop {
        if pinned.is_none_or(|at| at.elapsed() >= PIN_EVERY) {
            pinned = Some(Instant::now());
            let (directory, backup) = (context.directory(from), backup.to_owned());
            if let Err(error) = blocking(move || directory?.pin(&backup)).await {
                debug!(%error, "the backup is not pinned; its directory may be read-only");
            }
        }
        tokio::time::sleep(LOOK_EVERY).await;
        let (meta, statuses) = (context.meta(), statuses(context).await);
        let answered: Vec<_> =
            statuses.iter().filter_map(|(node, status)| Some((*node, status.as_ref().ok()?))).collect();
        let task = |status: &'_ proto::StatusReply| status.tasks.iter().find(|task| task.id == id).cloned();
        let Some(tasks) = answered.iter().map(|(_, status)| task(status)).collect::<Option<Vec<_>>>() else { continue };
        let replicas =
            || answered.iter().flat_map(|(_, status)| &status.replicas).filter(|held| held.shard != META_SHARD);
        let is_open = |replica: u64| replicas().any(|held| held.replica == replica);
        let is_there = meta.shards.values().all(|record| {
            let mut reachable =
                record.replicas.iter().filter(|held| answered.iter().any(|(node, _)| *node == held.node));
            replicas().any(|held| held.leads && record.knows(held.replica))
                && reachable.all(|held| is_open(held.replica))
        });
        if is_there && !delete(context).await {
            continue;
        }
        let has_trouble = !is_there && tasks.iter().any(|task| !task.problems.is_empty());
        troubled = has_trouble.then(|| troubled.unwrap_or_else(Instant::now));
        let is_stuck = troubled.is_some_and(|since| since.elapsed() >= UNPREPARED_PATIENCE);
        if is_stuck || (is_there && tasks.iter().all(|task| task.bytes_done == task.bytes)) {
            let mut problems: Vec<String> = tasks.iter().flat_map(|task| task.problems.clone()).collect();
            problems.sort_unstable();
            problems.dedup();
            if is_there && meta.restore_allows_missing {
                let lost: u64 = replicas().filter(|held| held.leads).map(|held| held.blocks_lost).sum();
                let named = meta.last_restore().map_or(0, |task| task.outcome.problems.len() as u64);
                let note = Command::NoteMissing { id: id.to_owned(), blocks: std::mem::take(&mut problems) };
                // The plan may have named all lost blocks already.
                if !(1..=named).contains(&lost)
                    && let Err(error) = context.meta_command(&note).await
                {
                    debug!(%error, "the missing blocks are not in the metadata yet, retrying");
                    continue;
                }
            }
            let bytes = replicas().filter(|held| held.leads).map(|held| held.blocks_bytes).sum();
            return Outcome { bytes, problems, ..Outcome::default() };
        }
    }
}

/// Has the shards apply the open requests to delete. Returns whether none was left.
async fn delete(context: &Arc<NodeContext>) -> bool {
    let meta = context.meta();
    let mut is_done = meta.deletes.is_empty();
    finish_all(context).await;
    for request in meta.line_deletes.requests() {
        if matches!(request.state, LineDeleteState::Hiding | LineDeleteState::Cancelled) {
            is_done = false;
            if let Err(error) = advance(context, request.id).await {
                debug!(id = request.id, %error, "a request to delete log lines is not applied yet, trying again");
            }
        }
    }
    is_done
}
