//! The backup folders beside that of the main plan: the tier's, and those that the cluster has left (ADR 0065).
//!
//! The tier's schedule is the main plan until an operator schedules backups elsewhere. It then stays beside that one,
//! also after a stop, so that a second stop does not end it.

use serde::{Deserialize, Serialize};

use super::backups::{BackupPlan, Backups};
use super::command::Reply;
use super::state::MetaState;
use crate::error::wire_text::Refusal;
use crate::host::level::Level;

/// Former folders that the cluster remembers. Each name has at most 4 KiB.
const FORMER_MAX: usize = 16;

/// Empty below level 4.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Folders {
    /// The plan for the tier's folder, once the main plan has had another one.
    pub tier: Backups,
    /// Oldest first.
    pub(crate) former: Vec<IdleFolder>,
}

/// A folder with backups and without a schedule.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct IdleFolder {
    pub(crate) to: String,
    /// Age at which its backups expire; 0: never.
    pub(crate) keep_ms: u64,
}

/// The two places that may get the logs at a time. The number is an index.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Target {
    Tier,
    Elsewhere,
}

impl Target {
    pub(crate) const ALL: [Self; 2] = [Self::Tier, Self::Elsewhere];
}

impl MetaState {
    /// The main plan, and then the tier's beside it.
    pub(crate) fn backup_plans(&self) -> impl Iterator<Item = &BackupPlan> {
        self.backups.plan.iter().chain(&self.folders.tier.plan)
    }

    /// The plan of a folder, if it has an interval.
    pub fn schedule_of(&self, to: &str) -> Option<&BackupPlan> {
        self.backup_plans().find(|plan| plan.to == to && plan.every_ms > 0)
    }

    pub(crate) fn target_of(&self, to: &str) -> Target {
        if self.tier.folder.as_deref() == Some(to) { Target::Tier } else { Target::Elsewhere }
    }

    /// The directory of a target, if it gets the logs now.
    pub(crate) fn archive_of(&self, target: Target, now_ms: u64) -> Option<&str> {
        let all = [&self.backups, &self.folders.tier];
        all.into_iter().filter_map(|backups| backups.archive(now_ms)).find(|to| self.target_of(to) == target)
    }

    pub(crate) fn idle_folders(&self) -> Vec<IdleFolder> {
        let unscheduled = self.backup_plans().filter(|plan| plan.every_ms == 0);
        self.folders.former.iter().cloned().chain(unscheduled.map(|plan| self.idle_folder(plan))).collect()
    }

    /// An operator who makes no more backups may need the old ones. So only a replaced schedule and the tier go on expiring.
    fn idle_folder(&self, plan: &BackupPlan) -> IdleFolder {
        let expires = plan.every_ms > 0 || self.target_of(&plan.to) == Target::Tier;
        IdleFolder { to: plan.to.clone(), keep_ms: if expires { plan.keep_ms } else { 0 } }
    }

    /// The folders with a plan, if `to` has none.
    pub(crate) fn successors_of(&self, to: &str) -> Vec<String> {
        let has_plan = self.backup_plans().any(|plan| plan.to == to);
        self.backup_plans().filter(|_| !has_plan).map(|plan| plan.to.clone()).collect()
    }

    /// The longest time in which a schedule replaces all its backups, in ms. `None` if some never expire, or without a plan.
    pub(crate) fn backups_turnover_ms(&self) -> Option<u64> {
        self.backup_plans().next()?;
        self.backup_plans().try_fold(0, |longest_ms: u64, plan| {
            let own_ms = plan.keep_ms.saturating_add(plan.every_ms.saturating_mul(2));
            (plan.every_ms > 0 && plan.keep_ms > 0).then_some(longest_ms.max(own_ms))
        })
    }

