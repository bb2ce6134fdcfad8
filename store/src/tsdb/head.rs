//! Samples applied since the last seal, and their series. A head hands its series on to the next one (ADR 0035).
mod append;
mod batch;
mod defs;
mod freeze;
mod metadata;
mod packed;
mod pieces;
mod run;
#[cfg(test)]
mod tests;
mod view;

use std::sync::Arc;

use hashbrown::{HashMap, HashTable};
use roaring::RoaringBitmap;

use batch::Batch;
pub use freeze::{FreezeJob, Frozen};
pub(in crate::tsdb) use run::{Run, RunChunk};
pub use view::HeadView;

use crate::codec;
use crate::level::Level;
use crate::model::Labels;
use crate::model::signal::slot_of_hash;
use defs::DefSegment;
use metadata::{KnownMetadata, MetadataPiece};

/// Batches and definition segments are not merged beyond this on the actor's thread.
const PIECE_SIZE_MAX: usize = 8 << 10;
/// Definitions that wait for an index before a job is worth it.
const DEFS_UNINDEXED_MAX: usize = 4 << 10;
/// Runs of about one size that are merged into one.
const RUNS_MERGED: usize = 6;
/// A run with fewer samples in each chunk is mostly its list of chunks, so two such runs become one.
const CHUNK_SAMPLES_MIN: usize = 12;
/// The tail takes this many samples of each series, if that is more than its usual size.
const TAIL_SAMPLES_PER_SERIES: usize = 2;
/// A series has ended if its newest sample is so much older than that of its head.
const ENDED_MS: i64 = 5 * 60 * 1000;
/// The next head begins without series if more than one in so many has ended.
const SERIES_PER_ENDED: usize = 8;
/// Memory of a series besides its definition: its state, and its places in the tables of head, shard and proposer.
const STATE_BYTES: u64 = 96;
/// Memory of a series in a seal besides the copy of its labels: its place in the selection, and its postings.
const SEALING_BYTES: u64 = 250;

/// A series of one head. Means nothing outside it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct SeriesRef(pub u32);

/// When a head gives work to the pool.
#[derive(Clone, Debug)]
pub struct HeadConfig {
    /// Compress the tail once it has this many samples. Larger: fewer merges, slower scans of the tail.
    pub tail_samples_max: usize,
    /// Or this many batches.
    pub tail_batches_max: usize,
}

impl Default for HeadConfig {
    fn default() -> Self {
        Self { tail_samples_max: 64 << 10, tail_batches_max: 64 }
    }
}

/// Sizes of a head. `min_time..=max_time` are ms; `min_time > max_time` when it is empty.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HeadStats {
    /// Estimate of the memory held.
    pub bytes: u64,
    /// The part of `bytes` for series without their samples. The next head needs it again if the series go on.
    pub series_bytes: u64,
    /// Estimate of the further memory that a seal of the head takes while it runs.
    pub seal_bytes: u64,
    /// Series that an entry has named since the last seal.
    pub series: u64,
    /// The same with those that only an earlier head had.
    pub defined: u64,
    /// Samples of all kinds, duplicates that were let in included.
    pub facts: u64,
    pub min_time: i64,
    pub max_time: i64,
}

impl HeadStats {
    /// The size of a series with these labels, to compare it with others. `seal_bytes` is the sum over a head.
    pub fn weight_of(key: &[u8]) -> u64 {
        SEALING_BYTES + key.len() as u64
    }

    /// Memory of series for each unit of [`Self::weight_of`].
    pub fn bytes_per_weight(&self) -> f64 {
        self.series_bytes as f64 / self.seal_bytes.max(1) as f64
    }
}

/// What the head knows of a series, beside its definition. There are many of them: kept small.
#[derive(Debug)]
struct SeriesState {
    hash: u64,
    /// The newest float sample of this head: retries and conflicts show here. Nothing unless `has_last`.
    last_ms: i64,
    last_bits: u64,
    tenant: TenantRef,
    has_last: bool,
    is_idle: bool,
}

impl SeriesState {
    /// The newest float sample, (ms, bits).
    fn last(&self) -> Option<(i64, u64)> {
        self.has_last.then_some((self.last_ms, self.last_bits))
    }

    fn set_last(&mut self, last: Option<(i64, u64)>) {
        if let Some((last_ms, last_bits)) = last {
            (self.last_ms, self.last_bits, self.has_last) = (last_ms, last_bits, true);
        }
    }
}

