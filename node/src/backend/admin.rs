//! Administration of a running cluster, with one file for each topic of the admin API.
pub(super) mod access;
mod backups;
mod blocks;
mod cluster;
mod deletions;
mod demotion;
pub(super) mod expiry;
mod healing;
mod jobs;
mod ledger;
pub(super) mod limits;
mod node_state;
mod operations;
mod pools;
mod queries;
mod recovery;
mod scrub;
mod settings;
mod spread;
mod tenant_deletions;
mod tier;
mod upgrade;

use trine_actors::cluster::NodeView;
use trine_actors::rpc::proto::ReplicaStatus;
use trine_actors::{Refusal, meta};
use trine_api::admin::Admin;
use trine_api::backend::NotChanged;

use super::ClusterBackend;
use crate::error::chain;

impl Admin for ClusterBackend {}

/// Statuses of one shard's replicas: (node name, status).
fn replicas_of(nodes: &[NodeView], shard: u32) -> Vec<(&str, &ReplicaStatus)> {
    let answered = nodes.iter().filter_map(|n| Some((n.record.name.as_str(), n.status.as_ref().ok()?)));
    answered.filter_map(|(name, s)| Some((name, s.replicas.iter().find(|r| r.shard == shard)?))).collect()
}

/// Tells a command that the metadata has refused from one that may pass later.
fn not_taken(error: meta::Error) -> NotChanged {
    let text = chain(&error);
    match error {
        meta::Error::Refused(Refusal::NoLeader | Refusal::Electing | Refusal::NoCluster) => {
            NotChanged::Unavailable(text)
        }
        meta::Error::Refused(_) => NotChanged::Invalid(text),
        _ => NotChanged::Unavailable(text),
    }
}