    /// Names the backups that no schedule replaces, for the receipt of a deletion.
    pub(crate) fn lasting_backups(&self) -> Vec<String> {
        let mut lasting = Vec::new();
        for IdleFolder { to, keep_ms } in self.idle_folders() {
            let end = if keep_ms == 0 { "they do not expire" } else { "the newest one does not expire" };
            lasting.push(format!("backups in {to}, which has no schedule; {end}"));
        }
        let unscheduled = self.tier.folder.iter().filter(|folder| self.schedule_of(folder).is_none());
        lasting.extend(unscheduled.map(|folder| format!("objects in {folder} that old backups there still need")));
        let own = Vec::from_iter(self.backups.directory.iter().chain(&self.folders.tier.directory).map(String::as_str));
        if !own.is_empty() {
            lasting.push(format!("backups outside of {}", own.join(" and ")));
        }
        lasting
    }

    /// The warning for a tier whose folder has no schedule.
    pub fn unscheduled_tier(&self) -> Option<String> {
        let folder = self.tier.folder.as_ref().filter(|to| self.tier.is_enabled && self.schedule_of(to).is_none())?;
        let is_taken = self.level < Level::FOURTH && self.backup_plans().any(|plan| plan.every_ms > 0);
        let first =
            if is_taken { "A second schedule needs feature level 4, so finalise the upgrade. Then run" } else { "Run" };
        Some(format!(
            "The tier's folder has no schedule of backups. A rebuild from it lacks new data, and its old backups keep \
             deleted data. {first} `trine backup create --to {folder} --every 15m --keep 2d`."
        ))
    }

    /// Warns of each schedule that a backup with this interval would end.
    pub(crate) fn backup_warnings(&self, to: &str, every_ms: Option<u64>) -> Vec<String> {
        let mut after = self.clone();
        after.begin_backup(to, (every_ms, None), 0);
        let rest =
            if self.level < Level::FOURTH { "no longer expire" } else { "still expire, except for the newest one" };
        let mut warnings = Vec::new();
        for plan in self.backup_plans().filter(|plan| plan.every_ms > 0 && after.schedule_of(&plan.to).is_none()) {
            let rest = if plan.keep_ms == 0 { "stay" } else { rest };
            warnings.push(format!("This ends the schedule of backups to {}. The backups there {rest}.", plan.to));
            warnings.extend(after.unscheduled_tier());
        }
        warnings
    }

    /// Whether a folder has the plan beside the main one.
    pub(super) fn is_second_folder(&self, to: &str) -> bool {
        self.folders.tier.directory.as_deref() == Some(to)
    }

    /// Takes note of a backup that begins, with the interval and the age that its request has named.
    pub(super) fn begin_backup(&mut self, to: &str, times_ms: (Option<u64>, Option<u64>), at_ms: u64) {
        if self.level < Level::FOURTH {
            return self.backups.begin(to, times_ms, at_ms);
        }
        let (every_ms, keep_ms) = times_ms;
        let displaced =
            self.backups.plan.as_ref().filter(|plan| every_ms.is_some() && plan.every_ms > 0 && plan.to != to);
        let displaced = displaced.map(|plan| self.target_of(&plan.to));
        self.replan(|state| {
            if state.is_second_folder(to) || (displaced.is_some() && state.target_of(to) == Target::Tier) {
                return state.folders.tier.begin(to, times_ms, at_ms);
            }
            if displaced == Some(Target::Tier) {
                state.folders.tier = state.backups.clone();
            }
            state.backups.begin(to, times_ms, at_ms);
        });
        // A single backup beside a schedule can change or end an expiry, and never begins one.
        let expiring = self.folders.former.iter_mut().find(|folder| folder.to == to && folder.keep_ms > 0);
        if let Some((folder, keep_ms)) = expiring.zip(keep_ms) {
            folder.keep_ms = keep_ms;
        }
    }

    /// Ends the main plan. The tier's plan beside it goes on.
    pub(super) fn stop_backups(&mut self) -> Reply {
        if let Some(plan) = self.backups.plan.take() {
            let folder = self.idle_folder(&BackupPlan { every_ms: 0, ..plan });
            self.leave_folder(folder);
        }
        Reply::Done
    }

    pub(super) fn stop_backups_to(&mut self, to: &str) -> Reply {
        if self.level < Level::FOURTH {
            return Reply::Refused(Refusal::NeedsLevel { level: Level::FOURTH.number() });
        }
        if self.is_second_folder(to) {
            self.replan(|state| state.folders.tier = Backups::default());
        }
        if self.backups.plan.as_ref().is_some_and(|plan| plan.to == to) { self.stop_backups() } else { Reply::Done }
    }

