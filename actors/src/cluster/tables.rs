//! Changes of tables in the metadata that count their changes: rule groups, tokens and saved views.
use std::time::Duration;

use super::Cluster;
use crate::error::wire_text::Refusal;
use crate::host::level::Level;
use crate::meta::{self, Command, MetaState, Reply, SavedView};

/// Longest wait of a request for its change to arrive in this node's metadata.
const ARRIVAL_PATIENCE: Duration = Duration::from_secs(5);
/// Pause of a task that waits for changes before the node belongs to a cluster.
const NO_CLUSTER_PAUSE: Duration = Duration::from_millis(20);

impl Cluster {
    /// Saves a view, or deletes it with `None`. Returns whether there was anything to change.
    pub async fn set_view(&self, tenant: &str, id: &str, view: Option<SavedView>) -> Result<bool, meta::Error> {
        // A node of an earlier release stops at a command that it cannot read.
        if self.context.meta().level < Level::THIRD {
            return Err(Refusal::NeedsLevel { level: Level::THIRD.number() }.into());
        }
        let command = Command::SetView { tenant: tenant.to_owned(), id: id.to_owned(), view };
        self.change_table(&command, |state| state.views.changes).await
    }

    /// Changes a table, and returns once this node knows the change. `changes` is the table's number of changes. Returns whether there
    /// was anything to change.
    pub(super) async fn change_table(
        &self,
        command: &Command,
        changes: impl Fn(&MetaState) -> u64,
    ) -> Result<bool, meta::Error> {
        let made = match self.context.meta_command(command).await? {
            Reply::Changes(made) => made,
            Reply::Done => return Ok(false),
            other => return Err(meta::Error::unexpected(other)),
        };
        let mut state = self.context.meta.get().ok_or(meta::Error::Refused(Refusal::NoCluster))?.state.clone();
        match tokio::time::timeout(ARRIVAL_PATIENCE, state.wait_for(|state| changes(state) >= made)).await {
            Ok(Ok(_)) => Ok(true),
            Ok(Err(_)) => Err(meta::Error::Stopping),
            Err(_) => Err(meta::Error::Late),
        }
    }

    /// Returns a part of the metadata once `has_changed` holds.
    pub(super) async fn metadata_after<T>(
        &self,
        has_changed: impl Fn(&MetaState) -> bool,
        part: impl Fn(&MetaState) -> T,
    ) -> T {
        loop {
            if let Some(meta) = self.context.meta.get()
                && let Ok(state) = meta.state.clone().wait_for(|state| has_changed(state)).await
            {
                return part(&state);
            }
            tokio::time::sleep(NO_CLUSTER_PAUSE).await;
        }
    }
}
