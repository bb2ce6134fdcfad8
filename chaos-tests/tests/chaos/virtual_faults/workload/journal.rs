//! The history of a run, its violations, and the counts of its checks. It outlives a run that panics or hangs.
use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// The kind of a violation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Wrong {
    /// An answer lacks a fact that is present.
    Missing,
    /// An answer has a fact that is deleted, expired or was never written.
    Returned,
    /// A fact is doubled, changed or not whole.
    Altered,
    /// A request counts as processed while a shard still has its data.
    FalseDone,
    /// A removal has begun within its cancel window.
    Early,
    NotForwarded,
    MissingObject,
    Ledger,
    /// A stall, a failed operation, a panic, an exit or damage.
    Failure,
}

#[derive(Clone, Default)]
pub(super) struct Record {
    pub(super) history: Vec<String>,
    pub(super) violations: Vec<(Wrong, String)>,
    pub(super) counts: BTreeMap<String, usize>,
}

impl fmt::Display for Record {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.history.iter().try_for_each(|step| writeln!(f, "{step}"))?;
        self.violations.iter().take(10).try_for_each(|(wrong, text)| writeln!(f, "VIOLATION {wrong:?}: {text}"))
    }
}

#[derive(Clone, Default)]
pub(super) struct Journal(Arc<Mutex<Record>>);

impl Journal {
    pub(super) fn record(&self) -> MutexGuard<'_, Record> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
