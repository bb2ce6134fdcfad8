//! Metrics queries over the sample shop, spread over several shards, against counts by hand.
use std::collections::BTreeMap;
use std::sync::Arc;

use futures::executor::block_on;
use trine_store::model::{Scope, Value};

use super::rows::RowsCluster;
use super::support::{MemCluster, context, shop};
use crate::error::Error;
use crate::scatter::Scatter;
use crate::traceql::model::SpanRow;
use crate::traceql::{MetricsAnswer, MetricsRequest, metrics};

const STEP_NS: i64 = 10_000_000_000;

/// Series by their labels as text; samples by Unix ms.
type Found = BTreeMap<String, BTreeMap<i64, f64>>;

fn clusters(spans: &[SpanRow]) -> [Arc<dyn Scatter>; 2] {
    [MemCluster::new(spans.to_vec(), 5, 2).scatter(), Arc::new(RowsCluster::new(spans, 3))]
}

/// Ten-second buckets over all spans.
fn request(query: &str, spans: &[SpanRow]) -> MetricsRequest {
    let step_ns = STEP_NS;
    let first_ns = spans.iter().map(|span| span.time_ns).min().unwrap();
    let last_ns = spans.iter().map(|span| span.time_ns).max().unwrap();
    let start_ns = (first_ns / step_ns - 1) * step_ns;
    let count = ((last_ns - start_ns) / step_ns + 1) as u32;
    MetricsRequest { query: query.to_owned(), start_ns, step_ns, count, exemplars: None, series_max: 0 }
}

fn found(answer: &MetricsAnswer) -> Found {
    let text = |value: &Value| match value {
        Value::Str(text) => text.clone(),
        other => format!("{other:?}"),
    };
    let labels = |labels: &[(String, Value)]| {
        labels.iter().map(|(name, value)| format!("{name}={}", text(value))).collect::<Vec<_>>().join(",")
    };
    answer.series.iter().map(|one| (labels(&one.labels), one.samples.iter().copied().collect())).collect()
}

fn ask(scatter: &Arc<dyn Scatter>, request: &MetricsRequest) -> MetricsAnswer {
    block_on(metrics(scatter, &context(), request)).unwrap_or_else(|error| panic!("{}: {error}", request.query))
}

/// Right edge of a span's bucket in Unix ms.
fn bucket_ms(request: &MetricsRequest, span: &SpanRow) -> i64 {
    let after = span.time_ns - request.start_ns;
    (request.start_ns + (after + request.step_ns - 1) / request.step_ns * request.step_ns) / 1_000_000
}

/// Values of spans by label text and bucket.
fn by_hand(
    request: &MetricsRequest,
    spans: &[SpanRow],
    of: impl Fn(&SpanRow) -> Option<(String, f64)>,
) -> BTreeMap<String, BTreeMap<i64, Vec<f64>>> {
    let mut all: BTreeMap<String, BTreeMap<i64, Vec<f64>>> = BTreeMap::new();
    for span in spans {
        if let Some((labels, value)) = of(span) {
            all.entry(labels).or_default().entry(bucket_ms(request, span)).or_default().push(value);
        }
    }
    all
}

fn edges(request: &MetricsRequest) -> impl Iterator<Item = i64> {
    let (start_ns, step_ns) = (request.start_ns, request.step_ns);
    (1..=i64::from(request.count)).map(move |at| (start_ns + at * step_ns) / 1_000_000)
}

/// Compares with an answer that has a sample for every bucket.
fn assert_filled(
    answer: &Found,
    request: &MetricsRequest,
    wanted: BTreeMap<String, BTreeMap<i64, Vec<f64>>>,
    per: f64,
) {
    assert_eq!(answer.keys().collect::<Vec<_>>(), wanted.keys().collect::<Vec<_>>(), "{}", request.query);
    for (labels, cells) in wanted {
        let count = |ms: i64| cells.get(&ms).map_or(0.0, |values| values.len() as f64) / per;
        let samples: BTreeMap<i64, f64> = edges(request).map(|ms| (ms, count(ms))).collect();
        assert_eq!(answer[&labels], samples, "{} {labels}", request.query);
    }
}

/// Compares with an answer that leaves out empty buckets.
fn assert_present(answer: &Found, wanted: &BTreeMap<String, BTreeMap<i64, Vec<f64>>>, fold: impl Fn(&[f64]) -> f64) {
    assert_eq!(answer.keys().collect::<Vec<_>>(), wanted.keys().collect::<Vec<_>>());
    for (labels, cells) in wanted {
        assert_eq!(answer[labels].keys().collect::<Vec<_>>(), cells.keys().collect::<Vec<_>>(), "{labels}");
        for (ms, values) in cells {
            let (got, want) = (answer[labels][ms], fold(values));
            assert!((got - want).abs() <= want.abs() * 1e-9, "{labels} {ms}: {got} {want}");
        }
    }
}

