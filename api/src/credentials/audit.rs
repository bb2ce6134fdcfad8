//! Records of who changed what, and of who was refused.
use std::sync::OnceLock;

use tokio::sync::mpsc;
use trine_protocol::audit::AuditRecord;

/// Records that wait to be stored.
const QUEUE_RECORDS: usize = 10_000;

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
