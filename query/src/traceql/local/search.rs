//! The newest traces of a node that match.
//!
//! Chunks come newest first. Their columns name candidates, and only candidates that may still get into the answer are
//! put together and evaluated. Large traces wait until the threads have ended, and then have the query's memory one by one.
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use trine_store::rows::{Mask, SpanChunk, SpanChunks, TraceId, TracePieces, joined_spans_max};
use trine_store::shard::ShardView;

use super::Shards;
use super::chunks::Chunks;
use super::frames::Frames;
use crate::cold::Window;
use crate::error::Result;
use crate::fragment::FragmentLimits;
use crate::memory::Charge;
use crate::parallel::{self, Job};
use crate::traceql::ast::Pipeline;
use crate::traceql::columns::{Selector, needs_tree};
use crate::traceql::conditions;
use crate::traceql::eval::Plan;
use crate::traceql::eval::reads::Reads;
use crate::traceql::fragment::Bounds;
use crate::traceql::large::{LargeTrace, Question, Verdict};
use crate::traceql::legacy::TagMatch;
use crate::traceql::model::{SearchMetrics, TraceHit};
use crate::traceql::source::{SpanReader, if_it_fits, too_large};
use crate::traceql::trace::Trace;
use crate::traceql::wire::{encode_metrics, encode_trace};

/// Sends the newest matching traces, at most the limit. With `tags`, the pipeline only names candidates.
pub(super) fn search(
    pipeline: &Pipeline,
    tags: Option<TagMatch>,
    bounds: Bounds,
    shards: Shards<'_>,
    frames: &mut Frames<'_, '_>,
) -> Result<()> {
    let limits = frames.limits;
    let search = Arc::new(Search {
        chunks: Chunks::list(shards, bounds.range(), conditions::of_matches(pipeline), limits)?,
        plan: Plan::of_pipeline(pipeline)?,
        selector: Selector::compile(pipeline)?,
        newest: Mutex::new(Newest {
            limit: bounds.limit(),
            hits: BTreeMap::new(),
            large: Vec::new(),
            held: limits.memory.open(),
        }),
        limits: limits.clone(),
        tenant: shards.tenant.into(),
        views: shards.views.to_vec(),
        tags,
        bounds,
    });
    let mut readers = parallel::run(&search, limits)?;
    search.take_large(pipeline, &mut readers[0], frames)?;
    let mut metrics = SearchMetrics { inspected_bytes: search.chunks.bytes_decompressed(), ..SearchMetrics::default() };
    readers.into_iter().for_each(|reader| metrics.add(reader.metrics));
    search.newest().hits.values().rev().try_for_each(|hit| frames.trace(encode_trace(hit)))?;
    frames.metrics(encode_metrics(metrics, false))
}

/// Start and id of a trace. The answer has the greatest.
type Rank = (i64, TraceId);

struct Search {
    chunks: Chunks,
    plan: Plan,
    selector: Selector,
    tags: Option<TagMatch>,
    bounds: Bounds,
    newest: Mutex<Newest>,
    limits: FragmentLimits,
    tenant: String,
    views: Vec<Arc<ShardView>>,
}

impl Job for Search {
    type Partial = SpanReader;

    fn chunk_count(&self) -> usize {
        self.chunks.len()
    }

    fn begin(&self) -> SpanReader {
        SpanReader::new(&self.limits.memory)
    }

    fn may_end_early(&self) -> bool {
        true
    }

    fn announce(&self, window: &mut Window) -> Result<()> {
        let from_ns = self.newest().cutoff().0;
        self.chunks.announce(window, from_ns)
    }

