//! Stored tables over months, stops without shards, and the work for large tenants.
use std::cell::Cell;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use trine_query::fragment::Language;
use trine_query::logql::parse_selector;
use trine_query::memory::QueryMemory;
use trine_store::model::{Labels, Signal};

use super::matching::Members;
use super::reads::Reads;
use super::recorder::store_all;
use super::sizes::Sizes;
use super::{DAY_MS, KEPT_MS, Recorder, observes, readers, stored, to_ns};
use crate::backend::{Backend, BlockShare, WriteError};
use crate::config::ApiConfig;
use crate::fake::{self, Cluster};
use crate::state::Api;
use crate::state::notes::{HOUR_MS, Who};

const START_MS: i64 = 1_700_000_000_000;

thread_local!(static NOW_MS: Cell<i64> = const { Cell::new(START_MS) });

fn cluster() -> Arc<Cluster> {
    NOW_MS.set(START_MS);
    Arc::new(Cluster::new(fake::heads(), QueryMemory::unbounded(), START_MS / 1000))
}

/// Starts a process of the cluster's node.
fn start(cluster: &Arc<Cluster>) -> Api {
    let api = Api::with_clock(Backend::new(cluster.clone()), ApiConfig::default(), Vec::new(), || to_ns(NOW_MS.get()));
    observes(&api);
    api
}

fn read(api: &Api, query: &str) {
    api.notes().note("t", Who::rule("r"), Language::PromQl, query, api.now_ms());
}

async fn count(api: &Api, selector: &str) -> u64 {
    readers(api, &api.query_context(&"t".into(), None, false), Language::PromQl, selector)
        .await
        .unwrap()
        .readers
        .iter()
        .map(|one| one.count)
        .sum()
}

async fn gather(api: &Api) -> Reads {
    Reads::gather(api, &api.query_context(&"t".into(), None, true), KEPT_MS).await.unwrap()
}

#[tokio::test]
async fn the_fixture_is_read() {
    let api = start(&cluster());
    let lines = include_str!("../../../tests/fixtures/usage-v1.jsonl").lines();
    for (kind, line) in [stored::SUMMARY, stored::MARK].into_iter().zip(lines) {
        stored::append(&api, "t", kind, &[line.into()]).await.unwrap();
    }
    assert_eq!((count(&api, "up{job=`ab`}").await, count(&api, "up{job=`b`}").await), (60, 0));
    let reads = gather(&api).await;
    assert_eq!(reads.observed_ms, HOUR_MS);
    assert!(reads.doubts[0].contains("overflowed"));
}

#[tokio::test]
async fn summaries_count_each_read_once_and_forget_it_after_90_days() {
    let cluster = cluster();
    let api = start(&cluster);
    for day in 0..100 {
        read(&api, &format!("daily + only_{day}"));
        NOW_MS.set(NOW_MS.get() + DAY_MS);
        assert!(store_all(&api, day < 99).await);
        stored::summarise(&api, "t").await.unwrap();
    }
    // A table from before the summary is not looked at.
    let now_ms = NOW_MS.replace(NOW_MS.get() - DAY_MS);
    stored::append(&api, "t", stored::TABLE, &["no JSON".into()]).await.unwrap();
    NOW_MS.set(now_ms);
    let api = start(&cluster);
    assert_eq!([count(&api, "daily").await, count(&api, "only_70").await, count(&api, "only_69").await], [100, 1, 0]);
    let reads = gather(&api).await;
    assert_eq!((reads.table.notes.len(), reads.observed_ms), (91, KEPT_MS));
    assert_eq!(reads.doubts, [""; 0]);
}

#[tokio::test]
async fn an_unreadable_line_is_a_lasting_doubt_and_the_other_reads_stay() {
    let api = start(&cluster());
    read(&api, "up");
    assert!(store_all(&api, false).await);
    for kind in [stored::TABLE, stored::MARK] {
        stored::append(&api, "t", kind, &["no JSON".into()]).await.unwrap();
    }
    for _ in 0..2 {
        assert_eq!(count(&api, "up").await, 1);
        assert!(gather(&api).await.doubts[0].contains("unreadable"));
        NOW_MS.set(NOW_MS.get() + DAY_MS);
        stored::summarise(&api, "t").await.unwrap();
    }
}

