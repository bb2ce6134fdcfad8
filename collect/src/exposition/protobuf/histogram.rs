//! The message `Histogram`, which can hold a classic and a native histogram at once.
use trine_query::promql::histogram::wire::{HistogramMessage, SpanMessage};

use super::messages::{exemplar, known};
use super::wire::{Field, fields, repeated};
use crate::exposition::classic::Classic;
use crate::exposition::exemplar::TimedExemplars;
use crate::exposition::native::{BUCKETS_MAX, bucket_limit_error};
use crate::exposition::{Exemplar, ParseError};

/// The single fields of a `Histogram`. The methods read the repeated ones on demand.
#[derive(Default)]
pub(super) struct Histogram<'a> {
    bytes: &'a [u8],
    count_int: u64,
    count_float: f64,
    schema: i32,
    zero_threshold: f64,
    zero_int: u64,
    zero_float: f64,
    has_spans: bool,
    has_exemplars: bool,
    pub(super) has_classic_buckets: bool,
    pub(super) sum: f64,
    pub(super) start_ms: Option<i64>,
}

/// A bucket of a classic histogram.
pub(super) struct Bucket {
    pub(super) le: f64,
    pub(super) count: f64,
    pub(super) exemplar: Option<Exemplar>,
}

impl<'a> Histogram<'a> {
    pub(super) fn read(bytes: &'a [u8]) -> Result<Self, ParseError> {
        let mut histogram = Self { bytes, ..Self::default() };
        for field in fields(bytes, "Histogram") {
            match field? {
                (1, field) => histogram.count_int = field.unsigned("SampleCount")?,
                (2, field) => histogram.sum = field.double("SampleSum")?,
                (3, _) => histogram.has_classic_buckets = true,
                (4, field) => histogram.count_float = field.double("SampleCountFloat")?,
                (5, field) => histogram.schema = field.sint32("Schema")?,
                (6, field) => histogram.zero_threshold = field.double("ZeroThreshold")?,
                (7, field) => histogram.zero_int = field.unsigned("ZeroCount")?,
                (8, field) => histogram.zero_float = field.double("ZeroCountFloat")?,
                (9 | 12, _) => histogram.has_spans = true,
                (15, field) => histogram.start_ms = known(field.time_ms("StartTimestamp")?),
                (16, _) => histogram.has_exemplars = true,
                _ => {}
            }
        }
        Ok(histogram)
    }

    /// Whether it holds a native histogram. A client marks an empty one with an empty span.
    pub(super) fn is_native(&self) -> bool {
        self.has_spans || self.zero_threshold > 0.0 || self.zero_int > 0
    }

    pub(super) fn count(&self) -> f64 {
        either_count(self.count_int, self.count_float)
    }

    pub(super) fn classic_buckets(&self) -> impl Iterator<Item = Result<Bucket, ParseError>> {
        repeated(self.bytes, "Histogram", 3).map(|field| bucket(field?))
    }

    /// The native histogram, not checked yet.
    pub(super) fn native(&self) -> Result<HistogramMessage, ParseError> {
        let is_float = self.count_float > 0.0 || self.zero_float > 0.0;
        let mut native = HistogramMessage {
            count_int: (!is_float).then_some(self.count_int),
            count_float: is_float.then_some(self.count_float),
            zero_count_int: (!is_float).then_some(self.zero_int),
            zero_count_float: is_float.then_some(self.zero_float),
            sum: self.sum,
            schema: self.schema,
            zero_threshold: self.zero_threshold,
            ..HistogramMessage::default()
        };
        for field in fields(self.bytes, "Histogram") {
            match (field?, is_float) {
                ((9, field), _) => push(&mut native.negative_spans, span(field.bytes("NegativeSpan")?)?)?,
                ((10, field), false) => field.each_sint64("NegativeDelta", |n| push(&mut native.negative_deltas, n))?,
                ((11, field), true) => field.each_double("NegativeCount", |n| push(&mut native.negative_counts, n))?,
                ((12, field), _) => push(&mut native.positive_spans, span(field.bytes("PositiveSpan")?)?)?,
                ((13, field), false) => field.each_sint64("PositiveDelta", |n| push(&mut native.positive_deltas, n))?,
                ((14, field), true) => field.each_double("PositiveCount", |n| push(&mut native.positive_counts, n))?,
                _ => {}
            }
        }
        Ok(native)
    }

    /// The classic histogram with custom buckets.
    pub(super) fn converted(&self) -> Result<HistogramMessage, ParseError> {
        let mut classic = Classic::default();
        classic.count = Some(self.count());
        classic.sum = self.sum;
        for bucket in self.classic_buckets() {
            let bucket = bucket?;
            classic.add_bucket(bucket.le, bucket.count)?;
        }
        classic.convert()
    }

    /// The exemplars for a native histogram: its own, or else those of the classic buckets.
    pub(super) fn exemplars(&self) -> Result<Vec<Exemplar>, ParseError> {
        let mut kept = TimedExemplars::default();
        for field in repeated(self.bytes, "Histogram", if self.has_exemplars { 16 } else { 3 }) {
            kept.push(if self.has_exemplars { exemplar(field?)? } else { bucket(field?)?.exemplar });
        }
        Ok(kept.sorted())
    }
}

fn bucket(field: Field<'_>) -> Result<Bucket, ParseError> {
    let mut bucket = Bucket { le: 0.0, count: 0.0, exemplar: None };
    let mut count_int = 0;
    for field in fields(field.bytes("Bucket")?, "Bucket") {
        match field? {
            (1, field) => count_int = field.unsigned("CumulativeCount")?,
            (2, field) => bucket.le = field.double("UpperBound")?,
            (3, field) => bucket.exemplar = exemplar(field)?,
            (4, field) => bucket.count = field.double("CumulativeCountFloat")?,
            _ => {}
        }
    }
    Ok(Bucket { count: either_count(count_int, bucket.count), ..bucket })
}

fn span(bytes: &[u8]) -> Result<SpanMessage, ParseError> {
    let mut span = SpanMessage::default();
    for field in fields(bytes, "BucketSpan") {
        match field? {
            (1, field) => span.offset = field.sint32("Offset")?,
            (2, field) => span.length = field.unsigned("Length")? as u32,
            _ => {}
        }
    }
    Ok(span)
}

fn either_count(integer: u64, float: f64) -> f64 {
    if float == 0.0 { integer as f64 } else { float }
}

fn push<T>(list: &mut Vec<T>, item: T) -> Result<(), ParseError> {
    if list.len() >= BUCKETS_MAX {
        return Err(bucket_limit_error());
    }
    list.push(item);
    Ok(())
}
