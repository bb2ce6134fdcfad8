//! A query in slices gives the same answer as in one piece, and reports only parts of this answer.
use std::sync::Arc;

use futures::executor::block_on;

use super::rows::RowsCluster;
use super::support::{SpanBuilder, context, shop};
use crate::scatter::Scatter;
use crate::traceql::{
    MetricsRequest, SearchQuery, SearchRequest, metrics, metrics_in_slices, search, search_in_slices,
};

const MINUTE_NS: i64 = 60_000_000_000;

/// The shop with its traces spread over 128 minutes, and the time just before them.
fn spread() -> (Arc<dyn Scatter>, i64) {
    let mut spans = shop();
    let start_ns = spans.iter().map(|span| span.time_ns).min().unwrap() - 1;
    for span in &mut spans {
        // Spans of one trace lie up to two minutes apart, so that some traces cross the edge of a slice.
        span.time_ns += i64::from(span.trace_id()[15] % 128 + span.span_id()[7] % 3) * MINUTE_NS;
    }
    (Arc::new(RowsCluster::new(&spans, 3)), start_ns)
}

#[test]
fn a_search_reports_the_beginning_of_its_answer() {
    let (scatter, start_ns) = spread();
    for (text, limit) in [("{}", 10_000), ("{}", 40), ("{} >> { status = error }", 10_000)] {
        let query = SearchQuery::TraceQl(text.to_owned());
        let request = SearchRequest { query, start_ns, end_ns: start_ns + 120 * MINUTE_NS, limit, spans_per_set: 3 };
        let mut reported = Vec::new();
        let sliced = block_on(search_in_slices(&scatter, &context(), &request, &mut |_, part| {
            reported.extend(part.traces.clone());
            Ok(())
        }));
        let whole = block_on(search(&scatter, &context(), &request)).unwrap().traces;
        assert_eq!(sliced.unwrap().traces, whole, "{text}");
        assert!(!reported.is_empty() && whole.starts_with(&reported), "{text}");
    }
}

#[test]
fn a_search_keeps_a_trace_that_starts_before_the_range_and_pauses() {
    let spans =
        [(1, 59), (2, 118)].map(|(id, minute)| SpanBuilder::new(1, id, id - 1, "a").at(minute * MINUTE_NS, 5).build());
    let scatter: Arc<dyn Scatter> = Arc::new(RowsCluster::new(&spans, 1));
    let query = SearchQuery::TraceQl("{}".to_owned());
    let request =
        SearchRequest { query, start_ns: 60 * MINUTE_NS, end_ns: 120 * MINUTE_NS, limit: 20, spans_per_set: 3 };
    let sliced = block_on(search_in_slices(&scatter, &context(), &request, &mut |_, _| Ok(()))).unwrap();
    assert_eq!(sliced.traces.len(), 1);
}

#[test]
fn metrics_report_only_final_samples() {
    let (scatter, start_ns) = spread();
    for (text, count, has_samples) in [
        ("{} | rate() by (name)", 120, true),
        ("{} | quantile_over_time(duration, 0.5, 0.9)", 15, true),
        ("({} | max_over_time(duration) by (name)) / ({} | rate()) > 0", 60, true),
        ("{} | rate() by (name) | bottomk(2)", 120, false),
        ("{} | rate() by (name)", 1, false),
        ("{} | compare({ status = error })", 1, false),
    ] {
        let query = format!("{text} with (exemplars = false)");
        let step_ns = 120 * MINUTE_NS / i64::from(count);
        let request = MetricsRequest { query, start_ns, step_ns, count, exemplars: None, series_max: 0 };
        let (mut shares, mut reported) = (Vec::new(), Vec::new());
        let sliced = block_on(metrics_in_slices(&scatter, &context(), &request, &mut |done, part| {
            shares.push(done);
            reported.extend(part.series.clone());
            Ok(())
        }));
        let whole = block_on(metrics(&scatter, &context(), &request)).unwrap().series;
        assert_eq!(sliced.unwrap().series, whole, "{text}");
        assert!(shares.len() == 3 && shares.is_sorted() && shares[2] < 1.0, "{text}: {shares:?}");
        assert_eq!(!reported.is_empty(), has_samples, "{text}");
        for part in reported {
            let series = whole.iter().find(|series| series.labels == part.labels).unwrap();
            assert!(part.samples.iter().all(|sample| series.samples.contains(sample)), "{text}");
        }
    }
}