/// A tenant of one head.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct TenantRef(u32);

/// The metrics of one shard since the last seal. Owned by the shard's actor; readers take [`HeadView`]s.
#[derive(Debug)]
pub struct MetricsHead {
    config: HeadConfig,
    /// By it, entries are applied.
    level: Level,
    table: HashTable<u32>,
    series: Vec<SeriesState>,
    /// Series of earlier heads that no entry has named since. Readers do not see them.
    idle: Arc<RoaringBitmap>,
    /// Those that have series.
    tenants: HashMap<Arc<str>, TenantRef>,
    /// Weight of the series of each [`TenantRef`].
    weights: Vec<u64>,
    blobs_last: append::LastBlobs,
    /// Whether `blobs_last` has any, so that floats need not look there.
    has_histograms: bool,
    known_metadata: KnownMetadata,
    /// Series that no view has yet.
    defs_open: DefSegment,
    defs: Vec<Arc<DefSegment>>,
    runs: Vec<Arc<Run>>,
    batches: Vec<Arc<Batch>>,
    /// Samples that no view or job has yet. Small parts share this batch.
    batch_open: Batch,
    metadata: Vec<Arc<MetadataPiece>>,
    job: Option<InFlight>,
    published: Option<Arc<HeadView>>,
    facts: u64,
    min_ms: i64,
    max_ms: i64,
    labels_bytes: u64,
    last_position: u64,
}

/// What the job in flight took: pieces that must stay as they are until it is installed.
#[derive(Clone, Copy, Debug)]
struct InFlight {
    batches_count: usize,
    /// Range of definition segments.
    defs_from: usize,
    defs_to: usize,
}

impl MetricsHead {
    pub fn new(config: HeadConfig) -> Self {
        Self {
            config,
            level: Level::FIRST,
            table: HashTable::new(),
            series: Vec::new(),
            idle: Arc::default(),
            tenants: HashMap::new(),
            weights: Vec::new(),
            blobs_last: append::LastBlobs::default(),
            has_histograms: false,
            known_metadata: KnownMetadata::default(),
            defs_open: DefSegment::default(),
            defs: Vec::new(),
            runs: Vec::new(),
            batches: Vec::new(),
            batch_open: Batch::default(),
            metadata: Vec::new(),
            job: None,
            published: None,
            facts: 0,
            min_ms: i64::MAX,
            max_ms: i64::MIN,
            labels_bytes: 0,
            last_position: 0,
        }
    }

    /// The same head for a shard of this feature level.
    pub fn at(mut self, level: Level) -> Self {
        self.level = level;
        self
    }

    /// Applies later entries by this feature level.
    pub fn raise(&mut self, level: Level) {
        self.level = level;
    }

    /// The head after a seal. From level 3 on it keeps the series, unless many have ended.
    ///
    /// Replicas may differ in that, because a series counts only once an entry names it again.
    pub fn successor(mut self) -> Self {
        let fresh = Self::new(self.config.clone()).at(self.level);
        let ended_ms = self.max_ms.saturating_sub(ENDED_MS);
        let ended = self.series.iter().filter(|state| state.is_idle || state.has_last && state.last_ms < ended_ms);
        if self.level < Level::THIRD || ended.count() * SERIES_PER_ENDED > self.series.len() {
            return fresh;
        }
        self.series.iter_mut().for_each(|state| (state.has_last, state.is_idle) = (false, true));
        let mut idle = RoaringBitmap::new();
        idle.insert_range(0..self.series.len() as u32);
        let Self { table, series, tenants, weights, defs_open, defs, labels_bytes, .. } = self;
        Self { table, series, tenants, weights, defs_open, defs, labels_bytes, idle: Arc::new(idle), ..fresh }
    }

