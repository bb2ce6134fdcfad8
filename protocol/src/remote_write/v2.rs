//! The messages of remote write 2.0, `io.prometheus.write.v2`. A reference is a position among the symbols of the request.
use prost::Message;

use super::Histogram;

#[derive(Clone, PartialEq, Message)]
pub struct Request {
    /// The first one is empty.
    #[prost(string, repeated, tag = "4")]
    pub symbols: Vec<String>,
    #[prost(message, repeated, tag = "5")]
    pub timeseries: Vec<TimeSeries>,
}

impl Request {
    /// Appends texts to the symbols, and returns their references.
    pub fn refs(&mut self, texts: &[&str]) -> Vec<u32> {
        if self.symbols.is_empty() {
            self.symbols.push(String::new());
        }
        self.symbols.extend(texts.iter().map(|text| (*text).to_owned()));
        (self.symbols.len() - texts.len()..self.symbols.len()).map(|number| number as u32).collect()
    }

    /// Appends a series. Names and values alternate in `labels`.
    pub fn add(&mut self, labels: &[&str], series: TimeSeries) {
        let labels_refs = self.refs(labels);
        self.timeseries.push(TimeSeries { labels_refs, ..series });
    }
}

#[derive(Clone, PartialEq, Message)]
pub struct TimeSeries {
    #[prost(uint32, repeated, tag = "1")]
    pub labels_refs: Vec<u32>,
    #[prost(message, repeated, tag = "2")]
    pub samples: Vec<Sample>,
    #[prost(message, repeated, tag = "3")]
    pub histograms: Vec<Histogram>,
    #[prost(message, repeated, tag = "4")]
    pub exemplars: Vec<Exemplar>,
    #[prost(message, optional, tag = "5")]
    pub metadata: Option<Metadata>,
}

#[derive(Clone, PartialEq, Message)]
pub struct Sample {
    /// Optional, because prost leaves a plain -0 out.
    #[prost(double, optional, tag = "1")]
    pub value: Option<f64>,
    #[prost(int64, tag = "2")]
    pub timestamp: i64,
    /// 0 if unknown.
    #[prost(int64, tag = "3")]
    pub start_timestamp: i64,
}

#[derive(Clone, PartialEq, Message)]
pub struct Exemplar {
    #[prost(uint32, repeated, tag = "1")]
    pub labels_refs: Vec<u32>,
    #[prost(double, tag = "2")]
    pub value: f64,
    #[prost(int64, tag = "3")]
    pub timestamp: i64,
}

#[derive(Clone, PartialEq, Message)]
pub struct Metadata {
    #[prost(int32, tag = "1")]
    pub kind: i32,
    #[prost(uint32, tag = "3")]
    pub help_ref: u32,
    #[prost(uint32, tag = "4")]
    pub unit_ref: u32,
}
