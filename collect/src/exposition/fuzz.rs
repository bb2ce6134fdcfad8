//! The entry point for the fuzzer.
use trine_query::promql::histogram::wire::HistogramMessage;

use super::{Format, Options, ParseError, Sample, Series, Sink, Value, limit_buckets, parse};
use crate::relabel::LabelPairs;

/// Reads `bytes` as a content type, and as a page in every format with all options. Panics only at a bug.
pub fn fuzz(bytes: &[u8]) {
    let _format = Format::of(&String::from_utf8_lossy(bytes), None);
    for format in [Format::Text, Format::OpenMetrics, Format::Protobuf] {
        for bits in 0..8 {
            let options = Options {
                scrape_native_histograms: bits & 1 != 0,
                always_scrape_classic_histograms: bits & 2 != 0,
                convert_classic_histograms_to_nhcb: bits & 4 != 0,
            };
            let _outcome = parse(format, options, bytes, &mut Checker);
        }
    }
}

/// Asks for all labels, and checks that a query can read each histogram.
struct Checker;

impl Sink for Checker {
    type Error = ParseError;

    fn metadata(&mut self, _family: &str, _metric_type: u8, _help: &str, _unit: &str) -> Result<(), ParseError> {
        Ok(())
    }

    fn sample(&mut self, series: &Series<'_>, sample: Sample<'_>) -> Result<(), ParseError> {
        if let Value::Histogram(histogram) = sample.value {
            assert_readable(histogram);
            let _limited = limit_buckets(histogram, 3, 1.1);
            assert_readable(histogram);
        }
        series.labels(&mut LabelPairs::default())
    }
}

fn assert_readable(histogram: &HistogramMessage) {
    assert!(histogram.clone().into_histogram().is_ok(), "a query cannot read {histogram:?}");
}
