//! Three nodes and Debian's Prometheus scrape the node exporter and Prometheus itself with the same file.
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use serde_json::{Value, json};
use trine_test_kit::{Http, own_address, until};

use super::{GLOBAL, config_file, query, start_prometheus, trine_targets, until_up, write};
use crate::peers::{TIMEOUT, data, items, prometheus, settled_cluster, text};

/// Collectors that read only the kernel's files, and whose series stay while other tests run.
const COLLECTORS: [&str; 10] =
    ["cpu", "diskstats", "filefd", "loadavg", "meminfo", "netstat", "sockstat", "stat", "uname", "vmstat"];
/// Fields of an active target that Prometheus 2.42 fills in the same way.
const FIELDS: [&str; 6] = ["scrapePool", "scrapeUrl", "labels", "discoveredLabels", "scrapeInterval", "scrapeTimeout"];

type Series = BTreeMap<String, String>;

#[tokio::test]
async fn every_node_has_the_series_and_targets_of_a_prometheus_with_the_same_file() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("prometheus.yml");
    write(&file, "");
    let cluster = settled_cluster(&[&config_file(&file)]).await;
    let [exporter_at, prometheus_at] = [(); 2].map(|()| own_address());
    let jobs = format!(
        "scrape_configs:
- job_name: node
  static_configs:
  - {{targets: ['{exporter_at}'], labels: {{zone: a}}}}
  - {{targets: ['{exporter_at}'], labels: {{zone: retired}}}}
  relabel_configs: [{{source_labels: [zone], regex: retired, action: drop}}]
  metric_relabel_configs: [{{source_labels: [__name__], regex: 'go_memstats_.*', action: drop}}]
- {{job_name: prometheus, static_configs: [{{targets: ['{prometheus_at}']}}]}}
"
    );
    let mut flags = vec!["--collector.disable-defaults".to_owned()];
    flags.extend(COLLECTORS.map(|name| format!("--collector.{name}")));
    let _exporter = prometheus::start_exporter(exporter_at, dir.path(), &flags);
    write(&file, &format!("{GLOBAL}{jobs}"));
    let _prometheus = start_prometheus(&file, prometheus_at, dir.path());
    let prometheus = Http::new(&format!("http://{prometheus_at}"));
    let expected = until_up(&prometheus, 2).await;
    let mut owners = BTreeSet::new();
    for node in &cluster.nodes {
        let targets = until_up(&node.http, 2).await;
        series_agree(&node.http, &prometheus).await;
        targets_agree(&targets, &expected);
        metadata_agrees(&node.http, &prometheus).await;
        pools_are_listed(&node.http).await;
        command_lists(&node.http, exporter_at);
        owners.extend(items(&targets["activeTargets"]).iter().map(|target| text(&target["owner"]).to_owned()));
    }
    assert!(owners.iter().all(|owner| owner.starts_with("node-")), "{owners:?}");
}

/// Applies the differences of Prometheus 3 to a series of Prometheus 2.42. There is one: the bounds of histograms and
/// the quantiles of summaries are written as floats, so `le="1"` becomes `le="1.0"`.
fn as_in_version_3(mut series: Series) -> Series {
    for (name, value) in &mut series {
        if matches!(name.as_str(), "le" | "quantile") && value.parse::<i64>().is_ok() {
            value.push_str(".0");
        }
    }
    series
}

async fn series(server: &Http) -> Result<BTreeSet<Series>, String> {
    let labels = |mut series: Value| serde_json::from_value(series["metric"].take()).map_err(|e| e.to_string());
    query(server, "{job=~\".+\"}").await?.into_iter().map(labels).collect()
}

