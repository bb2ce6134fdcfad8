//! The decision to seal a head. It needs no running shard.
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use trine_store::entry::SealReason;
use trine_store::model::Signal;

use crate::host::budget::{Shares, beyond_series};
use crate::meta::MetaState;

/// A smaller head is sealed for its bytes only under memory pressure.
const HEAD_BYTES_MIN: u64 = 1 << 20;
/// Samples, lines and spans of a head may take this much, or twice as much as its series if that is more.
const FACTS_BYTES_MAX: u64 = 64 << 20;
/// Heads of log lines are sealed early once all heads of a node take this much, however large the budget is. Unlike
/// samples, lines compress hardly better in a larger block.
const BUSY_NODE_BYTES: u64 = 48 << 20;
/// Min size of such a head. A smaller one is mostly its tail, and would make a block of few granules.
const LINES_BYTES_MIN: u64 = 5 << 20;
/// With fewer facts for each series, a block is mostly labels.
const FACTS_PER_SERIES_MIN: u64 = 20;
/// Min age of a head that is sealed to drop the series that have ended.
const ENDED_SERIES_AGE: Duration = Duration::from_secs(5 * 60);
/// The same for a head beyond [`crowded_bytes`].
const CROWDED_AGE: Duration = Duration::from_secs(60);

/// The bytes of series in a head, ended ones included, from which on only small tenants get new ones.
pub(crate) fn series_bytes_limit(series_bytes_max: u64) -> u64 {
    series_bytes_max + series_bytes_max / 6
}

/// The bytes of series in a head from which on ended ones take the room of small tenants.
pub(crate) fn crowded_bytes(series_bytes_max: u64) -> u64 {
    series_bytes_limit(series_bytes_max) + series_bytes_max / 4
}

/// The most bytes of active series that a shard allows for: its share, the reserve for small tenants, and errors of estimates.
pub(crate) fn active_bytes_limit(series_bytes_max: u64) -> u64 {
    series_bytes_max + series_bytes_max / 2
}

/// The cause of a seal that a leader begins by itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SealCause {
    Bytes,
    /// Series fill the head.
    Series,
    Age,
    /// The shard keeps the write-ahead log from shrinking.
    Log,
    /// Log lines or spans fill the head, and are sealed without the metrics.
    Rows,
}

impl SealCause {
    pub const ALL: [Self; 5] = [Self::Bytes, Self::Series, Self::Age, Self::Log, Self::Rows];

    pub fn as_str(self) -> &'static str {
        match self {
            Self::Bytes => "bytes",
            Self::Series => "series",
            Self::Age => "age",
            Self::Log => "log",
            Self::Rows => "rows",
        }
    }

    /// The reason in the log entry.
    pub(super) fn reason(self) -> SealReason {
        match self {
            Self::Bytes | Self::Series | Self::Rows => SealReason::HeadBytes,
            Self::Age => SealReason::HeadAge,
            Self::Log => SealReason::LogBytes,
        }
    }
}

/// Seals that the leaders on this node have begun.
#[derive(Debug, Default)]
pub struct SealCounts([AtomicU64; SealCause::ALL.len()]);

impl SealCounts {
    pub(super) fn count(&self, cause: SealCause) {
        self.0[cause as usize].fetch_add(1, Ordering::Relaxed);
    }

    pub fn get(&self, cause: SealCause) -> u64 {
        self.0[cause as usize].load(Ordering::Relaxed)
    }
}

/// Size of an open head.
#[derive(Clone, Copy, Debug)]
pub(super) struct HeadSize {
    pub(super) bytes: u64,
    /// The part of `bytes` for the definitions of series.
    pub(super) series_bytes: u64,
    /// The bytes of the series that are known to be active.
    pub(super) active_bytes: u64,
    pub(super) series: u64,
    pub(super) facts: u64,
    /// The parts of `bytes` for log lines and for spans.
    pub(super) rows_bytes: [u64; 2],
    /// Whether the runs of log lines would soon be merged.
    pub(super) has_many_log_runs: bool,
    /// Bytes of all heads on the node that count against their soft share.
    pub(super) node_bytes: u64,
    /// Whether the shard has feature level 3. Then series have a share of their own, and outlive a seal.
    pub(super) keeps_series: bool,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct SealPolicy {
    /// The head's part of the node's soft share.
    share_bytes: u64,
    /// Its part of the share of series.
    pub(super) series_bytes_max: u64,
    /// Size at which a head of log lines is sealed on a busy node.
    lines_bytes_max: u64,
    head_age_max: Duration,
}

impl SealPolicy {
    /// Divides the shares of a node among its heads.
    pub(super) fn new(shares: &Shares, heads: u64, head_age_max: Duration) -> Self {
        let [share_bytes, series_bytes] = [shares.heads_soft, shares.series].map(|bytes| bytes / heads.max(1));
        let lines_bytes_max = (BUSY_NODE_BYTES / heads.max(1)).max(LINES_BYTES_MIN);
        Self { share_bytes, series_bytes_max: series_bytes.max(HEAD_BYTES_MIN), lines_bytes_max, head_age_max }
    }

