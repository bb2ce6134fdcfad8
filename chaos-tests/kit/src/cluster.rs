//! Ready clusters of `trine node` processes.
mod builder;
mod settled;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use tempfile::TempDir;

pub use self::builder::ClusterBuilder;
pub use self::settled::is_settled;
use crate::http::Http;
use crate::node::{NodeCommand, wait_ready};
use crate::process::Program;
use crate::turn::Turn;
use crate::until::until;

/// Longest wait for [`is_settled`].
pub const SETTLE_TIMEOUT: Duration = Duration::from_secs(90);

/// Ready nodes, named `node-1` and so on, and the directories that they live in. Methods count nodes from 0.
#[derive(Debug)]
pub struct Cluster {
    // Fields are dropped in order: the processes end before their files go, and the next cluster waits for both.
    /// A killed node has `None`.
    programs: Vec<Option<Program>>,
    commands: Vec<NodeCommand>,
    pub nodes: Vec<Node>,
    /// Base URL of the first node.
    pub url: String,
    /// Client of the first node.
    pub http: Http,
    /// `host:port` of the first node's OTLP over gRPC.
    pub otlp_grpc: String,
    /// Base URL of the first node's OTLP over HTTP.
    pub otlp_http: String,
    /// Addresses of the first node for clients that send spans or syslog, by the key in the section `listen`.
    pub receivers: BTreeMap<&'static str, SocketAddr>,
    dir: TempDir,
    _data: Option<TempDir>,
    _turn: Turn,
}

/// The client's side of one node.
#[derive(Clone, Debug)]
pub struct Node {
    /// Base URL of every HTTP and gRPC API.
    pub url: String,
    pub http: Http,
    /// Host and port of [`Self::url`].
    pub address: SocketAddr,
}

impl Cluster {
    /// Starts one node with settings (`section.key=value`), and waits until it is ready.
    pub async fn one(settings: &[&str]) -> Self {
        Self::builder(1).settings(settings).start().await
    }

    /// Starts three nodes with settings (`section.key=value`), and waits until each is ready.
    pub async fn three(settings: &[&str]) -> Self {
        Self::builder(3).settings(settings).start().await
    }

    /// Describes a cluster that needs more than settings.
    pub fn builder(nodes_count: usize) -> ClusterBuilder {
        ClusterBuilder::new(nodes_count)
    }

    /// Waits until every shard has all its voters, the leaders are even, and no operation is open. All nodes must run.
    pub async fn settle(&self) {
        until("a settled cluster", SETTLE_TIMEOUT, || is_settled(&self.http, self.nodes.len())).await;
    }

    /// Ends all nodes at once without warning, and starts them again on their data.
    pub async fn crash(&mut self) {
        self.programs.fill_with(|| None);
        self.start_missing().await;
    }

    /// Asks a node to stop, starts it again, and waits until all are ready.
    pub async fn restart(&mut self, n: usize) {
        self.program(n).stop().await;
        self.crash_one(n, async {}).await;
    }

    /// Ends a node without warning, and starts it again once `meanwhile` is done.
    pub async fn crash_one(&mut self, n: usize, meanwhile: impl Future<Output = ()>) {
        self.kill(n);
        meanwhile.await;
        self.start_missing().await;
    }

    /// Ends a node without warning.
    pub fn kill(&mut self, n: usize) {
        self.programs[n] = None;
    }

    /// Starts the nodes that were killed, and waits until all are ready.
    pub async fn start_missing(&mut self) {
        for (program, command) in self.programs.iter_mut().zip(&self.commands) {
            program.get_or_insert_with(|| command.spawn(self.dir.path()));
        }
        for node in &self.nodes {
            wait_ready(&node.http, || self.programs.iter_mut().flatten().find_map(Program::ended)).await;
        }
    }

    /// Gives all nodes more settings from their next start on.
    pub fn set(&mut self, settings: &[&str]) {
        for command in &mut self.commands {
            command.set(settings);
        }
    }

    /// Returns the command of a node's next start, for example to change its binary.
    pub fn command(&mut self, n: usize) -> &mut NodeCommand {
        &mut self.commands[n]
    }

    /// Returns the process of a node that runs.
    pub fn program(&mut self, n: usize) -> &mut Program {
        self.programs[n].as_mut().expect("the node has not been killed")
    }

    /// Returns a node's data directory.
    pub fn data_dir(&self, n: usize) -> &Path {
        &self.commands[n].data_dir
    }

    /// Returns the directory with the logs (`node-1.log`). A test may keep the files of other programs there.
    pub fn dir(&self) -> &Path {
        self.dir.path()
    }

    /// The node that clients write to.
    pub fn first(&self) -> &Node {
        &self.nodes[0]
    }

    /// Host and port of [`Self::url`].
    pub fn address(&self) -> SocketAddr {
        self.first().address
    }

    /// Seals every head, so that what was written is read from blocks.
    pub async fn flush(&self) {
        let reply = self.http.post("/admin/v1/flush", &[], Vec::new()).await;
        assert!(reply.status == 200 || reply.status == 202, "flush: {} {}", reply.status, reply.text());
    }
}
