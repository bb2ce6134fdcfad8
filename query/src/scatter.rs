//! The way of an engine to the shards: one fragment to each node that answers for some, frames back as they are made.
use std::sync::Arc;

use bytes::Bytes;
use futures::future::BoxFuture;
use futures::stream::BoxStream;
use trine_store::index::Matcher;

pub use crate::completeness::{Completeness, ShardAnswer};
pub use crate::context::{QueryContext, Restrictions};
use crate::error::Result;
use crate::fragment::Fragment;
use crate::fragment::filter::{Filter, not_allowed};

/// What comes back from a scatter.
#[derive(Clone, Debug)]
pub enum Item {
    Frame(Bytes),
    ShardDone(ShardAnswer),
    /// A warning of the asking node for [`Completeness::note`].
    Note(String),
}

/// Implemented by the cluster in `actors`, and by tests over views in memory.
pub trait Scatter: Send + Sync + 'static {
    /// Sends `fragment` to the owners of all shards. The stream ends once every shard has answered, in part or whole: a
    /// missing shard is an [`Item::ShardDone`] with an error, and an `Err` only when `ctx.strict`, on the deadline, or for
    /// an error of the fragment itself. Dropping the stream cancels the work.
    fn scatter(&self, ctx: &QueryContext, fragment: Fragment) -> BoxStream<'static, Result<Item>>;

    /// The same for the owner of one trace, where that is known: a trace lives whole in one shard.
    fn scatter_trace(
        &self,
        ctx: &QueryContext,
        _id: &[u8; 16],
        fragment: Fragment,
    ) -> BoxStream<'static, Result<Item>> {
        self.scatter(ctx, fragment)
    }

    /// Whether several shards may hold samples of one series that satisfies all matchers. A query then fetches samples, and puts
    /// each series together before it evaluates it.
    fn splits_series(&self, _matchers: &[Matcher]) -> bool {
        false
    }

    /// A scatter that does not ask some shards. A request of many queries then waits only once for a missing shard.
    fn without(&self, _shards: &[u32]) -> Option<Arc<dyn Scatter>> {
        None
    }

    /// Whether filters across signals are turned on. Otherwise their reserved names are plain labels.
    fn has_filters(&self) -> bool {
        true
    }

    /// Fails if the request allows no filters across signals.
    fn check_filters(&self, _first: &Filter) -> Result<()> {
        Ok(())
    }

    /// Runs the inner queries of some filters over a closed range in Unix ns. Returns a scatter whose fragments carry their sets.
    fn resolve(self: Arc<Self>, _ctx: &QueryContext, filters: Vec<Filter>, _range_ns: (i64, i64)) -> Resolving<'_> {
        Box::pin(async move { Err(not_allowed(filters[0].language, "this request")) })
    }
}

pub type Resolving<'a> = BoxFuture<'a, Result<Arc<dyn Scatter>>>;

/// The scatter for a query that has these filters, and reads a closed range in Unix ns. A wrong filter is an error
/// only while filters are turned on.
pub(crate) async fn filtered(
    scatter: &Arc<dyn Scatter>,
    ctx: &QueryContext,
    filters: Result<Vec<Filter>>,
    range_ns: (i64, i64),
) -> Result<Arc<dyn Scatter>> {
    let filters = if scatter.has_filters() { filters? } else { Vec::new() };
    let Some(first) = filters.first() else { return Ok(scatter.clone()) };
    scatter.check_filters(first)?;
    scatter.clone().resolve(ctx, filters, range_ns).await
}
