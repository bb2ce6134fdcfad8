//! The answer to a search. Tempo sends protobuf from version 2.10 on, and JSON before.
use prost::Message;
use serde::{Deserialize, Deserializer};

use super::ms_of;
use crate::transfer::Range;

/// The service that a search shows for a trace without a root. Queries see an empty name.
const NO_ROOT: &[u8] = b"<root span not yet received>";

/// `tempopb.SearchResponse`.
#[derive(Message, Deserialize)]
pub(super) struct Listing {
    #[prost(message, repeated, tag = "1")]
    #[serde(default)]
    pub(super) traces: Vec<Listed>,
    /// Every answer ends with this, so one without it is cut or is no answer of Tempo.
    #[prost(message, optional, tag = "2")]
    pub(super) metrics: Option<Jobs>,
}

/// `tempopb.SearchMetrics`.
#[derive(Message, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Jobs {
    #[prost(uint32, tag = "4")]
    pub(super) completed_jobs: u32,
    #[prost(uint32, tag = "5")]
    pub(super) total_jobs: u32,
}

/// `tempopb.TraceSearchMetadata`. Tempo describes only those parts of the trace that lie in the blocks which it has searched.
#[derive(Clone, Message, Deserialize)]
#[serde(default)]
pub(crate) struct Listed {
    #[prost(string, tag = "1")]
    #[serde(rename = "traceID")]
    pub(crate) id: String,
    /// Bytes, because Tempo keeps texts that are not UTF-8.
    #[prost(bytes = "vec", tag = "2")]
    #[serde(rename = "rootServiceName", deserialize_with = "bytes")]
    root_service: Vec<u8>,
    #[prost(uint64, tag = "4")]
    #[serde(rename = "startTimeUnixNano", deserialize_with = "number")]
    pub(crate) start_ns: u64,
    #[prost(uint32, tag = "5")]
    #[serde(rename = "durationMs")]
    duration_ms: u32,
}

impl Listed {
    /// Start and id, which give traces an order.
    pub(crate) fn key(&self) -> (u64, String) {
        (self.start_ns, self.id.clone())
    }

    pub(crate) fn times(&self) -> Range {
        let start_ms = ms_of(self.start_ns);
        Range { start_ms, end_ms: start_ms + i64::from(self.duration_ms) + 1 }
    }

    /// Whether the id can stand in a path and in a query.
    pub(super) fn has_valid_id(&self) -> bool {
        (1..=32).contains(&self.id.len()) && self.id.bytes().all(|digit| digit.is_ascii_hexdigit())
    }

    /// The service of the root span as a string of TraceQL.
    pub(super) fn quoted_service(&self) -> String {
        let name = if self.root_service == NO_ROOT { &[] } else { &self.root_service[..] };
        serde_json::Value::from(String::from_utf8_lossy(name)).to_string()
    }
}

fn bytes<'a, D: Deserializer<'a>>(from: D) -> Result<Vec<u8>, D::Error> {
    String::deserialize(from).map(String::into_bytes)
}

fn number<'a, D: Deserializer<'a>>(from: D) -> Result<u64, D::Error> {
    String::deserialize(from)?.parse().map_err(serde::de::Error::custom)
}
