//! The engine as a whole against a naive model.
mod compact;
mod damage;
mod fixture;
mod model;

use std::sync::Arc;

use bytes::Bytes;
use proptest::prelude::*;

use super::*;
use crate::index::{MatchOp, Matcher};
use crate::memory::{Account, QueryMemory};
use crate::model::Labels;
use crate::part::SampleKind;
use model::{Fact, Model, World};

const TENANTS: [&str; 3] = ["a", "b", "c"];

/// What happens to a shard.
#[derive(Clone, Debug)]
enum Step {
    Part {
        tenant: usize,
        facts: Vec<Fact>,
    },
    /// Take work for the pool, if there is some.
    TakeJob,
    /// Finish the work taken.
    FinishJob,
    /// Both at once.
    Freeze,
    SealStart,
    SealFinish,
    /// Keep the view, to look again at the end.
    Snapshot,
}

fn fact() -> impl Strategy<Value = Fact> {
    let float = (0u8..6, 0i64..40, 0u8..4).prop_map(|(series, time_ms, value)| Fact::Float {
        series,
        time_ms,
        bits: [1.5f64.to_bits(), 2f64.to_bits(), crate::model::STALE_NAN_BITS, (-0.0f64).to_bits()][value as usize],
    });
    let kind = prop_oneof![
        Just(SampleKind::IntHistogram),
        Just(SampleKind::FloatHistogram),
        Just(SampleKind::StartTimestamp),
        Just(SampleKind::Exemplar)
    ];
    let blob = (0u8..4, kind, 0i64..20, 0u8..3).prop_map(|(series, kind, time_ms, payload)| Fact::Blob {
        series,
        kind,
        time_ms,
        payload: vec![payload; usize::from(payload)],
    });
    let metadata = (0u8..4, 0u8..3).prop_map(|(family, metric_type)| Fact::Metadata { family, metric_type });
    prop_oneof![12 => float, 3 => blob, 1 => metadata]
}

fn step() -> impl Strategy<Value = Step> {
    let part = (0..TENANTS.len(), proptest::collection::vec(fact(), 0..30))
        .prop_map(|(tenant, facts)| Step::Part { tenant, facts });
    prop_oneof![
        10 => part,
        3 => Just(Step::TakeJob),
        3 => Just(Step::FinishJob),
        8 => Just(Step::Freeze),
        1 => Just(Step::SealStart),
        1 => Just(Step::SealFinish),
        1 => Just(Step::Snapshot),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 150, ..ProptestConfig::default() })]

    #[test]
    fn a_view_is_what_the_model_says(steps in proptest::collection::vec(step(), 1..100)) {
        let mut world = World::default();
        let mut snapshots: Vec<(MetricsView, Model)> = Vec::new();
        for step in steps {
            match step {
                Step::Part { tenant, facts } => world.part(TENANTS[tenant], &facts),
                Step::TakeJob => {
                    world.take_job();
                }
                Step::FinishJob => world.finish_job(),
                Step::Freeze => {
                    world.take_job();
                    world.finish_job();
                }
                Step::SealStart => world.seal_start(),
                Step::SealFinish => world.seal_finish(),
                Step::Snapshot => snapshots.push((world.view(), world.model.clone())),
            }
            let view = world.view();
            world.model.check(&view, (i64::MIN, i64::MAX));
        }
        snapshots.push((world.view(), world.model.clone()));
        for (view, model) in &snapshots {
            for range in [(i64::MIN, i64::MAX), (10, 20), (7, 7), (39, 100), (50, 60), (20, 10)] {
                model.check(view, range);
            }
        }
        let (view, model) = snapshots.pop().unwrap();
        let compacted = model::sealed(&view);
        model.check(&compacted, (i64::MIN, i64::MAX));
        prop_assert_eq!(compacted.blocks[0].summary().digest, {
            model::sealed(&compacted).blocks[0].summary().digest
        });
    }
}

fn series(view: &MetricsView, tenant: &str, matchers: &[(&str, MatchOp, &str)]) -> Vec<String> {
    let matchers: Vec<Matcher> = matchers.iter().map(|(n, op, v)| Matcher::new(*n, *op, *v).unwrap()).collect();
    let labels = view.series_labels(tenant, &matchers, (i64::MIN, i64::MAX), &Account::unbounded()).unwrap();
    labels.iter().map(Labels::to_string).collect()
}