    fn take(&self, at: usize, reader: &mut SpanReader) -> Result<ControlFlow<()>> {
        let (position, latest_ns) = self.chunks.place(at);
        // A trace starts no later than any of its spans.
        if latest_ns < self.newest().cutoff().0 {
            return Ok(ControlFlow::Break(()));
        }
        if self.chunks.can_skip(at)? {
            return Ok(ControlFlow::Continue(()));
        }
        let (shard, chunk) = self.chunks.get(at)?;
        let mut candidates = Vec::new();
        if shard.may_match(&chunk)? {
            reader.metrics.inspected_spans += u64::from(chunk.rows());
            self.find_candidates(shard, &chunk, &mut candidates)?;
        }
        if let Some(rows) = shard.rows_matching_outside(&chunk)? {
            add_split(&chunk, &rows, &mut candidates)?;
        }
        candidates.retain(|(_, id)| shard.is_shown(&chunk, id));
        candidates.sort_unstable_by_key(|rank| Reverse(*rank));
        let mut joiner = shard.joiner(&chunk);
        for (latest_ns, id) in candidates.into_iter().take_while(|rank| *rank >= self.newest().cutoff()) {
            self.limits.stop.check()?;
            let mut evaluate = || -> Result<Option<TraceHit>> {
                let Some((trace, _held)) = reader.trace(&mut joiner, id, &self.plan)? else { return Ok(None) };
                let hit = self.evaluate(&trace)?;
                // Before it takes a place in the answer: the further spans may lower its rank, or fail the query.
                if hit.is_some() && shard.has_distant_spans(&id)? {
                    return self.evaluate_whole(position, id, reader);
                }
                Ok(hit)
            };
            if let Some(hit) = if_it_fits(evaluate())? {
                hit.into_iter().try_for_each(|hit| self.newest().push(hit))?;
                continue;
            }
            joiner.reset()?;
            let pieces = if shard.has_distant_spans(&id)? {
                self.views[position].traces.trace_pieces(&self.tenant, id, &self.limits.memory)?
            } else {
                shard.trace_pieces(&chunk, id)?
            };
            self.newest().postpone((latest_ns, id), pieces)?;
        }
        Ok(ControlFlow::Continue(()))
    }
}

impl Search {
    fn newest(&self) -> MutexGuard<'_, Newest> {
        self.newest.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Evaluates the large traces that may still get into the answer.
    fn take_large(&self, pipeline: &Pipeline, reader: &mut SpanReader, frames: &mut Frames<'_, '_>) -> Result<()> {
        let mut large = std::mem::take(&mut self.newest().large);
        large.sort_unstable_by_key(|(rank, _)| Reverse(*rank));
        for ((_, id), pieces) in large.into_iter().take_while(|(rank, _)| *rank >= self.newest().cutoff()) {
            let trace = LargeTrace::survey(pieces, reader, &self.limits)?;
            if (trace.size.first_ns, id) < self.newest().cutoff() {
                continue;
            }
            reader.metrics.inspected_traces += 1;
            let is_by_span =
                self.selector.is_by_span() && !Reads::of_pipeline(pipeline).selected.into_iter().any(needs_tree);
            let taken_bytes = self.newest().held.bytes();
            let question =
                Question { plan: &self.plan, tags: self.tags.as_ref(), bounds: self.bounds, is_by_span, taken_bytes };
            match trace.search(&question, reader)? {
                Verdict::Miss => {}
                Verdict::Hit { hit, is_shortened } => {
                    self.newest().push(hit)?;
                    if is_shortened {
                        frames.shortened(&trace)?;
                    }
                }
                Verdict::TooLarge => frames.skipped(&trace)?,
            }
        }
        Ok(())
    }

    fn evaluate(&self, trace: &Trace) -> Result<Option<TraceHit>> {
        match &self.tags {
            _ if !trace.overlaps(self.bounds.start_ns, self.bounds.end_ns, self.limits.now_ns) => Ok(None),
            Some(tags) => Ok(tags.evaluate(trace)),
            None => self.plan.evaluate(trace, usize::try_from(self.bounds.spans_per_set).unwrap_or(usize::MAX)),
        }
    }

