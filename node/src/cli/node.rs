//! Flags of `trine node` and `trine dev`.
use std::net::SocketAddr;
use std::path::PathBuf;

use clap::Args;

use crate::address::listen_address;
use crate::size;

/// Flags of `trine node`: each overrides its key in the file and the environment.
#[derive(Debug, Default, Args)]
#[command(after_help = "Every key of the file is also an environment variable: [node] data_dir is \
TRINE__NODE__DATA_DIR. See docs/config.md for all keys.")]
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
    /// interfaces. To change those, use --set with the `listen` keys in docs/config.md.
    #[arg(long, value_parser = listen_address)]
    pub(crate) http: Option<SocketAddr>,
    /// Address for the gRPC traffic between nodes.
    #[arg(long, value_parser = listen_address)]
    pub(crate) rpc: Option<SocketAddr>,
    /// Address for the gossip between nodes (UDP).
    #[arg(long, value_parser = listen_address)]
    pub(crate) gossip: Option<SocketAddr>,
    /// Memory budget in bytes, or with a unit such as 512MiB [default: half of the limit of the cgroup or the machine].
    #[arg(long, value_parser = size::parse)]
    pub(crate) memory_bytes: Option<u64>,
    /// Any other configuration key, as `section.key=value`. May be repeated.
    #[arg(long = "set", value_name = "KEY=VALUE")]
    pub(crate) set: Vec<String>,
    /// Stop when standard input ends. A process that starts nodes uses this, so that they stop with it.
    #[arg(long, hide = true)]
    pub(crate) stop_with_stdin: bool,
}

const DEV_EXAMPLES: &str = "Examples:
  trine dev                 then open the address that it prints
  trine dev --demo          with a simulated shop that has an incident every few minutes
  trine dev --port 9190     beside a Prometheus that uses port 9090";

#[derive(Clone, Debug, Args)]
#[command(after_help = DEV_EXAMPLES)]
pub(crate) struct DevFlags {
    /// Send the metrics, logs and traces of a simulated shop to the tenant `demo`.
    #[arg(long)]
    pub(crate) demo: bool,
    /// Directory for the data of the nodes.
    #[arg(long, default_value = "data")]
    pub(crate) data_dir: PathBuf,
    /// HTTP port of the first node. The others use the ports that follow. With the default port, the first node also listens
    /// on those usual ports of Loki, Tempo, Mimir, OTLP, Jaeger, Zipkin and syslog that are free.
    #[arg(long, default_value_t = 9090)]
    pub(crate) port: u16,
    /// Number of nodes, up to 9. A cluster may grow from one start to the next.
    #[arg(long, default_value_t = 3)]
    pub(crate) nodes: u16,
    /// Memory budget of each node in bytes, or with a unit such as 512MiB [default: an equal share of one node's default].
    #[arg(long, env = "TRINE__NODE__MEMORY_BYTES", value_parser = size::parse)]
    pub(crate) memory_bytes: Option<u64>,
}
