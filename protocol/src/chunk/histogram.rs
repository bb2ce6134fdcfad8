//! Chunks of native histograms, from and to messages of remote write. All samples of a chunk have one layout of buckets.
//!
//! ```text
//! count (2)  flags (1)  zero threshold  schema  positive spans  negative spans  custom bounds  sample ...
//! sample     time  count  zero count  sum  positive buckets  negative buckets
//! ```
mod native;
mod write;

pub use native::{CUSTOM, Native, decode};
pub use write::{continues, encode};

use trine_query::promql::histogram::ResetHint;
use trine_store::model::STALE_NAN_BITS;

use super::bits::{Bits, Damaged};
use super::column::Column;
use crate::remote_write::{Histogram, Span};

/// Most spans, buckets of one sign, and bounds. The cluster refuses a histogram with fewer.
const COUNT_MAX: u64 = 1 << 16;
/// The two highest bits of the flags, if the counts go up and down.
const GAUGE: u64 = 0b11;

/// Whether the chunk's counts go up and down.
pub fn is_gauge(bytes: &[u8]) -> bool {
    bytes.get(2).is_some_and(|flags| u64::from(flags >> 6) == GAUGE)
}

/// A reader of a chunk. It keeps the integers and the spans as they are.
#[derive(Debug)]
pub struct Histograms<'a> {
    bits: Bits<'a>,
    is_float: bool,
    left: u64,
    /// Time, count, zero count and sum.
    head: [Column; 4],
    buckets: Vec<Column>,
    message: Histogram,
    stale: Histogram,
}

impl<'a> Histograms<'a> {
    pub fn new(data: &'a [u8], is_float: bool) -> Result<Self, Damaged> {
        let mut bits = Bits::of(data);
        let left = bits.take(16)?;
        // A hint about a reset holds only beside the same neighbours, so queries find resets by themselves.
        let hint = if bits.take(8)? >> 6 == GAUGE { ResetHint::Gauge } else { ResetHint::Unknown };
        let mut message = if left == 0 { Histogram::default() } else { layout(&mut bits)? };
        message.reset_hint = hint as i32;
        let (positive, negative) =
            (buckets_in(&message.positive_spans, &bits)?, buckets_in(&message.negative_spans, &bits)?);
        let mut stale = Histogram { sum: f64::from_bits(STALE_NAN_BITS), ..Histogram::default() };
        if is_float {
            (message.positive_counts, message.negative_counts) = (vec![0.0; positive], vec![0.0; negative]);
            stale.count_float = Some(0.0);
        } else {
            (message.positive_deltas, message.negative_deltas) = (vec![0; positive], vec![0; negative]);
            stale.count_int = Some(0);
        }
        let buckets = vec![Column::default(); positive + negative];
        Ok(Self { bits, is_float, left, head: Default::default(), buckets, message, stale })
    }

    /// The next sample, or `None` behind the last one.
    pub fn read(&mut self) -> Result<Option<&Histogram>, Damaged> {
        let Some(left) = self.left.checked_sub(1) else { return Ok(None) };
        self.left = left;
        let Self { bits, head: [time, count, zero, sum], buckets, message, .. } = self;
        message.timestamp = time.integer(bits)?;
        if self.is_float {
            message.count_float = Some(count.float(bits)?);
            message.zero_count_float = Some(zero.float(bits)?);
        } else {
            message.count_int = Some(count.count(bits)?);
            message.zero_count_int = Some(zero.count(bits)?);
        }
        message.sum = sum.float(bits)?;
        // A stale marker has no buckets, whatever the layout of its chunk says.
        if message.sum.to_bits() == STALE_NAN_BITS {
            self.stale.timestamp = message.timestamp;
            return Ok(Some(&self.stale));
        }
        for (count, column) in message.positive_counts.iter_mut().chain(&mut message.negative_counts).zip(&mut *buckets)
        {
            *count = column.float(bits)?;
        }
        for (delta, column) in message.positive_deltas.iter_mut().chain(&mut message.negative_deltas).zip(buckets) {
            *delta = column.integer(bits)?;
        }
        Ok(Some(message))
    }
}

/// The counts of buckets, from their differences.
fn absolute(deltas: &[i64]) -> impl Iterator<Item = i64> {
    deltas.iter().scan(0i64, |count, delta| {
        *count = count.wrapping_add(*delta);
        Some(*count)
    })
}

