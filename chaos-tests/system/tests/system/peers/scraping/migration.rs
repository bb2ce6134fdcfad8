//! Follows the section on Prometheus in `docs/start/switch.md` with Debian's Prometheus, Alertmanager and nginx, and goes back.
//!
//! The test takes every block in order. It moves `/etc` into its own directory, and stands in for systemd.
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};
use tokio::sync::watch;
use trine_test_kit::{Cluster, Http, Mock, Program, installed, judges_time, now_ms, output_of, own_address, until};

use super::{ensure, page, query, start_prometheus, until_series, until_up, write};
use crate::harness::guide::{Guide, shell};
use crate::harness::start_nginx;
use crate::peers::prometheus::start_alertmanager;
use crate::peers::{TIMEOUT, client, data, items, settled_cluster, text};

/// The addresses on the page: the node on which a command runs, the cluster, and Prometheus.
const NODE_URL: &str = "http://localhost:9090";
const CLUSTER_URL: &str = "http://trine:9090";
const PROMETHEUS_URL: &str = "http://prometheus:9090";
const PREPARE_THE_NODES: &str = "3. Prepare the nodes";
/// A restart of a node takes about a second, so shorter intervals would judge the machine.
const INTERVAL_MS: i64 = 3000;
const TARGETS: usize = 6;
const RULES: &str = "groups:
- name: shop
  rules:
  - {record: 'job:orders:sum', expr: 'sum by (job) (orders_total)'}
  - {alert: Trouble, expr: 'max by (stage) (trouble) == 1'}
";
/// The page of each target. Its label `cluster` has the name of Prometheus' external label.
const PAGE: &str = "orders_total 3\ndatabase_up{cluster=\"db1\"} 1\n";
const ORDERS: usize = 3 * TARGETS;

#[tokio::test]
async fn a_migration_and_the_way_back_keep_all_labels_leave_no_gap_and_notify_once() {
    let mut team = Team::start(&[
        "Prepare",
        "1. Check the file",
        "2. Import and compare",
        PREPARE_THE_NODES,
        "4. Run side by side",
        "5. Switch Prometheus off",
        "Go back to Prometheus",
    ])
    .await;
    let trine = team.proxy.clone();
    let began_ms = now_ms();
    team.systemctl("start prometheus").await;
    until_up(&team.prometheus, TARGETS).await;
    team.run().await;
    team.run().await;
    let shown = team.run().await;
    assert!(shown.contains("2 equal"), "{shown}");
    team.prepare_the_nodes().await;
    team.raise("before").await;

    team.run().await;
    until_up(&trine, TARGETS).await;
    let shown = team.run().await;
    assert!(shown.contains(&format!("{TARGETS} up, 0 down, 0 unknown")) && !shown.contains("WARNING"), "{shown}");
    team.raise("side-by-side").await;
    let comparison = team.block("promql");
    until("the same answer from both", TIMEOUT, || async {
        let [ours, theirs] = [query(&trine, &comparison).await?, query(&team.prometheus, &comparison).await?];
        ensure(matches!((&ours[..], &theirs[..]), ([a], [b]) if a["value"][1] == b["value"][1]), &ours)
    })
    .await;
    team.run().await;

    team.run().await;
    team.raise("switched").await;

    let entry = team.block("yaml").replace(CLUSTER_URL, trine.base());
    write(&team.file(), &(std::fs::read_to_string(team.file()).unwrap() + &entry));
    team.run().await;
    until_up(&team.prometheus, TARGETS).await;
    until_series(&team.prometheus, "ALERTS{alertstate='firing'}", 3).await;
    team.run().await;
    until_up(&trine, 0).await;
    let back_ms = now_ms();
    team.raise("back").await;
    team.guide.assert_followed();

    // Stale markers come two intervals after a target has gone, so the check must reach beyond that.
    no_series_has_a_gap(&trine, began_ms, back_ms + 4 * INTERVAL_MS).await;
    assert_eq!(label_sets(&trine).await, label_sets(&team.prometheus).await);
    no_sum_has_doubled(&trine).await;
    let expected = ["before", "side-by-side", "switched", "back"].map(|stage| format!("{stage} firing in eu"));
    assert_eq!(team.inbox(), expected);
}

