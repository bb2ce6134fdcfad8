//! Spans with odd values, odd times and several tenants, as Grafana asks for them over HTTP and gRPC.
mod labels;
mod table;
mod tenants;
mod times;

use opentelemetry_proto::tonic::common::v1::KeyValue;
use opentelemetry_proto::tonic::common::v1::any_value::Value as Any;
use prost::Message;
use serde_json::{Value, json};
use tonic::codegen::http::uri::PathAndQuery;
use tonic_prost::ProstCodec;

use crate::client::{Client, enc, now_ns};
use crate::stream::messages::{SearchRequest, SearchResponse};

const MS: i64 = 1_000_000;
const S: i64 = 1000 * MS;
const HOUR: i64 = 3600 * S;

/// A span of 10 ms that began `age_ns` ago. Parent 0 is none.
fn span(trace: u16, (id, parent): (u8, u8), name: &str, age_ns: i64) -> Value {
    json!({
        "traceId": format!("{trace:032x}"),
        "spanId": format!("{id:016x}"),
        "parentSpanId": format!("{parent:016x}"),
        "name": name,
        "startTimeUnixNano": (now_ns() - age_ns).to_string(),
        "endTimeUnixNano": (now_ns() - age_ns + 10 * MS).to_string(),
    })
}

fn with(mut span: Value, key: &str, value: Value) -> Value {
    span[key] = value;
    span
}

fn pairs(all: &[(&str, Value)]) -> Value {
    all.iter().map(|(key, value)| json!({"key": key, "value": value})).collect()
}

fn text(text: &str) -> Value {
    json!({"stringValue": text})
}

fn int(int: i64) -> Value {
    json!({"intValue": int.to_string()})
}

/// A float as answers write it: whole numbers have no fraction.
fn double(double: f64) -> Value {
    match double {
        _ if double.is_nan() => json!({"doubleValue": "NaN"}),
        _ if double.fract() == 0.0 => json!({"doubleValue": double as i64}),
        _ => json!({"doubleValue": double}),
    }
}

fn array(values: &[Value]) -> Value {
    json!({"arrayValue": {"values": values}})
}

fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

/// Sends spans of a service that has the tenant's name.
async fn push(client: &Client, tenant: &str, spans: &[Value]) {
    let resource = json!({"attributes": pairs(&[("service.name", text(tenant))])});
    let export = json!({"resourceSpans": [{"resource": resource, "scopeSpans": [{"spans": spans}]}]});
    let headers = [("x-scope-orgid", tenant), ("content-type", "application/json")];
    assert_eq!(client.post("/v1/traces", &headers, export.to_string()).await.text(), r#"{"partialSuccess":{}}"#);
}

/// Asks about the last `range_ns`. `path` ends with the name of the query's parameter.
async fn ask(client: &Client, tenants: &str, (path, query): (&str, &str), range_ns: i64) -> Value {
    let path = format!("{path}={}&start={}&end={}", enc(query), (now_ns() - range_ns) / S, now_ns() / S);
    let answer = client.get_with(&path, &[("x-scope-orgid", tenants)]).await;
    assert_eq!(answer.status, 200, "{path}: {}", answer.text());
    answer.json()
}

/// All messages of a call of `tempopb.StreamingQuerier`.
async fn streamed<Q: Message + 'static, A: Message + Default + 'static>(
    client: &Client,
    tenants: &str,
    method: &str,
    request: Q,
) -> Vec<A> {
    let mut grpc = tonic::client::Grpc::new(client.router.clone());
    grpc.ready().await.unwrap();
    let mut request = tonic::Request::new(request);
    request.metadata_mut().insert("x-scope-orgid", tenants.parse().unwrap());
    let path = PathAndQuery::try_from(format!("/tempopb.StreamingQuerier/{method}")).unwrap();
    let mut stream = grpc.server_streaming(request, path, ProstCodec::<Q, A>::default()).await.unwrap().into_inner();
    let mut messages = Vec::new();
    while let Some(message) = stream.message().await.unwrap() {
        messages.push(message);
    }
    messages
}

/// Attributes of a message in the form of JSON. Other types than texts, numbers and booleans fail the test.
fn json_of(attributes: &[KeyValue]) -> Vec<Value> {
    let value = |pair: &KeyValue| match pair.value.clone().and_then(|any| any.value) {
        Some(Any::StringValue(value)) => text(&value),
        Some(Any::IntValue(value)) => int(value),
        Some(Any::DoubleValue(value)) => double(value),
        Some(Any::BoolValue(value)) => json!({"boolValue": value}),
        other => panic!("{}: {other:?}", pair.key),
    };
    attributes.iter().map(|pair| json!({"key": pair.key, "value": value(pair)})).collect()
}

/// Searches the last hour over HTTP, and checks that a streamed search ends with the same answer.
async fn search(client: &Client, tenants: &str, query: &str, limit: u32) -> Vec<Value> {
    let answer = ask(client, tenants, (&format!("/api/search?limit={limit}&q"), query), HOUR).await;
    let traces = items(&answer["traces"]);
    let (start, end) = (((now_ns() - HOUR) / S) as u32, (now_ns() / S) as u32);
    let request = SearchRequest { limit, start, end, query: query.to_owned() };
    let last = streamed::<_, SearchResponse>(client, tenants, "Search", request).await.pop().unwrap();
    assert_eq!(last.traces.len(), traces.len(), "{query}");
    for (ours, plain) in last.traces.iter().zip(traces) {
        assert_eq!(ours.root_name, plain["rootTraceName"].as_str().unwrap_or_default(), "{query}");
        assert_eq!(plain["startTimeUnixNano"], ours.start_ns.to_string(), "{query}");
        assert_eq!(ours.sets.len(), items(&plain["spanSets"]).len(), "{query}");
        for (ours, plain) in ours.sets.iter().zip(items(&plain["spanSets"])) {
            assert_eq!(json_of(&ours.attributes), items(&plain["attributes"]), "{query}");
            let spans = ours.spans.iter().map(|span| (json!(span.name), json_of(&span.attributes)));
            let expected = items(&plain["spans"]).iter().map(|s| (s["name"].clone(), items(&s["attributes"]).to_vec()));
            assert_eq!(spans.collect::<Vec<_>>(), expected.collect::<Vec<_>>(), "{query}");
        }
    }
    traces.to_vec()
}
