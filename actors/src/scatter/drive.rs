//! Chooses the nodes for the shards of one scatter, and retries until each shard has answered or is left out.
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::StreamExt;
use futures::future::join_all;
use futures::stream::BoxStream;
use tokio::sync::mpsc;
use tokio::time::Instant;
use trine_query::fragment::{Fragment, FragmentLimits};
use trine_query::promql::{Cost, Demand};
use trine_query::scatter::{Item, QueryContext, ShardAnswer};
use trine_query::{Error, Result, memory};
use trine_raft::{NodeId, Readers};
use trine_store::model::Slot;

use super::cover::{Cover, Route};
use super::damage::Patience;
use super::forward::{NodeAnswer, Out, tentative};
use super::missed::Missed;
use super::session::Session;
use super::votes::{Votes, other_voters};
use super::{Asked, ClusterScatter, Reply};
use crate::error::PeerError;
use crate::host::level::Level;
use crate::rpc::{STREAM_WINDOW_BYTES, answer, proto};
use crate::shard::ShardHandle;

/// Time limit for a node to begin its answer.
const OPEN_PATIENCE: Duration = Duration::from_secs(4);
/// The same for a node that is asked in the place of the leaders.
const FOLLOWER_OPEN_TIMEOUT: Duration = Duration::from_millis(250);
/// Time limit for the rest of its answer. Its disk may hang, or its pool may be full.
const FOLLOWER_TIMEOUT: Duration = Duration::from_secs(1);
/// Replicas from which a node estimates the size of a query.
const SHARDS_SAMPLED: usize = 4;
/// Time after a query's deadline in which fragments end by themselves, unless a disk or a full pool holds them.
const LATE_GRACE: Duration = Duration::from_millis(500);
const RETRY_PAUSE: Duration = Duration::from_millis(40);

/// One scatter in progress. Ends when all shards have answered or nobody listens any more.
pub(super) struct Drive {
    pub(super) scatter: ClusterScatter,
    pub(super) ctx: QueryContext,
    pub(super) fragment: Fragment,
    /// Name of this node.
    pub(super) me: Arc<str>,
    pub(super) cover: Arc<Cover>,
    /// Sorted.
    pub(super) shards: Vec<u32>,
    /// The only slot that the query needs.
    pub(super) slot: Option<Slot>,
    pub(super) started: Instant,
    /// From here on shards that have not answered are left out.
    pub(super) give_up: Instant,
    pub(super) tx: mpsc::Sender<Vec<Result<Item>>>,
}

impl Drive {
    /// Ends early once nobody listens or the deadline has passed: dropping the asks cancels the fragments.
    pub(super) async fn run(self) {
        tokio::select! {
            // A small query is done at the first poll, and need not watch its listener.
            biased;
            asked = tokio::time::timeout_at((self.ctx.deadline + LATE_GRACE).into(), self.ask_all()) => {
                if asked.is_err() {
                    self.send(Err(Error::Timeout)).await;
                }
            }
            () = self.tx.closed() => {}
        }
    }

    async fn ask_all(&self) {
        if self.shards.is_empty() {
            let error = Some("the cluster has not been created yet".to_owned());
            let first = ShardAnswer { node: self.me.clone(), error, ..ShardAnswer::default() };
            return self.send(Err(Error::ShardMissing(first.into()))).await;
        }
        let mut session = self.scatter.session.as_deref();
        if let Some(session) = session {
            session.confirm(&self.scatter.context).await;
        }
        let mut children = BTreeSet::new();
        let mut pending = Vec::new();
        let mut missed = Missed::default();
        let mut patience = Patience::until(self.started + self.give_up.saturating_duration_since(self.started) / 2);
        let (mut readers, mut route, mut votes) = self.first_route();
        for attempt in 2.. {
            let mut knows_leaders = true;
            for answer in self.ask_route(route, (readers, votes.as_ref()), session, patience.accept_incomplete()).await
            {
                if answer.over {
                    return;
                }
                // A shard that was split since the query began has answered for fewer slots. Its new shards have the others.
                for (shard, slots) in answer.children {
                    let is_needed = self.slot.is_none_or(|slot| slots.contains(slot));
                    if is_needed && self.shards.binary_search(&shard).is_err() && children.insert(shard) {
                        pending.push(shard);
                    }
                }
                // The failure of a follower says nothing about its shard.
                let is_of_leader = readers == Readers::Leaders;
                if let Some(hopeless) = answer.damage.filter(|_| is_of_leader) {
                    patience.met(hopeless);
                }
                for (shard, leader, reason) in answer.again {
                    if is_of_leader || leader.is_some() {
                        self.scatter.context.leaders.set(shard, leader);
                    }
                    knows_leaders &= leader.is_some();
                    missed.note(shard, answer.node.as_deref().filter(|_| is_of_leader), reason);
                    pending.push(shard);
                }
            }
            if pending.is_empty() {
                return;
            }
            pending.sort_unstable();
            pending.dedup();
            // This node may only have guessed wrong, because it has no replica of a shard. It then tries once more in the same way.
            votes = votes.filter(|_| attempt == 2 && knows_leaders && children.is_empty());
            if readers == Readers::Leaders && votes.is_none() {
                if Instant::now() + RETRY_PAUSE >= self.give_up {
                    break;
                }
                tokio::time::sleep(RETRY_PAUSE).await;
            }
            readers = Readers::Leaders;
            session = None;
            route = self.leaders_of(&std::mem::take(&mut pending), attempt);
        }
        self.leave_out(pending, self.shards.len() + children.len(), missed).await;
    }

