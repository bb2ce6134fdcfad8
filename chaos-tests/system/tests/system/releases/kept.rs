//! Kept data of a release, and nodes of any release that run on a copy of it.
use std::path::{Path, PathBuf};
use std::process::Command;

use tempfile::TempDir;
use trine_store::level::Level;
use trine_test_kit::{
    Addresses, Http, NodeCommand, Program, Reply, Turn, installed, is_settled, memory_dir, output_of, until,
    until_blocking,
};

use super::TIMEOUT;

/// Files that hold for the archive `tier`, besides `answers.jsonl`.
pub(super) const TIER_ANSWERS: [&str; 2] = ["three-nodes-tokens.jsonl", "tier-answers.jsonl"];

/// The folder of a release in `compat`, with the scripts beside it.
#[derive(Debug)]
pub(crate) struct Kept {
    pub(super) folder: PathBuf,
    pub(super) level: Level,
    /// Holds the unpacked binary of the release.
    scratch: TempDir,
}

impl Kept {
    /// Release 0.1.0.
    pub(crate) fn of_first_release() -> Option<Self> {
        Self::find("compat/42cce53", Level::FIRST)
    }

    /// Release 0.2.0.
    pub(crate) fn of_second_release() -> Option<Self> {
        Self::find("compat/cb88b90", Level::SECOND)
    }

    /// Release 0.3.0.
    pub(crate) fn of_third_release() -> Option<Self> {
        Self::find("compat/bf3cd5f", Level::THIRD)
    }

    /// The number of the release, such as `0.3.0`.
    pub(super) fn release(&self) -> String {
        format!("0.{}.0", self.level.number())
    }

    fn find(path: &str, level: Level) -> Option<Self> {
        let folder = trine_samples::outside(path, "left out the data of an earlier release")?;
        for program in ["zstd", "curl", "python3"] {
            installed(program, program);
        }
        Some(Self { folder, level, scratch: TempDir::new().unwrap() })
    }

    /// Unpacks the binary that wrote the data.
    pub(crate) fn binary(&self) -> PathBuf {
        let binary = self.scratch.path().join("trine");
        output_of(Command::new("zstd").args(["-dqf", "-o"]).arg(&binary).arg(self.folder.join("trine.zst")));
        output_of(Command::new("chmod").arg("+x").arg(&binary));
        binary
    }

    pub(super) fn unpack(&self, archive: &str, dir: &Path) {
        let archive = self.folder.join(format!("{archive}.tar.zst"));
        output_of(Command::new("tar").args(["-x", "--zstd", "-f"]).arg(archive).arg("-C").arg(dir));
    }

    pub(super) fn script(&self, name: &str) -> PathBuf {
        self.folder.with_file_name(name)
    }

    /// Sends the requests of a file. The error has the answers that differ.
    pub(super) fn ask(&self, nodes: &Nodes, file: &str) -> Result<(), String> {
        let said =
            said_by(Command::new(self.script("check.py")).arg(nodes.urls.join(",")).arg(self.folder.join(file)))?;
        assert!(said.ends_with(" requests, 0 differences\n") && !said.starts_with("0 "), "{said}");
        Ok(())
    }

    /// Asks everything that is known of the data and of the archive's tokens. Panics with the answers that differ.
    pub(super) fn check(&self, nodes: &Nodes) {
        let more: &[&str] = match nodes.archive.as_deref() {
            Some("tier") => &TIER_ANSWERS,
            Some("one-node") if self.level >= Level::SECOND => &["one-node-tokens.jsonl"],
            Some("three-nodes") if self.level >= Level::SECOND => &["three-nodes-tokens.jsonl"],
            _ => &[],
        };
        for file in more.iter().chain(&["answers.jsonl"]) {
            self.ask(nodes, file).unwrap_or_else(|differences| panic!("{file}: {differences}"));
        }
    }
}

