//! A chunk of native histograms as messages of remote write.
//!
//! The decoder of queries gives counts as floats, and forgets the spans. This one keeps the integers and the spans as they are.
//!
//! ```text
//! count (2)  flags (1)  zero threshold  schema  positive spans  negative spans  custom bounds  sample ...
//! sample     time  count  zero count  sum  positive buckets  negative buckets
//! ```
use trine_query::promql::histogram::wire::{HistogramMessage, SpanMessage};
use trine_query::promql::histogram::{CUSTOM, ResetHint};
use trine_store::model::STALE_NAN_BITS;

use super::bits::{Bits, Column};
use super::fault::Fault;

/// Most spans, buckets of one sign, and bounds. The cluster refuses a histogram with fewer.
const COUNT_MAX: u64 = 1 << 16;
/// The two highest bits of the flags, if the counts go up and down.
const GAUGE: u64 = 0b11;

pub(super) struct Histograms<'a> {
    bits: Bits<'a>,
    is_float: bool,
    left: u64,
    is_first: bool,
    /// Time, count, zero count and sum.
    head: [Column; 4],
    buckets: Vec<Column>,
    message: HistogramMessage,
    stale: HistogramMessage,
}

impl<'a> Histograms<'a> {
    pub(super) fn new(data: &'a [u8], is_float: bool) -> Result<Self, Fault> {
        let mut bits = Bits::new(data);
        let left = bits.take(16)?;
        // A hint about a reset holds only beside the same neighbours, so queries find resets by themselves.
        let hint = if bits.take(8)? >> 6 == GAUGE { ResetHint::Gauge } else { ResetHint::Unknown };
        let mut message = if left == 0 { HistogramMessage::default() } else { layout(&mut bits)? };
        message.reset_hint = hint as i32;
        let (positive, negative) = (buckets_in(&message.positive_spans)?, buckets_in(&message.negative_spans)?);
        let mut stale = HistogramMessage { sum: f64::from_bits(STALE_NAN_BITS), ..HistogramMessage::default() };
        if is_float {
            (message.positive_counts, message.negative_counts) = (vec![0.0; positive], vec![0.0; negative]);
            stale.count_float = Some(0.0);
        } else {
            (message.positive_deltas, message.negative_deltas) = (vec![0; positive], vec![0; negative]);
            stale.count_int = Some(0);
        }
        let buckets = vec![Column::default(); positive + negative];
        Ok(Self { bits, is_float, left, is_first: true, head: Default::default(), buckets, message, stale })
    }

    pub(super) fn next(&mut self) -> Result<Option<&HistogramMessage>, Fault> {
        let Some(left) = self.left.checked_sub(1) else { return Ok(None) };
        self.left = left;
        let is_first = std::mem::take(&mut self.is_first);
        let Self { bits, head: [time, count, zero, sum], buckets, message, .. } = self;
        message.timestamp = time.integer(bits, is_first)?;
        if self.is_float {
            message.count_float = Some(count.float(bits, is_first)?);
            message.zero_count_float = Some(zero.float(bits, is_first)?);
        } else {
            message.count_int = Some(count.count(bits, is_first)?);
            message.zero_count_int = Some(zero.count(bits, is_first)?);
        }
        message.sum = sum.float(bits, is_first)?;
        // A stale marker has no buckets, whatever the layout of its chunk says.
        if message.sum.to_bits() == STALE_NAN_BITS {
            self.stale.timestamp = message.timestamp;
            return Ok(Some(&self.stale));
        }
        for (count, column) in message.positive_counts.iter_mut().chain(&mut message.negative_counts).zip(&mut *buckets)
        {
            *count = column.float(bits, is_first)?;
        }
        for (delta, column) in message.positive_deltas.iter_mut().chain(&mut message.negative_deltas).zip(buckets) {
            *delta = column.integer(bits, is_first)?;
        }
        Ok(Some(message))
    }
}

