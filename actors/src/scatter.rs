//! The way of a query: one fragment to each node that answers for some shards, frames back as they are made.
mod accounts;
mod cold;
pub(crate) mod cover;
mod damage;
mod inline;
mod local;
mod missed;
mod pool;
mod reply;
mod session;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use tokio::time::Instant;

use futures::StreamExt;
use futures::future::join_all;
use futures::stream::BoxStream;
use tokio::sync::mpsc;
use trine_query::fragment::filter::Filter;
use trine_query::fragment::{Fragment, FragmentLimits, Language};
use trine_query::promql::{Cost, Demand, SegmentCache};
use trine_query::scatter::{Item, QueryContext, Scatter, ShardAnswer};
use trine_query::{Error, Result, memory};
use trine_raft::{NodeId, Readers};
use trine_store::model::{Slot, slot_of_trace};
use trine_store::slots::SlotRange;

use crate::context::NodeContext;
use crate::error::PeerError;
use crate::meta::Setting;
use crate::rpc::{answer, proto};
use crate::shard::ShardHandle;
use accounts::{Checklist, accounted};
use cover::{Cover, Covers, Route};
use damage::Patience;
pub(crate) use local::Asked;
use missed::{Missed, give_up, not_leading};
use pool::QueryPool;
pub(crate) use reply::Reply;
use session::Session;

/// Fragments that may wait for the query pool, for each of the node's pool threads.
const QUERIES_WAITING: usize = 64;
/// Frames between the pool and whoever reads them, each at most about 1 MiB.
const FRAMES_QUEUED: usize = 8;
/// A node's frames are held back up to this many bytes, so that a node that dies before can be asked again.
const HELD_BYTES: usize = 4 << 20;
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

/// The cluster as the query engines see it.
#[derive(Clone)]
pub(crate) struct ClusterScatter {
    context: Arc<NodeContext>,
    /// Pool of the queries, so that neither they nor the shards starve the others.
    pool: QueryPool,
    pub(crate) segments: SegmentCache,
    covers: Arc<Covers>,
    session: Option<Arc<Session>>,
}

impl ClusterScatter {
    pub(crate) fn new(context: Arc<NodeContext>) -> Self {
        let threads = context.config.pool_threads;
        let pool = QueryPool::new(threads * 2, threads * QUERIES_WAITING, threads);
        let segments = SegmentCache::new(context.budget.shares.segments);
        Self { context, pool, segments, covers: Arc::default(), session: None }
    }

    /// The same for queries that share their read points. They see every write that was acknowledged before this call.
    pub(crate) fn as_of_now(&self) -> Self {
        Self { session: Some(Arc::new(Session::new(self.covers.get(&self.context)))), ..self.clone() }
    }
}

impl Scatter for ClusterScatter {
    fn scatter(&self, ctx: &QueryContext, fragment: Fragment) -> BoxStream<'static, Result<Item>> {
        self.scatter_to(None, ctx, fragment)
    }

    fn scatter_trace(&self, ctx: &QueryContext, id: &[u8; 16], fragment: Fragment) -> BoxStream<'static, Result<Item>> {
        self.scatter_to(Some(slot_of_trace(&ctx.tenant, id)), ctx, fragment)
    }

    /// The setting needs feature level 3, so no node ignores the sets.
    fn check_filters(&self, first: &Filter) -> Result<()> {
        if self.context.meta().setting(Setting::QueryAcrossSignals) == 1 {
            return Ok(());
        }
        let remedy = "`trine admin settings set query.across_signals=true` turns it on";
        Err(Error::Parse { message: format!("the filter {} is turned off; {remedy}", first.language.label()) })
    }
}

