//! Memory of the state that a rule keeps between evaluations. The queries of a rule have an account of their own.
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError};

use trine_store::model::Labels;

use super::alerts::Alerts;
use crate::memory::{Account, Charge};

/// Copies of a state: the ruler continues from one and shows another. They share their labels.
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
     make the largest rules return fewer series, or raise node.memory_bytes"
)]
pub(super) struct NoRoom {
    mebibytes: u64,
}

/// Charge for the state of one rule. Copies and later versions of the state share it, and the last one releases it.
///
/// The default charges nothing. All charges are equal, so that states compare by their content.
#[derive(Clone, Debug, Default)]
pub struct StateCharge(Option<Arc<Mutex<Charge>>>);

impl PartialEq for StateCharge {
    fn eq(&self, _other: &Self) -> bool {
        true
    }
}

impl StateCharge {
    /// Ties the charge to an account, unless it has one.
    pub(super) fn open(&mut self, account: &Account) {
        self.0.get_or_insert_with(|| Arc::new(Mutex::new(account.open())));
    }

    /// Makes the charge at least `bytes` large. On an error it stays as it was.
    pub(super) fn grow_to(&self, bytes: u64) -> Result<(), NoRoom> {
        let Some(charge) = &self.0 else { return Ok(()) };
        let mut charge = charge.lock().unwrap_or_else(PoisonError::into_inner);
        let more = bytes.saturating_sub(charge.bytes());
        let mebibytes = charge.account().bytes_max() >> 20;
        charge.add(more).map_err(|_| NoRoom { mebibytes })
    }

    /// Makes the charge at most `bytes` large.
    pub(super) fn shrink_to(&self, bytes: u64) {
        let Some(charge) = &self.0 else { return };
        let mut charge = charge.lock().unwrap_or_else(PoisonError::into_inner);
        let spare = charge.bytes().saturating_sub(bytes);
        charge.sub(spare);
    }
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
