//! Asks each peer round after round. A round has the questions of the calls that wait when it begins.

use std::collections::HashMap;
use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError, Weak};

use bytes::Bytes;
use prost::Message;
use tokio::runtime::Handle;
use tokio::sync::{mpsc, oneshot};

use crate::config::MultiConfig;
use crate::connections::{Connections, Lane};
use crate::ids::NodeId;
use crate::network::client;
use crate::wire::{VERSION, proto};

/// Calls in one round, which bounds the size of its message.
const CALLS_MAX: usize = 1024;

/// For each question, the index that the asking replica must apply, or `None` for a no. Empty if the peer does not answer.
type Answers = Vec<Option<u64>>;

/// The questions of a call to one peer.
#[derive(Clone, Default)]
pub(super) struct List {
    pub(super) questions: Vec<proto::Question>,
    /// Empty unless the peer knows the field `list`.
    encoded: Bytes,
}

impl List {
    pub(super) fn encode(&mut self) {
        let request = proto::ConfirmRequest { questions: self.questions.clone(), ..Default::default() };
        self.encoded = request.encode_to_vec().into();
    }
}

pub(super) struct Rounds {
    caller: Arc<Caller>,
    handle: Handle,
    queues: Mutex<HashMap<NodeId, mpsc::UnboundedSender<Call>>>,
}

struct Caller {
    config: Arc<MultiConfig>,
    connections: Arc<Connections>,
    sent: AtomicU64,
}

struct Call {
    /// Weak, so that the queue of a silent peer keeps no questions that others have decided.
    list: Weak<List>,
    answers: oneshot::Sender<Answers>,
}

impl Rounds {
    pub(super) fn new(config: Arc<MultiConfig>, connections: Arc<Connections>, handle: Handle) -> Self {
        let caller = Arc::new(Caller { config, connections, sent: AtomicU64::new(0) });
        Self { caller, handle, queues: Mutex::default() }
    }

    pub(super) fn sent_count(&self) -> u64 {
        self.caller.sent.load(Ordering::Relaxed)
    }

    /// Asks in a round that has not begun yet.
    pub(super) async fn ask(&self, node: NodeId, list: &Arc<List>) -> Answers {
        let (answers, answered) = oneshot::channel();
        self.queue(node, Call { list: Arc::downgrade(list), answers });
        answered.await.unwrap_or_default()
    }

    fn queue(&self, node: NodeId, call: Call) {
        let mut queues = self.queues.lock().unwrap_or_else(PoisonError::into_inner);
        let queue = queues.entry(node).or_insert_with(|| {
            let (sender, queue) = mpsc::unbounded_channel();
            self.handle.spawn(Arc::clone(&self.caller).run(node, queue));
            sender
        });
        // If its task is gone, so is the runtime. The call is dropped, which says no.
        drop(queue.send(call));
    }
}

impl Caller {
    async fn run(self: Arc<Self>, node: NodeId, mut queue: mpsc::UnboundedReceiver<Call>) {
        let mut calls = Vec::new();
        while queue.recv_many(&mut calls, CALLS_MAX).await > 0 {
            let mut round = Round::default();
            let mut encoded = Bytes::new();
            let join = |call: Call| {
                let list = call.list.upgrade().filter(|_| !call.answers.is_closed())?;
                encoded = list.encoded.clone();
                Some((round.add(&list.questions), call.answers))
            };
            let waiting: Vec<_> = calls.drain(..).filter_map(join).collect();
            if waiting.is_empty() {
                continue;
            }
            if round.lists.len() > 1 {
                encoded.clear();
            }
            let answers = self.ask_once(node, round.questions, encoded).await;
            for (range, caller) in waiting {
                // The caller may have gone away.
                drop(caller.send(answers.get(range).unwrap_or_default().to_vec()));
            }
        }
    }

    async fn ask_once(&self, node: NodeId, questions: Vec<proto::Question>, list: Bytes) -> Answers {
        let Some(channel) = self.connections.channel(node, Lane::Control) else { return Vec::new() };
        let needs_points = questions.iter().any(|question| question.membership.is_some());
        let questions = if list.is_empty() { questions } else { Vec::new() };
        let cluster = self.config.cluster.clone();
        let request = proto::ConfirmRequest { version: VERSION, cluster, node: node.0, questions, list };
        self.sent.fetch_add(1, Ordering::Relaxed);
        let mut client = client(channel);
        match tokio::time::timeout(self.config.election_min, client.confirm(request)).await {
            Ok(Ok(reply)) => answers_of(reply.into_inner(), needs_points),
            Ok(Err(status)) => {
                tracing::debug!(%node, %status, "read point refused");
                Vec::new()
            }
            Err(_) => {
                tracing::debug!(%node, "read point not answered in time");
                Vec::new()
            }
        }
    }
}

/// Reads a reply. A release that knows no points has not understood a follower's question, so its reply does not count.
fn answers_of(mut reply: proto::ConfirmReply, needs_points: bool) -> Answers {
    if !needs_points {
        reply.points.resize(reply.still.len(), 0);
    }
    reply.still.into_iter().zip(reply.points).map(|(still, point)| still.then_some(point)).collect()
}

/// The questions of one message. Most calls have the same list, which is sent once.
#[derive(Default)]
struct Round {
    questions: Vec<proto::Question>,
    lists: Vec<Range<usize>>,
}

impl Round {
    /// Returns the place of a list in the message.
    fn add(&mut self, list: &[proto::Question]) -> Range<usize> {
        if let Some(known) = self.lists.iter().find(|known| self.questions[known.start..known.end] == *list) {
            return known.clone();
        }
        let range = self.questions.len()..self.questions.len() + list.len();
        self.questions.extend_from_slice(list);
        self.lists.push(range.clone());
        range
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equal_lists_are_asked_once() {
        let [a, b] = [1, 2].map(|group| proto::Question { group, ..proto::Question::default() });
        let mut round = Round::default();
        assert_eq!([&[a, b][..], &[b], &[a, b], &[b]].map(|list| round.add(list)), [0..2, 2..3, 0..2, 2..3]);
        assert_eq!(round.questions, [a, b, b]);
    }

    #[test]
    fn a_yes_without_a_point_does_not_count_for_a_follower() {
        let reply = |points| proto::ConfirmReply { still: vec![true, false], points };
        assert_eq!(answers_of(reply(vec![]), false), [Some(0), None]);
        assert_eq!(answers_of(reply(vec![7, 0]), true), [Some(7), None]);
        assert!(answers_of(reply(vec![]), true).is_empty());
    }
}