    /// The signal to seal by itself when the head is full. That pays if a block of metrics would be mostly labels, and if the
    /// signal takes more of the head's share than the metrics.
    pub(super) fn rows_to_seal(&self, head: HeadSize) -> Option<Signal> {
        let [logs, traces] = head.rows_bytes;
        let (signal, bytes) = if logs >= traces { (Signal::Logs, logs) } else { (Signal::Traces, traces) };
        let metrics_bytes = head.bytes.saturating_sub(logs + traces);
        let of_metrics = beyond_series(metrics_bytes, head.series_bytes, series_bytes_limit(self.series_bytes_max));
        (head.keeps_series && bytes > of_metrics && head.series_bytes >= bytes / 8).then_some(signal)
    }

    /// Time until the age of a head can change the decision about it.
    pub(super) fn until_next_age(&self, age: Duration) -> Duration {
        self.head_age_max.saturating_sub(age).min(ENDED_SERIES_AGE.checked_sub(age).unwrap_or(Duration::MAX))
    }

    /// `age` counts from the head's first fact. There is memory pressure while the node's heads exceed their soft share.
    pub(super) fn decide(&self, head: HeadSize, age: Duration, has_pressure: bool) -> Option<SealCause> {
        if head.facts == 0 {
            return None;
        }
        let facts_bytes = head.bytes.saturating_sub(head.series_bytes);
        let limit = series_bytes_limit(self.series_bytes_max);
        let bytes = if head.keeps_series { beyond_series(head.bytes, head.series_bytes, limit) } else { head.bytes };
        let bytes_max = self.share_bytes.max(HEAD_BYTES_MIN);
        let is_full = bytes >= bytes_max || facts_bytes >= FACTS_BYTES_MAX.max(2 * head.series_bytes);
        // Series stay or come back with the next scrape, so only facts make an early seal worth it.
        let worth_bytes = (bytes_max.min(FACTS_BYTES_MAX) / 4).min(self.share_bytes / 2).max(head.series_bytes / 2);
        let makes_room = has_pressure && (facts_bytes >= worth_bytes || bytes >= self.share_bytes);
        let has_many_lines = head.has_many_log_runs
            || (head.node_bytes >= BUSY_NODE_BYTES && head.rows_bytes[0] >= self.lines_bytes_max);
        let is_full_of_lines = has_many_lines && head.rows_bytes[0] >= head.bytes / 4 * 3;
        if is_full || makes_room || is_full_of_lines {
            let is_of_series = head.series_bytes >= head.bytes / 4
                && head.facts < FACTS_PER_SERIES_MIN * head.series
                && self.rows_to_seal(head).is_none();
            return Some(if is_of_series { SealCause::Series } else { SealCause::Bytes });
        }
        // Active series in the reserve would fill the next head, too.
        let staying = head.active_bytes.clamp(self.series_bytes_max, active_bytes_limit(self.series_bytes_max));
        let has_many_ended = head.active_bytes > 0 && head.series_bytes >= series_bytes_limit(head.active_bytes);
        let is_crowded = has_many_ended && head.series_bytes >= crowded_bytes(self.series_bytes_max);
        let age_min = if is_crowded { CROWDED_AGE } else { ENDED_SERIES_AGE };
        if head.keeps_series && head.series_bytes >= series_bytes_limit(staying) && age >= age_min {
            return Some(SealCause::Series);
        }
        (age >= self.head_age_max).then_some(SealCause::Age)
    }
}

/// Number of replicas on the fullest node of a shard. The leader seals for all replicas, and takes their nodes to have
/// as much memory as its own.
pub(super) fn heads_count(meta: &MetaState, shard: u32) -> u64 {
    let Some(own) = meta.shards.get(&shard) else { return meta.shards.len() as u64 };
    let mut counts: BTreeMap<u64, u64> = own.nodes().map(|node| (node, 0)).collect();
    for node in meta.shards.values().flat_map(|record| record.nodes()) {
        counts.entry(node).and_modify(|count| *count += 1);
    }
    counts.into_values().max().unwrap_or_default().min(meta.shards.len() as u64)
}

#[cfg(test)]
mod tests {
    use super::SealCause::{Age, Bytes, Series};
    use super::*;
    use crate::meta::{LeavingReplica, ReplicaRecord, ShardRecord};

