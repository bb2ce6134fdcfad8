//! Nodes that a test starts and kills one by one, and the lines that they must keep.
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use serde_json::json;
use tempfile::TempDir;
use trine_test_kit::{Http, NodeCommand, Program, Turn, binary, is_settled, memory_dir, now_ns, output_of, until};

pub(super) const TIMEOUT: Duration = Duration::from_secs(60);
/// Streams of one write, enough to reach every shard.
const STREAMS: usize = 64;

pub(super) struct Site {
    programs: Vec<Option<Program>>,
    pub(super) nodes: Vec<NodeCommand>,
    lines_count: usize,
    pub(super) dir: TempDir,
    _turn: Turn,
}

impl Site {
    /// Describes nodes without `join`, and starts none.
    pub(super) async fn new(count: usize, binary: &Path) -> Self {
        let (turn, dir) = (Turn::take(count).await, memory_dir());
        let node = |n| NodeCommand::new(binary, &format!("n{n}"), dir.path().join(format!("n{n}")));
        let nodes = (0..count).map(node).collect();
        Self { programs: (0..count).map(|_| None).collect(), nodes, lines_count: 0, dir, _turn: turn }
    }

    /// Starts a cluster whose nodes all name each other, and writes lines.
    pub(super) async fn with_data(count: usize, binary: &Path) -> Self {
        let mut site = Self::new(count, binary).await;
        let seeds: Vec<_> = site.nodes.iter().map(|node| node.addresses.gossip).collect();
        site.nodes = site.nodes.drain(..).map(|node| node.join(&seeds, count)).collect();
        site.spawn_all(binary);
        site.write().await;
        site
    }

    pub(super) fn spawn(&mut self, n: usize) {
        self.programs[n].get_or_insert_with(|| self.nodes[n].spawn(self.dir.path()));
    }

    /// Starts the nodes that do not run, and does not wait.
    pub(super) fn spawn_all(&mut self, binary: &Path) {
        for n in 0..self.nodes.len() {
            self.nodes[n].binary = binary.to_owned();
            self.spawn(n);
        }
    }

    pub(super) fn kill(&mut self, n: usize) {
        self.programs[n] = None;
    }

    pub(super) fn kill_all(&mut self) {
        self.programs.fill_with(|| None);
    }

    pub(super) fn program(&mut self, n: usize) -> &mut Program {
        self.programs[n].as_mut().unwrap()
    }

    pub(super) fn http(&self, n: usize) -> Http {
        self.nodes[n].http()
    }

    pub(super) fn path(&self, n: usize, name: &str) -> PathBuf {
        self.nodes[n].data_dir.join(name)
    }

    /// A field of a node's identity.
    pub(super) fn identity(&self, n: usize, field: &str) -> String {
        let text = std::fs::read_to_string(self.path(n, "identity")).unwrap();
        text.lines().find_map(|line| line.strip_prefix(field)).unwrap().trim().to_owned()
    }

    pub(super) fn damage_log(&self, n: usize) {
        std::fs::write(self.path(n, "meta/log/db"), [0x5a; 4096]).unwrap();
    }

    /// Runs a command of today's binary against the first node.
    pub(super) fn run(&self, line: &str) -> String {
        output_of(&mut self.command(line))
    }

    pub(super) fn command(&self, line: &str) -> Command {
        let mut command = Command::new(binary());
        command.args(line.split_whitespace()).env("TRINE_URL", self.nodes[0].url());
        command
    }

    /// Recovers the metadata as the manual says, with the id that the first run prints.
    pub(super) fn recover(&self, n: usize, flags: &str) {
        let command = format!("admin recover-metadata --data-dir {} {flags}", self.nodes[n].data_dir.display());
        let plan = self.run(&command);
        let cluster = plan.split_whitespace().last().unwrap();
        println!("{plan}{}", self.run(&format!("{command} --confirm-cluster {cluster}")));
    }

    /// Waits until an answer has a text, whatever its status.
    pub(super) async fn wait_text(&self, n: usize, path: &str, part: &str) {
        let http = self.http(n);
        until(part, TIMEOUT, || async {
            let text = http.try_get(path, &[]).await?.text();
            if text.contains(part) { Ok(()) } else { Err(text) }
        })
        .await;
    }

    pub(super) async fn wait_ready(&self, n: usize) {
        let http = self.http(n);
        until("a ready node", TIMEOUT, || async { http.try_get("/ready", &[]).await?.success() }).await;
    }

    pub(super) async fn settle(&self) {
        let http = self.http(0);
        until("a settled cluster", TIMEOUT, || is_settled(&http, self.nodes.len())).await;
    }

    /// Waits for all nodes, writes more lines, and checks that each node shows all lines so far.
    pub(super) async fn write(&mut self) {
        for n in 0..self.nodes.len() {
            self.wait_ready(n).await;
        }
        let stream =
            |n| json!({"stream": {"app": "a", "n": format!("{n}")}, "values": [[now_ns().to_string(), "line"]]});
        let (http, body) = (self.http(0), json!({"streams": Vec::from_iter((0..STREAMS).map(stream))}).to_string());
        let headers = [("Content-Type", "application/json")];
        until("a write", TIMEOUT, || async {
            http.try_post("/loki/api/v1/push", &headers, body.clone().into()).await?.success()
        })
        .await;
        self.lines_count += STREAMS;
        let query = [("query", r#"sum(count_over_time({app="a"}[1h]))"#)];
        for http in self.nodes.iter().map(NodeCommand::http) {
            let answer = until("an answer", TIMEOUT, || http.try_json("/loki/api/v1/query", &query)).await;
            assert_eq!(answer["data"]["result"][0]["value"][1], self.lines_count.to_string(), "{answer}");
        }
    }

    /// Checks that all nodes follow the same leader of the metadata.
    pub(super) async fn check_one_metadata(&self) {
        self.run("admin token create after --scope admin");
        for n in 0..self.nodes.len() {
            self.wait_text(n, "/admin/v1/tokens", "\"after\"").await;
        }
    }
}
