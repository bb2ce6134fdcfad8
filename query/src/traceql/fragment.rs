//! What a node is asked and what it sends back, as protobuf. Field numbers are for ever; a new meaning needs a new version.
use prost::Message;

use crate::error::{Error, Result};

/// Version of these messages; a node refuses any other.
pub(crate) const VERSION: u32 = 1;

/// A request to the shards of a node.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Request {
    #[prost(uint32, tag = "1")]
    pub(crate) version: u32,
    #[prost(oneof = "Ask", tags = "2, 3, 4, 5, 6, 7, 8, 9")]
    pub(crate) ask: Option<Ask>,
}

#[derive(Clone, PartialEq, prost::Oneof)]
pub(crate) enum Ask {
    /// Trace id, 16 bytes.
    #[prost(bytes, tag = "2")]
    Trace(Vec<u8>),
    #[prost(message, tag = "3")]
    Search(Search),
    #[prost(message, tag = "4")]
    TagSearch(TagSearch),
    #[prost(message, tag = "5")]
    Tags(Tags),
    #[prost(message, tag = "6")]
    TagValues(TagValues),
    #[prost(message, tag = "7")]
    Series(Series),
    /// Needs feature level 3.
    #[prost(message, tag = "8")]
    Values(Values),
    /// Needs feature level 3.
    #[prost(message, tag = "9")]
    Keep(crate::keep::TracesAsk),
}

/// The distinct values of a field among the spans that a search selects.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Values {
    #[prost(string, tag = "1")]
    pub(crate) query: String,
    #[prost(message, required, tag = "2")]
    pub(crate) bounds: Bounds,
    #[prost(string, tag = "3")]
    pub(crate) field: String,
}

/// Series of a metrics query, in buckets `start_ns < t <= start_ns + step_ns` and so on.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Series {
    #[prost(string, tag = "1")]
    pub(crate) query: String,
    #[prost(sint64, tag = "2")]
    pub(crate) start_ns: i64,
    #[prost(sint64, tag = "3")]
    pub(crate) step_ns: i64,
    #[prost(uint32, tag = "4")]
    pub(crate) count: u32,
    /// Most exemplars.
    #[prost(uint32, tag = "5")]
    pub(crate) exemplars: u32,
    /// Count anew, whatever is kept from earlier queries.
    #[prost(bool, tag = "6")]
    pub(crate) no_cache: bool,
    /// Count for quantiles in the buckets of [`super::precise`].
    #[prost(bool, tag = "7")]
    pub(crate) is_precise: bool,
    /// Each thread counts only this many groups, or all with 0. Nodes before level 4 ignore it.
    #[prost(uint32, tag = "8")]
    pub(crate) series_max: u32,
}

/// Partial results of one series.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct SeriesMessage {
    /// Position of the first-stage function in the query.
    #[prost(uint32, tag = "1")]
    pub(crate) function: u32,
    /// Encoding of [`trine_store::model::Attrs`].
    #[prost(bytes = "vec", tag = "2")]
    pub(crate) labels: Vec<u8>,
    /// Power of two of a histogram's bucket; 0 without one.
    #[prost(sint32, tag = "3")]
    pub(crate) power: i32,
    /// Buckets of time with spans, ascending.
    #[prost(uint32, repeated, tag = "4")]
    pub(crate) buckets: Vec<u32>,
    /// Spans in each bucket. The hint `extrapolate` gives fractions.
    #[prost(double, repeated, tag = "5")]
    pub(crate) counts: Vec<f64>,
    /// Sum, least or greatest value in each bucket; none for counts.
    #[prost(double, repeated, tag = "6")]
    pub(crate) values: Vec<f64>,
    #[prost(message, repeated, tag = "7")]
    pub(crate) exemplars: Vec<ExemplarMessage>,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct ExemplarMessage {
    /// 16 bytes.
    #[prost(bytes = "vec", tag = "1")]
    pub(crate) trace_id: Vec<u8>,
    #[prost(sint64, tag = "2")]
    pub(crate) time_ns: i64,
    #[prost(double, tag = "3")]
    pub(crate) value: f64,
}

