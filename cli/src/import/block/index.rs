//! The series of an index, version 2, from front to back. The postings are not needed for that.
//!
//! ```text
//! file    magic (4)  version (1)  symbols  series ...  other sections  six offsets of sections (8 each)  CRC-32C (4)
//! series  at a multiple of 16: varint length, labels and chunks, CRC-32C (4)
//! ```
use std::fs::File;

use trine_store::codec::Reader;

use super::fault::Fault;
use super::paged::{CHECKSUM_BYTES, Paged, SEQUENTIAL_BYTES};
use super::symbols::Symbols;
use crate::transfer::Range;
use crate::transfer::remote_write::Pairs;

pub(super) const FORMAT: (u32, u8) = (0xbaaa_d700, 2);
const CONTENTS_BYTES: u64 = 6 * 8;
const ALIGNMENT: u64 = 16;
const SYMBOL_CACHE_BYTES: u64 = 16 << 20;
/// Longest entry of a series. It has room for 100,000 chunks and more.
const ENTRY_BYTES_MAX: u64 = 2 << 20;
/// Most labels of a series, and their most bytes. The cluster refuses far fewer.
const LABELS_MAX: u64 = 10_000;
const LABEL_BYTES_MAX: usize = 1 << 20;

#[derive(Debug, Default)]
pub(super) struct Series {
    pub(super) offset: u64,
    pub(super) labels: Pairs,
    /// Times and reference of each chunk.
    pub(super) chunks: Vec<(Range, u64)>,
}

impl Series {
    /// The number by which tombstones name the series.
    pub(super) fn id(&self) -> u64 {
        self.offset / ALIGNMENT
    }
}

pub(super) enum Next {
    Series,
    /// Bytes without a series that can be read.
    Damage {
        from: u64,
        to: u64,
        fault: Fault,
    },
    End,
}

pub(super) struct Index {
    file: Paged,
    symbols: Symbols,
    /// Offsets of the section with the series, and of its next series.
    start: u64,
    end: u64,
    next: u64,
    entry: Vec<u8>,
}

impl Index {
    /// Opens an index at the series with the offset `from`, or at its first one.
    pub(super) fn open(index: File, from: u64) -> Result<Self, Fault> {
        let mut file = Paged::open(index.try_clone()?, FORMAT, SEQUENTIAL_BYTES)?;
        let contents = file.len.checked_sub(CONTENTS_BYTES + CHECKSUM_BYTES).ok_or(Fault::Short)?;
        file.verify(contents, CONTENTS_BYTES)?;
        let mut entry = Vec::new();
        file.read(contents, CONTENTS_BYTES, &mut entry)?;
        let sections: Vec<u64> = entry.as_chunks().0.iter().map(|bytes| u64::from_be_bytes(*bytes)).collect();
        if sections.iter().any(|offset| *offset > contents) {
            return Err(Fault::Invalid("table of contents"));
        }
        // An absent section has the offset 0.
        let end = sections[2..].iter().copied().filter(|offset| *offset >= sections[1]).min().unwrap_or(contents);
        let symbols = Symbols::open(Paged::open(index, FORMAT, SYMBOL_CACHE_BYTES)?, sections[0])?;
        let start = sections[1].next_multiple_of(ALIGNMENT);
        Ok(Self { file, symbols, start, end, next: start.max(from), entry })
    }

    /// Share of the series that have been read, from 0 to 1.
    pub(super) fn share(&self) -> f64 {
        (self.next - self.start) as f64 / self.end.saturating_sub(self.start).max(1) as f64
    }

    /// Reads the next series into `series`.
    pub(super) fn next(&mut self, series: &mut Series) -> Next {
        let from = self.next;
        if from >= self.end {
            return Next::End;
        }
        let fault = match self.read_entry(from) {
            Ok(next) => {
                self.next = next;
                series.offset = from;
                let Err(fault) = self.decode(series) else { return Next::Series };
                fault
            }
            // The length may be damaged, too. The next series is at the first place where a checksum fits.
            Err(fault) => {
                let mut places = (from + ALIGNMENT..self.end).step_by(ALIGNMENT as usize);
                self.next = places.find(|offset| self.read_entry(*offset).is_ok()).unwrap_or(self.end);
                fault
            }
        };
        Next::Damage { from, to: self.next, fault }
    }

    /// Reads and checks the entry at an offset. Returns the offset of the next one.
    fn read_entry(&mut self, mut offset: u64) -> Result<u64, Fault> {
        let len = self.file.uvarint(&mut offset)?;
        // Zeros would pass for an empty entry with its checksum.
        if len == 0 || len > ENTRY_BYTES_MAX || offset + len + CHECKSUM_BYTES > self.end {
            return Err(Fault::Invalid("length of a series"));
        }
        self.file.verify(offset, len)?;
        self.file.read(offset, len, &mut self.entry)?;
        Ok((offset + len + CHECKSUM_BYTES).next_multiple_of(ALIGNMENT))
    }

    fn decode(&mut self, series: &mut Series) -> Result<(), Fault> {
        let mut entry = Reader::new(&self.entry);
        series.labels.clear();
        let mut bytes = 0;
        for number in 0..entry.uvarint("labels")? {
            let (name, value) = series.labels.add();
            self.symbols.get(entry.uvarint("name")?, name)?;
            self.symbols.get(entry.uvarint("value")?, value)?;
            bytes += name.len() + value.len();
            if number >= LABELS_MAX || bytes > LABEL_BYTES_MAX {
                return Err(Fault::Invalid("size of the labels"));
            }
        }
        // Each chunk has its numbers as differences from those before.
        series.chunks.clear();
        for _ in 0..entry.uvarint("chunks")? {
            let before = series.chunks.last().copied();
            let start_ms = match before {
                None => entry.ivarint("start")?,
                Some((times, _)) => times.end_ms.wrapping_add_unsigned(entry.uvarint("start")?),
            };
            let end_ms = start_ms.saturating_add_unsigned(entry.uvarint("end")?);
            let reference = match before {
                None => entry.uvarint("reference")?,
                Some((_, reference)) => reference.wrapping_add_signed(entry.ivarint("reference")?),
            };
            series.chunks.push((Range { start_ms, end_ms }, reference));
        }
        Ok(())
    }
}
