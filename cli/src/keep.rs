//! `trine keep`: rules that keep traces beyond their retention, and the keeping of one trace.
use std::time::{Duration, Instant};

use clap::{Args, Subcommand};
use indicatif::ProgressBar;
use reqwest::Method;
use trine_protocol::keep::{KeepReceipt, KeepRuleList, KeepTrace, KeptTrace, ListedKeepRule, NewKeepRule};
use trine_protocol::text::columns::{listed, printable};
use trine_protocol::text::plural::counted;

use crate::client::block_on;
use crate::client::connection::Connection;
use crate::client::node::Node;
use crate::client::url::segment;
use crate::error::Error;
use crate::moment::{period, utc};
use crate::{out, share};

const RULES: &str = "/trine/v1/keep/rules";
const TRACES: &str = "/trine/v1/keep/traces";
const BAR: &str = "stored traces [{bar:24}] {percent:>3} %  {elapsed}";
const BAR_STEPS: u64 = 1000;
/// Interval between two requests for the progress.
const POLL: Duration = Duration::from_millis(500);
const POLL_TIMEOUT: Duration = Duration::from_secs(60);

const EXAMPLES: &str = r#"Examples:
  trine keep add errors --traces '{status=error}' --with-logs '{app="shop"}'
  trine keep add baseline --traces '{}' --share 1% --dry-run
  trine keep trace 4bf92f3577b34da6a3ce929d0e0e4736"#;

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct KeepFlags {
    #[command(flatten)]
    node: Connection,
    /// Print JSON.
    #[arg(long, global = true)]
    json: bool,
    #[command(subcommand)]
    command: KeepCommand,
}

#[derive(Debug, Subcommand)]
enum KeepCommand {
    /// Add a rule. It also covers stored traces.
    #[command(after_help = EXAMPLES)]
    Add(AddFlags),
    /// List the rules with their progress.
    List,
    /// Remove a rule. Its kept traces stay.
    Remove {
        /// The rule's name.
        name: String,
    },
    /// Keep one trace.
    Trace {
        /// The trace's id.
        id: String,
        /// Also keep its lines in these streams [default: those of the rules].
        #[arg(long, value_name = "LOGQL")]
        with_logs: Option<String>,
    },
}

#[derive(Debug, Args)]
struct AddFlags {
    /// The rule's name.
    name: String,
    /// Traces to keep.
    #[arg(long, value_name = "TRACEQL")]
    traces: String,
    /// Also keep their lines in these streams.
    #[arg(long, value_name = "LOGQL")]
    with_logs: Option<String>,
    /// Keep only this share of them.
    #[arg(long, value_name = "PERCENT", value_parser = share::parse)]
    share: Option<f64>,
    /// Only show its share of the last day's bytes, and the services whose lines have no trace id.
    #[arg(long)]
    dry_run: bool,
    /// Override objections, such as over 20% of the bytes.
    #[arg(long)]
    force: bool,
    /// Return before stored traces are copied.
    #[arg(long)]
    no_wait: bool,
}

pub fn run(flags: &KeepFlags) -> Result<(), Error> {
    let node = Node::new(&flags.node)?;
    match &flags.command {
        KeepCommand::Add(rule) => add(&node, rule, flags.json),
        KeepCommand::List => {
            let list: KeepRuleList = node.ask_new_route("keep", node.get(RULES))?;
            out::document(flags.json, &list, || table(&list))
        }
        KeepCommand::Remove { name } => {
            block_on(node.send(node.request(Method::DELETE, &format!("{RULES}{}", segment(name)?))))?;
            let text = || format!("Removed the rule {name}. Its kept traces stay until they expire.\n");
            out::document(flags.json, &serde_json::json!({ "name": name }), text)
        }
        KeepCommand::Trace { id, with_logs } => {
            let request = node.request(Method::POST, &format!("{TRACES}{}", segment(id.trim())?));
            let kept: KeptTrace = block_on(node.ask(request.json(&KeepTrace { with_logs: with_logs.clone() })))?;
            let (id, spans, lines) =
                (&kept.trace_id, counted(kept.spans, "span[s]"), counted(kept.lines, "log line[s]"));
            let done = match (kept.has_expired, kept.lines) {
                (false, _) => format!("Kept the trace {id} with {spans} and {lines}."),
                (true, 0) => format!("The trace {id} is already kept, with {spans}. Its kept log lines stay."),
                (true, _) => format!("The trace {id} is already kept, with {spans}. Copied {lines}."),
            };
            let text = || format!("{done}\n{}", retention(kept.retention_ms));
            out::document(flags.json, &kept, text)
        }
    }
}

