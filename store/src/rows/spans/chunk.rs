//! A chunk of spans, with its traces, trees and events.
use std::cell::OnceCell;
use std::ops::Deref;
use std::sync::Arc;

use super::TraceId;
use super::events::EventColumns;
use super::splits::Address;
use super::table::TraceTable;
use super::tree::{Place, Tree, id_number};
use crate::model::{Scope, intrinsic};
use crate::rows::columns::{Chunk, Mask, once};
use crate::rows::error::{Result, decoding};
use crate::rows::granule::{Derived, Granule};
use crate::rows::piece::ClosedPiece;
use crate::rows::reading::Form;

/// Spans that are read by column. Tables and trees describe only the spans of this chunk, so they are true only for the
/// traces that [`super::SpanChunks::split_rows`] does not name.
#[derive(Debug)]
pub struct SpanChunk<'a> {
    chunk: Chunk<'a>,
    pub(super) address: Address,
    table: OnceCell<Arc<TraceTable>>,
    tree: OnceCell<Arc<Tree>>,
}

impl<'a> Deref for SpanChunk<'a> {
    type Target = Chunk<'a>;

    fn deref(&self) -> &Chunk<'a> {
        &self.chunk
    }
}

impl<'a> SpanChunk<'a> {
    pub(super) fn new(chunk: Chunk<'a>, address: Address) -> Self {
        Self { chunk, address, table: OnceCell::new(), tree: OnceCell::new() }
    }

    /// The traces that have spans in the chunk.
    pub fn traces(&self) -> Result<&TraceTable> {
        let load = || {
            let table = match self.stored() {
                None => TraceTable::compute(&self.again())?,
                Some((granule, derived)) => {
                    let ids = self.values(Scope::Intrinsic, intrinsic::TRACE_ID)?;
                    let raw = granule.read(&derived.traces, "table of traces")?;
                    TraceTable::decode(&raw, self.times()?, |row| ids.bytes(row).try_into().unwrap_or_default())
                        .map_err(decoding("table of traces"))?
                }
            };
            let bytes = table.memory_bytes();
            Ok((table, bytes))
        };
        Ok(once(&self.table, || {
            let table = self.reading.cached(self.closed.id(), Form::Traces, load)?;
            self.hold(table.memory_bytes())?;
            Ok(table)
        })?)
    }

    /// The place of each span in its trace.
    pub fn tree(&self) -> Result<&Tree> {
        let bytes = self.rows() as usize * (size_of::<Place>() + size_of::<u32>());
        let load = || {
            let table = self.traces()?;
            let parents = match self.stored() {
                None => table.compute_parents(&self.again())?,
                Some((granule, derived)) => {
                    table.decode_parents(&granule.read(&derived.parents, "parents")?).map_err(decoding("parents"))?
                }
            };
            Ok((Tree::new(&table.rows, &parents, table.traces.iter().map(|trace| trace.span_count as usize)), bytes))
        };
        Ok(once(&self.tree, || {
            self.hold(bytes)?;
            self.reading.cached(self.closed.id(), Form::Tree, load)
        })?)
    }

    /// Keeps the spans without a parent id.
    pub fn retain_roots(&self, rows: &mut Mask) -> Result<()> {
        let parents = self.values(Scope::Intrinsic, intrinsic::PARENT_SPAN_ID)?;
        rows.retain(|row| id_number(parents.bytes(row)) == 0);
        Ok(())
    }

    /// The trace id of one span.
    pub fn trace_id(&self, row: u32) -> Result<TraceId> {
        Ok(self.values(Scope::Intrinsic, intrinsic::TRACE_ID)?.bytes(row).try_into().unwrap_or_default())
    }

    /// The columns of the spans' events; `None` if the chunk has events only in their encoded form, or none at all.
    pub fn events(&self) -> Result<Option<EventColumns<'a>>> {
        let Some(events) = self.stored().and_then(|(granule, _)| granule.events.as_ref()) else { return Ok(None) };
        EventColumns::open(self.chunk.beside(events), self.rows()).map(Some)
    }

    fn stored(&self) -> Option<(&Granule, &Derived)> {
        let ClosedPiece::Granule(granule) = &self.chunk.closed else { return None };
        Some((granule, granule.meta.derived.as_ref()?))
    }
}
