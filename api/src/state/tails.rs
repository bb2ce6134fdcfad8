//! The open tails of a node: their places, and the memory that their backlogs share.
//!
//! All backlogs lie behind one lock, so that a tail which needs room can shorten another one at once.
mod backlog;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use trine_query::logql::TailLine;
use trine_store::fair::{Claim, Limit, Pool};
use trine_store::model::Labels;

use self::backlog::Backlog;
pub(crate) use self::backlog::{Due, SOCKET_BYTES};
use super::places::{Place, Places};
use crate::error::ApiError;

/// Tails of one tenant on one node, as in Loki.
const TENANT_MAX: u64 = 10;
/// Tails of all tenants on one node.
const PLACES: Limit = Limit { capacity: 100, reserve: 25 };

#[derive(Debug)]
pub(crate) struct Tails {
    pub(super) places: Places,
    pub(super) memory: Pool,
    open: Arc<Mutex<Open>>,
}

#[derive(Debug, Default)]
struct Open {
    opened: u64,
    backlogs: BTreeMap<u64, Charged>,
}

#[derive(Debug)]
struct Charged {
    backlog: Backlog,
    claim: Claim,
    paid: u64,
}

/// The backlog of one tail, until it is dropped.
#[derive(Debug)]
pub(crate) struct BacklogHandle {
    open: Arc<Mutex<Open>>,
    id: u64,
}

fn lock(open: &Mutex<Open>) -> MutexGuard<'_, Open> {
    open.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Tails {
    pub(super) fn new(memory: Limit) -> Self {
        Self { places: Places::new("tails", PLACES), memory: Pool::new(memory), open: Arc::default() }
    }

    /// Admits a tail whose lines wait for `delay_ns`.
    pub(crate) fn open(&self, tenant: &Arc<str>, delay_ns: i64) -> Result<(Place, BacklogHandle), ApiError> {
        let refuse = |count: u64, max: u64, whose: &str| {
            self.places.pool.count_refusals(tenant, 1);
            ApiError::BadRequest(format!(
                "max concurrent tail requests limit exceeded, count > limit ({} > {max}); close another tail of this {whose}",
                count + 1
            ))
        };
        let claim = self.memory.claim(tenant);
        let mut open = lock(&self.open);
        let own = open.backlogs.values().filter(|other| other.claim.tenant() == claim.tenant()).count() as u64;
        if own >= TENANT_MAX {
            return Err(refuse(own, TENANT_MAX, "tenant"));
        }
        let place =
            self.places.try_take(tenant).map_err(|_| refuse(self.places.pool.total(), PLACES.capacity, "node"))?;
        open.opened += 1;
        let id = open.opened;
        open.backlogs.insert(id, Charged { backlog: Backlog::new(delay_ns), claim, paid: 0 });
        Ok((place, BacklogHandle { open: self.open.clone(), id }))
    }
}

impl Charged {
    /// Returns whether the pool covers the backlog.
    fn pay(&mut self) -> bool {
        let owed = self.backlog.held_bytes().saturating_sub(self.paid);
        let is_paid = self.claim.take(owed).is_ok();
        if is_paid {
            self.paid += owed;
        }
        is_paid
    }

    fn refund(&mut self) {
        let spare = self.paid.saturating_sub(self.backlog.held_bytes());
        if spare > 0 {
            self.claim.give(spare);
            self.paid -= spare;
        }
    }

    /// Drops some lines. Returns false if nothing is left to drop.
    fn shed(&mut self) -> bool {
        let before = self.backlog.waiting_bytes();
        let lines = self.backlog.shed();
        if lines > 0 {
            self.claim.pool().count_refusals(self.claim.tenant(), lines);
        }
        self.refund();
        self.backlog.waiting_bytes() < before
    }
}

impl Open {
    /// Shortens backlogs until the pool covers the one that has grown.
    fn settle(&mut self, id: u64) {
        while let Some(grown) = self.backlogs.get_mut(&id) {
            let (is_paid, tenant) = (grown.pay(), grown.claim.tenant().clone());
            let has_yielded = self.shed_yielding();
            if is_paid || !(has_yielded || self.shed_longest(&tenant)) {
                return;
            }
        }
    }

