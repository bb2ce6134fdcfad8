//! A tenant's counters by their labels, and the metrics that they stand for.
use std::cmp::Reverse;
use std::sync::Arc;

use hashbrown::HashMap;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::histogram::{Histogram, NATIVE_BUCKETS_MAX};
use super::numbers::{float, put_float, put_times, times};
use super::settings::{Feature, Settings};
use crate::codec::{Error, Reader, put_bytes, put_uvarint};
use crate::index::{Matcher, matches_labels};
use crate::model::Labels;

/// Canonical labels of the series that counts what is over the bound.
pub(super) const OVERFLOW_KEY: &[u8] = b"\x0fmetric_overflow\x04true";
/// A series ends after this time without a span.
const SILENCE_MS: i64 = 15 * 60_000;
/// Longer labels count as overflow.
const KEY_BYTES_MAX: usize = 16 << 10;
/// Stands for a time that the next collection sets.
pub(super) const UNSTAMPED: i64 = 0;

/// Metrics that share their labels. The order is on disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Family {
    Spans,
    Edges,
    Targets,
    Hosts,
}

/// Source of a metric's value in a [`Row`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Source {
    Counter(usize),
    Histogram(usize),
    /// A gauge that is always 1.
    Info,
}

impl Family {
    pub(super) const ALL: [Self; 4] = [Self::Spans, Self::Edges, Self::Targets, Self::Hosts];

    pub(super) fn name(self) -> &'static str {
        ["span-metrics", "service-graphs", "target-info", "host-info"][self as usize]
    }

    /// Names and sources of the metrics that are on.
    pub(super) fn metrics(self, settings: &Settings) -> impl Iterator<Item = (&'static str, Source)> {
        use Source::{Counter, Histogram, Info};
        let features = settings.features;
        let all: &[_] = match self {
            Self::Spans => &[
                (Feature::Calls, "traces_spanmetrics_calls_total", Counter(0)),
                (Feature::Size, "traces_spanmetrics_size_total", Counter(1)),
                (Feature::Latency, "traces_spanmetrics_latency", Histogram(0)),
            ],
            Self::Edges if features.has_graph() => &[
                (Feature::Requests, "traces_service_graph_request_total", Counter(0)),
                (Feature::Requests, "traces_service_graph_request_failed_total", Counter(1)),
                (Feature::RequestLatency, "traces_service_graph_request_client_seconds", Histogram(0)),
                (Feature::RequestLatency, "traces_service_graph_request_server_seconds", Histogram(1)),
                (Feature::MessagingLatency, "traces_service_graph_request_messaging_system_seconds", Histogram(2)),
                (Feature::ConnectionInfo, "traces_service_graph_connection_info", Info),
            ],
            Self::Targets if features.has_span_metrics() => &[(Feature::TargetInfo, "traces_target_info", Info)],
            Self::Hosts => &[(Feature::HostInfo, "traces_host_info", Info)],
            Self::Edges | Self::Targets => &[],
        };
        all.iter().filter(move |(feature, ..)| features.has(*feature)).map(|(_, name, source)| (*name, *source))
    }

    pub(super) fn buckets(self, settings: &Settings) -> &[f64] {
        if self == Self::Spans { &settings.span_buckets } else { &settings.graph_buckets }
    }

    /// A hash of everything that decides about the buckets of its histograms.
    pub(super) fn layout(self, settings: &Settings) -> u64 {
        let kinds =
            [Feature::ClassicHistograms, Feature::NativeHistograms].map(|kind| u8::from(settings.features.has(kind)));
        let hash = |seed, bound: &f64| xxh3_64_with_seed(&bound.to_le_bytes(), seed);
        self.buckets(settings).iter().fold(xxh3_64_with_seed(&kinds, 0), hash)
    }

    /// Cost of one set of labels. The bytes are at least four times those in a manifest.
    fn cost(self, settings: &Settings, key: &[u8]) -> Cost {
        let has = |feature| u64::from(settings.features.has(feature));
        let mut cost = Cost { series_count: 0, bytes: 256 + 4 * key.len() as u64 };
        for (_, source) in self.metrics(settings) {
            if let Source::Histogram(_) = source {
                let classic = has(Feature::ClassicHistograms) * (self.buckets(settings).len() as u64 + 3);
                cost.series_count += classic + has(Feature::NativeHistograms);
                cost.bytes += 320 + 40 * classic + has(Feature::NativeHistograms) * 48 * NATIVE_BUCKETS_MAX as u64;
            } else {
                cost.series_count += 1;
            }
        }
        cost
    }
}

/// Stored series and memory, in use or as a bound.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Cost {
    pub(super) series_count: u64,
    pub(super) bytes: u64,
}

impl Cost {
    pub(super) fn plus(self, other: Self) -> Self {
        Self { series_count: self.series_count + other.series_count, bytes: self.bytes + other.bytes }
    }
}

