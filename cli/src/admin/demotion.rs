//! `trine admin demotions`.
use std::fmt::Write;
use std::time::Duration;

use clap::{Args, Subcommand};
use trine_protocol::admin::{AdminDemotion, AdminDemotions, DemotionOutcome, DemotionRequest, RestoreRequest};
use trine_protocol::text::terminal::printable;

use super::super::out;
use super::{Client, spread};
use crate::error::Error;
use crate::moment::now_ms;

/// Counting the series of a metric may take some seconds.
const PATIENCE: Duration = Duration::from_secs(60);
/// Characters of a name that are shown.
const NAME_CHARS_MAX: usize = 80;

const DEMOTION_EXAMPLES: &str = "Examples:
  trine admin cardinality --tenant team-a  # find the label
  trine admin demotions add logins_total user_id --dry-run
  trine admin demotions add logins_total user_id --tenant team-a
  trine admin demotions end logins_total user_id --tenant team-a";

#[derive(Debug, Subcommand)]
enum DemotionCommand {
    /// List the demoted labels.
    List,
    /// Remove a label from the incoming samples of a metric. Takes effect within seconds.
    #[command(after_help = DEMOTION_EXAMPLES)]
    Add {
        /// Name of the metric.
        metric: String,
        /// Name of the label.
        label: String,
        /// The metric's tenant.
        #[arg(long, default_value = "default")]
        tenant: String,
        /// Only count the series that would remain.
        #[arg(long)]
        dry_run: bool,
        /// Demote the label even if several current sources would then write to the same series.
        #[arg(long)]
        force: bool,
    },
    /// Keep the label of incoming samples again. Takes effect within seconds.
    #[command(after_help = DEMOTION_EXAMPLES)]
    End {
        /// Name of the metric.
        metric: String,
        /// Name of the label.
        label: String,
        /// The metric's tenant.
        #[arg(long, default_value = "default")]
        tenant: String,
    },
}

#[derive(Debug, Args)]
#[command(after_help = DEMOTION_EXAMPLES)]
pub(super) struct DemotionsFlags {
    #[command(subcommand)]
    command: Option<DemotionCommand>,
    /// Print the JSON document of the admin API.
    #[arg(long, global = true)]
    json: bool,
}

pub(super) async fn run(client: &Client, DemotionsFlags { command, json }: DemotionsFlags) -> Result<(), Error> {
    let now_ms = now_ms();
    let post = |path: &str| client.post(path).timeout(PATIENCE);
    match command {
        None | Some(DemotionCommand::List) => {
            let rows: AdminDemotions = client.get("/admin/v1/demotions").await?;
            out::document(json, &rows, || table(&rows, now_ms))
        }
        Some(DemotionCommand::Add { metric, label, tenant, dry_run, force }) => {
            let request = DemotionRequest { tenant: Some(tenant), metric, label, dry_run, force };
            let outcome: DemotionOutcome = client.call(post("/admin/v1/demotions").json(&request)).await?;
            out::document(json, &outcome, || outcome_text(&outcome, now_ms))
        }
        Some(DemotionCommand::End { metric, label, tenant }) => {
            let request = RestoreRequest { tenant: Some(tenant), metric, label };
            let row: AdminDemotion = client.call(post("/admin/v1/demotions/restore").json(&request)).await?;
            out::document(json, &row, || format!("{}\n", sentence(&row, now_ms)))
        }
    }
}

fn outcome_text(outcome: &DemotionOutcome, now_ms: i64) -> String {
    let DemotionOutcome { series, series_left, shared, sources_most, .. } = outcome;
    let mut out = format!("{series} active series, {series_left} without the label");
    if *shared > 0 {
        out.push_str(&format!(
            "; {shared} of these would merge up to {sources_most} active sources, with one sample kept for each timestamp"
        ));
    }
    out.push('\n');
    if let (Some(objection), None) = (&outcome.objection, &outcome.demotion) {
        out.push_str(&format!("refused without --force: {objection}\n"));
    }
    outcome.warnings.iter().for_each(|warning| out.push_str(&format!("INCOMPLETE: {warning}\n")));
    match &outcome.demotion {
        Some(row) => out.push_str(&format!("{}\n", sentence(row, now_ms))),
        None => out.push_str("no changes made\n"),
    }
    out
}

