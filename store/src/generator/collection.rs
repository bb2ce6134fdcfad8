//! Samples of one tenant's counters at one time.
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::histogram::{Histogram, Native};
use super::labels::INSTANCE;
use super::series::{Family, OVERFLOW_KEY, Row, SeriesTable, Source, UNSTAMPED};
use super::settings::{Feature, Settings};
use crate::codec::put_bytes;
use crate::model::LabelsBuilder;
use crate::model::labels::LabelsIter;
use crate::model::signal::key_hash;

/// Metric that names the label to blame for an overflow. Its value is the number of that label's values.
const OVERFLOW_METRIC: &str = "traces_overflow_label_values";
/// Max length of the canonical labels of an overflow series.
const OVERFLOW_SERIES_BYTES_MAX: usize = 192;

/// Whether canonical labels look like those of an overflow series. A client may send such labels, too.
pub fn is_overflow_series(key: &[u8]) -> bool {
    key.len() <= OVERFLOW_SERIES_BYTES_MAX
        && key.ends_with(OVERFLOW_KEY)
        && LabelsIter::over(key).next().is_some_and(|(name, _)| name == INSTANCE)
}

/// Names the row from which a collection has made the series with these canonical labels.
pub fn row_id(tenant: &str, series_key: &[u8]) -> u64 {
    let mut key = Vec::with_capacity(series_key.len());
    for (name, value) in LabelsIter::over(series_key) {
        if ![INSTANCE, "__name__", "le"].contains(&name) {
            put_bytes(&mut key, name.as_bytes());
            put_bytes(&mut key, value.as_bytes());
        }
    }
    key_hash(tenant, &key)
}

/// Value of a sample.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Point<'c> {
    Float(f64),
    Histogram { count: f64, sum: f64, buckets: &'c Native },
    Exemplar { label: &'c str, trace_id: [u8; 16], seconds: f64 },
}

/// A processor that has counted new series in its overflow series since the last collection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Overflow {
    pub processor: &'static str,
    /// The label with the most values; empty if the processor has no other series.
    pub label: String,
    pub values_count: usize,
}

/// The samples that a collection writes for its new rows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Pass {
    Both,
    Zeros,
    Counts,
}

/// The rows of one tenant that are still to be written.
#[derive(Debug)]
pub struct Collection {
    pub tenant: Arc<str>,
    settings: Arc<Settings>,
    rows: Vec<(Family, Arc<[u8]>, Arc<Row>)>,
    written: usize,
    time_ms: i64,
    stored_ms: i64,
    pass: Pass,
}

impl Collection {
    pub(super) fn new(
        tenant: Arc<str>,
        settings: Arc<Settings>,
        series: &SeriesTable,
        time_ms: i64,
        stored_ms: i64,
    ) -> Self {
        // Rows that began behind the entry belong to the next collection.
        let rows = series.rows().filter(|(.., row)| row.zero_ms != UNSTAMPED);
        let rows = rows.map(|(family, key, row)| (family, key.clone(), row.clone())).collect();
        Self { tenant, settings, rows, written: 0, time_ms, stored_ms, pass: Pass::Both }
    }

    /// Only the zeros that new rows begin with, if there are such rows. They ask for the series before any count is shown.
    pub fn zeros(&self) -> Option<Self> {
        let rows: Vec<_> = self.rows.iter().filter(|(.., row)| row.zero_ms > self.stored_ms).cloned().collect();
        if rows.is_empty() {
            return None;
        }
        Some(Self {
            tenant: self.tenant.clone(),
            settings: self.settings.clone(),
            rows,
            written: 0,
            time_ms: self.time_ms,
            stored_ms: self.stored_ms,
            pass: Pass::Zeros,
        })
    }

    /// Leaves out the samples of [`Self::zeros`], because they are stored.
    pub fn skip_zeros(&mut self) {
        self.pass = Pass::Counts;
    }

    /// Whether all rows were written.
    pub fn is_done(&self) -> bool {
        self.written == self.rows.len()
    }

