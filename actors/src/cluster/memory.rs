//! The use of each share of a node's memory budget. `docs/operations/sizing.md` explains them.
use trine_collect::discovery::kubernetes_bytes;
use trine_store::shard::ShardView;

use super::services::Services;
use crate::context::NodeContext;
use crate::ingest::generator;
use crate::rpc::proto::{MemoryShare, StatusReply};
use crate::shard::ShardHandle;

impl Services {
    /// The node's own status, with the use of its memory.
    pub(super) fn status(&self, context: &NodeContext) -> StatusReply {
        let (budget, shares, handles) = (&context.budget, &context.budget.shares, context.handles());
        let sum = |of: &dyn Fn(&ShardHandle) -> u64| handles.values().map(of).sum::<u64>();
        let facts_bytes = budget.facts_bytes();
        let series_bytes =
            sum(&|handle| handle.view().metrics.heads.last().map_or(0, |open| open.stats().series_bytes));
        let memory_shares = [
            ("series", series_bytes, Some(shares.series)),
            ("samples", budget.heads_bytes().saturating_sub(facts_bytes + series_bytes), Some(shares.series / 2)),
            ("heads", facts_bytes, Some(shares.heads_hard)),
            ("queries", budget.queries.held_bytes(), Some(shares.query)),
            ("block_cache", budget.block_cache.bytes() as u64, Some(shares.block_cache)),
            ("answer_cache", self.scatter.segments.bytes(), Some(shares.segments)),
            ("writes", budget.inflight_bytes(), Some(shares.inflight)),
            ("seals", budget.seals_bytes(), Some(shares.seals)),
            ("scraping", self.scraper.memory_bytes(), Some(shares.scrape)),
            ("discovery", kubernetes_bytes(), None),
            ("rules", budget.rules.total(), Some(shares.rules)),
            (
                "span_metrics",
                sum(&|handle| handle.observed().generator.load().bytes),
                Some(generator::bytes_limit(context)),
            ),
            ("block_lists", sum(&|handle| footer_bytes(&handle.view())), None),
        ];
        let share =
            |(name, used_bytes, max_bytes): (&str, _, _)| MemoryShare { name: name.into(), used_bytes, max_bytes };
        StatusReply { memory_shares: memory_shares.map(share).into(), ..crate::balancer::status::status(context) }
    }
}

/// Memory of the open blocks, each of which lists its tenants.
fn footer_bytes(view: &ShardView) -> u64 {
    let of_rows = view.logs.blocks.iter().chain(&view.traces.blocks).map(|block| block.memory_bytes());
    view.metrics.blocks.iter().map(|block| block.memory_bytes()).chain(of_rows).sum::<usize>() as u64
}
