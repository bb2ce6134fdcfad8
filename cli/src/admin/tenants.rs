//! `trine admin tenants`: tenants with data, from the ledger.
use std::collections::BTreeMap;

use clap::Args;
use serde::Serialize;
use trine_protocol::admin::AdminLedger;
use trine_protocol::tenant::is_companion;
use trine_protocol::text::columns::aligned;

use super::super::out;
use super::Client;
use crate::error::Error;

/// Stored facts of a tenant.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
struct Tenant {
    tenant: String,
    samples: u64,
    log_lines: u64,
    spans: u64,
}

#[derive(Debug, Args)]
pub(super) struct TenantsFlags {
    /// Print a JSON document.
    #[arg(long)]
    json: bool,
}

pub(super) async fn run(client: &Client, TenantsFlags { json }: TenantsFlags) -> Result<(), Error> {
    let tenants = of(&client.get("/admin/v1/ledger").await?);
    match json {
        true => out::json(&tenants),
        false if tenants.is_empty() => out::line("no tenant has data"),
        false => out::print(table(&tenants)),
    }
}

/// Tenants by name. Facts that have expired or were deleted count until a compaction removes them.
fn of(ledger: &AdminLedger) -> Vec<Tenant> {
    let mut tenants: BTreeMap<&str, Tenant> = BTreeMap::new();
    // A row without a name counts tenants that have no row of their own.
    let named = ledger.facts.iter().filter(|row| !row.tenant.is_empty() && !is_companion(&row.tenant));
    for row in named.filter(|row| row.in_heads + row.sealed > 0) {
        let tenant = tenants.entry(&row.tenant).or_default();
        tenant.tenant.clone_from(&row.tenant);
        let count = match row.signal.as_str() {
            "logs" => &mut tenant.log_lines,
            "traces" => &mut tenant.spans,
            _ => &mut tenant.samples,
        };
        *count += row.in_heads + row.sealed;
    }
    tenants.into_values().collect()
}

fn table(tenants: &[Tenant]) -> String {
    let head = ["TENANT", "SAMPLES", "LOG LINES", "SPANS"].map(str::to_owned).to_vec();
    let row = |t: &Tenant| vec![t.tenant.clone(), t.samples.to_string(), t.log_lines.to_string(), t.spans.to_string()];
    aligned(&std::iter::once(head).chain(tenants.iter().map(row)).collect::<Vec<_>>())
}

#[cfg(test)]
mod tests {
    use trine_protocol::admin::AdminLedgerRow;

    use super::*;

    #[test]
    fn tenants_with_data_are_listed_once() {
        let row = |tenant: &str, signal: &str, in_heads, sealed| AdminLedgerRow {
            tenant: tenant.to_owned(),
            signal: signal.to_owned(),
            in_heads,
            sealed,
            ..AdminLedgerRow::default()
        };
        let facts = vec![
            row("b", "metrics", 1, 2),
            row("a", "logs", 0, 5),
            row("b", "traces", 7, 0),
            row("c", "logs", 0, 0),
            row("b~kept", "traces", 1, 0),
        ];
        let tenants = of(&AdminLedger { facts, ..AdminLedger::default() });
        let expected =
            "TENANT  SAMPLES  LOG LINES  SPANS\na             0          5      0\nb             3          0      7\n";
        assert_eq!(table(&tenants), expected);
    }
}
