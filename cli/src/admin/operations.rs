//! `trine admin operations`, `rebalance` and `drain`, and the way in which every command follows an operation.
use std::fmt::Write;
use std::time::Duration;

use clap::Args;
use trine_protocol::admin::{
    AdminBackfill, AdminMoveState, AdminOperation, AdminOperationState, AdminOperations, OperationKind,
    OperationRequest,
};
use trine_protocol::text::columns::{aligned, listed, printable};
use trine_protocol::text::plural::counted;
use trine_protocol::text::size;
use trine_query::promql::format_duration_ms;

use super::super::out;
use super::bars::Bars;
use super::{Client, bytes, bytes_of, outcome, unless_interrupted};
use crate::error::Error;

/// Longest wait for an answer, for which nodes read a backup directory.
pub(super) const CHECKS_PATIENCE: Duration = Duration::from_secs(120);
/// Interval between two looks at an operation.
const LOOK_EVERY: Duration = Duration::from_millis(500);
/// Moves that are listed.
const MOVES_TOLD_MAX: usize = 40;

/// Flags of the commands that follow their operation to its end.
#[derive(Clone, Copy, Debug, Args)]
pub(super) struct FollowFlags {
    /// Only show the plan.
    #[arg(long)]
    pub(super) dry_run: bool,
    /// Only start the work. `trine admin operations` shows its progress.
    #[arg(long, conflicts_with = "dry_run")]
    pub(super) no_wait: bool,
    /// Print the JSON document of the admin API.
    #[arg(long)]
    pub(super) json: bool,
}

/// Flags of every command that starts an operation.
#[derive(Debug, Args)]
pub(super) struct NewOperationFlags {
    /// Only show the plan.
    #[arg(long)]
    dry_run: bool,
    /// Max rate at which a node copies, such as 64MiB [default: the setting balance.rate].
    #[arg(long, value_name = "BYTES", value_parser = size::parse)]
    bytes_per_s: Option<u64>,
    /// Follow the progress until the end.
    #[arg(long, conflicts_with = "dry_run")]
    watch: bool,
    /// Print the JSON document of the admin API.
    #[arg(long)]
    json: bool,
}

const REBALANCE_EXAMPLES: &str = "Examples:
  trine admin rebalance --dry-run  # planned moves, with reasons
  trine admin rebalance --bytes-per-s 64MiB --watch  # Ctrl-C leaves it running
  trine admin operations op-7 --cancel";

/// Flags of `trine admin rebalance`.
#[derive(Debug, Args)]
#[command(after_help = REBALANCE_EXAMPLES)]
pub(super) struct RebalanceFlags {
    #[command(flatten)]
    new: NewOperationFlags,
    // Older forms of the flags of `trine admin operations`.
    #[arg(long, hide = true, conflicts_with_all = ["dry_run", "watch", "bytes_per_s"])]
    cancel: Option<String>,
    #[arg(long, hide = true, conflicts_with_all = ["cancel", "dry_run", "watch", "bytes_per_s"])]
    pause: Option<String>,
    #[arg(long, hide = true, conflicts_with_all = ["cancel", "pause", "dry_run", "watch", "bytes_per_s"])]
    resume: Option<String>,
}

const DRAIN_EXAMPLES: &str = "Examples:
  trine admin drain n4 n5 --dry-run
  trine admin drain n4 n5 --watch &&
    kubectl scale statefulset trine --replicas=3
  trine admin drain n2 --by n6 --watch  # replace n2 by n6";

/// Flags of `trine admin drain`.
#[derive(Debug, Args)]
#[command(after_help = DRAIN_EXAMPLES)]
pub(super) struct DrainFlags {
    /// Names of the nodes.
    #[arg(required = true, value_name = "NODE")]
    nodes: Vec<String>,
    /// Node that gets the replicas, if only one node is drained.
    #[arg(long, value_name = "NODE")]
    by: Option<String>,
    #[command(flatten)]
    new: NewOperationFlags,
}

