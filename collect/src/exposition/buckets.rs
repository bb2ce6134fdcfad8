//! The layout of the buckets of a native histogram: spans, deltas and resolution.
use trine_query::promql::histogram::wire::{HistogramMessage, SpanMessage};

/// Merges each 2^`steps` neighbouring buckets of a valid exponential histogram into one, and drops empty buckets.
pub(super) fn coarsen(histogram: &mut HistogramMessage, steps: u32) {
    let is_float = histogram.count_float.is_some();
    for (spans, deltas, counts) in [
        (&mut histogram.positive_spans, &mut histogram.positive_deltas, &mut histogram.positive_counts),
        (&mut histogram.negative_spans, &mut histogram.negative_deltas, &mut histogram.negative_counts),
    ] {
        // A bucket includes its upper bound, so bucket 0 ends at 1 in every schema.
        let coarse = indexes(spans).map(|index| ((index - 1) >> steps) + 1);
        if is_float {
            (*spans, *counts) = float_layout(merge(coarse.zip(counts.iter().copied()), |a, b| a + b));
        } else {
            let absolute = deltas.iter().scan(0i64, |count, delta| {
                *count = count.saturating_add(*delta);
                Some(*count)
            });
            (*spans, *deltas) = integer_layout(merge(coarse.zip(absolute), i64::saturating_add), 0);
        }
    }
    histogram.schema -= steps.cast_signed();
}

/// The index of each bucket.
pub(super) fn indexes(spans: &[SpanMessage]) -> impl Iterator<Item = i64> {
    let mut end = 0i64;
    spans.iter().flat_map(move |span| {
        let start = end + i64::from(span.offset);
        end = start + i64::from(span.length);
        start..end
    })
}

/// Spans and deltas for counts by rising index. A span keeps runs of up to `gap_max` empty buckets.
pub(super) fn integer_layout(
    buckets: impl IntoIterator<Item = (i64, i64)>,
    gap_max: i64,
) -> (Vec<SpanMessage>, Vec<i64>) {
    let (spans, mut counts) = layout(buckets, gap_max);
    into_deltas(&mut counts);
    (spans, counts)
}

/// Spans and counts for counts by rising index, without empty buckets.
pub(super) fn float_layout(buckets: impl IntoIterator<Item = (i64, f64)>) -> (Vec<SpanMessage>, Vec<f64>) {
    layout(buckets, 0)
}

fn layout<C: Copy + Default + PartialEq>(
    buckets: impl IntoIterator<Item = (i64, C)>,
    gap_max: i64,
) -> (Vec<SpanMessage>, Vec<C>) {
    let mut spans: Vec<SpanMessage> = Vec::new();
    let mut counts = Vec::new();
    let mut next = 0;
    for (index, count) in buckets.into_iter().filter(|(_, count)| *count != C::default()) {
        let gap = index - next;
        match spans.last_mut() {
            Some(span) if (0..=gap_max).contains(&gap) => {
                counts.extend((0..gap).map(|_| C::default()));
                span.length += gap as u32 + 1;
            }
            _ => spans.push(SpanMessage { offset: gap as i32, length: 1 }),
        }
        counts.push(count);
        next = index + 1;
    }
    (spans, counts)
}

fn into_deltas(counts: &mut [i64]) {
    let mut last = 0;
    for count in counts {
        (*count, last) = (count.wrapping_sub(last), *count);
    }
}

/// Adds up neighbours with the same index.
fn merge<C: Copy>(buckets: impl Iterator<Item = (i64, C)>, add: impl Fn(C, C) -> C) -> Vec<(i64, C)> {
    let mut merged: Vec<(i64, C)> = Vec::new();
    for (index, count) in buckets {
        match merged.last_mut() {
            Some(last) if last.0 == index => last.1 = add(last.1, count),
            _ => merged.push((index, count)),
        }
    }
    merged
}
