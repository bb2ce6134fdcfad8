//! Compares evaluations of many times at once with live ones, time by time.
use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use trine_store::model::Labels;

use super::*;
use crate::memory::{Account, QueryMemory};
use crate::rules::Sample;
use crate::rules::evaluate::{Evaluation, SAME_LABELS};
use crate::rules::group::{ReadOptions, read_file};
use crate::scatter::Restrictions;

const MINUTE: i64 = 60_000;

const RULES: &str = r#"
groups:
- name: alerts
  rules:
  - alert: High
    expr: job:load:sum > 12
    for: 3m
    labels: {severity: page, job_name: '{{ $labels.job }}'}
  - alert: Kept
    expr: load > 8
    keep_firing_for: 4m
    labels: {severity: info}
  - alert: Valued
    expr: job:load:sum > 15
    labels: {level: '{{ if gt $value 20.0 }}high{{ else }}low{{ end }}'}
- name: sums
  labels: {of: group}
  rules:
  - {record: 'job:load:sum', expr: 'sum by (job) (load)'}
  - {record: 'job:load:max5m', expr: 'max_over_time(job:load:sum[5m])'}
  - {record: same, expr: 'load > 9', labels: {pod: ''}}
  - {record: failing, expr: 'label_replace(load > 9, "pod", "", "", "")'}
- name: limited
  limit: 2
  rules:
  - {record: few, expr: 'load > 5'}
- name: itself
  rules:
  - {record: count, expr: '(count or vector(0)) + 1'}
  - {record: late, expr: 'max_over_time(load[2m])', labels: {a: b}}
- name: offset
  query_offset: 2m
  rules:
  - {record: earlier, expr: 'load * 2'}
  - {alert: Offset, expr: 'earlier > 18', for: 1m}
"#;

fn groups(text: &str) -> Vec<PastGroup> {
    let read = read_file(text, Language::PromQl, ReadOptions::default()).unwrap();
    let group = |(offset, group)| PastGroup {
        planned: Arc::new(PlannedGroup::new(group, Language::PromQl)),
        at_ms: offset as i64,
        interval_ms: MINUTE,
    };
    read.into_iter().enumerate().map(group).collect()
}

/// Loads of four pods with gaps.
fn stored(seed: u64, minutes: i64) -> Arc<dyn Scatter> {
    let mut random = StdRng::seed_from_u64(seed);
    let overlay = Overlay::alone();
    for (pod, job) in [("a", "x"), ("b", "x"), ("c", "y"), ("d", "y")] {
        let labels = Labels::from_pairs([("__name__", "load"), ("pod", pod), ("job", job)]).unwrap();
        let mut is_there = true;
        let mut value = 6.0;
        for minute in 0..minutes {
            if random.random_bool(0.05) {
                is_there = !is_there;
            }
            value = (value + random.random_range(-3.0..3.0f64)).clamp(0.0, 14.0);
            if is_there {
                overlay.add([Sample::float(labels.clone(), minute * MINUTE, value)]);
            }
        }
    }
    Arc::new(overlay)
}

fn around() -> Surroundings {
    let ctx = QueryContext {
        strict: true,
        ..QueryContext::new(
            "t".into(),
            Restrictions::NONE,
            Instant::now() + Duration::from_secs(60),
            Account::unbounded(),
        )
    };
    Surroundings {
        ctx,
        patience: Duration::from_secs(60),
        overlay: Arc::new(Overlay::alone()),
        external_labels: Arc::default(),
        external_url: "http://trine.example".into(),
        state_memory: Account::unbounded(),
    }
}

type Written = BTreeMap<(Labels, i64), u64>;

