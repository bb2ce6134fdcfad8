//! Leases for writes of kept copies. A removal outwaits them, so no copy arrives after it (ADR 0064).
//!
//! Both sides measure with their monotonic clocks, and neither needs the other to stay alive.
use std::future::poll_fn;
use std::pin::pin;
use std::task::Poll;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep, timeout_at};

use crate::context::NodeContext;
use crate::context::ask::{ASK_TIMEOUT, Numbered};
use crate::deletion::has_bug;
use crate::host::level::Level;

/// Time for which a writer may rely on the requests that it has seen. It covers the retries of one write.
const LEASE: Duration = Duration::from_secs(9);
/// Time after a change of the requests at which all earlier leases are over, even if clocks differ in speed.
pub(super) const LEASES_OVER: Duration = LEASE.saturating_add(Duration::from_secs(1));
/// A writer tries for so long to get a lease, which covers an election.
const PATIENCE: Duration = Duration::from_secs(8);
const RETRY_PAUSE: Duration = Duration::from_millis(200);

/// Asks the metadata's leader for the number of changes of the requests to delete lines or traces.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct DeletionChanges;

impl Numbered for DeletionChanges {
    const KIND: u32 = 3;
    const LEVEL: Level = Level::FOURTH;

    /// `None` unless a majority confirms the node as the leader.
    type Reply = Option<u64>;
}

impl DeletionChanges {
    pub(crate) async fn answer(&self, context: &NodeContext) -> Option<u64> {
        let groups = [context.meta.get()?.group.id()];
        context.multi.get()?.confirm(&groups).await.pop()?.ok()?;
        Some(context.meta().line_deletes.changes())
    }
}

/// Returns the end of a lease, once this node knows all requests from before its beginning. Returns `None` if the
/// metadata's leader does not answer.
pub(super) async fn take(context: &NodeContext) -> Option<Instant> {
    let deadline = Instant::now() + PATIENCE;
    while Instant::now() < deadline {
        let began = Instant::now();
        // Below this level the node cannot ask, and relies on its own metadata.
        if context.meta().level < DeletionChanges::LEVEL
            || matches!(timeout_at(began + ASK_TIMEOUT, catch_up(context)).await, Ok(Some(())))
        {
            return Some(began + LEASE);
        }
        sleep(RETRY_PAUSE).await;
    }
    None
}

/// Runs a write until the end of its lease. A plain timeout would let it take one more step after a stall.
pub(super) async fn within<F: Future>(end: Instant, write: F) -> Option<F::Output> {
    let mut write = pin!(write);
    let timely = poll_fn(|cx| if Instant::now() < end { write.as_mut().poll(cx).map(Some) } else { Poll::Ready(None) });
    timeout_at(end, timely).await.ok().flatten()
}

/// The number that a writer sends with its copies, for [`receive`].
pub(crate) fn known_changes(context: &NodeContext) -> Option<u64> {
    let meta = context.meta();
    let is_checked =
        meta.level >= DeletionChanges::LEVEL && !has_bug(context, "late-copies") && !has_bug(context, "no-copy-guard");
    is_checked.then(|| meta.line_deletes.changes())
}

/// Stores the copies of another node under a new lease, because the network may have held them beyond the writer's.
/// Returns `None` if the requests have changed since the writer's check, or if no lease covers the write.
pub(crate) async fn receive<F: Future>(context: &NodeContext, known: u64, write: F) -> Option<F::Output> {
    let end = take(context).await?;
    if context.meta().line_deletes.changes() != known {
        return None;
    }
    within(end, write).await
}

async fn catch_up(context: &NodeContext) -> Option<()> {
    let meta = context.meta.get()?;
    let changes = context.ask(meta.group.leader_node()?.0, &DeletionChanges).await.ok()??;
    let mut state = meta.state.clone();
    state.wait_for(|state| state.line_deletes.changes() >= changes).await.ok()?;
    Some(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::healing::Healing;
    use crate::host::identity::Identity;
    use crate::meta::encode;

    #[tokio::test(start_paused = true)]
    async fn a_receiver_stores_only_timely_copies_whose_writer_knew_the_same_requests() {
        let dir = tempfile::tempdir().unwrap();
        let config = crate::cluster::tests::config(dir.path(), &[]);
        let context = NodeContext::new(config, Identity::draw("n1", ""), Healing::open(dir.path()).unwrap());
        for (known, takes, is_stored) in [(0, LEASE / 2, true), (1, LEASE / 2, false), (0, LEASE, false)] {
            assert_eq!(receive(&context, known, sleep(takes)).await.is_some(), is_stored, "{known}, {takes:?}");
        }
    }

    #[test]
    fn the_question_and_its_reply_keep_their_bytes() {
        let reply: <DeletionChanges as Numbered>::Reply = Some(7);
        assert_eq!((encode(&DeletionChanges), encode(&reply)), (vec![1], vec![1, 1, 7]));
    }
}
