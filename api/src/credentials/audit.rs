//! Records of who changed what, and of who was refused.
use std::net::IpAddr;
use std::sync::OnceLock;

use serde::{Deserialize, Serialize};
use tokio::sync::mpsc;

/// Label `source` of the trail's streams.
pub const AUDIT_SOURCE: &str = "trine-audit";
/// Records that wait to be stored.
const QUEUE_RECORDS: usize = 10_000;

/// A change, or a refused request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditRecord {
    /// Time of the request, in ns. The log line has it, too.
    #[serde(skip)]
    pub time_ns: i64,
    /// Name of the token; empty if there was none, or an unknown one.
    pub user: String,
    pub from: Option<IpAddr>,
    /// Method and path.
    pub action: String,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub tenant: String,
    /// HTTP status of the answer.
    pub status: u16,
    /// New values, or the token that changed.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub change: String,
    /// Why the request was refused.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub reason: String,
}

/// An answer's part for the audit trail: what changed.
#[derive(Clone, Debug)]
pub(crate) struct Changed(pub(crate) String);

/// The way of records to whoever stores them.
#[derive(Debug, Default)]
pub(crate) struct Audit(OnceLock<mpsc::Sender<AuditRecord>>);

impl Audit {
    /// Records from now on. `None` for all calls but the first.
    pub(crate) fn open(&self) -> Option<mpsc::Receiver<AuditRecord>> {
        let (sender, records) = mpsc::channel(QUEUE_RECORDS);
        self.0.set(sender).is_ok().then_some(records)
    }

    pub(crate) fn record(&self, record: AuditRecord) {
        if let Some(sender) = self.0.get()
            && let Err(mpsc::error::TrySendError::Full(record)) = sender.try_send(record)
        {
            tracing::warn!(
                user = record.user,
                action = record.action,
                status = record.status,
                "the audit trail is full; this record is only here"
            );
        }
    }
}