/// Values of a family's metrics for one set of labels. Times are Unix ms, or [`UNSTAMPED`].
#[derive(Clone, Debug, Default)]
pub(super) struct Row {
    pub(super) counters: [f64; 2],
    pub(super) histograms: Vec<Histogram>,
    /// Time of the sample 0 that the counters begin with.
    pub(super) zero_ms: i64,
    /// Time of the sample 0 of the histograms, which begin anew with other buckets.
    pub(super) histograms_zero_ms: i64,
    /// Time of the first collection after the latest span.
    pub(super) changed_ms: i64,
    /// Whether the row has yielded. It takes no more counts, and ends once its last values are stored.
    is_ending: bool,
}

impl Row {
    pub(super) fn histogram(&mut self, position: usize) -> &mut Histogram {
        if self.histograms.len() <= position {
            self.histograms.reserve_exact(position + 1 - self.histograms.len());
            self.histograms.resize_with(position + 1, Histogram::default);
        }
        &mut self.histograms[position]
    }

    /// Adds the counts of a row whose histograms have the same buckets.
    pub(super) fn add(&mut self, other: &Self, collected_ms: i64) {
        self.counters.iter_mut().zip(other.counters).for_each(|(sum, count)| *sum += count);
        other.histograms.iter().enumerate().for_each(|(at, histogram)| self.histogram(at).add(histogram, collected_ms));
    }

    pub(super) fn encode(&self, out: &mut Vec<u8>) {
        put_times(out, [self.zero_ms, self.histograms_zero_ms, self.changed_ms]);
        self.counters.iter().for_each(|counter| put_float(out, *counter));
        put_uvarint(out, self.histograms.len() as u64);
        self.histograms.iter().for_each(|histogram| histogram.encode(out));
    }

    pub(super) fn decode(r: &mut Reader<'_>) -> Result<Self, Error> {
        let [zero_ms, histograms_zero_ms, changed_ms] = times(r)?;
        let counters = [float(r)?, float(r)?];
        let histograms = (0..r.count(7, "histograms count")?).map(|_| Histogram::decode(r));
        Ok(Self {
            counters,
            histograms: histograms.collect::<Result<_, _>>()?,
            zero_ms,
            histograms_zero_ms,
            changed_ms,
            is_ending: false,
        })
    }
}

/// Rows by canonical labels. Seals and collections share them, and only those that change meanwhile are copied.
type Rows = HashMap<Arc<[u8]>, Arc<Row>>;

/// All rows of a tenant.
#[derive(Clone, Debug, Default)]
pub(super) struct SeriesTable {
    families: [Rows; Family::ALL.len()],
    pub(super) cost: Cost,
    /// The part of the cost for rows that are ending.
    pub(super) ending_bytes: u64,
}

impl SeriesTable {
    /// All rows, in no order.
    pub(super) fn rows(&self) -> impl Iterator<Item = (Family, &Arc<[u8]>, &Arc<Row>)> {
        let families = Family::ALL.into_iter().zip(&self.families);
        families.flat_map(|(family, rows)| rows.iter().map(move |(key, row)| (family, key, row)))
    }

    /// Changes the row of `key`, or the overflow row if a new one would exceed `most`.
    pub(super) fn update(
        &mut self,
        settings: &Settings,
        most: Cost,
        (family, key): (Family, &[u8]),
        change: impl FnOnce(&mut Row),
    ) {
        let rows = &mut self.families[family as usize];
        if let Some(row) = rows.get_mut(key) {
            if row.is_ending {
                return self.update(settings, most, (family, OVERFLOW_KEY), change);
            }
            let row = Arc::make_mut(row);
            row.changed_ms = UNSTAMPED;
            return change(row);
        }
        // The last tenth is kept for edges, so that a flood of span names does not hide the graph.
        let usable = |most: u64| if family == Family::Edges { most } else { most - most / 10 };
        let after = self.cost.plus(family.cost(settings, key));
        let fits = after.series_count <= usable(most.series_count) && after.bytes <= usable(most.bytes);
        if key != OVERFLOW_KEY && (!fits || key.len() > KEY_BYTES_MAX) {
            return self.update(settings, most, (family, OVERFLOW_KEY), change);
        }
        let mut row = Row::default();
        change(&mut row);
        rows.insert(key.into(), Arc::new(row));
        self.cost = after;
    }

    /// Gives new and changed rows their times, and ends silent rows whose last values are stored.
    pub(super) fn stamp(&mut self, settings: &Settings, time_ms: i64, zero_ms: i64, stored_ms: i64) {
        for rows in &mut self.families {
            for row in rows.values_mut().filter(|row| row.changed_ms == UNSTAMPED).map(Arc::make_mut) {
                row.changed_ms = time_ms;
                for time in [&mut row.zero_ms, &mut row.histograms_zero_ms] {
                    *time = if *time == UNSTAMPED { zero_ms } else { *time };
                }
            }
            rows.retain(|_, row| {
                (time_ms - row.changed_ms < SILENCE_MS && !row.is_ending) || stored_ms < row.changed_ms
            });
        }
        self.sum_cost(settings);
    }

