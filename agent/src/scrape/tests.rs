//! Scrapes from targets on loopback, through real outboxes, to a receiver.
mod site;

use std::collections::BTreeSet;
use std::fmt::Write;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use trine_collect::scrape::ScrapeEnv;
use trine_protocol::remote_write::TimeSeries;
use trine_store::error_chain;
use trine_store::model::STALE_NAN_BITS;
use trine_test_kit::mock::{Mock, reply};

use self::site::{Receiver, Series, text_page};
use super::{Scrapes, check};
use crate::line::now_ns;
use crate::outbox::mock::outbox_dir;
use crate::outbox::{Bounds, Outbox};
use crate::status::StatusBoard;
use crate::targets::Host;
use crate::targets::tests::{NODE, eventually, labels, measured};

const STALE: f64 = f64::from_bits(STALE_NAN_BITS);
const DISK_BYTES: u64 = 64 << 20;

fn outbox(dir: &Path, name: &str, receiver: &Receiver, disk_bytes: u64, board: &StatusBoard) -> Outbox {
    let url = format!("http://127.0.0.1:{}", receiver.site.address.port());
    let client = format!("{{name: {name}, url: '{url}', backoff_config: {{min_period: 20ms, max_period: 50ms}}}}");
    let bounds = Bounds { disk_bytes, memory_bytes: 8 << 20 };
    Outbox::open(dir.join(name), &trine_query::go::yaml::read(&client).unwrap(), bounds, board).unwrap()
}

fn start(dir: &Path, file: &str, host: &Host, outboxes: Vec<Outbox>, board: &StatusBoard) -> Scrapes {
    std::fs::write(dir.join("jobs.yml"), file).unwrap();
    Scrapes::start(&dir.join("jobs.yml"), host, outboxes, 32 << 20, board).unwrap()
}

/// Scrapes into one outbox, and returns its receiver.
async fn start_one(dir: &Path, file: &str, host: &Host, board: &StatusBoard) -> (Scrapes, Receiver) {
    let receiver = Receiver::start();
    (start(dir, file, host, vec![outbox(dir, "one", &receiver, DISK_BYTES, board)], board), receiver)
}

/// A file with the job `j` for one target.
fn one_job(site: &Mock, interval: &str) -> String {
    let target = format!("static_configs: [{{targets: ['127.0.0.1:{}']}}]", site.address.port());
    format!("scrape_configs: [{{job_name: j, scrape_interval: {interval}, {target}}}]")
}

#[tokio::test]
async fn histograms_exemplars_metadata_tenants_and_external_labels_arrive() {
    const PAGE: &str = r#"# TYPE sent_bytes counter
# UNIT sent_bytes bytes
# HELP sent_bytes Bytes that were sent.
sent_bytes_total{zone="own"} 7 # {trace_id="abc"} 0.5
# TYPE wait histogram
wait_bucket{le="1"} 2
wait_bucket{le="+Inf"} 3
wait_sum 4.5
wait_count 3
# EOF
"#;
    let (dir, board) = (outbox_dir(), StatusBoard::default());
    let site = Mock::start(|_| reply(200, &[("content-type", "application/openmetrics-text; version=1.0.0")], PAGE));
    let file = format!(
        "global: {{scrape_interval: 1s, external_labels: {{A: first, k: middle, zone: external, zz: last, none: ''}}}}
scrape_configs:
- job_name: j
  convert_classic_histograms_to_nhcb: true
  static_configs: [{{targets: ['127.0.0.1:{}'], labels: {{instance: i, __tenant_id__: blue}}}}]",
        site.address.port()
    );
    let (scrapes, receiver) = start_one(dir.path(), &file, &Host::new(NODE), &board).await;
    let counter = receiver.first("the counter", |series| series.is("sent_bytes_total", 7.0)).await;
    let own = [("__name__", "sent_bytes_total"), ("instance", "i"), ("job", "j"), ("zone", "own")];
    assert_eq!(counter.labels(), labels(&[&own[..], &[("A", "first"), ("k", "middle"), ("zz", "last")]].concat()));
    let traced = receiver.first("the exemplar", |series| !series.exemplars.is_empty()).await;
    let exemplar = &traced.exemplars[0];
    assert_eq!((traced.labels(), &*exemplar.labels[0].value, exemplar.value), (counter.labels(), "abc", 0.5));
    let wait = receiver.first("the histogram", |series| !series.histograms.is_empty()).await;
    let histogram = &wait.histograms[0];
    assert_eq!((histogram.count_int, histogram.sum, &*histogram.custom_values), (Some(3), 4.5, &[1.0][..]));
    assert!(wait.has("zone", "external") && histogram.timestamp == counter.samples[0].timestamp);
    let family = || receiver.received.lock().unwrap().metadata.iter().find(|family| family.kind == 1).cloned();
    let family = eventually("the metadata", family).await;
    assert_eq!([family.name, family.help, family.unit], ["sent_bytes", "Bytes that were sent.", "bytes"]);
    assert!(receiver.received.lock().unwrap().series.iter().all(|(tenant, _)| tenant.as_deref() == Some("blue")));
    scrapes.stop().await;
    assert!(board.status().sources.is_empty());
}

