//! `GET /admin/v1/healing`: what all nodes found damaged, and what the metadata says is being replaced.
use async_trait::async_trait;
use trine_actors::cluster::NodeView;
use trine_actors::cluster::blocks::{GiveUpError, LostBlock};
use trine_actors::meta::{LeavingReplica, META_SHARD, MetaState};
use trine_actors::rpc::proto::HealingRecord;
use trine_api::admin::healing::HealingAdmin;
use trine_api::backend::NotChanged;
use trine_protocol::admin::{AdminHealing, AdminHealingRecord, AdminLostBlock, AdminLostBlocks, AdminReplacement};
use trine_store::error_chain;

use super::replicas_of;
use crate::backend::ClusterBackend;

#[async_trait]
impl HealingAdmin for ClusterBackend {
    async fn healing(&self) -> AdminHealing {
        let (meta, nodes, answers) =
            (self.cluster.meta(), self.cluster.nodes().await, self.cluster.healing_of_all().await);
        let mut view = AdminHealing {
            drained: meta.retiring.iter().filter(|id| !meta.holds_data(**id)).map(|id| name_of(&meta, *id)).collect(),
            retiring: meta.retiring.iter().map(|id| name_of(&meta, *id)).collect(),
            ..AdminHealing::default()
        };
        for (shard, record) in meta.records() {
            view.replacing.extend(record.leaving.iter().map(|l| replacement(&meta, &nodes, shard, l)));
        }
        for (node, answer) in answers {
            match answer {
                Ok(records) => view.records.extend(records.into_iter().map(|r| record(&meta, &node, r))),
                Err(_) => view.silent.push(node),
            }
        }
        view.records.sort_by(|a, b| (b.found_ms, &b.node, b.id).cmp(&(a.found_ms, &a.node, a.id)));
        view
    }

    async fn give_up(&self, shard: Option<u32>, is_confirmed: bool) -> Result<AdminLostBlocks, NotChanged> {
        let blocks = self.cluster.give_up_blocks(shard, is_confirmed).await.map_err(|error| match error {
            GiveUpError::Level => NotChanged::Conflict(error.to_string()),
            GiveUpError::UnknownShard { .. } => NotChanged::Unknown(error.to_string()),
            GiveUpError::NoLeader { .. } | GiveUpError::Shard { .. } => NotChanged::Unavailable(error_chain(&error)),
        })?;
        Ok(AdminLostBlocks { blocks: blocks.into_iter().map(lost_block).collect() })
    }
}

fn lost_block(block: LostBlock) -> AdminLostBlock {
    let LostBlock { shard, file, signal, facts: items, times_ms: (start_ms, end_ms), tenants, .. } = block;
    AdminLostBlock {
        shard,
        file,
        signal,
        items,
        start_ms,
        end_ms,
        tenants,
        may_heal: !block.is_hopeless,
        given_up: block.is_given_up,
    }
}

fn name_of(meta: &MetaState, node: u64) -> String {
    let gone = || meta.gone.get(&node).map(|g| format!("{} (its former self)", g.name));
    let known = meta.nodes.get(&node).map(|n| n.name.clone());
    known.or_else(gone).unwrap_or_else(|| format!("a node that is not known any more (id {node})"))
}

fn record(meta: &MetaState, node: &str, r: HealingRecord) -> AdminHealingRecord {
    // A replica knows the other nodes only by their ids.
    let detail = meta
        .nodes
        .values()
        .fold(r.detail, |text, known| text.replace(&format!("node {}", known.id), &format!("node {}", known.name)));
    AdminHealingRecord {
        id: r.id,
        node: node.to_owned(),
        found_ms: r.time_ms,
        changed_ms: r.changed_ms,
        kind: r.kind,
        state: r.state,
        shard: r.shard,
        what: r.what,
        reason: r.reason,
        detail,
        files: Some(r.kept).filter(|kept| !kept.is_empty()),
    }
}

fn replacement(meta: &MetaState, nodes: &[NodeView], shard: u32, leaving: &LeavingReplica) -> AdminReplacement {
    let replicas = replicas_of(nodes, shard);
    let at = |replica: u64| replicas.iter().find(|(_, r)| r.replica == replica).map(|(_, r)| r.applied_index);
    let successor = meta.record(shard).and_then(|r| r.replicas.iter().find(|r| r.replica == leaving.successor));
    AdminReplacement {
        shard: Some(shard).filter(|s| *s != META_SHARD),
        replica: leaving.replica,
        node: name_of(meta, leaving.node),
        lost: leaving.lost,
        successor: leaving.successor,
        successor_node: successor.map(|r| name_of(meta, r.node)),
        matched: at(leaving.successor),
        last_log: replicas.iter().find(|(_, r)| r.leads).map(|(_, r)| r.last_index),
    }
}
