//! A replica's evicted blocks: those that compactions need back, and the change between a block's file and its outline.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use tokio::sync::oneshot;
use trine_store::limits::Cutoffs;
use trine_store::model::Signal;
use trine_store::shard::{BlockEntry, CompactRequest, Expiry, ShardView, expiry};

use super::error::WorkError;
use super::handle::ShardHandle;
use super::remnants::remnants;
use super::repair::PutIn;
use super::room::unit_of;

/// Time for which expired data may stay in a cold block. Most blocks expire as a whole before, without a request.
const REWRITE_AFTER_MS: i64 = 7 * 24 * 3_600_000;

/// The cold inputs that a compaction needs on the disk. The footer is enough for one that has expired as a whole.
pub(super) fn cold_inputs(view: &ShardView, request: &CompactRequest, cutoffs: &Cutoffs) -> Vec<String> {
    let cold = view.cold_times(request.signal);
    let is_read = |file: &&String| {
        cold.get(file.as_str()).into_iter().flatten().any(|(tenant, _, last)| *last >= cutoffs.of(tenant))
    };
    let in_bucket = remnants(view, request, cutoffs);
    let is_fetched = |file: &&String| in_bucket.iter().all(|block| block.name() != file.as_str());
    request.inputs.iter().filter(is_read).filter(is_fetched).cloned().collect()
}

/// Whether a cold block that has partly expired is worth a download. `now` has the signal's unit.
pub(super) fn is_worth_rewrite(
    view: &ShardView,
    entry: &BlockEntry,
    times: &[(&str, i64, i64)],
    cutoffs: &Cutoffs,
    now: i64,
) -> bool {
    let rows = if entry.signal == Signal::Logs { &view.logs } else { &view.traces };
    let facts = view.metrics.blocks.iter().filter(|b| b.name() == entry.file).flat_map(|b| b.tenant_facts());
    let facts = facts.chain(rows.blocks.iter().filter(|b| b.name() == entry.file).flat_map(|b| b.tenant_facts()));
    let gone: BTreeSet<&str> =
        times.iter().filter(|(tenant, _, last)| *last < cutoffs.of(tenant)).map(|times| times.0).collect();
    let freed: u64 = facts.filter(|(tenant, _)| gone.contains(tenant)).map(|(_, facts)| facts).sum();
    let later = |time: i64| time.saturating_add(REWRITE_AFTER_MS * unit_of(entry.signal));
    let delayed = times.iter().map(|&(tenant, first, last)| (tenant, later(first), later(last)));
    2 * freed >= entry.facts || expiry(delayed, cutoffs, later(now)) != Expiry::Kept
}

impl ShardHandle {
    pub(crate) fn has_cold_blocks(&self) -> bool {
        self.observed.manifest.load().blocks.iter().any(|entry| entry.cold.is_some())
    }

    /// The blocks that compactions need on this disk.
    pub(crate) fn needed_blocks(&self) -> BTreeSet<String> {
        let mut needed =
            if self.group.is_leader() { BTreeSet::clone(&self.observed.wanted.load()) } else { BTreeSet::new() };
        let view = self.view();
        for compaction in self.observed.pending.load().iter().filter(|noted| noted.loss.is_none()) {
            let cold = view.cold_times(compaction.request.signal);
            needed.extend(compaction.request.inputs.iter().filter(|file| !cold.contains_key(file.as_str())).cloned());
            needed.extend(cold_inputs(&view, &compaction.request, &compaction.cutoffs));
        }
        needed
    }

    /// Replaces a block's local file by `from`, which `entry` describes. Without `from`, it opens the file anew.
    pub(crate) async fn put_in(&self, entry: BlockEntry, from: Option<PathBuf>) -> Result<(), WorkError> {
        let (done, outcome) = oneshot::channel();
        self.addr.send(PutIn { entry, from, done }).await.map_err(|_| WorkError::Stopped)?;
        outcome.await.map_err(|_| WorkError::Replaced)?
    }

    /// Returns whether the manifest on disk has reached a round in time.
    pub(crate) async fn reach_round(&self, round: u64, timeout: Duration) -> bool {
        let mut sealed = self.sealed.clone();
        let reached = sealed.wait_for(|_| self.observed.manifest.load().objects.round >= round);
        tokio::time::timeout(timeout, reached).await.is_ok_and(|reached| reached.is_ok())
    }
}