#[test]
fn rates_and_counts() {
    let spans = shop();
    for scatter in clusters(&spans) {
        let asked = request("{ status = error } | count_over_time()", &spans);
        let answer = ask(&scatter, &asked);
        let errors = |span: &SpanRow| (span.status_code() == 2).then(|| ("__name__=count_over_time".to_owned(), 1.0));
        assert_filled(&found(&answer), &asked, by_hand(&asked, &spans, errors), 1.0);
        assert!(!answer.series[0].exemplars.is_empty() && answer.metrics.inspected_spans > 0);

        let asked = request("{} | rate() by (resource.service.name)", &spans);
        let service = |span: &SpanRow| Some((format!("resource.service.name={}", span.stream.service_name()), 1.0));
        assert_filled(&found(&ask(&scatter, &asked)), &asked, by_hand(&asked, &spans, service), 10.0);

        // Spans without the attribute are one series of their own.
        let asked = request("{} | count_over_time() by (span.http.status_code)", &spans);
        let status = |span: &SpanRow| {
            let value = span.get(Scope::Record, "http.status_code").map_or("nil".to_owned(), |v| format!("{v:?}"));
            Some((format!("span.http.status_code={value}"), 1.0))
        };
        assert_filled(&found(&ask(&scatter, &asked)), &asked, by_hand(&asked, &spans, status), 1.0);

        // An ancestor may have started before the range.
        let mut asked = request("{ name = \"POST\" } >> { status = error } | count_over_time()", &spans);
        asked.start_ns += 2 * asked.step_ns;
        asked.count -= 2;
        let parent = |span: &SpanRow| {
            spans.iter().find(|s| s.trace_id() == span.trace_id() && s.span_id() == span.parent_span_id())
        };
        let is_posted = |span: &SpanRow| std::iter::successors(parent(span), |s| parent(s)).any(|s| s.name() == "POST");
        let fits = |s: &&SpanRow| s.time_ns > asked.start_ns && s.status_code() == 2 && is_posted(s);
        let total: f64 = found(&ask(&scatter, &asked)).values().flat_map(BTreeMap::values).sum();
        assert!(total > 0.0 && total as usize == spans.iter().filter(fits).count());
    }
}

/// A function over the values of a bucket.
type Fold<'f> = &'f dyn Fn(&[f64]) -> f64;

