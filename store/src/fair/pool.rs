//! A pool that counts its use by tenant, and tells the holders of the largest tenant to yield.
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use super::{Limit, Standing, Verdict, payer};

/// Tenants whose waits and refusals a pool keeps. With names of 150 bytes, that is about 1 MiB.
const TALLIES_MAX: usize = 4096;
/// A claim takes at most this part of the free room ahead.
const AHEAD_PART: u64 = 64;
/// Tenants that the last room of a pool holds at once.
const LAST_ROOM_TENANTS: u64 = 8;
/// A narrow pool keeps this part of its capacity and reserve.
const NARROW_PART: u64 = 4;

/// Bytes or places that tenants share. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Pool(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    limit: Limit,
    last_room: u64,
    is_narrow: AtomicBool,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    total: u64,
    /// The part of `total` whose holders were told to yield.
    yielding: u64,
    /// Tenants that hold something.
    users: u64,
    claims_made: u64,
    /// Tenants with claims.
    tenants: BTreeMap<Arc<str>, Tenant>,
    tallies: BTreeMap<Arc<str>, Tally>,
    /// Claims that yield to every request, with their tenants.
    stalled: BTreeMap<u64, Arc<str>>,
}

#[derive(Debug, Default)]
struct Tenant {
    used: u64,
    borrowed: u64,
    yielding: u64,
    holders: BTreeMap<u64, Holder>,
}

#[derive(Debug, Default)]
struct Holder {
    held: u64,
    must_yield: Arc<AtomicBool>,
    wakers: Vec<Waker>,
}

#[derive(Clone, Copy, Debug, Default)]
struct Tally {
    waits: u64,
    waited: Duration,
    refusals: u64,
}

/// A pool has refused a request. Nothing was taken.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Full {
    /// The equal share at that moment.
    pub share: u64,
    /// Tenants that used the pool, with the refused one.
    pub tenants: u64,
    /// False if the request may pass once a larger tenant has yielded.
    pub is_over_share: bool,
}

/// A pool on one node, for operators.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Report {
    /// All that one tenant may use.
    pub capacity: u64,
    /// Tenants that use the pool, have waited or were refused.
    pub tenants: BTreeMap<Arc<str>, Use>,
}

/// One tenant in a [`Report`]. The counts begin at the start of the node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Use {
    /// In the unit of the pool.
    pub used: u64,
    /// Requests that had to wait.
    pub waits: u64,
    /// The sum of these waits.
    pub waited: Duration,
    /// Requests that were refused or had to yield.
    pub refusals: u64,
}

/// The part of a pool that one query, rule or connection holds, until it is dropped.
#[derive(Debug)]
pub struct Claim {
    pool: Pool,
    tenant: Arc<str>,
    id: u64,
    must_yield: Arc<AtomicBool>,
}

impl Pool {
    /// An empty pool.
    pub fn new(limit: Limit) -> Self {
        Self::with_last_room(limit, 0)
    }

    /// A pool for holders that cannot wait. Several large tenants can use the reserve up before any has yielded.
    /// So `last_room` follows the reserve, for tenants that hold an eighth of it at most.
    pub(crate) fn with_last_room(limit: Limit, last_room: u64) -> Self {
        Self(Arc::new(Shared { limit, last_room, is_narrow: AtomicBool::new(false), state: Mutex::default() }))
    }

    /// Its size now.
    pub fn limit(&self) -> Limit {
        let whole = self.0.limit;
        if self.0.is_narrow.load(Ordering::Relaxed) {
            Limit { capacity: whole.capacity / NARROW_PART, reserve: whole.reserve / NARROW_PART }
        } else {
            whole
        }
    }

    /// Shrinks the pool to a quarter, or restores it. The largest tenants must yield the excess at once.
    pub fn set_narrow(&self, is_narrow: bool) {
        let mut state = self.lock();
        self.0.is_narrow.store(is_narrow, Ordering::Relaxed);
        let limit = self.limit();
        let share = limit.equal_share(state.users);
        let wakers = state.reclaim(limit.capacity, share);
        drop(state);
        wakers.into_iter().for_each(Waker::wake);
    }

    /// The use of all tenants.
    pub fn total(&self) -> u64 {
        self.lock().total
    }

    /// A claim that holds nothing yet. It counts for the [`payer`] of the name.
    pub fn claim(&self, tenant: &Arc<str>) -> Claim {
        let name = payer(tenant);
        let tenant: Arc<str> = if name.len() == tenant.len() { tenant.clone() } else { name.into() };
        let holder = Holder::default();
        let must_yield = holder.must_yield.clone();
        let mut state = self.lock();
        state.claims_made += 1;
        let id = state.claims_made;
        state.tenants.entry(tenant.clone()).or_default().holders.insert(id, holder);
        Claim { pool: self.clone(), tenant, id, must_yield }
    }