    /// Shortens the backlogs that the pool has chosen. Returns whether that made room.
    fn shed_yielding(&mut self) -> bool {
        let mut has_shed = false;
        for tail in self.backlogs.values_mut().filter(|tail| tail.claim.must_yield()) {
            while tail.shed() {
                has_shed = true;
                if tail.claim.pool().total() <= tail.claim.pool().limit().capacity {
                    break;
                }
            }
            tail.claim.resume();
        }
        has_shed
    }

    fn shed_longest(&mut self, tenant: &Arc<str>) -> bool {
        let own = self.backlogs.values_mut().filter(|tail| tail.claim.tenant() == tenant && tail.backlog.can_shed());
        own.max_by_key(|tail| tail.backlog.waiting_bytes()).is_some_and(Charged::shed)
    }
}

impl BacklogHandle {
    pub(crate) fn add(&self, mut lines: Vec<TailLine>, now_ns: i64) {
        lines.sort_by_key(|line| line.entry.time_ns);
        self.grow(|backlog| backlog.add(lines, now_ns));
    }

    pub(crate) fn name_dropped(&self, labels: Arc<Labels>, time_ns: i64) {
        self.grow(|backlog| backlog.name_dropped(labels, time_ns));
    }

    /// Takes the content of the next frame, if there is any. It stays charged until the next call.
    pub(crate) fn take_due(&self, now_ns: i64) -> Option<Due> {
        let mut open = lock(&self.open);
        let tail = open.backlogs.get_mut(&self.id)?;
        let due = tail.backlog.take_due(now_ns);
        tail.refund();
        due
    }

    fn grow(&self, change: impl FnOnce(&mut Backlog)) {
        let mut open = lock(&self.open);
        if let Some(tail) = open.backlogs.get_mut(&self.id) {
            change(&mut tail.backlog);
        }
        open.settle(self.id);
    }
}

impl Drop for BacklogHandle {
    fn drop(&mut self) {
        // The lines are freed after the lock.
        let _closed = lock(&self.open).backlogs.remove(&self.id);
    }
}

#[cfg(test)]
mod tests {
    use super::backlog::tests::lines;
    use super::*;

    const MEMORY: Limit = Limit { capacity: 8 << 20, reserve: 2 << 20 };

    /// Returns the numbers of sent and of named lines.
    fn drain(backlog: &BacklogHandle) -> (usize, usize) {
        let frames = std::iter::from_fn(|| backlog.take_due(i64::MAX));
        frames.fold((0, 0), |(sent, named), due| (sent + due.lines.len(), named + due.dropped.len()))
    }

    #[test]
    fn the_longest_backlog_of_the_largest_tenant_drops_lines_and_names_them() {
        let tails = Tails::new(MEMORY);
        let open = ["a", "a", "b"].map(|tenant| tails.open(&tenant.into(), 0).unwrap().1);
        for (backlog, count) in open.iter().zip([1000, 100, 300]) {
            backlog.add(lines(0..count, 10 << 10), count);
            assert!(tails.memory.total() <= MEMORY.capacity, "{:?}", tails.memory.report());
        }
        let [(sent, named), sibling, other] = open.each_ref().map(drain);
        assert_eq!((sent + named, sibling, other), (1000, (100, 0), (300, 0)));
        assert!(sent > 200, "{sent} lines were sent");
        assert_eq!((tails.memory.total(), tails.memory.report().tenants["a"].refusals), (0, named as u64));
    }

    #[test]
    fn a_hundred_stalled_tails_stay_within_the_pool_and_admit_another_tenant() {
        let limit = Limit { capacity: 32 << 20, reserve: 8 << 20 };
        let tails = Tails::new(limit);
        let open: Vec<_> = (0..100).map(|n| tails.open(&format!("t{}", n / 10).into(), 0).unwrap()).collect();
        for (_, backlog) in open.iter().cycle().take(300) {
            backlog.add(lines(0..50, 20 << 10), 50);
        }
        let waiting: usize = lock(&tails.open).backlogs.values().map(|tail| tail.backlog.waiting_bytes()).sum();
        assert!(waiting as u64 <= limit.capacity, "{waiting} bytes wait: {:?}", tails.memory.report());
        assert!(tails.open(&"t0".into(), 0).is_err());
        let (_place, quiet) = tails.open(&"quiet".into(), 0).unwrap();
        quiet.add(lines(0..100, 100), 100);
        assert_eq!(drain(&quiet), (100, 0), "{:?}", tails.memory.report());
        assert!(open.iter().all(|(_, backlog)| drain(backlog).1 > 0), "each tail names dropped lines");
    }
}
