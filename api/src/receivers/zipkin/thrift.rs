//! Lists of spans of version 1 in Thrift: `zipkinCore.thrift`.
use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;

use super::convert::convert;
use super::old::{OldTag, modern};
use super::protobuf::address;
use super::{Annotation, Endpoint, Span};
use crate::error::ApiError;
use crate::ingest::refusals::Refusals;
use crate::receivers::Converted;
use crate::receivers::thrift::{Encoding, Kind, Reader};
use crate::text::utf8::lossy;

type Result<T> = std::result::Result<T, ApiError>;

pub(crate) fn from_thrift(body: &[u8]) -> Result<Converted> {
    let spans = Reader::new(body, Encoding::Binary).structures(span)?;
    Ok(convert(spans.into_iter().flatten(), Refusals::default()))
}

fn span(reader: &mut Reader<'_>) -> Result<Vec<Span>> {
    let (mut span, mut tags) = (Span::default(), Vec::new());
    let (mut low, mut high) = (0, 0);
    reader.structure(|r, id, kind| {
        match (id, kind) {
            (1, Kind::Int(_)) => low = r.integer(kind)?,
            (3, Kind::Bytes) => span.name = text(r)?,
            (4, Kind::Int(_)) => span.id = r.integer(kind)?.to_be_bytes().to_vec(),
            (5, Kind::Int(_)) => span.parent_id = r.integer(kind)?.to_be_bytes().to_vec(),
            (6, Kind::List) => span.annotations = r.structures(annotation)?,
            (8, Kind::List) => tags = r.structures(tag)?,
            (10, Kind::Int(_)) => span.start_us = micros(r, kind)?,
            (11, Kind::Int(_)) => span.duration_us = micros(r, kind)?,
            (12, Kind::Int(_)) => high = r.integer(kind)?,
            _ => return Ok(false),
        }
        Ok(true)
    })?;
    span.trace_id = [high.to_be_bytes(), low.to_be_bytes()].concat();
    Ok(modern(span, tags))
}

fn text(reader: &mut Reader<'_>) -> Result<String> {
    Ok(lossy(reader.bytes()?).into_owned())
}

fn micros(reader: &mut Reader<'_>, kind: Kind) -> Result<u64> {
    Ok(u64::try_from(reader.integer(kind)?).unwrap_or(0))
}

fn annotation(reader: &mut Reader<'_>) -> Result<Annotation> {
    let mut annotation = Annotation::default();
    reader.structure(|r, id, kind| {
        match (id, kind) {
            (1, Kind::Int(_)) => annotation.time_us = micros(r, kind)?,
            (2, Kind::Bytes) => annotation.value = text(r)?,
            (3, Kind::Struct) => annotation.host = endpoint(r)?,
            _ => return Ok(false),
        }
        Ok(true)
    })?;
    Ok(annotation)
}

fn tag(reader: &mut Reader<'_>) -> Result<OldTag> {
    let (mut tag, mut value, mut value_type) = (OldTag::default(), &[][..], 6);
    reader.structure(|r, id, kind| {
        match (id, kind) {
            (1, Kind::Bytes) => tag.key = text(r)?,
            (2, Kind::Bytes) => value = r.bytes()?,
            (3, Kind::Int(_)) => value_type = r.integer(kind)?,
            (4, Kind::Struct) => tag.host = endpoint(r)?,
            _ => return Ok(false),
        }
        Ok(true)
    })?;
    tag.value = value_text(value_type, value);
    Ok(tag)
}

/// The value of a tag by its type: BOOL, BYTES, I16, I32, I64, DOUBLE or STRING.
fn value_text(value_type: i64, value: &[u8]) -> String {
    let number = match (value_type, value) {
        (0, [flag]) => Some((*flag == 1).to_string()),
        (1, bytes) => Some(BASE64.encode(bytes)),
        (2, [a, b]) => Some(i16::from_be_bytes([*a, *b]).to_string()),
        (3, bytes) => bytes.try_into().ok().map(|bytes| i32::from_be_bytes(bytes).to_string()),
        (4, bytes) => bytes.try_into().ok().map(|bytes| i64::from_be_bytes(bytes).to_string()),
        (5, bytes) => bytes.try_into().ok().map(|bytes| f64::from_be_bytes(bytes).to_string()),
        _ => None,
    };
    number.unwrap_or_else(|| lossy(value).into_owned())
}

fn endpoint(reader: &mut Reader<'_>) -> Result<Endpoint> {
    let (mut endpoint, mut ipv4, mut ipv6) = (Endpoint::default(), [0; 4], &[][..]);
    reader.structure(|r, id, kind| {
        match (id, kind) {
            (1, Kind::Int(4)) => ipv4 = (r.integer(kind)? as i32).to_be_bytes(),
            (2, Kind::Int(2)) => endpoint.port = r.integer(kind)? as u16,
            (3, Kind::Bytes) => endpoint.service = text(r)?,
            (4, Kind::Bytes) => ipv6 = r.bytes()?,
            _ => return Ok(false),
        }
        Ok(true)
    })?;
    endpoint.address = address(&ipv4, ipv6);
    Ok(endpoint)
}
