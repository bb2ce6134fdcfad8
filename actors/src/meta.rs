//! The metadata group: nodes, slots, shards and their replicas. Raft is the truth, gossip a hint.
mod apply;
mod backfill;
mod backups;
mod command;
mod demotion;
mod described;
mod election;
mod envelope;
mod error;
mod export;
mod folders;
mod line_deletes;
mod logins;
mod machine;
mod operations;
mod origins;
mod replace;
mod restore;
mod rewind;
mod rights;
mod rules;
mod savings;
mod scale_in;
mod settings;
mod splits;
mod spread;
mod state;
mod stops;
mod tasks;
mod tenant_deletions;
mod tier;
mod tokens;
mod views;
mod writers;
mod zones;

pub use backfill::Backfill;
pub use backups::{BackupPlan, Backups};
pub use command::{Command, Reply};
pub(crate) use demotion::LEAD_MS;
pub use demotion::{DemotionRecord, DemotionTable};
pub use election::{Claim, Elected, Elections};
pub use envelope::{CommandError, decode, encode};
pub use error::Error;
pub(crate) use export::{
    Export, SPARE_FILE, decode_export, encode_export, mend_export, read_export, read_spare, write_export, write_spare,
};
pub use folders::Folders;
pub(crate) use folders::{IdleFolder, Target};
pub use line_deletes::{LineDelete, LineDeleteChange, LineDeleteState, LineDeletes};
pub use logins::{LoginChange, LoginRecord, Logins};
pub use machine::MetaMachine;
pub use operations::{
    Balance, MoveRecord, MoveState, NewOperation, NodeOptions, Operation, OperationState, Steering, Why, Work,
};
pub use origins::{Aside, Origin, Recovery, Source};
pub use restore::{NewRestore, RestoreRoute, Restored};
pub use rights::{AccessChange, GrantRecord, Rights};
pub use rules::{StoredGroup, StoredGroups};
pub use savings::SavingsTable;
pub(crate) use settings::log_policy;
pub use settings::{
    ChangeRecord, ChangeState, DocumentError, ImportError, ImportedLimits, LimitsSource, NewValues, Row, Setting,
    SettingError, SettingValue, SettingsChange, SettingsRows, SettingsTable, hours_of, import_limits,
};
pub use splits::{DoneSplit, Splits, even_cuts};
pub use spread::{SpreadRecord, StreamPlaces};
pub use state::{GoneNode, LeavingReplica, MetaState, NodeRecord, ReplicaRecord, ShardRecord};
pub use stops::{StopPermit, Stops};
pub use tasks::{Outcome, Task, TaskKind};
pub use tenant_deletions::{TenantChange, TenantDeletion, TenantDeletions, TenantState};
pub use tier::{SweepOutcome, Tier, TierChange};
pub use tokens::{Rotation, TokenRecord, TokenValue, Tokens};
pub use views::{SavedView, SavedViews};
pub(crate) use writers::Ticket;
pub use writers::{Writers, WritersChange};

/// Shard number that stands for the metadata group in statuses.
pub const META_SHARD: u32 = u32::MAX;
