//! Backtests and backfills beside live evaluation.
use std::collections::{BTreeMap, BTreeSet};

use trine_actors::cluster::{Wish, WishOptions};
use trine_actors::meta::{META_SHARD, OperationState, Work};
use trine_actors::ruler::{BackfillWish, PastRules};
use trine_query::rules::group::{Language, ReadOptions, read_file};
use trine_query::rules::past::report::Report;

use super::{BASE_MS, Ruling};
use crate::healing::cluster::{TENANT, until};
use crate::virtual_time;

const MINUTE: i64 = 60_000;
const HOUR: i64 = 60 * MINUTE;

const RULES: &str = "groups:
- name: past
  interval: 1m
  rules:
  - {record: 'load:sum', expr: sum(load)}
  - {record: 'load:sum', expr: sum(load) * 2, labels: {twice: 'yes'}}
  - {alert: High, expr: 'load:sum{twice=\"\"} > 10', for: 3m}
  - {alert: Low, expr: load < 3, keep_firing_for: 2m, labels: {of: '{{ $labels.pod }}'}}
";

fn rules(start_ms: i64, end_ms: i64) -> PastRules {
    let groups = read_file(RULES, Language::PromQl, ReadOptions::default()).unwrap();
    PastRules { tenant: TENANT.into(), language: Language::PromQl, groups, start_ms, end_ms }
}

impl Ruling {
    /// Two pods whose load rises and falls for some hours.
    async fn write_loads(&self, hours: i64) {
        for (pod, length) in [("a", 37.0), ("b", 53.0)] {
            let labels = [("__name__", "load"), ("pod", pod)].map(|(n, v)| (n.to_owned(), v.to_owned()));
            let value = |n: i64| 5.0 + 4.0 * (n as f64 / length).sin();
            let values: Vec<f64> = (0..hours * 240).map(value).collect();
            self.write(&BTreeMap::from(labels), &values).await;
        }
    }

    async fn backtest(&self, rules: PastRules) -> Report {
        let mut backtest = self.nodes.nodes[0].backtest(rules, None).unwrap();
        while backtest.advance().await.unwrap().is_some() {}
        backtest.report()
    }
}

/// Evaluation times at which a report has alerts, by name and state.
fn shown(report: &Report, first_ms: i64, name: &str, is_firing: bool) -> BTreeSet<i64> {
    let rules = report.groups.iter().flat_map(|group| &group.rules).filter(|rule| rule.name == name);
    let episodes: Vec<_> = rules.flat_map(|rule| &rule.episodes).collect();
    let times = (0..).map(|step| first_ms + step * MINUTE).take_while(|time_ms| *time_ms <= report.end_ms);
    let has = |time_ms: &i64| {
        episodes.iter().any(|episode| {
            let is_active =
                episode.active_ms <= *time_ms && episode.ended_ms.is_none_or(|ended_ms| *time_ms < ended_ms);
            is_active && episode.fired_ms.is_some_and(|fired_ms| fired_ms <= *time_ms) == is_firing
        })
    };
    times.filter(has).collect()
}

#[test]
fn a_backtest_equals_the_stored_alerts() {
    virtual_time::run(async {
        let ruling = Ruling::start(1, RULES).await;
        ruling.write_loads(2).await;
        for minute in 1..=100 {
            ruling.reach(BASE_MS + minute * MINUTE, 1).await;
        }
        let end_ms = BASE_MS + 100 * MINUTE;
        let start_ms = end_ms - HOUR;
        let report = ruling.backtest(rules(start_ms, end_ms)).await;
        let recorded = ruling.points("load:sum{twice=''}[1h]", end_ms).await;
        assert_eq!(recorded.len(), 60);
        let mut seen = 0;
        for (name, state) in [("High", "pending"), ("High", "firing"), ("Low", "firing"), ("Low", "pending")] {
            let mut stored = BTreeSet::new();
            for (time_ms, _) in &recorded {
                let query = format!("count(ALERTS{{alertname='{name}', alertstate='{state}'}})");
                stored.extend(ruling.points(&query, *time_ms).await.into_iter().map(|(time_ms, _)| time_ms));
            }
            assert_eq!(shown(&report, recorded[0].0, name, state == "firing"), stored, "{name} {state}");
            seen += stored.len();
        }
        assert!(seen > 30, "{seen}");
        ruling.nodes.stop().await;
    });
}

