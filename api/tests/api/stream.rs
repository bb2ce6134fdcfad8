//! Tempo's streaming service over a socket, spoken with a client of its own.
pub(crate) mod messages;

use std::ops::RangeInclusive;
use std::time::Duration;

use futures::TryStreamExt;
use prost::Message;
use serde_json::json;
use tokio::net::TcpListener;
use tokio::task::JoinSet;
use tonic::codegen::http::uri::PathAndQuery;
use tonic::{Code, Status};
use tonic_prost::ProstCodec;
use trine_api::credentials::AccessMode;
use trine_api::server;
use trine_query::memory::QueryMemory;

use self::messages::{Metrics, SearchRequest, SearchResponse};
use crate::access::table;
use crate::client::{Client, now_ns, serve};
use crate::tempo::SPAN;

const JSON: (&str, &str) = ("content-type", "application/json");

/// The fields that tempopb.QueryInstantRequest and QueryRangeRequest share.
#[derive(Clone, PartialEq, Message)]
struct MetricsRequest {
    #[prost(string, tag = "1")]
    query: String,
    #[prost(uint64, tag = "2")]
    start: u64,
    #[prost(uint64, tag = "3")]
    end: u64,
}

#[derive(Clone, PartialEq, Message)]
struct MetricsResponse {
    #[prost(bytes = "vec", repeated, tag = "1")]
    series: Vec<Vec<u8>>,
}

fn metrics_request(query: &str) -> MetricsRequest {
    let end = now_ns() as u64;
    MetricsRequest { query: query.to_owned(), start: end - 200_000_000_000, end }
}

