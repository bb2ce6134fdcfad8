//! Apache Thrift's binary and compact protocols, as clients of Jaeger and Zipkin write them.
//!
//! <https://github.com/apache/thrift/tree/master/doc/specs>. Thrift's own library takes memory for a length before it looks
//! at the bytes that are there, so a packet of some bytes could ask for 2 GiB. This reader only borrows from the message.
use super::MESSAGE_BYTES;
use crate::error::ApiError;

type Result<T> = std::result::Result<T, ApiError>;

/// Deepest nesting; spans need 5.
const DEPTH_MAX: u32 = 32;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Encoding {
    Binary,
    Compact,
}

/// Type of a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Bool,
    /// By its bytes in the binary protocol.
    Int(usize),
    Double,
    Bytes,
    Struct,
    Map,
    /// A set is written like a list.
    List,
    Uuid,
}

impl Kind {
    fn of(code: u8, encoding: Encoding) -> Option<Self> {
        Some(match (encoding, code) {
            (Encoding::Binary, 2) | (Encoding::Compact, 1 | 2) => Self::Bool,
            (Encoding::Binary | Encoding::Compact, 3) => Self::Int(1),
            (Encoding::Binary, 6) | (Encoding::Compact, 4) => Self::Int(2),
            (Encoding::Binary, 8) | (Encoding::Compact, 5) => Self::Int(4),
            (Encoding::Binary, 10) | (Encoding::Compact, 6) => Self::Int(8),
            (Encoding::Binary, 4) | (Encoding::Compact, 7) => Self::Double,
            (Encoding::Binary, 11) | (Encoding::Compact, 8) => Self::Bytes,
            (Encoding::Binary | Encoding::Compact, 12) => Self::Struct,
            (Encoding::Binary, 13) | (Encoding::Compact, 11) => Self::Map,
            (Encoding::Binary, 14 | 15) | (Encoding::Compact, 9 | 10) => Self::List,
            (Encoding::Binary, 16) | (Encoding::Compact, 13) => Self::Uuid,
            _ => return None,
        })
    }
}

/// A message that is read from its beginning.
#[derive(Clone, Debug)]
pub(super) struct Reader<'a> {
    rest: &'a [u8],
    len: usize,
    encoding: Encoding,
    depth: u32,
    /// Structures read so far.
    structs: usize,
    /// Value of the current field, if it is a boolean of the compact protocol.
    flag: Option<bool>,
    /// Reason of the last error, as a label of a metric.
    pub(super) flaw: &'static str,
}

impl<'a> Reader<'a> {
    pub(super) fn new(bytes: &'a [u8], encoding: Encoding) -> Self {
        Self { rest: bytes, len: bytes.len(), encoding, depth: 0, structs: 0, flag: None, flaw: "not_thrift" }
    }

    fn bad(&self, what: &str) -> ApiError {
        ApiError::BadRequest(format!("thrift: {what} at byte {} of {}", self.len - self.rest.len(), self.len))
    }

    fn beyond_the_end(&mut self, what: &str) -> ApiError {
        self.flaw = "truncated";
        self.bad(what)
    }

