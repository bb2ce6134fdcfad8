//! Runs a fragment over the replicas of this node, for its own queries and for those of other nodes.
use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use futures::stream::BoxStream;
use tokio::sync::mpsc;
use trine_query::fragment::{Fragment, FragmentLimits, Sink};
use trine_query::promql::{Cost, Demand};
use trine_query::slots::{Task, Turn};
use trine_query::{Error, Result, run_fragment};
use trine_raft::{Claim, Readers};
use trine_store::shard::ShardView;

use super::cold::{self, ColdPart, HELD_BYTES_MAX};
use super::damage::{Watch, without_lost};
use super::inline::{self, Work};
use super::{ClusterScatter, FRAMES_QUEUED, Reply, driven};
use crate::host::clock::unix_ns;
use crate::meta::Setting;
use crate::shard::ShardHandle;

/// Shards that a node is asked for.
#[derive(Clone, Debug)]
pub(crate) struct Asked {
    pub(crate) shards: Vec<u32>,
    /// For each shard, a read point that the query has already, or 0. May be empty.
    pub(crate) points: Vec<u64>,
    pub(crate) readers: Readers,
    /// Answer without what damaged blocks hold, and say so.
    pub(crate) accept_incomplete: bool,
    /// The asking node confirms the leaders, by the votes that each node reports first.
    pub(crate) with_votes: bool,
}

type Replies = Vec<Result<Reply>>;

/// The shards of a fragment, before it runs.
struct Taken {
    views: Vec<Arc<ShardView>>,
    /// One for each view. They are sent after the frames.
    done: Replies,
    refused: Replies,
}

impl ClusterScatter {
    /// Runs a fragment over this node's shards of the list.
    pub(crate) fn local(
        &self,
        fragment: Fragment,
        tenant: Arc<str>,
        asked: Asked,
        limits: FragmentLimits,
    ) -> BoxStream<'static, Result<Reply>> {
        let (tx, rx) = mpsc::channel(FRAMES_QUEUED);
        driven(self.clone().run_local(fragment, tenant, asked, limits, tx), rx)
    }

    async fn run_local(
        self,
        fragment: Fragment,
        tenant: Arc<str>,
        asked: Asked,
        limits: FragmentLimits,
        tx: mpsc::Sender<Replies>,
    ) {
        let handles = self.context.handles();
        let mut claims = Vec::new();
        if let Some(multi) = self.context.multi.get().filter(|_| asked.with_votes) {
            claims.extend(asked.shards.iter().map(|shard| handles.get(shard)?.group.claim()));
            if tx.send(vec![Ok(Reply::Votes(multi.report_votes(claims.iter().flatten())))]).await.is_err() {
                return;
            }
        }
        let Taken { mut views, mut done, refused } = self.take_views(&handles, &asked, &claims).await;
        if (!refused.is_empty() && tx.send(refused).await.is_err()) || views.is_empty() {
            return;
        }
        if asked.accept_incomplete {
            let mut missing;
            (views, missing) = without_lost(views);
            for reply in &mut done {
                if let Ok(Reply::Done { shard, incomplete, .. }) = reply {
                    *incomplete = missing.remove(shard);
                }
            }
        }
        let cost = Demand::from_fragment(&fragment).and_then(|demand| demand.narrow(&tenant, &mut views));
        let watch = Watch::new(handles, &views);
        let limits = limits.with_helpers(self.helpers.clone()).with_segments(self.segments.clone()).at(unix_ns());
        // A fragment that still waits for a thread never begins, one that runs ends at its next look.
        let _waiting = limits.stop.on_drop();
        let closing = match self.execute(Arc::new((fragment, tenant, views, limits)), cost, &asked, &tx).await {
            Ok(cold) => cold.add_to(done),
            Err(error) => match watch.explains(&error) {
                Some(met) => vec![Ok(Reply::Damage { hopeless: met.hopeless, reason: met.reason })],
                None => vec![Err(error)],
            },
        };
        // The query may have ended.
        drop(tx.send(closing).await);
    }

    /// Takes the view of each replica that has reached a read point of the query (P2). A shard with a reported claim needs
    /// no confirmation here.
    async fn take_views(&self, handles: &BTreeMap<u32, ShardHandle>, asked: &Asked, claims: &[Option<Claim>]) -> Taken {
        let count = asked.shards.len();
        let mut taken =
            Taken { views: Vec::with_capacity(count), done: Vec::with_capacity(count), refused: Vec::new() };
        let mut here = Vec::with_capacity(count);
        let mut unconfirmed = Vec::with_capacity(count);
        for (nth, &shard) in asked.shards.iter().enumerate() {
            let Some(handle) = handles.get(&shard) else {
                taken.refused.push(Ok(Reply::NotLeader { shard, leader: None }));
                continue;
            };
            let point = match claims.get(nth) {
                Some(Some(claim)) => Some(claim.read_point().await),
                _ => asked.points.get(nth).copied().filter(|point| *point > 0 && handle.view().position >= *point),
            };
            if point.is_none() {
                unconfirmed.push(handle.group.id());
            }
            here.push((handle, point));
        }
        let confirmed = match self.context.multi.get().filter(|_| !unconfirmed.is_empty()) {
            Some(multi) => multi.read_points(&unconfirmed, asked.readers).await,
            None => Vec::new(),
        };
        let mut confirmed = confirmed.into_iter();
        let me = self.context.node_id();
        for (handle, point) in here {
            let ShardHandle { shard, replica, .. } = *handle;
            let view = handle.view();
            // Raft may have confirmed a replica that has just replaced the one of this handle.
            let is_current = point.or_else(|| confirmed.next()?.ok()).is_some_and(|point| view.position >= point);
            if is_current && (view.share().is_none() || !view.is_splitting()) {
                let children = view.children();
                taken.done.push(Ok(Reply::Done {
                    shard,
                    replica,
                    position: view.position,
                    incomplete: None,
                    children,
                    fetched: Default::default(),
                }));
                taken.views.push(view);
            } else {
                // A leader that is splitting names itself, so that the asking node comes again in a moment.
                let leader = handle.group.leader_node().map(|node| node.0).filter(|node| is_current || *node != me);
                taken.refused.push(Ok(Reply::NotLeader { shard, leader }));
            }
        }
        taken
    }

    /// Runs a fragment on this thread or on the pool, and sends its frames.
    async fn execute(
        &self,
        work: Arc<Work>,
        cost: Option<Cost>,
        asked: &Asked,
        tx: &mpsc::Sender<Replies>,
    ) -> Result<ColdPart> {
        let (slots, memory) = (&self.context.query_slots, &work.3.memory);
        let payer = self.queue.as_ref().unwrap_or(memory.tenant());
        let small = cost.filter(|cost| inline::fits(*cost));
        if let Some(cost) = small
            && let Some(slot) = slots.free_slot(payer, memory)
            && let Some((ran, frames)) = inline::run(cost, slot, work.clone()).await
        {
            ran?;
            return send_all(tx, frames).await.map(|()| ColdPart::default());
        }
        let cold = self.context.cold.is_used().then(|| {
            let outage = self.context.cold.outages().values().next().filter(|_| asked.accept_incomplete).cloned();
            (self.context.meta().setting(Setting::TierQueryBytes), outage)
        });
        let job = Job { work: work.clone(), cold, tx: tx.clone() };
        let task = if small.is_some() { Task::SmallFragment } else { Task::Fragment };
        match slots.run(payer, memory, task, move |turn| job.run(turn)).await {
            Ok((part, frames)) => send_all(tx, frames).await.map(|()| part),
            Err(Error::Overloaded { reason }) => {
                let node = self.context.node_name(self.context.node_id());
                Err(Error::Overloaded { reason: format!("{reason} (node {node})") })
            }
            Err(error) => Err(error),
        }
    }
}

