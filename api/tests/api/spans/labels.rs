//! Each series has labels that Grafana can make a name of.
use opentelemetry_proto::tonic::common::v1::KeyValue;
use prost::Message;
use serde_json::{Value, json};

use super::{HOUR, S, array, ask, int, items, json_of, pairs, push, span, streamed, text, with};
use crate::client::{Client, now_ns};

/// `tempopb.QueryRangeRequest` and `tempopb.QueryInstantRequest`.
#[derive(Clone, PartialEq, Message)]
struct MetricsRequest {
    #[prost(string, tag = "1")]
    query: String,
    #[prost(int64, tag = "2")]
    start_ns: i64,
    #[prost(int64, tag = "3")]
    end_ns: i64,
}

#[derive(Clone, PartialEq, Message)]
struct MetricsResponse {
    #[prost(message, repeated, tag = "1")]
    series: Vec<Series>,
}

#[derive(Clone, PartialEq, Message)]
struct Series {
    #[prost(message, repeated, tag = "1")]
    labels: Vec<KeyValue>,
}

/// Four spans with a header in each of the tenants `a` and `b`. The first one has events and links.
async fn client() -> Client {
    let client = Client::new();
    let headers = [array(&[text("json")]), text("json"), array(&[text("xml")]), array(&[text("a"), text("b")])];
    let of_header = |(trace, header): (u16, Value)| {
        let attributes = pairs(&[("hdr", header), ("size", array(&[int(trace.into())]))]);
        with(span(trace, (1, 0), "work", i64::from(trace) * 100 * S), "attributes", attributes)
    };
    let mut spans: Vec<Value> = (1..).zip(headers).map(of_header).collect();
    let thrown = |name: &str, n| pairs(&[("exception.type", text(name)), ("n", int(n))]);
    spans[0]["events"] = json!([
        {"name": "log"},
        {"name": "exception", "attributes": thrown("IO", 7)},
        {"name": "exception", "attributes": thrown("NPE", 9)},
    ]);
    let link = |id: &str| json!({"traceId": id.repeat(32), "spanId": id.repeat(16)});
    spans[0]["links"] = json!([link("1"), link("2")]);
    for tenant in ["a", "b"] {
        push(&client, tenant, &spans).await;
    }
    client
}

/// The last label and the value of each series of an instant query. Range queries and streams have the same labels.
async fn series(client: &Client, tenants: &str, query: &str) -> Vec<(Value, f64)> {
    let labels = |answer: &Value| -> Vec<Vec<Value>> {
        items(&answer["series"]).iter().map(|series| items(&series["labels"]).to_vec()).collect()
    };
    let instant = ask(client, tenants, ("/api/metrics/query?q", query), HOUR).await;
    assert_eq!(labels(&ask(client, tenants, ("/api/metrics/query_range?q", query), HOUR).await), labels(&instant));
    for method in ["MetricsQueryRange", "MetricsQueryInstant"] {
        let request = MetricsRequest { query: query.to_owned(), start_ns: now_ns() - HOUR, end_ns: now_ns() };
        let messages: Vec<MetricsResponse> = streamed(client, tenants, method, request).await;
        let of_message = |message: &MetricsResponse| message.series.iter().map(|one| json_of(&one.labels)).collect();
        let mut all: Vec<Vec<Vec<Value>>> = messages.iter().map(of_message).collect();
        assert_eq!(all.pop().unwrap(), labels(&instant), "{method}: {query}");
    }
    let last_label = |series: &Value| items(&series["labels"]).last().unwrap().clone();
    items(&instant["series"]).iter().map(|one| (last_label(one), one["value"].as_f64().unwrap())).collect()
}

fn values(series: Vec<(Value, f64)>) -> Vec<(Value, f64)> {
    series.into_iter().map(|(label, value)| (label["value"].clone(), value)).collect()
}

#[tokio::test]
async fn a_number_that_json_lacks_is_a_text() {
    let client = client_with(&["NaN", "NaN", "-Infinity"].map(|x| json!({"doubleValue": x}))).await;
    let mut found = values(series(&client, "a", "{} | count_over_time() by (span.x)").await);
    found.sort_by(|one, other| one.1.total_cmp(&other.1));
    assert_eq!(found, [(text("-Inf"), 1.0), (text("NaN"), 2.0)]);
}

