//! Streamed searches and metrics: the newest results come first, with progress, and the complete answer comes last.
use prost::Message;
use tonic_prost::ProstCodec;

use super::{Hour, NS, TRACES};

/// `tempopb.SearchRequest`.
#[derive(Clone, PartialEq, Message)]
struct Search {
    #[prost(uint32, tag = "4")]
    limit: u32,
    #[prost(int64, tag = "5")]
    start_s: i64,
    #[prost(int64, tag = "6")]
    end_s: i64,
}

/// `tempopb.QueryRangeRequest` without a step, and `tempopb.QueryInstantRequest`.
#[derive(Clone, PartialEq, Message)]
struct Metrics {
    #[prost(string, tag = "1")]
    query: String,
    #[prost(int64, tag = "2")]
    start_ns: i64,
    #[prost(int64, tag = "3")]
    end_ns: i64,
}

/// Any of the three answers, with its traces or series still encoded.
#[derive(Clone, PartialEq, Message)]
struct Answer {
    #[prost(bytes = "vec", repeated, tag = "1")]
    results: Vec<Vec<u8>>,
    #[prost(message, required, tag = "2")]
    jobs: Jobs,
}

/// `tempopb.SearchMetrics`.
#[derive(Clone, PartialEq, Message)]
struct Jobs {
    #[prost(uint32, tag = "4")]
    completed: u32,
    #[prost(uint32, tag = "5")]
    total: u32,
}

/// Returns the updates and the complete answer.
async fn call(
    hour: &Hour<'_>,
    method: &str,
    request: impl Message + 'static,
) -> Result<(Vec<Answer>, Answer), tonic::Status> {
    let channel = tonic::transport::Endpoint::from_shared(hour.node.base().to_owned()).expect("a URL").connect().await;
    let mut grpc = tonic::client::Grpc::new(channel.expect("the node speaks HTTP/2"));
    grpc.ready().await.expect("the connection is ready");
    let path = format!("/tempopb.StreamingQuerier/{method}").parse().expect("a path");
    let mut stream =
        grpc.server_streaming(tonic::Request::new(request), path, ProstCodec::default()).await?.into_inner();
    let mut updates: Vec<Answer> = Vec::new();
    while let Some(message) = stream.message().await? {
        updates.push(message);
    }
    assert!(updates.is_sorted_by_key(|update| update.jobs.completed), "{method}");
    let last = updates.pop().expect("an answer");
    assert!(updates.iter().all(|update| update.jobs.completed < update.jobs.total), "{method}");
    assert!(last.jobs.total > 0 && last.jobs.completed == last.jobs.total, "{method}");
    Ok((updates, last))
}

pub(super) async fn check(hour: &Hour<'_>) {
    let search = Search { limit: 100, start_s: hour.start_s, end_s: hour.end_s };
    let (updates, last) = call(hour, "Search", search).await.expect("a search");
    let early: Vec<_> = updates.into_iter().flat_map(|update| update.results).collect();
    assert!(!early.is_empty() && last.results.starts_with(&early));
    assert_eq!(last.results.len(), TRACES as usize);

    let metrics =
        |query: &str| Metrics { query: query.to_owned(), start_ns: hour.start_s * NS, end_ns: hour.end_s * NS };
    let rate = metrics("{} | rate() by (resource.service.name)");
    let (updates, last) = call(hour, "MetricsQueryRange", rate.clone()).await.expect("a range");
    assert_eq!((updates[0].results.len(), last.results.len()), (2, 2));
    assert!(updates[0].results[0].len() < last.results[0].len());
    assert_eq!(call(hour, "MetricsQueryInstant", rate).await.expect("values").1.results.len(), 2);
    let refusal = call(hour, "MetricsQueryRange", metrics("{} | rate(")).await.expect_err("a wrong query");
    assert_eq!(refusal.code(), tonic::Code::InvalidArgument);
}
