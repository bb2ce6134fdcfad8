//! Counters of all discovery in this process, with the names that Prometheus gives them.
use std::collections::BTreeMap;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex, PoisonError, Weak};

use crate::kubernetes;

/// Name, labels and value of a counter.
pub type Counter = (&'static str, Vec<(&'static str, String)>, u64);

pub(super) static HTTP_FAILURES: AtomicU64 = AtomicU64::new(0);
pub(super) static CONSUL_FAILURES: AtomicU64 = AtomicU64::new(0);
pub(super) static DNS_FAILURES: AtomicU64 = AtomicU64::new(0);
pub(super) static FILE_ERRORS: AtomicU64 = AtomicU64::new(0);
pub(super) static KUBERNETES_BYTES: AtomicU64 = AtomicU64::new(0);
/// Failed refreshes by kind of discovery and job. A counter ends with the last source that uses it.
static REFRESH_FAILURES: Mutex<BTreeMap<(&str, String), Weak<AtomicU64>>> = Mutex::new(BTreeMap::new());

/// Returns the counter for the failed refreshes of a job. It is listed from now on, so that its first rise shows.
pub(super) fn refresh_failures(mechanism: &'static str, job: &str) -> Arc<AtomicU64> {
    let mut all = REFRESH_FAILURES.lock().unwrap_or_else(PoisonError::into_inner);
    all.retain(|_, counter| counter.strong_count() > 0);
    let known = all.entry((mechanism, job.to_owned())).or_default();
    let counter = known.upgrade().unwrap_or_default();
    *known = Arc::downgrade(&counter);
    counter
}

/// Estimated memory of all groups of targets from Kubernetes.
pub fn kubernetes_bytes() -> u64 {
    KUBERNETES_BYTES.load(Relaxed)
}

/// Returns all counters. Rows with one name follow each other.
pub fn counters() -> Vec<Counter> {
    let mut rows = vec![
        ("prometheus_sd_consul_rpc_failures_total", Vec::new(), CONSUL_FAILURES.load(Relaxed)),
        ("prometheus_sd_dns_lookup_failures_total", Vec::new(), DNS_FAILURES.load(Relaxed)),
        ("prometheus_sd_file_read_errors_total", Vec::new(), FILE_ERRORS.load(Relaxed)),
        ("prometheus_sd_http_failures_total", Vec::new(), HTTP_FAILURES.load(Relaxed)),
        ("prometheus_sd_kubernetes_failures_total", Vec::new(), kubernetes::counters::failures()),
    ];
    for (role, event, count) in kubernetes::counters::events() {
        let labels = vec![("event", event.to_owned()), ("role", role.to_owned())];
        rows.push(("prometheus_sd_kubernetes_events_total", labels, count));
    }
    for ((mechanism, job), counter) in REFRESH_FAILURES.lock().unwrap_or_else(PoisonError::into_inner).iter() {
        let labels = vec![("config", job.clone()), ("mechanism", (*mechanism).to_owned())];
        rows.extend(
            counter.upgrade().map(|count| ("prometheus_sd_refresh_failures_total", labels, count.load(Relaxed))),
        );
    }
    rows
}
