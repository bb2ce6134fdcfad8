//! Deletion of series and log lines, for the surfaces.
use trine_store::limits::DeleteSeries;

use super::Cluster;
use super::upgrade::{UpgradeError, unfinished};
use crate::host::level::Level;
use crate::meta::{self, Command, LineDelete, LineDeleteChange, LineDeleteState, Setting};
use crate::retention::deletions::delete_series;
pub use crate::retention::deletions::{DeleteError, NotApplied};
use crate::retention::line_deletes::advance;

/// Failure to delete log lines, or to cancel that.
#[derive(Debug, thiserror::Error)]
pub enum LineDeleteError {
    /// The cluster's level has no such requests yet.
    #[error(transparent)]
    Unfinished(#[from] UpgradeError),
    #[error("the cancel window is timed by the clocks of most nodes, and these do not answer; try again in a moment")]
    NoTime,
    #[error(transparent)]
    Meta(#[from] meta::Error),
    /// The cluster will do the rest by itself.
    #[error("the change of delete request {id:016x} is recorded, and not every shard has applied it yet")]
    NotYet { id: u64, source: NotApplied },
}

impl Cluster {
    /// Deletes samples of series. Returns once no query sees them any more. Series that are written later are seen.
    pub async fn delete_series(&self, delete: DeleteSeries) -> Result<(), DeleteError> {
        delete_series(&self.context, delete).await
    }

    /// Deletes the lines that a checked query finds between two times in Unix ns. Returns the id of the request once no query
    /// sees them any more.
    pub async fn delete_lines(
        &self,
        tenant: &str,
        query: &str,
        (start_ns, end_ns): (i64, i64),
    ) -> Result<u64, LineDeleteError> {
        let (made_ms, id) = (self.time_of_change().await?, rand::random());
        let meta = self.context.meta();
        let table = meta.settings.as_ref().ok_or(meta::Error::Refused(crate::error::wire_text::Refusal::NoSettings))?;
        let due_ms = made_ms.saturating_add(table.rows.get(Some(tenant), Setting::LogsCancelPeriod));
        let (tenant, query, state) = (tenant.to_owned(), query.to_owned(), LineDeleteState::Hiding);
        let request = LineDelete { id, tenant, query, start_ns, end_ns, made_ms, due_ms, state };
        self.change_line_delete(id, LineDeleteChange::Request(request)).await?;
        Ok(id)
    }

    /// Takes a request back. Returns once queries see the lines again that are still there.
    pub async fn cancel_line_delete(&self, tenant: &str, id: u64, is_forced: bool) -> Result<(), LineDeleteError> {
        let at_ms = self.time_of_change().await?;
        self.change_line_delete(id, LineDeleteChange::Cancel { tenant: tenant.to_owned(), id, is_forced, at_ms }).await
    }

    /// The requests of a tenant as this node knows them, oldest first, and the number of shards.
    pub fn line_deletes(&self, tenant: &str) -> (Vec<LineDelete>, usize) {
        let meta = self.context.meta();
        let own = meta.line_deletes.requests().iter().filter(|request| request.tenant == tenant);
        (own.cloned().collect(), meta.shards.len())
    }

    async fn time_of_change(&self) -> Result<u64, LineDeleteError> {
        let meta = self.context.meta();
        if meta.level < Level::SECOND {
            return Err(unfinished(&self.context).await.into());
        }
        self.context.clocks.median_ms(meta.nodes_in_use()).ok_or(LineDeleteError::NoTime)
    }

    async fn change_line_delete(&self, id: u64, change: LineDeleteChange) -> Result<(), LineDeleteError> {
        self.change_table(&Command::ChangeLineDeletes(change), |state| state.line_deletes.changes()).await?;
        advance(&self.context, id).await.map_err(|source| LineDeleteError::NotYet { id, source })
    }
}