/// Closed range in Unix ns and how much to send.
#[derive(Clone, Copy, PartialEq, Message)]
pub(crate) struct Bounds {
    #[prost(sint64, tag = "1")]
    pub(crate) start_ns: i64,
    #[prost(sint64, tag = "2")]
    pub(crate) end_ns: i64,
    /// Most traces, names a scope, or values; 0 for no limit.
    #[prost(uint64, tag = "3")]
    pub(crate) limit: u64,
    /// Spans a span set; 0 for all.
    #[prost(uint64, tag = "4")]
    pub(crate) spans_per_set: u64,
}

/// Traces that a TraceQL query matches.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Search {
    #[prost(string, tag = "1")]
    pub(crate) query: String,
    #[prost(message, required, tag = "2")]
    pub(crate) bounds: Bounds,
}

/// Traces that have all tags.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct TagSearch {
    #[prost(message, repeated, tag = "1")]
    pub(crate) tags: Vec<Pair>,
    #[prost(sint64, optional, tag = "2")]
    pub(crate) min_duration_ns: Option<i64>,
    #[prost(sint64, optional, tag = "3")]
    pub(crate) max_duration_ns: Option<i64>,
    #[prost(message, required, tag = "4")]
    pub(crate) bounds: Bounds,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct Pair {
    #[prost(string, tag = "1")]
    pub(crate) key: String,
    #[prost(string, tag = "2")]
    pub(crate) value: String,
}

/// Names of attributes.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Tags {
    /// [`trine_store::model::Scope`] as a number; absent for all.
    #[prost(uint32, optional, tag = "1")]
    pub(crate) scope: Option<u32>,
    /// A TraceQL filter, or "".
    #[prost(string, tag = "2")]
    pub(crate) filter: String,
    #[prost(message, required, tag = "3")]
    pub(crate) bounds: Bounds,
}

/// Values of fields, given as TraceQL; several for an attribute in any scope.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct TagValues {
    #[prost(string, repeated, tag = "1")]
    pub(crate) fields: Vec<String>,
    #[prost(string, tag = "2")]
    pub(crate) filter: String,
    #[prost(message, required, tag = "3")]
    pub(crate) bounds: Bounds,
}

/// One message back; each part may be empty.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Frame {
    #[prost(uint32, tag = "1")]
    pub(crate) version: u32,
    /// Keys of the streams that `spans` refer to.
    #[prost(bytes = "vec", repeated, tag = "2")]
    pub(crate) streams: Vec<Vec<u8>>,
    #[prost(message, repeated, tag = "3")]
    pub(crate) spans: Vec<SpanMessage>,
    #[prost(message, repeated, tag = "4")]
    pub(crate) traces: Vec<TraceMessage>,
    #[prost(message, repeated, tag = "5")]
    pub(crate) names: Vec<NameMessage>,
    #[prost(message, repeated, tag = "6")]
    pub(crate) values: Vec<ValueMessage>,
    #[prost(message, optional, tag = "7")]
    pub(crate) metrics: Option<MetricsMessage>,
    #[prost(message, repeated, tag = "8")]
    pub(crate) series: Vec<SeriesMessage>,
    /// Only for a request with [`LargeOptions`].
    #[prost(message, repeated, tag = "9")]
    pub(crate) sizes: Vec<SizeMessage>,
}

/// Follows a request, and says that the asking node reads [`Frame::sizes`]. Nodes before level 4 ignore it.
/// `docs/formats/large-traces.md` has the format.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct LargeOptions {
    /// Memory that the asking node has for the spans of a lookup. With 0, the lookup only counts them.
    #[prost(uint64, tag = "1")]
    pub(crate) lookup_bytes: u64,
    /// A filter `{ … }` whose spans come first in a part, or "".
    #[prost(string, tag = "2")]
    pub(crate) filter: String,
    /// The slice of the trace that a lookup wants, or 0. See [`Self::wants`].
    #[prost(uint32, tag = "3")]
    pub(crate) slice: u32,
    /// Whether the asking node keeps the spans of a lookup encoded, so that large ones weigh less.
    #[prost(bool, tag = "4")]
    pub(crate) is_folded: bool,
}

