//! Settings of a node's part in the cluster. `node` fills it from file, environment and flags.
pub(crate) mod retention_periods;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;

use tokio::sync::watch;
use trine_collect::live::OperatorSource;
use trine_raft::OwnCertificate;
use trine_store::limits::StreamAge;
use trine_store::model::Signal;
use trine_store::shard::CompactionPolicy;

/// Everything that [`crate::Cluster::start`] needs.
#[derive(Clone, Debug)]
pub struct ClusterConfig {
    /// Directory of this node's log, blocks and metadata.
    pub data_dir: PathBuf,
    /// Name of this node, unique in the cluster; the ordinal host name in a StatefulSet.
    pub node_name: String,
    /// Zone, to spread replicas over.
    pub zone: String,
    /// Node-to-node gRPC listener.
    pub rpc_listen: SocketAddr,
    /// Gossip listener (UDP).
    pub gossip_listen: SocketAddr,
    /// Host that other nodes reach this one by: an address or a DNS name.
    pub advertise_host: String,
    /// `host:port` of this node's HTTP API, for admin pages and links.
    pub http_advertise: String,
    /// `host:port` gossip addresses of peers; DNS names resolve to all their addresses, again and again.
    pub join: Vec<String>,
    /// Create a new cluster once this many nodes without a cluster see each other; the lowest name does it. 0: never.
    pub bootstrap_expect: usize,
    /// Secrets by which the nodes of a cluster know each other. This node shows the first one and accepts all of them. One empty
    /// secret: connections between nodes are not encrypted.
    pub cluster_keys: Vec<String>,
    /// Certificate of the operator's own authority, for connections between nodes.
    pub node_certificate: Option<OwnCertificate>,
    /// Shards of a new cluster.
    pub shards_count: u32,
    /// Replicas of a shard once the cluster has as many nodes.
    pub replication_factor: usize,
    /// Memory that this node may use in all, in bytes.
    pub memory_budget_bytes: u64,
    /// Seal a shard's head when it is this old and not empty, in ms.
    pub head_age_ms_max: u64,
    /// Keep this many bytes of log before the shards that hold it back are sealed.
    pub wal_bytes_soft: u64,
    /// Free bytes of the disk below which no writes are taken. 0: a twentieth of it, 256 MiB to 2 GiB.
    pub disk_reserve_bytes: u64,
    /// Scrub this node's blocks when the last scrub is this long ago, in ms. 0: only by request.
    pub scrub_interval_ms: u64,
    /// Bytes a second that a scrub reads.
    pub scrub_bytes_per_second: u64,
    /// Threads of each pool: for queries, for encoding, and for freezes.
    pub pool_threads: usize,
    /// Files of healed damage stay in quarantine this long, in ms.
    pub quarantine_keep_ms: u64,
    /// Age at which snapshots of this node's blocks are removed, in ms; 0: never.
    pub snapshots_keep_ms: u64,
    /// Access to buckets, if the operator has configured it.
    pub object_store: Option<trine_bucket::Client>,
    /// URL or path of the folder that `[object_store]` names.
    pub object_store_url: Option<String>,
    /// Whether a cluster that never had a tier enables it by itself.
    pub enables_tier: bool,
    /// Tenant of the nodes' own telemetry. A cluster with no other data counts as empty.
    pub own_tenant: String,
    /// Files of healed damage go earlier while the quarantine has more bytes than this.
    pub quarantine_bytes_max: u64,
    /// Rules for the compaction of blocks.
    pub compaction: CompactionPolicy,
    /// Bytes a second that compaction reads on this node; 0: as fast as it goes.
    pub compaction_bytes_per_second: u64,
    /// Age and size limits for stored facts.
    pub retention: Retention,
    /// Settings that the operator has named for this node, and not left to the defaults.
    pub named: NamedSettings,
    /// Bytes a second that this node fetches from others for new replicas, all together; 0: as fast as it goes.
    pub fetch_bytes_per_second: u64,
    /// Replicas that fetch at a time.
    pub fetches_max: usize,
    /// Log entries this far in the future are accepted by the surfaces, in ms: no spread of a stream begins before
    /// that.
    pub future_ms_max: u64,
    /// The places of log entries are settled this long before the newest that may come, in ms: so long can entries be
    /// placed without the metadata group, and so much later does a spread begin.
    pub spread_lead_ms: u64,
    /// Bytes a second of one log stream in one shard beyond which the stream is spread; 0: only by request.
    pub spread_bytes_per_second: u64,
    /// A stream is spread when it was beyond that for so long, in ms.
    pub spread_after_ms: u64,
    /// Time from the wish to stop until the listeners are closed, in ms: load balancers then know that the node is not ready.
    pub stop_delay_ms: u64,
    /// Time from the wish to stop until the process is killed, in ms.
    pub stop_grace_ms: u64,
    /// Name of the StatefulSet that this node is a pod of; empty for none.
    pub stateful_set: String,
    /// Settings of rules that Prometheus' configuration has no place for.
    pub ruler: RulerConfig,
    /// Source and tenant of Kubernetes events, if the cluster stores them.
    pub kubernetes_events: Option<EventsConfig>,
    /// Software version shown to peers.
    pub version: String,
}

