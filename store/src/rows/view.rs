//! Readers' view of the rows of one signal of one shard.
use std::collections::BTreeSet;
use std::sync::Arc;

use super::attr_names::{attr_columns, attr_values};
use super::block::Block;
use super::error::Result;
use super::foreign::Foreign;
use super::format::Version;
use super::head::HeadView;
use super::logs::{Arrivals, LogChunks};
use super::measure::MeasureStreams;
use super::merge::LogMerge;
use super::piece::Source;
use super::presence::present;
use super::reading::Reading;
use super::row::{RowBatch, TraceRows};
use super::scan::{RowScan, ScanStats, StreamSelector};
use super::spans::{SpanChunks, TraceScan, lookup};
use super::stream::StreamInfo;
use crate::block_cache::BlockCache;
use crate::index::Matcher;
use crate::limits::{Cutoffs, HiddenLines};
use crate::memory::Account;
use crate::model::{Scope, Signal, Value, ValueType, slot_of_trace};
use crate::slots::Share;

/// Heads being sealed, the open head, and sealed blocks. Cheap to clone.
#[derive(Clone, Debug)]
pub struct RowsView {
    pub signal: Signal,
    /// Oldest first; the last is open.
    pub heads: Vec<Arc<HeadView>>,
    /// In seal order.
    pub blocks: Vec<Arc<Block>>,
    /// Rows before their tenant's cut-off are not seen although they are there.
    pub cutoffs: Arc<Cutoffs>,
    /// Log lines that the reader must leave out itself, because only it knows the query language.
    pub hidden: HiddenLines,
    /// Slots of a shard that was split. Chunks and lookups of traces leave out the rows of other shards. Lists of names and
    /// values do not, because an answer has each of these once.
    pub share: Option<Arc<Share>>,
    /// Keeps decoded columns from one query to the next.
    pub cache: Option<Arc<BlockCache>>,
    /// The newest log lines, for tails. Heads or blocks have them, too.
    pub arrivals: Arc<Arrivals>,
}

/// Of a trace all spans are wanted, whatever their time.
const ALL_TIMES: (i64, i64) = (i64::MIN, i64::MAX);

impl Default for RowsView {
    fn default() -> Self {
        Self::new(Signal::Logs)
    }
}

impl RowsView {
    /// A view without rows.
    pub fn new(signal: Signal) -> Self {
        Self {
            signal,
            heads: Vec::new(),
            blocks: Vec::new(),
            cutoffs: Arc::default(),
            hidden: HiddenLines::default(),
            share: None,
            cache: None,
            arrivals: Arc::default(),
        }
    }

    /// Tenants with rows, sorted. Those of a block in quarantine are not known.
    pub fn tenants(&self) -> BTreeSet<Arc<str>> {
        let in_blocks = self.blocks.iter().flat_map(|block| block.tenants()).map(Arc::from);
        in_blocks.chain(self.heads.iter().flat_map(|head| head.tenants())).collect()
    }

    /// Streams that have rows in `min_ns <= t < max_ns`, by key. `memory` is charged for what is read.
    pub fn streams(
        &self,
        tenant: &str,
        matchers: &[Matcher],
        (min_ns, max_ns): (i64, i64),
        memory: &Account,
    ) -> Result<Vec<Arc<StreamInfo>>> {
        let range = (self.kept_from(tenant, min_ns), max_ns);
        present(tenant, &StreamSelector::Matching(matchers.to_vec()), range, &self.sources(tenant, range)?, memory)
    }

    /// Begins to measure the log streams that have rows in `min_ns <= t < max_ns`. `memory` is charged for what is read.
    pub fn measure_streams(
        &self,
        tenant: &str,
        matchers: &[Matcher],
        (min_ns, max_ns): (i64, i64),
        memory: &Account,
    ) -> Result<MeasureStreams> {
        let mut scan = RowScan::new(tenant, min_ns, max_ns);
        scan.streams = StreamSelector::Matching(matchers.to_vec());
        scan.memory = memory.clone();
        let scan = self.unexpired(&scan);
        let sources = self.sources(tenant, (scan.min_ns, scan.max_ns))?;
        MeasureStreams::new(&scan, sources)
    }

