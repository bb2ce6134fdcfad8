//! A cluster of real processes on loopback.
mod surgery;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::time::Duration;

use rustix::process::Signal as UnixSignal;
use tempfile::TempDir;
use trine_test_kit::{Addresses, Http, NodeCommand, SETTLE_TIMEOUT, Turn, is_settled, memory_dir};

use crate::admin::{Admin, NodeState, Shard, caught_up, replicated};
use crate::binary;
use crate::clock::Clocks;
use crate::disk::LoopDisk;
use crate::error::{Error, Result, io};
use crate::net::{Network, Pids, Realm};
use crate::node::Node;
use crate::wait;

/// What a cluster starts as.
#[derive(Clone, Debug)]
pub struct Options {
    /// 1, or 3 and more.
    pub nodes: usize,
    /// More arguments of `trine node`, for every node.
    pub arguments: Vec<String>,
    /// What surrounds the processes, to be broken.
    pub surroundings: Surroundings,
    /// Whether the cluster is one of [`Options::as_shipped`].
    pub is_as_shipped: bool,
}

/// What can be broken about a cluster besides its processes.
#[derive(Clone, Debug, Default)]
pub struct Surroundings {
    /// Nodes reach each other through a [`Network`].
    pub network: bool,
    /// Without, namespaces where root allows them.
    pub realm: Option<Realm>,
    /// Nodes that may join the [`Network`] later.
    pub spares: usize,
    /// Each node's data is on a disk of its own of so many bytes; needs root.
    pub disk_bytes: Option<u64>,
    /// Each node has a wall clock of its own.
    pub clocks: bool,
    /// Nodes obey [`Cluster::file_faults`].
    pub file_faults: bool,
    /// Variables of every process.
    pub environment: Vec<(String, String)>,
    /// The program; [`binary::path`] without.
    pub binary: Option<PathBuf>,
    /// Zones that the nodes take in turn.
    pub zones: &'static [&'static str],
    /// The nodes have no key, so they do not encrypt their connections.
    pub is_open: bool,
}

/// Key of clusters that have one.
const KEY: &str = "the key of a test";

impl Options {
    /// Describes a small cluster: 4 shards, no stop delay, and its files on a tmpfs where one has room.
    pub fn nodes(nodes: usize) -> Self {
        Self { nodes, arguments: Vec::new(), surroundings: Surroundings::default(), is_as_shipped: false }
    }

    /// Describes a cluster with the product's defaults and its files on disk, for tests of disks, stops and placement.
    pub fn as_shipped(nodes: usize) -> Self {
        Self { is_as_shipped: true, ..Self::nodes(nodes) }
    }

    /// Gives each of up to seven nodes a zone of its own. That compresses their connections, and restricts no placement.
    pub fn in_own_zones(mut self) -> Self {
        self.surroundings.zones = &["a", "b", "c", "d", "e", "f", "g"];
        self
    }

    pub fn with(mut self, arguments: &[&str]) -> Self {
        self.arguments.extend(arguments.iter().map(ToString::to_string));
        self
    }
}

/// How long a node may take from its start until it is ready; generous, since debug builds share small machines.
const READY_PATIENCE: Duration = Duration::from_secs(60);
/// How long shards may take until they have all voters, and a node until it has caught up.
const REPLICATE_PATIENCE: Duration = Duration::from_secs(90);
/// A shard has so many voters once there are as many nodes.
pub(crate) const VOTERS_MAX: usize = 3;
/// How long a node may take to stop when asked to.
const STOP_PATIENCE: Duration = Duration::from_secs(60);
/// Of each log shown on failure.
const LOG_TAIL_BYTES: u64 = 6 << 10;

/// Processes with their data. Ends what it started when dropped, and shows the logs unless [`Cluster::end`] was called.
#[derive(Debug)]
pub struct Cluster {
    // The processes go before what surrounds them.
    nodes: Vec<Node>,
    options: Options,
    http: reqwest::Client,
    ended: bool,
    network: Option<Network>,
    disks: Vec<LoopDisk>,
    /// After the disks, which are mounted in it.
    dir: TempDir,
    /// Addresses in the network of nodes that have not joined yet.
    spares: Vec<Addresses>,
    clocks: Option<Clocks>,
    pids: Pids,
    /// Dropped last: until then no other cluster starts on this machine.
    turn: Turn,
}

