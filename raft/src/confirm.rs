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
//! (uniform to joint, joint to uniform), whose majorities meet as well. openraft leaves the joint step out only if every old
//! majority meets every new one.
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
//!
//! # Kept questions and answers
//!
//! Both sides keep what they have derived from votes and voter sets, and check each replica's epoch in its place
//! ([`crate::memo`]). A vote raises the epoch before it is durable, so 3 holds. A membership raises it before it is in the log,
//! so kept voter sets are at most one step behind, too. Every call still needs a round of its own, and new indexes.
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
use crate::memo::{GROUPS_MAX, Memo, Seen};
use crate::progress::NotLed;
use crate::registry::{Opened, Registry};
use crate::type_config::Vote;
use crate::wire::{self, proto};
use rounds::{List, Rounds};
use tally::{Seat, Tally};

/// Time limit for the answers if followers may read. The caller then still has time to ask the leaders.
const FOLLOWER_ANSWER_TIMEOUT: Duration = Duration::from_millis(200);
/// Time limit for a follower to catch up.
const FOLLOWER_APPLY_TIMEOUT: Duration = Duration::from_millis(50);
/// Time limit for a leader to apply what its followers may have shown.
pub(crate) const LEADER_APPLY_TIMEOUT: Duration = Duration::from_millis(250);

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
    plans: Memo<Plan>,
}

/// The part of a call that only a new vote or membership changes.
struct Plan {
    groups: Vec<GroupId>,
    readers: Readers,
    /// One for each group.
    claims: Vec<Result<Claim, NoReadPoint>>,
    sheets: Vec<Sheet>,
}

/// One group of a plan.
struct Claim {
    seen: Seen,
    is_leader: bool,
    /// With the answer of this replica.
    tally: Tally,
}

/// The questions of a plan to one peer.
struct Sheet {
    node: NodeId,
    list: Arc<List>,
    /// For each question, the position of its claim and the seat of the replica that is asked.
    seats: Vec<(usize, Seat)>,
}

/// One group of a call.
struct Count<'p> {
    claim: &'p Claim,
    tally: Tally,
    /// Log index that this replica must apply.
    point: u64,
}

