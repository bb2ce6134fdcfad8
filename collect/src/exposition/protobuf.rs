//! A page of delimited `io.prometheus.client.MetricFamily` messages. Only one metric is in memory at a time.
mod histogram;
mod messages;
mod wire;

use trine_query::promql::histogram::ResetHint;
use trine_query::promql::histogram::wire::HistogramMessage;
use trine_store::codec::Reader;

use self::histogram::Histogram;
use self::messages::{Family, Scalar, Summary};
use super::series::{Bound, Speller, escape};
use super::{Exemplar, MetricType, Options, ParseError, Sample, Sink, Value, native};

/// Most bytes of series texts for each byte of a page. Every bucket repeats the name and the labels of its metric, so a
/// hostile page could otherwise cost quadratic time.
const EXPANSION_MAX: usize = 256;
/// Bytes of series texts that even the smallest page may have.
const TEXT_BYTES_FREE: usize = 16 << 20;

/// Reads a whole page.
pub(super) fn parse<S: Sink>(options: Options, page: &[u8], sink: &mut S) -> Result<(), S::Error> {
    let mut reader = Reader::new(page);
    let mut speller = Speller::default();
    let mut text_bytes_left = page.len().saturating_mul(EXPANSION_MAX).saturating_add(TEXT_BYTES_FREE);
    while !reader.is_empty() {
        let bytes = wire::delimited(&mut reader)?;
        let Some(family) = Family::read(bytes)? else { continue };
        sink.metadata(family.name, family.metric_type as u8, family.help, family.unit)?;
        let escaped_name = escape(family.name);
        for field in wire::repeated(bytes, "MetricFamily", 4) {
            let (value, time_ms) = family.read_metric(field?.bytes("Metric")?, &mut speller)?;
            let mut metric = Metric {
                family: &family,
                escaped_name: escaped_name.as_bytes(),
                time_ms,
                start_ms: None,
                speller: &mut speller,
                text_bytes_left: &mut text_bytes_left,
                sink: &mut *sink,
            };
            match family.metric_type {
                MetricType::Summary => metric.summary(value)?,
                MetricType::Histogram | MetricType::GaugeHistogram => metric.histogram(value, options)?,
                _ => metric.scalar(value)?,
            }
        }
    }
    Ok(())
}

/// One metric on its way to the sink. `speller` holds its labels.
struct Metric<'a, S> {
    family: &'a Family<'a>,
    escaped_name: &'a [u8],
    time_ms: Option<i64>,
    start_ms: Option<i64>,
    speller: &'a mut Speller,
    text_bytes_left: &'a mut usize,
    sink: &'a mut S,
}

impl<S: Sink> Metric<'_, S> {
    fn scalar(&mut self, bytes: &[u8]) -> Result<(), S::Error> {
        let scalar = Scalar::read(bytes, self.family.metric_type)?;
        self.start_ms = scalar.start_ms;
        self.give("", None, Value::Float(scalar.value), scalar.exemplar.as_slice())
    }

    fn summary(&mut self, bytes: &[u8]) -> Result<(), S::Error> {
        let summary = Summary::read(bytes)?;
        self.start_ms = summary.start_ms;
        self.totals(summary.count, summary.sum)?;
        for field in wire::repeated(bytes, "Summary", 3) {
            let (rank, value) = messages::quantile(field?)?;
            self.give("", Some((Bound::Quantile, rank)), Value::Float(value), &[])?;
        }
        Ok(())
    }

    fn histogram(&mut self, bytes: &[u8], options: Options) -> Result<(), S::Error> {
        let histogram = Histogram::read(bytes)?;
        self.start_ms = histogram.start_ms;
        let keeps_classic = options.always_scrape_classic_histograms;
        if options.scrape_native_histograms && histogram.is_native() {
            let mut message = histogram.native()?;
            native::normalise(&mut message, self.family.name)?;
            self.native(message, &histogram)?;
            return if keeps_classic && histogram.has_classic_buckets { self.classic(&histogram) } else { Ok(()) };
        }
        if keeps_classic || !options.convert_classic_histograms_to_nhcb {
            self.classic(&histogram)?;
        }
        if options.convert_classic_histograms_to_nhcb {
            self.native(histogram.converted()?, &histogram)?;
        }
        Ok(())
    }

    fn native(&mut self, mut message: HistogramMessage, histogram: &Histogram<'_>) -> Result<(), S::Error> {
        if self.family.metric_type == MetricType::GaugeHistogram {
            message.reset_hint = ResetHint::Gauge as i32;
        }
        native::fit_to_store(&mut message)?;
        self.give("", None, Value::Histogram(&mut message), &histogram.exemplars()?)
    }

    /// Gives the series of a classic histogram. The last bucket is always `+Inf`.
    fn classic(&mut self, histogram: &Histogram<'_>) -> Result<(), S::Error> {
        self.totals(histogram.count(), histogram.sum)?;
        for bucket in histogram.classic_buckets() {
            let bucket = bucket?;
            self.give("_bucket", Some((Bound::Le, bucket.le)), Value::Float(bucket.count), bucket.exemplar.as_slice())?;
            if bucket.le == f64::INFINITY {
                return Ok(());
            }
        }
        self.give("_bucket", Some((Bound::Le, f64::INFINITY)), Value::Float(histogram.count()), &[])
    }

    fn totals(&mut self, count: f64, sum: f64) -> Result<(), S::Error> {
        self.give("_count", None, Value::Float(count), &[])?;
        self.give("_sum", None, Value::Float(sum), &[])
    }

    fn give(
        &mut self,
        suffix: &str,
        bound: Option<(Bound, f64)>,
        value: Value<'_>,
        exemplars: &[Exemplar],
    ) -> Result<(), S::Error> {
        let series = self.speller.series(self.escaped_name, suffix, bound);
        let too_long =
            || ParseError(format!("the labels of all series are over {EXPANSION_MAX} times as large as the page"));
        *self.text_bytes_left = self.text_bytes_left.checked_sub(series.text().len()).ok_or_else(too_long)?;
        self.sink.sample(&series, Sample { value, time_ms: self.time_ms, start_ms: self.start_ms, exemplars })
    }
}