#[derive(Debug, Args)]
pub(super) struct OperationsFlags {
    /// Id of an operation, such as op-7.
    id: Option<String>,
    /// Cancel the operation. Every shard keeps all of its replicas.
    #[arg(long, group = "change", requires = "id")]
    cancel: bool,
    /// Let no new copy of the operation begin.
    #[arg(long, group = "change", requires = "id")]
    pause: bool,
    /// Continue the paused operation.
    #[arg(long, group = "change", requires = "id")]
    resume: bool,
    /// Print the JSON document of the admin API.
    #[arg(long)]
    json: bool,
}

pub(super) async fn list(client: &Client, flags: OperationsFlags) -> Result<(), Error> {
    let OperationsFlags { id, cancel, pause, resume, json } = flags;
    if let Some(id) = id {
        if let Some((_, change)) = [(cancel, "cancel"), (pause, "pause"), (resume, "resume")].iter().find(|flag| flag.0)
        {
            return control(client, &id, change, json).await;
        }
        let operation: AdminOperation = client.get(&format!("/admin/v1/operations/{id}")).await?;
        return tell(&operation, json);
    }
    let all: AdminOperations = client.get("/admin/v1/operations").await?;
    out::document(json, &all, || table(&all))
}

async fn control(client: &Client, id: &str, change: &str, json: bool) -> Result<(), Error> {
    tell(&client.call(client.post(&format!("/admin/v1/operations/{id}/{change}"))).await?, json)
}

pub(super) async fn rebalance(client: &Client, flags: RebalanceFlags) -> Result<(), Error> {
    let changes = [(&flags.cancel, "cancel"), (&flags.pause, "pause"), (&flags.resume, "resume")];
    if let Some((id, change)) = changes.into_iter().find_map(|(id, change)| Some((id.as_ref()?, change))) {
        return control(client, id, change, flags.new.json).await;
    }
    let request = OperationRequest { kind: OperationKind::Rebalance, ..OperationRequest::default() };
    start(client, request, &flags.new).await
}

pub(super) async fn drain(client: &Client, flags: DrainFlags) -> Result<(), Error> {
    let kind = if flags.by.is_some() { OperationKind::Replace } else { OperationKind::Drain };
    let DrainFlags { nodes, by, new } = flags;
    start(client, OperationRequest { kind, nodes, by, ..OperationRequest::default() }, &new).await
}

async fn start(client: &Client, request: OperationRequest, flags: &NewOperationFlags) -> Result<(), Error> {
    let NewOperationFlags { dry_run, bytes_per_s, watch, json } = *flags;
    let request = OperationRequest { dry_run, bytes_per_s, ..request };
    let post = client.post("/admin/v1/operations");
    let mut operation: AdminOperation = client.call(post.json(&request)).await?;
    super::settings::warn(&operation.warnings)?;
    if watch && let Some(id) = operation.id.clone() {
        let then =
            format!("Use `trine admin operations {id}` to look again, or `trine admin operations {id} --cancel`");
        operation = unless_interrupted(follow(client, &id), &then).await?;
        tell(&operation, json)?;
        return ended_well(&operation);
    }
    tell(&operation, json)
}

/// Starts a backup, verification, restore or split, follows it to its end, and prints it. Fails unless it is done.
pub(super) async fn carry_out(
    client: &Client,
    request: &OperationRequest,
    flags: FollowFlags,
) -> Result<AdminOperation, Error> {
    finish(client, begin(client, request).await?, flags).await
}

/// The first half of [`carry_out`]. A command prints its notes between both, so that the result comes last.
pub(super) async fn begin(client: &Client, request: &OperationRequest) -> Result<AdminOperation, Error> {
    let post = client.post("/admin/v1/operations").timeout(CHECKS_PATIENCE);
    client.call(post.json(request)).await
}

