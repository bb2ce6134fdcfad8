//! The sections of the configuration: keys, what they mean, and their defaults. `docs/config.md` is made of this file.
use std::collections::BTreeMap;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use trine_api::TranslationStrategy;

use crate::size;

/// Identity and resources of this node.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct NodeConfig {
    /// Directory for the log, the blocks and the metadata of this node.
    pub(crate) data_dir: PathBuf,
    /// Name of this node, unique in the cluster. Empty: the host's name.
    pub(crate) name: String,
    /// Zone of this node, such as a data centre. The replicas of a shard are in different zones if there are enough. Empty: the
    /// zone that `k8s:` in `cluster.join` finds.
    pub(crate) zone: String,
    /// Host name, IPv4 or IPv6 address under which the other nodes reach this one. Empty: the host of `listen.rpc`, or loopback.
    pub(crate) advertise: String,
    /// Memory budget, in bytes or as `"512MiB"`: at least 128 MiB. 0: half of the limit of the cgroup or the machine.
    #[serde(deserialize_with = "size::deserialize")]
    pub(crate) memory_bytes: u64,
    /// Time in seconds for which a node that was asked to stop still answers requests. `/ready` answers 503 meanwhile. Use more
    /// than your load balancer needs to notice that: for Kubernetes' Services a few seconds, and for others their interval
    /// times their threshold.
    pub(crate) stop_delay_s: u64,
    /// Time in seconds from the request to stop until the process is killed, such as `terminationGracePeriodSeconds` of a pod
    /// without the time of its `preStop` hook. A node waits for its turn to stop, or drains itself, until 20 s before this
    /// time ends, but for at least two thirds of it.
    pub(crate) stop_grace_s: u64,
}

impl Default for NodeConfig {
    fn default() -> Self {
        let s = String::new;
        Self {
            data_dir: PathBuf::from("data"),
            name: s(),
            zone: s(),
            advertise: s(),
            memory_bytes: 0,
            stop_delay_s: 5,
            stop_grace_s: 60,
        }
    }
}

/// Listeners as `address:port`. The address is an IP address, not a name. An empty string turns a listener off, but
/// `http`, `rpc` and `gossip` must stay on. `[::]` listens on IPv4 and, if the machine has it, on IPv6. So does `0.0.0.0` with
/// `cluster.stateful_set`, or if `node.advertise` leads to IPv6 first.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct ListenConfig {
    /// All HTTP and gRPC APIs, and `/metrics`.
    pub(crate) http: String,
    /// The same APIs on Loki's usual port.
    pub(crate) loki: String,
    /// The same APIs on Tempo's usual port.
    pub(crate) tempo: String,
    /// The same APIs on Mimir's usual port.
    pub(crate) mimir: String,
    /// OTLP over gRPC.
    pub(crate) otlp_grpc: String,
    /// OTLP over HTTP.
    pub(crate) otlp_http: String,
    /// Spans of Jaeger over gRPC, such as `0.0.0.0:14250`. This port and the next six are closed unless you name them.
    pub(crate) jaeger_grpc: String,
    /// Spans of Jaeger over HTTP, in Thrift. Usual port: 14268.
    pub(crate) jaeger_http: String,
    /// Spans for Jaeger's agent over UDP, in Thrift's compact protocol. Usual port: 6831.
    pub(crate) jaeger_compact: String,
    /// The same in Thrift's binary protocol. Usual port: 6832.
    pub(crate) jaeger_binary: String,
    /// Spans of Zipkin in all its formats. Usual port: 9411.
    pub(crate) zipkin: String,
    /// Syslog over TCP, such as `0.0.0.0:1514`. With a certificate in `tls`, over TLS.
    pub(crate) syslog_tcp: String,
    /// Syslog over UDP.
    pub(crate) syslog_udp: String,
    /// Traffic between nodes (gRPC).
    pub(crate) rpc: String,
    /// Gossip between nodes (UDP).
    pub(crate) gossip: String,
}