    /// Asks the nodes of a route at once. A node that is asked only for its votes delays no answer.
    async fn ask_route(
        &self,
        route: Route,
        (readers, votes): (Readers, Option<&Votes>),
        session: Option<&Session>,
        accept_incomplete: bool,
    ) -> Vec<NodeAnswer> {
        let ask = |(node, shards): (u64, Vec<u32>)| {
            let points = session.map(|session| session.points(&shards)).unwrap_or_default();
            self.ask(node, Asked { shards, points, readers, accept_incomplete, with_votes: votes.is_some() }, votes)
        };
        let voters = votes.map(|_| other_voters(&self.cover.meta, &route)).unwrap_or_default();
        let mut voting = join_all(voters.into_iter().map(|node| ask((node, Vec::new()))).collect::<Vec<_>>());
        let mut answers = join_all(route.into_iter().map(ask).collect::<Vec<_>>());
        tokio::select! {
            biased;
            answers = &mut answers => answers,
            _ = &mut voting => answers.await,
        }
    }

    /// A large query needs the cores, memory and caches of all leaders. A small one goes to the fewest nodes, unless their
    /// confirmations would take more calls.
    fn first_route(&self) -> (Readers, Route, Option<Votes>) {
        if self.slot.is_some() {
            return (Readers::Leaders, self.leaders_of(&self.shards, 1), None);
        }
        if self.cover.meta.nodes.len() == 1 {
            return (Readers::Leaders, Route::from([(self.scatter.context.node_id(), self.shards.clone())]), None);
        }
        // The queries of a session share their read points instead.
        let counts_votes = self.cover.meta.level >= Level::FOURTH && self.scatter.session.is_none();
        if (self.cover.beats_leaders || !counts_votes) && self.cover.readers() == Readers::Any && self.is_small() {
            return (Readers::Any, self.cover.route.clone(), None);
        }
        (Readers::Leaders, self.leaders_of(&self.shards, 1), counts_votes.then(|| Votes::new(&self.scatter.context)))
    }

    /// Judges by a few replicas of this node, because series are spread evenly over the shards.
    fn is_small(&self) -> bool {
        let Some(demand) = Demand::from_fragment(&self.fragment) else { return false };
        let me = Some(NodeId(self.scatter.context.node_id()));
        let handles = self.scatter.context.handles();
        // Leaders have answered the earlier queries that seemed large, so their indexes are in the cache.
        let led = handles.values().filter(|handle| handle.group.leader_node() == me);
        let mut views: Vec<_> = led.take(SHARDS_SAMPLED).map(ShardHandle::view).collect();
        if views.is_empty() {
            let current = handles.values().filter(|handle| handle.group.has_caught_up());
            views.extend(current.take(SHARDS_SAMPLED).map(ShardHandle::view));
        }
        let sampled = views.len() as u64;
        let work = demand.narrow(&self.ctx.tenant, &mut views).and_then(|cost| cost.work.checked_div(sampled));
        work.is_some_and(|work| work.saturating_mul(self.shards.len() as u64) <= Cost::SMALL_WORK_MAX)
    }

    fn leaders_of(&self, shards: &[u32], attempt: u32) -> Route {
        let mut route = Route::new();
        for shard in shards {
            route.entry(self.scatter.context.leader_of(*shard, attempt).unwrap_or(0)).or_default().push(*shard);
        }
        route
    }

    /// Reports the shards that are given up, of `shards_count` that were asked.
    async fn leave_out(&self, shards: Vec<u32>, shards_count: usize, mut missed: Missed) {
        let nothing = shards.len() == shards_count;
        for shard in shards {
            let account = missed.account(shard, &self.me);
            if self.ctx.strict {
                return self.send(Err(Error::ShardMissing(account.into()))).await;
            }
            if nothing {
                return self.send(Err(Error::NoShard { shards_count, first: account.into() })).await;
            }
            self.send(Ok(Item::ShardDone(account))).await;
        }
    }

