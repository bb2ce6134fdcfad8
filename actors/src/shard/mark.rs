//! A shard's part in a backup: the mark, the acknowledgements that wait for the other shards, and the log that waits for
//! the archive.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::Instant;
use trine_store::entry::{SealReason, encode_seal};
use trine_store::shard::Manifest;

use super::handle::{ShardHandle, SubmitError};

/// Time for which the log waits for an archiver that has fallen silent.
const ARCHIVE_PATIENCE: Duration = Duration::from_secs(30);

/// Acknowledgements are held back.
#[derive(Clone, Copy, Debug)]
struct Hold {
    id: u64,
    term: u64,
    until: Instant,
}

/// State of the marks of one replica.
#[derive(Debug, Default)]
pub struct Marks {
    hold: watch::Sender<Option<Hold>>,
    /// The manifest of the newest mark.
    pub(super) manifest: watch::Sender<Option<Arc<Manifest>>>,
}

impl Marks {
    /// Returns once a write may be acknowledged.
    pub(crate) async fn released(&self) {
        let Some(held) = *self.hold.borrow() else { return };
        let mut hold = self.hold.subscribe();
        drop(tokio::time::timeout_at(held.until, hold.wait_for(|now| now.is_none_or(|now| now.id != held.id))).await);
    }
}

/// The first entry of the log that the archive of a backup still needs.
#[derive(Debug, Default)]
pub struct Unarchived(Mutex<Option<(u64, Instant)>>);

impl Unarchived {
    /// Keeps the log from this index on, for some time.
    pub(crate) fn set(&self, index: u64) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = Some((index, Instant::now()));
    }

    /// The index from which on the log stays. A replica that knows nothing of the archive yet keeps its whole log.
    pub(super) fn get(&self, is_archived: bool) -> Option<u64> {
        let mut set = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        *set = is_archived.then(|| set.unwrap_or((0, Instant::now())));
        set.filter(|(_, at)| at.elapsed() < ARCHIVE_PATIENCE).map(|(index, _)| index)
    }
}

impl ShardHandle {
    /// Holds back acknowledgements until [`Self::release`] or for `time`, and proposes a mark. Returns its log index once it
    /// is applied. Leader only.
    pub(crate) async fn mark(&self, id: u64, time: Duration) -> Result<u64, SubmitError> {
        let hold = Hold { id, term: self.group.status().term, until: Instant::now() + time };
        self.observed.marks.hold.send_replace(Some(hold));
        self.propose(encode_seal(SealReason::Mark), true).await
    }

    /// Ends a hold. Returns the term in which it began, unless its time was over before.
    pub(crate) fn release(&self, id: u64) -> Option<u64> {
        let mut ended = None;
        self.observed.marks.hold.send_if_modified(|hold| {
            ended = hold.take_if(|hold| hold.id == id);
            ended.is_some()
        });
        ended.filter(|hold| Instant::now() < hold.until).map(|hold| hold.term)
    }

    /// The manifest at a mark, once its blocks are durable.
    pub(crate) async fn marked(&self, index: u64, patience: Duration) -> Result<Arc<Manifest>, SubmitError> {
        let mut newest = self.observed.marks.manifest.subscribe();
        let is_reached =
            |manifest: &Option<Arc<Manifest>>| manifest.as_ref().is_some_and(|at| at.position.index >= index);
        let reached = tokio::time::timeout(patience, newest.wait_for(is_reached)).await;
        let found = reached.ok().and_then(|newest| newest.ok()?.clone()).filter(|at| at.position.index == index);
        found.ok_or_else(|| SubmitError::Unknown { reason: "the blocks of the mark were not written".into() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_log_waits_for_the_archive_from_the_start_but_not_for_ever() {
        let unarchived = Unarchived::default();
        assert_eq!([false, true].map(|is_archived| unarchived.get(is_archived)), [None, Some(0)]);
        unarchived.set(7);
        assert_eq!(unarchived.get(true), Some(7));
        tokio::time::advance(ARCHIVE_PATIENCE).await;
        assert_eq!([true, false, true].map(|is_archived| unarchived.get(is_archived)), [None, None, Some(0)]);
    }
}
