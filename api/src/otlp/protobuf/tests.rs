//! Every text of every message with a byte that is not UTF-8.
use opentelemetry_proto::tonic::collector::logs::v1::ExportLogsServiceRequest;
use opentelemetry_proto::tonic::collector::metrics::v1::ExportMetricsServiceRequest;
use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
use proptest::prelude::*;
use prost::Message;

use super::*;
use crate::decode::budget::Budget;
use crate::otlp::{json_logs, json_metrics, json_trace};

/// Stands for two bad bytes, which JSON cannot have. One `#` may also be a length.
const MARK: &str = "##";

const ATTRIBUTES: &str = r##"[{"key":"k#","value":{"stringValue":"s#"}},{"key":"l#","value":{"arrayValue":{"values":
    [{"stringValue":"i#"},{"kvlistValue":{"values":[{"key":"m#","value":{"stringValue":"n#"}}]}}]}}},
    {"key":"b","value":{"bytesValue":"/+8="}}]"##;

/// Resource, scope and schema around `items`, with texts everywhere.
fn wrapped(resources: &str, scopes: &str, items: &str) -> String {
    format!(
        r#"{{"{resources}":[{{"schemaUrl":"u#","resource":{{"attributes":{ATTRIBUTES}}},"{scopes}":[{{"schemaUrl":"u#",
        "scope":{{"name":"n#","version":"v#","attributes":{ATTRIBUTES}}},{items}}}]}}]}}"#
    )
    .replace('#', MARK)
}

fn held() -> Held {
    Budget::new(64 << 20).take(0).unwrap()
}

/// Decodes `request` with a bad byte for each mark, and compares it with one that has U+FFFD there.
fn check<M: Export + std::fmt::Debug>(request: &M, marks: usize) {
    let bytes = request.encode_to_vec();
    let mut broken = bytes.clone();
    let places: Vec<usize> = (1..bytes.len()).filter(|at| bytes[at - 1..=*at] == *MARK.as_bytes()).collect();
    assert_eq!(places.len(), marks, "every text has a mark");
    places.into_iter().for_each(|at| broken[at - 1..=at].fill(0xe9));
    assert!(M::decode(broken.as_slice()).is_err());
    let decoded: M = decode(&broken, &mut held()).unwrap();
    // Texts of the debug form are escaped alike.
    assert_eq!(format!("{decoded:?}"), format!("{request:?}").replace(MARK, "\u{fffd}\u{fffd}"));
}

#[test]
fn every_text_of_a_request_is_mended() {
    let span = format!(
        r#""spans":[{{"traceId":"5bc8fbbcbde5c0994164d8399f767c45","spanId":"a62332553fc1ea36","name":"n#","traceState":"t#",
        "attributes":{ATTRIBUTES},"status":{{"code":2,"message":"m#"}},"startTimeUnixNano":"5",
        "events":[{{"name":"e#","attributes":{ATTRIBUTES}}}],"links":[{{"traceState":"t#","attributes":{ATTRIBUTES}}}]}}]"#
    );
    let record = format!(
        r#""logRecords":[{{"severityText":"s#","eventName":"e#","body":{{"stringValue":"b#"}},"attributes":{ATTRIBUTES}}}]"#
    );
    let exemplars = format!(r#""exemplars":[{{"asDouble":1,"filteredAttributes":{ATTRIBUTES}}}]"#);
    let point = format!(r#"{{"dataPoints":[{{"attributes":{ATTRIBUTES},{exemplars}}}]}}"#);
    let metric = |kind: &str| {
        format!(r#"{{"name":"n#","description":"d#","unit":"u#","metadata":{ATTRIBUTES},"{kind}":{point}}}"#)
    };
    let metrics = ["gauge", "sum", "histogram", "exponentialHistogram", "summary"].map(metric).join(",");

    let attributes = ATTRIBUTES.matches('#').count();
    let around = 4 + 2 * attributes;
    let json = wrapped("resourceSpans", "scopeSpans", &span);
    check::<ExportTraceServiceRequest>(&json_trace::decode(json.as_bytes()).unwrap().0, around + 5 + 3 * attributes);
    let json = wrapped("resourceLogs", "scopeLogs", &record);
    check::<ExportLogsServiceRequest>(&json_logs::decode(json.as_bytes()).unwrap().0, around + 3 + attributes);
    let json = wrapped("resourceMetrics", "scopeMetrics", &format!(r#""metrics":[{metrics}]"#));
    // A summary has no exemplars.
    let expected = around + 5 * (3 + 2 * attributes) + 4 * attributes;
    check::<ExportMetricsServiceRequest>(&json_metrics::decode(json.as_bytes()).unwrap().0, expected);
}

#[test]
fn a_request_that_is_no_protobuf_keeps_its_error() {
    for body in [&b"\x0a\x05a"[..], b"\x0a\x02\x0a\x05", b"\x0b"] {
        let error = ExportLogsServiceRequest::decode(body).unwrap_err();
        let found = decode::<ExportLogsServiceRequest>(body, &mut held()).unwrap_err();
        assert_eq!(found.to_string(), format!("proto: {error}"));
    }
}

proptest! {
    #[test]
    fn garbage_never_panics(bytes: Vec<u8>) {
        let _unchecked = decode::<ExportTraceServiceRequest>(&bytes, &mut held());
        let _unchecked = decode::<ExportLogsServiceRequest>(&bytes, &mut held());
        let _unchecked = decode::<ExportMetricsServiceRequest>(&bytes, &mut held());
    }
}
