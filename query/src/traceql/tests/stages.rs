//! Answers do not depend on the stage of the spans: fresh, frozen, sealed in either version, or merged.
//!
//! The expected answers come from the evaluator alone, without columns, statistics and stored trees.
//! `TRINE_STAGE_SEEDS` asks for more seeds.
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use futures::executor::block_on;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use trine_store::level::Level;
use trine_store::limits::Cutoffs;
use trine_store::model::{Scope, Signal, Value, intrinsic};
use trine_store::rows::{Block, HeadConfig, RowScan, RowsHead, RowsView, compact, seal};
use trine_store::tsdb::BlockCache;

use super::generate::{self, FUNCTIONS, MINUTE_NS, MINUTES, TRACES, pick};
use super::rows::{RowsCluster, TENANT, append, freeze, fresh};
use super::support::{SpanBuilder, context};
use crate::scatter::Scatter;
use crate::traceql::eval::Plan;
use crate::traceql::model::{SearchQuery, SearchRequest, SpanRow, TagScope};
use crate::traceql::parser::parse;
use crate::traceql::table::Table;
use crate::traceql::trace::{Needs, Trace};
use crate::traceql::{MetricsRequest, MetricsSeries, metrics, search, tag_values, tags, trace_by_id};

const QUERIES: usize = 60;

/// The same spans in each stage.
struct Stages {
    seed: u64,
    rng: StdRng,
    /// The traces without repeated and expired spans.
    traces: Vec<Trace>,
    views: Vec<(&'static str, RowsView)>,
}

fn seeds() -> impl Iterator<Item = Stages> {
    (0..std::env::var("TRINE_STAGE_SEEDS").map_or(6, |count| count.parse().unwrap())).map(Stages::new)
}

impl Stages {
    fn new(seed: u64) -> Self {
        let mut rng = StdRng::seed_from_u64(seed);
        let spans = generate::spans(&mut rng);
        let expired_ns = if seed % 3 == 2 { MINUTES / 3 * MINUTE_NS } else { i64::MIN };
        let mut seen = BTreeSet::new();
        let mut traces: BTreeMap<[u8; 16], Vec<SpanRow>> = BTreeMap::new();
        for span in
            spans.iter().filter(|s| s.time_ns >= expired_ns && seen.insert((s.trace_id(), s.span_id(), s.kind())))
        {
            traces.entry(span.trace_id().try_into().unwrap()).or_default().push(span.clone());
        }
        let needs = Needs { events: true, links: true };
        let traces = traces.into_iter().filter_map(|(id, spans)| Trace::assemble(id, spans, needs).unwrap()).collect();
        // Small granules cut traces, and conditions skip many of them.
        let config = HeadConfig {
            granule_rows_max: [3, 20][seed as usize % 2],
            tail_batches_max: 3,
            page_bytes: 300,
            ..HeadConfig::default()
        };
        // The stages share blocks and the cache, as the views of a shard do over time.
        let cache = Arc::new(BlockCache::new(4 << 20));
        let mut views = views(&spans, &config);
        for (_, view) in &mut views {
            view.cache = Some(cache.clone());
            view.cutoffs = Arc::new(Cutoffs::new(expired_ns, []));
        }
        Self { seed, rng, traces, views }
    }

    fn range(&mut self) -> (i64, i64) {
        let start = self.rng.random_range(0..MINUTES);
        (start * MINUTE_NS, (start + pick(&mut self.rng, &[10, MINUTES / 2, 2 * MINUTES])) * MINUTE_NS)
    }

    /// Asserts that each stage gives the expected answer.
    fn check<T: PartialEq + std::fmt::Debug>(
        &self,
        question: &str,
        expected: &T,
        ask: impl Fn(&Arc<dyn Scatter>) -> T,
    ) {
        for (stage, view) in &self.views {
            assert_eq!(&ask(&scatter(view.clone())), expected, "seed {}, {stage}: {question}", self.seed);
        }
    }

