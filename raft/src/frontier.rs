//! The log indexes up to which readers may have seen a group, and the wait of a reader for its replica.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::SeqCst;

use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};

use crate::type_config::LogId;

/// Log indexes of one replica. All of them are committed, so they hold under every later leader.
#[derive(Debug, Default)]
pub(crate) struct Frontier {
    applied: AtomicU64,
    /// End of the batch that the machine has. Readers see it before `applied` says so.
    applying: AtomicU64,
    /// Highest index that this replica has named as committed to a follower.
    pub(crate) announced: AtomicU64,
    /// Highest index that a reader has waited for in vain.
    missed: AtomicU64,
    /// Rises with each vote, each membership in the log, and the end of the replica.
    epoch: AtomicU64,
    moved: Notify,
    /// Highest index that this leader has given to a reader at a follower.
    wanted: AtomicU64,
    wanted_more: Notify,
}

impl Frontier {
    /// Notes a commit position. A leader must call this before any message carries the position to a follower.
    pub(crate) fn announce(&self, committed: Option<LogId>) {
        self.announced.fetch_max(committed.map_or(0, |id| id.index()), SeqCst);
    }

    pub(crate) fn epoch(&self) -> u64 {
        self.epoch.load(SeqCst)
    }

    /// Outdates the results of [`crate::memo`]. Call it before another node can learn of the change.
    pub(crate) fn next_epoch(&self) {
        self.epoch.fetch_add(1, SeqCst);
    }

    pub(crate) fn begin_apply(&self, index: u64) {
        self.applying.store(index, SeqCst);
    }

    pub(crate) fn set_applied(&self, applied: Option<LogId>) {
        self.applied.store(applied.map_or(0, |id| id.index()), SeqCst);
        self.moved.notify_waiters();
    }

    /// The index that a leader must have applied for a read.
    pub(crate) fn own_point(&self) -> u64 {
        self.applied().max(self.announced.load(SeqCst))
    }

    /// The index that a follower of this leader must have applied for a read. Followers hear of its commit at once.
    pub(crate) fn follower_point(&self) -> u64 {
        let point = self.own_point().max(self.applying.load(SeqCst));
        if self.wanted.fetch_max(point, SeqCst) < point {
            self.wanted_more.notify_waiters();
        }
        point
    }

    /// Whether a reader at a follower needs a later entry than `index`.
    pub(crate) fn is_wanted_beyond(&self, index: u64) -> bool {
        self.wanted.load(SeqCst) > index
    }

    pub(crate) async fn wanted_beyond(&self, index: u64) {
        loop {
            let more = self.wanted_more.notified();
            if self.is_wanted_beyond(index) {
                return;
            }
            more.await;
        }
    }

    pub(crate) fn applied(&self) -> u64 {
        self.applied.load(SeqCst)
    }

    pub(crate) fn has_applied(&self, index: u64) -> bool {
        self.applied() >= index
    }

    /// Waits until `index` is applied. After a wait in vain, it fails at once until the replica has reached that index.
    pub(crate) async fn reach(&self, index: u64, deadline: Instant) -> bool {
        loop {
            // Made before the check, so that it gets every later notification.
            let moved = self.moved.notified();
            if self.has_applied(index) {
                return true;
            }
            if !self.has_applied(self.missed.load(SeqCst)) {
                return false;
            }
            if timeout_at(deadline, moved).await.is_err() {
                self.missed.fetch_max(index, SeqCst);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use futures::FutureExt;
    use openraft::vote::RaftLeaderId;

    use super::*;
    use crate::type_config::LeaderId;

    fn at(index: u64) -> Option<LogId> {
        Some(LogId::new(LeaderId::new(1, 1), index))
    }

    #[test]
    fn a_point_covers_what_other_replicas_may_have_shown() {
        let frontier = Frontier::default();
        frontier.set_applied(at(3));
        frontier.begin_apply(5);
        assert_eq!((frontier.own_point(), frontier.follower_point()), (3, 5));
        frontier.announce(at(7));
        frontier.announce(at(6));
        assert_eq!((frontier.own_point(), frontier.follower_point()), (7, 7));
    }

    #[tokio::test]
    async fn only_the_first_reader_waits_for_a_replica_that_is_stuck() {
        let frontier = Frontier::default();
        let later = Instant::now() + Duration::from_secs(3600);
        assert!(!frontier.reach(5, Instant::now()).await);
        assert_eq!(frontier.reach(6, later).now_or_never(), Some(false));
        frontier.set_applied(at(5));
        let mut waiting = std::pin::pin!(frontier.reach(6, later));
        assert_eq!(waiting.as_mut().now_or_never(), None);
        frontier.set_applied(at(6));
        assert!(waiting.await);
    }
}