    const MIB: u64 = 1 << 20;

    fn head(series_bytes: u64, facts_bytes: u64) -> HeadSize {
        let (series, facts) = (series_bytes / 200, facts_bytes.div_ceil(8));
        HeadSize {
            bytes: series_bytes + facts_bytes,
            series_bytes,
            active_bytes: 0,
            series,
            facts,
            rows_bytes: [0; 2],
            has_many_log_runs: false,
            node_bytes: 0,
            keeps_series: false,
        }
    }

    fn policy(heads_soft: u64, heads: u64, head_age_max: Duration) -> SealPolicy {
        SealPolicy::new(&Shares { heads_soft, series: heads_soft / 2 * 3, ..Shares::of(0) }, heads, head_age_max)
    }

    #[test]
    fn series_have_their_own_share_from_level_3_on() {
        let policy = policy(4 * MIB, 1, Duration::MAX);
        for (series_mib, facts_mib, age, expected) in [
            (6, 6, Duration::ZERO, None),
            (6, 7, Duration::ZERO, Some(Bytes)),
            (7, 1, Duration::ZERO, None),
            (7, 1, ENDED_SERIES_AGE, Some(Series)),
            // A follower's head, when its node has less memory than the leader's.
            (14, 1, Duration::ZERO, Some(Series)),
        ] {
            let head = HeadSize { keeps_series: true, ..head(series_mib * MIB, facts_mib * MIB) };
            assert_eq!(policy.decide(head, age, false), expected, "{head:?}");
        }
    }

    #[test]
    fn active_series_in_the_reserve_cause_no_seal() {
        let policy = policy(8 * MIB, 1, Duration::MAX);
        for (series_mib, active_mib, expected) in [(15, 15, None), (15, 12, Some(Series)), (18, 15, Some(Series))] {
            let head = HeadSize { keeps_series: true, active_bytes: active_mib * MIB, ..head(series_mib * MIB, MIB) };
            assert_eq!(policy.decide(head, ENDED_SERIES_AGE, true), expected, "{head:?}");
        }
    }

    #[test]
    fn a_head_that_ended_series_crowd_is_sealed_early() {
        let policy = policy(8 * MIB, 1, Duration::MAX);
        for (series_mib, active_mib, expected) in
            [(17, 12, Some(Series)), (16, 12, None), (17, 0, None), (22, 22, None)]
        {
            let head = HeadSize { keeps_series: true, active_bytes: active_mib * MIB, ..head(series_mib * MIB, MIB) };
            assert_eq!(policy.decide(head, CROWDED_AGE, false), expected, "{head:?}");
        }
    }

    #[test]
    fn rows_are_sealed_alone_where_that_spares_many_series() {
        let of = |series_mib: u64, samples_mib: u64, rows_mib: [u64; 2]| {
            let facts_bytes = (samples_mib + rows_mib[0] + rows_mib[1]) * MIB;
            HeadSize {
                keeps_series: true,
                rows_bytes: rows_mib.map(|mib| mib * MIB),
                ..head(series_mib * MIB, facts_bytes)
            }
        };
        let policy = policy(20 * MIB, 1, Duration::MAX);
        for (head, expected) in [
            (of(30, 5, [30, 2]), Some(Signal::Logs)),
            (of(30, 20, [2, 10]), Some(Signal::Traces)),
            (of(30, 40, [1, 0]), None),
            (of(1, 1, [30, 0]), None),
            // Series beyond their share would keep the head full.
            (of(80, 1, [1, 0]), None),
            (HeadSize { keeps_series: false, ..of(30, 5, [30, 2]) }, None),
        ] {
            assert_eq!(policy.rows_to_seal(head), expected, "{head:?}");
        }
    }

    #[test]
    fn many_runs_seal_only_a_head_that_is_mostly_log_lines() {
        let policy = policy(1024 * MIB, 1, Duration::MAX);
        for (logs_mib, has_many_log_runs, expected) in [(20, true, Some(Bytes)), (20, false, None), (10, true, None)] {
            let head = HeadSize { rows_bytes: [logs_mib * MIB, 0], has_many_log_runs, ..head(0, 24 * MIB) };
            assert_eq!(policy.decide(head, Duration::ZERO, false), expected, "{head:?}");
        }
    }

