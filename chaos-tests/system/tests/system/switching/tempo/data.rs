//! Traces that are hard to list, and the spans that a node has.
use std::collections::BTreeSet;

use opentelemetry_proto::tonic::common::v1::any_value::Value;
use opentelemetry_proto::tonic::common::v1::{AnyValue, KeyValue};
use opentelemetry_proto::tonic::resource::v1::Resource;
use opentelemetry_proto::tonic::trace::v1::span::{Event, Link};
use opentelemetry_proto::tonic::trace::v1::{ResourceSpans, ScopeSpans, Span, Status, TracesData};
use prost::Message;
use trine_test_kit::{Cluster, Http};

pub(super) const DAY_S: u64 = 86_400;
pub(super) const NS: u64 = 1_000_000_000;
/// Traces whose clients and servers share span ids: one in Tempo alone, and one in both systems.
pub(super) const ZIPKIN: [u64; 2] = [1, 2];
/// Traces with an attribute that Tempo cuts within a character: one in Tempo alone, and one in both systems.
pub(super) const CUT: [u64; 2] = [3, 4];
/// Time before and after midnight that is imported.
const REACH_S: u64 = 3 * 3600;
const SERVER: i32 = 2;
const CLIENT: i32 = 3;

/// Spans of one trace and service that arrive together.
#[derive(Clone)]
pub(super) struct Part {
    pub(super) service: &'static str,
    pub(super) spans: Vec<Span>,
}

/// A span of 1 ms with a name of its own. Span 1 is the root, and the parent of the others.
pub(super) fn span(trace: u64, number: u8, start_ns: u64) -> Span {
    Span {
        trace_id: u128::from(trace).to_be_bytes().into(),
        span_id: vec![number; 8],
        parent_span_id: if number == 1 { Vec::new() } else { vec![1; 8] },
        name: format!("{trace}/{number}"),
        kind: SERVER,
        start_time_unix_nano: start_ns,
        end_time_unix_nano: start_ns + 1_000_000,
        ..Span::default()
    }
}

pub(super) fn lasting(span: Span, duration_s: u64) -> Span {
    Span { end_time_unix_nano: span.start_time_unix_nano + duration_s * NS, ..span }
}

pub(super) fn shop(spans: impl Into<Vec<Span>>) -> Part {
    Part { service: "shop", spans: spans.into() }
}

pub(super) fn pair(key: &str, text: &str) -> KeyValue {
    let value = Some(AnyValue { value: Some(Value::StringValue(text.into())) });
    KeyValue { key: key.into(), value, ..KeyValue::default() }
}

pub(super) struct History {
    pub(super) midnight_s: u64,
    pub(super) in_tempo: Vec<Part>,
    /// The hour around midnight, which agents have sent to both systems.
    pub(super) in_both: Vec<Part>,
    /// Parts that reach another block of Tempo than the rest of their traces.
    pub(super) late: Vec<Part>,
}

impl History {
    pub(super) fn around(midnight_s: u64) -> Self {
        let at = |offset_s: i64| midnight_s.checked_add_signed(offset_s).unwrap() * NS;
        let (start_ns, end_ns) = (at(0) - REACH_S * NS, at(0) + REACH_S * NS);
        let mut in_tempo = vec![
            zipkin(ZIPKIN[0], at(-7000)),
            cut(CUT[0], at(-7000)),
            // These lie on the borders of the range and of the days.
            shop([span(5, 1, start_ns - 1), span(5, 2, start_ns)]),
            shop([span(6, 1, end_ns), span(6, 2, end_ns + NS)]),
            shop([lasting(span(7, 1, at(0) - 1), 0)]),
            shop([lasting(span(8, 1, at(0)), 0)]),
            // A client has retried this one.
            shop([span(9, 1, at(-6000)), span(9, 1, at(-6000))]),
            shop([span(10, 1, at(-9000))]),
        ];
        let services = ["cart", "pay \"now\"", "café"];
        let crowd =
            |n: u64| Part { service: services[n as usize % 3], spans: vec![span(n, 1, at(3600) + n % 7 * NS / 7)] };
        in_tempo.extend((1000..4000).map(crowd));
        // Forty traces fail in one second, and ten of them lack their root.
        in_tempo.extend((500..540).map(|n| {
            let failed = Span { status: Some(Status { code: 2, ..Status::default() }), ..span(n, 2, at(7200)) };
            Part {
                service: services[n as usize % 3],
                spans: vec![span(n, if n < 510 { 3 } else { 1 }, at(7200)), failed],
            }
        }));
        let mut in_both = vec![zipkin(ZIPKIN[1], at(-5)), cut(CUT[1], at(5))];
        in_both.extend(
            (100..220)
                .zip((-1800..).step_by(30))
                .map(|(n, offset_s)| shop([lasting(span(n, 1, at(offset_s)), 100), span(n, 2, at(offset_s + 99))])),
        );
        Self { midnight_s, in_tempo, in_both, late: vec![shop([span(10, 2, at(9000))])] }
    }

