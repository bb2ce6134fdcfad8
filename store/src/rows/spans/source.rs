//! The spans of one block, run or tail. The entry and the streams of a block's granule are read when it is opened.
use std::sync::Arc;

use crate::memory::Charge;
use crate::read_at::ReadAhead;
use crate::rows::block::{Granules, Section};
use crate::rows::error::{Error, Result};
use crate::rows::piece::{ClosedPiece, Outline, Piece, Source};
use crate::rows::reading::Reading;
use crate::rows::stream_table::StreamTable;

/// Pieces that [`SpanSource::read_ahead`] fetches.
pub(crate) const PIECES_AHEAD: usize = 64;

/// The pieces of one tenant, oldest first. Cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct SpanSource {
    pub(crate) outlines: Arc<[Outline]>,
    pub(crate) rows: u64,
    /// Earliest start of a span, and latest end.
    pub(crate) min_ns: i64,
    pub(crate) end_ns: i64,
    /// Log index of the entry that made the block; the greatest number for a head.
    pub(crate) made_at: u64,
    pieces: Pieces,
}

#[derive(Clone, Debug)]
enum Pieces {
    Loaded(Source),
    Stored { section: Section, granules: Arc<Granules>, _held: Arc<Charge> },
}

impl From<Source> for SpanSource {
    fn from(source: Source) -> Self {
        Self::new(source.pieces.iter().map(ClosedPiece::outline).collect(), source.made_at, Pieces::Loaded(source))
    }
}

impl SpanSource {
    /// Reads the outlines of a section's granules.
    pub(crate) fn stored(section: Section) -> Result<Self> {
        let granules = section.granules()?;
        let _held = Arc::new(section.memory().charge(granules.memory_bytes as u64)?);
        Ok(Self::new(granules.outlines.clone(), section.made_at(), Pieces::Stored { section, granules, _held }))
    }

    fn new(outlines: Arc<[Outline]>, made_at: u64, pieces: Pieces) -> Self {
        let rows = outlines.iter().map(|outline| u64::from(outline.rows)).sum();
        let min_ns = outlines.iter().map(|outline| outline.min_ns).min().unwrap_or(i64::MAX);
        let end_ns = outlines.iter().map(|outline| outline.end_ns).max().unwrap_or(i64::MIN);
        Self { outlines, rows, min_ns, end_ns, made_at, pieces }
    }

    /// Ids of the first and the last piece. They name the content, because each change of a tail replaces one of them.
    pub(crate) fn identity(&self) -> [u64; 2] {
        [self.outlines.first(), self.outlines.last()].map(|outline| outline.map_or(u64::MAX, |outline| outline.id))
    }

    /// The section of a block, if the spans lie in one.
    pub(crate) fn section(&self) -> Option<&Section> {
        match &self.pieces {
            Pieces::Loaded(source) => source.section.as_ref(),
            Pieces::Stored { section, .. } => Some(section),
        }
    }

    pub(crate) fn is_cold(&self) -> bool {
        self.section().is_some_and(Section::is_cold)
    }

    /// Begins to fetch the first of some pieces, if they are cold.
    pub(crate) fn read_ahead(&self, numbers: impl Iterator<Item = usize>) -> Result<()> {
        let mut ahead = ReadAhead::default();
        for number in numbers.take(if self.is_cold() { PIECES_AHEAD } else { 0 }) {
            if let ClosedPiece::Granule(granule) = self.piece(number)? {
                granule.announce(&mut ahead);
            }
        }
        ahead.start();
        Ok(())
    }

    /// The piece with a number. Reads no rows.
    pub(crate) fn piece(&self, number: usize) -> Result<ClosedPiece> {
        let piece = match &self.pieces {
            _ if number >= self.outlines.len() => None,
            Pieces::Loaded(source) => Some(source.pieces[number].clone()),
            Pieces::Stored { section, granules, .. } => {
                section.read_granules(granules, [number])?.pop().map(ClosedPiece::Granule)
            }
        };
        piece.ok_or(Error::Mismatch { region: "trace index" })
    }

    /// A table that has the streams with these references.
    pub(crate) fn streams(&self, refs: impl Iterator<Item = u32>) -> Result<Arc<StreamTable>> {
        match &self.pieces {
            Pieces::Loaded(source) => Ok(source.streams.clone()),
            Pieces::Stored { section, .. } => {
                let mut refs: Vec<u32> = refs.collect();
                refs.sort_unstable();
                refs.dedup();
                section.streams(refs, |_| true).map(Arc::new)
            }
        }
    }

    /// A table that has the streams of a piece.
    pub(crate) fn streams_of(&self, piece: &ClosedPiece) -> Result<Arc<StreamTable>> {
        let spans = match piece {
            ClosedPiece::Granule(granule) => &granule.meta.spans[..],
            // Only heads have tails, and their tables are whole.
            ClosedPiece::Tail(_) => &[],
        };
        self.streams(spans.iter().map(|span| span.stream))
    }

    /// Opens the piece with a number, to be read row by row.
    pub(crate) fn open(&self, number: usize, reading: &Arc<Reading>) -> Result<Piece> {
        let piece = self.piece(number)?;
        piece.open(&self.streams_of(&piece)?, reading)
    }
}
