//! Blocks of a real Prometheus: old ones from promtool with tombstones, and its newest hours with native histograms.
use std::fmt::Write;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;
use trine_protocol::remote_write::{Histogram, Label, Sample, Span, TimeSeries, WriteRequest};
use trine_protocol::snappy;
use trine_test_kit::{Cluster, Http, Program, binary, installed, now_ms, output_of, own_address, until};

use super::data::{self, HOUR_MS, STALE};
use super::{PATIENCE, assert_has, run, scale, trine};

const MINUTES: i64 = 300;

/// Makes blocks of the five hours from `start_ms` on.
fn old_blocks(dir: &Path, start_ms: i64) {
    let mut text = String::new();
    for series in 0..20 * scale() {
        for n in 0..2 * MINUTES {
            let time_s = (start_ms + n * 30_000) / 1000;
            writeln!(text, "old{{pod=\"{series}\",path=\"/ä\"}} {} {time_s}.5", (n * series % 97) as f64 / 3.0)
                .unwrap();
        }
    }
    make_blocks(dir, text, "prometheus");
}

/// Turns lines of OpenMetrics into blocks of two hours, in a folder of `dir`.
pub(crate) fn make_blocks(dir: &Path, text: String, folder: &str) {
    std::fs::write(dir.join("old.om"), text + "# EOF\n").unwrap();
    let words = ["tsdb", "create-blocks-from", "openmetrics", "old.om", folder];
    output_of(Command::new(installed("promtool", "prometheus")).args(words).current_dir(dir));
}

pub(crate) async fn start_prometheus(dir: &Path, global: &str) -> (Http, Program) {
    let address = own_address().to_string();
    std::fs::write(dir.join("prometheus.yml"), format!("global: {{{global}}}\n")).unwrap();
    let mut command = Command::new(installed("prometheus", "prometheus"));
    command.current_dir(dir).args(["--config.file=prometheus.yml", "--storage.tsdb.path=prometheus"]);
    command.args([
        "--web.enable-admin-api",
        "--web.enable-remote-write-receiver",
        "--enable-feature=native-histograms",
    ]);
    let program = Program::start("prometheus", command.arg(format!("--web.listen-address={address}")), dir);
    let http = Http::new(&format!("http://{address}"));
    until("Prometheus", PATIENCE, || async { http.try_get("/-/ready", &[]).await?.success().map(drop) }).await;
    (http, program)
}

/// Series of 150 samples that end with a stale marker. The histograms reset once, and get a negative bucket later.
pub(crate) fn newest(start_ms: i64) -> WriteRequest {
    let labels = |name: &str| vec![Label { name: "__name__".into(), value: name.into() }];
    let times = || (0..150).map(|n| (n, start_ms + n * 10_000 + n % 7));
    let histogram = |n: i64, time_ms, is_float: bool| match data::histogram(n % 100, time_ms, is_float) {
        Histogram { count_int, count_float, .. } if n == 149 => {
            Histogram { sum: STALE, count_int, count_float, timestamp: time_ms, ..Histogram::default() }
        }
        h if n > 120 && !is_float => {
            Histogram { negative_spans: vec![Span { offset: 1, length: 1 }], negative_deltas: vec![0], ..h }
        }
        h => h,
    };
    let native = |name, is_float| {
        let histograms = times().map(|(n, time_ms)| histogram(n, time_ms, is_float)).collect();
        TimeSeries { labels: labels(name), histograms, ..TimeSeries::default() }
    };
    let samples =
        times().map(|(n, timestamp)| Sample { value: if n == 149 { STALE } else { n as f64 }, timestamp }).collect();
    let floats = TimeSeries { labels: labels("new"), samples, ..TimeSeries::default() };
    WriteRequest::of(vec![floats, native("new_native", false), native("new_native_float", true)])
}

/// An answer with its numbers as floats, because the last digit of a bucket's bound is a matter of rounding.
pub(crate) async fn answer(http: &Http, query: &str, time_ms: i64) -> Value {
    fn rounded(value: &mut Value) {
        match value {
            Value::Array(items) => items.iter_mut().for_each(rounded),
            Value::Object(fields) => fields.values_mut().for_each(rounded),
            Value::String(text) => {
                *text = text.parse::<f64>().map_or_else(|_| text.clone(), |number| format!("{number:.13e}"))
            }
            _ => {}
        }
    }
    let mut answer = http.json("/api/v1/query", &[("query", query), ("time", &(time_ms / 1000).to_string())]).await;
    rounded(&mut answer);
    let mut series = answer["data"]["result"].as_array().unwrap().clone();
    series.sort_by_key(|series| series["metric"].to_string());
    series.into()
}

