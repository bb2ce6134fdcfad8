//! The table of texts in an index. Memory has the offset of every few symbols, and the texts stay in the file.
//!
//! ```text
//! length (4)  count (4)  { varint length, UTF-8 } ...  CRC-32C (4) of count and symbols
//! ```
use super::fault::Fault;
use super::paged::Paged;

/// Most offsets in memory. A larger table has more symbols between two of them.
const OFFSETS_MAX: u32 = 1 << 19;
/// Longest symbol that is read. The cluster refuses far shorter ones.
const SYMBOL_BYTES_MAX: u64 = 1 << 20;

pub(super) struct Symbols {
    file: Paged,
    count: u32,
    /// Symbols from one offset to the next.
    stride: u32,
    offsets: Vec<u64>,
    bytes: Vec<u8>,
}

impl Symbols {
    /// Checks the whole table at `start`.
    pub(super) fn open(mut file: Paged, start: u64) -> Result<Self, Fault> {
        let len = u64::from(file.u32(start)?);
        file.verify(start + 4, len)?;
        let count = file.u32(start + 4)?;
        let stride = count.div_ceil(OFFSETS_MAX).max(1);
        let (mut offset, end) = (start + 8, start + 4 + len);
        let mut offsets = Vec::new();
        for number in 0..count {
            if number % stride == 0 {
                offsets.push(offset);
            }
            let len = file.uvarint(&mut offset)?;
            offset = offset.checked_add(len).filter(|next| *next <= end).ok_or(Fault::Invalid("table of symbols"))?;
        }
        Ok(Self { file, count, stride, offsets, bytes: Vec::new() })
    }

    /// Appends a symbol to `out`.
    pub(super) fn get(&mut self, number: u64, out: &mut String) -> Result<(), Fault> {
        let number =
            u32::try_from(number).ok().filter(|number| *number < self.count).ok_or(Fault::Invalid("symbol"))?;
        let mut offset = self.offsets[(number / self.stride) as usize];
        for _ in 0..number % self.stride {
            let len = self.file.uvarint(&mut offset)?;
            offset = offset.saturating_add(len);
        }
        let len = self.file.uvarint(&mut offset)?;
        if len > SYMBOL_BYTES_MAX {
            return Err(Fault::Invalid("length of a label"));
        }
        self.file.read(offset, len, &mut self.bytes)?;
        out.push_str(str::from_utf8(&self.bytes).map_err(|_| Fault::Invalid("UTF-8 in a label"))?);
        Ok(())
    }
}
