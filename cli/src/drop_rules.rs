//! `trine drop`: rules that drop series or log lines as they arrive.
use clap::{ArgGroup, Args, Subcommand};
use reqwest::Method;
use trine_protocol::drop_rules::{DropReceipt, DropRuleList, ListedDropRule, NewDropRule};
use trine_protocol::text::columns::{listed, printable};

use crate::client::block_on;
use crate::client::connection::{Connection, note_tenant_of_environment};
use crate::client::node::Node;
use crate::client::url::segment;
use crate::error::Error;
use crate::moment::utc;
use crate::{out, share};

const RULES: &str = "/trine/v1/drop/rules";

const EXAMPLES: &str = r#"Examples:
  trine drop add go-gc --metrics '{__name__=~"go_gc_.*"}' --dry-run
  trine drop add debug --logs '{app="cart"} | detected_level="debug"' --keep 1%"#;

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct DropFlags {
    #[command(flatten)]
    node: Connection,
    /// Print JSON.
    #[arg(long, global = true)]
    json: bool,
    #[command(subcommand)]
    command: DropCommand,
}

#[derive(Debug, Subcommand)]
enum DropCommand {
    /// Add a rule. Stored data stays.
    #[command(after_help = EXAMPLES)]
    #[command(override_usage = "trine drop add [OPTIONS] <--metrics <SELECTOR>|--logs <LOGQL>> <NAME>")]
    Add(AddFlags),
    /// List the rules with their counts.
    List,
    /// End a rule.
    Remove {
        /// The rule's name.
        name: String,
    },
}

#[derive(Debug, Args)]
#[command(group(ArgGroup::new("data").required(true)))]
struct AddFlags {
    /// The rule's name.
    name: String,
    /// Series to drop.
    #[arg(long, value_name = "SELECTOR", group = "data")]
    metrics: Option<String>,
    /// Lines to drop.
    #[arg(long, value_name = "LOGQL", group = "data")]
    logs: Option<String>,
    /// The node refuses this with advice, because spans have no drop rules.
    #[arg(long, value_name = "TRACEQL", hide = true, group = "data")]
    traces: Option<String>,
    /// Share of these lines to store anyway.
    #[arg(long, value_name = "PERCENT", value_parser = share::parse, conflicts_with = "metrics")]
    keep: Option<f64>,
    /// Only show the amount and its readers.
    #[arg(long)]
    dry_run: bool,
    /// Allow large amounts, and data read within 30 days.
    #[arg(long)]
    force: bool,
}

pub fn run(flags: &DropFlags) -> Result<(), Error> {
    let node = Node::new(&flags.node)?;
    match &flags.command {
        DropCommand::Add(rule) => {
            let new = rule.request();
            note_tenant_of_environment(flags.node.tenant())?;
            let receipt: DropReceipt = {
                let _spinner = out::spinner("counting");
                node.ask_new_route("drop", node.request(Method::POST, RULES).json(&new))?
            };
            out::document(flags.json, &receipt, || receipt_text(&receipt, new.keep))
        }
        DropCommand::List => {
            let list: DropRuleList = node.ask_new_route("drop", node.get(RULES))?;
            out::document(flags.json, &list, || table(&list.rules))
        }
        DropCommand::Remove { name } => {
            let request = node.request(Method::DELETE, &format!("{RULES}{}", segment(name)?));
            let rule: ListedDropRule = block_on(node.ask(request))?;
            let text = || format!("Ended the rule {name}. Data from {} on is stored again.\n", time(rule.until_ms));
            out::document(flags.json, &rule, text)
        }
    }
}

impl AddFlags {
    fn request(&self) -> NewDropRule {
        let flags = [("metrics", &self.metrics), ("logs", &self.logs), ("traces", &self.traces)];
        let given = flags.into_iter().find_map(|(signal, query)| Some((signal.to_owned(), query.clone()?)));
        let (signal, query) = given.unwrap_or_default();
        NewDropRule {
            name: self.name.clone(),
            signal,
            query,
            keep: self.keep.unwrap_or(0.0),
            dry_run: self.dry_run,
            force: self.force,
        }
    }
}

fn receipt_text(receipt: &DropReceipt, keep: f64) -> String {
    let name = &receipt.name;
    let amount = receipt.amount.map_or("an amount that could not be counted".to_owned(), |found| found.to_string());
    let mut lines = vec![match receipt.dry_run {
        true => format!("Dry run: the rule {name} matches {amount}."),
        false => format!("Added the rule {name}, for data from {} on. It matches {amount}.", time(receipt.from_ms)),
    }];
    lines.extend((keep > 0.0).then(|| format!("It keeps {} of the matching lines.", share::percent(keep, 4))));
    // The objections name the readers, too.
    let (title, items) =
        (if receipt.dry_run { "It needs --force:" } else { "Check these effects:" }, &receipt.objections);
    lines.extend((!items.is_empty()).then(|| title.to_owned()));
    lines.extend(items.iter().map(|item| format!("  {item}")));
    lines.extend(receipt.warnings.iter().map(|warning| format!("WARNING: {warning}")));
    lines.iter().map(|line| printable(line) + "\n").collect()
}

fn time(ms: Option<i64>) -> String {
    ms.map_or("-".to_owned(), |ms| utc(ms, "%FT%TZ"))
}

fn table(rules: &[ListedDropRule]) -> String {
    if rules.is_empty() {
        return "the tenant has no drop rules; `trine usage --unread` lists candidates\n".to_owned();
    }
    let mut rows = vec![["NAME", "SIGNAL", "KEEP", "FROM", "UNTIL", "DROPPED", "DATA"].map(str::to_owned).to_vec()];
    for rule in rules {
        let ListedDropRule { name, signal, query, .. } = rule.clone();
        let [from, until] = [Some(rule.from_ms), rule.until_ms].map(time);
        rows.push(vec![name, signal, share::percent(rule.keep, 4), from, until, rule.dropped.to_string(), query]);
    }
    listed(&rows) + "DROPPED counts samples or lines since the start of each node.\n"
}
