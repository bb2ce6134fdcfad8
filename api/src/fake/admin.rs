//! Administration of the cluster in memory: fixed documents, and changes that tests look at.
use std::time::Duration;

use async_trait::async_trait;
use trine_protocol::admin::{
    AdminAccess, AdminBackupSchedule, AdminBackups, AdminBlocks, AdminCluster, AdminExpiry, AdminForgotten, AdminGrant,
    AdminHealing, AdminJobs, AdminLedger, AdminLedgerRow, AdminLimits, AdminLogin, AdminLostBlocks, AdminLostShard,
    AdminNode, AdminOperation, AdminOperationState, AdminOperations, AdminPools, AdminQueries, AdminRecovery,
    AdminRestore, AdminScrub, AdminScrubNode, AdminSettings, AdminSettingsChange, AdminShard, AdminSpread,
    AdminSpreads, AdminTenantContents, AdminTenantDeletion, AdminTenantReceipt, AdminTier, AdminToken, AdminUpgrade,
    AdminVerification, FlushReport, GrantRequest, OperationRequest, RecoveryRequest, RemovedNode, RotateRequest,
    SettingsRequest, TenantDeletionRequest, TokenRequest, TokenSecret,
};
use trine_protocol::deletions::{Copies, ListedDeletion, Selection};
use trine_store::index::Matcher;
use trine_store::model::signal::key_hash;
use trine_store::model::{Demotion, LabelOfMetric, Labels, Signal, Spread, Spreads};

use super::{Cluster, Deletion, SHARDS};
use crate::admin::Admin;
use crate::admin::access::AccessAdmin;
use crate::admin::backups::BackupsAdmin;
use crate::admin::cluster::ClusterAdmin;
use crate::admin::demotion::DemotionAdmin;
use crate::admin::expiry::{ExpiryAdmin, ExpiryOrder};
use crate::admin::healing::HealingAdmin;
use crate::admin::jobs::JobsAdmin;
use crate::admin::node_state::{NodeStateAdmin, NotAllowed};
use crate::admin::operations::{OperationChange, OperationsAdmin};
use crate::admin::pools::PoolsAdmin;
use crate::admin::queries::QueriesAdmin;
use crate::admin::recovery::RecoveryAdmin;
use crate::admin::scrub::ScrubAdmin;
use crate::admin::settings::SettingsAdmin;
use crate::admin::spread::SpreadAdmin;
use crate::admin::tenant_deletions::TenantDeletionsAdmin;
use crate::admin::tier::{TierAdmin, TierOrder};
use crate::admin::upgrade::UpgradeAdmin;
use crate::backend::{Accounts, Blocks, DeleteRequest, Deletions, FoundTraces, Login, Logins, NotChanged, WriteError};

impl Admin for Cluster {}

#[async_trait]
impl ExpiryAdmin for Cluster {
    async fn expiry(&self, _order: ExpiryOrder) -> AdminExpiry {
        AdminExpiry::default()
    }
}

#[async_trait]
impl TenantDeletionsAdmin for Cluster {
    fn tenant_deletions(&self) -> Vec<AdminTenantDeletion> {
        Vec::new()
    }

    async fn delete_tenant(
        &self,
        request: TenantDeletionRequest,
        data: AdminTenantContents,
    ) -> Result<AdminTenantReceipt, NotChanged> {
        Ok(AdminTenantReceipt { tenant: request.tenant, contents: data, ..AdminTenantReceipt::default() })
    }

    async fn cancel_tenant_deletion(&self, tenant: &str) -> Result<(), NotChanged> {
        Err(NotChanged::Unknown(format!("the tenant {tenant} is not locked")))
    }

    async fn release_tenant(&self, tenant: &str) -> Result<(), NotChanged> {
        Err(NotChanged::Unknown(format!("the tenant {tenant} is not locked")))
    }
}

#[async_trait]
impl Logins for Cluster {
    async fn add_login(&self, _: Login) -> Result<u64, NotChanged> {
        Ok(1)
    }

    async fn end_login(&self, _: [u8; 32]) -> Result<(), NotChanged> {
        Ok(())
    }
}

#[async_trait]
impl AccessAdmin for Cluster {
    async fn tokens(&self) -> Vec<AdminToken> {
        Vec::new()
    }

    async fn create_token(&self, request: TokenRequest) -> Result<TokenSecret, NotChanged> {
        Ok(TokenSecret { name: request.name, token: "value".to_owned() })
    }

    async fn rotate_token(&self, name: &str, _: RotateRequest) -> Result<TokenSecret, NotChanged> {
        Err(NotChanged::Unknown(format!("there is no token {name:?}")))
    }

