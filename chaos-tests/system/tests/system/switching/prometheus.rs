//! `trine import --from-prometheus` reads Debian's Prometheus. A proxy adds the limits and faults of Mimir and Thanos.
use std::fmt::Write;

use prost::Message;
use serde_json::{Value, json};
use tokio::process::Command;
use trine_protocol::chunk::{Split, split};
use trine_protocol::remote_read::{Query, ReadRequest};
use trine_protocol::remote_write::{TimeSeries, WriteRequest};
use trine_protocol::snappy;
use trine_store::index::{MatchOp, Matcher};
use trine_test_kit::{Cluster, Http, Program, now_ms};

use super::source::{Answer, Fault, Request, Source, assert_has, counts_by_day, run, trine};
use crate::moving::blocks::{answer, make_blocks, newest, start_prometheus};
use crate::moving::data::{self, HOUR_MS};

/// Name and labels of each series. They have one sample a minute.
const SERIES: [(&str, &[(&str, &str)]); 7] = [
    ("load", &[]),
    ("load", &[("pod", "a|b")]),
    ("load", &[("pod", "a|b"), ("zone", "1")]),
    ("load", &[("pod", "ä \"c\"\\")]),
    ("up", &[("site", "east")]),
    ("up", &[("site", "west")]),
    ("zone:load", &[]),
];
const PER_HOUR: u64 = 60 * SERIES.len() as u64;
const EXTERNAL: &str = "external_labels: {site: east, replica: a}";

/// A Prometheus behind a proxy, with blocks of some hours around a midnight, and an empty node.
struct Move {
    old: Http,
    source: Source,
    start_ms: i64,
    end_ms: i64,
    _prometheus: Program,
    node: Cluster,
}

impl Move {
    async fn new(hours: i64, global: &str) -> Self {
        let node = Cluster::one(&[]).await;
        let start_ms = midnight_ms() - hours / 2 * HOUR_MS;
        let mut text = String::new();
        for (name, labels) in SERIES {
            let labels: Vec<_> = labels.iter().map(|(name, value)| format!("{name}={value:?}")).collect();
            for minute in 0..hours * 60 {
                writeln!(
                    text,
                    "{name}{{{}}} {} {}",
                    labels.join(","),
                    minute as f64 / 7.0,
                    start_ms / 1000 + minute * 60
                )
                .unwrap();
            }
        }
        make_blocks(node.dir(), text, "prometheus");
        let (old, _prometheus) = start_prometheus(node.dir(), global).await;
        let source = Source::before(old.base()).await;
        Self { old, source, start_ms, end_ms: start_ms + hours * HOUR_MS - 1000, _prometheus, node }
    }

    fn import_to(&self, url: &str, flags: &str) -> Command {
        let (start, end) = (self.start_ms / 1000, self.end_ms / 1000);
        let line =
            format!("import --from-prometheus {} --url {url} --start {start} --end {end} {flags}", self.source.url);
        trine(self.node.dir(), line.trim_end())
    }

    async fn import(&self, flags: &str, status: i32) -> String {
        run(self.import_to(&self.node.url, flags), status).await
    }

    /// Writes the first hour to the node, as an agent with `external` labels does.
    async fn send_an_hour(&self, external: &[(&str, &str)]) {
        let mut all = Vec::new();
        for (name, own) in SERIES {
            let mut labels = [&[("__name__", name)], own, external].concat();
            labels.sort_by_key(|(name, _)| *name);
            labels.dedup_by_key(|(name, _)| *name);
            all.extend(
                (0..60).map(|minute| TimeSeries::of(&labels, minute as f64 / 7.0, self.start_ms + minute * 60_000)),
            );
        }
        write(&self.node.http, &WriteRequest::of(all)).await;
    }

    async fn assert_equal(&self, query: &str, time_ms: i64, series: usize) {
        let ours = answer(&self.node.http, query, time_ms).await;
        assert_eq!(ours.as_array().unwrap().len(), series, "{query}");
        assert_eq!(ours, answer(&self.old, query, time_ms).await, "{query}");
    }

    async fn assert_all_equal(&self) {
        self.assert_equal("{__name__=~\".+\"}[2d]", self.end_ms, SERIES.len()).await;
    }
}