/// Samples of recording rules, and the labels of firing and pending alerts at each time.
async fn live(groups: &[PastGroup], behind: Arc<dyn Scatter>, end_ms: i64) -> (Written, Written) {
    let around = Surroundings { overlay: Arc::new(Overlay::before(behind)), ..around() };
    let mut states = vec![GroupState::default(); groups.len()];
    let (mut recorded, mut alerts) = (Written::new(), Written::new());
    for minute in 0..=end_ms / MINUTE {
        // The order in which the groups read each other's results.
        for place in [1, 0, 2, 3, 4] {
            let (group, at_ms) = (&groups[place], minute * MINUTE + groups[place].at_ms);
            if at_ms > end_ms {
                continue;
            }
            let Evaluation { state, samples, .. } =
                group.planned.evaluate(&states[place], at_ms, &around, Which::All).await;
            states[place] = state;
            let offset_ms = group.planned.group.query_offset_ms.unwrap_or(0) as i64;
            for sample in samples {
                let name = sample.labels.get("__name__").unwrap().to_owned();
                match name.as_str() {
                    "ALERTS" if !sample.is_stale() => {
                        alerts.insert((sample.labels, sample.time_ms + offset_ms), 1);
                    }
                    "ALERTS" | "ALERTS_FOR_STATE" => {}
                    _ => {
                        recorded.insert((sample.labels, sample.time_ms), sample.value.to_bits());
                    }
                }
            }
        }
    }
    (recorded, alerts)
}

/// The alerts of a report, as `ALERTS` has them.
fn shown(report: &Report, groups: &[PastGroup]) -> Written {
    let mut out = Written::new();
    for (group, of) in report.groups.iter().zip(groups) {
        for Episode { labels, active_ms, fired_ms, ended_ms } in group.rules.iter().flat_map(|rule| &rule.episodes) {
            let steps = Steps::between(of.at_ms, MINUTE, *active_ms, ended_ms.map_or(report.end_ms, |ms| ms - 1));
            for at_ms in steps.unwrap().times() {
                let state = if fired_ms.is_some_and(|ms| ms <= at_ms) { "firing" } else { "pending" };
                let pairs = labels.iter().map(|(name, value)| (name.as_str(), value.as_str()));
                let pairs = pairs.chain([("__name__", "ALERTS"), ("alertstate", state)]);
                out.insert((Labels::from_pairs(pairs).unwrap(), at_ms), 1);
            }
        }
    }
    out
}

async fn past(groups: &[PastGroup], behind: Arc<dyn Scatter>, end_ms: i64, steps: i64) -> (Written, Report) {
    let mut past = Past::new(groups.to_vec(), behind, None, around(), Purpose::Backtest, (0, end_ms));
    let mut recorded = Written::new();
    loop {
        past.pace.steps = steps;
        let Some(found) = past.advance().await.unwrap() else { break };
        for Recorded { series, .. } in found {
            for MatrixSeries { labels, points, .. } in series {
                recorded.extend(points.into_iter().map(|(t, v)| ((labels.clone(), t), v.to_bits())));
            }
        }
    }
    assert_eq!(past.progress(), 1.0);
    (recorded, past.report(0))
}

#[tokio::test]
async fn many_times_at_once_agree_with_live_evaluation() {
    let groups = groups(RULES);
    let end_ms = 90 * MINUTE;
    let mut errors = BTreeSet::new();
    for seed in 0..12 {
        let behind = stored(seed, 91);
        let (recorded, alerts) = live(&groups, behind.clone(), end_ms).await;
        assert!(alerts.len() > 20 && recorded.len() > 200, "{} {}", alerts.len(), recorded.len());
        for steps in [7, 1_000] {
            let (again, report) = past(&groups, behind.clone(), end_ms, steps).await;
            let differs = |(a, b): &(&Written, &Written)| {
                let one = a.iter().find(|(key, value)| b.get(*key) != Some(*value));
                one.map(|(key, value)| format!("{key:?} {value}"))
            };
            assert_eq!(differs(&(&recorded, &again)), None, "live, seed {seed}, {steps} steps");
            assert_eq!(differs(&(&again, &recorded)), None, "at once, seed {seed}, {steps} steps");
            let shown = shown(&report, &groups);
            assert_eq!(differs(&(&alerts, &shown)), None, "live, seed {seed}, {steps} steps");
            assert_eq!(differs(&(&shown, &alerts)), None, "at once, seed {seed}, {steps} steps");
            let rules = report.groups.iter().flat_map(|group| &group.rules);
            errors.extend(rules.filter_map(|rule| rule.error.clone()));
        }
    }
    for expected in
        [SAME_LABELS, "vector cannot contain metrics with the same labelset", "exceeded limit of 2 with 3 series"]
    {
        assert!(errors.contains(expected), "{errors:?}");
    }
}

