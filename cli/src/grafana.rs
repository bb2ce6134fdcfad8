//! `trine grafana`: data sources, links and dashboards for a running cluster.
//!
//! [`link`] lists the ways that each link could take, and [`trial`] follows them with live data. [`sources`] and
//! [`dashboards`] make Grafana's documents, which [`files`] or [`api`] deliver.
mod api;
mod dashboards;
mod files;
mod link;
mod scrape;
mod sources;
mod starts;
mod trial;

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use clap::{ArgGroup, Args};
use trine_protocol::overview::Overview;
use trine_protocol::tenant::{TENANT_DEFAULT, TENANT_OWN, check_name};
use trine_protocol::text::columns::{listed, printable};
use trine_protocol::text::plural::counted;

use self::sources::{Connection, Tenant};
use self::trial::Trial;
use super::client::{Client, block_on};
use super::out;
use crate::client::sign_in::{CONNECTION, SignIn};
use crate::client::url::with_scheme;
use crate::error::Error;
use crate::moment::{Moment, seconds};

/// Longest wait for one answer.
const PATIENCE: Duration = Duration::from_secs(60);
/// Most tenants that get data sources without being named.
const TENANTS_MAX: usize = 100;
const TOKEN_VARIABLE: &str = "TRINE_TOKEN";

const EXAMPLES: &str = "Examples:
  trine grafana --dir /etc/grafana/provisioning
  trine grafana --configmaps --namespace monitoring \\
    --source-url http://trine.observability:9090 | kubectl apply -f -
  trine grafana --grafana-url http://127.0.0.1:3000 \\
    --grafana-token-file token.txt

