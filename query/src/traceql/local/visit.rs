//! Visits each span that starts in a range and that a pipeline leaves: by columns where they decide, else one by one.
use std::ops::ControlFlow;
use std::sync::Arc;

use trine_store::rows::{Mask, SpanChunk, SpanChunks, TraceId, TracePieces};

use super::Shards;
use super::chunks::Chunks;
use super::frames::Frames;
use crate::cold::Window;
use crate::error::Result;
use crate::fragment::FragmentLimits;
use crate::memory::{Account, Charge};
use crate::parallel::{self, Job};
use crate::traceql::ast::{Field, Pipeline};
use crate::traceql::columns::{Filter, Selector, Traces, is_own, needs_tree};
use crate::traceql::conditions;
use crate::traceql::eval::Plan;
use crate::traceql::eval::lookup::At;
use crate::traceql::eval::pipeline::{add_columns, needs_of};
use crate::traceql::large::LargeTrace;
use crate::traceql::model::SearchMetrics;
use crate::traceql::source::{Columns, Range, SpanReader, if_it_fits};
use crate::traceql::trace::Trace;

/// Spans that are copied at a time where each counts by itself.
const SPANS_AT_ONCE: usize = 256;

/// Collects something about spans.
pub(super) trait Visitor: Send + Sync + 'static {
    /// The result of one thread.
    type Partial: Send;

    /// Whether [`Self::span`] reads all attributes besides those of [`Self::fields`].
    const READS_ALL: bool = false;

    /// The fields that it reads.
    fn fields(&self) -> Vec<Field>;

    /// Keys of stored values that it reads, and that no field of TraceQL names.
    fn stored_fields(&self) -> &'static [&'static str] {
        &[]
    }

    fn begin(&self, memory: &Account) -> Self::Partial;

    /// Takes spans of a chunk. Spans that it leaves in `rows` come to [`Self::span`], perhaps with the other spans of
    /// their traces. So a visitor that counts takes all or none.
    fn columns(&self, chunk: &SpanChunk<'_>, rows: &mut Mask, partial: &mut Self::Partial) -> Result<()>;

    fn span(&self, at: At<'_>, trace_id: TraceId, partial: &mut Self::Partial) -> Result<()>;
}

/// Runs a visitor on all cores, and returns its result for each thread. Adds the cost to `metrics`.
pub(super) fn visit<V: Visitor>(
    visitor: V,
    pipeline: &Pipeline,
    (shards, range): (Shards<'_>, Range),
    frames: &mut Frames<'_, '_>,
    metrics: &mut SearchMetrics,
) -> Result<Vec<V::Partial>> {
    let limits = frames.limits;
    let mut plan = Plan::of_pipeline(pipeline)?;
    let fields = visitor.fields();
    fields.iter().for_each(|field| needs_of(field, &mut plan.needs));
    match &mut plan.columns {
        Columns::Named(names) if !V::READS_ALL => {
            fields.iter().for_each(|field| add_columns(field, names));
            names.extend(visitor.stored_fields().iter().map(|key| (*key).to_owned()));
        }
        columns => *columns = Columns::All,
    }
    let job = Arc::new(Visit {
        chunks: Chunks::list(shards, range, conditions::of_results(pipeline), limits)?,
        selector: Selector::compile(pipeline)?,
        reads_own_fields: fields.iter().all(is_own),
        limits: limits.clone(),
        visitor,
        plan,
        range,
    });
    let mut lanes = parallel::run(&job, limits)?;
    let is_by_span = job.selector.is_by_span() && !fields.iter().any(needs_tree);
    for Lane { reader, partial, large } in &mut lanes {
        for (pieces, _held) in std::mem::take(large) {
            let trace = LargeTrace::survey(pieces, reader, limits)?;
            reader.metrics.inspected_traces += 1;
            if !trace
                .each_match(&job.plan, is_by_span, reader, &mut |spans, matches| job.show(spans, matches, partial))?
            {
                frames.skipped(&trace)?;
            }
        }
    }
    lanes.iter().for_each(|lane| metrics.add(lane.reader.metrics));
    metrics.inspected_bytes += job.chunks.bytes_decompressed();
    Ok(lanes.into_iter().map(|lane| lane.partial).collect())
}

struct Visit<V> {
    visitor: V,
    chunks: Chunks,
    plan: Plan,
    selector: Selector,
    reads_own_fields: bool,
    range: Range,
    limits: FragmentLimits,
}

struct Lane<V: Visitor> {
    reader: SpanReader,
    partial: V::Partial,
    /// Large traces wait until the threads have ended, because each may need most of the query's memory.
    large: Vec<(TracePieces, Charge)>,
}

impl<V: Visitor> Job for Visit<V> {
    type Partial = Lane<V>;

    fn announce(&self, window: &mut Window) -> Result<()> {
        self.chunks.announce(window, i64::MIN)
    }

    fn chunk_count(&self) -> usize {
        self.chunks.len()
    }

    fn begin(&self) -> Lane<V> {
        Lane {
            reader: SpanReader::new(&self.limits.memory),
            partial: self.visitor.begin(&self.limits.memory),
            large: Vec::new(),
        }
    }

    fn take(&self, at: usize, lane: &mut Lane<V>) -> Result<ControlFlow<()>> {
        let (shard, chunk) = self.chunks.get(at)?;
        if chunk.time_range().1 >= self.range.start_ns && shard.may_match(&chunk)? {
            lane.reader.metrics.inspected_spans += u64::from(chunk.rows());
            match &self.selector {
                Selector::Filter(filter) if self.reads_own_fields && filter.is_own() => {
                    self.by_span(filter, shard, &chunk, lane)?
                }
                _ => self.by_trace(shard, &chunk, lane)?,
            }
        }
        Ok(ControlFlow::Continue(()))
    }
}

impl<V: Visitor> Visit<V> {
    /// Each span counts by itself, so split traces are not put together.
    fn by_span(&self, filter: &Filter, shard: &SpanChunks, chunk: &SpanChunk<'_>, lane: &mut Lane<V>) -> Result<()> {
        let mut rows = shard.rows_in_range(chunk)?;
        let is_exact = filter.apply(chunk, Traces::Split, &mut rows)?;
        if rows.is_empty() {
            return Ok(());
        }
        shard.drop_repeats(chunk, &mut rows)?;
        if is_exact {
            self.visitor.columns(chunk, &mut rows, &mut lane.partial)?;
        }
        for rows in rows.iter().collect::<Vec<_>>().chunks(SPANS_AT_ONCE) {
            self.limits.stop.check()?;
            let stored = rows.iter().map(|row| Ok(chunk.row(*row)?)).collect::<Result<Vec<_>>>()?;
            let (spans, _held) = lane.reader.copy(stored, &self.plan.columns)?;
            let spans = Trace::of_strangers(spans, self.plan.needs)?;
            for position in self.plan.spans(&spans)? {
                self.visitor.span(At::new(&spans, position), chunk.trace_id(rows[position])?, &mut lane.partial)?;
            }
        }
        Ok(())
    }

    fn by_trace(&self, shard: &SpanChunks, chunk: &SpanChunk<'_>, lane: &mut Lane<V>) -> Result<()> {
        let in_range = shard.rows_in_range(chunk)?;
        let mut split = shard.split_rows(chunk)?;
        let mut whole = Mask::all(chunk.rows());
        chunk.retain_visible(&mut whole)?;
        whole.subtract(&split);
        let is_exact = self.selector.apply(chunk, &mut whole)?;
        whole.intersect(&in_range);
        if is_exact && !whole.is_empty() {
            self.visitor.columns(chunk, &mut whole, &mut lane.partial)?;
        }
        split.intersect(&in_range);
        self.chunks.retain_needed(chunk, &mut split)?;
        split.add(&whole);
        if split.is_empty() { Ok(()) } else { self.evaluate(shard, chunk, &split, lane) }
    }

    /// Puts the traces of some spans together, and evaluates them.
    fn evaluate(&self, shard: &SpanChunks, chunk: &SpanChunk<'_>, rows: &Mask, lane: &mut Lane<V>) -> Result<()> {
        let table = chunk.traces()?;
        let traces = rows.ids(&table.trace_of, table.traces.len() as u32);
        let mut joiner = shard.joiner(chunk);
        for id in traces.iter().map(|at| table.traces[at as usize].id) {
            self.limits.stop.check()?;
            let found = if_it_fits(lane.reader.trace(&mut joiner, id, &self.plan))?;
            match found {
                Some(Some((trace, _held))) => self.show(&trace, self.plan.spans(&trace)?, &mut lane.partial)?,
                Some(None) => {}
                None => {
                    joiner.reset()?;
                    let pieces = shard.trace_pieces(chunk, id)?;
                    let held = self.limits.memory.charge(pieces.memory_bytes() as u64)?;
                    lane.large.push((pieces, held));
                }
            }
        }
        Ok(())
    }

    /// Hands those of some spans to the visitor that start in the range.
    fn show(&self, trace: &Trace, positions: Vec<usize>, partial: &mut V::Partial) -> Result<()> {
        for position in positions {
            trace.check(position)?;
            if (self.range.start_ns..=self.range.end_ns).contains(&trace.span_start_ns(position)) {
                self.visitor.span(At::new(trace, position), trace.id, partial)?;
            }
        }
        Ok(())
    }
}