impl Default for ListenConfig {
    fn default() -> Self {
        let at = |port: u16| format!("0.0.0.0:{port}");
        Self {
            http: at(9090),
            loki: at(3100),
            tempo: at(3200),
            mimir: at(8080),
            otlp_grpc: at(4317),
            otlp_http: at(4318),
            jaeger_grpc: String::new(),
            jaeger_http: String::new(),
            jaeger_compact: String::new(),
            jaeger_binary: String::new(),
            zipkin: String::new(),
            syslog_tcp: String::new(),
            syslog_udp: String::new(),
            rpc: at(7070),
            gossip: at(7071),
        }
    }
}

/// Tenants of spans that come to Jaeger's and Zipkin's ports without `X-Scope-OrgID`, and of syslog. Empty: the tenant `default`.
/// Syslog and packets over UDP have no credentials either, so they need a name here once requests need a token.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct ReceiverTenants {
    /// For `listen.jaeger_grpc`.
    pub(crate) jaeger_grpc: String,
    /// For `listen.jaeger_http`.
    pub(crate) jaeger_http: String,
    /// For `listen.jaeger_compact`.
    pub(crate) jaeger_compact: String,
    /// For `listen.jaeger_binary`.
    pub(crate) jaeger_binary: String,
    /// For `listen.zipkin`.
    pub(crate) zipkin: String,
    /// For `listen.syslog_tcp`.
    pub(crate) syslog_tcp: String,
    /// For `listen.syslog_udp`.
    pub(crate) syslog_udp: String,
}

/// Discovery of other nodes, and the layout of a new cluster.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct ClusterSection {
    /// Gossip addresses of other nodes. `host:port` stands for all addresses of the host, `srv:NAME` for the targets of a DNS SRV
    /// record, `k8s:SERVICE` or `k8s:NAMESPACE/SERVICE` for the pods of a Kubernetes Service, and `file:PATH` for the lines of
    /// a file. All are looked up again every 5 s, but `k8s:` only while a node is missing.
    pub(crate) join: Vec<String>,
    /// Create a cluster once this many nodes that have none see each other. 0: only join an existing cluster.
    /// With 3 or more, a new cluster takes no requests before each shard has three voters, unless it has fewer replicas.
    pub(crate) bootstrap_expect: usize,
    /// Name of the StatefulSet that this node is a pod of, in the pod's namespace. A pod beyond `spec.replicas` then drains
    /// itself before it stops. The node must have the name of its pod, and the pod's account needs `get` on the StatefulSet.
    pub(crate) stateful_set: String,
    /// Secret that all nodes share. Nodes prove to each other that they have it, and encrypt their connections. Empty: the ports
    /// `listen.rpc` and `listen.gossip` are open to everybody who reaches them.
    pub(crate) key: String,
    /// File that has the secret, instead of `key`.
    pub(crate) key_file: PathBuf,
    /// Name of an empty Kubernetes Secret, in which the pods of a new cluster make a key unless they are given one. The chart
    /// sets it: see docs/operations/helm.md.
    pub(crate) key_secret: String,
    /// Second secret that this node accepts while `key` changes: see docs/operations/access.md. `none`: it accepts nodes without a
    /// key.
    pub(crate) second_key: String,
    /// File that has the second secret, instead of `second_key`.
    pub(crate) second_key_file: PathBuf,
    /// Certificate of this node from a CA of your own, as a PEM file. Empty: this node makes a certificate out of `key`.
    pub(crate) certificate_file: PathBuf,
    /// Private key of that certificate.
    pub(crate) certificate_key_file: PathBuf,
    /// Certificate of the CA that has signed the certificates of all nodes.
    pub(crate) certificate_authority_file: PathBuf,
    /// DNS name that the certificates of all nodes have, and no other ones of that CA.
    pub(crate) certificate_name: String,
    /// Number of shards of a new cluster.
    pub(crate) shards: u32,
    /// Number of replicas of each shard, once the cluster has that many nodes. The cluster reads this key only once, when it is
    /// founded or its upgrade is finalised. `trine admin settings` changes the number afterwards.
    pub(crate) replication_factor: usize,
}

impl Default for ClusterSection {
    fn default() -> Self {
        let (s, p) = (String::new, PathBuf::new);
        Self {
            join: Vec::new(),
            bootstrap_expect: 1,
            stateful_set: s(),
            key: s(),
            key_file: p(),
            key_secret: s(),
            second_key: s(),
            second_key_file: p(),
            certificate_file: p(),
            certificate_key_file: p(),
            certificate_authority_file: p(),
            certificate_name: s(),
            shards: 16,
            replication_factor: 3,
        }
    }
}