/// The fields that all samples of a chunk share.
fn layout(bits: &mut Bits<'_>) -> Result<Histogram, Damaged> {
    let zero_threshold = match bits.take(8)? {
        0 => 0.0,
        255 => bits.float()?,
        // The byte 1 stands for 2^-243. A float has its exponent above 52 bits, plus 1023.
        exponent => f64::from_bits((exponent + 1023 - 244) << 52),
    };
    let schema = i32::try_from(bits.varbit_int()?).map_err(|_| bits.invalid("schema"))?;
    let (positive_spans, negative_spans) = (list(bits, span)?, list(bits, span)?);
    let custom_values = if i64::from(schema) == CUSTOM { list(bits, bound)? } else { Vec::new() };
    Ok(Histogram { zero_threshold, schema, positive_spans, negative_spans, custom_values, ..Histogram::default() })
}

fn list<T>(bits: &mut Bits<'_>, item: fn(&mut Bits<'_>) -> Result<T, Damaged>) -> Result<Vec<T>, Damaged> {
    match bits.varbit_uint()? {
        count @ ..=COUNT_MAX => (0..count).map(|_| item(bits)).collect(),
        _ => Err(bits.invalid("number of spans or bounds")),
    }
}

fn span(bits: &mut Bits<'_>) -> Result<Span, Damaged> {
    match (u32::try_from(bits.varbit_uint()?), i32::try_from(bits.varbit_int()?)) {
        (Ok(length), Ok(offset)) => Ok(Span { offset, length }),
        _ => Err(bits.invalid("span of buckets")),
    }
}

/// A custom bound is one more than its thousandths, or 0 and a float.
fn bound(bits: &mut Bits<'_>) -> Result<f64, Damaged> {
    match bits.varbit_uint()? {
        0 => bits.float(),
        thousandths => Ok((thousandths - 1) as f64 / 1000.0),
    }
}

fn buckets_in(spans: &[Span], bits: &Bits<'_>) -> Result<usize, Damaged> {
    match spans.iter().map(|span| u64::from(span.length)).sum() {
        count @ ..=COUNT_MAX => Ok(count as usize),
        _ => Err(bits.invalid("number of buckets")),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::super::write::BitWriter;
    use super::*;

    /// Two histograms with custom bounds and a count that no float holds, then two stale markers.
    fn chunk() -> Vec<u8> {
        let mut out = BitWriter::after(vec![0, 4, 0b1100_0000, 0]);
        out.put_varbit_int(CUSTOM);
        // One positive span of two buckets at 0, no negative span, and the bounds 0.25 and 1/3.
        [1, 2, 0, 0, 2, 251, 0].into_iter().for_each(|number| out.put_varbit_uint(number));
        out.put_float(1.0 / 3.0);
        out.put_varbit_int(1000);
        [(1 << 60) + 1, 0].into_iter().for_each(|number| out.put_varbit_uint(number));
        let mut sum = Column::default();
        sum.put_float(&mut out, 1.5);
        [1, (1 << 60) - 1].into_iter().for_each(|number| out.put_varbit_int(number));
        let stale = f64::from_bits(STALE_NAN_BITS);
        for (head, value, buckets) in
            [([500, 4, 0], 2.5, &[4, -4][..]), ([0, -9, 0], stale, &[]), ([-3, 0, 0], stale, &[])]
        {
            head.into_iter().for_each(|number| out.put_varbit_int(number));
            sum.put_float(&mut out, value);
            buckets.iter().for_each(|number| out.put_varbit_int(*number));
        }
        out.finish()
    }

    pub(super) fn all(data: &[u8], is_float: bool) -> Result<Vec<Histogram>, Damaged> {
        let mut histograms = Histograms::new(data, is_float)?;
        std::iter::from_fn(|| histograms.read().map(|found| found.cloned()).transpose()).collect()
    }

    #[test]
    fn integers_stay_exact_and_stale_markers_have_no_buckets() {
        let all = all(&chunk(), false).unwrap();
        assert_eq!(all.iter().map(|h| h.timestamp).collect::<Vec<_>>(), [1000, 1500, 2000, 2497]);
        let second = &all[1];
        assert_eq!(
            (second.count_int, second.sum, second.reset_hint),
            (Some((1 << 60) + 5), 2.5, ResetHint::Gauge as i32)
        );
        assert_eq!(
            (&second.positive_deltas[..], &second.custom_values[..]),
            (&[5, (1 << 60) - 5][..], &[0.25, 1.0 / 3.0][..])
        );
        assert!(all[2..].iter().all(|h| h.sum.to_bits() == STALE_NAN_BITS && h.positive_spans.is_empty()));
    }

    proptest! {
        #[test]
        fn mutated_chunks_end_without_a_panic(changes in prop::collection::vec((0..chunk().len(), any::<u8>()), 1..4)) {
            let mut bytes = chunk();
            changes.into_iter().for_each(|(at, byte)| bytes[at] = byte);
            for read in [false, true].into_iter().flat_map(|is_float| all(&bytes, is_float)) {
                prop_assert_eq!(read.len(), usize::from(u16::from_be_bytes([bytes[0], bytes[1]])));
            }
        }
    }
}
