//! The way of a query: one fragment to each node that answers for some shards, frames back as they are made.
mod accounts;
mod cold;
pub(crate) mod cover;
mod damage;
mod drive;
mod forward;
mod inline;
mod local;
mod missed;
mod reply;
mod serve;
mod session;
pub(crate) mod votes;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::Context;

use futures::StreamExt;
use futures::stream::BoxStream;
use tokio::sync::mpsc;
use tokio::time::Instant;
use trine_query::Result;
use trine_query::fragment::Fragment;
use trine_query::helpers::Helpers;
use trine_query::promql::SegmentCache;
use trine_query::scatter::{Item, QueryContext, Scatter};
use trine_store::model::{Slot, slot_of_trace};

use crate::context::NodeContext;
use crate::meta::Setting;
use accounts::accounted;
use cover::Covers;
use drive::Drive;
pub(crate) use local::Asked;
use missed::give_up;
pub(crate) use reply::Reply;
use session::Session;

/// Frames between the pool and whoever reads them, each at most about 1 MiB.
const FRAMES_QUEUED: usize = 8;

/// The cluster as the query engines see it.
#[derive(Clone)]
pub(crate) struct ClusterScatter {
    context: Arc<NodeContext>,
    helpers: Helpers,
    pub(crate) segments: SegmentCache,
    covers: Arc<Covers>,
    session: Option<Arc<Session>>,
    /// Shards that the request has given up already.
    left_out: Vec<u32>,
    /// Name under which local fragments take turns, in the place of their tenant's.
    queue: Option<Arc<str>>,
    /// Calls to other nodes.
    sent: Arc<AtomicU64>,
}

impl ClusterScatter {
    pub(crate) fn new(context: Arc<NodeContext>) -> Self {
        let helpers = Helpers::new(context.config.pool_threads);
        let segments = SegmentCache::new(context.budget.shares.segments);
        Self {
            context,
            helpers,
            segments,
            covers: Arc::default(),
            session: None,
            left_out: Vec::new(),
            queue: None,
            sent: Arc::default(),
        }
    }

    pub(crate) fn sent_count(&self) -> u64 {
        self.sent.load(Ordering::Relaxed)
    }

    /// The same for the scans of keep rules. They have seats of their own, because they ask other queries before their end.
    pub(crate) fn in_background(&self) -> Self {
        Self { queue: Some("<keep>".into()), ..self.clone() }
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

    fn without(&self, shards: &[u32]) -> Option<Arc<dyn Scatter>> {
        Some(Arc::new(Self { left_out: shards.to_vec(), ..self.clone() }))
    }

    /// The setting needs feature level 3, so no node ignores the sets.
    fn has_filters(&self) -> bool {
        self.context.meta().setting(Setting::QueryAcrossSignals) == 1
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
        // A strict query, such as that of a filter, must notice them.
        shards.retain(|shard| ctx.strict || !self.left_out.contains(shard));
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
