//! Scrapes as requests of remote write 1.0.
//!
//! Version 1.0 carries floats, stale markers, native histograms, exemplars and metadata, and every receiver takes it.
//! Version 2.0 would add only start timestamps. A request lies in the outbox as it will be sent, so the agent could not
//! fall back for a receiver that refuses 2.0.
use trine_collect::scrape::{Item, Samples};
use trine_query::targets::MetricFamily;
use trine_store::codec::{put_bytes, put_uvarint};
use trine_store::model::labels::LabelsIter;
use trine_store::part::SampleKind;

use crate::line::Labels;

/// Size before compression from which a request takes no more series.
const REQUEST_BYTES: usize = 512 << 10;
/// Keys of the fields of `WriteRequest`.
const SERIES: u8 = 0x0a;
const METADATA: u8 = 0x1a;
/// Keys of the fields of `TimeSeries`.
const LABEL: u8 = 0x0a;
const SAMPLE: u8 = 0x12;
const EXEMPLAR: u8 = 0x1a;
const HISTOGRAM: u8 = 0x22;

/// Calls `emit` with each request before compression, and with the number of its floats and histograms.
///
/// A series gets those external labels that it does not have itself.
pub(super) fn encode(scrapes: &[Samples], external: &Labels, emit: impl FnMut(&[u8], u64)) {
    let mut writer = Writer { external, emit, request: Vec::new(), samples: 0, series: Vec::new(), field: Vec::new() };
    for scrape in scrapes {
        scrape.for_each(|_, labels, time_ms, item| writer.add(labels, time_ms, item));
        scrape.families().iter().for_each(|family| writer.add_family(family));
    }
    writer.flush_from(1);
}

struct Writer<'a, F> {
    external: &'a Labels,
    emit: F,
    request: Vec<u8>,
    samples: u64,
    /// Buffers for one `TimeSeries`, and for one message within it.
    series: Vec<u8>,
    field: Vec<u8>,
}

impl<F: FnMut(&[u8], u64)> Writer<'_, F> {
    fn add(&mut self, labels: &[u8], time_ms: i64, item: Item<'_>) {
        self.put_labels(labels);
        // The scraper keeps histograms and exemplars in the messages of this protocol.
        let (key, message) = match item {
            Item::Float(bits) => {
                self.field.clear();
                self.field.push(0x09);
                self.field.extend_from_slice(&bits.to_le_bytes());
                self.field.push(0x10);
                put_uvarint(&mut self.field, time_ms as u64);
                (SAMPLE, self.field.as_slice())
            }
            Item::Blob(SampleKind::IntHistogram | SampleKind::FloatHistogram, message) => (HISTOGRAM, message),
            Item::Blob(SampleKind::Exemplar, message) => (EXEMPLAR, message),
            // The agent's policy asks for no start timestamps.
            Item::Blob(..) => return,
        };
        put_field(&mut self.series, key, message);
        put_field(&mut self.request, SERIES, &self.series);
        self.samples += u64::from(key != EXEMPLAR);
        self.flush_from(REQUEST_BYTES);
    }

    /// Begins a series with its own and the external labels, sorted by name.
    fn put_labels(&mut self, labels: &[u8]) {
        self.series.clear();
        let mut put = |name: &str, value: &str| {
            self.field.clear();
            put_field(&mut self.field, 0x0a, name.as_bytes());
            put_field(&mut self.field, 0x12, value.as_bytes());
            put_field(&mut self.series, LABEL, &self.field);
        };
        let mut external = self.external.iter().filter(|(_, value)| !value.is_empty()).peekable();
        for (name, value) in LabelsIter::over(labels) {
            while let Some((other, value)) = external.next_if(|(other, _)| other.as_str() <= name) {
                if other != name {
                    put(other, value);
                }
            }
            put(name, value);
        }
        external.for_each(|(name, value)| put(name, value));
    }

    fn add_family(&mut self, family: &MetricFamily) {
        self.field.clear();
        self.field.push(0x08);
        put_uvarint(&mut self.field, family.metric_type.into());
        for (key, text) in [(0x12, &family.name), (0x22, &family.help), (0x2a, &family.unit)] {
            put_field(&mut self.field, key, text.as_bytes());
        }
        put_field(&mut self.request, METADATA, &self.field);
        self.flush_from(REQUEST_BYTES);
    }

    /// Hands the request over if it has at least this size.
    fn flush_from(&mut self, bytes: usize) {
        if self.request.len() >= bytes {
            (self.emit)(&self.request, std::mem::take(&mut self.samples));
            self.request.clear();
        }
    }
}

fn put_field(out: &mut Vec<u8>, key: u8, bytes: &[u8]) {
    out.push(key);
    put_bytes(out, bytes);
}
