//! Odd spans are found or refused by name, and harm no other span. Wrong parameters are refused in Tempo's words.
use serde_json::{Value, json};
use trine_test_kit::Cluster;

use super::{Hour, NS, items, push, span};

const TRACE: i64 = 0xbad;
const YEAR_2100_S: i64 = 4_102_444_800;
/// Name and parent of the spans in the hour. Their ids count from 1.
const SPANS: [(&str, u8); 7] =
    [("root", 0), ("backwards", 1), ("unknown kind", 1), ("many events", 1), ("own parent", 5), ("hen", 7), ("egg", 6)];

pub(super) async fn push_spans(cluster: &Cluster, start_s: i64) {
    let mut spans: Vec<Value> =
        (1..).zip(SPANS).map(|(id, (name, parent))| span(TRACE, id, parent, name, start_s)).collect();
    spans[1]["endTimeUnixNano"] = json!((start_s - 5) * NS);
    spans[2]["kind"] = json!(77);
    spans[3]["events"] =
        (0..10_000).map(|n| json!({"name": format!("e{n}"), "timeUnixNano": start_s * NS + n})).collect();
    spans.push(span(TRACE, 0x70, 1, "1970", 1));
    spans.push(span(TRACE + 1, 1, 0, "2100", YEAR_2100_S));
    let refused = push(cluster, "odd", spans).await["partialSuccess"].take();
    assert_eq!(refused["rejectedSpans"], "1", "{refused}");
    assert!(refused["errorMessage"].to_string().contains("span 0000000000000070 starts at 1970"), "{refused}");
}

async fn matched(hour: &Hour<'_>, query: &str) -> Value {
    hour.json("/api/search", query, &[]).await["traces"][0]["spanSet"]["matched"].take()
}

pub(super) async fn spans_are_found(hour: &Hour<'_>) {
    let trace = hour.node.json(&format!("/api/v2/traces/{TRACE:x}"), &[]).await;
    let spans = items(&trace["trace"]["resourceSpans"][0]["scopeSpans"][0]["spans"]);
    assert_eq!((spans.len(), spans.iter().map(|span| items(&span["events"]).len()).sum()), (SPANS.len(), 10_000));
    for (name, _) in SPANS {
        assert_eq!(matched(hour, &format!("{{ name = \"{name}\" }} | select(kind)")).await, 1, "{name}");
    }
    for (query, count) in [
        ("{ name = \"root\" } >> {}", 3),
        ("{ name = \"root\" } !>> {}", 4),
        ("{ nestedSetParent < 0 }", 1),
        ("{ event:name = \"e9999\" }", 1),
    ] {
        assert_eq!(matched(hour, query).await, count, "{query}");
    }
    // The span that ends before it starts has a duration of 0, which no bucket holds.
    for (function, total) in
        [("count_over_time() by (kind)", 7.0), ("histogram_over_time(duration)", 6.0), ("sum_over_time(duration)", 0.3)]
    {
        let answer = hour.json("/api/metrics/query", &format!("{{}} | {function}"), &[]).await;
        let sum: f64 = items(&answer["series"]).iter().filter_map(|series| series["value"].as_f64()).sum();
        assert!((sum - total).abs() < 1e-9, "{function}: {answer}");
    }
    assert_eq!(matched(&Hour { node: hour.node, start_s: YEAR_2100_S - 1, end_s: YEAR_2100_S + 1 }, "{}").await, 1);
}

pub(super) async fn parameters_are_refused(hour: &Hour<'_>) {
    let quantiles = format!("{{}} | quantile_over_time(duration{}) by (trace:id, span:id)", ", 0.5".repeat(9_000));
    for (query, parameter, status, part) in [
        ("{} | rate()", ("step", "0"), 400, "zero or negative"),
        ("{} | rate()", ("end", "1000"), 400, "end must be greater than start"),
        ("{} | rate()", ("step", "3ms"), 400, "step of 3ms is too small"),
        ("{} | rate() by (trace:id)", ("maxSeries", "5"), 200, "Response exceeds maximum series limit of 5"),
        ("{} | compare({}, 1)", ("step", "1h"), 200, "selection_total"),
        // These are a million series.
        (&quantiles, ("step", "400ms"), 400, "memory"),
    ] {
        let answer = hour.get("/api/metrics/query_range", query, &[parameter]).await;
        assert!(answer.0 == status && answer.1.contains(part), "{parameter:?}: {answer:?}");
    }
}
