//! `trine admin limits`.
use std::collections::{BTreeMap, BTreeSet};
use std::io::{IsTerminal, stdout};
use std::path::PathBuf;

use clap::{Args, Subcommand, ValueEnum};
use trine_protocol::admin::{AdminLimit, AdminLimits, SettingsRequest};
use trine_protocol::text::columns::{aligned, listed};

use super::super::out;
use super::{Client, Offline, settings};
use crate::error::Error;

/// Most characters of a value in a table. Lists and rules may be much longer.
const VALUE_CHARS_MAX: usize = 40;

const LIMITS_EXAMPLES: &str = "Examples:
  trine admin limits --tenant team-a
  trine admin limits set metrics.ingestion_rate=50000 --tenant team-a
  trine admin limits set logs.max_global_streams_per_user=off
  trine admin limits import overrides.yaml --dry-run";

#[derive(Debug, Subcommand)]
enum LimitsCommand {
    /// Show the limits of a tenant with their use, or those of all tenants.
    Show {
        /// Tenant to show [default: all].
        #[arg(long)]
        tenant: Option<String>,
        /// Print the JSON document of the admin API.
        #[arg(long)]
        json: bool,
    },
    /// Print the value of one limit.
    Get {
        #[command(flatten)]
        flags: settings::GetFlags,
        /// Print JSON.
        #[arg(long)]
        json: bool,
    },
    /// Set limits on all nodes. They apply within seconds.
    #[command(after_help = LIMITS_EXAMPLES)]
    Set {
        /// Limits with their new values. `off` ends a limit, `default` removes a tenant's own value.
        #[arg(required = true, value_name = "LIMIT=VALUE")]
        values: Vec<String>,
        /// Tenant whose limits change [default: all tenants without a value of their own].
        #[arg(long)]
        tenant: Option<String>,
    },
    /// Read the `overrides` of Mimir, Loki or Tempo. Sets all limits at once, or none if the file has a mistake.
    Import {
        /// File with the limits in YAML: a configuration, its `overrides`, ConfigMaps, or the values of a Helm chart.
        file: PathBuf,
        /// System that the file is for [default: the one that knows its keys].
        #[arg(long)]
        from: Option<LimitsSystem>,
        /// Show the limits, and change nothing.
        #[arg(long)]
        dry_run: bool,
    },
}

/// System whose file of limits is read.
#[derive(Clone, Copy, Debug, ValueEnum)]
pub enum LimitsSystem {
    Mimir,
    Loki,
    Tempo,
}

#[derive(Debug, Args)]
#[command(after_help = LIMITS_EXAMPLES)]
pub(super) struct LimitsFlags {
    #[command(subcommand)]
    command: LimitsCommand,
}

pub(super) async fn run(client: &Client, flags: LimitsFlags, offline: &impl Offline) -> Result<(), Error> {
    let LimitsFlags { command } = flags;
    match command {
        LimitsCommand::Show { tenant, json } => {
            let params = tenant.as_deref().map(|tenant| ("tenant", tenant));
            let limits: AdminLimits = client.get_with("/admin/v1/limits", params).await?;
            out::document(json, &limits, || table(&limits, tenant.as_deref()))
        }
        LimitsCommand::Get { flags, json } => settings::get(client, &flags, json, &offline.settings()).await,
        LimitsCommand::Set { values, tenant } => {
            if let Some(name) = tenant.as_ref().filter(|name| name.contains('*')) {
                out::line(format_args!("{name} is the name of one tenant here, because limits know no patterns"))?;
            }
            let request = SettingsRequest { tenant, settings: settings::pairs(&values)?, ..SettingsRequest::default() };
            settings::change(client, &request).await
        }
        LimitsCommand::Import { file, from, dry_run } => {
            let found = offline.read_limits(&file, from)?;
            if dry_run {
                return out::print(planned(&found));
            }
            let requests = requests(found);
            if requests.is_empty() {
                return out::line("the file has no limit that Trine uses");
            }
            for request in &requests {
                settings::change(client, request).await?;
            }
            Ok(())
        }
    }
}