    fn take(&mut self, len: usize) -> Result<&'a [u8]> {
        let Some((taken, rest)) = self.rest.split_at_checked(len) else {
            return Err(self.beyond_the_end("a length beyond the end of the message"));
        };
        self.rest = rest;
        Ok(taken)
    }

    fn byte(&mut self) -> Result<u8> {
        Ok(self.take(1)?[0])
    }

    fn big_endian(&mut self, width: usize) -> Result<i64> {
        let bytes = self.take(width)?;
        let first = if bytes.first().is_some_and(|byte| *byte >= 0x80) { -1 } else { 0 };
        Ok(bytes.iter().fold(first, |value, byte| value << 8 | i64::from(*byte)))
    }

    fn varint(&mut self) -> Result<u64> {
        let mut value = 0;
        for shift in (0..64).step_by(7) {
            let byte = self.byte()?;
            value |= u64::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Ok(value);
            }
        }
        Err(self.bad("a number of more than 64 bits"))
    }

    fn zigzag(&mut self) -> Result<i64> {
        let value = self.varint()?;
        Ok((value >> 1) as i64 ^ -((value & 1) as i64))
    }

    /// An integer of a kind.
    pub(super) fn integer(&mut self, kind: Kind) -> Result<i64> {
        match (self.encoding, kind) {
            (Encoding::Binary, Kind::Int(width)) => self.big_endian(width),
            (Encoding::Compact, Kind::Int(1)) => self.big_endian(1),
            (Encoding::Compact, Kind::Int(_)) => self.zigzag(),
            _ => Err(self.bad("no integer")),
        }
    }

    pub(super) fn boolean(&mut self) -> Result<bool> {
        match self.flag.take() {
            Some(flag) => Ok(flag),
            None => Ok(self.byte()? == 1),
        }
    }

    pub(super) fn double(&mut self) -> Result<f64> {
        let mut bytes: [u8; 8] = self.take(8)?.try_into().map_err(|_| self.bad("no number"))?;
        if self.encoding == Encoding::Binary {
            bytes.reverse();
        }
        Ok(f64::from_le_bytes(bytes))
    }

    fn length(&mut self) -> Result<usize> {
        let length = match self.encoding {
            Encoding::Binary => self.big_endian(4)?,
            Encoding::Compact => i64::try_from(self.varint()?).unwrap_or(-1),
        };
        usize::try_from(length).map_err(|_| self.bad("a negative length"))
    }

    /// Text or bytes.
    pub(super) fn bytes(&mut self) -> Result<&'a [u8]> {
        let length = self.length()?;
        self.take(length)
    }

    fn kind(&mut self, code: u8) -> Result<Kind> {
        Kind::of(code, self.encoding).ok_or_else(|| self.bad(&format!("the unknown type {code}")))
    }

    /// Number and kind of a structure's next field. `last` is the number of the one before.
    fn field(&mut self, last: &mut i16) -> Result<Option<(i16, Kind)>> {
        let head = self.byte()?;
        if head == 0 {
            return Ok(None);
        }
        if self.encoding == Encoding::Binary {
            let kind = self.kind(head)?;
            *last = self.big_endian(2)? as i16;
            return Ok(Some((*last, kind)));
        }
        let (step, code) = (i16::from(head >> 4), head & 0xf);
        *last = if step == 0 { self.zigzag()? as i16 } else { last.wrapping_add(step) };
        let kind = self.kind(code)?;
        self.flag = (kind == Kind::Bool).then_some(code == 1);
        Ok(Some((*last, kind)))
    }

    fn enter(&mut self) -> Result<()> {
        self.depth += 1;
        if self.depth > DEPTH_MAX {
            self.flaw = "too_deep";
            return Err(self.bad("too many nested values"));
        }
        Ok(())
    }

    /// Reads a structure. `take` reads the value of a field, or returns `false` for one that it does not know.
    pub(super) fn structure(&mut self, mut take: impl FnMut(&mut Self, i16, Kind) -> Result<bool>) -> Result<()> {
        self.enter()?;
        self.structs += 1;
        let mut last = 0;
        while let Some((number, kind)) = self.field(&mut last)? {
            if !take(self, number, kind)? {
                self.skip(kind)?;
            }
            self.flag = None;
        }
        self.depth -= 1;
        Ok(())
    }

    fn list(&mut self, mut take: impl FnMut(&mut Self, Kind) -> Result<()>) -> Result<()> {
        self.enter()?;
        let head = self.byte()?;
        let (kind, count) = match self.encoding {
            Encoding::Binary => (head, self.length()?),
            Encoding::Compact if head >> 4 == 15 => (head & 0xf, self.length()?),
            Encoding::Compact => (head & 0xf, usize::from(head >> 4)),
        };
        // Lists of clients without items may have no type.
        if count > 0 {
            let kind = self.kind(kind)?;
            if count > self.rest.len() {
                return Err(self.beyond_the_end("more items than bytes"));
            }
            for _ in 0..count {
                take(self, kind)?;
            }
        }
        self.depth -= 1;
        Ok(())
    }

    /// Reads a list of structures with `take`, which reads one.
    pub(super) fn structures<T>(&mut self, mut take: impl FnMut(&mut Self) -> Result<T>) -> Result<Vec<T>> {
        let mut found = Vec::new();
        self.list(|reader, kind| match kind {
            Kind::Struct => {
                found.push(take(reader)?);
                Ok(())
            }
            _ => Err(reader.bad("a list of other things than structures")),
        })?;
        Ok(found)
    }

    fn skip(&mut self, kind: Kind) -> Result<()> {
        match kind {
            Kind::Bool => self.boolean().map(drop),
            Kind::Int(_) => self.integer(kind).map(drop),
            Kind::Double => self.take(8).map(drop),
            Kind::Uuid => self.take(16).map(drop),
            Kind::Bytes => self.bytes().map(drop),
            Kind::Struct => self.structure(|_, _, _| Ok(false)),
            Kind::List => self.list(Self::skip),
            Kind::Map => self.skip_map(),
        }
    }

    fn skip_map(&mut self) -> Result<()> {
        self.enter()?;
        let (key, value, count) = match self.encoding {
            Encoding::Binary => (self.byte()?, self.byte()?, self.length()?),
            Encoding::Compact => match self.length()? {
                0 => (0, 0, 0),
                count => {
                    let kinds = self.byte()?;
                    (kinds >> 4, kinds & 0xf, count)
                }
            },
        };
        if count > self.rest.len() {
            return Err(self.beyond_the_end("more items than bytes"));
        }
        for _ in 0..count {
            for code in [key, value] {
                let kind = self.kind(code)?;
                self.skip(kind)?;
            }
        }
        self.depth -= 1;
        Ok(())
    }

    /// Estimate of what the next value takes once it is decoded. Fails if it is not whole.
    pub(super) fn weigh(&mut self, kind: Kind) -> Result<usize> {
        let mut ahead = self.clone();
        ahead.skip(kind).inspect_err(|_| self.flaw = ahead.flaw)?;
        Ok(2 * self.len + ahead.structs.saturating_mul(MESSAGE_BYTES))
    }

    /// Name of the method that a message calls. Its arguments follow as a structure.
    pub(super) fn call(&mut self) -> Result<&'a [u8]> {
        if self.encoding == Encoding::Compact {
            if self.byte()? != 0x82 || self.byte()? & 0x1f != 1 {
                return Err(self.bad("no message of the compact protocol"));
            }
            self.varint()?;
            return self.bytes();
        }
        let head = self.big_endian(4)?;
        // Older clients begin with the name, which the type follows.
        let name = match usize::try_from(head) {
            Ok(length) => {
                let name = self.take(length)?;
                self.take(1)?;
                name
            }
            Err(_) if head as u32 >> 16 == 0x8001 => self.bytes()?,
            Err(_) => return Err(self.bad("no message of the binary protocol")),
        };
        self.take(4)?;
        Ok(name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_protocols_give_the_same_values() {
        // {1: -2 (i32), 2: true, 3: 1.5, 20: ["ab"] as a list of texts, 21: {} }
        let binary = b"\x08\0\x01\xff\xff\xff\xfe\x02\0\x02\x01\x04\0\x03\x3f\xf8\0\0\0\0\0\0\x0f\0\x14\x0b\0\0\0\x01\0\0\0\x02ab\x0c\0\x15\0\0";
        let compact = b"\x15\x03\x11\x17\0\0\0\0\0\0\xf8\x3f\x09\x28\x18\x02ab\x1c\0\0";
        for (bytes, encoding) in [(&binary[..], Encoding::Binary), (&compact[..], Encoding::Compact)] {
            let mut reader = Reader::new(bytes, encoding);
            assert_eq!(reader.weigh(Kind::Struct).unwrap(), 2 * bytes.len() + 2 * MESSAGE_BYTES);
            let (mut number, mut flag, mut fraction, mut texts) = (0, false, 0.0, Vec::new());
            reader
                .structure(|r, id, kind| {
                    match (id, kind) {
                        (1, Kind::Int(4)) => number = r.integer(kind)?,
                        (2, Kind::Bool) => flag = r.boolean()?,
                        (3, Kind::Double) => fraction = r.double()?,
                        (20, Kind::List) => r.list(|r, _| {
                            texts.push(r.bytes()?.to_vec());
                            Ok(())
                        })?,
                        _ => return Ok(false),
                    }
                    Ok(true)
                })
                .unwrap();
            assert_eq!((number, flag, fraction, &texts[..]), (-2, true, 1.5, &[b"ab".to_vec()][..]), "{encoding:?}");
            assert!(reader.rest.is_empty());
            for len in 0..bytes.len() {
                assert!(Reader::new(&bytes[..len], encoding).weigh(Kind::Struct).is_err(), "{encoding:?} {len}");
            }
        }
    }

    #[test]
    fn lengths_counts_and_nesting_have_bounds() {
        let nested: Vec<u8> = [0x0c, 0, 1].repeat(100_000);
        let compact_nested = [0x1c].repeat(100_000);
        for (bytes, encoding, part) in [
            (&b"\x0b\0\x01\x7f\xff\xff\xffx"[..], Encoding::Binary, "beyond the end"),
            (b"\x0b\0\x01\xff\xff\xff\xffx", Encoding::Binary, "negative length"),
            (b"\x0f\0\x01\x0c\x7f\xff\xff\xff\0", Encoding::Binary, "more items than bytes"),
            (b"\x0d\0\x01\x0b\x0b\x7f\xff\xff\xff", Encoding::Binary, "more items than bytes"),
            (b"\x7f\0\x01", Encoding::Binary, "unknown type 127 at byte 1 of 3"),
            (&nested, Encoding::Binary, "too many nested"),
            (b"\x18\xff\xff\xff\xff\x0f", Encoding::Compact, "beyond the end"),
            (b"\x16\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff", Encoding::Compact, "more than 64 bits"),
            (b"\x19\xfc\xff\xff\xff\xff\x0f", Encoding::Compact, "more items than bytes"),
            (&compact_nested, Encoding::Compact, "too many nested"),
        ] {
            let error = Reader::new(bytes, encoding).weigh(Kind::Struct).unwrap_err().to_string();
            assert!(error.contains(part), "{error}");
        }
    }
}
