//! The regions that version 2 adds to a granule of spans. All of them follow from its columns.
use std::sync::Arc;

use bytes::Bytes;

use super::events;
use super::index::decode_page;
use super::table::{TraceTable, encode_parents};
use super::tree::Tree;
use crate::rows::columns::Chunk;
use crate::rows::error::Result;
use crate::rows::granule::{Derived, Granule, GranuleMeta};
use crate::rows::piece::ClosedPiece;
use crate::rows::region::RegionWriter;
use crate::rows::stream_table::StreamTable;

/// Derived regions are small, and a higher level gains little.
const ZSTD_LEVEL: i32 = 3;

/// Appends the table of traces, the trees and the columns of events to a finished granule, unless it is a copy that has
/// them. Returns the table.
pub(crate) fn add_derived(
    meta: &mut GranuleMeta,
    bytes: &mut Vec<u8>,
    streams: &Arc<StreamTable>,
) -> Result<TraceTable> {
    let plain = Granule::new(meta.clone(), Arc::new(Bytes::copy_from_slice(bytes)), 0);
    let plain = ClosedPiece::Granule(Arc::new(plain));
    let reading = Arc::default();
    let chunk = Chunk::new(&plain, streams, &reading);
    let table = TraceTable::compute(&chunk)?;
    if meta.derived.is_some() {
        return Ok(table);
    }
    let mut writer = RegionWriter::new(ZSTD_LEVEL);
    writer.out = std::mem::take(bytes);
    let traces = writer.put(&table.encode());
    let parents = writer.put(&encode_parents(&table.compute_parents(&chunk)?));
    *bytes = writer.out;
    let events = events::collect(&chunk, ZSTD_LEVEL)?.map(|mut builder| {
        let (events, regions) = builder.finish();
        let base = bytes.len() as u64;
        bytes.extend_from_slice(&regions);
        (base, Box::new(events))
    });
    meta.derived = Some(Derived { traces, parents, events });
    Ok(table)
}

/// Runs the decoders of derived regions over bytes that no checksum vouches for. The first two bytes are the number of
/// rows and the length of the table of traces.
pub(crate) fn decode_derived(bytes: &[u8]) {
    drop(decode_page(bytes, 0, 3));
    let Some(([rows, length], bytes)) = bytes.split_first_chunk() else { return };
    let Some((table, parents)) = bytes.split_at_checked(usize::from(*length)) else { return };
    let times = vec![0; usize::from(*rows)];
    let Ok(table) = TraceTable::decode(table, &times, |row| [row as u8; 16]) else { return };
    let Ok(parents) = table.decode_parents(parents) else { return };
    let tree = Tree::new(&table.rows, &parents, table.traces.iter().map(|trace| trace.span_count as usize));
    assert_eq!(tree.order.len(), times.len(), "spans of the trees");
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn garbage_never_panics(changes in prop::collection::vec((0..16usize, 0..6u8), 0..4)) {
            let mut bytes = vec![4, 11, 2, 0, 0, 0, 0, 3, 1, 9, 1, 0, 9, 0, 2, 3, 1];
            changes.into_iter().for_each(|(at, byte)| bytes[at] = byte);
            super::decode_derived(&bytes);
        }
    }
}
