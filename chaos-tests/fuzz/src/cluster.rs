//! One shard in memory behind the surfaces and engines: what is written is applied and forgotten, what is read is fixed.
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use futures::stream::{self, BoxStream, StreamExt};
use trine_api::fake::Shard;
use trine_query::fragment::{Fragment, FragmentLimits};
use trine_query::run_fragment;
use trine_query::scatter::{Item, QueryContext, Scatter, ShardAnswer};
use trine_store::codec::Error;
use trine_store::shard::{PartOutcome, ShardView};

use crate::apply::Log;

/// What a query may hold: little, so that a query that asks for much is refused soon.
pub(crate) const QUERY_BYTES_MAX: u64 = 16 << 20;
/// Bytes that a fragment may send.
const REPLY_BYTES_MAX: u64 = 16 << 20;

/// Runs fragments over one view.
#[derive(Clone, Debug)]
pub(crate) struct Here(pub(crate) Arc<ShardView>);

impl Scatter for Here {
    fn scatter(&self, ctx: &QueryContext, fragment: Fragment) -> BoxStream<'static, trine_query::Result<Item>> {
        let limits = FragmentLimits::new(REPLY_BYTES_MAX, ctx.deadline, ctx.memory.clone());
        let mut items = Vec::new();
        let mut sink = |frame: Bytes| {
            items.push(Ok(Item::Frame(frame)));
            Ok(())
        };
        let run = run_fragment(&fragment, &ctx.tenant, std::slice::from_ref(&self.0), &limits, &mut sink);
        items.push(run.map(|()| Item::ShardDone(done(self.0.position))));
        stream::iter(items).boxed()
    }
}

/// Answers every fragment with the same frames.
#[derive(Clone, Debug)]
pub(crate) struct Said(pub(crate) Vec<Bytes>);

impl Scatter for Said {
    fn scatter(&self, _: &QueryContext, _: Fragment) -> BoxStream<'static, trine_query::Result<Item>> {
        let frames = self.0.clone().into_iter().map(|frame| Ok(Item::Frame(frame)));
        stream::iter(frames.chain([Ok(Item::ShardDone(done(1)))])).boxed()
    }
}

fn done(position: u64) -> ShardAnswer {
    ShardAnswer { node: "n1".into(), replica: 1, position, ..ShardAnswer::default() }
}

/// Applies each part to an empty shard of its own.
impl Shard for Here {
    fn apply(&mut self, part: &[u8]) -> Result<PartOutcome, Error> {
        Ok(Log::default().write(part).expect("parts that a surface made are applied"))
    }

    fn view(&mut self) -> Arc<ShardView> {
        self.0.clone()
    }
}

/// A shard that keeps its writes, to make the sample.
#[derive(Clone, Debug, Default)]
pub(crate) struct Kept(Arc<Mutex<Log>>);

impl Kept {
    pub(crate) fn log(&self) -> MutexGuard<'_, Log> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Shard for Kept {
    fn apply(&mut self, part: &[u8]) -> Result<PartOutcome, Error> {
        Ok(self.log().write(part).expect("parts of the sample are applied"))
    }

    fn view(&mut self) -> Arc<ShardView> {
        Arc::new(self.log().view())
    }
}
