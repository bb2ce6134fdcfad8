//! The cluster, its nodes and its shards, in the words of the admin API.
use async_trait::async_trait;
use trine_actors::cluster::RemoveError;
use trine_actors::meta::META_SHARD;
use trine_actors::rpc::proto::MemoryShare;
use trine_api::admin::cluster::ClusterAdmin;
use trine_api::backend::{NotChanged, Troubles};
use trine_protocol::admin::{
    AdminCluster, AdminMemoryShare, AdminNode, AdminReplica, AdminShard, FlushReport, RemovedNode,
};
use trine_store::model::{SLOTS, Slot};

use super::replicas_of;
use crate::backend::ClusterBackend;
use crate::error::chain;

const LOST_BLOCKS: &str = "Blocks are damaged or missing, so some answers are partial. See `trine admin healing`.";
const PANICKED: &str = "This node has met a defect since its start. Find `panicked at` in its log, and report it.";

#[async_trait]
impl ClusterAdmin for ClusterBackend {
    async fn cluster(&self) -> AdminCluster {
        let meta = self.cluster.meta();
        let (nodes, failing_receivers) = tokio::join!(self.cluster.nodes(), self.cluster.failing_receivers());
        let leader_of = |shard: u32| replicas_of(&nodes, shard).into_iter().find(|(_, r)| r.leads);
        let lacks_blocks = |shard: &u32| leader_of(*shard).is_some_and(|(_, replica)| replica.blocks_lost > 0);
        let warnings = [
            (meta.shards.keys().any(lacks_blocks), LOST_BLOCKS),
            (self.cluster.ruler_config().no_rules, Troubles::NO_RULES),
            (trine_query::panics::count() > 0, PANICKED),
            (self.cluster.is_open(), Troubles::OPEN_PORT),
            (meta.is_halted(), Troubles::HALTED),
            (meta.is_unconfirmed(), Troubles::UNCONFIRMED_RESTORE),
            (self.cluster.backup_health().damaged_files > 0, Troubles::DAMAGED_BACKUP),
        ];
        AdminCluster {
            id: meta.cluster.clone(),
            node: self.cluster.config().node_name.clone(),
            version: self.cluster.config().version.clone(),
            feature_level: meta.level.number(),
            nodes_count: meta.nodes.len() as u32,
            shards_count: meta.shards.len() as u32,
            replicas: self.cluster.replication_factor() as u32,
            metadata_leader: leader_of(META_SHARD).map(|(name, _)| name.to_owned()),
            shards_without_leader: meta.shards.keys().copied().filter(|s| leader_of(*s).is_none()).collect(),
            warnings: warnings
                .into_iter()
                .filter(|(applies, _)| *applies)
                .map(|(_, text)| text.to_owned())
                .chain(self.cluster.second_cluster())
                .chain(meta.unscheduled_tier())
                .chain(super::expiry::warnings(&self.cluster.expiry()))
                .collect(),
            failing_receivers,
        }
    }

    async fn nodes(&self) -> Vec<AdminNode> {
        let (meta, mut nodes) = (self.cluster.meta(), self.cluster.nodes().await);
        let now_ms = crate::moment::now_ms().unsigned_abs();
        let maintenance = |id: u64| meta.maintenance.get(&id).copied().filter(|_| meta.in_maintenance(id, now_ms));
        let slow = self.cluster.slow_nodes();
        let holds = |id: u64| meta.holds_data(id);
        let share = |MemoryShare { name, used_bytes, max_bytes }| AdminMemoryShare { name, used_bytes, max_bytes };
        nodes.sort_by(|a, b| a.record.name.cmp(&b.record.name));
        nodes
            .into_iter()
            .map(|n| {
                let status = n.status.unwrap_or_default();
                AdminNode {
                    maintenance_until_unix_ms: maintenance(n.record.id),
                    draining: meta.retiring.contains(&n.record.id) && holds(n.record.id),
                    drained: meta.is_drained(n.record.id),
                    weight: meta.balance.options.get(&n.record.id).and_then(|options| options.weight).unwrap_or(100),
                    zone: meta.zone_of(n.record.id).to_owned(),
                    id: n.record.id,
                    name: n.record.name,
                    address: n.record.rpc,
                    http_address: Some(n.record.http).filter(|h| !h.is_empty()),
                    version: n.record.version,
                    alive: n.alive,
                    ready: status.ready,
                    leaders_count: status.replicas.iter().filter(|r| r.leads && r.shard != META_SHARD).count() as u32,
                    replicas_count: status.replicas.iter().filter(|r| r.shard != META_SHARD).count() as u32,
                    memory_bytes: status.memory_bytes,
                    memory_budget_bytes: status.memory_budget_bytes,
                    memory_shares: status.memory_shares.into_iter().map(share).collect(),
                    disk_used_bytes: status.disk_used_bytes,
                    disk_free_bytes: status.disk_free_bytes,
                    disk_full: status.disk_full,
                    slow: slow.get(&n.record.id).map(|cause| cause.as_str().to_owned()),
                }
            })
            .collect()
    }

