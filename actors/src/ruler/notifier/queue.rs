//! Queue of one Alertmanager: the newest state of each alert that the Alertmanager has not accepted yet.
//!
//! Tenants take turns. A tenant's alerts leave in the order in which they came, and a newer state takes the place of the
//! older one. A full queue drops the oldest states of a tenant above its share (ADR 0067).
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

use tokio::time::Instant;
use trine_store::fair::{Limit, Pool, Report, Standing, Verdict};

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

/// The alerts of one tenant.
#[derive(Debug, Default)]
struct Backlog {
    alerts: BTreeMap<Key, (u64, Waiting)>,
    places: BTreeMap<u64, Key>,
    ages: BTreeSet<Age>,
    bytes: usize,
}

/// One of the two limits of a queue, with the use of it.
struct Measure {
    capacity: usize,
    total: usize,
    used: fn(&Backlog) -> usize,
}

#[derive(Debug)]
pub(super) struct Queue {
    limits: QueueLimits,
    /// Tenants with alerts.
    tenants: BTreeMap<Arc<str>, Backlog>,
    /// The tenant of the last turn.
    served: Arc<str>,
    next_place: u64,
    len: usize,
    bytes: usize,
    dropped: u64,
    /// Counts the drops by tenant, and holds nothing.
    refusals: Pool,
}

impl Queue {
    pub(super) fn new(limits: QueueLimits) -> Self {
        let refusals = Pool::new(Limit { capacity: limits.alerts as u64, reserve: 0 });
        Self {
            limits,
            tenants: BTreeMap::new(),
            served: Arc::default(),
            next_place: 0,
            len: 0,
            bytes: 0,
            dropped: 0,
            refusals,
        }
    }

    pub(super) fn len(&self) -> usize {
        self.len
    }

    pub(super) fn report(&self) -> Report {
        let mut report = self.refusals.report();
        for (tenant, backlog) in &self.tenants {
            report.tenants.entry(tenant.clone()).or_default().used = backlog.alerts.len() as u64;
        }
        report
    }

    /// Whether the tenant would be above its share in a queue of half the size. Its groups then wait, before alerts are dropped.
    pub(super) fn is_crowded_by(&self, tenant: &str) -> bool {
        let halves = self.measures().map(|whole| Measure { capacity: whole.capacity / 2, ..whole });
        halves.iter().any(|half| self.judge(tenant, half) == Verdict::OverShare)
    }

    /// Alerts that were dropped because the queue was full or because they expired.
    pub(super) fn dropped(&self) -> u64 {
        self.dropped
    }

    /// Adds an alert, or gives one back after a failed try. The newer state of an alert stays.
    pub(super) fn push(&mut self, new: Waiting) {
        let tenant = new.message.tenant.clone();
        let (place, kept) = match self.remove(&tenant, new.message.key) {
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
        while let Some((yielding, oldest)) = self.surplus(&tenant) {
            self.remove(&yielding, oldest);
            self.refusals.count_refusals(&yielding, 1);
            self.dropped += 1;
        }
    }

    fn measures(&self) -> [Measure; 2] {
        [
            Measure { capacity: self.limits.alerts, total: self.len, used: |backlog| backlog.alerts.len() },
            Measure { capacity: self.limits.bytes, total: self.bytes, used: |backlog| backlog.bytes },
        ]
    }

    /// Judges all alerts of a tenant as one request. The largest tenant yields at once, so the queue needs no reserve.
    fn judge(&self, tenant: &str, measure: &Measure) -> Verdict {
        let used = self.tenants.get(tenant).map_or(0, measure.used) as u64;
        let others =
            Standing { total: measure.total as u64 - used, tenants: self.tenants.len() as u64, ..Standing::default() };
        Limit { capacity: measure.capacity as u64, reserve: 0 }.judge(others, used)
    }

    /// The alert to drop after a tenant has added one.
    fn surplus(&self, tenant: &str) -> Option<(Arc<str>, Key)> {
        let (yielding, backlog) = self.measures().iter().find_map(|measure| match self.judge(tenant, measure) {
            Verdict::Fits => None,
            Verdict::OverShare => self.tenants.get_key_value(tenant),
            Verdict::Borrows | Verdict::NoReserve => {
                self.tenants.iter().max_by_key(|(_, backlog)| (measure.used)(backlog))
            }
        })?;
        Some((yielding.clone(), backlog.ages.first()?.2))
    }

    /// The first alert of the tenant whose turn is next.
    fn next_turn(&self) -> Option<(Arc<str>, Key)> {
        let later = self.tenants.range::<str, _>((Bound::Excluded(&*self.served), Bound::Unbounded));
        let (tenant, backlog) = later.chain(&self.tenants).next()?;
        Some((tenant.clone(), *backlog.places.first_key_value()?.1))
    }

    /// Removes the next alerts for one request: at most `alerts_max`, and more than one only within `bytes_max`.
    pub(super) fn take(&mut self, now: Instant, alerts_max: usize, bytes_max: usize) -> Vec<Waiting> {
        let mut batch: Vec<Waiting> = Vec::new();
        let mut bytes = 0;
        while batch.len() < alerts_max
            && let Some((tenant, key)) = self.next_turn()
            && let Some((place, mut next)) = self.remove(&tenant, key)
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
            self.served = tenant;
            next.is_tried = true;
            batch.push(next);
        }
        batch
    }

    fn insert(&mut self, place: u64, alert: Waiting) {
        let key = alert.message.key;
        let backlog = self.tenants.entry(alert.message.tenant.clone()).or_default();
        self.len += 1;
        self.bytes += alert.bytes();
        backlog.bytes += alert.bytes();
        backlog.ages.insert(alert.age());
        backlog.places.insert(place, key);
        backlog.alerts.insert(key, (place, alert));
    }

    fn remove(&mut self, tenant: &str, key: Key) -> Option<(u64, Waiting)> {
        let backlog = self.tenants.get_mut(tenant)?;
        let (place, alert) = backlog.alerts.remove(&key)?;
        self.len -= 1;
        self.bytes -= alert.bytes();
        backlog.bytes -= alert.bytes();
        backlog.ages.remove(&alert.age());
        backlog.places.remove(&place);
        if backlog.alerts.is_empty() {
            self.tenants.remove(tenant);
        }
        Some((place, alert))
    }
}

#[cfg(test)]
mod tests;
