//! Messages of `zipkin.proto`, version 2. Texts are bytes, because one that is no UTF-8 must not cost the others.
use std::net::{Ipv4Addr, Ipv6Addr};

use prost::Message;

use super::convert::convert;
use super::{Annotation, Endpoint, Kind, Span};
use crate::error::ApiError;
use crate::ingest::refusals::Refusals;
use crate::receivers::Converted;
use crate::text::utf8::lossy;

#[derive(Clone, PartialEq, Message)]
pub(super) struct ListOfSpans {
    #[prost(message, repeated, tag = "1")]
    pub(super) spans: Vec<SpanMessage>,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct SpanMessage {
    #[prost(bytes = "vec", tag = "1")]
    pub(super) trace_id: Vec<u8>,
    #[prost(bytes = "vec", tag = "2")]
    pub(super) parent_id: Vec<u8>,
    #[prost(bytes = "vec", tag = "3")]
    pub(super) id: Vec<u8>,
    #[prost(int32, tag = "4")]
    pub(super) kind: i32,
    #[prost(bytes = "vec", tag = "5")]
    pub(super) name: Vec<u8>,
    #[prost(fixed64, tag = "6")]
    pub(super) timestamp: u64,
    #[prost(uint64, tag = "7")]
    pub(super) duration: u64,
    #[prost(message, optional, tag = "8")]
    pub(super) local_endpoint: Option<EndpointMessage>,
    #[prost(message, optional, tag = "9")]
    pub(super) remote_endpoint: Option<EndpointMessage>,
    #[prost(message, repeated, tag = "10")]
    pub(super) annotations: Vec<AnnotationMessage>,
    /// A map.
    #[prost(message, repeated, tag = "11")]
    pub(super) tags: Vec<TagMessage>,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct EndpointMessage {
    #[prost(bytes = "vec", tag = "1")]
    pub(super) service_name: Vec<u8>,
    #[prost(bytes = "vec", tag = "2")]
    pub(super) ipv4: Vec<u8>,
    #[prost(bytes = "vec", tag = "3")]
    pub(super) ipv6: Vec<u8>,
    #[prost(int32, tag = "4")]
    pub(super) port: i32,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct AnnotationMessage {
    #[prost(fixed64, tag = "1")]
    pub(super) timestamp: u64,
    #[prost(bytes = "vec", tag = "2")]
    pub(super) value: Vec<u8>,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct TagMessage {
    #[prost(bytes = "vec", tag = "1")]
    pub(super) key: Vec<u8>,
    #[prost(bytes = "vec", tag = "2")]
    pub(super) value: Vec<u8>,
}

pub(crate) fn from_protobuf(body: &[u8]) -> Result<Converted, ApiError> {
    let list = ListOfSpans::decode(body).map_err(|error| ApiError::BadRequest(format!("no ListOfSpans: {error}")))?;
    Ok(convert(list.spans.into_iter().map(span), Refusals::default()))
}

fn text(bytes: &[u8]) -> String {
    lossy(bytes).into_owned()
}

fn span(message: SpanMessage) -> Span {
    Span {
        trace_id: message.trace_id,
        id: message.id,
        parent_id: message.parent_id,
        kind: match message.kind {
            1 => Kind::Client,
            2 => Kind::Server,
            3 => Kind::Producer,
            4 => Kind::Consumer,
            _ => Kind::Unspecified,
        },
        name: text(&message.name),
        start_us: message.timestamp,
        duration_us: message.duration,
        local: endpoint(message.local_endpoint),
        remote: endpoint(message.remote_endpoint),
        annotations: message
            .annotations
            .into_iter()
            .map(|a| Annotation { time_us: a.timestamp, value: text(&a.value), host: Endpoint::default() })
            .collect(),
        tags: message.tags.into_iter().map(|tag| (text(&tag.key), text(&tag.value))).collect(),
    }
}

fn endpoint(message: Option<EndpointMessage>) -> Endpoint {
    let message = message.unwrap_or_default();
    let port = u16::try_from(message.port).unwrap_or(0);
    Endpoint { service: text(&message.service_name), address: address(&message.ipv4, &message.ipv6), port }
}

/// The address that is whole, as text.
pub(super) fn address(ipv4: &[u8], ipv6: &[u8]) -> String {
    let v4 = <[u8; 4]>::try_from(ipv4).ok().filter(|ip| *ip != [0; 4]).map(|ip| Ipv4Addr::from(ip).to_string());
    let v6 = || <[u8; 16]>::try_from(ipv6).ok().map(|ip| Ipv6Addr::from(ip).to_string());
    v4.or_else(v6).unwrap_or_default()
}