/// TLS for clients, on all listeners but `rpc` and `gossip`. Changed files are used without a restart.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct TlsSection {
    /// Certificate of this node and those between it and its CA, as a PEM file. Empty: no TLS.
    pub(crate) certificate_file: PathBuf,
    /// Private key of the certificate, as a PEM file without a password.
    pub(crate) key_file: PathBuf,
    /// CA whose certificates stand for the tokens of their names. Empty: clients show no certificates.
    pub(crate) client_authority_file: PathBuf,
    /// Take connections without TLS on the same ports, too.
    pub(crate) allow_plain: bool,
}

/// Storage of data on this node.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct StorageConfig {
    /// Retention in seconds: 1 to 3153600000 (100 years). Queries do not see older data, and it is deleted. New samples,
    /// log lines and spans with an older time are refused. The cluster reads this key only once, when it is founded or its
    /// upgrade is finalised, and takes the longest retention of any node. `trine admin settings` changes it afterwards.
    pub(crate) retention_s: u64,
    /// Maximum age of data in memory, in seconds, before it is written to a block: at least 1. A larger value
    /// compresses better, but makes the replay after a crash longer.
    pub(crate) head_age_s: u64,
    /// Size of the write-ahead log, in bytes or as `"2GiB"`, above which shards write their data to blocks early, so
    /// that the log can be shortened: at least 256 MiB.
    #[serde(deserialize_with = "size::deserialize")]
    pub(crate) wal_bytes: u64,
    /// Free disk space, in bytes, below which this node refuses writes. Queries still work. Leave room for some log
    /// segments of 16 MiB each and for one block of each signal. 0: a twentieth of the disk, but at least 256 MiB, and
    /// at most 2 GiB or a quarter of the disk.
    #[serde(deserialize_with = "size::deserialize")]
    pub(crate) disk_reserve_bytes: u64,
    /// Age at which this node removes a snapshot of `POST /api/v1/admin/tsdb/snapshot`, in seconds. 0 keeps snapshots for
    /// ever.
    pub(crate) snapshots_keep_s: u64,
}

impl Default for StorageConfig {
    fn default() -> Self {
        Self {
            retention_s: 30 * 24 * 3600,
            head_age_s: 2 * 3600,
            wal_bytes: 2 << 30,
            disk_reserve_bytes: 0,
            snapshots_keep_s: 7 * 24 * 3600,
        }
    }
}

/// Size limits of this node, and the first retention of single tenants. The max age of data is no key of this file:
/// `retention.metrics`, `retention.logs` and `retention.traces` are [settings of the cluster](settings.md#retention), which
/// `trine admin settings set` changes.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct RetentionConfig {
    /// Retention of single tenants, in seconds, by name as in `{ team-a = 604800 }`. 0: keep the data for ever. The cluster
    /// reads this key only once, like `storage.retention_s`.
    pub(crate) tenants_s: BTreeMap<String, u64>,
    /// Size limit of all blocks on a node, in bytes or as `"500GiB"`. Beyond it the oldest data is deleted, whatever
    /// the retention of its tenants. All shards lose the same time range, as far back as the fullest node needs. The
    /// newest hour always stays. Data in memory and the write-ahead log do not count. 0: no limit.
    /// A new or lower limit waits for the setting `retention.delay`. With a tier, it evicts blocks and deletes nothing.
    #[serde(deserialize_with = "size::deserialize")]
    pub(crate) bytes: u64,
    /// Size limit of the blocks of metrics, like `bytes`.
    #[serde(deserialize_with = "size::deserialize")]
    pub(crate) metrics_bytes: u64,
    /// Size limit of the blocks of logs, like `bytes`.
    #[serde(deserialize_with = "size::deserialize")]
    pub(crate) logs_bytes: u64,
    /// Size limit of the blocks of traces, like `bytes`.
    #[serde(deserialize_with = "size::deserialize")]
    pub(crate) traces_bytes: u64,
}

