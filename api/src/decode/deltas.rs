//! Sums of what exporters send as differences (delta temporality), where that is asked for.
//!
//! Each node adds up what it receives, in memory, and begins at zero: after a restart, or when an exporter turns to another
//! node, a series falls as a counter does that begins anew (ADR 0015). Differences of a series have to come in order.
use std::collections::{BTreeMap, HashMap};
use std::sync::{Mutex, PoisonError};

use trine_store::fair::{Limit, Standing, Verdict};
use xxhash_rust::xxh3::{xxh3_64, xxh3_128};

use crate::decode::histogram::{Histogram, Side, coarser};

/// Series that a node adds up at a time. Small tenants have a reserve beyond it (ADR 0067).
const SERIES_MAX: usize = 200_000;
/// A series that got nothing for this long is forgotten when there are too many, ms.
const STALE_MS: i64 = 5 * 60 * 1000;
/// Shortest time between two searches for stale series, ms.
const SWEEP_EVERY_MS: u64 = 1000;
/// Memory of a series in the table.
const SERIES_BYTES: usize = 72;
/// Memory of a native histogram, with the first node of both its maps.
const HISTOGRAM_BYTES: usize = 480;
/// Memory of a bucket in a map whose nodes are half full.
const BUCKET_BYTES: usize = 36;

/// Why a difference is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Refused {
    #[error("out of order delta sample")]
    OutOfOrder,
    #[error("too many series of delta temporality, limit {SERIES_MAX}")]
    TooMany,
    #[error(
        "series of delta temporality fill their {} MiB of memory: raise node.memory_bytes, or export cumulative metrics",
        *bytes_max >> 20
    )]
    Memory { bytes_max: usize },
}

/// Observations of a native histogram so far.
#[derive(Clone, Debug, Default)]
struct Observed {
    schema: i64,
    count: u64,
    sum: f64,
    zero: u64,
    positive: BTreeMap<i64, i64>,
    negative: BTreeMap<i64, i64>,
}

#[derive(Clone, Debug)]
enum Sum {
    Float(f64),
    Histogram(Box<Observed>),
}

impl Sum {
    /// Estimated memory of a series with this sum.
    fn bytes(&self) -> usize {
        let Self::Histogram(observed) = self else { return SERIES_BYTES };
        SERIES_BYTES + HISTOGRAM_BYTES + (observed.positive.len() + observed.negative.len()) * BUCKET_BYTES
    }
}

#[derive(Clone, Debug)]
struct State {
    last_ms: i64,
    received_ms: i64,
    sum: Sum,
}

#[derive(Debug, Default)]
struct Table {
    states: HashMap<u128, State>,
    /// Estimated memory of `states`.
    bytes: usize,
    /// By [`tenant_of`].
    tenants: HashMap<u32, Used>,
    swept_ms: i64,
}

/// One tenant's part of the table.
#[derive(Clone, Copy, Debug, Default)]
struct Used {
    series: usize,
    bytes: usize,
}

impl Table {
    /// Whether the tenant of a series may have more of something that all tenants have a `total` of.
    fn admits(&self, id: u128, total: usize, capacity: usize, own: fn(&Used) -> usize) -> bool {
        let used = self.tenants.get(&tenant_of(id)).map_or(0, own) as u64;
        let tenants = self.tenants.len() as u64 + u64::from(used == 0);
        // A sum cannot yield, so all that a tenant has may be a loan.
        let standing = Standing { total: total as u64, tenants, used, borrowed: used };
        let limit = Limit { capacity: capacity as u64, reserve: capacity as u64 / 4 };
        matches!(limit.judge(standing, 1), Verdict::Fits | Verdict::Borrows)
    }

    /// Forgets stale series, unless it has just done so.
    fn sweep(&mut self, now_ms: i64) {
        if now_ms.abs_diff(self.swept_ms) >= SWEEP_EVERY_MS {
            self.states.retain(|_, state| now_ms.saturating_sub(state.received_ms) <= STALE_MS);
            self.tenants.clear();
            for (id, state) in &self.states {
                let used = self.tenants.entry(tenant_of(*id)).or_default();
                *used = Used { series: used.series + 1, bytes: used.bytes + state.sum.bytes() };
            }
            self.bytes = self.tenants.values().map(|used| used.bytes).sum();
            self.swept_ms = now_ms;
        }
    }
}

/// Sums so far, by tenant and series. The default has no limit in bytes.
#[derive(Debug)]
pub(crate) struct Deltas {
    table: Mutex<Table>,
    bytes_max: usize,
}

impl Default for Deltas {
    fn default() -> Self {
        Self::new(usize::MAX)
    }
}

