//! Backups and their list.
use std::path::Path;

use serde::Deserialize;
use serde_json::json;

use super::{Admin, Operation, PATIENCE};
use crate::error::{Error, Result};

/// A row of `GET /admin/v1/backups`.
#[derive(Clone, Debug, Deserialize)]
pub struct Backup {
    pub id: String,
    /// A restore to this time, in Unix ms, gives exactly this backup.
    pub time_ms: i64,
    pub copied_bytes: u64,
}

impl Admin {
    /// Makes a backup, and returns its row of the list.
    pub async fn back_up(&self, to: &Path) -> Result<Backup> {
        self.listed(to, &self.run(&json!({ "kind": "backup", "to": to })).await?).await
    }

    /// Finds the backup that an operation has made.
    pub async fn listed(&self, from: &Path, done: &Operation) -> Result<Backup> {
        #[derive(Deserialize)]
        struct Backups {
            backups: Vec<Backup>,
        }
        let request = self.http.get(self.url("backups")).query(&[("from", from)]).timeout(PATIENCE);
        let Backups { backups } = self.call(request).await?;
        let is_it =
            |row: &&Backup| done.backup.as_ref() == Some(&row.id) && done.copied_bytes == Some(row.copied_bytes);
        backups.iter().find(is_it).cloned().ok_or_else(|| Error::Promise {
            promise: "the list has every backup that is done",
            evidence: format!("{done:?} is not in {backups:?}"),
        })
    }

    /// The newest time behind the newest backup that can be restored, in Unix ms.
    pub async fn archived_until_ms(&self) -> Result<Option<i64>> {
        let list: serde_json::Value = self.call(self.http.get(self.url("backups")).timeout(PATIENCE)).await?;
        Ok(list["archived_until_ms"].as_i64())
    }

    /// Restores the state of a time in Unix ms, or of the newest archived time.
    pub async fn restore(&self, from: &Path, at_ms: Option<i64>) -> Result<()> {
        self.run(&json!({ "kind": "restore", "from": from, "at": at_ms.map(rfc3339) })).await.map(drop)
    }
}

/// Writes a time in Unix ms as the admin API reads it.
pub fn rfc3339(time_ms: i64) -> String {
    format!("{:.3}", jiff::Timestamp::from_millisecond(time_ms).expect("the times of tests lie near the present"))
}
