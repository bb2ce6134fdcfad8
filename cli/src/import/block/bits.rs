//! The numbers in a chunk of histograms. Bits follow each other from the highest one of a byte on.
use super::fault::Fault;

/// Widths of numbers, by the count of ones in front of them.
const WIDTHS: [u32; 9] = [0, 3, 6, 9, 12, 18, 25, 56, 64];

pub(super) struct Bits<'a> {
    bytes: &'a [u8],
    /// The lowest `count` bits come next.
    buffer: u128,
    count: u32,
}

impl<'a> Bits<'a> {
    pub(super) fn new(bytes: &'a [u8]) -> Self {
        Self { bytes, buffer: 0, count: 0 }
    }

    /// The next bits, at most 64.
    pub(super) fn take(&mut self, width: u32) -> Result<u64, Fault> {
        while self.count < width {
            let Some(byte) = self.bytes.split_off_first() else { return Err(Fault::Short) };
            self.buffer = self.buffer << 8 | u128::from(*byte);
            self.count += 8;
        }
        self.count -= width;
        Ok((self.buffer >> self.count & ((1 << width) - 1)) as u64)
    }

    pub(super) fn float(&mut self) -> Result<f64, Fault> {
        self.take(64).map(f64::from_bits)
    }

    pub(super) fn unsigned(&mut self) -> Result<u64, Fault> {
        let width = self.width()?;
        self.take(width)
    }

    /// A short number reaches one further into the positive numbers than two's complement does.
    pub(super) fn signed(&mut self) -> Result<i64, Fault> {
        let width = self.width()?;
        let number = self.take(width)? as i64;
        Ok(if (1..64).contains(&width) && number > 1 << (width - 1) { number - (1 << width) } else { number })
    }

    fn width(&mut self) -> Result<u32, Fault> {
        let mut ones = 0;
        while ones < WIDTHS.len() - 1 && self.take(1)? == 1 {
            ones += 1;
        }
        Ok(WIDTHS[ones])
    }
}

/// One number of each sample of a chunk.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Column {
    /// The last integer, or the bits of the last float.
    value: u64,
    /// For integers: the last difference.
    step: i64,
    /// For floats: the bits in which values differ, and the number of bits below them.
    width: u32,
    shift: u32,
}

impl Column {
    /// The first integer stands by itself, and the later ones as differences of differences.
    pub(super) fn integer(&mut self, bits: &mut Bits<'_>, is_first: bool) -> Result<i64, Fault> {
        if is_first {
            self.value = bits.signed()? as u64;
        } else {
            self.step = self.step.wrapping_add(bits.signed()?);
            self.value = self.value.wrapping_add_signed(self.step);
        }
        Ok(self.value as i64)
    }

    /// The same for a count, whose first value has no sign.
    pub(super) fn count(&mut self, bits: &mut Bits<'_>, is_first: bool) -> Result<u64, Fault> {
        self.value = if is_first { bits.unsigned()? } else { self.integer(bits, false)? as u64 };
        Ok(self.value)
    }

    /// The first float stands by itself, and the later ones as the bits that have changed.
    pub(super) fn float(&mut self, bits: &mut Bits<'_>, is_first: bool) -> Result<f64, Fault> {
        if is_first {
            self.value = bits.take(64)?;
        } else if bits.take(1)? == 1 {
            if bits.take(1)? == 1 {
                let leading = bits.take(5)? as u32;
                self.width = (bits.take(6)? as u32 + 63) % 64 + 1;
                self.shift = 64u32.checked_sub(leading + self.width).ok_or(Fault::Invalid("float"))?;
            }
            self.value ^= bits.take(self.width)? << self.shift;
        }
        Ok(f64::from_bits(self.value))
    }
}