#[test]
fn values_over_time() {
    let spans = shop();
    let seconds = |span: &SpanRow| Some((format!("name={}", span.name()), span.duration_ns() as f64 / 1e9));
    let sum = |values: &[f64]| values.iter().sum::<f64>();
    let folds: [(&str, Fold<'_>); 4] = [
        ("sum", &sum),
        ("avg", &|values: &[f64]| sum(values) / values.len() as f64),
        ("min", &|values: &[f64]| values.iter().copied().fold(f64::INFINITY, f64::min)),
        ("max", &|values: &[f64]| values.iter().copied().fold(0.0, f64::max)),
    ];
    for scatter in clusters(&spans) {
        for (function, fold) in folds {
            let asked = request(&format!("{{}} | {function}_over_time(duration) by (name)"), &spans);
            assert_present(&found(&ask(&scatter, &asked)), &by_hand(&asked, &spans, seconds), fold);
        }
    }
}

#[test]
fn histograms_and_quantiles() {
    let spans = shop();
    for scatter in clusters(&spans) {
        let asked = request("{} | histogram_over_time(duration)", &spans);
        let bucket = |span: &SpanRow| {
            let upper = (span.duration_ns() as u64).next_power_of_two() as f64 / 1e9;
            Some((format!("__bucket=Double({upper:?})"), 1.0))
        };
        assert_filled(&found(&ask(&scatter, &asked)), &asked, by_hand(&asked, &spans, bucket), 1.0);

        let asked = request("{} | quantile_over_time(duration, 0.5, 1) by (kind)", &spans);
        let precise = found(&ask(&scatter, &request(&format!("{} with (precise=true)", asked.query), &spans)));
        let answer = found(&ask(&scatter, &asked));
        for (labels, cells) in by_hand(&asked, &spans, |s| Some((s.kind().to_string(), s.duration_ns() as f64 / 1e9))) {
            let kind = ["unspecified", "internal", "server", "client"][labels.parse::<usize>().unwrap()];
            for (ms, mut values) in cells {
                values.sort_by(f64::total_cmp);
                for (q, value) in [("0.5", values[(values.len() - 1) / 2]), ("1.0", values[values.len() - 1])] {
                    let got = answer[&format!("kind={kind},p=Double({q})")][&ms];
                    // Both lie in the same bucket, whose edges differ by a factor of two.
                    assert!(got / value < 2.0001 && value / got < 2.0001, "{kind} {q}: {got} {value}");
                    let got = precise[&format!("kind={kind},p=Double({q})")][&ms];
                    assert!((0.98 * value..=value).contains(&got), "{kind} {q}: {got} {value}");
                }
            }
        }
    }
}

#[test]
fn second_stages_and_arithmetic() {
    let spans = shop();
    for scatter in clusters(&spans) {
        let get = |query: &str| found(&ask(&scatter, &request(query, &spans)));
        let all = get("{} | count_over_time() by (name)");
        let top = get("{} | count_over_time() by (name) | topk(2)");
        for ms in edges(&request("", &spans)) {
            let mut counts: Vec<f64> = all.values().map(|samples| samples[&ms]).collect();
            counts.sort_by(|a, b| b.total_cmp(a));
            let mut kept: Vec<f64> = top.values().filter_map(|samples| samples.get(&ms).copied()).collect();
            kept.sort_by(|a, b| b.total_cmp(a));
            assert_eq!(kept, counts[..2]);
        }
        let many = get("{} | count_over_time() by (name) > 5");
        let expected: Vec<f64> = all.values().flat_map(|s| s.values().copied()).filter(|n| *n > 5.0).collect();
        assert_eq!(many.values().flat_map(|s| s.values().copied()).collect::<Vec<_>>(), expected);

        let share = get("({ status = error } | count_over_time() by (name)) / ({} | count_over_time() by (name))");
        let errors = get("{ status = error } | count_over_time() by (name)");
        assert!(!share.is_empty());
        for (labels, samples) in &share {
            assert!(samples.iter().all(|(ms, value)| *value == errors[labels][ms] / all[labels][ms]), "{labels}");
        }
        let percent = get("({} | count_over_time() by (name)) * 100");
        assert!(percent.iter().all(|(labels, s)| s.iter().all(|(ms, value)| *value == all[labels][ms] * 100.0)));
    }
}

#[test]
fn a_selection_compared_with_the_rest() {
    let spans = shop();
    for scatter in clusters(&spans) {
        let asked = request("{} | compare({ status = error }, 3)", &spans);
        let answer = found(&ask(&scatter, &asked));
        let total = |labels: &str| answer.get(labels).map_or(0.0, |samples| samples.values().sum());
        let errors = spans.iter().filter(|span| span.status_code() == 2).count() as f64;
        assert_eq!(total("__meta_type=selection_total,resource.service.name=nil"), errors);
        assert_eq!(total("__meta_type=baseline_total,status=nil"), spans.len() as f64 - errors);
        assert_eq!(total("__meta_type=selection,status=error"), errors);
        let names = answer.keys().filter(|labels| labels.starts_with("__meta_type=baseline,name=")).count();
        assert_eq!(names, 3, "{:?}", answer.keys());
    }
}

#[test]
fn the_hint_per_trace_counts_a_trace_once_in_each_series_and_step() {
    let spans = shop();
    let counts = request("{} | count_over_time() by (resource.service.name) with (per_trace=true)", &spans);
    let compared = request("{} | compare({}, 100) with (per_trace=true)", &spans);
    let mut seen = std::collections::BTreeSet::new();
    let is_first = |span: &&SpanRow| {
        seen.insert((span.trace_id().to_vec(), span.stream.service_name().to_owned(), bucket_ms(&counts, span)))
    };
    let firsts: Vec<SpanRow> = spans.iter().filter(is_first).cloned().collect();
    assert!(firsts.len() < spans.len());
    let wanted =
        by_hand(&counts, &firsts, |span| Some((format!("resource.service.name={}", span.stream.service_name()), 1.0)));
    for scatter in clusters(&spans) {
        let [counted, compared] = [&counts, &compared].map(|request| found(&ask(&scatter, request)));
        for (labels, steps) in &wanted {
            assert!(steps.iter().all(|(ms, traces)| counted[labels][ms] == traces.len() as f64), "{labels}");
            assert_eq!(compared[&format!("__meta_type=selection,{labels}")], counted[labels]);
        }
    }
}

#[test]
fn answers_are_bounded_and_wrong_queries_refused() {
    let spans = shop();
    let [scatter, _] = clusters(&spans);
    let mut asked = request("{} | rate() by (name)", &spans);
    asked.series_max = 2;
    asked.exemplars = Some(7);
    let answer = ask(&scatter, &asked);
    assert!(answer.truncated && answer.series.len() == 2);
    assert!(answer.series.iter().map(|one| one.exemplars.len()).sum::<usize>() <= 7);
    asked.query = "{} | rate() by (name) with (exemplars = false)".to_owned();
    assert!(ask(&scatter, &asked).series.iter().all(|one| one.exemplars.is_empty()));
    for (query, part) in [("{}", "expected a metrics query"), ("{} | rate(", "parse error at line 1")] {
        asked.query = query.to_owned();
        let Err(Error::Parse { message }) = block_on(metrics(&scatter, &context(), &asked)) else { panic!("{query}") };
        assert!(message.contains(part), "{message}");
    }
}