/// Settings that the cluster keeps in its metadata, and that an operator has named in a node's file, environment or flags.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct NamedSettings {
    /// Retention of tenants without one of their own.
    pub retention: bool,
    pub replication_factor: bool,
    /// Value of the setting `access.mode` in a cluster that this node founds. 0 is `off`.
    pub first_access_mode: u64,
}

/// Age and size limits for stored facts.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Retention {
    /// By signal, in the order of [`Signal::ALL`], in ms; 0: for ever.
    pub signals_ms: [u64; Signal::ALL.len()],
    /// Tenants whose facts of any signal are kept for another time, in ms; 0: for ever.
    pub tenants_ms: BTreeMap<String, u64>,
    /// Bytes of all blocks of a node, whatever their signal; 0: unbounded.
    pub bytes_max: u64,
    /// Bytes of a node's blocks by signal, in the order of [`Signal::ALL`]; 0: unbounded.
    pub signals_bytes_max: [u64; Signal::ALL.len()],
    /// Streams of the audit trail in [`ClusterConfig::own_tenant`], with a retention that no setting shortens.
    pub audit_trail: Option<StreamAge>,
}

/// Settings that Prometheus' configuration has no place for.
#[derive(Clone, Debug, Default)]
pub struct RulerConfig {
    /// Path of Prometheus' configuration file.
    pub config_file: Option<PathBuf>,
    /// The `Prometheus` object in Kubernetes whose monitors and rules run, too.
    pub operator: Option<OperatorSource>,
    /// Kubeconfig for the discovery of the file, where it names no cluster.
    pub kubeconfig_file: Option<PathBuf>,
    /// Tenant of the rules in files, of their results, and of the targets that name no other.
    pub tenant: String,
    /// URL under which people reach Prometheus' pages; links in alerts lead there.
    pub external_url: String,
    /// Alertmanagers besides those of Prometheus' configuration.
    pub alertmanagers: Option<trine_collect::config::AlertmanagerConfig>,
    pub clock: RulerClock,
    /// Whether rule groups, backfills, keep rules and drop rules are off on this node.
    pub no_rules: bool,
    /// Most bytes of the labels of a scraped series.
    pub series_bytes_max: usize,
    /// Whether the start timestamps on pages are stored.
    pub keeps_start_timestamps: bool,
}

/// Settings of the job that stores Kubernetes events as log lines.
#[derive(Clone, Debug)]
pub struct EventsConfig {
    pub tenant: String,
    /// `None` stands for the service account of this pod.
    pub kubeconfig_file: Option<PathBuf>,
}

/// Clock of the ruler.
#[derive(Clone, Debug, Default)]
pub enum RulerClock {
    /// The node's clock.
    #[default]
    System,
    /// Unix ms that a test sets, so that an hour of rules takes seconds.
    Set(watch::Receiver<i64>),
}
