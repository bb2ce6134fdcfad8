//! Deletions, for the APIs of Prometheus, Loki and Trine.
use std::collections::BTreeSet;

use async_trait::async_trait;
use trine_protocol::deletions::{Copies, ListedDeletion, Selection};
use trine_store::index::Matcher;
use trine_store::model::Signal;

use super::{NotChanged, WriteError};

/// Deletes samples, log lines and traces.
#[async_trait]
pub trait Deletions: Send + Sync + 'static {
    /// Deletes the tenant's samples within a time range (ms, inclusive) from all series that satisfy all matchers. Returns once
    /// no query sees them any more.
    async fn delete_series(&self, tenant: &str, matchers: Vec<Matcher>, range_ms: (i64, i64))
    -> Result<(), WriteError>;

    /// Deletes the tenant's log lines that a checked query finds within a time range (ns, inclusive). Returns the id of the
    /// request once no query sees them any more.
    async fn delete_lines(&self, tenant: &str, query: &str, range_ns: (i64, i64)) -> Result<u64, NotChanged>;

    /// Returns the tenant's requests to delete log lines, oldest first.
    async fn line_deletes(&self, tenant: &str) -> Vec<DeleteRequest>;

    /// Deletes whole traces, and keeps only a hash of the query. Returns the id of the request once no query sees them.
    async fn delete_traces(&self, tenant: &str, found: FoundTraces, query: Option<&str>) -> Result<u64, NotChanged>;

    /// Returns the tenant's requests to delete log lines or traces, oldest first.
    fn requests(&self, tenant: &str) -> Vec<ListedDeletion>;

    /// Returns the ids of the tenant's requests with this selection, but for cancelled ones. Finished requests are among
    /// them, because a replica that is behind still hides their data.
    fn same_requests(&self, tenant: &str, selection: Selection<'_>) -> Vec<u64>;

    /// Returns the end of a request's cancel window in Unix ms, and the copies of its data. Without an id, the answer is
    /// for a request that is made now.
    async fn outlook(&self, tenant: &str, signal: Signal, id: Option<u64>) -> (Option<u64>, Copies);

    /// Takes a request for log lines or traces back. Only `is_forced` does that behind the cancel window.
    async fn cancel_line_delete(&self, tenant: &str, id: u64, is_forced: bool) -> Result<(), NotChanged>;

    /// Returns once no block has deleted samples any more.
    async fn clean_tombstones(&self) -> Result<(), WriteError>;
}

/// Stored traces.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FoundTraces {
    pub ids: BTreeSet<[u8; 16]>,
    pub spans: u64,
    /// Times of the blocks to rewrite, in Unix ns. These lose their expired spans, too.
    pub range_ns: (i64, i64),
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
