//! `trine admin grant` and `trine admin logins`.
use clap::{Args, Subcommand};
use reqwest::Method;
use trine_protocol::admin::{AdminGrant, AdminLogin, GrantClaim, GrantRequest};
use trine_protocol::overview::Overview;
use trine_protocol::text::columns::listed;

use super::Client;
use super::access::with_selectors;
use crate::client::url::segment;
use crate::error::Error;
use crate::moment::{now_ms, span};
use crate::out;

const GRANTS: &str = "/admin/v1/grants";
const LOGINS: &str = "/admin/v1/logins";

const GRANT_EXAMPLES: &str = r#"Examples:
  trine admin grant set shop --issuer company --claim groups=shop \
    --scope read --tenant prod --only '{namespace="shop"}'
  trine admin grant set ops --issuer company --claim groups=sre --scope admin
  trine admin grant set agents --issuer pods --scope ingest --tenant prod \
    --claim sub=system:serviceaccount:trine:trine-agent
  trine admin grant remove shop"#;

const LOGINS_EXAMPLES: &str = "Examples:
  trine admin logins list
  trine admin logins revoke user@example.org";

#[derive(Debug, Args)]
#[command(after_help = GRANT_EXAMPLES)]
pub(super) struct GrantFlags {
    #[command(subcommand)]
    command: GrantCommand,
}

#[derive(Debug, Subcommand)]
enum GrantCommand {
    /// Give rights to everybody with certain claims. Replaces the grant of this name.
    #[command(after_help = GRANT_EXAMPLES)]
    Set {
        /// Name of the grant: letters, digits, `-`, `_`, `.` and `@`.
        name: String,
        /// Name of a section [access.issuers.NAME] of the nodes' configuration.
        #[arg(long, value_name = "NAME")]
        issuer: String,
        /// Claim that must equal the value, or be a list that has it. A name with `/` in front is a JSON pointer. Repeatable:
        /// all must match.
        #[arg(long = "claim", value_name = "NAME=VALUE", required = true, value_parser = claim)]
        claims: Vec<GrantClaim>,
        /// Scope: `read`, `ingest`, `rules`, `write` and `delete` for tenants, `admin` for the cluster. Repeatable.
        #[arg(long = "scope", value_name = "SCOPE", required = true)]
        scopes: Vec<String>,
        /// Tenant, or a pattern such as `team-*`. Repeatable.
        #[arg(long = "tenant", value_name = "TENANT")]
        tenants: Vec<String>,
        /// Show only the series, streams and spans that match, such as '{namespace="shop"}'. Repeatable.
        #[arg(long, value_name = "SELECTOR")]
        only: Vec<String>,
    },
    /// List the grants.
    List {
        /// Print the JSON document of the admin API.
        #[arg(long)]
        json: bool,
    },
    /// Remove a grant.
    Remove {
        /// Name of the grant.
        name: String,
    },
    /// Set some grants, and remove all others whose names have a prefix. A Job of the chart calls this.
    #[command(hide = true)]
    Sync {
        prefix: String,
        /// The grants in the form of `list --json`, without the prefix.
        #[arg(value_parser = |text: &str| serde_json::from_str::<Vec<AdminGrant>>(text))]
        grants: ::std::vec::Vec<AdminGrant>,
    },
}

fn claim(text: &str) -> Result<GrantClaim, String> {
    let (name, value) = text.split_once('=').ok_or("give a name and a value, such as groups=shop")?;
    Ok(GrantClaim { name: name.to_owned(), value: value.to_owned() })
}

