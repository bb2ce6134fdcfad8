//! Lines leave by `trine export` as they came, each one once, however many share their time. `trine bench` asks
//! for its own.
use std::process::{Command, Output};
use std::time::Duration;

use serde_json::{Value, json};
use trine_test_kit::{Cluster, Turn, binary, now_ms, until};

use super::{run, text};

const PATIENCE: Duration = Duration::from_secs(60);
const HOUR_NS: i64 = 3_600_000_000_000;
/// Lines of a page, by the tenant's limit.
const PAGE: i64 = 10;

/// Time, labels, metadata and text.
type Line = (i64, Value, Value, String);

fn lines(end_ns: i64) -> Vec<Line> {
    let line = |time_ns: i64, labels: Value, text: String| (time_ns, labels, json!({"detected_level": "info"}), text);
    let shop = || json!({"service_name": "shop"});
    let mut lines = Vec::new();
    for n in 0..4 * PAGE {
        // Pages end among the lines of one time, and the lines span more than the longest range of a query.
        lines.push(line(end_ns - n / 3 * HOUR_NS, shop(), format!("early {n}")));
        // More than a page at one time: by their text, by their stream, and by their metadata alone.
        lines.push(line(end_ns - 1, shop(), format!("crowd \"ä\\\n}}}}\u{1}` {n}")));
        lines.push(line(end_ns - 1, json!({"service_name": "shop", "pod": n.to_string()}), "same".to_owned()));
        lines.push((end_ns - 1, shop(), json!({"detected_level": "info", "n": n.to_string()}), "same".to_owned()));
    }
    // More than one push, and streams without a service.
    lines.extend((0..6).map(|n| line(end_ns - 2, json!({"a": "1", "b": "2"}), n.to_string().repeat(200_000))));
    lines.push(line(end_ns, json!({"b": "2"}), String::new()));
    sorted(lines)
}

fn sorted(mut lines: Vec<Line>) -> Vec<Line> {
    let pairs =
        |value: &Value| serde_json::from_value::<std::collections::BTreeMap<String, String>>(value.clone()).unwrap();
    lines.sort_by_cached_key(|(time_ns, labels, metadata, text)| {
        (*time_ns, pairs(labels), pairs(metadata), text.clone())
    });
    lines
}

fn decoded(bytes: &[u8]) -> Vec<Line> {
    let line = |json: &str| {
        let mut json: Value = serde_json::from_str(json).unwrap();
        let time: jiff::Timestamp = json["timestamp"].as_str().unwrap().parse().unwrap();
        (
            time.as_nanosecond() as i64,
            json["labels"].take(),
            json["metadata"].take(),
            json["line"].as_str().unwrap().to_owned(),
        )
    };
    text(bytes).lines().map(line).collect()
}

async fn limit(cluster: &Cluster) {
    let limits = [
        &format!("logs.max_entries_limit_per_query={PAGE}"),
        "logs.max_query_length=5h",
        "logs.discover_service_name=none",
    ];
    until("settings of the cluster", PATIENCE, || async {
        let mut set = Command::new(binary());
        set.args(["admin", "limits", "set", "--url", &cluster.url]).args(limits);
        let done = run(set);
        if done.status.success() { Ok(()) } else { Err(text(&done.stderr)) }
    })
    .await;
    until("the limits in force", PATIENCE, || async {
        let limits = cluster.http.json("/loki/api/v1/drilldown-limits", &[]).await;
        if limits["limits"]["max_entries_limit_per_query"] == PAGE { Ok(()) } else { Err(limits.to_string()) }
    })
    .await;
}

fn export(cluster: &Cluster, more: &[&str]) -> Output {
    let mut command = Command::new(binary());
    command.args(["export", "--signal", "logs", "--start", "-1d", "--url", &cluster.url]).args(more);
    run(command)
}

