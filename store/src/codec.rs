//! Bounds-checked reading and writing of little-endian integers, varints and length-prefixed bytes.
//!
//! Every decoder in this crate goes through [`Reader`], so that a hostile length is an [`Error`] and never a panic or a
//! huge allocation.
use std::num::NonZeroUsize;

/// Bytes of the longest varint.
const VARINT_BYTES_MAX: usize = 10;

/// Why bytes could not be decoded. `at` is the offset in the slice that was handed to [`Reader::new`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    #[error("truncated {what} at byte {at}")]
    Truncated { what: &'static str, at: usize },
    #[error("invalid {what} at byte {at}")]
    Invalid { what: &'static str, at: usize },
    #[error("unknown {what} {value} at byte {at}")]
    Unknown { what: &'static str, value: u64, at: usize },
}

/// Whether a checksum does not fit. A fuzzing build takes every one for right: no mutation would guess them.
pub(crate) fn crc_differs(found: u32, expected: u32) -> bool {
    found != expected && !cfg!(trine_fuzz)
}

/// Appends `v` as an LEB128 varint of 1 to 10 bytes.
#[inline]
pub fn put_uvarint(out: &mut Vec<u8>, mut v: u64) {
    while v >= 0x80 {
        out.push((v as u8) | 0x80);
        v >>= 7;
    }
    out.push(v as u8);
}

/// Bytes of `v` as [`put_uvarint`] writes it.
pub(crate) fn uvarint_len(v: u64) -> usize {
    (64 - (v | 1).leading_zeros() as usize).div_ceil(7)
}

/// Appends `v` zigzag-coded, so that small magnitudes of either sign are short.
#[inline]
pub fn put_ivarint(out: &mut Vec<u8>, v: i64) {
    put_uvarint(out, ((v << 1) ^ (v >> 63)) as u64);
}

/// Appends the length of `bytes` as a varint, then `bytes`.
#[inline]
pub fn put_bytes(out: &mut Vec<u8>, bytes: &[u8]) {
    put_uvarint(out, bytes.len() as u64);
    out.extend_from_slice(bytes);
}

/// Value and length of the varint at the start of `bytes`. `None` if it is truncated or has more than 64 bits.
///
/// Callers read short varints themselves. They are small enough to be inlined only while this function is not.
#[inline(never)]
pub fn leading_uvarint(bytes: &[u8]) -> Option<(u64, NonZeroUsize)> {
    // Times and durations differ in length from row to row, so a branch for each byte is often mispredicted.
    if let Some(word) = bytes.first_chunk().copied().map(u64::from_le_bytes)
        && let ends @ 1.. = !word & 0x8080_8080_8080_8080
    {
        let own = word & (ends ^ (ends - 1));
        let pairs = own & 0x007f_007f_007f_007f | (own & 0x7f00_7f00_7f00_7f00) >> 1;
        let quads = pairs & 0x0000_3fff_0000_3fff | (pairs & 0x3fff_0000_3fff_0000) >> 2;
        let value = quads & 0x0fff_ffff | (quads >> 32) << 28;
        return Some((value, NonZeroUsize::new(ends.trailing_zeros() as usize / 8 + 1)?));
    }
    let mut value = 0;
    for at in 0..VARINT_BYTES_MAX {
        let byte = *bytes.get(at)?;
        value |= u64::from(byte & 0x7f) << (7 * at);
        if byte < 0x80 {
            return (at + 1 < VARINT_BYTES_MAX || byte <= 1).then_some((value, NonZeroUsize::new(at + 1)?));
        }
    }
    None
}

/// A cursor over untrusted bytes.
#[derive(Clone, Debug)]
pub struct Reader<'a> {
    bytes: &'a [u8],
    at: usize,
}

impl<'a> Reader<'a> {
    pub fn new(bytes: &'a [u8]) -> Self {
        Self { bytes, at: 0 }
    }

    /// Offset of the next byte.
    pub fn position(&self) -> usize {
        self.at
    }

    /// Bytes not yet read.
    pub fn remaining(&self) -> usize {
        self.bytes.len() - self.at
    }

    pub fn is_empty(&self) -> bool {
        self.remaining() == 0
    }

    #[inline]
    pub fn take(&mut self, len: usize, what: &'static str) -> Result<&'a [u8], Error> {
        if len > self.remaining() {
            return Err(Error::Truncated { what, at: self.at });
        }
        let taken = &self.bytes[self.at..self.at + len];
        self.at += len;
        Ok(taken)
    }

    #[inline]
    pub fn u8(&mut self, what: &'static str) -> Result<u8, Error> {
        Ok(self.take(1, what)?[0])
    }

    pub fn u16(&mut self, what: &'static str) -> Result<u16, Error> {
        Ok(u16::from_le_bytes(self.array(what)?))
    }

    pub fn u32(&mut self, what: &'static str) -> Result<u32, Error> {
        Ok(u32::from_le_bytes(self.array(what)?))
    }

    #[inline]
    pub fn u64(&mut self, what: &'static str) -> Result<u64, Error> {
        Ok(u64::from_le_bytes(self.array(what)?))
    }

    pub fn u128(&mut self, what: &'static str) -> Result<u128, Error> {
        Ok(u128::from_le_bytes(self.array(what)?))
    }

    /// `N` bytes as an array.
    #[inline]
    pub fn array<const N: usize>(&mut self, what: &'static str) -> Result<[u8; N], Error> {
        let mut out = [0; N];
        out.copy_from_slice(self.take(N, what)?);
        Ok(out)
    }

    #[inline]
    pub fn uvarint(&mut self, what: &'static str) -> Result<u64, Error> {
        let rest = self.bytes.get(self.at..).unwrap_or_default();
        // Nearly all lengths and references have one byte or two.
        let (value, len) = match rest {
            [one @ 0..0x80, ..] => (u64::from(*one), 1),
            [low, high @ 0..0x80, ..] => (u64::from(low & 0x7f) | u64::from(*high) << 7, 2),
            _ => match leading_uvarint(rest) {
                Some((value, len)) => (value, len.get()),
                None if rest.len() < VARINT_BYTES_MAX => return Err(Error::Truncated { what, at: self.bytes.len() }),
                None => return Err(Error::Invalid { what, at: self.at }),
            },
        };
        self.at += len;
        Ok(value)
    }

    /// A varint that fits 32 bits.
    #[inline]
    pub fn uvarint_u32(&mut self, what: &'static str) -> Result<u32, Error> {
        let at = self.position();
        u32::try_from(self.uvarint(what)?).map_err(|_| Error::Invalid { what, at })
    }

    #[inline]
    pub fn ivarint(&mut self, what: &'static str) -> Result<i64, Error> {
        let v = self.uvarint(what)?;
        Ok(((v >> 1) as i64) ^ -((v & 1) as i64))
    }

    /// A count of things of at least `min_bytes` each: refused when that many cannot follow, so that callers may allocate.
    #[inline]
    pub fn count(&mut self, min_bytes: usize, what: &'static str) -> Result<usize, Error> {
        let at = self.at;
        let count = self.uvarint(what)?;
        match usize::try_from(count) {
            Ok(n) if n.saturating_mul(min_bytes.max(1)) <= self.remaining() => Ok(n),
            _ => Err(Error::Invalid { what, at }),
        }
    }

    /// Length-prefixed bytes.
    #[inline]
    pub fn bytes(&mut self, what: &'static str) -> Result<&'a [u8], Error> {
        let at = self.at;
        let len = self.uvarint(what)?;
        let len = usize::try_from(len).map_err(|_| Error::Invalid { what, at })?;
        self.take(len, what)
    }

    /// Length-prefixed UTF-8.
    pub fn str(&mut self, what: &'static str) -> Result<&'a str, Error> {
        let at = self.at;
        std::str::from_utf8(self.bytes(what)?).map_err(|_| Error::Invalid { what, at })
    }

    /// Checks and skips what [`Self::str`] reads. This is faster for ASCII.
    #[inline(always)]
    pub(crate) fn skip_str(&mut self, what: &'static str) -> Result<(), Error> {
        let at = self.at;
        let bytes = self.bytes(what)?;
        if bytes.is_ascii() || std::str::from_utf8(bytes).is_ok() { Ok(()) } else { Err(Error::Invalid { what, at }) }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn varints_come_back(
            u in prop_oneof![any::<u64>(), 0u64..1 << 15],
            i in prop_oneof![any::<i64>(), -(1i64 << 14)..1 << 14],
        ) {
            let mut out = Vec::new();
            put_uvarint(&mut out, u);
            put_ivarint(&mut out, i);
            let mut r = Reader::new(&out);
            prop_assert_eq!(r.uvarint("u").unwrap(), u);
            prop_assert_eq!(r.ivarint("i").unwrap(), i);
            prop_assert!(r.is_empty());
        }

        #[test]
        fn a_varint_of_each_length_ignores_the_bytes_behind_it(bits: u64, behind: [u8; 8], count in 0..=8usize) {
            for value in (0..64).map(|shift| bits >> shift) {
                let mut out = Vec::new();
                put_uvarint(&mut out, value);
                let len = NonZeroUsize::new(out.len()).unwrap();
                out.extend(&behind[..count]);
                prop_assert_eq!(leading_uvarint(&out), Some((value, len)));
            }
        }

        #[test]
        fn garbage_never_panics(bytes: Vec<u8>) {
            let mut r = Reader::new(&bytes);
            while !r.is_empty() {
                if r.clone().str("s").is_ok() && r.str("s").is_ok() { continue; }
                if r.ivarint("i").is_err() { break; }
            }
        }
    }

    #[test]
    fn hostile_lengths_are_errors() {
        let error = |bytes: &[u8]| Reader::new(bytes).uvarint("v").unwrap_err();
        (0..10).for_each(|at| assert_eq!(error(&[0xff; 9][..at]), Error::Truncated { what: "v", at }));
        for last in [2, 0x80, 0xff] {
            assert_eq!(error(&[&[0xff; 9][..], &[last]].concat()), Error::Invalid { what: "v", at: 0 });
        }
        assert!(Reader::new(&[0xff, 0xff, 0xff, 0xff, 0x0f, 1]).bytes("b").is_err());
        assert!(Reader::new(&[200, 1, 0]).count(2, "n").is_err());
    }
}
