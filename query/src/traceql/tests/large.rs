//! A query with little memory gives the answer of one without a bound, or names the trace that it lacks.
use std::collections::BTreeSet;
use std::num::NonZeroU32;
use std::sync::{Arc, LazyLock};

use futures::StreamExt;
use futures::executor::block_on;
use futures::stream::BoxStream;
use prost::Message;
use trine_store::model::{Value, intrinsic};

use super::rows::RowsCluster;
use super::support::{MemCluster, SpanBuilder, context};
use crate::error::{Error, Result};
use crate::fragment::Fragment;
use crate::keep::{Frame, Rule, Target, TracesAsk};
use crate::memory::QueryMemory;
use crate::rules::overlay::Overlay;
use crate::savings::SHARE_ALL;
use crate::scatter::{Item, QueryContext, Scatter};
use crate::traceql::fragment::Request;
use crate::traceql::source::too_large;
use crate::traceql::{self, MetricsRequest, SearchAnswer, SearchQuery, SearchRequest, SpanRow, TraceSize};

const SPANS: i64 = 6000;
const FAILED: i64 = 5999;
const LARGE: [u8; 16] = [7; 16];
const END_NS: i64 = 1_000_000_000;
/// Needs the tree and a value that no two spans share.
const TOO_LARGE: &str = "{} >> { .text != `` }";

/// A small trace, and a binary tree in a block, a run and the tail. Some of its spans were sent twice.
static NODE: LazyLock<Arc<dyn Scatter>> = LazyLock::new(|| {
    let span = |n: i64| {
        let mut span = SpanBuilder::new(7, 1, 0, if n % 3 == 0 { "db" } else { "batch" });
        span.attrs.retain(|attr| attr.key != intrinsic::SPAN_ID);
        span.intrinsic(intrinsic::SPAN_ID, Value::Bytes(n.to_be_bytes().to_vec()))
            .intrinsic(intrinsic::PARENT_SPAN_ID, Value::Bytes((n / 2).to_be_bytes().to_vec()))
            .intrinsic(intrinsic::NAME, Value::Str(format!("step{}", n % 4)))
            .intrinsic(intrinsic::STATUS_CODE, Value::Int(if n == FAILED { 2 } else { 0 }))
            .attr("text", Value::Str(format!("{n:0200}")))
            .at(n * 1000, n % 2)
            .build()
    };
    let mut spans: Vec<SpanRow> = (1..=SPANS).rev().chain(5000..5100).map(span).collect();
    spans.extend([1, 2].map(|id| SpanBuilder::new(1, id, id - 1, "shop").attr("text", Value::Str("a".into())).build()));
    Arc::new(RowsCluster::new(&spans, 1))
});

fn small(strict: bool) -> QueryContext {
    QueryContext { strict, memory: QueryMemory::new(u64::MAX, 8 << 20).account(), ..context() }
}

fn request(query: &str) -> SearchRequest {
    let query = match query.split_once(" is ") {
        Some((key, value)) => {
            SearchQuery::Tags { tags: vec![(key.into(), value.into())], min_duration_ns: None, max_duration_ns: None }
        }
        None => SearchQuery::TraceQl(query.to_owned()),
    };
    SearchRequest { query, start_ns: 0, end_ns: END_NS, limit: 20, spans_per_set: 3 }
}

fn search(ctx: &QueryContext, query: &str) -> Result<SearchAnswer> {
    let scatter: Arc<dyn Scatter> = Arc::new(Overlay::before(NODE.clone()));
    block_on(traceql::search(&scatter, ctx, &request(query)))
}

#[test]
fn searches_and_metrics_have_the_results_of_a_query_without_a_bound() {
    for query in [
        "{} | select(.text)",
        "{ nestedSetParent < 0 } || { status = error }",
        "{ rootName = `step1` && traceDuration > 5ms && duration > 0ns }",
        "{ status = error } << {} | select(nestedSetLeft, span:parentID)",
        "{} | by(name) | count() > 1000",
        "status.code is error",
    ] {
        let [bounded, whole] = [small(true), context()].map(|ctx| search(&ctx, query).expect(query).traces);
        assert!(whole.iter().any(|hit| hit.trace_id == LARGE), "{query}: {whole:?}");
        assert_eq!(bounded, whole, "{query}");
    }
    for query in ["{} | count_over_time() by (rootName)", "{} >> {} | count_over_time() by (name)"] {
        let request = MetricsRequest {
            query: query.into(),
            start_ns: 0,
            step_ns: 1_000_000,
            count: 5,
            exemplars: None,
            series_max: 0,
        };
        let [bounded, whole] = [small(true), context()].map(|ctx| {
            let series = block_on(traceql::metrics(&NODE, &ctx, &request)).expect(query).series;
            Vec::from_iter(series.into_iter().map(|one| (one.labels, one.samples)))
        });
        assert!(whole.len() > 1 && bounded == whole, "{query}: {bounded:?} and {whole:?}");
    }
}

#[test]
fn a_skipped_trace_is_named_and_fails_a_strict_query() {
    let name = format!("{} ({SPANS} spans)", "07".repeat(16));
    for query in [TOO_LARGE, r#"{ .__traceql__ = `{} >> { .text != "" }` }"#] {
        let answer = search(&small(false), query).unwrap();
        assert!(answer.traces.len() == 1 && answer.completeness.notes.concat().contains(&name), "{answer:?}");
        let refusal = search(&small(true), query).unwrap_err();
        assert!(refusal.to_string().contains(&name), "{refusal}");
    }
    let answer = search(&small(false), "{} | by(span:id) | select(resource.service.name, status)").unwrap();
    assert_eq!(Vec::from_iter(answer.traces.iter().map(|hit| hit.span_sets.len())), [2, 1000]);
    assert!(answer.completeness.notes.concat().contains(&name), "{:?}", answer.completeness);
}

