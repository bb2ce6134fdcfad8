//! `trine admin tenants`: tenants with data, from the ledger, and their shares of the pools.
use std::collections::BTreeMap;

use clap::Args;
use serde::Serialize;
use trine_protocol::admin::{AdminLedger, AdminPoolUse, AdminPools};
use trine_protocol::tenant::is_companion;
use trine_protocol::text::columns::aligned;
use trine_protocol::text::size;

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
    /// By the name of the pool.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pools: BTreeMap<String, Share>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
struct Share {
    unit: String,
    capacity: u64,
    #[serde(flatten)]
    own: AdminPoolUse,
}

#[derive(Debug, Args)]
pub(super) struct TenantsFlags {
    /// Print a JSON document.
    #[arg(long)]
    json: bool,
    /// Print only the shares of the pools. Otherwise their table goes to standard error.
    #[arg(long)]
    pools: bool,
}

pub(super) async fn run(client: &Client, TenantsFlags { json, pools }: TenantsFlags) -> Result<(), Error> {
    if pools {
        let all: AdminPools = client.get("/admin/v1/pools").await?;
        out::document(json, &all, || pool_table(&all))?;
        return all.warnings.iter().try_for_each(out::note);
    }
    let mut tenants = of(&client.get("/admin/v1/ledger").await?);
    // A node of an earlier release has only the ledger.
    let all = client.get("/admin/v1/pools").await.unwrap_or_else(|error| AdminPools {
        pools: Vec::new(),
        warnings: vec![format!("the shares of the pools are missing: {error}")],
    });
    let mut shares = shares(&all);
    let has_shares = !shares.is_empty();
    for tenant in &mut tenants {
        tenant.pools = shares.remove(tenant.tenant.as_str()).unwrap_or_default();
    }
    match json {
        true => out::json(&tenants)?,
        false if tenants.is_empty() => out::line("no tenant has data")?,
        false => out::print(table(&tenants))?,
    }
    if has_shares && !json {
        // Scripts take each line of standard output for a tenant.
        out::note(format_args!("\n{}", pool_table(&all).trim_end()))?;
    }
    all.warnings.iter().try_for_each(out::note)
}

/// The shares by tenant and pool.
fn shares(all: &AdminPools) -> BTreeMap<&str, BTreeMap<String, Share>> {
    let mut shares: BTreeMap<&str, BTreeMap<String, Share>> = BTreeMap::new();
    for pool in &all.pools {
        for own in &pool.tenants {
            let share = Share { unit: pool.unit.clone(), capacity: pool.capacity, own: own.clone() };
            shares.entry(&own.tenant).or_default().insert(pool.name.clone(), share);
        }
    }
    shares
}

fn pool_table(all: &AdminPools) -> String {
    let head = ["TENANT", "POOL", "USED", "SHARE", "TOP NODE", "WAITS", "WAITED", "REFUSALS"];
    let mut rows = vec![head.map(str::to_owned).to_vec()];
    for (pool, Share { unit, capacity, own }) in shares(all).into_values().flatten() {
        rows.push(vec![
            own.tenant,
            pool,
            if unit == "bytes" { size::short(own.used) } else { own.used.to_string() },
            format!("{}%", own.used.saturating_mul(100).checked_div(capacity).unwrap_or(0)),
            format!("{}%", own.node_percent_max),
            own.waits.to_string(),
            format!("{:.1} s", own.waited_ms as f64 / 1000.0),
            own.refusals.to_string(),
        ]);
    }
    aligned(&rows)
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
    use trine_protocol::admin::{AdminLedgerRow, AdminPool};

    use super::*;

    #[test]
    fn a_share_is_shown_for_the_cluster_and_for_its_top_node() {
        let own = AdminPoolUse {
            tenant: "shop".into(),
            used: 3,
            node_percent_max: 75,
            waits: 12,
            waited_ms: 1500,
            refusals: 4,
        };
        let pool = AdminPool { name: "query_slots".into(), unit: "places".into(), capacity: 12, tenants: vec![own] };
        let text = pool_table(&AdminPools { pools: vec![pool], warnings: Vec::new() });
        let cells: Vec<_> = text.lines().skip(1).flat_map(str::split_whitespace).collect();
        assert_eq!(cells.join(" "), "shop query_slots 3 25% 75% 12 1.5 s 4");
    }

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