/// Changes that a file asks for. Those of the retention are apart, because they may have to wait.
fn requests(found: SettingsRequest) -> Vec<SettingsRequest> {
    let part = |is_wanted: fn(&str) -> bool| {
        let wanted = |texts: &BTreeMap<String, String>| -> BTreeMap<String, String> {
            texts.iter().filter(|(name, _)| is_wanted(name)).map(|(name, text)| (name.clone(), text.clone())).collect()
        };
        let tenants = found.tenants.iter().map(|(tenant, texts)| (tenant.clone(), wanted(texts)));
        let tenants = tenants.filter(|(_, texts)| !texts.is_empty()).collect();
        SettingsRequest { tenant: None, settings: wanted(&found.settings), tenants }
    };
    let parts = [part(|name| !name.starts_with("retention.")), part(|name| name.starts_with("retention."))];
    parts.into_iter().filter(|request| !request.settings.is_empty() || !request.tenants.is_empty()).collect()
}

/// Limits of one tenant with their use, or those that are set for any.
fn table(limits: &AdminLimits, tenant: Option<&str>) -> String {
    let text = if stdout().is_terminal() { described(&limits.limits) } else { plain(&limits.limits) };
    match tenant {
        Some(tenant) => {
            format!("{text}\nChange one: trine admin limits set NAME=VALUE --tenant {tenant}\n")
        }
        None => text,
    }
}

fn described(limits: &[AdminLimit]) -> String {
    let mut rows = vec![["TENANT", "LIMIT", "VALUE", "USED", "DESCRIPTION"].map(str::to_owned).to_vec()];
    for limit in limits {
        let bound = limit.applies.as_ref().map(|bound| format!("{bound} (node's bound)"));
        rows.push([row(limit, bound.as_ref().unwrap_or(&limit.value)), vec![limit.description.clone()]].concat());
    }
    listed(&rows)
}

/// Scripts read these columns by their position, so the node's bounds stand below them.
fn plain(limits: &[AdminLimit]) -> String {
    let mut rows = vec![["TENANT", "LIMIT", "VALUE", "USED"].map(str::to_owned).to_vec()];
    rows.extend(limits.iter().map(|limit| row(limit, &limit.value)));
    let bound = |limit: &AdminLimit| Some(format!("  {}={}\n", limit.name, limit.applies.as_ref()?));
    let bounds = String::from_iter(limits.iter().filter_map(bound).collect::<BTreeSet<_>>());
    let heading = if bounds.is_empty() { "" } else { "\nThe node's own bounds apply while these limits are off:\n" };
    aligned(&rows) + heading + &bounds
}

fn row(AdminLimit { tenant, name, used, .. }: &AdminLimit, value: &str) -> Vec<String> {
    let used = used.map_or_else(String::new, |used| used.to_string());
    vec![tenant.clone().unwrap_or_else(|| "(all)".to_owned()), name.clone(), short(value), used]
}

pub(super) fn short(value: &str) -> String {
    value.char_indices().nth(VALUE_CHARS_MAX).map_or_else(|| value.to_owned(), |(end, _)| format!("{}…", &value[..end]))
}

fn planned(found: &SettingsRequest) -> String {
    let mut rows = vec![["TENANT", "SETTING", "VALUE"].map(str::to_owned).to_vec()];
    let mut add = |tenant: &str, texts: &BTreeMap<String, String>| {
        rows.extend(texts.iter().map(|(name, value)| vec![tenant.to_owned(), name.clone(), short(value)]));
    };
    add("(all)", &found.settings);
    found.tenants.iter().for_each(|(tenant, texts)| add(tenant, texts));
    aligned(&rows)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_retention_has_a_request_of_its_own() {
        let texts = |name: &str| BTreeMap::from([(name.to_owned(), "10".to_owned())]);
        let tenants = BTreeMap::from([("a".to_owned(), texts("metrics.ingestion_rate"))]);
        let found = SettingsRequest { tenant: None, settings: texts("retention.logs"), tenants };
        let text = planned(&found);
        assert!(text.lines().nth(2).is_some_and(|row| row.starts_with("a ") && row.ends_with("10")), "{text}");
        let sizes: Vec<_> = requests(found).iter().map(|part| (part.settings.len(), part.tenants.len())).collect();
        assert_eq!(sizes, [(0, 1), (1, 0)]);
    }
}
