//! Groups over series in memory.
use std::task::Waker;

use trine_store::fair::{Limit, Pool};

use super::*;
use crate::memory::QueryMemory;
use crate::rules::group::{ReadOptions, read_file};
use crate::scatter::Restrictions;

const RULES: &str = "groups:
- name: g
  rules:
  - {alert: a, expr: 'x * on(job) y > 0'}
  - {record: 'x:sum', expr: sum(x)}
";

fn surroundings(data: &Arc<Overlay>, state_memory: Account) -> Surroundings {
    Surroundings {
        ctx: QueryContext {
            strict: true,
            no_cache: true,
            ..QueryContext::new(Arc::from("t"), Restrictions::NONE, Instant::now(), Account::unbounded())
        },
        patience: Duration::from_secs(60),
        overlay: Arc::new(Overlay::before(data.clone())),
        external_labels: Arc::default(),
        external_url: Arc::from(""),
        state_memory,
    }
}

#[tokio::test]
async fn a_rule_that_fails_keeps_its_alerts_and_the_others_go_on() {
    let groups = read_file(RULES, Language::PromQl, ReadOptions::default()).unwrap();
    let group = PlannedGroup::new(groups.into_iter().next().unwrap(), Language::PromQl);
    let data = Arc::new(Overlay::alone());
    let add = |id: &str, time_ms| {
        let labels = |name| Labels::from_pairs([("__name__", name), ("id", id), ("job", "j")]).unwrap();
        data.add(["x", "y"].map(|name| Sample::float(labels(name), time_ms, 1.0)));
    };
    let around = || surroundings(&data, Account::unbounded());
    add("1", 1_000);
    let first = group.evaluate(&GroupState::default(), 1_000, &around(), Which::All).await;
    assert_eq!(first.state.rules[0].alerts.len(), 1);
    // Many series on both sides cannot be joined.
    add("2", 2_000);
    let second = group.evaluate(&first.state, 2_000, &around(), Which::All).await;
    let [alert, sum] = &second.state.rules[..] else { panic!("two rules") };
    assert!(alert.error.as_ref().is_some_and(|error| error.contains("many-to-many")), "{:?}", alert.error);
    assert_eq!((alert.health, &alert.alerts), (Health::Err, &first.state.rules[0].alerts));
    assert_eq!((sum.health, second.is_passing_failure), (Health::Ok, false));
    assert!(second.samples.iter().any(|sample| sample.labels.get("__name__") == Some("x:sum")));
}

#[tokio::test]
async fn a_rule_beyond_its_limit_forgets_its_alerts() {
    let rules = "groups: [{name: g, limit: 1, rules: [{alert: a, expr: x > 0}]}]";
    let groups = read_file(rules, Language::PromQl, ReadOptions::default()).unwrap();
    let group = PlannedGroup::new(groups.into_iter().next().unwrap(), Language::PromQl);
    let data = Arc::new(Overlay::alone());
    let labels = |id| Labels::from_pairs([("__name__", "x"), ("id", id)]).unwrap();
    let (mut state, mut seen) = (GroupState::default(), Vec::new());
    for (time_ms, second) in [(1_000, 0.0), (2_000, 1.0), (3_000, 0.0)] {
        data.add([Sample::float(labels("1"), time_ms, 1.0), Sample::float(labels("2"), time_ms, second)]);
        state = group.evaluate(&state, time_ms, &surroundings(&data, Account::unbounded()), Which::All).await.state;
        let fired: Vec<i64> = state.rules[0].alerts.values().filter_map(|alert| alert.fired_ms).collect();
        seen.push((state.rules[0].health, fired));
    }
    assert_eq!(seen, [(Health::Ok, vec![1_000]), (Health::Err, vec![]), (Health::Ok, vec![3_000])]);
}

