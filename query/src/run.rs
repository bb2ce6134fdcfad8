//! Runs a fragment on a node, in the language that it is written in.
use std::sync::Arc;

use bytes::Bytes;
use trine_store::shard::ShardView;

use crate::error::Result;
use crate::fragment::{Fragment, FragmentLimits, Language, Sink, cutoff};
use crate::scatter::{Item, ShardAnswer};
use crate::{logql, memory, promql, reveal, traceql};

/// Runs a fragment over the views of one node's shards. Synchronous: call it on the read pool. Frames are at most about
/// 1 MiB each and charged until they are dropped; the order of frames is the language's own.
pub fn run_fragment(
    fragment: &Fragment,
    tenant: &str,
    shards: &[Arc<ShardView>],
    limits: &FragmentLimits,
    sink: &mut Sink<'_>,
) -> Result<()> {
    limits.stop.check()?;
    let _running = limits.memory.charge(memory::FRAGMENT_BYTES)?;
    crate::panics::provoke("fragment", &fragment.payload);
    let limits = &*limits.for_fragment(fragment)?;
    let revealed = reveal::views(fragment, shards)?;
    let shards = revealed.as_deref().unwrap_or(shards);
    let restricted: Option<Vec<Arc<ShardView>>> =
        limits.restriction.as_ref().map(|only| shards.iter().map(|view| Arc::new(view.restricted(only))).collect());
    let shards = restricted.as_deref().unwrap_or(shards);
    let mut held = |frame: Bytes| sink(memory::hold(&limits.memory, frame)?);
    match fragment.language {
        Language::PromQl => promql::local::run(&fragment.payload, tenant, shards, limits, &mut held),
        Language::LogQl => logql::local::run(&fragment.payload, tenant, shards, limits, &mut held),
        Language::TraceQl => traceql::local::run(fragment, tenant, shards, limits, &mut held),
    }?;
    cutoff::answer(fragment, tenant, shards).map_or(Ok(()), held)
}

/// Runs a fragment to its end, and returns the items that a node would send. For tests and benchmarks without a cluster.
pub fn fragment_items(
    fragment: &Fragment,
    tenant: &str,
    shards: &[Arc<ShardView>],
    limits: &FragmentLimits,
) -> Vec<Result<Item>> {
    let mut items = Vec::new();
    let ran = run_fragment(fragment, tenant, shards, limits, &mut |frame| {
        items.push(Ok(Item::Frame(frame)));
        Ok(())
    });
    match ran {
        Ok(()) => items.extend(shards.iter().map(|view| {
            let node = "here".into();
            Ok(Item::ShardDone(ShardAnswer {
                shard: view.shard,
                node,
                replica: 1,
                position: view.position,
                error: None,
                fetched: Default::default(),
            }))
        })),
        Err(error) => items.push(Err(error)),
    }
    items
}