#[derive(Message)]
struct Carried {
    #[prost(message, optional, tag = "103")]
    options: Option<LargeOptions>,
}

impl LargeOptions {
    /// Whether a span is in the slice. Slice 1 has all spans, and the halves of slice n are 2n and 2n + 1.
    pub(crate) fn wants(&self, span_id: &[u8]) -> bool {
        let Some(depth) = self.slice.checked_ilog2() else { return true };
        (xxhash_rust::xxh3::xxh3_64(span_id) | (1 << 63)) >> (63 - depth) == u64::from(self.slice)
    }

    pub(crate) fn read(payload: &[u8]) -> Result<Option<Self>> {
        Ok(Carried::decode(payload).map_err(corrupt)?.options)
    }
}

/// Encodes a request with its options.
pub(crate) fn encode_request(ask: Ask, options: Option<LargeOptions>) -> Vec<u8> {
    let mut payload = Request::new(ask).encode_to_vec();
    payload.extend(Carried { options }.encode_to_vec());
    payload
}

/// A trace that the answer has not in full.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct SizeMessage {
    /// 16 bytes.
    #[prost(bytes = "vec", tag = "1")]
    pub(crate) id: Vec<u8>,
    #[prost(uint64, tag = "2")]
    pub(crate) spans: u64,
    /// Earliest and latest start of a span.
    #[prost(sint64, tag = "3")]
    pub(crate) first_ns: i64,
    #[prost(sint64, tag = "4")]
    pub(crate) last_ns: i64,
    /// Whether the query was not evaluated on the trace. Otherwise the answer lists only some of its spans.
    #[prost(bool, tag = "5")]
    pub(crate) is_skipped: bool,
}

