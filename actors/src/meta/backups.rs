//! The plan of backups. The catalogue is in the backup directory, because an empty cluster must be able to read it.

use serde::{Deserialize, Serialize};

use super::tasks::Outcome;

const HOUR_MS: u64 = 3_600_000;
/// Age at which scheduled backups expire, unless the operator names another one.
const KEEP_MS_DEFAULT: u64 = 7 * 24 * HOUR_MS;
/// Time after a backup without a schedule for which the logs are archived: a daily job finds them whole.
const ARCHIVE_MS: u64 = 25 * HOUR_MS;
/// Longest pause after a scheduled backup has failed.
const RETRY_MS: u64 = 300_000;
/// A stored time so far in the future comes from a wrong clock.
const AHEAD_MS: u64 = 30_000;

/// Times are Unix ms.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Backups {
    /// Directory of the last backup that was asked for.
    pub directory: Option<String>,
    pub plan: Option<BackupPlan>,
    /// Id and time of the last backup that succeeded.
    pub last: Option<(String, u64)>,
    /// Whether a later one has failed.
    pub has_failed: bool,
}

/// The directory that gets the logs between backups, and perhaps a backup at fixed intervals.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupPlan {
    pub to: String,
    /// 0: no schedule.
    pub every_ms: u64,
    /// Age at which backups expire; 0: never. The newest one always stays.
    pub keep_ms: u64,
    /// Time at which the last backup into this directory began.
    pub began_ms: u64,
}

impl Backups {
    /// Takes note of a backup that begins. One into another directory leaves a schedule alone, unless it has a schedule itself.
    pub(super) fn begin(&mut self, to: &str, (every_ms, keep_ms): (Option<u64>, Option<u64>), at_ms: u64) {
        if every_ms.is_none() && self.plan.as_ref().is_some_and(|plan| plan.to != to && plan.every_ms > 0) {
            return;
        }
        let before = self.plan.take().filter(|plan| plan.to == to);
        let every_ms = every_ms.or(before.as_ref().map(|plan| plan.every_ms)).unwrap_or(0);
        let kept_ms = before.filter(|plan| plan.every_ms > 0 || plan.keep_ms > 0).map(|plan| plan.keep_ms);
        let keep_ms = keep_ms.or(kept_ms).unwrap_or(if every_ms > 0 { KEEP_MS_DEFAULT } else { 0 });
        self.directory = Some(to.to_owned());
        self.plan = Some(BackupPlan { to: to.to_owned(), every_ms, keep_ms, began_ms: at_ms });
    }

    pub(super) fn note(&mut self, outcome: &Outcome) {
        self.has_failed = !outcome.problems.is_empty();
        self.last = outcome.backup.clone().or(self.last.take());
    }

    /// The directory that the logs go to now.
    pub fn archive(&self, now_ms: u64) -> Option<&str> {
        let plan = self.plan.as_ref()?;
        (plan.every_ms > 0 || now_ms < plan.began_ms.saturating_add(ARCHIVE_MS)).then_some(&plan.to)
    }

    /// Whether a time lies in the future. The next backup replaces it, so that one is due at once.
    pub(super) fn is_ahead(&self, now_ms: u64) -> bool {
        let last_ms = self.last.as_ref().filter(|_| !self.has_failed).map(|(_, time_ms)| *time_ms);
        last_ms.max(self.plan.as_ref().map(|plan| plan.began_ms)) > Some(now_ms.saturating_add(AHEAD_MS))
    }

    /// The directory of the scheduled backup that is due.
    pub fn due(&self, now_ms: u64) -> Option<&str> {
        let plan = self.plan.as_ref().filter(|plan| plan.every_ms > 0)?;
        let pause_ms = if self.has_failed { plan.every_ms.min(RETRY_MS) } else { plan.every_ms };
        (now_ms >= plan.began_ms.saturating_add(pause_ms) || self.is_ahead(now_ms)).then_some(&plan.to)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_in_the_future_makes_one_backup_due() {
        let mut backups = Backups::default();
        backups.begin("/a", (Some(HOUR_MS), None), 9 * HOUR_MS);
        assert_eq!(backups.due(1_000), Some("/a"));
        backups.begin("/a", (None, None), 1_000);
        assert_eq!(backups.due(2_000), None);
        backups.note(&Outcome { backup: Some(("b".into(), 9 * HOUR_MS)), ..Outcome::default() });
        assert_eq!(backups.due(2_000), Some("/a"));
        backups.note(&Outcome { problems: vec!["full".into()], ..Outcome::default() });
        assert_eq!(backups.due(2_000), None);
    }

    #[test]
    fn a_schedule_outlives_single_backups_and_only_it_expires_backups_by_itself() {
        let mut backups = Backups::default();
        backups.begin("/a", (None, None), 1_000);
        assert_eq!((backups.due(u64::MAX), backups.plan.as_ref().unwrap().keep_ms), (None, 0));
        assert_eq!((backups.archive(1_000 + 24 * HOUR_MS), backups.archive(26 * HOUR_MS)), (Some("/a"), None));
        backups.begin("/a", (Some(HOUR_MS), None), 2_000);
        backups.begin("/b", (None, None), 3_000);
        backups.begin("/a", (None, None), 4_000);
        let plan = BackupPlan { to: "/a".into(), every_ms: HOUR_MS, keep_ms: KEEP_MS_DEFAULT, began_ms: 4_000 };
        assert_eq!(backups.plan, Some(plan));
        assert_eq!((backups.due(HOUR_MS), backups.due(4_000 + HOUR_MS)), (None, Some("/a")));
        backups.note(&Outcome { problems: vec!["full".into()], ..Outcome::default() });
        assert_eq!(backups.due(4_000 + RETRY_MS), Some("/a"));
    }
}
