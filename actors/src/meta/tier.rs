//! The cluster's folder in a bucket, and the rounds of its sweeps. The shards' logs say which objects are live.

use std::collections::{BTreeSet, VecDeque};

use serde::{Deserialize, Serialize};
use trine_store::model::Signal;
use trine_store::shard::CompactionPolicy;

use super::backups::Backups;
use super::command::Reply;
use super::settings::Setting;
use super::state::MetaState;
use super::tasks::TaskKind;
use crate::error::wire_text::Refusal;
use crate::host::level::Level;

/// The schedule of backups that a new tier begins.
const BACKUP_EVERY_MS: u64 = 15 * 60_000;
const BACKUP_KEEP_MS: u64 = 48 * 3_600_000;
/// Each sweep removes the older records from the bucket, so few of them are still there.
const RECORDS_MAX: usize = 64;

/// Times are Unix ms.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tier {
    /// URL or path. After the tier is disabled, it stays until the last object is deleted.
    pub folder: Option<String>,
    pub is_enabled: bool,
    /// A record or folder that shows another cluster with this id. Uploads, evictions and deletions wait for an operator.
    pub halted_by: Option<String>,
    /// Number of the sweeps that have begun.
    pub round: u64,
    /// Names of this cluster's latest records in `sweeps/`.
    pub records: VecDeque<String>,
    /// Start of the last sweep; 0 makes the next one due.
    pub began_ms: u64,
    pub last_sweep: Option<SweepOutcome>,
    /// Other folders whose objects this cluster may still need. Each has its pin.
    pub pinned: BTreeSet<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SweepOutcome {
    pub round: u64,
    pub at_ms: u64,
    /// Objects that the folder has after the sweep.
    pub objects: u64,
    pub bytes: u64,
    /// Their part that a later sweep deletes.
    pub unused_bytes: u64,
    pub deleted: u64,
    /// Objects that a replica names and the bucket lacks.
    pub missing: u64,
    /// Reason why the sweep ended early.
    pub problem: Option<String>,
}

/// Variants are added at the end only, because their number is on disk.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TierChange {
    /// A folder that the tier had before becomes a pinned one.
    Enable {
        folder: String,
    },
    Disable,
    /// Does nothing while a backup runs, or unless the round is the next one.
    BeginSweep {
        round: u64,
        nonce: u64,
        at_ms: u64,
    },
    /// Halts the tier unless it knows all of these records.
    CheckRecords {
        records: Vec<String>,
    },
    /// The pins in the `released` folders are removed.
    EndSweep {
        outcome: SweepOutcome,
        released: Vec<String>,
    },
    /// `round` is the highest one of the other cluster.
    Resume {
        round: u64,
    },
}

impl Tier {
    /// The folder, while blocks may be uploaded and evicted.
    pub fn active_folder(&self) -> Option<&str> {
        self.folder.as_deref().filter(|_| self.is_enabled && self.halted_by.is_none())
    }

    pub(crate) fn record(round: u64, nonce: u64) -> String {
        format!("{round}-{nonce:016x}")
    }

    /// Returns `None` for a name that is no record.
    pub(crate) fn round_of(record: &str) -> Option<u64> {
        record.split_once('-').filter(|(_, nonce)| nonce.len() == 16)?.0.parse().ok()
    }

    pub(crate) fn apply(&mut self, change: TierChange, is_backing_up: bool) {
        match change {
            TierChange::Enable { folder } => {
                self.pinned.extend(self.folder.take());
                self.pinned.remove(&folder);
                (self.folder, self.is_enabled) = (Some(folder), true);
            }
            TierChange::Disable => self.is_enabled = false,
            TierChange::BeginSweep { round, .. } if is_backing_up || self.round.checked_add(1) != Some(round) => {}
            TierChange::BeginSweep { round, nonce, at_ms } => {
                (self.round, self.began_ms) = (round, at_ms);
                self.records.push_back(Self::record(round, nonce));
                if self.records.len() > RECORDS_MAX {
                    self.records.pop_front();
                }
            }
            TierChange::CheckRecords { records } => {
                let foreign = records.into_iter().find(|record| !self.records.contains(record));
                if foreign.is_some() && self.halted_by.is_none() {
                    // The record of the next sweep halts the other cluster, too.
                    (self.halted_by, self.began_ms) = (foreign, 0);
                }
            }
            TierChange::EndSweep { outcome, .. } if outcome.round != self.round => {}
            TierChange::EndSweep { outcome, released } => {
                self.pinned.retain(|folder| !released.contains(folder));
                if !self.is_enabled && self.pinned.is_empty() && outcome.problem.is_none() && outcome.objects == 0 {
                    self.folder = None;
                }
                self.last_sweep = Some(outcome);
            }
            TierChange::Resume { round } => {
                (self.halted_by, self.round, self.began_ms) = (None, self.round.max(round), 0)
            }
        }
    }
}

impl MetaState {
    /// The cluster's value of a setting that is a number.
    pub fn setting(&self, setting: Setting) -> u64 {
        let own = self.settings.as_ref().and_then(|table| table.rows.cluster.get(&setting)?.number());
        own.unwrap_or_else(|| {
            if setting.is_off_after_upgrade() && !self.has_new_defaults { 0 } else { setting.first_value() }
        })
    }

    /// Age up to which blocks stay on the disks, in ms.
    pub(crate) fn local_ms(&self, signal: Signal) -> u64 {
        self.setting(Setting::TIER[signal as usize - 1])
    }

    /// A node's policy without the windows whose first blocks would be evicted before their merge.
    pub(crate) fn compaction_policy(&self, policy: &CompactionPolicy, signal: Signal) -> CompactionPolicy {
        let mut policy = policy.clone();
        policy.windows_ms.retain(|window_ms| !self.tier.is_enabled || *window_ms <= self.local_ms(signal));
        policy
    }

    pub(crate) fn is_backing_up(&self) -> bool {
        self.open_tasks().any(|(_, kind)| matches!(kind, TaskKind::Backup { .. }))
    }

    pub(super) fn change_tier(&mut self, change: TierChange) -> Reply {
        if self.level < Level::THIRD {
            return Reply::Refused(Refusal::NeedsLevel { level: Level::THIRD.number() });
        }
        let before = self.tier.folder.clone();
        let was_enabled = self.tier.is_enabled;
        let times_ms = before.as_ref().and_then(|to| self.schedule_of(to)).map(|plan| (plan.every_ms, plan.keep_ms));
        self.tier.apply(change, self.is_backing_up());
        if self.tier.folder != before {
            self.replan(|state| state.folders.tier = Backups::default());
        }
        let has_begun = self.tier.is_enabled && (!was_enabled || self.tier.folder != before);
        if let Some(folder) = self.tier.folder.clone().filter(|_| has_begun) {
            self.schedule_backups(&folder, before.as_deref(), times_ms.unwrap_or((BACKUP_EVERY_MS, BACKUP_KEEP_MS)));
        }
        Reply::Done
    }

    /// A schedule of the operator stays. One into the folder `before` moves with the tier.
    fn schedule_backups(&mut self, folder: &str, before: Option<&str>, (every_ms, keep_ms): (u64, u64)) {
        let times_ms = (Some(every_ms), Some(keep_ms));
        if self.backups.plan.as_ref().is_none_or(|plan| plan.every_ms == 0 || before == Some(plan.to.as_str()))
            && !self.is_second_folder(folder)
        {
            self.replan(|state| state.backups.begin(folder, times_ms, 0));
        } else if self.level >= Level::FOURTH && self.schedule_of(folder).is_none() {
            self.begin_backup(folder, times_ms, 0);
        }
    }
}
