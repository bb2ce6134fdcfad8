//! A trace that a query cannot hold. It is read in passes, one piece at a time (ADR 0022).
mod hit;
mod listing;
mod pack;
mod part;

use hashbrown::{HashMap, HashSet};
use trine_store::model::{Scope, intrinsic};
use trine_store::rows::{Mask, Row, TracePieces, ValueRef};
use xxhash_rust::xxh3::xxh3_64_with_seed;

pub(crate) use self::hit::{Question, Verdict};
use crate::error::Result;
use crate::fragment::FragmentLimits;
use crate::memory::{Account, Charge, text_bytes};
use crate::traceql::ast::Status;
use crate::traceql::eval::Plan;
use crate::traceql::model::{ServiceStats, SpanRow, TraceSize};
use crate::traceql::source::{Columns, SpanReader, if_it_fits, span_bytes};
use crate::traceql::trace::Trace;

/// Memory of the spans that are evaluated at a time.
const BATCH_BYTES: u64 = 256 << 10;

/// Takes some spans of a trace, and the positions of those that a plan leaves.
pub(crate) type OnMatches<'a> = dyn FnMut(&Trace, Vec<usize>) -> Result<()> + 'a;

/// The results of a first pass over a trace.
pub(crate) struct LargeTrace<'a> {
    pub(crate) pieces: TracePieces,
    pub(crate) size: TraceSize,
    /// For each piece: the spans that repeat no earlier one.
    distinct: Vec<Mask>,
    end_ns: i64,
    root: Option<SpanRow>,
    services: HashMap<String, ServiceStats>,
    limits: &'a FragmentLimits,
    held: Charge,
}

impl<'a> LargeTrace<'a> {
    /// Counts the spans, and finds the root.
    pub(crate) fn survey(pieces: TracePieces, reader: &mut SpanReader, limits: &'a FragmentLimits) -> Result<Self> {
        let mut held = limits.memory.open();
        let mut seen = Seen::new(&limits.memory);
        let mut distinct = Vec::new();
        let mut size = TraceSize::EMPTY;
        let mut end_ns = i64::MIN;
        let mut root: Option<SpanRow> = None;
        let mut services: HashMap<String, ServiceStats> = HashMap::new();
        for batch in pieces.batches() {
            limits.stop.check()?;
            let batch = batch?;
            held.add((batch.len() / 8 + 2 * size_of::<Mask>()) as u64)?;
            let mut rows = Mask::none(batch.len() as u32);
            for (row, at) in batch.rows().zip(0..) {
                let (id, kind) = (bytes_in(row, intrinsic::SPAN_ID)?, int_in(row, intrinsic::KIND)?);
                if !seen.is_new(id, kind)? {
                    continue;
                }
                rows.insert(at);
                size.count(row.time_ns());
                end_ns = end_ns.max(row.time_ns().saturating_add(int_in(row, intrinsic::DURATION_NS)?.max(0)));
                let is_later =
                    |known: &SpanRow| (known.time_ns, known.span_id(), known.kind()) > (row.time_ns(), id, kind);
                if is_root(row)? && root.as_ref().is_none_or(is_later) {
                    root = Some(reader.span(row, &Columns::Named(Default::default()))?);
                }
                let stream = reader.stream(row.stream())?;
                let stats = services.entry_ref(stream.service_name()).or_default();
                held.add(if stats.span_count == 0 { text_bytes(stream.service_name()) } else { 0 })?;
                stats.span_count = stats.span_count.saturating_add(1);
                stats.error_count = stats.error_count.saturating_add(has_failed(row)?.into());
            }
            distinct.push(rows);
        }
        Ok(Self { pieces, size, distinct, end_ns, root, services, limits, held })
    }

    /// Calls `each` with the spans that a plan leaves. `is_by_span` says that neither needs the tree or groups of spans.
    /// Returns `false` without any call if the trace is too large for the plan.
    pub(crate) fn each_match(
        &self,
        plan: &Plan,
        is_by_span: bool,
        reader: &mut SpanReader,
        each: &mut OnMatches<'_>,
    ) -> Result<bool> {
        if is_by_span {
            return self.each_batch(plan, reader, each).map(|()| true);
        }
        let Some((trace, _held)) = if_it_fits(self.pack(plan, reader))? else { return Ok(false) };
        each(&trace, plan.spans(&trace)?).map(|()| true)
    }

