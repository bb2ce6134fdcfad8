//! Questions to the leaders of shards, repeated through elections, moves and splits.
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::future::join_all;
use tokio::time::{Instant, sleep};

use super::Question;
use crate::context::NodeContext;
use crate::error::PeerError;

/// A question that names shards. A node answers it for those that it leads.
pub(crate) trait LeaderQuestion: Question + Send + Sized {
    /// Pause between two rounds over the shards that are left.
    const PAUSE: Duration = Duration::from_millis(200);
    /// The rounds end before their deadline if no shard has been done for so long.
    const STALL_MAX: Duration = Duration::MAX;

    /// The same question for other shards.
    fn for_shards(&self, shards: Vec<u32>) -> Self;

    fn tally(reply: &Self::Reply) -> Tally<'_>;
}

/// The parts of a reply that steer the next round.
pub(crate) struct Tally<'a> {
    pub(crate) done: &'a [u32],
    /// Shards that splits of `done` have made. The leader must read them after its work, or it may miss a split.
    pub(crate) children: &'a [u32],
    /// Reasons for the shards that are not done, for people.
    pub(crate) errors: &'a [String],
}

/// Result of [`NodeContext::ask_leaders`]. The work is complete only if `left` is empty.
#[derive(Debug)]
pub(crate) struct LeaderReplies<R> {
    /// Replies that have finished at least one shard.
    pub(crate) replies: Vec<R>,
    /// Finished shards, children included.
    pub(crate) done: BTreeSet<u32>,
    pub(crate) left: BTreeSet<u32>,
    /// The errors in each node's last reply, or the failure of its last call, by the node's name.
    pub(crate) hindrances: BTreeMap<String, Result<Vec<String>, PeerError>>,
}

impl NodeContext {
    /// Asks the leaders of some shards, and of the children that they name, until all are done or the deadline passes.
    pub(crate) async fn ask_leaders<Q: LeaderQuestion>(
        &self,
        shards: BTreeSet<u32>,
        question: &Q,
        deadline: Instant,
    ) -> LeaderReplies<Q::Reply> {
        let mut all = LeaderReplies::<Q::Reply>::new(shards);
        let mut progressed = Instant::now();
        let mut attempt = 0;
        loop {
            attempt += 1;
            let timeout = question.timeout().min(deadline.saturating_duration_since(Instant::now()));
            let mut asks = Vec::new();
            for (node, shards) in self.by_leader(&all.left, attempt) {
                let question = question.for_shards(shards);
                asks.push(async move { (node, self.ask_within(node, &question, timeout).await) });
            }
            let done_before = all.done.len();
            for (node, reply) in join_all(asks).await {
                all.note::<Q>(self.node_name(node), reply);
            }
            if all.done.len() > done_before {
                progressed = Instant::now();
            }
            // A round without time would only replace the leaders' reasons by timeouts.
            if all.left.is_empty() || Instant::now() + Q::PAUSE >= deadline || progressed.elapsed() >= Q::STALL_MAX {
                return all;
            }
            // Only writes and queries correct a hint, so an idle node would ask a former leader for ever.
            all.left.iter().for_each(|shard| self.leaders.set(*shard, None));
            sleep(Q::PAUSE).await;
        }
    }

    /// Groups shards by the node to try. Leaves out a child until this node's metadata has it.
    fn by_leader(&self, shards: &BTreeSet<u32>, attempt: u32) -> BTreeMap<u64, Vec<u32>> {
        let mut by_node: BTreeMap<u64, Vec<u32>> = BTreeMap::new();
        for shard in shards {
            if let Some(node) = self.leader_of(*shard, attempt) {
                by_node.entry(node).or_default().push(*shard);
            }
        }
        by_node
    }
}

impl<R> LeaderReplies<R> {
    pub(crate) fn new(shards: BTreeSet<u32>) -> Self {
        Self { replies: Vec::new(), done: BTreeSet::new(), left: shards, hindrances: BTreeMap::new() }
    }

    fn note<Q: LeaderQuestion<Reply = R>>(&mut self, node: String, reply: Result<R, PeerError>) {
        let reply = match reply {
            Ok(reply) => reply,
            Err(error) => {
                self.hindrances.insert(node, Err(error));
                return;
            }
        };
        let Tally { done, children, errors } = Q::tally(&reply);
        if errors.is_empty() {
            self.hindrances.remove(&node);
        } else {
            self.hindrances.insert(node, Ok(errors.to_vec()));
        }
        let done_before = self.done.len();
        self.done.extend(done);
        // A child lacks its parent's work if the split came first.
        self.left.extend(children);
        self.left.retain(|shard| !self.done.contains(shard));
        if self.done.len() > done_before {
            self.replies.push(reply);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rpc::proto::{FlushReply, FlushRequest};

    #[test]
    fn a_failure_is_forgotten_once_its_node_answers() {
        let mut all = LeaderReplies::<FlushReply>::new(BTreeSet::from([1, 2]));
        all.note::<FlushRequest>("n1".into(), Err(PeerError::Silent));
        all.note::<FlushRequest>("n2".into(), Err(PeerError::Silent));
        all.note::<FlushRequest>("n2".into(), Ok(FlushReply { shards_sealed: vec![2], ..Default::default() }));
        assert_eq!(Vec::from_iter(all.hindrances.into_keys()), ["n1"]);
    }
}
