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
    /// HTTP status of the answer, or 499 if the request ended without one.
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

/// Queues of records: one for the cluster and one for a place outside, so that neither holds up the other.
#[derive(Debug, Default)]
pub(crate) struct Audit([OnceLock<mpsc::Sender<AuditRecord>>; 2]);

impl Audit {
    /// Records from now on. `None` once both queues are taken.
    pub(crate) fn open(&self) -> Option<mpsc::Receiver<AuditRecord>> {
        let (sender, records) = mpsc::channel(QUEUE_RECORDS);
        self.0.iter().any(|queue| queue.set(sender.clone()).is_ok()).then_some(records)
    }

    pub(crate) fn record(&self, record: AuditRecord) {
        for queue in self.0.iter().filter_map(OnceLock::get) {
            let Err(mpsc::error::TrySendError::Full(_)) = queue.try_send(record.clone()) else { continue };
            tracing::warn!(
                user = record.user,
                action = record.action,
                status = record.status,
                "a queue of the audit trail is full, so it lacks this record"
            );
        }
    }
}