fn sentence(row: &AdminDemotion, now_ms: i64) -> String {
    let AdminDemotion { tenant, from_unix_ms, until_unix_ms, .. } = row;
    let (metric, label) = (shown(&row.metric), shown(&row.label));
    match until_unix_ms {
        None => {
            format!(
                "tenant {tenant}: label {label} is removed from samples of {metric}, {}",
                when(*from_unix_ms, now_ms)
            )
        }
        Some(ms) => {
            format!("tenant {tenant}: samples of {metric} keep label {label} again, {}", when(*ms, now_ms))
        }
    }
}

/// A name without what would move the cursor, and not much longer than a line.
fn shown(name: &str) -> String {
    let mut out = printable(&name.chars().take(NAME_CHARS_MAX).collect::<String>());
    if name.chars().nth(NAME_CHARS_MAX).is_some() {
        out.push('…');
    }
    out
}

/// A sample time as a person reads it.
fn when(ms: i64, now_ms: i64) -> String {
    format!("from {ms} ms, {}", spread::when(ms, now_ms))
}

/// The table as a person reads it.
fn table(rows: &AdminDemotions, now_ms: i64) -> String {
    if rows.demotions.is_empty() {
        return "no label is demoted\n".to_owned();
    }
    let mut out = format!("{:<16} {:<10} {:<24} {:<34} METRIC\n", "TENANT", "STATE", "LABEL", "AT");
    for row in &rows.demotions {
        let (state, at_ms) = match row.until_unix_ms {
            Some(until) if until <= now_ms => ("ended", until),
            Some(until) => ("ending", until),
            None if row.in_effect => ("in effect", row.from_unix_ms),
            None => ("planned", row.from_unix_ms),
        };
        let (label, metric, at) = (shown(&row.label), shown(&row.metric), when(at_ms, now_ms));
        writeln!(out, "{:<16} {state:<10} {label:<24} {at:<34} {metric}", row.tenant)
            .expect("writing to a string does not fail");
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row(from_unix_ms: i64, until_unix_ms: Option<i64>, in_effect: bool) -> AdminDemotion {
        let (tenant, metric, label) = ("team-a".to_owned(), "logins_total".to_owned(), "user".to_owned());
        AdminDemotion { tenant, metric, label, from_unix_ms, until_unix_ms, in_effect }
    }

    #[test]
    fn the_table_says_what_is_in_effect() {
        let demotions = vec![
            row(9_000, None, true),
            row(12_500, None, false),
            row(1_000, Some(8_000), false),
            row(1_000, Some(12_000), true),
        ];
        let shown = table(&AdminDemotions { demotions }, 10_000);
        for said in [
            "in effect  user                     from 9000 ms, 1 s ago",
            "planned    user                     from 12500 ms, in 3 s",
            "ended      user                     from 8000 ms, 2 s ago",
            "ending     user                     from 12000 ms, in 2 s",
        ] {
            assert!(shown.contains(said), "{said:?} is not in\n{shown}");
        }
        assert_eq!(table(&AdminDemotions::default(), 0), "no label is demoted\n");
    }

    #[test]
    fn names_cannot_move_the_cursor() {
        assert_eq!(shown("a\u{1b}[2Jb\n\0"), "a\\u{1b}[2Jb\\n\\u{0}");
        assert_eq!(shown(&"ü".repeat(81)), format!("{}…", "ü".repeat(80)));
    }

    #[test]
    fn an_outcome_says_what_is_left() {
        let outcome = DemotionOutcome { series: 9, series_left: 2, shared: 1, sources_most: 8, ..Default::default() };
        assert_eq!(
            outcome_text(&outcome, 0),
            "9 active series, 2 without the label; 1 of these would merge up to 8 active sources, with one sample kept for each timestamp\nno changes made\n"
        );
        let outcome = DemotionOutcome {
            demotion: Some(row(15_000, None, false)),
            series: 2,
            series_left: 2,
            ..Default::default()
        };
        assert!(
            outcome_text(&outcome, 0).ends_with(
                "tenant team-a: label user is removed from samples of logins_total, from 15000 ms, in 15 s\n"
            )
        );
    }
}