/// Returns the output of a command. The error has both outputs of one that failed.
fn said_by(command: &mut Command) -> Result<String, String> {
    let done = command.output().unwrap();
    let said = String::from_utf8_lossy(&done.stdout).into_owned();
    if done.status.success() { Ok(said) } else { Err(said + &String::from_utf8_lossy(&done.stderr)) }
}

/// Running nodes, counted from 1 as in their names. They end when dropped.
#[derive(Debug)]
pub(crate) struct Nodes {
    programs: Vec<Program>,
    commands: Vec<NodeCommand>,
    pub(crate) urls: Vec<String>,
    archive: Option<String>,
    dir: TempDir,
    _turn: Turn,
}

impl Nodes {
    /// Runs `binary` on a copy of an archive, and returns once all nodes are ready.
    pub(crate) fn start(kept: &Kept, archive: &str, binary: &Path) -> Self {
        Self::spawn(&vec![binary; if archive == "one-node" { 1 } else { 3 }], Some((kept, archive)), &[])
    }

    /// Founds an empty cluster with one node of each binary, and returns once all are ready.
    pub(super) fn found(binaries: &[&Path]) -> Self {
        Self::found_with(binaries, &[])
    }

    /// Like [`Self::found`], with settings for every node.
    pub(super) fn found_with(binaries: &[&Path], settings: &[&str]) -> Self {
        Self::spawn(binaries, None, settings)
    }

    fn spawn(binaries: &[&Path], data: Option<(&Kept, &str)>, settings: &[&str]) -> Self {
        let (turn, dir) = (Turn::take_blocking(binaries.len()), memory_dir());
        data.inspect(|(kept, archive)| kept.unpack(archive, dir.path()));
        // The scripts honour a proxy, whose usual exceptions name 127.0.0.1 alone.
        let addresses: Vec<_> = binaries.iter().map(|_| Addresses::localhost()).collect();
        let seeds: Vec<_> = addresses.iter().map(|addresses| addresses.gossip).collect();
        let command = |(n, binary): (usize, &&Path)| {
            let name = format!("node-{}", n + 1);
            let folder = dir.path().join(&name);
            let command =
                NodeCommand::new(binary, &name, folder.join("data")).at(addresses[n]).join(&seeds, seeds.len());
            match data {
                // The stored path of the bucket is relative to the node's folder.
                Some(_) => {
                    command.below(&["env", "--chdir", folder.to_str().unwrap()]).args(&["--config", "trine.toml"])
                }
                None => command.settings(settings),
            }
        };
        let commands: Vec<_> = binaries.iter().enumerate().map(command).collect();
        let programs = commands.iter().map(|command| command.spawn(dir.path())).collect();
        let (urls, archive) = (commands.iter().map(NodeCommand::url).collect(), data.map(|(_, name)| name.to_owned()));
        let mut nodes = Self { programs, commands, urls, archive, dir, _turn: turn };
        nodes.wait_ready();
        nodes
    }

    pub(super) fn wait_ready(&mut self) {
        for url in &self.urls {
            until_blocking("a ready node", TIMEOUT, || {
                assert_eq!(self.programs.iter_mut().find_map(Program::ended), None);
                said_by(Command::new("curl").args(["-fsS", "--noproxy", "*", "-m", "5", &format!("{url}/ready")]))
            });
        }
    }

    pub(super) fn http(&self, node: usize) -> Http {
        self.commands[node - 1].http()
    }

    pub(super) fn all_http(&self) -> impl Iterator<Item = Http> {
        self.commands.iter().map(NodeCommand::http)
    }

    /// Runs a command of the first node's binary against that node.
    pub(super) fn run(&self, line: &str) -> Result<String, String> {
        self.run_with(&self.commands[0].binary, line)
    }

    /// Runs a command of any binary against the first node.
    pub(super) fn run_with(&self, binary: &Path, line: &str) -> Result<String, String> {
        said_by(Command::new(binary).args(line.split(' ')).env("TRINE_URL", &self.urls[0]))
    }