    /// Evaluates a trace with all its spans, also those far from the range.
    fn evaluate_whole(&self, shard: usize, id: TraceId, reader: &mut SpanReader) -> Result<Option<TraceHit>> {
        // Counts first, because the lookup keeps all pieces open.
        let memory = &self.limits.memory;
        let pieces = self.views[shard].traces.trace_pieces(&self.tenant, id, memory)?;
        let mut room = joined_spans_max(memory);
        for batch in pieces.batches() {
            room = room.checked_sub(batch?.len()).ok_or_else(|| too_large(memory))?;
        }
        let rows = self.views[shard].traces.trace(&self.tenant, &id, &self.limits.memory)?;
        reader.assemble(&rows, id, &self.plan)?.map_or(Ok(None), |(trace, _held)| self.evaluate(&trace))
    }

    /// Adds the traces that may match by their spans in this chunk, each with the best rank that it can have.
    fn find_candidates(&self, shard: &SpanChunks, chunk: &SpanChunk<'_>, candidates: &mut Vec<Rank>) -> Result<()> {
        // Spans before the oldest hit belong to traces that cannot get into the answer.
        let cutoff_ns = self.newest().cutoff().0;
        let mut whole = chunk.rows_in(cutoff_ns, i64::MAX)?;
        chunk.retain_visible(&mut whole)?;
        let mut split = shard.split_rows(chunk)?;
        split.intersect(&whole);
        whole.subtract(&split);
        self.chunks.retain_needed(chunk, &mut split)?;
        add_split(chunk, &split, candidates)?;
        self.selector.apply(chunk, &mut whole)?;
        if whole.is_empty() {
            return Ok(());
        }
        let table = chunk.traces()?;
        let found = whole.ids(&table.trace_of, table.traces.len() as u32);
        let found = found.iter().map(|at| &table.traces[at as usize]);
        let in_range =
            found.filter(|trace| trace.start_ns <= self.bounds.end_ns && trace.end_ns >= self.bounds.start_ns);
        candidates.extend(in_range.map(|trace| (trace.start_ns, trace.id)));
        Ok(())
    }
}

/// Adds the traces of some spans. Their starts are unknown, so the latest of these spans ranks each.
fn add_split(chunk: &SpanChunk<'_>, rows: &Mask, candidates: &mut Vec<Rank>) -> Result<()> {
    if rows.is_empty() {
        return Ok(());
    }
    let table = chunk.traces()?;
    let times = chunk.times()?;
    let mut latest = vec![None; table.traces.len()];
    for row in rows.iter() {
        let latest = &mut latest[table.trace_of[row as usize] as usize];
        *latest = (*latest).max(Some(times[row as usize]));
    }
    candidates.extend(latest.into_iter().zip(&table.traces).filter_map(|(latest, trace)| Some((latest?, trace.id))));
    Ok(())
}

/// The best hits so far. All threads share them.
struct Newest {
    limit: usize,
    hits: BTreeMap<Rank, TraceHit>,
    /// Traces that are too large for a thread, each with the best rank that it can have.
    large: Vec<(Rank, TracePieces)>,
    held: Charge,
}

impl Newest {
    fn postpone(&mut self, rank: Rank, pieces: TracePieces) -> Result<()> {
        self.held.add(pieces.memory_bytes() as u64)?;
        self.large.push((rank, pieces));
        Ok(())
    }

    fn push(&mut self, hit: TraceHit) -> Result<()> {
        self.held.add(hit.weight())?;
        self.hits.insert((hit.start_ns, hit.trace_id), hit);
        if self.hits.len() > self.limit {
            self.held.sub(self.hits.pop_first().map_or(0, |(_, oldest)| oldest.weight()));
        }
        Ok(())
    }

    /// A trace of a lower rank cannot get into the answer.
    fn cutoff(&self) -> Rank {
        let oldest = self.hits.keys().next().filter(|_| self.hits.len() == self.limit);
        oldest.copied().unwrap_or((i64::MIN, [0; 16]))
    }
}
