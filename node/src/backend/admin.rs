//! Administration of a running cluster: its views in the words of the admin API.
pub(super) mod access;
mod backups;
mod blocks;
mod healing;
mod ledger;
mod line_deletes;
mod operations;
mod recovery;
mod settings;
mod spread;
mod tasks;

use std::time::Duration;

use async_trait::async_trait;
use trine_actors::Refusal;
use trine_actors::cluster::{DeleteError, NodeView, RemoveError, ScrubView, StandDownError, UpgradeError, UpgradeNode};
use trine_actors::host::level::{Level, number_of};
use trine_actors::integrity::ledger::{Summary, Verdict};
use trine_actors::meta::{self, META_SHARD, NodeOptions};
use trine_actors::rpc::proto::{MemoryShare, ReplicaStatus, ScrubFinding};
use trine_api::backend::{
    Admin, DeleteRequest, NotAllowed, NotChanged, NotFinalized, NotRemoved, OperationChange, Troubles, WriteError,
};
use trine_protocol::admin::{
    AdminAccess, AdminBackupSchedule, AdminBackups, AdminBlocks, AdminCluster, AdminHealing, AdminLedger, AdminLimits,
    AdminMemoryShare, AdminNode, AdminOperation, AdminOperations, AdminRecovery, AdminReplica, AdminRestore,
    AdminScrub, AdminScrubFinding, AdminScrubNode, AdminSettings, AdminSettingsChange, AdminShard, AdminSpreads,
    AdminToken, AdminUpgrade, AdminUpgradeNode, AdminVerification, FlushReport, OperationRequest, RecoveryRequest,
    RemovedNode, RotateRequest, SettingsRequest, TokenRequest, TokenSecret,
};
use trine_store::index::Matcher;
use trine_store::limits::DeleteSeries;
use trine_store::model::{Demotion, LabelOfMetric, Labels, SLOTS, Slot};

use super::ClusterBackend;
use crate::error::chain;

/// Longest wait of a request for blocks to be rewritten.
const CLEAN_PATIENCE: Duration = Duration::from_secs(60);
/// Pause before a client asks again.
const CLEAN_PAUSE: Duration = Duration::from_secs(10);

/// Statuses of one shard's replicas: (node name, status).
fn replicas_of(nodes: &[NodeView], shard: u32) -> Vec<(&str, &ReplicaStatus)> {
    let answered = nodes.iter().filter_map(|n| Some((n.record.name.as_str(), n.status.as_ref().ok()?)));
    answered.filter_map(|(name, s)| Some((name, s.replicas.iter().find(|r| r.shard == shard)?))).collect()
}

fn delete_error(error: DeleteError) -> WriteError {
    match error {
        DeleteError::TooLong { .. } => WriteError::Invalid(error.to_string()),
        DeleteError::NotRecorded(_) | DeleteError::NotYet(_) => {
            WriteError::Unavailable { reason: chain(&error), retry_after: Duration::from_secs(1) }
        }
    }
}

