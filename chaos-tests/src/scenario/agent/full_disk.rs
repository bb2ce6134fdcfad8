//! A full disk under the outbox is named in the status, and costs no line that is still in its file.
use super::one_node;
use super::process::Status;
use super::stage::{Load, Stage};
use crate::disk::{self, LoopDisk};
use crate::error::Result;
use crate::report::Report;
use crate::settings::Settings;

/// The files that the writers may keep hold far more than a filled disk has left.
const LOAD: Load = Load { pods_count: 6, file_bytes: 16 << 10, noise_bytes: 2000 };
const DISK_BYTES: u64 = 32 << 20;

/// Fills the disk of the agent's state while the node is away, starts the agent again on it, and makes room.
pub async fn agent_full_disk(settings: Settings) -> Result<Report> {
    let mut report = Report::new("agent_full_disk", settings);
    if !disk::allowed() {
        report.skip("a full disk", "root");
        return Ok(report);
    }
    let mut stage = Stage::start(one_node(), LOAD, &[]).await?;
    stage.agent.kill()?;
    let disk = LoopDisk::create(stage.agent.dir(), "state", DISK_BYTES)?;
    let outcome = fill_and_free(&mut stage, &disk, &mut report).await;
    // The disk can be unmounted only after the agent has ended, and the cluster's folder removed only after that.
    let ended = stage.agent.kill();
    drop(disk);
    outcome.and(ended)?;
    stage.end()?;
    Ok(report)
}

async fn fill_and_free(stage: &mut Stage, disk: &LoopDisk, report: &mut Report) -> Result<()> {
    stage.agent.start().await?;
    stage.wait_files_found().await?;
    stage.writers.start();
    stage.pass(1).await?;

    stage.cluster.kill_all()?;
    disk.fill()?;
    stage.wait_status("the agent names the full disk", names_full_disk).await?;
    stage.agent.kill()?;
    stage.agent.start().await?;
    stage.wait_status("the new agent names the full disk", names_full_disk).await?;

    disk.free()?;
    stage.restart_nodes(&[0]).await?;
    stage.pass(1).await?;
    stage.judge(report).await
}

fn names_full_disk(status: &Status) -> bool {
    status.clients.iter().filter_map(|outbox| outbox.last_error.as_ref()).any(|error| error.contains("No space left"))
}