#[tokio::test]
async fn a_running_node_stores_its_first_reads_early_and_the_others_within_an_hour() {
    let (cluster, dir) = (cluster(), trine_test_kit::memory_dir());
    let api = start(&cluster);
    let _recorder = Recorder::start(&api, dir.path());
    for (minutes, stored) in [(6, 1), (10, 1), (45, 3)] {
        read(&api, "up");
        NOW_MS.set(NOW_MS.get() + minutes * 60_000);
        tokio::time::pause();
        tokio::time::sleep(std::time::Duration::from_secs(60 * minutes as u64)).await;
        tokio::time::resume();
        // Another process sees only stored reads.
        assert_eq!(count(&start(&cluster), "up").await, stored);
    }
}

#[tokio::test]
async fn tables_of_several_pages_are_read_whole() {
    let api = start(&cluster());
    for _ in 0..300 {
        read(&api, "up");
        NOW_MS.set(NOW_MS.get() + HOUR_MS);
        assert!(store_all(&api, true).await);
    }
    assert_eq!(count(&api, "up").await, 300);
}

#[tokio::test]
async fn a_stop_without_shards_leaves_its_reads_to_the_next_start() {
    let (cluster, dir) = (cluster(), trine_test_kit::memory_dir());
    for (refusal, files) in [(Some(WriteError::Invalid("no majority".to_owned())), 1), (None, 0)] {
        *cluster.refuse.lock().unwrap() = refusal;
        let api = start(&cluster);
        let recorder = Recorder::start(&api, dir.path());
        read(&api, "up");
        recorder.stop().await;
        assert_eq!(dir.path().read_dir().unwrap().count(), files);
    }
    assert_eq!(count(&start(&cluster), "up").await, 2);
}

#[tokio::test]
async fn nothing_is_written_without_reads_or_below_level_3() {
    for (query, is_old) in [("vector(1)", false), ("up", true)] {
        let (cluster, dir) = (cluster(), trine_test_kit::memory_dir());
        cluster.savings.is_unavailable.store(is_old, Ordering::Relaxed);
        let api = start(&cluster);
        read(&api, query);
        Recorder::start(&api, dir.path()).stop().await;
        assert_eq!((cluster.written.lock().unwrap().len(), dir.path().read_dir().unwrap().count()), (0, 0));
    }
}

#[test]
fn terabytes_are_measured_in_minutes_of_their_last_day() {
    let block = |hour: i64| {
        let max_ms = START_MS - hour * HOUR_MS;
        BlockShare {
            signal: Signal::Logs,
            bytes: 5_000_000_000,
            facts: 200_000_000,
            min_ms: max_ms - HOUR_MS + 1,
            max_ms,
        }
    };
    let sizes = Sizes::new(Signal::Logs, &(0..720).map(block).collect::<Vec<_>>(), 0, (START_MS, START_MS));
    assert_eq!([sizes.bytes, sizes.bytes_per_day].map(|bytes| (bytes / 1e9).round()), [3600.0, 120.0]);
    let ages: Vec<_> = sizes.windows.iter().map(|(_, end_ms)| (START_MS - end_ms) / HOUR_MS).collect();
    assert_eq!(ages, [0, 3, 6, 9, 12, 15, 18, 21]);
    assert!(sizes.windows.iter().all(|(start_ms, end_ms)| end_ms - start_ms < 20_000));
}

#[test]
fn a_selector_without_streams_finds_those_of_its_service() {
    let stream = |app| Labels::from_pairs([("app", app), ("env", "prod"), ("service_name", app)]).unwrap();
    let streams = ["cart", "cash", "pay"].map(stream);
    let members = Members::new(&streams);
    assert_eq!(members.select(&parse_selector("{app=~`ca.*`, env!=``}").unwrap()), [0, 1]);
    let awaited = parse_selector("{app=`pay`, env=`prod`, stream=`stderr`}").unwrap();
    assert_eq!((members.select(&awaited).len(), members.of_services(&awaited)), (0, vec![2]));
}
