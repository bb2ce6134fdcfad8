//! Writes chunks of native histograms.
//!
//! A reader takes for granted that no counter was reset within a chunk, so one ends wherever a count falls.
use trine_query::promql::histogram::{CUSTOM, ResetHint};
use trine_store::model::STALE_NAN_BITS;

use super::{GAUGE, absolute};
use crate::chunk::column::Column;
use crate::chunk::write::BitWriter;
use crate::remote_write::Histogram;

fn is_stale(h: &Histogram) -> bool {
    h.sum.to_bits() == STALE_NAN_BITS
}

/// Whether `next` can stand in a chunk behind `before`.
pub fn continues(before: &Histogram, next: &Histogram) -> bool {
    let is_gauge = |h: &Histogram| h.reset_hint == ResetHint::Gauge as i32;
    let kind = |h: &Histogram| (h.count_float.is_some(), is_gauge(h), is_stale(h));
    if kind(before) != kind(next) {
        return false;
    }
    let same_layout = (before.schema, before.zero_threshold.to_bits()) == (next.schema, next.zero_threshold.to_bits())
        && before.positive_spans == next.positive_spans
        && before.negative_spans == next.negative_spans
        && before.custom_values == next.custom_values;
    is_stale(next) || (same_layout && (is_gauge(next) || !is_reset(before, next)))
}

fn is_reset(before: &Histogram, next: &Histogram) -> bool {
    fn falls<T: PartialOrd>(before: impl IntoIterator<Item = T>, next: impl IntoIterator<Item = T>) -> bool {
        before.into_iter().zip(next).any(|(a, b)| b < a)
    }
    let bucket_falls = if next.count_float.is_some() {
        falls(&before.positive_counts, &next.positive_counts) || falls(&before.negative_counts, &next.negative_counts)
    } else {
        falls(absolute(&before.positive_deltas), absolute(&next.positive_deltas))
            || falls(absolute(&before.negative_deltas), absolute(&next.negative_deltas))
    };
    next.reset_hint == ResetHint::Reset as i32
        || bucket_falls
        || falls(int_counts(before), int_counts(next))
        || falls(float_counts(before), float_counts(next))
}

fn int_counts(h: &Histogram) -> [u64; 2] {
    [h.count_int, h.zero_count_int].map(Option::unwrap_or_default)
}

fn float_counts(h: &Histogram) -> [f64; 2] {
    [h.count_float, h.zero_count_float].map(Option::unwrap_or_default)
}

/// Encodes histograms that continue each other: at least one, at most 65,535, times rising.
pub fn encode(histograms: &[Histogram]) -> Vec<u8> {
    debug_assert!(histograms.len() <= usize::from(u16::MAX));
    let first = &histograms[0];
    let mut out = BitWriter::after((histograms.len() as u16).to_be_bytes().to_vec());
    let flags = match ResetHint::from_i32(first.reset_hint) {
        ResetHint::Unknown => 0,
        ResetHint::Reset => 0b10,
        ResetHint::NotReset => 0b01,
        ResetHint::Gauge => GAUGE,
    };
    out.put(flags << 6, 8);
    // A stale marker has no layout and no counts.
    let stale = is_stale(first).then(|| Histogram { sum: first.sum, ..Histogram::default() });
    put_layout(&mut out, stale.as_ref().unwrap_or(first));
    let (mut time, mut counts, mut sum) = (Column::default(), [Column::default(); 2], Column::default());
    let mut buckets = Vec::new();
    for h in histograms {
        time.put_integer(&mut out, h.timestamp);
        let h = stale.as_ref().unwrap_or(h);
        if first.count_float.is_some() {
            counts.iter_mut().zip(float_counts(h)).for_each(|(column, count)| column.put_float(&mut out, count));
            sum.put_float(&mut out, h.sum);
            buckets.resize(h.positive_counts.len() + h.negative_counts.len(), Column::default());
            let values = h.positive_counts.iter().chain(&h.negative_counts);
            buckets.iter_mut().zip(values).for_each(|(column, count)| column.put_float(&mut out, *count));
        } else {
            counts.iter_mut().zip(int_counts(h)).for_each(|(column, count)| column.put_count(&mut out, count));
            sum.put_float(&mut out, h.sum);
            buckets.resize(h.positive_deltas.len() + h.negative_deltas.len(), Column::default());
            let values = h.positive_deltas.iter().chain(&h.negative_deltas);
            buckets.iter_mut().zip(values).for_each(|(column, delta)| column.put_integer(&mut out, *delta));
        }
    }
    out.finish()
}

fn put_layout(out: &mut BitWriter, h: &Histogram) {
    put_zero_threshold(out, h.zero_threshold);
    out.put_varbit_int(h.schema.into());
    for spans in [&h.positive_spans, &h.negative_spans] {
        out.put_varbit_uint(spans.len() as u64);
        for span in spans {
            out.put_varbit_uint(span.length.into());
            out.put_varbit_int(span.offset.into());
        }
    }
    if h.schema == CUSTOM {
        out.put_varbit_uint(h.custom_values.len() as u64);
        h.custom_values.iter().for_each(|bound| put_bound(out, *bound));
    }
}

