//! Flags of `trine grafana`.
use std::path::PathBuf;

use clap::{ArgGroup, Args};

use super::SignIn;
use crate::moment::Moment;

const EXAMPLES: &str = "Examples:
  trine grafana --dir /etc/grafana/provisioning
  trine grafana --configmaps --namespace monitoring --source-url http://trine.observability:9090 | kubectl apply -f -
  trine grafana --grafana-url http://127.0.0.1:3000 --grafana-token-file token.txt

The command follows each link with the cluster's data, lists the results on standard error, and leaves out the links that
find nothing. Run it again when a tenant sends new kinds of data. See docs/operations/grafana.md.";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES, group = ArgGroup::new("output").args(["dir", "configmaps", "grafana_url"]).required(true))]
pub(crate) struct GrafanaFlags {
    /// Write provisioning files into this directory. Trine's earlier files there are replaced.
    #[arg(long)]
    pub(crate) dir: Option<PathBuf>,
    /// Print ConfigMaps with the labels of Grafana's sidecar.
    #[arg(long)]
    pub(crate) configmaps: bool,
    /// Store everything in this Grafana, through its API.
    #[arg(long, value_name = "URL")]
    pub(crate) grafana_url: Option<String>,
    /// File with the token of a service account of that Grafana. GRAFANA_TOKEN may have the token itself.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["dir", "configmaps"])]
    pub(crate) grafana_token_file: Option<PathBuf>,
    /// Base URL of any node.
    #[arg(long, env = "TRINE_URL", default_value = "http://127.0.0.1:9090")]
    pub(crate) url: String,
    #[command(flatten)]
    pub(crate) sign_in: SignIn,
    /// URL at which Grafana reaches the cluster. In files it may be a variable of Grafana, such as `$TRINE_URL` [default: --url].
    #[arg(long, value_name = "URL")]
    pub(crate) source_url: Option<String>,
    /// Tenant that gets data sources, beside `default`. May be repeated [default: all tenants with data].
    #[arg(long = "tenant", value_name = "TENANT")]
    pub(crate) tenants: Vec<String>,
    /// Start of the data with which the links are tried.
    #[arg(long, allow_hyphen_values = true, default_value = "-1h")]
    pub(crate) start: Moment,
    /// Environment variable of Grafana with a token for the cluster [default: TRINE_TOKEN if the cluster requires tokens].
    #[arg(long, value_name = "NAME", value_parser = variable, conflicts_with = "grafana_url")]
    pub(crate) token_variable: Option<String>,
    /// Environment variable of Grafana that gives the data sources of `default` another tenant, if it is set.
    #[arg(long, value_name = "NAME", value_parser = variable, conflicts_with = "grafana_url")]
    pub(crate) tenant_variable: Option<String>,
    /// Namespace of the ConfigMaps [default: none].
    #[arg(long, conflicts_with_all = ["dir", "grafana_url"])]
    pub(crate) namespace: Option<String>,
    /// Path at which Grafana sees the directory of --dir [default: the same path].
    #[arg(long, value_name = "PATH", conflicts_with_all = ["configmaps", "grafana_url"])]
    pub(crate) mounted_at: Option<PathBuf>,
}

/// Accepts only capitals, so that a token that is given by mistake gets into no file.
fn variable(name: &str) -> Result<String, String> {
    let is_name = name.chars().all(|c| c.is_ascii_uppercase() || c.is_ascii_digit() || c == '_');
    if is_name && name.starts_with(|c: char| !c.is_ascii_digit()) {
        Ok(name.to_owned())
    } else {
        Err("give the name of a variable in capitals, such as TRINE_TOKEN, and not its value".to_owned())
    }
}
