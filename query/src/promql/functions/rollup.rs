//! Functions over rollups, which leave samples out (ADR 0047). No window begins or ends within a gap.

use trine_store::tsdb::{Gap, Summary, fits_rollups};

use super::extended::Extension;
use super::range::{RangeFn, Windows};

/// Shorter queries gain nothing.
const SPAN_MS_MIN: u64 = 2 * 3_600_000;

/// Returns `None` if a function over these windows needs all samples.
pub(in crate::promql) fn summary_for(function: RangeFn, windows: &Windows) -> Option<Summary> {
    let step_ms = if windows.count > 1 { windows.end_step_ms } else { 0 };
    let edges = [windows.first_end_ms.checked_sub(windows.range_ms)?, windows.first_end_ms];
    let (first_ms, last_ms) = windows.span_ms();
    if windows.extension != Extension::None
        || last_ms.abs_diff(first_ms) < SPAN_MS_MIN
        || !edges.iter().all(|edge_ms| fits_rollups(*edge_ms, step_ms))
    {
        return None;
    }
    match function {
        RangeFn::Instant
        | RangeFn::InstantTimestamp
        | RangeFn::First
        | RangeFn::Last
        | RangeFn::Present
        | RangeFn::Count
        | RangeFn::Delta => Some(Summary::Count),
        RangeFn::Rate | RangeFn::Increase => Some(Summary::Rising),
        RangeFn::Min => Some(Summary::Min),
        RangeFn::Max => Some(Summary::Max),
        RangeFn::Sum | RangeFn::Avg => Some(Summary::Sum),
        _ => None,
    }
}

/// Puts each gap's value among the samples, in the place of one of those that it stands for.
pub(super) fn fill_gaps(ts: &mut Vec<i64>, vs: &mut Vec<f64>, gaps: &mut [Gap]) {
    let mut end = ts.len();
    ts.resize(end + gaps.len(), 0);
    vs.resize(end + gaps.len(), 0.0);
    for (before, gap) in gaps.iter_mut().enumerate().rev() {
        let start = ts[..end].partition_point(|time_ms| *time_ms <= gap.after_ms);
        ts.copy_within(start..end, start + before + 1);
        vs.copy_within(start..end, start + before + 1);
        (ts[start + before], vs[start + before]) = (gap.after_ms + 1, gap.value);
        gap.count = gap.count.saturating_sub(1);
        end = start;
    }
}

/// The number of samples that are left out of each window. The windows move forward.
pub(super) fn left_out<'a>(gaps: &'a [Gap], windows: &'a [(i64, i64)]) -> impl Iterator<Item = f64> + 'a {
    let mut cursors = [(0, 0u64); 2];
    windows.iter().map(move |&(after_ms, end_ms)| {
        for ((at, count), edge_ms) in cursors.iter_mut().zip([after_ms, end_ms]) {
            while let Some(gap) = gaps.get(*at).filter(|gap| gap.after_ms <= edge_ms) {
                *count += u64::from(gap.count);
                *at += 1;
            }
        }
        cursors[1].1.saturating_sub(cursors[0].1) as f64
    })
}
