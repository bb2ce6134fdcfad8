//! The messages of Prometheus' remote write 1.0. The server reads them with its own decoder, which copies nothing.
//!
//! Histograms and exemplars are stored as these messages, so `query` defines them. Times are Unix ms.
pub mod v2;

use prost::Message;
pub use trine_query::promql::exemplar::{ExemplarMessage as Exemplar, LabelMessage as Label};
pub use trine_query::promql::histogram::wire::{HistogramMessage as Histogram, SpanMessage as Span};

#[derive(Clone, PartialEq, Message)]
pub struct WriteRequest {
    #[prost(message, repeated, tag = "1")]
    pub timeseries: Vec<TimeSeries>,
    #[prost(message, repeated, tag = "3")]
    pub metadata: Vec<Metadata>,
}

impl WriteRequest {
    /// A request without metadata.
    pub fn of(timeseries: Vec<TimeSeries>) -> Self {
        Self { timeseries, metadata: Vec::new() }
    }
}

#[derive(Clone, PartialEq, Message)]
pub struct TimeSeries {
    #[prost(message, repeated, tag = "1")]
    pub labels: Vec<Label>,
    #[prost(message, repeated, tag = "2")]
    pub samples: Vec<Sample>,
    #[prost(message, repeated, tag = "3")]
    pub exemplars: Vec<Exemplar>,
    #[prost(message, repeated, tag = "4")]
    pub histograms: Vec<Histogram>,
}

impl TimeSeries {
    /// A series with one sample.
    pub fn of(labels: &[(&str, &str)], value: f64, timestamp: i64) -> Self {
        let labels = labels.iter().map(|&(name, value)| Label::new(name, value)).collect();
        Self { labels, samples: vec![Sample { value, timestamp }], ..Self::default() }
    }
}

#[derive(Clone, PartialEq, Message)]
pub struct Sample {
    #[prost(double, tag = "1")]
    pub value: f64,
    #[prost(int64, tag = "2")]
    pub timestamp: i64,
}

/// `prometheus.MetricMetadata`.
#[derive(Clone, PartialEq, Message)]
pub struct Metadata {
    #[prost(int32, tag = "1")]
    pub kind: i32,
    #[prost(string, tag = "2")]
    pub name: String,
    #[prost(string, tag = "4")]
    pub help: String,
    #[prost(string, tag = "5")]
    pub unit: String,
}
