//! Stored series as messages of remote write 1.0, with the labels that one receiver gets.
use prost::Message;
use trine_collect::relabel::{LabelPairs, relabel};
use trine_collect::remote_write::{EXEMPLAR, HISTOGRAM, SERIES, put_field, put_label, put_metadata, put_sample};
use trine_protocol::remote_write::WriteRequest;
use trine_query::promql::histogram::wire::HistogramMessage;
use trine_store::memory::Account;
use trine_store::model::STALE_NAN_BITS;
use trine_store::model::signal::key_hash;
use trine_store::part::SampleKind;
use trine_store::tsdb::{FloatReader, MetricsView, Result, Series, SeriesSet};
use xxhash_rust::xxh3::xxh3_64;

use super::position::Position;
use super::receiver::Receiver;
use super::requests::{Amount, Encoded, EncodedSeries, REQUEST_BYTES_MAX};
use super::source::Stop;

/// Schema of native histograms with custom buckets, which protocol 1.0 cannot carry.
const CUSTOM_SCHEMA: i32 = -53;

/// The records of one series, each kind by time. The buffers serve all series of a batch.
#[derive(Default)]
struct Records {
    times_ms: Vec<i64>,
    values: Vec<f64>,
    histograms: Vec<(i64, Vec<u8>)>,
    exemplars: Vec<(i64, Vec<u8>)>,
}

pub(super) fn series(
    set: SeriesSet,
    tenant: &str,
    stretch: &Position,
    receiver: &Receiver,
    memory: &Account,
) -> Result<Encoded> {
    let _listed = memory.charge((set.len() * size_of::<Series>()) as u64)?;
    let all: Vec<Series> = set.collect();
    let mut out = Encoded::new(memory.open());
    let mut reader = FloatReader::new(memory);
    let mut records = Records::default();
    let mut labels = LabelPairs::default();
    let mut message = Vec::new();
    for series in &all {
        let range_ms = stretch.series_range_ms(series.labels.as_bytes());
        out.custom_histograms += records.read(series, range_ms, &mut reader, receiver)?;
        let amount = records.amount();
        if amount.total() == 0 {
            continue;
        }
        labels.clear();
        series.labels.iter().for_each(|(name, value)| labels.push(name, value));
        for (name, value) in receiver.external_labels.iter() {
            if labels.get(name).is_empty() {
                labels.push(name, value);
            }
        }
        if !relabel(&receiver.config.write_relabel_configs, &mut labels) || labels.iter().next().is_none() {
            out.dropped += amount.samples;
            continue;
        }
        labels.sort();
        message.clear();
        labels.iter().for_each(|(name, value)| put_label(&mut message, name, value));
        let (hash, sent_hash) = (key_hash(tenant, series.labels.as_bytes()), xxh3_64(&message));
        let start = out.bytes.len();
        records.write(&mut message, &mut out.bytes);
        out.series.push(EncodedSeries { hash, sent_hash, bytes: start..out.bytes.len(), amount });
        out.charge()?;
    }
    out.series.sort_unstable_by_key(|series| series.hash);
    Ok(out)
}

/// Makes one series of all those that have the same labels, with its records in the order of time.
pub(super) fn merged(parts: &[Encoded], memory: &Account) -> std::result::Result<Encoded, Stop> {
    let mut all: Vec<(&EncodedSeries, &[u8])> = Vec::new();
    for part in parts {
        all.extend(part.series.iter().map(|series| (series, &part.bytes[series.bytes.clone()])));
    }
    // The stored hash decides between two values at one time, so a repeat sends the same one.
    all.sort_unstable_by_key(|(series, _)| (series.sent_hash, series.hash));
    let mut out = Encoded::new(memory.open());
    let mut message = Vec::new();
    for members in all.chunk_by(|a, b| a.0.sent_hash == b.0.sent_hash) {
        let mut request = WriteRequest::default();
        for (_, bytes) in members {
            request.merge(*bytes).map_err(|_| Stop::Unreadable)?;
        }
        message.clear();
        for label in &request.timeseries.first().ok_or(Stop::Unreadable)?.labels {
            put_label(&mut message, &label.name, &label.value);
        }
        let (records, clashing) = Records::merged(&request);
        out.clashing += clashing;
        let (hash, start) = (members[0].0.sent_hash, out.bytes.len());
        records.write(&mut message, &mut out.bytes);
        out.series.push(EncodedSeries {
            hash,
            sent_hash: hash,
            bytes: start..out.bytes.len(),
            amount: records.amount(),
        });
        out.charge()?;
    }
    Ok(out)
}