fn add(node: &Node, flags: &AddFlags, is_json: bool) -> Result<(), Error> {
    let new = NewKeepRule {
        name: flags.name.clone(),
        traces: flags.traces.clone(),
        with_logs: flags.with_logs.clone(),
        share: flags.share,
        dry_run: flags.dry_run,
        force: flags.force,
    };
    let receipt: KeepReceipt = {
        let _spinner = out::spinner("counting");
        node.ask_new_route("keep", node.request(Method::POST, RULES).json(&new))?
    };
    out::document(is_json, &receipt, || receipt_text(&receipt))?;
    for warning in &receipt.warnings {
        out::note(format_args!("warning: {warning}"))?;
    }
    if flags.dry_run || flags.no_wait {
        return Ok(());
    }
    out::note("copying the stored traces; the cluster goes on after Ctrl-C")?;
    block_on(follow(node, &receipt.name))?;
    if flags.with_logs.is_some() {
        out::note("before you shorten a retention, check the count of log lines in `trine keep list`")?;
    }
    out::note("done; further traces are copied once they are an hour old")
}

/// Shows the pass of a new rule over the stored traces, until its end.
async fn follow(node: &Node, name: &str) -> Result<(), Error> {
    let bar = ProgressBar::new(BAR_STEPS).with_style(out::bar_style(BAR));
    let mut told = None;
    loop {
        let Some(rule) = poll(node).await?.rules.into_iter().find(|rule| rule.name == name) else {
            return Err(Error::Query(format!("the rule {name} was removed meanwhile; see `trine admin audit`")));
        };
        bar.set_position((rule.progress * BAR_STEPS as f64) as u64);
        if let Some(error) = rule.error.filter(|error| told.as_ref() != Some(error)) {
            bar.suspend(|| out::note(format_args!("warning: {error}")))?;
            told = Some(error);
        }
        if rule.progress >= 1.0 {
            return Ok(());
        }
        tokio::time::sleep(POLL).await;
    }
}

/// Lists the rules. It retries, because the node may restart during a long pass.
async fn poll(node: &Node) -> Result<KeepRuleList, Error> {
    let began = Instant::now();
    loop {
        match node.ask(node.get(RULES).timeout(POLL_TIMEOUT)).await {
            Ok(list) => return Ok(list),
            Err(_) if began.elapsed() < POLL_TIMEOUT => tokio::time::sleep(POLL).await,
            Err(cause) => return Err(Error::Query(format!("{cause}; the rule is added, so see `trine keep list`"))),
        }
    }
}

fn receipt_text(receipt: &KeepReceipt) -> String {
    let KeepReceipt { name, tenant, .. } = receipt;
    let amount = receipt.estimate.map_or("an amount that could not be counted".to_owned(), |found| found.to_string());
    let effect = match receipt.dry_run {
        _ if receipt.existed => format!("The tenant {tenant} already has the rule {name}. It keeps {amount}."),
        true => format!("Dry run: the rule {name} of the tenant {tenant} would keep {amount}."),
        false => format!("Added the rule {name} to the tenant {tenant}. It keeps {amount}."),
    };
    let force = if receipt.dry_run && receipt.needs_force { "This amount needs --force.\n" } else { "" };
    format!("{effect}\n{force}{}", retention(receipt.retention_ms))
}

fn retention(ms: u64) -> String {
    match ms {
        0 => "Kept data does not expire (retention.kept).\n".to_owned(),
        _ => format!("Kept data expires at the age of {} (retention.kept).\n", period(ms.cast_signed())),
    }
}

fn table(list: &KeepRuleList) -> String {
    let stored =
        format!("Kept in all: {} and {}.\n", counted(list.spans, "span[s]"), counted(list.lines, "log line[s]"));
    if list.rules.is_empty() {
        return "the tenant has no keep rules; see `trine keep add --help`\n".to_owned() + &stored;
    }
    let mut rows = vec![["NAME", "SHARE", "PROGRESS", "COPIED UNTIL", "TRACES", "LOGS"].map(str::to_owned).to_vec()];
    let mut warnings = String::new();
    for rule in &list.rules {
        let ListedKeepRule { name, traces, with_logs, error, .. } = rule.clone();
        warnings.extend(error.map(|error| format!("WARNING: {name}: {}\n", printable(&error))));
        let is_known = rule.progress > 0.0 || rule.copied_until_ms.is_some();
        let progress = if is_known { format!("{} %", (rule.progress * 100.0).floor()) } else { "unknown".to_owned() };
        let until = rule.copied_until_ms.map_or("-".to_owned(), |ms| utc(ms.cast_signed(), "%FT%TZ"));
        let logs = with_logs.unwrap_or_else(|| "-".to_owned());
        rows.push(vec![name, share::percent(rule.share, 4), progress, until, traces, logs]);
    }
    [listed(&rows), warnings, stored, retention(list.retention_ms)].concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stuck_rule_shows_its_error_and_does_not_look_finished() {
        let error = Some("no\nleader".to_owned());
        let rule = ListedKeepRule { name: "a".to_owned(), progress: 0.999, error, ..ListedKeepRule::default() };
        let text = table(&KeepRuleList { rules: vec![rule], spans: 7, lines: 1, retention_ms: 180 * 86_400_000 });
        assert!(
            ["99 %", "WARNING: a: no", "7 spans and 1 log line.", "180 days"].iter().all(|part| text.contains(part)),
            "{text}"
        );
        assert_eq!(text.lines().count(), 5, "{text}");
    }
}
