//! Patterns of real logs: each finds the lines that it was counted for, and together they cover the logs.
use std::collections::BTreeMap;

use serde_json::{Value, json};
use trine_test_kit::now_ns;

use super::protocol_cluster;

/// Lines of each file, and patterns of each file that are checked.
const LINES: usize = 600;
const CHECKED: usize = 12;

#[tokio::test]
async fn a_pattern_finds_the_lines_that_it_was_counted_for() {
    let cluster = protocol_cluster(&[]).await;
    let start_ns = now_ns() - 120_000_000_000;
    for (n, (file, text)) in trine_samples::logs().into_iter().enumerate() {
        let text = String::from_utf8(text).unwrap();
        let lines: Vec<&str> = text.lines().take(LINES).collect();
        let stream = |(pod, lines): (usize, &[&str])| {
            let entry = |(line, i): (&&str, i64)| json!([(start_ns + i * 200_000_000).to_string(), line]);
            json!({"stream": {"file": file, "pod": pod.to_string()}, "values": lines.iter().zip(0..).map(entry).collect::<Vec<_>>()})
        };
        let body = json!({"streams": lines.chunks(200).enumerate().map(stream).collect::<Vec<_>>()}).to_string();
        let pushed = cluster.http.post("/loki/api/v1/push", &[("Content-Type", "application/json")], body.into());
        assert_eq!(pushed.await.status, 204);
        if n == 1 {
            cluster.flush().await;
        }
        let (node, selector) = (&cluster.nodes[n % cluster.nodes.len()].http, format!("{{file={}}}", json!(file)));
        let answer = node.json("/loki/api/v1/patterns", &[("query", &selector), ("step", "1")]).await;
        let mut counted: BTreeMap<&str, u64> = BTreeMap::new();
        for series in answer["data"].as_array().unwrap() {
            for sample in series["samples"].as_array().unwrap() {
                assert_eq!(sample[0].as_i64().unwrap() % 10, 0, "{series}");
                *counted.entry(series["pattern"].as_str().unwrap()).or_default() += sample[1].as_u64().unwrap();
            }
        }
        let count = async |filters: String| {
            let query = format!("sum(count_over_time({selector}{filters} [1h]))");
            let answer: Value = node.post_form("/loki/api/v1/query", &[("query", &query)]).await.json();
            answer["data"]["result"]
                .as_array()
                .unwrap()
                .first()
                .map_or(0, |one| one["value"][1].as_str().unwrap().parse().unwrap())
        };
        assert!((1..lines.len() / 2).contains(&counted.len()), "{file} has {} patterns", counted.len());
        for (pattern, expected) in counted.iter().step_by(counted.len().div_ceil(CHECKED)) {
            assert_eq!(count(format!(" |> {}", json!(pattern))).await, *expected, "{pattern}");
        }
        let others: u64 = count(counted.keys().map(|pattern| format!(" !> {}", json!(pattern))).collect()).await;
        assert_eq!((others, &answer["warnings"]), (0, &Value::Null), "{file}");
    }
}
