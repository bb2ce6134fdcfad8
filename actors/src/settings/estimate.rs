//! Estimate of the disk space that a change of the settings frees.
use std::collections::BTreeMap;

use trine_store::limits::Cutoffs;
use trine_store::model::Signal;

use crate::context::NodeContext;
use crate::meta::SettingsChange;
use crate::shard::ShardHandle;

/// Bytes of the blocks on this node that a change would delete if it were in force now. Facts of a tenant count as evenly spread
/// over its time span in a block.
pub(crate) fn frees_bytes(context: &NodeContext, change: &SettingsChange) -> u64 {
    let meta = context.meta();
    let (Some(table), Some(now_ms)) = (&meta.settings, context.clocks.median_ms(meta.nodes_in_use())) else { return 0 };
    let (before, after) = (table.rows.ages(), table.rows.with(change).ages());
    let cutoffs = |signal| (before.cutoffs(signal, now_ms), after.cutoffs(signal, now_ms));
    let by_signal = Signal::ALL.map(cutoffs);
    let copies_max = table.rows.with(change).replication_factor();
    let of_shard = |(shard, handle): (&u32, &ShardHandle)| {
        let copies = meta.shards.get(shard).map_or(0, |record| record.replicas.len());
        of_replica(handle, &by_signal) + of_surplus(handle, copies, copies_max)
    };
    context.handles().iter().map(of_shard).sum()
}

/// Part of a replica's bytes that goes with the copies beyond `copies_max`. Each copy counts for as much.
fn of_surplus(handle: &ShardHandle, copies: usize, copies_max: usize) -> u64 {
    let bytes: u64 = handle.observed().manifest.load().blocks.iter().map(|block| block.whole().bytes).sum();
    bytes * copies.saturating_sub(copies_max) as u64 / copies.max(1) as u64
}

fn of_replica(handle: &ShardHandle, cutoffs: &[(Cutoffs, Cutoffs); Signal::ALL.len()]) -> u64 {
    let (manifest, view) = (handle.observed().manifest.load_full(), handle.view());
    let bytes: BTreeMap<&str, u64> = manifest.blocks.iter().map(|block| (&*block.file, block.whole().bytes)).collect();
    let of_block = |signal: Signal, file: &str, facts: BTreeMap<&str, u64>, times: Vec<(&str, i64, i64)>| {
        let (before, after) = &cutoffs[signal as usize - 1];
        let all = facts.values().sum::<u64>().max(1) as f64;
        let expired = times.into_iter().map(|(tenant, min, max)| {
            let of_tenant = facts.get(tenant).copied().unwrap_or(0) as f64;
            of_tenant * part_between((min, max), before.of(tenant), after.of(tenant))
        });
        (bytes.get(file).copied().unwrap_or(0) as f64 * expired.sum::<f64>() / all) as u64
    };
    let metrics = view.metrics.blocks.iter().map(|block| {
        of_block(Signal::Metrics, block.name(), block.tenant_facts().collect(), block.tenant_times().collect())
    });
    let rows = view.logs.blocks.iter().chain(&view.traces.blocks).map(|block| {
        of_block(block.signal(), block.name(), block.tenant_facts().collect(), block.tenant_times().collect())
    });
    metrics.chain(rows).sum()
}

/// Part of a time span (both ends inclusive) that lies from `from` on and before `to`.
fn part_between((min, max): (i64, i64), from: i64, to: i64) -> f64 {
    let (min, end) = (i128::from(min), i128::from(max) + 1);
    let (from, to) = (i128::from(from).max(min), i128::from(to).min(end));
    if to <= from || end <= min { 0.0 } else { (to - from) as f64 / (end - min) as f64 }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_the_change_expires_counts() {
        for (from, to, part) in [
            (i64::MIN, i64::MIN, 0.0),
            (i64::MIN, 100, 0.0),
            (i64::MIN, 150, 0.5),
            (125, 150, 0.25),
            (150, 125, 0.0),
            (i64::MIN, i64::MAX, 1.0),
            (200, 300, 0.0),
        ] {
            assert_eq!(part_between((100, 199), from, to), part, "{from} {to}");
        }
        assert_eq!(part_between((5, 5), 0, 6), 1.0);
    }
}