async fn send_all(tx: &mpsc::Sender<Replies>, frames: Vec<Bytes>) -> Result<()> {
    if frames.is_empty() {
        return Ok(());
    }
    let replies: Replies = frames.into_iter().map(Reply::Frame).map(Ok).collect();
    tx.send(replies).await.map_err(|_| Error::Canceled)
}

/// A fragment on a blocking thread.
struct Job {
    work: Arc<Work>,
    /// With a tier: the bytes that it may fetch, and a known outage.
    cold: Option<(u64, Option<String>)>,
    tx: mpsc::Sender<Replies>,
}

impl Job {
    /// Also returns the frames that it has not sent.
    fn run(&self, turn: &Arc<Turn>) -> Option<Result<(ColdPart, Vec<Bytes>)>> {
        if turn.is_trial() {
            // An error of the query itself comes again in the second run.
            return self.try_once(turn).ok().map(Ok);
        }
        let mut sink = |frame: Bytes| -> Result<()> {
            let room = turn.wait_for_reader(self.work.3.stop.deadline, self.tx.reserve())?;
            room.map_err(|_| Error::Canceled)?.send(vec![Ok(Reply::Frame(frame))]);
            Ok(())
        };
        Some(self.scan(&self.work, turn, &mut sink).map(|part| (part, Vec::new())))
    }

    /// Sends nothing and has no helpers, so that a failure leaves no trace.
    fn try_once(&self, turn: &Arc<Turn>) -> Result<(ColdPart, Vec<Bytes>)> {
        let (fragment, tenant, views, limits) = &*self.work;
        let alone = (fragment.clone(), tenant.clone(), views.clone(), limits.trying(limits.read_samples_max));
        let (mut frames, mut bytes) = (Vec::new(), 0);
        let part = self.scan(&alone, turn, &mut |frame: Bytes| {
            bytes += frame.len();
            frames.push(frame);
            if bytes > HELD_BYTES_MAX { Err(Error::Canceled) } else { Ok(()) }
        })?;
        Ok((part, frames))
    }

    fn scan(&self, work: &Work, turn: &Arc<Turn>, sink: &mut Sink<'_>) -> Result<ColdPart> {
        let (fragment, tenant, views, limits) = work;
        match &self.cold {
            Some((bytes_max, outage)) => cold::run(work, turn.clone(), *bytes_max, outage.clone(), sink),
            None => run_fragment(fragment, tenant, views, limits, sink).map(|()| ColdPart::default()),
        }
    }
}