/// Merging of blocks into fewer and larger ones, by time window.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct CompactionConfig {
    /// Lengths of the time windows, in seconds and in rising order. The blocks of a window are merged into one once it
    /// is over. Empty: blocks are never merged.
    pub(crate) windows_s: Vec<u64>,
    /// Delay between the end of a window and the merge of its blocks, in seconds. Data that arrives in this time is
    /// merged, too.
    pub(crate) settle_s: u64,
    /// Size limit of a merged block, in bytes or as `"512MiB"`. Blocks whose sizes add up to more are not merged.
    #[serde(deserialize_with = "size::deserialize")]
    pub(crate) block_bytes: u64,
    /// Read rate of merges on this node, in bytes per second. 0: no limit.
    pub(crate) bytes_per_s: u64,
}

impl Default for CompactionConfig {
    fn default() -> Self {
        let windows_s = vec![2 * 3600, 24 * 3600, 8 * 24 * 3600];
        Self { windows_s, settle_s: 1800, block_bytes: 512 << 20, bytes_per_s: 32 << 20 }
    }
}

/// Checks of the stored blocks against their checksums and the other replicas.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct ScrubConfig {
    /// Time between two scrubs of this node's blocks, in seconds. 0: only on request.
    pub(crate) interval_s: u64,
    /// Read rate of a scrub, in bytes per second.
    pub(crate) bytes_per_second: u64,
}

impl Default for ScrubConfig {
    fn default() -> Self {
        Self { interval_s: 7 * 24 * 3600, bytes_per_second: 32 << 20 }
    }
}

/// Replacement of damaged and lost replicas.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct RecoveryConfig {
    /// Rate at which this node fetches data for all of its new replicas together, in bytes per second. Other nodes together fetch
    /// from it at the same rate. 0: no limit.
    pub(crate) fetch_bytes_per_s: u64,
    /// Number of replicas that fetch their blocks at the same time.
    pub(crate) fetches: usize,
    /// Time for which damaged files stay in quarantine after their repair, in seconds.
    pub(crate) quarantine_s: u64,
    /// Size limit of the quarantine, in bytes. Beyond it, files of repaired damage are deleted early, oldest first.
    pub(crate) quarantine_bytes: u64,
    /// Run no rule groups, backfills, keep rules or drop rules, so that you can remove one that harms the node.
    pub(crate) no_rules: bool,
}

impl Default for RecoveryConfig {
    fn default() -> Self {
        Self {
            fetch_bytes_per_s: 64 << 20,
            fetches: 2,
            quarantine_s: 7 * 24 * 3600,
            quarantine_bytes: 10 << 30,
            no_rules: false,
        }
    }
}

/// Limits of requests and queries.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct LimitsConfig {
    /// Time limit of a query, in seconds. 0: 120.
    pub(crate) query_timeout_s: u64,
    /// Number of samples that a PromQL query may hold in memory at a time: 1 to 1000000000. A query that needs more
    /// is refused. Samples that a query only reads do not count.
    pub(crate) query_samples: u64,
    /// Duration in ms above which a PromQL or TraceQL query is logged as slow. 0: never. See `docs/operations/slow-queries.md`.
    pub(crate) slow_query_ms: u64,
    /// Time in seconds that samples and log lines may lie in the future: 0 to 43200. Later ones are refused. A new
    /// spread of a log stream begins no earlier than that.
    pub(crate) future_s: u64,
    /// Length limit of an attribute of a span, in bytes or as `"64KiB"`: 1 KiB to 512 KiB. Longer values are cut and end
    /// in `…`. `trine_api_cut_attributes_total` counts them. Attributes of a span that would exceed 768 KiB are cut
    /// earlier.
    #[serde(deserialize_with = "size::deserialize")]
    pub(crate) span_attribute_bytes: u64,
    /// Size limit of an OpenTelemetry export, compressed or not, in bytes or as `"64MiB"`: 1 MiB to 1 GiB. A request must also
    /// fit into an eighth of `node.memory_bytes`. In JSON it takes several times its size there.
    #[serde(deserialize_with = "size::deserialize")]
    pub(crate) otlp_bytes: u64,
}

impl Default for LimitsConfig {
    fn default() -> Self {
        Self {
            query_timeout_s: 0,
            query_samples: 50_000_000,
            slow_query_ms: 10_000,
            future_s: 600,
            span_attribute_bytes: 64 << 10,
            otlp_bytes: 64 << 20,
        }
    }
}

