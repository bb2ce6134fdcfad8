//! The cluster's settings for operators, and what nodes tell each other of them.
use std::time::Duration;

use tracing::info;
use trine_store::model::Signal;

use super::Cluster;
use super::upgrade::{UpgradeError, unfinished};
use crate::context::NodeContext;
use crate::context::file_settings::FileSettings;
use crate::error::wire_text::Refusal;
use crate::host::clock::unix_ms;
use crate::host::level::Level;
use crate::meta::{self, ChangeRecord, Command, Reply, Setting, SettingsChange, SettingsTable};
use crate::rpc::proto;
use crate::settings::frees_bytes;

/// Longest wait of a request for its change to arrive in this node's metadata.
const ARRIVAL_PATIENCE: Duration = Duration::from_secs(5);

/// Reason for not showing or changing settings.
#[derive(Debug, thiserror::Error)]
pub enum SettingsError {
    /// The cluster's level has no settings yet.
    #[error(transparent)]
    Unfinished(#[from] UpgradeError),
    #[error(transparent)]
    Meta(#[from] meta::Error),
    #[error("most nodes do not answer, and a change is timed by their clocks; start them, or try again in a moment")]
    NoClock,
}

/// A change that the metadata has taken.
#[derive(Clone, Debug)]
pub struct TakenChange {
    pub record: ChangeRecord,
    /// Names of the nodes whose disk space is not in the estimate, because they did not answer.
    pub not_counted: Vec<String>,
}

impl Cluster {
    /// The settings and their latest changes.
    pub async fn settings(&self) -> Result<SettingsTable, SettingsError> {
        let meta = self.context.meta();
        if meta.settings.is_none() && meta.level == Level::FIRST {
            return Err(unfinished(&self.context).await.into());
        }
        Ok(self.agreed_settings().await?)
    }

    /// A script starts a cluster and uses it at once, but its nodes agree on the settings only a moment after they are ready.
    pub(super) async fn agreed_settings(&self) -> Result<SettingsTable, meta::Error> {
        self.arrived(|meta| meta.settings.is_some()).await.map_err(|_| Refusal::NoSettings)?;
        Ok(self.context.meta().settings.clone().ok_or(Refusal::NoSettings)?)
    }

    /// Changes settings. A change that deletes data waits, and can be undone until it is in force.
    pub async fn change_settings(&self, change: SettingsChange) -> Result<TakenChange, SettingsError> {
        self.settings().await?;
        let level = self.context.meta().level;
        if change.rows().any(|(_, values)| values.keys().any(|setting| setting.level() > level)) {
            return Err(unfinished(&self.context).await.into());
        }
        let made_ms =
            self.context.clocks.median_ms(self.context.meta().nodes_in_use()).ok_or(SettingsError::NoClock)?;
        let (frees_bytes, not_counted) = self.estimate(&change).await;
        let request = rand::random();
        let command = Command::ChangeSettings { request, change, made_ms, frees_bytes };
        let id = match self.context.meta_command(&command).await? {
            Reply::Change(id) => id,
            other => return Err(meta::Error::unexpected(other).into()),
        };
        let record = self.change_arrived(id).await?;
        info!(change = id, tenant = record.change.tenant, frees_bytes, state = ?record.state, "changed settings on request");
        Ok(TakenChange { record, not_counted })
    }

    /// Takes a waiting change back.
    pub async fn undo_settings(&self, change: u64) -> Result<ChangeRecord, SettingsError> {
        self.settings().await?;
        self.context.meta_command(&Command::UndoSettings { change }).await?;
        info!(change, "took a change of the settings back on request");
        // This node may learn of it a moment later.
        let record = self.change_arrived(change).await?;
        Ok(ChangeRecord { state: meta::ChangeState::Undone, ..record })
    }

    /// Retention of a tenant's facts in ms, 0 for ever. `None` while this node's file counts.
    pub fn retention_ms(&self, tenant: &str, signal: Signal) -> Option<u64> {
        let meta = self.context.meta();
        Some(meta.settings.as_ref()?.rows.longest_age_ms(Some(tenant), Setting::AGES[signal as usize - 1]))
    }

    /// Replicas of a shard once the cluster has as many nodes.
    pub fn replication_factor(&self) -> usize {
        self.context.replication_factor().unwrap_or(self.context.config.replication_factor)
    }

    /// The record of a change, once this node knows it.
    async fn change_arrived(&self, id: u64) -> Result<ChangeRecord, meta::Error> {
        let mut state = self.context.meta.get().ok_or(Refusal::NoCluster)?.state.clone();
        let record =
            |meta: &meta::MetaState| meta.settings.as_ref()?.changes.iter().find(|record| record.id == id).cloned();
        let arrived = tokio::time::timeout(ARRIVAL_PATIENCE, state.wait_for(|meta| record(meta).is_some())).await;
        arrived.ok().and_then(Result::ok).and_then(|meta| record(&meta)).ok_or(meta::Error::Late)
    }

    /// Disk space that a change frees on all nodes, and the names of those that did not answer.
    async fn estimate(&self, change: &SettingsChange) -> (u64, Vec<String>) {
        let (mut bytes, mut silent) = (0u64, Vec::new());
        let request = proto::SettingsRequest { to: None, change: meta::encode(change).into() };
        let own =
            async { proto::SettingsReply { frees_bytes: frees_bytes(&self.context, change), ..Default::default() } };
        for (node, answer) in self.context.ask_all(&request, own).await {
            match answer {
                Ok(reply) => bytes = bytes.saturating_add(reply.frees_bytes),
                Err(_) => silent.push(node.name),
            }
        }
        (bytes, silent)
    }
}

/// Answers another node.
pub(super) fn answer_settings(
    context: &NodeContext,
    request: &proto::SettingsRequest,
) -> Result<proto::SettingsReply, meta::CommandError> {
    let change = match request.change.is_empty() {
        true => None,
        false => Some(meta::decode::<SettingsChange>("change of settings", &request.change)?),
    };
    let reply = proto::SettingsReply::from(FileSettings::from(&context.config));
    let frees_bytes = change.map_or(0, |change| frees_bytes(context, &change));
    Ok(proto::SettingsReply {
        unix_ms: unix_ms(),
        trusted_ms: Some(context.clocks.trusted_ms()),
        has_jump: context.clocks.jump_ms() != 0,
        wants_tier: context.config.enables_tier,
        frees_bytes,
        metadata_index: context.meta_index(),
        ..reply
    })
}
