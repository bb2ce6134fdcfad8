//! The fields of a protobuf message, read in place. Errors have the words of Prometheus' decoder.
use trine_store::codec::{self, Reader};

use crate::exposition::ParseError;

/// The content of a field.
#[derive(Clone, Copy)]
pub(super) enum Field<'a> {
    Varint(u64),
    Fixed64(u64),
    Bytes(&'a [u8]),
    Fixed32,
}

/// The fields of one message. It ends after its first error.
pub(super) struct Fields<'a> {
    reader: Reader<'a>,
    message: &'static str,
}

/// Walks the fields of `bytes`, with their numbers. `message` names the type in errors.
pub(super) fn fields<'a>(bytes: &'a [u8], message: &'static str) -> Fields<'a> {
    Fields { reader: Reader::new(bytes), message }
}

/// Walks the fields with one number.
pub(super) fn repeated<'a>(
    bytes: &'a [u8],
    message: &'static str,
    number: u64,
) -> impl Iterator<Item = Result<Field<'a>, ParseError>> {
    fields(bytes, message)
        .filter_map(move |read| read.map(|(found, field)| (found == number).then_some(field)).transpose())
}

impl<'a> Iterator for Fields<'a> {
    type Item = Result<(u64, Field<'a>), ParseError>;

    fn next(&mut self) -> Option<Self::Item> {
        (!self.reader.is_empty()).then(|| self.read().inspect_err(|_| self.reader = Reader::new(&[])))
    }
}

impl<'a> Fields<'a> {
    fn read(&mut self) -> Result<(u64, Field<'a>), ParseError> {
        let tag = self.reader.uvarint("tag").map_err(broken)?;
        let (number, message) = (tag >> 3, self.message);
        let field = match tag & 7 {
            4 => return Err(ParseError(format!("proto: {message}: wiretype end group for non-group"))),
            _ if number == 0 => return Err(ParseError(format!("proto: {message}: illegal tag 0 (wire type {tag})"))),
            0 => self.reader.uvarint("field").map(Field::Varint),
            1 => self.reader.u64("field").map(Field::Fixed64),
            2 => self.reader.bytes("field").map(Field::Bytes),
            5 => self.reader.u32("field").map(|_| Field::Fixed32),
            other => return Err(ParseError(format!("proto: illegal wireType {other}"))),
        };
        Ok((number, field.map_err(broken)?))
    }
}

/// Each method takes the name of the field for its error.
impl<'a> Field<'a> {
    pub(super) fn unsigned(self, name: &str) -> Result<u64, ParseError> {
        if let Self::Varint(value) = self { Ok(value) } else { Err(self.wrong_type(name)) }
    }

    pub(super) fn sint32(self, name: &str) -> Result<i32, ParseError> {
        Ok(zigzag(self.unsigned(name)? & u64::from(u32::MAX)) as i32)
    }

    pub(super) fn double(self, name: &str) -> Result<f64, ParseError> {
        if let Self::Fixed64(bits) = self { Ok(f64::from_bits(bits)) } else { Err(self.wrong_type(name)) }
    }

    pub(super) fn bytes(self, name: &str) -> Result<&'a [u8], ParseError> {
        if let Self::Bytes(bytes) = self { Ok(bytes) } else { Err(self.wrong_type(name)) }
    }

    /// Gives each number of a repeated `sint64` to `take`, packed or not.
    pub(super) fn each_sint64(
        self,
        name: &str,
        mut take: impl FnMut(i64) -> Result<(), ParseError>,
    ) -> Result<(), ParseError> {
        let Self::Bytes(packed) = self else { return take(zigzag(self.unsigned(name)?)) };
        let mut reader = Reader::new(packed);
        while !reader.is_empty() {
            take(zigzag(reader.uvarint("field").map_err(broken)?))?;
        }
        Ok(())
    }

    /// Gives each number of a repeated `double` to `take`, packed or not.
    pub(super) fn each_double(
        self,
        name: &str,
        mut take: impl FnMut(f64) -> Result<(), ParseError>,
    ) -> Result<(), ParseError> {
        let Self::Bytes(packed) = self else { return take(self.double(name)?) };
        let mut reader = Reader::new(packed);
        while !reader.is_empty() {
            take(f64::from_bits(reader.u64("field").map_err(broken)?))?;
        }
        Ok(())
    }

    /// Reads a `google.protobuf.Timestamp` as Unix ms.
    pub(super) fn time_ms(self, name: &str) -> Result<i64, ParseError> {
        let (mut seconds, mut nanos) = (0, 0);
        for field in fields(self.bytes(name)?, "Timestamp") {
            match field? {
                (1, field) => seconds = field.unsigned("Seconds")?.cast_signed(),
                (2, field) => nanos = field.unsigned("Nanos")? as i32,
                _ => {}
            }
        }
        Ok(seconds.saturating_mul(1000).saturating_add(i64::from(nanos / 1_000_000)))
    }

    fn wrong_type(self, name: &str) -> ParseError {
        let wire_type = match self {
            Self::Varint(_) => 0,
            Self::Fixed64(_) => 1,
            Self::Bytes(_) => 2,
            Self::Fixed32 => 5,
        };
        ParseError(format!("proto: wrong wireType = {wire_type} for field {name}"))
    }
}

/// Splits the first message off a page.
pub(super) fn delimited<'a>(page: &mut Reader<'a>) -> Result<&'a [u8], ParseError> {
    let available = page.remaining();
    let length = page.uvarint("length").ok().filter(|_| available - page.remaining() <= 5);
    let length = length.ok_or_else(|| ParseError("clientpb: invalid varint encountered".to_owned()))?;
    let needed = length + (available - page.remaining()) as u64;
    page.take(usize::try_from(length).unwrap_or(usize::MAX), "message").map_err(|_| {
        ParseError(format!(
            "clientpb: insufficient length of buffer, expected at least {needed} bytes, got {available} bytes"
        ))
    })
}

fn zigzag(value: u64) -> i64 {
    (value >> 1).cast_signed() ^ -(value & 1).cast_signed()
}

fn broken(why: codec::Error) -> ParseError {
    let is_cut = matches!(why, codec::Error::Truncated { .. });
    ParseError(if is_cut { "unexpected EOF" } else { "proto: integer overflow" }.to_owned())
}