    /// Counts a request that had to wait.
    pub fn count_wait(&self, tenant: &str, waited: Duration) {
        let mut state = self.lock();
        let tally = state.tally(tenant);
        tally.waits += 1;
        tally.waited += waited;
    }

    /// Counts refusals that reach the tenant. A failed [`Claim::take`] counts none, since its caller may wait or ask for less.
    pub fn count_refusals(&self, tenant: &str, count: u64) {
        self.lock().tally(tenant).refusals += count;
    }

    /// The use, waits and refusals of each tenant.
    pub fn report(&self) -> Report {
        let state = self.lock();
        let mut tenants = BTreeMap::<_, Use>::new();
        for (name, &Tally { waits, waited, refusals }) in &state.tallies {
            tenants.insert(name.clone(), Use { used: 0, waits, waited, refusals });
        }
        for (name, tenant) in state.tenants.iter().filter(|(_, tenant)| tenant.used > 0) {
            tenants.entry(name.clone()).or_default().used = tenant.used;
        }
        Report { capacity: self.0.limit.capacity, tenants }
    }

    fn judge(&self, standing: Standing, amount: u64) -> Verdict {
        let Shared { limit: whole, last_room, .. } = &*self.0;
        let verdict = self.limit().judge(standing, amount);
        // The last room follows the whole size, because a pool that has just shrunk is far beyond its reserve.
        let gets_last_room = verdict == Verdict::NoReserve
            && standing.used + amount <= last_room / LAST_ROOM_TENANTS
            && (standing.total + amount).saturating_sub(whole.capacity) <= whole.reserve + last_room;
        if gets_last_room { Verdict::Borrows } else { verdict }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    fn tally(&mut self, tenant: &str) -> &mut Tally {
        let tenant = payer(tenant);
        let name = self.tallies.get_key_value(tenant).map(|(name, _)| name.clone());
        if name.is_none() && self.tallies.len() >= TALLIES_MAX {
            let least = self.tallies.iter().min_by_key(|(_, tally)| (tally.refusals, tally.waits));
            if let Some(least) = least.map(|(name, _)| name.clone()) {
                self.tallies.remove(&least);
            }
        }
        self.tallies.entry(name.unwrap_or_else(|| tenant.into())).or_default()
    }

    /// Tells the largest holders of the largest tenants to yield, until the others hold `total_max` at most.
    /// No tenant within `share` yields. Returns the tasks to wake.
    fn reclaim(&mut self, total_max: u64, share: u64) -> Vec<Waker> {
        let mut wakers = Vec::new();
        while self.total - self.yielding > total_max {
            let largest = self.tenants.values_mut().max_by_key(|tenant| tenant.used - tenant.yielding);
            let Some(tenant) = largest.filter(|tenant| tenant.used - tenant.yielding > share) else { break };
            let staying = tenant.holders.iter_mut().filter(|(_, holder)| !holder.must_yield.load(Ordering::Relaxed));
            // Among equals, the oldest one is the most likely to be stuck.
            let Some((_, holder)) = staying.max_by_key(|(id, holder)| (holder.held, Reverse(**id))) else { break };
            holder.must_yield.store(true, Ordering::Relaxed);
            wakers.append(&mut holder.wakers);
            tenant.yielding += holder.held;
            self.yielding += holder.held;
        }
        wakers
    }

    /// Tells stalled holders to yield, the oldest first, until they free `needed`. Returns the amount that they will free.
    fn evict_stalled(&mut self, needed: u64, wakers: &mut Vec<Waker>) -> u64 {
        let mut leaving = 0;
        for (id, name) in &self.stalled {
            if leaving >= needed {
                break;
            }
            let Some(tenant) = self.tenants.get_mut(name) else { continue };
            let Some(holder) = tenant.holders.get_mut(id).filter(|holder| holder.held > 0) else { continue };
            leaving += holder.held;
            if !holder.must_yield.swap(true, Ordering::Relaxed) {
                wakers.append(&mut holder.wakers);
                tenant.yielding += holder.held;
                self.yielding += holder.held;
            }
        }
        leaving
    }

    fn of(&mut self, claim: &Claim) -> Option<&mut Holder> {
        self.tenants.get_mut(&claim.tenant)?.holders.get_mut(&claim.id)
    }

    fn give(&mut self, claim: &Claim, amount: u64) {
        let Some(tenant) = self.tenants.get_mut(&claim.tenant) else { return };
        let Some(holder) = tenant.holders.get_mut(&claim.id) else { return };
        let amount = amount.min(holder.held);
        holder.held -= amount;
        tenant.used -= amount;
        tenant.borrowed = tenant.borrowed.saturating_sub(amount);
        self.total -= amount;
        self.users -= u64::from(amount > 0 && tenant.used == 0);
        if claim.must_yield() {
            tenant.yielding -= amount;
            self.yielding -= amount;
        }
    }
}

impl Claim {
    /// Takes `amount` more. A claim that must yield gets nothing.
    pub fn take(&self, amount: u64) -> Result<(), Full> {
        self.take_ahead(amount, 0).map(drop)
    }

