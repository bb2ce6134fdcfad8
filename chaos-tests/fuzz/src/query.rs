//! Texts of queries and templates.
use std::collections::BTreeMap;

use trine_query::fragment::Language;
use trine_query::go::template::{AlertScope, Queries, QuerySample, check_alert, expand_alert};
use trine_query::{logql, promql, traceql, usage};

pub(crate) const TARGETS: [crate::Decoder; 7] = [
    ("promql", |bytes| on_text(bytes, promql_text)),
    ("remote_read_chunks", remote_read_chunks),
    ("promql_selector", |bytes| on_text(bytes, |text| drop(promql::parse_selector(text)))),
    ("logql", |bytes| on_text(bytes, logql_text)),
    ("alert_template", |bytes| on_text(bytes, alert_template)),
    ("traceql", |bytes| on_text(bytes, traceql_text)),
    ("traceql_field", |bytes| on_text(bytes, traceql_field)),
];

fn on_text(bytes: &[u8], run: impl FnOnce(&str)) {
    if let Ok(text) = std::str::from_utf8(bytes) {
        run(text);
    }
}

/// What a query is printed as means the same query.
fn promql_text(text: &str) {
    drop(usage::selectors(Language::PromQl, text));
    let Ok(printed) = promql::format(text) else { return };
    match promql::format(&printed) {
        Ok(again) => assert_eq!(again, printed, "of {text:?}"),
        Err(error) => panic!("{text:?} is printed as {printed:?}: {error}"),
    }
}

fn logql_text(text: &str) {
    drop(usage::selectors(Language::LogQl, text));
    let Ok(parsed) = logql::parse(text) else { return };
    let printed = parsed.to_string();
    match logql::parse(&printed) {
        Ok(again) => assert_eq!(again.to_string(), printed, "of {text:?}"),
        Err(error) => panic!("{text:?} is printed as {printed:?}: {error}"),
    }
}

/// Answers each query with one sample, whose label is the query.
struct Echo;

impl Queries for Echo {
    fn query(&self, expr: &str) -> Result<Vec<QuerySample>, String> {
        Ok(vec![QuerySample { labels: BTreeMap::from([("a".to_owned(), expr.to_owned())]), value: 1.5 }])
    }
}

/// A template that is refused has no text.
fn alert_template(text: &str) {
    let labels = BTreeMap::from([("a".to_owned(), "b.c:90".to_owned())]);
    let scope = AlertScope {
        labels: &labels,
        external_labels: &BTreeMap::new(),
        external_url: "http://localhost/x",
        value: 1234.5,
        histogram: None,
        time_ms: 1_700_000_000_000,
    };
    let made = expand_alert("X", text, &scope, &Echo);
    assert!(check_alert("a", text).is_ok() || made.is_err(), "{text:?} is refused, but gives {made:?}");
}

fn traceql_text(text: &str) {
    drop(usage::selectors(Language::TraceQl, text));
    let Ok(parsed) = traceql::parser::parse(text) else { return };
    let printed = parsed.to_string();
    match traceql::parser::parse(&printed) {
        Ok(again) => assert_eq!(again.to_string(), printed, "of {text:?}"),
        // Printed, each operand has parentheses, which may be more than the parser goes down.
        Err(error) if error.to_string().contains("is nested deeper than") => {}
        Err(error) => panic!("{text:?} is printed as {printed:?}: {error}"),
    }
}

fn traceql_field(text: &str) {
    drop(traceql::parser::parse_field(text));
    trine_query::go::duration::traceql_ns(text);
}

/// A frame of the stream that an export reads, or by the first byte one kind of the chunks in it.
fn remote_read_chunks(bytes: &[u8]) {
    use trine_protocol::chunk::{Split, decode, histogram, split};
    let Some((kind, bytes)) = bytes.split_first() else { return };
    let mut samples_count = 0usize;
    let ended = match kind % 4 {
        0 => decode(bytes, |_, _| samples_count += 1),
        1 => histogram::decode(bytes, false, |_, _| samples_count += 1),
        2 => histogram::decode(bytes, true, |_, _| samples_count += 1),
        _ => {
            if let Split::Frame { from, to } = split(bytes) {
                assert!(from <= to && to <= bytes.len());
            }
            return;
        }
    };
    histogram::is_gauge(bytes);
    // A chunk says in its first two bytes how many samples it has.
    let said = bytes.first_chunk().map_or(0, |b| usize::from(u16::from_be_bytes(*b)));
    assert!(samples_count <= said && (ended.is_err() || samples_count == said));
}
