//! Copies spans out of the storage, for the evaluator and for answers.
use std::collections::BTreeSet;
use std::sync::Arc;

use hashbrown::HashMap;
use trine_store::model::{Scope, intrinsic};
use trine_store::rows::{Joiner, Row, RowBatch, StreamInfo, TraceId};

use crate::error::{Error, Result};
use crate::memory::{Account, Charge, Exceeded};
use crate::traceql::eval::Plan;
use crate::traceql::model::{SearchMetrics, SpanRow, SpanStream};
use crate::traceql::trace::Trace;

/// Closed range of span starts, Unix ns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Range {
    pub(crate) start_ns: i64,
    pub(crate) end_ns: i64,
}

impl Range {
    /// The range as the storage takes it.
    pub(crate) fn half_open(self) -> (i64, i64) {
        (self.start_ns, self.end_ns.saturating_add(1))
    }
}

/// Attributes of spans that are read. Those of the stream always are.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) enum Columns {
    #[default]
    All,
    /// Intrinsics that every result shows, and attributes and intrinsics of these names.
    Named(BTreeSet<String>),
}

/// Intrinsics that place a span in its trace, and that results show.
const ALWAYS_READ: [&str; 6] = [
    intrinsic::SPAN_ID,
    intrinsic::PARENT_SPAN_ID,
    intrinsic::NAME,
    intrinsic::KIND,
    intrinsic::STATUS_CODE,
    intrinsic::DURATION_NS,
];

impl Columns {
    fn has(&self, scope: Scope, key: &str) -> bool {
        match self {
            Self::All => true,
            Self::Named(names) => scope == Scope::Intrinsic && ALWAYS_READ.contains(&key) || names.contains(key),
        }
    }
}

/// Copies spans for one thread.
#[derive(Debug)]
pub(crate) struct SpanReader {
    pub(crate) metrics: SearchMetrics,
    /// Decoded streams by their hash.
    streams: HashMap<u64, Arc<SpanStream>>,
    held: Charge,
}

impl SpanReader {
    pub(crate) fn new(memory: &Account) -> Self {
        Self { metrics: SearchMetrics::default(), streams: HashMap::new(), held: memory.open() }
    }

    /// Puts a trace together, with the charge for evaluating it. `None` if the query has seen it, or if it has expired.
    pub(crate) fn trace(
        &mut self,
        joiner: &mut Joiner<'_>,
        id: TraceId,
        plan: &Plan,
    ) -> Result<Option<(Trace, Charge)>> {
        let Some(rows) = joiner.claim(&id)? else { return Ok(None) };
        self.assemble(&rows, id, plan)
    }

    /// The same for all spans of a trace.
    pub(crate) fn assemble(&mut self, rows: &RowBatch, id: TraceId, plan: &Plan) -> Result<Option<(Trace, Charge)>> {
        let mut held = self.held.account().open();
        let mut spans = Vec::new();
        let plan_bytes = plan.span_bytes();
        for row in rows.rows() {
            let span = self.span(row, &plan.columns)?;
            held.add(span_bytes(&span) + plan_bytes)?;
            // The other threads of the query would fail if this one filled the account.
            if held.bytes() > held.account().bytes_max() / 4 {
                return Err(too_large(held.account()));
            }
            spans.push(span);
        }
        self.metrics.inspected_traces += 1;
        Ok(Trace::assemble(id, spans, plan.needs)?.map(|trace| (trace, held)))
    }

    /// Copies some columns of spans, and returns them with their charge.
    pub(crate) fn copy<'r>(
        &mut self,
        rows: impl IntoIterator<Item = Row<'r>>,
        columns: &Columns,
    ) -> Result<(Vec<SpanRow>, Charge)> {
        let mut held = self.held.account().open();
        let mut spans = Vec::new();
        for row in rows {
            let span = self.span(row, columns)?;
            held.add(span_bytes(&span))?;
            spans.push(span);
        }
        Ok((spans, held))
    }

    /// Copies some columns of one span. The caller charges it.
    pub(crate) fn span(&mut self, row: Row<'_>, columns: &Columns) -> Result<SpanRow> {
        let attrs = row.attrs_of(&|scope, key| columns.has(scope, key))?;
        let span = SpanRow { stream: self.stream(row.stream())?, time_ns: row.time_ns(), attrs };
        self.metrics.inspected_bytes += span.bytes_len() as u64;
        Ok(span)
    }

    pub(crate) fn stream(&mut self, info: &StreamInfo) -> Result<Arc<SpanStream>> {
        if let Some(known) = self.streams.get(&info.hash()).filter(|known| known.key.as_bytes() == info.key()) {
            return Ok(known.clone());
        }
        if self.held.bytes() > STREAMS_BYTES_MAX {
            self.streams.clear();
            self.held.set(0)?;
        }
        self.held.add(stream_bytes(info.key()))?;
        let stream = Arc::new(SpanStream::decode(info.key())?);
        self.streams.insert(info.hash(), stream.clone());
        Ok(stream)
    }
}

/// The error for a trace that a query cannot hold.
pub(crate) fn too_large(memory: &Account) -> Error {
    Error::Memory(Exceeded::Query { bytes_max: memory.bytes_max() })
}

/// Returns `None` for work that exceeded the query's own memory. A full node stays an error, because a retry may pass.
pub(crate) fn if_it_fits<T>(result: Result<T>) -> Result<Option<T>> {
    match result {
        Err(Error::Memory(Exceeded::Query { .. } | Exceeded::Tenant { .. })) => Ok(None),
        result => result.map(Some),
    }
}

/// Memory of a decoded stream.
pub(crate) fn stream_bytes(key: &[u8]) -> u64 {
    STREAM_FACTOR * key.len() as u64 + SPAN_BYTES
}

/// Memory of a span that is only stored, with its events and links still encoded.
pub(crate) fn row_bytes(row: &SpanRow) -> u64 {
    row.bytes_len() as u64 + (row.attrs.len() as u64 + 1) * ATTR_BYTES
}

/// Memory that a span takes in a lookup: its row, and its frame or its text.
pub(crate) fn lookup_bytes(row: &SpanRow) -> u64 {
    row_bytes(row) + 2 * row.bytes_len() as u64
}

/// Max sum of [`lookup_bytes`] and [`stream_bytes`] in the answer of a lookup.
pub(crate) fn lookup_bytes_max(memory: &Account) -> u64 {
    memory.bytes_max() / 4 * 3
}

/// Bytes of the decoded streams that one thread remembers.
const STREAMS_BYTES_MAX: u64 = 4 << 20;
/// What a stream weighs, in lengths of its key: the key, and its attributes as values.
const STREAM_FACTOR: u64 = 4;
/// What a span weighs besides its attributes: the row, its place in a trace that is put together, and in tables of ids.
pub(crate) const SPAN_BYTES: u64 = 512;
/// What an attribute weighs besides its texts.
const ATTR_BYTES: u64 = 96;

/// What a span weighs while its trace is looked at: events and links are decoded besides.
pub(crate) fn span_bytes(row: &SpanRow) -> u64 {
    2 * row.bytes_len() as u64 + row.attrs.len() as u64 * ATTR_BYTES + SPAN_BYTES
}