    /// Takes `amount`, and up to `ahead_max` more from room that is free. Returns that surplus.
    pub fn take_ahead(&self, amount: u64, ahead_max: u64) -> Result<u64, Full> {
        if amount == 0 {
            return Ok(0);
        }
        let mut guard = self.pool.lock();
        // The limit changes only under the lock.
        let limit = self.pool.limit();
        let state = &mut *guard;
        let mut wakers = Vec::new();
        let wanted = state.total.saturating_add(amount);
        let excess = wanted.saturating_sub(limit.capacity);
        let leaving = if self.must_yield() { 0 } else { state.evict_stalled(excess, &mut wakers) };
        let tenant = state.tenants.entry(self.tenant.clone()).or_default();
        let tenants = state.users + u64::from(tenant.used == 0);
        let share = limit.equal_share(tenants);
        let standing = Standing { total: state.total, tenants, used: tenant.used, borrowed: tenant.borrowed };
        let may_grow = !self.must_yield() && state.total.checked_add(amount).is_some();
        let verdict = match may_grow {
            false => Verdict::OverShare,
            // Half of the reserve bridges the time until stalled holders are gone.
            true if excess <= leaving.min(limit.reserve / 2) => Verdict::Fits,
            true => self.pool.judge(standing, amount),
        };
        let (taken, total_max) = match verdict {
            Verdict::OverShare => (Err(Full { share, tenants, is_over_share: true }), u64::MAX),
            Verdict::NoReserve => (Err(Full { share, tenants, is_over_share: false }), limit.capacity - amount),
            Verdict::Fits | Verdict::Borrows => {
                let ahead = ahead_max.min(limit.capacity.saturating_sub(wanted) / AHEAD_PART);
                let amount = amount + ahead;
                tenant.holders.entry(self.id).or_default().held += amount;
                tenant.used += amount;
                state.total += amount;
                state.users = tenants;
                tenant.borrowed = (tenant.borrowed + amount).min(state.total.saturating_sub(limit.capacity));
                (Ok(ahead), limit.capacity)
            }
        };
        wakers.append(&mut state.reclaim(total_max, share));
        drop(guard);
        wakers.into_iter().for_each(Waker::wake);
        taken
    }

    /// Gives `amount` back, at most all that is held.
    pub fn give(&self, amount: u64) {
        self.pool.lock().give(self, amount);
    }

    /// Marks a holder whose client takes nothing. It yields to every request that finds the pool full, also of its own tenant.
    pub fn set_stalled(&self, is_stalled: bool) {
        let mut state = self.pool.lock();
        if is_stalled {
            state.stalled.insert(self.id, self.tenant.clone());
        } else {
            state.stalled.remove(&self.id);
        }
    }

    /// Whether a smaller tenant needs the room. The holder should end, or give some back and [`Self::resume`].
    pub fn must_yield(&self) -> bool {
        self.must_yield.load(Ordering::Relaxed)
    }

    /// Is ready once the claim must yield. For `std::future::poll_fn`.
    pub fn poll_yield(&self, context: &mut Context<'_>) -> Poll<()> {
        let mut state = self.pool.lock();
        if self.must_yield() {
            return Poll::Ready(());
        }
        if let Some(holder) = state.of(self)
            && !holder.wakers.iter().any(|waker| waker.will_wake(context.waker()))
        {
            holder.wakers.push(context.waker().clone());
        }
        Poll::Pending
    }

    /// Lets a claim that has yielded go on with the rest.
    pub fn resume(&self) {
        let mut state = self.pool.lock();
        if self.must_yield.swap(false, Ordering::Relaxed) {
            let held = state.of(self).map_or(0, |holder| holder.held);
            state.yielding -= held;
            state.tenants.entry(self.tenant.clone()).or_default().yielding -= held;
        }
    }

    /// The pool and the claim's tenant now, to judge a request by a lower limit.
    pub fn standing(&self) -> Standing {
        let state = self.pool.lock();
        let (used, borrowed) = state.tenants.get(&self.tenant).map_or((0, 0), |tenant| (tenant.used, tenant.borrowed));
        Standing { total: state.total, tenants: state.users + u64::from(used == 0), used, borrowed }
    }

    /// The pool of the claim.
    pub fn pool(&self) -> &Pool {
        &self.pool
    }

    /// The tenant that the claim counts for.
    pub fn tenant(&self) -> &Arc<str> {
        &self.tenant
    }
}

impl Drop for Claim {
    fn drop(&mut self) {
        let mut state = self.pool.lock();
        state.give(self, u64::MAX);
        state.stalled.remove(&self.id);
        let Some(tenant) = state.tenants.get_mut(&self.tenant) else { return };
        let holder = tenant.holders.remove(&self.id);
        if tenant.holders.is_empty() {
            state.tenants.remove(&self.tenant);
        }
        // The last waker of a task drops the task, which may have claims of its own.
        drop(state);
        drop(holder);
    }
}
