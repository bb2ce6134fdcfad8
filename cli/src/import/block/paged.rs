//! A file that is read by range through a cache of a fixed size. Every range is checked against the size of the file.
use std::fs::File;
use std::os::unix::fs::FileExt;

use super::fault::Fault;

const PAGE_BYTES: u64 = 8 << 10;
/// Cache for a file that is read from front to back.
pub(super) const SEQUENTIAL_BYTES: u64 = 256 << 10;
pub(super) const CHECKSUM_BYTES: u64 = 4;

pub(super) struct Paged {
    file: File,
    pub(super) len: u64,
    /// Number and bytes of pages. Each page has one slot that it may take.
    slots: Vec<(Option<u64>, Vec<u8>)>,
}

impl Paged {
    /// Opens a file that begins with a magic number and a version.
    pub(super) fn open(file: File, (magic, known): (u32, u8), cache_bytes: u64) -> Result<Self, Fault> {
        let len = file.metadata()?.len();
        let slots = vec![Default::default(); cache_bytes.min(len).div_ceil(PAGE_BYTES).max(1) as usize];
        let mut paged = Self { file, len, slots };
        if paged.u32(0)? != magic {
            return Err(Fault::Magic);
        }
        match paged.rest_of_page(4)?[0] {
            found if found == known => Ok(paged),
            found => Err(Fault::Version { found, known }),
        }
    }

    /// Replaces `out` by a range. The caller limits `len`.
    pub(super) fn read(&mut self, offset: u64, len: u64, out: &mut Vec<u8>) -> Result<(), Fault> {
        out.clear();
        self.pieces(offset, len, |piece| out.extend_from_slice(piece))
    }

    /// A number in big-endian order.
    pub(super) fn u32(&mut self, offset: u64) -> Result<u32, Fault> {
        let mut number = 0;
        self.pieces(offset, 4, |piece| {
            number = piece.iter().fold(number, |number, byte| number << 8 | u32::from(*byte))
        })?;
        Ok(number)
    }

    /// Reads a varint, and moves `offset` behind it.
    pub(super) fn uvarint(&mut self, offset: &mut u64) -> Result<u64, Fault> {
        let mut number = 0;
        for shift in (0..64).step_by(7) {
            let byte = self.rest_of_page(*offset)?[0];
            *offset += 1;
            number |= u64::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Ok(number);
            }
        }
        Err(Fault::Invalid("number"))
    }

    /// Compares a range with the CRC-32C that follows it.
    pub(super) fn verify(&mut self, offset: u64, len: u64) -> Result<(), Fault> {
        let mut crc = 0;
        self.pieces(offset, len, |piece| crc = crc32c::crc32c_append(crc, piece))?;
        if self.u32(offset + len)? == crc { Ok(()) } else { Err(Fault::Checksum) }
    }

    fn pieces(&mut self, mut offset: u64, len: u64, mut see: impl FnMut(&[u8])) -> Result<(), Fault> {
        let end = offset.checked_add(len).filter(|end| *end <= self.len).ok_or(Fault::Short)?;
        while offset < end {
            let page = self.rest_of_page(offset)?;
            let count = (end - offset).min(page.len() as u64);
            see(&page[..count as usize]);
            offset += count;
        }
        Ok(())
    }

    /// The bytes from an offset to the end of its page, at least one.
    fn rest_of_page(&mut self, offset: u64) -> Result<&[u8], Fault> {
        if offset >= self.len {
            return Err(Fault::Short);
        }
        let number = offset / PAGE_BYTES;
        let slot = (number % self.slots.len() as u64) as usize;
        let (held, bytes) = &mut self.slots[slot];
        if *held != Some(number) {
            *held = None;
            bytes.resize(PAGE_BYTES.min(self.len - number * PAGE_BYTES) as usize, 0);
            self.file.read_exact_at(bytes, number * PAGE_BYTES)?;
            *held = Some(number);
        }
        Ok(&bytes[(offset % PAGE_BYTES) as usize..])
    }
}
