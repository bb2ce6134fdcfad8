//! Previews and all other routes are listed and charged queries.
mod data;
mod measured;

use std::time::Duration;

use serde_json::{Value, json};
use trine_test_kit::{Cluster, Http, now_ms, until};

const TIMEOUT: Duration = Duration::from_secs(60);
const JSON: (&str, &str) = ("content-type", "application/json");
const DAY_MS: i64 = 86_400_000;

async fn metric(http: &Http, name: &str) -> u64 {
    let page = http.get("/metrics", &[]).await.text();
    let value = page.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
    value.unwrap().parse::<f64>().unwrap() as u64
}

/// Returns the last line of the answer.
async fn preview(http: &Http, interval: &str, expr: &str) -> Value {
    let rules =
        json!({"groups": [{"name": "g", "interval": interval, "rules": [{"alert": "A", "expr": expr, "for": "5m"}]}]});
    let path = format!("/trine/v1/backtest?start_unix_ms={}", now_ms() - DAY_MS);
    let text = http.post(&path, &[JSON], rules.to_string().into()).await.success().unwrap().text();
    serde_json::from_str(text.lines().last().unwrap()).unwrap()
}

#[tokio::test]
async fn a_preview_with_more_points_than_its_memory_is_answered() {
    // A query may take 26 MiB, and the points have 44 MiB.
    let cluster = Cluster::one(&["node.memory_bytes=268435456"]).await;
    data::series(&cluster.http, 2000, now_ms() - DAY_MS).await;
    let last = preview(&cluster.http, "1m", "last_over_time(m[2d]) > 0").await;
    let rule = &last["report"]["groups"][0]["rules"][0];
    let counts = (rule["episodes"].as_array().map(Vec::len), rule["failures"].as_u64());
    assert_eq!(counts, (Some(2000), Some(0)), "{:.1000}", last.to_string());
    until("free memory", TIMEOUT, || async {
        let bytes = metric(&cluster.http, "trine_api_query_bytes").await;
        if bytes == 0 { Ok(()) } else { Err(format!("{bytes} bytes")) }
    })
    .await;
}

#[tokio::test]
async fn an_operator_sees_and_stops_a_preview() {
    let cluster = Cluster::one(&[]).await;
    let stop = async {
        let id = until("the listed preview", TIMEOUT, || async {
            let list = cluster.http.try_json("/admin/v1/queries", &[]).await?;
            let query = &list["queries"][0];
            let is_listed = query["language"] == "backtest" && query["query"] == "vector(7)";
            if is_listed { Ok(query["id"].as_str().unwrap().to_owned()) } else { Err(list.to_string()) }
        })
        .await;
        let client = reqwest::Client::builder().no_proxy().build().unwrap();
        client.delete(format!("{}/admin/v1/queries/{id}", cluster.url)).send().await.unwrap().status()
    };
    let (last, status) = tokio::join!(preview(&cluster.http, "1ms", "vector(7)"), stop);
    assert_eq!(last, json!({"error": "an operator has stopped the query"}), "{status}");
}
