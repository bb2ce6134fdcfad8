//! Bits of a chunk, the highest of a byte first, and the numbers in them. Layout: `tsdb/docs/format/chunks.md` of Prometheus.

/// A chunk that ends before its samples do, or says what no writer says.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a chunk of samples is damaged at bit {at}")]
pub struct Damaged {
    at: usize,
    /// The part that is invalid. `None` if the chunk ends early.
    pub invalid: Option<&'static str>,
}

/// Widths of `varbit` numbers, by the ones before them.
pub(super) const WIDTHS: [u32; 9] = [0, 3, 6, 9, 12, 18, 25, 56, 64];
/// The same for differences of differences of times in an XOR chunk.
pub(super) const CHANGE_WIDTHS: [u32; 5] = [0, 14, 17, 20, 64];

fn zigzag(coded: u64) -> i64 {
    (coded >> 1) as i64 ^ -((coded & 1) as i64)
}

/// A reader of bits.
#[derive(Debug)]
pub(super) struct Bits<'a> {
    bytes: &'a [u8],
    /// Bytes that have gone into the buffer.
    read: usize,
    /// The lowest `count` bits come next.
    buffer: u128,
    count: u32,
}

impl<'a> Bits<'a> {
    pub(super) fn of(bytes: &'a [u8]) -> Self {
        Self { bytes, read: 0, buffer: 0, count: 0 }
    }

    pub(super) fn invalid(&self, part: &'static str) -> Damaged {
        Damaged { at: self.read * 8 - self.count as usize, invalid: Some(part) }
    }

    /// The next bits, at most 64.
    #[inline(always)]
    pub(super) fn take(&mut self, width: u32) -> Result<u64, Damaged> {
        if self.count < width {
            self.refill(width)?;
        }
        self.count -= width;
        Ok((self.buffer >> self.count & ((1 << width) - 1)) as u64)
    }

    fn refill(&mut self, width: u32) -> Result<(), Damaged> {
        if let Some(word) = self.bytes[self.read..].first_chunk() {
            self.buffer = self.buffer << 64 | u128::from(u64::from_be_bytes(*word));
            self.read += 8;
            self.count += 64;
        }
        while self.count < width {
            let byte = self.bytes.get(self.read).ok_or(Damaged { at: self.read * 8, invalid: None })?;
            self.buffer = self.buffer << 8 | u128::from(*byte);
            self.read += 1;
            self.count += 8;
        }
        Ok(())
    }

    pub(super) fn float(&mut self) -> Result<f64, Damaged> {
        Ok(f64::from_bits(self.take(64)?))
    }

    pub(super) fn varint_signed(&mut self) -> Result<i64, Damaged> {
        Ok(zigzag(self.varint()?))
    }

    pub(super) fn varint(&mut self) -> Result<u64, Damaged> {
        let mut out = 0;
        for shift in (0..64).step_by(7) {
            let byte = self.take(8)?;
            out |= (byte & 0x7f) << shift;
            if byte & 0x80 == 0 {
                return Ok(out);
            }
        }
        Err(self.invalid("number"))
    }

    /// A difference of differences of times.
    pub(super) fn change(&mut self) -> Result<i64, Damaged> {
        let width = self.width(&CHANGE_WIDTHS)?;
        self.signed(width)
    }

    pub(super) fn varbit_int(&mut self) -> Result<i64, Damaged> {
        let width = self.width(&WIDTHS)?;
        self.signed(width)
    }

    pub(super) fn varbit_uint(&mut self) -> Result<u64, Damaged> {
        let width = self.width(&WIDTHS)?;
        self.take(width)
    }

    /// Reads a one for each width that is passed, then a zero unless none is left.
    fn width(&mut self, widths: &[u32]) -> Result<u32, Damaged> {
        for width in &widths[..widths.len() - 1] {
            if self.take(1)? == 0 {
                return Ok(*width);
            }
        }
        Ok(widths[widths.len() - 1])
    }

    fn signed(&mut self, width: u32) -> Result<i64, Damaged> {
        let bits = self.take(width)?;
        let is_negative = (1..64).contains(&width) && bits > 1 << (width - 1);
        Ok(if is_negative { (bits as i64).wrapping_sub(1 << width) } else { bits as i64 })
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::super::write::BitWriter;
    use super::*;

    /// Numbers written one behind the other.
    #[derive(Debug, Default)]
    pub(in crate::chunk) struct Written(BitWriter);

    impl Written {
        pub(in crate::chunk) fn bits(&mut self, value: u64, width: u32) -> &mut Self {
            self.0.put(value, width);
            self
        }

        pub(in crate::chunk) fn float(&mut self, value: f64) -> &mut Self {
            self.0.put_float(value);
            self
        }

        pub(in crate::chunk) fn uint(&mut self, value: u64) -> &mut Self {
            self.0.put_varbit_uint(value);
            self
        }

        pub(in crate::chunk) fn int(&mut self, value: i64) -> &mut Self {
            self.0.put_varbit_int(value);
            self
        }

        pub(in crate::chunk) fn bytes(&self) -> Vec<u8> {
            self.0.clone().finish()
        }
    }

    #[test]
    fn numbers_of_all_widths_come_back() {
        for value in [0, 4, -3, 5, 256, i64::MIN, i64::MAX, -1, 1 << 55] {
            assert_eq!(Bits::of(&Written::default().int(value).bytes()).varbit_int(), Ok(value));
        }
        for value in [0, 7, 8, 1 << 20, u64::MAX] {
            assert_eq!(Bits::of(&Written::default().uint(value).bytes()).varbit_uint(), Ok(value));
        }
    }
}
