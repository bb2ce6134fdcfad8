//! Counts of the events and failures of all watches in this process.
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use super::Kind;

/// Kinds whose events are counted, with the names of their roles.
const ROLES: [(Kind, &str); 6] = [
    (Kind::Endpoints, "endpoints"),
    (Kind::EndpointSlice, "endpointslice"),
    (Kind::Ingress, "ingress"),
    (Kind::Node, "node"),
    (Kind::Pod, "pod"),
    (Kind::Service, "service"),
];
/// Names of the changes, in the order of [`Change`].
const CHANGES: [&str; 3] = ["add", "delete", "update"];

static EVENTS: [[AtomicU64; CHANGES.len()]; ROLES.len()] = [const { [const { AtomicU64::new(0) }; _] }; _];
static FAILURES: AtomicU64 = AtomicU64::new(0);

#[derive(Clone, Copy)]
pub(super) enum Change {
    Add,
    Delete,
    Update,
}

pub(super) fn count_event(kind: Kind, change: Change) {
    if let Some(role) = ROLES.iter().position(|(known, _)| *known == kind) {
        EVENTS[role][change as usize].fetch_add(1, Relaxed);
    }
}

pub(super) fn count_failure() {
    FAILURES.fetch_add(1, Relaxed);
}

/// Role, change and count of each kind of event. An event of a shared watch counts once.
pub(crate) fn events() -> impl Iterator<Item = (&'static str, &'static str, u64)> {
    ROLES.iter().zip(&EVENTS).flat_map(|((_, role), counts)| {
        CHANGES.iter().zip(counts).map(|(change, count)| (*role, *change, count.load(Relaxed)))
    })
}

/// Number of lists and watches that failed.
pub(crate) fn failures() -> u64 {
    FAILURES.load(Relaxed)
}
