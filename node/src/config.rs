//! The configuration file, the environment and the flags, as one validated value.
use std::net::SocketAddr;
use std::path::Path;

use figment::Figment;
use figment::providers::{Env, Format, Serialized, Toml};
use serde::{Deserialize, Serialize};
use trine_actors::NamedSettings;
use trine_bucket::ObjectStoreConfig;
use trine_collect::net::{loopback, without_brackets};
use trine_query::go::yaml::without_value;

use self::flags::NodeFlags;
use crate::address::listen_address;
use crate::error::Error;
use crate::memory;

mod access;
mod check;
#[cfg(test)]
mod deployed_tests;
#[cfg(test)]
mod document;
mod families;
pub(crate) mod flags;
#[cfg(test)]
mod hostile;
mod problems;
mod refusal;
mod secrets;
mod sections;
mod settings;
mod weak;

pub(crate) use access::{AccessConfig, FirstMode};
pub(crate) use secrets::shown_file;
pub(crate) use sections::*;

/// Everything that can be configured. Later sources win: defaults, file, environment, flags.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Config {
    pub(crate) node: NodeConfig,
    pub(crate) listen: ListenConfig,
    pub(crate) receiver_tenants: ReceiverTenants,
    pub(crate) cluster: ClusterSection,
    pub(crate) storage: StorageConfig,
    pub(crate) object_store: ObjectStoreConfig,
    pub(crate) retention: RetentionConfig,
    pub(crate) compaction: CompactionConfig,
    pub(crate) scrub: ScrubConfig,
    pub(crate) recovery: RecoveryConfig,
    pub(crate) limits: LimitsConfig,
    pub(crate) spread: SpreadConfig,
    pub(crate) tenancy: TenancyConfig,
    pub(crate) access: AccessConfig,
    pub(crate) tls: TlsSection,
    pub(crate) metrics: MetricsConfig,
    pub(crate) prometheus: PrometheusSection,
    pub(crate) kubernetes_events: KubernetesEventsSection,
    pub(crate) otlp: OtlpSection,
    pub(crate) ha: HaSection,
    pub(crate) telemetry: TelemetryConfig,
    /// Settings of the cluster that one of the sources names.
    #[serde(skip)]
    named: NamedSettings,
}

/// Listeners of UDP.
pub(crate) const UDP_LISTENERS: [&str; 4] =
    ["listen.gossip", "listen.syslog_udp", "listen.jaeger_compact", "listen.jaeger_binary"];

/// Keys whose value is text even where it looks like a number: a key of digits, a node named `7`.
const TEXT_KEYS: [&str; 22] = [
    "access.sign_in.issuer",
    "access.sign_in.client_id",
    "cluster.key",
    "cluster.second_key",
    "cluster.certificate_name",
    "node.name",
    "node.zone",
    "node.advertise",
    "object_store.account",
    "object_store.region",
    "object_store.kms_key_id",
    "ha.cluster_label",
    "ha.replica_label",
    "prometheus.tenant",
    "kubernetes_events.tenant",
    "receiver_tenants.jaeger_grpc",
    "receiver_tenants.jaeger_http",
    "receiver_tenants.jaeger_compact",
    "receiver_tenants.jaeger_binary",
    "receiver_tenants.zipkin",
    "receiver_tenants.syslog_tcp",
    "receiver_tenants.syslog_udp",
];
/// Table whose values are all text.
const TEXT_TABLE: &str = "metrics.external_labels.";

fn is_text(key: &str) -> bool {
    TEXT_KEYS.contains(&key) || key.starts_with(TEXT_TABLE)
}

impl Config {
    /// Reads all sources and validates the result.
    pub(crate) fn load(flags: &NodeFlags) -> Result<Self, Error> {
        let mut figment = Figment::new();
        if let Some(path) = &flags.config {
            // For the reason in the system's words: figment leaves a file out that it cannot find.
            let text = std::fs::read_to_string(path).map_err(|error| {
                let path = path.display();
                Error::ConfigSource(format!(
                    "cannot read the configuration file {path}, which --config or TRINE_CONFIG names: {error}"
                ))
            })?;
            refusal::check_invisible(path, &text)?;
            figment = figment.merge(Toml::file(path).search(false));
        }
        Self::load_over(figment, flags)
    }