#[tokio::test]
async fn series_that_prometheus_has_written_keep_their_external_labels() {
    let mut team = Team::start(&[PREPARE_THE_NODES, "Other setups of Prometheus"]).await;
    let trine = team.proxy.clone();
    let config = std::fs::read_to_string(team.file()).unwrap();
    let entry = format!(
        "remote_write: [{{url: '{}/api/v1/write', queue_config: {{batch_send_deadline: 100ms}}}}]",
        trine.base()
    );
    team.prepare_the_nodes().await;
    write(&team.file(), &format!("{config}{entry}"));
    team.systemctl("start prometheus").await;
    team.raise("before").await;
    until_series(&trine, "up or job:orders:sum or {__name__='ALERTS_FOR_STATE'}", TARGETS + 2).await;
    until_series(&trine, "ALERTS", 1).await;
    let written = label_sets(&trine).await;

    let indented = |block: String| -> String { block.lines().flat_map(|line| ["  ", line, "\n"]).collect() };
    let copy = team.etc().join("trine/prometheus/prometheus.yml");
    let [of_jobs, of_groups] = [(); 2].map(|()| indented(team.block("yaml")));
    write(&copy.with_file_name("rules.yml"), &format!("{RULES}{of_groups}"));
    write(&copy, &format!("{config}{of_jobs}"));
    team.guide.assert_followed();
    for node in &team.cluster.nodes {
        node.http.post("/-/reload", &[], Vec::new()).await.success().unwrap();
    }
    until_up(&trine, TARGETS).await;
    team.systemctl("stop prometheus").await;
    let stopped_ms = now_ms();

    no_series_has_a_gap(&trine, stopped_ms, stopped_ms + 2 * INTERVAL_MS).await;
    assert_eq!(label_sets(&trine).await, written);
    no_sum_has_doubled(&trine).await;
    assert_eq!(team.inbox(), ["before firing in eu"]);
}

/// The labels of all series that the server has ever had.
async fn label_sets(server: &Http) -> BTreeSet<String> {
    let start = (now_ms() / 1000 - 7200).to_string();
    let series = data(server, "/api/v1/series", &[("match[]", "{__name__=~'.+'}"), ("start", &start)]).await.unwrap();
    let sorted = |labels: &Value| serde_json::from_value::<BTreeMap<String, String>>(labels.clone()).unwrap();
    items(&series).iter().map(|labels| format!("{:?}", sorted(labels))).collect()
}

async fn no_sum_has_doubled(server: &Http) {
    for metric in ["orders_total", "job:orders:sum"] {
        let most = query(server, &format!("max_over_time(sum({metric})[2h:1s])")).await.unwrap();
        assert_eq!(text(&most[0]["value"][1]), ORDERS.to_string(), "{metric}");
    }
}

/// Checks that every series goes on until `end_ms`. A run that judges time allows at most two intervals between samples
/// from `start_ms` on.
async fn no_series_has_a_gap(node: &Http, start_ms: i64, end_ms: i64) {
    let times_ms = |series: &Value| -> Vec<i64> {
        items(&series["values"])
            .iter()
            .filter_map(|pair| pair[0].as_f64())
            .map(|s| (s * 1000.0).round() as i64)
            .filter(|time_ms| *time_ms >= start_ms)
            .collect()
    };
    let all = until("new samples of all series", TIMEOUT, || async {
        let all = query(node, "{__name__=~'.+'}[10m]").await?;
        let ended: Vec<Value> = all.iter().filter(|series| times_ms(series).last() < Some(&end_ms)).cloned().collect();
        ensure(ended.is_empty(), &ended).map(|()| all)
    })
    .await;
    // Each target has five series of the scrape, and at least three of its page. The rules add at least two.
    assert!(all.len() >= 8 * TARGETS + 2, "{} series", all.len());
    if !judges_time() {
        return;
    }
    let gaps = |series: &Value| -> Vec<String> {
        let times_ms = times_ms(series);
        let long = times_ms.windows(2).filter(|pair| pair[1] - pair[0] > 2 * INTERVAL_MS);
        long.map(|pair| format!("{} ms after {}: {}\n", pair[1] - pair[0], pair[0], series["metric"])).collect()
    };
    let gaps: String = all.iter().flat_map(gaps).collect();
    assert!(gaps.is_empty(), "{gaps}failed scrapes: {:?}", query(node, "min_over_time(up[10m]) == 0").await);
}

