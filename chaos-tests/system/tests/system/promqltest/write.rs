//! The series of a script as a request of remote write 2.0.
use trine_conformance::promql::load::Series;
use trine_protocol::remote_write::v2::{Request, Sample, TimeSeries};
use trine_protocol::remote_write::{Histogram as WireHistogram, Span};
use trine_protocol::snappy;
use trine_query::promql::histogram::{Buckets, Histogram};

/// The body of a request with these series.
pub(crate) fn encode(all: &[Series]) -> Vec<u8> {
    let mut request = Request::default();
    for s in all {
        let labels: Vec<&str> = s.labels.iter().flat_map(|(name, value)| [name, value]).collect();
        let sample = |&(timestamp, value, start_timestamp)| Sample { value: Some(value), timestamp, start_timestamp };
        let samples: Vec<Sample> = s.floats.iter().map(sample).collect();
        let histograms: Vec<WireHistogram> =
            s.histograms.iter().map(|(t, h, start)| histogram(h, *t, *start)).collect();
        if !(samples.is_empty() && histograms.is_empty()) {
            request.add(&labels, TimeSeries { samples, histograms, ..TimeSeries::default() });
        }
    }
    snappy::body(&request)
}

fn histogram(h: &Histogram, timestamp: i64, start_timestamp: i64) -> WireHistogram {
    WireHistogram {
        count_float: Some(h.count),
        sum: h.sum,
        schema: h.schema,
        zero_threshold: h.zero_threshold,
        zero_count_float: Some(h.zero_count),
        negative_spans: spans(&h.negative),
        negative_counts: h.negative.count.clone(),
        positive_spans: spans(&h.positive),
        positive_counts: h.positive.count.clone(),
        reset_hint: h.hint as i32,
        timestamp,
        custom_values: h.bounds().to_vec(),
        start_timestamp,
        ..WireHistogram::default()
    }
}

/// A span for each bucket: as good as fewer.
fn spans(buckets: &Buckets) -> Vec<Span> {
    let before = std::iter::once(-1).chain(buckets.index.iter().copied());
    let gap = |(before, index): (i32, &i32)| Span { offset: index - before - 1, length: 1 };
    before.zip(&buckets.index).map(gap).collect()
}
