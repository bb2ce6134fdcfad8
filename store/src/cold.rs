//! Blocks whose content lies in a bucket. Only their outline is local. Bytes: `docs/formats/tier.md`.
//!
//! ```text
//! magic "TRNO" version(u8 = 1) table_bytes(u32) table crc32(u32) piece* note*
//! table: block_bytes count (gap length)* (offset length crc32)*
//! ```
//! The pieces are copies of the block's header, footer and tables. They have their own checksums.
//! A note has facts about the table at an offset, which would otherwise need the content.

use std::io::{self, Write};
use std::ops::Range;
use std::sync::Arc;

use crate::codec::{self, Reader, put_uvarint};
use crate::model::Signal;
use crate::read_at::{ReadAt, Unavailable, may_wait};
use crate::{rows, tsdb};

const START: &[u8; 5] = b"TRNO\x01";
const HEADER_BYTES: usize = START.len() + 4;
const COPY_BYTES: usize = 1 << 20;

/// Writes the outline of a block.
pub fn write_outline(signal: Signal, block: &Arc<dyn ReadAt>, out: &mut dyn Write) -> io::Result<()> {
    let (mut content, notes) = match signal {
        Signal::Metrics => tsdb::Block::open(block.clone())
            .map(Arc::new)
            .and_then(|block| Ok((block.content_ranges()?, block.gap_notes()?)))
            .map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))?,
        Signal::Logs | Signal::Traces => (Arc::new(rows::Block::open(block.clone())?).content_ranges()?, Vec::new()),
    };
    content.push(block.len()..block.len());
    content.sort_unstable_by_key(|range| range.start);
    let mut pieces = Vec::new();
    let mut end = 0;
    for range in content {
        pieces.extend((end < range.start).then_some(end..range.start));
        end = end.max(range.end);
    }
    let table = encode_table(block.len(), &pieces, &notes);
    let (length, crc) = ((table.len() as u32).to_le_bytes(), crc32fast::hash(&table).to_le_bytes());
    out.write_all(&[&START[..], &length, &table, &crc].concat())?;
    for piece in pieces {
        for offset in piece.clone().step_by(COPY_BYTES) {
            out.write_all(&block.read_range(offset, COPY_BYTES.min((piece.end - offset) as usize))?)?;
        }
    }
    notes.iter().try_for_each(|(_, note)| out.write_all(note))
}

fn encode_table(block_bytes: u64, pieces: &[Range<u64>], notes: &[(u64, Vec<u8>)]) -> Vec<u8> {
    let mut table = Vec::new();
    put_uvarint(&mut table, block_bytes);
    put_uvarint(&mut table, pieces.len() as u64);
    let mut end = 0;
    for piece in pieces {
        put_uvarint(&mut table, piece.start - end);
        put_uvarint(&mut table, piece.end - piece.start);
        end = piece.end;
    }
    for (subject, note) in notes {
        put_uvarint(&mut table, *subject);
        put_uvarint(&mut table, note.len() as u64);
        table.extend(crc32fast::hash(note).to_le_bytes());
    }
    table
}

/// Each piece's range in the block, and its offset in the outline.
type Pieces = Vec<(Range<u64>, u64)>;

/// A note's place in the outline.
#[derive(Debug)]
pub(crate) struct Note {
    /// Offset in the block of the table that it describes.
    subject: u64,
    offset: u64,
    len: u32,
    crc: u32,
}

