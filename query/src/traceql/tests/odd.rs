//! Spans that come twice or late, that lack names, or that come from a node of an older release.
use std::sync::Arc;

use futures::StreamExt;
use futures::executor::block_on;
use futures::stream::BoxStream;
use prost::Message;
use trine_store::model::{Value, intrinsic};

use super::rows::RowsCluster;
use super::support::{SpanBuilder, context};
use crate::error::Result;
use crate::fragment::Fragment;
use crate::scatter::{Item, QueryContext, Scatter};
use crate::traceql::fragment::{Frame, SeriesMessage, SetMessage, SpanHitMessage, TraceMessage, VERSION};
use crate::traceql::wire::encode_pairs;
use crate::traceql::{
    MetricsRequest, SearchQuery, SearchRequest, SpanRow, TraceHit, metrics, search, search_in_slices, tag_values,
};

const MINUTE_NS: i64 = 60_000_000_000;

fn text(text: &str) -> Value {
    Value::Str(text.to_owned())
}

fn node(spans: &[SpanRow]) -> Arc<dyn Scatter> {
    Arc::new(RowsCluster::new(spans, 1))
}

fn request(query: &str) -> SearchRequest {
    let query = SearchQuery::TraceQl(query.to_owned());
    SearchRequest { query, start_ns: 0, end_ns: 120 * MINUTE_NS, limit: 20, spans_per_set: 3 }
}

/// The first attribute of the first span of each trace.
fn shown(traces: &[TraceHit]) -> Vec<Value> {
    traces.iter().map(|trace| trace.span_sets[0].spans[0].attrs[0].1.clone()).collect()
}

#[test]
fn a_child_counts_once_whenever_it_comes() {
    // Trace 1 has three children that come twice. The fourth child of trace 2 comes late. Trace 3 has no root.
    let family = |trace, root_parent, children: &[u8]| -> Vec<SpanRow> {
        let children = children.iter().map(|id| SpanBuilder::new(trace, *id, 1, "a").build());
        children.chain([SpanBuilder::new(trace, 1, root_parent, "a").build()]).collect()
    };
    let twice = family(1, 0, &[2, 3, 4]);
    let spans = [family(2, 0, &[2, 3, 4]), twice.clone(), family(3, 9, &[2, 3, 4, 5]), twice, family(2, 0, &[5])];
    let found = block_on(search(&node(&spans.concat()), &context(), &request("{ span:childCount > 3 }"))).unwrap();
    assert_eq!(found.traces.iter().map(|trace| trace.trace_id[0]).collect::<Vec<_>>(), [3, 2]);
    assert_eq!(shown(&found.traces), [Value::Int(4), Value::Int(4)]);
}

#[test]
fn the_empty_text_is_a_value() {
    let root = SpanBuilder::new(1, 1, 0, "shop").intrinsic(intrinsic::NAME, text("GET")).attr("note", text(""));
    let orphan = SpanBuilder::new(2, 2, 1, "db").intrinsic(intrinsic::STATUS_MESSAGE, text("broke"));
    // Each span is sealed, frozen and fresh once.
    let node = node(&[root.build(), orphan.build()].iter().cycle().take(6).cloned().collect::<Vec<_>>());
    for (tag, filter, expected) in [
        ("rootName", "", &["", "GET"][..]),
        ("rootServiceName", "", &["", "shop"]),
        ("statusMessage", "", &["", "broke"]),
        ("statusMessage", "{ resource.service.name = `db` } | rate()", &["broke"]),
        ("span.note", "", &[""]),
        ("span.absent", "", &[]),
    ] {
        let answer = block_on(tag_values(&node, &context(), tag, filter, 0, i64::MAX, 0)).unwrap();
        assert_eq!(answer.values.iter().map(|found| found.value.as_str()).collect::<Vec<_>>(), expected, "{tag}");
    }
}

#[test]
fn the_updates_of_a_search_agree_in_their_types() {
    let span = |trace, minute, code| SpanBuilder::new(trace, 1, 0, "a").at(minute * MINUTE_NS, 5).attr("code", code);
    let node = node(&[span(1, 119, Value::Int(1)).build(), span(2, 100, text("x")).build()]);
    let mut reported = Vec::new();
    let whole = block_on(search_in_slices(&node, &context(), &request("{ span.code != nil }"), &mut |_, part| {
        reported.extend(shown(&part.traces));
        Ok(())
    }));
    assert_eq!(reported, [Value::Int(1)]);
    assert_eq!(shown(&whole.unwrap().traces), [text("1"), text("x")]);
}

/// A node that answers everything with one frame.
struct Sending(Frame);

impl Scatter for Sending {
    fn scatter(&self, _: &QueryContext, _: Fragment) -> BoxStream<'static, Result<Item>> {
        futures::stream::iter([Ok(Item::Frame(self.0.encode_to_vec().into()))]).boxed()
    }
}

#[test]
fn arrays_from_a_node_of_an_older_release_become_scalars() {
    let pairs = |value| encode_pairs(&[("hdr".to_owned(), value)]);
    let series =
        |value| SeriesMessage { labels: pairs(value), buckets: vec![0], counts: vec![1.0], ..SeriesMessage::default() };
    let span = SpanHitMessage { attrs: pairs(Value::Array(vec![text("a"), text("b")])), ..SpanHitMessage::default() };
    let sets = vec![SetMessage { spans: vec![span], ..SetMessage::default() }];
    let node: Arc<dyn Scatter> = Arc::new(Sending(Frame {
        version: VERSION,
        traces: vec![TraceMessage { id: vec![1; 16], sets, ..TraceMessage::default() }],
        series: vec![series(text("a")), series(Value::Array(vec![text("a")]))],
        ..Frame::default()
    }));
    assert_eq!(shown(&block_on(search(&node, &context(), &request("{}"))).unwrap().traces), [text(r#"["a","b"]"#)]);
    let query = "{} | count_over_time() by (.hdr)".to_owned();
    let request = MetricsRequest { query, start_ns: 0, step_ns: MINUTE_NS, count: 1, exemplars: None, series_max: 0 };
    let series = block_on(metrics(&node, &context(), &request)).unwrap().series;
    assert_eq!((series.len(), &series[0].labels[0].1, &series[0].samples[..]), (1, &text("a"), &[(60_000, 2.0)][..]));
}