/// The systems of a team whose Prometheus has external labels and an hour of history, and scrapes and alerts.
struct Team {
    guide: Guide,
    /// The nginx in front of the cluster.
    proxy: Http,
    prometheus: Http,
    prometheus_at: SocketAddr,
    /// Prometheus, while it runs.
    program: Option<Program>,
    /// Lines that the page of each target has besides its orders.
    troubles: watch::Sender<String>,
    /// The receiver of notifications.
    webhook: Mock,
    _alertmanager: Program,
    _nginx: Program,
    _shop: Mock,
    cluster: Cluster,
}

impl Team {
    async fn start(headings: &[&str]) -> Self {
        let cluster = settled_cluster(&[]).await;
        let (troubles, shown) = watch::channel(String::new());
        let shop = Mock::start(move |_| page(&format!("{PAGE}{}", *shown.borrow())));
        let webhook = Mock::start(|_| page(""));
        let [prometheus_at, alertmanager_at] = [(); 2].map(|()| own_address());
        let group = |n| format!("  - {{targets: ['{}'], labels: {{__param_n: '{n}', n: '{n}'}}}}\n", shop.address);
        let config = format!(
            "global: {{scrape_interval: {INTERVAL_MS}ms, evaluation_interval: {INTERVAL_MS}ms, external_labels: {{cluster: eu}}}}
rule_files: [rules.yml]
alerting: {{alertmanagers: [{{static_configs: [{{targets: ['{alertmanager_at}']}}]}}]}}
scrape_configs:
- job_name: shop
  static_configs:
{groups}",
            groups = (0..TARGETS).map(group).collect::<String>(),
        );
        let directives = format!("location / {{ proxy_pass {}; }}", cluster.nodes[2].url);
        let (proxy, nginx) = start_nginx(&directives, cluster.dir()).await;
        write_history(shop.address, cluster.dir());
        let team = Self {
            guide: Guide::sections(headings),
            proxy,
            prometheus: Http::new(&format!("http://{prometheus_at}")),
            prometheus_at,
            program: None,
            troubles,
            _alertmanager: start_alertmanager(alertmanager_at, &webhook, cluster.dir()),
            webhook,
            _nginx: nginx,
            _shop: shop,
            cluster,
        };
        let panel =
            json!({"title": "Orders", "datasource": {"type": "prometheus"}, "targets": [{"expr": "orders_total"}]});
        let files = [
            (team.file(), config),
            (team.file().with_file_name("rules.yml"), RULES.to_owned()),
            (team.cluster.dir().join("rules/shop.yml"), RULES.to_owned()),
            (team.cluster.dir().join("dashboards/shop.json"), json!({"title": "Shop", "panels": [panel]}).to_string()),
        ];
        for (file, text) in files {
            std::fs::create_dir_all(file.parent().expect("it is in a folder")).expect("the directory can be made");
            write(&file, &text);
        }
        team
    }

    /// Returns the stage, the status and the cluster of each notification.
    fn inbox(&self) -> Vec<String> {
        let bodies: Vec<Value> = self.webhook.requests().iter().map(|request| request.json()).collect();
        let alerts = bodies.iter().flat_map(|body| items(&body["alerts"]));
        let line = |alert: &Value| {
            let labels = &alert["labels"];
            format!("{} {} in {}", text(&labels["stage"]), text(&alert["status"]), text(&labels["cluster"]))
        };
        alerts.map(line).collect()
    }

    fn etc(&self) -> PathBuf {
        self.cluster.dir().join("etc")
    }