    /// Gives `sink` the canonical labels, time and value of further samples, until their labels have `bytes_max`.
    /// `instance` names the shard. Returns the overflows among them.
    pub fn write(
        &mut self,
        instance: &str,
        bytes_max: usize,
        sink: impl FnMut(&[u8], i64, Point<'_>),
    ) -> Vec<Overflow> {
        let mut out = Output { instance, sink, labels: LabelsBuilder::default(), key: Vec::new(), bytes: 0 };
        let mut overflows = Vec::new();
        while let Some((family, key, row)) = self.rows.get(self.written).filter(|_| out.bytes < bytes_max) {
            self.write_row(*family, key, row, &mut out);
            if self.pass != Pass::Zeros && **key == *OVERFLOW_KEY && [UNSTAMPED, self.time_ms].contains(&row.changed_ms)
            {
                let overflow = self.blame(*family);
                out.select(OVERFLOW_METRIC, b"", &[("processor", overflow.processor), ("label", &overflow.label)]);
                out.put(self.time_ms, Point::Float(overflow.values_count as f64));
                overflows.push(overflow);
            }
            self.written += 1;
        }
        overflows
    }

    fn blame(&self, family: Family) -> Overflow {
        let mut values: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
        let rows = self.rows.iter().filter(|(other, key, _)| *other == family && **key != *OVERFLOW_KEY);
        for (name, value) in rows.flat_map(|(_, key, _)| LabelsIter::over(key)) {
            values.entry(name).or_default().insert(value);
        }
        let (values_count, label) = values.iter().map(|(name, values)| (values.len(), *name)).max().unwrap_or_default();
        Overflow { processor: family.name(), label: label.to_owned(), values_count }
    }

    fn write_row(
        &self,
        family: Family,
        key: &[u8],
        row: &Row,
        out: &mut Output<'_, impl FnMut(&[u8], i64, Point<'_>)>,
    ) {
        // The histograms of an older row begin anew with other buckets.
        let has_zeros = self.pass != Pass::Counts || row.zero_ms <= self.stored_ms;
        let has_counts = self.pass != Pass::Zeros;
        for (name, source) in family.metrics(&self.settings) {
            match source {
                Source::Info if !has_counts => {}
                Source::Info => {
                    out.select(name, key, &[]);
                    out.put(self.time_ms, Point::Float(1.0));
                }
                Source::Counter(at) => {
                    out.select(name, key, &[]);
                    if has_zeros && row.zero_ms > self.stored_ms {
                        out.put(row.zero_ms, Point::Float(0.0));
                    }
                    if has_counts {
                        out.put(self.time_ms, Point::Float(row.counters[at]));
                    }
                }
                Source::Histogram(_) if row.histograms_zero_ms == UNSTAMPED => {}
                Source::Histogram(at) => {
                    let series = (name, key, family.buckets(&self.settings));
                    let empty = Histogram::default();
                    if has_zeros && row.histograms_zero_ms > self.stored_ms {
                        self.write_histogram(series, row.histograms_zero_ms, &empty, out);
                    }
                    if has_counts {
                        self.write_histogram(series, self.time_ms, row.histograms.get(at).unwrap_or(&empty), out);
                    }
                }
            }
        }
    }

    fn write_histogram(
        &self,
        (name, key, bounds): (&str, &[u8], &[f64]),
        time_ms: i64,
        histogram: &Histogram,
        out: &mut Output<'_, impl FnMut(&[u8], i64, Point<'_>)>,
    ) {
        let Histogram { count, sum, .. } = *histogram;
        let label = &self.settings.trace_id_label;
        let mut exemplar = histogram.exemplar.filter(|seen| seen.collected_ms >= self.stored_ms).map(|seen| {
            (seen.seconds, seen.time_ms, Point::Exemplar { label, trace_id: seen.trace_id, seconds: seen.seconds })
        });
        if self.settings.features.has(Feature::NativeHistograms) {
            out.select(name, key, &[]);
            out.put(time_ms, Point::Histogram { count, sum, buckets: &histogram.native });
            exemplar.into_iter().for_each(|(_, time_ms, point)| out.put(time_ms, point));
        }
        if !self.settings.features.has(Feature::ClassicHistograms) {
            return;
        }
        let bucket_name = format!("{name}_bucket");
        let mut below = 0.0;
        for (at, bound) in bounds.iter().chain([&f64::INFINITY]).enumerate() {
            below += histogram.classic.get(at).unwrap_or(&0.0);
            let le = if bound.is_finite() { bound.to_string() } else { "+Inf".to_owned() };
            out.select(&bucket_name, key, &[("le", &le)]);
            out.put(time_ms, Point::Float(below));
            if let Some((_, time_ms, point)) = exemplar.take_if(|(seconds, ..)| *seconds <= *bound) {
                out.put(time_ms, point);
            }
        }
        for (suffix, value) in [("count", below), ("sum", sum)] {
            out.select(&format!("{name}_{suffix}"), key, &[]);
            out.put(time_ms, Point::Float(value));
        }
    }
}

/// A sink of samples, and the series that the next ones belong to.
struct Output<'i, S> {
    instance: &'i str,
    sink: S,
    labels: LabelsBuilder,
    key: Vec<u8>,
    bytes: usize,
}

impl<S: FnMut(&[u8], i64, Point<'_>)> Output<'_, S> {
    fn select(&mut self, name: &str, key: &[u8], more: &[(&str, &str)]) {
        let own = [(INSTANCE, self.instance), ("__name__", name)];
        let own = || own.iter().chain(more).copied();
        let others = LabelsIter::over(key).filter(|(name, _)| own().all(|(taken, _)| taken != *name));
        self.labels.clear();
        own().chain(others).for_each(|(name, value)| self.labels.push(name, value));
        self.key.clear();
        self.labels.encode_into(&mut self.key).expect("names that are taken were left out");
    }

    fn put(&mut self, time_ms: i64, point: Point<'_>) {
        self.bytes += self.key.len();
        (self.sink)(&self.key, time_ms, point);
    }
}
