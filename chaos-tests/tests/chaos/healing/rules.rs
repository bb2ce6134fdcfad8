//! Rules from stored samples to the requests that an Alertmanager gets. The test sets the time.
mod alertmanager;
mod first_level;
mod generator;
mod past;
mod renamed;

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use tokio::sync::watch;
use trine_actors::ruler::RuledGroup;
use trine_actors::{RulerClock, RulerConfig};
use trine_query::promql::{InstantQuery, LOOKBACK_MS_DEFAULT, Value, instant};
use trine_query::scatter::QueryContext;
use trine_store::model::Labels;
use trine_store::model::signal::{key_hash, slot_of_hash};
use trine_store::part::MetricsPartBuilder;
use trine_store::shard::CompactionPolicy;

use crate::healing::cluster::{Nodes, TENANT, until};
use crate::virtual_time::{self, query_context};
use alertmanager::Alertmanager;

/// Begin of all samples.
const BASE_MS: i64 = 1_700_000_040_000;

/// A cluster that evaluates rules by a clock of the test, and its Alertmanager.
struct Ruling {
    nodes: Nodes,
    time: watch::Sender<i64>,
    alertmanager: Alertmanager,
    dir: tempfile::TempDir,
}

impl Ruling {
    /// Starts nodes of feature level 2 with one rule file.
    async fn start(count: usize, rules: &str) -> Self {
        let ruling = Self::start_release(count, rules, "test+level.2").await;
        until("the cluster is at level 2", || async { ruling.nodes.nodes[0].meta().level.number() == 2 }).await;
        ruling
    }

    async fn start_release(count: usize, rules: &str, version: &str) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let alertmanager = Alertmanager::start();
        let config_file = configure(dir.path(), rules, &alertmanager);
        let (time, clock) = watch::channel(BASE_MS);
        let ruler = RulerConfig {
            config_file: Some(config_file),
            tenant: TENANT.to_owned(),
            external_url: "http://prometheus.example".to_owned(),
            clock: RulerClock::Set(clock),
            ..RulerConfig::default()
        };
        let policy = CompactionPolicy { windows_ms: Vec::new(), ..CompactionPolicy::default() };
        let nodes = Nodes::start_ruling(count, policy, Default::default(), version, ruler).await;
        nodes.wait_even_leaders().await;
        Self { nodes, time, alertmanager, dir }
    }

    /// Writes samples of one series, 15 s apart.
    async fn write(&self, labels: &BTreeMap<String, String>, values: &[f64]) {
        let key = Labels::from_pairs(labels).unwrap();
        let hash = key_hash(TENANT, key.as_bytes());
        let mut part = MetricsPartBuilder::new(TENANT);
        let series = part.series(hash, key.as_bytes());
        let samples: Vec<(i64, u64)> = (0..).zip(values).map(|(i, v)| (BASE_MS + i * 15_000, v.to_bits())).collect();
        part.floats(series, samples.into_iter());
        let shard = self.nodes.nodes[0].shard_of(slot_of_hash(hash));
        self.nodes.nodes[0].write(vec![(shard, part.finish().into())]).await.unwrap();
    }

    /// Sets the time, and returns once every group is evaluated up to it and its alerts are delivered.
    async fn reach(&self, time_ms: i64, groups: usize) {
        self.time.send_replace(time_ms);
        until("all groups are evaluated, and their alerts delivered", || async {
            let ruled: Vec<_> = self.nodes.nodes.iter().flat_map(|node| node.ruled_groups()).collect();
            let is_evaluated = |group: &RuledGroup| group.counts.evaluated_ms > time_ms - group.interval_ms as i64;
            ruled.iter().filter(|group| is_evaluated(group) && !group.counts.is_sending).count() >= groups
        })
        .await;
    }

    fn query_context() -> QueryContext {
        QueryContext { strict: true, no_cache: true, ..query_context(Duration::from_secs(20)) }
    }

    /// Points of an expression's only series.
    async fn points(&self, expr: &str, time_ms: i64) -> Vec<(i64, f64)> {
        let ctx = Self::query_context();
        let query = InstantQuery { query: expr.to_owned(), time_ms, lookback_ms: LOOKBACK_MS_DEFAULT, limit: 0 };
        match instant(&self.nodes.nodes[0].scatter(), &ctx, &query).await.unwrap().value {
            Value::Matrix(series) => series.into_iter().next().map(|series| series.points).unwrap_or_default(),
            Value::Vector(samples) => samples.iter().map(|sample| (sample.time_ms, sample.value)).collect(),
            other => panic!("{other:?}"),
        }
    }
}

fn configure(dir: &Path, rules: &str, alertmanager: &Alertmanager) -> std::path::PathBuf {
    std::fs::write(dir.join("rules.yml"), rules).unwrap();
    let path = dir.join("prometheus.yml");
    let text = format!(
        "rule_files: [rules.yml]\nalerting:\n  alertmanagers:\n  - static_configs: [{{targets: ['{}']}}]\n",
        alertmanager.0.address
    );
    std::fs::write(&path, text).unwrap();
    path
}

const FAILOVER: &str = "groups:
- name: failover
  interval: 15s
  rules:
  - {record: 'job:load:sum', expr: sum(load)}
  - {alert: Loaded, expr: 'job:load:sum > 10', for: 2m, annotations: {summary: 'load {{ $value }}'}}
";

#[test]
fn a_group_goes_on_when_its_node_dies() {
    virtual_time::run(async {
        let mut ruling = Ruling::start(3, FAILOVER).await;
        let labels = BTreeMap::from([("__name__".to_owned(), "load".to_owned())]);
        // Above the threshold from the fourth minute on.
        let values: Vec<f64> = (0..48).map(|n| if n < 16 { 1.0 } else { 11.0 + f64::from(n) }).collect();
        ruling.write(&labels, &values).await;
        let minute = 60_000;
        for step in 1..=20 {
            ruling.reach(BASE_MS + step * 15_000, 1).await;
        }
        // The alert pends since a minute.
        let owner = ruling.nodes.nodes.iter().position(|node| !node.ruled_groups().is_empty()).unwrap();
        ruling.nodes.kill_one(owner);
        let end_ms = BASE_MS + 10 * minute;
        for step in 21..=40 {
            ruling.reach(BASE_MS + step * 15_000, 1).await;
        }

        let recorded = ruling.points("job:load:sum[10m]", end_ms).await;
        assert!(recorded.len() >= 39, "{recorded:?}");
        assert!(
            recorded.windows(2).all(|pair| pair[1].0 - pair[0].0 == 15_000),
            "one sample for each time: {recorded:?}"
        );
        for (time_ms, value) in &recorded {
            assert_eq!(ruling.points("sum(load)", *time_ms).await, [(*time_ms, *value)]);
        }
        let active_ms = recorded.iter().find(|(_, value)| *value > 10.0).unwrap().0;
        let received = ruling.alertmanager.received();
        assert!(!received.is_empty(), "no alert has fired");
        assert!(received.iter().all(|alert| alert.starts_at_ms == active_ms + 2 * minute), "{active_ms} {received:?}");
        assert!(
            received.iter().all(|alert| alert.ends_at_ms > alert.starts_at_ms + 3 * minute),
            "it never ends: {received:?}"
        );
        ruling.nodes.stop().await;
    });
}
