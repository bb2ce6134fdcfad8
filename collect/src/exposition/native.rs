//! Checks and limits of native histograms. A histogram that passes would also pass the checks of remote write.
use prost::Message;
use trine_query::promql::histogram::wire::{HistogramMessage, SpanMessage};
use trine_query::promql::histogram::{CUSTOM, SCHEMA_MAX, SCHEMA_MIN};

use super::ParseError;
use super::buckets::{coarsen, indexes};
use super::number::general;
use super::quote::quote;

/// Most buckets or spans of one sign that are read. It bounds the memory for a hostile page.
pub(super) const BUCKETS_MAX: usize = 1 << 17;
/// Largest stored histogram, as for remote write, less the room for its two times.
const ENCODED_BYTES_MAX: usize = (32 << 10) - 24;
/// Finest schema that Prometheus reserves.
const SCHEMA_RESERVED_MAX: i32 = 52;
/// Largest index of a bucket, far beyond the range of floats. The gap between two such indexes fits a span.
const INDEX_MAX: i64 = (1 << 30) - 1;

const NEGATIVE_BUCKET: &str = "histogram has a bucket whose observation count is negative";

/// Lowers the resolution of a histogram as the job asks. Fails if more than `buckets_max` buckets remain; 0 allows all.
///
/// The bounds of a bucket then differ by `factor_min` or more, as far as the schemas allow; 0 allows every factor.
pub fn limit_buckets(histogram: &mut HistogramMessage, buckets_max: u64, factor_min: f64) -> Result<(), ParseError> {
    if factor_min > 1.0 {
        let schema_max = ((-factor_min.log2().log2()).floor() as i32).clamp(SCHEMA_MIN, SCHEMA_MAX);
        if histogram.schema > schema_max {
            coarsen(histogram, histogram.schema.abs_diff(schema_max));
        }
    }
    coarsen_while(histogram, |histogram| buckets_max > 0 && buckets_count(histogram) as u64 > buckets_max)
}

/// The error for a histogram with too many buckets.
pub(super) fn bucket_limit_error() -> ParseError {
    ParseError("histogram bucket limit exceeded".to_owned())
}

/// Checks an exponential histogram of the family `name`, drops its empty buckets, and lowers too fine a schema.
pub(super) fn normalise(histogram: &mut HistogramMessage, name: &str) -> Result<(), ParseError> {
    check_lengths(histogram).map_err(|why| ParseError(format!("histogram {}: {why}", quote(name.as_bytes()))))?;
    check(histogram)?;
    coarsen(histogram, (histogram.schema - SCHEMA_MAX).max(0).cast_unsigned());
    Ok(())
}

/// Lowers the resolution of a histogram that is too large to store.
pub(super) fn fit_to_store(histogram: &mut HistogramMessage) -> Result<(), ParseError> {
    coarsen_while(histogram, |histogram| histogram.encoded_len() > ENCODED_BYTES_MAX)
}

fn coarsen_while(
    histogram: &mut HistogramMessage,
    is_too_large: impl Fn(&HistogramMessage) -> bool,
) -> Result<(), ParseError> {
    while is_too_large(histogram) {
        if histogram.schema == CUSTOM || histogram.schema <= SCHEMA_MIN {
            return Err(bucket_limit_error());
        }
        coarsen(histogram, 1);
    }
    Ok(())
}

/// The buckets of one sign. Either `deltas` or `counts` is empty.
struct Side<'a> {
    name: &'static str,
    spans: &'a [SpanMessage],
    deltas: &'a [i64],
    counts: &'a [f64],
}

fn sides(h: &HistogramMessage) -> [Side<'_>; 2] {
    [
        Side { name: "positive", spans: &h.positive_spans, deltas: &h.positive_deltas, counts: &h.positive_counts },
        Side { name: "negative", spans: &h.negative_spans, deltas: &h.negative_deltas, counts: &h.negative_counts },
    ]
}

fn buckets_count(histogram: &HistogramMessage) -> usize {
    sides(histogram).iter().map(|side| side.deltas.len() + side.counts.len()).sum()
}

fn check_lengths(histogram: &HistogramMessage) -> Result<(), ParseError> {
    for Side { name, spans, deltas, counts } in sides(histogram) {
        let needed: u64 = spans.iter().map(|span| u64::from(span.length)).sum();
        let found = deltas.len() + counts.len();
        if needed != found as u64 {
            return Err(ParseError(format!("{name} side: spans require {needed} buckets, have {found}")));
        }
    }
    Ok(())
}

fn check(histogram: &HistogramMessage) -> Result<(), ParseError> {
    if !(SCHEMA_MIN..=SCHEMA_RESERVED_MAX).contains(&histogram.schema) {
        return Err(ParseError(format!(
            "histogram has an invalid schema, which must be between {SCHEMA_MIN} and {SCHEMA_MAX} for exponential \
             buckets, or {CUSTOM} for custom buckets, got schema {}",
            histogram.schema
        )));
    }
    let mut found = i128::from(histogram.zero_count_int.unwrap_or(0));
    for side in sides(histogram) {
        found += check_side(&side).map_err(|why| ParseError(format!("{} side: {why}", side.name)))?;
    }
    if let Some(zero) = histogram.zero_count_float.filter(|zero| *zero < 0.0) {
        return Err(ParseError(format!("zero bucket has observation count of {}: {NEGATIVE_BUCKET}", general(zero))));
    }
    if let Some(count) = histogram.count_float.filter(|count| *count < 0.0) {
        return Err(ParseError(format!(
            "observation count is  {}: histogram's observation count is negative",
            general(count)
        )));
    }
    let Some(count) = histogram.count_int.map(i128::from) else { return Ok(()) };
    // An observation of NaN is counted, but lies in no bucket.
    let rule = match histogram.sum.is_nan() {
        true if found > count => "be at least the number of observations found in the buckets",
        false if found != count => "equal the number of observations found in the buckets (in absence of NaN)",
        _ => return Ok(()),
    };
    Err(ParseError(format!(
        "{found} observations found in buckets, but the Count field is {count}: \
         histogram's observation count should {rule}"
    )))
}

/// Returns the observations in integer buckets.
fn check_side(side: &Side<'_>) -> Result<i128, ParseError> {
    if let Some((number, span)) = (1..).zip(side.spans).skip(1).find(|(_, span)| span.offset < 0) {
        let offset = span.offset;
        return Err(ParseError(format!(
            "span number {number} with offset {offset}: histogram has a span whose offset is negative"
        )));
    }
    if let Some(index) = indexes(side.spans).find(|index| index.abs() > INDEX_MAX) {
        return Err(ParseError(format!("bucket index {index} is out of range")));
    }
    let negative = |number: usize, count: String| {
        ParseError(format!("bucket number {number} has observation count of {count}: {NEGATIVE_BUCKET}"))
    };
    if let Some((number, count)) = (1..).zip(side.counts).find(|(_, count)| **count < 0.0) {
        return Err(negative(number, general(*count)));
    }
    let mut count = 0i64;
    let mut total = 0i64;
    for (number, delta) in (1..).zip(side.deltas) {
        count = count.wrapping_add(*delta);
        if count < 0 {
            return Err(negative(number, count.to_string()));
        }
        // All buckets may become one at a lower resolution.
        total =
            total.checked_add(count).ok_or_else(|| ParseError("the sum of the buckets is out of range".to_owned()))?;
    }
    Ok(total.into())
}