    /// Takes the counts out of the rows that have changed, in the order of their labels, and ends silent rows.
    ///
    /// The other rows stay, so that a flood of new labels cannot take their room.
    pub(super) fn take_counts(
        &mut self,
        settings: &Settings,
        time_ms: i64,
        mut each: impl FnMut((Family, &[u8]), &Row),
    ) {
        for (family, rows) in Family::ALL.into_iter().zip(&mut self.families) {
            let mut changed: Vec<_> = rows.iter_mut().filter(|(_, row)| row.changed_ms == UNSTAMPED).collect();
            changed.sort_unstable_by_key(|(key, _)| *key);
            for (key, row) in changed {
                each((family, key), row);
                *row = Arc::new(Row { changed_ms: time_ms, ..Row::default() });
            }
            rows.retain(|_, row| (time_ms - row.changed_ms).abs() < SILENCE_MS);
        }
        self.sum_cost(settings);
    }

    /// Ends the families that are off now, and empties histograms whose buckets change. Counters continue.
    pub(super) fn configure(&mut self, old: &Settings, new: &Settings) {
        let kinds = |s: &Settings| [Feature::ClassicHistograms, Feature::NativeHistograms].map(|f| s.features.has(f));
        for (family, rows) in Family::ALL.into_iter().zip(&mut self.families) {
            let histograms = |s| family.metrics(s).filter(|(_, source)| matches!(source, Source::Histogram(_)));
            let is_same = kinds(old) == kinds(new) && family.buckets(old) == family.buckets(new);
            if family.metrics(new).next().is_none() {
                *rows = Rows::new();
            } else if !is_same || histograms(old).ne(histograms(new)) {
                for row in rows.values_mut() {
                    *row = Arc::new(Row { counters: row.counters, zero_ms: row.zero_ms, ..Row::default() });
                }
            }
        }
        self.sum_cost(new);
    }

    /// Ends the rows whose metrics all satisfy the matchers.
    pub(super) fn delete(&mut self, settings: &Settings, matchers: &[Matcher]) {
        let (of_name, others): (Vec<_>, Vec<_>) = matchers.iter().cloned().partition(|m| m.name == "__name__");
        for (family, rows) in Family::ALL.into_iter().zip(&mut self.families) {
            if family.metrics(settings).all(|(name, _)| of_name.iter().all(|m| m.matches(name))) {
                rows.retain(|key, _| !matches_labels(key, &others));
            }
        }
        self.sum_cost(settings);
    }

    /// Ends rows until the others fit into `bytes_max`, those that were silent longest first.
    pub(super) fn shrink(&mut self, settings: &Settings, bytes_max: u64) {
        if self.cost.bytes <= bytes_max {
            return;
        }
        let age = |row: &Row| (row.changed_ms == UNSTAMPED, row.changed_ms);
        let rows = self.rows().filter(|(_, key, _)| ***key != *OVERFLOW_KEY);
        let mut rows: Vec<_> = rows.map(|(family, key, row)| (age(row), family as usize, key.clone())).collect();
        rows.sort_unstable();
        for (_, family, key) in rows {
            if self.cost.bytes > bytes_max {
                self.cost.bytes -= Family::ALL[family].cost(settings, &key).bytes;
                self.families[family].remove(&key);
            }
        }
        self.sum_cost(settings);
    }

    /// Memory of a table that has only overflow rows.
    pub(super) fn totals_bytes(settings: &Settings) -> u64 {
        let families = Family::ALL.into_iter().filter(|family| family.metrics(settings).next().is_some());
        families.map(|family| family.cost(settings, OVERFLOW_KEY).bytes).sum()
    }

    pub(super) fn staying_bytes(&self) -> u64 {
        self.cost.bytes - self.ending_bytes
    }

    /// Spans and requests that the overflow rows have counted.
    pub(super) fn overflow_count(&self) -> u64 {
        self.families.iter().filter_map(|rows| rows.get(OVERFLOW_KEY)).map(|row| row.counters[0]).sum::<f64>() as u64
    }

