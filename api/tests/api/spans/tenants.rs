//! A search over several tenants joins their parts of a trace.
use serde_json::{Value, json};

use super::{HOUR, MS, S, ask, int, items, pairs, push, search, span, text, with};
use crate::client::{Client, now_ns};

/// The names of the spans of each span set.
fn names(trace: &Value) -> Value {
    let of_set = |set: &Value| items(&set["spans"]).iter().map(|span| span["name"].clone()).collect::<Value>();
    items(&trace["spanSets"]).iter().map(of_set).collect()
}

#[tokio::test]
async fn a_trace_has_the_parts_of_all_tenants() {
    // With the longer delay, a streamed search finds the parts in different slices.
    for (delay_ns, duration_ms) in [(2 * MS, 12), (900 * S, 900_010)] {
        let client = Client::new();
        let coded = |span, code| with(span, "attributes", pairs(&[("code", code)]));
        push(&client, "b", &[coded(span(1, (1, 0), "root", 1000 * S), int(1))]).await;
        push(&client, "a", &[coded(span(1, (2, 1), "child", 1000 * S - delay_ns), text("x"))]).await;
        for limit in [1, 20] {
            let found = search(&client, "a|b", "{} | select(span.code)", limit).await;
            assert_eq!((found.len(), names(&found[0])), (1, json!([["root"], ["child"]])));
            assert_eq!(found[0]["spanSet"]["spans"][0]["attributes"][0]["value"], text("1"));
            let by_tags = ask(&client, "b|a", ("/api/search?tags", "name=\"\""), HOUR).await;
            for trace in [&found[0], &by_tags["traces"][0]] {
                assert_eq!((&trace["rootServiceName"], &trace["rootTraceName"]), (&json!("b"), &json!("root")));
                assert_eq!(trace["startTimeUnixNano"], (now_ns() - 1000 * S).to_string());
                assert_eq!(trace["durationMs"], duration_ms);
                assert_eq!(trace["serviceStats"], json!({"a": {"spanCount": 1}, "b": {"spanCount": 1}}));
            }
        }
    }
}

#[tokio::test]
async fn the_limit_does_not_part_a_child_from_its_root() {
    let client = Client::new();
    let roots = [1, 2, 3].map(|trace| span(trace, (1, 0), &format!("root {trace}"), i64::from(trace) * 10 * S));
    push(&client, "a", &roots).await;
    push(&client, "b", &[span(3, (2, 1), "late child", S), span(1, (2, 1), "child", 9 * S)]).await;
    let found: Vec<Value> = search(&client, "a|b", "{}", 1).await.iter().map(names).collect();
    assert_eq!(found, [json!([["root 1"], ["child"]])]);
}

#[tokio::test]
async fn spans_that_both_tenants_have_count_once() {
    let client = Client::new();
    let spans = [span(1, (1, 0), "root", 9 * S), span(1, (2, 1), "child", 8 * S)];
    for tenant in ["a", "b"] {
        let resource = json!({"attributes": pairs(&[("service.name", text("shop"))])});
        let export = json!({"resourceSpans": [{"resource": resource, "scopeSpans": [{"spans": spans}]}]});
        let headers = [("x-scope-orgid", tenant), ("content-type", "application/json")];
        assert_eq!(client.post("/v1/traces", &headers, export.to_string()).await.status, 200);
    }
    let found = search(&client, "a|b", "{}", 20).await;
    assert_eq!(names(&found[0]), json!([["root", "child"]]));
    let by_tags = ask(&client, "a|b", ("/api/search?tags", "name=root"), HOUR).await;
    for trace in [&found[0], &by_tags["traces"][0]] {
        assert_eq!(trace["serviceStats"], json!({"shop": {"spanCount": 2}}));
    }
}