    /// Prometheus' own configuration.
    fn file(&self) -> PathBuf {
        self.etc().join("prometheus/prometheus.yml")
    }

    /// Takes the next block of the page, which must have this language.
    fn block(&mut self, language: &str) -> String {
        let block = self.guide.take(language).replace("/etc/", &format!("{}/", self.etc().display()));
        block.replace(PROMETHEUS_URL, self.prometheus.base())
    }

    async fn prepare_the_nodes(&mut self) {
        self.run().await;
        let file: toml::Table = self.block("toml").parse().expect("the block is TOML");
        let sections = file.iter().filter_map(|(name, keys)| Some((name, keys.as_table()?)));
        let settings: Vec<String> = sections
            .flat_map(|(name, keys)| keys.iter().map(move |(key, value)| format!("{name}.{key}={value}")))
            .collect();
        self.cluster.set(&settings.iter().map(String::as_str).collect::<Vec<_>>());
        self.run().await;
    }

    /// Runs the next commands of the page, and returns their output. The nodes share one directory, so only the commands
    /// that name a node's address run once for each.
    async fn run(&mut self) -> String {
        let mut output = String::new();
        for line in self.block("sh").lines() {
            if let Some(arguments) = line.strip_prefix("systemctl ") {
                self.systemctl(arguments).await;
                continue;
            }
            let nodes = if line.contains(NODE_URL) { &self.cluster.nodes[..] } else { &self.cluster.nodes[..1] };
            for node in nodes {
                output += &shell(&line.replace(NODE_URL, &node.url), self.cluster.dir(), self.proxy.base());
            }
        }
        output
    }

    async fn systemctl(&mut self, arguments: &str) {
        match (arguments, &mut self.program) {
            ("restart trine", _) => {
                for n in 0..self.cluster.nodes.len() {
                    self.cluster.restart(n).await;
                }
                self.cluster.settle().await;
            }
            ("start prometheus", None) => {
                self.program = Some(start_prometheus(&self.file(), self.prometheus_at, self.cluster.dir()));
            }
            ("stop prometheus", Some(program)) => {
                program.stop().await;
                self.program = None;
            }
            _ => panic!("the test cannot do `systemctl {arguments}` now"),
        }
    }

    /// Lets the targets report a new trouble, and waits for its notification.
    async fn raise(&self, stage: &str) {
        // Prometheus drops alerts while it knows no Alertmanager, and sends them again only after a minute.
        if self.program.is_some() {
            until("the Alertmanager of Prometheus", TIMEOUT, || async {
                let known = data(&self.prometheus, "/api/v1/alertmanagers", &[]).await?;
                ensure(!items(&known["activeAlertmanagers"]).is_empty(), &[])
            })
            .await;
        }
        self.troubles.send_modify(|lines| lines.push_str(&format!("trouble{{stage=\"{stage}\"}} 1\n")));
        until(&format!("the notification of {stage}"), TIMEOUT, || async {
            let inbox = self.inbox();
            if inbox.contains(&format!("{stage} firing in eu")) { Ok(()) } else { Err(format!("{inbox:?}")) }
        })
        .await;
    }
}

/// Gives Prometheus the orders of the hour that `trine compare` looks at, and their recorded sum.
fn write_history(shop: SocketAddr, dir: &Path) {
    let now_s = now_ms() / 1000;
    let orders = (0..TARGETS).map(|n| (format!("orders_total{{instance=\"{shop}\",job=\"shop\",n=\"{n}\"}}"), 3));
    let series = orders.chain([("job:orders:sum{job=\"shop\"}".to_owned(), ORDERS)]);
    let samples = series.flat_map(|(labels, value)| {
        (now_s - 4500..now_s - 120).step_by(15).map(move |time_s| format!("{labels} {value} {time_s}\n"))
    });
    write(&dir.join("history.om"), &(samples.collect::<String>() + "# EOF\n"));
    let arguments = ["tsdb", "create-blocks-from", "openmetrics", "history.om", "prometheus-data"];
    output_of(client(installed("promtool", "prometheus")).args(arguments).current_dir(dir));
}
