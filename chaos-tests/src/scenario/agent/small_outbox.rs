//! An agent whose outbox is too small for an outage reports exactly the bytes that are missing, with their pods.
use std::collections::BTreeMap;

use super::pod::{NAMESPACE, Pod};
use super::process::Status;
use super::stage::{Load, Stage, check_ledger};
use super::stored::Verdict;
use super::{PATIENCE, one_node};
use crate::error::Result;
use crate::report::Report;
use crate::scenario::check::require;
use crate::settings::Settings;
use crate::wait;

const LOAD: Load = Load { pods_count: 6, file_bytes: 16 << 10, noise_bytes: 2000 };
const OUTBOX: &str = "256KiB";
/// Bound for the steps of the outage. Each step writes more than the outbox holds.
const STEPS_MAX: usize = 30;
const REASON: &str = "vanished_unread";
/// Metrics whose sum has each byte that the agent knows of.
const KNOWN_BYTES: [&str; 3] =
    ["trine_agent_files_read_bytes_total", "trine_agent_files_behind_bytes", "trine_agent_files_lost_bytes_total"];

/// Keeps the node away until each pod has lost lines, and compares the agent's report with the gaps in the stored lines.
pub async fn agent_small_outbox(settings: Settings) -> Result<Report> {
    let mut report = Report::new("agent_small_outbox", settings);
    let mut stage = Stage::start(one_node(), LOAD, &["--outbox-size", OUTBOX]).await?;
    stage.writers.start();
    stage.pass(1).await?;

    stage.cluster.kill_all()?;
    for _ in 0..STEPS_MAX {
        wait_blocked_and_known(&stage).await?;
        if reported_bytes(&stage.agent.status().await?).len() == LOAD.pods_count {
            break;
        }
        stage.writers.release_all();
    }
    stage.restart_nodes(&[0]).await?;
    // The agent must also go on behind the gap.
    stage.wait_blocked_and_read().await?;
    stage.writers.release_all();
    stage.wait_blocked_and_read().await?;
    stage.writers.stop()?;

    // A count of the stored lines is no condition here, because the number of missing ones is the question.
    for (pod, lines) in stage.pods.iter().zip(stage.writers.lines()) {
        stage.wait_line_stored(pod, lines - 1).await?;
    }
    let status = stage.wait_status("the outbox is empty", |status| status.waiting_bytes() == 0).await?;
    judge(&stage, &status, &mut report).await?;
    stage.end()?;
    Ok(report)
}

/// Waits until all writers wait for a release, and the agent has seen the length of each file.
///
/// No agent can count a file that comes and goes while it has no CPU time.
async fn wait_blocked_and_known(stage: &Stage) -> Result<()> {
    wait::until("the agent has read, listed or given up each byte", PATIENCE, || async {
        let progress = stage.writers.progress();
        if !progress.iter().all(|writer| writer.is_blocked) {
            return Err(format!("{progress:?}"));
        }
        let written: u64 = progress.iter().map(|writer| writer.bytes).sum();
        let known = stage.agent.sum_metrics(&KNOWN_BYTES).await.map_err(|error| error.to_string())?;
        if known == written { Ok(()) } else { Err(format!("{known} of {written} bytes")) }
    })
    .await
}

async fn judge(stage: &Stage, status: &Status, report: &mut Report) -> Result<()> {
    let mut missing_bytes = BTreeMap::new();
    let mut missing_lines = 0;
    for (pod, mut verdict) in stage.pods.iter().zip(stage.verdicts().await?) {
        missing_lines += verdict.missing.len() as u64;
        missing_bytes.insert(format!("{NAMESPACE}/{}", pod.name), take_missing_bytes(pod, &mut verdict));
        verdict.require_sound(pod)?;
    }
    let reported = reported_bytes(status);
    let is_exact = reported == missing_bytes && status.losses.iter().all(|loss| loss.reason == REASON);
    require(is_exact, "the agent reports exactly the missing bytes", (&missing_bytes, &status.losses))?;
    report.note("missing and reported", format!("{missing_lines} lines, {} bytes", reported.values().sum::<u64>()));
    check_ledger(&stage.cluster, stage.writers.lines().iter().sum::<u64>() - missing_lines, report).await
}

/// Removes the gaps from a verdict, and returns the bytes that they had in the files.
fn take_missing_bytes(pod: &Pod, verdict: &mut Verdict) -> u64 {
    let whole: usize = verdict.missing.drain(..).map(|number| pod.written(number).len()).sum();
    let last_piece = |number| pod.written(number).split_once('\n').map_or(0, |(_, last)| last.len());
    (whole + verdict.cut.drain(..).map(last_piece).sum::<usize>()) as u64
}

/// Lost bytes by pod.
fn reported_bytes(status: &Status) -> BTreeMap<String, u64> {
    let mut by_pod = BTreeMap::new();
    for loss in &status.losses {
        *by_pod.entry(loss.pod.clone().unwrap_or_default()).or_default() += loss.bytes;
    }
    by_pod
}
