//! Follows the requests to delete lines and traces through the tables behind a restored time.
//!
//! A cancelled request leaves the table within moments, so most cancellations show only as its absence.

use std::collections::BTreeMap;

use crate::meta::{LineDelete, LineDeleteState, LineDeletes};

/// Tables within this time may be out of order, because a backup and each leader date their own.
const DISORDER_MS: u64 = 60_000;

pub(super) struct LaterRequests {
    /// The last known state of each request, by id.
    pub(super) requests: BTreeMap<u64, LineDelete>,
    /// The number of changes in the last table.
    changes: u64,
    /// The time of the last table, Unix ms.
    time_ms: u64,
}

impl LaterRequests {
    /// Begins with the table of the restored time.
    pub(super) fn new(table: &LineDeletes, time_ms: u64) -> Self {
        let requests = table.requests().iter().map(|request| (request.id, request.clone())).collect();
        Self { requests, changes: table.changes(), time_ms }
    }

    /// Takes the next table by time.
    pub(super) fn follow(&mut self, table: &LineDeletes, time_ms: u64) {
        // An older table lacks the newest requests, which would look cancelled. A much later one with fewer changes
        // comes from a recovery of the metadata, and counts.
        if table.changes() < self.changes && time_ms < self.time_ms.saturating_add(DISORDER_MS) {
            return;
        }
        // In doubt the request was processed, because deleted data must not return. The operator can still skip it.
        let may_have_forgotten = table.may_have_forgotten();
        for request in self.requests.values_mut().filter(|request| request.is_in_shards()) {
            let may_be_processed = may_have_forgotten && time_ms > request.due_ms;
            if table.get(request.id).is_none() && !may_be_processed {
                request.state = LineDeleteState::Cancelled;
            }
        }
        self.requests.extend(table.requests().iter().map(|request| (request.id, request.clone())));
        (self.changes, self.time_ms) = (table.changes(), time_ms);
    }
}