/// Returns all messages of a call. The client takes up to 4 MiB in each, as Grafana does.
async fn call<A: Message + Default + 'static>(
    client: &Client,
    method: &str,
    headers: &[(&'static str, &str)],
    message: impl Message + 'static,
) -> Result<Vec<A>, Status> {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let mut serving = JoinSet::new();
    serving.spawn(server::serve(
        listener,
        client.router.clone(),
        server::Connections::default(),
        std::future::pending(),
    ));
    let mut grpc =
        tonic::client::Grpc::new(tonic::transport::Endpoint::from_shared(url).unwrap().connect().await.unwrap());
    grpc.ready().await.unwrap();
    let mut request = tonic::Request::new(message);
    for (name, value) in headers {
        request.metadata_mut().append(*name, value.parse().unwrap());
    }
    let path = PathAndQuery::try_from(format!("/tempopb.StreamingQuerier/{method}")).unwrap();
    let mut stream = grpc.server_streaming(request, path, ProstCodec::default()).await?.into_inner();
    let mut messages = Vec::new();
    while let Some(message) = stream.message().await? {
        messages.push(message);
    }
    Ok(messages)
}

async fn search(client: &Client, headers: &[(&'static str, &str)], query: &str) -> Result<Vec<SearchResponse>, Status> {
    call(client, "Search", headers, SearchRequest { limit: 1, query: query.to_owned(), ..SearchRequest::default() })
        .await
}

#[tokio::test]
async fn a_search_streams_on_the_http_port() {
    let client = Client::new();
    assert_eq!(client.post("/v1/traces", &[JSON], SPAN).await.status, 200);
    let [message] = &search(&client, &[], "{ name = \"db\" }").await.unwrap()[..] else { panic!("one message") };
    assert_eq!(message.traces[0].trace_id, "1f");
    assert_eq!(message.metrics, Some(Metrics { completed_jobs: 2, total_jobs: 2 }));
    assert_eq!(search(&client, &[], "{").await.unwrap_err().code(), Code::InvalidArgument);
}

#[tokio::test]
async fn equal_headers_are_one() {
    let client = Client::new();
    assert_eq!(client.post("/v1/traces", &[JSON, ("x-scope-orgid", "a")], SPAN).await.status, 200);
    let different = [("x-scope-orgid", "a"), ("x-scope-orgid", "b")];
    assert_eq!(search(&client, &different, "{}").await.unwrap_err().code(), Code::InvalidArgument);
    client.api.set_access(table(AccessMode::Required));
    for tenants in ["a", "a|b"] {
        let headers = [("x-scope-orgid", tenants), ("x-trine-strict", "true"), ("authorization", "Bearer proxy")];
        assert_eq!(search(&client, &headers.repeat(2), "{}").await.unwrap()[0].traces[0].trace_id, "1f");
    }
}

#[tokio::test]
async fn each_strict_call_fails_without_a_shard() {
    let client = Client::new();
    *client.cluster.missing.lock().unwrap() = Some(1);
    for headers in [&[][..], &[("x-trine-strict", "true")], &[("fromalert", "true")]] {
        let mut outcomes = vec![search(&client, headers, "{}").await.map(drop)];
        for method in ["MetricsQueryRange", "MetricsQueryInstant"] {
            outcomes.push(call::<()>(&client, method, headers, metrics_request("{} | rate()")).await.map(drop));
        }
        for method in ["SearchTags", "SearchTagsV2"] {
            outcomes.push(call::<()>(&client, method, headers, ()).await.map(drop));
        }
        for method in ["SearchTagValues", "SearchTagValuesV2"] {
            // A text is a message with that text as its first field, which is the tag.
            outcomes.push(call::<()>(&client, method, headers, "name".to_owned()).await.map(drop));
        }
        let missing = "shard 1 is missing from this answer (node n1): down";
        for outcome in outcomes {
            let error = outcome.as_ref().err().map(|error| (error.code(), error.message()));
            assert_eq!(error, (!headers.is_empty()).then_some((Code::Unavailable, missing)));
        }
    }
    client.api.set_access(table(AccessMode::Off));
    let with_token = search(&client, &[("authorization", "Bearer strict")], "{}").await;
    assert_eq!(with_token.unwrap_err().code(), Code::Unavailable);
    client.cluster.limits.lock().unwrap().is_strict = true;
    assert_eq!(search(&client, &[], "{}").await.unwrap_err().code(), Code::Unavailable);
}

/// Each span has a name of its own, of 1,000 bytes.
async fn write_wide_spans(client: &Client, series: RangeInclusive<u32>) {
    let time = (now_ns() - 100_000_000_000).to_string();
    let span = |n: u32| {
        json!({"traceId": format!("{n:032x}"), "spanId": format!("{n:016x}"), "name": format!("{n:01000}"),
                "startTimeUnixNano": time, "endTimeUnixNano": time})
    };
    let spans = json!({"resourceSpans": [{"scopeSpans": [{"spans": series.map(span).collect::<Vec<_>>()}]}]});
    assert_eq!(client.post("/v1/traces", &[JSON], spans.to_string()).await.status, 200);
}

#[tokio::test]
async fn an_instant_answer_is_one_message_or_an_error() {
    let client = Client::new();
    for (series, fits) in [(1..=3000, true), (3001..=4500, false)] {
        write_wide_spans(&client, series).await;
        let request = metrics_request("{} | count_over_time() by (name)");
        match call::<MetricsResponse>(&client, "MetricsQueryInstant", &[], request).await {
            Ok(messages) => assert_eq!((fits, messages.last().unwrap().series.len()), (true, 3000)),
            Err(error) => assert!(!fits && error.message().contains("4500 series"), "{error}"),
        }
    }
}

#[tokio::test]
async fn a_stop_frees_an_unread_answer_and_fails_only_its_call() {
    const QUERY: &str = "{} | count_over_time() by (name)";
    let memory = QueryMemory::new(1 << 30, 1 << 30);
    let client = Client::with_queries(memory.clone());
    write_wide_spans(&client, 1..=1000).await;
    let (address, _) = serve(&client.router, std::future::pending()).await;
    let endpoint = tonic::transport::Endpoint::from_shared(format!("http://{address}")).unwrap();
    let mut grpc =
        tonic::client::Grpc::new(endpoint.initial_stream_window_size(Some(64 << 10)).connect().await.unwrap());
    for is_stopped in [true, false] {
        grpc.ready().await.unwrap();
        let path = PathAndQuery::from_static("/tempopb.StreamingQuerier/MetricsQueryInstant");
        let codec = ProstCodec::<MetricsRequest, MetricsResponse>::default();
        let unread = grpc.server_streaming(tonic::Request::new(metrics_request(QUERY)), path, codec).await.unwrap();
        let listed = client.api.running().list();
        assert!(listed.len() == 1 && listed[0].query == QUERY, "{listed:?}");
        if is_stopped {
            client.api.running().stop(&listed[0].id).unwrap();
            let freed = async {
                while memory.held_bytes() > 0 {
                    tokio::time::sleep(Duration::from_millis(5)).await;
                }
            };
            assert!(tokio::time::timeout(Duration::from_secs(20), freed).await.is_ok(), "{memory:?}");
        }
        let read = unread.into_inner().try_collect::<Vec<_>>().await.map(|all| all.last().unwrap().series.len());
        assert_eq!(read.as_ref().ok(), (!is_stopped).then_some(&1000), "{read:?}");
    }
}
