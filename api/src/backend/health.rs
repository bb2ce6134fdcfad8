//! Health of this node.

/// Says how this node is.
pub trait Health: Send + Sync + 'static {
    /// `Err` says why this node does not serve everything yet.
    fn ready(&self) -> Result<(), String>;

    /// `Err` says why this node takes no requests at all. A node that is not ready may take them: those that need a shard
    /// wait until it is open.
    fn serving(&self) -> Result<(), String>;

    /// Returns the troubles that keep this node from doing all of its work.
    fn troubles(&self) -> Troubles;

    /// Whether a deletion locks the tenant, so that this node serves none of its requests.
    fn is_deleted(&self, tenant: &str) -> bool;
}

/// Troubles that keep a node from doing all of its work.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Troubles {
    /// The node was asked to stop.
    pub is_stopping: bool,
    /// The node refuses writes to shards that it leads, because its disk is full.
    pub is_disk_full: bool,
    /// Shards whose replica on this node knows of no leader, in order.
    pub leaderless: Vec<u32>,
    /// Names of the nodes with a copy of the metadata that do not run, if they are half of these nodes or more.
    pub metadata_missing: Vec<String>,
    /// The warning about nodes of another cluster that talk to this one.
    pub second_cluster: Option<String>,
    /// Shards with damaged blocks on this node that are not healed yet, in order.
    pub damaged: Vec<u32>,
    /// Other machines reach the node-to-node port, and nobody has to prove that it is a node.
    pub is_open: bool,
    /// Sentences about a jump of the clock, or about size limits that wait.
    pub expiry: Vec<String>,
    /// The cluster was restored from a backup, and no operator has confirmed that yet.
    pub is_restore_unconfirmed: bool,
    /// A verification has found damage in the backups, and it is not mended yet.
    pub is_backup_damaged: bool,
    /// Another cluster with this id has used the folder of the backups or of the tier.
    pub is_halted: bool,
    /// The node was started with `--no-rules`.
    pub has_rules_off: bool,
    /// Names of tokens that expire within two weeks.
    pub expiring: Vec<String>,
    /// Warnings about certificates that end within two weeks, or have ended.
    pub certificates: Vec<String>,
    /// Names of nodes whose files of Prometheus' configuration have differed from this node's for a while.
    pub other_files: Vec<String>,
    /// Parts of Prometheus' configuration that cannot run here, with the reasons.
    pub unsupported: Vec<(String, String)>,
    /// URLs of the Alertmanagers that have not accepted this node's last alerts.
    pub alertmanagers: Vec<String>,
    /// Reasons why scrape jobs may lack targets.
    pub scraping: Vec<String>,
    /// Some connections to other zones are plain, because their memory has reached its limit.
    pub lacks_compression: bool,
    /// Shard that has moved too often lately, because of which nothing is balanced by itself.
    pub restless: Option<u32>,
    /// Error of Prometheus' configuration, because of which an older one is in force.
    pub configuration: Option<String>,
}

impl Troubles {
    /// What to do about a node that believes everybody.
    pub const OPEN_PORT: &str = "Everybody who reaches the node-to-node port (listen.rpc) can read and change all data. \
        Give all nodes the same cluster.key.";

    /// Advice for a node that runs no rules.
    pub const NO_RULES: &str =
        "This node runs no rules, so it sends no alerts. Start it without --no-rules and recovery.no_rules.";

    /// Advice for a cluster with damaged backups.
    pub const DAMAGED_BACKUP: &str = "Files of the backups are damaged, and `trine backup list` names them. Make a backup, \
        which copies damaged blocks again.";

    /// Advice for a cluster that has met a copy of itself.
    pub const HALTED: &str = "Backups and the tier are halted, because another cluster with this id has used their folder. \
        Stop one of the two for good, and run `trine backup resume` on the other.";

    /// Advice for a cluster whose restore waits for its confirmation.
    pub const UNCONFIRMED_RESTORE: &str = "This cluster was restored from a backup. It sends no alerts and accepts no \
        restored token until you run `trine backup confirm`.";
}
