//! Administration of the shard in memory: it has nothing to show, and refuses changes.
use async_trait::async_trait;
use trine_api::backend::{
    Admin, DeleteRequest, NotAllowed, NotChanged, NotFinalized, NotRemoved, OperationChange, WriteError,
};
use trine_protocol::admin::{
    AdminAccess, AdminBlocks, AdminCluster, AdminHealing, AdminLedger, AdminLimits, AdminNode, AdminOperation,
    AdminOperations, AdminScrub, AdminSettings, AdminSettingsChange, AdminShard, AdminSpreads, AdminToken,
    AdminUpgrade, AdminVerification, FlushReport, OperationRequest, RemovedNode, RotateRequest, SettingsRequest,
    TokenRequest, TokenSecret,
};
use trine_store::index::Matcher;
use trine_store::model::{Demotion, LabelOfMetric, Labels};

use super::Cluster;

fn refused<T>() -> Result<T, String> {
    Err("a shard in memory cannot be changed".to_owned())
}

#[async_trait]
impl Admin for Cluster {
    async fn cluster(&self) -> AdminCluster {
        AdminCluster { id: "c".to_owned(), nodes_count: 1, shards_count: 1, ..AdminCluster::default() }
    }

    async fn nodes(&self) -> Vec<AdminNode> {
        Vec::new()
    }

    async fn shards(&self) -> Vec<AdminShard> {
        Vec::new()
    }

    async fn blocks(&self, _: Option<&str>) -> AdminBlocks {
        AdminBlocks::default()
    }

    async fn healing(&self) -> AdminHealing {
        AdminHealing::default()
    }

    async fn scrub(&self, _: bool) -> AdminScrub {
        AdminScrub::default()
    }

    async fn ledger(&self) -> AdminLedger {
        AdminLedger::default()
    }

    async fn verify_ledger(&self, _: bool) -> AdminVerification {
        AdminVerification::default()
    }

    async fn flush(&self) -> Result<FlushReport, String> {
        Ok(FlushReport::default())
    }

    async fn delete_series(&self, _: &str, _: Vec<Matcher>, _: (i64, i64)) -> Result<(), WriteError> {
        refused().map_err(WriteError::Invalid)
    }

    async fn delete_lines(&self, _: &str, _: &str, _: (i64, i64)) -> Result<u64, NotChanged> {
        Err(NotChanged::Conflict("this cluster has no metadata".to_owned()))
    }

    async fn line_deletes(&self, _: &str) -> Vec<DeleteRequest> {
        Vec::new()
    }

    async fn cancel_line_delete(&self, _: &str, _: u64, _: bool) -> Result<(), NotChanged> {
        Err(NotChanged::Unknown("could not find delete request with given id".to_owned()))
    }

    async fn clean_tombstones(&self) -> Result<(), WriteError> {
        Ok(())
    }

    async fn snapshot(&self, _: &str, _: bool) -> Result<String, String> {
        refused()
    }

    async fn spread_streams(&self) -> AdminSpreads {
        AdminSpreads::default()
    }

    async fn spread_stream(&self, _: &str, _: &Labels, _: u16, _: i64) -> Result<i64, NotChanged> {
        refused().map_err(NotChanged::Invalid)
    }

    fn demoted_labels(&self) -> Vec<Demotion> {
        Vec::new()
    }

    async fn demote(&self, _: &LabelOfMetric) -> Result<i64, NotChanged> {
        refused().map_err(NotChanged::Invalid)
    }

    async fn restore(&self, _: &LabelOfMetric) -> Result<i64, NotChanged> {
        refused().map_err(NotChanged::Invalid)
    }

    async fn maintain_node(&self, _: &str, _: u64) -> Result<u64, NotAllowed> {
        refused().map_err(NotAllowed::Unavailable)
    }

    async fn configure_node(&self, _: &str, _: Option<String>, _: Option<u32>) -> Result<(), NotChanged> {
        refused().map_err(NotChanged::Unavailable)
    }

    async fn operations(&self) -> AdminOperations {
        AdminOperations::default()
    }

    async fn operation(&self, _: &str) -> Result<AdminOperation, NotChanged> {
        refused().map_err(NotChanged::Unknown)
    }

    async fn start_operation(&self, _: OperationRequest) -> Result<AdminOperation, NotChanged> {
        refused().map_err(NotChanged::Unavailable)
    }

    async fn change_operation(&self, _: &str, _: OperationChange) -> Result<AdminOperation, NotChanged> {
        refused().map_err(NotChanged::Unknown)
    }

    async fn reserve_stop(&self, name: &str, _: u64) -> Result<(), NotAllowed> {
        self.may_stop(name).await
    }

    async fn may_stop(&self, _: &str) -> Result<(), NotAllowed> {
        refused().map_err(NotAllowed::Unavailable)
    }

    async fn upgrade(&self) -> AdminUpgrade {
        AdminUpgrade::default()
    }

    async fn finalize_upgrade(&self, _lost: &[String]) -> Result<(), NotFinalized> {
        refused().map_err(NotFinalized::Blocked)
    }

    async fn hold_upgrade(&self) -> Result<(), String> {
        refused()
    }

    async fn settings(&self) -> Result<AdminSettings, NotChanged> {
        Ok(AdminSettings::default())
    }

    async fn limits(&self, _tenant: Option<&str>) -> Result<AdminLimits, NotChanged> {
        Ok(AdminLimits::default())
    }

    async fn change_settings(&self, _request: SettingsRequest) -> Result<AdminSettingsChange, NotChanged> {
        refused().map_err(NotChanged::Invalid)
    }

    async fn undo_settings(&self, _id: u64) -> Result<AdminSettingsChange, NotChanged> {
        refused().map_err(NotChanged::Unknown)
    }

    async fn remove_node(&self, _: &str, _: bool) -> Result<RemovedNode, NotRemoved> {
        Err(NotRemoved::Unknown(String::new()))
    }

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

    async fn access(&self) -> AdminAccess {
        AdminAccess::default()
    }

    async fn export_metadata(&self) -> Result<Vec<u8>, String> {
        Ok(Vec::new())
    }
}
