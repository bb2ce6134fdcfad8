//! Finds the traces that keep rules match, and copies or measures each one while its chunk is open.
use std::sync::Arc;

use trine_store::model::{Scope, Signal, intrinsic, slot_of_trace};
use trine_store::rows::{Mask, Row, RowBatch, RowScan, SpanChunk, SpanChunks, TraceId, ValueRef};
use trine_store::shard::ShardView;

use super::Shards;
use super::chunks::Chunks;
use crate::cold::{self, Windows};
use crate::error::{Error, Result};
use crate::fragment::{FragmentLimits, Sink};
use crate::keep::parts::{Encoded, Parts};
use crate::keep::{Estimate, Found, Frame, Rule, TracesAsk};
use crate::memory::Exceeded;
use crate::savings::KEEP_RULES_MAX;
use crate::traceql::columns::Selector;
use crate::traceql::conditions;
use crate::traceql::eval::Plan;
use crate::traceql::eval::pipeline::searched;
use crate::traceql::parser::parse;
use crate::traceql::source::{Range, SpanReader};

/// Max chunks of a shard that an estimate searches, and that it measures.
const SEARCHED_MAX: usize = 128;
const MEASURED_MAX: usize = 16;
/// Spans of a chunk that it measures.
const MEASURED_ROWS: u32 = 256;

pub(super) fn run(ask: &TracesAsk, shards: Shards<'_>, limits: &FragmentLimits, sink: &mut Sink<'_>) -> Result<()> {
    let Some(target) = &ask.target else {
        return shards.views.iter().try_for_each(|view| {
            let estimate = Search::new(ask, shards.tenant, view.clone(), limits)?.estimate()?;
            sink(Frame { estimate: Some(estimate), ..Frame::default() }.bytes())
        });
    };
    let mut parts = Parts::new(Signal::Traces, target, &limits.memory, sink)?;
    let mut left_out = 0;
    for view in shards.views {
        let mut view = ShardView::clone(view);
        let binding = target.binding(&view.traces.hidden.tombstones);
        view.traces.hide_traces(&binding);
        match TraceId::try_from(ask.id.as_slice()) {
            Ok(id) => copy(id, &view.traces.trace(shards.tenant, &id, &limits.memory)?, u32::MAX, &mut parts)?,
            Err(_) => left_out += Search::new(ask, shards.tenant, Arc::new(view), limits)?.copy_all(&mut parts)?,
        }
    }
    parts.finish()?;
    sink(Frame { left_out, ..Frame::default() }.bytes())
}

fn copy(id: TraceId, spans: &RowBatch, rules: u32, parts: &mut Parts<'_, '_>) -> Result<()> {
    let Some(start_ns) = spans.rows().next().map(|first| first.time_ns()) else { return Ok(()) };
    let (slot, mut end_ns) = (slot_of_trace(parts.tenant, &id), start_ns);
    for span in spans.rows() {
        parts.push(slot, span)?;
        let duration = span.attr(Scope::Intrinsic, intrinsic::DURATION_NS)?;
        let duration_ns = if let Some(ValueRef::Int(ns)) = duration { ns.max(0) } else { 0 };
        end_ns = end_ns.max(span.time_ns().saturating_add(duration_ns));
    }
    let id = u128::from_be_bytes(id);
    parts.found.push(Found { id_high: (id >> 64) as u64, id_low: id as u64, start_ns, end_ns, rules });
    Ok(())
}

/// The rules that a trace matches by its columns, and those that need its spans. Each has a bit.
#[derive(Clone, Copy, Default)]
struct Verdict {
    sure: u32,
    open: u32,
}

/// The search of one shard.
struct Search<'a> {
    ask: &'a TracesAsk,
    tenant: &'a str,
    view: Arc<ShardView>,
    rules: Vec<(&'a Rule, Selector, Plan)>,
    chunks: Chunks,
    limits: &'a FragmentLimits,
}

