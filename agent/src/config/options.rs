//! Settings from flags and from the environment. They go before those of the file.
use std::net::SocketAddr;
use std::path::PathBuf;
use std::str::FromStr;

use clap::builder::FalseyValueParser;
use clap::{Args, ValueEnum};
use serde::Deserialize;
use trine_protocol::text::size;

/// Settings of a running agent.
#[derive(Clone, Debug, Default, Args)]
pub struct Options {
    /// Address of a Trine node, or the URL of a Loki's push API. Several are nodes of one cluster, and are tried in turn.
    #[arg(long, env = "TRINE_AGENT_URL", hide_env_values = true, value_name = "URL", value_delimiter = ',')]
    pub url: Vec<String>,
    /// Tenant of the data that goes to --url.
    #[arg(long, env = "TRINE_AGENT_TENANT", value_name = "NAME", requires = "url")]
    pub tenant: Option<String>,
    /// File with the token for --url. It is read for each request.
    #[arg(long, env = "TRINE_AGENT_TOKEN_FILE", value_name = "FILE", requires = "url")]
    pub token_file: Option<PathBuf>,
    /// PEM file with the certificate authority (CA) of --url [default: those of the system].
    #[arg(long, env = "TRINE_AGENT_CA_FILE", value_name = "FILE", requires = "url")]
    pub ca_file: Option<PathBuf>,
    /// Labels that all clients add to log lines, comma-separated.
    #[arg(long, env = "TRINE_AGENT_EXTERNAL_LABELS", value_name = "NAME=VALUE", value_delimiter = ',')]
    pub external_labels: Vec<Label>,
    /// Promtail's configuration file [default: the logs of pods, or else the journal and Docker's containers].
    #[arg(long = "config", alias = "config-file", env = "TRINE_AGENT_CONFIG_FILE", value_name = "FILE")]
    pub config_file: Option<PathBuf>,
    /// Replace `${NAME}` in the configuration file by environment variables.
    #[arg(long, env = "TRINE_AGENT_CONFIG_EXPAND_ENV", value_parser = FalseyValueParser::new())]
    pub config_expand_env: bool,
    /// File in Prometheus' format, with the jobs that scrape metrics on this node.
    #[arg(long, env = "TRINE_AGENT_SCRAPE_CONFIG_FILE", value_name = "FILE")]
    pub scrape_config_file: Option<PathBuf>,
    /// Address that receives OTLP by gRPC, such as 0.0.0.0:4317.
    #[arg(long, env = "TRINE_AGENT_OTLP_GRPC", value_name = "ADDRESS")]
    pub otlp_grpc: Option<SocketAddr>,
    /// Address that receives OTLP by HTTP, such as 0.0.0.0:4318.
    #[arg(long, env = "TRINE_AGENT_OTLP_HTTP", value_name = "ADDRESS")]
    pub otlp_http: Option<SocketAddr>,
    /// Folder for outboxes and positions [default: beside Promtail's positions file, or else /var/lib/trine-agent].
    #[arg(long, env = "TRINE_AGENT_STATE_DIR", value_name = "DIR")]
    pub state_dir: Option<PathBuf>,
    /// Promtail's positions file, in place of the setting `positions.filename`.
    #[arg(long, env = "TRINE_AGENT_POSITIONS_FILE", value_name = "FILE")]
    pub positions_file: Option<PathBuf>,
    /// Another positions file of Promtail or Alloy. The first start goes on where that agent has stopped.
    #[arg(long, env = "TRINE_AGENT_POSITIONS_FROM", value_name = "FILE", value_delimiter = ',')]
    pub positions_from: Vec<PathBuf>,
    /// Disk space for the outbox of each client [default: 1GiB, and less in a folder that is kept in memory].
    #[arg(long, env = "TRINE_AGENT_OUTBOX_SIZE", value_name = "BYTES", value_parser = size::parse)]
    pub outbox_size: Option<u64>,
    /// Memory for the whole process, such as 128MiB [default: the limit of its cgroup, and at most 256MiB].
    #[arg(long, env = "TRINE_AGENT_MEMORY", value_name = "BYTES", value_parser = size::parse)]
    pub memory: Option<u64>,
    /// Address of /ready, /metrics and /status, or `off` [default: the file's `server`, or else 127.0.0.1:9080].
    #[arg(long, env = "TRINE_AGENT_LISTEN", value_name = "ADDRESS")]
    pub listen: Option<Listen>,
    /// Let a request to /reload read the files again, as SIGHUP does.
    #[arg(long, env = "TRINE_AGENT_ENABLE_RELOAD", value_parser = FalseyValueParser::new())]
    pub enable_reload: bool,
    /// Name of this node in Kubernetes [default: the variable HOSTNAME, or else the name of the host].
    #[arg(long, env = "TRINE_AGENT_NODE_NAME", value_name = "NAME")]
    pub node_name: Option<String>,
    /// File with Kubernetes' address and credentials [default: those of the agent's pod].
    #[arg(long, env = "TRINE_AGENT_KUBECONFIG", value_name = "FILE")]
    pub kubeconfig: Option<PathBuf>,
    /// Folder with the logs of pods [default: /var/log/pods].
    #[arg(long, env = "TRINE_AGENT_PODS_DIR", value_name = "DIR")]
    pub pods_dir: Option<PathBuf>,
    /// Folder of the journal, for jobs that name none [default: /var/log/journal and /run/log/journal].
    #[arg(long, env = "TRINE_AGENT_JOURNAL_DIR", value_name = "DIR")]
    pub journal_dir: Option<PathBuf>,
    /// Folder with Docker's containers [default: /var/lib/docker/containers].
    #[arg(long, env = "TRINE_AGENT_DOCKER_DIR", value_name = "DIR")]
    pub docker_dir: Option<PathBuf>,
    /// Min level of the agent's own log [default: info].
    #[arg(long, env = "TRINE_AGENT_LOG_LEVEL", value_name = "LEVEL", value_enum)]
    pub log_level: Option<LogLevel>,
    /// Form of the agent's own log [default: text].
    #[arg(long, env = "TRINE_AGENT_LOG_FORMAT", value_name = "FORMAT", value_enum)]
    pub log_format: Option<LogFormat>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum LogLevel {
    Debug,
    #[default]
    Info,
    Warn,
    Error,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum LogFormat {
    #[default]
    #[value(alias = "logfmt")]
    #[serde(alias = "logfmt")]
    Text,
    Json,
}

/// The value of a flag has a wrong form.
#[derive(Debug, thiserror::Error)]
#[error("expected {0}")]
pub struct Expected(&'static str);

/// Name and value of a label.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Label(pub String, pub String);

impl FromStr for Label {
    type Err = Expected;

    fn from_str(text: &str) -> Result<Self, Expected> {
        let is_name = |name: &str| trine_collect::names::NameScheme::Legacy.is_label(name);
        let label = text.split_once('=').filter(|(name, _)| is_name(name));
        let (name, value) = label.ok_or(Expected("a label such as cluster=eu"))?;
        Ok(Self(name.to_owned(), value.to_owned()))
    }
}

/// Address of the agent's server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Listen {
    Off,
    /// The file has the parts that are left out here.
    At {
        host: Option<String>,
        port: Option<u16>,
    },
}

impl FromStr for Listen {
    type Err = Expected;

    fn from_str(text: &str) -> Result<Self, Expected> {
        const FORMS: Expected = Expected("an address such as 127.0.0.1:9080, :9080 for all addresses, or off");
        if matches!(text, "off" | "") {
            return Ok(Self::Off);
        }
        let (host, port) = match text.rsplit_once(':').filter(|_| !text.ends_with(']')) {
            Some((host, port)) => (host, Some(port.parse().map_err(|_| FORMS)?)),
            None => (text, None),
        };
        if host.contains('/') || host.parse::<u32>().is_ok() {
            return Err(FORMS);
        }
        let host = host.trim_start_matches('[').trim_end_matches(']');
        Ok(Self::At { host: (!host.is_empty()).then(|| host.to_owned()), port })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_may_lack_its_host_or_its_port() {
        let at = |host: Option<&str>, port| Some(Listen::At { host: host.map(str::to_owned), port });
        for (text, expected) in [
            ("off", Some(Listen::Off)),
            ("127.0.0.1:9080", at(Some("127.0.0.1"), Some(9080))),
            (":3101", at(None, Some(3101))),
            ("[::1]:0", at(Some("::1"), Some(0))),
            ("[::1]", at(Some("::1"), None)),
            ("9080", None),
            ("localhost:99999", None),
            ("http://localhost:9080", None),
        ] {
            assert_eq!(text.parse().ok(), expected, "{text}");
        }
    }
}