    pub(crate) fn program(&mut self, node: usize) -> &mut Program {
        &mut self.programs[node - 1]
    }

    pub(crate) fn data_dir(&self, node: usize) -> &Path {
        &self.commands[node - 1].data_dir
    }

    /// Waits until the balancer has nothing left to do.
    pub(super) async fn settle(&self) {
        let http = self.http(1);
        until("a settled cluster", TIMEOUT, || is_settled(&http, self.urls.len())).await;
    }

    pub(super) fn runs(&self, node: usize, binary: &Path) -> bool {
        self.commands[node - 1].binary == binary
    }

    /// Stops a node, and returns once it is ready again.
    pub(super) async fn restart(&mut self, node: usize) {
        let binary = self.commands[node - 1].binary.clone();
        self.replace(node, &binary).await;
    }

    /// Gives a node more settings from its next start on.
    pub(super) fn set(&mut self, node: usize, settings: &[&str]) {
        self.commands[node - 1].set(settings);
    }

    /// Restarts a node with another binary.
    pub(super) async fn replace(&mut self, node: usize, binary: &Path) {
        self.begin(node, binary).await;
        self.wait_ready();
    }

    /// Restarts a node with a binary that cannot run on its data. Returns its log once it has ended.
    pub(super) async fn fail(&mut self, node: usize, binary: &Path) -> String {
        self.begin(node, binary).await;
        let program = &mut self.programs[node - 1];
        let status = until_blocking("a binary that ends", TIMEOUT, || program.status().unwrap().ok_or(program.log()));
        assert!(!status.success(), "{}", program.log());
        program.log()
    }

    /// Restarts a node with a binary, and does not wait for it.
    pub(super) async fn begin(&mut self, node: usize, binary: &Path) {
        let (program, command) = (&mut self.programs[node - 1], &mut self.commands[node - 1]);
        if program.ended().is_none() {
            program.stop().await;
        }
        command.binary = binary.to_owned();
        *program = command.spawn(self.dir.path());
    }

    /// Starts one more node, with an empty disk, and does not wait for it.
    pub(super) fn spawn_newcomer(&self, binary: &Path) -> Program {
        let command = NodeCommand::new(binary, "newcomer", self.dir.path().join("newcomer")).at(Addresses::localhost());
        command.join(&[self.commands[0].addresses.gossip], self.commands.len()).spawn(self.dir.path())
    }

    /// Returns the node that leads the metadata.
    pub(super) async fn metadata_leader(&self) -> Result<usize, String> {
        let cluster = self.http(1).try_json("/admin/v1/cluster", &[]).await?;
        let leader = cluster["metadata_leader"].as_str().and_then(|name| name.strip_prefix("node-")?.parse().ok());
        leader.ok_or_else(|| format!("no leader: {cluster}"))
    }

    /// Seals every head.
    pub(crate) async fn flush(&self) {
        self.http(1).post("/admin/v1/flush", &[], Vec::new()).await.success().unwrap();
    }

    pub(super) async fn try_finalize(&self, node: usize) -> Reply {
        self.http(node).post("/admin/v1/upgrade/finalize", &[], Vec::new()).await
    }

    /// Raises the cluster to today's level through a node.
    pub(crate) async fn finalize(&self, node: usize) {
        // A node announces its release a moment after its start.
        until("the end of the upgrade", TIMEOUT, || async { self.try_finalize(node).await.success() }).await;
        self.wait_level(Level::NEWEST).await;
    }

    /// Waits until every node tells this level of the cluster.
    pub(super) async fn wait_level(&self, level: Level) {
        for http in self.all_http() {
            until(&format!("{level:?} on every node"), TIMEOUT, || async {
                let cluster = http.try_json("/admin/v1/cluster", &[]).await?;
                if cluster["feature_level"] == level.number() { Ok(()) } else { Err(cluster.to_string()) }
            })
            .await;
        }
    }
}