    /// Changes the plans, and remembers each folder that loses its plan.
    pub(super) fn replan(&mut self, change: impl FnOnce(&mut Self)) {
        let before = Vec::from_iter(self.backup_plans().map(|plan| self.idle_folder(plan)));
        change(self);
        debug_assert!(
            self.folders.tier.plan.iter().all(|plan| self.target_of(&plan.to) == Target::Tier),
            "only the tier's folder has a second plan"
        );
        let planned = Vec::from_iter(self.backup_plans().map(|plan| plan.to.clone()));
        self.folders.former.retain(|folder| !planned.contains(&folder.to));
        before.into_iter().for_each(|folder| self.leave_folder(folder));
    }

    /// Does nothing for a folder with a plan. A halted folder may belong to the other cluster, so it is left alone, too.
    fn leave_folder(&mut self, IdleFolder { to, keep_ms }: IdleFolder) {
        if self.level < Level::FOURTH
            || self.writers.halted.contains(&to)
            || self.backup_plans().any(|plan| plan.to == to)
        {
            return;
        }
        let former = &mut self.folders.former;
        former.retain(|folder| folder.to != to);
        if former.len() >= FORMER_MAX {
            former.remove(former.iter().position(|folder| folder.keep_ms == 0).unwrap_or(0));
        }
        former.push(IdleFolder { to, keep_ms });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::meta::{
        Export, NewOperation, Outcome, TaskKind, TierChange, WritersChange, decode_export, encode, encode_export,
    };

    fn with_tier(level: Level) -> MetaState {
        let mut meta = MetaState { level, ..MetaState::default() };
        meta.change_tier(TierChange::Enable { folder: "/t".into() });
        meta.begin_backup("/t", (Some(10), Some(90)), 0);
        meta
    }

    /// The folders with plans, and then the former ones.
    fn names(meta: &MetaState) -> String {
        let planned = String::from_iter(meta.backup_plans().map(|plan| plan.to.as_str()));
        format!("{planned} {}", String::from_iter(meta.folders.former.iter().map(|folder| folder.to.as_str())))
    }

    #[test]
    fn a_new_schedule_replaces_only_that_of_the_operator_and_the_table_keeps_its_bytes() {
        let mut meta = with_tier(Level::FOURTH);
        assert_eq!(meta.backup_warnings("/a", Some(5)), [""; 0]);
        for (to, expected) in [("/a", "/a/t "), ("/b", "/b/t /a"), ("/a", "/a/t /b")] {
            meta.begin_backup(to, (Some(5), Some(7)), 1);
            assert_eq!(names(&meta), expected);
        }
        assert_eq!(meta.backups_turnover_ms(), Some(110));
        assert_eq!(Target::ALL.map(|target| meta.archive_of(target, 1)), [Some("/t"), Some("/a")]);
        assert!(encode(&meta.folders).ends_with(b"\x01\x02/t\x01\x02/t\x0a\x5a\x00\x00\x00\x01\x02/b\x07"));
        let export = Export { state: meta.clone(), ..Export::default() };
        assert_eq!(decode_export(&encode_export(&export)).unwrap().state.folders, meta.folders);
    }

    /// The age of expiry of each folder without a schedule.
    fn ages(meta: &MetaState) -> String {
        String::from_iter(meta.idle_folders().iter().map(|folder| format!("{}={}", folder.to, folder.keep_ms)))
    }

    #[test]
    fn stops_keep_the_backups_of_the_operator_and_the_schedule_of_the_tier() {
        let mut meta = with_tier(Level::FOURTH);
        ["/a", "/b"].into_iter().for_each(|to| meta.begin_backup(to, (Some(5), Some(7)), 1));
        for _ in 0..2 {
            meta.stop_backups();
            assert_eq!((ages(&meta).as_str(), meta.due_backup(100)), ("/a=7/b=0", Some("/t")));
        }
        meta.stop_backups_to("/t");
        assert_eq!((ages(&meta).as_str(), meta.due_backup(100)), ("/a=7/b=0/t=90", None));
        let mut alone = with_tier(Level::FOURTH);
        alone.stop_backups();
        assert_eq!(ages(&alone), "/t=90");
    }

    #[test]
    fn a_single_backup_can_end_an_expiry_and_begins_none() {
        let mut meta = MetaState { level: Level::FOURTH, ..MetaState::default() };
        for (to, every_ms, keep_ms, expected) in [
            ("/a", None, 7, "/a=0"),
            ("/b", Some(5), 7, "/a=0"),
            ("/a", None, 7, "/a=0"),
            ("/c", Some(5), 7, "/a=0/b=7"),
            ("/b", None, 0, "/a=0/b=0"),
        ] {
            meta.begin_backup(to, (every_ms, Some(keep_ms)), 1);
            assert_eq!(ages(&meta), expected);
        }
    }

    #[test]
    fn level_3_has_one_schedule_and_says_so() {
        let mut meta = with_tier(Level::THIRD);
        let warnings = meta.backup_warnings("/a", Some(5)).concat();
        assert!(warnings.contains("no longer expire") && warnings.contains("level 4"), "{warnings}");
        meta.begin_backup("/a", (Some(5), None), 1);
        assert_eq!(meta.folders, Folders::default());
        assert!(meta.lasting_backups()[0].starts_with("objects in /t"), "{:?}", meta.lasting_backups());
        meta.level = Level::FOURTH;
        meta.begin_backup("/t", (Some(5), None), 1);
        assert_eq!((names(&meta).as_str(), meta.unscheduled_tier()), ("/a/t ", None));
    }

    #[test]
    fn the_schedule_of_the_tier_begins_beside_another_and_moves_with_its_folder() {
        let mut meta = MetaState { level: Level::FOURTH, ..MetaState::default() };
        meta.begin_backup("/a", (Some(5), None), 1);
        meta.change_tier(TierChange::Enable { folder: "/t".into() });
        for (mut meta, expected) in [(meta, "/a/u /t"), (with_tier(Level::FOURTH), "/u /t")] {
            meta.begin_backup("/t", (None, Some(77)), 1);
            meta.change_tier(TierChange::Enable { folder: "/u".into() });
            assert_eq!((names(&meta).as_str(), meta.schedule_of("/u").unwrap().keep_ms), (expected, 77));
        }
    }

    #[test]
    fn two_due_schedules_take_turns_and_fail_apart() {
        let mut meta = with_tier(Level::FOURTH);
        meta.begin_backup("/a", (Some(5), None), 1);
        for (now_ms, to) in [(100, "/t"), (200, "/a"), (300, "/t"), (400, "/a")] {
            assert_eq!(meta.due_backup(now_ms), Some(to));
            let kind = TaskKind::Backup { to: to.into(), every_ms: None, keep_ms: None };
            meta.start_operation(NewOperation::automatic(kind.into(), now_ms)).unwrap();
            let problems = Vec::from_iter((to == "/t").then(|| "full".to_owned()));
            meta.end_task(&format!("op-{}", now_ms / 100), now_ms, Outcome { problems, ..Outcome::default() });
            assert_eq!((meta.backups.has_failed, meta.folders.tier.has_failed), (false, true));
        }
    }

    #[test]
    fn former_folders_are_bounded_and_never_halted_ones() {
        let mut meta = with_tier(Level::FOURTH);
        ["/a", "/b"].into_iter().for_each(|to| meta.begin_backup(to, (Some(5), None), 1));
        for folder in ["/a", "/b"] {
            meta.change_writers(WritersChange::Halt { folder: folder.into(), history: 0 });
        }
        meta.begin_backup("/c", (Some(5), None), 1);
        assert_eq!(names(&meta), "/c/t ");
        (0..40).for_each(|n| meta.begin_backup(&format!("/{n}"), (Some(5), Some(0)), 1));
        assert_eq!((meta.folders.former.len(), meta.folders.former[0].to.as_str()), (FORMER_MAX, "/c"));
    }
}
