//! Export requests for a relay: see [`crate::request::relay`].
use bytes::Bytes;
use http::HeaderMap;
use opentelemetry_proto::tonic::collector::logs::v1::ExportLogsServiceRequest;
use opentelemetry_proto::tonic::collector::metrics::v1::ExportMetricsServiceRequest;
use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
use trine_store::model::Signal;

use super::http::{family_of, is_json, media_type};
use super::json::Decoded;
use super::pieces::Pieces;
use super::response::{Rejected, success};
use super::{grpc, json_logs, json_metrics, json_trace, protobuf, weigh};
use crate::error::{ApiError, Family};
use crate::ingest::refusals::{Partial, Refusals};
use crate::request::relay::{Received, Relayed};

/// Bytes of records that are decoded together.
const PIECE_BYTES: usize = 256 << 10;
/// Estimate of the memory of a decoded message below the level of records, such as an attribute.
const INNER_MESSAGE_BYTES: usize = 64;

/// A part of a request, which is a request by itself.
#[derive(Debug)]
pub enum Export {
    Logs(ExportLogsServiceRequest),
    Metrics(ExportMetricsServiceRequest),
    Traces(ExportTraceServiceRequest),
}

/// Protocol below an export request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Transport {
    Grpc,
    Http,
}

impl Transport {
    /// The words for errors of a request with these headers.
    pub fn family(self, headers: &HeaderMap) -> Family {
        match self {
            Self::Grpc => Family::Grpc,
            Self::Http => family_of(headers),
        }
    }
}

/// Reads a request part by part. After an error, the parts that were handed over must be forgotten.
pub fn read_export(
    request: &mut Received,
    transport: Transport,
    signal: Signal,
    take: &mut dyn FnMut(Export),
) -> Result<Relayed, ApiError> {
    let (body, json) = open(request, transport)?;
    let (refusals, facts) = match signal {
        Signal::Logs => {
            let read = parts(request, body, json, json_logs::decode, |part| take(Export::Logs(part)));
            (read?, Rejected::LogRecords)
        }
        Signal::Metrics => {
            let read = parts(request, body, json, json_metrics::decode, |part| take(Export::Metrics(part)));
            (read?, Rejected::DataPoints)
        }
        Signal::Traces => {
            let read = parts(request, body, json, json_trace::decode, |part| take(Export::Traces(part)));
            (read?, Rejected::Spans)
        }
    };
    let (refused, reason) = (refusals.facts, refusals.texts.first().cloned());
    let partial = Partial::new(refusals);
    let answer = match transport {
        Transport::Grpc => grpc::exported(partial)?,
        Transport::Http => success(json, facts, Some(partial)),
    };
    Ok(Relayed { answer, refused, reason })
}

/// The body without frame and compression, and `true` if it is JSON.
fn open(request: &mut Received, transport: Transport) -> Result<(Bytes, bool), ApiError> {
    if transport == Transport::Http {
        let Some(json) = is_json(&request.headers) else {
            return Err(ApiError::UnsupportedMedia(format!(
                "unsupported media type {:?}, supported: [application/json, application/x-protobuf]",
                media_type(&request.headers)
            )));
        };
        return Ok((request.content()?, json));
    }
    let body = std::mem::take(&mut request.body);
    let message = grpc::message_of(&request.headers, body, request.bytes_max, &mut request.held)?;
    request.charge_copies(message.len())?;
    Ok((message, false))
}

fn parts<M: protobuf::Export>(
    request: &mut Received,
    body: Bytes,
    json: bool,
    from_json: fn(&[u8]) -> Decoded<M>,
    mut take: impl FnMut(M),
) -> Result<Refusals, ApiError> {
    if json {
        let mut held = request.held.beside();
        held.grow(weigh::json_bytes(&body))?;
        let (whole, refusals) = from_json(&body)?;
        take(whole);
        return Ok(refusals);
    }
    let pieces = Pieces::with_sizes(body, PIECE_BYTES, PIECE_BYTES, &mut request.held)?;
    for piece in pieces.iter() {
        let mut held = request.held.beside();
        let inner_bytes = protobuf::count_messages::<M>(&piece)? * INNER_MESSAGE_BYTES;
        held.grow(weigh::protobuf_bytes(&piece)? + inner_bytes)?;
        take(protobuf::decode::<M>(&piece, &mut held)?);
    }
    Ok(Refusals::default())
}