#[tokio::test]
async fn rules_whose_state_does_not_fit_fail_alone() {
    let rules = "groups: [{name: g, rules: [{alert: a, expr: x}, {record: r, expr: x}, {record: s, expr: sum(x)}]}]";
    let groups = read_file(rules, Language::PromQl, ReadOptions::default()).unwrap();
    let group = PlannedGroup::new(groups.into_iter().next().unwrap(), Language::PromQl);
    let data = Arc::new(Overlay::alone());
    let memory = QueryMemory::new(32 << 10, 32 << 10);
    let labels = |id: u32| Labels::from_pairs([("__name__", "x"), ("id", id.to_string().as_str())]).unwrap();
    let mut state = GroupState::default();
    for (time_ms, series) in [(1_000, 2), (2_000, 1_000)] {
        data.add((0..series).map(|id| Sample::float(labels(id), time_ms, 1.0)));
        let around = surroundings(&data, memory.account());
        state = group.evaluate(&state, time_ms, &around, Which::All).await.state;
    }
    let [alert, record, sum] = &state.rules[..] else { panic!("three rules") };
    for rule in [alert, record] {
        assert!(rule.error.as_ref().is_some_and(|error| error.contains("node.memory_bytes")), "{:?}", rule.error);
    }
    assert_eq!((alert.alerts.len(), record.written.len(), sum.health), (2, 2, Health::Ok));
    assert!(memory.held_bytes() > 0);
    drop(state);
    assert_eq!(memory.held_bytes(), 0);
}

#[tokio::test]
async fn the_largest_tenant_yields_its_memory_and_its_alerts_go_on() {
    let rules = "groups: [{name: g, rules: [{alert: a, expr: x, annotations: {summary: '{{ $labels.id }} is down'}}]}]";
    let groups = read_file(rules, Language::PromQl, ReadOptions::default()).unwrap();
    let group = PlannedGroup::new(groups.into_iter().next().unwrap(), Language::PromQl);
    let evaluate = async |state: &GroupState, series: u32, time_ms: i64| {
        let data = Arc::new(Overlay::alone());
        let labels = |id: u32| Labels::from_pairs([("__name__", "x"), ("id", id.to_string().as_str())]).unwrap();
        data.add((0..series).map(|id| Sample::float(labels(id), time_ms, 1.0)));
        group.evaluate(state, time_ms, &surroundings(&data, Account::unbounded()), Which::All).await.state
    };
    let capacity = evaluate(&GroupState::default(), 2_000, 1_000).await.rules[0].bytes();
    let pool = Pool::new(Limit { capacity, reserve: capacity / 8 });
    let [large, small] = ["large", "small"].map(|tenant| {
        let mut state = GroupState::default();
        state.join(1, &pool, &Arc::from(tenant));
        state
    });
    let mut large = evaluate(&large, 2_000, 1_000).await;
    let small = evaluate(&small, 50, 1_000).await;
    let seen = [&large, &small].map(|state| (state.rules[0].alerts.len(), state.must_yield(Waker::noop())));
    assert_eq!(seen, [(2_000, true), (50, false)], "{:?}", pool.report());

    large.make_room();
    assert!(pool.total() < capacity / 10 && !large.must_yield(Waker::noop()), "{:?}", pool.report());
    let firing = |state: &GroupState| {
        let rule = &state.rules[0];
        let all = (0..rule.pieces()).flat_map(|position| rule.piece(position).into_owned().into_values());
        let whole = all.filter(|alert| alert.fired_ms == Some(1_000) && alert.annotations.len() == 1);
        (rule.health, whole.filter(|alert| alert.resolved_ms.is_none() && !alert.is_dormant()).count())
    };
    let large = evaluate(&large, 2_000, 2_000).await;
    assert_eq!(firing(&large), (Health::Err, 2_000));
    assert_eq!(alerting(&Alert::default(), &large.rules[0]).state.unwrap().text(), "firing");
    assert_eq!(firing(&evaluate(&large, 100, 3_000).await), (Health::Ok, 100), "a result that fits ends the yield");
}
