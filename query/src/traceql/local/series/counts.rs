//! The partial series that one thread has counted.
use hashbrown::HashMap;
use hashbrown::hash_map::{Entry, EntryRef};
use trine_store::model::Value;
use trine_store::rows::TraceId;

use super::once::Once;
use crate::error::Result;
use crate::memory::{Account, Charge};
use crate::traceql::counting::{Grid, Sum};
use crate::traceql::fragment::{ExemplarMessage, SeriesMessage};
use crate::traceql::local::frames::Frames;
use crate::traceql::some_groups::SomeGroups;
use crate::traceql::wire::encode_pairs;

/// Bytes of a series besides its labels, and of a bucket of time.
pub(super) const SERIES_BYTES: usize = 256;
const BUCKET_BYTES: u64 = 32;

pub(super) type Labels = Vec<(String, Value)>;

/// Spans of one series in one bucket of time.
#[derive(Clone, Copy, Debug)]
pub(super) struct Spans {
    /// Their number, or the sum of their weights.
    pub(super) count: f64,
    /// Sum, least or greatest of their values.
    pub(super) value: f64,
    /// Their bucket of a histogram.
    pub(super) power: i32,
    /// Start and value of one of them, which may become an exemplar.
    pub(super) example: (i64, f64),
}

/// One series, or one bucket of a histogram.
#[derive(Debug, Default)]
struct Counting {
    number: u32,
    labels: Labels,
    power: i32,
    /// Count and value by bucket of time.
    cells: HashMap<u32, (f64, f64)>,
    exemplars: Vec<ExemplarMessage>,
}

pub(super) struct Counts {
    /// Names the series of the next call.
    pub(super) key: Vec<u8>,
    /// Number of values that `compare` has seen, by attribute.
    pub(super) compared: HashMap<String, usize>,
    /// Set while traces are counted instead of spans.
    pub(super) once: Option<Once>,
    /// Set if only some groups are counted.
    pub(super) groups: Option<SomeGroups>,
    /// Series so far, with those that have made room.
    begun: u32,
    series: HashMap<Vec<u8>, Counting>,
    grid: Grid,
    sum: Sum,
    /// Most exemplars of the answer.
    exemplars: u32,
    /// Exemplars so far, by stretch of the range.
    taken: HashMap<u64, u32>,
    held: Charge,
}

impl Counts {
    pub(super) fn new(grid: Grid, sum: Sum, exemplars: u32, memory: &Account) -> Self {
        let held = memory.open();
        Self {
            key: Vec::new(),
            compared: HashMap::new(),
            once: None,
            groups: None,
            begun: 0,
            series: HashMap::new(),
            grid,
            sum,
            exemplars,
            taken: HashMap::new(),
            held,
        }
    }

    /// Whether the series of `key` exists.
    pub(super) fn has_series(&self) -> bool {
        self.series.contains_key(&self.key)
    }

    /// Adds spans to the series of `key`. `trace_id` gives the trace of their example.
    pub(super) fn add(
        &mut self,
        mut spans: Spans,
        labels: impl Fn() -> Labels,
        trace_id: impl FnOnce() -> Result<TraceId>,
    ) -> Result<()> {
        let (time_ns, value) = spans.example;
        let Some(bucket) = self.grid.bucket(time_ns) else { return Ok(()) };
        if let Some(groups) = &mut self.groups
            && !self.series.contains_key(&self.key)
        {
            let Some(evicted) = groups.admit(&self.key, &labels()) else { return Ok(()) };
            for key in evicted {
                let cells = self.series.remove(&key).map_or(0, |series| series.cells.len());
                self.held.sub((2 * key.len() + SERIES_BYTES) as u64 + cells as u64 * BUCKET_BYTES);
            }
        }
        let number = self.begun;
        let has_few_series = number < self.exemplars;
        let series = match self.series.entry_ref(&self.key[..]) {
            EntryRef::Occupied(known) => known.into_mut(),
            EntryRef::Vacant(place) => {
                self.held.add((2 * self.key.len() + SERIES_BYTES) as u64)?;
                self.begun += 1;
                place.insert(Counting { number, labels: labels(), power: spans.power, ..Counting::default() })
            }
        };
        if let Some(once) = &mut self.once {
            spans.count = once.count(series.number, bucket);
        }
        match series.cells.entry(bucket) {
            Entry::Occupied(known) => {
                let (count, value) = known.into_mut();
                *count += spans.count;
                *value = self.sum.add(*value, spans.value);
                return Ok(());
            }
            Entry::Vacant(place) => place.insert((spans.count, spans.value)),
        };
        self.held.add(BUCKET_BYTES)?;
        // Chunks come by time, so each stretch of the range has a share of the exemplars.
        let stretch = u64::from(bucket) * u64::from(self.exemplars) / u64::from(self.grid.count);
        let taken = self.taken.entry(stretch).or_default();
        if *taken < self.exemplars.div_ceil(self.grid.count) || has_few_series && series.exemplars.is_empty() {
            *taken += 1;
            series.exemplars.push(ExemplarMessage { trace_id: trace_id()?.to_vec(), time_ns, value });
        }
        Ok(())
    }

    pub(super) fn send(self, function: u32, frames: &mut Frames<'_, '_>) -> Result<()> {
        for Counting { labels, power, cells, mut exemplars, .. } in self.series.into_values() {
            let mut cells: Vec<(u32, (f64, f64))> = cells.into_iter().collect();
            cells.sort_unstable_by_key(|(bucket, _)| *bucket);
            exemplars.sort_unstable_by_key(|exemplar| exemplar.time_ns);
            frames.series(SeriesMessage {
                function,
                labels: encode_pairs(&labels),
                power,
                buckets: cells.iter().map(|(bucket, _)| *bucket).collect(),
                counts: cells.iter().map(|(_, (count, _))| *count).collect(),
                values: match self.sum {
                    Sum::Count => Vec::new(),
                    _ => cells.iter().map(|(_, (_, value))| *value).collect(),
                },
                exemplars,
            })?;
        }
        Ok(())
    }
}

pub(super) fn label(name: &str, value: &str) -> (String, Value) {
    (name.to_owned(), Value::Str(value.to_owned()))
}