#[test]
fn matchers_select_alike_in_tail_run_and_block() {
    use MatchOp::{Eq, NotEq, NotRegex, Regex};
    let mut world = World::default();
    world.floats(
        "a",
        &[&[("n", "x"), ("l", "1")], &[("n", "x"), ("l", "2")], &[("n", "x")], &[("n", "y"), ("l", "10")]],
    );
    world.floats("b", &[&[("n", "x"), ("secret", "s")]]);
    let tail = world.view();
    assert!(world.take_job(), "nothing to freeze");
    world.finish_job();
    let run = world.view();
    let block = model::sealed(&run);
    type Case = (&'static [(&'static str, MatchOp, &'static str)], &'static [&'static str]);
    let cases: &[Case] = &[
        (&[("n", Eq, "x")], &[r#"{l="1", n="x"}"#, r#"{l="2", n="x"}"#, r#"{n="x"}"#]),
        (&[("n", Eq, "x"), ("l", Eq, "")], &[r#"{n="x"}"#]),
        (&[("l", NotEq, "1")], &[r#"{l="10", n="y"}"#, r#"{l="2", n="x"}"#, r#"{n="x"}"#]),
        (&[("l", Regex, "1.*")], &[r#"{l="1", n="x"}"#, r#"{l="10", n="y"}"#]),
        (&[("l", Regex, "1|2")], &[r#"{l="1", n="x"}"#, r#"{l="2", n="x"}"#]),
        (&[("l", NotRegex, "1.*")], &[r#"{l="2", n="x"}"#, r#"{n="x"}"#]),
        (&[("l", NotRegex, ".*")], &[]),
        (&[("none", Eq, ""), ("n", NotRegex, "x")], &[r#"{l="10", n="y"}"#]),
        (&[("none", NotEq, "")], &[]),
    ];
    for (stage, view) in [("tail", &tail), ("run", &run), ("block", &block)] {
        for (matchers, expected) in cases {
            assert_eq!(&series(view, "a", matchers), expected, "{stage}: {matchers:?}");
        }
        assert_eq!(series(view, "b", &[]), [r#"{n="x", secret="s"}"#], "{stage}");
        assert!(series(view, "nobody", &[]).is_empty());
        let (all, free) = ((i64::MIN, i64::MAX), Account::unbounded());
        let names = |range| texts(|names| view.label_names("a", &[], range, &free, names));
        let values = |name, of: &[Matcher]| texts(|values| view.label_values("a", name, of, all, &free, values));
        assert_eq!(names(all), ["l", "n"], "{stage}");
        assert_eq!(values("l", &[]), ["1", "10", "2"], "{stage}");
        assert_eq!(values("l", &[Matcher::new("n", Eq, "x").unwrap()]), ["1", "2"], "{stage}");
        assert!(values("secret", &[]).is_empty(), "{stage}");
        assert!(names((1_000, 2_000)).is_empty(), "{stage}");
    }
}

/// A block with one series, whose longest gap is from 3 to 9 ms.
fn block_with_gaps() -> (MetricsView, Model) {
    let mut world = World::default();
    world.part("a", &[0, 3, 9, 10, 14].map(|time_ms| Fact::Float { series: 0, time_ms, bits: 0 }));
    (model::sealed(&world.view()), world.model.clone())
}

#[test]
fn a_series_is_absent_within_its_gaps_also_once_they_are_known() {
    let (block, model) = block_with_gaps();
    for min_ms in 0..15 {
        (0..15).for_each(|max_ms| model.check(&block, (min_ms, max_ms)));
    }
}

#[test]
fn a_read_without_waiting_needs_what_an_earlier_one_has_cached() {
    let (block, model) = block_with_gaps();
    for range in [(0, 14), (2, 12)] {
        let cold = without_waiting(|| block.series_labels("a", &[], range, &Account::unbounded()));
        assert!(matches!(cold, Err(Error::Read { source, .. }) if source.kind() == std::io::ErrorKind::WouldBlock));
        model.check(&block, range);
        without_waiting(|| model.check(&block, range));
    }
}

#[test]
fn an_estimate_rules_out_only_what_the_indexes_in_memory_do() {
    let mut world = World::default();
    world.floats("a", &[&[("n", "x"), ("l", "1")], &[("n", "x"), ("l", "2")], &[("n", "y"), ("l", "3")]]);
    world.floats("b", &[&[("n", "z")]]);
    let tail = world.view();
    assert!(world.take_job(), "nothing to freeze");
    world.finish_job();
    let run = world.view();
    let block = model::sealed(&run);
    let probe = |pairs: &[(&str, &str)]| {
        let equal = pairs.iter().map(|(name, value)| Matcher::equal(*name, *value)).collect();
        let selector = SelectorKey::new(pairs.iter().map(|(name, value)| (*name, MatchOp::Eq as u32, *value)));
        Probe { equal, scanned: Vec::new(), range_ms: (i64::MIN, i64::MAX), selector }
    };
    assert_eq!(block.estimate("a", &probe(&[("n", "z")])).series, 3, "nothing of the block is read yet");
    assert_eq!(series(&block, "a", &[("n", MatchOp::Eq, "x")]).len(), 2);
    assert_eq!(block.estimate("a", &probe(&[("n", "x"), ("l", "3")])).series, 2, "one of the labels is read");
    assert_eq!(series(&block, "a", &[("l", MatchOp::Eq, "3")]).len(), 1);
    for (stage, view) in [("tail", &tail), ("run", &run), ("block", &block)] {
        for (pairs, count) in [
            (&[][..], 3),
            (&[("n", "x")], 2),
            (&[("n", "x"), ("l", "2")], 1),
            (&[("n", "x"), ("l", "3")], 0),
            (&[("n", "1")], 0),
            (&[("n", "z")], 0),
            (&[("none", "x")], 0),
        ] {
            let Estimate { series, samples, .. } = view.estimate("a", &probe(pairs));
            assert_eq!((series, samples), (count, count), "{stage}: {pairs:?}");
        }
        assert_eq!(view.estimate("c", &probe(&[])).series, 0, "{stage}");
        assert_eq!(view.estimate("a", &Probe { range_ms: (2, 9), ..probe(&[]) }).series, 0, "{stage}");
    }
    let lost = MetricsView { blocks: vec![Arc::new(Block::lost("b", block.blocks[0].summary()))], ..block };
    assert_ne!(lost.estimate("c", &probe(&[("n", "z")])).series, 0, "a lost block may have any series");
}

#[test]
fn a_block_keeps_selections_apart_by_tenant_and_selector() {
    let mut world = World::default();
    world.floats("a", &[&[("n", "x1")], &[("n", "x2")], &[("n", "y")]]);
    world.floats("b", &[&[("n", "x3")]]);
    let block = model::sealed(&world.view());
    let selector = SelectorKey::new([("n", MatchOp::Regex as u32, "x.*")].into_iter());
    let probe = Probe { equal: Vec::new(), scanned: vec!["n".to_owned()], range_ms: (i64::MIN, i64::MAX), selector };
    for estimated in [3, 2] {
        assert_eq!(block.estimate("a", &probe).series, estimated);
        assert_eq!(series(&block, "a", &[("n", MatchOp::NotRegex, "x.*")]).len(), 1);
        assert_eq!(series(&block, "a", &[("n", MatchOp::Regex, "x.*")]).len(), 2);
        assert_eq!(series(&block, "b", &[("n", MatchOp::Regex, "x.*")]).len(), 1);
    }
    // These are more selectors than places.
    for value in (0..600).map(|n: u32| n.to_string()) {
        assert!(series(&block, "a", &[("n", MatchOp::Eq, value.as_str())]).is_empty());
        assert_eq!(series(&block, "a", &[("n", MatchOp::NotEq, value.as_str())]).len(), 3);
    }
}

#[test]
fn a_block_with_the_same_values_adds_those_that_another_lacks_in_the_range() {
    let [x, y] = ["x", "y"].map(|value| Labels::from_pairs([("n", value)]).unwrap());
    let memory = Account::unbounded();
    let mut values = TextSet::new(&memory);
    for y_ms in [100, 5, 6] {
        let mut world = World::default();
        world.samples("a", [(&x, 5, 1), (&y, y_ms, 1)].into_iter());
        model::sealed(&world.view()).label_values("a", "n", &[], (0, 10), &memory, &mut values).unwrap();
    }
    assert_eq!(values.sorted().unwrap().0, ["x", "y"]);
}

#[test]
fn names_of_one_tenant_read_nothing_of_another() {
    let mut world = World::default();
    let labels = Labels::from_pairs([("n", "x")]).unwrap();
    world.samples("a", (10..20).map(|time_ms| (&labels, time_ms, 1)));
    // Only the times between its ends tell whether this series is in the range.
    world.samples("b", [(&labels, 0, 1), (&labels, 100, 2)].into_iter());
    assert!(world.take_job(), "nothing to freeze");
    world.finish_job();
    for (tenant, expected, is_refused) in [("a", &["n"][..], false), ("b", &[], true)] {
        // Times that are kept are charged in steps, and the account refuses the first of them.
        let memory = QueryMemory::new(1 << 10, 1 << 10);
        let names = texts(|names| world.view().label_names(tenant, &[], (5, 50), &memory.account(), names));
        assert_eq!((names, memory.refused_count() > 0), (expected.iter().map(|n| n.to_string()).collect(), is_refused));
    }
}

#[test]
fn a_repetition_is_counted_and_a_conflict_is_named() {
    let mut world = World::default();
    let float = |time_ms, value: f64| Fact::Float { series: 0, time_ms, bits: value.to_bits() };
    assert_eq!(world.apply("a", &[float(1, 1.0), float(2, 2.0)]).accepted, 2);
    let outcome = world.apply("a", &[float(2, 2.0), float(2, 3.0), float(1, 9.0), float(3, 3.0)]);
    assert_eq!((outcome.accepted, outcome.repeated, outcome.conflicts_count), (2, 1, 1));
    let conflict = outcome.conflicts[0];
    assert_eq!((conflict.time_ms, conflict.existing_bits, conflict.new_bits), (2, 2f64.to_bits(), 3f64.to_bits()));
    let many: Vec<Fact> = (0..20).map(|i| float(3, f64::from(i) + 10.0)).collect();
    let outcome = world.apply("a", &many);
    assert_eq!((outcome.conflicts_count, outcome.conflicts.len()), (20, 8));
}

#[test]
fn a_part_that_does_not_decode_changes_nothing() {
    let mut head = MetricsHead::new(HeadConfig::default());
    let (a, b): (Arc<str>, Arc<str>) = ("a".into(), "b".into());
    let labels = Labels::from_pairs([("n", "x")]).unwrap();
    let series = head.resolve(&a, 1, labels.as_bytes()).unwrap();
    assert_eq!(head.resolve(&a, 1, labels.as_bytes()).unwrap(), series);
    assert_ne!(head.resolve(&b, 1, labels.as_bytes()).unwrap(), series, "another tenant's series was found");
    assert!(head.resolve(&a, 1, b"\x01").is_err());
    let good = [0, 1, 1, 2, 0, 0, 0, 0, 0, 0, 0, 0];
    assert!(head.append(&a, 1, &[series], &[&good[..], &[0, 9, 1, 0]].concat()).is_err());
    assert!(head.append(&b, 1, &[series], &good).is_err(), "another tenant's reference was taken");
    assert!(head.append(&a, 1, &[SeriesRef(9)], &good).is_err());
    assert_eq!(head.stats().facts, 0);
    assert_eq!(head.append(&a, 1, &[series], &good).unwrap().accepted, 1);
}

#[test]
fn many_series_come_in_batches_that_fit_where_all_do_not() {
    let labels = |i: u32| Labels::from_pairs([("__name__", "m".to_owned()), ("i", i.to_string())]).unwrap();
    let series: Vec<Labels> = (0..30_000).map(labels).collect();
    let [older, newer] = [1, 2].map(|time_ms| {
        let mut world = World::default();
        world.samples("a", series[..20_000].iter().map(|labels| (labels, time_ms, 0)));
        assert!(world.view().heads[0].has_backlog() && world.take_job());
        world.finish_job();
        assert!(!world.view().heads[0].has_backlog());
        world.samples("a", series[20_000..].iter().map(|labels| (labels, time_ms, 0)));
        world.view()
    });
    let view = MetricsView { blocks: model::sealed(&older).blocks, ..newer };
    let memory = QueryMemory::new(3 << 20, 3 << 20).account();
    assert!(view.select_charged("a", &[], (0, 9), &memory).is_err());
    let mut seen = std::collections::BTreeSet::new();
    for series in view.select_in_batches("a", &[], (0, 9), &memory).unwrap().flat_map(Result::unwrap) {
        let mut times_ms = Vec::new();
        series.samples_into(&mut times_ms, &mut Vec::new()).unwrap();
        assert!(times_ms == [1, 2] && seen.insert(series.labels));
    }
    assert_eq!(seen.len(), series.len());
}

/// More than one page, piece of each table, chunk a series.
#[test]
fn a_large_head_seals_into_what_it_was() {
    let mut world = World::default();
    let mut state = 7u64;
    let mut random = || {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        state >> 33
    };
    let series: Vec<Labels> =
        (0..2500).map(|i| Labels::from_pairs([("__name__", "m".to_owned()), ("i", i.to_string())]).unwrap()).collect();
    for scrape in 0..10 {
        let samples = series.iter().map(|labels| (labels, scrape * 15_000 + random() as i64 % 1000, random()));
        world.samples("a", samples);
        assert_eq!(world.take_job(), scrape % 2 == 1, "the tail takes two samples of each series");
        world.finish_job();
    }
    world.samples("a", (0..3000).map(|at| (&series[17], 1_000_000 + at, random())));
    let head = world.view();
    let block = model::sealed(&head);
    assert_eq!(block.stats().facts, 28_000);
    assert_eq!(block.stats().series, 2500);
    for (min_ms, max_ms) in [(i64::MIN, i64::MAX), (30_000, 40_000), (1_001_024, 1_001_500)] {
        assert_eq!(model::seen(&block, "a", min_ms, max_ms), model::seen(&head, "a", min_ms, max_ms));
    }
    let mut slots = 0;
    block.blocks[0].slots("a", |_| slots += 1).unwrap();
    assert_eq!(slots, 2500);
    verify(&block.blocks[0]).unwrap();
}

#[test]
fn a_block_without_a_tenant_keeps_the_others() {
    let mut world = World::default();
    world.floats("a", &[&[("n", "x")]]);
    world.floats("b", &[&[("n", "y")]]);
    let both = model::sealed(&world.view());
    let mut world = World::default();
    world.floats("b", &[&[("n", "y")]]);
    let one = model::sealed(&world.view());
    assert_eq!(series(&both, "b", &[]), series(&one, "b", &[]));
    assert_ne!(both.blocks[0].summary().digest, one.blocks[0].summary().digest);
    assert_eq!(both.stats().facts, 2);
    let mut bytes = Vec::new();
    let summary = retain_tenants(&both.blocks[0], |tenant| tenant == "b", &mut bytes).unwrap();
    let kept = open(bytes).unwrap();
    assert_eq!(kept.summary(), summary);
    assert_eq!(summary.digest, one.blocks[0].summary().digest);
    let kept = MetricsView { blocks: vec![kept], ..MetricsView::default() };
    assert_eq!(kept.tenants().unwrap(), ["b".into()]);
    assert_eq!(model::seen(&kept, "b", i64::MIN, i64::MAX), model::seen(&one, "b", i64::MIN, i64::MAX));
}

#[test]
fn an_empty_head_seals_into_an_empty_block() {
    let view = model::sealed(&MetricsView::default());
    assert!(view.tenants().unwrap().is_empty());
    let summary = view.blocks[0].summary();
    assert_eq!((summary.facts, summary.series), (0, 0));
    assert!(summary.min_time > summary.max_time);
}

fn open(bytes: Vec<u8>) -> Result<Arc<Block>> {
    Block::open_with(Arc::new(Bytes::from(bytes)), "test", Arc::new(BlockCache::new(1 << 20))).map(Arc::new)
}

/// What a question for texts finds.
fn texts(ask: impl FnOnce(&mut TextSet) -> Result<()>) -> Vec<String> {
    let mut texts = TextSet::new(&Account::unbounded());
    ask(&mut texts).unwrap();
    texts.sorted().unwrap().0
}
