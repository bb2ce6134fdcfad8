//! Streams with rows in a time range. A granule's times are read only if its entry does not tell.
use std::sync::Arc;

use super::error::Result;
use super::granule::{Granule, OpenGranule};
use super::piece::{ClosedPiece, Source};
use super::reading::Reading;
use super::scan::{RowScan, overlaps};
use super::select::{NOT_SELECTED, Selection};
use super::stream::StreamInfo;

/// The streams of a scan that have rows in its time range, by key.
pub(crate) fn present(scan: &RowScan, sources: &[Source]) -> Result<Vec<Arc<StreamInfo>>> {
    let (min_ns, max_ns, memory) = (scan.min_ns, scan.max_ns, &scan.memory);
    let _held = memory.charge(Selection::bytes(sources))?;
    let selection = Selection::new(scan, sources);
    let is_in_range = |time_ns: i64| overlaps((time_ns, time_ns), min_ns, max_ns);
    let mut is_present = vec![false; selection.streams.len()];
    // Granules with a stream whose rows lie on both sides of the range, and perhaps within.
    let mut undecided: Vec<(usize, &Arc<Granule>)> = Vec::new();
    for (at, source) in sources.iter().enumerate() {
        for piece in source.pieces.iter().filter(|piece| overlaps(piece.times(), min_ns, max_ns)) {
            let is_dense =
                matches!(piece, ClosedPiece::Granule(granule) if granule.meta.has_no_gap_for((min_ns, max_ns)));
            let mut see = |stream: u32, times: (i64, i64)| {
                let number = selection.number(at, stream);
                let is_known = number == NOT_SELECTED || is_present[number as usize];
                if is_known || !overlaps(times, min_ns, max_ns) {
                    return true;
                }
                let has_row = is_dense || is_in_range(times.0) || is_in_range(times.1);
                is_present[number as usize] = has_row;
                has_row
            };
            match piece {
                ClosedPiece::Tail(batch) => (0..batch.len() as u32).for_each(|row| {
                    let time_ns = batch.time_ns(row);
                    see(batch.stream_ref(row), (time_ns, time_ns));
                }),
                ClosedPiece::Granule(granule) => {
                    let mut is_decided = true;
                    for span in &granule.meta.spans {
                        is_decided &= see(span.stream, (span.min_ns, span.max_ns));
                    }
                    if !is_decided {
                        undecided.push((at, granule));
                    }
                }
            }
        }
    }
    let reading = Reading::new(memory, None);
    // Another granule may have decided it.
    let is_needed = |at: usize, granule: &Granule, is_present: &[bool]| {
        let in_range = granule.meta.spans.iter().filter(|span| overlaps((span.min_ns, span.max_ns), min_ns, max_ns));
        in_range
            .map(|span| selection.number(at, span.stream))
            .any(|number| number != NOT_SELECTED && !is_present[number as usize])
    };
    undecided.retain(|(at, granule)| is_needed(*at, granule, &is_present));
    Granule::read_ahead(undecided.iter().map(|(_, granule)| *granule));
    for (at, granule) in undecided {
        let number = |stream: u32| Some(selection.number(at, stream)).filter(|number| *number != NOT_SELECTED);
        if !is_needed(at, granule, &is_present) {
            continue;
        }
        let open = OpenGranule::open(granule.clone(), reading.clone())?;
        for row in (0..open.len() as u32).filter(|row| is_in_range(open.time_ns(*row))) {
            if let Some(number) = number(open.stream_ref(row)) {
                is_present[number as usize] = true;
            }
        }
    }
    Ok(selection.streams.into_iter().zip(is_present).filter(|(_, is)| *is).map(|(stream, _)| stream).collect())
}
