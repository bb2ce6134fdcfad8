//! A scan of whole traces, for merges, counts and exports.
use std::sync::Arc;
use std::sync::atomic::Ordering;

use super::by_id::IdMerge;
use super::by_start::StartMerge;
use super::source::SpanSource;
use crate::rows::error::Result;
use crate::rows::format::Version;
use crate::rows::piece::Piece;
use crate::rows::reading::Reading;
use crate::rows::row::{RowBatch, TraceRows};
use crate::rows::scan::{RowScan, ScanStats};

/// A running scan of traces. It reads all sources, whatever its time range.
#[derive(Debug)]
pub struct TraceScan {
    scan: RowScan,
    order: Order,
    reading: Arc<Reading>,
    rows: u64,
    /// The spans to come of a trace with many pieces, the next one last. A piece decodes its columns at their first use
    /// and closes with its last span, so the attributes of the trace are never in memory at once.
    rest: Vec<(Arc<Piece>, u32)>,
}

#[derive(Debug)]
enum Order {
    Id(IdMerge),
    Start(StartMerge),
}

impl TraceScan {
    /// Traces come in the order that `version` stores them in. `sources` come oldest first.
    pub(in crate::rows) fn new(scan: RowScan, sources: Vec<SpanSource>, version: Version) -> Result<Self> {
        let reading = Reading::new(&scan.memory, None);
        let order = match version {
            Version::First => Order::Id(IdMerge::new(sources, scan.expired_ns, reading.clone())?),
            Version::Second | Version::Third => {
                Order::Start(StartMerge::new(sources, scan.expired_ns, reading.clone())?)
            }
        };
        Ok(Self { scan, order, reading, rows: 0, rest: Vec::new() })
    }

    /// The next trace with a span that starts in the time range, or `None` at the end.
    pub fn next_trace(&mut self) -> Result<Option<TraceRows>> {
        loop {
            let next = match &mut self.order {
                Order::Id(merge) => merge.next_trace()?,
                Order::Start(merge) => merge.next_trace()?,
            };
            let Some(trace) = next else { return Ok(None) };
            if trace.rows.rows().any(|row| self.is_in_range(row.time_ns())) {
                self.rows += trace.rows.len() as u64;
                return Ok(Some(trace));
            }
        }
    }

    /// The spans in the time range of one or more traces. A trace with many pieces takes several batches.
    pub(in crate::rows) fn next_batch(&mut self) -> Result<Option<RowBatch>> {
        let mut batch = RowBatch::default();
        while batch.len() < self.scan.batch_rows_max.max(1) && batch.pieces.len() < BATCH_PIECES_MAX {
            if let Some((piece, row)) = self.rest.pop() {
                batch.push(&piece, row);
                continue;
            }
            self.rest.shrink_to_fit();
            let Some(trace) = self.next_trace()? else { break };
            if trace.rows.pieces.len() > BATCH_PIECES_MAX {
                let RowBatch { pieces, rows } = trace.rows;
                self.rest = rows.iter().rev().map(|&(piece, row)| (pieces[piece as usize].clone(), row)).collect();
                self.rest.retain(|(piece, row)| self.scan.overlaps((piece.time_ns(*row), piece.time_ns(*row))));
                continue;
            }
            for &(piece, row) in &trace.rows.rows {
                let piece = &trace.rows.pieces[piece as usize];
                if self.is_in_range(piece.time_ns(row)) {
                    batch.push(piece, row);
                }
            }
        }
        Ok((!batch.is_empty()).then_some(batch))
    }

    /// Statistics of the scan so far.
    pub fn stats(&self) -> ScanStats {
        let (Order::Id(IdMerge { joining, .. }) | Order::Start(StartMerge { joining, .. })) = &self.order;
        ScanStats {
            rows: self.rows,
            rows_repeated: joining.repeated,
            bytes_read: self.reading.read.load(Ordering::Relaxed),
            bytes_decompressed: self.reading.decompressed.load(Ordering::Relaxed),
            ..ScanStats::default()
        }
    }

    fn is_in_range(&self, time_ns: i64) -> bool {
        self.scan.overlaps((time_ns, time_ns))
    }
}

/// A batch keeps its pieces open, so it ends once it has this many.
const BATCH_PIECES_MAX: usize = 16;