/// Spreading of busy log streams over several slots.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct SpreadConfig {
    /// Time in seconds for which the cluster settles the placement of log lines in advance, beyond the newest lines
    /// that it accepts: 1 to 43200. For that long it accepts log lines while the metadata group has no majority. A new
    /// spread begins later by the same time.
    pub(crate) lead_s: u64,
    /// Rate of a log stream in one shard, in bytes per second, above which the stream is spread. 0: only on request.
    #[serde(deserialize_with = "size::deserialize")]
    pub(crate) bytes_per_s: u64,
    /// Time for which a log stream must exceed `bytes_per_s` before it is spread, in seconds: 3 to 3153600000.
    pub(crate) after_s: u64,
}

impl Default for SpreadConfig {
    fn default() -> Self {
        Self { lead_s: 1200, bytes_per_s: 8 << 20, after_s: 180 }
    }
}

/// Tenants of requests.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct TenancyConfig {
    /// Refuse requests without `X-Scope-OrgID`. Otherwise they belong to the tenant `default`.
    pub(crate) require_tenant: bool,
}

/// Logs, metrics and traces of the node itself.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct TelemetryConfig {
    /// Log filter, such as `info` or `trine_raft=debug,info`.
    pub(crate) log: String,
    /// Log format: `text` or `json`.
    pub(crate) log_format: String,
    /// Store this node's own metrics, logs and traces, under the tenant `trine`.
    pub(crate) ingest_own: bool,
    /// Time between two samples of this node's own metrics, in seconds.
    pub(crate) interval_s: u64,
}

impl Default for TelemetryConfig {
    fn default() -> Self {
        Self { log: "info,openraft=error".into(), log_format: "text".into(), ingest_own: false, interval_s: 5 }
    }
}

/// Prometheus' APIs.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct MetricsConfig {
    /// Labels that federation and remote read add to every series, as a table.
    pub(crate) external_labels: BTreeMap<String, String>,
    /// Store the start timestamps of remote write 2.0. This takes one more record for each sample that has one.
    pub(crate) start_timestamps: bool,
    /// Serve Prometheus' `/api/v1/admin/tsdb/*`. Every client that reaches this node can then delete series and take
    /// snapshots.
    pub(crate) admin_api: bool,
}

/// Prometheus' configuration, and what it has no place for.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct PrometheusSection {
    /// Path of a `prometheus.yml`. The cluster scrapes its jobs, evaluates its rules and sends alerts to its Alertmanagers. A
    /// changed file is loaded by itself. All nodes need the same file.
    pub(crate) config_file: String,
    /// URLs of the members of one Alertmanager cluster, such as `http://alertmanager:9093`. For credentials or discovery, use
    /// the section `alerting` of `config_file`.
    pub(crate) alertmanagers: Vec<String>,
    /// Namespace and name of a `Prometheus` object in Kubernetes, such as `monitoring/k8s`. The monitors and rules that it
    /// selects run, too.
    pub(crate) object: String,
    /// ServiceMonitors, PodMonitors, Probes and ScrapeConfigs that run without an `object`: `all`, or a selector of
    /// labels as for `kubectl -l`. Empty: none.
    pub(crate) monitor_selector: String,
    /// PrometheusRules that run without an `object`: `all`, or a selector of labels. Empty: none.
    pub(crate) rule_selector: String,
    /// Namespaces in which `monitor_selector` and `rule_selector` apply: `all`, or a selector of their labels.
    pub(crate) namespace_selector: String,
    /// Path of a kubeconfig for monitors and rules, and for `kubernetes_sd_configs` that name no cluster [default: the service
    /// account of this pod].
    pub(crate) kubeconfig_file: String,
    /// Tenant of scraped samples, of the rules in files and objects, and of their results.
    pub(crate) tenant: String,
    /// URL of the web UI, to which the links of alerts lead. If it has a path, all routes are also served below that path, for
    /// a proxy that keeps it [default: this node's address].
    pub(crate) external_url: String,
}

impl Default for PrometheusSection {
    fn default() -> Self {
        let (config_file, object, monitor_selector, rule_selector, kubeconfig_file, external_url) = Default::default();
        Self {
            config_file,
            object,
            monitor_selector,
            rule_selector,
            namespace_selector: "all".into(),
            alertmanagers: Vec::new(),
            kubeconfig_file,
            tenant: "default".into(),
            external_url,
        }
    }
}

