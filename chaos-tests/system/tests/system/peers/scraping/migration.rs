//! Follows `docs/operations/from-prometheus.md` with Debian's Prometheus and Alertmanager, and goes back.
//!
//! The test takes every block of the page in order. It moves `/etc` into its own directory, and stands in for systemd.
use std::collections::VecDeque;
use std::net::SocketAddr;
use std::path::PathBuf;

use rustix::process::Signal;
use serde_json::Value;
use tokio::sync::watch;
use trine_test_kit::{Cluster, Http, Mock, Program, binary, judges_time, now_ms, output_of, own_address, until};

use super::{ensure, page, query, start_prometheus, until_series, until_up, write};
use crate::peers::prometheus::start_alertmanager;
use crate::peers::{TIMEOUT, client, data, items, settled_cluster, text};

const PAGE: &str = include_str!("../../../../../../docs/operations/from-prometheus.md");
/// The addresses on the page: that of the node on which a command runs, and that of any node.
const URLS: [&str; 2] = ["http://localhost:9090", "http://trine-0:9090"];
/// A restart of a node takes about a second, so shorter intervals would judge the machine.
const INTERVAL_MS: i64 = 3000;
const TARGETS: usize = 6;
const RULES: &str = "groups:
- name: shop
  rules:
  - {record: 'job:orders:sum', expr: 'sum by (job) (orders_total)'}
  - {alert: Trouble, expr: 'max by (stage) (trouble) == 1'}
";

#[tokio::test]
async fn a_migration_and_the_way_back_leave_no_gap_and_notify_once() {
    let mut team = Team::start().await;
    let node = team.cluster.nodes[2].http.clone();

    team.run("Check the file").await;
    team.run("Prepare the nodes").await;
    let settings = team.settings("Prepare the nodes");
    team.cluster.set(&settings.iter().map(String::as_str).collect::<Vec<_>>());
    team.run("Prepare the nodes").await;
    until_series(&node, "up == 1", TARGETS).await;
    team.raise("before").await;

    team.run("Run both side by side").await;
    until_up(&node, TARGETS).await;
    let shown = team.run("Run both side by side").await;
    assert!(shown.contains(&format!("{TARGETS} up, 0 down, 0 unknown")) && !shown.contains("WARNING"), "{shown}");
    let remote_write = team.block("Run both side by side", "yaml").replace(URLS[1], node.base());
    let both = std::fs::read_to_string(team.file()).unwrap();
    write(&team.file(), both.split_once(&remote_write).expect("the file ends with this entry").0);
    team.run("Run both side by side").await;
    team.raise("side-by-side").await;
    let comparison = team.block("Run both side by side", "promql");
    until("the same answer from both", TIMEOUT, || async {
        let [ours, theirs] = [query(&node, &comparison).await?, query(&team.prometheus, &comparison).await?];
        ensure(matches!((&ours[..], &theirs[..]), ([a], [b]) if a["value"][1] == b["value"][1]), &ours)
    })
    .await;

    team.run("Switch over").await;
    team.raise("switched").await;

    write(&team.file(), &both);
    team.run("Go back").await;
    until_up(&team.prometheus, TARGETS).await;
    until_series(&team.prometheus, "ALERTS{alertstate='firing'}", 3).await;
    team.run("Go back").await;
    until_up(&node, 0).await;
    let back_ms = now_ms();
    team.raise("back").await;
    assert_eq!(team.blocks, [], "the test has left out blocks of the page");

    // Stale markers come two intervals after a target has gone, so the check must reach beyond that.
    no_series_has_a_gap(&node, back_ms + 4 * INTERVAL_MS).await;
    let expected = ["before", "side-by-side", "switched", "back"].map(|stage| format!("{stage} firing"));
    assert_eq!(team.inbox(), expected);
}

