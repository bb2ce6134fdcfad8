//! `trine usage`: a tenant's bytes by metric, stream and operation, beside their readers.
use clap::Args;
use trine_protocol::text::columns::{listed, printable};
use trine_protocol::text::plural::counted;
use trine_protocol::text::size;
use trine_protocol::usage::{USAGE_PATH, UsageReport, UsageRow};

use crate::client::connection::Connection;
use crate::client::node::Node;
use crate::error::Error;
use crate::moment::{period, span};
use crate::{out, share};

/// One long name must not widen the whole table.
const WHAT_CHARS_MAX: usize = 80;

const EXAMPLES: &str = "Examples:
  trine usage --tenant team-a
  trine usage --unread --commands";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct UsageFlags {
    #[command(flatten)]
    node: Connection,
    /// Show one signal.
    #[arg(long, value_parser = ["metrics", "logs", "traces"])]
    signal: Option<String>,
    /// Show only unread data.
    #[arg(long)]
    unread: bool,
    /// Max rows.
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    limit: u32,
    /// Show the command that saves each row's bytes.
    #[arg(long)]
    commands: bool,
    /// Print JSON.
    #[arg(long)]
    json: bool,
}

pub fn run(flags: &UsageFlags) -> Result<(), Error> {
    let node = Node::new(&flags.node)?;
    let mut query = vec![("limit", flags.limit.to_string()), ("unread", flags.unread.to_string())];
    query.extend(flags.signal.clone().map(|signal| ("signal", signal)));
    let report: UsageReport = {
        let _spinner = out::spinner("measuring");
        node.ask_new_route("usage", node.get(USAGE_PATH).query(&query))?
    };
    out::document(flags.json, &report, || if flags.commands { commands(&report) } else { table(&report) })?;
    if report.rows.is_empty() {
        out::note(format_args!(
            "found no rows in the tenant {}; check --tenant, or see `trine keep list`",
            report.tenant
        ))?;
    } else if !flags.commands && !flags.json {
        out::note("bytes are estimates for one replica; --commands shows how to save them")?;
    }
    if report.more_rows > 0 {
        out::note(format_args!("{} not shown; raise --limit", counted(report.more_rows, "smaller row[s] [is|are]")))?;
    }
    report.warnings.iter().try_for_each(|warning| out::note(format_args!("warning: {warning}")))
}

fn cells(row: &UsageRow, now_ms: i64) -> [String; 6] {
    let mut what: String = row.what.chars().take(WHAT_CHARS_MAX).collect();
    if what.len() < row.what.len() {
        what.push('…');
    }
    let share = share::percent(row.share, if row.share < 0.01 { 2 } else { 0 });
    let read = row.last_read_ms.map_or("never".to_owned(), |ms| format!("{} ago", span(now_ms - ms)));
    [row.signal.clone(), what, size::short(row.bytes_per_day), share, read, row.read_by.clone()]
}

fn table(report: &UsageReport) -> String {
    let mut rows = vec![["SIGNAL", "WHAT", "BYTES/DAY", "SHARE", "LAST READ", "READ BY"].map(str::to_owned).to_vec()];
    rows.extend(report.rows.iter().map(|row| cells(row, report.now_ms).to_vec()));
    format!("observed for {}\n{}", period(report.observed_ms), listed(&rows))
}

/// Lists the commands. All lines but dry runs are comments, so pasting the whole list into a shell changes nothing.
fn commands(report: &UsageReport) -> String {
    let mut text = format!("# observed for {}\n", period(report.observed_ms));
    for row in &report.rows {
        let [signal, what, bytes, share, read, readers] = cells(row, report.now_ms).map(|cell| printable(&cell));
        let read = if row.last_read_ms.is_some() { format!("read {read} by {readers}") } else { "unread".to_owned() };
        text += &format!("\n# {signal} {what}: {bytes} a day, {share}, {read}\n");
        // The last word names the tenant. Earlier words may be users' text.
        let mark = if row.command.rsplit(' ').nth(1) == Some("--dry-run") { "" } else { "# " };
        text += &format!("# {}\n{mark}{}\n", printable(&row.effect), row.command);
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    const DRY_RUN: &str = "trine drop --dry-run --tenant=a";

    #[test]
    fn names_stay_in_their_cells_and_comments() {
        let row = UsageRow {
            what: format!("a\nb\x1b{}", "é".repeat(500)),
            effect: "c\nd".to_owned(),
            share: 0.257,
            command: DRY_RUN.to_owned(),
            ..UsageRow::default()
        };
        let command = "trine admin ' --dry-run ' --tenant=a".to_owned();
        let read = UsageRow { command, last_read_ms: Some(0), read_by: "3 rules".to_owned(), ..row.clone() };
        let rows = vec![row, read];
        let report = UsageReport { now_ms: 150_000, observed_ms: 32 * 86_400_000 - 1, rows, ..UsageReport::default() };
        let text = table(&report);
        for part in ["observed for 31 days\n", "é…", "26 %  never\n", "2 min ago  3 rules\n"] {
            assert!(text.contains(part), "{part}: {text}");
        }
        assert!(text.lines().count() == 4 && !text.contains('\x1b'), "{text}");
        let script = commands(&report);
        assert!(script.lines().filter(|line| !line.is_empty() && !line.starts_with('#')).eq([DRY_RUN]));
    }
}
