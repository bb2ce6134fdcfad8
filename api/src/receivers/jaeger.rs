//! Spans of Jaeger's clients and agents: <https://github.com/jaegertracing/jaeger-idl>.
mod convert;
mod model;
mod thrift;

use prost::Message;

use self::convert::convert;
use super::Converted;
use super::thrift::{Encoding, Reader};
use crate::error::ApiError;

/// A `PostSpansRequest`.
pub(crate) fn from_protobuf(message: &[u8]) -> Result<Converted, ApiError> {
    let request = model::PostSpansRequest::decode(message)
        .map_err(|error| ApiError::BadRequest(format!("no PostSpansRequest: {error}")))?;
    Ok(convert(request.batch.unwrap_or_default()))
}

/// A batch as the body of a request.
pub(crate) fn from_thrift(body: &[u8]) -> Result<Converted, ApiError> {
    Ok(convert(thrift::batch(&mut Reader::new(body, Encoding::Binary))?))
}

/// A packet that calls the agent's method `emitBatch`.
pub(crate) fn from_packet(packet: &[u8], encoding: Encoding) -> Result<Converted, ApiError> {
    let mut reader = Reader::new(packet, encoding);
    let method = reader.call()?;
    if method != b"emitBatch" {
        let method = crate::text::utf8::lossy(method);
        return Err(ApiError::BadRequest(format!("the agent has no method {method:?}, only emitBatch")));
    }
    Ok(convert(thrift::arguments(&mut reader)?))
}

#[cfg(test)]
mod tests;
