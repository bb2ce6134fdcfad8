//! `trine admin spread`.
use std::fmt::Write;
use std::time::Duration;

use clap::{Args, Subcommand};
use trine_protocol::admin::{AdminSpread, AdminSpreads, SpreadRequest};

use super::super::out;
use super::{Client, bytes};
use crate::error::Error;
use crate::moment::now_ms;

const SPREAD_EXAMPLES: &str = "Examples:
  trine admin spread set '{app=\"shop\"}' --slots 8
  trine admin spread set '{app=\"shop\"}' --slots 1  # end the spread";

#[derive(Debug, Subcommand)]
enum SpreadCommand {
    /// Spread a log stream over several slots, from a given entry time on.
    #[command(after_help = SPREAD_EXAMPLES)]
    Set {
        /// Labels of the stream, exactly as the agents push them.
        stream: String,
        /// Number of slots, from 1 to 256. Up to that many shards then share the stream. 1 ends the spread.
        #[arg(long)]
        slots: u16,
        /// Tenant that owns the stream.
        #[arg(long, default_value = "default")]
        tenant: String,
        /// Time of the first entry to spread, as Unix time in ms [default: the earliest possible time].
        #[arg(long)]
        from_ms: Option<i64>,
    },
}

#[derive(Debug, Args)]
#[command(after_help = SPREAD_EXAMPLES)]
pub(super) struct SpreadFlags {
    #[command(subcommand)]
    command: Option<SpreadCommand>,
    /// Print the JSON document of the admin API.
    #[arg(long, global = true)]
    json: bool,
}

pub(super) async fn run(client: &Client, SpreadFlags { command, json }: SpreadFlags) -> Result<(), Error> {
    let now_ms = now_ms();
    let Some(SpreadCommand::Set { stream, slots, tenant, from_ms }) = command else {
        let spreads: AdminSpreads = client.get("/admin/v1/spread").await?;
        return out::document(json, &spreads, || table(&spreads, now_ms));
    };
    let request = SpreadRequest { tenant: Some(tenant), stream, slots, from_unix_ms: from_ms };
    let post = client.post("/admin/v1/spread").timeout(Duration::from_secs(15));
    let spread: AdminSpread = client.call(post.json(&request)).await?;
    match json {
        true => out::json(&spread),
        false => {
            let outcome = outcome(&spread, now_ms);
            out::line(format_args!("{} of tenant {} {outcome}", spread.stream, spread.tenant))
        }
    }
}

fn outcome(spread: &AdminSpread, now_ms: i64) -> String {
    let over = match spread.slots {
        1 => "is no longer spread".to_owned(),
        n => format!("is spread over {n} slots"),
    };
    format!("{over}, for entries from {} ms, {}", spread.from_unix_ms, when(spread.from_unix_ms, now_ms))
}

/// How far a time is from now, in seconds.
pub(super) fn when(ms: i64, now_ms: i64) -> String {
    match ms.saturating_sub(now_ms) {
        left if left > 0 => format!("in {} s", (left + 999) / 1000),
        past => format!("{} s ago", past.unsigned_abs() / 1000),
    }
}

/// The table as a person reads it.
fn table(spreads: &AdminSpreads, now_ms: i64) -> String {
    let mut out = String::new();
    let mut line = |text: String| {
        writeln!(out, "{text}").expect("writing to a string does not fail");
    };
    match spreads.bytes_per_second {
        0 => line("automatic spreading is off".into()),
        n => line(format!("streams with more than {}/s in one shard are spread automatically", bytes(n))),
    }
    line(format!("a new spread begins {}", when(spreads.earliest_unix_ms, now_ms)));
    if spreads.spreads.is_empty() {
        line("no stream is spread".into());
        return out;
    }
    line(String::new());
    line(format!("{:<16} {:>5}  {:<16} {:<14} STREAM", "TENANT", "SLOTS", "FROM (ms)", ""));
    for s in &spreads.spreads {
        let from = when(s.from_unix_ms, now_ms);
        line(format!("{:<16} {:>5}  {:<16} {from:<14} {}", s.tenant, s.slots, s.from_unix_ms, s.stream));
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_table_says_what_begins_when() {
        let row = |from_unix_ms, slots| AdminSpread {
            tenant: "t".into(),
            stream: r#"{app="a"}"#.into(),
            from_unix_ms,
            slots,
            ..AdminSpread::default()
        };
        let mut spreads =
            AdminSpreads { earliest_unix_ms: 61_000, bytes_per_second: 8 << 20, ..AdminSpreads::default() };
        let empty = table(&spreads, 1_000);
        assert!(
            empty.contains("8.0 MiB/s") && empty.contains("begins in 60 s") && empty.contains("no stream"),
            "{empty}"
        );
        spreads.spreads = vec![row(500, 4), row(70_000, 1)];
        let text = table(&spreads, 2_000);
        let lines: Vec<&str> = text.lines().collect();
        assert!(lines[4].contains("1 s ago") && lines[5].contains("in 68 s") && lines[5].contains("{app="), "{text}");
        assert!(outcome(&row(70_000, 1), 1_000).contains("no longer spread"));
    }
}
