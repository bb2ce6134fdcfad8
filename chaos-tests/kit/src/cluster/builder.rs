//! The choices before a cluster starts.
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;

use super::{Cluster, Node};
use crate::address::{Addresses, localhost_ports, own_ports};
use crate::environment::{binary, memory_dir};
use crate::node::NodeCommand;
use crate::turn::Turn;

/// Listeners of the first node. The first release has only the first two.
const RECEIVERS: [&str; 9] = [
    "otlp_grpc",
    "otlp_http",
    "jaeger_grpc",
    "jaeger_http",
    "jaeger_compact",
    "jaeger_binary",
    "zipkin",
    "syslog_tcp",
    "syslog_udp",
];

/// A cluster that has not started yet.
#[derive(Debug)]
#[must_use]
pub struct ClusterBuilder {
    /// Their binaries and data directories are filled in at the start.
    commands: Vec<NodeCommand>,
    receiver_ports: [u16; RECEIVERS.len()],
    binary: Option<PathBuf>,
    is_on_disk: bool,
}

impl ClusterBuilder {
    pub(super) fn new(nodes_count: usize) -> Self {
        let mut commands: Vec<_> = (1..=nodes_count).map(|n| NodeCommand::new("", &format!("node-{n}"), "")).collect();
        let (ip, [http, rpc, gossip, receiver_ports @ ..]) = own_ports::<{ 3 + RECEIVERS.len() }>();
        commands[0].addresses = Addresses::with_ports(ip, [http, rpc, gossip]);
        Self { commands, receiver_ports, binary: None, is_on_disk: false }
    }

    /// Adds settings (`section.key=value`) for all nodes. They override those of the kit.
    pub fn settings(self, settings: &[&str]) -> Self {
        self.each(|command| command.settings(settings))
    }

    /// Gives each node a zone of its own.
    pub fn in_own_zones(self) -> Self {
        self.each(|command| {
            let zone = format!("node.zone=\"zone-of-{}\"", command.name);
            command.settings(&[zone.as_str()])
        })
    }

    /// Adds a variable for all nodes.
    pub fn env(self, name: &str, value: impl Into<OsString>) -> Self {
        let value = value.into();
        self.each(|command| command.env(name, &value))
    }

    /// Starts each node through a program with its arguments, such as `prlimit --nofile=200`.
    pub fn below(self, wrapper: &[&str]) -> Self {
        self.each(|command| command.below(wrapper))
    }

    /// Runs this binary in place of [`binary`].
    pub fn binary(mut self, binary: impl Into<PathBuf>) -> Self {
        self.binary = Some(binary.into());
        self
    }

    /// Keeps the data in [`Cluster::dir`] in place of a tmpfs.
    pub fn on_disk(mut self) -> Self {
        self.is_on_disk = true;
        self
    }

    /// Listens on 127.0.0.1, for certificates and programs that know no other address.
    pub fn on_localhost(mut self) -> Self {
        self.receiver_ports = localhost_ports();
        self.each(|command| command.at(Addresses::localhost()))
    }

    /// Returns the address that a node will have.
    pub fn ip(&self, n: usize) -> IpAddr {
        self.commands[n].addresses.http.ip()
    }

    /// Waits for a [`Turn`], starts the nodes, and waits until each is ready.
    pub async fn start(mut self) -> Cluster {
        let count = self.commands.len();
        let usual = self.binary.take().unwrap_or_else(binary);
        let turn = Turn::take(count).await;
        let dir = tempfile::tempdir().expect("a temporary directory can be made");
        let data = (!self.is_on_disk).then(memory_dir);
        for (n, command) in self.commands.iter_mut().enumerate() {
            command.binary = other_binary(n, count).unwrap_or_else(|| usual.clone());
            command.data_dir = data.as_ref().unwrap_or(&dir).path().join(&command.name);
        }
        let receivers = self.open_receivers();
        let seeds: Vec<SocketAddr> = self.commands.iter().map(|command| command.addresses.gossip).collect();
        let commands = if count == 1 { self.commands } else { self.each(|c| c.join(&seeds, count)).commands };
        let node = |c: &NodeCommand| Node { url: c.url(), http: c.http(), address: c.addresses.http };
        let nodes: Vec<Node> = commands.iter().map(node).collect();
        let mut cluster = Cluster {
            programs: commands.iter().map(|_| None).collect(),
            commands,
            url: nodes[0].url.clone(),
            http: nodes[0].http.clone(),
            nodes,
            otlp_grpc: receivers["otlp_grpc"].to_string(),
            otlp_http: format!("http://{}", receivers["otlp_http"]),
            receivers,
            dir,
            _data: data,
            _turn: turn,
        };
        cluster.start_missing().await;
        cluster
    }

    fn open_receivers(&mut self) -> BTreeMap<&'static str, SocketAddr> {
        let ip = self.ip(0);
        let first = &mut self.commands[0];
        let count = if first.is_first_release() { 2 } else { RECEIVERS.len() };
        let addresses = self.receiver_ports.map(|port| SocketAddr::new(ip, port));
        let receivers: BTreeMap<_, _> = RECEIVERS.into_iter().zip(addresses).take(count).collect();
        // These come first, so that the settings of the test override them.
        let settings = receivers.iter().flat_map(|(name, at)| ["--set".to_owned(), format!("listen.{name}={at}")]);
        first.arguments.splice(..0, settings);
        receivers
    }

    fn each(mut self, change: impl FnMut(NodeCommand) -> NodeCommand) -> Self {
        self.commands = self.commands.into_iter().map(change).collect();
        self
    }
}

/// Returns `TRINE_OTHER_BIN` for the last `TRINE_OTHER_NODES` nodes (1) of a cluster of several: clusters of two releases
/// must pass what each of them passes.
fn other_binary(n: usize, nodes_count: usize) -> Option<PathBuf> {
    let others_count =
        std::env::var("TRINE_OTHER_NODES").map_or(1, |count| count.parse().expect("TRINE_OTHER_NODES is a count"));
    std::env::var_os("TRINE_OTHER_BIN").filter(|_| nodes_count > 1 && n + others_count >= nodes_count).map(Into::into)
}
