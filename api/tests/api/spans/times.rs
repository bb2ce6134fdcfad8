//! Spans without a start, and spans that end in the far future.
use serde_json::{Value, json};
use trine_api::server;

use super::{HOUR, MS, S, ask, items, push, search, span, with};
use crate::client::{Client, now_ns};

const AGE: i64 = 600 * S;
const YEAR: i64 = 365 * 24 * HOUR;

/// The start of the span `child`, after the time `AGE` ago, and the duration of its trace in ms.
async fn child(client: &Client, trace: u16) -> (i64, Value) {
    let found = search(client, "t", &format!("{{ name = `child` && trace:id = `{trace:x}` }}"), 20).await;
    let span = &found[0]["spanSet"]["spans"][0];
    assert_eq!(span["durationNanos"], Value::Null);
    let start_ns: i64 = span["startTimeUnixNano"].as_str().unwrap().parse().unwrap();
    (start_ns - (now_ns() - AGE), found[0]["durationMs"].clone())
}

#[tokio::test]
async fn a_span_without_a_start_lies_at_its_end() {
    let client = Client::new();
    let then = now_ns() - AGE;
    let cases = [
        (then + 10 * MS, then + 3 * MS, 10 * MS, 10),
        (0, then + 3 * MS, 3 * MS, 10),
        // Jaeger and Zipkin add the duration to the missing start.
        (5 * MS, 0, AGE, 600_000),
        (then + 50 * YEAR, 0, AGE, 600_000),
    ];
    for (trace, (end_ns, event_ns, start_ns, duration_ms)) in (1..).zip(cases) {
        let mut odd = with(span(trace, (2, 1), "child", 0), "startTimeUnixNano", json!("0"));
        odd["endTimeUnixNano"] = json!(end_ns.to_string());
        odd["events"] = json!([{"name": "e", "timeUnixNano": event_ns.to_string()}]);
        push(&client, "t", &[span(trace, (1, 0), "root", AGE), odd]).await;
        assert_eq!(child(&client, trace).await, (start_ns, json!(duration_ms)), "end {end_ns}");
    }
    assert!(search(&client, "t", "{ traceDuration > 1m && trace:id = `1` }", 20).await.is_empty());
}

#[tokio::test]
async fn a_span_of_zipkin_without_a_start_lies_at_its_annotation() {
    let mut client = Client::new();
    push(&client, "t", &[1, 2].map(|trace| span(trace, (1, 0), "root", AGE))).await;
    let main = std::mem::replace(&mut client.router, server::zipkin_router(&client.api, "t"));
    let timestamp = (now_ns() - AGE + 4 * MS) / 1000;
    for (version, value) in [(1, "cr"), (2, "done")] {
        let annotation = json!({"timestamp": timestamp, "value": value, "endpoint": {"serviceName": "web"}});
        let [trace, id, parent] = [version, 2, 1].map(|id| format!("{id:016x}"));
        let spans =
            json!([{"traceId": trace, "id": id, "parentId": parent, "name": "child", "annotations": [annotation]}]);
        let path = format!("/api/v{version}/spans");
        assert_eq!(client.post(&path, &[("content-type", "application/json")], spans.to_string()).await.status, 202);
    }
    client.router = main;
    for trace in [1, 2] {
        assert_eq!(child(&client, trace).await, (4 * MS, json!(10)));
    }
}

#[tokio::test]
async fn an_end_in_the_far_future_brings_a_span_into_no_later_search() {
    let client = Client::new();
    let ends = [("decades", 50 * YEAR), ("tomorrow", 24 * HOUR), ("clock ahead", 60 * S), ("long job", -S)];
    for (trace, (name, after_ns)) in (1..).zip(ends) {
        let end = json!((now_ns() + after_ns).to_string());
        push(&client, "t", &[with(span(trace, (1, 0), name, 3 * HOUR), "endTimeUnixNano", end)]).await;
    }
    let roots = |traces: &[Value]| traces.iter().map(|trace| trace["rootTraceName"].clone()).collect::<Value>();
    assert_eq!(roots(&search(&client, "t", "{}", 20).await), json!(["long job", "clock ahead"]));
    let by_tags = ask(&client, "t", ("/api/search?tags", "service.name=t"), HOUR).await;
    assert_eq!(roots(items(&by_tags["traces"])), json!(["long job", "clock ahead"]));
    assert_eq!(items(&ask(&client, "t", ("/api/search?q", "{}"), 4 * HOUR).await["traces"]).len(), 4);
}
