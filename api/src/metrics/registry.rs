//! Counters of the surfaces since the process started.
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use trine_query::memory::QueryMemory;
use trine_store::shard::{Ledger, PartOutcome};

/// Requests of one operation and status.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct RequestCount {
    pub(super) requests: u64,
    pub(super) seconds: f64,
}

/// Data of one tenant, counted as Loki, Tempo and Mimir count it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct TenantCount {
    /// Log lines received, whether they are stored or refused.
    pub(crate) lines: u64,
    /// Bytes of these lines and of their structured metadata.
    pub(crate) line_bytes: u64,
    /// Spans received, whether they are stored or refused.
    pub(crate) spans: u64,
    /// Samples and native histograms that are stored.
    pub(crate) samples: u64,
}

/// Counters that requests add to.
#[derive(Debug, Default)]
pub(crate) struct Registry {
    requests: Mutex<BTreeMap<(&'static str, u16), RequestCount>>,
    rejected: Mutex<BTreeMap<(&'static str, &'static str), u64>>,
    packets: Mutex<BTreeMap<[&'static str; 2], u64>>,
    tenants: Mutex<BTreeMap<Box<str>, TenantCount>>,
    body_bytes: AtomicU64,
    cut: AtomicU64,
    accepted: AtomicU64,
    repeated: AtomicU64,
    conflicts: AtomicU64,
    demoted: AtomicU64,
}

/// State of the surfaces at one scrape.
#[derive(Debug)]
pub(crate) struct Snapshot {
    pub(super) requests: BTreeMap<(&'static str, u16), RequestCount>,
    pub(super) rejected: BTreeMap<(&'static str, &'static str), u64>,
    /// Dropped packets by listener and reason.
    pub(super) packets: BTreeMap<[&'static str; 2], u64>,
    pub(super) tenants: BTreeMap<Box<str>, TenantCount>,
    /// Facts by what the shards did with them.
    pub(super) outcomes: [(&'static str, u64); 4],
    pub(super) body_bytes: u64,
    pub(super) cut: u64,
    pub(super) inflight_bytes: usize,
    pub(super) request_peaks_bytes: u64,
    pub(super) query_bytes: u64,
    pub(super) query_bytes_max: u64,
    pub(super) query_refusals: u64,
    pub(super) query_peaks_bytes: u64,
}

impl Registry {
    /// Counts a finished request.
    pub(crate) fn count_request(&self, operation: &'static str, status: u16, took: Duration) {
        let mut requests = self.requests.lock().unwrap_or_else(PoisonError::into_inner);
        let count = requests.entry((operation, status)).or_default();
        count.requests += 1;
        count.seconds += took.as_secs_f64();
    }

    /// Counts facts that were dropped before the shards saw them.
    pub(crate) fn count_rejected(&self, signal: &'static str, reason: &'static str, facts: u64) {
        if facts > 0 {
            let mut rejected = self.rejected.lock().unwrap_or_else(PoisonError::into_inner);
            *rejected.entry((signal, reason)).or_default() += facts;
        }
    }

    /// Counts a UDP packet whose spans were not all stored.
    pub(crate) fn count_dropped_packet(&self, listener: &'static str, reason: &'static str) {
        *self.packets.lock().unwrap_or_else(PoisonError::into_inner).entry([listener, reason]).or_default() += 1;
    }

    /// Adds the data of one request to its tenant's. The tenants beyond [`Ledger::TENANTS_MAX`] share one empty name, as
    /// in the ledger.
    pub(crate) fn count_tenant(&self, tenant: &str, data: TenantCount) {
        if data == TenantCount::default() {
            return;
        }
        let mut tenants = self.tenants.lock().unwrap_or_else(PoisonError::into_inner);
        let has_room = tenants.contains_key(tenant) || tenants.len() < Ledger::TENANTS_MAX;
        let count = tenants.entry(if has_room { tenant } else { "" }.into()).or_default();
        count.lines += data.lines;
        count.line_bytes += data.line_bytes;
        count.spans += data.spans;
        count.samples += data.samples;
    }

    /// Counts the bytes of a request's body as they were received.
    pub(crate) fn count_body(&self, bytes: usize) {
        self.body_bytes.fetch_add(bytes as u64, Ordering::Relaxed);
    }

    /// Counts texts that were cut at their limit.
    pub(crate) fn count_cut(&self, texts: u64) {
        self.cut.fetch_add(texts, Ordering::Relaxed);
    }

    /// Counts outcomes of parts, each with whether its series have lost labels.
    pub(crate) fn count_outcomes<'o>(&self, outcomes: impl Iterator<Item = (bool, &'o PartOutcome)>) {
        for (demoted, o) in outcomes {
            self.accepted.fetch_add(u64::from(o.accepted), Ordering::Relaxed);
            self.repeated.fetch_add(u64::from(o.repeated), Ordering::Relaxed);
            let conflicts = if demoted { &self.demoted } else { &self.conflicts };
            conflicts.fetch_add(u64::from(o.conflicts_count), Ordering::Relaxed);
        }
    }

    /// Copies all counters; `inflight_bytes` is what the budget of request bodies holds now.
    pub(crate) fn snapshot(&self, inflight_bytes: usize, request_peaks_bytes: u64, queries: &QueryMemory) -> Snapshot {
        let outcomes = [
            ("accepted", &self.accepted),
            ("repeated", &self.repeated),
            ("conflict", &self.conflicts),
            ("demoted_conflict", &self.demoted),
        ];
        Snapshot {
            requests: self.requests.lock().unwrap_or_else(PoisonError::into_inner).clone(),
            rejected: self.rejected.lock().unwrap_or_else(PoisonError::into_inner).clone(),
            packets: self.packets.lock().unwrap_or_else(PoisonError::into_inner).clone(),
            tenants: self.tenants.lock().unwrap_or_else(PoisonError::into_inner).clone(),
            outcomes: outcomes.map(|(outcome, count)| (outcome, count.load(Ordering::Relaxed))),
            body_bytes: self.body_bytes.load(Ordering::Relaxed),
            cut: self.cut.load(Ordering::Relaxed),
            inflight_bytes,
            request_peaks_bytes,
            query_bytes: queries.held_bytes(),
            query_bytes_max: queries.bytes_max(),
            query_refusals: queries.refused_count(),
            query_peaks_bytes: queries.peaks_bytes(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tenants_beyond_the_bound_share_a_name() {
        let registry = Registry::default();
        let line = TenantCount { lines: 1, line_bytes: 10, ..TenantCount::default() };
        for tenant in 0..Ledger::TENANTS_MAX + 5 {
            registry.count_tenant(&tenant.to_string(), line);
        }
        registry.count_tenant("7", line);
        registry.count_tenant("idle", TenantCount::default());
        let tenants = registry.snapshot(0, 0, &QueryMemory::unbounded()).tenants;
        assert_eq!(tenants.len(), Ledger::TENANTS_MAX + 1);
        assert_eq!((tenants["7"].lines, tenants[""].lines, tenants[""].line_bytes), (2, 5, 50));
    }
}