#[tokio::test]
async fn stored_results_of_the_same_rules_do_not_count() {
    let groups = groups("groups: [{name: g, rules: [{record: r, expr: load * 0}, {alert: A, expr: r > 0}]}]");
    let behind = Overlay::before(stored(1, 31));
    let old = Labels::from_pairs([("__name__", "r"), ("pod", "a")]).unwrap();
    behind.add((0..30).map(|minute| Sample::float(old.clone(), minute * MINUTE, 7.0)));
    let (_, report) = past(&groups, Arc::new(behind), 30 * MINUTE, 100).await;
    assert_eq!(report.groups[0].rules[1].episodes, []);
}

#[tokio::test]
async fn a_month_without_groups_is_one_stretch() {
    let mut past = Past::new(Vec::new(), stored(1, 2), None, around(), Purpose::Backtest, (0, 30 * 1_440 * MINUTE));
    assert_eq!(past.advance().await.unwrap().map(|recorded| recorded.len()), Some(0));
    assert!(past.advance().await.unwrap().is_none());
}

/// Returns the outcome within some memory, and the number of stretches.
async fn within(bytes_max: u64, behind: Arc<dyn Scatter>, end_ms: i64) -> Result<(Report, usize)> {
    let text = "groups: [{name: own, rules: [{record: count, expr: '(count or vector(0)) + 1'}]},
        {name: g, rules: [{alert: Count, expr: count == 900}, {alert: All, expr: 'last_over_time(up[1d])', for: 5m}]}]";
    let memory = QueryMemory::new(bytes_max, bytes_max);
    let mut around = around();
    around.ctx.memory = memory.account();
    let mut past = Past::new(groups(text), behind, None, around, Purpose::Backtest, (0, end_ms));
    let mut stretches = 0;
    while past.advance().await?.is_some() {
        stretches += 1;
    }
    let report = past.report(0);
    assert_eq!(memory.held_bytes(), 0);
    Ok((report, stretches))
}

#[tokio::test]
async fn less_memory_gives_the_same_report_in_more_stretches() {
    // The pods come after the first stretch, so the second one is too long for them.
    let pods = Overlay::alone();
    let labels = |pod: i32| Labels::from_pairs([("__name__", "up"), ("pod", &*pod.to_string())]).unwrap();
    pods.add((0..800).map(|pod| Sample::float(labels(pod), 40 * MINUTE, 1.0)));
    let pods: Arc<dyn Scatter> = Arc::new(pods);
    let (whole, few) = within(u64::MAX, pods.clone(), 1_000 * MINUTE).await.unwrap();
    let (report, many) = within(5 << 20, pods, 1_000 * MINUTE).await.unwrap();
    let counts: Vec<_> = report.groups[1].rules.iter().map(|rule| (rule.episodes.len(), rule.error.clone())).collect();
    assert_eq!(counts, [(1, None), (800, None)]);
    assert_eq!(report, whole);
    assert!(many > 2 * few, "{many} and {few} stretches");
}

