//! The series of one metric that a `metrics` stage defines.
use std::collections::HashMap;
use std::sync::Mutex;

use crate::stage::pairs::{self, LabelSet, Pairs, TENANT};
use crate::stage::registry::lock;
use crate::status::{Kind, Part, Sample, Status};

/// Memory of the series of one metric. Labels that come from lines may have any number of values.
const BYTES_MAX: usize = 2 << 20;

#[derive(Clone, Copy, Debug)]
pub(super) enum Change {
    Add,
    Subtract,
    Set,
}

#[derive(Debug)]
pub(super) struct Family {
    pub(super) name: String,
    pub(super) kind: Kind,
    help: String,
    /// Upper bounds of a histogram's buckets.
    bounds: Vec<f64>,
    /// A series goes after this time without a line.
    idle_ns: i64,
    table: Mutex<Table>,
}

#[derive(Debug, Default)]
struct Table {
    series: HashMap<u64, Series>,
    bytes: usize,
    swept_ns: i64,
}

#[derive(Debug)]
struct Series {
    labels: Pairs,
    /// The sum, for a histogram.
    value: f64,
    /// Observations of each bucket alone.
    counts: Vec<u64>,
    used_ns: i64,
}

impl Series {
    fn bytes(&self) -> usize {
        2 * size_of::<(u64, Self)>() + self.labels.memory_bytes() + size_of_val(&self.counts[..])
    }
}

impl Family {
    pub(super) fn new(name: String, help: String, kind: Kind, bounds: Vec<f64>, idle_ns: i64) -> Self {
        Self { name, kind, help, bounds, idle_ns, table: Mutex::default() }
    }

    /// Changes the series of these labels; `false` if there is no room for it.
    pub(super) fn record(&self, labels: &LabelSet, change: Change, amount: f64, now_ns: i64) -> bool {
        // The tenant is part of a stream, but no label of a series.
        let key = labels.key().wrapping_sub(labels.get(TENANT).map_or(0, |tenant| pairs::hash(TENANT, tenant)));
        let table = &mut *lock(&self.table);
        if now_ns.abs_diff(table.swept_ns) >= 1_000_000_000 {
            self.sweep(table, now_ns);
        }
        if table.bytes >= BYTES_MAX && !table.series.contains_key(&key) {
            return false;
        }
        let series = table.series.entry(key).or_insert_with(|| {
            let mut series =
                Series { labels: Pairs::default(), value: 0.0, counts: vec![0; self.bounds.len()], used_ns: 0 };
            let present = labels.public().filter(|(_, value)| !value.is_empty());
            present.for_each(|(name, value)| series.labels.push(name, value));
            table.bytes += series.bytes();
            series
        });
        series.used_ns = now_ns;
        series.value = match change {
            Change::Add => series.value + amount,
            Change::Subtract => series.value - amount,
            Change::Set => amount,
        };
        if let Some(count) = series.counts.get_mut(self.bounds.partition_point(|bound| *bound < amount)) {
            *count += 1;
        }
        true
    }

    fn sweep(&self, table: &mut Table, now_ns: i64) {
        table.series.retain(|_, series| now_ns.saturating_sub(series.used_ns) <= self.idle_ns);
        table.bytes = table.series.values().map(Series::bytes).sum();
        table.swept_ns = now_ns;
    }

    fn sample(&self, series: &Series, suffix: &'static str, value: f64) -> Sample {
        let labels = series.labels.iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
        Sample { family: self.name.clone(), suffix, kind: self.kind, help: self.help.clone(), labels, value }
    }
}

impl Part for Family {
    fn report(&self, status: &mut Status) {
        let table = &mut *lock(&self.table);
        self.sweep(table, crate::line::now_ns());
        for series in table.series.values() {
            if self.kind != Kind::Histogram {
                status.samples.push(self.sample(series, "", series.value));
                continue;
            }
            let mut total = 0;
            for (bound, count) in self.bounds.iter().zip(&series.counts) {
                total += count;
                let mut sample = self.sample(series, "_bucket", total as f64);
                let bound = if *bound == f64::INFINITY { "+Inf".to_owned() } else { bound.to_string() };
                sample.labels.retain(|(name, _)| name != "le");
                sample.labels.push(("le".to_owned(), bound));
                status.samples.push(sample);
            }
            status.samples.push(self.sample(series, "_sum", series.value));
            status.samples.push(self.sample(series, "_count", total as f64));
        }
    }
}
