//! Cuts the stretches of a chunk where the windows of a query begin and end.
use std::ops::Range;

use trine_store::rows::LogChunk;

use crate::error::Result;
use crate::logql::ast::RangeExpr;
use crate::logql::plan::Grid;

/// Lines of one stream that count in the same steps.
#[derive(Clone, Debug)]
pub(super) struct Segment {
    /// Position of the stretch in the chunk.
    pub(super) stretch: usize,
    pub(super) positions: Range<u32>,
    /// First and last step.
    pub(super) steps: (usize, usize),
}

/// The segments of all lines in some window. Reads the times only if an edge of a window cuts a stretch.
pub(super) fn segments(chunk: &LogChunk<'_>, grid: Grid, range: &RangeExpr) -> Result<Vec<Segment>> {
    let shifted = |time_ns: i64| time_ns.saturating_add(range.offset_ns);
    let mut found = Vec::with_capacity(chunk.stretches().len());
    // Most stretches end before the chunk's first edge, and share its divisions.
    let first_ns = shifted(chunk.stretches().iter().map(|stretch| stretch.first_ns).min().unwrap_or_default());
    let first_edge_ns = grid.same_steps_until(first_ns, range.range_ns);
    let first_steps = grid.steps_of(first_ns, range.range_ns);
    for (at, stretch) in chunk.stretches().iter().enumerate() {
        if shifted(stretch.last_ns) <= first_edge_ns {
            found.extend(first_steps.map(|steps| Segment { stretch: at, positions: stretch.positions.clone(), steps }));
            continue;
        }
        let Range { mut start, end } = stretch.positions;
        let mut time_ns = stretch.first_ns;
        loop {
            let edge_ns = grid.same_steps_until(shifted(time_ns), range.range_ns);
            let mut next = end;
            if edge_ns < shifted(stretch.last_ns) {
                let later = &chunk.times()?[start as usize + 1..end as usize];
                next = start + 1 + later.partition_point(|later_ns| shifted(*later_ns) <= edge_ns) as u32;
            }
            let steps = grid.steps_of(shifted(time_ns), range.range_ns);
            found.extend(steps.map(|steps| Segment { stretch: at, positions: start..next, steps }));
            if next == end {
                break;
            }
            (start, time_ns) = (next, chunk.times()?[next as usize]);
        }
    }
    Ok(found)
}
