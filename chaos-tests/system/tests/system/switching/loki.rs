//! `trine import --from-loki`. The long form asks the Loki that `TRINE_LOKI` names, and the short form replays its answers.
//!
//! The recorded answers are those of Loki 3.4, and lack its lists of streams. A mock in [`faults`] stands in for 3.5 and later.
mod data;
mod faults;

use trine_test_kit::{Http, now_ms, until};

use self::data::{DAY_MS, HOUR_MS, Lines};
use super::source::{Source, assert_has, counts_by_day, keeping_node, run, trine};
use crate::differential_logs::peer;
use crate::harness::optional_program;
use crate::moving::gate::Gate;

/// The setting that makes a Loki ready at once.
const QUICK: &str = "ingester: {lifecycler: {min_ready_duration: 0s}}";
/// The setting of Loki's sample configuration with which 3.6 and later hide the labels of their own streams.
const AGGREGATING: &str = "limits_config: {metric_aggregation_enabled: true}";

/// The last midnight that is two hours ago. The lines lie around it.
fn midnight_ms() -> i64 {
    (now_ms() - 2 * HOUR_MS) / DAY_MS * DAY_MS
}

fn import_line(from: &str, to: &str, midnight_ms: i64) -> String {
    let [start, end] = [-2, 2].map(|hours| (midnight_ms + hours * HOUR_MS) / 1000);
    format!("import --from-loki {from} --url {to} --start {start} --end {end}")
}

#[tokio::test]
async fn each_recorded_line_arrives_once_through_ten_kills() {
    // Loki 3.4 finds `error` inside other words, and Trine does not.
    each_line_arrives_once(&Source::replaying("loki").await, "error").await;
}

#[tokio::test]
async fn each_line_of_a_real_loki_arrives_once_through_ten_kills() {
    let Some(program) = optional_program(peer::PROGRAM, "the import from a real Loki") else { return };
    let dir = tempfile::tempdir().unwrap();
    let (loki, _process) = peer::start_with(&program, dir.path(), &format!("{QUICK}\n{AGGREGATING}")).await;
    let source = Source::recording("loki", loki.base(), midnight_ms()).await;
    fill(&loki, source.time_ms).await;
    each_line_arrives_once(&source, &level_of_terror(&loki, source.time_ms).await).await;
    source.save();
}

/// The level that this Loki has found in the lines with `terror`, which depends on its version.
async fn level_of_terror(loki: &Http, midnight_ms: i64) -> String {
    let [start, end] = [-1, 1].map(|hours| ((midnight_ms + hours * HOUR_MS) / 1000).to_string());
    let parameters = [("query", r#"{app="cart"} |= "terror""#), ("start", &start), ("end", &end)];
    let answer = loki.get("/loki/api/v1/query_range", &parameters).await.success().unwrap().json();
    answer["data"]["result"][0]["stream"]["detected_level"].as_str().unwrap().to_owned()
}

/// Stores the lines in chunks, because Loki looks for old lines only there.
async fn fill(loki: &Http, midnight_ms: i64) {
    for lines in [Lines::history, Lines::of_agents] {
        lines(midnight_ms).push(loki, "default").await;
    }
    // Loki adds no `service_name` to the streams that follow its statistics in a push.
    for line in [Lines::left_out(midnight_ms).0, Lines::of_loki(midnight_ms).0].concat() {
        Lines(vec![line]).push(loki, "default").await;
    }
    Lines::of_sdks(midnight_ms).push_otlp(loki).await;
    loki.post("/flush", &[], Vec::new()).await.success().unwrap();
    until("flushed chunks", peer::PATIENCE, || async {
        let text = loki.get("/metrics", &[]).await.text();
        let [created, flushed] = ["created", "flushed"].map(|verb| {
            let name = format!("loki_ingester_chunks_{verb}_total");
            let samples = text.lines().filter(|line| line.starts_with(&name));
            samples.map(|line| line.rsplit(' ').next().unwrap().parse::<u64>().unwrap()).sum::<u64>()
        });
        if created > 0 && flushed == created { Ok(()) } else { Err(format!("{flushed} of {created}")) }
    })
    .await;
}

async fn each_line_arrives_once(source: &Source, level_in_loki: &str) {
    let node = keeping_node().await;
    let gate = Gate::before(&node.url).await;
    let line = import_line(&source.url, &gate.url, source.time_ms);
    let import = |more: &str| trine(node.dir(), &format!("{line} {more}"));
    let all = Lines::all(source.time_ms);
    let count = all.0.len();

    Lines::of_agents(source.time_ms).push(&node.http, "default").await;
    Lines::of_sdks(source.time_ms).push_otlp(&node.http).await;
    // Each run stores up to 1,000 lines, so several kills hit the lines that have one time.
    for _ in 0..10 {
        gate.kill_after(import("--rate 4000"), 1, "POST /loki/api/v1/push").await;
    }
    source.requests();
    let text = run(import("--full-speed"), 0).await;
    all.assert_stored(&node, "default").await;
    assert_has(&text, &["continuing the interrupted import", "left out: 1 duplicate line of the old system"]);
    let continued_ns: i64 = source.requests()[0].parameter("start").unwrap().parse().unwrap();
    assert!(continued_ns > (source.time_ms - HOUR_MS) * 1_000_000, "the import began anew");
    assert_eq!(counts_by_day(&text), all.by_day(), "{text}");
    assert_has(&run(import("--dry-run"), 0).await, &[&format!("would import 0 samples, 0 exemplars, {count} lines")]);

    let again = run(import("--full-speed"), 0).await;
    assert_has(&again, &[" 0 lines and", &format!("left out: {count} lines that the cluster had already")]);
    assert_eq!(counts_by_day(&again), all.by_day());
    assert_eq!(node.dir().join("state/trine").read_dir().unwrap().count(), 0);

    // The second page begins at the last line of a chunk.
    run(import("--tenant pay --match {service_name=\"pay\"}"), 0).await;
    Lines::of_sdks(source.time_ms).assert_stored(&node, "pay").await;

    run(import("--tenant some --match {app=\"cart\"}|=\"terror\""), 0).await;
    all.only(|line| line.text.contains("terror")).assert_stored(&node, "some").await;
    let exported = data::export(&node, "some").await;
    assert_eq!(exported[0]["metadata"]["detected_level"], level_in_loki);
}

#[tokio::test]
async fn a_real_loki_with_low_limits_and_long_lines_is_read_completely() {
    let Some(program) = optional_program(peer::PROGRAM, "the import from a limited Loki") else { return };
    let node = keeping_node().await;
    let limits = "limits_config: {max_entries_limit_per_query: 900, max_query_length: 25m, discover_service_name: [], \
        ingestion_burst_size_mb: 99, per_stream_rate_limit_burst: 99MB}";
    let (loki, _process) = peer::start_with(&program, node.dir(), &format!("{QUICK}\n{limits}")).await;
    let midnight_ms = midnight_ms();
    let long = Lines::long(midnight_ms);
    long.push(&loki, "default").await;
    fill(&loki, midnight_ms).await;
    Lines::of_agents(midnight_ms).push(&node.http, "default").await;
    let all = Lines([Lines::all(midnight_ms).0, long.0].concat());
    let text = run(trine(node.dir(), &import_line(loki.base(), &node.url, midnight_ms)), 0).await;
    assert_eq!(counts_by_day(&text), all.by_day(), "{text}");
    all.assert_stored(&node, "default").await;
}