impl Cluster {
    /// Starts the nodes and waits until all are ready and every shard has all its voters.
    pub async fn start(options: Options) -> Result<Self> {
        // A single node takes the whole machine, too, because it may get a heavy load or more nodes.
        Self::start_under(Turn::take(VOTERS_MAX).await, options).await
    }

    /// Starts a second cluster for the scenario of this one. The two know nothing of each other.
    pub async fn start_beside(&self, options: Options) -> Result<Self> {
        Self::start_under(self.turn.clone(), options).await
    }

    async fn start_under(turn: Turn, options: Options) -> Result<Self> {
        let binary = options.surroundings.binary.clone().map_or_else(binary::path, Ok)?;
        let dir = if options.is_as_shipped {
            tempfile::Builder::new().prefix("trine-chaos-").tempdir().map_err(io("create a directory"))?
        } else {
            memory_dir()
        };
        let mut cluster = Self {
            nodes: Vec::new(),
            options,
            http: crate::client::http(),
            ended: false,
            dir,
            spares: Vec::new(),
            network: None,
            disks: Vec::new(),
            clocks: None,
            pids: Pids::default(),
            turn,
        };
        cluster.surround()?;
        cluster.boot(&binary).await?;
        Ok(cluster)
    }

    /// Makes what the processes will live in.
    fn surround(&mut self) -> Result<()> {
        let (count, wanted) = (self.options.nodes, self.options.surroundings.clone());
        if wanted.network {
            self.network = Some(Network::new(count + wanted.spares, wanted.realm)?);
        }
        if let Some(bytes) = wanted.disk_bytes {
            for n in 0..count {
                self.disks.push(LoopDisk::create(self.dir.path(), &format!("disk-{}", n + 1), bytes)?);
            }
        }
        if wanted.clocks {
            self.clocks = Some(Clocks::create(self.dir.path(), count)?);
        }
        Ok(())
    }

    async fn boot(&mut self, binary: &Path) -> Result<()> {
        let count = self.options.nodes;
        let spares = if self.network.is_some() { self.options.surroundings.spares } else { 0 };
        let mut all: Vec<Addresses> = (0..count + spares).map(|n| self.address(n)).collect();
        if let Some(network) = &mut self.network {
            network.start(&all, self.pids.clone()).await?;
        }
        self.spares = all.split_off(count);
        for (n, at) in all.iter().enumerate() {
            self.push(self.command(n, binary, &all, count).at(*at))?;
        }
        self.wait_all_ready().await
    }

    fn address(&self, n: usize) -> Addresses {
        self.network.as_ref().map_or_else(Addresses::own, |network| network.address(n))
    }

    /// Returns the addresses of all nodes so far.
    fn seeds(&self) -> Vec<Addresses> {
        self.nodes.iter().map(|node| node.command.addresses).collect()
    }

    fn push(&mut self, command: NodeCommand) -> Result<()> {
        self.nodes.push(Node::new(command, self.dir.path()));
        self.restart(self.nodes.len() - 1)
    }

    /// Describes node `n` in its surroundings. The caller gives it its addresses.
    fn command(&self, n: usize, binary: &Path, seeds: &[Addresses], expected_count: usize) -> NodeCommand {
        let wanted = &self.options.surroundings;
        let name = format!("node-{}", n + 1);
        let data_dir = self.disks.get(n).map_or_else(|| self.dir().join(&name), |disk| disk.mount().join("data"));
        let reached = |(n, s): (usize, &Addresses)| match &self.network {
            None => s.gossip,
            Some(network) => SocketAddr::from((network.advertised(n), s.gossip.port())),
        };
        let seeds: Vec<SocketAddr> = seeds.iter().enumerate().map(reached).collect();
        let mut command = NodeCommand::new(binary, &name, data_dir).join(&seeds, expected_count);
        command.has_shipped_defaults = self.options.is_as_shipped;
        if let Some(zone) = wanted.zones.iter().cycle().nth(n) {
            command.set(&[&format!("node.zone={zone:?}")]);
        }
        command.arguments.extend(self.options.arguments.iter().cloned());
        if let Some(network) = &self.network {
            command.wrapper = network.prefix(n);
            command.advertised = Some(network.advertised(n).into());
        }
        if wanted.file_faults {
            command = command.env("TRINE_TEST_FILE_FAULTS", self.faults_path(n));
        }
        if !wanted.is_open {
            command = command.env("TRINE__CLUSTER__KEY", KEY);
        }
        let of_clock = self.clocks.iter().flat_map(|clocks| clocks.environment(n));
        wanted
            .environment
            .iter()
            .cloned()
            .chain(of_clock)
            .fold(command, |command, (name, value)| command.env(&name, value))
    }