/// Checks that every series goes on until `end_ms`. A run that judges time allows at most two intervals between samples.
async fn no_series_has_a_gap(node: &Http, end_ms: i64) {
    let times_ms = |series: &Value| -> Vec<i64> {
        items(&series["values"])
            .iter()
            .filter_map(|pair| pair[0].as_f64())
            .map(|s| (s * 1000.0).round() as i64)
            .collect()
    };
    let all = until("samples of all series after the way back", TIMEOUT, || async {
        let all = query(node, "{__name__=~'.+'}[10m]").await?;
        let ended: Vec<Value> = all.iter().filter(|series| times_ms(series).last() < Some(&end_ms)).cloned().collect();
        ensure(ended.is_empty(), &ended).map(|()| all)
    })
    .await;
    // Each target has five series of the scrape, its orders and four troubles. The rules add a sum and four alerts.
    assert!(all.len() >= 10 * TARGETS + 5, "{} series", all.len());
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

/// A block of the page: the heading above it, its language and its text.
type Block = (&'static str, &'static str, String);

fn blocks() -> VecDeque<Block> {
    let mut blocks = VecDeque::new();
    let mut heading = "";
    let mut lines = PAGE.lines().map(str::trim_end);
    while let Some(line) = lines.next() {
        heading = line.strip_prefix("## ").unwrap_or(heading);
        if let Some((indent, language)) = line.split_once("```") {
            let inside = lines.by_ref().take_while(|line| line.trim() != "```");
            let text = inside.flat_map(|line| [line.strip_prefix(indent).unwrap_or(line), "\n"]).collect();
            blocks.push_back((heading, language, text));
        }
    }
    blocks
}

/// The systems of a team whose Prometheus scrapes, alerts, and writes its samples to Trine.
struct Team {
    /// Blocks of the page that the test has not followed yet.
    blocks: VecDeque<Block>,
    prometheus: Http,
    prometheus_at: SocketAddr,
    /// Prometheus, while it runs.
    program: Option<Program>,
    /// Lines that the page of each target has besides its orders.
    troubles: watch::Sender<String>,
    /// The receiver of notifications.
    webhook: Mock,
    _alertmanager: Program,
    _shop: Mock,
    cluster: Cluster,
}

impl Team {
    async fn start() -> Self {
        let cluster = settled_cluster(&[]).await;
        let (troubles, shown) = watch::channel(String::new());
        let shop = Mock::start(move |_| page(&format!("orders_total 3\n{}", *shown.borrow())));
        let webhook = Mock::start(|_| page(""));
        let [prometheus_at, alertmanager_at] = [(); 2].map(|()| own_address());
        let group = |n| format!("  - {{targets: ['{}'], labels: {{__param_n: '{n}', n: '{n}'}}}}\n", shop.address);
        let config = format!(
            "global: {{scrape_interval: {INTERVAL_MS}ms, evaluation_interval: {INTERVAL_MS}ms}}
rule_files: [rules.yml]
alerting: {{alertmanagers: [{{static_configs: [{{targets: ['{alertmanager_at}']}}]}}]}}
scrape_configs:
- job_name: shop
  static_configs:
{groups}remote_write:
  - url: {url}/api/v1/write
    queue_config: {{batch_send_deadline: 100ms, max_backoff: 200ms}}
",
            groups = (0..TARGETS).map(group).collect::<String>(),
            url = cluster.nodes[2].url,
        );
        let mut team = Self {
            blocks: blocks(),
            prometheus: Http::new(&format!("http://{prometheus_at}")),
            prometheus_at,
            program: None,
            troubles,
            _alertmanager: start_alertmanager(alertmanager_at, &webhook, cluster.dir()),
            webhook,
            _shop: shop,
            cluster,
        };
        std::fs::create_dir_all(team.etc().join("prometheus")).expect("the directory can be made");
        write(&team.file().with_file_name("rules.yml"), RULES);
        write(&team.file(), &config);
        team.systemctl("start prometheus").await;
        team
    }

    /// Returns the stage and the status of each notification.
    fn inbox(&self) -> Vec<String> {
        let bodies: Vec<Value> = self.webhook.requests().iter().map(|request| request.json()).collect();
        let alerts = bodies.iter().flat_map(|body| items(&body["alerts"]));
        alerts.map(|alert| format!("{} {}", text(&alert["labels"]["stage"]), text(&alert["status"]))).collect()
    }

    fn etc(&self) -> PathBuf {
        self.cluster.dir().join("etc")
    }

    /// Prometheus' own configuration.
    fn file(&self) -> PathBuf {
        self.etc().join("prometheus/prometheus.yml")
    }

    /// Takes the next block of the page, which must have this heading and language.
    fn block(&mut self, heading: &str, language: &str) -> String {
        let block = self.blocks.pop_front().expect("the page has another block");
        assert_eq!((block.0, block.1), (heading, language), "{}", block.2);
        block.2.replace("/etc/", &format!("{}/", self.etc().display()))
    }

    /// Takes a part of `trine.toml` from the page, as `section.key=value`.
    fn settings(&mut self, heading: &str) -> Vec<String> {
        let file: toml::Table = self.block(heading, "toml").parse().expect("the block is TOML");
        let sections = file.iter().filter_map(|(name, keys)| Some((name, keys.as_table()?)));
        sections.flat_map(|(name, keys)| keys.iter().map(move |(key, value)| format!("{name}.{key}={value}"))).collect()
    }

    /// Runs the next commands of the page, and returns their output. The nodes share one directory, so only the commands
    /// that name a node's address run once for each.
    async fn run(&mut self, heading: &str) -> String {
        let mut output = String::new();
        for line in self.block(heading, "sh").lines() {
            if let Some(arguments) = line.strip_prefix("systemctl ") {
                self.systemctl(arguments).await;
                continue;
            }
            assert!(!line.replace(URLS[0], "").contains("://"), "the test does not own the address in: {line}");
            let nodes = if line.contains(URLS[0]) { &self.cluster.nodes[..] } else { &self.cluster.nodes[..1] };
            for node in nodes {
                output += &shell(&line.replace(URLS[0], &node.url), &node.url);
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
            ("reload prometheus", Some(program)) => program.signal(Signal::HUP),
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
            if inbox.contains(&format!("{stage} firing")) { Ok(()) } else { Err(format!("{inbox:?}")) }
        })
        .await;
    }
}

/// Runs a line in a shell whose `trine` is the program under test and asks the node at `url`.
fn shell(line: &str, url: &str) -> String {
    let script = format!("trine() {{ \"$TRINE_BIN\" \"$@\"; }}; {line}");
    output_of(client("sh").args(["-c", &script]).env("TRINE_BIN", binary()).env("TRINE_URL", url))
}