    async fn revoke_token(&self, _: &str) -> Result<(), NotChanged> {
        Ok(())
    }

    fn grants(&self) -> Vec<AdminGrant> {
        Vec::new()
    }

    async fn set_grant(&self, _: &str, _: GrantRequest) -> Result<(), NotChanged> {
        Ok(())
    }

    async fn remove_grant(&self, _: &str) -> Result<(), NotChanged> {
        Ok(())
    }

    fn logins(&self) -> Vec<AdminLogin> {
        Vec::new()
    }

    async fn revoke_logins(&self, _: &str) -> Result<(), NotChanged> {
        Ok(())
    }

    async fn access(&self) -> AdminAccess {
        AdminAccess::default()
    }
}

#[async_trait]
impl BackupsAdmin for Cluster {
    async fn backups(&self, from: Option<&str>) -> Result<AdminBackups, NotChanged> {
        let directory = from.ok_or_else(|| NotChanged::Invalid("name a directory".to_owned()))?.to_owned();
        Ok(AdminBackups { directory, ..AdminBackups::default() })
    }

    async fn stop_backups(&self) -> Result<Option<AdminBackupSchedule>, NotChanged> {
        Ok(Some(AdminBackupSchedule { every_ms: 900_000, ..AdminBackupSchedule::default() }))
    }

    async fn stop_tier_backups(&self) -> Result<Option<AdminBackupSchedule>, NotChanged> {
        self.stop_backups().await
    }

    fn restored(&self) -> AdminRestore {
        AdminRestore::default()
    }

    async fn confirm_restore(&self) -> Result<AdminRestore, NotChanged> {
        Err(NotChanged::Conflict("the cluster was not restored".to_owned()))
    }
}

#[async_trait]
impl Blocks for Cluster {
    async fn blocks(&self, _tenant: Option<&str>) -> AdminBlocks {
        // Nothing is ever sealed.
        AdminBlocks::default()
    }

    async fn snapshot(&self, time: &str, skip_heads: bool) -> Result<String, String> {
        Ok(format!("{time}-{}", if skip_heads { "blocks" } else { "all" }))
    }
}

#[async_trait]
impl ClusterAdmin for Cluster {
    async fn cluster(&self) -> AdminCluster {
        AdminCluster { id: "c".to_owned(), nodes_count: 1, shards_count: SHARDS, ..AdminCluster::default() }
    }

    async fn nodes(&self) -> Vec<AdminNode> {
        vec![AdminNode { id: 1, name: "n1".to_owned(), ..AdminNode::default() }]
    }

    async fn shards(&self) -> Vec<AdminShard> {
        (0..SHARDS).map(|shard| AdminShard { shard, ..AdminShard::default() }).collect()
    }

    async fn flush(&self) -> Result<FlushReport, String> {
        Ok(FlushReport { shards: vec![0, 1], ..FlushReport::default() })
    }

    async fn remove_node(&self, name: &str, _drain: bool) -> Result<RemovedNode, NotChanged> {
        Err(if name == "n1" {
            NotChanged::Invalid("it is the only node".to_owned())
        } else {
            NotChanged::Unknown(format!("the cluster has no node named {name:?}; it has n1"))
        })
    }

    async fn export_metadata(&self) -> Result<Vec<u8>, String> {
        Ok(Vec::new())
    }
}

#[async_trait]
impl Deletions for Cluster {
    async fn delete_series(
        &self,
        tenant: &str,
        matchers: Vec<Matcher>,
        range_ms: (i64, i64),
    ) -> Result<(), WriteError> {
        self.deleted.lock().unwrap().push(Deletion { tenant: tenant.to_owned(), matchers, range_ms });
        Ok(())
    }

    async fn delete_lines(&self, _: &str, _: &str, _: (i64, i64)) -> Result<u64, NotChanged> {
        Err(NotChanged::Conflict("this cluster has no metadata".to_owned()))
    }

    async fn line_deletes(&self, _: &str) -> Vec<DeleteRequest> {
        Vec::new()
    }

    async fn delete_traces(&self, _: &str, found: FoundTraces, _: Option<&str>) -> Result<u64, NotChanged> {
        self.deleted_traces.lock().unwrap().push(found);
        Ok(1)
    }

    fn requests(&self, _: &str) -> Vec<ListedDeletion> {
        Vec::new()
    }

    fn same_requests(&self, _: &str, _: Selection<'_>) -> Vec<u64> {
        Vec::new()
    }

    async fn outlook(&self, _: &str, _: Signal, _: Option<u64>) -> (Option<u64>, Copies) {
        (None, Copies::default())
    }

