//! Panels with small answers fit a small account, however many series they read.
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use futures::StreamExt;
use futures::stream::BoxStream;
use prost::Message;
use trine_conformance::promql::load::Series;
use trine_query::fragment::Fragment;
use trine_query::memory::QueryMemory;
use trine_query::promql::fragment::Request;
use trine_query::promql::histogram::{Buckets, CUSTOM, Histogram};
use trine_query::promql::{self, Answer, RangeQuery, SAMPLES_MAX, Value};
use trine_query::scatter::{Item, QueryContext, Restrictions, Scatter};
use trine_query::{Error, Result};
use trine_store::model::Labels;

use super::memory::MemoryScatter;
use super::stored::TENANT;

const MINUTE_MS: i64 = 60_000;
const SMALL: u64 = 512 << 10;
const LARGE: u64 = 1 << 30;

async fn ask(
    scatter: &Arc<dyn Scatter>,
    query: &str,
    minutes: i64,
    bytes_max: u64,
    samples_max: u64,
) -> Result<Answer> {
    let memory = QueryMemory::new(LARGE, bytes_max).account();
    let ctx =
        QueryContext::new(Arc::from(TENANT), Restrictions::NONE, Instant::now() + Duration::from_secs(120), memory);
    let (query, end_ms) = (query.to_owned(), minutes * MINUTE_MS);
    let query = RangeQuery { query, start_ms: 0, end_ms, step_ms: MINUTE_MS, lookback_ms: MINUTE_MS, limit: 0 };
    promql::range_within(scatter, &ctx, &query, samples_max).await
}

fn pod(name: &str, number: i64) -> Series {
    let (pod, zone) = (format!("p{number:03}"), format!("z{}", number % 2));
    Series::new(Labels::from_pairs([("__name__", name), ("pod", pod.as_str()), ("zone", zone.as_str())]).unwrap())
}

#[tokio::test]
async fn weeks_of_pod_churn_are_answered_in_slices() {
    // Ten pods live at a time, each for ten steps.
    let living = |number: i64| {
        let floats = (number..number + 10).map(|minute| (minute * MINUTE_MS, (1 + number + minute) as f64, 0));
        Series { floats: floats.collect(), ..pod("memory", number) }
    };
    let scatter: Arc<dyn Scatter> = Arc::new(MemoryScatter::new(&Vec::from_iter((0..300).map(living)), 2));
    for query in [
        "topk(5, sum by (pod) (last_over_time(memory[3m])))",
        "sum by (pod) (rate(memory[3m])) / avg by (pod) (memory)",
        "max by (zone) (memory * on (pod) group_left memory)",
        "quantile(2, max_over_time(memory[4m:2m]))",
        "memory - scalar(sum(memory @ end())) + time()",
        "memory * scalar(sum(memory @ start())) + range()",
        "max_over_time(max_over_time(memory[3m:1m])[2m:5m] offset 1m)",
        r#"label_replace(topk(1, memory), "pod", "", "", "")"#,
    ] {
        let whole = ask(&scatter, query, 300, LARGE, SAMPLES_MAX).await.unwrap();
        assert!(matches!(&whole.value, Value::Matrix(series) if !series.is_empty()), "{query}");
        for (bytes_max, samples_max) in [(SMALL, SAMPLES_MAX), (LARGE, 30_000)] {
            let sliced =
                ask(&scatter, query, 300, bytes_max, samples_max).await.unwrap_or_else(|e| panic!("{query}: {e}"));
            assert_eq!(
                (&sliced.value, &sliced.warnings, &sliced.infos),
                (&whole.value, &whole.warnings, &whole.infos),
                "{query}"
            );
            let (sliced, whole) = (sliced.stats, whole.stats);
            assert_eq!(sliced.series, whole.series, "{query}");
            assert!(
                sliced.samples_peak < whole.samples_peak / 4 && sliced.samples_read < 2 * whole.samples_read,
                "{query}: {sliced:?} {whole:?}"
            );
        }
    }
    // The answer has nearly 3,000 samples, and is held as a whole.
    let refused = ask(&scatter, "memory", 300, LARGE, 2000).await;
    assert!(matches!(refused, Err(Error::TooManySamples)), "{refused:?}");
}

/// Keeps the requests that pass. Each shard reports a byte from the bucket.
struct Watched(MemoryScatter, Mutex<Vec<Request>>);

impl Scatter for Watched {
    fn scatter(&self, ctx: &QueryContext, fragment: Fragment) -> BoxStream<'static, Result<Item>> {
        self.1.lock().unwrap().push(Request::decode(&fragment.payload[..]).unwrap());
        let from_bucket = |mut item: Result<Item>| {
            if let Ok(Item::ShardDone(answer)) = &mut item {
                answer.fetched.bytes = 1;
            }
            item
        };
        self.0.scatter(ctx, fragment).map(from_bucket).boxed()
    }
}

