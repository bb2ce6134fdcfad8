//! `trine import --from-prometheus` reads Debian's VictoriaMetrics. It is a single node with the paths of a cluster.
use std::process::Command;
use std::time::Duration;

use serde_json::json;
use trine_protocol::remote_write::{Sample, TimeSeries, WriteRequest};
use trine_test_kit::{Cluster, Http, Program, installed, own_address, until};

use super::prometheus::{edit_json, midnight_ms, write};
use super::source::{Fault, Source, assert_has, counts_by_day, run, trine};
use crate::moving::blocks::answer;
use crate::moving::data::{HOUR_MS, STALE};

const PREFIX: &str = "/select/0/prometheus";
const TIMEOUT: Duration = Duration::from_secs(60);

/// A VictoriaMetrics behind a proxy, and an empty node.
struct Move {
    old: Http,
    source: Source,
    /// The import has the four hours from here on.
    start_ms: i64,
    _victoria: Program,
    node: Cluster,
}

impl Move {
    async fn new(flags: &[&str]) -> Self {
        let node = Cluster::one(&[]).await;
        let address = own_address();
        let mut command = Command::new(installed("victoria-metrics", "victoria-metrics"));
        command.arg(format!("-storageDataPath={}", node.dir().join("victoria").display())).args(flags);
        command.args([format!("-httpListenAddr={address}"), format!("-http.pathPrefix={PREFIX}")]);
        let _victoria = Program::start("victoria-metrics", &mut command, node.dir());
        let old = Http::new(&format!("http://{address}{PREFIX}"));
        until("VictoriaMetrics", TIMEOUT, || async { old.try_get("/health", &[]).await?.success().map(drop) }).await;
        let source = Source::before(&format!("http://{address}")).await;
        Self { old, source, start_ms: midnight_ms(), _victoria, node }
    }

    /// A series with values at some times after the start.
    fn series(&self, labels: &[(&str, &str)], samples: impl IntoIterator<Item = (i64, f64)>) -> TimeSeries {
        let samples = samples.into_iter().map(|(ms, value)| Sample { value, timestamp: self.start_ms + ms }).collect();
        TimeSeries { samples, ..TimeSeries::of(labels, 0.0, 0) }
    }

    async fn store(&self, series: Vec<TimeSeries>) {
        write(&self.old, &WriteRequest::of(series)).await;
        self.old.get("/internal/force_flush", &[]).await.success().unwrap();
    }

    async fn import_from(&self, path: &str, flags: &str, status: i32) -> String {
        let (start, end) = (self.start_ms / 1000, (self.start_ms + 4 * HOUR_MS) / 1000);
        let (from, to) = (&self.source.url, &self.node.url);
        let line = format!("import --from-prometheus {from}{path} --url {to} --start {start} --end {end} {flags}");
        run(trine(self.node.dir(), line.trim_end()), status).await
    }

    async fn import(&self, flags: &str, status: i32) -> String {
        self.import_from(PREFIX, flags, status).await
    }

    async fn value(&self, query: &str, after_ms: i64) -> Option<f64> {
        let answer = answer(&self.node.http, query, self.start_ms + after_ms).await;
        answer[0]["value"][1].as_str().map(|text| text.parse().unwrap())
    }
}

#[tokio::test]
async fn a_series_ends_at_its_stale_marker_and_each_time_has_one_value() {
    let it = Move::new(&[]).await;
    let ended = (0..=100).map(|n| (n * 15_000, if n == 100 { STALE } else { n as f64 }));
    // Each ms around the end of a window.
    let edge = (-5..5).map(|ms| (2 * HOUR_MS + ms, f64::INFINITY));
    it.store(vec![
        it.series(&[("__name__", "ended")], ended),
        it.series(&[("__name__", "edge.of:window"), ("pod", "ä \"a|b\"\\")], edge),
        it.series(&[("__name__", "twice")], [(1_000, 1.0), (1_000, 3.0), (1_000, 2.0), (2_000, 4.0), (2_000, 4.0)]),
    ])
    .await;

    let text = it.import("", 0).await;
    assert_has(&text, &["is a VictoriaMetrics", "imported 113 samples", "left out: 3 duplicate"]);
    assert!(!text.contains("warning"), "{text}");
    assert_eq!(counts_by_day(&text), [[113; 2]]);
    for (query, after_ms, value) in [
        ("ended", 1_499_000, Some(99.0)),
        ("ended", 1_501_000, None),
        ("sum_over_time(ended[2h])", HOUR_MS, Some(4950.0)),
        ("sum_over_time(twice[2h])", HOUR_MS, Some(7.0)),
        ("count_over_time({pod!=\"\"}[2h])", 3 * HOUR_MS, Some(10.0)),
    ] {
        assert_eq!(it.value(query, after_ms).await, value, "{query} after {after_ms} ms");
    }

    assert_has(&it.import_from("", "", 1).await, &["/select/TENANT/prometheus"]);
    assert_has(&it.import("--from-tenant 7 --dry-run", 0).await, &["ignores --from-tenant"]);
}

#[tokio::test]
async fn limits_of_series_and_of_query_texts_lose_nothing() {
    let it = Move::new(&["-search.maxUniqueTimeseries=30", "-search.maxExportSeries=30"]).await;
    let samples = [(0, 1.0), (60_000, STALE)];
    // A pattern with all these names is longer than the default of `-search.maxQueryLen`.
    let named = (0..200).map(|n| it.series(&[("__name__", &format!("metric_{n:090}"))], samples));
    let of_pods = (0..50).map(|n| it.series(&[("__name__", "large"), ("pod", &n.to_string())], samples));
    it.store(named.chain(of_pods).chain([it.series(&[("__name__", "large")], samples)]).collect()).await;
    assert_eq!(counts_by_day(&it.import("", 0).await), [[2 * 251; 2]]);
    assert_eq!(it.value("count({__name__!=\"\"})", 1_000).await, Some(251.0));
}

#[tokio::test]
async fn answers_that_lack_a_storage_node_or_a_series_are_found_out() {
    let it = Move::new(&[]).await;
    it.store(["a", "b"].map(|name| it.series(&[("__name__", name)], [(0, 1.0), (1_000, 2.0)])).to_vec()).await;
    let of_samples = |fault: Fault| {
        it.source.fault(move |request| {
            let query = request.parameter("query").filter(|query| !query.contains("probe"))?;
            assert_eq!(request.parameter("deny_partial_response").as_deref(), Some("1"));
            query.ends_with("s]").then(|| fault.clone())
        });
    };
    of_samples(Fault::Edit(|answer| edit_json(answer, |json| json["isPartial"] = json!(true))));
    assert_has(&it.import("", 1).await, &["not read: ", "is incomplete"]);

    of_samples(Fault::Edit(|answer| {
        edit_json(answer, |json| {
            json["data"]["result"].as_array_mut().unwrap().retain(|series| series["metric"]["__name__"] != "b");
        });
    }));
    assert_eq!(counts_by_day(&it.import("", 1).await), [[4, 2]]);
}