#[tokio::test]
async fn series_and_targets_that_end_get_stale_markers_unless_another_target_goes_on() {
    let (dir, board) = (outbox_dir(), StatusBoard::default());
    let has_second = Arc::new(AtomicBool::new(true));
    let shows = has_second.clone();
    let site = Mock::start(move |request| {
        let second = if shows.load(Ordering::Relaxed) { "second 2\n" } else { "" };
        text_page(format!("first {}\n{second}", request.path.len()))
    });
    let list = |targets: &[(&str, &str)]| {
        let address = format!("127.0.0.1:{}", site.address.port());
        let group = |&(instance, path): &(&str, &str)| {
            let labels = labels(&[("instance", instance), ("__metrics_path__", path)]);
            serde_json::json!({"targets": [address], "labels": labels})
        };
        std::fs::write(dir.path().join("draft"), serde_json::Value::from_iter(targets.iter().map(group)).to_string())
            .unwrap();
        std::fs::rename(dir.path().join("draft"), dir.path().join("targets.json")).unwrap();
    };
    list(&[("ends", "/"), ("moves", "/")]);
    let file = "scrape_configs: [{job_name: j, scrape_interval: 300ms, file_sd_configs: [{files: [targets.json]}]}]";
    let (scrapes, receiver) = start_one(dir.path(), file, &Host::new(NODE), &board).await;
    for instance in ["ends", "moves"] {
        receiver.first("a scrape", |series| series.is("second", 2.0) && series.has("instance", instance)).await;
    }
    has_second.store(false, Ordering::Relaxed);
    receiver.first("the end of a series", |series| series.is("second", STALE)).await;
    list(&[("moves", "/new")]);
    receiver.first("the end of a target", |series| series.is("up", STALE) && series.has("instance", "ends")).await;
    let moved = receiver.first("the moved target", |series| series.is("first", 4.0)).await;

    let target = trine_store::model::Labels::from_pairs([("instance", "moves"), ("job", "j")]).unwrap();
    let (env, tenant) = (scrapes.report.scraper.env(), Arc::from(""));
    let newer = |from_ms| env.series(&tenant, &target, (from_ms, i64::MAX));
    assert_eq!(newer(moved.samples[0].timestamp - 1).await, None, "the scraper marks nothing without an answer");
    assert_eq!(newer(i64::MAX).await, Some(Vec::new()));
}

