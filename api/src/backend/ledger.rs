//! The account of every fact, for the web UI and the admin API.
use async_trait::async_trait;
use trine_protocol::admin::{AdminLedger, AdminVerification};

/// Shows and checks the ledger.
#[async_trait]
pub trait Accounts: Send + Sync + 'static {
    /// Returns the accounts of all facts, as all nodes keep them.
    async fn ledger(&self) -> AdminLedger;

    /// Whether a node has ever left the cluster, and with it the counts of its clients' data.
    fn has_lost_counts(&self) -> bool {
        false
    }

    /// Returns the progress of every node's recount. With `start`, first starts one on each node where none runs.
    /// With `cold`, that one also reads the blocks in the bucket.
    async fn verify_ledger(&self, start: bool, cold: bool) -> AdminVerification;
}
