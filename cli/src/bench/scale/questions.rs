//! The queries after the load, each with the answer that the load calls for.
use std::time::Instant;

use serde_json::Value;

use super::super::process::cpu_seconds;
use super::super::target::Target;
use super::client::Client;
use super::pods::{self, APPS, DAY_S, Fleet, LINES_PER_STREAM, NAMESPACES, SCRAPE_MS};
use super::report::Answered;
use crate::bench::scale::BenchScale;
use crate::error::Error;

/// Each query is asked so often.
const TIMES: usize = 3;
const GAUGE: &str = "process_runtime_gauge_1_bytes";
const SEARCH_LIMIT: u32 = 20;

pub(super) struct Question {
    name: &'static str,
    path: &'static str,
    query: Vec<(&'static str, String)>,
    measure: Measure,
    expected: Option<u64>,
}

/// The figure of an answer that is checked.
#[derive(Clone, Copy)]
enum Measure {
    /// Number of series, values, lines or traces.
    Items,
    /// Sum of the values of a vector.
    Sum,
}

impl Measure {
    fn of(self, answer: &Value) -> Option<u64> {
        let items =
            [&answer["data"]["result"], &answer["data"], &answer["traces"]].into_iter().find_map(Value::as_array)?;
        match self {
            Self::Items => Some(items.iter().map(|item| item["values"].as_array().map_or(1, Vec::len) as u64).sum()),
            Self::Sum => items.iter().map(|item| item["value"][1].as_str()?.parse::<u64>().ok()).sum(),
        }
    }
}

/// Queries over the series. Their answers are known only if the server has taken all series.
pub(super) fn of_series(fleet: &Fleet, scrapes: u32, end_ms: i64, is_whole: bool) -> Vec<Question> {
    let (end_s, pods) = (end_ms / 1000, fleet.pods().len() as u64);
    let all_s = i64::from(scrapes + 1) * SCRAPE_MS / 1000;
    // The pods are scraped at different times within an interval.
    let first_s = (end_ms - i64::from(scrapes - 1) * SCRAPE_MS - 1) as f64 / 1000.0;
    let instant = |name, query: String, measure, expected: Option<u64>| Question {
        name,
        path: "/api/v1/query",
        query: vec![("query", query), ("time", end_s.to_string()), ("nocache", "1".into())],
        measure,
        expected: expected.filter(|_| is_whole),
    };
    let items = |name, query: &str| instant(name, query.to_owned(), Measure::Items, None);
    let values = |name, path, range_s: i64, selector: Option<&str>, expected: Option<u64>| {
        let mut query = vec![("start", (end_s - range_s).to_string()), ("end", end_s.to_string())];
        query.extend(selector.map(|selector| ("match[]", selector.to_owned())));
        Question { name, path, query, measure: Measure::Items, expected: expected.filter(|_| is_whole) }
    };
    let (one, counts) = (pods::name(fleet.pods()[0]), format!("count_over_time({GAUGE}[{all_s}s])"));
    let quantile = "histogram_quantile(0.99, sum by (le) (rate(http_request_duration_seconds_bucket[5m])))";
    let in_namespace = Some(r#"http_requests_total{namespace="team-07"}"#);
    vec![
        instant("samples of one metric", format!("sum({counts})"), Measure::Sum, Some(pods * u64::from(scrapes))),
        instant("its series", format!("count({counts})"), Measure::Sum, Some(fleet.ever().into())),
        instant("its series in the first scrape", format!("count({GAUGE} @ {first_s})"), Measure::Sum, Some(pods)),
        instant("its series with all samples", format!("count({counts} == {scrapes})"), Measure::Sum, None),
        instant("one series", format!(r#"{GAUGE}{{pod="{one}"}}"#), Measure::Items, Some(1)),
        items("one app by regex", r#"sum by (code) (rate(http_requests_total{pod=~"app-007-.*"}[5m]))"#),
        items("regex inside a value", &format!(r#"count({GAUGE}{{pod=~".*-00a.*"}})"#)),
        items("rates of 15 % of the series", "sum by (namespace) (rate(http_requests_total[5m]))"),
        items("quantile over 50 % of the series", quantile),
        values("values of pod", "/api/v1/label/pod/values", all_s, None, Some(fleet.ever().into())),
        values("values of namespace, last minute", "/api/v1/label/namespace/values", 60, None, None),
        values("values of pod in a namespace", "/api/v1/label/pod/values", all_s, in_namespace, None),
    ]
}

/// Queries over the log lines and spans of all days.
pub(super) fn of_days(flags: &BenchScale, now_s: i64) -> Vec<Question> {
    let all_s = i64::from(flags.days) * DAY_S;
    let streams = flags.days * flags.streams;
    let question = |name, path, range_s: i64, mut query: Vec<(&'static str, String)>, expected: u32| {
        query.extend([("start", (now_s - range_s).to_string()), ("end", now_s.to_string())]);
        Question { name, path, query, measure: Measure::Items, expected: Some(expected.into()) }
    };
    let search = |name, range_s, query: String, expected| {
        question(name, "/api/search", range_s, vec![("q", query), ("limit", SEARCH_LIMIT.to_string())], expected)
    };
    let last_day = (flags.days - 1) * flags.resources..flags.days * flags.resources;
    let app = last_day.start % APPS;
    let recent = last_day.filter(|pod| pod % APPS == app).count() as u32;
    let of_pod = format!(r#"{{pod="{}"}}"#, pods::name(0));
    let count = format!(r#"sum by (namespace) (count_over_time({{namespace=~".+"}}[{all_s}s]))"#);
    vec![
        search(
            "traces of the last five minutes",
            300,
            format!(r#"{{resource.service.name="app-{app:03}"}}"#),
            recent.min(SEARCH_LIMIT),
        ),
        question(
            "one pod's lines, all days",
            "/loki/api/v1/query_range",
            all_s,
            vec![("query", of_pod)],
            LINES_PER_STREAM,
        ),
        question(
            "values of namespace, all days",
            "/loki/api/v1/label/namespace/values",
            all_s,
            Vec::new(),
            streams.min(NAMESPACES),
        ),
        Question {
            name: "lines by namespace, all days",
            path: "/loki/api/v1/query",
            query: vec![("query", count), ("time", now_s.to_string())],
            measure: Measure::Sum,
            expected: Some(u64::from(streams) * u64::from(LINES_PER_STREAM)),
        },
        search("one pod's traces, all days", all_s, format!(r#"{{resource.k8s.pod.name="{}"}}"#, pods::name(0)), 16),
    ]
}

pub(super) async fn ask(client: &Client, target: &Target, question: &Question) -> Result<Answered, Error> {
    let read = || client.metric("trine_store_index_read_bytes_total");
    let mut answered = Answered { name: question.name, min_ms: f64::INFINITY, ..Answered::default() };
    for time in 0..TIMES {
        let (read_before, cpu_before, began) = (read().await?, cpu_seconds(&target.pids)?, Instant::now());
        let (status, text) = client.get(question.path, &question.query).await?;
        let (ms, cpu_s) = (began.elapsed().as_secs_f64() * 1000.0, cpu_seconds(&target.pids)? - cpu_before);
        answered.min_ms = answered.min_ms.min(ms);
        if time == 0 {
            (answered.first_ms, answered.first_cpu_s) = (ms, cpu_s);
            answered.first_index_bytes = read().await? - read_before;
        }
        answered.answer = serde_json::from_str(&text).ok().and_then(|answer| question.measure.of(&answer));
        answered.problem = match question.expected {
            _ if !status.is_success() => Some(format!("{status}: {}", text.trim())),
            Some(expected) if answered.answer != Some(expected) => Some(format!("expected {expected}")),
            _ => continue,
        };
        break;
    }
    Ok(answered)
}
