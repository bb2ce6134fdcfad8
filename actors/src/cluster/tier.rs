//! The tier for operators: its state, its start and end, and the folders of other clusters.

use std::time::Duration;

use futures::future::join_all;
use tracing::{info, warn};

use super::{Cluster, OperationError};
use crate::backup::{BackupError, Directory};
use crate::backup_jobs::{blocking, claim_tier, take_over};
use crate::host::level::Level;
use crate::meta::{Command, Tier, TierChange};
use crate::tier::{NodeTier, status_of, take_over_objects};

/// The state of the tier comes without the pins after this time.
const PINS_TIMEOUT: Duration = Duration::from_secs(2);
/// The removal of a folder goes on in the background after this time.
const FORGET_WAIT: Duration = Duration::from_secs(10);

impl Cluster {
    /// This node's part in the tier.
    pub fn tier_here(&self) -> NodeTier {
        self.services.tier.status()
    }

    /// Each node's part in the tier, by name. Empty for a cluster that never had one.
    pub async fn tier_nodes(&self) -> Vec<(String, Result<NodeTier, BackupError>)> {
        let meta = self.meta();
        let has_tier = meta.tier != Tier::default() || (self.context.config.enables_tier && meta.level >= Level::THIRD);
        let nodes = meta.nodes.values().filter(|node| has_tier && !meta.is_drained(node.id));
        let mut all =
            join_all(nodes.map(|node| async { (node.name.clone(), status_of(&self.context, node.id).await) })).await;
        all.sort_by(|a, b| a.0.cmp(&b.0));
        all
    }

    /// Ids of the clusters that have a pin in this cluster's folder. `None` if the bucket does not tell.
    pub async fn tier_pins(&self) -> Option<Vec<String>> {
        let folder = self.context.directory(self.meta().tier.folder.as_ref()?).ok()?;
        tokio::time::timeout(PINS_TIMEOUT, blocking(move || folder.pins())).await.ok()?.ok()
    }

    /// Has all nodes try the configured bucket, and starts the tier there. Objects of an earlier folder are copied.
    pub async fn enable_tier(&self) -> Result<(), OperationError> {
        let folder = claim_tier(&self.context).await?;
        if let Some(old) = self.meta().tier.folder.as_ref().filter(|old| **old != folder) {
            let (old, cluster) = (self.context.directory(old)?, self.context.cluster_id());
            // No sweep runs there any more, so the pin needs no keys. It keeps the folder from `forget`.
            match blocking(move || old.check_present().and_then(|()| old.write_pin(&cluster, Default::default()))).await
            {
                Err(error) if !error.may_retry() => warn!(%error, "the former folder of the tier gets no pin"),
                pinned => pinned?,
            }
        }
        self.change_tier(TierChange::Enable { folder: folder.clone() }, |tier| {
            tier.is_enabled && tier.folder.as_ref() == Some(&folder)
        })
        .await
    }

    /// Has all nodes fetch their blocks back, if these fit.
    pub async fn disable_tier(&self) -> Result<(), OperationError> {
        if !self.meta().tier.is_enabled {
            return Ok(());
        }
        for (node, status) in self.tier_nodes().await {
            match status.map(|status| status.missing_room_bytes) {
                Ok(0) => {}
                Ok(missing_bytes) => return Err(BackupError::NoRoomForTier { node, missing_bytes }.into()),
                Err(_) => return Err(BackupError::Silent { node }.into()),
            }
        }
        self.change_tier(TierChange::Disable, |tier| !tier.is_enabled).await
    }

    /// Lets halted backups and a halted tier go on. The operator confirms that this is the only cluster with its id.
    pub async fn resume_tier(&self, cluster: &str) -> Result<(), OperationError> {
        let meta = self.meta();
        if cluster != meta.cluster {
            return Err(BackupError::NotThisCluster { cluster: meta.cluster.clone() }.into());
        }
        let round = match meta.tier.folder.as_ref().filter(|_| meta.tier.halted_by.is_some()) {
            Some(folder) => Some(take_over_objects(&self.context, folder).await?),
            None if meta.writers.halted.is_empty() => return Ok(()),
            None => None,
        };
        if meta.level >= Level::FOURTH {
            take_over(&self.context, round).await?;
            info!("resumed backups and the tier on request");
            return Ok(self.arrived(|now| now.writers.history != meta.writers.history).await?);
        }
        self.change_tier(TierChange::Resume { round: round.unwrap_or(0) }, |tier| tier.halted_by.is_none()).await
    }

    /// Removes another cluster's pin from a folder, or from this cluster's.
    pub async fn unpin_tier(&self, cluster: &str, folder: Option<&str>) -> Result<(), OperationError> {
        let meta = self.meta();
        let folder = self.folder_named(folder.or(meta.tier.folder.as_deref()).unwrap_or(&meta.cluster))?;
        if cluster == meta.cluster {
            self.check_unused(&folder).await?;
        }
        let cluster = cluster.to_owned();
        Ok(blocking(move || {
            if !folder.pins()?.contains(&cluster) {
                return Err(BackupError::UnknownPin { directory: folder.name(), cluster });
            }
            info!(folder = folder.name(), cluster, "removing a pin on request");
            folder.remove(&folder.pin_path(&cluster))
        })
        .await?)
    }

    /// Deletes the folder of a cluster that is gone. Returns `false` if that goes on in the background.
    pub async fn forget_tier(&self, folder: &str) -> Result<bool, OperationError> {
        let folder = self.folder_named(folder)?;
        self.check_unused(&folder).await?;
        let checked = folder.clone();
        let now_ms = self.context.stamp_ms().min(self.context.clocks.trusted_ms());
        blocking(move || checked.check_abandoned(now_ms)).await?;
        let removal = blocking(move || {
            folder
                .forget(now_ms)
                .inspect(|()| info!(folder = folder.name(), "deleted a folder on request"))
                .inspect_err(|error| warn!(%error, "a folder was not deleted; run `trine admin tier forget` again"))
        });
        Ok(tokio::time::timeout(FORGET_WAIT, removal).await.ok().transpose()?.is_some())
    }

    /// Takes the id of a cluster below the configured folder, or a whole URL or path.
    fn folder_named(&self, name: &str) -> Result<Directory, BackupError> {
        let is_id = !name.is_empty() && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '-');
        if is_id {
            self.context.home().ok_or(BackupError::NoTierStore)?.child(name)
        } else {
            self.context.directory(name)
        }
    }

    async fn check_unused(&self, folder: &Directory) -> Result<(), BackupError> {
        let (meta, directory) = (self.meta(), folder.name());
        let is_own = [&meta.tier.folder, &meta.backups.directory].iter().any(|own| own.as_ref() == Some(&directory));
        // A cluster without a folder has no sweep that would release its pins.
        let is_local =
            |(_, node): &(String, Result<NodeTier, _>)| node.as_ref().is_ok_and(|node| node.cold_blocks == 0);
        let is_borrowed = meta.tier.pinned.contains(&directory)
            && (meta.tier.folder.is_some() || !self.tier_nodes().await.iter().all(is_local));
        if is_own || is_borrowed {
            return Err(BackupError::InUse {
                directory,
                reason: "this cluster or its backups need it; see `trine admin tier`".to_owned(),
            });
        }
        Ok(())
    }

    async fn change_tier(&self, change: TierChange, is_there: impl Fn(&Tier) -> bool) -> Result<(), OperationError> {
        self.context.meta_command(&Command::ChangeTier(change.clone())).await?;
        info!(?change, "changed the tier on request");
        Ok(self.arrived(|meta| is_there(&meta.tier)).await?)
    }
}
