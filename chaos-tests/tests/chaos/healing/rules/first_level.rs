//! Rules at the feature level of the first release, which has no registers.
use std::collections::BTreeMap;

use super::{BASE_MS, Ruling};
use crate::virtual_time;

const MINUTE: i64 = 60_000;

const RULES: &str = "groups:
- name: first
  interval: 1m
  rules:
  - {alert: Loaded, expr: load > 10, for: 20m}
";

#[test]
fn the_next_owner_restores_alerts_from_their_series() {
    virtual_time::run(async {
        let mut ruling = Ruling::start_release(3, RULES, "test").await;
        let labels = BTreeMap::from([("__name__".to_owned(), "load".to_owned())]);
        // Above the threshold from the fourth minute on.
        let values: Vec<f64> = (0..160).map(|n| if n < 16 { 1.0 } else { 11.0 }).collect();
        ruling.write(&labels, &values).await;
        for minute in 1..=14 {
            ruling.reach(BASE_MS + minute * MINUTE, 1).await;
        }
        assert_eq!(ruling.nodes.nodes[0].meta().level.number(), 1);
        let owner = ruling.nodes.nodes.iter().position(|node| !node.ruled_groups().is_empty()).unwrap();
        ruling.nodes.kill_one(owner);
        for minute in 15..=30 {
            ruling.reach(BASE_MS + minute * MINUTE, 1).await;
        }
        let received = ruling.alertmanager.received();
        let fired_ms = BASE_MS + 24 * MINUTE..=BASE_MS + 26 * MINUTE;
        assert!(!received.is_empty(), "the alert did not go on where it was");
        assert!(received.iter().all(|alert| fired_ms.contains(&alert.starts_at_ms)), "{BASE_MS} {received:?}");
        ruling.nodes.stop().await;
    });
}