#[tokio::test]
async fn a_snapshot_gives_the_samples_of_its_prometheus() {
    let node = Cluster::one(&[]).await;
    let (dir, now_ms) = (node.dir(), now_ms());
    let (old_ms, new_ms) = ((now_ms / HOUR_MS - 30) * HOUR_MS, now_ms - HOUR_MS);
    old_blocks(dir, old_ms);
    let (theirs, _prometheus) = start_prometheus(dir, "").await;
    let body = snappy::body(&newest(new_ms));
    data::post(&theirs, "", "/api/v1/write", "application/x-protobuf", body).await;
    // Few enough that Prometheus does not rewrite the blocks: one hour of one series, which is 120 samples.
    let (from, to) = ((old_ms + HOUR_MS + HOUR_MS / 2) / 1000, (old_ms + 2 * HOUR_MS + HOUR_MS / 2) / 1000);
    let deletion = format!("/api/v1/admin/tsdb/delete_series?match[]=old%7Bpod=%223%22%7D&start={from}&end={to}");
    theirs.post(&deletion, &[], Vec::new()).await.success().unwrap();
    let taken = theirs.post("/api/v1/admin/tsdb/snapshot", &[], Vec::new()).await.json();
    let snapshot = format!("prometheus/snapshots/{}", taken["data"]["name"].as_str().unwrap());

    let import = format!("import {snapshot} --url {}", node.url);
    let samples = 20 * scale() * 2 * MINUTES - 120 + 3 * 150;
    let mut limited = tokio::process::Command::new(installed("prlimit", "util-linux"));
    limited.arg("--data=67108864").arg(binary()).args(import.split(' '));
    limited.current_dir(dir).env("XDG_STATE_HOME", dir.join("state"));
    assert_has(
        &run(limited, 0).await,
        &[
            &format!("imported {samples} samples, 0 exemplars, 0 lines and 0 spans\n"),
            "left out: 120 samples that Prometheus has deleted\n",
            "SAMPLES IN THE FOLDER",
        ],
    );
    for (query, time_ms, series) in [
        ("old[2d]", now_ms, 20 * scale()),
        ("{__name__=~\"new.*\"}[2d]", now_ms, 3),
        ("{__name__=~\"new.*\"}", new_ms + 1_485_000, 3),
        ("{__name__=~\"new.*\"}", new_ms + 1_495_000, 0),
    ] {
        let ours = answer(&node.http, query, time_ms).await;
        assert_eq!(ours.as_array().unwrap().len() as i64, series, "{query}");
        assert_eq!(ours, answer(&theirs, query, time_ms).await, "{query}");
    }

    let export = format!("export --start -2d --url {} --to {}", node.url, theirs.base());
    assert_has(&run(trine(dir, &export), 1).await, &["does not speak remote write 2.0"]);
    assert_has(
        &run(trine(dir, "import prometheus --dry-run"), 0).await,
        &["they lack the newest hours", "blocks to read"],
    );
    let damaged = damage(&dir.join(&snapshot));
    let text = run(trine(dir, &format!("{import} --tenant damaged")), 1).await;
    let block = damaged.file_name().unwrap().to_str().unwrap();
    assert_has(
        &text,
        &[&format!("{block}: chunks/000001, byte 8, a chunk of {{__name__=\"old\""), "missing: 1 damaged chunk\n"],
    );
    let imported: i64 = text.split_once("imported ").unwrap().1.split(' ').next().unwrap().parse().unwrap();
    assert!((samples - 240..samples).contains(&imported), "{text}");
}

/// Changes a byte in the first chunk of the oldest block, and returns that block.
fn damage(snapshot: &Path) -> PathBuf {
    let block = snapshot.read_dir().unwrap().map(|entry| entry.unwrap().path()).min().unwrap();
    let file = block.join("chunks/000001");
    let mut bytes = std::fs::read(&file).unwrap();
    bytes[20] ^= 1;
    // The file is a hard link to one that Prometheus reads.
    std::fs::remove_file(&file).unwrap();
    std::fs::write(&file, bytes).unwrap();
    block
}
