//! The data: traces at random, with and without roots, with repeated spans, events, links, arrays and missing attributes.
//!
//! Each request has spans of several traces, and each trace comes in several requests, in any order.
use std::collections::BTreeMap;

use rand::RngExt;
use rand::rngs::StdRng;
use rand::seq::{IndexedRandom, SliceRandom};
use serde_json::{Value, json};

const TRACES: u64 = 60;
const SPANS_MAX: u64 = 12;
/// All spans begin in so many seconds.
pub(crate) const LENGTH_S: i64 = 900;
/// Most spans of a request.
const REQUEST_SPANS_MAX: usize = 60;

pub(crate) const NAMES: [&str; 5] = ["GET /", "POST /cart", "query", "render", "SELECT"];
pub(crate) const SERVICES: [&str; 3] = ["shop", "cart", "db"];
pub(crate) const EVENTS: [&str; 3] = ["exception", "retry", "log"];
pub(crate) const WORDS: [&str; 4] = ["x", "y", "xy", "z"];
pub(crate) const SCOPES: [&str; 2] = ["http", "sql"];
/// Keys of the attributes of spans, resources and scopes that are no arrays.
pub(crate) const SCALARS: [&str; 9] = ["a", "b", "f", "ok", "both", "some", "service.name", "zone", "lang"];
/// Spans that were kept always, one of two times, and one of ten times.
const TRACE_STATES: [&str; 4] = ["", "a=b", "ot=th:8", "a=b,ot=th:e6666666666666"];

/// A span with the resource and the scope that it belongs to.
#[derive(Clone, Debug)]
struct Sent {
    service: &'static str,
    scope: &'static str,
    span: Value,
}

/// Requests in OTLP/JSON. `rooted` is the share of traces that have their root.
pub(crate) fn requests(start_ms: i64, rooted: f64, rng: &mut StdRng) -> Vec<Value> {
    let mut spans: Vec<Sent> = (1..=TRACES).flat_map(|number| trace(number, start_ms, rooted, rng)).collect();
    // Some spans come twice, as after a retry.
    let repeated: Vec<Sent> = spans.iter().filter(|_| rng.random_bool(0.05)).cloned().collect();
    spans.extend(repeated);
    spans.shuffle(rng);
    let mut out = Vec::new();
    while !spans.is_empty() {
        let count = rng.random_range(1..=REQUEST_SPANS_MAX).min(spans.len());
        out.push(request(spans.split_off(spans.len() - count)));
    }
    out
}

fn request(spans: Vec<Sent>) -> Value {
    let mut groups: BTreeMap<(&str, &str), Vec<Value>> = BTreeMap::new();
    for sent in spans {
        groups.entry((sent.service, sent.scope)).or_default().push(sent.span);
    }
    let resource_spans = groups.into_iter().map(|((service, scope), spans)| {
        let resource =
            [pair("service.name", text(service)), pair("both", text("resource")), pair("zone", text(&service[..1]))];
        let scope = json!({"name": scope, "version": "1.2", "attributes": [pair("lang", text("go"))]});
        json!({"resource": {"attributes": resource}, "scopeSpans": [{"scope": scope, "spans": spans}]})
    });
    json!({"resourceSpans": resource_spans.collect::<Vec<_>>()})
}

/// The id of a trace. Some ids have leading zeros.
fn trace_id(number: u64) -> String {
    if number.is_multiple_of(2) {
        format!("{number:032x}")
    } else {
        format!("{:032x}", (u128::from(number) << 120) + 7)
    }
}

fn span_id(trace: u64, number: u64) -> String {
    format!("{:016x}", trace * 0x100 + number)
}

