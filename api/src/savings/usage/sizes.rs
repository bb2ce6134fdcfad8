//! The bytes of one signal, and the times in which its rows are measured.
use std::cmp::Reverse;

use trine_store::model::Signal;

use super::DAY_MS;
use crate::backend::BlockShare;
use crate::state::notes::HOUR_MS;

/// Stretches of the last day that stand for a large tenant.
const WINDOWS: usize = 8;
/// Age up to which facts are looked for in heads, whose times are not known.
const HEAD_AGE_MS: i64 = 366 * DAY_MS;

/// The times after the first and up to the second, Unix ms.
pub(super) type Window = (i64, i64);

#[derive(Debug)]
pub(super) struct Sizes {
    pub(super) bytes: f64,
    pub(super) bytes_per_day: f64,
    /// Time from which `bytes_per_day` is derived: an hour to a day.
    pub(super) length_ms: i64,
    /// Times of all facts.
    pub(super) whole: Window,
    /// Either `whole`, or samples of it, newest first.
    pub(super) windows: Vec<Window>,
    /// The last day, if `windows` has older facts, too.
    pub(super) day: Option<Window>,
}

impl Sizes {
    /// `in_heads` are the facts that no block has yet. The node has run since `started_ms`.
    pub(super) fn new(signal: Signal, all: &[BlockShare], in_heads: u64, (started_ms, now_ms): (i64, i64)) -> Self {
        // Usual bytes of a sealed fact, facts that a report reads, and the shortest window.
        let (usual_bytes, facts_max, window_ms_min) = match signal {
            Signal::Metrics => (1.5, 50e6, 600_000),
            Signal::Logs => (25.0, 2e6, 5_000),
            Signal::Traces => (50.0, 16e6, 5_000),
        };
        let mut blocks: Vec<_> =
            all.iter().filter(|block| block.signal == signal && block.facts > 0).copied().collect();
        blocks.sort_by_key(|block| Reverse(block.max_ms));
        let (heads, (bytes, facts)) = (in_heads as f64, since(&blocks, i64::MIN));
        let head_bytes = heads * if blocks.is_empty() { usual_bytes } else { bytes / facts };
        let first_ms = blocks.iter().map(|block| block.min_ms).min().unwrap_or(started_ms);
        let end_ms = blocks.first().filter(|_| in_heads == 0).map_or(now_ms, |block| block.max_ms.min(now_ms));
        let length_ms = end_ms.saturating_sub(first_ms).clamp(HOUR_MS, DAY_MS);
        let start_ms = end_ms.saturating_sub(length_ms);
        let (day_bytes, day_facts) = since(&blocks, start_ms);
        let whole = (first_ms.min(now_ms - HEAD_AGE_MS).max(1) - 1, now_ms + HOUR_MS);
        let windows = if facts + heads <= facts_max {
            vec![whole]
        } else if day_facts + heads <= facts_max {
            vec![(start_ms.saturating_sub(1), end_ms)]
        } else {
            let width_ms = (length_ms as f64 * facts_max / (day_facts + heads)) as i64 / WINDOWS as i64;
            samples(&blocks, (start_ms, end_ms), width_ms.max(window_ms_min))
        };
        let day = (windows == [whole] && day_facts < facts).then_some((start_ms.saturating_sub(1), end_ms));
        let bytes_per_day = (day_bytes + head_bytes) * DAY_MS as f64 / length_ms as f64;
        Self {
            bytes: if blocks.is_empty() { head_bytes } else { bytes },
            bytes_per_day,
            length_ms,
            whole,
            windows,
            day,
        }
    }
}

/// Bytes and facts from a time on. Those of a block count as evenly spread.
fn since(blocks: &[BlockShare], start_ms: i64) -> (f64, f64) {
    blocks.iter().fold((0.0, 0.0), |(bytes, facts), block| {
        let end_ms = block.max_ms as f64 + 1.0;
        let part = ((end_ms - start_ms as f64) / (end_ms - block.min_ms as f64)).clamp(0.0, 1.0);
        (bytes + part * block.bytes as f64, facts + part * block.facts as f64)
    })
}

/// Spreads windows over a range. All but the first move back to a time that some block has.
fn samples(blocks: &[BlockShare], (start_ms, end_ms): Window, width_ms: i64) -> Vec<Window> {
    let step_ms = width_ms.max((end_ms - start_ms) / WINDOWS as i64);
    let earlier = |later_ms: &i64| {
        let at_ms = later_ms.saturating_sub(step_ms);
        let block = blocks.iter().find(|block| block.min_ms <= at_ms)?;
        Some(at_ms.min(block.max_ms)).filter(|at_ms| *at_ms > start_ms)
    };
    let ends_ms = std::iter::successors(Some(end_ms), earlier).take(WINDOWS);
    ends_ms.map(|end_ms| (end_ms.saturating_sub(width_ms), end_ms)).collect()
}
