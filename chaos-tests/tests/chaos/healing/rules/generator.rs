//! Prometheus' compliance cases for senders of alerts.
use std::collections::BTreeMap;

use serde::Deserialize;
use trine_query::go::yaml;
use trine_query::rules::group::Duration;

use super::alertmanager::Received;
use super::{BASE_MS, Ruling};
use crate::virtual_time;

/// A case: series, and the alerts that must reach an Alertmanager.
#[derive(Deserialize)]
struct Case {
    series: Vec<Series>,
    alerts: Vec<Expected>,
}

#[derive(Deserialize)]
struct Series {
    labels: BTreeMap<String, String>,
    samples: String,
}

#[derive(Deserialize)]
struct Expected {
    labels: BTreeMap<String, String>,
    annotations: BTreeMap<String, String>,
    firing: Duration,
    resolved: Duration,
    /// Annotations of later notifications, by time.
    #[serde(default)]
    changes: BTreeMap<String, BTreeMap<String, String>>,
}

const INTERVAL_MS: i64 = 30_000;
/// A firing alert ends by itself after this time.
const END_MS: i64 = 4 * 60_000;

/// `5` is a value, and `0x3` repeats the last one three times.
fn values(text: &str) -> Vec<f64> {
    let mut out: Vec<f64> = Vec::new();
    for word in text.split_whitespace() {
        match word.strip_prefix("0x") {
            Some(times) => out.extend(std::iter::repeat_n(*out.last().unwrap(), times.parse().unwrap())),
            None => out.push(word.parse().unwrap()),
        }
    }
    out
}

#[test]
fn alerts_reach_the_alertmanager_when_prometheus_would_send_them() {
    virtual_time::run(async {
        let Some(dir) = trine_samples::outside("conformance/ruletest/alert_generator", "left out") else { return };
        let read = |name: &str| std::fs::read_to_string(dir.join(name)).unwrap();
        let cases: BTreeMap<String, Case> = yaml::read(&read("cases.yaml")).unwrap();
        let ruling = Ruling::start(1, &read("rules.yaml")).await;
        let mut last = 0;
        for (group, case) in &cases {
            for Series { labels, samples } in &case.series {
                let mut labels = labels.clone();
                labels.insert("__name__".to_owned(), "alert_generator_test_suite".to_owned());
                labels.insert("rulegroup".to_owned(), group.clone());
                let values = values(samples);
                last = last.max(values.len() as i64);
                ruling.write(&labels, &values).await;
            }
        }
        let mut time_ms = BASE_MS;
        while time_ms < BASE_MS + last * 15_000 {
            time_ms += INTERVAL_MS;
            ruling.reach(time_ms, cases.len()).await;
        }
        let received = ruling.alertmanager.received();
        for (group, case) in &cases {
            let of_group = received.iter().filter(|alert| alert.labels.get("rulegroup") == Some(group));
            let mut alerts: BTreeMap<_, Vec<&Received>> = BTreeMap::new();
            of_group
                .for_each(|alert| alerts.entry((alert.labels.clone(), alert.starts_at_ms)).or_default().push(alert));
            assert_eq!(alerts.len(), case.alerts.len(), "{group}: {alerts:?}");
            case.alerts.iter().for_each(|expected| check(group, expected, &alerts));
        }
        ruling.nodes.stop().await;
    });
}

fn check(group: &str, expected: &Expected, alerts: &BTreeMap<(BTreeMap<String, String>, i64), Vec<&Received>>) {
    let mut labels = expected.labels.clone();
    labels.insert("rulegroup".to_owned(), group.to_owned());
    let next = |state: Duration| BASE_MS + state.0 as i64..=BASE_MS + state.0 as i64 + INTERVAL_MS;
    let found = alerts.iter().find(|((l, starts_ms), _)| *l == labels && next(expected.firing).contains(starts_ms));
    let ((_, starts_ms), sent) = found.unwrap_or_else(|| panic!("{group}: no {labels:?} in {alerts:?}"));
    let times: Vec<i64> = sent.iter().map(|alert| alert.ends_at_ms - END_MS).collect();
    for (alert, &time_ms) in sent.iter().zip(&times) {
        // Either it has ended, or it was sent four minutes before.
        if next(expected.resolved).contains(&alert.ends_at_ms) {
            continue;
        }
        assert_eq!((time_ms - starts_ms) % INTERVAL_MS, 0, "{group}: {sent:?}");
        let mut annotations = expected.annotations.clone();
        for (from, changed) in &expected.changes {
            let from: Duration = yaml::read(from).unwrap();
            if time_ms >= BASE_MS + from.0 as i64 {
                annotations.extend(changed.clone());
            }
        }
        assert_eq!(alert.annotations, annotations, "{group}");
    }
    let minutes = (expected.resolved.0 - expected.firing.0) as i64 / 60_000;
    let has_minute = |minute: i64| times.contains(&(starts_ms + minute * 60_000));
    assert!((0..minutes).all(has_minute), "{group}: an alert is sent each minute while it fires: {times:?}");
    let last_ms = sent.last().unwrap().ends_at_ms;
    assert!(next(expected.resolved).contains(&last_ms), "{group}: no end of {labels:?}");
}