/// A node with one span for each value of `x`.
async fn client_with(all: &[Value]) -> Client {
    let client = Client::new();
    let one = |(trace, x): (u16, &Value)| {
        with(span(trace, (1, 0), "work", 100 * S), "attributes", pairs(&[("x", x.clone())]))
    };
    push(&client, "a", &(1..).zip(all).map(one).collect::<Vec<_>>()).await;
    client
}

#[tokio::test]
async fn values_with_one_name_in_grafana_are_one_series() {
    let client =
        client_with(&[int(500), text("500"), json!({"doubleValue": 500.0}), int(200), text("nil"), json!({})]).await;
    let all = "{} | count_over_time() by (span.x)";
    assert_eq!(values(series(&client, "a", all).await), [(text("500"), 3.0), (text("nil"), 2.0), (int(200), 1.0)]);
    let share = series(&client, "a", &format!("({{ span.x = 500 }} | count_over_time() by (span.x)) / ({all})")).await;
    assert!(values(share).contains(&(text("500"), 2.0 / 3.0)));
    let quoted = values(series(&client, "a", "{} | count_over_time() by (name, span.x)").await);
    assert!(quoted.len() == 5 && quoted.contains(&(text("500"), 1.0)), "{quoted:?}");
}

#[tokio::test]
async fn a_map_and_bytes_are_texts() {
    let map = |a| json!({"kvlistValue": {"values": pairs(&[("a", int(a))])}});
    let client = client_with(&[map(1), map(1), map(2), json!({"bytesValue": "AQI="})]).await;
    for filter in ["{}", "{} | count() > 0"] {
        let found = values(series(&client, "a", &format!("{filter} | count_over_time() by (span.x)")).await);
        assert_eq!(found, [(text("AQI="), 1.0), (text(r#"{"a":1}"#), 2.0), (text(r#"{"a":2}"#), 1.0)], "{filter}");
    }
}

/// Grafana reads samples with Go's `jsonpb`, which takes only this spelling. Its frames have a form for infinities.
#[tokio::test]
async fn an_infinite_sample_has_the_spelling_of_protobuf() {
    let client = client_with(&["Infinity", "-Infinity"].map(|x| json!({"doubleValue": x}))).await;
    for (query, expected) in [("{} | max_over_time(span.x)", "Infinity"), ("{} | min_over_time(span.x)", "-Infinity")] {
        assert_eq!(ask(&client, "a", ("/api/metrics/query?q", query), HOUR).await["series"][0]["value"], expected);
    }
}

#[tokio::test]
async fn an_array_is_its_element_or_a_text() {
    let client = client().await;
    let expected = |n: f64| [(text(r#"["a","b"]"#), n), (text("json"), 2.0 * n), (text("xml"), n)];
    let query = "{} | count_over_time() by (span.hdr)";
    assert_eq!(values(series(&client, "a", query).await), expected(1.0));
    assert_eq!(values(series(&client, "a|b", query).await), expected(2.0));
    let sums = series(&client, "a", "{ span.hdr = `json` } | sum_over_time(span.size) by (.hdr)").await;
    assert_eq!(values(sums), [(text("json"), 3.0)]);

    let mut compared = series(&client, "a", "{} | compare({ status = error })").await;
    compared.retain(|(label, _)| label["key"] == "span.hdr" && label["value"] != text("nil"));
    assert_eq!(values(compared), expected(1.0));

    let range = ask(&client, "a", ("/api/metrics/query_range?q", query), HOUR).await;
    let examples: Vec<usize> = items(&range["series"]).iter().map(|one| items(&one["exemplars"]).len()).collect();
    assert_eq!(examples, [1, 2, 1]);
}

#[tokio::test]
async fn the_first_event_that_matches_names_the_series() {
    let client = client().await;
    for (query, expected) in [
        ("{} | count_over_time() by (event.exception.type)", &[("IO", 1.0), ("nil", 3.0)][..]),
        ("{ event:name = `exception` } | count_over_time() by (event.exception.type)", &[("IO", 1.0)]),
        ("{ event.exception.type = `NPE` } | count_over_time() by (event.exception.type)", &[("NPE", 1.0)]),
        ("{ event.n > 8 } | max_over_time(event.n) by (event:name)", &[("exception", 9.0)]),
        ("{} | max_over_time(event.n) by (event:name)", &[("log", 7.0)]),
        ("{} | count_over_time() by (link:spanID)", &[("1111111111111111", 1.0), ("nil", 3.0)]),
    ] {
        let expected: Vec<_> = expected.iter().map(|(label, value)| (text(label), *value)).collect();
        assert_eq!(values(series(&client, "a", query).await), expected, "{query}");
    }
}
