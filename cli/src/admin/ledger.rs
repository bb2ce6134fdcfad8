//! `trine admin ledger`: counts of all data at each step. With `--verify`, the nodes count all stored data again first.
use std::fmt::Write;

use clap::Args;
use trine_protocol::admin::{AdminImbalance, AdminLedger, AdminVerification};
use trine_protocol::text::plural::counted;

use super::super::out;
use super::Client;
use super::follow::{NodeProgress, follow};
use crate::error::Error;

/// Imbalances and errors that are printed.
const LINES_MAX: usize = 40;
/// Name of the row for all tenants that have none of their own.
const OTHERS: &str = "(others)";

#[derive(Debug, Args)]
pub(super) struct LedgerFlags {
    /// First count all stored data again, on every replica. Fails if a count differs from the ledger.
    #[arg(long)]
    verify: bool,
    /// With --verify: also read the blocks in the bucket, on every replica [default: trust their footers].
    #[arg(long, requires = "verify")]
    cold: bool,
    /// Show only the rows of this tenant.
    #[arg(long)]
    tenant: Option<String>,
    /// Print the JSON documents of the admin API.
    #[arg(long)]
    json: bool,
}

/// Prints the books, of one tenant if named. `Err` when they were verified and do not balance, or could not be.
pub(super) async fn run(client: &Client, LedgerFlags { verify, cold, tenant, json }: LedgerFlags) -> Result<(), Error> {
    let then = "GET /admin/v1/ledger/verify shows their progress and results";
    let verification =
        if verify { Some(super::unless_interrupted(verified(client, cold, json), then).await?) } else { None };
    let params = tenant.as_deref().map(|tenant| ("tenant", tenant));
    let ledger: AdminLedger = client.get_with("/admin/v1/ledger", params).await?;
    if json {
        let mut document = serde_json::json!({ "ledger": ledger });
        if let Some(verification) = &verification {
            document["verification"] = serde_json::json!(verification);
        }
        out::line(format_args!("{document:#}"))?;
    } else {
        out::print(table(&ledger, verify))?;
        if let Some(verification) = &verification {
            out::print(findings(verification))?;
        }
    }
    verification.map_or(Ok(()), |v| verdict(&v))
}

/// Counts all data on every node and follows the progress.
async fn verified(client: &Client, cold: bool, quiet: bool) -> Result<AdminVerification, Error> {
    let path = if cold { "/admin/v1/ledger/verify?cold=true" } else { "/admin/v1/ledger/verify" };
    follow(client, path, true, quiet, progress).await
}

fn progress(verification: &AdminVerification) -> Vec<NodeProgress<'_>> {
    let nodes = verification.nodes.iter();
    nodes
        .map(|n| NodeProgress {
            node: &n.node,
            unreachable: n.unreachable.as_deref(),
            running: n.running,
            runs: n.runs,
            bytes_done: n.bytes_done,
            bytes_total: n.bytes_total,
            message: format!(
                "{} of {}, {}",
                n.shards_done,
                counted(n.shards_total, "shard[s]"),
                counted(n.facts_counted, "sample[s], line[s] [or|and] span[s]")
            ),
        })
        .collect()
}

fn named(tenant: &str) -> &str {
    if tenant.is_empty() { OTHERS } else { tenant }
}

