//! Memory of the state that a rule keeps between evaluations. The queries of a rule have an account of their own.
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Wake, Waker};

use futures::task::AtomicWaker;
use trine_store::fair::Claim;
use trine_store::model::Labels;

use super::alerts::Alerts;
use crate::memory::{Account, Charge};

/// Copies of a state: an evaluation makes the next one beside the last one. They share their labels.
const COPIES: usize = 2;
/// Memory of a series in a set, beside the text of its labels.
const SERIES_BYTES: usize = 48;
/// Memory of an alert in its map, beside labels and annotations.
const ALERT_BYTES: usize = 208;
/// Memory of the smallest map of annotations, without its texts.
const ANNOTATIONS_BYTES: usize = 544;
/// Memory of an annotation beside its characters.
const ANNOTATION_BYTES: usize = 32;

/// The state of a rule does not fit into the memory for rules.
#[derive(Debug, thiserror::Error)]
#[error(
    "alerts and recorded series need more than the {mebibytes} MiB of memory that this node has for all rules: \
     the tenant with the most of them yields first, and its firing alerts are still sent; \
     make the largest rules return fewer series, or raise node.memory_bytes"
)]
pub(super) struct NoRoom {
    mebibytes: u64,
    /// Whether the rule only waits for a larger tenant to yield.
    pub(super) is_passing: bool,
}

/// Charge for the state of one rule. Copies and later versions of the state share it, and the last one releases it.
///
/// The default charges nothing. All charges are equal, so that states compare by their content.
#[derive(Clone, Debug, Default)]
pub struct StateCharge(Option<Arc<Source>>);

#[derive(Debug)]
enum Source {
    /// The account of a query, for rules at past times.
    Query(Mutex<Charge>),
    /// The pool of all live rules. An account would take memory ahead, which adds up over thousands of rules.
    Pool { claim: Claim, held: Mutex<u64>, relay: Arc<Relay> },
}

/// Wakes the present task of a group. The pool would keep the tasks of all its earlier versions.
#[derive(Debug, Default)]
struct Relay(AtomicWaker);

impl Wake for Relay {
    fn wake(self: Arc<Self>) {
        self.0.wake();
    }
}

impl Relay {
    /// Passes on the next call to yield.
    fn listen(self: &Arc<Self>, claim: &Claim) {
        if claim.poll_yield(&mut Context::from_waker(&Waker::from(self.clone()))).is_ready() {
            self.0.wake();
        }
    }
}

impl PartialEq for StateCharge {
    fn eq(&self, _other: &Self) -> bool {
        true
    }
}

impl StateCharge {
    /// Ties the charge to an account, unless it has a source.
    pub(super) fn open(&mut self, account: &Account) {
        self.0.get_or_insert_with(|| Arc::new(Source::Query(Mutex::new(account.open()))));
    }

    /// Ties the charge to a pool, unless it has a source.
    pub(super) fn open_claim(&mut self, claim: Claim) {
        self.0.get_or_insert_with(|| {
            let relay = Arc::new(Relay::default());
            relay.listen(&claim);
            Arc::new(Source::Pool { claim, held: Mutex::new(0), relay })
        });
    }

    /// Makes the charge at least `bytes` large. On an error it stays as it was.
    pub(super) fn grow_to(&self, bytes: u64) -> Result<(), NoRoom> {
        match self.0.as_deref() {
            None => Ok(()),
            Some(Source::Query(charge)) => {
                let mut charge = charge.lock().unwrap_or_else(PoisonError::into_inner);
                let more = bytes.saturating_sub(charge.bytes());
                let mebibytes = charge.account().bytes_max() >> 20;
                charge.add(more).map_err(|_| NoRoom { mebibytes, is_passing: false })
            }
            Some(Source::Pool { claim, held, .. }) => {
                let mut held = held.lock().unwrap_or_else(PoisonError::into_inner);
                // The retries of a rule hold up its group, so only a rule that surely fits into the reserve waits.
                let is_small = bytes <= claim.pool().limit().reserve / 4;
                let more = bytes.saturating_sub(*held);
                claim.take(more).map_err(|full| refuse(claim, is_small && !full.is_over_share))?;
                *held += more;
                Ok(())
            }
        }
    }

    /// Makes the charge at most `bytes` large.
    pub(super) fn shrink_to(&self, bytes: u64) {
        match self.0.as_deref() {
            None => {}
            Some(Source::Query(charge)) => {
                let mut charge = charge.lock().unwrap_or_else(PoisonError::into_inner);
                let spare = charge.bytes().saturating_sub(bytes);
                charge.sub(spare);
            }
            Some(Source::Pool { claim, held, .. }) => {
                let mut held = held.lock().unwrap_or_else(PoisonError::into_inner);
                if *held > bytes {
                    claim.give(*held - bytes);
                    *held = bytes;
                }
            }
        }
    }

    /// Whether a smaller tenant needs the memory. If not, `waker` is woken once one does.
    pub(super) fn must_yield(&self, waker: &Waker) -> bool {
        let Some(Source::Pool { claim, relay, .. }) = self.0.as_deref() else { return false };
        relay.0.register(waker);
        claim.must_yield()
    }

    /// The error of a rule that must yield. Counts it for the tenant.
    pub(super) fn yield_error(&self) -> Option<NoRoom> {
        let Some(Source::Pool { claim, .. }) = self.0.as_deref() else { return None };
        claim.must_yield().then(|| refuse(claim, false))
    }

    /// Goes on with `bytes` after a yield.
    pub(super) fn resume(&self, bytes: u64) {
        self.shrink_to(bytes);
        if let Some(Source::Pool { claim, relay, .. }) = self.0.as_deref() {
            claim.resume();
            relay.listen(claim);
        }
        // Packed alerts from another owner stay even without room. The registers of their shard bound them.
        self.grow_to(bytes).unwrap_or_default();
    }
}

fn refuse(claim: &Claim, is_passing: bool) -> NoRoom {
    claim.pool().count_refusals(claim.tenant(), 1);
    NoRoom { mebibytes: claim.pool().limit().capacity >> 20, is_passing }
}

/// Estimated memory of one alert, without its series.
pub(super) fn alert_bytes(labels: &Labels, annotations: &BTreeMap<String, String>) -> u64 {
    let texts: usize = annotations.iter().map(|(name, text)| ANNOTATION_BYTES + name.len() + text.len()).sum();
    let map = if annotations.is_empty() { 0 } else { ANNOTATIONS_BYTES };
    (labels.as_bytes().len() + COPIES * (ALERT_BYTES + map + texts)) as u64
}

/// Estimated memory of the state of a rule.
pub(super) fn state_bytes(alerts: &Alerts, written: &BTreeSet<Labels>) -> u64 {
    let series = written.iter().map(|labels| (labels.as_bytes().len() + COPIES * SERIES_BYTES) as u64);
    alerts.iter().map(|(labels, alert)| alert_bytes(labels, &alert.annotations)).chain(series).sum()
}
