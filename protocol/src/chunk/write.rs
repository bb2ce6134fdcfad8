//! Writes the bits of a chunk, the highest of a byte first, in Prometheus' variable widths of numbers. The reader is
//! [`super::bits`]. Layout: `tsdb/docs/format/chunks.md` of Prometheus.
use super::bits::{CHANGE_WIDTHS, WIDTHS};

/// Bits appended one behind the other; the last byte is filled with zeros.
#[derive(Clone, Debug, Default)]
pub(super) struct BitWriter {
    bytes: Vec<u8>,
    /// Bits of the last byte that are not used yet.
    free: u32,
}

impl BitWriter {
    /// After whole bytes.
    pub(super) fn after(bytes: Vec<u8>) -> Self {
        Self { bytes, free: 0 }
    }

    pub(super) fn finish(self) -> Vec<u8> {
        self.bytes
    }

    /// The lowest `count` bits of `value`.
    pub(super) fn put(&mut self, value: u64, count: u32) {
        let mut left = count;
        while left > 0 {
            if self.free == 0 {
                self.bytes.push(0);
                self.free = 8;
            }
            let taken = left.min(self.free);
            let chunk = (value >> (left - taken)) & ((1u64 << taken) - 1);
            self.free -= taken;
            if let Some(last) = self.bytes.last_mut() {
                *last |= (chunk as u8) << self.free;
            }
            left -= taken;
        }
    }

    pub(super) fn put_byte(&mut self, byte: u8) {
        self.put(u64::from(byte), 8);
    }

    /// A float's 64 bits.
    pub(super) fn put_float(&mut self, value: f64) {
        self.put(value.to_bits(), 64);
    }

    /// `<varint>`, not aligned.
    pub(super) fn put_varint(&mut self, value: i64) {
        self.put_uvarint(((value << 1) ^ (value >> 63)) as u64);
    }

    /// `<uvarint>`, not aligned.
    pub(super) fn put_uvarint(&mut self, mut value: u64) {
        while value >= 0x80 {
            self.put_byte(value as u8 | 0x80);
            value >>= 7;
        }
        self.put_byte(value as u8);
    }

    /// `<varbit_int>`: as many bits as the number needs, behind a mark that says how many.
    pub(super) fn put_varbit_int(&mut self, value: i64) {
        self.put_signed(value, &WIDTHS);
    }

    /// `<varbit_uint>`.
    pub(super) fn put_varbit_uint(&mut self, value: u64) {
        self.put_varbit(value, &WIDTHS, |width| value < 1u64 << width);
    }

    /// A difference of differences of times in an XOR chunk.
    pub(super) fn put_change(&mut self, change: i64) {
        self.put_signed(change, &CHANGE_WIDTHS);
    }

    /// A short number reaches one further into the positive numbers than two's complement does.
    fn put_signed(&mut self, value: i64, widths: &[u32]) {
        self.put_varbit(value as u64, widths, |width| {
            (1 - (1i64 << (width - 1))..=1i64 << (width - 1)).contains(&value)
        });
    }

    /// Writes a one for each width that is passed, then a zero unless none is left, then the bits.
    fn put_varbit(&mut self, bits: u64, widths: &[u32], fits: impl Fn(u32) -> bool) {
        if bits == 0 {
            return self.put(0, 1);
        }
        let last = widths.len() - 1;
        let ones = (1..last).find(|ones| fits(widths[*ones])).unwrap_or(last);
        let zeros = u32::from(ones < last);
        self.put(u64::MAX << zeros, ones as u32 + zeros);
        self.put(bits, widths[ones]);
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::super::bits::Bits;
    use super::super::column::Column;
    use super::*;

    proptest! {
        #[test]
        fn numbers_come_back(ints: Vec<i64>, small in prop::collection::vec(-5000i64..5000, 0..50), floats: Vec<f64>) {
            let mut out = BitWriter::default();
            for v in ints.iter().chain(&small) {
                out.put_varbit_int(*v);
                out.put_varbit_uint(*v as u64);
                out.put_varint(*v);
            }
            let mut xor = Column::default();
            floats.iter().for_each(|v| xor.put_float(&mut out, *v));
            let bytes = out.finish();
            let mut r = Bits::of(&bytes);
            for v in ints.iter().chain(&small) {
                prop_assert_eq!((r.varbit_int(), r.varbit_uint(), r.varint_signed()), (Ok(*v), Ok(*v as u64), Ok(*v)));
            }
            let mut state = Column::default();
            for v in &floats {
                prop_assert_eq!(state.float(&mut r).unwrap().to_bits(), v.to_bits());
            }
        }
    }

    #[test]
    fn marks_are_as_the_format_says() {
        for (value, bits, count) in [
            (0i64, 0b0u64, 1),
            (4, 0b10_100, 5),
            (-3, 0b10_101, 5),
            (5, 0b110_000101, 9),
            (256, 0b1110_100000000, 13),
            (2048, 0b11110_100000000000, 17),
        ] {
            let mut out = BitWriter::default();
            out.put_varbit_int(value);
            let bytes = out.finish();
            assert_eq!(Bits::of(&bytes).take(count), Ok(bits), "{value}");
            assert_eq!(bytes.len(), count.div_ceil(8) as usize);
        }
    }
}