/// The books as a person reads them; `verified` when all was to be counted for this.
fn table(ledger: &AdminLedger, verified: bool) -> String {
    let mut out = String::new();
    let mut line = |text: std::fmt::Arguments<'_>| {
        out.write_fmt(text).and_then(|()| out.write_char('\n')).expect("writing to a string does not fail");
    };
    line(format_args!("requests to the nodes, since the start of each node"));
    line(format_args!(
        "{:<16} {:<8} {:>12} {:>12} {:>10} {:>8} {:>9}",
        "TENANT", "SIGNAL", "RECEIVED", "ACKNOWLEDGED", "REJECTED", "UNCLEAR", "IN FLIGHT"
    ));
    for r in ledger.facts.iter().filter(|r| r.received > 0) {
        let rejected = r.rejected_by_reason.iter().map(|r| format!("{} {}", r.facts, r.reason));
        let dropped = r.dropped_by_rule.iter().map(|r| format!("{} dropped by rule {}", r.facts, r.rule));
        let reasons: Vec<String> = rejected.chain(dropped).collect();
        line(format_args!(
            "{:<16} {:<8} {:>12} {:>12} {:>10} {:>8} {:>9}  {}",
            named(&r.tenant),
            r.signal,
            r.received,
            r.acknowledged,
            r.rejected,
            r.unclear,
            r.in_flight,
            reasons.join(", "),
        ));
    }
    line(format_args!(""));
    line(format_args!("data in the shards, since their creation"));
    line(format_args!(
        "{:<16} {:<8} {:>12} {:>8} {:>8} {:>12} {:>12} {:>8} {:>8} {:>8} {:>12} {:>8}",
        "TENANT",
        "SIGNAL",
        "APPLIED",
        "REPEATED",
        "CONFLICT",
        "IN HEADS",
        "SEALED",
        "FOLDED",
        "EXPIRED",
        "DELETED",
        "READABLE",
        "SHADOWED"
    ));
    let counted = |count: Option<u64>| count.map_or_else(|| "?".to_owned(), |n| n.to_string());
    for r in ledger.facts.iter().filter(|r| r.applied + r.deduplicated + r.conflicting > 0) {
        line(format_args!(
            "{:<16} {:<8} {:>12} {:>8} {:>8} {:>12} {:>12} {:>8} {:>8} {:>8} {:>12} {:>8}",
            named(&r.tenant),
            r.signal,
            r.applied,
            r.deduplicated,
            r.conflicting,
            r.in_heads,
            r.sealed,
            r.folded,
            r.expired,
            r.deleted,
            counted(r.readable),
            counted(r.shadowed),
        ));
    }
    for r in ledger.facts.iter().filter(|r| r.lost > 0) {
        line(format_args!(
            "{} {}: DELETED includes {} in lost blocks that were given up",
            named(&r.tenant),
            r.signal,
            r.lost
        ));
    }
    for n in &ledger.nodes {
        if let Some(reason) = &n.unreachable {
            line(format_args!("{}: NO ANSWER: {reason}; its requests and data are missing from these counts", n.node));
        }
    }
    for r in &ledger.replicas {
        if let Some(why) = &r.closed {
            line(format_args!("shard {} on {}: not counted: {why}", r.shard, r.node));
        }
    }
    match (ledger.counted_unix_ms, verified) {
        (Some(_), _) => {}
        (None, true) => line(format_args!("readable data could not be counted in all shards; see below")),
        (None, false) => line(format_args!("readable data was not counted; use --verify to count it")),
    }
    out
}

/// What a verification found, as a person reads it.
fn findings(verification: &AdminVerification) -> String {
    let mut out = String::new();
    let mut line = |text: std::fmt::Arguments<'_>| {
        out.write_fmt(text).and_then(|()| out.write_char('\n')).expect("writing to a string does not fail");
    };
    line(format_args!(""));
    for i in verification.imbalances.iter().take(LINES_MAX) {
        let AdminImbalance { shard, node, tenant, signal, rule, books, counted } = i;
        let place = shard.map_or_else(|| node.clone(), |shard| format!("shard {shard} on {node}"));
        let tenant = named(tenant);
        line(format_args!(
            "NOT BALANCED: {place}, {signal} of tenant {tenant}: {rule}: {books} in the ledger, {counted} counted"
        ));
    }
    for n in &verification.nodes {
        if let Some(reason) = &n.unreachable {
            line(format_args!("{}: not counted: {reason}", n.node));
        }
        for error in n.errors.iter().take(LINES_MAX) {
            line(format_args!("{}: not counted: {error}", n.node));
        }
    }
    if !verification.shards_without_leader.is_empty() {
        line(format_args!(
            "NOT READABLE: shards {:?} have no leader; queries miss their data until a majority of their replicas is back",
            verification.shards_without_leader
        ));
    }
    if verification.balanced == Some(true) {
        let facts: u64 = verification.nodes.iter().map(|n| n.facts_counted).sum();
        let (shards, nodes) = (verification.nodes.iter().map(|n| n.shards_done).sum::<u64>(), verification.nodes.len());
        line(format_args!(
            "the ledger balances: counted {} in {} on {}",
            counted(facts, "cop[y|ies] of samples, log lines and spans"),
            counted(shards, "replica[s]"),
            counted(nodes, "node[s]")
        ));
    }
    out
}