    /// Adds the environment and the flags to the values of the file.
    fn load_over(mut figment: Figment, flags: &NodeFlags) -> Result<Self, Error> {
        // A name in capitals below a table, such as a tenant's, means the one in lower case, too: earlier releases knew no other.
        let in_capitals = Env::prefixed("TRINE__").filter(|key| !key.as_str().contains(char::is_lowercase));
        figment = figment.merge(in_capitals.split("__"));
        figment = figment.merge(Env::prefixed("TRINE__").map(|key| key_of(key.as_str()).into()).lowercase(false));
        for (variable, text) in std::env::vars_os().filter_map(|(n, v)| n.into_string().ok().zip(v.into_string().ok()))
        {
            let key = variable.strip_prefix("TRINE__").map(key_of);
            if let Some(key) = key.filter(|key| is_text(key)) {
                figment = figment.merge(Serialized::default(&key, text));
            }
        }
        for pair in &flags.set {
            let (key, value) = pair.split_once('=').ok_or_else(|| {
                Error::ConfigSource(format!("--set {}: expected section.key=value", without_value(pair)))
            })?;
            // The value is TOML when it reads as TOML (numbers, booleans, lists), else a string.
            let parsed = format!("v = {value}").parse::<toml::Table>().ok().and_then(|mut t| t.remove("v"));
            let parsed = parsed.filter(|p| p.is_str() || !is_text(key));
            let parsed = parsed.unwrap_or_else(|| toml::Value::String(value.to_owned()));
            figment = figment.merge(Serialized::default(key, parsed));
        }
        let named = NamedSettings {
            retention: figment.contains("storage.retention_s"),
            replication_factor: figment.contains("cluster.replication_factor"),
            ..NamedSettings::default()
        };
        let figment = figment.join(Serialized::defaults(Self::default()));
        let mut config: Self = figment.extract().map_err(|e| refusal::refusal(&e))?;
        config.named = named;
        config.override_with(flags);
        config.fill()?;
        config.validate()?;
        // After the checks, because a small machine is no mistake of its user.
        if config.node.memory_bytes == 0 {
            config.node.memory_bytes = memory::default_budget_bytes();
        }
        Ok(config)
    }

    fn override_with(&mut self, flags: &NodeFlags) {
        fn set<T: Clone>(target: &mut T, flag: &Option<T>) {
            if let Some(value) = flag {
                *target = value.clone();
            }
        }
        set(&mut self.node.data_dir, &flags.data_dir);
        set(&mut self.node.name, &flags.node_name);
        set(&mut self.node.advertise, &flags.advertise);
        set(&mut self.node.memory_bytes, &flags.memory_bytes);
        self.recovery.no_rules |= flags.no_rules;
        set(&mut self.cluster.join, &flags.join);
        set(&mut self.cluster.bootstrap_expect, &flags.bootstrap_expect);
        set(&mut self.listen.http, &flags.http.map(|a| a.to_string()));
        set(&mut self.listen.rpc, &flags.rpc.map(|a| a.to_string()));
        set(&mut self.listen.gossip, &flags.gossip.map(|a| a.to_string()));
    }

    /// Fills what depends on the machine.
    fn fill(&mut self) -> Result<(), Error> {
        if self.node.name.is_empty() {
            let uname = rustix::system::uname();
            self.node.name = uname.nodename().to_string_lossy().into_owned();
        }
        if self.node.advertise.is_empty() {
            let rpc = address("listen.rpc", &self.listen.rpc)?;
            let any = rpc.ip().is_unspecified();
            self.node.advertise = if any { loopback() } else { rpc.ip() }.to_string();
        }
        self.node.advertise = without_brackets(&self.node.advertise).to_owned();
        Ok(())
    }

    /// (key, value) of every file that a node reads at its start.
    pub(crate) fn input_files(&self) -> impl Iterator<Item = (String, &Path)> {
        let Self { cluster, tls, .. } = self;
        let fixed: [(&str, &Path); 10] = [
            ("cluster.key_file", &cluster.key_file),
            ("cluster.second_key_file", &cluster.second_key_file),
            ("cluster.certificate_file", &cluster.certificate_file),
            ("cluster.certificate_key_file", &cluster.certificate_key_file),
            ("cluster.certificate_authority_file", &cluster.certificate_authority_file),
            ("access.token_file", &self.access.token_file),
            ("tls.certificate_file", &tls.certificate_file),
            ("tls.key_file", &tls.key_file),
            ("tls.client_authority_file", &tls.client_authority_file),
            ("prometheus.config_file", Path::new(&self.prometheus.config_file)),
        ];
        fixed.into_iter().map(|(key, file)| (key.to_owned(), file)).chain(self.access.issuer_files())
    }