    /// The links between the nodes, if they were asked for.
    pub fn network(&self) -> Option<&Network> {
        self.network.as_ref()
    }

    /// A node's own disk, if it was asked for.
    pub fn disk(&mut self, n: usize) -> Option<&mut LoopDisk> {
        self.disks.get_mut(n)
    }

    /// The nodes' clocks, if they were asked for.
    pub fn clocks(&self) -> Option<&Clocks> {
        self.clocks.as_ref()
    }

    /// Sets the faults of a node's file operations, in the words of `store::faults`; this needs
    /// [`Surroundings::file_faults`] and a debug build.
    pub fn file_faults(&self, n: usize, rule: Option<&str>) -> Result<()> {
        assert!(self.options.surroundings.file_faults, "the nodes were started without faults of files");
        let (path, new) = (self.faults_path(n), self.faults_path(n).with_extension("new"));
        let written = std::fs::write(&new, rule.unwrap_or_default()).and_then(|()| std::fs::rename(&new, &path));
        written.map_err(io(format!("write {}", path.display())))
    }

    fn faults_path(&self, n: usize) -> PathBuf {
        self.dir.path().join(format!("file-faults-{}", n + 1))
    }

    /// Where a node's data is.
    pub fn data_dir(&self, n: usize) -> &Path {
        self.nodes[n].data_dir()
    }

    /// Where a node's log is.
    pub fn log_path(&self, n: usize) -> &Path {
        self.nodes[n].log_path()
    }

    /// Where everything of this cluster is.
    pub fn dir(&self) -> &Path {
        self.dir.path()
    }

    /// Whether a node's process has been started and not killed since; it may have ended by itself.
    pub fn is_started(&self, n: usize) -> bool {
        self.nodes[n].pid().is_some()
    }

    /// How a node's process ended, if it did by itself.
    pub fn exit_status(&mut self, n: usize) -> Option<String> {
        self.nodes[n].exit_status()
    }

    /// What panicked so far in the processes: position of the node, place and message.
    pub fn panics(&self) -> Result<Vec<(usize, String)>> {
        let mut all = Vec::new();
        for (n, node) in self.nodes.iter().enumerate() {
            all.extend(node.panics()?.into_iter().map(|message| (n, message)));
        }
        Ok(all)
    }

    /// Keeps data and logs when this ends; says where.
    pub fn keep(&mut self) -> PathBuf {
        self.dir.disable_cleanup(true);
        self.dir.path().to_path_buf()
    }

    async fn wait_all_ready(&mut self) -> Result<()> {
        for n in 0..self.nodes.len() {
            self.wait_ready(n).await?;
        }
        self.wait_replicated(self.nodes.len().min(VOTERS_MAX)).await
    }

    /// Waits until every shard has exactly its voters, the leaders are even, and no operation is open. Asks the first node.
    pub async fn wait_settled(&self) -> Result<()> {
        let http = Http::new(&format!("http://{}", self.http(0)));
        wait::until("a settled cluster", SETTLE_TIMEOUT, || is_settled(&http, self.len())).await
    }

    /// Adds a node that joins the others; returns its position at once.
    pub fn join(&mut self) -> Result<usize> {
        let n = self.nodes.len();
        let at = if self.spares.is_empty() { self.address(n) } else { self.spares.remove(0) };
        self.push(self.command(n, &self.nodes[0].command.binary, &self.seeds(), 0).at(at))?;
        Ok(n)
    }

    pub fn len(&self) -> usize {
        self.nodes.len()
    }

    pub fn is_empty(&self) -> bool {
        self.nodes.is_empty()
    }

    /// Where clients reach a node.
    pub fn http(&self, n: usize) -> SocketAddr {
        self.nodes[n].command.addresses.http
    }

    /// Where other nodes reach it: gRPC, and gossip (UDP).
    pub fn internal(&self, n: usize) -> (SocketAddr, SocketAddr) {
        (self.nodes[n].command.addresses.rpc, self.nodes[n].command.addresses.gossip)
    }

    pub fn name(&self, n: usize) -> &str {
        self.nodes[n].name()
    }

    pub fn admin(&self, n: usize) -> Admin {
        Admin::new(self.http.clone(), self.nodes[n].command.addresses.http)
    }

