//! Requests of remote write 2.0, built series by series in buffers that the next request uses again.
use std::collections::HashMap;
use std::fmt;

use prost::Message;
use reqwest::header::HeaderMap;
use trine_query::promql::histogram::wire::HistogramMessage;
use trine_store::codec::{put_bytes, put_uvarint};

/// Headers of a request.
pub(crate) const HEADERS: [(&str, &str); 3] = [
    ("content-type", "application/x-protobuf;proto=io.prometheus.write.v2.Request"),
    ("content-encoding", "snappy"),
    ("x-prometheus-remote-write-version", "2.0.0"),
];
/// Types of metrics. The position is the number in the protocol.
const TYPES: [&str; 8] = ["unknown", "counter", "gauge", "histogram", "gaugehistogram", "summary", "info", "stateset"];
/// Keys of the fields of `Request`.
const SYMBOL: u8 = 0x22;
const SERIES: u8 = 0x2a;
/// Keys of the fields of `TimeSeries`. An exemplar has its labels under the same key.
const LABELS: u8 = 0x0a;
const SAMPLE: u8 = 0x12;
const HISTOGRAM: u8 = 0x1a;
const EXEMPLAR: u8 = 0x22;
const METADATA: u8 = 0x2a;
/// Labels that a message shows.
const SHOWN_MAX: usize = 8;

/// Type, help and unit of a metric.
#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Deserialize)]
#[serde(default)]
pub(crate) struct Metadata {
    #[serde(rename = "type")]
    pub(crate) kind: String,
    pub(crate) help: String,
    pub(crate) unit: String,
}

/// Names and values of labels. New ones take the memory of the old ones.
#[derive(Debug, Default)]
pub(crate) struct Pairs {
    slots: Vec<(String, String)>,
    len: usize,
}

impl Pairs {
    pub(crate) fn clear(&mut self) {
        self.len = 0;
    }

    /// Adds an empty name and value for the caller to fill.
    pub(crate) fn add(&mut self) -> &mut (String, String) {
        if self.len == self.slots.len() {
            self.slots.push(Default::default());
        }
        let slot = &mut self.slots[self.len];
        self.len += 1;
        slot.0.clear();
        slot.1.clear();
        slot
    }

    pub(crate) fn push(&mut self, name: &str, value: &str) {
        let slot = self.add();
        slot.0.push_str(name);
        slot.1.push_str(value);
    }

    /// Adds or replaces a label among sorted ones.
    pub(crate) fn set(&mut self, name: &str, value: &str) {
        match self.as_slice().binary_search_by(|(other, _)| other.as_str().cmp(name)) {
            Ok(index) => value.clone_into(&mut self.slots[index].1),
            Err(index) => {
                self.push(name, value);
                self.slots[index..self.len].rotate_right(1);
            }
        }
    }

    pub(crate) fn sort(&mut self) {
        self.slots[..self.len].sort_unstable();
    }

    pub(crate) fn as_slice(&self) -> &[(String, String)] {
        &self.slots[..self.len]
    }
}

impl fmt::Display for Pairs {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let labels = self.as_slice().iter().take(SHOWN_MAX).map(|(name, value)| format!("{name:.60}=\"{value:.60}\""));
        write!(f, "{{{}}}", labels.collect::<Vec<_>>().join(", "))
    }
}

/// The contents of a request.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Counts {
    /// Floats and native histograms.
    pub(crate) samples: u64,
    pub(crate) exemplars: u64,
}

impl Counts {
    /// Counts of the data that a receiver says it has written. `None` if it says nothing, as one of version 1.0 does.
    pub(crate) fn written(headers: &HeaderMap) -> Option<Self> {
        let count = |noun: &str| {
            headers.get(format!("x-prometheus-remote-write-{noun}-written"))?.to_str().ok()?.parse::<u64>().ok()
        };
        match ["samples", "histograms", "exemplars"].map(count) {
            [None, None, None] => None,
            counts => {
                let [floats, histograms, exemplars] = counts.map(Option::unwrap_or_default);
                Some(Self { samples: floats.saturating_add(histograms), exemplars })
            }
        }
    }
}

/// A request that grows. The open series may continue in the next request.
#[derive(Debug, Default)]
pub(crate) struct WriteBatch {
    symbols: Symbols,
    /// Fields of the closed series.
    closed: Vec<u8>,
    labels: Pairs,
    metadata: Metadata,
    /// Fields with the samples and exemplars of the open series.
    open: Vec<u8>,
    /// Key of the samples in `open`. The protocol forbids floats and histograms in one series of a request.
    open_key: u8,
    scratch: Vec<u8>,
    counts: Counts,
}

impl WriteBatch {
    /// Opens a series. Its labels are sorted by name.
    pub(crate) fn series(&mut self, labels: &[(String, String)], metadata: &Metadata) {
        self.close();
        self.labels.clear();
        labels.iter().for_each(|(name, value)| self.labels.push(name, value));
        if self.metadata != *metadata {
            self.metadata = metadata.clone();
        }
    }

    pub(crate) fn sample(&mut self, time_ms: i64, value: f64) {
        self.begin_sample(SAMPLE);
        let start = self.open.len();
        let [a, b, c, d, e, f, g, h] = value.to_le_bytes();
        self.open.extend_from_slice(&[0, 0x09, a, b, c, d, e, f, g, h, 0x10]);
        put_uvarint(&mut self.open, time_ms as u64);
        // A sample has at most 20 bytes, so its length takes one.
        self.open[start] = (self.open.len() - start - 1) as u8;
    }