impl ClusterScatter {
    fn scatter_to(
        &self,
        slot: Option<Slot>,
        ctx: &QueryContext,
        fragment: Fragment,
    ) -> BoxStream<'static, Result<Item>> {
        let cover = self.session.as_ref().map_or_else(|| self.covers.get(&self.context), |s| s.cover.clone());
        let mut shards = cover.shards.clone();
        if let Some(owner) = slot.map(|slot| cover.meta.shard_of(slot)) {
            // Before the cluster exists, there is none.
            shards.retain(|shard| *shard == owner);
        }
        let (tx, rx) = mpsc::channel(FRAMES_QUEUED);
        let started = Instant::now();
        let me: Arc<str> = self.context.node_name(self.context.node_id()).into();
        let drive = Drive {
            scatter: self.clone(),
            ctx: ctx.clone(),
            fragment,
            me: me.clone(),
            cover,
            shards: shards.clone(),
            slot,
            started,
            give_up: give_up(started, ctx.deadline.into()),
            tx,
        };
        accounted(driven(drive.run(), rx), shards, me, ctx.strict)
    }
}

/// Returns the items that `work` sends in batches, and drives it as they are asked for: a query needs no task beside the
/// one that waits for it, and ends with it.
fn driven<T: Send + 'static>(
    work: impl Future<Output = ()> + Send + 'static,
    mut batches: mpsc::Receiver<Vec<T>>,
) -> BoxStream<'static, T> {
    let mut work = Some(Box::pin(work));
    // The work comes first. With a receiver that waits already, the task would wake itself, and tokio another thread.
    let next = move |cx: &mut Context<'_>| {
        if work.as_mut().is_some_and(|work| work.as_mut().poll(cx).is_ready()) {
            work = None;
        }
        batches.poll_recv(cx)
    };
    futures::stream::poll_fn(next).flat_map(futures::stream::iter).boxed()
}

/// One scatter in progress. Ends when all shards have answered or nobody listens any more.
struct Drive {
    scatter: ClusterScatter,
    ctx: QueryContext,
    fragment: Fragment,
    /// Name of this node.
    me: Arc<str>,
    cover: Arc<Cover>,
    /// Sorted.
    shards: Vec<u32>,
    /// The only slot that the query needs.
    slot: Option<Slot>,
    started: Instant,
    /// From here on shards that have not answered are left out.
    give_up: Instant,
    tx: mpsc::Sender<Vec<Result<Item>>>,
}

/// Result of one node for its shards.
#[derive(Debug, Default)]
struct NodeAnswer {
    /// The node's name; none when no node could be asked.
    node: Option<Arc<str>>,
    /// Ask again: (shard, leader if known, why).
    again: Vec<(u32, Option<u64>, String)>,
    /// Shards that splits of those which have answered have made, with their slots.
    children: Vec<(u32, SlotRange)>,
    /// The node has met a damaged block; whether waiting for its healing is hopeless.
    damage: Option<bool>,
    /// The whole query is over: an error of the fragment, or nobody listens.
    over: bool,
}

