//! Administration: views of the whole cluster, and changes that an operator asks for.
use async_trait::async_trait;
use trine_protocol::admin::{
    AdminAccess, AdminBackupSchedule, AdminBackups, AdminBlocks, AdminCluster, AdminHealing, AdminLedger, AdminLimits,
    AdminNode, AdminOperation, AdminOperations, AdminRecovery, AdminRestore, AdminScrub, AdminSettings,
    AdminSettingsChange, AdminShard, AdminSpreads, AdminToken, AdminUpgrade, AdminVerification, FlushReport,
    OperationRequest, RecoveryRequest, RemovedNode, RotateRequest, SettingsRequest, TokenRequest, TokenSecret,
};
use trine_store::index::Matcher;
use trine_store::model::{Demotion, LabelOfMetric, Labels};

use super::WriteError;

/// Shows and changes the cluster. An `Err` with a text says why nothing was done.
#[async_trait]
pub trait Admin: Send + Sync + 'static {
    async fn cluster(&self) -> AdminCluster;
    async fn nodes(&self) -> Vec<AdminNode>;
    async fn shards(&self) -> Vec<AdminShard>;

    /// Returns the sealed blocks by shard and window of time; those of one tenant, if it is named.
    async fn blocks(&self, tenant: Option<&str>) -> AdminBlocks;

    /// Returns the damage that nodes found, and how far it is healed.
    async fn healing(&self) -> AdminHealing;

    /// Returns the progress of every node's scrub. With `start`, first starts one on each node where none runs.
    async fn scrub(&self, start: bool) -> AdminScrub;

    /// Returns the accounts of all facts, as all nodes keep them.
    async fn ledger(&self) -> AdminLedger;

    /// Returns the progress of every node's recount. With `start`, first starts one on each node where none runs.
    async fn verify_ledger(&self, start: bool) -> AdminVerification;

    /// Seals every shard's head. Returns once the blocks are durable.
    async fn flush(&self) -> Result<FlushReport, String>;

    /// Deletes the tenant's samples within a time range (ms, inclusive) from all series that satisfy all matchers. Returns once
    /// no query sees them any more.
    async fn delete_series(&self, tenant: &str, matchers: Vec<Matcher>, range_ms: (i64, i64))
    -> Result<(), WriteError>;

    /// Deletes the tenant's log lines that a checked query finds within a time range (ns, inclusive). Returns the id of the
    /// request once no query sees them any more.
    async fn delete_lines(&self, tenant: &str, query: &str, range_ns: (i64, i64)) -> Result<u64, NotChanged>;

    /// Returns the tenant's requests to delete log lines, oldest first.
    async fn line_deletes(&self, tenant: &str) -> Vec<DeleteRequest>;

    /// Takes such a request back. Only `is_forced` does that behind the cancel window.
    async fn cancel_line_delete(&self, tenant: &str, id: u64, is_forced: bool) -> Result<(), NotChanged>;

    /// Returns once no block has deleted samples any more.
    async fn clean_tombstones(&self) -> Result<(), WriteError>;

    /// Links the blocks of this node into a directory whose name begins with `time`, and returns that name. Seals every head
    /// first, unless `skip_heads`.
    async fn snapshot(&self, time: &str, skip_heads: bool) -> Result<String, String>;

    /// Returns the log streams that are spread over several slots.
    async fn spread_streams(&self) -> AdminSpreads;

    /// Spreads a log stream, given by its canonical labels, from the entry time `from_ns` on, or as early as possible if that
    /// is 0. Returns the time from which it is spread, in ns.
    async fn spread_stream(&self, tenant: &str, stream: &Labels, slots: u16, from_ns: i64) -> Result<i64, NotChanged>;

    /// Returns the table of demoted labels, in the order in which they were demoted.
    fn demoted_labels(&self) -> Vec<Demotion>;

    /// Lets samples of a metric lose a label. Returns the sample time from which they do, in ms.
    async fn demote(&self, what: &LabelOfMetric) -> Result<i64, NotChanged>;

    /// Lets samples of a metric keep a demoted label again. Returns the sample time from which they do, in ms.
    async fn restore(&self, what: &LabelOfMetric) -> Result<i64, NotChanged>;

    /// Moves a node's replicas to other nodes, then forgets the node. Removes a living node only with `drain`.
    async fn remove_node(&self, name: &str, drain: bool) -> Result<RemovedNode, NotRemoved>;

    /// Lets a node lead nothing and gives it no new replicas for some seconds; 0 ends that. Returns the end in Unix ms.
    async fn maintain_node(&self, name: &str, for_s: u64) -> Result<u64, NotAllowed>;

    /// Changes those of a node's zone and weight that are given.
    async fn configure_node(&self, name: &str, zone: Option<String>, weight: Option<u32>) -> Result<(), NotChanged>;

    /// Returns the open operations and the latest ones that have ended.
    async fn operations(&self) -> AdminOperations;

    async fn operation(&self, id: &str) -> Result<AdminOperation, NotChanged>;

    /// Starts an operation, or only plans it.
    async fn start_operation(&self, request: OperationRequest) -> Result<AdminOperation, NotChanged>;

    async fn change_operation(&self, id: &str, change: OperationChange) -> Result<AdminOperation, NotChanged>;

    /// Returns the catalogue of a backup directory, or of the one that has got the cluster's last backup.
    async fn backups(&self, _from: Option<&str>) -> Result<AdminBackups, NotChanged> {
        Err(no_disks())
    }

    /// Ends the schedule of backups and the archive of logs. Returns the schedule, if there was one.
    async fn stop_backups(&self) -> Result<Option<AdminBackupSchedule>, NotChanged> {
        Err(no_disks())
    }

    /// Returns whether the cluster was restored, and whether an operator has confirmed that.
    fn restored(&self) -> AdminRestore {
        AdminRestore::default()
    }

    /// Lets a restored cluster send alerts and accept the restored tokens.
    async fn confirm_restore(&self) -> Result<AdminRestore, NotChanged> {
        Err(no_disks())
    }

    /// Returns the survivors of one shard that has no majority, or of all such shards.
    async fn plan_recovery(&self, _shard: Option<u32>) -> Result<AdminRecovery, NotChanged> {
        Err(no_disks())
    }

    /// Lets shards continue from their best survivors. Returns the plan once they have leaders.
    async fn recover_shards(&self, _request: RecoveryRequest) -> Result<AdminRecovery, NotChanged> {
        Err(no_disks())
    }

    /// Says whether a node can stop without costing a shard its majority.
    async fn may_stop(&self, name: &str) -> Result<(), NotAllowed>;

    /// Gives a node that may stop the permit for that, for so many seconds. 0 takes the permit back.
    async fn reserve_stop(&self, name: &str, for_s: u64) -> Result<(), NotAllowed>;

    /// Returns the releases of all nodes, and what keeps the cluster at its feature level.
    async fn upgrade(&self) -> AdminUpgrade;

    /// Raises the cluster to the newest feature level.
    /// The nodes with the names in `lost` need not answer.
    async fn finalize_upgrade(&self, lost: &[String]) -> Result<(), NotFinalized>;

    /// Keeps the cluster at its feature level until it is told to rise. `Err` says why no node has noted that.
    async fn hold_upgrade(&self) -> Result<(), String>;

    /// Returns the settings of the cluster and its tenants.
    async fn settings(&self) -> Result<AdminSettings, NotChanged>;

    /// Returns the limits of a tenant with their use, or those of all tenants.
    async fn limits(&self, tenant: Option<&str>) -> Result<AdminLimits, NotChanged>;

    /// Changes settings. A change that deletes data waits, and can be undone until it is in force.
    async fn change_settings(&self, request: SettingsRequest) -> Result<AdminSettingsChange, NotChanged>;

    /// Takes a waiting change of the settings back.
    async fn undo_settings(&self, id: u64) -> Result<AdminSettingsChange, NotChanged>;

    /// Returns all tokens with the latest use of their values.
    async fn tokens(&self) -> Vec<AdminToken>;

    /// Makes a token, and returns its value, which is not kept.
    async fn create_token(&self, request: TokenRequest) -> Result<TokenSecret, NotChanged>;

    /// Gives a token a new value.
    async fn rotate_token(&self, name: &str, request: RotateRequest) -> Result<TokenSecret, NotChanged>;

    async fn revoke_token(&self, name: &str) -> Result<(), NotChanged>;

    /// Returns the requests that were refused for their credentials, or would be.
    async fn access(&self) -> AdminAccess;

    /// Returns the metadata as a checksummed file, which `trine admin recover-metadata` reads.
    async fn export_metadata(&self) -> Result<Vec<u8>, String>;
}

