//! The blocks of a cluster as a table: by shard, signal, window of time, and level of compaction.
use std::collections::BTreeMap;

use trine_protocol::admin::{AdminBlock, AdminBlockWindow, AdminBlocks, AdminCompaction, AdminShardBlocks};
use trine_store::model::Signal;

use super::{ReplicaBlocks, signal_of};
use crate::rpc::proto::{BlockRecord, ListBlocksReply, NotedCompaction};

const NS_PER_MS: i64 = 1_000_000;
/// Length of the windows in which blocks are shown that were not compacted for windows, if the settings have none.
const WINDOW_MS: u64 = 2 * 3_600_000;
/// Level of a sealed block.
const SEALED: u32 = 1;
/// Level of a block that was merged before its window was over.
const EARLY: u32 = 2;

/// The replies of one shard's replicas, each with the name of its node.
type Replies = Vec<(String, ListBlocksReply)>;

/// Makes the table of the replicas' replies, without `room`. `windows_ms` are the lengths of windows in the settings, rising.
pub fn block_table(replicas: Vec<ReplicaBlocks>, windows_ms: &[u64]) -> AdminBlocks {
    let mut table = AdminBlocks::default();
    for (shard, replies) in by_shard(replicas) {
        let Some((node, reply)) = best(&replies) else {
            table.silent_shards.push(shard);
            continue;
        };
        let pending =
            replies.iter().flat_map(|(node, reply)| reply.pending.iter().map(move |noted| compaction(node, *noted)));
        table.shards.push(AdminShardBlocks {
            shard,
            node: node.clone(),
            position: reply.position,
            tombstones: reply.tombstones,
            windows: windows(&reply.blocks, windows_ms),
            compactions: pending.collect(),
        });
    }
    table
}

/// Returns the blocks of one replica of each shard. Their times are in ms, whatever their signal.
pub fn distinct_blocks(replicas: Vec<ReplicaBlocks>) -> Vec<BlockRecord> {
    let shards = by_shard(replicas);
    shards.values().filter_map(|replies| best(replies)).flat_map(|(_, reply)| &reply.blocks).map(in_ms).collect()
}

fn by_shard(replicas: Vec<ReplicaBlocks>) -> BTreeMap<u32, Replies> {
    let mut shards = BTreeMap::<u32, Replies>::new();
    for ReplicaBlocks { shard, node, blocks } in replicas {
        shards.entry(shard).or_default().extend(blocks.ok().map(|reply| (node, reply)));
    }
    shards
}

/// The leader, if it answers, or else the replica that is furthest.
fn best(replies: &[(String, ListBlocksReply)]) -> Option<&(String, ListBlocksReply)> {
    replies.iter().max_by_key(|(_, reply)| (reply.leads, reply.position))
}

fn in_ms(record: &BlockRecord) -> BlockRecord {
    let units_per_ms = if signal_of(record.signal) == Some(Signal::Metrics) { 1 } else { NS_PER_MS };
    let ms = |time: i64| time.div_euclid(units_per_ms);
    BlockRecord { min_time: ms(record.min_time), max_time: ms(record.max_time), ..record.clone() }
}

fn signal_name(signal: u32) -> String {
    signal_of(signal).map_or("unknown", Signal::as_str).to_owned()
}

fn compaction(node: &str, noted: NotedCompaction) -> AdminCompaction {
    let NotedCompaction { index, signal, window_ms, inputs, ready } = noted;
    AdminCompaction {
        node: node.to_owned(),
        index,
        signal: signal_name(signal),
        length_s: window_ms / 1000,
        inputs,
        ready,
    }
}

/// Returns the level of a block that was compacted for windows of `window_ms`, and the length of the window that it is shown in.
fn level(window_ms: u64, windows_ms: &[u64]) -> (u32, u64) {
    let shortest_ms = windows_ms.first().copied().unwrap_or(WINDOW_MS).max(1);
    match window_ms {
        0 => (SEALED, shortest_ms),
        // Shorter than a second: the mark of an early merge.
        1..1000 => (EARLY, shortest_ms),
        // Windows that are no longer in the settings count as the next longer ones.
        _ => (EARLY + 1 + windows_ms.iter().filter(|ms| **ms < window_ms).count() as u32, window_ms),
    }
}

