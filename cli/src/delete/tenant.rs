//! `trine delete tenant` and `trine delete tenants`.
use clap::Args;
use reqwest::{Method, RequestBuilder};
use serde::de::DeserializeOwned;
use trine_protocol::admin::{AdminTenantDeletion, AdminTenantReceipt, TenantDeletionRequest};
use trine_protocol::tenant::TENANT_DEFAULT;
use trine_protocol::text::columns::{listed, printable};
use trine_protocol::text::plural::counted;

use super::text::{bounds, time};
use crate::client::block_on;
use crate::client::node::Node;
use crate::client::url::segment;
use crate::error::Error;
use crate::out;
use crate::words::Quote;

const PATH: &str = "/admin/v1/tenant-deletions";

const EXAMPLES: &str = "Examples:
  trine delete tenant team-a --dry-run
  trine delete tenant team-a
  trine delete tenant team-a --cancel
  trine delete tenant team-a --release";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct TenantFlags {
    /// The tenant. --tenant has no effect here.
    name: String,
    /// Only show the receipt.
    #[arg(long)]
    dry_run: bool,
    /// Allow a tenant that is empty or has no cancel window.
    #[arg(long)]
    force: bool,
    /// Print the receipt as JSON.
    #[arg(long)]
    json: bool,
    /// Bring the tenant back, within the cancel window.
    #[arg(long, conflicts_with_all = ["dry_run", "force", "json", "release"])]
    cancel: bool,
    /// Free the name of a removed tenant for a new one.
    #[arg(long, conflicts_with_all = ["dry_run", "force", "json"])]
    release: bool,
}

pub(super) fn run(node: &Node, flags: &TenantFlags) -> Result<(), Error> {
    let name = &flags.name;
    if flags.cancel || flags.release {
        let (action, done) =
            if flags.cancel { ("cancel", "cancelled the deletion") } else { ("release", "released the name") };
        block_on(node.send(node.request(Method::POST, &format!("{PATH}{}/{action}", segment(name)?))))?;
        return out::line(format_args!("{done} of the tenant {name}"));
    }
    let request = TenantDeletionRequest { tenant: name.clone(), dry_run: flags.dry_run, force: flags.force };
    let receipt: AdminTenantReceipt = ask(node, node.request(Method::POST, PATH).json(&request))?;
    out::document(flags.json, &receipt, || receipt_text(&receipt))
}

pub(super) fn list(node: &Node, json: bool) -> Result<(), Error> {
    let deletions: Vec<AdminTenantDeletion> = ask(node, node.get(PATH))?;
    out::document(json, &deletions, || table(&deletions))
}

fn ask<T: DeserializeOwned>(node: &Node, request: RequestBuilder) -> Result<T, Error> {
    let too_old = || Error::Query("deleting tenants needs a release after 0.3.0 on the node; check --url".to_owned());
    let answer = block_on(node.find(request))?.ok_or_else(too_old)?;
    serde_json::from_str(&answer).map_err(|error| node.unexpected(error))
}

fn receipt_text(receipt: &AdminTenantReceipt) -> String {
    let AdminTenantReceipt { tenant, contents, .. } = receipt;
    let command = format!("trine delete tenant {}", Quote::None.escape(tenant));
    let tables = [
        (contents.rule_groups, "rule group[s]"),
        (contents.keep_rules, "keep rule[s]"),
        (contents.drop_rules, "drop rule[s]"),
        (contents.views, "view[s]"),
        (contents.settings, "setting[s]"),
    ];
    let first = match &receipt.id {
        Some(id) => format!("The tenant {tenant} is locked for reads and writes. The deletion {id} removes:"),
        None => format!("Dry run: this would lock the tenant {tenant} for reads and writes, and remove:"),
    };
    let tables = tables.map(|(count, words)| counted(count, words)).join(", ");
    let mut lines = vec![first, format!("  {}", contents.data()), format!("  {tables}")];
    lines.extend(contents.revoked_tokens.iter().map(|name| format!("  the token {name}")));
    lines.extend(contents.narrowed_tokens.iter().map(|name| format!("  its entry in the token {name}")));
    if tenant == TENANT_DEFAULT {
        lines.push("The lock also refuses all requests that name no tenant.".to_owned());
    }
    if receipt.dry_run && receipt.needs_force {
        let reason = match receipt.cancel_until_ms {
            Some(_) => "the cluster finds nothing of this tenant. Check its name",
            None => "the tenant has no cancel window",
        };
        lines.push(format!("This needs --force, because {reason}."));
    }
    lines.push(match receipt.cancel_until_ms.map(time) {
        Some(end) if receipt.dry_run => format!("You could cancel until {end}."),
        Some(end) => format!("Cancel until {end}: {command} --cancel"),
        None => "The deletion cannot be cancelled.".to_owned(),
    });
    lines.push(format!("After the removal, the name stays locked until you run: {command} --release"));
    lines.extend(bounds(&receipt.copies));
    lines.iter().map(|line| printable(line) + "\n").collect()
}

fn table(deletions: &[AdminTenantDeletion]) -> String {
    if deletions.is_empty() {
        return "no tenant is locked; cancelled and released deletions are not listed\n".to_owned();
    }
    let mut rows = vec![["TENANT", "ID", "STATE", "MADE", "CANCEL UNTIL"].map(str::to_owned).to_vec()];
    for deletion in deletions {
        let AdminTenantDeletion { id, tenant, state, made_ms, cancel_until_ms, waits_for } = deletion.clone();
        let state = if waits_for.is_empty() { state } else { format!("{state} on {}", waits_for.join(",")) };
        rows.push(vec![tenant, id, state, time(made_ms), time(cancel_until_ms)]);
    }
    listed(&rows)
}
