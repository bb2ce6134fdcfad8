//! Read points for all groups of a node at once: one message a peer, shared by all callers that wait.
//!
//! # What is promised
//!
//! When [`crate::Multi::confirm`] says yes for a group, this replica had, when it said so, applied everything that any
//! leader of the group acknowledged before the call.
//!
//! # Why it holds
//!
//! Let *v* be this replica's vote (term and id) when asked, and *t* the time of the call.
//!
//! 1. It led under *v* in this life of the process, and has applied an entry proposed under *v* (`Progress::led_by`). A
//!    leader appends such an entry first of all, so everything acknowledged under smaller votes is before it in this log
//!    (leader completeness) and is applied. Votes found on disk at open do not count, and openraft is told not to restore
//!    leaders: so *v* has one leader in one life.
//! 2. What was acknowledged under *v* itself was applied here first: the reply comes after apply.
//! 3. Nothing was acknowledged before *t* under a greater vote. That would take a majority that had saved the greater
//!    vote. A replica publishes a vote in its `Progress` before it is durable, so before anybody is told. Each replica
//!    that we count said, in a round that began after *t*, that it holds no vote above *v*: so it held none at *t*. Such
//!    replicas are a majority of each voter set in force (this one included, which is asked the same), and any two
//!    majorities meet.
//!
//! The voter sets are those in openraft's metrics, published at the end of each turn of its loop. A change is proposed in
//! one turn and committed in a later one, so they are at most one step behind: the set in force, or the one before it
//! (uniform to joint, joint to uniform), whose majorities meet as well.
//!
//! # Why a round must begin after the call
//!
//! An answer given before *t* says nothing of what was granted, committed and acknowledged between it and *t*. So a call
//! never joins a message that is on its way; it waits for the next, together with all others that came meanwhile.
//!
//! # Followers
//!
//! A follower counts the same majority for its leader's vote *v*. The leader must be part of it. It agrees only if 1 holds
//! and the follower counts with the leader's voter sets, and it names the index that the follower must apply. So with three
//! voters, a follower asks only its leader, in the message that also confirms the groups that its own node leads.
//!
//! # The order of reads
//!
//! A follower may apply an entry before its leader does. So the index of [`crate::Multi::read_points`] covers all that any
//! replica may have shown (see [`crate::frontier`]), and a leader waits for its own apply, too. Entries that were shown under
//! other votes were committed, so 1 and 3 cover them.
//!
//! A leader whose apply stalls answers with what it has applied. By 2, it then lacks only entries that are not acknowledged.
mod rounds;
mod tally;

use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use openraft::async_runtime::WatchReceiver;
use tokio::runtime::Handle;
use tokio::time::{Instant, timeout_at};

use crate::config::MultiConfig;
use crate::connections::Connections;
use crate::error::{NoReadPoint, NotLeader};
use crate::ids::{GroupId, NodeId};
use crate::progress::{NotLed, Progress};
use crate::registry::{Opened, Registry};
use crate::type_config::Vote;
use crate::wire::{self, proto};
use rounds::Rounds;
use tally::{Seat, Tally};

/// Time limit for the answers if followers may read. The caller then still has time to ask the leaders.
const FOLLOWER_ANSWER_TIMEOUT: Duration = Duration::from_millis(200);
/// Time limit for a follower to catch up.
const FOLLOWER_APPLY_TIMEOUT: Duration = Duration::from_millis(50);
/// Time limit for a leader to apply what its followers may have shown.
const LEADER_APPLY_TIMEOUT: Duration = Duration::from_millis(250);

/// The replicas that may give a read point.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Readers {
    Leaders,
    /// Followers, too. Their questions belong to feature level 3.
    Any,
}

/// Asks the peers. One a node.
pub(crate) struct Confirmer {
    #[cfg(debug_assertions)]
    bugs: crate::Bugs,
    registry: Arc<Registry>,
    rounds: Rounds,
}

