//! Changes of tables in the metadata that count their changes: rule groups, tokens, saved views, keep rules and drop rules.
use std::sync::Arc;
use std::time::Duration;

use trine_query::savings::{Change, Savings};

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

    /// Returns the keep rules and drop rules of a tenant; `None` if it has neither rules nor kept traces.
    pub fn savings(&self, tenant: &str) -> Option<Arc<Savings>> {
        self.context.meta.get()?.state.borrow().savings.of(tenant).cloned()
    }

    /// Changes the keep rules or drop rules of a tenant. Returns whether there was anything to change.
    pub async fn change_savings(&self, tenant: &str, change: Change) -> Result<bool, meta::Error> {
        self.context.meta().check_savings_level()?;
        let command = Command::ChangeSavings { tenant: tenant.to_owned(), change: change.clone() };
        let has_changed = self.change_table(&command, |state| state.savings.changes).await?;
        if !has_changed {
            // An earlier try has made the change, and this node may not know it yet.
            let is_known = |state: &MetaState| {
                let mut rules = Arc::unwrap_or_clone(state.savings.of(tenant).cloned().unwrap_or_default());
                rules.apply(change.clone(), 0) == Ok(false)
            };
            let arrival = tokio::time::timeout(ARRIVAL_PATIENCE, self.metadata_after(is_known, |_| ()));
            arrival.await.map_err(|_| meta::Error::Late)?;
        }
        Ok(has_changed)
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
