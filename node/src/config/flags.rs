//! Flags of `trine node`, which override keys of the file.
use std::net::SocketAddr;
use std::path::PathBuf;

use clap::Args;
use trine_protocol::text::size;

use crate::address::listen_address;

/// Flags of `trine node`: each overrides its key in the file and the environment.
#[derive(Debug, Default, Args)]
#[command(after_help = "Every key of the file is also an environment variable: [node] data_dir is \
TRINE__NODE__DATA_DIR. The error for an unknown key lists the keys of its section.")]
pub(crate) struct NodeFlags {
    /// TOML file with the configuration.
    #[arg(long, env = "TRINE_CONFIG")]
    pub(crate) config: Option<PathBuf>,
    /// Directory for this node's data.
    #[arg(long)]
    pub(crate) data_dir: Option<PathBuf>,
    /// Name of this node, unique in the cluster [default: the host's name].
    #[arg(long)]
    pub(crate) node_name: Option<String>,
    /// Host name or address under which the other nodes reach this one.
    #[arg(long)]
    pub(crate) advertise: Option<String>,
    /// Gossip addresses of other nodes, as `host:port,…`. A DNS name stands for all of its addresses.
    #[arg(long, value_delimiter = ',')]
    pub(crate) join: Option<Vec<String>>,
    /// Create a cluster once this many nodes that have none see each other. With 0 the node only joins an existing cluster.
    #[arg(long)]
    pub(crate) bootstrap_expect: Option<usize>,
    /// Address for all HTTP and gRPC APIs. The node also listens on the usual ports of Loki, Tempo, Mimir and OTLP, on all
    /// interfaces. To change those, use --set with a key such as `listen.loki`.
    #[arg(long, value_parser = listen_address)]
    pub(crate) http: Option<SocketAddr>,
    /// Address for gRPC between nodes.
    #[arg(long, value_parser = listen_address)]
    pub(crate) rpc: Option<SocketAddr>,
    /// Address for the gossip between nodes (UDP).
    #[arg(long, value_parser = listen_address)]
    pub(crate) gossip: Option<SocketAddr>,
    /// Memory budget in bytes, or with a unit such as 512MiB [default: half of the limit of the cgroup or the machine].
    #[arg(long, value_parser = size::parse)]
    pub(crate) memory_bytes: Option<u64>,
    /// Run no rule groups, backfills, keep rules or drop rules, so that you can remove one that harms the node.
    #[arg(long)]
    pub(crate) no_rules: bool,
    /// Any other configuration key, as `section.key=value`. Repeatable.
    #[arg(long = "set", value_name = "KEY=VALUE")]
    pub(crate) set: Vec<String>,
    /// Stop when standard input ends. A process that starts nodes uses this, so that they stop with it.
    #[arg(long, hide = true)]
    pub(crate) stop_with_stdin: bool,
}
