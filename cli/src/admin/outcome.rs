//! Backups, verifications, restores and splits as a person reads them. These operations move no replicas.
use trine_protocol::admin::{AdminOperation, AdminOperationState, OperationKind};
use trine_protocol::text::columns::printable;
use trine_protocol::text::plural::counted;

use super::operations::{kind, state};
use super::{bytes, bytes_of};
use crate::moment::utc;

/// A Unix time in ms as `--at` takes it.
pub(super) fn time(ms: u64) -> String {
    let format = if ms.is_multiple_of(1000) { "%FT%TZ" } else { "%FT%T%.3fZ" };
    utc(i64::try_from(ms).unwrap_or(i64::MAX), format)
}

/// The same for the next whole second.
pub(super) fn time_rounded_up(ms: u64) -> String {
    time(ms.div_ceil(1000).saturating_mul(1000))
}

/// Text beside the progress bar. `None` for kinds that move replicas or evaluate rules.
pub(super) fn activity(operation: &AdminOperation) -> Option<String> {
    match operation.kind {
        OperationKind::Backup => Some("copying to the backup".to_owned()),
        OperationKind::Verify => Some("reading the backup".to_owned()),
        OperationKind::Restore => Some("fetching from the backup".to_owned()),
        OperationKind::Keep => Some(format!("{} % of the stored traces searched", operation.done_percent.unwrap_or(0))),
        OperationKind::Split => {
            let made = operation.new_shards.as_ref().map_or(0, Vec::len);
            Some(format!(
                "{made} of {} ready",
                counted(operation.shards.unwrap_or(1).saturating_sub(1), "new shard[s] [is|are]")
            ))
        }
        OperationKind::Rebalance
        | OperationKind::Drain
        | OperationKind::Replace
        | OperationKind::Move
        | OperationKind::Repair
        | OperationKind::Backfill => None,
    }
}

/// The directory, rule or shard that an operation works on.
pub(super) fn subject(operation: &AdminOperation) -> Option<String> {
    operation
        .directory
        .as_ref()
        .or(operation.keep_rule.as_ref())
        .cloned()
        .or_else(|| operation.shard.map(|shard| format!("shard {shard}")))
}

/// The operation with its result and its problems. `None` for other kinds.
pub(super) fn details(operation: &AdminOperation) -> Option<String> {
    let subject = subject(operation)?;
    let id = operation.id.as_ref().map(|id| format!("{id}: ")).unwrap_or_default();
    let head = format!("{id}{} {subject}, {}", kind(operation.kind), state(operation.state));
    let facts = facts(operation).join(", ");
    let first = if facts.is_empty() { head } else { format!("{head}: {facts}") };
    let problems = operation.problems.iter().map(|problem| format!("PROBLEM: {problem}"));
    Some([first].into_iter().chain(problems).map(|line| printable(&line) + "\n").collect())
}

fn facts(operation: &AdminOperation) -> Vec<String> {
    let is_done = operation.state == AdminOperationState::Done;
    let all = bytes(operation.bytes);
    let size = match operation.state {
        _ if matches!(operation.kind, OperationKind::Split | OperationKind::Keep) => None,
        AdminOperationState::Planned if operation.kind == OperationKind::Verify => None,
        AdminOperationState::Done if operation.kind == OperationKind::Verify => Some(format!("{all} read, no damage")),
        AdminOperationState::Planned | AdminOperationState::Done => Some(format!("{all} of data")),
        AdminOperationState::Running | AdminOperationState::Paused => {
            Some(bytes_of(operation.bytes_done, operation.bytes))
        }
        AdminOperationState::Cancelled | AdminOperationState::Failed => None,
    };
    let new_shards = operation.new_shards.as_ref().filter(|shards| !shards.is_empty()).map(|shards| {
        let numbers: Vec<String> = shards.iter().map(u32::to_string).collect();
        format!("new shard{} {}", if shards.len() == 1 { "" } else { "s" }, numbers.join(", "))
    });
    let facts = [
        operation.backup.as_ref().map(|id| format!("backup {id}")),
        operation.at_ms.map(|at_ms| format!("state of {}", time(at_ms))),
        operation.shards.map(|count| counted(count, "shard[s]")),
        new_shards,
        operation.done_percent.map(|percent| format!("{percent} % searched")),
        size,
        operation.copied_bytes.filter(|_| is_done).map(|copied| format!("{} copied", bytes(copied))),
    ];
    facts.into_iter().flatten().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_verification_that_is_done_says_no_damage() {
        let done = AdminOperation {
            id: Some("op-3".into()),
            kind: OperationKind::Verify,
            state: AdminOperationState::Done,
            directory: Some("/b".into()),
            bytes: 2048,
            ..AdminOperation::default()
        };
        assert_eq!(details(&done).unwrap(), "op-3: verify /b, done: 2.0 KiB read, no damage\n");
        let problems = vec!["/b/\u{1b}x is damaged".to_owned()];
        let failed = AdminOperation { state: AdminOperationState::Failed, problems, ..done };
        assert_eq!(details(&failed).unwrap(), "op-3: verify /b, failed\nPROBLEM: /b/\\u{1b}x is damaged\n");
        assert_eq!(details(&AdminOperation::default()), None);
    }
}