fn verdict(verification: &AdminVerification) -> Result<(), Error> {
    match verification.balanced {
        Some(true) if verification.shards_without_leader.is_empty() => Ok(()),
        Some(true) => Err(Error::Admin(format!(
            "the ledger balances, but {} no leader and cannot be read; see `trine admin status`",
            counted(verification.shards_without_leader.len(), "shard[s] ha[s|ve]")
        ))),
        Some(false) => Err(Error::Admin(format!(
            "the ledger does not balance: {}; run `trine admin scrub` to look for damage",
            counted(verification.imbalances.len(), "count[s] differ[s|]")
        ))),
        None => Err(Error::Admin(
            "some data could not be counted; see above, and verify again once all nodes answer and are repaired".into(),
        )),
    }
}

#[cfg(test)]
mod tests {
    use trine_protocol::admin::{AdminBooks, AdminIntake, AdminLedgerRow, AdminRejected};

    use super::*;

    #[test]
    fn the_table_has_the_figures_and_says_what_is_missing() {
        let row = AdminLedgerRow {
            tenant: "acme".into(),
            signal: "logs".into(),
            received: 17,
            rejected: 3,
            rejected_by_reason: vec![AdminRejected { reason: "invalid".into(), facts: 3 }],
            applied: 14,
            ..AdminLedgerRow::default()
        };
        let others = AdminLedgerRow { applied: 2, readable: Some(1), ..AdminLedgerRow::default() };
        let down = AdminIntake { node: "n2".into(), unreachable: Some("down".into()), ..AdminIntake::default() };
        let closed = AdminBooks { shard: 3, node: "n1".into(), closed: Some("damage".into()), ..AdminBooks::default() };
        let ledger =
            AdminLedger { facts: vec![row, others], nodes: vec![down], replicas: vec![closed], ..Default::default() };
        let again = table(&ledger, true);
        assert!(again.contains("could not be counted") && !again.contains("--verify"), "{again}");
        let text = table(&ledger, false);
        for wanted in
            ["acme", "3 invalid", "(others)", "n2: NO ANSWER: down", "shard 3 on n1: not counted: damage", "--verify"]
        {
            assert!(text.contains(wanted), "{wanted}: {text}");
        }
    }

    #[test]
    fn only_balanced_books_are_a_success() {
        let of = |balanced| AdminVerification { balanced, ..AdminVerification::default() };
        assert!(verdict(&of(Some(true))).is_ok());
        let unread = AdminVerification { shards_without_leader: vec![4], ..of(Some(true)) };
        assert!(verdict(&unread).is_err() && findings(&unread).contains("NOT READABLE: shards [4]"));
        assert!(verdict(&of(Some(false))).is_err() && verdict(&of(None)).is_err());
        let imbalance = AdminImbalance {
            shard: Some(3),
            node: "n1".into(),
            tenant: "acme".into(),
            signal: "logs".into(),
            rule: "facts in blocks".into(),
            books: 7,
            counted: 6,
        };
        let text = findings(&AdminVerification { imbalances: vec![imbalance], ..AdminVerification::default() });
        let wanted = "NOT BALANCED: shard 3 on n1, logs of tenant acme: facts in blocks: 7 in the ledger, 6 counted";
        assert!(text.contains(wanted), "{text}");
    }
}