    /// Positions of all nodes but one.
    pub fn others(&self, n: usize) -> Vec<usize> {
        (0..self.nodes.len()).filter(|other| *other != n).collect()
    }

    /// Addresses that clients reach these nodes by.
    pub fn https(&self, nodes: &[usize]) -> Vec<SocketAddr> {
        nodes.iter().map(|n| self.http(*n)).collect()
    }

    /// SIGKILL; returns once the process is gone.
    pub fn kill(&mut self, n: usize) -> Result<()> {
        self.nodes[n].kill()
    }

    /// SIGKILL to all before any is waited for.
    pub fn kill_all(&mut self) -> Result<()> {
        self.kill_together(&(0..self.nodes.len()).collect::<Vec<_>>())
    }

    /// SIGKILL to these nodes before any of them is waited for.
    pub fn kill_together(&mut self, nodes: &[usize]) -> Result<()> {
        for n in nodes {
            match self.nodes[*n].signal(UnixSignal::KILL) {
                Ok(()) | Err(Error::Ended { .. }) => {}
                Err(other) => return Err(other),
            }
        }
        nodes.iter().try_for_each(|n| self.nodes[*n].kill())
    }

    /// SIGTERM; returns once the process has ended by itself.
    pub async fn stop(&mut self, n: usize) -> Result<()> {
        self.nodes[n].signal(UnixSignal::TERM)?;
        self.nodes[n].ended(STOP_PATIENCE).await
    }

    /// SIGTERM to all before any is waited for; returns once all have ended by themselves.
    pub async fn stop_all(&mut self) -> Result<()> {
        self.stop_together(&(0..self.nodes.len()).collect::<Vec<_>>()).await
    }

    /// Stops some of the nodes like [`Self::stop_all`].
    pub async fn stop_together(&mut self, nodes: &[usize]) -> Result<()> {
        for &n in nodes {
            if self.nodes[n].pid().is_some() {
                self.nodes[n].signal(UnixSignal::TERM)?;
            }
        }
        for &n in nodes {
            self.nodes[n].ended(STOP_PATIENCE).await?;
        }
        Ok(())
    }

    /// Lines of a node's log with this text, since its first start.
    pub fn log_lines(&self, n: usize, text: &str) -> Result<usize> {
        self.nodes[n].log_lines(text)
    }

    /// A path beside a node's data, on the same file system.
    pub fn beside_data(&self, n: usize, what: &str) -> PathBuf {
        self.dir.path().join(format!("{}-{what}", self.name(n)))
    }

    /// Gives an argument of a node's later starts another value.
    pub fn set_argument(&mut self, n: usize, flag: &str, value: &str) {
        self.nodes[n].set_argument(flag, value);
    }

    /// Waits for a node to end by itself.
    pub async fn wait_ended(&mut self, n: usize) -> Result<()> {
        self.nodes[n].ended(STOP_PATIENCE).await
    }

    /// SIGSTOP: connections stay open, nothing answers.
    pub fn pause(&self, n: usize) -> Result<()> {
        self.nodes[n].signal(UnixSignal::STOP)
    }

    /// SIGCONT.
    pub fn resume(&self, n: usize) -> Result<()> {
        self.nodes[n].signal(UnixSignal::CONT)
    }

    /// Gives a node another program for its later starts.
    pub fn set_binary(&mut self, n: usize, binary: &Path) {
        self.nodes[n].command.binary = binary.to_owned();
    }

    /// Starts a node that ended, on its old data and addresses; does not wait.
    pub fn restart(&mut self, n: usize) -> Result<()> {
        self.nodes[n].spawn()?;
        self.pids.set(n, self.nodes[n].pid());
        Ok(())
    }

    /// Removes the data of a node that ended.
    pub fn wipe(&self, n: usize) -> Result<()> {
        self.nodes[n].wipe()
    }

    /// `Err` if a node's process ended by itself.
    pub fn check_alive(&mut self, n: usize) -> Result<()> {
        let node = &mut self.nodes[n];
        match node.exit_status() {
            None => Ok(()),
            Some(status) => Err(Error::Ended { node: node.name().to_owned(), status }),
        }
    }

    /// Resident memory of a running node, in bytes.
    pub fn resident_bytes(&self, n: usize) -> Option<u64> {
        self.nodes[n].resident_bytes()
    }

