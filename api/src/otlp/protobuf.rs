//! Export requests in protobuf, also those with texts that are not UTF-8.
//!
//! The generated messages refuse a whole request for one such text. Collectors do not look at texts, so clients send them.
//! Only a request that fails is copied with its texts mended. Good requests cost nothing more.
mod texts;

use trine_store::codec::{put_bytes, put_uvarint};

use self::texts::Kind;
pub(crate) use self::texts::{Export, Fields};
use crate::decode::budget::Held;
use crate::decode::wire::{Field, WireError, fields};
use crate::error::ApiError;
use crate::text::utf8::lossy;

/// Deepest message within a message, as in the generated decoders.
const DEPTH_MAX: usize = 100;

/// Reads a request. U+FFFD replaces bytes of texts that are not UTF-8.
pub(crate) fn decode<M: Export>(body: &[u8], held: &mut Held) -> Result<M, ApiError> {
    M::decode(body).or_else(|error| {
        let wrong = || ApiError::BadRequest(format!("proto: {error}"));
        held.grow(body.len())?;
        let mut mended = Vec::with_capacity(body.len());
        mend(body, &M::TEXTS, 0, &mut mended).map_err(|_| wrong())?;
        held.grow(mended.len().saturating_sub(body.len()))?;
        M::decode(mended.as_slice()).map_err(|_| wrong())
    })
}

/// Number of the messages within a request, at any depth. Only those that can hold a text count.
pub(super) fn count_messages<M: Export>(body: &[u8]) -> Result<usize, ApiError> {
    Ok(count(body, &M::TEXTS, 0)?)
}

fn count(message: &[u8], texts: &Fields, depth: usize) -> Result<usize, WireError> {
    if depth > DEPTH_MAX {
        return Err(WireError { message: "a message that is nested too deeply" });
    }
    let mut walk = fields(message, "ExportServiceRequest");
    let mut messages = 0;
    while let Some((number, field)) = walk.next_field()? {
        if let (Some(Kind::Message(texts)), Field::Bytes(inner)) = (texts.kind_of(number), field) {
            messages += 1 + count(inner, texts, depth + 1)?;
        }
    }
    Ok(messages)
}

/// Appends `message` to `out` with valid texts only.
fn mend(message: &[u8], texts: &Fields, depth: usize, out: &mut Vec<u8>) -> Result<(), WireError> {
    if depth > DEPTH_MAX {
        return Err(WireError { message: "a message that is nested too deeply" });
    }
    let mut walk = fields(message, "ExportServiceRequest");
    while let Some((number, field)) = walk.next_field()? {
        let mut tag = |wire_type: u64| put_uvarint(out, u64::from(number) << 3 | wire_type);
        match field {
            Field::Varint(value) => {
                tag(0);
                put_uvarint(out, value);
            }
            Field::Fixed64(value) => {
                tag(1);
                out.extend_from_slice(&value.to_le_bytes());
            }
            Field::Fixed32(value) => {
                tag(5);
                out.extend_from_slice(&value.to_le_bytes());
            }
            Field::Bytes(bytes) => {
                tag(2);
                match texts.kind_of(number) {
                    None => put_bytes(out, bytes),
                    Some(Kind::Text) => put_bytes(out, lossy(bytes).as_bytes()),
                    Some(Kind::Message(texts)) => {
                        let mut inner = Vec::with_capacity(bytes.len());
                        mend(bytes, texts, depth + 1, &mut inner)?;
                        put_bytes(out, &inner);
                    }
                }
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests;
