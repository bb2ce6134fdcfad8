//! The chunks of log lines that a query reads in one shard.
use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::{Arc, OnceLock};

use super::chunk::LogChunk;
use super::repeats::Overlaps;
use super::sorted::SortedTail;
use crate::memory::Charge;
use crate::read_at::ReadAhead;
use crate::rows::Needles;
use crate::rows::columns::Chunk;
use crate::rows::error::Result;
use crate::rows::granule::{Granule, StreamSpan, init};
use crate::rows::piece::{ClosedPiece, Source};
use crate::rows::reading::{Form, Reading};
use crate::rows::scan::RowScan;
use crate::rows::select::{NOT_SELECTED, Selection};
use crate::rows::stream::StreamInfo;
use crate::slots::Share;

/// The lines of one stream in a chunk. Their times rise.
#[derive(Clone, Debug)]
pub struct Stretch {
    /// Number of the stream among those that the query reads in the shard. Numbers rise with the streams' keys.
    pub stream: u32,
    pub positions: Range<u32>,
    pub first_ns: i64,
    pub last_ns: i64,
    pub line_bytes: u64,
}

/// The chunks with lines of a scan's streams and time range, in log order. Threads may share it.
#[derive(Debug)]
pub struct LogChunks {
    pub(super) scan: RowScan,
    sources: Vec<Source>,
    selection: Selection,
    pub(super) listed: Vec<Listed>,
    pub(super) overlaps: OnceLock<Overlaps>,
    reading: Arc<Reading>,
    _held: Charge,
}

#[derive(Debug)]
pub(super) struct Listed {
    source: usize,
    /// Position among the pieces of all sources.
    number: usize,
    pub(super) piece: ClosedPiece,
    /// No line of the scan lies outside of these times.
    pub(super) times: (i64, i64),
    /// Rows of all chunks before this one.
    pub(super) rows_before: u64,
    /// Granules have it from the start.
    pub(super) layout: OnceLock<Layout>,
}

#[derive(Debug)]
pub(super) struct Layout {
    /// Stretches of the scan, by stream.
    pub(super) stretches: Vec<Stretch>,
    pub(super) sorted: Option<(Arc<SortedTail>, Charge)>,
}

impl LogChunks {
    pub(in crate::rows) fn new(scan: RowScan, sources: Vec<Source>, reading: Arc<Reading>) -> Result<Self> {
        let mut held = scan.memory.charge(Selection::bytes(&sources))?;
        let selection = Selection::new(&scan, &sources);
        let mut listed = Vec::new();
        let mut rows_before = 0;
        let pieces = sources.iter().enumerate().flat_map(|(at, source)| source.pieces.iter().map(move |p| (at, p)));
        for (number, (source, piece)) in pieces.enumerate() {
            if selection.streams.is_empty() || !scan.overlaps(piece.times()) {
                continue;
            }
            let (layout, times) = match piece {
                ClosedPiece::Tail(_) => (OnceLock::new(), piece.times()),
                ClosedPiece::Granule(granule) => {
                    let stretches = stretches(&granule.meta.spans, &scan, |stream| selection.number(source, stream));
                    let extents = stretches.iter().map(|stretch| (stretch.first_ns, stretch.last_ns));
                    let Some(times) = extents.reduce(|a, b| (a.0.min(b.0), a.1.max(b.1))) else { continue };
                    held.add(2 * size_of_val(&stretches[..]) as u64)?;
                    (OnceLock::from(Layout { stretches, sorted: None }), times)
                }
            };
            listed.push(Listed { source, number, piece: piece.clone(), times, rows_before, layout });
            rows_before += u64::from(piece.rows());
        }
        Ok(Self { scan, sources, selection, listed, overlaps: OnceLock::new(), reading, _held: held })
    }

