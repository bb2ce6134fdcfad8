//! Operations that move no replicas: backups, their verification, restores, splits and the passes of keep rules.

use serde::{Deserialize, Serialize};

use super::command::Reply;
use super::operations::{OperationState, Work};
use super::state::MetaState;
use crate::error::wire_text::Refusal;
use crate::host::level::Level;

/// Problems that an ended task keeps, and their longest text.
const PROBLEMS_MAX: usize = 16;
const PROBLEM_BYTES_MAX: usize = 1024;
/// Longest path of a backup directory.
const PATH_BYTES_MAX: usize = 4096;

/// An operation of one of these kinds, and its result once it has ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Task {
    pub kind: TaskKind,
    pub outcome: Outcome,
}

/// Directories are absolute paths that all nodes share, or from level 3 on URLs of buckets. Times are Unix ms.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TaskKind {
    /// `every_ms` and `keep_ms` change the plan of backups, if they are given.
    Backup { to: String, every_ms: Option<u64>, keep_ms: Option<u64> },
    /// Reads one backup back, or the whole directory.
    Verify { from: String, backup: Option<String> },
    /// `backup` is the last one at or before `at_ms`.
    Restore { from: String, backup: String, at_ms: u64, shards: u32 },
    /// `cuts` has the first slot of each new shard.
    Split { shard: u32, cuts: Vec<u16> },
    /// The pass of a new keep rule over the stored traces. From level 3 on.
    Keep { tenant: String, rule: String },
}

/// Result of a task.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outcome {
    /// Id and time of the backup that was made. A restore of a time behind the newest backup begins with that backup here.
    pub backup: Option<(String, u64)>,
    /// Size of the backup, or of all that was read back or restored.
    pub bytes: u64,
    /// Bytes of blocks that the directory did not have before.
    pub copied_bytes: u64,
    /// Shards that a split has made so far.
    pub new_shards: Vec<u32>,
    /// Reasons of a failure. A restore begins with the blocks that it may lack, and keeps them after a success.
    pub problems: Vec<String>,
}

impl TaskKind {
    /// Word of the kind in the API.
    pub fn word(&self) -> &'static str {
        match self {
            Self::Backup { .. } => "backup",
            Self::Verify { .. } => "verify",
            Self::Restore { .. } => "restore",
            Self::Split { .. } => "split",
            Self::Keep { .. } => "keep",
        }
    }

    /// Whether a repeated request may be meant. The slots of a split and the backup of a restore depend on its time.
    pub(super) fn is_like(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Split { shard, .. }, Self::Split { shard: other, .. }) => shard == other,
            (Self::Restore { from, .. }, Self::Restore { from: other, .. }) => from == other,
            _ => self == other,
        }
    }
}

impl From<TaskKind> for Work {
    fn from(kind: TaskKind) -> Self {
        Self::Task(Box::new(Task { kind, outcome: Outcome::default() }))
    }
}

impl Work {
    pub fn task(&self) -> Option<&Task> {
        if let Self::Task(task) = self { Some(task) } else { None }
    }
}

impl MetaState {
    /// Open tasks with the ids of their operations.
    pub fn open_tasks(&self) -> impl Iterator<Item = (&str, &TaskKind)> {
        self.balance.open.iter().filter_map(|operation| Some((&*operation.id, &operation.work.task()?.kind)))
    }

    /// Id of the restore that is filling the cluster.
    pub fn open_restore(&self) -> Option<&str> {
        self.open_tasks().find(|(_, kind)| matches!(kind, TaskKind::Restore { .. })).map(|(id, _)| id)
    }

