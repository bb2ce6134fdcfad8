//! The ranges of time that Prometheus has deleted from the series of a block.
//!
//! The file has no order. If it is too large for memory, it is read again for each stretch of series.
//!
//! ```text
//! magic (4)  version (1)  { varint series, signed varint first time, signed varint last time } ...  CRC-32C (4) of the entries
//! ```
use std::fs::File;
use std::io;

use super::fault::Fault;
use super::paged::{CHECKSUM_BYTES, Paged, SEQUENTIAL_BYTES};

pub(super) const FORMAT: (u32, u8) = (0x0130_ba30, 1);
const HEADER_BYTES: u64 = 5;
/// Most tombstones in memory, of 24 bytes each. Tests use few, so that they need several stretches.
const STONES_MAX: usize = if cfg!(test) { 8 } else { 1 << 19 };

#[derive(Clone, Copy, Debug)]
pub(super) struct Stone {
    series: u64,
    first_ms: i64,
    last_ms: i64,
}

impl Stone {
    pub(super) fn covers(self, time_ms: i64) -> bool {
        (self.first_ms..=self.last_ms).contains(&time_ms)
    }
}

pub(super) struct Tombstones {
    /// `None` if the block has no such file.
    file: Option<Paged>,
    /// All tombstones of the series from the last one asked for to before `end`, by series.
    stones: Vec<Stone>,
    end: u64,
}

impl Tombstones {
    pub(super) fn open(file: io::Result<File>) -> Result<Self, Fault> {
        let mut file = match file {
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            file => Some(Paged::open(file?, FORMAT, SEQUENTIAL_BYTES)?),
        };
        if let Some(file) = &mut file {
            file.verify(HEADER_BYTES, file.len.checked_sub(HEADER_BYTES + CHECKSUM_BYTES).ok_or(Fault::Short)?)?;
        }
        Ok(Self { file, stones: Vec::new(), end: 0 })
    }

    /// The tombstones of a series. The ids must rise from call to call.
    pub(super) fn of_series(&mut self, id: u64) -> Result<&[Stone], Fault> {
        if id >= self.end {
            self.load(id)?;
        }
        let behind = &self.stones[self.stones.partition_point(|stone| stone.series < id)..];
        Ok(&behind[..behind.partition_point(|stone| stone.series == id)])
    }

    /// Reads the tombstones of as many series as fit, from `first` on.
    fn load(&mut self, first: u64) -> Result<(), Fault> {
        self.stones.clear();
        self.end = u64::MAX;
        let Some(file) = &mut self.file else { return Ok(()) };
        let signed = |coded: u64| (coded >> 1) as i64 ^ -((coded & 1) as i64);
        let mut offset = HEADER_BYTES;
        while offset < file.len - CHECKSUM_BYTES {
            let series = file.uvarint(&mut offset)?;
            let (first_ms, last_ms) = (signed(file.uvarint(&mut offset)?), signed(file.uvarint(&mut offset)?));
            if (first..self.end).contains(&series) {
                self.stones.push(Stone { series, first_ms, last_ms });
            }
            if self.stones.len() == STONES_MAX {
                self.end = self.stones.select_nth_unstable_by_key(STONES_MAX / 2, |stone| stone.series).1.series;
                self.stones.retain(|stone| stone.series < self.end);
            }
        }
        self.stones.sort_unstable_by_key(|stone| stone.series);
        if self.end > first { Ok(()) } else { Err(Fault::Invalid("number of tombstones for one series")) }
    }
}