/// Answer of a cluster in memory to requests for backups and recoveries.
fn no_disks() -> NotChanged {
    NotChanged::Conflict("this cluster keeps no data on disks".to_owned())
}

/// Reason for not finalising an upgrade.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NotFinalized {
    /// The request names a node that the cluster does not have.
    UnknownNode(String),
    /// A node keeps the cluster at its level. The text says which, and why.
    Blocked(String),
    /// The same request may work later.
    Unavailable(String),
}

/// Reason for not letting a node go for a while.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NotAllowed {
    /// The cluster has no node of that name. The text names the existing ones.
    Unknown(String),
    /// The state of the cluster does not allow it. `is_passing`: waiting helps.
    Conflict { reason: String, is_passing: bool },
    /// The same request may work later.
    Unavailable(String),
}

/// Change of an open operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OperationChange {
    Pause,
    Resume,
    Cancel,
}

/// A request to delete log lines. Times are Unix times.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeleteRequest {
    pub id: u64,
    pub query: String,
    pub start_ns: i64,
    pub end_ns: i64,
    pub made_ms: i64,
    pub progress: DeleteProgress,
}

/// Progress of a [`DeleteRequest`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DeleteProgress {
    /// The lines are hidden, and all of them are still stored.
    Received,
    /// This share of the shards has removed them from its blocks.
    Removing {
        percent: usize,
    },
    Processed,
}

/// Reason for not showing or changing settings, operations or options of a node. Each text says what to do next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NotChanged {
    /// The request itself is wrong.
    Invalid(String),
    /// The request names something that does not exist.
    Unknown(String),
    /// The state of the cluster does not allow it.
    Conflict(String),
    /// The same request may work later.
    Unavailable(String),
}

/// Reason for not removing a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NotRemoved {
    /// The cluster has no node of that name. The text names the existing ones.
    Unknown(String),
    /// No other node can take a replica of the node.
    Needed(String),
    /// The node is alive.
    Refused(String),
    /// The metadata group did not take the command. The same request may work later.
    Unavailable(String),
}