    /// Streams of `tenant` in heads and in blocks that overlap the range, those of several counted several times: a bound on
    /// what a call about streams may have to look at.
    pub fn streams_max(&self, tenant: &str, times_ns: (i64, i64)) -> Result<u64> {
        Ok(self.sources(tenant, times_ns)?.iter().map(|source| u64::from(source.streams.len())).sum())
    }

    /// Starts a scan. Nothing is decompressed before the first batch.
    pub fn scan(&self, scan: &RowScan) -> Result<Scan> {
        let scan = self.unexpired(scan);
        let times = if self.signal == Signal::Traces { ALL_TIMES } else { (scan.min_ns, scan.max_ns) };
        let sources = self.sources(&scan.tenant, times)?;
        scan_sources(self.signal, self.version(), scan, sources)
    }

    /// All spans of a trace by start time; empty when there is none. `memory` is charged for what the rows hold open.
    pub fn trace(&self, tenant: &str, trace_id: &[u8; 16], memory: &Account) -> Result<RowBatch> {
        let found = self.traces_by_id(tenant, &BTreeSet::from([*trace_id]), memory)?;
        Ok(found.into_iter().next().map(|trace| trace.rows).unwrap_or_default())
    }

    /// The same for some traces, by id. That costs less than one after the other, because traces of a time are stored together.
    pub fn traces_by_id(&self, tenant: &str, ids: &BTreeSet<[u8; 16]>, memory: &Account) -> Result<Vec<TraceRows>> {
        let is_own = |id: &&[u8; 16]| self.shared().is_none_or(|share| share.keeps(0, slot_of_trace(tenant, id)));
        let ids = ids.iter().filter(is_own).copied().collect();
        lookup(&self.sources(tenant, ALL_TIMES)?, &ids, self.cutoffs.of(tenant), &self.reading(memory))
    }

    /// Traces with a span that starts in the scan's time range, each with all its spans whatever their time. Streams,
    /// order, needles and conditions of the scan are not used.
    pub fn traces(&self, scan: &RowScan) -> Result<TraceScan> {
        TraceScan::new(self.unexpired(scan), &self.sources(&scan.tenant, ALL_TIMES)?, self.version())
    }

    /// Lists the chunks with spans that overlap the scan's time range, to be read by column. Reads no rows.
    pub fn span_chunks(&self, scan: &RowScan) -> Result<SpanChunks> {
        SpanChunks::new(self.unexpired(scan), self.sources(&scan.tenant, ALL_TIMES)?, self.reading(&scan.memory))
    }

    /// Lists the chunks with log lines of the scan's streams and time range, to be read by column. Reads no rows.
    pub fn log_chunks(&self, scan: &RowScan) -> Result<LogChunks> {
        let scan = self.unexpired(scan);
        let sources = self.sources(&scan.tenant, (scan.min_ns, scan.max_ns))?;
        let reading = self.reading(&scan.memory);
        LogChunks::new(scan, sources, reading)
    }

    /// The same for [`Self::arrivals`]. Returns the log position of each chunk, too.
    pub fn arrived_chunks(&self, scan: &RowScan) -> Result<(LogChunks, Vec<u64>)> {
        let (sources, positions) = self.arrivals.sources(&scan.tenant, self.heads.last().map(|open| &**open));
        let chunks = LogChunks::new(self.unexpired(scan), sources, self.reading(&scan.memory))?;
        let positions = chunks.listed_pieces().map(|piece| positions[piece]).collect();
        Ok((chunks, positions))
    }

    /// Attributes that rows in the time range or their span streams have, sorted, without duplicates. `memory` is charged for
    /// what is read.
    pub fn attr_columns(
        &self,
        tenant: &str,
        (min_ns, max_ns): (i64, i64),
        memory: &Account,
    ) -> Result<Vec<(Scope, String, ValueType)>> {
        let range = (self.kept_from(tenant, min_ns), max_ns);
        attr_columns(&self.sources(tenant, range)?, tenant, range, memory)
    }