#[test]
fn a_part_has_the_root_the_failure_the_filters_span_and_all_their_ancestors() {
    let filter = format!("{{ span:id = `{:016x}` }}", 5554);
    let answer = block_on(traceql::trace_with_filter(&NODE, &small(false), LARGE, &filter)).unwrap();
    let ids =
        BTreeSet::from_iter(answer.spans.iter().map(|span| i64::from_be_bytes(span.span_id().try_into().unwrap())));
    assert_eq!((answer.part.is_some(), answer.spans_total), (true, SPANS as u64));
    assert!([1, FAILED, 5554].iter().all(|id| ids.contains(id)), "{ids:?}");
    assert!(ids.iter().all(|id| *id == 1 || ids.contains(&(id / 2))), "{ids:?}");
}

#[test]
fn a_keep_rule_copies_a_trace_that_it_cannot_judge() {
    let rules = ["{ status = error }", "{ rootName = `other` }", TOO_LARGE];
    let rules = rules.map(|query| Rule { query: query.into(), share_ppm: SHARE_ALL }).to_vec();
    let target = Some(Target { tenant: "t~kept".into(), ..Target::default() });
    let fragment = traceql::keep_fragment(TracesAsk { target, rules, end_ns: END_NS, ..TracesAsk::default() });
    let mut found = Vec::new();
    for item in block_on(NODE.scatter(&small(true), fragment).collect::<Vec<_>>()) {
        let Item::Frame(frame) = item.unwrap() else { continue };
        found.extend(Frame::read(frame).unwrap().found.iter().map(|trace| (trace.start_ns, trace.end_ns, trace.rules)));
    }
    found.sort_unstable();
    assert_eq!(found, [(1000, SPANS * 1000, 0b101), (1_000_000, 2_000_000, 0b100)]);
}

/// Drops the field that a node of 0.3.0 neither sends nor reads.
struct Mixed;

impl Scatter for Mixed {
    fn scatter(&self, ctx: &QueryContext, fragment: Fragment) -> BoxStream<'static, Result<Item>> {
        let payload = Request::new(Request::read(&fragment.payload).unwrap()).encode_to_vec().into();
        NODE.scatter(ctx, Fragment { payload, ..fragment })
    }
}

#[test]
fn a_mixed_cluster_counts_alike_and_takes_no_part_for_the_whole() {
    let mixed: Arc<dyn Scatter> = Arc::new(Mixed);
    let size = TraceSize { spans: SPANS as u64, first_ns: 1000, last_ns: SPANS * 1000 };
    assert_eq!(block_on(traceql::count_trace(&NODE, &small(true), LARGE)).unwrap(), size);
    assert_eq!(block_on(traceql::count_trace(&mixed, &context(), LARGE)).unwrap(), size);
    let lookup = block_on(traceql::trace_with_filter(&mixed, &small(false), LARGE, "")).unwrap();
    assert_eq!((lookup.part.is_some(), lookup.spans_total), (true, SPANS as u64));
    let search = block_on(traceql::search(&mixed, &small(false), &request(TOO_LARGE))).err();
    assert!(matches!(search, Some(Error::Memory(_))), "{search:?}");
    for scatter in [&*NODE, &mixed] {
        let slice = |n| block_on(traceql::trace_slice(scatter, &small(true), LARGE, NonZeroU32::new(n).unwrap()));
        assert!(slice(1).is_err());
        let spans = [2, 6, 7].map(|n| slice(n).unwrap().spans).concat();
        assert_eq!([spans.len(), BTreeSet::from_iter(spans.iter().map(SpanRow::span_id)).len()], [SPANS as usize; 2]);
    }
}

#[test]
fn a_hit_lists_all_spans_that_the_answer_has_room_for() {
    for query in ["{}", "{} >> {}"] {
        let request = SearchRequest { spans_per_set: 0, ..request(query) };
        let [bounded, whole] =
            [small(true), context()].map(|ctx| block_on(traceql::search(&NODE, &ctx, &request)).expect(query));
        assert!(bounded.traces == whole.traces, "{query}: {:?}", bounded.completeness);
    }
}

#[test]
fn some_of_too_many_series_have_their_exact_values() {
    // Two nodes meet the users in opposite orders, with other types and durations.
    let span = |n: i64| {
        let (node, place) = (n % 2, n / 2);
        let user = if node == 0 { Value::Int(place) } else { Value::Str((1999 - place).to_string()) };
        let span = SpanBuilder::new((place / 100 * 2 + node + 2) as u8, (place % 100 + 1) as u8, 0, "a");
        span.at(n + 1, 1000 + node).attr("user", user).build()
    };
    let scatter = MemCluster::new((0..4000).map(span).collect(), 2, 1).scatter();
    for function in ["count_over_time()", "avg_over_time(duration)"] {
        let query = format!("{{}} | {function} by (span.user)");
        let request = MetricsRequest { query, start_ns: 0, step_ns: END_NS, count: 1, exemplars: None, series_max: 0 };
        let some =
            |ctx: QueryContext| block_on(traceql::first_series(&scatter, &ctx, &request, too_large(&ctx.memory)));
        assert!(some(small(true)).is_err());
        let all = block_on(traceql::metrics(&scatter, &context(), &request)).unwrap().series;
        let some = some(small(false)).unwrap();
        assert_eq!((all.len(), some.series.len(), some.completeness.notes.len()), (2000, 1000, 1));
        assert!(some.series.iter().all(|one| one.samples == all[0].samples), "{:?}, {:?}", all[0], some.series);
    }
}