    async fn cancel_line_delete(&self, _: &str, _: u64, _: bool) -> Result<(), NotChanged> {
        Err(NotChanged::Unknown("could not find delete request with given id".to_owned()))
    }

    async fn clean_tombstones(&self) -> Result<(), WriteError> {
        let pause =
            || WriteError::Unavailable { reason: "1 block is left".to_owned(), retry_after: Duration::from_secs(10) };
        if self.deleted.lock().unwrap().is_empty() { Ok(()) } else { Err(pause()) }
    }
}

#[async_trait]
impl DemotionAdmin for Cluster {
    fn demoted_labels(&self) -> Vec<Demotion> {
        self.demotions.lock().unwrap().clone()
    }

    async fn demote(&self, what: &LabelOfMetric) -> Result<i64, NotChanged> {
        let from_ms = self.now_s * 1000 + 15_000;
        self.demotions.lock().unwrap().push(Demotion { of: what.clone(), from_ms, until_ms: i64::MAX });
        Ok(from_ms)
    }

    async fn restore(&self, what: &LabelOfMetric) -> Result<i64, NotChanged> {
        let mut rows = self.demotions.lock().unwrap();
        let row =
            rows.iter_mut().find(|row| row.of == *what).ok_or(NotChanged::Invalid("it is not demoted".to_owned()))?;
        row.until_ms = self.now_s * 1000 + 30_000;
        Ok(row.until_ms)
    }
}

#[async_trait]
impl HealingAdmin for Cluster {
    async fn healing(&self) -> AdminHealing {
        AdminHealing::default()
    }

    async fn give_up(&self, _: Option<u32>, _: bool) -> Result<AdminLostBlocks, NotChanged> {
        Ok(AdminLostBlocks::default())
    }
}

#[async_trait]
impl Accounts for Cluster {
    async fn ledger(&self) -> AdminLedger {
        let row = |tenant: &str| AdminLedgerRow { tenant: tenant.to_owned(), received: 7, ..AdminLedgerRow::default() };
        AdminLedger { facts: vec![row("a"), row("b")], ..AdminLedger::default() }
    }

    async fn verify_ledger(&self, start: bool, _cold: bool) -> AdminVerification {
        AdminVerification { balanced: (!start).then_some(true), ..AdminVerification::default() }
    }
}

#[async_trait]
impl NodeStateAdmin for Cluster {
    async fn maintain_node(&self, name: &str, for_s: u64) -> Result<u64, NotAllowed> {
        self.may_stop(name).await.map(|()| for_s * 1000)
    }

    async fn configure_node(&self, name: &str, zone: Option<String>, _: Option<u32>) -> Result<(), NotChanged> {
        match (name, zone.as_deref()) {
            ("n1", None | Some("b")) => Ok(()),
            _ => Err(NotChanged::Unknown(format!("the cluster has no node named {name:?}; it has n1"))),
        }
    }

    async fn may_stop(&self, name: &str) -> Result<(), NotAllowed> {
        match name {
            "n1" => Ok(()),
            "n2" => Err(NotAllowed::Conflict { reason: "n3 is catching up".to_owned(), is_passing: true }),
            other => Err(NotAllowed::Unknown(format!("no node {other}; the cluster has n1, n2"))),
        }
    }

    async fn reserve_stop(&self, name: &str, _: u64) -> Result<(), NotAllowed> {
        self.may_stop(name).await
    }
}

#[async_trait]
impl OperationsAdmin for Cluster {
    async fn operations(&self) -> AdminOperations {
        AdminOperations { balancing_paused: Some("balance.mode is off".to_owned()), operations: Vec::new() }
    }

    async fn operation(&self, id: &str) -> Result<AdminOperation, NotChanged> {
        match id {
            "op-1" => Ok(AdminOperation { id: Some(id.to_owned()), ..AdminOperation::default() }),
            _ => Err(NotChanged::Unknown(format!("there is no operation {id}"))),
        }
    }

    async fn start_operation(&self, request: OperationRequest) -> Result<AdminOperation, NotChanged> {
        let OperationRequest { kind, nodes, .. } = request;
        if nodes.iter().any(|node| node == "n1") {
            return Err(NotChanged::Conflict("shard 0 lacks another node to go to".to_owned()));
        }
        Ok(AdminOperation { kind, nodes, ..AdminOperation::default() })
    }

    async fn change_operation(&self, id: &str, change: OperationChange) -> Result<AdminOperation, NotChanged> {
        let state = match change {
            OperationChange::Pause => AdminOperationState::Paused,
            OperationChange::Resume => AdminOperationState::Running,
            OperationChange::Cancel => AdminOperationState::Cancelled,
        };
        Ok(AdminOperation { state, ..self.operation(id).await? })
    }
}

