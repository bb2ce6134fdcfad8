//! `trine admin healing`.
mod give_up;

use std::fmt::Write;

use clap::{Args, Subcommand};
use trine_protocol::admin::AdminHealing;

use super::super::out;
use super::Client;
use crate::error::Error;
use crate::moment::now_ms;

#[derive(Debug, Args)]
pub(super) struct HealingFlags {
    /// Print the JSON document of the admin API.
    #[arg(long, global = true)]
    json: bool,
    #[command(subcommand)]
    command: Option<HealingCommand>,
}

#[derive(Debug, Subcommand)]
enum HealingCommand {
    /// List the blocks without a sound copy, and drop them with --confirm.
    GiveUp(give_up::GiveUpFlags),
}

pub(super) async fn show(client: &Client, HealingFlags { json, command }: HealingFlags) -> Result<(), Error> {
    if let Some(HealingCommand::GiveUp(flags)) = command {
        return give_up::run(client, flags, json).await;
    }
    let view: AdminHealing = client.get("/admin/v1/healing").await?;
    out::document(json, &view, || table(&view, now_ms().unsigned_abs()))
}

/// The view as a person reads it.
fn table(view: &AdminHealing, now_ms: u64) -> String {
    let mut out = String::new();
    let mut line = |text: String| {
        writeln!(out, "{text}").expect("writing to a string does not fail");
    };
    for node in &view.silent {
        line(format!("node {node} does not answer; its damage reports are missing here"));
    }
    for node in &view.retiring {
        match view.drained.contains(node) {
            false => line(format!("node {node} is being removed; its replicas are moving to other nodes")),
            true => line(format!(
                "node {node} is drained: it holds no data and can be stopped; the cluster forgets it after 10 min away"
            )),
        }
    }
    if view.replacing.is_empty() {
        line("no replica is being replaced".into());
    }
    for r in &view.replacing {
        let shard = r.shard.map_or("the metadata".to_owned(), |s| format!("shard {s}"));
        let why = if r.lost { "lost" } else { "moving away" };
        let how_far = match (r.matched, r.last_log) {
            (Some(at), Some(last)) => format!("is at log entry {at} of {last}"),
            (None, Some(_)) => "has not started yet".into(),
            (_, None) => "is waiting for a leader".into(),
        };
        let new = match &r.successor_node {
            _ if r.successor == 0 => "it is removed without a replacement".to_owned(),
            Some(node) => format!("its replacement, replica {} on {node}, {how_far}", r.successor),
            None => format!("its replacement, replica {}, has no node yet and {how_far}", r.successor),
        };
        line(format!("{shard}: replica {} on {} is {why}; {new}", r.replica, r.node));
    }
    line(String::new());
    if view.records.is_empty() {
        line("no damage found".into());
        return out;
    }
    line(format!(
        "{:>9}  {:<11} {:<14} {:<8} {:<6} {:<18} DAMAGE AND NEXT STEP",
        "AGE", "STATE", "NODE", "KIND", "SHARD", "REASON"
    ));
    for r in &view.records {
        let shard = r.shard.map_or("-".to_owned(), |s| s.to_string());
        let files = r.files.as_ref().map(|f| format!(" [quarantine/{f}]")).unwrap_or_default();
        line(format!(
            "{:>9}  {:<11} {:<14} {:<8} {shard:<6} {:<18} {}: {}{files}",
            ago(now_ms.saturating_sub(r.found_ms)),
            r.state,
            r.node,
            r.kind,
            r.reason,
            r.what,
            r.detail
        ));
    }
    out
}

fn ago(ms: u64) -> String {
    match ms / 1000 {
        s @ 0..120 => format!("{s} s"),
        s @ 120..7200 => format!("{} min", s / 60),
        s => format!("{} h", s / 3600),
    }
}

#[cfg(test)]
mod tests {
    use trine_protocol::admin::{AdminHealingRecord, AdminReplacement};

    use super::*;

    #[test]
    fn the_table_says_what_is_wrong_and_what_next() {
        let record = AdminHealingRecord {
            node: "n2".into(),
            found_ms: 1000,
            state: "failed".into(),
            shard: Some(3),
            what: "replica 9".into(),
            detail: "restore it".into(),
            files: Some("000001".into()),
            ..AdminHealingRecord::default()
        };
        let replacing =
            AdminReplacement { replica: 9, successor: 12, last_log: Some(5), ..AdminReplacement::default() };
        let let_go = AdminReplacement { replica: 10, node: "n5".into(), ..AdminReplacement::default() };
        let view = AdminHealing {
            records: vec![record],
            replacing: vec![replacing, let_go],
            silent: vec!["n3".into()],
            retiring: vec!["n4".into(), "n6".into()],
            drained: vec!["n6".into()],
        };
        let text = table(&view, 61_000);
        for wanted in [
            "60 s",
            "failed",
            "replica 9",
            "restore it",
            "quarantine/000001",
            "n3",
            "n4 is being removed",
            "n6 is drained",
            "replica 12",
            "has not started yet",
            "n5 is moving away; it is removed without",
        ] {
            assert!(text.contains(wanted), "{wanted} in {text}");
        }
        assert!(table(&AdminHealing::default(), 0).contains("no damage found"));
    }
}