    /// The most that a running node's process has had resident since it started, in bytes.
    pub fn peak_resident_bytes(&self, n: usize) -> Option<u64> {
        self.nodes[n].peak_resident_bytes()
    }

    /// Waits until a node says that it serves.
    pub async fn wait_ready(&mut self, n: usize) -> Result<()> {
        let admin = self.admin(n);
        let what = format!("{} ready", self.name(n));
        let node = &mut self.nodes[n];
        wait::until(&what, READY_PATIENCE, || {
            let (admin, gone) = (admin.clone(), node.exit_status());
            async move {
                match gone {
                    Some(status) => Ok(Err(status)),
                    None => admin.ready().await.map(Ok),
                }
            }
        })
        .await?
        .map_err(|status| Error::Ended { node: self.nodes[n].name().to_owned(), status })
    }

    /// Waits until every shard has a leader and `voters` voters, by the admin API of the first node that runs.
    pub async fn wait_replicated(&self, voters: usize) -> Result<()> {
        self.wait_shards(&format!("{voters} voters of every shard"), |shards| replicated(shards, voters)).await
    }

    /// Waits until a node's replicas have applied what their leaders have now.
    pub async fn wait_caught_up(&self, n: usize) -> Result<()> {
        let name = self.nodes[n].name().to_owned();
        let goals = Mutex::new(BTreeMap::new());
        let test = |shards: &[Shard]| caught_up(shards, &name, &mut goals.lock().expect("the test does not panic"));
        self.wait_shards(&format!("{name} without lag"), test).await
    }

    /// Waits until the shards as some running node sees them satisfy `test`.
    pub async fn wait_shards(
        &self,
        what: &str,
        test: impl Fn(&[Shard]) -> std::result::Result<(), String>,
    ) -> Result<()> {
        let admin = self.admin(self.some_running());
        wait::until(what, REPLICATE_PATIENCE, || {
            let (admin, test) = (admin.clone(), &test);
            async move { test(&admin.shards().await.map_err(|e| e.to_string())?) }
        })
        .await
    }

    /// Changes settings of the cluster, and waits until every node shows these values.
    pub async fn change_settings(&self, values: &[(&str, &str)]) -> Result<()> {
        let url = |n: usize| format!("http://{}/admin/v1/settings", self.http(n));
        let settings: serde_json::Value = values.iter().copied().collect();
        let ask = |request: reqwest::RequestBuilder| async {
            let reply = request.timeout(READY_PATIENCE).send().await.and_then(reqwest::Response::error_for_status);
            reply.map_err(|e| e.to_string())?.json::<serde_json::Value>().await.map_err(|e| e.to_string())
        };
        let change = || ask(self.http.patch(url(0)).json(&serde_json::json!({ "settings": settings })));
        wait::until("a change of the settings", READY_PATIENCE, change).await?;
        for n in 0..self.len() {
            wait::until("the new settings", READY_PATIENCE, || async {
                let shown = ask(self.http.get(url(n))).await?;
                let is_new = values.iter().all(|(name, value)| shown["cluster"][name] == *value);
                if is_new { Ok(()) } else { Err(shown.to_string()) }
            })
            .await?;
        }
        Ok(())
    }

    /// Positions of nodes, those that lead most shards first.
    pub async fn by_leaders(&self) -> Result<Vec<usize>> {
        let states: Vec<NodeState> = self.admin(self.some_running()).nodes().await?;
        let leads = |n: usize| states.iter().find(|s| s.name == self.name(n)).map_or(0, |s| s.leaders_count);
        let mut order: Vec<usize> = (0..self.nodes.len()).collect();
        order.sort_by_key(|n| std::cmp::Reverse(leads(*n)));
        Ok(order)
    }

    fn some_running(&self) -> usize {
        self.nodes.iter().position(|n| n.pid().is_some()).unwrap_or(0)
    }

    /// Ends all nodes without showing their logs: the scenario has passed.
    pub fn end(mut self) -> Result<()> {
        self.ended = true;
        self.kill_all()
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        if std::env::var_os("TRINE_CHAOS_KEEP").is_some() {
            self.dir.disable_cleanup(true);
            eprintln!("data and logs are kept under {}", self.dir.path().display());
        }
        if self.ended {
            return;
        }
        for node in &self.nodes {
            eprintln!("--- end of the log of {}\n{}", node.name(), node.log_tail(LOG_TAIL_BYTES));
        }
    }
}
