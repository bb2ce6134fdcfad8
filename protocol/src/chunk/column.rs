//! One number of each sample of a chunk. The first stands by itself, and each later one depends on those before it.
use super::bits::{Bits, Damaged};
use super::write::BitWriter;

/// The state of a reader or writer between two samples.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Column {
    /// The last integer, or the bits of the last float.
    last: Option<u64>,
    /// For integers: the last difference.
    step: i64,
    /// For floats: the bits in which values differ, and the number of bits below them.
    width: u32,
    shift: u32,
}

impl Column {
    /// Later integers are differences of differences.
    pub(super) fn integer(&mut self, bits: &mut Bits<'_>) -> Result<i64, Damaged> {
        let mut value = bits.varbit_int()?;
        if let Some(last) = self.last {
            self.step = self.step.wrapping_add(value);
            value = self.step.wrapping_add_unsigned(last);
        }
        self.last = Some(value as u64);
        Ok(value)
    }

    pub(super) fn put_integer(&mut self, out: &mut BitWriter, value: i64) {
        let Some(last) = self.last.replace(value as u64) else { return out.put_varbit_int(value) };
        let step = value.wrapping_sub_unsigned(last);
        out.put_varbit_int(step.wrapping_sub(self.step));
        self.step = step;
    }

    /// An integer whose first value has no sign.
    pub(super) fn count(&mut self, bits: &mut Bits<'_>) -> Result<u64, Damaged> {
        Ok(if self.last.is_some() { self.integer(bits)? as u64 } else { *self.last.insert(bits.varbit_uint()?) })
    }

    pub(super) fn put_count(&mut self, out: &mut BitWriter, count: u64) {
        match self.last {
            Some(_) => self.put_integer(out, count as i64),
            None => out.put_varbit_uint(*self.last.insert(count)),
        }
    }

    /// Later floats are the bits that have changed.
    pub(super) fn float(&mut self, bits: &mut Bits<'_>) -> Result<f64, Damaged> {
        let Some(last) = &mut self.last else { return Ok(f64::from_bits(*self.last.insert(bits.take(64)?))) };
        if bits.take(1)? == 1 {
            if bits.take(1)? == 1 {
                let leading = bits.take(5)? as u32;
                // Zero stands for 64.
                self.width = (bits.take(6)? as u32 + 63) % 64 + 1;
                self.shift = 64u32.checked_sub(leading + self.width).ok_or(bits.invalid("float"))?;
            }
            *last ^= bits.take(self.width)? << self.shift;
        }
        Ok(f64::from_bits(*last))
    }

    pub(super) fn put_float(&mut self, out: &mut BitWriter, value: f64) {
        let Some(last) = self.last.replace(value.to_bits()) else { return out.put_float(value) };
        let changed = value.to_bits() ^ last;
        if changed == 0 {
            return out.put(0, 1);
        }
        let (leading, trailing) = (changed.leading_zeros().min(31), changed.trailing_zeros());
        if leading + self.width + self.shift >= 64 && trailing >= self.shift {
            out.put(0b10, 2);
        } else {
            (self.width, self.shift) = (64 - leading - trailing, trailing);
            out.put(0b11, 2);
            out.put(leading.into(), 5);
            out.put(self.width.into(), 6);
        }
        out.put(changed >> self.shift, self.width);
    }
}
