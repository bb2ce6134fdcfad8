//! A view of an answer of remote read that leaves its samples encoded and uncopied.
use bytes::Bytes;
use trine_protocol::remote_write::Label;

#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct ReadResponse {
    #[prost(message, repeated, tag = "1")]
    pub(super) results: Vec<QueryResult>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct QueryResult {
    #[prost(message, repeated, tag = "1")]
    pub(super) timeseries: Vec<TimeSeries>,
}

/// Samples and histograms stay encoded, because remote write 2.0 has the same messages for them.
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct TimeSeries {
    #[prost(message, repeated, tag = "1")]
    pub(super) labels: Vec<Label>,
    #[prost(bytes = "bytes", repeated, tag = "2")]
    pub(super) samples: Vec<Bytes>,
    #[prost(bytes = "bytes", repeated, tag = "4")]
    pub(super) histograms: Vec<Bytes>,
}

/// The time of a `Sample`.
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct SampleTime {
    #[prost(int64, tag = "2")]
    pub(super) time_ms: i64,
}

/// The time of a `Histogram`.
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct HistogramTime {
    #[prost(int64, tag = "15")]
    pub(super) time_ms: i64,
}
