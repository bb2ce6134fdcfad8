//! The cluster as the surfaces need it: one trait for each task. `node` implements them over `actors`, tests over
//! engines in memory. Traits that only the admin API needs are beside their routes, in `admin`.
mod blocks;
mod deletions;
mod health;
mod ingest;
mod ledger;
mod limits;
mod logins;
mod read;
mod rules;
mod savings;
mod usage;
mod views;

use std::sync::Arc;

pub use blocks::Blocks;
pub use deletions::{DeleteProgress, DeleteRequest, Deletions, FoundTraces};
pub use health::{Health, Troubles};
pub use ingest::{Election, Ingest, ReplicaClaim, ShardPart, WriteError};
pub use ledger::Accounts;
pub use limits::{OverRate, TenantLimits};
pub use logins::{Identity, Login, Logins};
pub use read::Read;
pub use rules::{BacktestEvent, NotStored, Rules};
pub use savings::SavingsRules;
pub use trine_protocol::log_policy::{AttributeRule, BlockedQuery, LogPolicy, OtlpRules, Place};
pub use usage::{BlockShare, Usage};
pub use views::Views;

/// One cluster, with a handle for each task; cheap to clone.
#[derive(Clone)]
pub struct Backend {
    pub ingest: Arc<dyn Ingest>,
    pub read: Arc<dyn Read>,
    pub health: Arc<dyn Health>,
    pub accounts: Arc<dyn Accounts>,
    pub blocks: Arc<dyn Blocks>,
    pub deletions: Arc<dyn Deletions>,
    pub rules: Arc<dyn Rules>,
    pub savings: Arc<dyn SavingsRules>,
    pub usage: Arc<dyn Usage>,
    pub views: Arc<dyn Views>,
    pub logins: Arc<dyn Logins>,
}

impl Backend {
    /// Takes all handles from one value.
    pub fn new<T>(cluster: Arc<T>) -> Self
    where
        T: Ingest + Read + Health + Accounts + Blocks + Deletions + Rules + SavingsRules + Usage + Views + Logins,
    {
        Self {
            ingest: cluster.clone(),
            read: cluster.clone(),
            health: cluster.clone(),
            accounts: cluster.clone(),
            blocks: cluster.clone(),
            deletions: cluster.clone(),
            rules: cluster.clone(),
            savings: cluster.clone(),
            usage: cluster.clone(),
            views: cluster.clone(),
            logins: cluster,
        }
    }
}

/// Reason for not showing or changing something in the cluster. Each text says what to do next.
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
