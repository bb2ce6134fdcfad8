//! The answers to the questions of a peer's [`crate::confirm`]. They never wait, and wake no group.

use std::sync::Arc;

use openraft::async_runtime::WatchReceiver;
use prost::Message;

use crate::ids::GroupId;
use crate::memo::{GROUPS_MAX, Memo, Seen};
use crate::registry::{Opened, Registry};
use crate::type_config::Vote;
use crate::wire::{self, Malformed, proto};

/// Longer lists are not kept.
const LIST_BYTES_MAX: usize = 128 * GROUPS_MAX;

/// Answers the peers, and keeps the lists that it has agreed to.
#[derive(Default)]
pub(crate) struct Attester(Memo<Agreed>);

struct Agreed {
    list: Vec<u8>,
    answers: Vec<Answer>,
}

struct Answer {
    /// `None` for a no.
    yes: Option<Seen>,
    has_point: bool,
}

impl Attester {
    pub(crate) fn answer(
        &self,
        registry: &Registry,
        request: &proto::ConfirmRequest,
    ) -> Result<proto::ConfirmReply, Malformed> {
        let list = &request.list[..];
        if list.is_empty() {
            return Ok(reply(&answers(registry, &request.questions)));
        }
        if let Some(agreed) = self.0.find(|agreed| agreed.list == list).filter(|agreed| all_hold(&agreed.answers)) {
            return Ok(reply(&agreed.answers));
        }
        let answers = answers(registry, &proto::ConfirmRequest::decode(list)?.questions);
        let reply = reply(&answers);
        if list.len() <= LIST_BYTES_MAX && answers.len() <= GROUPS_MAX && all_hold(&answers) {
            self.0.keep(Arc::new(Agreed { list: list.to_vec(), answers }));
        }
        Ok(reply)
    }
}

fn all_hold(answers: &[Answer]) -> bool {
    answers.iter().all(|answer| answer.yes.as_ref().is_some_and(Seen::is_current))
}

fn answers(registry: &Registry, questions: &[proto::Question]) -> Vec<Answer> {
    let answer = |question: &proto::Question| Answer {
        yes: registry.read(GroupId(question.group), |opened| agree(opened, question)).flatten(),
        has_point: question.membership.is_some(),
    };
    questions.iter().map(answer).collect()
}

fn reply(answers: &[Answer]) -> proto::ConfirmReply {
    let point = |answer: &Answer| match &answer.yes {
        Some(seen) if answer.has_point => seen.progress.frontier.follower_point(),
        _ => 0,
    };
    let has_points = answers.iter().any(|answer| answer.has_point);
    proto::ConfirmReply {
        still: answers.iter().map(|answer| answer.yes.is_some()).collect(),
        points: if has_points { answers.iter().map(point).collect() } else { Vec::new() },
    }
}

fn agree(opened: &Opened, question: &proto::Question) -> Option<Seen> {
    let seen = Seen::now(&opened.progress);
    let vote: Vote = question.vote.as_ref().filter(|_| opened.replica.0 == question.replica)?.into();
    if question.membership.is_none() {
        return opened.progress.is_still(&vote).then_some(seen);
    }
    let leads = opened.progress.led_by(opened.replica.0) == Ok(vote);
    let membership = wire::position(opened.metrics.borrow_watched().membership_config.log_id().as_ref());
    (leads && membership == question.membership).then_some(seen)
}
