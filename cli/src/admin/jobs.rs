//! `trine admin jobs`: the background work of all nodes.
use clap::Args;
use trine_protocol::admin::{AdminJobs, JobState};
use trine_protocol::text::columns::listed;
use trine_protocol::text::terminal::printable;

use super::Client;
use crate::error::Error;
use crate::moment::{now_ms, span};
use crate::out;

#[derive(Debug, Args)]
pub(super) struct JobsFlags {
    /// Print the JSON document of the admin API.
    #[arg(long)]
    json: bool,
}

pub(super) async fn run(client: &Client, JobsFlags { json }: JobsFlags) -> Result<(), Error> {
    let all: AdminJobs = client.get("/admin/v1/jobs").await?;
    out::document(json, &all, || table(&all, now_ms()))?;
    for node in &all.nodes {
        if let Some(error) = &node.error {
            out::note(format_args!("warning: the jobs of node {} are missing: {error}", node.node))?;
        }
    }
    Ok(())
}

/// Problems come last, so that they stay on the screen.
fn table(all: &AdminJobs, now_ms: i64) -> String {
    let mut rows =
        vec![["JOB", "NODE", "STATE", "TASKS", "LAST SUCCESS", "FAILURES", "PANICS"].map(str::to_owned).to_vec()];
    let mut problems = String::new();
    for node in &all.nodes {
        for job in &node.jobs {
            let success =
                job.last_success_unix_ms.map(|ms| format!("{} ago", span(now_ms.saturating_sub_unsigned(ms))));
            rows.push(vec![
                job.name.clone(),
                node.node.clone(),
                words(job.state).to_owned(),
                job.tasks.to_string(),
                success.unwrap_or_else(|| "-".to_owned()),
                job.failures.to_string(),
                job.panics.to_string(),
            ]);
            if let Some(problem) = &job.problem {
                let lasted = span((job.failing_for_s as i64).saturating_mul(1000));
                problems += &printable(&format!("{} on {} has failed for {lasted}: {problem}", job.name, node.node));
                problems.push('\n');
            }
        }
    }
    rows[1..].sort();
    if problems.is_empty() { listed(&rows) } else { format!("{}\n{problems}", listed(&rows)) }
}

fn words(state: JobState) -> &'static str {
    match state {
        JobState::Idle => "idle",
        JobState::Running => "running",
        JobState::Failing => "failing",
        JobState::NotLeader => "not leader",
        JobState::WaitsForUpgrade => "waits for upgrade",
        JobState::WaitsForRestore => "waits for restore",
        JobState::WaitsForConfirmation => "waits for confirmation",
    }
}

#[cfg(test)]
mod tests {
    use trine_protocol::admin::{JobStatus, NodeJobs};

    use super::*;

    #[test]
    fn a_problem_comes_last_and_stays_text() {
        let job = JobStatus {
            name: "keep".into(),
            last_success_unix_ms: Some(1000),
            failing_for_s: 180,
            problem: Some("no\u{202e}".into()),
            ..JobStatus::default()
        };
        let text = table(&AdminJobs { nodes: vec![NodeJobs { node: "a".into(), jobs: vec![job], error: None }] }, 6000);
        assert!(
            text.contains("5 s ago") && text.ends_with("\nkeep on a has failed for 3 min: no\\u{202e}\n"),
            "{text}"
        );
    }
}