impl Records {
    /// Reads a closed range. Returns the number of histograms that the protocol cannot carry.
    fn read(
        &mut self,
        series: &Series,
        (first_ms, last_ms): (i64, i64),
        reader: &mut FloatReader,
        receiver: &Receiver,
    ) -> Result<u64> {
        // The selection has the stretches of all jobs.
        let is_inside = |time_ms: &i64| (first_ms..=last_ms).contains(time_ms);
        series.read(reader, &mut self.times_ms, &mut self.values)?;
        let mut times_ms = self.times_ms.iter();
        self.values.retain(|_| times_ms.next().is_some_and(is_inside));
        self.times_ms.retain(is_inside);
        self.exemplars.clear();
        if receiver.config.send_exemplars && series.has(SampleKind::Exemplar) {
            series.blobs_into(SampleKind::Exemplar, &mut self.exemplars)?;
        }
        self.histograms.clear();
        for kind in [SampleKind::IntHistogram, SampleKind::FloatHistogram] {
            if receiver.config.send_native_histograms && series.has(kind) {
                let mut of_kind = Vec::new();
                series.blobs_into(kind, &mut of_kind)?;
                self.histograms.append(&mut of_kind);
            }
        }
        self.exemplars.retain(|(time_ms, _)| is_inside(time_ms));
        self.histograms.retain(|(time_ms, _)| is_inside(time_ms));
        self.histograms.sort_by_key(|(time_ms, _)| *time_ms);
        let count = self.histograms.len();
        self.histograms.retain(|(_, bytes)| {
            HistogramMessage::decode(&**bytes).is_ok_and(|message| message.schema != CUSTOM_SCHEMA)
        });
        Ok((count - self.histograms.len()) as u64)
    }

    /// Keeps one sample for each time, because a receiver refuses a second one. Counts the other values, too.
    fn merged(request: &WriteRequest) -> (Self, u64) {
        let mut records = Self::default();
        let mut floats: Vec<(i64, u64)> = Vec::new();
        for series in &request.timeseries {
            floats.extend(series.samples.iter().map(|sample| (sample.timestamp, sample.value.to_bits())));
            records.histograms.extend(series.histograms.iter().map(|one| (one.timestamp, one.encode_to_vec())));
            records.exemplars.extend(series.exemplars.iter().map(|one| (one.timestamp, one.encode_to_vec())));
        }
        records.exemplars.sort();
        records.exemplars.dedup();
        let mut clashing = 0;
        records.histograms.sort_by_key(|(time_ms, _)| *time_ms);
        records.histograms.dedup_by(|later, first| {
            clashing += u64::from(later.0 == first.0 && later.1 != first.1);
            later.0 == first.0
        });
        // The end of one series yields to a sample of its successor.
        floats.sort_by_key(|(time_ms, bits)| (*time_ms, *bits == STALE_NAN_BITS));
        floats.dedup();
        for (time_ms, bits) in floats {
            let has_histogram = records.histograms.binary_search_by_key(&time_ms, |(other_ms, _)| *other_ms).is_ok();
            if has_histogram || records.times_ms.last() == Some(&time_ms) {
                clashing += u64::from(bits != STALE_NAN_BITS);
            } else {
                records.times_ms.push(time_ms);
                records.values.push(f64::from_bits(bits));
            }
        }
        (records, clashing)
    }

    fn amount(&self) -> Amount {
        Amount {
            samples: self.times_ms.len() as u64,
            histograms: self.histograms.len() as u64,
            exemplars: self.exemplars.len() as u64,
        }
    }

    /// Appends the series to a request. `message` has its labels.
    ///
    /// A receiver stores the floats of a message before its histograms. So a float after a histogram begins a new message.
    fn write(&self, message: &mut Vec<u8>, request: &mut Vec<u8>) {
        let labels_bytes = message.len();
        let mut histograms = self.histograms.as_slice();
        for (time_ms, value) in self.times_ms.iter().zip(&self.values) {
            let earlier;
            (earlier, histograms) = histograms.split_at(histograms.partition_point(|(other_ms, _)| other_ms < time_ms));
            if !earlier.is_empty() {
                earlier.iter().for_each(|(_, histogram)| put_field(message, HISTOGRAM, histogram));
                put_field(request, SERIES, message);
                message.truncate(labels_bytes);
            }
            put_sample(message, *time_ms, value.to_bits());
        }
        histograms.iter().for_each(|(_, histogram)| put_field(message, HISTOGRAM, histogram));
        self.exemplars.iter().for_each(|(_, exemplar)| put_field(message, EXEMPLAR, exemplar));
        put_field(request, SERIES, message);
    }
}

/// Requests with the metadata of recent metrics, each with the number of its metrics.
pub(super) fn metadata(view: &MetricsView, tenant: &str, families_max: usize) -> Result<Vec<(Vec<u8>, usize)>> {
    let blocks = view.blocks.last().cloned().into_iter().collect();
    let recent = MetricsView { blocks, heads: view.heads.clone(), limits: view.limits.clone(), restriction: None };
    let mut requests: Vec<(Vec<u8>, usize)> = Vec::new();
    for (name, family) in recent.metadata(tenant, None)? {
        let open = requests.pop_if(|(request, count)| *count < families_max && request.len() < REQUEST_BYTES_MAX);
        let (mut request, count) = open.unwrap_or_default();
        put_metadata(&mut request, family.metric_type, [&name, &family.help, &family.unit]);
        requests.push((request, count + 1));
    }
    Ok(requests)
}
