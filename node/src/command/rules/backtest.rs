//! `trine rules backtest`: when each alert of a rule file would have fired.
mod table;

use indicatif::{ProgressBar, ProgressStyle};
use serde::Serialize;
use trine_protocol::backtest::BacktestEvent;
use trine_query::rules::past::report::Report;

use super::node::Node;
use super::{File, check_times, read_for_node};
use crate::cli::{BacktestFlags, BacktestFormat};
use crate::command::out;
use crate::error::{Error, io};
use crate::moment::{Moment, now_ms};

/// Steps of the progress bar.
const STEPS: u64 = 1000;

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
    let runtime =
        tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(io("start the runtime"))?;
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
    match flags.format {
        BacktestFormat::Json => {
            let document = Document { report: &new, against: old.as_ref() };
            out::line(format_args!("{:#}", serde_json::json!(document)))
        }
        BacktestFormat::Table => out::print(table::table(&new, old.as_ref())),
        BacktestFormat::List => out::print(table::list(&new, old.as_ref())),
    }
}

/// Has the node evaluate a file, and shows its progress.
async fn evaluate(node: &Node, file: File, (start_ms, end_ms): (i64, i64)) -> Result<Report, Error> {
    let bar = ProgressBar::new(STEPS);
    if let Ok(style) = ProgressStyle::with_template("{prefix} [{bar:40}] {percent} %, {eta} left") {
        bar.set_style(style);
    }
    bar.set_prefix(file.name);
    let request = node.post("/admin/v1/rules/backtest").query(&[("language", file.language)]);
    let request = request.query(&[("start_unix_ms", start_ms), ("end_unix_ms", end_ms)]).body(file.text);
    let mut reply = node.send(request).await?;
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
