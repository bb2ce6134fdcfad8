//! Results that follow from the votes and voter sets of many groups, kept until one of these changes.
//!
//! A check reads one counter for each group and takes none of their locks.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crate::progress::Progress;

/// Results that a memo keeps. Each one has at most about 400 bytes for a group.
const KEPT_MAX: usize = 8;
/// Longer lists of groups are not kept.
pub(crate) const GROUPS_MAX: usize = 1024;

/// A replica, and its epoch before its vote and voter sets were read.
pub(crate) struct Seen {
    pub(crate) progress: Arc<Progress>,
    epoch: u64,
}

impl Seen {
    pub(crate) fn now(progress: &Arc<Progress>) -> Self {
        Self { epoch: progress.frontier.epoch(), progress: Arc::clone(progress) }
    }

    pub(crate) fn is_current(&self) -> bool {
        self.progress.frontier.epoch() == self.epoch
    }
}

/// The newest results, newest first.
pub(crate) struct Memo<T>(Mutex<VecDeque<Arc<T>>>);

impl<T> Default for Memo<T> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<T> Memo<T> {
    fn lock(&self) -> MutexGuard<'_, VecDeque<Arc<T>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn find(&self, fits: impl Fn(&T) -> bool) -> Option<Arc<T>> {
        self.lock().iter().find(|kept| fits(kept)).cloned()
    }

    pub(crate) fn keep(&self, result: Arc<T>) {
        let mut kept = self.lock();
        kept.truncate(KEPT_MAX - 1);
        kept.push_front(result);
    }

    pub(crate) fn clear(&self) {
        self.lock().clear();
    }
}

#[cfg(test)]
mod tests {
    use openraft::vote::RaftLeaderId;

    use super::*;
    use crate::type_config::{Entry, EntryPayload, LeaderId, LogId, Membership, Vote};

    #[test]
    fn a_vote_or_a_membership_outdates_a_result_and_another_entry_does_not() {
        let progress = Arc::new(Progress::default());
        let entry = |payload| Entry { log_id: LogId::new(LeaderId::new(1, 1), 5), payload };
        let seen = Seen::now(&progress);
        progress.appending(&entry(EntryPayload::Blank));
        assert!(seen.is_current());
        progress.appending(&entry(EntryPayload::Membership(Membership::default())));
        assert!(!seen.is_current());
        let seen = Seen::now(&progress);
        progress.set_vote(Vote { leader_id: LeaderId::new(2, 1), committed: false });
        assert!(!seen.is_current());
    }
}
