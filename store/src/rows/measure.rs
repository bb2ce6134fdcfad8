//! Sizes of selected log streams in a time range: the same wherever the lines are stored.
//!
//! The directories of granules have the sizes of their streams. Lines are looked at one by one only in pieces that the range
//! cuts, and in those whose times overlap with those of another piece, because the same line may be in both.
use std::sync::Arc;

use super::error::Result;
use super::granule::Granule;
use super::merge::LogMerge;
use super::piece::{ClosedPiece, Piece, Source};
use super::scan::{RowOrder, RowScan, overlaps};
use super::select::{NOT_SELECTED, Selection};
use super::stream::StreamStats;
use crate::memory::Charge;

/// The lines of one stream in a granule, or one line of a tail batch.
#[derive(Clone, Copy, Debug)]
struct Stretch {
    /// Number of the stream in the selection.
    stream: u32,
    /// Number of the piece over all sources.
    piece: u32,
    first_ns: i64,
    last_ns: i64,
    rows: u32,
    body_bytes: u64,
}

/// Sizes of streams on their way: [`Self::step`] until it gives `false`, then [`Self::finish`].
#[derive(Debug)]
pub struct MeasureStreams {
    /// Selected streams by key, with the sizes that are known so far.
    streams: Vec<StreamStats>,
    /// Pieces that may hold some of their lines.
    pieces_count: u64,
    /// Gives the lines that are counted one by one, in the order of `streams`. `None` once there are no more.
    merge: Option<LogMerge>,
    /// The stream that the merge has reached.
    at: usize,
    /// Its lines, by piece.
    lines: Vec<(Arc<Piece>, Vec<u32>)>,
    /// For `lines`.
    held: Charge,
}

impl MeasureStreams {
    /// Measures the lines in the range of `scan`, whose account is charged for what is read.
    pub(super) fn new(scan: &RowScan, sources: Vec<Source>) -> Result<Self> {
        let selection = Selection::new(scan, &sources);
        let mut held = scan.memory.open();
        let mut stretches = stretches(scan, &selection, &sources, &mut held)?;
        stretches.sort_unstable_by_key(|s| (s.stream, s.first_ns));
        let pieces_count: usize = sources.iter().map(|source| source.pieces.len()).sum();
        let mut holds = vec![false; pieces_count];
        stretches.iter().for_each(|s| holds[s.piece as usize] = true);
        let is_unclear = unclear(scan, &stretches, pieces_count);
        let unmeasured = |stream| StreamStats { stream, rows: 0, body_bytes: 0 };
        let mut streams: Vec<StreamStats> = selection.streams.into_iter().map(unmeasured).collect();
        for s in stretches.iter().filter(|s| !is_unclear[s.piece as usize]) {
            streams[s.stream as usize].add(u64::from(s.rows), s.body_bytes);
        }
        drop(stretches);
        held.set(0)?;
        let sources = of_pieces(sources, &is_unclear);
        Granule::read_ahead(sources.iter().flat_map(|source| source.pieces.iter()).filter_map(|piece| match piece {
            ClosedPiece::Granule(granule) => Some(granule),
            ClosedPiece::Tail(_) => None,
        }));
        // In this order all lines of a stream follow each other.
        let lines = RowScan { order: RowOrder::Unordered, ..scan.clone() };
        let merge = if sources.is_empty() { None } else { Some(LogMerge::new(lines, sources)?) };
        let pieces_count = holds.into_iter().filter(|holds| *holds).count() as u64;
        Ok(Self { streams, pieces_count, merge, at: 0, lines: Vec::new(), held })
    }

    /// Counts some lines more; `false` once there are none left.
    pub fn step(&mut self) -> Result<bool> {
        let Some(merge) = &mut self.merge else { return Ok(false) };
        let Some(batch) = merge.next_batch()? else {
            self.merge = None;
            self.end_stream()?;
            return Ok(false);
        };
        for &(piece, row) in &batch.rows {
            let piece = &batch.pieces[piece as usize];
            let key = piece.stream(row).key();
            while self.streams.get(self.at).is_some_and(|reached| reached.stream.key() < key) {
                self.end_stream()?;
            }
            self.held.add(size_of::<u32>() as u64)?;
            // The merge takes turns between few pieces.
            match self.lines.iter_mut().rfind(|(known, _)| Arc::ptr_eq(known, piece)) {
                Some((_, rows)) => rows.push(row),
                None => self.lines.push((piece.clone(), vec![row])),
            }
        }
        Ok(true)
    }