impl Drive {
    /// Ends early once nobody listens or the deadline has passed: dropping the asks cancels the fragments.
    async fn run(self) {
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
        let (mut readers, mut route) = self.first_route();
        for attempt in 2.. {
            let accept_incomplete = patience.accept_incomplete();
            let asks = route.into_iter().map(|(node, shards)| {
                let points = session.map(|session| session.points(&shards)).unwrap_or_default();
                self.ask(node, Asked { shards, points, readers, accept_incomplete })
            });
            let asks: Vec<_> = asks.collect();
            for answer in join_all(asks).await {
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
                    missed.note(shard, answer.node.as_deref().filter(|_| is_of_leader), reason);
                    pending.push(shard);
                }
            }
            if pending.is_empty() {
                return;
            }
            pending.sort_unstable();
            pending.dedup();
            if readers == Readers::Leaders {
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

    /// Chooses the fewest nodes for a small query. Any other one needs the cores, memory and caches of all leaders.
    fn first_route(&self) -> (Readers, Route) {
        if self.slot.is_none() && self.cover.meta.nodes.len() == 1 {
            (Readers::Leaders, Route::from([(self.scatter.context.node_id(), self.shards.clone())]))
        } else if self.slot.is_none() && self.cover.readers() == Readers::Any && self.is_small() {
            (Readers::Any, self.cover.route.clone())
        } else {
            (Readers::Leaders, self.leaders_of(&self.shards, 1))
        }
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

    async fn ask(&self, node: u64, asked: Asked) -> NodeAnswer {
        if node == 0 {
            return again(None, asked.shards, "no leader is known");
        }
        let reply_bytes_max = self.scatter.context.budget.shares.query;
        let limits = FragmentLimits::new(reply_bytes_max, self.ctx.deadline, self.ctx.memory.clone());
        let name: Arc<str> = self.scatter.context.node_name(node).into();
        let replies = if node == self.scatter.context.node_id() {
            let fragment = self.fragment.clone();
            self.scatter.local(fragment, self.ctx.tenant.clone(), asked.clone(), limits)
        } else {
            match Box::pin(self.remote(node, &asked, &limits)).await {
                Ok(replies) => replies,
                Err(error) => return again(Some(name), asked.shards, &error.to_string()),
            }
        };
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
        let mut request = tonic::Request::new(proto::FragmentRequest {
            to: self.scatter.context.peers.to(node),
            tenant: self.ctx.tenant.to_string(),
            language: u32::from(self.fragment.language as u8),
            payload: self.fragment.payload.clone(),
            shards: asked.shards.clone(),
            timeout_ms: patience.as_millis() as u64,
            reply_bytes_max: limits.reply_bytes_max,
            accept_incomplete: asked.accept_incomplete,
            any_replica: asked.readers == Readers::Any,
            points: if self.cover.readers() == Readers::Any { asked.points.clone() } else { Vec::new() },
        });
        request.set_timeout(patience);
        let begin = if asked.readers == Readers::Any { FOLLOWER_OPEN_TIMEOUT } else { OPEN_PATIENCE };
        let begin = begin.min(self.give_up.saturating_duration_since(Instant::now()));
        let stream = answer(begin, client.run_fragment(request)).await?;
        let memory = self.ctx.memory.clone();
        let take = move |reply: std::result::Result<proto::FragmentReply, tonic::Status>| {
            match Reply::from_proto(reply.map_err(|s| Error::Io(std::io::Error::other(PeerError::from(s))))?)? {
                // Charged until the engine has taken it apart.
                Reply::Frame(frame) => Ok(Reply::Frame(memory::hold(&memory, frame)?)),
                other => Ok(other),
            }
        };
        Ok(stream.map(take).boxed())
    }
}

/// Ends the replies of followers early if they fail, are late, or are too long to be held back. Their leaders are asked then.
fn tentative(replies: BoxStream<'static, Result<Reply>>, timeout: Duration) -> BoxStream<'static, Result<Reply>> {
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
struct Out<'d> {
    tx: &'d mpsc::Sender<Vec<Result<Item>>>,
    strict: bool,
    session: Option<&'d Session>,
}

impl Out<'_> {
    async fn send(&self, item: Result<Item>) {
        // Nobody may be listening any more: the next look at the channel ends the work.
        drop(self.tx.send(vec![item]).await);
    }

    /// Passes a node's replies on. Until [`HELD_BYTES`] are exceeded they are held back, so that a node that dies can
    /// be asked again without a frame arriving twice; beyond, its shards are reported missing instead.
    async fn forward(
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

fn again(node: Option<Arc<str>>, shards: Vec<u32>, reason: &str) -> NodeAnswer {
    let again = shards.into_iter().map(|s| (s, None, reason.to_owned())).collect();
    NodeAnswer { node, again, ..NodeAnswer::default() }
}

/// Language of a fragment from another node.
pub(crate) fn language_of(number: u32) -> Option<Language> {
    u8::try_from(number).ok().and_then(Language::from_u8)
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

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

    /// What is passed on of a node's replies: frames and shards, and the shards that are to be asked for again.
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
                Item::Frame(_) => frames += 1,
                Item::ShardDone(account) => shards.push(account.shard),
            }
        }
        (frames, shards, answer.again.into_iter().map(|(shard, ..)| shard).collect())
    }

    #[tokio::test(start_paused = true)]
    async fn a_follower_that_hangs_fails_or_sends_much_leaves_its_shards_to_the_leaders() {
        let of_follower = |replies: Vec<Result<Reply>>| {
            let hanging = futures::stream::iter(replies).chain(futures::stream::pending());
            forwarded_stream(tentative(hanging.boxed(), FOLLOWER_TIMEOUT))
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
