//! The cluster as the surfaces need it: five traits, one for each task. `node` implements them over `actors`, tests over
//! engines in memory.
mod admin;
mod health;
mod ingest;
mod limits;
mod log_policy;
mod read;
mod rules;

use std::sync::Arc;

pub use admin::{
    Admin, DeleteProgress, DeleteRequest, NotAllowed, NotChanged, NotFinalized, NotRemoved, OperationChange,
};
pub use health::{Health, Troubles};
pub use ingest::{Election, Ingest, ReplicaClaim, ShardPart, WriteError};
pub use limits::{OverRate, TenantLimits};
pub use log_policy::{AttributeRule, BlockedQuery, LogPolicy, OtlpRules, Place};
pub use read::Read;
pub use rules::{BacktestEvent, NotStored, Rules};

/// One cluster, with a handle for each task; cheap to clone.
#[derive(Clone)]
pub struct Backend {
    pub ingest: Arc<dyn Ingest>,
    pub read: Arc<dyn Read>,
    pub health: Arc<dyn Health>,
    pub admin: Arc<dyn Admin>,
    pub rules: Arc<dyn Rules>,
}

impl Backend {
    /// Takes all five handles from one value.
    pub fn new<T: Ingest + Read + Health + Admin + Rules>(cluster: Arc<T>) -> Self {
        Self {
            ingest: cluster.clone(),
            read: cluster.clone(),
            health: cluster.clone(),
            admin: cluster.clone(),
            rules: cluster,
        }
    }
}