fn trace(number: u64, start_ms: i64, rooted: f64, rng: &mut StdRng) -> Vec<Sent> {
    let begin_ms = start_ms + rng.random_range(0..LENGTH_S / 2) * 1000;
    let count = rng.random_range(1..=SPANS_MAX);
    let has_root = rng.random_bool(rooted);
    let mut starts: Vec<i64> = Vec::new();
    let mut out = Vec::new();
    for n in 1..=count {
        let parent = if n == 1 { None } else { Some(rng.random_range(1..n)) };
        let parent_start = parent.map_or(begin_ms, |p| starts[p as usize - 1]);
        let start = parent_start + rng.random_range(0..2000);
        starts.push(start);
        let parent = match parent {
            Some(p) => span_id(number, p),
            None if has_root => String::new(),
            // The root has not arrived.
            None => span_id(number, 0xff),
        };
        out.push(span(number, n, &parent, start, rng));
    }
    out
}

fn span(trace: u64, number: u64, parent: &str, start_ms: i64, rng: &mut StdRng) -> Sent {
    let duration_ms = *[0, 3, 50, 700, 5000, 20_000].choose(rng).expect("not empty");
    let events: Vec<Value> = (0..count(rng, 0.3, 4)).map(|_| event(start_ms, rng)).collect();
    let links: Vec<Value> = (0..count(rng, 0.2, 3)).map(|_| link(rng)).collect();
    let code = rng.random_range(0..3);
    let message = if code == 2 && rng.random_bool(0.7) { "it broke" } else { "" };
    let span = json!({
        "traceId": trace_id(trace),
        "spanId": span_id(trace, number),
        "parentSpanId": parent,
        "name": NAMES.choose(rng),
        "traceState": TRACE_STATES.choose(rng),
        "kind": rng.random_range(0..6),
        "startTimeUnixNano": nanos(start_ms),
        "endTimeUnixNano": nanos(start_ms + duration_ms),
        "status": {"code": code, "message": message},
        "attributes": attributes(rng),
        "events": events,
        "links": links,
    });
    let service = SERVICES.choose(rng).expect("not empty");
    Sent { service, scope: SCOPES.choose(rng).expect("not empty"), span }
}

/// None, or up to `most` with that probability.
fn count(rng: &mut StdRng, probability: f64, most: u32) -> u32 {
    if rng.random_bool(probability) { rng.random_range(1..=most) } else { 0 }
}

fn attributes(rng: &mut StdRng) -> Vec<Value> {
    let words = |rng: &mut StdRng| text(WORDS.choose(rng).expect("not empty"));
    let all = [
        pair("a", json!({"intValue": rng.random_range(1..6).to_string()})),
        pair("b", words(rng)),
        pair("f", json!({"doubleValue": f64::from(rng.random_range(1..6)) / 2.0})),
        pair("ok", json!({"boolValue": rng.random_bool(0.5)})),
        pair("both", text("span")),
        pair("some", text("there")),
        pair("list", array((0..rng.random_range(1..4)).map(|_| words(rng)).collect())),
        pair("numbers", array((0..rng.random_range(1..4)).map(|n| json!({"intValue": n.to_string()})).collect())),
    ];
    all.into_iter().filter(|_| rng.random_bool(0.5)).collect()
}

fn event(start_ms: i64, rng: &mut StdRng) -> Value {
    let time = nanos(start_ms + rng.random_range(0..4) * 10);
    json!({"timeUnixNano": time, "name": EVENTS.choose(rng), "attributes": few_attributes(rng)})
}

fn link(rng: &mut StdRng) -> Value {
    let attributes = few_attributes(rng);
    let trace = rng.random_range(1..=TRACES);
    json!({"traceId": trace_id(trace), "spanId": span_id(trace, 1), "attributes": attributes})
}

/// Attributes of an event or a link: two always, and one at times.
fn few_attributes(rng: &mut StdRng) -> Vec<Value> {
    let mut out = vec![
        pair("a", json!({"intValue": rng.random_range(1..4).to_string()})),
        pair("code", text(WORDS.choose(rng).expect("not empty"))),
    ];
    if rng.random_bool(0.5) {
        out.push(pair("some", text("there")));
    }
    out
}

fn pair(key: &str, value: Value) -> Value {
    json!({"key": key, "value": value})
}

fn text(text: &str) -> Value {
    json!({"stringValue": text})
}

fn array(values: Vec<Value>) -> Value {
    json!({"arrayValue": {"values": values}})
}

fn nanos(ms: i64) -> String {
    format!("{ms}000000")
}
