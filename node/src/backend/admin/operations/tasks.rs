//! Operations that move no replicas, in the words of the admin API: backups, verifications, restores and splits.
use trine_actors::backup::RestoreWish;
use trine_actors::cluster::{BackupWish, Wish};
use trine_actors::meta::{Task, TaskKind};
use trine_protocol::admin::{AdminOperation, OperationKind, OperationRequest};

use crate::moment::seconds;

pub(super) fn backup(request: OperationRequest) -> Result<Wish, String> {
    takes_only(&request, "backup", &["to", "every", "keep"])?;
    let every_ms = request.every.map(|text| duration_ms("every", &text)).transpose()?;
    let keep_ms = request.keep.map(|text| if text == "forever" { Ok(0) } else { duration_ms("keep", &text) });
    Ok(Wish::Backup(BackupWish { to: request.to, every_ms, keep_ms: keep_ms.transpose()? }))
}

pub(super) fn verify(request: OperationRequest) -> Result<Wish, String> {
    takes_only(&request, "verify", &["from", "backup"])?;
    Ok(Wish::Verify { from: request.from, backup: request.backup })
}

pub(super) fn restore(request: OperationRequest) -> Result<Wish, String> {
    takes_only(&request, "restore", &["from", "at", "skip_deletions", "allow_missing"])?;
    let from = request.from.ok_or("restore takes from, the backup directory")?;
    let at_ms = request.at.as_deref().map(time_ms).transpose()?;
    let (skip_deletions, allows_missing) = (request.skip_deletions, request.allow_missing);
    Ok(Wish::Restore(RestoreWish { from, at_ms, skip_deletions, allows_missing }))
}

pub(super) fn split(request: OperationRequest) -> Result<Wish, String> {
    takes_only(&request, "split", &["shard", "into"])?;
    let shard = request.shard.ok_or("split takes shard, the number of the shard")?;
    match request.into.unwrap_or(2) {
        into @ ..2 => Err(format!("shard {shard} cannot be split into {into}: into must be 2 or more")),
        into => Ok(Wish::Split { shard, into }),
    }
}

/// Refuses the fields that only these kinds have.
pub(super) fn check_unused(request: &OperationRequest) -> Result<(), String> {
    let is_of_tasks =
        |name: &&str| ["every", "keep", "backup", "at", "into", "skip_deletions", "allow_missing"].contains(name);
    given(request).find(is_of_tasks).map_or(Ok(()), |name| Err(format!("this kind does not take {name}")))
}

/// Refuses fields of other kinds. A restore that ignored `tenant`, for example, would do more than the client has asked for.
fn takes_only(request: &OperationRequest, kind: &str, names: &[&str]) -> Result<(), String> {
    match given(request).find(|name| !names.contains(name)) {
        Some(name) => Err(format!("{kind} does not take {name}; it takes {}", names.join(", "))),
        None => Ok(()),
    }
}

/// Names of the fields that a request has, without those that every kind takes.
fn given(request: &OperationRequest) -> impl Iterator<Item = &'static str> {
    let fields = [
        ("nodes", !request.nodes.is_empty()),
        ("by", request.by.is_some()),
        ("shard", request.shard.is_some()),
        ("from", request.from.is_some()),
        ("to", request.to.is_some()),
        ("every", request.every.is_some()),
        ("keep", request.keep.is_some()),
        ("backup", request.backup.is_some()),
        ("at", request.at.is_some()),
        ("skip_deletions", !request.skip_deletions.is_empty()),
        ("allow_missing", request.allow_missing),
        ("into", request.into.is_some()),
        ("rules", request.rules.is_some()),
        ("language", request.language.is_some()),
        ("tenant", request.tenant.is_some()),
        ("start_unix_ms", request.start_unix_ms.is_some()),
        ("end_unix_ms", request.end_unix_ms.is_some()),
        ("replace", request.replace),
    ];
    fields.into_iter().filter(|(_, is_given)| *is_given).map(|(name, _)| name)
}

fn duration_ms(field: &str, text: &str) -> Result<u64, String> {
    seconds(text).map(|seconds| (seconds * 1000.0).ceil() as u64).map_err(|reason| format!("{field}: {reason}"))
}

fn time_ms(text: &str) -> Result<u64, String> {
    let time = text.parse::<jiff::Timestamp>().ok().and_then(|time| u64::try_from(time.as_millisecond()).ok());
    time.ok_or_else(|| format!("at: {text:?} is not a time such as 2026-12-01T14:05Z"))
}

pub(super) fn kind(task: &Task) -> OperationKind {
    match task.kind {
        TaskKind::Backup { .. } => OperationKind::Backup,
        TaskKind::Verify { .. } => OperationKind::Verify,
        TaskKind::Restore { .. } => OperationKind::Restore,
        TaskKind::Split { .. } => OperationKind::Split,
        TaskKind::Keep { .. } => OperationKind::Keep,
    }
}

/// Adds the subject and the outcome of a task to the document of its operation.
pub(super) fn describe(document: &mut AdminOperation, Task { kind, outcome }: &Task) {
    match kind {
        TaskKind::Backup { to, .. } => {
            document.directory = Some(to.clone());
            document.backup = outcome.backup.as_ref().map(|(id, _)| id.clone());
            document.copied_bytes = outcome.backup.is_some().then_some(outcome.copied_bytes);
        }
        TaskKind::Verify { from, backup } => {
            document.directory = Some(from.clone());
            document.backup.clone_from(backup);
        }
        TaskKind::Restore { from, backup, at_ms, shards } => {
            document.directory = Some(from.clone());
            document.backup = Some(backup.clone());
            document.at_ms = Some(*at_ms);
            document.shards = Some(u64::from(*shards));
        }
        TaskKind::Keep { tenant, rule } => document.keep_rule = Some(format!("{tenant}/{rule}")),
        TaskKind::Split { shard, cuts } => {
            document.shard = Some(*shard);
            document.shards = Some(cuts.len() as u64 + 1);
            document.new_shards.insert(outcome.new_shards.clone()).sort_unstable();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn request(fields: &str) -> OperationRequest {
        serde_json::from_str(&format!(r#"{{"kind": "backup", {fields}}}"#)).expect("the fields are valid")
    }

    #[test]
    fn times_and_durations_are_read_and_foreign_fields_are_refused() {
        let wish = BackupWish { to: None, every_ms: Some(900_000), keep_ms: Some(0) };
        assert_eq!(backup(request(r#""every": "15m", "keep": "forever""#)), Ok(Wish::Backup(wish)));
        let at = restore(request(r#""from": "/b", "at": "1970-01-01T01:05+01:00""#));
        assert_eq!(
            at,
            Ok(Wish::Restore(RestoreWish { from: "/b".into(), at_ms: Some(300_000), ..RestoreWish::default() }))
        );
        assert_eq!(split(request(r#""shard": 3"#)), Ok(Wish::Split { shard: 3, into: 2 }));
        for (refused, part) in [
            (backup(request(r#""keep": "0""#)), "keep: \"0\" is not a duration"),
            (backup(request(r#""from": "/b""#)), "backup does not take from"),
            (restore(request(r#""from": "/b", "tenant": "a""#)), "restore does not take tenant"),
            (restore(request(r#""from": "/b", "at": "14:05""#)), "is not a time"),
            (split(request(r#""shard": 3, "into": 1"#)), "shard 3 cannot be split into 1"),
        ] {
            assert!(refused.as_ref().is_err_and(|text| text.contains(part)), "{refused:?}");
        }
    }
}