    async fn shards(&self) -> Vec<AdminShard> {
        let (meta, nodes) = (self.cluster.meta(), self.cluster.nodes().await);
        let slots_of = |shard: u32| (0..SLOTS).filter(|s| meta.shard_of(Slot(*s)) == shard).count() as u32;
        meta.shards
            .iter()
            .map(|(&shard, record)| {
                let replicas = replicas_of(&nodes, shard);
                let leader = replicas.iter().find(|(_, r)| r.leads);
                // Without a leader, what the replica says that has heard of the newest term.
                let newest = leader.or_else(|| replicas.iter().max_by_key(|(_, r)| (r.term, r.applied_index)));
                let name_of = |node: u64| meta.nodes.get(&node).map_or_else(|| node.to_string(), |n| n.name.clone());
                AdminShard {
                    shard,
                    leader: leader.map(|(name, _)| (*name).to_owned()),
                    term: newest.map_or(0, |(_, r)| r.term),
                    replicas: record
                        .replicas
                        .iter()
                        .map(|r| AdminReplica {
                            replica: r.replica,
                            node: name_of(r.node),
                            voter: newest.is_some_and(|(_, l)| l.voters.contains(&r.replica)),
                            matched: replicas
                                .iter()
                                .find(|(_, s)| s.replica == r.replica)
                                .map(|(_, s)| s.applied_index),
                        })
                        .collect(),
                    last_log: newest.map(|(_, r)| r.last_index),
                    committed: newest.map(|(_, r)| r.applied_index),
                    applied: newest.map(|(_, r)| r.applied_index),
                    slots_count: slots_of(shard),
                    head_bytes: newest.map(|(_, r)| r.head_bytes),
                    blocks_count: newest.map(|(_, r)| r.blocks_count),
                    blocks_bytes: newest.map(|(_, r)| r.blocks_bytes),
                }
            })
            .collect()
    }

    async fn flush(&self) -> Result<FlushReport, String> {
        if self.cluster.meta().shards.is_empty() {
            let why = self.cluster.ready().err().map_or_else(|| "it knows no shards".to_owned(), |e| chain(&e));
            return Err(format!("nothing was flushed, this node is {why}"));
        }
        let flushed = self.cluster.flush().await;
        if !flushed.errors.is_empty() {
            return Err(flushed.errors.join("; "));
        }
        let shards = self.shards().await;
        Ok(FlushReport {
            shards: shards.iter().map(|s| s.shard).collect(),
            blocks_count: shards.iter().filter_map(|s| s.blocks_count).sum(),
            bytes: shards.iter().filter_map(|s| s.blocks_bytes).sum(),
        })
    }

    async fn remove_node(&self, name: &str, drain: bool) -> Result<RemovedNode, NotChanged> {
        let removed = self.cluster.remove_node(name, drain).await.map_err(|error| match error {
            error @ RemoveError::UnknownNode { .. } => NotChanged::Unknown(chain(&error)),
            error @ RemoveError::NoPlace { .. } => NotChanged::Conflict(chain(&error)),
            error @ RemoveError::Alive { .. } => NotChanged::Invalid(chain(&error)),
            error @ RemoveError::Meta(_) => NotChanged::Unavailable(chain(&error)),
        });
        let id = removed?;
        let held = self.cluster.meta().shards.values().filter(|r| r.on_node(id).is_some()).count();
        Ok(RemovedNode { id, name: name.to_owned(), replicas_count: held as u32 })
    }

    async fn export_metadata(&self) -> Result<Vec<u8>, String> {
        self.cluster.export_metadata().map_err(|e| chain(&e))
    }
}