fn not_allowed(error: StandDownError) -> NotAllowed {
    let is_passing = matches!(&error, StandDownError::CostsMajority(loss) if loss.may_pass());
    match error {
        StandDownError::UnknownNode { .. } => NotAllowed::Unknown(chain(&error)),
        StandDownError::CostsMajority(_)
        | StandDownError::Level(_)
        | StandDownError::Meta(meta::Error::Refused(Refusal::OperationRuns { .. })) => {
            NotAllowed::Conflict { reason: chain(&error), is_passing }
        }
        StandDownError::Meta(meta::Error::Refused(Refusal::OtherStop)) => {
            NotAllowed::Conflict { reason: chain(&error), is_passing: true }
        }
        StandDownError::Meta(_) => NotAllowed::Unavailable(chain(&error)),
    }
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

const LOST_BLOCKS: &str = "Blocks are damaged or missing, so some answers are partial. See `trine admin healing`.";

#[async_trait]
impl Admin for ClusterBackend {
    async fn cluster(&self) -> AdminCluster {
        let (meta, nodes) = (self.cluster.meta(), self.cluster.nodes().await);
        let leader_of = |shard: u32| replicas_of(&nodes, shard).into_iter().find(|(_, r)| r.leads);
        let lacks_blocks = |shard: &u32| leader_of(*shard).is_some_and(|(_, replica)| replica.blocks_lost > 0);
        let warnings = [
            (meta.shards.keys().any(lacks_blocks), LOST_BLOCKS),
            (self.cluster.is_open(), Troubles::OPEN_PORT),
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
            warnings: warnings.into_iter().filter(|(applies, _)| *applies).map(|(_, text)| text.to_owned()).collect(),
        }
    }

    async fn maintain_node(&self, name: &str, for_s: u64) -> Result<u64, NotAllowed> {
        self.cluster.maintain(name, Duration::from_secs(for_s)).await.map_err(not_allowed)
    }

    async fn configure_node(&self, name: &str, zone: Option<String>, weight: Option<u32>) -> Result<(), NotChanged> {
        let configured = self.cluster.configure_node(name, NodeOptions { zone, weight }).await;
        configured.map_err(operations::refused)
    }

    async fn operations(&self) -> AdminOperations {
        operations::operations(&self.cluster).await
    }

    async fn operation(&self, id: &str) -> Result<AdminOperation, NotChanged> {
        operations::operation(&self.cluster, id).await
    }

    async fn start_operation(&self, request: OperationRequest) -> Result<AdminOperation, NotChanged> {
        operations::start(&self.cluster, request).await
    }

    async fn change_operation(&self, id: &str, change: OperationChange) -> Result<AdminOperation, NotChanged> {
        operations::change(&self.cluster, id, change).await
    }

    async fn backups(&self, from: Option<&str>) -> Result<AdminBackups, NotChanged> {
        backups::list(&self.cluster, from).await
    }

    async fn stop_backups(&self) -> Result<Option<AdminBackupSchedule>, NotChanged> {
        backups::stop(&self.cluster).await
    }

    fn restored(&self) -> AdminRestore {
        backups::restored(&self.cluster)
    }

    async fn confirm_restore(&self) -> Result<AdminRestore, NotChanged> {
        backups::confirm(&self.cluster).await
    }

    async fn plan_recovery(&self, shard: Option<u32>) -> Result<AdminRecovery, NotChanged> {
        recovery::plan(&self.cluster, shard).await
    }

    async fn recover_shards(&self, request: RecoveryRequest) -> Result<AdminRecovery, NotChanged> {
        recovery::recover(&self.cluster, request).await
    }

    async fn reserve_stop(&self, name: &str, for_s: u64) -> Result<(), NotAllowed> {
        self.cluster.reserve_stop(name, Duration::from_secs(for_s)).await.map_err(not_allowed)
    }

    async fn may_stop(&self, name: &str) -> Result<(), NotAllowed> {
        self.cluster.may_stop(name).await.map_err(not_allowed)
    }

    async fn upgrade(&self) -> AdminUpgrade {
        let view = self.cluster.upgrade().await;
        let node = |n: UpgradeNode| AdminUpgradeNode {
            level: number_of(&n.version),
            name: n.name,
            version: n.version,
            blocks: n.blocks.map(|blocks| blocks.to_string()),
        };
        AdminUpgrade {
            level: view.level.number(),
            newest_level: Level::NEWEST.number(),
            held: view.is_held,
            finalize_unix_ms: view.finalize_at_ms,
            nodes: view.nodes.into_iter().map(node).collect(),
        }
    }

    async fn finalize_upgrade(&self, lost: &[String]) -> Result<(), NotFinalized> {
        match self.cluster.finalize_upgrade(lost).await {
            Ok(_) => Ok(()),
            Err(error @ UpgradeError::Blocked { .. }) => Err(NotFinalized::Blocked(error.to_string())),
            Err(error @ UpgradeError::UnknownNode { .. }) => Err(NotFinalized::UnknownNode(error.to_string())),
            Err(error) => Err(NotFinalized::Unavailable(chain(&error))),
        }
    }

    async fn hold_upgrade(&self) -> Result<(), String> {
        self.cluster.hold_upgrade().await.map_err(|error| chain(&error))
    }

    async fn settings(&self) -> Result<AdminSettings, NotChanged> {
        settings::settings(&self.cluster).await
    }

    async fn limits(&self, tenant: Option<&str>) -> Result<AdminLimits, NotChanged> {
        settings::limits(&self.cluster, tenant).await
    }

    async fn change_settings(&self, request: SettingsRequest) -> Result<AdminSettingsChange, NotChanged> {
        settings::change(&self.cluster, request).await
    }

    async fn undo_settings(&self, id: u64) -> Result<AdminSettingsChange, NotChanged> {
        settings::undo(&self.cluster, id).await
    }

    async fn nodes(&self) -> Vec<AdminNode> {
        let (meta, mut nodes) = (self.cluster.meta(), self.cluster.nodes().await);
        let now_ms = crate::moment::now_ms().unsigned_abs();
        let maintenance = |id: u64| meta.maintenance.get(&id).copied().filter(|_| meta.in_maintenance(id, now_ms));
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

    async fn blocks(&self, tenant: Option<&str>) -> AdminBlocks {
        blocks::blocks(&self.cluster, tenant).await
    }

    async fn healing(&self) -> AdminHealing {
        healing::view(&self.cluster).await
    }

    async fn scrub(&self, start: bool) -> AdminScrub {
        let mut nodes: Vec<_> = self.cluster.scrub(start).await.into_iter().map(scrub_node).collect();
        nodes.sort_by(|a, b| a.node.cmp(&b.node));
        AdminScrub { nodes }
    }

    async fn ledger(&self) -> AdminLedger {
        ledger::ledger(Summary::new(self.cluster.ledger(false, true).await))
    }

    async fn verify_ledger(&self, start: bool) -> AdminVerification {
        let verdict = Verdict::new(self.cluster.ledger(start, false).await);
        let (meta, nodes) = (self.cluster.meta(), self.cluster.nodes().await);
        let leads = |shard: &u32| replicas_of(&nodes, *shard).iter().any(|(_, replica)| replica.leads);
        ledger::verification(verdict, meta.shards.keys().copied().filter(|shard| !leads(shard)).collect())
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

    async fn delete_series(
        &self,
        tenant: &str,
        matchers: Vec<Matcher>,
        (min_ms, max_ms): (i64, i64),
    ) -> Result<(), WriteError> {
        // The cluster draws the id.
        let delete = DeleteSeries { id: 0, tenant: tenant.into(), matchers, min_ms, max_ms };
        self.cluster.delete_series(delete).await.map_err(delete_error)
    }

    async fn delete_lines(&self, tenant: &str, query: &str, range_ns: (i64, i64)) -> Result<u64, NotChanged> {
        self.cluster.delete_lines(tenant, query, range_ns).await.map_err(line_deletes::refused)
    }

    async fn line_deletes(&self, tenant: &str) -> Vec<DeleteRequest> {
        let (requests, shards_count) = self.cluster.line_deletes(tenant);
        requests.into_iter().filter_map(|request| line_deletes::shown(request, shards_count)).collect()
    }

    async fn cancel_line_delete(&self, tenant: &str, id: u64, is_forced: bool) -> Result<(), NotChanged> {
        self.cluster.cancel_line_delete(tenant, id, is_forced).await.map_err(line_deletes::refused)
    }

    async fn clean_tombstones(&self) -> Result<(), WriteError> {
        let cleaned = self.cluster.clean_tombstones(CLEAN_PATIENCE).await;
        cleaned.map_err(|e| WriteError::Unavailable { reason: chain(&e), retry_after: CLEAN_PAUSE })
    }

    async fn snapshot(&self, time: &str, skip_heads: bool) -> Result<String, String> {
        self.cluster.snapshot_blocks(time, skip_heads).await.map_err(|e| chain(&e))
    }

    async fn spread_streams(&self) -> AdminSpreads {
        spread::spreads(&self.cluster)
    }

    async fn spread_stream(&self, tenant: &str, stream: &Labels, slots: u16, from_ns: i64) -> Result<i64, NotChanged> {
        self.cluster.spread(tenant, stream.as_bytes(), slots, from_ns).await.map_err(not_taken)
    }

    fn demoted_labels(&self) -> Vec<Demotion> {
        self.cluster.demotion_rows()
    }

    async fn demote(&self, what: &LabelOfMetric) -> Result<i64, NotChanged> {
        self.cluster.demote(what).await.map_err(not_taken)
    }

    async fn restore(&self, what: &LabelOfMetric) -> Result<i64, NotChanged> {
        self.cluster.restore(what).await.map_err(not_taken)
    }

    async fn remove_node(&self, name: &str, drain: bool) -> Result<RemovedNode, NotRemoved> {
        let removed = self.cluster.remove_node(name, drain).await.map_err(|error| match error {
            error @ RemoveError::UnknownNode { .. } => NotRemoved::Unknown(chain(&error)),
            error @ RemoveError::NoPlace { .. } => NotRemoved::Needed(chain(&error)),
            error @ RemoveError::Alive { .. } => NotRemoved::Refused(chain(&error)),
            error @ RemoveError::Meta(_) => NotRemoved::Unavailable(chain(&error)),
        });
        let id = removed?;
        let held = self.cluster.meta().shards.values().filter(|r| r.on_node(id).is_some()).count();
        Ok(RemovedNode { id, name: name.to_owned(), replicas_count: held as u32 })
    }

    async fn tokens(&self) -> Vec<AdminToken> {
        access::tokens(&self.cluster).await
    }

    async fn create_token(&self, request: TokenRequest) -> Result<TokenSecret, NotChanged> {
        access::create(&self.cluster, request).await
    }

    async fn rotate_token(&self, name: &str, request: RotateRequest) -> Result<TokenSecret, NotChanged> {
        access::rotate(&self.cluster, name, &request).await
    }

    async fn revoke_token(&self, name: &str) -> Result<(), NotChanged> {
        access::revoke(&self.cluster, name).await
    }

    async fn access(&self) -> AdminAccess {
        access::access(&self.cluster).await
    }

    async fn export_metadata(&self) -> Result<Vec<u8>, String> {
        self.cluster.export_metadata().map_err(|e| chain(&e))
    }
}

fn scrub_node(view: ScrubView) -> AdminScrubNode {
    let node = view.record.name;
    let p = match view.progress {
        Ok(progress) => progress,
        Err(error) => {
            let unreachable = Some(chain(&error));
            return AdminScrubNode { node, unreachable, ..AdminScrubNode::default() };
        }
    };
    let finding = |f: ScrubFinding| AdminScrubFinding { shard: f.shard, file: f.file, text: f.text };
    let time = |ms: u64| (ms != 0).then_some(ms);
    AdminScrubNode {
        node,
        unreachable: None,
        running: p.running,
        scheduled: p.scheduled,
        started_unix_ms: time(p.started_unix_ms),
        finished_unix_ms: time(p.finished_unix_ms),
        shards_total: p.shards_total,
        shards_done: p.shards_done,
        blocks_total: p.blocks_total,
        blocks_done: p.blocks_done,
        bytes_total: p.bytes_total,
        bytes_done: p.bytes_done,
        damaged: p.damaged,
        disagreeing: p.disagreeing,
        runs: p.runs,
        findings: p.findings.into_iter().map(finding).collect(),
        errors: p.errors,
    }
}