    /// Finds or creates the series of `tenant` with these canonical labels, whose [`crate::model::signal::key_hash`] is
    /// `hash`. Fails when `key` is no canonical encoding.
    pub fn resolve(&mut self, tenant: &Arc<str>, hash: u64, key: &[u8]) -> Result<SeriesRef, codec::Error> {
        let is_it = |id: &u32| {
            let state = &self.series[*id as usize];
            state.hash == hash
                && self.tenants.get(tenant) == Some(&state.tenant)
                && self.labels(*id).is_some_and(|labels| labels.as_bytes() == key)
        };
        if let Some(&id) = self.table.find(hash, is_it) {
            if std::mem::take(&mut self.series[id as usize].is_idle) {
                self.published = None;
                Arc::make_mut(&mut self.idle).remove(id);
            }
            return Ok(SeriesRef(id));
        }
        let labels = Labels::decode(key)?;
        // A head is sealed by bytes long before it could have that many series.
        let id = u32::try_from(self.series.len()).map_err(|_| codec::Error::Invalid { what: "series count", at: 0 })?;
        self.labels_bytes += key.len() as u64;
        let (tenant, tenant_ref) = self.enter_tenant(tenant);
        self.weights[tenant_ref.0 as usize] += HeadStats::weight_of(key);
        self.defs_open.push(tenant, labels, slot_of_hash(hash));
        self.series.push(SeriesState {
            hash,
            last_ms: 0,
            last_bits: 0,
            tenant: tenant_ref,
            has_last: false,
            is_idle: false,
        });
        let series = &self.series;
        self.table.insert_unique(hash, id, |id| series[*id as usize].hash);
        self.published = None;
        Ok(SeriesRef(id))
    }

    /// The tenant's reference, and its text, which all of its series share.
    fn enter_tenant(&mut self, tenant: &Arc<str>) -> (Arc<str>, TenantRef) {
        if let Some((text, known)) = self.tenants.get_key_value(tenant) {
            return (text.clone(), *known);
        }
        let new = TenantRef(self.tenants.len() as u32);
        self.tenants.insert(tenant.clone(), new);
        self.weights.push(0);
        (tenant.clone(), new)
    }

    fn labels(&self, series: u32) -> Option<Labels> {
        let mut buffer = Vec::new();
        self.defs_open.labels(series, &mut buffer).or_else(|| defs::labels(&self.defs, series, &mut buffer))
    }

    /// An immutable cut of what was appended so far. Copies some `Arc`s; the same cut again when nothing changed.
    pub fn view(&mut self) -> Arc<HeadView> {
        if let Some(published) = &self.published {
            return published.clone();
        }
        self.close_batch();
        if self.defs_open.len() > 0 {
            let segment = std::mem::replace(&mut self.defs_open, DefSegment::starting_at(self.series.len() as u32));
            let indexed = self.defs.iter().take_while(|segment| segment.is_indexed()).count();
            let fixed = self.job.map_or(indexed, |job| job.defs_to);
            pieces::push(&mut self.defs, fixed, segment, PIECE_SIZE_MAX);
        }
        let view = Arc::new(HeadView {
            defs: self.defs.clone(),
            idle: self.idle.clone(),
            runs: self.runs.clone(),
            batches: self.batches.clone(),
            metadata: self.metadata.clone(),
            stats: self.stats(),
        });
        self.published = Some(view.clone());
        view
    }

    fn close_batch(&mut self) {
        if self.batch_open.len() > 0 {
            let fixed = self.job.map_or(0, |job| job.batches_count);
            self.batch_open.shrink();
            pieces::push(&mut self.batches, fixed, std::mem::take(&mut self.batch_open), PIECE_SIZE_MAX);
        }
    }

    /// Sizes now.
    pub fn stats(&self) -> HeadStats {
        let runs: usize = self.runs.iter().map(|run| run.bytes()).sum();
        let batches: usize = self.batches.iter().map(|batch| batch.bytes()).sum();
        let blobs_last = self.blobs_last.len() * 48;
        let series_bytes = self.series_bytes();
        HeadStats {
            bytes: (runs + batches + self.batch_open.bytes() + blobs_last) as u64
                + series_bytes
                + self.known_metadata.bytes(),
            series_bytes,
            seal_bytes: self.labels_bytes + self.series.len() as u64 * SEALING_BYTES,
            series: self.series.len() as u64 - self.idle.len(),
            defined: self.series.len() as u64,
            facts: self.facts,
            min_time: self.min_ms,
            max_time: self.max_ms,
        }
    }

    /// Estimates each tenant's part of [`HeadStats::series_bytes`].
    pub fn series_bytes_by_tenant(&self) -> Vec<(Arc<str>, u64)> {
        let bytes_per_weight = self.stats().bytes_per_weight();
        let bytes = |tenant: TenantRef| (self.weights[tenant.0 as usize] as f64 * bytes_per_weight) as u64;
        self.tenants.iter().map(|(name, tenant)| (name.clone(), bytes(*tenant))).collect()
    }