    /// Distinct values of an attribute in the time range, in the order of their encoding; the first `limit` of them. `memory`
    /// is charged for them while they are collected.
    pub fn attr_values(
        &self,
        tenant: &str,
        (scope, key): (Scope, &str),
        (min_ns, max_ns): (i64, i64),
        limit: usize,
        memory: &Account,
    ) -> Result<Vec<Value>> {
        let range = (self.kept_from(tenant, min_ns), max_ns);
        attr_values(&self.sources(tenant, range)?, tenant, (scope, key), range, limit, &self.reading(memory))
    }

    /// The share, while a block may have rows of other shards.
    pub fn shared(&self) -> Option<&Arc<Share>> {
        self.share.as_ref().filter(|share| self.blocks.iter().any(|block| share.concerns(block.made_at)))
    }

    /// Finds the tenant's rows that belong to other shards.
    pub(super) fn foreign(&self, tenant: &str) -> Result<Option<Foreign>> {
        Ok(Foreign::new(self.shared(), tenant, self.sources(tenant, ALL_TIMES)?.iter()))
    }

    /// The same with all that has expired and is still there.
    pub(super) fn without_limits(&self) -> Self {
        Self { cutoffs: Arc::default(), ..self.clone() }
    }

    /// The beginning of what has not expired of the tenant's rows from `min_ns` on.
    fn kept_from(&self, tenant: &str, min_ns: i64) -> i64 {
        min_ns.max(self.cutoffs.of(tenant))
    }

    fn unexpired(&self, scan: &RowScan) -> RowScan {
        let expired_ns = self.cutoffs.of(&scan.tenant);
        RowScan { expired_ns, share: self.shared().cloned(), min_ns: scan.min_ns.max(expired_ns), ..scan.clone() }
    }

    fn reading(&self, memory: &Account) -> Arc<Reading> {
        Reading::new(memory, self.cache.clone())
    }

    /// The newest version of a head or block.
    fn version(&self) -> Version {
        let of_blocks = self.blocks.iter().map(|block| block.version);
        of_blocks.chain(self.heads.iter().map(|head| head.version)).max().unwrap_or_default()
    }

    /// The tenant's pieces in heads and in the blocks that may have rows in `times`, oldest first. Such a block is an
    /// error if it is in quarantine.
    fn sources(&self, tenant: &str, times: (i64, i64)) -> Result<Vec<Source>> {
        let mut sources = Vec::with_capacity(self.blocks.len() + self.heads.len());
        for block in self.blocks.iter().filter(|b| b.overlaps(times.0, times.1)) {
            sources.extend(block.source(tenant)?);
        }
        sources.extend(self.heads.iter().flat_map(|head| head.sources(tenant)));
        Ok(sources)
    }
}

/// Starts a scan over `sources`, oldest first.
pub(super) fn scan_sources(signal: Signal, version: Version, scan: RowScan, sources: Vec<Source>) -> Result<Scan> {
    Ok(Scan(match signal {
        Signal::Traces => Merge::Traces(Box::new(TraceScan::new(scan, &sources, version)?)),
        Signal::Logs | Signal::Metrics => Merge::Logs(Box::new(LogMerge::new(scan, sources)?)),
    }))
}

#[derive(Debug)]
enum Merge {
    Logs(Box<LogMerge>),
    Traces(Box<TraceScan>),
}

/// A running scan; owns what it reads, so it may outlive the view.
#[derive(Debug)]
pub struct Scan(Merge);

impl Scan {
    /// The next rows in the scan's order, or `None` at the end. Of traces: the wanted spans of one or more whole traces.
    pub fn next_batch(&mut self) -> Result<Option<RowBatch>> {
        match &mut self.0 {
            Merge::Logs(merge) => merge.next_batch(),
            Merge::Traces(merge) => merge.next_batch(),
        }
    }

    /// What the scan has done so far.
    pub fn stats(&self) -> ScanStats {
        match &self.0 {
            Merge::Logs(merge) => merge.stats(),
            Merge::Traces(merge) => merge.stats(),
        }
    }
}