#[async_trait]
impl RecoveryAdmin for Cluster {
    async fn plan_recovery(&self, shard: Option<u32>) -> Result<AdminRecovery, NotChanged> {
        let shards = shard.map(|shard| AdminLostShard { shard, ..AdminLostShard::default() }).into_iter().collect();
        Ok(AdminRecovery { shards, ..AdminRecovery::default() })
    }

    async fn recover_shards(&self, request: RecoveryRequest) -> Result<AdminRecovery, NotChanged> {
        self.plan_recovery(request.shards.first().copied()).await
    }
}

#[async_trait]
impl PoolsAdmin for Cluster {
    async fn pools(&self, _tenant: Option<String>) -> AdminPools {
        AdminPools::default()
    }
}

#[async_trait]
impl JobsAdmin for Cluster {
    async fn jobs(&self) -> AdminJobs {
        AdminJobs::default()
    }
}

#[async_trait]
impl QueriesAdmin for Cluster {
    async fn queries(&self, _stop: Option<&str>) -> AdminQueries {
        AdminQueries::default()
    }
}

#[async_trait]
impl ScrubAdmin for Cluster {
    async fn scrub(&self, start: bool) -> AdminScrub {
        AdminScrub { nodes: vec![AdminScrubNode { node: "one".into(), running: start, ..AdminScrubNode::default() }] }
    }
}

#[async_trait]
impl SettingsAdmin for Cluster {
    async fn settings(&self) -> Result<AdminSettings, NotChanged> {
        Err(NotChanged::Conflict("finish the upgrade first: n2 runs 0.1.0".to_owned()))
    }

    async fn limits(
        &self,
        _tenant: Option<&str>,
        _config: &crate::config::ApiConfig,
    ) -> Result<AdminLimits, NotChanged> {
        Ok(AdminLimits::default())
    }

    async fn change_settings(&self, request: SettingsRequest) -> Result<AdminSettingsChange, NotChanged> {
        let SettingsRequest { tenant, settings, .. } = request;
        match settings.keys().find(|name| *name != "retention.logs") {
            Some(name) => Err(NotChanged::Invalid(format!("there is no setting {name:?}"))),
            None => Ok(AdminSettingsChange { id: 31, tenant, settings, ..AdminSettingsChange::default() }),
        }
    }

    async fn undo_settings(&self, id: u64) -> Result<AdminSettingsChange, NotChanged> {
        match id {
            31 => Ok(AdminSettingsChange { id, ..AdminSettingsChange::default() }),
            32 => Err(NotChanged::Unavailable("no leader".to_owned())),
            _ => Err(NotChanged::Unknown(format!("there is no change {id}"))),
        }
    }
}

#[async_trait]
impl SpreadAdmin for Cluster {
    async fn spread_streams(&self) -> AdminSpreads {
        AdminSpreads { spreads: vec![AdminSpread::default()], ..AdminSpreads::default() }
    }

    async fn spread_stream(&self, tenant: &str, stream: &Labels, slots: u16, from_ns: i64) -> Result<i64, NotChanged> {
        let spread = Spread { hash: key_hash(tenant, stream.as_bytes()), from_ns: from_ns.max(1), slots };
        if slots == 0 {
            return Err(NotChanged::Invalid("0 slots".to_owned()));
        }
        *self.spreads.lock().unwrap() = Spreads::new(vec![spread], i64::MAX);
        Ok(spread.from_ns)
    }
}

#[async_trait]
impl UpgradeAdmin for Cluster {
    async fn upgrade(&self) -> AdminUpgrade {
        AdminUpgrade { level: 1, newest_level: 2, held: true, ..AdminUpgrade::default() }
    }

    async fn finalize_upgrade(&self, _lost: &[String]) -> Result<(), NotChanged> {
        Err(NotChanged::Conflict("finish the upgrade first: n2 runs 0.1.0".to_owned()))
    }

    async fn hold_upgrade(&self) -> Result<(), String> {
        Ok(())
    }
}

#[async_trait]
impl TierAdmin for Cluster {
    async fn tier(&self, with_pins: bool) -> AdminTier {
        AdminTier { pins: with_pins.then(Vec::new), ..AdminTier::default() }
    }

    async fn steer_tier(&self, _order: TierOrder) -> Result<(), NotChanged> {
        Err(NotChanged::Invalid("the cluster has no object store".to_owned()))
    }

    async fn forget_folder(&self, folder: &str) -> Result<AdminForgotten, NotChanged> {
        Err(NotChanged::Invalid(format!("{folder} is not a backup directory")))
    }
}
