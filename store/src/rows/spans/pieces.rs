//! Reads one trace piece by piece, so that the memory does not grow with the trace.
use std::collections::BTreeSet;
use std::sync::Arc;

use super::TraceId;
use super::by_id::each_source;
use super::shown::ShownSpans;
use super::source::{PIECES_AHEAD, SpanSource};
use crate::memory::Account;
use crate::rows::block::Section;
use crate::rows::error::Result;
use crate::rows::reading::Reading;
use crate::rows::row::RowBatch;

/// Max spans of a trace that a query holds at once. A copied span takes about 2 KiB, and each thread has a trace.
pub fn joined_spans_max(memory: &Account) -> usize {
    usize::try_from(memory.bytes_max() / (8 << 10)).unwrap_or(usize::MAX).max(256)
}

/// The pieces that may have spans of one trace. None of them is open.
#[derive(Debug)]
pub struct TracePieces {
    pub id: TraceId,
    /// Each source with the numbers of its pieces, in log order.
    pub(super) sources: Vec<(SpanSource, Vec<u32>)>,
    pub(super) shown: ShownSpans,
    pub(super) reading: Arc<Reading>,
}

impl TracePieces {
    /// `ids` has the id, or is empty if the trace is hidden.
    pub(crate) fn find(
        stored: (Vec<Section>, impl Iterator<Item = SpanSource>),
        id: TraceId,
        ids: &BTreeSet<TraceId>,
        shown: ShownSpans,
        reading: Arc<Reading>,
    ) -> Result<Self> {
        let mut sources = Vec::new();
        if ids.contains(&id) {
            each_source(stored, ids, &reading, |source, pieces| {
                sources.push((source, Vec::from_iter(pieces)));
                Ok(())
            })?;
        }
        Ok(Self { id, sources, shown, reading })
    }

    /// The shown spans of each piece in log order, with repeated ones. Each call gives the same batches.
    pub fn batches(&self) -> impl Iterator<Item = Result<RowBatch>> + '_ {
        self.sources
            .iter()
            .flat_map(move |(source, pieces)| (0..pieces.len()).map(move |at| self.open(source, pieces, at)))
    }

    pub fn memory_bytes(&self) -> usize {
        let lists: usize = self.sources.iter().map(|source| size_of_val(source) + size_of_val(&source.1[..])).sum();
        size_of::<Self>() + lists
    }

    fn open(&self, source: &SpanSource, pieces: &[u32], at: usize) -> Result<RowBatch> {
        if at.is_multiple_of(PIECES_AHEAD) {
            source.read_ahead(pieces[at..].iter().map(|piece| *piece as usize))?;
        }
        let piece = source.piece(pieces[at] as usize)?.open(&source.streams(std::iter::empty())?, &self.reading)?;
        let mut rows: Vec<(u32, u32)> = Vec::new();
        for row in 0..piece.len() as u32 {
            if piece.trace_id(row)? == self.id && piece.time_ns(row) >= self.shown.expired_ns {
                rows.push((0, row));
            }
        }
        let streams = source.streams(rows.iter().map(|(_, row)| piece.stream_ref(*row)))?;
        let piece = piece.with_streams(streams);
        rows.retain(|(_, row)| self.shown.allows(&piece, *row));
        Ok(RowBatch { pieces: vec![Arc::new(piece)], rows })
    }
}