    /// The directory of the scheduled backup that is due. A backup that only lacks a lost block is not tried again early.
    pub(crate) fn due_backup(&self, now_ms: u64) -> Option<&str> {
        let mut due = Vec::new();
        for (backups, is_second) in [(&self.backups, false), (&self.folders.tier, true)] {
            let Some(plan) = backups.plan.as_ref().filter(|_| backups.due(now_ms).is_some()) else { continue };
            let mut tasks = self.balance.past.iter().filter_map(|operation| operation.work.task());
            let last = tasks.rfind(
                |task| matches!(&task.kind, TaskKind::Backup { to, .. } if self.is_second_folder(to) == is_second),
            );
            let is_early = now_ms < plan.began_ms.saturating_add(plan.every_ms) && !backups.is_ahead(now_ms);
            if !is_early || last.is_none_or(|task| task.outcome.bytes == 0) {
                due.push(plan);
            }
        }
        // One backup runs at a time, and a schedule that is always due must not starve the other. A time in the future is wrong.
        due.into_iter().min_by_key(|plan| (plan.began_ms <= now_ms, plan.began_ms)).map(|plan| plan.to.as_str())
    }

    /// The last restore, unless it has ended long ago.
    pub(crate) fn last_restore(&self) -> Option<&Task> {
        let mut tasks =
            self.balance.past.iter().chain(&self.balance.open).filter_map(|operation| operation.work.task());
        tasks.rfind(|task| matches!(task.kind, TaskKind::Restore { .. }))
    }

    pub(super) fn check_task(&self, new: &TaskKind) -> Result<(), Refusal> {
        let excludes = |open: &TaskKind| match (open, new) {
            (TaskKind::Split { shard, .. }, TaskKind::Split { shard: other, .. }) => shard == other,
            (TaskKind::Keep { .. }, _) => false,
            (TaskKind::Restore { .. }, _) | (_, TaskKind::Restore { .. }) => true,
            _ => open.word() == new.word(),
        };
        if let Some((id, open)) = self.open_tasks().find(|(_, open)| excludes(open)) {
            return Err(Refusal::OperationRuns { id: id.to_owned(), kind: open.word().to_owned() });
        }
        match new {
            TaskKind::Split { shard, cuts } => self.check_split(*shard, cuts),
            TaskKind::Keep { .. } => {
                (self.level >= Level::THIRD).then_some(()).ok_or(Refusal::NeedsLevel { level: Level::THIRD.number() })
            }
            TaskKind::Backup { to: path, .. }
            | TaskKind::Verify { from: path, .. }
            | TaskKind::Restore { from: path, .. } => {
                let (what, bytes) = ("a directory".to_owned(), path.len());
                let fits = (1..=PATH_BYTES_MAX).contains(&bytes);
                fits.then_some(()).ok_or(Refusal::NameBytes { what, bytes, bytes_max: PATH_BYTES_MAX })
            }
        }
    }

    /// Adds blocks that a restore goes on without. A repeated request changes nothing.
    pub(super) fn note_missing(&mut self, id: &str, mut blocks: Vec<String>) -> Reply {
        if self.level < Level::THIRD {
            return Reply::Refused(Refusal::NeedsLevel { level: Level::THIRD.number() });
        }
        shorten(&mut blocks);
        let open = self.balance.open.iter_mut().find(|operation| operation.id == id);
        if let Some(Work::Task(task)) = open.map(|operation| &mut operation.work) {
            blocks.retain(|block| !task.outcome.problems.contains(block));
            task.outcome.problems.append(&mut blocks);
            task.outcome.problems.truncate(PROBLEMS_MAX);
        }
        Reply::Done
    }

    /// Ends a task. A repeated request changes nothing.
    pub(super) fn end_task(&mut self, id: &str, at_ms: u64, mut outcome: Outcome) -> Reply {
        let Some(at) = self.balance.open.iter().position(|operation| operation.id == id) else { return Reply::Done };
        let Work::Task(task) = &mut self.balance.open[at].work else { return Reply::Done };
        let state = if outcome.problems.is_empty() { OperationState::Done } else { OperationState::Failed };
        // Only level 3 begins a task with an outcome.
        outcome.problems.append(&mut task.outcome.problems);
        outcome.backup = outcome.backup.or(task.outcome.backup.take());
        outcome.problems.truncate(PROBLEMS_MAX);
        shorten(&mut outcome.problems);
        if let TaskKind::Backup { to, .. } = &task.kind {
            let is_second = self.folders.tier.directory.as_ref() == Some(to);
            let backups = if is_second { &mut self.folders.tier } else { &mut self.backups };
            backups.note(&outcome);
        }
        task.outcome = outcome;
        self.balance.close(at, state, at_ms);
        Reply::Done
    }
}