impl<'a> Search<'a> {
    fn new(ask: &'a TracesAsk, tenant: &'a str, view: Arc<ShardView>, limits: &'a FragmentLimits) -> Result<Self> {
        if ask.rules.len() > KEEP_RULES_MAX {
            return Err(Error::Corrupt { what: "TraceQL message", reason: "too many keep rules".to_owned() });
        }
        let queries = ask.rules.iter().map(|rule| parse(&rule.query)).collect::<Result<Vec<_>>>()?;
        let (mut rules, mut needed) = (Vec::new(), Some(Vec::new()));
        for (rule, query) in ask.rules.iter().zip(&queries) {
            let pipeline = searched(query)?;
            rules.push((rule, Selector::compile(pipeline)?, Plan::of_pipeline(pipeline)?));
            needed = needed.zip(conditions::of_matches(pipeline)).map(|(all, own)| [all, own].concat());
        }
        let range = Range { start_ns: ask.start_ns, end_ns: ask.end_ns.saturating_sub(1) };
        let chunks = Chunks::list(Shards { tenant, views: std::slice::from_ref(&view) }, range, needed, limits)?;
        Ok(Self { ask, tenant, view, rules, chunks, limits })
    }

    /// Works on one thread, because queries and writes come first. Returns the number of traces that it left out.
    fn copy_all(&self, parts: &mut Parts<'_, '_>) -> Result<u64> {
        let (mut windows, mut left_out) = (Windows::new(false), 0);
        for at in 0..self.chunks.len() {
            if let Some(reader) = cold::reader() {
                // A chunk that cannot be announced fails again when it is read.
                windows.advance(&*reader, at..self.chunks.len(), |window| drop(self.chunks.announce(window, i64::MIN)));
            }
            left_out += self.visit(at, |id, spans, rules| copy(id, spans, rules, parts))?;
        }
        Ok(left_out)
    }

    /// Calls `each` with the kept traces of a chunk, and with their rules. Returns the number of those left out.
    fn visit(&self, at: usize, mut each: impl FnMut(TraceId, &RowBatch, u32) -> Result<()>) -> Result<u64> {
        self.limits.stop.check()?;
        let (shard, chunk) = self.chunks.get(at)?;
        let (mut joiner, mut reader) = (shard.joiner(&chunk), SpanReader::new(&self.limits.memory));
        let mut left_out = 0;
        for (trace, verdict) in self.verdicts(shard, &chunk)?.into_iter().enumerate() {
            let id = chunk.traces()?.traces[trace].id;
            if (verdict.sure | verdict.open) == 0 || !shard.is_shown(&chunk, &id) {
                continue;
            }
            self.limits.stop.check()?;
            let mut take = || -> Result<()> {
                let Some(spans) = joiner.claim(&id)?.filter(|spans| self.is_due(spans)) else { return Ok(()) };
                match verdict.sure | self.evaluate(id, &spans, verdict.open, &mut reader)? {
                    0 => Ok(()),
                    rules if shard.has_distant_spans(&id)? => {
                        each(id, &self.view.traces.trace(self.tenant, &id, &self.limits.memory)?, rules)
                    }
                    rules => each(id, &spans, rules),
                }
            };
            match take() {
                Err(Error::Memory(Exceeded::Query { .. })) if self.ask.is_lenient => {
                    left_out += 1;
                    // The old one still has spans of that trace.
                    joiner = shard.joiner(&chunk);
                }
                taken => taken?,
            }
        }
        Ok(left_out)
    }

    /// A trace is copied at its first span, before that expires, and at its last one, when it is complete.
    fn is_due(&self, spans: &RowBatch) -> bool {
        let is_inside = |at: usize| (self.ask.start_ns..self.ask.end_ns).contains(&spans.row(at).time_ns());
        !spans.is_empty() && (is_inside(0) || is_inside(spans.len() - 1))
    }

