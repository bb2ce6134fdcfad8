//! Known bugs put back, to test the tests, and points at which a test holds a node up. Only debug builds have them.
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures::{Stream, StreamExt};
use openraft::base::BoxStream;
use openraft::errors::RPCError;
use openraft::network::RPCOption;
use openraft::raft::{AppendEntriesRequest, AppendError, AppendResult};
use openraft::{OptionalSend, RaftNetworkV2};

use crate::type_config::{TypeConfig, Vote};

/// Interval at which a held task looks whether it may go on.
const HOLD_PAUSE: Duration = Duration::from_millis(10);

/// The known bugs that one node has, if any. Clones share their state, which ends with the node.
#[derive(Clone, Debug, Default)]
pub struct Bugs {
    name: Option<Arc<str>>,
    /// Votes that were never written, by stream.
    votes: Arc<Mutex<BTreeMap<u64, Vote>>>,
    /// The points that a test holds, and whether a task has reached each.
    holds: Arc<Mutex<BTreeMap<String, bool>>>,
}

impl Bugs {
    /// Puts back the bugs of these names, which commas separate. `docs/RELIABILITY.md` lists the names.
    pub fn named(name: Option<&str>) -> Self {
        Self { name: name.map(Arc::from), ..Self::default() }
    }

    /// Puts back the bug that `TRINE_TEST_BUG` names.
    pub(crate) fn from_environment() -> Self {
        Self::named(std::env::var("TRINE_TEST_BUG").ok().as_deref())
    }

    /// Whether the node has the bug of this name.
    pub fn has(&self, name: &str) -> bool {
        self.name.as_deref().is_some_and(|names| names.split(',').any(|own| own == name))
    }

    /// Stops the node's tasks at a point, until [`Self::release`].
    pub fn hold(&self, point: &str) {
        self.holds().insert(point.to_owned(), false);
    }

    /// Lets the tasks at a point go on.
    pub fn release(&self, point: &str) {
        self.holds().remove(point);
    }

    /// Whether a task has come to a point that is held.
    pub fn is_reached(&self, point: &str) -> bool {
        self.holds().get(point) == Some(&true)
    }

    /// Notes that a task has come to a point. Returns whether it must stop there.
    pub fn stops_at(&self, point: &str) -> bool {
        self.holds().get_mut(point).map(|is_reached| *is_reached = true).is_some()
    }

    /// Waits while a point is held.
    pub async fn pass(&self, point: &str) {
        while self.stops_at(point) {
            tokio::time::sleep(HOLD_PAUSE).await;
        }
    }

    fn holds(&self) -> MutexGuard<'_, BTreeMap<String, bool>> {
        self.holds.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// A vote is only remembered, never written: `true` if it was taken.
    pub(crate) fn takes_vote(&self, stream: u64, vote: &Vote) -> bool {
        let takes = self.has("skip-vote-fsync");
        if takes {
            self.votes.lock().unwrap_or_else(PoisonError::into_inner).insert(stream, *vote);
        }
        takes
    }

    /// A vote that was only remembered.
    pub(crate) fn remembered_vote(&self, stream: u64) -> Option<Vote> {
        self.votes.lock().unwrap_or_else(PoisonError::into_inner).get(&stream).copied()
    }

    /// Whether a leader counts an entry as stored by a follower once it was sent.
    pub(crate) fn counts_what_was_sent(&self) -> bool {
        self.has("apply-before-majority")
    }

    /// Whether a leader answers queries without asking the other voters whether it still leads.
    pub(crate) fn reads_unconfirmed(&self) -> bool {
        self.has("read-without-majority")
    }

    /// Whether a follower answers queries before it has caught up with its leader.
    pub(crate) fn reads_behind(&self) -> bool {
        self.has("read-without-waiting")
    }
}

/// How long a follower may take before its silence counts as consent.
const SILENCE: Duration = Duration::from_secs(1);

/// Appends one after another; what a follower that has answered before does not answer, it has stored.
pub(crate) fn append_and_believe<'s, P, S>(
    peer: &'s mut P,
    input: S,
    option: RPCOption,
) -> BoxStream<'s, Result<AppendResult<TypeConfig>, RPCError<TypeConfig>>>
where
    P: RaftNetworkV2<TypeConfig>,
    S: Stream<Item = AppendEntriesRequest<TypeConfig>> + OptionalSend + Unpin + 'static,
{
    let outcomes = futures::stream::unfold(Some((peer, input, false)), move |state| {
        let option = option.clone();
        async move {
            let (peer, mut input, answered) = state?;
            let request = input.next().await?;
            let last = request.entries.last().map(|entry| entry.log_id).or(request.prev_log_id);
            match tokio::time::timeout(SILENCE, peer.append_entries(request, option)).await {
                Ok(Ok(Err(higher @ AppendError::HigherVote(_)))) => Some((Ok(Err(higher)), None)),
                // Whoever was believed once is not asked again: openraft ends a group whose follower takes back.
                Ok(Ok(Err(conflict))) => (!answered).then_some((Ok(Err(conflict)), None)),
                Ok(Err(error)) if !answered => Some((Err(error), None)),
                Err(_) if !answered => None,
                _ => Some((Ok(Ok(last)), Some((peer, input, true)))),
            }
        }
    });
    Box::pin(outcomes)
}
