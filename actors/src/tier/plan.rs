//! Decides on the blocks that a node evicts and fetches back, and on those that are ready for an upload. Pure.

use trine_store::model::Signal;
use trine_store::shard::{BlockEntry, CompactionPolicy};

use crate::shard::unit_of;

const DAY_MS: i64 = 24 * 3_600_000;

/// The time by which a block ages, in Unix ms. One span of the far future does not keep its block young.
pub(super) fn newest_ms(entry: &BlockEntry, now_ms: i64) -> i64 {
    let [first_ms, last_ms] = [entry.min_time, entry.max_time].map(|time| time.div_euclid(unit_of(entry.signal)));
    if last_ms <= now_ms { last_ms } else { first_ms.saturating_add(DAY_MS).min(now_ms) }
}

/// Whether the last window of a block is over. Without room on the disk, the first window is enough.
pub(super) fn is_final(entry: &BlockEntry, policy: &CompactionPolicy, is_pressed: bool, now_ms: i64) -> bool {
    let window = if is_pressed { policy.windows_ms.first() } else { policy.windows_ms.last() };
    let Some(length_ms) = window.map(|ms| i128::from(*ms).max(1)) else { return true };
    let end_ms = (i128::from(newest_ms(entry, now_ms)).div_euclid(length_ms) + 1) * length_ms;
    end_ms + i128::from(policy.settle_ms) <= i128::from(now_ms)
}

/// A block that may change its place.
#[derive(Clone, Copy, Debug)]
pub(super) struct Movable {
    pub(super) signal: Signal,
    pub(super) newest_ms: i64,
    /// The bytes that its eviction frees.
    pub(super) bytes: u64,
    pub(super) is_cold: bool,
    /// Whether it is older than `tier.local`.
    pub(super) is_old: bool,
}

/// The disk, or a size limit of retention.
#[derive(Clone, Copy, Debug)]
pub(super) struct Limit {
    /// `None`: all signals.
    pub(super) signal: Option<Signal>,
    pub(super) used: u64,
    pub(super) max: u64,
}

impl Limit {
    fn counts(&self, block: &Movable) -> bool {
        self.signal.is_none_or(|signal| signal == block.signal)
    }

    pub(super) fn is_exceeded(&self) -> bool {
        self.used > self.max
    }

    /// A quarter stays free, so that new data and the cache do not evict the block again.
    fn has_room_for(&self, bytes: u64) -> bool {
        self.used.saturating_add(bytes) <= self.max / 4 * 3
    }
}

/// Returns the positions of the blocks to move: evictions, oldest first, and then fetches, newest first. Counts them in `limits`.
pub(super) fn moves(blocks: &[Movable], limits: &mut [Limit]) -> Vec<usize> {
    let mut order = Vec::from_iter(0..blocks.len());
    order.sort_unstable_by_key(|at| (!blocks[*at].is_old, blocks[*at].newest_ms));
    let mut moves = Vec::new();
    for &at in order.iter().filter(|at| !blocks[**at].is_cold) {
        let block = &blocks[at];
        if block.is_old || limits.iter().any(|limit| limit.counts(block) && limit.is_exceeded()) {
            limits
                .iter_mut()
                .filter(|limit| limit.counts(block))
                .for_each(|limit| limit.used = limit.used.saturating_sub(block.bytes));
            moves.push(at);
        }
    }
    for &at in order.iter().rev().filter(|at| blocks[**at].is_cold && !blocks[**at].is_old) {
        let block = &blocks[at];
        if limits.iter().all(|limit| !limit.counts(block) || limit.has_room_for(block.bytes)) {
            limits.iter_mut().filter(|limit| limit.counts(block)).for_each(|limit| limit.used += block.bytes);
            moves.push(at);
        }
    }
    moves
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tier::simulation::entry;

    #[test]
    fn old_blocks_go_first_and_young_ones_only_for_room() {
        let block = |signal, newest_ms, is_cold, is_old| Movable { signal, newest_ms, bytes: 10, is_cold, is_old };
        let blocks = [
            block(Signal::Metrics, 1, false, false),
            block(Signal::Logs, 5, false, true),
            block(Signal::Logs, 9, false, false),
            block(Signal::Logs, 7, true, false),
            block(Signal::Logs, 8, true, false),
            block(Signal::Logs, 2, true, true),
        ];
        let with = |signal, used| moves(&blocks, &mut [Limit { signal, used, max: 100 }]);
        assert_eq!(with(None, 30), [1, 4, 3]);
        assert_eq!(with(None, 75), [1, 4]);
        assert_eq!(with(None, 110), [1]);
        assert_eq!(with(None, 111), [1, 0]);
        assert_eq!(with(Some(Signal::Logs), 111), [1, 2]);
        assert_eq!(with(None, 500), [1, 0, 2]);
    }

    #[test]
    fn a_block_is_final_once_its_last_window_has_settled() {
        let policy = CompactionPolicy { windows_ms: vec![10, 100], settle_ms: 5, ..CompactionPolicy::default() };
        let block = BlockEntry { min_time: 110, max_time: 123, ..entry(1) };
        assert_eq!(
            [134, 135, 204, 205].map(|now_ms| is_final(&block, &policy, false, now_ms)),
            [false, false, false, true]
        );
        assert_eq!([134, 135].map(|now_ms| is_final(&block, &policy, true, now_ms)), [false, true]);
        let future = BlockEntry { max_time: i64::MAX, ..block };
        assert_eq!([500, 2 * DAY_MS].map(|now_ms| is_final(&future, &policy, false, now_ms)), [false, true]);
    }
}
