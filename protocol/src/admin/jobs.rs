//! Documents of `/admin/v1/jobs`.
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The background work of all nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AdminJobs {
    pub nodes: Vec<NodeJobs>,
}

/// The jobs of one node, by name.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct NodeJobs {
    pub node: String,
    pub jobs: Vec<JobStatus>,
    /// The reason why the node's jobs are missing.
    #[schema(required)]
    pub error: Option<String>,
}

/// One job on one node. Counts begin with the node's process.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct JobStatus {
    pub name: String,
    pub state: JobState,
    /// Tasks that run now, such as one for each shard.
    pub tasks: u64,
    /// End of the last successful step of any task. A step may find that there is nothing to do.
    #[schema(required)]
    pub last_success_unix_ms: Option<u64>,
    /// Failed steps. An election causes a few.
    pub failures: u64,
    pub panics: u64,
    /// Duration of the oldest lasting failure, or 0.
    pub failing_for_s: u64,
    /// The latest error of that failure, cut to 1 KiB.
    #[schema(required)]
    pub problem: Option<String>,
}

/// The state of a job on one node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum JobState {
    #[default]
    Idle,
    Running,
    Failing,
    NotLeader,
    WaitsForUpgrade,
    WaitsForRestore,
    WaitsForConfirmation,
}
