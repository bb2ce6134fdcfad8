//! Previews and all other routes are listed and charged queries.
mod allocated;
mod data;
mod measured;
mod writes;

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

async fn preview(http: &Http, interval: &str, expr: &str) -> Value {
    preview_with(http, &format!("start_unix_ms={}", now_ms() - DAY_MS), interval, expr).await
}

/// Returns the last line of the answer.
async fn preview_with(http: &Http, params: &str, interval: &str, expr: &str) -> Value {
    let rules =
        json!({"groups": [{"name": "g", "interval": interval, "rules": [{"alert": "A", "expr": expr, "for": "5m"}]}]});
    let path = format!("/trine/v1/backtest?{params}");
    let text = http.post(&path, &[JSON], rules.to_string().into()).await.success().unwrap().text();
    serde_json::from_str(text.lines().last().unwrap()).unwrap()
}

/// Sets a limit of the default tenant to 5.
async fn set_limit(http: &Http, limit: &str) {
    let client = reqwest::Client::builder().no_proxy().build().unwrap();
    let change = json!({"tenant": "default", "settings": {limit: "5"}});
    let request = client.patch(format!("{}/admin/v1/settings", http.base())).json(&change);
    request.send().await.unwrap().error_for_status().unwrap();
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

#[tokio::test]
async fn a_preview_obeys_its_tenants_limits_of_samples_and_series() {
    let cluster = Cluster::one(&[]).await;
    let (http, time_ms) = (&cluster.http, now_ms() - 300_000);
    data::series(http, 20, time_ms).await;
    let time_ns = (time_ms * 1_000_000).to_string();
    let stream = |n: u32| json!({"stream": {"app": "a", "n": n.to_string()}, "values": [[time_ns, "line"]]});
    let body = json!({"streams": Vec::from_iter((0..20).map(stream))});
    data::post(http, "/loki/api/v1/push", JSON, body.to_string().into()).await;
    for (language, expr, limit, refusal) in [
        ("promql", "last_over_time(m[1h])", "metrics.max_samples_per_query", "too many samples"),
        ("logql", r#"count_over_time({app="a"}[1h])"#, "logs.max_query_series", "maximum number of series (5)"),
    ] {
        let params = format!("language={language}&start_unix_ms={time_ms}");
        let last = preview_with(http, &params, "1m", expr).await;
        assert_eq!(last["report"]["groups"][0]["rules"][0]["episodes"].as_array().map(Vec::len), Some(20), "{last}");

        set_limit(http, limit).await;
        until(limit, TIMEOUT, || async {
            let last = preview_with(http, &params, "1m", expr).await;
            let rule = &last["report"]["groups"][0]["rules"][0];
            let is_refused = rule["error"].as_str().is_some_and(|error| error.contains(refusal));
            if is_refused && rule["episodes"] == json!([]) { Ok(()) } else { Err(last.to_string()) }
        })
        .await;
    }
}

#[tokio::test]
async fn a_query_in_a_previewed_template_obeys_the_limit_of_series() {
    let cluster = Cluster::one(&[]).await;
    let (http, time_ms) = (&cluster.http, now_ms() - 300_000);
    data::series(http, 20, time_ms - 600_000).await;
    let labels = json!({"found": r#"{{ query "last_over_time(m[1h])" | len }}"#});
    let rules = json!({"groups": [{"name": "g", "rules": [{"alert": "A", "expr": "vector(1)", "labels": labels}]}]});
    let path = format!("/trine/v1/backtest?start_unix_ms={time_ms}");
    let preview = async || http.post(&path, &[JSON], rules.to_string().into()).await.success().unwrap().text();
    let report = preview().await;
    assert!(report.contains(r#"["found","20"]"#), "{report}");

    set_limit(http, "metrics.max_fetched_series_per_query").await;
    until("the refusal", TIMEOUT, || async {
        let report = preview().await;
        if report.contains("reads 20 series, limit 5") { Ok(()) } else { Err(report) }
    })
    .await;
}
