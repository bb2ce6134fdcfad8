//! Elections that need a voter with a slow disk (ADR 0069).
//!
//! A voter syncs its vote before it answers. openraft waits for one `election_min`, and then stands in a new term, which needs
//! a new sync. So after a failed election, a candidate asks a late voter for its vote during the pre-vote. The term stays
//! until that vote is on disk. The election then asks for the same vote, which needs no sync.
//!
//! An early vote elects no leader. Only the answer in the election counts, and the voter compares the logs again for it.

use std::collections::BTreeSet;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use openraft::vote::RaftLeaderId;
use tokio::time::Instant;

use crate::type_config::{LeaderId, Vote};

/// After it has saved a vote, a replica does not stand for so many times as long. That covers the candidate's next round.
const REST_FACTOR: u32 = 3;
const REST_MAX: Duration = Duration::from_secs(3);
/// The candidate of openraft's first vote.
const NO_REPLICA: u64 = 0;

/// The slow votes that one replica has given or asked for.
#[derive(Debug, Default)]
pub(crate) struct Ballots(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    /// The voters that have not answered the last request for their vote.
    late: BTreeSet<u64>,
    is_saving: bool,
    rest_ends: Option<Instant>,
}

impl Ballots {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn note_request(&self, voter: u64) {
        self.lock().late.insert(voter);
    }

    pub(crate) fn note_answer(&self, voter: u64) {
        self.lock().late.remove(&voter);
    }

    pub(crate) fn is_late(&self, voter: u64) -> bool {
        self.lock().late.contains(&voter)
    }

    /// Times the sync of this replica's vote.
    pub(crate) async fn saving<T>(&self, sync: impl Future<Output = T>) -> T {
        let began = Instant::now();
        self.lock().is_saving = true;
        let outcome = sync.await;
        let mut state = self.lock();
        state.is_saving = false;
        state.rest_ends = Some(Instant::now() + REST_MAX.min(began.elapsed() * REST_FACTOR));
        outcome
    }

    /// Whether this replica must not stand yet. openraft's timeout includes the sync, so it would spoil the running election.
    pub(crate) fn is_resting(&self) -> bool {
        let state = self.lock();
        state.is_saving || state.rest_ends.is_some_and(|end| Instant::now() < end)
    }
}

/// Keeps only the term of an early vote that comes back in a reply. openraft steps down for no vote in its own name.
pub(crate) fn disown_early(vote: Vote, replica: u64, held: Option<Vote>) -> Vote {
    let term = vote.leader_id.term;
    let is_early = vote.leader_id.node_id == replica && held.is_some_and(|held| held.leader_id.term < term);
    if is_early { Vote { leader_id: LeaderId::new(term, NO_REPLICA), committed: false } } else { vote }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_own_vote_of_a_later_term_loses_its_name() {
        let vote = |term: u64, replica: u64| Vote { leader_id: LeaderId::new(term, replica), committed: false };
        let seen = [vote(4, 1), vote(5, 2), vote(5, 1)].map(|told| disown_early(told, 1, Some(vote(4, 1))));
        assert_eq!(seen, [vote(4, 1), vote(5, 2), vote(5, NO_REPLICA)]);
    }

    #[tokio::test(start_paused = true)]
    async fn the_rest_grows_with_the_sync_up_to_a_limit() {
        let sleep = |ms: u64| tokio::time::sleep(Duration::from_millis(ms));
        for (sync_ms, rest_ms) in [(10, 30), (500, 1500), (60_000, 3000)] {
            let ballots = Ballots::default();
            ballots.saving(sleep(sync_ms)).await;
            sleep(rest_ms - 10).await;
            assert!(ballots.is_resting(), "{sync_ms}");
            sleep(20).await;
            assert!(!ballots.is_resting(), "{sync_ms}");
        }
    }
}
