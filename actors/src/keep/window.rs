//! The times of one step: the window of traces, and the stretches in which their lines are searched.
use trine_query::keep::Found;
use trine_store::memory::Account;
use trine_store::rows::{self, RowScan, RowsView};

/// Age at which traces are copied.
const AGE_MS: i64 = 3_600_000;
/// Windows end at multiples of this, so that the shards and rules of a node move together.
pub(super) const WINDOW_MS: i64 = 5 * 60_000;
/// Blocks that the search for the end of a window looks ahead.
const BLOCKS_AHEAD: usize = 8;
/// Time by which a line may lie outside of its trace, because clocks differ.
const MARGIN_NS: i64 = 60 * 1_000_000_000;
/// Max time of one trace in which lines are searched. A span may claim any duration.
const TRACE_NS_MAX: i64 = 24 * 3600 * 1_000_000_000;

pub(super) fn ns(time_ms: i64) -> i64 {
    time_ms.saturating_mul(1_000_000)
}

/// The time up to which traces are due.
pub(super) fn horizon_ms(now_ms: i64) -> i64 {
    (now_ms - AGE_MS).div_euclid(WINDOW_MS) * WINDOW_MS
}

/// The end of a window with about `chunks_max` chunks, within a range. So time without spans costs nothing. Blocks the thread.
pub(super) fn end_ms(
    view: &RowsView,
    tenant: &str,
    (from_ms, until_ms): (i64, i64),
    chunks_max: usize,
    memory: &Account,
) -> rows::Result<i64> {
    let nth_end = |mut times_ns: Vec<i64>, nth: usize| {
        times_ns.retain(|time_ns| *time_ns >= ns(from_ms));
        times_ns.sort_unstable();
        times_ns.get(nth).map_or(i64::MAX, |time_ns| (time_ns / ns(WINDOW_MS) + 1) * WINDOW_MS)
    };
    let own = view.blocks.iter().flat_map(|block| block.tenant_times()).filter(|times| times.0 == tenant);
    let until_ms = until_ms.min(nth_end(own.map(|times| times.1).collect(), BLOCKS_AHEAD));
    let chunks = view.span_chunks(&RowScan::charged(tenant, (ns(from_ms), ns(until_ms)), memory))?;
    Ok(until_ms.min(nth_end(chunks.latest_starts().collect(), chunks_max)))
}

/// The times of the lines of a trace, as one or two entries. A very long trace has lines near its two ends.
pub(super) fn with_margin(trace: Found) -> impl Iterator<Item = Found> {
    let (start_ns, end_ns) = (trace.start_ns.saturating_sub(MARGIN_NS), trace.end_ns.saturating_add(MARGIN_NS));
    let first = Found { start_ns, end_ns: end_ns.min(start_ns.saturating_add(TRACE_NS_MAX)), ..trace };
    let last = Found { start_ns: first.end_ns.max(end_ns.saturating_sub(TRACE_NS_MAX)), end_ns, ..trace };
    [first, last].into_iter().filter(|part| part.start_ns < part.end_ns)
}

/// The next half-open stretch from a time on that has traces, and these traces.
pub(super) fn next_stretch(traces: &[Found], from_ns: i64, length_ns: i64) -> Option<((i64, i64), Vec<Found>)> {
    let left = traces.iter().filter(|trace| trace.end_ns > from_ns);
    let start_ns = left.clone().map(|trace| trace.start_ns).min()?.max(from_ns);
    let limit_ns = start_ns.saturating_add(length_ns);
    let inside: Vec<Found> = left.filter(|trace| trace.start_ns < limit_ns).copied().collect();
    let end_ns = inside.iter().map(|trace| trace.end_ns).max()?.min(limit_ns);
    Some(((start_ns, end_ns), inside))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn trace((start_ns, end_ns): (i64, i64)) -> Found {
        Found { start_ns, end_ns, ..Found::default() }
    }

    #[test]
    fn stretches_cover_each_trace_once_and_skip_the_time_between() {
        let traces = [(900, 905), (0, 25), (8, 12)].map(trace);
        let all =
            std::iter::successors(next_stretch(&traces, i64::MIN, 10), |(last, _)| next_stretch(&traces, last.1, 10));
        let all: Vec<_> = all.map(|(range, inside)| (range, inside.len())).collect();
        assert_eq!(all, [((0, 10), 2), ((10, 20), 2), ((20, 25), 1), ((900, 905), 1)]);
    }

    #[test]
    fn a_span_of_any_duration_costs_two_days_of_lines_at_most() {
        let searched = |range| with_margin(trace(range)).map(|part| part.end_ns - part.start_ns).sum::<i64>();
        assert_eq!([(5, 6), (0, i64::MAX)].map(searched), [2 * MARGIN_NS + 1, 2 * TRACE_NS_MAX]);
    }
}