#[test]
fn a_backfill_fills_gaps_and_changes_nothing_else() {
    virtual_time::run(async {
        let ruling = Ruling::start(3, RULES).await;
        ruling.write_loads(5).await;
        for minute in 1..=20 {
            ruling.reach(BASE_MS + minute * MINUTE, 1).await;
        }
        // Only the last hour is caught up.
        let end_ms = BASE_MS + 4 * HOUR;
        ruling.reach(end_ms, 1).await;
        let query = "load:sum{twice='yes'}[4h]";
        let before = ruling.points(query, end_ms).await;
        assert!((75..90).contains(&before.len()), "{}", before.len());

        let wish = |replaces: bool| {
            let rules = rules(BASE_MS, end_ms);
            Wish::Backfill(BackfillWish { rules, text: RULES.to_owned(), replaces })
        };
        let node = &ruling.nodes.nodes[1];
        let planned = node.plan_operation(&wish(false), &WishOptions::default()).await.unwrap().operation;
        let Work::Backfill(backfill) = &planned.work else { panic!("{planned:?}") };
        assert_eq!(backfill.open.iter().map(Vec::len).collect::<Vec<_>>(), [1, 1], "{:?}", backfill.open);

        let finish = async |replaces: bool| {
            let started = node.start_operation(&wish(replaces), &WishOptions::default()).await.unwrap();
            let id = started.operation.id.clone();
            until("the backfill is done", || async {
                node.operation(&id).await.unwrap().operation.state == OperationState::Done
            })
            .await;
            match node.operation(&id).await.unwrap().operation.work {
                Work::Backfill(backfill) => (backfill.samples, backfill.problems),
                other => panic!("{other:?}"),
            }
        };
        let (samples, problems) = finish(false).await;
        assert_eq!(problems, [""; 0]);
        let after = ruling.points(query, end_ms).await;
        assert_eq!(after.len() as u64, before.len() as u64 + samples / 2, "{samples}");
        assert!(after.windows(2).all(|pair| pair[1].0 - pair[0].0 == MINUTE), "{after:?}");
        assert!(before.iter().all(|point| after.contains(point)));
        for (time_ms, value) in after.iter().step_by(7) {
            assert_eq!(ruling.points("sum(load) * 2", *time_ms).await, [(*time_ms, *value)]);
        }
        assert_eq!(finish(false).await, (0, Vec::new()), "nothing is missing any more");

        // Results that were made from other data.
        let (samples, problems) = finish(true).await;
        assert_eq!((samples / 2, problems), (after.len() as u64 - 2, Vec::new()));
        assert_eq!(ruling.points(query, end_ms).await, after);
        // The same results a second time are no repeated write.
        finish(true).await;
        assert_eq!(ruling.points(query, end_ms).await, after);
        ruling.nodes.stop().await;
    });
}

#[test]
fn a_backfill_that_replaces_goes_on_with_the_next_leader() {
    virtual_time::run(async {
        let mut ruling = Ruling::start(3, RULES).await;
        ruling.write_loads(30).await;
        let end_ms = BASE_MS + 29 * HOUR;
        ruling.reach(end_ms, 1).await;
        let wish = |replaces: bool| {
            let rules = rules(BASE_MS, end_ms);
            Wish::Backfill(BackfillWish { rules, text: RULES.to_owned(), replaces })
        };
        async fn is_done(ruling: &Ruling, id: &str) -> bool {
            ruling.nodes.nodes[0].operation(id).await.is_ok_and(|found| found.operation.state == OperationState::Done)
        }
        let start = async |ruling: &Ruling, replaces: bool| {
            let started = ruling.nodes.nodes[0].start_operation(&wish(replaces), &WishOptions::default()).await;
            started.unwrap().operation.id
        };
        let id = start(&ruling, false).await;
        until("the gaps are filled", || is_done(&ruling, &id)).await;
        let query = "load:sum{twice='yes'}[29h]";
        let before = ruling.points(query, end_ms).await;
        assert!(before.len() > 29 * 59, "{}", before.len());

        let id = start(&ruling, true).await;
        until("the old results go", || async { ruling.points(query, end_ms).await.len() < before.len() }).await;
        let leads = |r: &trine_actors::rpc::proto::ReplicaStatus| r.shard == META_SHARD && r.leads;
        let leader = ruling.nodes.nodes.iter().position(|node| node.own_status().replicas.iter().any(leads)).unwrap();
        assert!(!is_done(&ruling, &id).await, "the leader is in the middle of it");
        ruling.nodes.kill_one(leader);
        until("the next leader has finished", || is_done(&ruling, &id)).await;
        assert_eq!(ruling.points(query, end_ms).await, before);
        ruling.nodes.stop().await;
    });
}