#[tokio::test]
async fn an_export_has_each_line_once() {
    let cluster = Cluster::one(&[]).await;
    limit(&cluster).await;
    let sent = lines((now_ms() - 10_000) * 1_000_000 + 7);
    let stream = |(time_ns, labels, metadata, text): &Line| json!({"stream": labels, "values": [[time_ns.to_string(), text, metadata]]});
    let body = json!({"streams": sent.iter().map(stream).collect::<Vec<_>>()}).to_string();
    let pushed = cluster.http.post("/loki/api/v1/push", &[("content-type", "application/json")], body.into()).await;
    assert_eq!(pushed.status, 204, "{}", pushed.text());
    let summary = format!("exported {} lines\n", sent.len());

    let file = cluster.dir().join("logs.jsonl");
    assert_eq!(text(&export(&cluster, &["--output", file.to_str().unwrap()]).stderr), summary);
    assert!(sorted(decoded(&std::fs::read(&file).unwrap())) == sent, "the file has other lines");

    cluster.flush().await;
    let to = ["--to", &cluster.url, "--to-header", "X-Scope-OrgID: copy"];
    assert_eq!(text(&export(&cluster, &to).stderr), summary);
    assert!(sorted(decoded(&export(&cluster, &["--tenant", "copy"]).stdout)) == sent, "the copy has other lines");

    let some = decoded(&export(&cluster, &["--match", "{service_name=\"shop\"} != \"same\" | json # no JSON"]).stdout);
    assert!(some.is_sorted_by_key(|line| line.0));
    let is_wanted = |line: &Line| line.3.starts_with("early") || line.3.starts_with("crowd");
    assert_eq!(sorted(some), sent.into_iter().filter(is_wanted).collect::<Vec<_>>());

    for (more, status, part) in [
        (&["--match", "{app"][..], 2, "parse error at line 1"),
        (&["--match", "rate({a=\"b\"}[1m])"], 2, "expected a log query"),
        (&["--match", "{a=\"b\"}", "--match", "{a=\"c\"}"], 2, "one --match"),
        (&["--match", "{service_name=\"shop\"} | line_format \"x\""], 1, "cannot be told apart"),
        (&["--to", &cluster.url, "--to-header", "X-Scope-OrgID: a|b"], 1, "answered 400"),
    ] {
        let done = export(&cluster, more);
        assert!(
            done.status.code() == Some(status) && text(&done.stderr).contains(part),
            "{part}: {}",
            text(&done.stderr)
        );
    }
}

#[tokio::test]
async fn the_benchmark_times_sealed_lines_fresh_lines_and_a_tail() {
    let cluster = Cluster::one(&[]).await;
    let flags = "bench logs --lines 40000 --streams 12 --connections 1 --queries 1 --json --url";
    // The status is not read, because a busy machine spoils a measurement.
    let done = Command::new(binary()).args(flags.split(' ')).arg(&cluster.url).output().unwrap();
    let report: Value = serde_json::from_slice(&done.stdout).unwrap_or_else(|_| panic!("{}", text(&done.stderr)));
    let (sealed, fresh) = (&report["runs"][0], &report["runs"][0]["fresh"]);
    assert_eq!([&sealed["sent"]["facts"], &fresh["sent"]["facts"]], [40_000, 2_000]);
    for (run, count) in [(sealed, 12), (fresh, 10)] {
        let queries = run["queries"].as_array().unwrap();
        let empty = queries.iter().filter(|query| query["results"] == 0 && query["name"] != "rare text");
        assert_eq!(empty.map(|query| &query["name"]).collect::<Vec<_>>(), ["text that does not exist"]);
        assert_eq!(queries.len(), count);
    }
}

#[test]
fn the_benchmark_shows_the_entries_and_the_traffic_of_a_steady_rate_in_three_zones() {
    let _turn = Turn::take_blocking(3);
    let flags = "bench logs --local 3 --zones --setting zones.traffic=least --set cluster.shards=4 --rate 50 \
                 --connections 10 --lines 2000 --streams 20 --request-bytes 4096";
    // The status is not read, because a busy machine spoils a measurement.
    let done = Command::new(binary()).args(flags.split(' ')).output().unwrap();
    let printed = text(&done.stdout) + &text(&done.stderr);
    let numbers = |row: &str| -> Vec<f64> {
        let cell = printed.lines().find_map(|line| line.split_once(row)).map_or("", |(_, cell)| cell);
        cell.split_whitespace().filter_map(|word| word.parse().ok()).collect()
    };
    let entries = numbers("applied entries per request, all nodes");
    assert!(matches!(entries[..], [entries] if entries > 0.0), "{printed}");
    let bytes = ["nodes", "zones"].map(|ends| numbers(&format!("bytes between {ends} per byte of lines"))).concat();
    assert!(matches!(bytes[..], [nodes, zones] if zones > 0.0 && zones <= nodes), "{printed}");
}