/// The second half of [`carry_out`].
pub(super) async fn finish(
    client: &Client,
    mut operation: AdminOperation,
    flags: FollowFlags,
) -> Result<AdminOperation, Error> {
    if let Some(id) = operation.id.clone().filter(|_| !flags.no_wait) {
        let then = format!("Use `trine admin operations {id}` to look again");
        let ended = unless_interrupted(follow(client, &id), &then).await?;
        operation = AdminOperation {
            deletions: operation.deletions,
            open_deletions: operation.open_deletions,
            warnings: operation.warnings,
            ..ended
        };
    }
    tell(&operation, flags.json)?;
    if operation.ended_unix_ms.is_some() {
        ended_well(&operation)?;
    }
    Ok(operation)
}

/// Next step after a verification that has failed.
const MEND: &str = ". Make a backup, which copies damaged blocks again; during an upgrade, remove their files first. Replace other files from a copy";

/// An error unless the operation is done: the next command of a script may end the nodes that it was to empty.
fn ended_well(operation: &AdminOperation) -> Result<(), Error> {
    if operation.state == AdminOperationState::Done {
        return Ok(());
    }
    let id = operation.id.as_deref().unwrap_or_default();
    if operation.state == AdminOperationState::Failed {
        let reason = operation.problems.first().map(|problem| format!(": {}", printable(problem))).unwrap_or_default();
        let next = if operation.kind == OperationKind::Verify { MEND } else { "" };
        return Err(Error::Admin(format!("{id} ({}) failed{reason}{next}", kind(operation.kind))));
    }
    Err(Error::Admin(format!("{id} ended before it was done: it is {}", state(operation.state))))
}

/// Shows the progress until the operation has ended.
async fn follow(client: &Client, id: &str) -> Result<AdminOperation, Error> {
    let mut bars = Bars::new();
    loop {
        let operation: AdminOperation = client.get(&format!("/admin/v1/operations/{id}")).await?;
        if operation.ended_unix_ms.is_some() {
            bars.end(state(operation.state));
            return Ok(operation);
        }
        let copying = operation.moves.iter().filter(|m| m.state == AdminMoveState::Copying).count();
        let left = operation.eta_s.map(|seconds| format!(", {seconds} s left")).unwrap_or_default();
        let work =
            outcome::activity(&operation).unwrap_or_else(|| counted(copying, "replica[s] [is|are] being copied"));
        let problem = operation.problems.first().map(|problem| format!("; {}", printable(problem))).unwrap_or_default();
        bars.show(id, operation.bytes_done, operation.bytes, format!("{work}{left}{problem}"));
        tokio::time::sleep(LOOK_EVERY).await;
    }
}

fn tell(operation: &AdminOperation, json: bool) -> Result<(), Error> {
    out::document(json, operation, || details(operation))
}

pub(super) fn state(state: AdminOperationState) -> &'static str {
    match state {
        AdminOperationState::Planned => "planned",
        AdminOperationState::Running => "running",
        AdminOperationState::Paused => "paused",
        AdminOperationState::Done => "done",
        AdminOperationState::Cancelled => "cancelled",
        AdminOperationState::Failed => "failed",
    }
}

pub(super) fn kind(kind: OperationKind) -> &'static str {
    match kind {
        OperationKind::Rebalance => "rebalance",
        OperationKind::Drain => "drain",
        OperationKind::Replace => "replace",
        OperationKind::Move => "move",
        OperationKind::Repair => "repair",
        OperationKind::Backfill => "backfill",
        OperationKind::Backup => "backup",
        OperationKind::Verify => "verify",
        OperationKind::Restore => "restore",
        OperationKind::Split => "split",
        OperationKind::Keep => "keep",
    }
}

