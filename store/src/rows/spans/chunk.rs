//! A chunk of spans, with its traces, trees and events.
use std::cell::OnceCell;
use std::ops::Deref;
use std::sync::Arc;

use xxhash_rust::xxh3::xxh3_64;

use super::TraceId;
use super::events::EventColumns;
use super::splits::Address;
use super::table::TraceTable;
use super::tree::{Place, Tree, id_number};
use crate::index::Restriction;
use crate::model::{Scope, intrinsic};
use crate::rows::columns::{Chunk, Mask, once};
use crate::rows::error::{Result, decoding};
use crate::rows::granule::{Derived, Granule};
use crate::rows::piece::ClosedPiece;
use crate::rows::reading::Form;
use crate::rows::stream::StreamRef;

/// Spans that are read by column. Tables and trees describe only the spans of this chunk, so they are true only for the
/// traces that [`super::SpanChunks::split_rows`] does not name. They leave out the spans that a restriction hides.
#[derive(Debug)]
pub struct SpanChunk<'a> {
    chunk: Chunk<'a>,
    pub(super) address: Address,
    table: OnceCell<Arc<TraceTable>>,
    tree: OnceCell<Arc<Tree>>,
    restriction: Option<&'a Restriction>,
    visible: OnceCell<Option<Mask>>,
}

impl<'a> Deref for SpanChunk<'a> {
    type Target = Chunk<'a>;

    fn deref(&self) -> &Chunk<'a> {
        &self.chunk
    }
}

impl<'a> SpanChunk<'a> {
    pub(super) fn new(chunk: Chunk<'a>, address: Address, restriction: Option<&'a Restriction>) -> Self {
        let (table, tree, visible) = Default::default();
        Self { chunk, address, table, tree, restriction, visible }
    }

    /// Removes the spans that the reader's restriction hides.
    pub fn retain_visible(&self, rows: &mut Mask) -> Result<()> {
        self.visible()?.into_iter().for_each(|visible| rows.intersect(visible));
        Ok(())
    }

    /// Returns the visible spans, unless all are visible.
    pub fn visible(&self) -> Result<Option<&Mask>> {
        let Some(restriction) = self.restriction else { return Ok(None) };
        let visible = once(&self.visible, || {
            let (streams, places) = self.streams()?;
            let mut rows = Mask::all(self.rows());
            rows.retain_by_id(places, streams.len() as u32, |at| streams[at as usize].is_shown(restriction));
            Ok((rows.count() < self.rows()).then_some(rows))
        })?;
        Ok(visible.as_ref())
    }

    /// Whether the restriction hides all spans of a granule. Reads no rows.
    pub(super) fn is_hidden(&self) -> Result<bool> {
        let (Some(restriction), ClosedPiece::Granule(granule)) = (self.restriction, &self.closed) else {
            return Ok(false);
        };
        let table = self.table()?;
        let mut streams = granule.meta.spans.iter().filter_map(|span| table.get(StreamRef(span.stream)));
        Ok(!streams.any(|stream| stream.is_shown(restriction)))
    }

    /// Returns the visible spans with a hash that names them in caches, unless all are visible.
    fn visible_with_hash(&self) -> Result<Option<(&Mask, u64)>> {
        Ok(self.visible()?.map(|visible| {
            let mut key = Vec::new();
            visible.push_key(&mut key);
            (visible, xxh3_64(&key))
        }))
    }

    /// The traces that have spans in the chunk.
    pub fn traces(&self) -> Result<&TraceTable> {
        Ok(once(&self.table, || {
            let mut table = self.all_traces()?;
            self.hold(table.memory_bytes())?;
            if let Some((visible, hash)) = self.visible_with_hash()? {
                let load = || Ok((table.of_visible(&self.again(), visible)?, table.memory_bytes()));
                table = self.reading.cached(self.closed.id(), Form::VisibleTraces(hash), load)?;
            }
            Ok(table)
        })?)
    }

    /// The traces with their hidden spans, for results that all readers share.
    pub(super) fn all_traces(&self) -> Result<Arc<TraceTable>> {
        self.reading.cached(self.closed.id(), Form::Traces, || {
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
        })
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
            let Some((visible, hash)) = self.visible_with_hash()? else {
                return self.reading.cached(self.closed.id(), Form::Tree, load);
            };
            let load = || Ok((self.traces()?.tree_of_visible(&self.again(), visible)?, bytes));
            self.reading.cached(self.closed.id(), Form::VisibleTree(hash), load)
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
