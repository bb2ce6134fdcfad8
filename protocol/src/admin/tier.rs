//! Documents of `/admin/v1/tier`.
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// State of the tier, which keeps old blocks in a bucket.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AdminTier {
    /// Id of the cluster.
    pub cluster: String,
    pub state: AdminTierState,
    /// URL or path of the cluster's folder; null without a tier.
    #[schema(required)]
    pub folder: Option<String>,
    /// The tier's folder if it has a schedule of backups, or else the directory of the other schedule; null without a schedule.
    #[schema(required)]
    pub backups_to: Option<String>,
    /// Values of `tier.local.*`, by signal.
    pub local: std::collections::BTreeMap<String, String>,
    pub nodes: Vec<AdminTierNode>,
    #[schema(required)]
    pub last_sweep: Option<AdminSweep>,
    /// Folders of other clusters that this one still needs.
    pub borrows_from: Vec<String>,
    /// Ids of the clusters that need this one's folder; null if they were not asked for, or the bucket does not answer.
    #[schema(required)]
    pub pins: Option<Vec<String>>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum AdminTierState {
    #[default]
    Off,
    On,
    /// The tier was disabled. Blocks come back, and sweeps delete the objects.
    Disabled,
    /// Another cluster with the same id uses the folder.
    Halted,
}

/// One node's part in the tier.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AdminTierNode {
    pub node: String,
    /// Whether the node has answered. Its figures are 0 otherwise.
    pub reachable: bool,
    /// Size of the blocks that are whole on the disk.
    pub local_bytes: u64,
    /// Blocks whose content is only in the bucket.
    pub cold_blocks: u64,
    /// Size of these blocks.
    pub cold_bytes: u64,
    /// Size of their outlines, which stay on the disk.
    pub outline_bytes: u64,
    /// Live objects of the shards that the node leads.
    pub stored_bytes: u64,
    /// Their part that lies in the folders of other clusters.
    pub borrowed_bytes: u64,
    /// Blocks that wait for their upload.
    pub backlog_bytes: u64,
    /// Blocks that are to come back to the disk.
    pub fetch_bytes: u64,
    /// Size of the cache on the disk.
    pub cache_bytes: u64,
    /// Max size of the cache.
    pub cache_bytes_max: u64,
    /// Requests for the content of cold blocks since the node's start.
    pub read_requests: u64,
    /// Bytes of these requests.
    pub read_bytes: u64,
    /// A current outage, or the failure of a block.
    #[schema(required)]
    pub problem: Option<String>,
}

/// A search for unused objects.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AdminSweep {
    /// Its start, in Unix ms.
    pub time_ms: u64,
    /// Objects in the folder afterwards.
    pub objects: u64,
    pub bytes: u64,
    /// Their part that a later sweep deletes.
    pub unused_bytes: u64,
    pub deleted: u64,
    /// Objects that a replica needs and the bucket lacks.
    pub missing: u64,
    /// Reason why it ended early. The figures are then those of an earlier sweep.
    #[schema(required)]
    pub problem: Option<String>,
}

/// Result of the deletion of a folder.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AdminForgotten {
    /// False if the node goes on in the background.
    pub done: bool,
}
