//! Finds lines that an earlier chunk has, too. No chunk repeats a line of its own.
//!
//! The first and last times of streams show where two chunks have one stream at one time. Only lines in such an
//! overlap compare their times, and only lines with equal times compare their texts.
use std::ops::Range;
use std::sync::Arc;

use super::chunk::LogChunk;
use super::chunks::{LogChunks, Stretch};
use super::sorted::entry_hash;
use crate::rows::columns::Mask;
use crate::rows::error::Result;
use crate::rows::merge::same_entry;
use crate::rows::piece::ClosedPiece;
use crate::rows::reading::Form;

/// The cache keeps the hashes of at least so many lines of one stream and time.
const KEPT_LINES_MIN: usize = 256;

/// The times at which chunks have lines.
#[derive(Debug)]
pub(super) struct Overlaps {
    /// Stretches of all chunks, by stream and first time. Empty if none overlaps another, as is usual.
    extents: Vec<Extent>,
}

#[derive(Debug)]
struct Extent {
    stream: u32,
    chunk: u32,
    first_ns: i64,
    last_ns: i64,
    /// Greatest last time of the stream's extents up to this one.
    reach_ns: i64,
}

impl Overlaps {
    fn new(chunks: &LogChunks) -> Self {
        let mut extents = Vec::new();
        for (chunk, listed) in (0..).zip(&chunks.listed) {
            chunks.stream_times(listed, |stream, first_ns, last_ns| {
                extents.push(Extent { stream, chunk, first_ns, last_ns, reach_ns: last_ns });
            });
        }
        extents.sort_unstable_by_key(|extent| (extent.stream, extent.first_ns));
        if extents.is_sorted_by(|a, b| (a.stream, a.last_ns) < (b.stream, b.first_ns)) {
            return Self { extents: Vec::new() };
        }
        for of_stream in extents.chunk_by_mut(|a, b| a.stream == b.stream) {
            for at in 1..of_stream.len() {
                of_stream[at].reach_ns = of_stream[at].reach_ns.max(of_stream[at - 1].reach_ns);
            }
        }
        Self { extents }
    }

    /// Chunks with lines of the stretch's stream in its time.
    fn chunks(&self, own: &Stretch) -> impl Iterator<Item = usize> {
        let from = self.extents.partition_point(|e| (e.stream, e.reach_ns) < (own.stream, own.first_ns));
        let near = self.extents[from..].iter().take_while(|e| e.stream == own.stream && e.first_ns <= own.last_ns);
        near.filter(|extent| extent.last_ns >= own.first_ns).map(|extent| extent.chunk as usize)
    }
}

