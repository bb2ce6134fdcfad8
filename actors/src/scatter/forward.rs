//! Passes the replies of one node on to the engine, so that no frame arrives twice.
use std::collections::BTreeSet;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use futures::StreamExt;
use futures::stream::BoxStream;
use tokio::sync::mpsc;
use trine_query::scatter::{Item, ShardAnswer};
use trine_query::{Error, Result};
use trine_store::slots::SlotRange;

use super::Reply;
use super::accounts::Checklist;
use super::missed::not_leading;
use super::session::Session;

/// A node's frames are held back up to this many bytes, so that a node that dies before can be asked again.
const HELD_BYTES: usize = 4 << 20;

/// Result of one node for its shards.
#[derive(Debug, Default)]
pub(super) struct NodeAnswer {
    /// The node's name; none when no node could be asked.
    pub(super) node: Option<Arc<str>>,
    /// Ask again: (shard, leader if known, why).
    pub(super) again: Vec<(u32, Option<u64>, String)>,
    /// Shards that splits of those which have answered have made, with their slots.
    pub(super) children: Vec<(u32, SlotRange)>,
    /// The node has met a damaged block; whether waiting for its healing is hopeless.
    pub(super) damage: Option<bool>,
    /// The whole query is over: an error of the fragment, or nobody listens.
    pub(super) over: bool,
}

/// Ends the replies of followers early if they fail, are late, or are too long to be held back. Their leaders are asked then.
pub(super) fn tentative(
    replies: BoxStream<'static, Result<Reply>>,
    timeout: Duration,
) -> BoxStream<'static, Result<Reply>> {
    let mut bytes = 0;
    let goes_on = move |reply: &Result<Reply>| {
        if let Ok(Reply::Frame(frame)) = reply {
            bytes += frame.len();
        }
        std::future::ready(reply.is_ok() && bytes <= HELD_BYTES)
    };
    let mut replies = replies.take_while(goes_on);
    let mut late = Box::pin(tokio::time::sleep(timeout));
    // The timer is polled only while the replies wait, and not for each shard.
    let next = move |cx: &mut Context<'_>| match replies.poll_next_unpin(cx) {
        Poll::Pending => late.as_mut().poll(cx).map(|()| None),
        ready => ready,
    };
    futures::stream::poll_fn(next).boxed()
}

/// Destination of the answers of all nodes.
pub(super) struct Out<'d> {
    pub(super) tx: &'d mpsc::Sender<Vec<Result<Item>>>,
    pub(super) strict: bool,
    pub(super) session: Option<&'d Session>,
}