    /// Gives rows up until the others fit into `bytes_max`, and loses no count. Changes up to `stored_ms` are kept elsewhere.
    ///
    /// Only counts that no sample has shown move into the overflow row. Others would be a second increase there.
    pub(super) fn fold(&mut self, settings: &Settings, bytes_max: u64, collected_ms: i64, stored_ms: i64) {
        if self.staying_bytes() <= bytes_max {
            return;
        }
        // The family with the most rows has the flood. Its silent rows go first, and then the new ones.
        let rank = |family: Family, row: &Row| {
            let rows_count = Reverse(self.families[family as usize].len());
            (rows_count, row.changed_ms == UNSTAMPED, row.zero_ms != UNSTAMPED, row.changed_ms)
        };
        let rows = self.rows().filter(|(_, key, row)| ***key != *OVERFLOW_KEY && !row.is_ending);
        let mut rows: Vec<_> =
            rows.map(|(family, key, row)| (rank(family, row), family as usize, key.clone())).collect();
        rows.sort_unstable();
        for (_, number, key) in rows {
            if self.staying_bytes() <= bytes_max {
                break;
            }
            let family = Family::ALL[number];
            let bytes = family.cost(settings, &key).bytes;
            let Some(mut row) = self.families[number].remove(&key) else { continue };
            if row.changed_ms != UNSTAMPED && row.changed_ms <= stored_ms {
                self.cost.bytes -= bytes;
            } else if row.zero_ms == UNSTAMPED {
                self.cost.bytes -= bytes;
                self.update(settings, Cost::default(), (family, OVERFLOW_KEY), |sum| sum.add(&row, collected_ms));
            } else {
                Arc::make_mut(&mut row).is_ending = true;
                self.families[number].insert(key, row);
                self.ending_bytes += bytes;
            }
        }
        self.families.iter_mut().for_each(|rows| rows.shrink_to(2 * rows.len()));
        self.sum_cost(settings);
    }

    /// Moves the refused rows that began after `stored_ms` into the overflow rows. Samples have shown the counts of older ones.
    pub(super) fn fold_new(
        &mut self,
        settings: &Settings,
        collected_ms: i64,
        stored_ms: i64,
        is_refused: impl Fn(&[u8]) -> bool,
    ) {
        let mut refused = Vec::new();
        for (family, key, row) in self.rows() {
            if row.zero_ms > stored_ms && **key != *OVERFLOW_KEY && is_refused(&key[..]) {
                refused.push((family as usize, key.clone()));
            }
        }
        // Every replica must add the floats in the same order.
        refused.sort_unstable();
        for (number, key) in refused {
            let Some(row) = self.families[number].remove(&key) else { continue };
            let overflow = (Family::ALL[number], OVERFLOW_KEY);
            self.update(settings, Cost::default(), overflow, |sum| sum.add(&row, collected_ms));
        }
        self.families.iter_mut().for_each(|rows| rows.shrink_to(2 * rows.len()));
        self.sum_cost(settings);
    }

    fn sum_cost(&mut self, settings: &Settings) {
        let (mut all, mut ending_bytes) = (Cost::default(), 0);
        for (family, key, row) in self.rows() {
            let cost = family.cost(settings, key);
            all = all.plus(cost);
            ending_bytes += if row.is_ending { cost.bytes } else { 0 };
        }
        (self.cost, self.ending_bytes) = (all, ending_bytes);
    }

    /// Appends the labels of the rows that are ending.
    pub(super) fn encode_ending(&self, out: &mut Vec<u8>) {
        for rows in &self.families {
            let mut keys: Vec<_> = rows.iter().filter(|(_, row)| row.is_ending).map(|(key, _)| key).collect();
            keys.sort_unstable();
            put_uvarint(out, keys.len() as u64);
            keys.into_iter().for_each(|key| put_bytes(out, key));
        }
    }

    pub(super) fn decode_ending(&mut self, r: &mut Reader<'_>, settings: &Settings) -> Result<(), Error> {
        for rows in &mut self.families {
            for _ in 0..r.count(1, "ending series count")? {
                let (at, key) = (r.position(), r.bytes("series labels")?);
                match rows.get_mut(key) {
                    Some(row) if key != OVERFLOW_KEY => Arc::make_mut(row).is_ending = true,
                    _ => return Err(Error::Invalid { what: "ending series", at }),
                }
            }
        }
        self.sum_cost(settings);
        Ok(())
    }

    pub(super) fn encode(&self, out: &mut Vec<u8>) {
        for rows in &self.families {
            let mut rows: Vec<_> = rows.iter().collect();
            rows.sort_unstable_by_key(|(key, _)| *key);
            put_uvarint(out, rows.len() as u64);
            for (key, row) in rows {
                put_bytes(out, key);
                row.encode(out);
            }
        }
    }

    pub(super) fn decode(r: &mut Reader<'_>, settings: &Settings) -> Result<Self, Error> {
        let mut table = Self::default();
        for rows in &mut table.families {
            for _ in 0..r.count(7, "series count")? {
                let labels = Labels::decode(r.bytes("series labels")?)?;
                rows.insert(labels.as_bytes().into(), Arc::new(Row::decode(r)?));
            }
        }
        table.sum_cost(settings);
        Ok(table)
    }
}