fn windows(records: &[BlockRecord], windows_ms: &[u64]) -> Vec<AdminBlockWindow> {
    let mut windows: BTreeMap<(u32, i64, u32), AdminBlockWindow> = BTreeMap::new();
    for block in records.iter().map(in_ms) {
        let (level, length_ms) = level(block.window_ms, windows_ms);
        let length = i64::try_from(length_ms).unwrap_or(i64::MAX);
        let start_unix_ms = block.max_time.div_euclid(length).saturating_mul(length);
        let window = windows.entry((block.signal, start_unix_ms, level)).or_insert_with(|| AdminBlockWindow {
            signal: signal_name(block.signal),
            level,
            start_unix_ms,
            length_s: length_ms / 1000,
            min_unix_ms: i64::MAX,
            max_unix_ms: i64::MIN,
            ..AdminBlockWindow::default()
        });
        window.rows += block.facts;
        window.bytes += block.bytes;
        window.min_unix_ms = window.min_unix_ms.min(block.min_time);
        window.max_unix_ms = window.max_unix_ms.max(block.max_time);
        window.tombstones = window.tombstones.max(block.tombstones);
        window.damaged += u64::from(block.damaged);
        window.blocks_count += 1;
        window.blocks.push(document(block));
    }
    windows.into_values().collect()
}

fn document(record: BlockRecord) -> AdminBlock {
    AdminBlock {
        file: record.file,
        bytes: record.bytes,
        rows: record.facts,
        series: record.series,
        min_unix_ms: record.min_time,
        max_unix_ms: record.max_time,
        digest: hex(&record.digest),
        made_at: record.made_at,
    }
}

/// Writes a little-endian number in hex.
fn hex(digest: &[u8]) -> String {
    digest.iter().rev().map(|byte| format!("{byte:02x}")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error::PeerError;

    const HOUR_MS: i64 = 3_600_000;
    const WINDOWS_MS: [u64; 2] = [2 * HOUR_MS as u64, 24 * HOUR_MS as u64];

    fn record(signal: Signal, window_ms: u64, max_ms: i64) -> BlockRecord {
        let unit = if signal == Signal::Metrics { 1 } else { NS_PER_MS };
        let (min_time, max_time) = ((max_ms - 5) * unit, max_ms * unit);
        let digest = [vec![0; 15], vec![0xab]].concat().into();
        let signal = signal as u32;
        BlockRecord { signal, window_ms, min_time, max_time, digest, facts: 3, bytes: 10, ..BlockRecord::default() }
    }

    #[test]
    fn blocks_are_shown_by_signal_window_and_level() {
        let (metrics, logs) = (Signal::Metrics, Signal::Logs);
        let records = [
            record(metrics, 24 * HOUR_MS as u64, 23 * HOUR_MS),
            record(metrics, 0, 26 * HOUR_MS + 1),
            record(metrics, 1, 26 * HOUR_MS),
            record(metrics, 0, 27 * HOUR_MS),
            record(logs, WINDOWS_MS[0], 5 * HOUR_MS),
            record(logs, 8 * 24 * HOUR_MS as u64, 5 * HOUR_MS),
        ];
        let found: Vec<_> = windows(&records, &WINDOWS_MS)
            .iter()
            .map(|w| {
                let hours = w.length_s / 3600;
                (w.signal.clone(), w.level, w.start_unix_ms / HOUR_MS, hours, w.blocks_count, w.rows)
            })
            .collect();
        let row = |signal: Signal, level, hour, hours, count| {
            (signal.as_str().to_owned(), level, hour, hours, count, 3 * count)
        };
        assert_eq!(
            found,
            [
                row(metrics, 4, 0, 24, 1),
                row(metrics, 1, 26, 2, 2),
                row(metrics, 2, 26, 2, 1),
                row(logs, 5, 0, 192, 1),
                row(logs, 3, 4, 2, 1),
            ]
        );
        let window = &windows(&records[1..2], &[])[0];
        assert_eq!(
            (window.min_unix_ms, window.max_unix_ms, window.length_s),
            (26 * HOUR_MS - 4, 26 * HOUR_MS + 1, WINDOW_MS / 1000)
        );
        assert!(window.blocks[0].digest.starts_with("ab00"), "the highest byte comes first: {window:?}");
    }

    #[test]
    fn a_shard_is_shown_as_its_leader_has_it_with_what_all_have_yet_to_do() {
        let noted =
            NotedCompaction { index: 7, signal: Signal::Logs as u32, window_ms: 7_200_000, ..Default::default() };
        let reply = |leads, position| ListBlocksReply { leads, position, pending: vec![noted], ..Default::default() };
        let of = |shard, node: &str, blocks| ReplicaBlocks { shard, node: node.into(), blocks };
        let table = block_table(
            vec![
                of(0, "a", Ok(reply(false, 9))),
                of(0, "b", Ok(reply(true, 5))),
                of(0, "c", Err(PeerError::Silent)),
                of(1, "c", Err(PeerError::Silent)),
                of(2, "a", Ok(reply(false, 1))),
                of(2, "b", Ok(reply(false, 2))),
            ],
            &WINDOWS_MS,
        );
        let shown: Vec<_> = table.shards.iter().map(|s| (s.shard, &*s.node, s.compactions.len())).collect();
        assert_eq!((shown, table.silent_shards), (vec![(0, "b", 2), (2, "b", 2)], vec![1]));
        assert_eq!(table.shards[0].compactions[0].length_s, 7200);
    }
}
