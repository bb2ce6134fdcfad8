//! Answers to exports: success, with the facts that were refused although the request succeeded.
use axum::response::Response;
use http::StatusCode;
use prost::Message;

use crate::ingest::refusals::Partial;
use crate::request::reply;
use crate::text::json::push_json_str;

/// Response of all three export services, whose fields have the same numbers.
#[derive(Clone, PartialEq, Message)]
pub(super) struct ExportResponse {
    #[prost(message, optional, tag = "1")]
    partial_success: Option<PartialSuccess>,
}

/// Empty if everything is stored.
#[derive(Clone, PartialEq, Message)]
struct PartialSuccess {
    #[prost(int64, tag = "1")]
    rejected: i64,
    #[prost(string, tag = "2")]
    error_message: String,
}

impl ExportResponse {
    pub(super) fn new(partial: Option<Partial>) -> Self {
        let message = |Partial { rejected, message: error_message }| PartialSuccess { rejected, error_message };
        Self { partial_success: partial.map(message) }
    }
}

/// JSON name of the count of refused facts.
#[derive(Clone, Copy, Debug)]
pub(super) enum Rejected {
    Spans,
    LogRecords,
    DataPoints,
}

impl Rejected {
    fn key(self) -> &'static str {
        match self {
            Self::Spans => "rejectedSpans",
            Self::LogRecords => "rejectedLogRecords",
            Self::DataPoints => "rejectedDataPoints",
        }
    }
}

/// 200 in the request's encoding.
pub(super) fn success(json: bool, facts: Rejected, partial: Option<Partial>) -> Response {
    if !json {
        return reply::with_type(
            StatusCode::OK,
            "application/x-protobuf",
            ExportResponse::new(partial).encode_to_vec(),
        );
    }
    reply::json(match partial {
        None => "{}".to_owned(),
        Some(Partial { rejected: 0, message }) if message.is_empty() => "{\"partialSuccess\":{}}".to_owned(),
        Some(Partial { rejected, message }) => {
            let mut body = format!("{{\"partialSuccess\":{{\"{}\":\"{rejected}\",\"errorMessage\":", facts.key());
            push_json_str(&mut body, &message);
            body + "}}"
        }
    })
}

#[cfg(test)]
mod tests {
    use opentelemetry_proto::tonic::collector::trace::v1::{ExportTracePartialSuccess, ExportTraceServiceResponse};

    use super::*;

    #[test]
    fn one_message_serves_all_three_services() {
        let partial = Partial { rejected: 2, message: "bad".to_owned() };
        let bytes = ExportResponse::new(Some(partial)).encode_to_vec();
        let decoded = ExportTraceServiceResponse::decode(bytes.as_slice()).unwrap();
        let expected = ExportTracePartialSuccess { rejected_spans: 2, error_message: "bad".to_owned() };
        assert_eq!(decoded.partial_success, Some(expected));
        assert_eq!(ExportResponse::new(Some(Partial::default())).encode_to_vec(), [0x0a, 0]);
        assert!(ExportResponse::new(None).encode_to_vec().is_empty());
    }
}
