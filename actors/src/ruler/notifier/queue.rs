//! Queue of one Alertmanager: the newest state of each alert that the Alertmanager has not accepted yet.
//!
//! Alerts leave in the order in which they came, and a newer state takes the place of the older one. A queue that is
//! full drops the alerts whose states are the oldest.
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use tokio::time::Instant;

use super::delivery::Ticket;
use super::message::{Key, Message};

/// Memory of an alert besides its message.
const OVERHEAD_BYTES: usize = 256;

/// Limits of a queue.
#[derive(Clone, Copy, Debug)]
pub(crate) struct QueueLimits {
    pub alerts: usize,
    pub bytes: usize,
}

impl Default for QueueLimits {
    /// The same number of alerts as in Prometheus.
    fn default() -> Self {
        Self { alerts: 10_000, bytes: 64 << 20 }
    }
}

/// An alert on its way to one Alertmanager.
#[derive(Debug)]
pub(super) struct Waiting {
    pub(super) message: Arc<Message>,
    /// One for each caller that waits for this state or an older one.
    pub(super) tickets: Vec<Ticket>,
    /// End of the tries. An alert that has not been tried yet does not expire.
    pub(super) expires: Instant,
    pub(super) is_tried: bool,
}

impl Waiting {
    fn bytes(&self) -> usize {
        OVERHEAD_BYTES + self.message.json.len()
    }

    fn age(&self) -> Age {
        (self.message.time_ms, self.message.lot, self.message.key)
    }
}

/// Order in which a full queue drops alerts. The lot decides between states of the same time; a fixed order would drop
/// the same alerts after every evaluation.
type Age = (i64, u64, Key);

#[derive(Debug, Default)]
pub(super) struct Queue {
    limits: QueueLimits,
    alerts: HashMap<Key, (u64, Waiting)>,
    places: BTreeMap<u64, Key>,
    ages: BTreeSet<Age>,
    next_place: u64,
    bytes: usize,
    dropped: u64,
}

impl Queue {
    pub(super) fn new(limits: QueueLimits) -> Self {
        Self { limits, ..Self::default() }
    }

    pub(super) fn len(&self) -> usize {
        self.alerts.len()
    }

    /// Alerts that were dropped because the queue was full or because they expired.
    pub(super) fn dropped(&self) -> u64 {
        self.dropped
    }

    /// Adds an alert, or gives one back after a failed try. The newer state of an alert stays.
    pub(super) fn push(&mut self, new: Waiting) {
        let (place, kept) = match self.remove(new.message.key) {
            None => {
                self.next_place += 1;
                (self.next_place, new)
            }
            Some((place, old)) => {
                let is_newer = new.message.time_ms >= old.message.time_ms;
                let (mut kept, replaced) = if is_newer { (new, old) } else { (old, new) };
                kept.tickets.extend(replaced.tickets.into_iter().filter(Ticket::is_awaited));
                (place, kept)
            }
        };
        self.insert(place, kept);
        while (self.len() > self.limits.alerts || self.bytes > self.limits.bytes)
            && let Some((_, _, oldest)) = self.ages.first().copied()
        {
            self.remove(oldest);
            self.dropped += 1;
        }
    }

    /// Removes the next alerts for one request: at most `alerts_max`, and more than one only within `bytes_max`.
    pub(super) fn take(&mut self, now: Instant, alerts_max: usize, bytes_max: usize) -> Vec<Waiting> {
        let mut batch: Vec<Waiting> = Vec::new();
        let mut bytes = 0;
        while batch.len() < alerts_max
            && let Some((_, key)) = self.places.first_key_value()
            && let Some((place, mut next)) = self.remove(*key)
        {
            if next.is_tried && now >= next.expires {
                self.dropped += 1;
                continue;
            }
            bytes += next.message.json.len();
            if bytes > bytes_max && !batch.is_empty() {
                self.insert(place, next);
                break;
            }
            next.is_tried = true;
            batch.push(next);
        }
        batch
    }
    fn insert(&mut self, place: u64, alert: Waiting) {
        let key = alert.message.key;
        self.bytes += alert.bytes();
        self.ages.insert(alert.age());
        self.places.insert(place, key);
        self.alerts.insert(key, (place, alert));
    }

    fn remove(&mut self, key: Key) -> Option<(u64, Waiting)> {
        let (place, alert) = self.alerts.remove(&key)?;
        self.bytes -= alert.bytes();
        self.ages.remove(&alert.age());
        self.places.remove(&place);
        Some((place, alert))
    }
}

#[cfg(test)]
mod tests;