    /// Sizes of the streams that have lines in the range, by key; and how many pieces may hold some of these lines.
    pub fn finish(mut self) -> Result<(Vec<StreamStats>, u64)> {
        while self.step()? {}
        self.streams.retain(|measured| measured.rows > 0);
        Ok((self.streams, self.pieces_count))
    }

    /// Adds the lines of the stream that the merge has reached, and goes on to the next stream.
    fn end_stream(&mut self) -> Result<()> {
        if let Some(reached) = self.streams.get_mut(self.at) {
            for (piece, rows) in self.lines.drain(..) {
                reached.add(rows.len() as u64, body_bytes(&piece, &rows)?);
            }
        }
        self.at += 1;
        Ok(self.held.set(0)?)
    }
}

/// Bytes of lines of one stream. They are read only where the piece has others of the stream.
fn body_bytes(piece: &Piece, rows: &[u32]) -> Result<u64> {
    match piece.stream_size(rows[0]) {
        Some((all, body_bytes)) if all as usize == rows.len() => Ok(body_bytes),
        _ => rows.iter().map(|row| Ok(piece.body(*row)?.len() as u64)).sum(),
    }
}

/// The stretches of selected streams that overlap the range of `scan`.
fn stretches(scan: &RowScan, selection: &Selection, sources: &[Source], held: &mut Charge) -> Result<Vec<Stretch>> {
    let mut found = Vec::new();
    let pieces = sources.iter().enumerate().flat_map(|(at, source)| source.pieces.iter().map(move |piece| (at, piece)));
    for (number, (at, piece)) in (0..).zip(pieces).filter(|(_, (_, piece))| scan.overlaps(piece.times())) {
        let before = found.len();
        let mut see = |stream_ref: u32, (first_ns, last_ns): (i64, i64), rows: u32, body_bytes: u64| {
            let stream = selection.number(at, stream_ref);
            if stream != NOT_SELECTED && scan.overlaps((first_ns, last_ns)) {
                found.push(Stretch { stream, piece: number, first_ns, last_ns, rows, body_bytes });
            }
        };
        match piece {
            ClosedPiece::Granule(granule) => {
                granule.meta.spans.iter().for_each(|s| see(s.stream, (s.min_ns, s.max_ns), s.rows, s.body_bytes));
            }
            ClosedPiece::Tail(batch) => (0..batch.len() as u32).for_each(|row| {
                let time_ns = batch.time_ns(row);
                see(batch.stream_ref(row), (time_ns, time_ns), 1, batch.body(row).len() as u64);
            }),
        }
        held.add(((found.len() - before) * size_of::<Stretch>()) as u64)?;
    }
    Ok(found)
}

/// Pieces whose stretches do not tell the sizes. `stretches` are sorted by stream and first time.
fn unclear(scan: &RowScan, stretches: &[Stretch], pieces_count: usize) -> Vec<bool> {
    let mut is_unclear = vec![false; pieces_count];
    for of_stream in stretches.chunk_by(|a, b| a.stream == b.stream) {
        // The stretch that reaches furthest: if any earlier one overlaps the next, this one does.
        let mut furthest: Option<&Stretch> = None;
        for s in of_stream {
            let is_cut = s.first_ns < scan.min_ns || !overlaps((s.last_ns, s.last_ns), scan.min_ns, scan.max_ns);
            is_unclear[s.piece as usize] |= is_cut;
            if let Some(other) = furthest.filter(|other| other.last_ns >= s.first_ns) {
                is_unclear[s.piece as usize] = true;
                is_unclear[other.piece as usize] = true;
            }
            if furthest.is_none_or(|other| other.last_ns <= s.last_ns) {
                furthest = Some(s);
            }
        }
    }
    is_unclear
}

/// The sources with only the chosen pieces.
fn of_pieces(sources: Vec<Source>, is_chosen: &[bool]) -> Vec<Source> {
    let mut is_chosen = is_chosen.iter();
    let mut next = || is_chosen.next().copied().unwrap_or(false);
    let chosen = sources.into_iter().map(|Source { streams, pieces, .. }| {
        let mut pieces = pieces.to_vec();
        pieces.retain(|_| next());
        Source::new(streams, pieces)
    });
    chosen.filter(|source| !source.pieces.is_empty()).collect()
}
