//! Finds the tenants and counts of lost blocks. A block without a footer has the facts that the ledger knows as sealed,
//! and that no other block has.
use std::collections::BTreeMap;
use std::sync::Arc;

use crate::lost::{Contents, Holding, Loss, LossReason};
use crate::model::Signal;
use crate::shard::{CompactRequest, Ledger, OpenBlocks, ShardView};
use crate::{rows, tsdb};

/// Facts by tenant, as the ledger names it.
type Facts = BTreeMap<Box<str>, u64>;

/// Adds up the facts of blocks. Returns `None` if one of them has no footer.
fn sum(ledger: &Ledger, blocks: impl IntoIterator<Item = Contents>) -> Option<Facts> {
    let mut sum = Facts::new();
    for block in blocks {
        for (tenant, facts) in block.facts()?.into_iter().filter(|(_, facts)| *facts > 0) {
            *sum.entry(ledger.name_of(tenant).into()).or_default() += facts;
        }
    }
    Some(sum)
}

/// The sealed facts that are in none of the `others`.
fn remainder(ledger: &Ledger, signal: Signal, others: impl IntoIterator<Item = Contents>) -> Option<Facts> {
    let others = sum(ledger, others)?;
    let rows = ledger.rows().filter(|(_, of, _)| *of == signal);
    let left = rows.map(|(tenant, _, books)| (tenant, books.sealed.saturating_sub(*others.get(tenant).unwrap_or(&0))));
    Some(left.filter(|(_, facts)| *facts > 0).map(|(tenant, facts)| (tenant.into(), facts)).collect())
}

/// The contents of a block with these times, if the blocks without a footer have `lost_facts` together.
fn infer(remainder: Option<&Facts>, lost_facts: u64, times: (i64, i64)) -> Contents {
    // The empty name stands for tenants that the ledger does not tell apart.
    let exact = remainder.filter(|facts| !facts.contains_key("") && facts.values().sum::<u64>() == lost_facts);
    Contents(
        exact.map(|facts| facts.keys().map(|tenant| Holding { tenant: tenant.clone(), facts: None, times }).collect()),
    )
}

impl OpenBlocks {
    /// Tells the place holders their tenants. These blocks must be all that the ledger counts.
    pub(super) fn describe_lost(&mut self, ledger: &Ledger) {
        let lost_facts: u64 = self.metrics.iter().filter(|b| b.is_lost()).map(|b| b.summary().facts).sum();
        if lost_facts > 0 {
            let left =
                remainder(ledger, Signal::Metrics, self.metrics.iter().filter(|b| !b.is_lost()).map(|b| b.contents()));
            for block in self.metrics.iter_mut().filter(|b| b.is_lost()) {
                let summary = block.summary();
                let contents = infer(left.as_ref(), lost_facts, (summary.min_time, summary.max_time));
                *block = Arc::new(tsdb::Block::lost(block.name(), summary).holding(contents));
            }
        }
        for (signal, blocks) in [(Signal::Logs, &mut self.logs), (Signal::Traces, &mut self.traces)] {
            let lost_facts: u64 = blocks.iter().filter(|b| b.is_lost()).map(|b| b.summary().facts).sum();
            if lost_facts == 0 {
                continue;
            }
            let left = remainder(ledger, signal, blocks.iter().filter(|b| !b.is_lost()).map(|b| b.contents()));
            for block in blocks.iter_mut().filter(|b| b.is_lost()) {
                let summary = block.summary();
                let times = summary.min_time.zip(summary.max_time).unwrap_or((i64::MAX, i64::MIN));
                let contents = infer(left.as_ref(), lost_facts, times);
                *block = Arc::new(rows::Block::lost(block.name(), signal, summary).holding(contents));
            }
        }
    }
}

impl ShardView {
    /// The contents of all blocks of a signal, by name.
    pub fn contents(&self, signal: Signal) -> BTreeMap<&str, Contents> {
        match signal {
            Signal::Metrics => self.metrics.blocks.iter().map(|b| (b.name(), b.contents())).collect(),
            Signal::Logs => self.logs.blocks.iter().map(|b| (b.name(), b.contents())).collect(),
            Signal::Traces => self.traces.blocks.iter().map(|b| (b.name(), b.contents())).collect(),
        }
    }

    /// Counts the facts of a request's inputs without reading them. `ledger` is that of the view's manifest.
    ///
    /// Returns `None` if an input is gone, or if the request has only some of the blocks without a footer.
    pub fn loss(&self, ledger: &Ledger, request: &CompactRequest, reason: LossReason) -> Option<Loss> {
        let mut others = self.contents(request.signal);
        let inputs: Vec<Contents> =
            request.inputs.iter().map(|file| others.remove(file.as_str())).collect::<Option<_>>()?;
        let facts = sum(ledger, inputs).or_else(|| remainder(ledger, request.signal, others.into_values()))?;
        Some(Loss { reason, facts })
    }
}