    fn series_bytes(&self) -> u64 {
        let count = self.series.len() as u64;
        if self.level < Level::THIRD {
            // The leader seals for all replicas. Those of earlier releases keep the whole labels of each series.
            return self.labels_bytes * 2 + count * 256;
        }
        let defs = self.defs.iter().map(|segment| segment.bytes()).sum::<usize>() + self.defs_open.bytes();
        // A seal puts all labels together again, so long ones must fill the head even if all series share them.
        (defs as u64 + count * STATE_BYTES).max(self.labels_bytes / 2)
    }

    /// Work for the pool, when the tail is full and no other job is in flight. Its result goes to [`Self::install`].
    pub fn freeze_job(&mut self) -> Option<FreezeJob> {
        if self.job.is_some() {
            return None;
        }
        self.close_batch();
        let indexed = self.defs.iter().take_while(|segment| segment.is_indexed()).count();
        let unindexed: usize = self.defs[indexed..].iter().map(|segment| segment.len()).sum();
        let samples: usize = self.batches.iter().map(|batch| batch.len()).sum();
        // With fewer samples than series, a run would be larger than the tail.
        let samples_max = self.config.tail_samples_max.max(self.series.len() * TAIL_SAMPLES_PER_SERIES);
        let batches_max = self.config.tail_batches_max + samples_max / (PIECE_SIZE_MAX / 2)
            - self.config.tail_samples_max / (PIECE_SIZE_MAX / 2);
        let is_full = samples >= samples_max || self.batches.len() >= batches_max;
        if !is_full && unindexed < DEFS_UNINDEXED_MAX {
            return None;
        }
        let batches = if is_full { self.batches.clone() } else { Vec::new() };
        let defs_from = if unindexed == 0 { self.defs.len() } else { self.segments_to_merge(indexed, unindexed) };
        self.job = Some(InFlight { batches_count: batches.len(), defs_from, defs_to: self.defs.len() });
        let runs_from = if batches.is_empty() { self.runs.len() } else { self.runs_to_merge(samples) };
        Some(FreezeJob { runs: self.runs[runs_from..].to_vec(), batches, defs: self.defs[defs_from..].to_vec() })
    }

    /// From which indexed segment on to merge: those at most twice as big as what comes behind them.
    fn segments_to_merge(&self, indexed: usize, unindexed: usize) -> usize {
        let mut from = indexed;
        let mut behind = unindexed;
        while from > 0 && self.defs[from - 1].len() <= 2 * behind {
            from -= 1;
            behind += self.defs[from].len();
        }
        from
    }

    /// From which run on to merge with a tail of `samples`: [`RUNS_MERGED`] runs of about one size become one.
    fn runs_to_merge(&self, samples: usize) -> usize {
        let mut from = self.runs.len();
        let mut merged = samples;
        loop {
            let is_sparse = |run: &Arc<Run>| {
                run.samples_count() < CHUNK_SAMPLES_MIN * run.chunks().len() && 2 * run.samples_count() <= 3 * merged
            };
            let similar =
                match self.runs[..from].iter().rev().take_while(|run| run.samples_count() <= 2 * merged).count() {
                    similar if similar + 1 >= RUNS_MERGED => similar,
                    _ if self.runs[..from].last().is_some_and(is_sparse) => 1,
                    _ => return from,
                };
            merged += self.runs[from - similar..from].iter().map(|run| run.samples_count()).sum::<usize>();
            from -= similar;
        }
    }

    /// Puts what the job made in place of what it took.
    pub fn install(&mut self, frozen: Frozen) {
        let Some(job) = self.job.take() else {
            debug_assert!(false, "no job is in flight");
            return;
        };
        if let Some(run) = frozen.run {
            self.runs.truncate(self.runs.len() - frozen.runs_count);
            self.runs.push(Arc::new(run));
            self.batches.drain(..job.batches_count);
        }
        if let Some(segment) = frozen.segment {
            self.defs.splice(job.defs_from..job.defs_to, [segment]);
        }
        self.published = None;
    }

    /// Forgets a job that failed or was dropped, so that a later one takes its work again.
    pub fn abandon_job(&mut self) {
        self.job = None;
    }
}