    /// (key, value) of every listener.
    pub(crate) fn listeners(&self) -> [(&'static str, &str); 15] {
        let l = &self.listen;
        [
            ("listen.http", &l.http),
            ("listen.loki", &l.loki),
            ("listen.tempo", &l.tempo),
            ("listen.mimir", &l.mimir),
            ("listen.otlp_grpc", &l.otlp_grpc),
            ("listen.otlp_http", &l.otlp_http),
            ("listen.jaeger_grpc", &l.jaeger_grpc),
            ("listen.jaeger_http", &l.jaeger_http),
            ("listen.jaeger_compact", &l.jaeger_compact),
            ("listen.jaeger_binary", &l.jaeger_binary),
            ("listen.zipkin", &l.zipkin),
            ("listen.syslog_tcp", &l.syslog_tcp),
            ("listen.syslog_udp", &l.syslog_udp),
            ("listen.rpc", &l.rpc),
            ("listen.gossip", &l.gossip),
        ]
    }
}

/// Key of an environment variable without its prefix: sections and keys are lower case, names below them stay as they are.
fn key_of(variable: &str) -> String {
    // The only section with sections below it.
    if variable.starts_with("ACCESS__") {
        return variable.to_lowercase().replace("__", ".");
    }
    let part = |(n, part): (usize, &str)| if n < 2 { part.to_lowercase() } else { part.to_owned() };
    variable.splitn(3, "__").enumerate().map(part).collect::<Vec<_>>().join(".")
}

/// Parses a listener's address.
pub(crate) fn address(key: &str, value: &str) -> Result<SocketAddr, Error> {
    let parsed = if value.is_empty() { Err("cannot be turned off".to_owned()) } else { listen_address(value) };
    parsed.map_err(|reason| Error::Config { key: key.into(), reason: format!(": {reason}") })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn load(set: &[&str]) -> Result<Config, Error> {
        Config::load(&NodeFlags { set: set.iter().map(ToString::to_string).collect(), ..NodeFlags::default() })
    }

    #[test]
    fn defaults_are_valid_and_keys_are_named_in_errors() {
        assert!(load(&[]).is_ok());
        for (set, parts) in [
            ("cluster.shards=0", ["`cluster.shards`", "0 is not between 1 and 4096"]),
            ("cluster.replication_factor=2", ["`cluster.replication_factor`", "2 must be 1, 3 or 5"]),
            ("listen.http=nowhere", ["`listen.http`", "\"nowhere\" is not an IP address with a port"]),
            ("listen.http=localhost:9191", ["127.0.0.1:9191", "host names are not supported"]),
            ("prometheus.rule_selector=\"a: b\"", ["`prometheus.rule_selector`", "write `all`"]),
            ("listen.rpc=\"\"", ["`listen.rpc`", "cannot be turned off"]),
            ("listen.loki=0.0.0.0:9090", ["`listen.loki`", "already used by listen.http"]),
            ("object_store.url=s3://abc", ["`object_store.credentials`", "keys, web-identity, container"]),
            ("kubernetes_events.tenant=a/b", ["`kubernetes_events.tenant`", "a/b"]),
            ("ha.renew_s=30", ["`ha.renew_s`", "30 must be less than ha.failover_s"]),
            ("otlp.translation_strategy=None", ["`otlp.translation_strategy`", "NoTranslation"]),
            ("node.memory_bytes=5", ["`node.memory_bytes`", "5 must be at least 128 MiB"]),
            (
                "node.memory_bytes=512M",
                ["`node.memory_bytes` in --set", "\"512M\" is not a number of bytes, or a size like"],
            ),
            ("node.memory_bytes=-1", ["`node.memory_bytes`", "-1 is not a number of bytes"]),
            ("storage.wal_bytes=true", ["`storage.wal_bytes`", "a size like 512MiB"]),
            ("node.colour=red", ["`node.colour` in --set: unknown key", "the keys of [node] are advertise, data_dir"]),
            ("access.sign_in.clientid=a", ["unknown key", "the keys of [access.sign_in] are client_id, "]),
            ("access.issuers.id.uri=a", ["unknown key", "the keys of [access.issuers.id] are audiences, "]),
            ("colour=red", ["`colour` in --set: unknown key", "the sections are access, cluster, compaction, ha, "]),
            ("storage=red", ["`storage`", "the value is not a section with keys"]),
            ("nod.name=red", ["`nod` in --set: unknown key", "docs/config.md"]),
            ("cluster.shards=many", ["`cluster.shards`", "string \"many\" is not a whole number, 0 or more"]),
            ("cluster.shards=-4", ["`cluster.shards`", "`-4` is not a whole number, 0 or more"]),
            ("tenancy.require_tenant=2", ["`tenancy.require_tenant`", "is not true or false"]),
            ("cluster.join=[\"nope\"]", ["`cluster.join`", "\"nope\" is not host:port"]),
            ("cluster.join=[\"a:1\", \"b:0\"]", ["`cluster.join`", "\"b:0\""]),
            ("cluster.join=[\"::1:7071\"]", ["`cluster.join`", "\"::1:7071\""]),
            ("storage.retention_s=0", ["`storage.retention_s`", "0 is not between 1 and 3153600000 seconds"]),
            (
                "retention.tenants_s.a=3153600001",
                ["`retention.tenants_s`", "of \"a\" must be at most 3153600000 seconds"],
            ),
            ("retention.bytes=1.5GiB", ["retention.bytes", "512MiB"]),
            ("storage.head_age_s=0", ["`storage.head_age_s`", "0 is not between 1"]),
            ("storage.head_age_s=9223372036854775807", ["`storage.head_age_s`", "3153600000"]),
            ("limits.query_timeout_s=9223372036854775807", ["`limits.query_timeout_s`", "between 0 and"]),
            ("limits.future_s=43201", ["`limits.future_s`", "between 0 and 43200"]),
            ("limits.span_attribute_bytes=1023", ["`limits.span_attribute_bytes`", "between 1 KiB and 512 KiB"]),
            ("spread.lead_s=0", ["`spread.lead_s`", "between 1 and 43200"]),
            ("spread.after_s=2", ["`spread.after_s`", "between 3 and"]),
            ("telemetry.interval_s=0", ["`telemetry.interval_s`", "between 1 and"]),
            ("colour", ["--set colour", "section.key=value"]),
        ] {
            let text = load(&[set]).unwrap_err().to_string();
            assert!(parts.iter().all(|p| text.contains(p)), "{set}: {text}");
        }
        for set in ["cluster.join=[\"a:1\", \"[::1]:7071\", \"10.0.0.1:7071\"]", "limits.query_timeout_s=0"] {
            assert!(load(&[set]).is_ok(), "{set}");
        }
        assert_eq!(load(&["cluster.key=123"]).unwrap().cluster.key, "123");
    }

    #[test]
    fn names_of_tenants_keep_their_case() {
        for (variable, key) in [
            ("RETENTION__TENANTS_S__TeamA", "retention.tenants_s.TeamA"),
            ("RETENTION__TENANTS_S__a__B", "retention.tenants_s.a__B"),
            ("NODE__MEMORY_BYTES", "node.memory_bytes"),
            ("ACCESS__SIGN_IN__CLIENT_ID", "access.sign_in.client_id"),
            ("NODE", "node"),
        ] {
            assert_eq!(key_of(variable), key);
        }
    }

    #[test]
    fn a_file_is_read_and_flags_win() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("trine.toml");
        std::fs::write(&path, "[node]\nname = \"file\"\nzone = \"z\"\n[cluster]\njoin = [\"a:1\"]\n").unwrap();
        let flags = NodeFlags { config: Some(path), node_name: Some("flag".into()), ..NodeFlags::default() };
        let config = Config::load(&flags).unwrap();
        assert_eq!((config.node.name.as_str(), config.node.zone.as_str()), ("flag", "z"));
        assert_eq!(config.cluster.join, ["a:1"]);
    }
    #[test]
    fn sizes_are_read_from_every_source() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("trine.toml");
        std::fs::write(&path, "[node]\nmemory_bytes = \"512MiB\"\n[storage]\nwal_bytes = 1073741824\n").unwrap();
        let set = |set: &[&str]| set.iter().map(ToString::to_string).collect();
        let flags = NodeFlags { config: Some(path.clone()), set: set(&[]), ..NodeFlags::default() };
        let config = Config::load(&flags).unwrap();
        assert_eq!((config.node.memory_bytes, config.storage.wal_bytes), (512 << 20, 1 << 30));
        let config = Config::load(&NodeFlags { set: set(&["storage.wal_bytes=2Gi"]), ..flags }).unwrap();
        assert_eq!((config.node.memory_bytes, config.storage.wal_bytes), (512 << 20, 2 << 30));
    }

    #[test]
    fn a_bad_file_is_named() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("trine.toml");
        let refused = |config: &Path| {
            let flags = NodeFlags { config: Some(config.to_owned()), ..NodeFlags::default() };
            Config::load(&flags).unwrap_err().to_string()
        };
        for (text, parts) in [
            ("[node]\ncolour = 1\n", ["`node.colour` in ", "the keys of [node] are advertise"]),
            ("[node]\nmemory_bytes = \"lots\"\n", ["`node.memory_bytes` in ", "\"lots\" is not a number of bytes"]),
            ("[cluster]\nshards = \"many\"\n", ["`cluster.shards` in ", "string \"many\" is not a whole number"]),
            ("[node\n", ["configuration in ", "line 1"]),
        ] {
            std::fs::write(&path, text).unwrap();
            let said = refused(&path);
            assert!(parts.iter().all(|p| said.contains(p)) && said.contains("trine.toml"), "{text}: {said}");
            assert!(!said.contains("``") && !said.contains("one of"), "{said}");
        }
        for missing in [dir.path().join("none.toml"), dir.path().to_owned()] {
            let said = refused(&missing);
            let reason = if missing.is_dir() { "Is a directory" } else { "No such file" };
            assert!(said.contains(reason) && said.contains(&missing.display().to_string()), "{said}");
        }
    }
}