    pub(crate) fn histogram(&mut self, histogram: &HistogramMessage) {
        self.begin_sample(HISTOGRAM);
        put_uvarint(&mut self.open, histogram.encoded_len() as u64);
        histogram.encode_raw(&mut self.open);
    }

    /// Adds a `Sample` as it is encoded.
    pub(crate) fn encoded_sample(&mut self, sample: &[u8]) {
        self.begin_sample(SAMPLE);
        put_bytes(&mut self.open, sample);
    }

    /// Adds a `Histogram` as it is encoded.
    pub(crate) fn encoded_histogram(&mut self, histogram: &[u8]) {
        self.begin_sample(HISTOGRAM);
        put_bytes(&mut self.open, histogram);
    }

    /// Adds an exemplar. The series must have a sample in this request.
    pub(crate) fn exemplar<'a>(
        &mut self,
        labels: impl Iterator<Item = (&'a String, &'a String)>,
        value: f64,
        time_ms: i64,
    ) {
        let mut exemplar = vec![LABELS];
        self.symbols.put_refs(labels, &mut self.scratch);
        put_bytes(&mut exemplar, &self.scratch);
        exemplar.push(0x11);
        exemplar.extend_from_slice(&value.to_le_bytes());
        exemplar.push(0x18);
        put_uvarint(&mut exemplar, time_ms as u64);
        self.open.push(EXEMPLAR);
        put_bytes(&mut self.open, &exemplar);
        self.counts.exemplars += 1;
    }

    pub(crate) fn counts(&self) -> Counts {
        self.counts
    }

    /// Size of the request before compression, without the labels of the open series.
    pub(crate) fn bytes(&self) -> usize {
        self.symbols.fields.len() + self.closed.len() + self.open.len()
    }

    /// The compressed body with its counts. The batch is empty afterwards.
    pub(crate) fn take(&mut self) -> Result<(Vec<u8>, Counts), snap::Error> {
        self.close();
        self.symbols.fields.append(&mut self.closed);
        let body = snap::raw::Encoder::new().compress_vec(&self.symbols.fields);
        self.symbols.fields.clear();
        self.symbols.numbers.clear();
        Ok((body?, std::mem::take(&mut self.counts)))
    }

    fn begin_sample(&mut self, key: u8) {
        if self.open_key != key {
            self.close();
            self.open_key = key;
        }
        self.counts.samples += 1;
        self.open.push(key);
    }

    fn close(&mut self) {
        if self.open.is_empty() {
            return;
        }
        self.symbols.put_refs(self.labels.as_slice().iter().map(|(name, value)| (name, value)), &mut self.scratch);
        self.open.push(LABELS);
        put_bytes(&mut self.open, &self.scratch);
        let kind = TYPES.iter().position(|name| *name == self.metadata.kind).unwrap_or(0) as u64;
        let (help, unit) = (self.symbols.number(&self.metadata.help), self.symbols.number(&self.metadata.unit));
        self.scratch.clear();
        for (key, number) in [(0x08, kind), (0x18, help), (0x20, unit)] {
            self.scratch.push(key);
            put_uvarint(&mut self.scratch, number);
        }
        self.open.push(METADATA);
        put_bytes(&mut self.open, &self.scratch);
        self.closed.push(SERIES);
        put_bytes(&mut self.closed, &self.open);
        self.open.clear();
    }
}

/// The texts of a request.
#[derive(Debug, Default)]
struct Symbols {
    numbers: HashMap<String, u64>,
    fields: Vec<u8>,
}

impl Symbols {
    fn number(&mut self, text: &str) -> u64 {
        if let Some(number) = self.numbers.get(text) {
            return *number;
        }
        // The protocol wants the empty text first.
        if self.numbers.is_empty() && !text.is_empty() {
            self.number("");
        }
        let number = self.numbers.len() as u64;
        self.numbers.insert(text.to_owned(), number);
        self.fields.push(SYMBOL);
        put_bytes(&mut self.fields, text.as_bytes());
        number
    }

    /// Replaces `out` by the packed numbers of names and values.
    fn put_refs<'a>(&mut self, labels: impl Iterator<Item = (&'a String, &'a String)>, out: &mut Vec<u8>) {
        out.clear();
        for (name, value) in labels {
            put_uvarint(out, self.number(name));
            put_uvarint(out, self.number(value));
        }
    }
}

#[cfg(test)]
mod tests {
    use trine_protocol::remote_write::v2::Request;

    use super::*;

    #[test]
    fn a_series_continues_in_the_next_request_and_has_one_kind_of_samples() {
        let mut batch = WriteBatch::default();
        batch.series(&[("__name__".to_owned(), "up".to_owned())], &Metadata::default());
        for _ in 0..2 {
            batch.sample(1, -0.0);
            batch.histogram(&HistogramMessage { timestamp: 2, ..HistogramMessage::default() });
            let (body, counts) = batch.take().unwrap();
            let request = Request::decode(&*snap::raw::Decoder::new().decompress_vec(&body).unwrap()).unwrap();
            assert_eq!((request.symbols, counts.samples), (["", "__name__", "up"].map(String::from).to_vec(), 2));
            let shapes: Vec<_> =
                request.timeseries.iter().map(|s| (&s.labels_refs[..], s.samples.len(), s.histograms.len())).collect();
            assert_eq!(shapes, [(&[1, 2][..], 1, 0), (&[1, 2], 0, 1)]);
            assert_eq!(request.timeseries[0].samples[0].encode_to_vec(), [9, 0, 0, 0, 0, 0, 0, 0, 0x80, 0x10, 1]);
        }
        assert_eq!(batch.bytes(), 0);
    }
}
