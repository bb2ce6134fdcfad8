//! `trine rules backtest`: when each alert of a rule file would have fired.
mod table;

use std::path::PathBuf;

use clap::{Args, ValueEnum};
use indicatif::ProgressBar;
use serde::Serialize;
use trine_protocol::backtest::BacktestEvent;
use trine_query::rules::past::report::Report;

use super::{File, check_times, read_for_node};
use crate::client::connection::Connection;
use crate::client::node::Node;
use crate::client::runtime;
use crate::error::Error;
use crate::moment::{Moment, now_ms};
use crate::out;
use crate::rules::RulesLanguage;

/// Steps of the progress bar.
const STEPS: u64 = 1000;

pub(super) const BACKTEST: &str = "The nodes evaluate all rules of the file over the stored data, recording rules \
included. Stored results of recording rules of the same name are ignored. A group that the cluster evaluates keeps \
its evaluation times.

FIRED counts alerts. FIRING and LONGEST are times in which at least one alert of the rule fired. In the time line, # \
stands for firing alerts and - for pending ones. With --against, the time line has + where only the new file fires \
and = where only the old one does.";

#[derive(Debug, Args)]
pub(crate) struct BacktestFlags {
    /// Rule file of Prometheus, Mimir or Loki.
    #[arg(value_name = "FILE")]
    pub(crate) file: PathBuf,
    /// First evaluation time: an age such as `-30d`, an RFC 3339 time, a date, or Unix time in seconds.
    #[arg(long, visible_alias = "since", allow_hyphen_values = true)]
    pub(crate) start: Moment,
    /// Last evaluation time [default: now].
    #[arg(long, allow_hyphen_values = true)]
    pub(crate) end: Option<Moment>,
    /// Earlier version of the file. The table shows the differences.
    #[arg(long, value_name = "FILE")]
    pub(crate) against: Option<PathBuf>,
    /// Language of the expressions.
    #[arg(long, value_enum, default_value_t = RulesLanguage::Auto)]
    pub(crate) language: RulesLanguage,
    /// Output format.
    #[arg(long, value_enum, default_value_t = BacktestFormat::Table)]
    pub(crate) format: BacktestFormat,
    /// Print the answer as JSON.
    #[arg(long, conflicts_with = "format")]
    pub(crate) json: bool,
    #[command(flatten)]
    pub(crate) node: Connection,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum BacktestFormat {
    /// A line for each alerting rule, with a time line.
    Table,
    /// A line for each time at which an alert fired.
    List,
    #[value(hide = true)]
    Json,
}

/// Result as JSON.
#[derive(Serialize)]
struct Document<'a> {
    #[serde(flatten)]
    report: &'a Report,
    /// Result of the earlier version.
    #[serde(skip_serializing_if = "Option::is_none")]
    against: Option<&'a Report>,
}

pub(super) fn run(flags: &BacktestFlags) -> Result<(), Error> {
    let runtime = runtime()?;
    let node = Node::new(&flags.node)?;
    let now_ms = now_ms();
    let times = (flags.start.resolve(now_ms), flags.end.unwrap_or(Moment::Ago(0)).resolve(now_ms));
    check_times(times.0, times.1, now_ms)?;
    // Errors of either file are reported before anything is evaluated.
    let files = [Some(&flags.file), flags.against.as_ref()]
        .map(|file| file.map(|file| read_for_node(file, flags.language)).transpose());
    let [new, old] = files;
    let (new, old) = (new?, old?);
    let evaluate = |file: Option<File>| file.map(|file| runtime.block_on(evaluate(&node, file, times))).transpose();
    let (Some(new), old) = (evaluate(new)?, evaluate(old)?) else { return Ok(()) };
    match if flags.json { BacktestFormat::Json } else { flags.format } {
        BacktestFormat::Json => {
            let document = Document { report: &new, against: old.as_ref() };
            out::json(&document)
        }
        BacktestFormat::Table => out::print(table::table(&new, old.as_ref())),
        BacktestFormat::List => out::print(table::list(&new, old.as_ref())),
    }
}

/// Has the node evaluate a file, and shows its progress.
async fn evaluate(node: &Node, file: File, (start_ms, end_ms): (i64, i64)) -> Result<Report, Error> {
    let bar = ProgressBar::new(STEPS).with_style(out::bar_style("{prefix} [{bar:40}] {percent} %, {eta} left"));
    bar.set_prefix(file.name);
    let request = node.post("/admin/v1/rules/backtest").query(&[("language", file.language)]);
    let request = request.query(&[("start_unix_ms", start_ms), ("end_unix_ms", end_ms)]).body(file.text);
    let mut reply = node.send(request).await?;
    if let Some(warning) = reply.headers().get("x-trine-warning").and_then(|text| text.to_str().ok()) {
        bar.suspend(|| out::note(format_args!("warning: {warning}")))?;
    }
    let mut unread = Vec::new();
    while let Some(chunk) = reply.chunk().await.map_err(|error| node.unreachable(&error))? {
        unread.extend_from_slice(&chunk);
        while let Some(end) = unread.iter().position(|byte| *byte == b'\n') {
            let line: Vec<u8> = unread.drain(..=end).collect();
            let event = serde_json::from_slice(&line);
            match event.map_err(|error| Error::Rules(format!("the node gave an unexpected answer: {error}")))? {
                BacktestEvent::Progress(share) => bar.set_position((share * STEPS as f64) as u64),
                BacktestEvent::Error(error) => {
                    bar.finish_and_clear();
                    return Err(Error::Rules(error));
                }
                BacktestEvent::Report(report) => {
                    bar.finish_and_clear();
                    return Ok(report);
                }
            }
        }
    }
    Err(Error::Rules("the node ended the answer early; try again, or ask another node".to_owned()))
}
