//! Joins the parts of a trace, without repeated and expired spans.
use std::sync::Arc;

use super::TraceId;
use crate::model::{Scope, intrinsic};
use crate::rows::error::Result;
use crate::rows::merge::same_entry;
use crate::rows::piece::Piece;
use crate::rows::row::{Row, RowBatch, ValueRef};

/// A span: the rank of its piece in log order, the piece, and the row.
type Found = (usize, Arc<Piece>, u32);

/// The lists keep room for this many spans after a large trace.
const KEPT_SPANS_MAX: usize = 1 << 16;

/// Joins one trace after the other.
#[derive(Debug, Default)]
pub(crate) struct Joining {
    /// The spans of the next trace, in any order.
    pub(crate) found: Vec<Found>,
    /// Repeated spans that were dropped so far.
    pub(crate) repeated: u64,
    /// Span id, kind and position in `found` of each span.
    keys: Vec<([u8; 8], i64, usize)>,
}

impl Joining {
    /// Takes the spans of `found` from `expired_ns` on, by start. The lowest log position wins among repeated ones.
    pub(crate) fn finish(&mut self, expired_ns: i64) -> Result<RowBatch> {
        self.found.retain(|(_, piece, row)| piece.time_ns(*row) >= expired_ns);
        self.found.sort_unstable_by_key(|(rank, _, row)| (*rank, *row));
        // One granule never repeats a span.
        if let [first, .., last] = &self.found[..]
            && (first.0 != last.0 || !first.1.is_sorted())
        {
            self.drop_repeats()?;
        }
        self.found.sort_by_key(|(_, piece, row)| piece.time_ns(*row));
        let mut batch = RowBatch { pieces: Vec::new(), rows: Vec::with_capacity(self.found.len()) };
        self.found.drain(..).for_each(|(_, piece, row)| batch.push(&piece, row));
        self.found.shrink_to(KEPT_SPANS_MAX);
        Ok(batch)
    }

    fn drop_repeats(&mut self) -> Result<()> {
        self.keys.clear();
        let mut repeats = Vec::new();
        let mut unnamed: Vec<Row<'_>> = Vec::new();
        for (at, (_, piece, row)) in self.found.iter().enumerate() {
            let row = Row { piece, row: *row };
            match span_id(row)? {
                Some(id) => self.keys.push((id, 0, at)),
                // A row without a span id is compared whole.
                None if is_among(row, &unnamed)? => repeats.push(at),
                None => unnamed.push(row),
            }
        }
        self.keys.sort_unstable();
        // Few spans share an id, so only their kinds are read.
        for same_id in self.keys.chunk_by_mut(|a, b| a.0 == b.0).filter(|same_id| same_id.len() > 1) {
            for (_, kind, at) in same_id.iter_mut() {
                let (_, piece, row) = &self.found[*at];
                if let Some(ValueRef::Int(found)) = piece.attr(*row, Scope::Intrinsic, intrinsic::KIND)? {
                    *kind = found;
                }
            }
            same_id.sort_unstable();
            repeats.extend(same_id.windows(2).filter(|pair| pair[0].1 == pair[1].1).map(|pair| pair[1].2));
        }
        self.keys.clear();
        self.keys.shrink_to(KEPT_SPANS_MAX);
        self.repeated += repeats.len() as u64;
        repeats.sort_unstable();
        let mut positions = 0..;
        self.found.retain(|_| positions.next().is_some_and(|at| repeats.binary_search(&at).is_err()));
        Ok(())
    }
}

fn span_id(row: Row<'_>) -> Result<Option<[u8; 8]>> {
    Ok(match row.attr(Scope::Intrinsic, intrinsic::SPAN_ID)? {
        Some(ValueRef::Bytes(id)) => id.try_into().ok(),
        _ => None,
    })
}

fn is_among(row: Row<'_>, others: &[Row<'_>]) -> Result<bool> {
    others.iter().try_fold(false, |is_found, other| Ok(is_found || same_entry(row, *other)?))
}

/// Trace id and row of each span of a piece, sorted.
pub(crate) fn rows_by_trace(piece: &Piece) -> Result<Vec<(TraceId, u32)>> {
    let rows = (0..piece.len() as u32).map(|row| Ok((piece.trace_id(row)?, row)));
    let mut rows = rows.collect::<Result<Vec<_>>>()?;
    rows.sort_by_key(|(id, _)| u128::from_be_bytes(*id));
    Ok(rows)
}