fn id_of(tenant: &str, key: &[u8]) -> u128 {
    let mut name = Vec::with_capacity(tenant.len() + key.len() + 1);
    name.extend_from_slice(tenant.as_bytes());
    name.push(0);
    name.extend_from_slice(key);
    (xxh3_128(&name) << 32) | u128::from(xxh3_64(tenant.as_bytes()) as u32)
}

/// A hash of the tenant of a series. It is part of the id, so that it takes no memory.
fn tenant_of(id: u128) -> u32 {
    id as u32
}

impl Deltas {
    /// The sums of one tenant exceed `bytes_max` by the buckets of one point at most.
    pub(crate) fn new(bytes_max: usize) -> Self {
        Self { table: Mutex::default(), bytes_max }
    }

    /// The sum after `value` was added to it. A repeated point (the same time) adds nothing and has the sum again.
    pub(crate) fn add(
        &self,
        tenant: &str,
        key: &[u8],
        (time_ms, received_ms): (i64, i64),
        value: f64,
    ) -> Result<f64, Refused> {
        let zero = || Sum::Float(0.0);
        self.with(id_of(tenant, key), time_ms, received_ms, zero, |sum, is_new| {
            if let (Sum::Histogram(_), true) = (&*sum, is_new) {
                *sum = Sum::Float(0.0);
            }
            let Sum::Float(total) = sum else { return value };
            if is_new {
                *total += value;
            }
            *total
        })
    }

    /// As [`Self::add`], for a native histogram; at the coarser resolution of both.
    pub(crate) fn add_histogram(
        &self,
        tenant: &str,
        key: &[u8],
        received_ms: i64,
        delta: &Histogram,
    ) -> Result<Histogram, Refused> {
        let empty = || Sum::Histogram(Box::new(Observed { schema: delta.schema, ..Observed::default() }));
        self.with(id_of(tenant, key), delta.time_ms, received_ms, empty, |sum, is_new| {
            // Bounds of their own cannot be brought to others: what has new ones begins anew.
            let fits = matches!(&*sum, Sum::Histogram(o) if o.schema == delta.schema || !(delta.is_custom() || o.schema == crate::decode::histogram::CUSTOM));
            if is_new && !fits {
                *sum = empty();
            }
            let Sum::Histogram(observed) = sum else { return delta.clone() };
            if is_new {
                observed.add(delta);
            }
            observed.shown(delta)
        })
    }

    fn with<T>(
        &self,
        id: u128,
        time_ms: i64,
        received_ms: i64,
        empty: impl FnOnce() -> Sum,
        update: impl FnOnce(&mut Sum, bool) -> T,
    ) -> Result<T, Refused> {
        let mut table = self.table.lock().unwrap_or_else(PoisonError::into_inner);
        let bytes_max = self.bytes_max;
        // New series leave room for known histograms to get more buckets.
        let new_bytes_max = bytes_max / 8 * 7;
        let is_crowded = table.states.len() >= SERIES_MAX || table.bytes >= new_bytes_max;
        if table.bytes >= bytes_max || (is_crowded && !table.states.contains_key(&id)) {
            table.sweep(received_ms);
        }
        if is_crowded && !table.states.contains_key(&id) {
            if !table.admits(id, table.states.len(), SERIES_MAX, |used| used.series) {
                return Err(Refused::TooMany);
            }
            if !table.admits(id, table.bytes, new_bytes_max, |used| used.bytes) {
                return Err(Refused::Memory { bytes_max });
            }
        }
        let is_full = table.bytes >= bytes_max && !table.admits(id, table.bytes, bytes_max, |used| used.bytes);
        let Table { states, bytes, tenants, .. } = &mut *table;
        let state = states.entry(id).or_insert_with(|| {
            let sum = empty();
            *bytes += sum.bytes();
            let used = tenants.entry(tenant_of(id)).or_default();
            *used = Used { series: used.series + 1, bytes: used.bytes + sum.bytes() };
            State { last_ms: i64::MIN, received_ms, sum }
        });
        if time_ms < state.last_ms {
            return Err(Refused::OutOfOrder);
        }
        let is_new = time_ms > state.last_ms;
        let bytes_before = state.sum.bytes();
        let before = is_full.then(|| state.sum.clone());
        let updated = update(&mut state.sum, is_new);
        if let Some(before) = before
            && state.sum.bytes() > bytes_before
        {
            state.sum = before;
            return Err(Refused::Memory { bytes_max });
        }
        if state.sum.bytes() != bytes_before {
            for bytes in [bytes, &mut tenants.entry(tenant_of(id)).or_default().bytes] {
                *bytes = *bytes - bytes_before + state.sum.bytes();
            }
        }
        (state.last_ms, state.received_ms) = (time_ms, received_ms);
        Ok(updated)
    }
}