/// Events of Kubernetes as log lines: see docs/operations/kubernetes-events.md. Give all nodes the same values.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct KubernetesEventsSection {
    /// Store the events of all namespaces. The account needs `list` and `watch` on `events`.
    pub(crate) enabled: bool,
    /// Tenant of the lines. Empty: the tenant `default`.
    pub(crate) tenant: String,
    /// Path of a kubeconfig. Empty: the service account of this pod.
    pub(crate) kubeconfig_file: String,
}

/// Conversion of OpenTelemetry metrics to series, and exports from browsers. `allowed_origins` has its name from the CORS
/// settings of an OpenTelemetry collector. The other keys have the names of Prometheus' `otlp` section.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct OtlpSection {
    /// Translation of names: `UnderscoreEscapingWithSuffixes`, `UnderscoreEscapingWithoutSuffixes`,
    /// `NoUTF8EscapingWithSuffixes` or `NoTranslation`.
    pub(crate) translation_strategy: TranslationStrategy,
    /// Resource attributes that become labels of every series of the resource.
    pub(crate) promote_resource_attributes: Vec<String>,
    /// Turn all resource attributes into labels, except for those in `ignore_resource_attributes`.
    pub(crate) promote_all_resource_attributes: bool,
    /// Resource attributes that do not become labels while `promote_all_resource_attributes` is on.
    pub(crate) ignore_resource_attributes: Vec<String>,
    /// Keep the attributes that `job` and `instance` are made from as labels of `target_info`, too.
    pub(crate) keep_identifying_resource_attributes: bool,
    /// Convert histograms with explicit bounds to native histograms with custom buckets.
    pub(crate) convert_histograms_to_nhcb: bool,
    /// Add labels `otel_scope_…` with the scope's name, version, schema and attributes.
    pub(crate) promote_scope_metadata: bool,
    /// Accept metrics with delta temporality and add them up. Otherwise they are refused. Each node adds up the metrics
    /// that it receives (ADR 0015).
    pub(crate) delta_to_cumulative: bool,
    /// Origins of the web pages that may send traces, logs and metrics to `/v1/…` from a browser, such as
    /// `["https://shop.example.com", "https://*.example.org"]`. By default every page may, as every page may use
    /// Prometheus' API. Only a listed origin may send with credentials, which exporters that use `sendBeacon` always do.
    /// Empty: none.
    pub(crate) allowed_origins: Vec<String>,
}

impl Default for OtlpSection {
    fn default() -> Self {
        Self {
            translation_strategy: TranslationStrategy::default(),
            promote_resource_attributes: Vec::new(),
            promote_all_resource_attributes: false,
            ignore_resource_attributes: Vec::new(),
            keep_identifying_resource_attributes: false,
            convert_histograms_to_nhcb: false,
            promote_scope_metadata: false,
            delta_to_cumulative: false,
            allowed_origins: vec!["*".to_owned()],
        }
    }
}

/// Deduplication of agents that run in pairs and send the same data. The cluster stores one replica of each pair, as
/// Mimir's HA tracker does (ADR 0013).
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct HaSection {
    /// Turn the deduplication on. Otherwise `replica_label` is a label like any other.
    pub(crate) enabled: bool,
    /// Tenants whose agents run in pairs. Empty: all tenants.
    pub(crate) tenants: Vec<String>,
    /// Label that names a pair.
    pub(crate) cluster_label: String,
    /// Label that names one replica of a pair. It is removed from the stored series.
    pub(crate) replica_label: String,
    /// Time without data from the elected replica, in seconds, after which another one is elected.
    pub(crate) failover_s: u64,
    /// Minimum time between two renewals of the elected replica's lease, in seconds. It must be less than `failover_s`.
    pub(crate) renew_s: u64,
}

impl Default for HaSection {
    fn default() -> Self {
        let (cluster_label, replica_label) = ("cluster".to_owned(), "__replica__".to_owned());
        Self { enabled: false, tenants: Vec::new(), cluster_label, replica_label, failover_s: 30, renew_s: 15 }
    }
}