/// One group of a call.
struct Claim {
    progress: Arc<Progress>,
    is_leader: bool,
    tally: Tally,
    /// Log index that this replica must apply.
    point: u64,
}

/// The questions of one call to one peer.
struct Sheet {
    node: NodeId,
    questions: Vec<proto::Question>,
    /// For each question, the position of its claim and the seat of the replica that is asked.
    seats: Vec<(usize, Seat)>,
}

impl Confirmer {
    pub(crate) fn new(
        config: Arc<MultiConfig>,
        connections: Arc<Connections>,
        registry: Arc<Registry>,
        handle: Handle,
    ) -> Self {
        Self {
            #[cfg(debug_assertions)]
            bugs: config.bugs.clone(),
            rounds: Rounds::new(config, connections, handle),
            registry,
        }
    }

    pub(crate) fn sent_count(&self) -> u64 {
        self.rounds.sent_count()
    }

    /// See [`crate::Multi::confirm`].
    pub(crate) async fn confirm(&self, groups: &[GroupId]) -> Vec<Result<(), NotLeader>> {
        let claims = groups.iter().zip(self.confirmed(groups, Readers::Leaders).await);
        claims.map(|(group, claim)| claim.map(drop).map_err(|reason| self.refusal(*group, reason))).collect()
    }

    /// See [`crate::Multi::read_points`].
    pub(crate) async fn read_points(&self, groups: &[GroupId], readers: Readers) -> Vec<Result<u64, NotLeader>> {
        let claims = self.confirmed(groups, readers).await;
        let confirmed_at = Instant::now();
        let mut points = Vec::with_capacity(claims.len());
        for (group, claim) in groups.iter().zip(claims) {
            let point = match claim {
                #[cfg(debug_assertions)]
                Ok(claim) if !claim.is_leader && self.bugs.reads_behind() => Ok(0),
                Ok(claim) if claim.progress.frontier.has_applied(claim.point) => Ok(claim.point),
                Ok(Claim { progress, is_leader, point, .. }) => {
                    let timeout = if is_leader { LEADER_APPLY_TIMEOUT } else { FOLLOWER_APPLY_TIMEOUT };
                    let is_reached = progress.frontier.reach(point, confirmed_at + timeout).await;
                    if is_reached || is_leader {
                        Ok(point.min(progress.frontier.applied()))
                    } else {
                        Err(NoReadPoint::Behind)
                    }
                }
                Err(reason) => Err(reason),
            };
            points.push(point.map_err(|reason| self.refusal(*group, reason)));
        }
        points
    }

    /// Returns the claim of each group that a majority confirms.
    async fn confirmed(&self, groups: &[GroupId], readers: Readers) -> Vec<Result<Claim, NoReadPoint>> {
        let mut sheets = Vec::new();
        let mut claims = Vec::with_capacity(groups.len());
        for (position, group) in groups.iter().enumerate() {
            let begun =
                self.registry.read(*group, |opened| self.begin((position, *group), opened, readers, &mut sheets));
            claims.push(begun.unwrap_or(Err(NoReadPoint::NotOpen)));
        }
        let counting = self.count(&mut claims, sheets);
        match readers {
            Readers::Leaders => counting.await,
            Readers::Any => timeout_at(Instant::now() + FOLLOWER_ANSWER_TIMEOUT, counting).await.unwrap_or_default(),
        }
        for claim in &mut claims {
            if claim.as_ref().is_ok_and(|claim| claim.tally.verdict() != Some(true)) {
                *claim = Err(NoReadPoint::NoMajority);
            }
        }
        claims
    }