    fn out(&self) -> Out<'_> {
        Out { tx: &self.tx, strict: self.ctx.strict, session: self.scatter.session.as_deref() }
    }

    async fn send(&self, item: Result<Item>) {
        self.out().send(item).await;
    }

    async fn ask(&self, node: u64, asked: Asked, votes: Option<&Votes>) -> NodeAnswer {
        if node == 0 {
            return again(None, asked.shards, "no leader is known");
        }
        let reply_bytes_max = self.scatter.context.budget.shares.query;
        let limits = FragmentLimits::new(reply_bytes_max, self.ctx.deadline, self.ctx.memory.clone())
            .restricted(self.ctx.restriction());
        let name: Arc<str> = self.scatter.context.node_name(node).into();
        let mut replies = if node == self.scatter.context.node_id() {
            let fragment = self.fragment.clone();
            self.scatter.local(fragment, self.ctx.tenant.clone(), asked.clone(), limits)
        } else {
            match Box::pin(self.remote(node, &asked, &limits)).await {
                Ok(replies) => replies,
                Err(error) => return again(Some(name), asked.shards, &error.to_string()),
            }
        };
        if let Some(votes) = votes
            && !votes.confirm(&mut replies).await
        {
            return again(Some(name), asked.shards, "no majority has confirmed its leader");
        }
        if asked.shards.is_empty() {
            return NodeAnswer::default();
        }
        let replies = match asked.readers {
            Readers::Leaders => replies,
            Readers::Any => {
                tentative(replies, FOLLOWER_TIMEOUT.min(self.give_up.saturating_duration_since(self.started) / 2))
            }
        };
        self.out().forward(replies, asked.shards, name).await
    }

    async fn remote(
        &self,
        node: u64,
        asked: &Asked,
        limits: &FragmentLimits,
    ) -> std::result::Result<BoxStream<'static, Result<Reply>>, PeerError> {
        let mut client = self.scatter.context.peers.client(node)?;
        let patience = self.ctx.deadline.saturating_duration_since(Instant::now().into_std());
        let mut restriction = Vec::new();
        limits.restriction.iter().for_each(|only| only.encode(&mut restriction));
        let mut request = tonic::Request::new(proto::FragmentRequest {
            to: self.scatter.context.peers.to(node),
            tenant: self.ctx.tenant.to_string(),
            language: u32::from(self.fragment.language as u8),
            payload: if asked.shards.is_empty() { Default::default() } else { self.fragment.payload.clone() },
            shards: asked.shards.clone(),
            timeout_ms: patience.as_millis() as u64,
            reply_bytes_max: limits.reply_bytes_max,
            accept_incomplete: asked.accept_incomplete,
            any_replica: asked.readers == Readers::Any,
            points: if self.cover.readers() == Readers::Any { asked.points.clone() } else { Vec::new() },
            is_for_rules: self.ctx.memory.is_for_rules(),
            payer: (*self.ctx.memory.tenant() != self.ctx.tenant).then(|| self.ctx.memory.tenant().to_string()),
            with_votes: asked.with_votes,
            restriction: restriction.into(),
        });
        self.scatter.sent.fetch_add(1, Ordering::Relaxed);
        request.set_timeout(patience);
        let begin = if asked.readers == Readers::Any { FOLLOWER_OPEN_TIMEOUT } else { OPEN_PATIENCE };
        let begin = begin.min(self.give_up.saturating_duration_since(Instant::now()));
        let call = async move { answer(begin, client.run_fragment(request)).await };
        let stream = if asked.shards.is_empty() {
            // A query drops the votes that it has not needed. That would reset the stream, and h2 closes a connection after 1,024
            // late frames for such streams. So a task reads each answer to its end.
            let read = async move {
                let replies = call.await?.take_until(tokio::time::sleep(OPEN_PATIENCE));
                Ok::<Vec<_>, PeerError>(replies.collect().await)
            };
            futures::stream::iter(tokio::spawn(read).await.map_err(|_| PeerError::Silent)??).left_stream()
        } else {
            call.await?.right_stream()
        };
        let memory = self.ctx.memory.clone();
        let mut window = memory.open();
        let mut received = 0_usize;
        let take = move |reply: std::result::Result<proto::FragmentReply, tonic::Status>| {
            match Reply::from_proto(reply.map_err(|s| Error::Io(std::io::Error::other(PeerError::from(s))))?)? {
                Reply::Frame(frame) => {
                    received += frame.len();
                    // The rest of a large answer fills the window of its stream whenever the engine pauses.
                    if received > STREAM_WINDOW_BYTES as usize {
                        window.set(u64::from(STREAM_WINDOW_BYTES))?;
                    }
                    // Charged until the engine has taken it apart.
                    Ok(Reply::Frame(memory::hold(&memory, frame)?))
                }
                other => Ok(other),
            }
        };
        Ok(stream.map(take).boxed())
    }
}

fn again(node: Option<Arc<str>>, shards: Vec<u32>, reason: &str) -> NodeAnswer {
    let again = shards.into_iter().map(|s| (s, None, reason.to_owned())).collect();
    NodeAnswer { node, again, ..NodeAnswer::default() }
}
