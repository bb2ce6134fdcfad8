//! Word filter, templates and fields of lines that are not sealed. Queries build them, and the cache keeps them.
//!
//! A query that gets no index reads the lines, so its answer is the same.
use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;

use super::chunk::LogChunk;
use crate::rows::column::Blobs;
use crate::rows::demand::{Demand, Index};
use crate::rows::error::{Result, decoding};
use crate::rows::fields::{Fields, put_fields};
use crate::rows::piece::ClosedPiece;
use crate::rows::reading::Form;
use crate::rows::templates::{SplitLines, Templates};
use crate::rows::words::WordKeys;

/// A scan of one shard indexes about this many bytes, so that the first query of a large head does not take long.
const INDEXED_BYTES_MAX: u64 = 16 << 20;
/// Memory for each byte of the lines while an index is built.
const BUILD_FACTOR: u64 = 16;

/// The indexes that line filters ask.
pub(super) struct Words {
    pub(super) slices: Vec<u8>,
    pub(super) templates: Option<Arc<Templates>>,
}

impl LogChunk<'_> {
    pub(super) fn fresh_words(&self) -> Result<Option<Arc<Words>>> {
        self.index(Index::Words, |lines| {
            let mut keys = WordKeys::default();
            let templates = SplitLines::new(lines).map(|split| split.into_templates(|text| keys.add_text(text)));
            if templates.is_none() {
                lines.iter().for_each(|line| keys.add_text(line));
            }
            keys.add_escapes(lines);
            let slices = keys.take_slices();
            let bytes = slices.len() + templates.as_ref().map_or(0, Templates::memory_bytes);
            Ok((Words { slices, templates: templates.map(Arc::new) }, bytes))
        })
    }

    pub(super) fn fresh_fields(&self) -> Result<Option<Arc<Fields>>> {
        let built = self.index(Index::Fields, |lines| {
            let mut regions = Vec::new();
            let Some(table) = put_fields(lines, &mut regions) else { return Ok((None, 0)) };
            let regions = Bytes::from(regions.into_boxed_slice());
            let raw = table.read(&regions, 0, "fields")?;
            let fields = Fields { regions, ..Fields::decode(&raw, lines.len()).map_err(decoding("fields"))? };
            let bytes = raw.len() + fields.overhead_bytes();
            Ok((Some(Arc::new(fields)), bytes))
        })?;
        let fields = built.and_then(|built| (*built).clone());
        self.chunk.hold(fields.as_ref().map_or(0, |fields| fields.lines.len() + fields.overhead_bytes()))?;
        Ok(fields)
    }

    /// Returns an index from the cache, or builds it if that is due. `build` also returns the bytes of the index.
    fn index<T: Send + Sync + 'static>(
        &self,
        index: Index,
        build: impl FnOnce(&Blobs) -> Result<(T, usize)>,
    ) -> Result<Option<Arc<T>>> {
        let (reading, id) = (self.chunk.reading, self.chunk.closed.id());
        let Some((demand, bytes)) = self.demand().filter(|_| reading.cache.is_some()) else { return Ok(None) };
        if let Some(found) = reading.find(id, Form::Fresh(index)) {
            return Ok(Some(found));
        }
        // The query's other threads must not run out of memory because of an index.
        let (memory, needed) = (&reading.memory, BUILD_FACTOR * bytes);
        let has_room = memory.held_bytes() + needed <= memory.bytes_max() / 2
            && memory.node().held_bytes() + needed <= memory.node().bytes_max() / 2;
        if !has_room || reading.indexed.load(Ordering::Relaxed) >= INDEXED_BYTES_MAX || !demand.miss(index) {
            return Ok(None);
        }
        let Ok(_held) = memory.charge(needed) else { return Ok(None) };
        reading.indexed.fetch_add(bytes, Ordering::Relaxed);
        reading.cached(id, Form::Fresh(index), || build(&self.lines(bytes)?)).map(Some)
    }

    /// The misses and the raw bytes of a piece that may get an index.
    fn demand(&self) -> Option<(&Demand, u64)> {
        match &self.chunk.closed {
            ClosedPiece::Granule(granule) => Some((granule.demand.as_ref()?, u64::from(granule.meta.body.raw_len))),
            ClosedPiece::Tail(batch) => Some((batch.demand.as_ref()?, batch.raw_bytes() as u64)),
        }
    }

    /// The line at each position. The last positions of a batch with repeated lines are empty.
    fn lines(&self, bytes: u64) -> Result<Blobs> {
        let rows = self.chunk.rows() as usize;
        let used = self.layout.sorted.as_ref().map_or(rows, |(sorted, _)| sorted.rows.len());
        let mut lines = Blobs { bytes: Vec::with_capacity(bytes as usize), ends: Vec::with_capacity(rows) };
        for position in 0..used as u32 {
            lines.push(self.row(position)?.body()?);
        }
        lines.ends.resize(rows, lines.bytes.len() as u32);
        Ok(lines)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::block_cache::BlockCache;
    use crate::memory::{Account, QueryMemory};
    use crate::model::Signal;
    use crate::rows::demand::MISSES_PER_BUILD;
    use crate::rows::tests::{Feed, TENANT};
    use crate::rows::{HeadConfig, RowScan, RowsView};

    /// A run and a tail, in which each batch has come twice.
    fn view(cache_bytes: usize) -> RowsView {
        let mut feed = Feed::new(Signal::Logs, HeadConfig::default());
        (0..160).for_each(|part| feed.push(part / 2 * 100..part / 2 * 100 + 100));
        let cache = Some(Arc::new(BlockCache::new(cache_bytes)));
        RowsView { heads: vec![feed.head.view()], cache, ..RowsView::new(Signal::Logs) }
    }

    /// Chunks that lack a literal by their filter, and the bytes that were indexed for this answer.
    fn search(view: &RowsView, literal: &str, memory: &Account) -> (usize, u64) {
        let mut scan = RowScan::charged(TENANT, (i64::MIN, i64::MAX), memory);
        scan.needles.require_any([literal.as_bytes()]);
        let chunks = view.log_chunks(&scan).unwrap();
        let lacks = |at: &usize| !chunks.chunk(*at).unwrap().may_have_needles().unwrap();
        let count = (0..chunks.times().count()).filter(lacks).count();
        (count, chunks.chunk(0).unwrap().chunk.reading.indexed.load(Ordering::Relaxed))
    }

    #[test]
    fn only_the_first_query_with_a_literal_and_with_memory_builds_filters() {
        let (view, free) = (view(16 << 20), Account::unbounded());
        assert_eq!(search(&view, "", &free), (0, 0));
        let tight = QueryMemory::new(1 << 20, 1 << 20);
        let _held = tight.account().charge(1 << 19).unwrap();
        assert_eq!((search(&view, " zebra ", &tight.account()), tight.refused_count()), ((0, 0), 0));
        let (pruned, indexed) = search(&view, " zebra ", &free);
        assert!(pruned >= 3 && indexed > 0, "{pruned}, {indexed}");
        assert_eq!(search(&view, " zebra ", &free), (pruned, 0));
        assert_eq!(search(&view, " status=", &free), (0, 0));
    }

    #[test]
    fn a_large_part_gets_a_filter_without_a_join() {
        let mut feed = Feed::new(Signal::Logs, HeadConfig::default());
        feed.push(0..3000);
        feed.push(3000..3010);
        let cache = Some(Arc::new(BlockCache::new(16 << 20)));
        let view = RowsView { heads: vec![feed.head.view()], cache, ..RowsView::new(Signal::Logs) };
        assert_eq!(search(&view, " zebra ", &Account::unbounded()).0, 1);
    }

    #[test]
    fn a_filter_that_the_cache_cannot_keep_is_seldom_built() {
        let view = view(0);
        let builds = (0..2 * MISSES_PER_BUILD).filter(|_| search(&view, " zebra ", &Account::unbounded()).1 > 0);
        assert_eq!(builds.count(), 2);
    }

    #[test]
    fn few_lines_of_a_run_are_decompressed_once() {
        let view = view(16 << 20);
        // Every so many lines of the first granule, and whether they were decompressed.
        let read = |stride: u32| {
            let chunks = view.log_chunks(&RowScan::new(TENANT, i64::MIN, i64::MAX)).unwrap();
            let chunk = chunks.chunk(0).unwrap();
            let mut mask = chunk.positions_in(i64::MIN, i64::MAX).unwrap();
            mask.retain(|position| position % stride == 0);
            chunk.load_lines(&mask).unwrap();
            let lines = Vec::from_iter(mask.iter().map(|at| chunk.row(at).unwrap().body().unwrap().to_vec()));
            (lines, chunk.chunk.reading.decompressed.load(Ordering::Relaxed) > 0)
        };
        let (all, _) = read(1);
        for (stride, is_decompressed) in [(1, true), (10, true), (10, false), (20, false), (7, true), (7, false)] {
            let expected = Vec::from_iter(all.iter().step_by(stride as usize).cloned());
            assert_eq!(read(stride), (expected, is_decompressed), "{stride}");
        }
    }

    #[test]
    fn fields_and_templates_follow_the_positions_of_runs_and_tails() {
        let chunks = view(16 << 20).log_chunks(&RowScan::new(TENANT, i64::MIN, i64::MAX)).unwrap();
        let mut is_seen = [false; 2];
        for chunk in (0..chunks.times().count()).map(|at| chunks.chunk(at).unwrap()) {
            let (Some(fields), Some(templates)) = (chunk.fields().unwrap(), chunk.templates().unwrap()) else {
                continue;
            };
            is_seen[usize::from(chunk.layout.sorted.is_some())] = true;
            let levels = chunk.field_values(&fields, 0).unwrap();
            for position in chunk.positions_in(i64::MIN, i64::MAX).unwrap().iter() {
                let level = levels.get(levels.ids()[position as usize]).unwrap();
                let start = format!("level={} ", level.as_str().unwrap());
                assert!(chunk.row(position).unwrap().body().unwrap().starts_with(start.as_bytes()));
                assert!(templates.get(templates.lines()[position as usize]).text.starts_with(start.as_bytes()));
            }
        }
        assert_eq!(is_seen, [true; 2]);
    }
}