The command follows each link with the cluster's data, lists the results on standard error, and omits links that find nothing. Run it again when a tenant sends new kinds of data.";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES, group = ArgGroup::new("output").args(["dir", "configmaps", "grafana_url"]).required(true))]
pub struct GrafanaFlags {
    /// Write provisioning files into this directory. Trine's earlier files there are replaced.
    #[arg(long)]
    pub(crate) dir: Option<PathBuf>,
    /// Print ConfigMaps with the labels of Grafana's sidecar.
    #[arg(long)]
    pub(crate) configmaps: bool,
    /// Store everything in this Grafana, through its API.
    #[arg(long, value_name = "URL")]
    pub(crate) grafana_url: Option<String>,
    /// File with a Grafana service account's token. GRAFANA_TOKEN may have the token itself.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["dir", "configmaps"])]
    pub(crate) grafana_token_file: Option<PathBuf>,
    /// Base URL of any node.
    #[arg(long, env = "TRINE_URL", default_value = "http://127.0.0.1:9090")]
    #[arg(value_parser = with_scheme, help_heading = CONNECTION)]
    pub(crate) url: String,
    #[command(flatten)]
    pub(crate) sign_in: SignIn,
    /// URL at which Grafana reaches the cluster. In files it may be a variable of Grafana, such as `$TRINE_URL` [default: --url].
    #[arg(long, value_name = "URL")]
    pub(crate) source_url: Option<String>,
    /// URL at which browsers reach the cluster, for links to Explain [default: --url].
    #[arg(long, value_name = "URL", value_parser = with_scheme)]
    pub(crate) ui_url: Option<String>,
    /// Tenant that gets data sources, beside `default`. Repeatable [default: all tenants with data].
    #[arg(long = "tenant", value_name = "TENANT")]
    pub(crate) tenants: Vec<String>,
    /// Start of the data for trying the links.
    #[arg(long, visible_alias = "since", allow_hyphen_values = true, default_value = "-1h")]
    pub(crate) start: Moment,
    /// Scrape interval of the data sources for metrics [default: that of each tenant's slowest job].
    #[arg(long, value_name = "DURATION", value_parser = seconds)]
    pub(crate) scrape_interval: Option<f64>,
    /// Environment variable of Grafana with a token for the cluster [default: TRINE_TOKEN if the cluster requires tokens].
    #[arg(long, value_name = "NAME", value_parser = variable, conflicts_with = "grafana_url")]
    pub(crate) token_variable: Option<String>,
    /// Let the data sources send the identity of Grafana's user in place of a token. Traces then do not stream.
    #[arg(long, conflicts_with = "token_variable")]
    pub(crate) forward_identity: bool,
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

pub fn run(flags: &GrafanaFlags) -> Result<(), Error> {
    block_on(provide(flags))
}

async fn provide(flags: &GrafanaFlags) -> Result<(), Error> {
    let url = source_url(flags)?;
    let client = Client::new(&flags.url, &flags.sign_in, PATIENCE)?.strict(true);
    // The client checks the URL, and refuses a password in it.
    let ui = Client::of_other_server("--ui-url", flags.ui_url.as_deref().unwrap_or(&flags.url), PATIENCE)?;
    let grafana = match &flags.grafana_url {
        Some(url) => Some(api::Grafana::connect(url, flags).await?),
        None => None,
    };
    let overview: Overview = client.get("/trine/v1/overview", &[]).await?;
    if !overview.ready {
        let troubles = printable(&overview.troubles.join("; "));
        return Err(Error::Grafana(format!("{} is not ready: {troubles}; try again later", client.url)));
    }
    // The node's clock counts, because the data is recent by that clock.
    let now_ms = overview.now_ms;
    let range_ms = (flags.start.resolve(now_ms), now_ms);
    if range_ms.0 >= now_ms {
        return Err(Error::Grafana("--start must be in the past".into()));
    }
    let given_s = flags.scrape_interval.map(|interval_s| interval_s.ceil() as u64);
    let configured_s = scrape::configured_s(&client).await;
    let mut tenants = Vec::new();
    for name in tenant_names(flags, &overview)? {
        let has_data = with_data(&overview).any(|tenant| *tenant == name);
        let client = client.for_tenant(Some(&name));
        let known_s =
            if given_s.is_none() && has_data { scrape::measured_s(&client, range_ms).await? } else { given_s };
        let scrape_s = known_s.unwrap_or(configured_s);
        let ways = ways_of(&name, has_data, &Trial::new(client, range_ms, scrape_s)).await?;
        tenants.push(Tenant { name, ways, scrape_s });
    }
    let intervals: Vec<_> =
        tenants.iter().map(|tenant| format!("{} for {}", tenant.time_interval(), tenant.name)).collect();
    out::note(format_args!("Scrape intervals: {}. --scrape-interval sets another.", intervals.join(", ")))?;
    let watched = watched_tenant(&client, &tenants, &overview, range_ms).await?;
    let dashboards = dashboards::all(watched, &ui.url);
    let needs_token = overview.access.required && !flags.forward_identity;
    let token_variable = flags.token_variable.as_deref().or(needs_token.then_some(TOKEN_VARIABLE));
    let (tenant_variable, forwards_identity) = (flags.tenant_variable.as_deref(), flags.forward_identity);
    let connection = Connection { url, token_variable, tenant_variable, forwards_identity };
    if forwards_identity {
        out::note(
            "Grafana must sign its users in at an issuer of the cluster, with use_refresh_token and with groups in the ID \
             token. That issuer's `audiences` must have Grafana's client id. Grafana's own alert rules carry no identity, so \
             use the rules of Trine.",
        )?;
    }
    if let Some(grafana) = grafana {
        return grafana.store(&tenants, &connection, &dashboards).await;
    }
    if let Some(variable) = token_variable {
        out::note(format_args!("Give Grafana the environment variable {variable}, with a token of the scope `read`."))?;
    }
    match &flags.dir {
        Some(dir) => files::write_folder(dir, flags.mounted_at.as_deref(), &tenants, &connection, &dashboards),
        None => out::print(files::config_maps(flags.namespace.as_deref(), &tenants, &connection, &dashboards)?),
    }
}

/// The URL of the data sources.
fn source_url(flags: &GrafanaFlags) -> Result<&str, Error> {
    let url = flags.source_url.as_deref().unwrap_or(&flags.url);
    let problem = match reqwest::Url::parse(url) {
        _ if url.starts_with('$') && flags.grafana_url.is_some() => "Grafana reads variables only in files",
        _ if url.starts_with('$') => return Ok(url),
        Ok(parsed) if parsed.password().is_some() => "it has a password, which must not be written down",
        Ok(parsed) if ["http", "https"].contains(&parsed.scheme()) => return Ok(url),
        _ => "it is no HTTP URL",
    };
    Err(Error::Grafana(format!(
        "the data sources cannot have this URL, because {problem}; use --source-url with a URL such as http://trine:9090"
    )))
}

/// Names of the tenants that have stored facts. A mistyped header leaves a tenant that has only refusals.
fn with_data(overview: &Overview) -> impl Iterator<Item = &String> {
    overview.tenants.iter().filter(|tenant| tenant.samples + tenant.lines + tenant.spans > 0).map(|tenant| &tenant.name)
}

/// The tenants that get data sources, `default` first.
fn tenant_names(flags: &GrafanaFlags, overview: &Overview) -> Result<Vec<String>, Error> {
    let mut names: BTreeSet<&String> = flags.tenants.iter().collect();
    for name in &names {
        check_name(name).map_err(|error| Error::Grafana(format!("--tenant: {error}")))?;
    }
    if names.is_empty() {
        names.extend(with_data(overview));
        if names.len() > TENANTS_MAX {
            return Err(Error::Grafana(format!("the cluster has {} tenants; choose some with --tenant", names.len())));
        }
    }
    let others = names.into_iter().filter(|name| *name != TENANT_DEFAULT).cloned();
    Ok(std::iter::once(TENANT_DEFAULT.to_owned()).chain(others).collect())
}

/// Tries the links of a tenant and reports the results. Links that cannot be tried take their usual ways.
async fn ways_of(tenant: &str, has_data: bool, trial: &Trial) -> Result<Vec<link::Way>, Error> {
    let reason = match if has_data { trial.follow_links().await } else { Ok(None) } {
        Ok(Some(outcomes)) => {
            out::note(report(tenant, &outcomes))?;
            return Ok(outcomes.into_iter().flat_map(|outcome| outcome.found).collect());
        }
        Ok(None) => "no recent data to try".to_owned(),
        // The limits of one tenant must not cost the others their data sources.
        Err(failure) if failure.is_about_query() => format!("its data cannot be read ({failure})"),
        Err(failure) => return Err(Error::Grafana(format!("try the links of the tenant {tenant}: {failure}"))),
    };
    out::note(format_args!("Tenant {tenant}: {reason}, so it gets the links for OpenTelemetry's usual names\n"))?;
    Ok(link::usual())
}

/// The tenant that has the metrics of the nodes, for the dashboards. Reports the panels that have data there.
async fn watched_tenant<'a>(
    client: &Client,
    tenants: &'a [Tenant],
    overview: &Overview,
    range_ms: (i64, i64),
) -> Result<&'a str, Error> {
    let mut tenants: Vec<&Tenant> = tenants.iter().collect();
    tenants.sort_by_key(|tenant| tenant.name != TENANT_OWN);
    for Tenant { name, scrape_s, .. } in tenants.iter().copied() {
        if !with_data(overview).any(|tenant| tenant == name) {
            continue;
        }
        let trial = Trial::new(client.for_tenant(Some(name)), range_ms, *scrape_s);
        if !trial.has_series(dashboards::SIGN_OF_NODES, range_ms.1).await? {
            continue;
        }
        let mut empty = Vec::new();
        for panel in dashboards::panels() {
            if !trial.has_series(panel.query, range_ms.1).await? {
                empty.push(panel.title);
            }
        }
        let all = dashboards::panels().count();
        let rest = if empty.is_empty() { String::new() } else { format!("; none yet for: {}", empty.join(", ")) };
        out::note(format_args!(
            "Dashboards: {} of {all} panels have data in the tenant {name}{rest}",
            all - empty.len()
        ))?;
        return Ok(name);
    }
    out::note(
        "Dashboards: none of these tenants has the metrics of the nodes. Set telemetry.ingest_own = true and include the \
         tenant trine, or scrape /metrics of each node.",
    )?;
    Ok(tenants.first().copied().map_or(TENANT_DEFAULT, |tenant| tenant.name.as_str()))
}

/// The links of a tenant that were tried, and the ways that were found.
fn report(tenant: &str, outcomes: &[trial::Outcome]) -> String {
    let row = |outcome: &trial::Outcome| {
        let ways: Vec<String> = outcome.found.iter().map(link::Way::describe).collect();
        let (result, detail) = match (ways.is_empty(), &outcome.refusal, outcome.tries) {
            (false, ..) => ("found", ways.join(", ")),
            (true, Some(refusal), _) => ("left out", refusal.to_string()),
            (true, None, 0) => ("left out", "the data has nothing to start from".to_owned()),
            (true, None, tries) => ("left out", format!("no result in {}", counted(tries, "tr[y|ies]"))),
        };
        vec![format!("  {}", outcome.name), result.to_owned(), detail]
    };
    let found = outcomes.iter().filter(|outcome| !outcome.found.is_empty()).count();
    let rows = listed(&outcomes.iter().map(row).collect::<Vec<_>>());
    format!("Tenant {tenant}: {found} of {} found\n{rows}", counted(outcomes.len(), "link[s]"))
}