    /// Checks what this node knows by itself, and adds the questions to the others.
    fn begin(
        &self,
        (position, group): (usize, GroupId),
        opened: &Opened,
        readers: Readers,
        sheets: &mut Vec<Sheet>,
    ) -> Result<Claim, NoReadPoint> {
        let me = opened.replica.0;
        let vote = vote_to_confirm(opened, readers)?;
        let leader = vote.leader_id.node_id;
        let metrics = opened.metrics.borrow_watched();
        let membership = metrics.membership_config.membership();
        let sets = membership.get_joint_config();
        let mut tally = Tally::new(sets);
        // After its vote was read, so that a vote granted since is seen.
        tally.count(Seat::new(sets, leader, me), opened.progress.is_still(&vote));
        #[cfg(debug_assertions)]
        if leader == me && self.bugs.reads_unconfirmed() {
            membership.voter_ids().for_each(|replica| tally.count(Seat::new(sets, leader, replica), true));
        }
        if tally.verdict().is_none() {
            let mut with_leader = tally;
            with_leader.count(Seat::new(sets, leader, leader), true);
            let is_leader_enough = leader != me && with_leader.verdict() == Some(true);
            for (&replica, member) in membership.nodes() {
                let seat = Seat::new(sets, leader, replica);
                if replica == me || !seat.counts() || (is_leader_enough && replica != leader) {
                    continue;
                }
                let counted = || wire::position(metrics.membership_config.log_id().as_ref()).unwrap_or_default();
                let membership = (replica == leader).then(counted);
                let sheet = sheet_of(sheets, NodeId(member.node));
                sheet.questions.push(proto::Question {
                    group: group.0,
                    replica,
                    vote: Some((&vote).into()),
                    membership,
                });
                sheet.seats.push((position, seat));
            }
        }
        let point = if leader == me { opened.progress.frontier.own_point() } else { 0 };
        Ok(Claim { progress: Arc::clone(&opened.progress), is_leader: leader == me, tally, point })
    }

    /// Asks the peers, and counts their answers until no further one can change a verdict.
    async fn count(&self, claims: &mut [Result<Claim, NoReadPoint>], sheets: Vec<Sheet>) {
        let ask = |sheet: Sheet| async move { (sheet.seats, self.rounds.ask(sheet.node, sheet.questions).await) };
        let mut asked: FuturesUnordered<_> = sheets.into_iter().map(ask).collect();
        while let Some((seats, answers)) = asked.next().await {
            for (nth, (position, seat)) in seats.into_iter().enumerate() {
                let Ok(claim) = &mut claims[position] else { continue };
                // No answer is no.
                let point = answers.get(nth).copied().flatten();
                claim.tally.count(seat, point.is_some());
                claim.point = claim.point.max(point.unwrap_or(0));
            }
            if claims.iter().flatten().all(|claim| claim.tally.verdict().is_some()) {
                return;
            }
        }
    }

    fn refusal(&self, group: GroupId, reason: NoReadPoint) -> NotLeader {
        let leader = self.registry.read(group, |opened| opened.status.borrow().leader).flatten();
        NotLeader { leader, reason }
    }
}

/// The vote under which this replica leads or follows.
fn vote_to_confirm(opened: &Opened, readers: Readers) -> Result<Vote, NoReadPoint> {
    match opened.progress.led_by(opened.replica.0) {
        Ok(vote) => Ok(vote),
        Err(NotLed::NotApplied) => Err(NoReadPoint::NotApplied),
        Err(NotLed::NotLeader) => {
            let follows = |vote: &Vote| readers == Readers::Any && vote.leader_id.node_id != opened.replica.0;
            let vote = opened.progress.held_vote().filter(follows).ok_or(NoReadPoint::NotLeader)?;
            // The leader agrees only if the vote is committed.
            Ok(Vote { committed: true, ..vote })
        }
    }
}

fn sheet_of(sheets: &mut Vec<Sheet>, node: NodeId) -> &mut Sheet {
    let position = sheets.partition_point(|sheet| sheet.node < node);
    if sheets.get(position).is_none_or(|sheet| sheet.node != node) {
        sheets.insert(position, Sheet { node, questions: Vec::new(), seats: Vec::new() });
    }
    &mut sheets[position]
}
