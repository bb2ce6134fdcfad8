//! Follows `docs/operations/from-prometheus.md` with Debian's Prometheus and Alertmanager, and goes back.
//!
//! The test takes every block of the page in order. It moves `/etc` into its own directory, and stands in for systemd.
use std::collections::VecDeque;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{Arc, Mutex};

use rustix::process::Signal;
use serde_json::Value;

use super::site::{Answer, Site};
use super::{PATIENCE, data, ensure, items, query, start_prometheus, text, until_series, until_up, write};
use crate::harness::{Cluster, Http, Program, free_tcp_ports, installed, now_ms, output_of, until};

const PAGE: &str = include_str!("../../../../docs/operations/from-prometheus.md");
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

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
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
    until("the same answer from both", PATIENCE, || async {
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
    assert_eq!(team.inbox.all(), expected);
}

/// Checks that every series goes on until `end_ms`, with at most two intervals between its samples.
async fn no_series_has_a_gap(node: &Http, end_ms: i64) {
    let times_ms = |series: &Value| -> Vec<i64> {
        items(&series["values"])
            .iter()
            .filter_map(|pair| pair[0].as_f64())
            .map(|s| (s * 1000.0).round() as i64)
            .collect()
    };
    let all = until("samples of all series after the way back", PATIENCE, || async {
        let all = query(node, "{__name__=~'.+'}[10m]").await?;
        let ended: Vec<Value> = all.iter().filter(|series| times_ms(series).last() < Some(&end_ms)).cloned().collect();
        ensure(ended.is_empty(), &ended).map(|()| all)
    })
    .await;
    // Each target has five series of the scrape, its orders and four troubles. The rules add a sum and four alerts.
    assert!(all.len() >= 10 * TARGETS + 5, "{} series", all.len());
    let gaps = |series: &Value| -> Vec<String> {
        let times_ms = times_ms(series);
        let long = times_ms.windows(2).filter(|pair| pair[1] - pair[0] > 2 * INTERVAL_MS);
        long.map(|pair| format!("{} ms after {}: {}\n", pair[1] - pair[0], pair[0], series["metric"])).collect()
    };
    let gaps: String = all.iter().flat_map(gaps).collect();
    assert!(gaps.is_empty(), "{gaps}failed scrapes: {:?}", query(node, "min_over_time(up[10m]) == 0").await);
}

/// A list that a server and the test share.
#[derive(Clone, Default)]
struct Lines(Arc<Mutex<Vec<String>>>);

impl Lines {
    fn push(&self, line: String) {
        self.0.lock().expect("no holder has panicked").push(line);
    }

    fn all(&self) -> Vec<String> {
        self.0.lock().expect("no holder has panicked").clone()
    }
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
    /// Prometheus, while it runs.
    program: Option<Program>,
    /// Lines that the page of each target has besides its orders.
    troubles: Lines,
    /// Stage and status of each notification.
    inbox: Lines,
    _alertmanager: Program,
    _sites: [Site; 2],
    cluster: Cluster,
}

impl Team {
    async fn start() -> Self {
        let cluster = Cluster::start_with(&["node.stop_delay_s=0"]).await;
        let [troubles, inbox] = [(); 2].map(|()| Lines::default());
        let [shown, received] = [&troubles, &inbox].map(Lines::clone);
        let shop =
            Site::start([127, 0, 0, 1], move |_| Answer::page(&format!("orders_total 3\n{}", shown.all().concat())));
        let webhook = Site::start([127, 0, 0, 1], move |request| {
            let body: Value = serde_json::from_slice(&request.body).unwrap_or_default();
            for alert in items(&body["alerts"]) {
                received.push(format!("{} {}", text(&alert["labels"]["stage"]), text(&alert["status"])));
            }
            Answer::page("")
        });
        let [shop, webhook] = [shop.await, webhook.await];
        let ports = free_tcp_ports(2);
        let [prometheus_at, alertmanager_at] = [0, 1].map(|n| format!("127.0.0.1:{}", ports[n]));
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
            program: None,
            troubles,
            inbox,
            _alertmanager: start_alertmanager(&alertmanager_at, &webhook, cluster.dir()),
            _sites: [shop, webhook],
            cluster,
        };
        std::fs::create_dir_all(team.etc().join("prometheus")).expect("the directory can be made");
        write(&team.file().with_file_name("rules.yml"), RULES);
        write(&team.file(), &config);
        team.systemctl("start prometheus").await;
        team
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
                output += &tokio::task::block_in_place(|| shell(&line.replace(URLS[0], &node.url), &node.url));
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
            }
            ("start prometheus", None) => {
                let address = self.prometheus.base().trim_start_matches("http://");
                self.program = Some(start_prometheus(&self.file(), address, self.cluster.dir()));
            }
            ("reload prometheus", Some(program)) => program.signal(Signal::HUP),
            ("stop prometheus", Some(program)) => {
                program.signal(Signal::TERM);
                let ended = || std::future::ready(program.ended().ok_or_else(|| "it runs".to_owned()));
                until("the end of Prometheus", PATIENCE, ended).await;
                self.program = None;
            }
            _ => panic!("the test cannot do `systemctl {arguments}` now"),
        }
    }

    /// Lets the targets report a new trouble, and waits for its notification.
    async fn raise(&self, stage: &str) {
        // Prometheus drops alerts while it knows no Alertmanager, and sends them again only after a minute.
        if self.program.is_some() {
            until("the Alertmanager of Prometheus", PATIENCE, || async {
                let known = data(&self.prometheus, "/api/v1/alertmanagers", &[]).await?;
                ensure(!items(&known["activeAlertmanagers"]).is_empty(), &[])
            })
            .await;
        }
        self.troubles.push(format!("trouble{{stage=\"{stage}\"}} 1\n"));
        until(&format!("the notification of {stage}"), PATIENCE, || async {
            let inbox = self.inbox.all();
            if inbox.contains(&format!("{stage} firing")) { Ok(()) } else { Err(format!("{inbox:?}")) }
        })
        .await;
    }
}

/// Runs a line in a shell whose `trine` is the program under test and asks the node at `url`.
fn shell(line: &str, url: &str) -> String {
    let own = Path::new(env!("CARGO_BIN_EXE_trine")).parent().expect("a program lies in a directory");
    let path = format!("{}:{}", own.display(), std::env::var("PATH").unwrap_or_default());
    output_of(Command::new("sh").args(["-c", line]).envs([("PATH", &*path), ("TRINE_URL", url), ("no_proxy", "*")]))
}

/// Starts Debian's Alertmanager. Each alert is a group of its own, and no notification is repeated.
fn start_alertmanager(address: &str, webhook: &Site, dir: &Path) -> Program {
    let config = format!(
        "route: {{receiver: webhook, group_by: ['...'], group_wait: 0s, group_interval: 1s, repeat_interval: 24h}}
receivers: [{{name: webhook, webhook_configs: [{{url: 'http://{}/', send_resolved: true}}]}}]
",
        webhook.address
    );
    let file = dir.join("alertmanager.yml");
    write(&file, &config);
    let mut command = Command::new(installed("prometheus-alertmanager", "prometheus-alertmanager"));
    command
        .arg(format!("--config.file={}", file.display()))
        .arg(format!("--storage.path={}", dir.join("alertmanager-data").display()))
        .arg(format!("--web.listen-address={address}"))
        // Without this argument, Alertmanager listens for others of its kind on all addresses.
        .arg("--cluster.listen-address=");
    Program::start("alertmanager", &mut command, dir)
}