/// The start of the day before yesterday.
pub(super) fn midnight_ms() -> i64 {
    (now_ms() / (24 * HOUR_MS) - 2) * 24 * HOUR_MS
}

pub(super) async fn write(http: &Http, request: &WriteRequest) {
    data::post(http, "", "/api/v1/write", "application/x-protobuf", snappy::body(request)).await;
}

fn query_of(request: &Request) -> Option<Query> {
    let message = snap::raw::Decoder::new().decompress_vec(&request.body).ok()?;
    ReadRequest::decode(&*message).ok()?.queries.pop()
}

fn asks_for(query: &Query, metric: &str) -> bool {
    let operators = [MatchOp::Eq, MatchOp::NotEq, MatchOp::Regex, MatchOp::NotRegex];
    let mut of_name = query.matchers.iter().filter(|matcher| matcher.name == "__name__");
    of_name.all(|it| Matcher::new("", operators[it.kind as usize], &it.value).unwrap().matches(metric))
}

/// Returns whether the answer had more than one frame.
fn keep_one_frame(answer: &mut Answer) -> bool {
    matches!(split(&answer.body), Split::Frame { to, .. } if !answer.body.split_off(to).is_empty())
}

pub(super) fn edit_json(answer: &mut Answer, edit: impl Fn(&mut Value)) {
    let mut json = serde_json::from_slice(&answer.body).unwrap();
    edit(&mut json);
    answer.body = json.to_string().into();
}

#[tokio::test]
async fn ten_kills_and_an_hour_in_both_systems_lose_and_double_nothing() {
    let it = Move::new(24, EXTERNAL).await;
    it.send_an_hour(&[]).await;
    let gate = Source::before(&it.node.url).await;
    let import = || it.import_to(&gate.url, "--rate 2000");
    for _ in 0..10 {
        // Four requests come before the first write.
        gate.kill_after(import(), 6).await;
    }
    gate.requests();
    let text = run(import(), 0).await;
    assert_has(&text, &["continuing", &format!("imported {} samples", 24 * PER_HOUR), "--keep-label replica adds it"]);
    assert_eq!(counts_by_day(&text), [[12 * PER_HOUR; 2]; 2]);
    let writes = gate.requests().iter().filter(|request| request.target == "/api/v1/write").count();
    assert!(writes < 16, "the last run has made {writes} writes of about 500 samples");
    it.assert_all_equal().await;

    assert_eq!(counts_by_day(&it.import("", 0).await), [[12 * PER_HOUR; 2]; 2]);
    it.assert_all_equal().await;
}

#[tokio::test]
async fn the_history_joins_the_series_that_remote_write_has_sent_with_external_labels() {
    let it = Move::new(4, EXTERNAL).await;
    it.send_an_hour(&[("site", "east")]).await;
    assert_has(&it.import("", 1).await, &["the cluster has series with site=\"east\"", "add --keep-label site"]);
    assert_has(&it.import("--drop-label pod", 2).await, &["\"pod\" is no external label", "[\"replica\", \"site\"]"]);
    let text = it.import("--keep-label site --drop-label replica", 0).await;
    assert_eq!(counts_by_day(&text), [[2 * PER_HOUR; 2]; 2]);
    assert_eq!(
        answer(&it.node.http, "zone:load", it.end_ms).await[0]["metric"],
        json!({"__name__": "zone:load", "site": "east"})
    );

    let text = it.import("--tenant some --match {site=\"east\"} --match zone:load", 0).await;
    assert_eq!(counts_by_day(&text), [[240; 2]; 2]);
    assert_has(&it.import("--match sum(up)", 2).await, &["--match sum(up): "]);
}

#[tokio::test]
async fn native_histograms_and_stale_markers_arrive() {
    let mut it = Move::new(2, "").await;
    // The samples lie in two windows.
    it.start_ms = midnight_ms() + 6 * HOUR_MS - 600_000;
    it.end_ms = it.start_ms + HOUR_MS;
    write(&it.old, &newest(it.start_ms)).await;
    assert_has(&it.import("--dry-run", 0).await, &["would import 450 samples"]);
    assert_eq!(counts_by_day(&it.import("", 0).await), [[450; 2]]);
    it.assert_equal("{__name__=~\"new.*\"}[2h]", it.end_ms, 3).await;
    it.assert_equal("{__name__=~\"new.*\"}", it.start_ms + 1_485_000, 3).await;
    it.assert_equal("{__name__=~\"new.*\"}", it.start_ms + 1_495_000, 0).await;

    it.source.fault(|request| query_of(request).map(|_| Fault::Status(404, String::new())));
    assert_has(
        &it.import("", 1).await,
        &["imported 149 samples", "native histograms cannot be read without remote read"],
    );
}