    /// A verdict for each trace of the chunk, or none if no trace is a candidate.
    fn verdicts(&self, shard: &SpanChunks, chunk: &SpanChunk<'_>) -> Result<Vec<Verdict>> {
        let (mut whole, mut split) = (Mask::none(chunk.rows()), Mask::none(chunk.rows()));
        if shard.may_match(chunk)? {
            (whole, split) = (Mask::all(chunk.rows()), shard.split_rows(chunk)?);
            whole.subtract(&split);
            self.chunks.retain_needed(chunk, &mut split)?;
        }
        if let Some(rows) = shard.rows_matching_outside(chunk)? {
            split.add(&rows);
        }
        let mut verdicts = Vec::new();
        for (bit, (rule, selector, _)) in self.rules.iter().enumerate() {
            let mut selected = whole.clone();
            let is_exact = selector.apply(chunk, &mut selected)?;
            for (rows, is_sure) in [(&selected, is_exact), (&split, false)] {
                if rows.is_empty() {
                    continue;
                }
                let table = chunk.traces()?;
                verdicts.resize(table.traces.len(), Verdict::default());
                let traces = rows.ids(&table.trace_of, table.traces.len() as u32);
                for trace in traces.iter().filter(|trace| rule.chooses(&table.traces[*trace as usize].id)) {
                    let verdict = &mut verdicts[trace as usize];
                    let bits = if is_sure { &mut verdict.sure } else { &mut verdict.open };
                    *bits |= 1 << bit;
                }
            }
        }
        Ok(verdicts)
    }

    /// Returns those of the `open` rules that a trace matches.
    fn evaluate(&self, id: TraceId, spans: &RowBatch, open: u32, reader: &mut SpanReader) -> Result<u32> {
        let mut rules = 0;
        for (bit, (_, _, plan)) in self.rules.iter().enumerate().filter(|(bit, _)| open & (1 << *bit) != 0) {
            let is_kept = match reader.assemble(spans, id, plan) {
                Ok(Some((trace, _held))) => !plan.spans(&trace)?.is_empty(),
                Ok(None) => false,
                // A candidate that is too large to judge must neither get lost nor stop the rule.
                Err(Error::Memory(Exceeded::Query { .. })) => true,
                Err(error) => return Err(error),
            };
            rules |= u32::from(is_kept) << bit;
        }
        Ok(rules)
    }

    fn estimate(&self) -> Result<Estimate> {
        let count = self.chunks.len();
        let searched = count.div_ceil(stride(count, SEARCHED_MAX));
        let (mut traces, mut kept) = (0_u64, Sizes::default());
        for (nth, at) in (0..count).step_by(stride(count, SEARCHED_MAX)).enumerate() {
            let is_measured = nth.is_multiple_of(stride(searched, MEASURED_MAX));
            self.visit(at, |_, spans, _| {
                traces += 1;
                kept.spans += spans.len() as u64;
                if is_measured || kept.measured == 0 {
                    spans.rows().try_for_each(|span| kept.measure(span))
                } else {
                    Ok(())
                }
            })?;
        }
        let [traces, spans, bytes] =
            [traces, kept.spans, kept.bytes()].map(|n| n * count as u64 / searched.max(1) as u64);
        Ok(Estimate { traces, spans, bytes, total_bytes: self.total_bytes()?.max(bytes) })
    }

    fn total_bytes(&self) -> Result<u64> {
        let scan = RowScan::charged(self.tenant, (self.ask.start_ns, self.ask.end_ns), &self.limits.memory);
        let chunks = self.view.traces.span_chunks(&scan)?;
        let (count, mut all) = (chunks.latest_starts().count(), Sizes::default());
        for at in 0..count {
            self.limits.stop.check()?;
            let chunk = chunks.chunk(at)?;
            let rows = chunks.rows_in_range(&chunk)?;
            all.spans += u64::from(rows.count());
            if at.is_multiple_of(stride(count, MEASURED_MAX)) || all.measured == 0 {
                for row in rows.iter().step_by((rows.count() / MEASURED_ROWS) as usize | 1) {
                    all.measure(chunk.row(row)?)?;
                }
            }
        }
        Ok(all.bytes())
    }
}

fn stride(count: usize, taken_max: usize) -> usize {
    count.div_ceil(taken_max).max(1)
}

/// The size of some spans, from a sample of them.
#[derive(Default)]
struct Sizes {
    spans: u64,
    measured: u64,
    measured_bytes: u64,
    row: Encoded,
}

impl Sizes {
    fn measure(&mut self, span: Row<'_>) -> Result<()> {
        self.measured += 1;
        self.measured_bytes += self.row.fill(span)? as u64;
        Ok(())
    }

    fn bytes(&self) -> u64 {
        self.spans * (self.measured_bytes / self.measured.max(1))
    }
}
