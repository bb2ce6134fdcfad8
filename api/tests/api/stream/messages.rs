//! The fields of Tempo's search messages that tests use. They are written apart from the server's own definitions.
use opentelemetry_proto::tonic::common::v1::KeyValue;
use prost::Message;

#[derive(Clone, PartialEq, Message)]
pub(crate) struct SearchRequest {
    #[prost(uint32, tag = "4")]
    pub(crate) limit: u32,
    #[prost(uint32, tag = "5")]
    pub(crate) start: u32,
    #[prost(uint32, tag = "6")]
    pub(crate) end: u32,
    #[prost(string, tag = "8")]
    pub(crate) query: String,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct SearchResponse {
    #[prost(message, repeated, tag = "1")]
    pub(crate) traces: Vec<Trace>,
    #[prost(message, optional, tag = "2")]
    pub(crate) metrics: Option<Metrics>,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct Trace {
    #[prost(string, tag = "1")]
    pub(crate) trace_id: String,
    #[prost(string, tag = "3")]
    pub(crate) root_name: String,
    #[prost(uint64, tag = "4")]
    pub(crate) start_ns: u64,
    #[prost(message, repeated, tag = "7")]
    pub(crate) sets: Vec<SpanSet>,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct SpanSet {
    #[prost(message, repeated, tag = "1")]
    pub(crate) spans: Vec<Span>,
    #[prost(message, repeated, tag = "3")]
    pub(crate) attributes: Vec<KeyValue>,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct Span {
    #[prost(string, tag = "2")]
    pub(crate) name: String,
    #[prost(message, repeated, tag = "5")]
    pub(crate) attributes: Vec<KeyValue>,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct Metrics {
    #[prost(uint32, tag = "4")]
    pub(crate) completed_jobs: u32,
    #[prost(uint32, tag = "5")]
    pub(crate) total_jobs: u32,
}
