//! `trine rules backfill`: has the cluster evaluate recording rules over a past time.
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use indicatif::ProgressBar;
use trine_protocol::admin::{AdminOperation, AdminOperationState, OperationKind, OperationRequest};
use trine_protocol::text::plural::counted;

use super::{check_times, read_for_node};
use crate::admin::{backfill_details, unless_interrupted};
use crate::client::connection::{Connection, note_tenant_of_environment};
use crate::client::node::Node;
use crate::client::runtime;
use crate::error::Error;
use crate::moment::{Moment, now_ms};
use crate::out;
use crate::rules::RulesLanguage;

/// Interval between two looks at the operation.
const LOOK_EVERY: Duration = Duration::from_millis(500);

pub(super) const BACKFILL: &str = "Examples:
  trine rules backfill rules.yml --since 30d --dry-run  # count the gaps
  trine rules backfill rules.yml --start 2026-11-01 --end 2026-11-08 --replace

The cluster does the work, so the command can be interrupted. `trine admin operations` shows the progress. Its flags \
--pause, --resume and --cancel control it.

Stored results stay as they are, because the first value of a sample wins. --replace deletes them first.";

#[derive(Debug, Args)]
pub(crate) struct BackfillFlags {
    /// Rule file of Prometheus, Mimir or Loki. Its alerts are left out.
    #[arg(value_name = "FILE")]
    pub(crate) file: PathBuf,
    /// First evaluation time: an age such as `-30d`, an RFC 3339 time, a date, or Unix time in seconds.
    #[arg(long, visible_alias = "since", allow_hyphen_values = true)]
    pub(crate) start: Moment,
    /// Last evaluation time [default: now].
    #[arg(long, allow_hyphen_values = true)]
    pub(crate) end: Option<Moment>,
    /// Delete all stored series with the names and labels of these rules first, whichever rule made them.
    #[arg(long)]
    pub(crate) replace: bool,
    /// Only show what would be done.
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Language of the expressions.
    #[arg(long, value_enum, default_value_t = RulesLanguage::Auto)]
    pub(crate) language: RulesLanguage,
    #[command(flatten)]
    pub(crate) node: Connection,
}

pub(super) fn run(flags: &BackfillFlags) -> Result<(), Error> {
    let runtime = runtime()?;
    let node = Node::new(&flags.node)?;
    let file = read_for_node(&flags.file, flags.language)?;
    let now_ms = now_ms();
    check_times(flags.start.resolve(now_ms), flags.end.map_or(now_ms, |end| end.resolve(now_ms)), now_ms)?;
    note_tenant_of_environment(flags.node.tenant())?;
    let request = OperationRequest {
        kind: OperationKind::Backfill,
        dry_run: flags.dry_run,
        rules: Some(file.text),
        language: Some(file.language.to_owned()),
        tenant: flags.node.tenant().map(str::to_owned),
        start_unix_ms: Some(flags.start.resolve(now_ms)),
        end_unix_ms: flags.end.map(|end| end.resolve(now_ms)),
        replace: flags.replace,
        ..OperationRequest::default()
    };
    let operation: AdminOperation = runtime.block_on(async {
        let started = node.ask(node.post("/admin/v1/operations").json(&request)).await?;
        follow(&node, started).await
    })?;
    let Some(backfill) = &operation.backfill else {
        return Err(Error::Rules("the node gave an unexpected answer".to_owned()));
    };
    out::print(backfill_details(&operation, backfill))?;
    match operation.problems.len() {
        _ if operation.state == AdminOperationState::Cancelled => {
            Err(Error::Rules("the backfill was cancelled".to_owned()))
        }
        0 => Ok(()),
        count => Err(Error::Rules(counted(count, "rule[s] ha[s|ve] problems"))),
    }
}

/// Shows the progress until the operation has ended.
async fn follow(node: &Node, started: AdminOperation) -> Result<AdminOperation, Error> {
    let Some(id) = started.id.clone() else { return Ok(started) };
    let bar = ProgressBar::new(100).with_style(out::bar_style("{prefix} [{bar:40}] {percent} %, {msg}"));
    bar.set_prefix(id.clone());
    let then = format!("Use `trine admin operations {id}` to look again, or `trine admin operations {id} --cancel`");
    let looking = async {
        loop {
            let operation: AdminOperation = node.ask(node.get(&format!("/admin/v1/operations/{id}"))).await?;
            if let Some(backfill) = &operation.backfill {
                bar.set_position(backfill.done_percent);
                bar.set_message(counted(backfill.samples, "sample[s]"));
            }
            if operation.ended_unix_ms.is_some() {
                return Ok(operation);
            }
            tokio::time::sleep(LOOK_EVERY).await;
        }
    };
    let ended = unless_interrupted(looking, &then).await;
    bar.finish_and_clear();
    ended
}