/// Each new kind of request adds series to Prometheus' own page, so both need a scrape after the first comparison.
async fn series_agree(node: &Http, prometheus: &Http) {
    let all = until("the series of Prometheus", TIMEOUT, || async {
        let expected: BTreeSet<Series> = series(prometheus).await?.into_iter().map(as_in_version_3).collect();
        let got = series(node).await?;
        let missing: Vec<_> = expected.difference(&got).take(10).collect();
        let more: Vec<_> = got.difference(&expected).take(10).collect();
        if got == expected { Ok(expected) } else { Err(format!("missing {missing:?}, too many {more:?}")) }
    })
    .await;
    let count = |name: &str, value: &str| all.iter().filter(|all| all.get(name).is_some_and(|v| v == value)).count();
    assert!(count("job", "node") > 100 && count("job", "prometheus") > 100, "too few series are compared");
    assert!(count("le", "1.0") > 0 && count("quantile", "1.0") > 0, "the difference of version 3 is not needed");
}

fn targets_agree(got: &Value, expected: &Value) {
    let fields = |targets: &Value, names: &[&str]| -> BTreeSet<String> {
        let chosen = |target: &Value| names.iter().map(|name| target[name].clone()).collect::<Value>().to_string();
        items(targets).iter().map(chosen).collect()
    };
    assert_eq!(fields(&got["activeTargets"], &FIELDS), fields(&expected["activeTargets"], &FIELDS));
    let dropped = |targets: &Value| fields(&targets["droppedTargets"], &["discoveredLabels"]);
    assert_eq!(dropped(got), dropped(expected));
    assert_eq!(got["droppedTargetCounts"], json!({"node": 1, "prometheus": 0}));
}

async fn metadata_agrees(node: &Http, prometheus: &Http) {
    let about = [("metric", "node_cpu_seconds_total"), ("match_target", "{job=\"node\"}")];
    for path in ["/api/v1/metadata", "/api/v1/targets/metadata"] {
        let expected = prometheus.json(path, &about).await["data"].take();
        assert!(expected.to_string().contains("\"counter\""), "{path} compares nothing: {expected}");
        until(path, TIMEOUT, || async {
            let got = data(node, path, &about).await?;
            if got == expected { Ok(()) } else { Err(format!("{got}, Prometheus says {expected}")) }
        })
        .await;
    }
}

async fn pools_are_listed(node: &Http) {
    assert_eq!(node.json("/api/v1/scrape_pools", &[]).await["data"], json!({"scrapePools": ["node", "prometheus"]}));
    let pool = ("scrapePool", "node");
    let config = node.json("/api/v1/scrape_pools/config", &[pool]).await;
    assert!(text(&config["data"]["yaml"]).contains("job_name: node"), "{config}");
    let steps = node.json("/api/v1/targets/relabel_steps", &[pool, ("labels", r#"{"zone":"retired"}"#)]).await;
    assert_eq!(steps["data"]["steps"][0]["keep"], false, "{steps}");
    let active = node.json("/api/v1/targets", &[pool, ("state", "active")]).await;
    let counts = ["activeTargets", "droppedTargets"].map(|kind| items(&active["data"][kind]).len());
    assert_eq!(counts, [1, 0], "{active}");
}

fn command_lists(node: &Http, exporter_at: SocketAddr) {
    let shown = trine_targets(node, &[]);
    let line = shown.lines().find(|line| line.contains(&format!("http://{exporter_at}/metrics")));
    assert!(line.is_some_and(|line| line.starts_with("node ") && line.contains(" node-")), "{shown}");
    assert!(shown.contains("  1  rule 1 of relabel_configs drops it: drop [zone] \"retired\"\n"), "{shown}");
    let shown = trine_targets(node, &["--job", "node", "--dropped"]);
    assert!(shown.contains(&format!("node  {exporter_at}  rule 1 ")) && !shown.contains("\nprometheus"), "{shown}");
    let answer: Value = serde_json::from_str(&trine_targets(node, &["--json"])).expect("the output is JSON");
    assert_eq!(items(&answer["data"]["activeTargets"]).len(), 2, "{answer}");
}
