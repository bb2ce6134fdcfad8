//! `trine admin scrub`: one progress bar per node while blocks are read, then the result.
use std::fmt::Write;

use clap::Args;
use trine_protocol::admin::AdminScrub;
use trine_protocol::text::plural::counted;

use super::super::out;
use super::follow::{NodeProgress, follow};
use super::{Client, bytes};
use crate::error::Error;

/// Lines about one node's blocks that could not be checked.
const LINES_MAX: usize = 10;

#[derive(Debug, Args)]
pub(super) struct ScrubFlags {
    /// Start no new scrub. Follow the running ones, or show the result of the last ones.
    #[arg(long)]
    watch: bool,
}

/// Starts a scrub and follows it to its end. With `watch` it follows a scrub that is already running.
pub(super) async fn run(client: &Client, ScrubFlags { watch }: ScrubFlags) -> Result<(), Error> {
    let scrubbed = follow(client, "/admin/v1/scrub", !watch, false, progress);
    let ended = super::unless_interrupted(scrubbed, "Use `trine admin scrub --watch` to follow them again").await?;
    out::print(table(&ended))?;
    verdict(&ended)
}

fn progress(scrub: &AdminScrub) -> Vec<NodeProgress<'_>> {
    let nodes = scrub.nodes.iter();
    nodes
        .map(|n| NodeProgress {
            node: &n.node,
            unreachable: n.unreachable.as_deref(),
            running: n.running,
            runs: n.runs,
            bytes_done: n.bytes_done,
            bytes_total: n.bytes_total,
            message: format!("{} of {}, {} damaged", n.blocks_done, counted(n.blocks_total, "block[s]"), n.damaged),
        })
        .collect()
}

/// A success is a scrub that has read everything everywhere and found nothing.
fn verdict(scrub: &AdminScrub) -> Result<(), Error> {
    let silent = scrub.nodes.iter().filter(|n| n.unreachable.is_some()).count();
    let unchecked: usize = scrub.nodes.iter().map(|n| n.errors.len()).sum();
    let bad: u64 = scrub.nodes.iter().map(|n| n.damaged + n.disagreeing).sum();
    let mut flaws = Vec::new();
    if bad > 0 {
        flaws.push(counted(bad, "block[s] [is|are] damaged or differ[s|] between replicas"));
    }
    if silent > 0 {
        flaws.push(format!("{silent} of {} did not answer", counted(scrub.nodes.len(), "node[s]")));
    }
    if unchecked > 0 {
        flaws.push(counted(unchecked, "check[s] could not be made"));
    }
    if flaws.is_empty() { Ok(()) } else { Err(Error::Admin(flaws.join("; "))) }
}

/// The end of a scrub as a person reads it.
fn table(scrub: &AdminScrub) -> String {
    let mut out = String::new();
    let mut line = |text: std::fmt::Arguments<'_>| {
        out.write_fmt(text).and_then(|()| out.write_char('\n')).expect("writing to a string does not fail");
    };
    let head = ("NODE", "BLOCKS", "READ", "SECONDS", "DAMAGED", "DISAGREE", "NOT CHECKED");
    let (node, blocks, read, seconds, damaged, disagree, failed) = head;
    line(format_args!("{node:<16} {blocks:>8} {read:>10} {seconds:>8} {damaged:>8} {disagree:>9} {failed:>12}"));
    for n in &scrub.nodes {
        if let Some(reason) = &n.unreachable {
            line(format_args!("{:<16} NO ANSWER: {reason}", n.node));
            continue;
        }
        let took_ms = n.finished_unix_ms.unwrap_or(0).saturating_sub(n.started_unix_ms.unwrap_or(0));
        line(format_args!(
            "{:<16} {:>8} {:>10} {:>8.1} {:>8} {:>9} {:>12}",
            n.node,
            n.blocks_done,
            bytes(n.bytes_done),
            took_ms as f64 / 1000.0,
            n.damaged,
            n.disagreeing,
            n.errors.len(),
        ));
    }
    for n in &scrub.nodes {
        for f in &n.findings {
            line(format_args!("{}: shard {}: {}: {}", n.node, f.shard, f.file, f.text));
        }
        for error in n.errors.iter().take(LINES_MAX) {
            line(format_args!("{}: not checked: {error}", n.node));
        }
        if n.errors.len() > LINES_MAX {
            line(format_args!("{}: not checked: {} more", n.node, n.errors.len() - LINES_MAX));
        }
    }
    if scrub.nodes.iter().any(|n| n.damaged + n.disagreeing > 0) {
        line(format_args!("damaged and differing blocks are being repaired; see `trine admin healing`"));
    }
    out
}

#[cfg(test)]
mod tests {
    use trine_protocol::admin::{AdminScrubFinding, AdminScrubNode};

    use super::*;

    #[test]
    fn the_table_names_what_was_found_and_who_did_not_answer() {
        let finding = AdminScrubFinding { shard: 3, file: "1-logs.trnb".into(), text: "checksum".into() };
        let nodes = vec![
            AdminScrubNode { node: "n1".into(), damaged: 1, findings: vec![finding], ..AdminScrubNode::default() },
            AdminScrubNode { node: "n2".into(), unreachable: Some("down".into()), ..AdminScrubNode::default() },
        ];
        let text = table(&AdminScrub { nodes });
        for wanted in ["n1: shard 3: 1-logs.trnb: checksum", "NO ANSWER: down", "being repaired"] {
            assert!(text.contains(wanted), "{text}");
        }
    }

    #[test]
    fn only_a_scrub_that_read_everything_and_found_nothing_is_a_success() {
        let sound = AdminScrubNode { node: "n1".into(), blocks_done: 7, ..AdminScrubNode::default() };
        let of = |second: AdminScrubNode| verdict(&AdminScrub { nodes: vec![sound.clone(), second] });
        assert!(of(sound.clone()).is_ok());
        for (second, said) in [
            (AdminScrubNode { unreachable: Some("down".into()), ..sound.clone() }, "1 of 2 nodes did not answer"),
            (AdminScrubNode { errors: vec!["x".into(); 32], ..sound.clone() }, "32 checks could not be made"),
            (AdminScrubNode { damaged: 1, ..sound.clone() }, "1 block is damaged"),
            (AdminScrubNode { disagreeing: 2, ..sound.clone() }, "2 blocks are damaged or differ"),
        ] {
            let text = of(second).unwrap_err().to_string();
            assert!(text.contains(said), "{text}");
        }
        let many = AdminScrubNode { errors: vec!["x".into(); 32], ..sound.clone() };
        let text = table(&AdminScrub { nodes: vec![many] });
        assert!(text.contains("n1: not checked: 22 more") && text.lines().count() == 13, "{text}");
    }
}
