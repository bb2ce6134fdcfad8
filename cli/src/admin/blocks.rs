//! `trine admin blocks`.
use std::fmt::Write;

use clap::Args;
use trine_protocol::admin::{AdminBlockWindow, AdminBlocks};
use trine_protocol::text::plural::counted;

use super::super::out;
use super::{Client, bytes};
use crate::error::Error;

#[derive(Debug, Args)]
pub(super) struct BlocksFlags {
    /// Show only blocks with data of this tenant. Rows and times are then those of the tenant.
    #[arg(long)]
    tenant: Option<String>,
    /// Print the JSON document of the admin API, which also lists each block.
    #[arg(long)]
    json: bool,
}

pub(super) async fn run(client: &Client, BlocksFlags { tenant, json }: BlocksFlags) -> Result<(), Error> {
    let params = tenant.as_deref().map(|t| ("tenant", t));
    let blocks: AdminBlocks = client.get_with("/admin/v1/blocks", params).await?;
    out::document(json, &blocks, || table(&blocks))
}

/// A time to the minute, in UTC. Blocks without rows have none.
fn minute(unix_ms: i64) -> String {
    let time = jiff::Timestamp::from_millisecond(unix_ms);
    time.map_or_else(|_| "-".to_owned(), |t| t.strftime("%Y-%m-%d %H:%M").to_string())
}

/// A length in its greatest whole unit.
fn length(seconds: u64) -> String {
    match seconds {
        s if s > 0 && s.is_multiple_of(86_400) => format!("{} d", s / 86_400),
        s if s > 0 && s.is_multiple_of(3600) => format!("{} h", s / 3600),
        s => format!("{s} s"),
    }
}

fn row(shard: u32, w: &AdminBlockWindow) -> String {
    let per_row = if w.rows == 0 { 0.0 } else { w.bytes as f64 / w.rows as f64 };
    let mut notes = Vec::new();
    if w.tombstones > 0 {
        notes.push(counted(w.tombstones, "deletion[s] pending"));
    }
    if w.damaged > 0 {
        notes.push(format!("{} DAMAGED", w.damaged));
    }
    format!(
        "{shard:<6} {:<8} {:<16} {:>6} {:>5} {:>6} {:>12} {:>10} {per_row:>8.2} {:<16} {:<16} {}",
        w.signal,
        minute(w.start_unix_ms),
        length(w.length_s),
        w.level,
        w.blocks_count,
        w.rows,
        bytes(w.bytes),
        minute(w.min_unix_ms),
        minute(w.max_unix_ms),
        notes.join(", ")
    )
    .trim_end()
    .to_owned()
}

/// The document as a person reads it; all times are UTC.
fn table(blocks: &AdminBlocks) -> String {
    let mut out = String::new();
    let mut line = |text: String| {
        writeln!(out, "{text}").expect("writing to a string does not fail");
    };
    for room in &blocks.room {
        line(format!("{}: size limit reached, data before {} is deleted", room.signal, minute(room.from_unix_ms)));
    }
    if !blocks.silent_shards.is_empty() {
        line(format!("NO ANSWER from any replica of shards {:?}", blocks.silent_shards));
    }
    line(format!(
        "{:<6} {:<8} {:<16} {:>6} {:>5} {:>6} {:>12} {:>10} {:>8} {:<16} {:<16}",
        "SHARD", "SIGNAL", "WINDOW", "LENGTH", "LEVEL", "BLOCKS", "ROWS", "BYTES", "BYTES/ROW", "OLDEST", "NEWEST"
    ));
    for shard in &blocks.shards {
        shard.windows.iter().for_each(|window| line(row(shard.shard, window)));
    }
    let windows = || blocks.shards.iter().flat_map(|shard| &shard.windows);
    let sum = |of: fn(&AdminBlockWindow) -> u64| windows().map(of).sum::<u64>();
    line(format!(
        "{}, {}, {} (one replica of each block)",
        counted(sum(|w| w.blocks_count), "block[s]"),
        counted(sum(|w| w.rows), "row[s]"),
        bytes(sum(|w| w.bytes))
    ));
    let noted: Vec<_> = blocks.shards.iter().flat_map(|s| s.compactions.iter().map(move |c| (s.shard, c))).collect();
    if !noted.is_empty() {
        line(String::new());
        line("pending compactions".to_owned());
        line(format!(
            "{:<6} {:<16} {:<8} {:>10} {:>6} {:>6}  STATE",
            "SHARD", "NODE", "SIGNAL", "INDEX", "LENGTH", "BLOCKS"
        ));
    }
    for (shard, c) in noted {
        let state = if c.ready { "ready" } else { "waiting for blocks" };
        line(format!(
            "{shard:<6} {:<16} {:<8} {:>10} {:>6} {:>6}  {state}",
            c.node,
            c.signal,
            c.index,
            length(c.length_s),
            c.inputs
        ));
    }
    out
}

#[cfg(test)]
mod tests {
    use trine_protocol::admin::{AdminCompaction, AdminRoom, AdminShardBlocks};

    use super::*;

    #[test]
    fn the_table_says_what_there_is_and_what_is_to_be_done() {
        let window = AdminBlockWindow {
            signal: "metrics".into(),
            level: 3,
            start_unix_ms: 1_767_225_600_000,
            length_s: 7200,
            blocks_count: 2,
            rows: 1000,
            bytes: 700,
            min_unix_ms: 1_767_225_600_000,
            max_unix_ms: 1_767_229_200_000,
            tombstones: 1,
            damaged: 1,
            ..AdminBlockWindow::default()
        };
        let noted = AdminCompaction { node: "n1".into(), length_s: 86_400, ..AdminCompaction::default() };
        let shard = AdminShardBlocks {
            shard: 4,
            windows: vec![window],
            compactions: vec![noted],
            ..AdminShardBlocks::default()
        };
        let room = vec![AdminRoom { signal: "logs".into(), from_unix_ms: 0 }];
        let text = table(&AdminBlocks { shards: vec![shard], silent_shards: vec![5], room });
        for said in [
            "logs: size limit reached, data before 1970-01-01 00:00",
            "any replica of shards [5]",
            "2026-01-01 00:00    2 h",
            "0.70 2026-01-01 00:00 2026-01-01 01:00 1 deletion pending, 1 DAMAGED",
            "2 blocks, 1000 rows, 700 B",
            "   1 d      0  waiting for blocks",
        ] {
            assert!(text.contains(said), "{said:?} is not in\n{text}");
        }
    }

    #[test]
    fn times_and_lengths_are_short() {
        assert_eq!([length(0), length(90), length(7200), length(691_200)], ["0 s", "90 s", "2 h", "8 d"]);
        assert_eq!(minute(i64::MIN), "-");
    }
}