/// Also returns the length of the block.
pub(crate) fn decode_table(table: &[u8]) -> Result<(u64, Pieces, Vec<Note>), codec::Error> {
    let mut r = Reader::new(table);
    let block_bytes = r.uvarint("block length")?;
    let mut pieces = Vec::new();
    let mut offset = (HEADER_BYTES + table.len() + 4) as u64;
    let mut end = 0u64;
    for _ in 0..r.count(2, "pieces count")? {
        let start = end.saturating_add(r.uvarint("gap")?);
        end = start.saturating_add(r.uvarint("piece length")?);
        if end > block_bytes.min(u64::MAX / 2) {
            return Err(codec::Error::Invalid { what: "piece of an outline", at: r.position() });
        }
        pieces.push((start..end, offset));
        offset += end - start;
    }
    let mut notes = Vec::new();
    while !r.is_empty() {
        let (subject, len) = (r.uvarint("subject of a note")?, r.uvarint_u32("note length")?);
        notes.push(Note { subject, offset, len, crc: r.u32("note checksum")? });
        offset = offset.saturating_add(u64::from(len));
    }
    Ok((block_bytes, pieces, notes))
}

/// A block's bytes: from its outline where that has them, and otherwise from its object.
#[derive(Debug)]
pub struct ColdFile {
    outline: Arc<dyn ReadAt>,
    /// `None` without access to the bucket.
    object: Option<Arc<dyn ReadAt>>,
    block_bytes: u64,
    pieces: Pieces,
    notes: Vec<Note>,
}

impl ColdFile {
    /// Reads only the outline.
    pub fn open(outline: Arc<dyn ReadAt>, object: Option<Arc<dyn ReadAt>>) -> io::Result<Self> {
        let invalid = |reason: &str| io::Error::new(io::ErrorKind::InvalidData, reason);
        let mut header = [0; HEADER_BYTES];
        outline.read_exact_at(&mut header, 0)?;
        let [start @ .., a, b, c, d] = header;
        if start != *START {
            return Err(invalid("the file is no outline"));
        }
        let table = outline.read_range(HEADER_BYTES as u64, u32::from_le_bytes([a, b, c, d]) as usize + 4)?;
        let (table, crc) = table.split_at(table.len() - 4);
        if crc32fast::hash(table).to_le_bytes() != crc {
            return Err(invalid("the checksum of the outline's table does not match"));
        }
        let (block_bytes, pieces, notes) = decode_table(table).map_err(|error| invalid(&error.to_string()))?;
        Ok(Self { outline, object, block_bytes, pieces, notes })
    }

    fn in_outline(&self, range: &Range<u64>) -> Option<u64> {
        let (piece, offset) = self.pieces.get(self.pieces.partition_point(|(piece, _)| piece.end < range.end))?;
        Some(offset + range.start.checked_sub(piece.start)?)
    }
}

impl ReadAt for ColdFile {
    fn len(&self) -> u64 {
        self.block_bytes
    }

    fn read_exact_at(&self, buf: &mut [u8], offset: u64) -> io::Result<()> {
        match (self.in_outline(&(offset..offset.saturating_add(buf.len() as u64))), &self.object) {
            (Some(offset), _) => self.outline.read_exact_at(buf, offset),
            (None, Some(object)) if may_wait() => object.read_exact_at(buf, offset),
            _ => Err(Unavailable("the block's content is only in the bucket".to_owned()).into()),
        }
    }

    fn read_ready(&self, offset: u64, len: usize) -> Option<Vec<u8>> {
        match self.in_outline(&(offset..offset.saturating_add(len as u64))) {
            Some(offset) => self.outline.read_ready(offset, len),
            None => self.object.as_ref()?.read_ready(offset, len),
        }
    }

    fn note(&self, subject: u64) -> Option<Vec<u8>> {
        let note = self.notes.iter().find(|note| note.subject == subject)?;
        self.outline.read_range(note.offset, note.len as usize).ok().filter(|bytes| crc32fast::hash(bytes) == note.crc)
    }

    fn is_cold(&self) -> bool {
        true
    }

    fn prefetch(&self, ranges: &[Range<u64>]) {
        if let Some(object) = self.object.as_ref().filter(|_| may_wait()) {
            object.prefetch(&Vec::from_iter(ranges.iter().filter(|range| self.in_outline(range).is_none()).cloned()));
        }
    }

    fn discard(&self, range: Range<u64>) -> bool {
        self.in_outline(&range).is_none() && self.object.as_ref().is_some_and(|object| object.discard(range))
    }
}