impl LogChunk<'_> {
    /// Removes the lines that an earlier chunk has, too.
    pub fn drop_repeats(&self, mask: &mut Mask) -> Result<()> {
        let pairs = self.overlapping(mask);
        for with_one in pairs.chunk_by(|a, b| a.0 == b.0) {
            let earlier = self.all.chunk(with_one[0].0)?;
            for (_, own) in with_one {
                if let Ok(at) = earlier.stretches().binary_search_by_key(&own.stream, |other| other.stream) {
                    self.drop_common(own, (&earlier, &earlier.stretches()[at]), mask)?;
                }
            }
        }
        Ok(())
    }

    /// Earlier chunks that may repeat a stretch with lines in `mask`. They are sorted, so that each is opened once.
    fn overlapping(&self, mask: &Mask) -> Vec<(usize, &Stretch)> {
        let overlaps = self.all.overlaps.get_or_init(|| Overlaps::new(self.all));
        if overlaps.extents.is_empty() {
            return Vec::new();
        }
        let origin = |at: usize| match &self.all.listed[at].piece {
            ClosedPiece::Granule(granule) => granule.origin,
            ClosedPiece::Tail(batch) => batch.id,
        };
        let may_have_them = |at: &usize| *at < self.at && origin(*at) != origin(self.at);
        let mut pairs = Vec::new();
        for stretch in self.stretches().iter().filter(|stretch| mask.count_in(stretch.positions.clone()) > 0) {
            pairs.extend(overlaps.chunks(stretch).filter(may_have_them).map(|at| (at, stretch)));
        }
        pairs.sort_by_key(|(at, _)| *at);
        pairs
    }

    /// Walks through the times that two stretches of one stream have in common.
    fn drop_common(&self, own: &Stretch, (earlier, other): (&LogChunk<'_>, &Stretch), mask: &mut Mask) -> Result<()> {
        if other.last_ns < own.first_ns || own.last_ns < other.first_ns {
            return Ok(());
        }
        let (mut ours, mut theirs) = (self.times_of(own)?, earlier.times_of(other)?);
        while let (Some(&our_ns), Some(&their_ns)) = (ours.first(), theirs.first()) {
            let time_ns = our_ns.max(their_ns);
            let here = take_time(&mut ours, own, time_ns);
            let there = take_time(&mut theirs, other, time_ns);
            if !there.is_empty() && mask.count_in(here.clone()) > 0 {
                self.drop_equal(here, (earlier, there), mask)?;
            }
        }
        Ok(())
    }

    /// Compares lines of one stream and time.
    fn drop_equal(
        &self,
        here: Range<u32>,
        (earlier, there): (&LogChunk<'_>, Range<u32>),
        mask: &mut Mask,
    ) -> Result<()> {
        let (ours, theirs) = (self.hashes(here)?, earlier.hashes(there)?);
        let mut theirs = &theirs[..];
        for (hash, position) in ours.iter() {
            theirs = &theirs[theirs.iter().take_while(|(other, _)| other < hash).count()..];
            for (_, other) in theirs.iter().take_while(|(other, _)| other == hash) {
                if mask.contains(*position) && same_entry(self.row(*position)?, earlier.row(*other)?)? {
                    mask.remove(*position);
                }
            }
        }
        Ok(())
    }

    /// Hash and position of some lines, sorted. Many lines of one time fill many chunks, which all meet each other.
    fn hashes(&self, positions: Range<u32>) -> Result<Arc<Vec<(u64, u32)>>> {
        let load = || {
            let hashed = |position| Ok((entry_hash(self.row(position)?)?, position));
            let mut hashes = positions.clone().map(hashed).collect::<Result<Vec<_>>>()?;
            hashes.sort_unstable();
            let bytes = size_of_val(&hashes[..]);
            Ok((hashes, bytes))
        };
        if positions.len() < KEPT_LINES_MIN {
            return load().map(|(hashes, _)| Arc::new(hashes));
        }
        self.chunk.reading.cached(self.chunk.closed.id(), Form::Hashes(positions.start), load)
    }
}

/// Moves `left`, the end of a stretch's times, past a time. Returns the positions with this time.
fn take_time(left: &mut &[i64], stretch: &Stretch, time_ns: i64) -> Range<u32> {
    *left = &left[left.partition_point(|t| *t < time_ns)..];
    let start = stretch.positions.end - left.len() as u32;
    let count = left.iter().take_while(|t| **t == time_ns).count();
    *left = &left[count..];
    start..start + count as u32
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::{Labels, Signal};
    use crate::part::{PartRef, RowsPartBuilder};
    use crate::rows::{HeadConfig, RowScan, RowsHead, RowsView};

    /// A head that is never frozen, and joins no batches. A batch has lines as (pod, time).
    fn chunks_of(batches: impl Iterator<Item = Vec<(&'static str, i64)>>) -> LogChunks {
        let config = HeadConfig { batch_bytes_min: 0, ..HeadConfig::default() };
        let (mut head, tenant) = (RowsHead::new(Signal::Logs, config), Arc::from("t"));
        for (position, lines) in (1..).zip(batches) {
            let mut builder = RowsPartBuilder::new(Signal::Logs, &tenant);
            for (pod, time_ns) in lines {
                let stream = builder.stream(pod.len() as u64, Labels::from_pairs([("pod", pod)]).unwrap().as_bytes());
                builder.row(stream, time_ns, b"a line", std::iter::empty());
            }
            let bytes = builder.finish();
            let part = PartRef::decode(&bytes).unwrap();
            let refs: Vec<_> = part.defs.iter().map(|def| head.resolve(&tenant, def.hash, def.key).unwrap()).collect();
            head.append(&tenant, position, &refs, part.body, 0).unwrap();
        }
        let view = RowsView { heads: vec![head.view()], ..RowsView::new(Signal::Logs) };
        view.log_chunks(&RowScan::new(&tenant, i64::MIN, i64::MAX)).unwrap()
    }

    /// Lines without repeated ones, and comparisons of two batches.
    fn count(chunks: &LogChunks) -> (u32, usize) {
        let (mut lines, mut comparisons) = (0, 0);
        for at in 0..chunks.listed.len() {
            let chunk = chunks.chunk(at).unwrap();
            let mut mask = chunk.positions_in(i64::MIN, i64::MAX).unwrap();
            comparisons += chunk.overlapping(&mask).len();
            chunk.drop_repeats(&mut mask).unwrap();
            lines += mask.count();
        }
        (lines, comparisons)
    }

    #[test]
    fn a_late_stream_makes_no_batches_overlap() {
        let batch = |n: i64| vec![("on-time", 1_000_000 + n), ("late", n)];
        assert_eq!(count(&chunks_of((1..=2000).map(batch))), (4000, 0));
        assert_eq!(count(&chunks_of((1..=2000).chain([7]).map(batch))), (4000, 2), "a retry meets its two lines");
    }

    #[test]
    fn lines_of_a_stream_are_found_anywhere_in_their_batch() {
        let mixed = vec![("a", 5), ("bb", 1), ("a", 9), ("a", 2), ("bb", 3), ("a", 4)];
        let batches = [mixed, vec![("a", 9)], vec![("a", 2)], vec![("bb", 2)], vec![("bb", 9)]];
        assert_eq!(count(&chunks_of(batches.into_iter())), (8, 3));
    }
}
