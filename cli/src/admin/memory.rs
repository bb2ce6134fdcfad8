//! `trine admin memory`: the shares of each node's memory budget, beside its resident size.
use clap::Args;
use trine_protocol::admin::{AdminMemoryShare, AdminNode};
use trine_protocol::text::columns::{aligned, printable};

use super::super::out;
use super::{Client, bytes};
use crate::error::Error;

/// Characters of a full bar.
const BAR_WIDTH: u64 = 20;

#[derive(Debug, Args)]
pub(super) struct MemoryFlags {
    /// Print a JSON document.
    #[arg(long)]
    json: bool,
}

pub(super) async fn run(client: &Client, MemoryFlags { json }: MemoryFlags) -> Result<(), Error> {
    let nodes: Vec<AdminNode> = client.get("/admin/v1/nodes").await?;
    if !json {
        return out::print(nodes.iter().map(table).collect::<Vec<_>>().join("\n"));
    }
    let of_node = |node: &AdminNode| {
        serde_json::json!({
            "name": node.name,
            "memory_bytes": node.memory_bytes,
            "memory_budget_bytes": node.memory_budget_bytes,
            "memory_shares": node.memory_shares,
        })
    };
    out::line(format_args!("{:#}", nodes.iter().map(of_node).collect::<serde_json::Value>()))
}

fn table(node: &AdminNode) -> String {
    let name = printable(&node.name);
    if node.memory_shares.is_empty() {
        let reason = if node.drained { "is drained" } else { "does not answer or is older than 0.3.0" };
        return format!("{name}: no figures, because the node {reason}\n");
    }
    let row = |name: &str, used: u64, max: Option<u64>| {
        let bar = max.filter(|max| *max > 0).map(|max| {
            let filled = used.saturating_mul(BAR_WIDTH).div_ceil(max).min(BAR_WIDTH);
            "#".repeat(filled as usize) + &".".repeat((BAR_WIDTH - filled) as usize)
        });
        vec![name.to_owned(), bytes(used), max.map(bytes).unwrap_or_default(), bar.unwrap_or_default()]
    };
    let counted = node.memory_shares.iter().map(|share| share.used_bytes).fold(0, u64::saturating_add);
    let mut rows = vec![["SHARE", "USED", "MAX", ""].map(str::to_owned).to_vec()];
    rows.extend(
        node.memory_shares
            .iter()
            .map(|AdminMemoryShare { name, used_bytes, max_bytes }| row(name, *used_bytes, *max_bytes)),
    );
    rows.push(row("other", node.memory_bytes.saturating_sub(counted), None));
    rows.push(row("resident", node.memory_bytes, None));
    format!("{name}, with a budget of {}\n{}", bytes(node.memory_budget_bytes), aligned(&rows))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_gap_between_the_shares_and_the_resident_size_has_a_row() {
        let share = AdminMemoryShare { name: "series".into(), used_bytes: 100 << 20, max_bytes: Some(400 << 20) };
        let node = AdminNode { memory_bytes: 130 << 20, memory_budget_bytes: 1 << 30, ..AdminNode::default() };
        assert!(table(&node).contains("no figures"));
        let table = table(&AdminNode { memory_shares: vec![share], ..node });
        let row = |name: &str| table.lines().find(|line| line.trim_start().starts_with(name)).unwrap();
        assert!(row("series").ends_with(" #####..............."), "{table}");
        assert!(row("other").contains(&bytes(30 << 20)), "{table}");
    }
}