#[tokio::test]
async fn limits_and_streams_that_end_early_make_smaller_requests() {
    let it = Move::new(4, "").await;
    let mut faults = vec![Fault::Cut, Fault::Cut, Fault::Throttle];
    it.source.fault(move |request| {
        let query = query_of(request).filter(|query| query.end_timestamp_ms > query.start_timestamp_ms)?;
        if asks_for(&query, "up") && query.end_timestamp_ms - query.start_timestamp_ms > HOUR_MS {
            return Some(Fault::Status(422, "too many chunks".into()));
        }
        faults.pop().or(Some(Fault::Edit(|answer| {
            if keep_one_frame(answer) {
                answer.body.extend(b"too many series\n");
            }
        })))
    });
    let text = it.import("", 0).await;
    assert_has(&text, &[&format!("imported {} samples", 4 * PER_HOUR)]);
    assert_eq!(counts_by_day(&text), [[2 * PER_HOUR; 2]; 2]);
    it.assert_all_equal().await;

    let cut_list = Fault::Edit(|answer| edit_json(answer, |json| json["data"] = json!(["up"])));
    it.source.fault(move |request| request.target.contains("/values").then(|| cut_list.clone()));
    assert_eq!(counts_by_day(&it.import("--tenant cut", 0).await), [[2 * PER_HOUR; 2]; 2]);
}

#[tokio::test]
async fn timeouts_make_smaller_requests_and_a_warning_can_be_allowed() {
    let it = Move::new(4, "").await;
    let timeout = json!({"status": "error", "errorType": "timeout", "error": "query timed out"}).to_string();
    it.source.fault(move |request| {
        let is_long =
            |query: Query| asks_for(&query, "up") && query.end_timestamp_ms - query.start_timestamp_ms > HOUR_MS;
        let counts_up = request.parameter("query").is_some_and(|query| query.contains("\"up\""));
        (counts_up || query_of(request).is_some_and(is_long)).then(|| Fault::Status(503, timeout.clone()))
    });
    assert_eq!(counts_by_day(&it.import("--from-retry 0s", 0).await), [[2 * PER_HOUR; 2]; 2]);
    it.assert_all_equal().await;

    let warn = Fault::Edit(|answer| edit_json(answer, |json| json["warnings"] = json!(["this API is deprecated"])));
    it.source.fault(move |request| request.target.contains("/values").then(|| warn.clone()));
    assert_has(&it.import("--dry-run", 1).await, &["not read: ", "--from-allow-warning"]);
    let text = it.import("--tenant warned --from-allow-warning deprecated", 0).await;
    assert_eq!(counts_by_day(&text), [[2 * PER_HOUR; 2]; 2]);
}

#[tokio::test]
async fn data_that_cannot_be_read_is_named_and_the_rest_is_stored() {
    let it = Move::new(4, "").await;
    let midnight_ms = it.start_ms + 2 * HOUR_MS;
    for (metric, samples) in [(Some("load"), 4 * PER_HOUR - 4 * 120), (None, 2 * PER_HOUR)] {
        it.source.fault(move |request| {
            let query = query_of(request).filter(|query| query.start_timestamp_ms < midnight_ms)?;
            metric.is_none_or(|metric| asks_for(&query, metric)).then(|| Fault::Status(422, "broken block".into()))
        });
        let text = it.import("", 1).await;
        let imported = format!("imported {samples} samples");
        assert_has(
            &text,
            &[
                &imported,
                "not read: --start",
                "T22:00:00Z --end",
                "T23:59:59.999Z: ",
                "broken block (first for {__name__=\"load\"",
            ],
        );
    }

    // Only the count shows a stream that ends between two frames.
    let mut once = Some(Fault::Edit(|answer| assert!(keep_one_frame(answer))));
    it.source.fault(move |request| query_of(request).filter(|query| asks_for(query, "up")).and_then(|_| once.take()));
    let text = it.import("--tenant short", 1).await;
    assert_eq!(counts_by_day(&text), [[2 * PER_HOUR, 120], [2 * PER_HOUR; 2]], "{text}");

    it.import("", 0).await;
    it.assert_all_equal().await;
}