    pub(super) fn parts(&self) -> Vec<Part> {
        [&self.in_tempo[..], &self.in_both, &self.late].concat()
    }

    pub(super) fn flags(&self) -> String {
        format!("--start {} --end {}", self.midnight_s - REACH_S, self.midnight_s + REACH_S)
    }

    /// The spans that start in the range of [`Self::flags`].
    pub(super) fn wanted(&self) -> Vec<Part> {
        let is_wanted = |span: &Span| span.start_time_unix_nano.abs_diff(self.midnight_s * NS) <= REACH_S * NS;
        let mut parts = self.parts();
        parts.iter_mut().for_each(|part| part.spans.retain(is_wanted));
        parts
    }

    pub(super) fn spans_by_day(&self) -> [u64; 2] {
        let all = names(&self.wanted());
        let before = all.iter().filter(|(_, start_ns)| *start_ns < self.midnight_s * NS).count();
        [before as u64, (all.len() - before) as u64]
    }

    pub(super) fn traces_count(&self) -> usize {
        self.parts().iter().map(|part| &part.spans[0].trace_id).collect::<BTreeSet<_>>().len()
    }
}

/// Two calls within each other, and a child of the inner server.
fn zipkin(trace: u64, start_ns: u64) -> Part {
    let [outer, inner, child] = [1, 2, 3].map(|number| span(trace, number, start_ns + u64::from(number)));
    let client = |server: &Span| Span { kind: CLIENT, name: format!("call {}", server.name), ..server.clone() };
    let attributes = vec![pair("cause", "timeout")];
    let event = Event { name: "retry".into(), time_unix_nano: start_ns + 9, attributes, ..Event::default() };
    let link = Link { trace_id: vec![7; 16], span_id: vec![7; 8], ..Link::default() };
    let child = Span { parent_span_id: vec![2; 8], events: vec![event], links: vec![link], ..child };
    shop([client(&outer), outer, client(&inner), inner, child])
}

fn cut(trace: u64, start_ns: u64) -> Part {
    shop([Span { attributes: vec![pair("prices", &"€".repeat(1000))], ..span(trace, 1, start_ns) }])
}

pub(super) fn encoded<'a>(parts: impl IntoIterator<Item = &'a Part>) -> Vec<u8> {
    let group = |part: &Part| {
        let attributes = vec![pair("service.name", part.service), pair("zone", "a"), pair("k8s.pod.name", "p")];
        let scope_spans = vec![ScopeSpans { spans: part.spans.clone(), ..ScopeSpans::default() }];
        ResourceSpans {
            resource: Some(Resource { attributes, ..Resource::default() }),
            scope_spans,
            ..Default::default()
        }
    };
    TracesData { resource_spans: parts.into_iter().map(group).collect() }.encode_to_vec()
}

pub(super) async fn send(http: &Http, tenant: &str, parts: &[Part]) {
    let headers = [("content-type", "application/x-protobuf"), ("x-scope-orgid", tenant)];
    http.post("/v1/traces", &headers, encoded(parts)).await.success().unwrap();
}

/// Name and start of each span, once and in order.
pub(super) fn names(parts: &[Part]) -> Vec<(String, u64)> {
    let spans = parts.iter().flat_map(|part| &part.spans);
    Vec::from_iter(spans.map(|span| (span.name.clone(), span.start_time_unix_nano)).collect::<BTreeSet<_>>())
}

/// Name and start of a tenant's spans within a day of a time, in order. A span that is stored twice is there twice.
pub(super) async fn stored(node: &Cluster, tenant: &str, time_s: u64) -> Vec<(String, u64)> {
    let [start, end] = [time_s - DAY_S, time_s + DAY_S].map(|time_s| time_s.to_string());
    let query = [("q", "{}"), ("limit", "10000"), ("spss", "100"), ("start", &start), ("end", &end)];
    let answer = node.http.get_with("/api/search", &query, &[("x-scope-orgid", tenant)]).await.json();
    let spans =
        answer["traces"].as_array().unwrap().iter().flat_map(|trace| trace["spanSet"]["spans"].as_array().unwrap());
    let texts = spans.map(|span| ["name", "startTimeUnixNano"].map(|key| span[key].as_str().unwrap()));
    let mut found: Vec<(String, u64)> = texts.map(|[name, start]| (name.to_owned(), start.parse().unwrap())).collect();
    found.sort();
    found
}
