//! Documents of `/admin/v1/operations`.
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::backups::AdminLaterDeletion;

/// Purpose of an operation.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum OperationKind {
    /// Gives each node its share of data, load and leaders.
    #[default]
    Rebalance,
    /// Moves all replicas away from nodes.
    Drain,
    /// Moves all replicas of one node to another one.
    Replace,
    /// Moves one replica.
    Move,
    /// Makes the replicas of dead nodes elsewhere, and separates those that share a zone.
    Repair,
    /// Evaluates the recording rules of a file over a past time, and stores the results that are missing.
    Backfill,
    /// Copies one consistent cut of all shards into a directory that all nodes share.
    Backup,
    /// Reads backups back and checks every byte.
    Verify,
    /// Fills an empty cluster from a backup.
    Restore,
    /// Divides the slots of a shard among it and new shards.
    Split,
    /// Copies the stored traces that a new keep rule matches. It begins by itself.
    Keep,
}

/// Request for an operation, or for its plan.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct OperationRequest {
    pub kind: OperationKind,
    /// Only plan the operation, and change nothing.
    #[serde(default)]
    pub dry_run: bool,
    /// Id for the new operation. It makes a repeated request harmless.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub id: Option<String>,
    /// Names of the nodes to drain, or of the one to replace.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub nodes: Vec<String>,
    /// Name of the node that replaces another one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub by: Option<String>,
    /// Shard to split, or of the replica to move.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shard: Option<u32>,
    /// Node that gives the replica away. For `verify` and `restore`: the backup directory.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<String>,
    /// Node that gets the replica. For `backup`: the directory [default: that of the last backup].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to: Option<String>,
    /// Interval between scheduled backups, such as `15m` [default: the schedule stays as it is].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub every: Option<String>,
    /// Age at which backups expire, such as `30d`, or `forever` [default: `7d` for a new schedule].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keep: Option<String>,
    /// Id or time of the backup to verify [default: all].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup: Option<String>,
    /// Time to restore, in RFC 3339 with or without seconds [default: the newest archived time].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub at: Option<String>,
    /// Ids of later deletions that a restore is not to repeat, or `all`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub skip_deletions: Vec<String>,
    /// Restore without the blocks that are damaged in the backup. `problems` names them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub allow_missing: bool,
    /// Number of shards that a split makes of one [default: 2].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub into: Option<u32>,
    /// Greatest rate at which a node copies, in bytes per second [default: the setting `balance.rate`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bytes_per_s: Option<u64>,
    /// Rule file whose recording rules are evaluated over a past time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rules: Option<String>,
    /// Language of the rule file: `promql` or `logql` [default: `promql`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub language: Option<String>,
    /// Tenant of the rules [default: the tenant of requests that name none].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tenant: Option<String>,
    /// First evaluation time of the rules, in Unix ms.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub start_unix_ms: Option<i64>,
    /// Last evaluation time of the rules, in Unix ms [default: now].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub end_unix_ms: Option<i64>,
    /// Delete the stored results of the rules first. Otherwise they stay.
    #[serde(default)]
    pub replace: bool,
    /// For `move` and `replace`: accept that a zone gets one more replica of a shard.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub force: bool,
    /// Generation that a dry run has shown. The request is refused if replicas have moved since.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub generation: Option<u64>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum AdminOperationState {
    /// Result of a dry run.
    #[default]
    Planned,
    Running,
    /// No new copy begins. Copies that have begun go on.
    Paused,
    Done,
    Cancelled,
    /// The operation has ended without its result. `problems` has the reasons.
    Failed,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum AdminMoveState {
    #[default]
    Planned,
    Copying,
    Done,
    /// The operation was cancelled before the copy was complete.
    Cancelled,
}

/// Move of one replica.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AdminMove {
    pub shard: u32,
    pub from: String,
    pub to: String,
    pub bytes: u64,
    pub state: AdminMoveState,
    /// Reason for the move.
    pub why: String,
}

/// Share of a node before and after an operation.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AdminShare {
    pub name: String,
    pub bytes: u64,
    pub bytes_after: u64,
    pub replicas: u64,
    pub replicas_after: u64,
    pub leaders: u64,
    pub leaders_after: u64,
}

/// An operation with its progress.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AdminOperation {
    /// Null for a dry run.
    #[schema(required)]
    pub id: Option<String>,
    pub kind: OperationKind,
    /// Nodes that are drained or replaced.
    pub nodes: Vec<String>,
    pub state: AdminOperationState,
    /// Whether the operation has begun by itself.
    pub automatic: bool,
    pub began_unix_ms: u64,
    /// Null while the operation is open.
    #[schema(required)]
    pub ended_unix_ms: Option<u64>,
    /// Generation of the layout. It rises with every change of a shard's replicas.
    pub generation: u64,
    /// Bytes of all moves, or of the files to copy or check.
    pub bytes: u64,
    pub bytes_done: u64,
    /// Fewest bytes that have to be copied to come to the new layout.
    pub bytes_least: u64,
    /// Rate of the last seconds, of all nodes together.
    pub bytes_per_s: u64,
    /// Estimate of the remaining time, in seconds; null if nothing is being copied.
    #[schema(required)]
    pub eta_s: Option<u64>,
    /// Replicas that cannot move, blocks that a restore lacks, and the reasons of a failure.
    pub problems: Vec<String>,
    /// Moves, the latest ones last. An ended operation lists its last 64 moves.
    pub moves: Vec<AdminMove>,
    /// Shares of all nodes while the operation is open.
    pub shares: Vec<AdminShare>,
    /// Only for a backfill.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub backfill: Option<AdminBackfill>,
    /// Directory of a backup, verification or restore.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub directory: Option<String>,
    /// Id of the backup that is made, verified or restored.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub backup: Option<String>,
    /// Bytes that a backup has added to its directory.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub copied_bytes: Option<u64>,
    /// Time that is restored, in Unix ms.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub at_ms: Option<u64>,
    /// Deletions after the restored time, oldest first. Only the answer to the request for a restore has them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub deletions: Vec<AdminLaterDeletion>,
    /// Deletions that were open at the restored time, oldest first. Only the answer to the request for a restore has them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub open_deletions: Vec<AdminLaterDeletion>,
    /// Reasons why `deletions` may be incomplete, or why a restore ends at the newest backup. Also warns of a very low rate,
    /// of a schedule that ends, and of newer backups elsewhere.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
    /// Number of shards that are restored, or that a split makes of one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub shards: Option<u64>,
    /// Shard that is split.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub shard: Option<u32>,
    /// Numbers of the shards that a split makes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub new_shards: Option<Vec<u32>>,
    /// Tenant and name of the rule whose traces are copied, as `TENANT/NAME`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub keep_rule: Option<String>,
    /// Share of the stored time that a keep rule has searched, in percent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub done_percent: Option<u32>,
}

/// Recording rules that are evaluated over a past time.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AdminBackfill {
    pub tenant: String,
    pub start_unix_ms: i64,
    pub end_unix_ms: i64,
    /// Whether the stored results are deleted first.
    pub replace: bool,
    /// Stretches of time without stored results, of all rules. Only they are filled. 0 once the operation has ended.
    pub gaps: u64,
    /// Length of all these stretches together, in seconds.
    pub gaps_s: u64,
    /// Share that is done, in percent.
    pub done_percent: u64,
    /// Samples that were written.
    pub samples: u64,
}

/// Operations of the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AdminOperations {
    /// Reason why nothing is balanced by itself now; null if it is.
    #[schema(required)]
    pub balancing_paused: Option<String>,
    /// The latest operation first.
    pub operations: Vec<AdminOperation>,
}
