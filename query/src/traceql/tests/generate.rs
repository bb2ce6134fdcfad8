//! Random spans and queries with few distinct values, so that most queries match some traces and miss others.
use rand::RngExt;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use trine_store::model::events::{Event, encode_events};
use trine_store::model::{Attr, Scope, Value, intrinsic};

use super::support::SpanBuilder;
use crate::traceql::model::SpanRow;

pub(super) const MINUTE_NS: i64 = 60_000_000_000;
pub(super) const TRACES: u8 = 24;
/// Minutes over which traces begin, and over which the spans of a long one lie.
pub(super) const MINUTES: i64 = 6 * 60;

const TESTS: [&str; 34] = [
    "true",
    "span.a = 1",
    "span.a > 2",
    "span.a != 2",
    "span.a >= 1.5",
    "!(span.a = 1)",
    "span.a * 2 > span:childCount",
    ".a = nil",
    ".b = \"x\"",
    ".b != \"x\"",
    "span.b =~ \"x|z\"",
    "span.b = resource.b",
    "resource.b != nil",
    "resource.service.name = \"s1\"",
    "name = \"n3\"",
    "status = error",
    "status = unset",
    "kind = server",
    "duration > 30m",
    "duration < 1ns",
    "span:id = \"0202020202020202\"",
    "span:parentID = \"0101010101010101\"",
    "trace:id > \"09090909090909090909090909090909\"",
    "event.a = 1",
    "event.a = nil",
    "!(event.a = 1)",
    "event.long =~ \"l1.*\"",
    "event:name = \"e1\"",
    "rootName = \"n1\"",
    "rootServiceName != \"s1\"",
    "traceDuration > 1h",
    "span:childCount > 1",
    "nestedSetParent < 0",
    "nestedSetRight - nestedSetLeft > 1",
];
const OPERATORS: [&str; 14] = ["&&", "||", ">", ">>", "<", "<<", "~", "!>", "!>>", "!<<", "!~", "&>>", "&<", "&~"];
const STAGES: [&str; 5] = [
    "count() > 1",
    "by(name) | count() = 2",
    "by(status)",
    "max(span.a) < 3",
    "select(nestedSetLeft, nestedSetRight, span:childCount)",
];
pub(super) const FUNCTIONS: [&str; 10] = [
    "rate() by (resource.service.name)",
    "count_over_time() by (span.a, .b, kind)",
    "count_over_time() by (rootName, nestedSetParent)",
    "count_over_time() by (event:name)",
    "sum_over_time(span.a) by (name)",
    "max_over_time(traceDuration)",
    "histogram_over_time(duration)",
    "quantile_over_time(span.a, 0.5) by (status)",
    "compare({ status = error }, 100)",
    "compare({ event.a = 1 }, 100)",
];

pub(super) fn pick<T: Clone>(rng: &mut StdRng, all: &[T]) -> T {
    all.choose(rng).unwrap().clone()
}

pub(super) fn filter(rng: &mut StdRng) -> String {
    let [a, b, c] = [(); 3].map(|()| pick(rng, &TESTS));
    match rng.random_range(0..6) {
        0 => format!("{{ {a} && {b} }}"),
        1 => format!("{{ {a} || {b} }}"),
        2 => format!("{{ ({a} || {b}) && {c} }}"),
        _ => format!("{{ {a} }}"),
    }
}

pub(super) fn pipeline(rng: &mut StdRng) -> String {
    let set = |rng: &mut StdRng| match rng.random_bool(0.5) {
        true => filter(rng),
        false => format!("{} {} {}", filter(rng), pick(rng, &OPERATORS), filter(rng)),
    };
    match rng.random_range(0..8) {
        0 => format!("{} | {}", set(rng), pick(rng, &STAGES)),
        1 => format!("{} | {} | {}", filter(rng), pick(rng, &STAGES), set(rng)),
        2 => format!("({}) {} ({})", set(rng), pick(rng, &OPERATORS), set(rng)),
        _ => set(rng),
    }
}

/// Spans in the order of their arrival. Some traces last for hours, lack a root or have cycles. Some spans come late,
/// come again with other attributes, or share their id with one of another kind.
pub(super) fn spans(rng: &mut StdRng) -> Vec<SpanRow> {
    let mut out = Vec::new();
    for trace in 1..=TRACES {
        let begin = rng.random_range(1..MINUTES);
        let minutes = pick(rng, &[2, 2, MINUTES]);
        for id in 1..=rng.random_range(1..9u8) {
            let parent = if rng.random_bool(0.2) { rng.random_range(1..10) } else { rng.random_range(id / 2..id) };
            let start = (begin + rng.random_range(0..minutes)) * MINUTE_NS;
            let kind = rng.random_range(0..4);
            for (kind, chance) in [(kind, 1.0), (5 - kind, 0.1), (kind, 0.1)] {
                if rng.random_bool(chance) {
                    let span = SpanBuilder::new(trace, id, parent, pick(rng, &["s1", "s2"]));
                    out.push(describe(span.intrinsic(intrinsic::KIND, Value::Int(kind)), start, rng));
                }
            }
        }
    }
    for _ in 0..out.len() / 8 {
        let late = out.remove(rng.random_range(0..out.len()));
        out.insert(rng.random_range(0..out.len()), late);
    }
    out
}

fn describe(span: SpanBuilder, start_ns: i64, rng: &mut StdRng) -> SpanRow {
    let text = |text: &str| Value::Str(text.to_owned());
    let mut span = span
        .at(start_ns, pick(rng, &[-3, 0, 5, 50 * MINUTE_NS]))
        .intrinsic(intrinsic::NAME, text(pick(rng, &["n1", "n2", "n3"])));
    if rng.random_bool(0.6) {
        span = span.intrinsic(intrinsic::STATUS_CODE, Value::Int(rng.random_range(0..3)));
    }
    for _ in 0..pick(rng, &[0, 1, 1, 2]) {
        let odd = [Value::Double(2.5), text("1"), Value::Empty, Value::Array(vec![Value::Int(1), Value::Int(3)])];
        span = span.attr("a", if rng.random_bool(0.3) { pick(rng, &odd) } else { Value::Int(rng.random_range(1..5)) });
    }
    if rng.random_bool(0.5) {
        span = span.attr("b", text(pick(rng, &["x", "y"])));
    }
    if rng.random_bool(0.3) {
        span = span.resource("b", "x");
    }
    if rng.random_bool(0.4) {
        let event = |_| {
            let n = rng.random_range(0..3);
            let attrs = [("a", Value::Int(n)), ("long", text(&format!("l{n}").repeat(100)))].into_iter();
            let attrs =
                attrs.filter(|_| n > 0).map(|(key, value)| Attr { scope: Scope::Event, key: key.to_owned(), value });
            Event {
                name: format!("e{}", rng.random_range(0..3)),
                time_ns: start_ns,
                attrs: attrs.collect(),
                ..Event::default()
            }
        };
        span = span.intrinsic(intrinsic::EVENTS, Value::Bytes(encode_events(&[0, 1].map(event))));
    }
    span.build()
}