    /// For each chunk, a first and a last time between which its lines of the scan lie, in ns.
    pub fn times(&self) -> impl Iterator<Item = (i64, i64)> + '_ {
        self.listed.iter().map(|listed| listed.times)
    }

    /// For each chunk, its position among the pieces of all sources.
    pub(in crate::rows) fn listed_pieces(&self) -> impl Iterator<Item = usize> + '_ {
        self.listed.iter().map(|listed| listed.number)
    }

    /// The chunk at a position of [`Self::times`]. Reads nothing from a disk.
    pub fn chunk(&self, at: usize) -> Result<LogChunk<'_>> {
        let listed = &self.listed[at];
        let chunk = Chunk::new(&listed.piece, &self.sources[listed.source].streams, &self.reading);
        let layout = init(&listed.layout, || self.sort(listed, &chunk))?;
        Ok(LogChunk { all: self, at, chunk, layout })
    }

    /// Announces the pages of a cold chunk's word filter, unless `groups` has them.
    pub fn announce_filter(&self, at: usize, more: &[&Needles], groups: &mut BTreeSet<u64>, ahead: &mut ReadAhead) {
        let words = self.cold_granule(at).and_then(|granule| granule.words.as_ref());
        if let Some(words) = words.filter(|words| groups.insert(words.group())) {
            words.announce(
                self.scan.needles.word_keys().chain(more.iter().flat_map(|needles| needles.word_keys())),
                ahead,
            );
        }
    }

    /// Announces a cold chunk, unless its word filter rules it out. May wait for that filter.
    pub fn announce(&self, at: usize, ahead: &mut ReadAhead) -> Result<()> {
        if let Some(granule) = self.cold_granule(at)
            && (granule.words.is_none() || granule.may_have_needles(&self.scan.needles, &self.reading)?)
        {
            granule.announce(ahead);
        }
        Ok(())
    }

    pub fn is_cold(&self, at: usize) -> bool {
        self.cold_granule(at).is_some()
    }

    fn cold_granule(&self, at: usize) -> Option<&Granule> {
        let ClosedPiece::Granule(granule) = &self.listed[at].piece else { return None };
        granule.cold_extent.is_some().then_some(granule)
    }

    pub fn stream(&self, stretch: &Stretch) -> &Arc<StreamInfo> {
        &self.selection.streams[stretch.stream as usize]
    }

    /// The share and the log index of the chunk's block, if that may have lines of other shards.
    pub(super) fn share_of(&self, at: usize) -> Option<(&Share, u64)> {
        let made_at = self.sources[self.listed[at].source].made_at;
        self.scan.share.as_deref().filter(|share| share.concerns(made_at)).map(|share| (share, made_at))
    }

    /// Calls `see` with the number, first time and last time of each stream of the scan in a chunk. Sorts no tail batch.
    pub(super) fn stream_times(&self, listed: &Listed, mut see: impl FnMut(u32, i64, i64)) {
        let ClosedPiece::Tail(batch) = &listed.piece else {
            let stretches = listed.layout.get().into_iter().flat_map(|layout| &layout.stretches);
            return stretches.for_each(|stretch| see(stretch.stream, stretch.first_ns, stretch.last_ns));
        };
        let see_selected = |(stream, first_ns, last_ns): (u32, i64, i64)| {
            let number = self.selection.number(listed.source, stream);
            if number != NOT_SELECTED {
                see(number, first_ns, last_ns);
            }
        };
        match self.reading.find::<SortedTail>(batch.id, Form::Sorted) {
            Some(sorted) => sorted.spans.iter().map(|s| (s.stream, s.min_ns, s.max_ns)).for_each(see_selected),
            None => batch.stream_times().into_iter().for_each(see_selected),
        }
    }

    fn sort(&self, listed: &Listed, chunk: &Chunk<'_>) -> Result<Layout> {
        let ClosedPiece::Tail(batch) = &listed.piece else { unreachable!("a granule is listed with its layout") };
        let sorted = self.reading.cached(batch.id, Form::Sorted, || {
            let sorted = SortedTail::new(batch, chunk)?;
            let bytes = sorted.memory_bytes();
            Ok((sorted, bytes))
        })?;
        let mut stretches = stretches(&sorted.spans, &self.scan, |stream| self.selection.number(listed.source, stream));
        stretches.sort_unstable_by_key(|stretch| stretch.stream);
        let held = self.scan.memory.charge((sorted.memory_bytes() + size_of_val(&stretches[..])) as u64)?;
        Ok(Layout { stretches, sorted: Some((sorted, held)) })
    }
}

/// The spans that belong to the scan. `number` gives the number of a stream in the selection.
fn stretches(spans: &[StreamSpan], scan: &RowScan, number: impl Fn(u32) -> u32) -> Vec<Stretch> {
    let mut end = 0;
    let all = spans.iter().map(|span| {
        end += span.rows;
        let StreamSpan { min_ns: first_ns, max_ns: last_ns, body_bytes: line_bytes, .. } = *span;
        Stretch { stream: number(span.stream), positions: end - span.rows..end, first_ns, last_ns, line_bytes }
    });
    all.filter(|stretch| stretch.stream != NOT_SELECTED && scan.overlaps((stretch.first_ns, stretch.last_ns))).collect()
}