/// Asks for 256 steps of 20 pods that live all the time. Also returns the requests.
async fn ask_steady_pods(query: &str, samples_max: u64) -> (Result<Answer>, Vec<Request>) {
    let steady = |number| Series { floats: (0..256).map(|at| (at * MINUTE_MS, 1.0, 0)).collect(), ..pod("up", number) };
    let watched = Arc::new(Watched(MemoryScatter::new(&Vec::from_iter((0..20).map(steady)), 2), Mutex::default()));
    let scatter: Arc<dyn Scatter> = watched.clone();
    let answer = ask(&scatter, query, 255, LARGE, samples_max).await;
    (answer, watched.1.lock().unwrap().clone())
}

#[tokio::test]
async fn a_hopeless_query_is_refused_after_few_attempts() {
    // The answer of the first is too large. Not one step of the second fits.
    for (query, attempts) in [("up", 2), ("sum(max_over_time(up[250m:1m]))", 4)] {
        let (refused, requests) = ask_steady_pods(query, 4000).await;
        assert!(matches!(refused, Err(Error::TooManySamples)), "{query}: {refused:?}");
        assert_eq!(requests.len(), attempts, "{query}");
    }
}

#[tokio::test]
async fn a_slice_names_the_bytes_that_earlier_ones_read_from_the_bucket() {
    let (answer, requests) = ask_steady_pods("quantile(0.5, up)", 4000).await;
    assert_eq!(answer.unwrap().completeness.fetched().bytes, 16);
    assert_eq!(Vec::from_iter(requests.iter().map(|request| request.bucket_bytes)), [0, 0, 2, 4, 6, 8, 10, 12, 14]);
}

/// Nodes of 0.3.0, which send each series that has histograms.
struct Released(Arc<dyn Scatter>);

impl Scatter for Released {
    fn scatter(&self, ctx: &QueryContext, fragment: Fragment) -> BoxStream<'static, Result<Item>> {
        let mut request = Request::decode(&fragment.payload[..]).unwrap();
        for group in request.selects.iter_mut().filter_map(|select| select.group.as_mut()) {
            group.takes_subtotals = false;
        }
        self.0.scatter(ctx, Fragment { payload: request.encode_to_vec().into(), ..fragment })
    }
}

fn latency(number: i64) -> Series {
    let at = |minute: i64| {
        let each = ((1 + minute) * (1 + number % 7)) as f64;
        let positive = Buckets { index: (0..20).map(|n| n + (number % 3) as i32).collect(), count: vec![each; 20] };
        let schema = if number % 50 == 9 { 2 } else { 3 };
        let histogram = Histogram { schema, count: 20.0 * each, sum: each, positive, ..Histogram::default() };
        (minute * MINUTE_MS, Arc::new(histogram), 0)
    };
    Series { histograms: (0..=10).map(at).collect(), ..pod("latency", number) }
}

#[tokio::test]
async fn histograms_travel_as_subtotals_with_the_same_results() {
    let mut series = Vec::from_iter((0..256).map(latency));
    let custom = Histogram { schema: CUSTOM, custom: Some(Arc::from(vec![1.0])), ..Histogram::default() };
    series.push(Series { histograms: vec![(3 * MINUTE_MS, Arc::new(custom), 0)], ..pod("odd", 300) });
    series.push(Series { floats: vec![(5 * MINUTE_MS, 1.0, 0)], ..pod("odd", 301) });
    let new: Arc<dyn Scatter> = Arc::new(MemoryScatter::new(&series, 3));
    let old: Arc<dyn Scatter> = Arc::new(Released(new.clone()));
    for (around, inner, warnings) in [
        ("histogram_quantile(0.99, sum(X))", "increase(latency[2m])", 0),
        ("histogram_fraction(0, 2, sum by (zone) (X))", "latency", 0),
        ("histogram_count(avg without (pod) (X))", "latency", 0),
        ("avg(X)", "latency", 0),
        ("sum(X)", r#"{pod=~".+"}"#, 2),
    ] {
        // The operator makes the asking node add up all series in label order.
        let one_by_one = around.replace('X', &format!("{inner} unless nothing"));
        let expected = ask(&new, &one_by_one, 10, LARGE, SAMPLES_MAX).await.unwrap();
        assert_eq!(expected.warnings.len(), warnings, "{one_by_one}: {:?}", expected.warnings);
        let query = around.replace('X', inner);
        let summed = ask(&new, &query, 10, SMALL, SAMPLES_MAX).await.unwrap();
        let loose = ask(&old, &query, 10, LARGE, SAMPLES_MAX).await.unwrap();
        for answer in [&summed, &loose] {
            assert_eq!(
                (&answer.value, &answer.warnings, &answer.infos),
                (&expected.value, &expected.warnings, &expected.infos),
                "{query}"
            );
            assert_eq!(answer.stats.series, expected.stats.series, "{query}");
            assert!(answer.stats.samples_peak < expected.stats.samples_peak / 10, "{query}: {:?}", answer.stats);
        }
        assert!(
            summed.stats.frame_bytes < loose.stats.frame_bytes / 4,
            "{query}: {:?} {:?}",
            summed.stats,
            loose.stats
        );
    }
}