/// A backtest within 1 MiB. One pod is up at each minute, and 200 more with names of `name_bytes` from minute 10 to 14.
fn crowded(rules: &str, name_bytes: usize, minutes: i64) -> Past {
    let pods = Overlay::alone();
    let labels = |pod: &str| Labels::from_pairs([("__name__", "up"), ("pod", pod)]).unwrap();
    pods.add((0..minutes).map(|minute| Sample::float(labels("a"), minute * MINUTE, 1.0)));
    pods.add((0..200).map(|pod| Sample::float(labels(&format!("{pod:0name_bytes$}")), 10 * MINUTE, 1.0)));
    let groups = groups(&format!("groups: [{{name: g, rules: [{rules}, {{alert: Small, expr: vector(1)}}]}}]"));
    let mut around = around();
    around.ctx.memory = QueryMemory::new(1 << 30, 1 << 20).account();
    Past::new(groups, Arc::new(pods), None, around, Purpose::Backtest, (0, (minutes - 1) * MINUTE))
}

#[tokio::test]
async fn a_backtest_reports_the_times_that_exceed_the_memory_as_failed() {
    let wide = format!("labels: {{wide: {}}}", "a".repeat(10_000));
    for (case, rule, name_bytes, episodes) in [
        ("expression", "{alert: Large, expr: up}".to_owned(), 10_000, 1),
        ("alerts", format!("{{alert: Large, expr: up, {wide}}}"), 3, 1),
        ("results", format!("{{record: large, expr: up, {wide}}}"), 3, 0),
    ] {
        let mut past = crowded(&rule, name_bytes, 20);
        while past.advance().await.expect(case).is_some() {}
        let report = past.report(0);
        let rules = &report.groups[0].rules;
        let counts = Vec::from_iter(rules.iter().map(|rule| (rule.failures, rule.episodes.len())));
        let error = rules[0].error.as_deref().unwrap_or_default();
        assert_eq!(counts, [(5, episodes), (0, 1)], "{case}: {error}");
        assert!(error.contains("more than 1 MiB of memory"), "{case}: {error}");
        let mut all = rules.iter().flat_map(|rule| &rule.episodes);
        assert!(all.all(|episode| episode.active_ms == 0 && episode.ended_ms.is_none()), "{case}: {report:?}");
    }
}

#[tokio::test]
async fn a_rule_that_never_fits_is_not_tried_at_each_time() {
    let mut past = crowded("{alert: Large, expr: 'last_over_time(up[1d])'}", 10_000, 500);
    let mut stretches = 0;
    while past.advance().await.unwrap().is_some() {
        stretches += 1;
    }
    let report = past.report(0);
    let failures = Vec::from_iter(report.groups[0].rules.iter().map(|rule| rule.failures));
    assert!(failures == [490, 0] && stretches < 20, "{stretches} stretches: {report:?}");
}

#[tokio::test]
async fn a_backfill_skips_only_the_times_that_exceed_the_memory() {
    let pods = Overlay::alone();
    let labels = |pod: i32| Labels::from_pairs([("__name__", "up"), ("pod", &*format!("{pod:01000}"))]).unwrap();
    pods.add((0..2_000).map(|pod| Sample::float(labels(pod), 10 * MINUTE, 1.0)));
    let mut groups =
        groups("groups: [{name: g, rules: [{record: large, expr: up}, {record: small, expr: vector(1)}]}]");
    groups[0].at_ms = 0;
    let mut around = around();
    around.ctx.memory = QueryMemory::new(1 << 30, 1 << 20).account();
    let mut past = Past::new(groups, Arc::new(pods), None, around, Purpose::Backfill, (0, 19 * MINUTE));
    let mut points = 0;
    while let Some(found) = past.advance().await.unwrap() {
        points += found.iter().flat_map(|rule| &rule.series).map(|series| series.points.len()).sum::<usize>();
    }
    let report = past.report(0);
    let failures = Vec::from_iter(report.groups[0].rules.iter().map(|rule| rule.failures));
    assert_eq!((points, failures), (20, vec![5, 0]), "{report:?}");
}
