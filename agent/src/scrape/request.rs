//! Scrapes as requests of remote write 1.0.
//!
//! Version 1.0 carries floats, stale markers, native histograms, exemplars and metadata, and every receiver takes it.
//! Version 2.0 would add only start timestamps. A request lies in the outbox as it will be sent, so the agent could not
//! fall back for a receiver that refuses 2.0.
use trine_collect::remote_write::{EXEMPLAR, HISTOGRAM, SERIES, put_field, put_label, put_metadata, put_sample};
use trine_collect::scrape::{Item, Samples};
use trine_query::targets::MetricFamily;
use trine_store::model::labels::LabelsIter;
use trine_store::part::SampleKind;

use crate::line::Labels;

/// Size before compression from which a request takes no more series.
const REQUEST_BYTES: usize = 512 << 10;

/// Calls `emit` with each request before compression, and with the number of its floats and histograms.
///
/// A series gets those external labels that it does not have itself.
pub(super) fn encode(scrapes: &[Samples], external: &Labels, emit: impl FnMut(&[u8], u64)) {
    let mut writer = Writer { external, emit, request: Vec::new(), samples: 0, series: Vec::new() };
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
    /// Buffer for one `TimeSeries`.
    series: Vec<u8>,
}

impl<F: FnMut(&[u8], u64)> Writer<'_, F> {
    fn add(&mut self, labels: &[u8], time_ms: i64, item: Item<'_>) {
        self.put_labels(labels);
        match item {
            Item::Float(bits) => put_sample(&mut self.series, time_ms, bits),
            Item::Blob(SampleKind::IntHistogram | SampleKind::FloatHistogram, message) => {
                put_field(&mut self.series, HISTOGRAM, message)
            }
            Item::Blob(SampleKind::Exemplar, message) => put_field(&mut self.series, EXEMPLAR, message),
            // The agent's policy asks for no start timestamps.
            Item::Blob(..) => return,
        }
        put_field(&mut self.request, SERIES, &self.series);
        self.samples += u64::from(!matches!(item, Item::Blob(SampleKind::Exemplar, _)));
        self.flush_from(REQUEST_BYTES);
    }

    /// Begins a series with its own and the external labels, sorted by name.
    fn put_labels(&mut self, labels: &[u8]) {
        self.series.clear();
        let mut put = |name: &str, value: &str| put_label(&mut self.series, name, value);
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
        put_metadata(&mut self.request, family.metric_type, [&family.name, &family.help, &family.unit]);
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