impl Plan {
    fn is_current(&self) -> bool {
        self.claims.iter().all(|claim| claim.as_ref().is_ok_and(|claim| claim.seen.is_current()))
    }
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
            plans: Memo::default(),
        }
    }

    pub(crate) fn sent_count(&self) -> u64 {
        self.rounds.sent_count()
    }

    /// See [`crate::Multi::confirm`].
    pub(crate) async fn confirm(&self, groups: &[GroupId]) -> Vec<Result<(), NotLeader>> {
        let plan = self.plan(groups, Readers::Leaders);
        let counts = groups.iter().zip(self.confirmed(&plan).await);
        counts.map(|(group, count)| count.map(|_| ()).map_err(|reason| self.refusal(*group, reason))).collect()
    }

    /// See [`crate::Multi::read_points`].
    pub(crate) async fn read_points(&self, groups: &[GroupId], readers: Readers) -> Vec<Result<u64, NotLeader>> {
        let plan = self.kept_plan(groups, readers);
        let counts = self.confirmed(&plan).await;
        if counts.iter().any(|count| matches!(count, Err(NoReadPoint::NoMajority))) {
            // The voter sets of the plan may be a step behind.
            self.plans.clear();
        }
        let confirmed_at = Instant::now();
        let mut points = Vec::with_capacity(counts.len());
        for (group, count) in groups.iter().zip(counts) {
            let point = match count {
                #[cfg(debug_assertions)]
                Ok(count) if !count.claim.is_leader && self.bugs.reads_behind() => Ok(0),
                Ok(count) if count.claim.seen.progress.frontier.has_applied(count.point) => Ok(count.point),
                Ok(Count { claim, point, .. }) => {
                    let frontier = &claim.seen.progress.frontier;
                    let timeout = if claim.is_leader { LEADER_APPLY_TIMEOUT } else { FOLLOWER_APPLY_TIMEOUT };
                    let is_reached = frontier.reach(point, confirmed_at + timeout).await;
                    if is_reached || claim.is_leader {
                        Ok(point.min(frontier.applied()))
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

    fn kept_plan(&self, groups: &[GroupId], readers: Readers) -> Arc<Plan> {
        let kept = self.plans.find(|plan| plan.readers == readers && plan.groups == groups);
        kept.filter(|plan| plan.is_current()).unwrap_or_else(|| {
            let plan = Arc::new(self.plan(groups, readers));
            if groups.len() <= GROUPS_MAX && plan.is_current() {
                self.plans.keep(Arc::clone(&plan));
            }
            plan
        })
    }

    fn plan(&self, groups: &[GroupId], readers: Readers) -> Plan {
        let mut sheets: Vec<Sheet> = Vec::new();
        let mut claims = Vec::with_capacity(groups.len());
        for (position, group) in groups.iter().enumerate() {
            let begun =
                self.registry.read(*group, |opened| self.begin((position, *group), opened, readers, &mut sheets));
            claims.push(begun.unwrap_or(Err(NoReadPoint::NotOpen)));
        }
        if readers == Readers::Any {
            sheets.iter_mut().for_each(|sheet| Arc::make_mut(&mut sheet.list).encode());
        }
        Plan { groups: groups.to_vec(), readers, claims, sheets }
    }

    /// Returns the count of each group that a majority confirms.
    async fn confirmed<'p>(&self, plan: &'p Plan) -> Vec<Result<Count<'p>, NoReadPoint>> {
        let mut counts = Vec::with_capacity(plan.claims.len());
        for claim in &plan.claims {
            counts.push(claim.as_ref().map_err(|reason| *reason).map(|claim| {
                let point = if claim.is_leader { claim.seen.progress.frontier.own_point() } else { 0 };
                Count { claim, tally: claim.tally, point }
            }));
        }
        let counting = self.count(&mut counts, &plan.sheets);
        match plan.readers {
            Readers::Leaders => counting.await,
            Readers::Any => timeout_at(Instant::now() + FOLLOWER_ANSWER_TIMEOUT, counting).await.unwrap_or_default(),
        }
        for count in &mut counts {
            if count.as_ref().is_ok_and(|count| count.tally.verdict() != Some(true)) {
                *count = Err(NoReadPoint::NoMajority);
            }
        }
        counts
    }

    /// Checks what this node knows by itself, and adds the questions to the others.
    fn begin(
        &self,
        (position, group): (usize, GroupId),
        opened: &Opened,
        readers: Readers,
        sheets: &mut Vec<Sheet>,
    ) -> Result<Claim, NoReadPoint> {
        let seen = Seen::now(&opened.progress);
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
                Arc::make_mut(&mut sheet.list).questions.push(proto::Question {
                    group: group.0,
                    replica,
                    vote: Some((&vote).into()),
                    membership,
                });
                sheet.seats.push((position, seat));
            }
        }
        Ok(Claim { seen, is_leader: leader == me, tally })
    }

    /// Asks the peers, and counts their answers until no further one can change a verdict.
    async fn count(&self, counts: &mut [Result<Count<'_>, NoReadPoint>], sheets: &[Sheet]) {
        let mut asked = FuturesUnordered::new();
        for sheet in sheets {
            asked.push(async move { (sheet, self.rounds.ask(sheet.node, &sheet.list).await) });
        }
        while let Some((sheet, answers)) = asked.next().await {
            for (nth, &(position, seat)) in sheet.seats.iter().enumerate() {
                let Ok(count) = &mut counts[position] else { continue };
                // No answer is no.
                let point = answers.get(nth).copied().flatten();
                count.tally.count(seat, point.is_some());
                count.point = count.point.max(point.unwrap_or(0));
            }
            if counts.iter().flatten().all(|count| count.tally.verdict().is_some()) {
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
        sheets.insert(position, Sheet { node, list: Arc::default(), seats: Vec::new() });
    }
    &mut sheets[position]
}