/// The fields that all samples of a chunk share.
fn layout(bits: &mut Bits<'_>) -> Result<HistogramMessage, Fault> {
    let zero_threshold = match bits.take(8)? {
        0 => 0.0,
        255 => bits.float()?,
        // The byte 1 stands for 2^-243. A float has its exponent above 52 bits, plus 1023.
        exponent => f64::from_bits((exponent + 1023 - 244) << 52),
    };
    let schema = i32::try_from(bits.signed()?).map_err(|_| Fault::Invalid("schema"))?;
    let (positive_spans, negative_spans) = (list(bits, span)?, list(bits, span)?);
    let custom_values = if schema == CUSTOM { list(bits, bound)? } else { Vec::new() };
    Ok(HistogramMessage {
        zero_threshold,
        schema,
        positive_spans,
        negative_spans,
        custom_values,
        ..HistogramMessage::default()
    })
}

fn list<T>(bits: &mut Bits<'_>, item: fn(&mut Bits<'_>) -> Result<T, Fault>) -> Result<Vec<T>, Fault> {
    match bits.unsigned()? {
        count @ ..=COUNT_MAX => (0..count).map(|_| item(bits)).collect(),
        _ => Err(Fault::Invalid("number of spans or bounds")),
    }
}

fn span(bits: &mut Bits<'_>) -> Result<SpanMessage, Fault> {
    match (u32::try_from(bits.unsigned()?), i32::try_from(bits.signed()?)) {
        (Ok(length), Ok(offset)) => Ok(SpanMessage { offset, length }),
        _ => Err(Fault::Invalid("span of buckets")),
    }
}

/// A custom bound is one more than its thousandths, or 0 and a float.
fn bound(bits: &mut Bits<'_>) -> Result<f64, Fault> {
    match bits.unsigned()? {
        0 => bits.float(),
        thousandths => Ok((thousandths - 1) as f64 / 1000.0),
    }
}

fn buckets_in(spans: &[SpanMessage]) -> Result<usize, Fault> {
    match spans.iter().map(|span| u64::from(span.length)).sum() {
        count @ ..=COUNT_MAX => Ok(count as usize),
        _ => Err(Fault::Invalid("number of buckets")),
    }
}

#[cfg(test)]
mod tests {
    use trine_protocol::chunk::{BitWriter, XorWriter};

    use super::super::super::mutation::mutations;
    use super::*;

    /// Two histograms with custom bounds and a count that no float holds, then two stale markers.
    fn chunk() -> Vec<u8> {
        let mut out = BitWriter::after(vec![0, 4, 0b1100_0000, 0]);
        out.put_varbit_int(CUSTOM.into());
        // One positive span of two buckets at 0, no negative span, and the bounds 0.25 and 1/3.
        [1, 2, 0, 0, 2, 251, 0].into_iter().for_each(|number| out.put_varbit_uint(number));
        out.put_float(1.0 / 3.0);
        out.put_varbit_int(1000);
        [(1 << 60) + 1, 0].into_iter().for_each(|number| out.put_varbit_uint(number));
        out.put_float(1.5);
        [1, (1 << 60) - 1].into_iter().for_each(|number| out.put_varbit_int(number));
        let mut sum = XorWriter::new(1.5);
        let stale = f64::from_bits(STALE_NAN_BITS);
        for (head, value, buckets) in
            [([500, 4, 0], 2.5, &[4, -4][..]), ([0, -9, 0], stale, &[]), ([-3, 0, 0], stale, &[])]
        {
            head.into_iter().for_each(|number| out.put_varbit_int(number));
            sum.put(&mut out, value);
            buckets.iter().for_each(|number| out.put_varbit_int(*number));
        }
        out.finish()
    }

    fn all(data: &[u8], is_float: bool) -> Result<Vec<HistogramMessage>, Fault> {
        let mut histograms = Histograms::new(data, is_float)?;
        std::iter::from_fn(|| histograms.next().map(|found| found.cloned()).transpose()).collect()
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

    #[test]
    fn mutated_chunks_end_without_a_panic() {
        let whole = chunk();
        let results: Vec<bool> =
            mutations(&whole).flat_map(|bytes| [false, true].map(|is_float| all(&bytes, is_float).is_ok())).collect();
        assert!(results.contains(&true) && results.contains(&false));
    }
}