#[tokio::test]
async fn a_remote_read_that_hides_series_every_time_is_found_out() {
    let it = Move::new(4, "").await;
    let empty = || Fault::Edit(|answer| answer.body.clear());
    it.source.fault(move |request| query_of(request).map(|_| empty()));
    assert_eq!(counts_by_day(&it.import("", 1).await), [[2 * PER_HOUR, 0]; 2]);

    it.source.heal();
    it.import("", 0).await;
    // The tenant now has enough samples to hide the loss.
    it.source.fault(move |request| query_of(request).map(|_| empty()));
    assert_has(&it.import("", 1).await, &["the old system has 840 samples, but has returned only 0"]);

    // A metric that is too large for any query is counted by reading it.
    it.source.fault(|request| {
        let is_large = request.parameter("query").is_some_and(|query| query.contains("\"load\""));
        is_large.then(|| Fault::Status(422, "too many samples".into()))
    });
    assert_eq!(counts_by_day(&it.import("--restart", 0).await), [[2 * PER_HOUR; 2]; 2]);
}

#[tokio::test]
async fn a_time_that_thanos_query_has_only_downsampled_is_named() {
    let it = Move::new(4, "").await;
    let midnight_s = (it.start_ms + 2 * HOUR_MS) as f64 / 1000.0;
    let without_west = Fault::Edit(|answer| {
        edit_json(answer, |json| {
            if let Some(result) = json["data"]["result"].as_array_mut() {
                result.retain(|series| series["metric"]["site"] != "west");
            }
        });
    });
    it.source.fault(move |request| {
        if request.target.starts_with("/api/v1/stores") {
            let stores = json!({"store": [{"labelSets": [{"site": "east"}, {"site": "west"}]}]});
            return Some(Fault::Status(200, json!({"status": "success", "data": stores}).to_string()));
        }
        let is_raw = request.parameter("max_source_resolution").is_some_and(|step| step == "0s");
        let is_old = request.parameter("time").is_some_and(|time| time.parse::<f64>().unwrap() < midnight_s);
        if is_raw && is_old {
            return Some(without_west.clone());
        }
        query_of(request).map(|_| Fault::Status(404, String::new()))
    });
    for flags in ["--dry-run", ""] {
        let text = it.import(flags, 1).await;
        assert_has(&text, &["T22:00:00Z --end", "T23:59:59.999Z: the data exists only downsampled", "{site=\"west\"}"]);
        assert_eq!(text.matches("not read: ").count(), 1, "{text}");
    }
    it.import("--match {site=\"east\"}", 0).await;
}

#[tokio::test]
async fn a_server_without_remote_read_is_read_by_queries_that_must_be_whole() {
    let it = Move::new(4, EXTERNAL).await;
    let absent = || Fault::Status(404, "404 page not found".into());
    it.source.fault(move |request| match request.parameter("query") {
        Some(query) if query.contains("zone:load") && !query.contains("!~") => {
            Some(Fault::Edit(|answer| edit_json(answer, |json| json["warnings"] = json!(["a store is down"]))))
        }
        _ => query_of(request).map(|_| absent()),
    });
    assert_has(&it.import("", 1).await, &["has no remote read", "not read: ", "a store is down"]);

    it.source.fault(move |request| query_of(request).map(|_| absent()));
    assert_eq!(counts_by_day(&it.import("", 0).await), [[2 * PER_HOUR; 2]; 2]);
    it.assert_all_equal().await;
    for request in it.source.requests().iter().filter(|request| request.target != "/api/v1/read") {
        assert_eq!(request.parameter("partial_response").as_deref(), Some("false"));
    }

    it.source.fault(move |_| Some(absent()));
    assert_has(&it.import("", 1).await, &["the URL of a Mimir ends in /prometheus"]);
}
