//! Read points without messages of their own (ADR 0073).
//!
//! The node that runs a query sends each other node one message. Each reply begins with a report: the vote of every replica
//! there, and a claim for every group that the node leads and reads. The asking node counts the majorities in the leaders' place.
//!
//! # Why it holds
//!
//! The proof is that of [`crate::confirm`], with *t* as the start of the query. A claim shows 1 and 2: the replica leads under
//! *v*, has applied an entry of *v* in this life of the process, and takes its view after *t*. Reports show 3: each one was made
//! after *t*, so a replica that reports no vote above *v* held none at *t*. Votes only rise, so the order of the reports, the claim
//! and the view does not matter, and one report serves all attempts of a query.
//!
//! The leader counts only by its node's report. A claim may come from a replica that has been closed and opened again since.
//! A group whose voters are changing gives no claim.

use std::collections::HashMap;

use bytes::Bytes;
use openraft::async_runtime::WatchReceiver;
use prost::Message;
use tokio::time::Instant;

use crate::confirm::LEADER_APPLY_TIMEOUT;
use crate::ids::GroupId;
use crate::registry::{Opened, Registry};
use crate::wire::proto;

/// A leader's word that it has everything which was acknowledged up to its vote.
pub struct Claim {
    message: proto::Claim,
    opened: Opened,
    point: u64,
    made: Instant,
}

impl Claim {
    pub(crate) fn new(group: GroupId, opened: &Opened) -> Option<Self> {
        let leader = opened.progress.led_by(opened.replica.0).ok()?.leader_id;
        let voters = match &opened.metrics.borrow_watched().membership_config.membership().get_joint_config()[..] {
            [voters] if voters.contains(&leader.node_id) => voters.iter().copied().collect(),
            _ => return None,
        };
        let message = proto::Claim { group: group.0, term: leader.term, leader: leader.node_id, voters };
        Some(Self {
            message,
            opened: opened.clone(),
            point: opened.progress.frontier.own_point(),
            made: Instant::now(),
        })
    }

    /// A log index that the leader has applied. It is a read point once [`VoteCount::verdict`] says yes.
    pub async fn read_point(&self) -> u64 {
        let frontier = &self.opened.progress.frontier;
        frontier.reach(self.point, self.made + LEADER_APPLY_TIMEOUT).await;
        self.point.min(frontier.applied())
    }
}

impl std::fmt::Debug for Claim {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.message.fmt(f)
    }
}

/// The votes and claims of one node.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct VoteReport(proto::VoteReport);

impl VoteReport {
    pub(crate) fn new<'c>(registry: &Registry, claims: impl Iterator<Item = &'c Claim>) -> Self {
        let held = |(group, opened): (GroupId, Opened)| {
            let (term, leader) =
                opened.progress.held_vote().map_or((0, 0), |vote| (vote.leader_id.term, vote.leader_id.node_id));
            proto::HeldVote { group: group.0, replica: opened.replica.0, term, leader }
        };
        let claims = claims.map(|claim| claim.message.clone()).collect();
        Self(proto::VoteReport { held: registry.all().into_iter().map(held).collect(), claims })
    }

    pub fn encode(&self) -> Bytes {
        self.0.encode_to_vec().into()
    }

    pub fn decode(bytes: &[u8]) -> Result<Self, prost::DecodeError> {
        proto::VoteReport::decode(bytes).map(Self)
    }
}

/// The votes that one query has heard of: term and leader, by group and replica.
#[derive(Debug, Default)]
pub struct VoteCount(HashMap<(u64, u64), (u64, u64)>);

impl VoteCount {
    /// Adds a report that was asked for after the query began.
    pub fn add(&mut self, report: &VoteReport) {
        for vote in &report.0.held {
            self.0.entry((vote.group, vote.replica)).or_insert((vote.term, vote.leader));
        }
    }

    /// Yes if a majority confirms each claim of a report, no once one claim cannot get it, and `None` while that is open.
    pub fn verdict(&self, report: &VoteReport) -> Option<bool> {
        let mut verdict = Some(true);
        for claim in &report.0.claims {
            let (mut yes, mut no) = (0, 0);
            for held in claim.voters.iter().filter_map(|voter| self.0.get(&(claim.group, *voter))) {
                // One term may have several leaders, so their ids count, too.
                *if *held <= (claim.term, claim.leader) { &mut yes } else { &mut no } += 1;
            }
            if 2 * no >= claim.voters.len() {
                return Some(false);
            }
            verdict = verdict.filter(|_| 2 * yes > claim.voters.len());
        }
        verdict
    }
}

#[cfg(test)]
mod tests {
    use openraft::vote::RaftLeaderId;

    use super::*;
    use crate::type_config::LeaderId;

    fn held(group: u64, replica: u64, (term, leader): (u64, u64)) -> proto::HeldVote {
        proto::HeldVote { group, replica, term, leader }
    }

    fn claim() -> proto::Claim {
        proto::Claim { group: 1, term: 5, leader: 2, voters: vec![1, 2, 3] }
    }

    #[test]
    fn a_claim_needs_a_majority_of_its_own_voters_without_a_higher_vote() {
        let leader = held(1, 2, (5, 2));
        for (others, expected) in [
            (vec![], None),
            (vec![leader], None),
            (vec![held(1, 1, (5, 2))], Some(true)),
            (vec![held(1, 1, (4, 9))], Some(true)),
            (vec![held(1, 1, (5, 3))], None),
            (vec![held(1, 1, (6, 1)), held(1, 3, (0, 0))], Some(true)),
            (vec![held(1, 1, (6, 1)), held(1, 3, (5, 3))], Some(false)),
            (vec![held(1, 4, (5, 2)), held(2, 1, (5, 2))], None),
        ] {
            let report = VoteReport(proto::VoteReport { held: vec![leader], claims: vec![claim()] });
            let mut count = VoteCount::default();
            count.add(&report);
            count.add(&VoteReport(proto::VoteReport { held: others.clone(), claims: Vec::new() }));
            assert_eq!(count.verdict(&report), expected, "{others:?}");
        }
    }

    #[test]
    fn votes_are_ordered_as_openraft_orders_them() {
        for (a, b) in [((5, 2), (5, 3)), ((4, 9), (5, 1))] {
            assert!(a < b && LeaderId::new(a.0, a.1) < LeaderId::new(b.0, b.1));
        }
    }

    /// The fields of `docs/formats/peer-links.md`.
    #[test]
    fn the_report_is_fixed() {
        let report = VoteReport(proto::VoteReport { held: vec![held(1, 3, (5, 2))], claims: vec![claim()] });
        let bytes = b"\x0a\x08\x08\x01\x10\x03\x18\x05\x20\x02\x12\x0b\x08\x01\x10\x05\x18\x02\x22\x03\x01\x02\x03";
        assert_eq!((&report.encode()[..], VoteReport::decode(bytes).unwrap()), (&bytes[..], report.clone()));
    }
}
