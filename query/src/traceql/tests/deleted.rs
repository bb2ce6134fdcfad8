//! Every reader answers as if deleted traces had never been written.
use std::sync::Arc;

use futures::executor::block_on;
use trine_store::limits::{DeleteLines, DeleteTraces, LineTombstone, LineTombstones};
use trine_store::model::Value;
use trine_store::rows::RowsView;
use trine_store::tsdb::BlockCache;

use super::rows::{RowsCluster, TENANT};
use super::support::{SpanBuilder, context};
use crate::rules::overlay::Overlay;
use crate::scatter::Scatter;
use crate::traceql::{
    MetricsRequest, SearchQuery, SearchRequest, SpanRow, TagScope, metrics, search, tag_values, tags, trace_by_id,
};

const END_NS: i64 = 10_000_000_000;
/// Traces in a block, in the block and a run, in the run, and in the tail.
const DELETED: [u8; 4] = [2, 7, 10, 19];

/// Twenty traces of three spans. All have the attribute `user`, and only deleted ones the word `secret`.
fn spans() -> Vec<SpanRow> {
    let span = |n: u8| {
        let trace = n / 3 + 1;
        let word = if DELETED.contains(&trace) { "secret" } else { "web" };
        let span = SpanBuilder::new(trace, n % 3 + 1, n % 3, word).at((i64::from(n) + 1) * 1_000_000, 1);
        span.attr(word, Value::Int(1)).attr("user", Value::Str(word.to_owned())).build()
    };
    (0..60).map(span).collect()
}

fn view_of(spans: &[SpanRow]) -> RowsView {
    RowsView { cache: Some(Arc::new(BlockCache::new(8 << 20))), ..RowsCluster::new(spans, 1).shards[0].traces.clone() }
}

/// The answer of each kind of reader, as text.
fn answers(view: &RowsView) -> Vec<String> {
    let scatter: Arc<dyn Scatter> = Arc::new(Overlay::before(Arc::new(RowsCluster::of(view.clone()))));
    let ctx = context();
    let by_id = DELETED.map(|id| block_on(trace_by_id(&scatter, &ctx, [id; 16])).unwrap().spans.len());
    let mut all = vec![format!("{by_id:?}")];
    for query in ["{}", "{ .secret = 1 }", "{} >> {}", "{ .secret = 1 && .__traceql__ = `{ .secret = 1 }` }"] {
        let query = SearchQuery::TraceQl(query.to_owned());
        let request = SearchRequest { query, start_ns: 0, end_ns: END_NS, limit: 15, spans_per_set: 3 };
        let hits = block_on(search(&scatter, &ctx, &request)).unwrap().traces;
        all.push(format!("{:?}", Vec::from_iter(hits.iter().map(|hit| hit.trace_id[0]))));
    }
    for query in ["{} | count_over_time() by (span.user)", "{} >> {} | count_over_time()", "{} | compare({ .web = 1 })"]
    {
        let query = query.to_owned();
        let request = MetricsRequest { query, start_ns: 0, step_ns: END_NS, count: 1, exemplars: None, series_max: 0 };
        let answer = block_on(metrics(&scatter, &ctx, &request)).unwrap();
        let mut series = Vec::from_iter(answer.series.iter().map(|one| format!("{:?} {:?}", one.labels, one.samples)));
        series.sort_unstable();
        all.push(series.join("\n"));
    }
    all.push(block_on(tags(&scatter, &ctx, TagScope::Span, "", 0, END_NS, 100)).unwrap().names().join(" "));
    for tag in ["resource.service.name", "span.user", "rootServiceName"] {
        all.push(format!("{:?}", block_on(tag_values(&scatter, &ctx, tag, "", 0, END_NS, 100)).unwrap().values));
    }
    all
}

fn tombstones(tenant: &str) -> LineTombstones {
    let traces = DeleteTraces { ids: DELETED.map(|id| [id; 16]).into(), ..DeleteTraces::default() };
    let delete = DeleteLines { id: 1, tenant: tenant.into(), query: traces.text().into(), min_ns: 0, max_ns: END_NS };
    let mut tombstones = LineTombstones::default();
    tombstones.put(LineTombstone { delete, removes_at: None });
    tombstones
}

#[test]
fn no_reader_and_no_kept_answer_shows_a_deleted_trace() {
    let mut spans = spans();
    let mut view = view_of(&spans);
    let whole = answers(&view);
    spans.retain(|span| !DELETED.contains(&span.trace_id()[0]));
    let without = answers(&view_of(&spans));
    whole.iter().zip(&without).for_each(|(whole, without)| assert_ne!(whole, without));
    view.hide_traces(&tombstones(TENANT));
    assert_eq!(answers(&view), without);
    view.hide_traces(&tombstones("other"));
    assert_eq!(answers(&view), whole);
}
