//! The state of a replica whose group sleeps: pulses of nodes stand in for its heartbeats (ADR 0041).
//!
//! openraft does not see a pulse, so its leases run out. This state keeps them in its place. No promise rests on a lease (see
//! `confirm`), so an error here can cause a needless or a late election, and nothing else.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;

use crate::type_config::{LeaderId, Moment, RaftMetrics, Responder};

/// The sleep of one replica.
#[derive(Default)]
pub(crate) struct Sleep {
    pulses: Mutex<Pulses>,
    held: Mutex<Held>,
}

/// The proposals that wait until their leader is awake, in order.
#[derive(Default)]
pub(crate) struct Held {
    pub(crate) proposals: Vec<(Bytes, Responder)>,
    pub(crate) bytes: usize,
}

/// The pulses under one leader.
#[derive(Debug, Default)]
pub(crate) struct Pulses {
    leader: Option<LeaderId>,
    /// The leader hands over, or its process is gone. No further pulse counts for it.
    has_ended: bool,
    /// On a follower: the time of the last pulse.
    heard: Option<Moment>,
    /// On a follower: the silence after which it asks for votes.
    timeout: Duration,
    /// On the leader: each follower, with the sending time of the last pulse that it has accepted.
    answers: Vec<(u64, Moment)>,
    /// On a waking leader: the followers whose next heartbeat counts as answered, each up to a time.
    vouched: Vec<(u64, Moment)>,
    /// On the leader: the time of the last proposal.
    proposed: Option<Moment>,
}

impl Sleep {
    /// Whether a pulse stands for this heartbeat. See [`Pulses::vouch`].
    pub(crate) fn answers_heartbeat(&self, follower: u64, now: Moment) -> bool {
        let mut pulses = self.pulses.lock().unwrap_or_else(PoisonError::into_inner);
        let found = pulses.vouched.iter().position(|(replica, _)| *replica == follower);
        found.is_some_and(|at| now < pulses.vouched.swap_remove(at).1)
    }

    pub(crate) fn held(&self) -> MutexGuard<'_, Held> {
        self.held.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The pulses under the leader that `metrics` name. Those under an earlier leader are forgotten.
    pub(crate) fn under(&self, metrics: &RaftMetrics) -> MutexGuard<'_, Pulses> {
        let mut pulses = self.pulses.lock().unwrap_or_else(PoisonError::into_inner);
        let leader = Some(metrics.vote.leader_id);
        if pulses.leader != leader {
            *pulses = Pulses { leader, ..Pulses::default() };
        }
        pulses
    }
}

impl Pulses {
    /// Ends the sleep and its lease for good, if `leader` still leads.
    pub(crate) fn end(&mut self, leader: LeaderId) {
        if self.leader == Some(leader) {
            (self.has_ended, self.heard) = (true, None);
        }
    }

    /// Notes a pulse on a follower. Returns whether it counts.
    pub(crate) fn hear(&mut self, now: Moment, timeout: Duration) -> bool {
        if !self.has_ended {
            (self.heard, self.timeout) = (Some(now), timeout);
        }
        !self.has_ended
    }

    /// Whether this follower still waits for the next pulse.
    pub(crate) fn is_waiting(&self, now: Moment) -> bool {
        self.heard.is_some_and(|heard| now < heard + self.timeout)
    }

    pub(crate) fn note_answer(&mut self, follower: u64, sent: Moment) {
        match self.answers.iter_mut().find(|(replica, _)| *replica == follower) {
            Some((_, last)) => *last = sent.max(*last),
            None => self.answers.push((follower, sent)),
        }
    }

    /// Lets each pulse that was accepted within `age_max` stand for one heartbeat.
    pub(crate) fn vouch(&mut self, now: Moment, age_max: Duration) {
        let ends = self.answers.iter().map(|(follower, sent)| (*follower, *sent + age_max));
        self.vouched = ends.filter(|(_, end)| now < *end).collect();
    }

    pub(crate) fn note_proposal(&mut self, now: Moment) {
        self.proposed = Some(now);
    }

    pub(crate) fn has_proposed_within(&self, now: Moment, time: Duration) -> bool {
        self.proposed.is_some_and(|proposed| now < proposed + time)
    }

    /// Whether this leader has nothing left to send: it has applied its whole log, and each member has it.
    /// Members that are `away` do not count.
    pub(crate) fn may_sleep(&self, metrics: &RaftMetrics, away: &[u64]) -> bool {
        let Some(applied) = metrics.last_applied else { return false };
        let mut others =
            metrics.replication.iter().flatten().filter(|(id, _)| **id != metrics.id && !away.contains(id));
        // A core that hangs on its disk shows no new entry. Its followers must then notice the silence.
        let has_worked = |id: u64| appended(metrics, id) >= self.proposed;
        !self.has_ended
            && Some(applied.index()) == metrics.last_log_index
            && *applied.committed_leader_id() == metrics.vote.leader_id
            && others.all(|(id, matched)| *matched == Some(applied) && has_worked(*id))
    }

    /// Sending time of the last message of any kind that `follower` has answered.
    pub(crate) fn answered(&self, metrics: &RaftMetrics, follower: u64) -> Option<Moment> {
        let pulse = self.answers.iter().find(|(replica, _)| *replica == follower).map(|(_, sent)| *sent);
        pulse.max(appended(metrics, follower))
    }

    /// The newest time since which a majority of each voter set has answered this leader.
    pub(crate) fn majority_answered(&self, metrics: &RaftMetrics, now: Moment) -> Option<Moment> {
        let time = |id: &u64| if *id == metrics.id { Some(now) } else { self.answered(metrics, *id) };
        let sets = metrics.membership_config.membership().get_joint_config().iter();
        let of_sets = sets.map(|set| {
            let is_of_majority = |at: &Moment| set.iter().filter(|id| time(id) >= Some(*at)).count() > set.len() / 2;
            set.iter().filter_map(time).filter(is_of_majority).max()
        });
        of_sets.min().flatten()
    }

    /// Whether pulses have shown within `lease` that the leader lives. The replica then gives no vote.
    pub(crate) fn has_lease(&self, metrics: &RaftMetrics, now: Moment, lease: Duration) -> bool {
        let has_slept = metrics.state.is_leader() && !self.answers.is_empty();
        let shown = if has_slept { self.majority_answered(metrics, now) } else { self.heard };
        !self.has_ended && shown.is_some_and(|shown| now < shown + lease)
    }
}

/// Sending time of the last append or heartbeat that `follower` has answered.
fn appended(metrics: &RaftMetrics, follower: u64) -> Option<Moment> {
    metrics.heartbeat.as_ref()?.get(&follower)?.map(|at| at.into_inner())
}
