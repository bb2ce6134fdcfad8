//! The answers to the questions of a peer's [`crate::confirm`]. They never wait, and wake no group.

use openraft::async_runtime::WatchReceiver;

use crate::ids::GroupId;
use crate::registry::{Opened, Registry};
use crate::type_config::Vote;
use crate::wire::{self, proto};

/// Answers the questions of a peer.
pub(crate) fn answer(registry: &Registry, questions: &[proto::Question]) -> proto::ConfirmReply {
    let (still, mut points): (Vec<bool>, Vec<u64>) = questions
        .iter()
        .map(|question| registry.read(GroupId(question.group), |opened| agree(opened, question)).flatten())
        .map(|point| (point.is_some(), point.unwrap_or(0)))
        .unzip();
    if questions.iter().all(|question| question.membership.is_none()) {
        points.clear();
    }
    proto::ConfirmReply { still, points }
}

/// Returns the index that the asking replica must apply, unless the answer is no.
fn agree(opened: &Opened, question: &proto::Question) -> Option<u64> {
    let vote: Vote = question.vote.as_ref().filter(|_| opened.replica.0 == question.replica)?.into();
    if question.membership.is_none() {
        return opened.progress.is_still(&vote).then_some(0);
    }
    let leads = opened.progress.led_by(opened.replica.0) == Ok(vote);
    let membership = wire::position(opened.metrics.borrow_watched().membership_config.log_id().as_ref());
    (leads && membership == question.membership).then(|| opened.progress.frontier.follower_point())
}