impl Out<'_> {
    pub(super) async fn send(&self, item: Result<Item>) {
        // Nobody may be listening any more: the next look at the channel ends the work.
        drop(self.tx.send(vec![item]).await);
    }

    /// Passes a node's replies on. Until [`HELD_BYTES`] are exceeded they are held back, so that a node that dies can
    /// be asked again without a frame arriving twice; beyond, its shards are reported missing instead.
    pub(super) async fn forward(
        &self,
        mut replies: BoxStream<'static, Result<Reply>>,
        shards: Vec<u32>,
        name: Arc<str>,
    ) -> NodeAnswer {
        let mut answer = NodeAnswer { node: Some(name.clone()), ..NodeAnswer::default() };
        let mut held = Vec::with_capacity(shards.len() + 1);
        let (mut held_bytes, mut streaming) = (0, false);
        let mut open = Checklist::new(shards);
        // Once all shards are done the answer is whole, whatever becomes of the connection: its end is not waited for.
        while !open.is_done()
            && let Some(reply) = replies.next().await
        {
            match reply {
                // They were counted before.
                Ok(Reply::Votes(_)) => {}
                Ok(Reply::Frame(frame)) => {
                    held_bytes += frame.len();
                    held.push(Ok(Item::Frame(frame)));
                }
                Ok(Reply::Done { shard, replica, position, incomplete: error, children, fetched }) => {
                    answer.children.extend(children);
                    if let Some(session) = self.session {
                        session.note(shard, position);
                    }
                    open.tick(shard);
                    let account = ShardAnswer { shard, node: name.clone(), replica, position, error, fetched };
                    if self.strict && account.error.is_some() {
                        self.send(Err(Error::ShardMissing(account.into()))).await;
                        answer.over = true;
                        return answer;
                    }
                    held.push(Ok(Item::ShardDone(account)));
                }
                Ok(Reply::Damage { hopeless, reason }) => {
                    answer.damage = Some(hopeless);
                    return self.broken(open, streaming, answer, name, &std::io::Error::other(reason)).await;
                }
                Ok(Reply::NotLeader { shard, leader }) => {
                    open.tick(shard);
                    answer.again.push((shard, leader, not_leading(leader)));
                }
                Err(Error::Io(error)) => return self.broken(open, streaming, answer, name, &error).await,
                Err(error) => {
                    self.send(Err(error)).await;
                    answer.over = true;
                    return answer;
                }
            }
            streaming |= held_bytes > HELD_BYTES;
            if streaming && !self.release(&mut held).await {
                answer.over = true;
                return answer;
            }
        }
        if !open.is_done() {
            let error = std::io::Error::other("the answer ended early");
            return self.broken(open, streaming, answer, name, &error).await;
        }
        answer.over = !self.release(&mut held).await;
        answer
    }

    async fn release(&self, held: &mut Vec<Result<Item>>) -> bool {
        self.tx.send(std::mem::take(held)).await.is_ok()
    }

    /// A node went away in the middle of its answer. What is held back is dropped, so that all its shards are asked
    /// again; once something was passed on, those that are `open` are missing.
    async fn broken(
        &self,
        mut open: Checklist,
        streaming: bool,
        mut answer: NodeAnswer,
        name: Arc<str>,
        error: &std::io::Error,
    ) -> NodeAnswer {
        if !streaming {
            // The next answers name the new shards again.
            answer.children.clear();
            let refused: BTreeSet<u32> = answer.again.iter().map(|(shard, ..)| *shard).collect();
            let left = open.all().iter().filter(|shard| !refused.contains(shard));
            answer.again.extend(left.map(|shard| (*shard, None, error.to_string())));
            return answer;
        }
        while let Some(shard) = open.pop() {
            let error = Some(format!("the answer broke off: {error}"));
            let account = ShardAnswer { shard, node: name.clone(), error, ..ShardAnswer::default() };
            if self.strict {
                self.send(Err(Error::ShardMissing(account.into()))).await;
                answer.over = true;
                return answer;
            }
            self.send(Ok(Item::ShardDone(account))).await;
        }
        answer
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::scatter::driven;

    fn done(shard: u32) -> Result<Reply> {
        Ok(Reply::Done {
            shard,
            replica: 1,
            position: 1,
            incomplete: None,
            children: Vec::new(),
            fetched: Default::default(),
        })
    }

    fn frame() -> Result<Reply> {
        Ok(Reply::Frame(Bytes::from_static(b"frame")))
    }

    fn gone() -> Result<Reply> {
        Err(Error::Io(std::io::Error::other("the connection was reset")))
    }

    /// Passes on the frames and shards of a node's replies. Returns the shards to ask again.
    async fn forwarded(replies: Vec<Result<Reply>>) -> (usize, Vec<u32>, Vec<u32>) {
        forwarded_stream(futures::stream::iter(replies).boxed()).await
    }

    async fn forwarded_stream(replies: BoxStream<'static, Result<Reply>>) -> (usize, Vec<u32>, Vec<u32>) {
        let (tx, rx) = mpsc::channel(16);
        let answer = Out { tx: &tx, strict: false, session: None }.forward(replies, vec![3, 4], "n2".into()).await;
        assert!(!answer.over);
        drop(tx);
        let (mut frames, mut shards) = (0, Vec::new());
        let mut items = driven(async {}, rx);
        while let Some(item) = items.next().await {
            match item.unwrap() {
                Item::Frame(_) | Item::Note(_) => frames += 1,
                Item::ShardDone(account) => shards.push(account.shard),
            }
        }
        (frames, shards, answer.again.into_iter().map(|(shard, ..)| shard).collect())
    }

    #[tokio::test(start_paused = true)]
    async fn a_follower_that_hangs_fails_or_sends_much_leaves_its_shards_to_the_leaders() {
        let of_follower = |replies: Vec<Result<Reply>>| {
            let hanging = futures::stream::iter(replies).chain(futures::stream::pending());
            forwarded_stream(tentative(hanging.boxed(), Duration::from_secs(1)))
        };
        assert_eq!(of_follower(vec![frame(), done(3), done(4)]).await, (1, vec![3, 4], vec![]));
        for replies in [
            vec![frame(), done(3)],
            vec![Err(Error::Overloaded { reason: "the pool is full".to_owned() })],
            vec![frame(), Ok(Reply::Frame(vec![0; HELD_BYTES].into())), done(3), done(4)],
        ] {
            assert_eq!(of_follower(replies).await, (0, vec![], vec![3, 4]));
        }
    }

    /// Found by a soak: a node that died between its last shard and the end of its stream was left out of the answer in
    /// silence.
    #[tokio::test]
    async fn every_shard_is_passed_on_or_asked_for_again() {
        let nothing = (0, vec![], vec![3, 4]);
        assert_eq!(forwarded(vec![frame(), done(3), done(4), gone()]).await, (1, vec![3, 4], vec![]));
        assert_eq!(forwarded(vec![frame(), done(3), done(4)]).await, (1, vec![3, 4], vec![]));
        let refused = || Ok(Reply::NotLeader { shard: 3, leader: None });
        for broken in [
            vec![gone()],
            vec![],
            vec![frame(), gone()],
            vec![frame()],
            vec![frame(), done(3), gone()],
            vec![frame(), done(3)],
            vec![refused(), frame(), gone()],
        ] {
            assert_eq!(forwarded(broken).await, nothing);
        }
    }
}
