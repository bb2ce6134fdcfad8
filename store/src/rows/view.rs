//! Readers' view of the rows of one signal of one shard.
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use super::attr_names::{attr_columns, attr_values};
use super::block::{Block, Section};
use super::error::{Error, Result};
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
use super::select::Selection;
use super::slices::{self, Extent, Slice};
use super::spans::{NEAR_NS, ShownSpans, SpanChunks, SpanSource, TracePieces, TraceScan, lookup, pieces_with};
use super::stream::StreamInfo;
use crate::block_cache::BlockCache;
use crate::index::Restriction;
use crate::limits::{Cutoffs, HiddenLines, HiddenTraces, LineTombstone, LineTombstones};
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
    /// Deleted traces. Chunks and lookups leave them out. Scans and lists of names and values do not.
    pub hidden_traces: HiddenTraces,
    /// Slots of a shard that was split. Chunks and lookups of traces leave out the rows of other shards. Lists of names and
    /// values do not, because an answer has each of these once.
    pub share: Option<Arc<Share>>,
    /// The streams that the reader may see. Reads of spans that cannot obey it fail with [`Error::Restricted`].
    pub restriction: Option<Arc<Restriction>>,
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
            hidden_traces: HiddenTraces::default(),
            share: None,
            restriction: None,
            cache: None,
            arrivals: Arc::default(),
        }
    }

    /// Hides the traces of these requests, and no others.
    pub fn hide_traces(&mut self, tombstones: &LineTombstones) {
        if self.hidden.tombstones != *tombstones {
            self.hidden.tombstones = tombstones.clone();
            self.hidden_traces = HiddenTraces::default();
            tombstones.iter().for_each(|t| self.hidden_traces.add(&t.delete.tenant, &t.delete.query));
        }
    }

    /// The open requests to delete rows of this signal and a tenant.
    pub fn tombstones<'a>(&'a self, tenant: &'a str) -> impl Iterator<Item = &'a LineTombstone> {
        self.hidden.tombstones.iter().filter(move |t| t.delete.concerns(tenant) && t.delete.signal() == self.signal)
    }

    /// Tenants with rows, sorted. Those of a block in quarantine are not known.
    pub fn tenants(&self) -> BTreeSet<Arc<str>> {
        let in_blocks = self.blocks.iter().flat_map(|block| block.tenants()).map(Arc::from);
        in_blocks.chain(self.heads.iter().flat_map(|head| head.tenants())).collect()
    }

    /// Cuts a scan of log lines into slices whose tables fit into the memory of its account. A scan of spans is one slice.
    pub fn slices(&self, scan: &RowScan) -> Result<Vec<Slice>> {
        if self.signal != Signal::Logs {
            return Ok(slices::cut(scan, Vec::new()));
        }
        let slices = slices::cut(scan, self.extents(scan, &StreamSelector::All)?);
        // Each class of streams reads the same granules again. Only that is worth a look into the label indexes.
        if slices.iter().all(|slice| slice.scan.class.count == 1) {
            return Ok(slices);
        }
        Ok(slices::cut(scan, self.extents(scan, &scan.streams.within(self.restriction.as_ref()))?))
    }

    fn extents(&self, scan: &RowScan, selector: &StreamSelector) -> Result<Vec<Extent>> {
        let of_blocks = self.sections(scan, (scan.min_ns, scan.max_ns))?.into_iter().map(|section| {
            let entry = section.entry();
            Ok(Extent { min_ns: entry.min_ns, max_ns: entry.max_ns, bytes: section.scan_bytes(selector)? })
        });
        let of_heads = self.in_heads(&scan.tenant).map(|source| {
            let (min_ns, max_ns) = source.times();
            Ok(Extent { min_ns, max_ns, bytes: Selection::bytes(&[source]) })
        });
        of_blocks.chain(of_heads).collect()
    }

    /// The streams of a scan that have rows in its range, by key.
    pub fn streams(&self, scan: &RowScan) -> Result<Vec<Arc<StreamInfo>>> {
        let scan = self.unexpired(scan);
        present(&scan, &self.sources(&scan)?)
    }

    /// Begins to measure the log streams of a scan that have rows in its range.
    pub fn measure_streams(&self, scan: &RowScan) -> Result<MeasureStreams> {
        let scan = self.unexpired(scan);
        MeasureStreams::new(&scan, self.sources(&scan)?)
    }

    /// Streams of the tenant in heads and in blocks that overlap the scan's range, those of several counted several times:
    /// a bound on what a call about streams may have to look at.
    pub fn streams_max(&self, scan: &RowScan) -> Result<u64> {
        let sections = self.sections(scan, (scan.min_ns, scan.max_ns))?;
        let in_heads = self.in_heads(&scan.tenant).map(|source| source.streams.len());
        let all: u64 = sections.iter().map(|section| section.entry().streams_len).chain(in_heads).map(u64::from).sum();
        Ok(all.div_ceil(scan.class.count))
    }

    /// Starts a scan. No rows are decompressed before the first batch.
    pub fn scan(&self, scan: &RowScan) -> Result<Scan> {
        if self.signal == Signal::Traces {
            return Ok(Scan(Merge::Traces(Box::new(self.traces(scan)?))));
        }
        let scan = self.unexpired(scan);
        let sources = self.sources(&scan)?;
        scan_sources(self.signal, self.version(), scan, sources)
    }

    /// All spans of a trace by start time; empty when there is none. `memory` is charged for what the rows hold open.
    pub fn trace(&self, tenant: &str, trace_id: &[u8; 16], memory: &Account) -> Result<RowBatch> {
        let found = self.traces_by_id(tenant, &BTreeSet::from([*trace_id]), memory)?;
        Ok(found.into_iter().next().map(|trace| trace.rows).unwrap_or_default())
    }

    /// The same for some traces, by id. That costs less than one after the other, because traces of a time are stored together.
    pub fn traces_by_id(&self, tenant: &str, ids: &BTreeSet<[u8; 16]>, memory: &Account) -> Result<Vec<TraceRows>> {
        let (ids, sections) = self.sections_of_traces(tenant, ids, memory)?;
        let stored = (sections, self.in_heads(tenant).map(SpanSource::from));
        lookup(stored, &ids, &self.shown(tenant), &self.reading(memory))
    }

    /// Lists the pieces of a trace of any size.
    pub fn trace_pieces(&self, tenant: &str, id: [u8; 16], memory: &Account) -> Result<TracePieces> {
        let (shown, sections) = self.sections_of_traces(tenant, &BTreeSet::from([id]), memory)?;
        let stored = (sections, self.in_heads(tenant).map(SpanSource::from));
        TracePieces::find(stored, id, &shown, self.shown(tenant), self.reading(memory))
    }

    /// Returns the ids that this shard shows, and the sections to search for them.
    fn sections_of_traces(
        &self,
        tenant: &str,
        ids: &BTreeSet<[u8; 16]>,
        memory: &Account,
    ) -> Result<(BTreeSet<[u8; 16]>, Vec<Section>)> {
        let is_own = |id: &&[u8; 16]| self.shared().is_none_or(|share| share.keeps(0, slot_of_trace(tenant, id)));
        let is_shown = |id: &[u8; 16]| self.hidden_traces.of(tenant).is_none_or(|hidden| !hidden.contains(id));
        let ids = ids.iter().filter(is_own).copied().filter(is_shown).collect();
        let lacks_them = |outline: &Arc<Block>| {
            let section = outline.section(tenant, memory).ok().flatten();
            section.and_then(|section| pieces_with(&section, &ids).ok()?).is_some_and(|pieces| pieces.is_empty())
        };
        let scan = RowScan::charged(tenant, ALL_TIMES, memory);
        let sections = self.sections_unless(&scan, ALL_TIMES, |lost| lost.outline.as_ref().is_some_and(lacks_them))?;
        Ok((ids, sections))
    }

    /// Traces with a span that starts in the scan's time range, each with all its spans whatever their time. Streams,
    /// order, needles and conditions of the scan are not used.
    pub fn traces(&self, scan: &RowScan) -> Result<TraceScan> {
        self.check_unrestricted()?;
        TraceScan::new(
            self.unexpired(scan),
            self.span_sources(scan, ALL_TIMES)?.collect::<Result<_>>()?,
            self.version(),
        )
    }

    /// Whether the heads may have rows in the scan's time range. Reads no rows.
    pub fn may_be_in_heads(&self, scan: &RowScan) -> bool {
        self.in_heads(&scan.tenant).any(|source| scan.overlaps(source.times()))
    }

    /// Lists the chunks with spans that overlap the scan's time range, to be read by column. Reads no rows.
    pub fn span_chunks(&self, scan: &RowScan) -> Result<SpanChunks> {
        // A place holder knows only the starts of its spans, whose traces may last into the range.
        let near = (scan.min_ns.saturating_sub(NEAR_NS), scan.max_ns.saturating_add(NEAR_NS));
        let sections = self.sections_unless(scan, ALL_TIMES, |lost| !lost.has_lost(&scan.tenant, near))?;
        let sources = (sections, self.in_heads(&scan.tenant).map(SpanSource::from));
        SpanChunks::new(self.unexpired(scan), sources, self.reading(&scan.memory))
    }

    /// Lists the chunks with log lines of the scan's streams and time range, to be read by column. Reads no rows.
    pub fn log_chunks(&self, scan: &RowScan) -> Result<LogChunks> {
        let scan = self.unexpired(scan);
        let sources = self.sources(&scan)?;
        let reading = self.reading(&scan.memory);
        LogChunks::new(scan, sources, reading)
    }

    /// The same for [`Self::arrivals`]. Returns the log position of each chunk, too.
    pub fn arrived_chunks(&self, scan: &RowScan) -> Result<(LogChunks, Vec<u64>)> {
        let (sources, positions) = self.arrivals.sources(&scan.tenant, self.heads.last().map(|open| &**open));
        let reading = self.reading(&scan.memory);
        // A tail reads each line once, so it builds no index.
        reading.indexed.store(u64::MAX, Ordering::Relaxed);
        let chunks = LogChunks::new(self.unexpired(scan), sources, reading)?;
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
        self.check_unrestricted()?;
        let scan = self.unexpired(&RowScan::charged(tenant, (min_ns, max_ns), memory));
        attr_columns(&scan, &self.sources(&scan)?)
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
        self.check_unrestricted()?;
        let scan = self.unexpired(&RowScan::charged(tenant, (min_ns, max_ns), memory));
        let range = (scan.min_ns, scan.max_ns);
        attr_values(self.span_sources(&scan, range)?, (scope, key), range, limit, &self.reading(memory))
    }

    /// The share, while a block may have rows of other shards.
    pub fn shared(&self) -> Option<&Arc<Share>> {
        self.share.as_ref().filter(|share| self.blocks.iter().any(|block| share.concerns(block.made_at)))
    }

    /// The same with all that has expired and is still there.
    pub(super) fn without_limits(&self) -> Self {
        Self { cutoffs: Arc::default(), ..self.clone() }
    }

    fn check_unrestricted(&self) -> Result<()> {
        if self.restriction.is_some() { Err(Error::Restricted) } else { Ok(()) }
    }

    fn shown(&self, tenant: &str) -> ShownSpans {
        ShownSpans { expired_ns: self.cutoffs.of(tenant), restriction: self.restriction.clone() }
    }

    /// Leaves out of a scan all that the reader does not see.
    fn unexpired(&self, scan: &RowScan) -> RowScan {
        let expired_ns = self.cutoffs.of(&scan.tenant);
        RowScan {
            streams: scan.streams.within(self.restriction.as_ref()),
            expired_ns,
            share: self.shared().cloned(),
            hidden_traces: self.hidden_traces.of(&scan.tenant).cloned(),
            min_ns: scan.min_ns.max(expired_ns),
            ..scan.clone()
        }
    }

    fn reading(&self, memory: &Account) -> Arc<Reading> {
        Reading::new(memory, self.cache.clone())
    }

    /// The newest version of a head or block.
    fn version(&self) -> Version {
        let of_blocks = self.blocks.iter().map(|block| block.version);
        of_blocks.chain(self.heads.iter().map(|head| head.version)).max().unwrap_or_default()
    }

    /// The tenant's sections in the blocks that may have rows in `times`, oldest first. A lost block with such rows is an
    /// error, unless they have expired. Reads nothing.
    fn sections(&self, scan: &RowScan, times: (i64, i64)) -> Result<Vec<Section>> {
        self.sections_unless(scan, times, |_| false)
    }

    /// Lists sections like [`Self::sections`], and skips the lost blocks that the reader does not need.
    fn sections_unless(
        &self,
        scan: &RowScan,
        times: (i64, i64),
        is_needless: impl Fn(&Block) -> bool,
    ) -> Result<Vec<Section>> {
        let kept = (times.0.max(self.cutoffs.of(&scan.tenant)), times.1);
        let blocks = self.blocks.iter().filter(|block| match block.is_lost() {
            true => block.has_lost(&scan.tenant, kept) && !is_needless(block),
            false => block.overlaps(times.0, times.1),
        });
        blocks.filter_map(|block| block.section(&scan.tenant, &scan.memory).transpose()).collect()
    }

    fn in_heads<'a>(&'a self, tenant: &'a str) -> impl Iterator<Item = Source> + 'a {
        self.heads.iter().flat_map(move |head| head.sources(tenant))
    }

    /// The pieces and streams that a scan needs, oldest first.
    fn sources(&self, scan: &RowScan) -> Result<Vec<Source>> {
        let mut sources = Vec::new();
        for section in self.sections(scan, (scan.min_ns, scan.max_ns))? {
            if scan.overlaps((section.entry().min_ns, section.entry().max_ns)) {
                sources.extend(section.load(scan)?);
            }
        }
        sources.extend(self.in_heads(&scan.tenant).filter(|source| scan.overlaps(source.times())));
        Ok(sources)
    }

    /// The tenant's sources that may have rows in `times`, oldest first. Each is read when its turn comes.
    fn span_sources<'a>(
        &'a self,
        scan: &'a RowScan,
        times: (i64, i64),
    ) -> Result<impl Iterator<Item = Result<SpanSource>> + 'a> {
        let stored = self.sections(scan, times)?.into_iter().map(SpanSource::stored);
        Ok(stored.chain(self.in_heads(&scan.tenant).map(|source| Ok(source.into()))))
    }
}

/// Starts a scan over `sources`, oldest first.
pub(super) fn scan_sources(signal: Signal, version: Version, scan: RowScan, sources: Vec<Source>) -> Result<Scan> {
    Ok(Scan(match signal {
        Signal::Traces => {
            Merge::Traces(Box::new(TraceScan::new(scan, sources.into_iter().map(SpanSource::from).collect(), version)?))
        }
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
    /// The next rows in the scan's order, or `None` at the end. Of traces: the wanted spans of one trace after the other.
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