impl Observed {
    fn add(&mut self, delta: &Histogram) {
        let schema = self.schema.min(delta.schema);
        let steps = |from: i64| u32::try_from(from.saturating_sub(schema)).unwrap_or(0);
        let (mine, theirs) = (steps(self.schema), steps(delta.schema));
        for (counts, side) in [(&mut self.positive, &delta.positive), (&mut self.negative, &delta.negative)] {
            if mine > 0 {
                let finer = std::mem::take(counts);
                finer.into_iter().for_each(|(index, n)| *counts.entry(coarser(index, mine)).or_insert(0) += n);
            }
            for (index, n) in side.by_index() {
                *counts.entry(if theirs > 0 { coarser(index, theirs) } else { index }).or_insert(0) += n;
            }
        }
        self.schema = schema;
        self.count = self.count.saturating_add(delta.count_int);
        self.zero = self.zero.saturating_add(delta.zero_int);
        self.sum += delta.sum;
    }

    fn shown(&self, like: &Histogram) -> Histogram {
        Histogram {
            schema: self.schema,
            count_int: self.count,
            zero_int: self.zero,
            sum: self.sum,
            positive: Side::of_index(&self.positive),
            negative: Side::of_index(&self.negative),
            ..like.clone()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn differences_are_added_up_once_each_and_in_order() {
        let deltas = Deltas::default();
        for (tenant, time_ms, value, expected) in [
            ("t", 10, 3.0, Ok(3.0)),
            ("t", 20, 4.0, Ok(7.0)),
            ("t", 20, 4.0, Ok(7.0)),
            ("t", 15, 4.0, Err(Refused::OutOfOrder)),
            ("u", 15, 4.0, Ok(4.0)),
            ("t", 30, -1.0, Ok(6.0)),
        ] {
            assert_eq!(deltas.add(tenant, b"k", (time_ms, 0), value), expected, "{tenant} {time_ms}");
        }
    }

    #[test]
    fn histograms_are_added_at_the_coarser_resolution() {
        let deltas = Deltas::default();
        let h = |time_ms, schema, counts: &[(i64, i64)]| Histogram {
            schema,
            count_int: counts.iter().map(|(_, n)| *n as u64).sum(),
            sum: 1.0,
            positive: Side::of_index(&counts.iter().copied().collect()),
            time_ms,
            ..Histogram::default()
        };
        deltas.add_histogram("t", b"k", 0, &h(10, 3, &[(1, 2), (2, 1)])).unwrap();
        let sum = deltas.add_histogram("t", b"k", 0, &h(20, 2, &[(1, 4), (9, 1)])).unwrap();
        assert_eq!((sum.schema, sum.count_int, sum.sum, sum.time_ms), (2, 8, 2.0, 20));
        let counts: Vec<(i64, i64)> = sum.positive.by_index().into_iter().filter(|(_, n)| *n > 0).collect();
        assert_eq!(counts, [(1, 7), (9, 1)]);
    }

    #[test]
    fn a_small_tenant_gets_sums_beside_floods() {
        let deltas = Deltas::new(800 * SERIES_BYTES);
        let send = |tenant: &str, count: u32| {
            (0..count).filter(|n| deltas.add(tenant, &n.to_le_bytes(), (1, 1), 1.0).is_ok()).count()
        };
        assert_eq!(send("a", 1000), 700);
        assert!(send("b", 1000) + send("c", 1000) < 175);
        assert_eq!((send("quiet", 10), send("a", 1000)), (10, 700));
    }

    #[test]
    fn full_memory_refuses_new_series_and_buckets_until_others_are_stale() {
        let deltas = Deltas::new(4000);
        let add = |key: &str, time_ms: i64, buckets: i64| {
            let positive = Side::of_index(&(0..buckets).map(|index| (index, 1)).collect());
            let delta = Histogram { count_int: buckets as u64, positive, time_ms, ..Histogram::default() };
            deltas.add_histogram("t", key.as_bytes(), time_ms, &delta).map(|sum| sum.count_int)
        };
        let full = Err(Refused::Memory { bytes_max: 4000 });
        assert_eq!(add("a", 1, 90), Ok(90));
        assert_eq!(add("b", 2, 1), full);
        assert_eq!(add("a", 3, 100), Ok(190));
        assert_eq!(add("a", 4, 101), full);
        assert_eq!(add("a", 5, 100), Ok(290));
        assert_eq!(add("b", 6 + STALE_MS, 1), Ok(1));
    }
}
