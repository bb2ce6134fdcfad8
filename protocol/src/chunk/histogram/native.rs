//! The histograms of a chunk with an index and a float count for each bucket.
use trine_query::promql::histogram;

use super::{Damaged, Histograms, Span, absolute};

/// Schema of histograms with bounds of their own.
pub const CUSTOM: i64 = histogram::CUSTOM as i64;

/// A native histogram. Buckets are (index, count), indices rising.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Native {
    pub schema: i64,
    pub zero_threshold: f64,
    pub zero: f64,
    pub count: f64,
    pub sum: f64,
    pub positive: Vec<(i64, f64)>,
    pub negative: Vec<(i64, f64)>,
    /// Upper bounds, rising, of those with bounds of their own.
    pub custom: Vec<f64>,
}

/// Calls `see` with the time, ms, and value of each sample. Errors: as [`crate::chunk::decode`].
pub fn decode(bytes: &[u8], is_float: bool, mut see: impl FnMut(i64, &Native)) -> Result<(), Damaged> {
    let (mut histograms, mut native) = (Histograms::new(bytes, is_float)?, Native::default());
    let count = |float: Option<f64>, int: Option<u64>| float.unwrap_or(int.unwrap_or(0) as f64);
    while let Some(h) = histograms.read()? {
        (native.schema, native.zero_threshold, native.sum) = (h.schema.into(), h.zero_threshold, h.sum);
        (native.count, native.zero) = (count(h.count_float, h.count_int), count(h.zero_count_float, h.zero_count_int));
        native.custom.clone_from(&h.custom_values);
        fill(&mut native.positive, &h.positive_spans, &h.positive_deltas, &h.positive_counts);
        fill(&mut native.negative, &h.negative_spans, &h.negative_deltas, &h.negative_counts);
        see(h.timestamp, &native);
    }
    Ok(())
}

/// Replaces the buckets of one sign. Either `deltas` or `counts` is empty.
fn fill(buckets: &mut Vec<(i64, f64)>, spans: &[Span], deltas: &[i64], counts: &[f64]) {
    let mut end = 0;
    let indices = spans.iter().flat_map(|span| {
        let start = end + i64::from(span.offset);
        end = start + i64::from(span.length);
        start..end
    });
    buckets.clear();
    buckets.extend(indices.zip(absolute(deltas).map(|count| count as f64).chain(counts.iter().copied())));
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::chunk::bits::tests::Written;
    use crate::chunk::histogram::is_gauge;

    fn read(bytes: &[u8], is_float: bool) -> Result<Vec<(i64, Native)>, Damaged> {
        let mut out = Vec::new();
        decode(bytes, is_float, |t, h| out.push((t, h.clone())))?;
        Ok(out)
    }

    /// Two integer histograms with a positive and a negative side.
    fn ints() -> Vec<u8> {
        let mut w = Written::default();
        // Two samples, gauges, a threshold of 2^-128, schema 3.
        w.bits(2, 16).bits(0b1100_0000, 8).bits(116, 8).int(3);
        // Positive: two spans of 1 and 2, first at -2, then 3 further; negative: a span of 1 at 0.
        w.uint(2).uint(1).int(-2).uint(2).int(3).uint(1).uint(1).int(0);
        w.int(1000).uint(12).uint(2).float(1.5);
        w.int(1).int(2).int(1).int(2);
        // 500 ms later: count 15, zero 3, the same sum, one more in each bucket.
        w.int(500).int(3).int(1).bits(0, 1);
        w.int(1).int(0).int(0).int(1);
        w.bytes()
    }

    #[test]
    fn integer_histograms_come_back() {
        let bytes = ints();
        assert!(is_gauge(&bytes) && !is_gauge(&[0, 2, 0b1000_0000]) && !is_gauge(&[]));
        let first = Native {
            schema: 3,
            zero_threshold: 2f64.powi(-128),
            zero: 2.0,
            count: 12.0,
            sum: 1.5,
            positive: vec![(-2, 1.0), (2, 3.0), (3, 4.0)],
            negative: vec![(0, 2.0)],
            custom: vec![],
        };
        let second = Native {
            zero: 3.0,
            count: 15.0,
            positive: vec![(-2, 2.0), (2, 4.0), (3, 5.0)],
            negative: vec![(0, 3.0)],
            ..first.clone()
        };
        assert_eq!(read(&bytes, false), Ok(vec![(1000, first), (1500, second)]));
    }

    #[test]
    fn float_histograms_with_bounds_of_their_own_come_back() {
        let mut w = Written::default();
        w.bits(2, 16).bits(0, 8).bits(0, 8).int(CUSTOM);
        w.uint(1).uint(2).int(0).uint(0);
        // Bounds -1, and 0.25 as thousandths.
        w.uint(2).uint(0).float(-1.0).uint(251);
        w.int(10).float(3.5).float(0.0).float(2.5).float(1.5).float(2.0);
        // Only the time and the count's bits change: 3.5 ^ 7.5.
        let changed = 3.5f64.to_bits() ^ 7.5f64.to_bits();
        let (leading, trailing) = (u64::from(changed.leading_zeros()), changed.trailing_zeros());
        let width = 64 - leading as u32 - trailing;
        w.int(5).bits(0b11, 2).bits(leading, 5).bits(u64::from(width), 6).bits(changed >> trailing, width);
        w.bits(0, 4);
        let first = Native {
            schema: CUSTOM,
            count: 3.5,
            sum: 2.5,
            positive: vec![(0, 1.5), (1, 2.0)],
            custom: vec![-1.0, 0.25],
            ..Native::default()
        };
        let second = Native { count: 7.5, ..first.clone() };
        assert_eq!(read(&w.bytes(), true), Ok(vec![(10, first), (15, second)]));
    }

    #[test]
    fn damage_is_an_error_and_no_panic() {
        let whole = ints();
        for at in 0..whole.len() - 1 {
            assert!(read(&whole[..at], false).is_err(), "{at}");
            for flip in 0..8 {
                let mut bytes = whole.clone();
                bytes[at] ^= 1 << flip;
                // Whatever it is: it ends.
                drop(read(&bytes, false));
                drop(read(&bytes, true));
            }
        }
        let mut w = Written::default();
        w.bits(1, 16).bits(0, 8).bits(0, 8).int(0).uint(1).uint(1 << 40).int(0);
        assert!(read(&w.bytes(), false).is_err(), "more buckets than bits");
    }
}
