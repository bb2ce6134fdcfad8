//! Questions about the traces of a shop, as Explore and Drilldown ask them.
use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
use opentelemetry_proto::tonic::resource::v1::Resource;
use opentelemetry_proto::tonic::trace::v1::{ResourceSpans, ScopeSpans, Span};
use prost::Message;
use serde_json::Value;

use super::super::target::Kind;
use super::super::traces::text;
use super::{NewProbe, Parameters, Probe, Question};

/// Stands for the id of a trace that an earlier answer had.
pub(super) const TRACE: &str = "TRACE";

pub(super) const SEARCH: &str = "/api/search";
pub(super) const JAEGER_SEARCH: &str = "/select/jaeger/api/traces";
const METRICS: &str = "/api/metrics/query_range";

/// Names of the questions that both APIs can ask.
const RARE: &str = "rare attribute";
const ABSENT: &str = "value that does not exist";
const COMMON: &str = "common attribute";
const SLOW: &str = "service and duration";
const BY_ID: &str = "trace by id";
const VALUES: &str = "values of a tag";

/// Questions in Tempo's API.
pub(super) const QUESTIONS: [Question; 10] = [
    Question::new(RARE, SEARCH, |end_s, span_s| search("{ span.user.id = 4711 }", end_s, span_s)).without_results(),
    Question::new(ABSENT, SEARCH, |end_s, span_s| search(r#"{ span.http.target = "/cart/25x" }"#, end_s, span_s))
        .without_results(),
    Question::new(COMMON, SEARCH, |end_s, span_s| search(r#"{ span.http.method = "GET" }"#, end_s, span_s)),
    Question::new(SLOW, SEARCH, |end_s, span_s| {
        search(r#"{ resource.service.name = "shop" && duration > 2ms }"#, end_s, span_s)
    }),
    Question::new(BY_ID, "/api/v2/traces/TRACE", |_, _| Vec::new()),
    Question::new("{ status = error }", SEARCH, |end_s, span_s| search("{ status = error }", end_s, span_s)),
    Question::new("structure, {…} >> {…}", SEARCH, |end_s, span_s| {
        search(r#"{ resource.service.name = "frontend" } >> { status = error }"#, end_s, span_s)
    }),
    Question::new("rate() by (resource.service.name), step 60 s", METRICS, |end_s, span_s| {
        [rate(end_s, span_s), vec![("nocache", "1".to_owned())]].concat()
    }),
    Question::new("the same rate(), caches allowed", METRICS, rate),
    Question::new(VALUES, "/api/v2/search/tag/resource.service.name/values", |end_s, span_s| range(end_s, span_s, 1)),
];

/// The same questions in Jaeger's API, which VictoriaTraces has. Every search must name a service.
pub(super) const JAEGER_QUESTIONS: [Question; 6] = [
    Question::new(RARE, JAEGER_SEARCH, |end_s, span_s| {
        jaeger("frontend", ("tags", r#"{"user.id":"4711"}"#), end_s, span_s)
    })
    .without_results(),
    Question::new(ABSENT, JAEGER_SEARCH, |end_s, span_s| {
        jaeger("shop", ("tags", r#"{"http.target":"/cart/25x"}"#), end_s, span_s)
    })
    .without_results(),
    Question::new(COMMON, JAEGER_SEARCH, |end_s, span_s| {
        jaeger("frontend", ("tags", r#"{"http.method":"GET"}"#), end_s, span_s)
    }),
    Question::new(SLOW, JAEGER_SEARCH, |end_s, span_s| jaeger("shop", ("minDuration", "2ms"), end_s, span_s)),
    Question::new(BY_ID, "/select/jaeger/api/traces/TRACE", |_, _| Vec::new()),
    Question::new(VALUES, "/select/jaeger/api/services", |_, _| Vec::new()),
];

pub(super) const PROBES: [(&str, NewProbe); 2] = [
    ("acknowledged to visible by id", |kind, now_ns| Ok(probe_by_id(kind, now_ns))),
    ("acknowledged to visible in search", |kind, now_ns| Ok(probe_by_search(kind, now_ns))),
];
const PROBE_SERVICE: &str = "probe";
/// Range in which a probe is searched.
const PROBE_RANGE_S: i64 = 300;

fn range(end_s: i64, span_s: i64, units_per_s: i64) -> Parameters {
    vec![("start", ((end_s - span_s) * units_per_s).to_string()), ("end", ((end_s + 1) * units_per_s).to_string())]
}

fn search(query: &str, end_s: i64, span_s: i64) -> Parameters {
    [vec![("q", query.to_owned()), ("limit", "20".to_owned())], range(end_s, span_s, 1)].concat()
}

fn rate(end_s: i64, span_s: i64) -> Parameters {
    [search("{} | rate() by (resource.service.name)", end_s, span_s), vec![("step", "60".to_owned())]].concat()
}

fn jaeger(service: &str, condition: (&'static str, &str), end_s: i64, span_s: i64) -> Parameters {
    let own = [("service", service), condition, ("limit", "20")].map(|(name, value)| (name, value.to_owned()));
    [own.to_vec(), range(end_s, span_s, 1_000_000)].concat()
}

/// Ids of the traces in a search's answer of either API.
pub(super) fn ids(answer: &Value) -> impl Iterator<Item = String> {
    let traces = [&answer["traces"], &answer["data"]].into_iter().filter_map(Value::as_array).flatten();
    traces.filter_map(|trace| trace["traceID"].as_str().map(str::to_owned))
}

fn probe_by_id(kind: Kind, now_ns: i64) -> Probe {
    let traces = if kind == Kind::VictoriaTraces { JAEGER_SEARCH } else { "/api/v2/traces" };
    Probe { body: one_span(now_ns), path: format!("{traces}/{now_ns:016x}{now_ns:016x}"), parameters: Vec::new() }
}

fn probe_by_search(kind: Kind, now_ns: i64) -> Probe {
    let end_s = now_ns / 1_000_000_000;
    let (path, parameters) = if kind == Kind::VictoriaTraces {
        let tags = format!(r#"{{"probe":"p{now_ns}"}}"#);
        (JAEGER_SEARCH, jaeger(PROBE_SERVICE, ("tags", &tags), end_s, PROBE_RANGE_S))
    } else {
        (SEARCH, search(&format!(r#"{{ span.probe = "p{now_ns}" }}"#), end_s, PROBE_RANGE_S))
    };
    Probe { body: one_span(now_ns), path: path.to_owned(), parameters }
}

/// A request with one span of a new trace. Its time is also in its trace id and in its attribute.
fn one_span(now_ns: i64) -> bytes::Bytes {
    let span = Span {
        trace_id: now_ns.to_be_bytes().repeat(2),
        span_id: vec![1; 8],
        name: "visible".to_owned(),
        start_time_unix_nano: now_ns.unsigned_abs(),
        end_time_unix_nano: now_ns.unsigned_abs(),
        attributes: vec![text("probe", format!("p{now_ns}"))],
        ..Span::default()
    };
    let resource = Some(Resource { attributes: vec![text("service.name", PROBE_SERVICE)], ..Resource::default() });
    let scope_spans = vec![ScopeSpans { spans: vec![span], ..ScopeSpans::default() }];
    let resource_spans = vec![ResourceSpans { resource, scope_spans, ..ResourceSpans::default() }];
    ExportTraceServiceRequest { resource_spans }.encode_to_vec().into()
}