    /// Evaluates a few spans at a time, without their tree.
    fn each_batch(&self, plan: &Plan, reader: &mut SpanReader, each: &mut OnMatches<'_>) -> Result<()> {
        let mut evaluate = |mut spans: Vec<SpanRow>| -> Result<()> {
            self.limits.stop.check()?;
            // The root comes along for its name and service. It counts only in its own batch.
            let count = spans.len();
            spans.extend(self.root.clone());
            let mut batch = Trace::of_strangers(spans, plan.needs)?;
            batch.id = self.pieces.id;
            batch.root = self.root.is_some().then_some(count);
            (batch.start_ns, batch.end_ns) = (self.size.first_ns, self.end_ns);
            let mut matches = plan.spans(&batch)?;
            matches.retain(|position| *position < count);
            each(&batch, matches)
        };
        let mut spans = Vec::new();
        let mut held = self.held.account().open();
        let plan_bytes = plan.span_bytes();
        self.each_row(&mut |row| {
            let span = reader.span(row, &plan.columns)?;
            held.add(span_bytes(&span) + plan_bytes)?;
            spans.push(span);
            if held.bytes() >= BATCH_BYTES {
                evaluate(std::mem::take(&mut spans))?;
                held.set(0)?;
            }
            Ok(())
        })?;
        evaluate(spans)
    }

    /// Makes a pass over the spans, in log order.
    fn each_row(&self, each: &mut dyn FnMut(Row<'_>) -> Result<()>) -> Result<()> {
        for (batch, rows) in self.pieces.batches().zip(&self.distinct) {
            self.limits.stop.check()?;
            let batch = batch?;
            rows.iter().try_for_each(|at| each(batch.row(at as usize)))?;
        }
        Ok(())
    }
}

/// Hashes of the spans that have come, to find those that were sent twice.
pub(crate) struct Seen {
    hashes: HashSet<u64>,
    held: Charge,
}

impl Seen {
    /// Bytes of the table for each span that it has room for.
    const PLACE_BYTES: u64 = 11;

    pub(crate) fn new(memory: &Account) -> Self {
        Self { hashes: HashSet::new(), held: memory.open() }
    }

    /// Notes a span. The table stops growing within a quarter of the account, so that a trace of any size can be deleted.
    /// A repeat of a later span then counts as new.
    pub(crate) fn is_new(&mut self, id: &[u8], kind: i64) -> Result<bool> {
        // Seeds that are close to each other would mix with ids that are.
        let hash = xxh3_64_with_seed(id, (kind as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15));
        if self.hashes.len() == self.hashes.capacity() {
            let doubled = 2 * self.hashes.capacity() as u64 * Self::PLACE_BYTES;
            if doubled > self.held.account().bytes_max() / 4 {
                return Ok(!self.hashes.contains(&hash));
            }
            self.held.set(doubled)?;
        }
        Ok(self.hashes.insert(hash))
    }
}

pub(crate) fn bytes_in<'r>(row: Row<'r>, key: &str) -> Result<&'r [u8]> {
    Ok(if let Some(ValueRef::Bytes(bytes)) = row.attr(Scope::Intrinsic, key)? { bytes } else { &[] })
}

fn int_in(row: Row<'_>, key: &str) -> Result<i64> {
    Ok(if let Some(ValueRef::Int(number)) = row.attr(Scope::Intrinsic, key)? { number } else { 0 })
}

fn is_root(row: Row<'_>) -> Result<bool> {
    Ok(bytes_in(row, intrinsic::PARENT_SPAN_ID)?.iter().all(|byte| *byte == 0))
}

fn has_failed(row: Row<'_>) -> Result<bool> {
    Ok(int_in(row, intrinsic::STATUS_CODE)? == Status::Error as i64)
}