    /// A node that has only the spans that count, in a tail.
    fn plain(&self) -> Arc<dyn Scatter> {
        scatter(fresh(&self.traces.iter().flat_map(|trace| &trace.spans).map(|span| &span.row).collect::<Vec<_>>()))
    }
}

fn scatter(view: RowsView) -> Arc<dyn Scatter> {
    Arc::new(RowsCluster::of(view))
}

fn head(spans: &[SpanRow], config: &HeadConfig, level: Level) -> RowsHead {
    let mut head = RowsHead::new(Signal::Traces, config.clone()).at(level);
    for part in spans.chunks(7) {
        append(&mut head, 0, &part.iter().collect::<Vec<_>>());
        freeze(&mut head);
    }
    head
}

fn block<T>(write: impl FnOnce(&mut Vec<u8>) -> std::io::Result<T>) -> Arc<Block> {
    let mut file = Vec::new();
    write(&mut file).unwrap();
    Arc::new(Block::open(Arc::new(Bytes::from(file))).unwrap())
}

fn views(spans: &[SpanRow], config: &HeadConfig) -> Vec<(&'static str, RowsView)> {
    let view = |blocks: &[Arc<Block>], unsealed: &[SpanRow]| {
        let heads = vec![head(unsealed, config, Level::THIRD).view()];
        RowsView { blocks: blocks.to_vec(), heads, ..RowsView::new(Signal::Traces) }
    };
    let thirds: Vec<&[SpanRow]> = spans.chunks(spans.len().div_ceil(3)).collect();
    let sealed = |level| [0, 1, 2].map(|at| block(|file| seal(&head(thirds[at], config, level).view(), file)));
    let merged = |blocks: &[Arc<Block>]| {
        block(|file| compact(Signal::Traces, config, blocks, &Cutoffs::default(), &mut |_| Ok(()), file))
    };
    let [old, second, new] = [Level::FIRST, Level::SECOND, Level::THIRD].map(sealed);
    let both = [old[0].clone(), second[1].clone()];
    vec![
        ("fresh", fresh(&spans.iter().collect::<Vec<_>>())),
        ("frozen", view(&[], spans)),
        ("sealed in version 1", view(&old, &[])),
        ("merged in version 1", view(&[merged(&old)], &[])),
        ("both versions and a head", view(&both, thirds[2])),
        ("both versions merged", view(&[merged(&both), new[2].clone()], &[])),
        ("sealed", view(&new, &[])),
        ("merged", view(&[merged(&new)], &[])),
    ]
}

#[test]
fn searches_do_not_depend_on_the_stage() {
    for mut stages in seeds() {
        let mut answered = 0;
        for _ in 0..QUERIES {
            let text = generate::pipeline(&mut stages.rng);
            let (start_ns, end_ns) = stages.range();
            let limit = pick(&mut stages.rng, &[2, 100]);
            let plan = Plan::new(&parse(&text).unwrap()).unwrap();
            let in_range = stages.traces.iter().filter(|trace| trace.overlaps(start_ns, end_ns, i64::MAX));
            let mut hits: Vec<_> = in_range.filter_map(|trace| plan.evaluate(trace, 3).unwrap()).collect();
            hits.sort_by_key(|hit| std::cmp::Reverse((hit.start_ns, hit.trace_id)));
            hits.truncate(limit);
            Table::default().fit(&mut hits);
            answered += usize::from(!hits.is_empty());
            let request =
                SearchRequest { query: SearchQuery::TraceQl(text), start_ns, end_ns, limit, spans_per_set: 3 };
            stages.check(&format!("{request:?}"), &hits, |node| {
                block_on(search(node, &context(), &request)).unwrap().traces
            });
        }
        assert!(answered > QUERIES / 3, "seed {}: {answered} searches found something", stages.seed);
    }
}

#[test]
fn metrics_do_not_depend_on_the_stage() {
    for mut stages in seeds() {
        let plain = stages.plain();
        for _ in 0..QUERIES {
            let text = format!("{} | {}", generate::pipeline(&mut stages.rng), pick(&mut stages.rng, &FUNCTIONS));
            let (start_ns, end_ns) = stages.range();
            let ask = |node: &Arc<dyn Scatter>, query: String| -> Vec<MetricsSeries> {
                let query = format!("{query} with(exemplars=false)");
                let step_ns = (end_ns - start_ns) / 5;
                let request = MetricsRequest { query, start_ns, step_ns, count: 5, exemplars: None, series_max: 0 };
                block_on(metrics(node, &context(), &request)).unwrap().series
            };
            // A first stage without a condition sends every trace of a tail to the evaluator.
            let expected = ask(&plain, format!("{{}} | {text}"));
            stages.check(&format!("{text} from {start_ns} to {end_ns}"), &expected, |node| ask(node, text.clone()));
        }
    }
}

#[test]
fn tags_and_traces_do_not_depend_on_the_stage() {
    for mut stages in seeds() {
        let plain = stages.plain();
        for id in 1..=TRACES {
            let filter = if id % 4 == 0 { String::new() } else { generate::filter(&mut stages.rng) };
            let tag = pick(&mut stages.rng, &["span.a", ".b", "name", "event.a", "event.long", "rootName"]);
            let (start_ns, end_ns) = stages.range();
            let ask = |node: &Arc<dyn Scatter>| {
                let names = block_on(tags(node, &context(), TagScope::Any, &filter, start_ns, end_ns, 0)).unwrap();
                let values = block_on(tag_values(node, &context(), tag, &filter, start_ns, end_ns, 3)).unwrap();
                (names.scopes, values.values, block_on(trace_by_id(node, &context(), [id; 16])).unwrap().spans)
            };
            stages.check(&format!("{tag} of {filter} from {start_ns} to {end_ns}, trace {id}"), &ask(&plain), ask);
        }
    }
}

#[test]
fn a_filter_leaves_the_names_of_the_spans_that_match() {
    for mut stages in seeds() {
        let mut filters: Vec<String> = (0..QUERIES / 4).map(|_| generate::filter(&mut stages.rng)).collect();
        filters.extend(["s1", "none"].map(|service| format!(r#"{{resource.service.name="{service}"}}"#)));
        for filter in filters {
            let (start_ns, end_ns) = stages.range();
            let plan = Plan::new(&parse(&filter).unwrap()).unwrap();
            let matching = stages.traces.iter().flat_map(|t| plan.spans(t).unwrap().into_iter().map(|at| &t.spans[at]));
            let mut expected = BTreeSet::new();
            for span in matching.filter(|span| (start_ns..=end_ns).contains(&span.row.time_ns)) {
                let own = span.row.attrs.iter().filter(|attr| attr.scope == Scope::Record).map(|attr| ("span", attr));
                let resource = span.row.stream.attrs.iter().map(|attr| ("resource", attr));
                let events = span.events.iter().flat_map(|event| &event.attrs).map(|attr| ("event", attr));
                expected.extend(own.chain(resource).chain(events).map(|(scope, attr)| (scope, attr.key.clone())));
            }
            stages.check(&format!("{filter} from {start_ns} to {end_ns}"), &expected, |node| {
                let names = block_on(tags(node, &context(), TagScope::Any, &filter, start_ns, end_ns, 0)).unwrap();
                let scopes = names.scopes.into_iter().filter(|found| found.scope != "intrinsic");
                scopes.flat_map(|found| found.tags.into_iter().map(move |tag| (found.scope, tag))).collect()
            });
        }
    }
}

#[test]
fn stored_trees_equal_trees_built_anew() {
    for stages in seeds() {
        let (_, merged) = stages.views.last().unwrap();
        let chunks = merged.span_chunks(&RowScan::new(TENANT, i64::MIN, i64::MAX)).unwrap();
        let mut compared = 0;
        for chunk in (0..chunks.latest_starts().count()).map(|at| chunks.chunk(at).unwrap()) {
            let split = chunks.split_rows(&chunk).unwrap();
            let table = chunk.traces().unwrap();
            for (stored, at) in table.traces.iter().zip(0..).filter(|(_, at)| !split.contains(table.rows_of(*at)[0])) {
                let anew = stages.traces.iter().find(|trace| trace.id == stored.id).unwrap();
                let rows = table.rows_of(at);
                assert_eq!(
                    (stored.start_ns, stored.end_ns, rows.len()),
                    (anew.start_ns, anew.end_ns, anew.spans.len())
                );
                assert_eq!(stored.root, anew.root.map(|root| rows[root]));
                for (row, mut place) in rows.iter().zip(anew.tree.places.iter().copied()) {
                    place.parent = place.parent.map(|parent| rows[parent as usize]);
                    assert_eq!(chunk.tree().unwrap().places[*row as usize], place);
                }
                compared += 1;
            }
        }
        assert!(compared > 0);
    }
}

#[test]
fn a_search_reads_neither_older_spans_nor_more_than_its_limit_needs() {
    let span = |n: u8| SpanBuilder::new(n.wrapping_mul(77), 1, 0, "s").at(i64::from(n) * MINUTE_NS, 5).build();
    let spans: Vec<SpanRow> = (1..=250).map(span).collect();
    let config = HeadConfig { granule_rows_max: 10, ..HeadConfig::default() };
    let node: Arc<dyn Scatter> = Arc::new(RowsCluster::of(views(&spans, &config).pop().unwrap().1).without_helpers());
    for (from_minute, limit) in [(241, 1000), (0, 10)] {
        let query = SearchQuery::TraceQl("{ duration > 1ns }".to_owned());
        let request =
            SearchRequest { query, start_ns: from_minute * MINUTE_NS, end_ns: i64::MAX, limit, spans_per_set: 3 };
        let answer = block_on(search(&node, &context(), &request)).unwrap();
        assert_eq!(answer.traces.len(), 10);
        // The ten spans lie in two granules.
        assert_eq!(answer.metrics.inspected_spans, 12);
    }
}

const DAY_NS: i64 = 24 * 60 * MINUTE_NS;

#[test]
fn a_search_reads_a_distant_block_only_to_complete_a_trace_that_it_has_found() {
    let old = [SpanBuilder::new(1, 1, 0, "root").at(0, 5).build(), SpanBuilder::new(2, 1, 0, "other").at(9, 5).build()];
    let late = [SpanBuilder::new(1, 2, 1, "late").at(3 * DAY_NS, 5).build()];
    for level in [Level::FIRST, Level::SECOND, Level::THIRD] {
        let sealed = |spans| block(|file| seal(&head(spans, &HeadConfig::default(), level).view(), file));
        let node = scatter(RowsView { blocks: vec![sealed(&old[..]), sealed(&late)], ..RowsView::new(Signal::Traces) });
        let query = SearchQuery::TraceQl("{}".to_owned());
        let request = SearchRequest { query, start_ns: 3 * DAY_NS, end_ns: 4 * DAY_NS, limit: 10, spans_per_set: 3 };
        let answer = block_on(search(&node, &context(), &request)).unwrap();
        assert_eq!(answer.traces.iter().map(|trace| trace.start_ns).collect::<Vec<_>>(), [0], "{level:?}");
        assert_eq!(answer.metrics.inspected_spans, 1, "{level:?}");
    }
}

#[test]
fn a_trace_that_distant_spans_rule_out_takes_no_place_in_the_answer() {
    let old = [SpanBuilder::new(1, 1, 0, "root").at(0, 5).build()];
    let late =
        [(1, 20), (2, 10)].map(|(trace, ns)| SpanBuilder::new(trace, 2, 1, "late").at(3 * DAY_NS + ns, 5).build());
    let sealed = |spans| block(|file| seal(&head(spans, &HeadConfig::default(), Level::THIRD).view(), file));
    let node = scatter(RowsView { blocks: vec![sealed(&old[..]), sealed(&late)], ..RowsView::new(Signal::Traces) });
    for text in ["{}", "{} | count() = 1"] {
        let query = SearchQuery::TraceQl(text.to_owned());
        let request = SearchRequest { query, start_ns: 3 * DAY_NS, end_ns: 4 * DAY_NS, limit: 1, spans_per_set: 3 };
        let answer = block_on(search(&node, &context(), &request)).unwrap();
        assert_eq!(answer.traces.iter().map(|trace| trace.start_ns).collect::<Vec<_>>(), [3 * DAY_NS + 10], "{text}");
    }
}

/// Counts the traces that a search of two minutes finds.
fn found_around(view: &RowsView, text: &str, time_ns: i64) -> usize {
    let query = SearchQuery::TraceQl(text.to_owned());
    let request = SearchRequest {
        query,
        start_ns: time_ns - MINUTE_NS,
        end_ns: time_ns + MINUTE_NS,
        limit: 10,
        spans_per_set: 3,
    };
    block_on(search(&scatter(view.clone()), &context(), &request)).unwrap().traces.len()
}

#[test]
fn a_trace_is_found_by_spans_that_lie_hours_from_the_range() {
    const LATE_NS: i64 = DAY_NS + 14 * 60 * MINUTE_NS;
    let early = [SpanBuilder::new(1, 1, 0, "a")
        .intrinsic(intrinsic::NAME, Value::Str("early".to_owned()))
        .at(DAY_NS, 5)
        .build()];
    let late = [SpanBuilder::new(1, 2, 1, "a")
        .intrinsic(intrinsic::NAME, Value::Str("late".to_owned()))
        .at(LATE_NS, 5)
        .build()];
    for level in [Level::FIRST, Level::SECOND, Level::THIRD] {
        let open = |spans| head(spans, &HeadConfig::default(), level).view();
        let sealed = |spans| block(|file| seal(&open(spans), file));
        for (blocks, heads) in [
            (vec![sealed(&early), sealed(&late)], vec![]),
            (vec![sealed(&late), sealed(&early)], vec![]),
            (vec![sealed(&early)], vec![open(&late)]),
        ] {
            let cache = Some(Arc::new(BlockCache::new(1 << 20)));
            let view = RowsView { blocks, heads, cache, ..RowsView::new(Signal::Traces) };
            for text in [
                "{name=`early`} > {name=`late`}",
                "{rootName=`early`}",
                "{traceDuration>13h}",
                "{name=`early`}",
                "{name=`late`}",
                "{} | count() = 2",
            ] {
                assert_eq!([LATE_NS, DAY_NS].map(|ns| found_around(&view, text, ns)), [1, 1], "{text} at {level:?}");
            }
        }
    }
}

#[test]
fn traces_whose_roots_are_near_cause_no_read_of_an_old_block() {
    let open = |span: SpanBuilder| head(&[span.build()], &HeadConfig::default(), Level::THIRD).view();
    let cache = Arc::new(BlockCache::new(1 << 20));
    let old = block(|file| {
        seal(
            &open(SpanBuilder::new(1, 1, 0, "a").intrinsic(intrinsic::NAME, Value::Str("early".to_owned())).at(0, 5)),
            file,
        )
    });
    let old = Arc::new(Arc::into_inner(old).unwrap().cached_in(cache.clone()));
    let root = block(|file| seal(&open(SpanBuilder::new(2, 1, 0, "root").at(DAY_NS - 9 * MINUTE_NS, 5)), file));
    for (trace, is_read) in [(2, false), (1, true)] {
        let heads = vec![open(
            SpanBuilder::new(trace, 2, 1, "a").intrinsic(intrinsic::NAME, Value::Str("late".to_owned())).at(DAY_NS, 5),
        )];
        let view = RowsView { blocks: vec![old.clone(), root.clone()], heads, ..RowsView::new(Signal::Traces) };
        assert_eq!(found_around(&view, "{rootName=`early`}", DAY_NS), usize::from(is_read));
        assert_eq!(cache.index_read_bytes() > 0, is_read);
    }
}
