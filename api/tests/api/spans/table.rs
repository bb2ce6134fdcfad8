//! A search has only texts, finite numbers and booleans, and one type for each name, as Grafana's table needs them.
use serde_json::{Value, json};

use super::{S, array, double, int, items, pairs, push, search, span, text, with};
use crate::client::Client;

/// Trace 1 has a server and a client. The other traces have one span each, are older, and lie in both shards.
async fn client() -> Client {
    let client = Client::new();
    let server = [
        ("tags", array(&[text("a"), text("b"), text("c")])),
        ("sizes", array(&[int(1), int(5)])),
        ("code", int(500)),
        ("port", int(80)),
        ("map", json!({"kvlistValue": {"values": pairs(&[("a", int(1))])}})),
        ("raw", json!({"bytesValue": "AQI="})),
        ("nothing", json!({})),
    ];
    let server = with(span(1, (1, 0), "server", 9 * S), "attributes", pairs(&server));
    let event = json!({"name": "e", "attributes": pairs(&[("tags", array(&[text("x"), text("y")]))])});
    let caller =
        with(span(1, (2, 1), "client", 8 * S), "attributes", pairs(&[("code", text("500")), ("port", int(81))]));
    let mut spans = vec![with(server, "events", json!([event])), with(caller, "kind", json!(3))];
    let values = [
        ("nan", double(f64::NAN)),
        ("float", double(2.5)),
        ("int", int(2)),
        ("large", int(i64::MAX)),
        ("flag", json!({"boolValue": true})),
        ("infinite", json!({"doubleValue": "Infinity"})),
    ];
    for (trace, (name, x)) in (2..).zip(values) {
        spans.push(with(span(trace, (1, 0), name, i64::from(trace) * 400 * S), "attributes", pairs(&[("x", x)])));
    }
    push(&client, "t", &spans).await;
    client
}

/// Checks the value of a name on each span of the answer. An attribute of a span set counts for its spans.
async fn check(cases: &[(&str, &str, &[Value])]) {
    let client = client().await;
    for (query, name, expected) in cases {
        let mut found = Vec::new();
        for set in search(&client, "t", query, 20).await.iter().flat_map(|trace| items(&trace["spanSets"])) {
            for span in items(&set["spans"]) {
                let mut all = items(&set["attributes"]).iter().chain(items(&span["attributes"]));
                found.push(all.find(|pair| pair["key"] == *name).map_or(Value::Null, |pair| pair["value"].clone()));
            }
        }
        assert_eq!(found, *expected, "{query}");
    }
}

#[tokio::test]
async fn a_condition_shows_the_elements_that_match() {
    check(&[
        ("{ span.tags = `a` }", "tags", &[text("a")]),
        ("{ .tags =~ `b|c` }", "tags", &[text(r#"["b","c"]"#)]),
        ("{ span.tags = `a` && span.tags = `c` }", "tags", &[text(r#"["a","c"]"#)]),
        ("{ span.tags != `z` }", "tags", &[text(r#"["a","b","c"]"#)]),
        ("{ span.tags != nil }", "tags", &[text(r#"["a","b","c"]"#)]),
        ("{ span.sizes > 2 }", "sizes", &[int(5)]),
        ("{ event.tags = `x` }", "tags", &[text("x")]),
    ])
    .await;
}

#[tokio::test]
async fn nested_values_are_texts_or_absent() {
    check(&[
        ("{ span.tags = `a` } | select(span.tags)", "tags", &[text(r#"["a","b","c"]"#)]),
        ("{ name = `server` } | select(event.tags)", "tags", &[text(r#"["x","y"]"#)]),
        ("{ name = `server` } | select(span.map)", "map", &[text(r#"{"a":1}"#)]),
        ("{ span.raw != nil }", "raw", &[text("AQI=")]),
        ("{ name = `server` } | select(span.nothing)", "nothing", &[Value::Null]),
        ("{ name = `server` } | by(span.sizes)", "by(span.sizes)", &[text("[1,5]")]),
        ("{ name = `server` } | by(span.map)", "by(span.map)", &[text(r#"{"a":1}"#)]),
    ])
    .await;
}

#[tokio::test]
async fn a_condition_that_does_not_hold_adds_no_type() {
    check(&[
        ("{ span.code = 500 } && { kind = client }", "code", &[int(500), Value::Null]),
        ("{ span.code = `500` } && { name = `server` }", "code", &[Value::Null, text("500")]),
        ("{ span.port = 80 } && { kind = client }", "port", &[int(80), int(81)]),
        ("{ name = `nan` || span.x = 2.5 }", "x", &[Value::Null, double(2.5)]),
        ("{ name = `server` || span.sizes > 9 }", "sizes", &[Value::Null]),
        ("{ name = `server` || (span.port != 80 && 1 / (span.port - 80) > 5) }", "port", &[Value::Null]),
    ])
    .await;
}

#[tokio::test]
async fn values_of_several_types_get_one() {
    check(&[
        ("{ span.code = 500 || span.code = `500` }", "code", &[text("500"), text("500")]),
        ("{ name =~ `float|int` } | select(span.x)", "x", &[double(2.5), double(2.0)]),
        ("{ name =~ `int|large` } | select(span.x)", "x", &[int(2), int(i64::MAX)]),
        ("{ name =~ `float|large` } | select(span.x)", "x", &[text("2.5"), text("9223372036854775807")]),
        ("{ name =~ `int|flag` } | select(span.x)", "x", &[text("2"), text("true")]),
        ("{ name =~ `nan|float` } | select(span.x)", "x", &[text("NaN"), text("2.5")]),
        ("{ name = `infinite` } | max(span.x) > 1", "max(span.x)", &[text("+Inf")]),
        ("{ name =~ `client|int` } | by(span.x)", "by(span.x)", &[text("nil"), text("2")]),
    ])
    .await;
}
