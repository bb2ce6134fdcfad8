//! Companions and the audit trail share their blocks with data of another retention. They must not make the expiry of these blocks expensive.
use std::sync::Arc;

use trine_store::limits::Cutoffs;
use trine_store::model::tenant::Companion;
use trine_store::rows::{Block, RowScan, RowsView};
use trine_store::shard::{CompactRequest, ShardView};

/// A remnant has at most this part of its block's bytes.
const PART_MAX: u64 = 4;

/// Leaves out the tables of usage, because their expiry is not worth a rewrite.
pub(super) fn without_usage<'t>(times: &[(&'t str, i64, i64)]) -> Vec<(&'t str, i64, i64)> {
    times.iter().copied().filter(|(tenant, ..)| !tenant.ends_with(Companion::Usage.suffix())).collect()
}

/// The cold inputs of which only small sections remain. A merge reads just these sections from the bucket.
pub(super) fn remnants(view: &ShardView, request: &CompactRequest, cutoffs: &Cutoffs) -> Vec<Arc<Block>> {
    let cold = view.logs.blocks.iter().chain(&view.traces.blocks).filter(|block| block.is_cold());
    let inputs = cold.filter(|block| request.inputs.iter().any(|file| file == block.name()));
    inputs.filter(|block| is_remnant(&unexpired(block, cutoffs), block.summary().bytes)).cloned().collect()
}

/// The tenants that have rows left, with the bytes of their sections.
fn unexpired<'b>(block: &'b Block, cutoffs: &Cutoffs) -> Vec<(&'b str, u64)> {
    let sections = block.tenant_times().zip(block.tenant_bytes());
    sections.filter(|((tenant, _, last), _)| *last >= cutoffs.of(tenant)).map(|(_, section)| section).collect()
}

fn is_remnant(left: &[(&str, u64)], block_bytes: u64) -> bool {
    let bytes: u64 = left.iter().map(|(_, bytes)| bytes).sum();
    bytes <= block_bytes / PART_MAX && !left.is_empty()
}

/// Reads a row of each remnant. A compaction that waited for the bucket would hold up all later ones of its shard.
pub(super) async fn are_readable(blocks: Vec<Arc<Block>>, cutoffs: Arc<Cutoffs>) -> bool {
    let is_readable = move |block: &Arc<Block>| {
        let view = RowsView { blocks: vec![block.clone()], ..RowsView::new(block.signal()) };
        unexpired(block, &cutoffs).into_iter().all(|(tenant, _)| {
            let scan = RowScan { batch_rows_max: 1, ..RowScan::new(tenant, i64::MIN, i64::MAX) };
            view.scan(&scan).is_ok_and(|mut rows| rows.next_batch().is_ok())
        })
    };
    blocks.is_empty() || tokio::task::spawn_blocking(move || blocks.iter().all(is_readable)).await.unwrap_or(false)
}

#[cfg(test)]
mod tests {
    use trine_store::shard::{Expiry, expiry};

    use super::*;

    #[test]
    fn a_remnant_is_small_but_not_empty() {
        assert!(is_remnant(&[("a~kept", 20), ("trine", 5)], 100));
        assert!(!is_remnant(&[("a~kept", 26)], 100) && is_remnant(&[("trine", 1)], 100));
        assert!(!is_remnant(&[], 100), "the footer is enough");
    }

    #[test]
    fn expired_tables_of_usage_cause_no_rewrite() {
        let cutoffs = Cutoffs::new(i64::MIN, [("~usage", 50), ("~kept", 50)]);
        for (name, expected) in [("a~usage", Expiry::Kept), ("a~kept", Expiry::Partly)] {
            let times = without_usage(&[("a", 0, 10), (name, 0, 10)]);
            assert_eq!(expiry(times.into_iter(), &cutoffs, 100), expected);
        }
    }
}
