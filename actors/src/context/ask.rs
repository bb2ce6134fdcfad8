//! Questions to other nodes: to one, to all, or to the leaders of shards (ADR 0062).
//!
//! A new question implements [`Numbered`] and gets a line in `cluster/questions.rs`; `cluster/blocks/lost.rs` is an
//! example. A question without a reply may have been carried out, so each one must be harmless when it is repeated.
mod leaders;
mod methods;
#[cfg(test)]
mod tests;

use std::time::Duration;

use async_trait::async_trait;
use futures::future::{join, join_all};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tonic::Status;

pub(crate) use self::leaders::{LeaderQuestion, LeaderReplies, Tally};
use super::NodeContext;
use crate::error::PeerError;
use crate::error::wire_text::Refusal;
use crate::host::level::Level;
use crate::meta::{NodeRecord, decode, encode};
use crate::rpc::{Call, proto};

/// Time limit for a reply that a node has at hand.
pub(crate) const ASK_TIMEOUT: Duration = Duration::from_secs(3);

/// A request with its method and encoding. Only questions with a method of their own implement this directly.
#[async_trait]
pub(crate) trait Question: Sync {
    type Reply: Send;

    fn timeout(&self) -> Duration {
        ASK_TIMEOUT
    }

    /// Feature level below which the question is refused without a call.
    fn level(&self) -> Level {
        Level::FIRST
    }

    /// Encodes the question, calls its method, and decodes the reply.
    async fn send(&self, call: Call) -> Result<Self::Reply, Status>;
}

/// A question of the method `Ask`. It and its reply travel as bincode, so a release freezes their fields.
pub(crate) trait Numbered: Serialize + DeserializeOwned + Sync {
    /// Number in `docs/formats/questions.md`. It is never reused.
    const KIND: u32;
    /// Feature level that brought the question.
    const LEVEL: Level;
    const TIMEOUT: Duration = ASK_TIMEOUT;

    type Reply: Serialize + DeserializeOwned + Send;
}

#[async_trait]
impl<Q: Numbered> Question for Q {
    type Reply = <Q as Numbered>::Reply;

    fn timeout(&self) -> Duration {
        Q::TIMEOUT
    }

    fn level(&self) -> Level {
        Q::LEVEL
    }

    async fn send(&self, mut call: Call) -> Result<<Q as Numbered>::Reply, Status> {
        let request = proto::AskRequest { to: call.to, kind: Q::KIND, question: encode(self).into() };
        let reply = call.client.ask(request).await?.into_inner().reply;
        decode("reply", &reply).map_err(|error| {
            Status::data_loss(format!("its reply to question {} is unreadable: {}", Q::KIND, error.reason))
        })
    }
}

impl NodeContext {
    /// Asks one node once. It may be this one.
    pub(crate) async fn ask<Q: Question>(&self, node: u64, question: &Q) -> Result<Q::Reply, PeerError> {
        self.ask_within(node, question, question.timeout()).await
    }

    /// Like [`Self::ask`], with the caller's time limit instead of the question's.
    pub(crate) async fn ask_within<Q: Question>(
        &self,
        node: u64,
        question: &Q,
        timeout: Duration,
    ) -> Result<Q::Reply, PeerError> {
        let call = Call { client: self.peers.client(node)?, to: self.peers.to(node) };
        self.send_question(question, call, timeout).await
    }

    /// Asks a node at the address in its record, on a new connection. The asker need not be a member yet.
    pub(crate) async fn ask_at<Q: Question>(
        &self,
        node: &NodeRecord,
        cluster: &str,
        question: &Q,
        timeout: Duration,
    ) -> Result<Q::Reply, PeerError> {
        let to = Some(proto::Addressed { cluster: cluster.to_owned(), target_node: node.id });
        let call = Call { client: self.peers.connect(&self.address_of(node))?, to };
        self.send_question(question, call, timeout).await
    }

    async fn send_question<Q: Question>(
        &self,
        question: &Q,
        call: Call,
        timeout: Duration,
    ) -> Result<Q::Reply, PeerError> {
        // An older release refuses an unknown method without words, so it would look like a node that is down.
        if self.meta().level < question.level() {
            return Err(Refusal::NeedsLevel { level: question.level().number() }.into());
        }
        let reply = tokio::time::timeout(timeout, question.send(call)).await.map_err(|_| PeerError::Late)?;
        reply.map_err(PeerError::from)
    }

    /// Asks some nodes at once.
    pub(crate) async fn ask_each<Q: Question>(
        &self,
        nodes: Vec<u64>,
        question: &Q,
    ) -> Vec<(u64, Result<Q::Reply, PeerError>)> {
        let asks: Vec<_> = nodes.iter().map(|node| self.ask(*node, question)).collect();
        let replies = join_all(asks).await;
        nodes.into_iter().zip(replies).collect()
    }

    /// The other nodes that gossip finds alive.
    pub(crate) fn live_others(&self) -> Vec<u64> {
        let me = self.node_id();
        self.live().into_keys().filter(|node| *node != me).collect()
    }

    /// Asks all members at once, and returns their replies in the order of their ids.
    ///
    /// `own` gives this node's reply, which thus needs neither the network nor the question's level. Each silent node
    /// has an error, unless it is drained: an operator may stop such a node.
    pub(crate) async fn ask_all<Q: Question>(
        &self,
        question: &Q,
        own: impl Future<Output = Q::Reply>,
    ) -> Vec<(NodeRecord, Result<Q::Reply, PeerError>)> {
        let (meta, live, me) = (self.meta(), self.live(), self.node_id());
        let mut others: Vec<u64> = meta.nodes.keys().copied().collect();
        others.retain(|node| *node != me && (live.contains_key(node) || !meta.is_drained(*node)));
        // A node that is no member is missing from the result, so it must not act either.
        let is_member = meta.nodes.contains_key(&me);
        let own = async move { if is_member { Some(own.await) } else { None } };
        let (mut replies, own) = join(self.ask_each(others, question), own).await;
        replies.extend(own.map(|reply| (me, Ok(reply))));
        replies.sort_by_key(|(node, _)| *node);
        // Gossip misses a node only some seconds after its end.
        replies.retain(|(node, reply)| reply.is_ok() || !meta.is_drained(*node));
        replies.into_iter().map(|(node, reply)| (meta.nodes[&node].clone(), reply)).collect()
    }
}

/// Replaces the records of nodes by their names.
pub(crate) fn by_name<T>(replies: Vec<(NodeRecord, T)>) -> Vec<(String, T)> {
    replies.into_iter().map(|(node, reply)| (node.name, reply)).collect()
}

/// Like [`by_name`], and keeps one part of each reply.
pub(crate) fn parts_by_name<R, T>(
    replies: Vec<(NodeRecord, Result<R, PeerError>)>,
    part: fn(R) -> T,
) -> Vec<(String, Result<T, PeerError>)> {
    replies.into_iter().map(|(node, reply)| (node.name, reply.map(part))).collect()
}