fn shorten(problems: &mut [String]) {
    for problem in problems {
        problem.truncate(problem.floor_char_boundary(PROBLEM_BYTES_MAX));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::meta::NewOperation;

    /// Runs a task that ends with a problem.
    fn ended(kind: TaskKind, outcome: Outcome) -> MetaState {
        let mut meta = MetaState { level: Level::THIRD, ..MetaState::default() };
        meta.start_operation(NewOperation::automatic(kind.into(), 0)).unwrap();
        assert_eq!(meta.end_task("op-1", 1, Outcome { problems: vec!["a block".into()], ..outcome }), Reply::Done);
        meta
    }

    #[test]
    fn passes_of_keep_rules_have_their_format_need_level_3_and_run_side_by_side() {
        let pass = |rule: &str| TaskKind::Keep { tenant: "t".into(), rule: rule.into() };
        assert!(crate::meta::encode(&pass("a")).ends_with(b"\x04\x01t\x01a"));
        for (level, is_taken) in [(Level::SECOND, false), (Level::THIRD, true)] {
            let mut meta = MetaState { level, ..MetaState::default() };
            for rule in ["a", "b"] {
                assert_eq!(meta.start_operation(NewOperation::automatic(pass(rule).into(), 0)).is_ok(), is_taken);
            }
        }
    }

    #[test]
    fn noted_blocks_fail_no_restore_and_stay_in_its_outcome() {
        let kind = TaskKind::Restore { from: "/b".into(), backup: "b".into(), at_ms: 0, shards: 1 };
        assert_eq!(ended(kind.clone(), Outcome::default()).balance.past[0].state, OperationState::Failed);

        let mut meta = MetaState { level: Level::THIRD, ..MetaState::default() };
        meta.start_operation(NewOperation::automatic(kind.into(), 0)).unwrap();
        for _ in 0..2 {
            assert_eq!(meta.note_missing("op-1", vec!["a block".into()]), Reply::Done);
        }
        assert_eq!(meta.end_task("op-1", 1, Outcome::default()), Reply::Done);
        assert_eq!(meta.balance.past[0].state, OperationState::Done);
        assert_eq!(meta.last_restore().unwrap().outcome.problems, ["a block"]);
    }

    #[test]
    fn noted_blocks_need_level_3_and_are_bounded_while_the_restore_runs() {
        let kind = TaskKind::Restore { from: "/b".into(), backup: "b".into(), at_ms: 0, shards: 1 };
        let mut meta = MetaState { level: Level::SECOND, ..MetaState::default() };
        meta.start_operation(NewOperation::automatic(kind.into(), 0)).unwrap();
        let blocks: Vec<String> = (0..20).map(|block| format!("{block:02}{}", "x".repeat(2000))).collect();
        assert_eq!(meta.note_missing("op-1", blocks.clone()), Reply::Refused(Refusal::NeedsLevel { level: 3 }));
        assert!(meta.last_restore().unwrap().outcome.problems.is_empty());

        meta.level = Level::THIRD;
        assert_eq!(meta.note_missing("op-1", blocks), Reply::Done);
        let lengths: Vec<usize> = meta.last_restore().unwrap().outcome.problems.iter().map(String::len).collect();
        assert_eq!(lengths, [PROBLEM_BYTES_MAX; PROBLEMS_MAX]);
    }

    #[test]
    fn a_backup_without_a_lost_block_waits_for_its_interval() {
        let kind = TaskKind::Backup { to: "/b".into(), every_ms: Some(900_000), keep_ms: None };
        for (bytes, early) in [(0, Some("/b")), (1, None)] {
            let meta = ended(kind.clone(), Outcome { bytes, ..Outcome::default() });
            assert_eq!((meta.due_backup(300_000), meta.due_backup(900_000)), (early, Some("/b")));
        }
    }
}
