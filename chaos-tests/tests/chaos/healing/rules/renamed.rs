//! Groups that are renamed or deleted, and what the logs say of their alerts.
use std::collections::BTreeMap;

use trine_query::logql::{self, Direction, LogQuery, LogValue};

use super::{BASE_MS, Ruling};
use crate::healing::cluster::until;
use crate::virtual_time;

const MINUTE: i64 = 60_000;
const NS_PER_MS: i64 = 1_000_000;

fn rules(group: &str, last: &str) -> String {
    format!(
        "groups:
- name: {group}
  interval: 1m
  rules:
  - {{record: 'load:sum', expr: sum(load)}}
  - {{alert: High, expr: 'load:sum > 10', for: 2m, labels: {{severity: page}}}}
{last}"
    )
}

#[test]
fn a_renamed_group_continues_its_series_and_a_deleted_rule_ends_them() {
    virtual_time::run(async {
        let ruling = Ruling::start(1, &rules("old", "  - {record: 'load:max', expr: max(load)}\n")).await;
        let labels = BTreeMap::from([("__name__".to_owned(), "load".to_owned())]);
        let values: Vec<f64> = (0..160).map(|n| if (40..80).contains(&n) { 11.0 } else { 1.0 }).collect();
        ruling.write(&labels, &values).await;
        for minute in 1..=5 {
            ruling.reach(BASE_MS + minute * MINUTE, 1).await;
        }
        std::fs::write(ruling.dir.path().join("rules.yml"), rules("new", "")).unwrap();
        ruling.nodes.nodes[0].prometheus().reload().await.unwrap();
        until("the new group is evaluated", || async {
            ruling.nodes.nodes[0].ruled_groups().iter().any(|group| group.name == "new")
        })
        .await;
        for minute in 6..=30 {
            ruling.reach(BASE_MS + minute * MINUTE, 1).await;
            let time_ms = BASE_MS + minute * MINUTE;
            assert_eq!(ruling.points("load:sum", time_ms).await.len(), 1, "minute {minute}");
        }
        until("the deleted rule has ended its series", || async {
            ruling.points("load:max", BASE_MS + 6 * MINUTE).await.is_empty()
        })
        .await;

        // The logs tell when the alert pended, fired and ended.
        let query = LogQuery {
            query: "{source=\"trine-rules\"} | json | labels_severity=\"page\"".to_owned(),
            start_ns: BASE_MS * NS_PER_MS,
            end_ns: (BASE_MS + 31 * MINUTE) * NS_PER_MS,
            step_ms: MINUTE,
            interval_ns: 0,
            limit: 100,
            direction: Direction::Forward,
        };
        let answer =
            logql::query_range(&ruling.nodes.nodes[0].scatter(), &Ruling::query_context(), &query).await.unwrap();
        let LogValue::Streams(streams) = answer.value else { panic!("{:?}", answer.value) };
        let mut lines: Vec<(i64, String)> =
            streams.iter().flat_map(|s| &s.entries).map(|entry| (entry.time_ns, entry.line.to_string())).collect();
        lines.sort();
        let lines: Vec<serde_json::Value> = lines.iter().map(|(_, line)| serde_json::from_str(line).unwrap()).collect();
        let said: Vec<(&str, &str)> =
            lines.iter().map(|line| (line["alertname"].as_str().unwrap(), line["to"].as_str().unwrap())).collect();
        assert_eq!(said, [("High", "pending"), ("High", "firing"), ("High", "inactive")]);
        ruling.nodes.stop().await;
    });
}