/// A span as it is kept.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct SpanMessage {
    /// Position in [`Frame::streams`].
    #[prost(uint32, tag = "1")]
    pub(crate) stream: u32,
    #[prost(sint64, tag = "2")]
    pub(crate) time_ns: i64,
    /// Encoding of [`trine_store::model::Attrs`].
    #[prost(bytes = "vec", tag = "3")]
    pub(crate) attrs: Vec<u8>,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct TraceMessage {
    /// 16 bytes.
    #[prost(bytes = "vec", tag = "1")]
    pub(crate) id: Vec<u8>,
    #[prost(string, tag = "2")]
    pub(crate) root_service: String,
    #[prost(string, tag = "3")]
    pub(crate) root_name: String,
    #[prost(sint64, tag = "4")]
    pub(crate) start_ns: i64,
    #[prost(uint64, tag = "5")]
    pub(crate) duration_ms: u64,
    #[prost(message, repeated, tag = "6")]
    pub(crate) sets: Vec<SetMessage>,
    #[prost(message, repeated, tag = "7")]
    pub(crate) services: Vec<ServiceMessage>,
    /// The hit's tenant in a search over several. No node sends it: the asking node adds it to the frames that it gets.
    #[prost(string, tag = "8")]
    pub(crate) tenant: String,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct SetMessage {
    #[prost(message, repeated, tag = "1")]
    pub(crate) spans: Vec<SpanHitMessage>,
    #[prost(uint32, tag = "2")]
    pub(crate) matched: u32,
    /// Encoding of [`trine_store::model::Attrs`].
    #[prost(bytes = "vec", tag = "3")]
    pub(crate) attrs: Vec<u8>,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct SpanHitMessage {
    #[prost(bytes = "vec", tag = "1")]
    pub(crate) id: Vec<u8>,
    #[prost(string, tag = "2")]
    pub(crate) name: String,
    #[prost(sint64, tag = "3")]
    pub(crate) start_ns: i64,
    #[prost(uint64, tag = "4")]
    pub(crate) duration_ns: u64,
    /// Encoding of [`trine_store::model::Attrs`].
    #[prost(bytes = "vec", tag = "5")]
    pub(crate) attrs: Vec<u8>,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct ServiceMessage {
    #[prost(string, tag = "1")]
    pub(crate) name: String,
    #[prost(uint32, tag = "2")]
    pub(crate) span_count: u32,
    #[prost(uint32, tag = "3")]
    pub(crate) error_count: u32,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct NameMessage {
    /// [`trine_store::model::Scope`] as a number.
    #[prost(uint32, tag = "1")]
    pub(crate) scope: u32,
    #[prost(string, tag = "2")]
    pub(crate) name: String,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct ValueMessage {
    /// Position in [`TAG_TYPES`](super::wire::TAG_TYPES).
    #[prost(uint32, tag = "1")]
    pub(crate) tag_type: u32,
    #[prost(string, tag = "2")]
    pub(crate) value: String,
}

/// Sent once a shard.
#[derive(Clone, Copy, PartialEq, Message)]
pub(crate) struct MetricsMessage {
    #[prost(uint64, tag = "1")]
    pub(crate) inspected_traces: u64,
    #[prost(uint64, tag = "2")]
    pub(crate) inspected_spans: u64,
    #[prost(uint64, tag = "3")]
    pub(crate) inspected_bytes: u64,
    /// More exists than the limit let through.
    #[prost(bool, tag = "4")]
    pub(crate) truncated: bool,
}

fn corrupt(reason: impl std::fmt::Display) -> Error {
    Error::Corrupt { what: "TraceQL message", reason: reason.to_string() }
}

fn check(version: u32) -> Result<()> {
    if version == VERSION { Ok(()) } else { Err(corrupt(format_args!("unknown version {version}"))) }
}

impl Request {
    pub(crate) fn new(ask: Ask) -> Self {
        Self { version: VERSION, ask: Some(ask) }
    }

    /// Refuses another version.
    pub(crate) fn read(bytes: &[u8]) -> Result<Ask> {
        let request = Self::decode(bytes).map_err(corrupt)?;
        check(request.version)?;
        request.ask.ok_or_else(|| corrupt("the request is empty"))
    }
}

impl Frame {
    /// Refuses another version.
    pub(crate) fn read(bytes: &[u8]) -> Result<Self> {
        let frame = Self::decode(bytes).map_err(corrupt)?;
        check(frame.version).map(|()| frame)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_fields_for_large_traces_have_their_format() {
        let fixture: &[u8] = b"\x08\x01\x12\x01\x07\xba\x06\x0a\x08\x09\x12\x02{}\x18\x05\x20\x01";
        let options = Some(LargeOptions { lookup_bytes: 9, slice: 5, is_folded: true, filter: "{}".to_owned() });
        assert_eq!(LargeOptions::read(fixture).unwrap(), options);
        assert_eq!(encode_request(Request::read(fixture).unwrap(), options), fixture);
        let size = SizeMessage { id: vec![7], spans: 3, first_ns: 1, last_ns: 2, is_skipped: true };
        assert_eq!(Frame::read(b"\x08\x01\x4a\x0b\x0a\x01\x07\x10\x03\x18\x02\x20\x04\x28\x01").unwrap().sizes, [size]);
        assert_eq!(Series { series_max: 5, ..Series::default() }.encode_to_vec(), b"\x40\x05");
    }

    #[test]
    fn a_request_for_values_has_its_format() {
        let fixture: &[u8] = b"\x08\x01\x42\x0e\x0a\x02{}\x12\x04\x08\x02\x10\x04\x1a\x02.a";
        let bounds = Bounds { start_ns: 1, end_ns: 2, limit: 0, spans_per_set: 0 };
        let ask = Ask::Values(Values { query: "{}".to_owned(), bounds, field: ".a".to_owned() });
        assert_eq!(Request::read(fixture).unwrap(), ask);
        assert_eq!(Request::new(ask).encode_to_vec(), fixture);
    }
}