/// One byte for 0 and powers of two between 2^-243 and 2^10, nine for all else.
fn put_zero_threshold(out: &mut BitWriter, threshold: f64) {
    let bits = threshold.to_bits();
    let exponent = (bits >> 52) as i64 - 1022;
    if bits == 0 {
        out.put_byte(0);
    } else if bits & ((1 << 52) - 1) == 0 && (-242..=11).contains(&exponent) {
        out.put_byte((exponent + 243) as u8);
    } else {
        out.put_byte(255);
        out.put_float(threshold);
    }
}

/// Multiples of a thousandth take few bits.
fn put_bound(out: &mut BitWriter, bound: f64) {
    let thousands = bound * 1000.0;
    let is_whole = thousands.round() / 1000.0 == bound;
    if (0.0..=33_554_430.0).contains(&thousands) && is_whole {
        return out.put_varbit_uint(thousands.round() as u64 + 1);
    }
    out.put(0, 1);
    out.put_float(bound);
}

#[cfg(test)]
mod tests {
    use super::super::tests::all as decode;
    use super::*;
    use crate::remote_write::Span;

    fn int(timestamp: i64, deltas: &[i64], hint: ResetHint) -> Histogram {
        Histogram {
            count_int: Some(absolute(deltas).sum::<i64>() as u64 + 2),
            zero_count_int: Some(2),
            sum: timestamp as f64 / 7.0,
            schema: 3,
            zero_threshold: 2f64.powi(-128),
            positive_spans: vec![Span { offset: -2, length: 1 }, Span { offset: 3, length: deltas.len() as u32 - 1 }],
            positive_deltas: deltas.to_vec(),
            reset_hint: hint as i32,
            timestamp,
            ..Histogram::default()
        }
    }

    #[test]
    fn integer_histograms_come_back() {
        let all = [
            int(1_700_000_000_000, &[1, 2, -1], ResetHint::Unknown),
            int(1_700_000_015_000, &[5, 0, 3], ResetHint::Unknown),
            int(1_700_000_030_007, &[5, 1, 9000], ResetHint::Unknown),
        ];
        assert!(all.windows(2).all(|pair| continues(&pair[0], &pair[1])));
        let bytes = encode(&all);
        assert_eq!(bytes[2..4], [0, 116], "flags and threshold");
        assert_eq!(decode(&bytes, false).unwrap(), all);
    }

    #[test]
    fn a_chunk_ends_where_a_reader_would_misread_it() {
        let base = int(1, &[1, 2, -1], ResetHint::Unknown);
        let stale = |t| Histogram { sum: f64::from_bits(STALE_NAN_BITS), ..int(t, &[1, 2, -1], ResetHint::Unknown) };
        for (next, expected) in [
            (int(2, &[1, 2, -1], ResetHint::Unknown), true),
            (int(2, &[1, 1, 1], ResetHint::Unknown), false),
            (int(2, &[9, 2, -1], ResetHint::Reset), false),
            (int(2, &[9, 2, -1], ResetHint::Gauge), false),
            (Histogram { schema: 2, ..int(2, &[9, 2, -1], ResetHint::Unknown) }, false),
            (Histogram { count_float: Some(0.0), ..int(2, &[9, 2, -1], ResetHint::Unknown) }, false),
            (stale(2), false),
        ] {
            assert_eq!(continues(&base, &next), expected, "{next:?}");
        }
        assert!(continues(&stale(1), &stale(2)));
        let gauge = |t, deltas: &[i64]| int(t, deltas, ResetHint::Gauge);
        assert!(continues(&gauge(1, &[5, 0, 0]), &gauge(2, &[1, 0, 0])));
    }

    #[test]
    fn thresholds_and_bounds_take_few_bits_where_they_can() {
        for (threshold, len) in [(0.0, 1), (1.0, 1), (2f64.powi(-243), 1), (0.001, 9), (2f64.powi(11), 9)] {
            let mut out = BitWriter::default();
            put_zero_threshold(&mut out, threshold);
            assert_eq!(out.finish().len(), len, "{threshold}");
        }
        for (bound, bits) in [(0.25, Some(251)), (33_554.43, Some(33_554_431)), (-1.0, None), (0.000_1, None)] {
            let mut out = BitWriter::default();
            put_bound(&mut out, bound);
            let mut expected = BitWriter::default();
            match bits {
                Some(bits) => expected.put_varbit_uint(bits),
                None => {
                    expected.put(0, 1);
                    expected.put_float(bound);
                }
            }
            assert_eq!(out.finish(), expected.finish(), "{bound}");
        }
    }

    #[test]
    fn float_histograms_have_a_column_each() {
        let h = |timestamp: i64, counts: &[f64]| Histogram {
            count_float: Some(counts.iter().sum()),
            zero_count_float: Some(0.0),
            sum: 2.5,
            positive_spans: vec![Span { offset: 0, length: 2 }],
            positive_counts: counts.to_vec(),
            timestamp,
            ..Histogram::default()
        };
        let all = [h(10, &[1.5, 2.0]), h(20, &[1.5, 4.0])];
        assert_eq!(decode(&encode(&all), true).unwrap(), all);
    }
}
