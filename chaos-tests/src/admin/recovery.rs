//! Requests and replies of `/admin/v1/recovery`.
use serde::Deserialize;
use serde_json::json;

use super::outcome::Verdict;
use super::{Admin, PATIENCE};
use crate::error::Result;

/// The plan for all shards without a majority.
#[derive(Clone, Debug, Deserialize)]
pub struct Recovery {
    pub cluster: String,
    pub shards: Vec<LostShard>,
    pub kept_aside: Vec<KeptAside>,
}

/// A shard without a majority.
#[derive(Clone, Debug, Deserialize)]
pub struct LostShard {
    pub shard: u32,
    pub survivors: Vec<serde_json::Value>,
    /// Names of the nodes whose replicas are lost.
    pub lost: Vec<String>,
    /// Facts that were acknowledged from this time on, in Unix ms, may be missing.
    pub missing_from_ms: i64,
}

/// A lost replica whose facts the cluster takes if its disk comes back.
#[derive(Clone, Debug, Deserialize)]
pub struct KeptAside {
    pub shard: u32,
    pub node: String,
}

impl Admin {
    pub async fn recovery(&self) -> Result<Recovery> {
        self.call(self.http.get(self.url("recovery")).timeout(PATIENCE)).await
    }

    /// Opens these shards, or all without a majority. Returns the text of a refusal.
    pub async fn recover(&self, shards: &[u32], cluster_id: &str) -> Result<Option<String>> {
        match self.verdict("recovery", &json!({ "shards": shards, "confirm_cluster": cluster_id })).await? {
            Verdict::Accepted => Ok(None),
            Verdict::Refused(text) => Ok(Some(text)),
        }
    }
}