#[tokio::test]
async fn an_outage_of_the_receiver_leaves_no_gap() {
    let (dir, board) = (outbox_dir(), StatusBoard::default());
    let (site, receiver) = (Mock::start(|_| text_page("a 1\n".to_owned())), Receiver::start());
    receiver.is_away.store(true, Ordering::Relaxed);
    let outboxes = vec![outbox(dir.path(), "one", &receiver, DISK_BYTES, &board)];
    let _scrapes = start(dir.path(), &one_job(&site, "100ms"), &Host::new(NODE), outboxes, &board);
    let scraped = || Some(measured(&board.status(), "trine_agent_scrape_samples_total")).filter(|count| *count >= 30.0);
    let count = eventually("five scrapes", scraped).await as usize;
    let back_ms = now_ns() / 1_000_000;
    assert!(receiver.all(|_| true).is_empty());
    receiver.is_away.store(false, Ordering::Relaxed);
    let early = || receiver.all(|series| series.samples.iter().any(|sample| sample.timestamp <= back_ms)).len();
    eventually("the samples of the outage", || (early() >= count).then_some(())).await;
    assert_eq!(board.status().losses, []);
}

#[tokio::test]
async fn a_full_outbox_counts_its_loss_and_holds_up_neither_another_client_nor_the_stop() {
    const SERIES: usize = 4000;
    let (dir, board) = (outbox_dir(), StatusBoard::default());
    let mut page = String::new();
    for number in 0..SERIES {
        let noise = [0, 1, 2, 3].map(|seed| xxhash_rust::xxh3::xxh3_64_with_seed(&number.to_le_bytes(), seed));
        writeln!(page, "a{{number=\"{number}\",noise=\"{noise:?}\"}} 1").unwrap();
    }
    let site = Mock::start(move |_| text_page(page.clone()));
    let (away, present) = (Receiver::start(), Receiver::start());
    away.is_away.store(true, Ordering::Relaxed);
    let outboxes = vec![
        outbox(dir.path(), "away", &away, 64 << 10, &board),
        outbox(dir.path(), "present", &present, DISK_BYTES, &board),
    ];
    let scrapes = start(dir.path(), &one_job(&site, "1s"), &Host::new(NODE), outboxes, &board);
    let loss = eventually("a loss", || board.status().losses.into_iter().find(|loss| loss.source == "away")).await;
    assert_eq!(loss.reason, "outbox_full");
    assert!(loss.lines > Some(0) && measured(&board.status(), "trine_agent_scrape_lost_samples_total") > 0.0);
    let lost_ms = now_ns() / 1_000_000;
    let is_later = |series: &TimeSeries| series.is("a", 1.0) && series.samples[0].timestamp > lost_ms - 1000;
    present.first("the end of a page", |series| is_later(series) && series.has("number", "3999")).await;
    let numbers = || present.all(is_later).iter().map(Series::labels).collect::<BTreeSet<_>>().len();
    eventually("all series", || (numbers() == SERIES).then_some(())).await;
    let bytes_max = present.received.lock().unwrap().request_bytes_max;
    assert!((512 << 10..513 << 10).contains(&bytes_max), "a page is cut into requests: {bytes_max}");
    tokio::time::timeout(crate::targets::tests::PATIENCE, scrapes.stop()).await.unwrap();
}

#[test]
fn a_bad_file_is_refused_by_line_and_parts_without_effect_are_named() {
    let dir = outbox_dir();
    let checked = |text: &str| {
        std::fs::write(dir.path().join("jobs.yml"), text).unwrap();
        check(&dir.path().join("jobs.yml"), &Host::new(NODE))
    };
    let error = error_chain(&checked("scrape_configs:\n- job_name: a\n  pipeline_stages: []\n").unwrap_err());
    assert!(error.contains("jobs.yml: line 3") && error.contains("pipeline_stages"), "{error}");
    let file = "remote_write: []
scrape_configs:
- {job_name: services, kubernetes_sd_configs: [{role: service}]}
- {job_name: pods, kubernetes_sd_configs: [{role: pod}]}
- {job_name: ec2, ec2_sd_configs: []}";
    let notices = checked(file).unwrap();
    let starts = ["remote_write has no", "the job \"services\" at line 3 does not run", "the job \"ec2\" at line 5"];
    assert_eq!(notices.len(), starts.len(), "{notices:?}");
    assert!(notices.iter().zip(starts).all(|(notice, start)| notice.starts_with(start)), "{notices:?}");
}