/// All operations, a line each.
fn table(all: &AdminOperations) -> String {
    let row = |cells: [String; 6]| cells.to_vec();
    let mut rows = vec![row(["ID", "KIND", "STATE", "MOVES", "COPIED", "SUBJECT"].map(str::to_owned))];
    rows.extend(all.operations.iter().map(|operation| {
        if let Some(backfill) = &operation.backfill {
            return row([
                operation.id.clone().unwrap_or_default(),
                kind(operation.kind).to_owned(),
                state(operation.state).to_owned(),
                format!("{} %", backfill.done_percent),
                counted(backfill.samples, "sample[s]"),
                format!("tenant {}", backfill.tenant),
            ]);
        }
        let done = operation.moves.iter().filter(|m| m.state == AdminMoveState::Done).count();
        let subject = outcome::subject(operation);
        row([
            operation.id.clone().unwrap_or_default(),
            format!("{}{}", kind(operation.kind), if operation.automatic { " (automatic)" } else { "" }),
            state(operation.state).to_owned(),
            if subject.is_some() { String::new() } else { format!("{done} of {}", operation.moves.len()) },
            bytes_of(operation.bytes_done, operation.bytes),
            subject.unwrap_or_else(|| operation.nodes.join(", ")),
        ])
    }));
    let mut text = if all.operations.is_empty() { "no operations yet\n".to_owned() } else { listed(&rows) };
    if let Some(reason) = &all.balancing_paused {
        text.push_str(&format!("automatic balancing is paused: {reason}\n"));
    }
    text
}

/// The open operations, for the status.
pub(super) fn open(all: &AdminOperations) -> String {
    let open = all.operations.iter().filter(|operation| operation.ended_unix_ms.is_none()).cloned();
    let open = AdminOperations { balancing_paused: None, operations: open.collect() };
    if open.operations.is_empty() {
        return String::new();
    }
    let copying = open.operations.iter().flat_map(|operation| &operation.moves);
    let copying = copying.filter(|moved| moved.state == AdminMoveState::Copying);
    let moves: String = copying
        .take(MOVES_TOLD_MAX)
        .map(|m| format!("shard {}: {} -> {}, {}\n", m.shard, m.from, m.to, bytes(m.bytes)))
        .collect();
    format!("\n{}{moves}", table(&open))
}

/// A backfill as a person reads it.
pub(crate) fn backfill_details(operation: &AdminOperation, backfill: &AdminBackfill) -> String {
    let id = operation.id.as_ref().map(|id| format!("{id}: ")).unwrap_or_default();
    let AdminBackfill { tenant, gaps, gaps_s, done_percent, samples, .. } = backfill;
    let mut text = format!("{id}backfill of tenant {tenant}, {}: ", state(operation.state));
    text.push_str(&match operation.state {
        AdminOperationState::Planned if backfill.replace => {
            "all stored series with the names and labels of the rules would be deleted, and made again\n".to_owned()
        }
        AdminOperationState::Planned => {
            format!("results are missing in {}, {} in all\n", counted(gaps, "gap[s]"), format_duration_ms(gaps_s * 1000))
        }
        AdminOperationState::Cancelled if backfill.replace => {
            "stored results were deleted and not all of them made again. Run the backfill without --replace to fill the gap\n"
                .to_owned()
        }
        AdminOperationState::Cancelled => "the results that were written stay\n".to_owned(),
        _ => format!("{done_percent} % done, {} written\n", counted(samples, "sample[s]")),
    });
    for problem in &operation.problems {
        text.push_str(&format!("PROBLEM: {}\n", printable(problem)));
    }
    text
}