pub(super) async fn grant(client: &Client, GrantFlags { command }: GrantFlags) -> Result<(), Error> {
    match command {
        GrantCommand::Set { name, issuer, claims, scopes, tenants, only } => {
            set(client, &name, &GrantRequest { issuer, claims, scopes, tenants, only }).await?;
            if client.get::<Overview>("/trine/v1/overview").await.is_ok_and(|overview| !overview.access.required) {
                out::note("warning: access.mode is not `required`, so requests without credentials have all rights")?;
            }
            Ok(())
        }
        GrantCommand::Remove { name } => remove(client, &name).await,
        GrantCommand::List { json } => {
            let grants: Vec<AdminGrant> = client.get(GRANTS).await?;
            out::document(json, &grants, || grant_table(&grants))
        }
        GrantCommand::Sync { prefix, grants } => {
            for AdminGrant { name, .. } in client.get::<Vec<AdminGrant>>(GRANTS).await? {
                if name.strip_prefix(&prefix).is_some_and(|own| grants.iter().all(|grant| grant.name != own)) {
                    remove(client, &name).await?;
                }
            }
            for AdminGrant { name, issuer, claims, scopes, tenants, only } in grants {
                set(client, &format!("{prefix}{name}"), &GrantRequest { issuer, claims, scopes, tenants, only })
                    .await?;
            }
            Ok(())
        }
    }
}

async fn set(client: &Client, name: &str, grant: &GrantRequest) -> Result<(), Error> {
    client.send(client.request(Method::PUT, &format!("{GRANTS}{}", segment(name)?)).json(grant)).await?;
    out::line(format_args!("set the grant {name}; every node applies it within 5 s"))
}

async fn remove(client: &Client, name: &str) -> Result<(), Error> {
    client.send(client.request(Method::DELETE, &format!("{GRANTS}{}", segment(name)?))).await?;
    out::line(format_args!("removed the grant {name}; every node drops it within 5 s"))
}

fn grant_table(grants: &[AdminGrant]) -> String {
    if grants.is_empty() {
        return "no grants; `trine admin grant set` makes one\n".to_owned();
    }
    let head = ["NAME", "ISSUER", "CLAIMS", "SCOPES", "TENANTS"].map(str::to_owned).to_vec();
    let rows = grants.iter().map(|AdminGrant { name, issuer, claims, scopes, tenants, only }| {
        let claims = Vec::from_iter(claims.iter().map(|claim| format!("{}={}", claim.name, claim.value)));
        vec![name.clone(), issuer.clone(), claims.join(" and "), scopes.join(" "), with_selectors(tenants, only)]
    });
    listed(&Vec::from_iter(std::iter::once(head).chain(rows)))
}

#[derive(Debug, Args)]
#[command(after_help = LOGINS_EXAMPLES)]
pub(super) struct LoginsFlags {
    #[command(subcommand)]
    command: LoginsCommand,
}

#[derive(Debug, Subcommand)]
enum LoginsCommand {
    /// List the people who are signed in.
    List {
        /// Print the JSON document of the admin API.
        #[arg(long)]
        json: bool,
    },
    /// End all logins of a person. Block the account at the provider first, or the person can sign in again.
    Revoke {
        /// Name or subject of the person.
        name: String,
    },
}

pub(super) async fn logins(client: &Client, LoginsFlags { command }: LoginsFlags) -> Result<(), Error> {
    match command {
        LoginsCommand::List { json } => {
            let logins: Vec<AdminLogin> = client.get(LOGINS).await?;
            out::document(json, &logins, || login_table(&logins, now_ms()))
        }
        LoginsCommand::Revoke { name } => {
            client.send(client.request(Method::DELETE, &format!("{LOGINS}{}", segment(&name)?))).await?;
            out::line(format_args!("ended the logins of {name}; every node refuses them within 5 s"))
        }
    }
}

fn login_table(logins: &[AdminLogin], now_ms: i64) -> String {
    if logins.is_empty() {
        return "nobody is signed in\n".to_owned();
    }
    let head = ["NAME", "ISSUER", "SUBJECT", "SIGNED IN", "ENDS"].map(str::to_owned).to_vec();
    let rows = logins.iter().map(|AdminLogin { name, issuer, subject, made_unix_ms, ends_unix_ms }| {
        let (made, ends) = (span(now_ms - *made_unix_ms as i64), span(*ends_unix_ms as i64 - now_ms));
        vec![name.clone(), issuer.clone(), subject.clone(), format!("{made} ago"), format!("in {ends}")]
    });
    listed(&Vec::from_iter(std::iter::once(head).chain(rows)))
}