    #[test]
    fn a_busy_node_seals_log_lines_early_also_with_a_large_budget() {
        for (heads, node_mib, logs_mib, other_mib, expected) in [
            (16, 48, 5, 0, Some(Bytes)),
            (16, 48, 4, 0, None),
            (16, 47, 20, 0, None),
            (16, 48, 5, 5, None),
            (4, 48, 11, 0, None),
            (4, 48, 12, 0, Some(Bytes)),
        ] {
            let (rows_bytes, node_bytes) = ([logs_mib * MIB, 0], node_mib * MIB);
            let head = HeadSize { rows_bytes, node_bytes, ..head(0, (logs_mib + other_mib) * MIB) };
            let decided = policy(8 << 30, heads, Duration::MAX).decide(head, Duration::ZERO, false);
            assert_eq!(decided, expected, "{heads} {head:?}");
        }
    }

    #[test]
    fn seals_by_bytes_age_or_pressure_and_never_an_empty_head() {
        for (share, head, age_s, has_pressure, expected) in [
            (4 * MIB, head(1 << 30, 0), 100, true, None),
            (4 * MIB, head(0, 4 * MIB), 0, false, Some(Bytes)),
            (4 * MIB, head(0, 4 * MIB - 1), 0, false, None),
            (4 * MIB, head(0, MIB), 0, true, Some(Bytes)),
            (4 * MIB, head(0, MIB - 1), 0, true, None),
            (4 * MIB, head(0, MIB - 1), 10, false, Some(Age)),
            (4 * MIB, head(2 * MIB, 2 * MIB), 0, false, Some(Bytes)),
            (4 * MIB, head(4 * MIB, 1), 0, false, Some(Series)),
            (4 * MIB, head(5 * MIB / 2, 3 * MIB / 2), 0, false, Some(Series)),
            // Heads that are being written cause pressure. The new heads have their series again, and little else.
            (4 * MIB, head(3 * MIB, 1), 0, true, None),
            (1024 * MIB, head(10 * MIB, 64 * MIB - 1), 0, false, None),
            (1024 * MIB, head(10 * MIB, 64 * MIB), 0, false, Some(Bytes)),
            (1024 * MIB, head(400 * MIB, 199 * MIB), 0, true, None),
            (1024 * MIB, head(200 * MIB, 400 * MIB - 1), 0, false, None),
            (1024 * MIB, head(200 * MIB, 400 * MIB), 0, false, Some(Bytes)),
        ] {
            let policy = policy(4 * share, 4, Duration::from_secs(10));
            assert_eq!(policy.decide(head, Duration::from_secs(age_s), has_pressure), expected, "{share} {head:?}");
        }
    }

    #[test]
    fn whatever_the_number_of_shards_a_pressed_node_finds_a_head_to_seal() {
        for (heads_soft, shards) in [(200 << 20, 1), (200 << 20, 16), (200 << 20, 4096), (25 << 20, 256), (8 << 30, 3)]
        {
            let policy = policy(heads_soft, shards, Duration::MAX);
            // The least that the biggest of that many heads has when all together are over.
            let biggest = heads_soft / shards + 1;
            let decide = |head| policy.decide(head, Duration::ZERO, true);
            assert_eq!(decide(head(0, biggest)), Some(Bytes), "{heads_soft} {shards}");
            assert_eq!(decide(head(biggest - 1, 1)), Some(Series), "{heads_soft} {shards}");
        }
    }

    #[test]
    fn twice_the_nodes_give_a_head_twice_the_memory() {
        let spread_over = |nodes: u64| {
            let mut meta = MetaState::default();
            for shard in 0..16 {
                let replica = |replica: u64| ReplicaRecord { replica, node: replica % nodes };
                let replicas = (3 * shard..3 * shard + 3).map(replica).collect();
                meta.shards.insert(shard as u32, ShardRecord { replicas, ..ShardRecord::default() });
            }
            meta
        };
        assert_eq!([3, 6].map(|nodes| heads_count(&spread_over(nodes), 0)), [16, 8]);

        // Shard 1 has left node 0, which still has its head.
        let mut meta = spread_over(6);
        let leaving = LeavingReplica { replica: 99, node: 0, successor: 3, lost: false };
        meta.shards.get_mut(&1).unwrap().leaving.push(leaving);
        assert_eq!([0, 1, 3].map(|shard| heads_count(&meta, shard)), [9, 9, 8]);
    }
}
