//! Follows the requests to delete lines and traces through the tables behind a restored time.
//!
//! A cancelled request leaves the table within moments, so most cancellations show only as its absence.
//! The steps in the shards' logs settle the cases that the tables leave in doubt.

use std::collections::BTreeMap;

use trine_store::limits::{DeleteStep, LinesStep};

use crate::meta::{LineDelete, LineDeleteState, LineDeletes};

/// Tables within this time may be out of order, because a backup and each leader date their own.
const DISORDER_MS: u64 = 60_000;
/// Cancel window of a request that no table knows. It is the default one.
const WINDOW_MS: u64 = 24 * 3_600_000;

pub(super) struct LaterRequests {
    /// The last known state of each request, by id.
    pub(super) requests: BTreeMap<u64, LineDelete>,
    /// The number of changes in the last table.
    changes: u64,
    /// The restored time, and that of the last table, Unix ms.
    at_ms: u64,
    time_ms: u64,
    /// Whether any table may have dropped a processed request.
    may_have_forgotten: bool,
}

impl LaterRequests {
    /// Begins with the table of the restored time `at_ms`. It is no older than its backup of `base_ms`.
    pub(super) fn new(table: &LineDeletes, base_ms: u64, at_ms: u64) -> Self {
        let requests = table.requests().iter().map(|request| (request.id, request.clone())).collect();
        Self {
            requests,
            changes: table.changes(),
            at_ms,
            time_ms: base_ms,
            may_have_forgotten: table.may_have_forgotten(),
        }
    }

    /// Takes the next table by time.
    pub(super) fn follow(&mut self, table: &LineDeletes, time_ms: u64) {
        // An older table lacks the newest requests, which would look cancelled. A much later one with fewer changes
        // comes from a recovery of the metadata, and counts.
        if table.changes() < self.changes && time_ms < self.time_ms.max(self.at_ms).saturating_add(DISORDER_MS) {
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
        (self.changes, self.time_ms) = (table.changes(), self.time_ms.max(time_ms));
        self.may_have_forgotten |= may_have_forgotten;
    }

    /// Takes a step from a shard's log, after all tables.
    pub(super) fn note(&mut self, LinesStep { step, delete }: &LinesStep, time_ms: u64) {
        let is_cancel = *step == DeleteStep::Cancel;
        if let Some(known) = self.requests.get_mut(&delete.id) {
            if is_cancel {
                known.state = LineDeleteState::Cancelled;
            }
            return;
        }
        let request = LineDelete {
            id: delete.id,
            tenant: delete.tenant.to_string(),
            query: delete.query.to_string(),
            start_ns: delete.min_ns,
            end_ns: delete.max_ns,
            made_ms: time_ms,
            due_ms: time_ms.saturating_add(WINDOW_MS),
            state: LineDeleteState::Cancelled,
        };
        // A request that is newer than all tables is still open. The restored cluster makes its own repeats.
        if !is_cancel && time_ms > self.time_ms && !request.is_repeat() {
            self.requests.insert(request.id, LineDelete { state: LineDeleteState::Hiding, ..request });
        } else if is_cancel || !self.may_have_forgotten {
            self.requests.insert(request.id, request);
        }
    }
}