/// One operation as a person reads it.
fn details(operation: &AdminOperation) -> String {
    if let Some(backfill) = &operation.backfill {
        return backfill_details(operation, backfill);
    }
    if let Some(text) = outcome::details(operation) {
        return text;
    }
    let mut text = String::new();
    let mut line = |line: std::fmt::Arguments<'_>| {
        text.write_fmt(line).and_then(|()| text.write_char('\n')).expect("writing to a string does not fail");
    };
    let id = operation.id.as_ref().map(|id| format!("{id}: ")).unwrap_or_default();
    let nodes = operation.nodes.join(", ");
    let what = format!("{} {nodes}", kind(operation.kind));
    let least = bytes(operation.bytes_least);
    let copied = match operation.bytes {
        0 => "no data to copy".to_owned(),
        all => format!("{} copied (at least {least} are needed)", bytes_of(operation.bytes_done, all)),
    };
    line(format_args!("{id}{}, {}: {copied}", what.trim_end(), state(operation.state)));
    match operation.eta_s {
        Some(seconds) if operation.state == AdminOperationState::Planned || operation.bytes_per_s == 0 => {
            line(format_args!("about {seconds} s at the rate that the limits allow"));
        }
        Some(seconds) => line(format_args!("{} a second, {seconds} s left", bytes(operation.bytes_per_s))),
        None => {}
    }
    operation.problems.iter().for_each(|problem| line(format_args!("PROBLEM: {problem}")));
    if operation.moves.is_empty() {
        line(format_args!("no replica has to move"));
    }
    if !operation.shares.is_empty() {
        line(format_args!(""));
        let mut rows =
            vec![["NODE", "DATA", "AFTER", "REPLICAS", "AFTER", "LEADERS", "AFTER"].map(str::to_owned).to_vec()];
        rows.extend(operation.shares.iter().map(|share| {
            let counts = [share.replicas, share.replicas_after, share.leaders, share.leaders_after];
            let [replicas, replicas_after, leaders, leaders_after] = counts.map(|count| count.to_string());
            let data = [share.bytes, share.bytes_after].map(bytes);
            let [before, after] = data;
            vec![share.name.clone(), before, after, replicas, replicas_after, leaders, leaders_after]
        }));
        line(format_args!("{}", aligned(&rows).trim_end()));
    }
    if !operation.moves.is_empty() {
        line(format_args!(""));
        let mut rows = vec![["SHARD", "FROM", "TO", "BYTES", "STATE", "REASON"].map(str::to_owned).to_vec()];
        rows.extend(operation.moves.iter().take(MOVES_TOLD_MAX).map(|moved| {
            let state = match moved.state {
                AdminMoveState::Planned => "planned",
                AdminMoveState::Copying => "copying",
                AdminMoveState::Done => "done",
                AdminMoveState::Cancelled => "cancelled",
            };
            let (from, to) = (moved.from.clone(), moved.to.clone());
            vec![moved.shard.to_string(), from, to, bytes(moved.bytes), state.to_owned(), moved.why.clone()]
        }));
        line(format_args!("{}", listed(&rows).trim_end()));
        if let Some(more) = operation.moves.len().checked_sub(MOVES_TOLD_MAX).filter(|more| *more > 0) {
            line(format_args!("and {more} more; --json lists all"));
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use trine_protocol::admin::{AdminMove, AdminShare};

    use super::*;

    #[test]
    fn an_operation_tells_its_moves_and_what_is_in_the_way() {
        let moved =
            AdminMove { shard: 3, from: "n1".into(), to: "n4".into(), why: "because".into(), ..AdminMove::default() };
        let operation = AdminOperation {
            id: Some("op-7".into()),
            state: AdminOperationState::Running,
            bytes: 4 << 30,
            bytes_done: 1 << 30,
            bytes_per_s: 40 << 20,
            eta_s: Some(90),
            problems: vec!["shard 5 lacks a node".into()],
            moves: vec![moved; MOVES_TOLD_MAX + 2],
            shares: vec![AdminShare { name: "n1".into(), ..AdminShare::default() }],
            ..AdminOperation::default()
        };
        let text = details(&operation);
        for part in
            ["op-7: rebalance, running: 1.0 GiB of 4.0 GiB", "90 s left", "PROBLEM: shard 5", "because", "and 2 more"]
        {
            assert!(text.contains(part), "{part} in {text}");
        }
        assert!(ended_well(&operation).unwrap_err().to_string().contains("op-7 ended before it was done"));
        assert!(ended_well(&AdminOperation { state: AdminOperationState::Done, ..operation.clone() }).is_ok());
        let status = open(&AdminOperations {
            balancing_paused: None,
            operations: vec![AdminOperation {
                moves: vec![AdminMove { state: AdminMoveState::Copying, ..operation.moves[0].clone() }],
                ..operation.clone()
            }],
        });
        assert!(status.contains("shard 3: n1 -> n4"), "{status}");
        let all = AdminOperations { balancing_paused: Some("it is off".into()), operations: vec![operation] };
        let text = table(&all);
        assert!(text.contains("0 of 42") && text.contains("is paused: it is off"), "{text}");
        assert!(table(&AdminOperations::default()).contains("no operations yet"));
    }
}
