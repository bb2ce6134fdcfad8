//! Equal log lines without a time stay apart, and a retry of their request stores nothing.
use trine_protocol::snappy;
use trine_test_kit::Cluster;

use super::data::{self, PROTOBUF};

#[tokio::test]
async fn equal_lines_without_a_time_are_each_stored_once() {
    let mut cluster = Cluster::one(&[]).await;
    let of_otlp = |text: &str| format!(r#"{{service_name="unknown_service"}} |= "{text}""#);
    let writes = [
        ("/v1/logs", data::records(5, "few"), of_otlp("few"), 5),
        // Its pieces are equal, and so are their parts.
        ("/otlp/v1/logs", data::records(1100, &"large".repeat(800)), of_otlp("large"), 1100),
        ("/loki/api/v1/push", snappy::block(&data::lines(1, &vec![0; 10_000])), r#"{app="a"}"#.to_owned(), 10_000),
    ];
    for round in 0..3 {
        for (path, body, selector, count) in &writes {
            cluster.http.post(path, &[PROTOBUF], body.clone()).await.success().unwrap();
            assert_eq!(data::count_lines(&cluster.http, selector).await, *count, "{path}, round {round}");
        }
        if round == 0 { cluster.crash().await } else { cluster.flush().await }
    }
}
