//! Finds the traces that keep rules match, and copies or measures each one while its chunk is open.
use std::iter::once;
use std::sync::Arc;

use trine_store::model::{Scope, Signal, intrinsic, slot_of_trace};
use trine_store::rows::{Joiner, Mask, Row, RowBatch, RowScan, SpanChunk, SpanChunks, TraceId, ValueRef};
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
use crate::traceql::large::LargeTrace;
use crate::traceql::parser::parse;
use crate::traceql::source::{Range, SpanReader, if_it_fits};

/// Max chunks of a shard that an estimate searches, and that it measures.
const SEARCHED_MAX: usize = 128;
const MEASURED_MAX: usize = 16;
/// Spans of a chunk that it measures.
const MEASURED_ROWS: u32 = 256;

/// The spans of one trace. A large trace comes piece by piece.
type Batches<'a> = dyn Iterator<Item = trine_store::rows::Result<RowBatch>> + 'a;
/// Takes a kept trace, with a bit for each of its rules.
type OnKept<'a> = dyn FnMut(TraceId, &mut Batches<'_>, u32) -> Result<()> + 'a;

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
            Ok(id) => {
                let pieces = view.traces.trace_pieces(shards.tenant, id, &limits.memory)?;
                copy(id, &mut pieces.batches(), u32::MAX, &mut parts, limits)?;
            }
            Err(_) => left_out += Search::new(ask, shards.tenant, Arc::new(view), limits)?.copy_all(&mut parts)?,
        }
    }
    parts.finish()?;
    sink(Frame { left_out, ..Frame::default() }.bytes())
}

fn copy(
    id: TraceId,
    batches: &mut Batches<'_>,
    rules: u32,
    parts: &mut Parts<'_, '_>,
    limits: &FragmentLimits,
) -> Result<()> {
    let slot = slot_of_trace(parts.tenant, &id);
    let (mut start_ns, mut end_ns) = (i64::MAX, i64::MIN);
    for batch in batches {
        limits.stop.check()?;
        let batch = batch?;
        for span in batch.rows() {
            start_ns = start_ns.min(span.time_ns());
            parts.push(slot, span)?;
            let duration = span.attr(Scope::Intrinsic, intrinsic::DURATION_NS)?;
            let duration_ns = if let Some(ValueRef::Int(ns)) = duration { ns.max(0) } else { 0 };
            end_ns = end_ns.max(span.time_ns().saturating_add(duration_ns));
        }
    }
    if start_ns > end_ns {
        return Ok(());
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
            left_out += self.visit(at, &mut |id, spans, rules| copy(id, spans, rules, parts, self.limits))?;
        }
        Ok(left_out)
    }

    /// Calls `each` with the kept traces of a chunk, and with their rules. Returns the number of those left out.
    fn visit(&self, at: usize, each: &mut OnKept<'_>) -> Result<u64> {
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
                let (rules, spans) =
                    if let Some(judged) = if_it_fits(self.judge(&mut joiner, id, verdict, &mut reader))? {
                        judged
                    } else {
                        joiner.reset()?;
                        let large = LargeTrace::survey(shard.trace_pieces(&chunk, id)?, &mut reader, self.limits)?;
                        (self.judge_large(&large, verdict, &mut reader)?, None)
                    };
                if rules == 0 {
                    return Ok(());
                }
                let pieces = if shard.has_distant_spans(&id)? {
                    self.view.traces.trace_pieces(self.tenant, id, &self.limits.memory)?
                } else if let Some(spans) = spans {
                    return each(id, &mut once(trine_store::rows::Result::Ok(spans)), rules);
                } else {
                    shard.trace_pieces(&chunk, id)?
                };
                each(id, &mut pieces.batches(), rules)
            };
            match take() {
                Err(Error::Memory(Exceeded::Query { .. })) if self.ask.is_lenient => {
                    left_out += 1;
                    // The old one may still have pieces of that trace open.
                    joiner = shard.joiner(&chunk);
                }
                taken => taken?,
            }
        }
        Ok(left_out)
    }

    /// A trace is copied at its first span, before that expires, and at its last one, when it is complete.
    fn is_due(&self, first_ns: i64, last_ns: i64) -> bool {
        let window = self.ask.start_ns..self.ask.end_ns;
        window.contains(&first_ns) || window.contains(&last_ns)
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

    /// Returns the rules that keep a trace now, and its spans.
    fn judge(
        &self,
        joiner: &mut Joiner<'_>,
        id: TraceId,
        verdict: Verdict,
        reader: &mut SpanReader,
    ) -> Result<(u32, Option<RowBatch>)> {
        let spans = joiner.claim(&id)?.unwrap_or_default();
        if spans.is_empty() || !self.is_due(spans.row(0).time_ns(), spans.row(spans.len() - 1).time_ns()) {
            return Ok((0, None));
        }
        let mut rules = verdict.sure;
        for (bit, (_, _, plan)) in self.rules.iter().enumerate().filter(|(bit, _)| verdict.open & (1 << *bit) != 0) {
            if let Some((trace, _held)) = reader.assemble(&spans, id, plan)? {
                rules |= u32::from(!plan.spans(&trace)?.is_empty()) << bit;
            }
        }
        Ok((rules, Some(spans)))
    }

    /// Returns the rules that keep a large trace now.
    fn judge_large(&self, trace: &LargeTrace<'_>, verdict: Verdict, reader: &mut SpanReader) -> Result<u32> {
        if !self.is_due(trace.size.first_ns, trace.size.last_ns) {
            return Ok(0);
        }
        let mut rules = verdict.sure;
        for (bit, (_, selector, plan)) in
            self.rules.iter().enumerate().filter(|(bit, _)| verdict.open & (1 << *bit) != 0)
        {
            let mut has_match = false;
            let is_judged = trace.each_match(plan, selector.is_by_span(), reader, &mut |_, matches| {
                has_match |= !matches.is_empty();
                Ok(())
            })?;
            // A candidate that is too large to judge must neither get lost nor stop the rule.
            rules |= u32::from(has_match || !is_judged) << bit;
        }
        Ok(rules)
    }

    fn estimate(&self) -> Result<Estimate> {
        let count = self.chunks.len();
        let searched = count.div_ceil(stride(count, SEARCHED_MAX));
        let (mut traces, mut kept) = (0_u64, Sizes::default());
        for (nth, at) in (0..count).step_by(stride(count, SEARCHED_MAX)).enumerate() {
            let is_measured = nth.is_multiple_of(stride(searched, MEASURED_MAX));
            self.visit(at, &mut |_, batches, _| {
                traces += 1;
                for batch in batches {
                    self.limits.stop.check()?;
                    let spans = batch?;
                    kept.spans += spans.len() as u64;
                    if is_measured || kept.measured == 0 {
                        spans.rows().try_for_each(|span| kept.measure(span))?;
                    }
                }
                Ok(())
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
