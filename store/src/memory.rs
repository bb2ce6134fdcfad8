//! Bytes that running queries hold: one account a node, below it one a query.
//!
//! Whatever a query or the data makes large is charged before it is made, in batches, and released when its [`Charge`] is
//! dropped. The numbers are estimates of what the allocator gives out, never less than the payload.
mod lease;

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, LazyLock, Mutex, PoisonError};
use std::task::{Context, Poll, Waker};

use self::lease::Lease;
use crate::fair::{Limit, Pool, Report};

/// Work for no tenant shares a pool under this name, which no tenant can have.
static BACKGROUND: LazyLock<Arc<str>> = LazyLock::new(|| "<background>".into());

/// A charge that grows takes this many bytes at a time from the accounts, so that small steps cost no atomics.
const STEP_BYTES: u64 = 4 << 10;

/// The account of all queries that run on a node. Cheap to clone.
#[derive(Clone, Debug)]
pub struct QueryMemory(Arc<Node>);

#[derive(Debug)]
struct Node {
    bytes_max: u64,
    query_bytes_max: u64,
    held: AtomicU64,
    refused: AtomicU64,
    peaks: AtomicU64,
    /// Decides in place of `bytes_max` if tenants share the memory.
    pool: Option<Pool>,
    is_for_rules: bool,
}

/// The account of one query on one node, shared by all its parts there. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Account(Arc<Query>);

#[derive(Debug)]
struct Query {
    node: QueryMemory,
    held: AtomicU64,
    bytes_max: u64,
    /// Whether the bound is that of the query's tenant.
    is_of_tenant: bool,
    lease: Option<Lease>,
    peak: AtomicU64,
    /// `waiting` is woken once the account holds less than this.
    awaited: AtomicU64,
    waiting: Mutex<Vec<Waker>>,
}

impl Drop for Query {
    fn drop(&mut self) {
        self.node.0.peaks.fetch_add(*self.peak.get_mut(), Ordering::Relaxed);
    }
}

/// An account is full. Nothing was charged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Exceeded {
    /// This query alone holds what one query may.
    #[error(
        "query needs more than {} MiB of memory: narrow its time range, its selector or its step",
        mebibytes(*bytes_max)
    )]
    Query { bytes_max: u64 },
    /// The same where an operator has set less for the tenant.
    #[error(
        "the query exceeded the maximum allowed estimated amount of memory consumed by a single query (limit: {bytes_max} bytes) (err-mimir-max-estimated-memory-consumption-per-query); narrow its time range, its selector or its step"
    )]
    Tenant { bytes_max: u64 },
    /// The queries of this node together hold what they may; the same query may pass later.
    #[error(
        "running queries hold the {} MiB that this node has for them: try again later, or run fewer and smaller queries; the tenant with the most query memory yields first",
        mebibytes(*bytes_max)
    )]
    Node { bytes_max: u64 },
}

fn mebibytes(bytes: u64) -> String {
    if bytes.is_multiple_of(1 << 20) {
        (bytes >> 20).to_string()
    } else {
        format!("{:.2}", bytes as f64 / f64::from(1u32 << 20))
    }
}

impl Node {
    fn new(bytes_max: u64, query_bytes_max: u64) -> Self {
        let (held, refused) = (AtomicU64::new(0), AtomicU64::new(0));
        Self { bytes_max, query_bytes_max, held, refused, peaks: AtomicU64::new(0), pool: None, is_for_rules: false }
    }

    fn shared(limit: Limit, query_bytes_max: u64) -> Self {
        let pool = Pool::with_last_room(limit, QueryMemory::last_room_bytes(limit.capacity));
        Self { pool: Some(pool), ..Self::new(limit.capacity, query_bytes_max) }
    }
}

impl QueryMemory {
    /// `bytes_max` for all queries together, `query_bytes_max` for each. It knows no tenants.
    pub fn new(bytes_max: u64, query_bytes_max: u64) -> Self {
        Self(Arc::new(Node::new(bytes_max, query_bytes_max)))
    }

    /// Memory that tenants share by the rule of [`crate::fair`].
    pub fn shared(limit: Limit, query_bytes_max: u64) -> Self {
        Self(Arc::new(Node::shared(limit, query_bytes_max)))
    }

    /// The same for the queries of rules.
    pub fn for_rules(limit: Limit, query_bytes_max: u64) -> Self {
        Self(Arc::new(Node { is_for_rules: true, ..Node::shared(limit, query_bytes_max) }))
    }

    /// Room beyond the reserve of shared memory. Only tenants that hold up to a 32nd of the capacity get it.
    pub fn last_room_bytes(capacity: u64) -> u64 {
        capacity / 4
    }

    /// Without bounds, for tools and tests.
    pub fn unbounded() -> Self {
        Self::new(u64::MAX, u64::MAX)
    }

    /// The account of work for no tenant.
    pub fn account(&self) -> Account {
        self.account_within(u64::MAX)
    }

    /// The same for a query that may hold less than others.
    pub fn account_within(&self, bytes_max: u64) -> Account {
        self.account_for_within(&BACKGROUND, bytes_max)
    }

    /// The account of a tenant's query.
    pub fn account_for(&self, tenant: &Arc<str>) -> Account {
        self.account_for_within(tenant, u64::MAX)
    }

    /// The same for a query that may hold less than others.
    pub fn account_for_within(&self, tenant: &Arc<str>, bytes_max: u64) -> Account {
        self.open(self.0.pool.as_ref().map(|pool| Lease::new(pool.claim(tenant))), bytes_max)
    }

    /// The use and refusals of each tenant.
    pub fn report(&self) -> Report {
        self.0.pool.as_ref().map_or_else(|| Report { capacity: self.0.bytes_max, ..Report::default() }, Pool::report)
    }

    /// See [`Pool::set_narrow`]. Memory that is not shared keeps its size.
    pub fn set_narrow(&self, is_narrow: bool) {
        if let Some(pool) = &self.0.pool {
            pool.set_narrow(is_narrow);
        }
    }

    fn open(&self, lease: Option<Lease>, bytes_max: u64) -> Account {
        let is_of_tenant = bytes_max < self.0.query_bytes_max;
        let bytes_max = bytes_max.min(self.0.query_bytes_max);
        Account(Arc::new(Query {
            node: self.clone(),
            held: AtomicU64::new(0),
            bytes_max,
            is_of_tenant,
            lease,
            peak: AtomicU64::new(0),
            awaited: AtomicU64::new(0),
            waiting: Mutex::default(),
        }))
    }

    /// Bytes that all queries hold now.
    pub fn held_bytes(&self) -> u64 {
        self.0.held.load(Ordering::Relaxed)
    }

    /// Bytes that all queries together may hold.
    pub fn bytes_max(&self) -> u64 {
        self.0.bytes_max
    }

    /// The sum of the peaks of all queries that have ended.
    pub fn peaks_bytes(&self) -> u64 {
        self.0.peaks.load(Ordering::Relaxed)
    }

    /// Charges refused so far, by either account.
    pub fn refused_count(&self) -> u64 {
        self.0.refused.load(Ordering::Relaxed)
    }
}

/// Adds `bytes` unless the sum would exceed `bytes_max`.
fn take(held: &AtomicU64, bytes: u64, bytes_max: u64) -> bool {
    let add = |now: u64| now.checked_add(bytes).filter(|sum| *sum <= bytes_max);
    held.try_update(Ordering::Relaxed, Ordering::Relaxed, add).is_ok()
}

impl Account {
    /// An account without bounds, for tools and tests.
    pub fn unbounded() -> Self {
        QueryMemory::unbounded().account()
    }

    /// Charges `bytes` until the charge is dropped.
    pub fn charge(&self, bytes: u64) -> Result<Charge, Exceeded> {
        self.reserve(bytes)?;
        Ok(Charge { account: self.clone(), bytes, reserved: bytes })
    }

    /// A charge of nothing, to grow.
    pub fn open(&self) -> Charge {
        Charge { account: self.clone(), bytes: 0, reserved: 0 }
    }

    /// Bytes that the query holds on this node now.
    pub fn held_bytes(&self) -> u64 {
        self.0.held.load(Ordering::Relaxed)
    }

    /// Bytes that the query may hold on this node.
    pub fn bytes_max(&self) -> u64 {
        self.0.bytes_max
    }

    /// The account of all queries of the node.
    pub fn node(&self) -> &QueryMemory {
        &self.0.node
    }

    /// The tenant that the account counts for. Memory that is not shared knows no tenants.
    pub fn tenant(&self) -> &Arc<str> {
        self.0.lease.as_ref().map_or(&*BACKGROUND, |lease| lease.claim.tenant())
    }

    /// Fails if the query must yield.
    pub fn check_yield(&self) -> Result<(), Exceeded> {
        if self.must_yield() { Err(self.refusal()) } else { Ok(()) }
    }

    /// Whether the query is that of a rule.
    pub fn is_for_rules(&self) -> bool {
        self.0.node.0.is_for_rules
    }

    /// Whether another query needs the memory. All charges then fail, until the account is empty.
    pub fn must_yield(&self) -> bool {
        self.0.lease.as_ref().is_some_and(|lease| lease.claim.must_yield())
    }

    /// Is ready once the query must yield. For `std::future::poll_fn`.
    pub fn poll_yield(&self, context: &mut Context<'_>) -> Poll<()> {
        self.0.lease.as_ref().map_or(Poll::Pending, |lease| lease.claim.poll_yield(context))
    }

    /// Is ready once the query holds less than `bytes`. For `std::future::poll_fn`.
    pub fn poll_below(&self, bytes: u64, context: &mut Context<'_>) -> Poll<()> {
        let mut waiting = self.0.waiting.lock().unwrap_or_else(PoisonError::into_inner);
        self.0.awaited.fetch_max(bytes, Ordering::Relaxed);
        // This is a write, so that a later `shrink` sees `awaited`.
        if self.0.held.fetch_add(0, Ordering::AcqRel) < bytes {
            return Poll::Ready(());
        }
        if !waiting.iter().any(|waker| waker.will_wake(context.waker())) {
            waiting.push(context.waker().clone());
        }
        Poll::Pending
    }

    /// Returns the error for a query that yields, and counts it for the tenant.
    pub fn refusal(&self) -> Exceeded {
        if let Some(lease) = &self.0.lease {
            lease.count_refusal();
        }
        let node = &*self.0.node.0;
        Exceeded::Node { bytes_max: node.pool.as_ref().map_or(node.bytes_max, |pool| pool.limit().capacity) }
    }

    /// See [`crate::fair::Claim::set_stalled`].
    pub fn set_stalled(&self, is_stalled: bool) {
        if let Some(lease) = &self.0.lease {
            lease.claim.set_stalled(is_stalled);
        }
    }

    fn take_from_node(&self, bytes: u64) -> bool {
        let node = &*self.0.node.0;
        let Some(lease) = &self.0.lease else { return take(&node.held, bytes, node.bytes_max) };
        let is_taken = lease.take(bytes, self.held_bytes(), self.0.bytes_max);
        if is_taken {
            node.held.fetch_add(bytes, Ordering::Relaxed);
        }
        is_taken
    }

    fn reserve(&self, bytes: u64) -> Result<(), Exceeded> {
        let node = &*self.0.node.0;
        let exceeded = if !take(&self.0.held, bytes, self.0.bytes_max) {
            match self.0.is_of_tenant {
                true => Exceeded::Tenant { bytes_max: self.0.bytes_max },
                false => Exceeded::Query { bytes_max: self.0.bytes_max },
            }
        } else if !self.take_from_node(bytes) {
            self.shrink(bytes);
            self.refusal()
        } else {
            self.0.peak.fetch_max(self.held_bytes(), Ordering::Relaxed);
            return Ok(());
        };
        node.refused.fetch_add(1, Ordering::Relaxed);
        Err(exceeded)
    }

    fn release(&self, bytes: u64) {
        self.0.node.0.held.fetch_sub(bytes, Ordering::Relaxed);
        if let Some(lease) = &self.0.lease {
            lease.give(bytes);
        }
        self.shrink(bytes);
    }

    fn shrink(&self, bytes: u64) {
        // The thread that empties the account must see all that other threads have given to the lease.
        let held = self.0.held.fetch_sub(bytes, Ordering::AcqRel) - bytes;
        if let Some(lease) = &self.0.lease {
            lease.trim(held);
        }
        if held < self.0.awaited.load(Ordering::Relaxed) {
            let mut waiting = self.0.waiting.lock().unwrap_or_else(PoisonError::into_inner);
            self.0.awaited.store(0, Ordering::Relaxed);
            let woken = std::mem::take(&mut *waiting);
            drop(waiting);
            woken.into_iter().for_each(Waker::wake);
        }
    }
}

impl Default for Account {
    fn default() -> Self {
        Self::unbounded()
    }
}

/// Bytes of one account, given back on drop.
#[derive(Debug)]
pub struct Charge {
    account: Account,
    bytes: u64,
    /// Taken from the account; at least `bytes`.
    reserved: u64,
}

impl Charge {
    /// Charges `bytes` more. On an error the charge stays as it was.
    pub fn add(&mut self, bytes: u64) -> Result<(), Exceeded> {
        let wanted = self.bytes.saturating_add(bytes);
        if wanted > self.reserved {
            let exact = wanted - self.reserved;
            // Close to the bound the exact amount may still fit.
            let stepped = exact.max(STEP_BYTES);
            let got = match self.account.reserve(stepped) {
                Ok(()) => stepped,
                Err(_) if stepped > exact => self.account.reserve(exact).map(|()| exact)?,
                Err(exceeded) => return Err(exceeded),
            };
            self.reserved += got;
        }
        self.bytes = wanted;
        Ok(())
    }

    /// Gives `bytes` back, at most what is charged.
    pub fn sub(&mut self, bytes: u64) {
        self.bytes = self.bytes.saturating_sub(bytes);
        let spare = self.reserved - self.bytes;
        if spare > STEP_BYTES {
            self.account.release(spare);
            self.reserved = self.bytes;
        }
    }

    /// Makes the charge `bytes` large. On an error it stays as it was.
    pub fn set(&mut self, bytes: u64) -> Result<(), Exceeded> {
        match bytes.checked_sub(self.bytes) {
            Some(more) => self.add(more),
            None => {
                self.sub(self.bytes - bytes);
                Ok(())
            }
        }
    }

    /// Takes over what another charge of the same account holds.
    pub fn absorb(&mut self, mut other: Charge) {
        debug_assert!(Arc::ptr_eq(&self.account.0, &other.account.0), "charges of one account");
        self.bytes += other.bytes;
        self.reserved += other.reserved;
        (other.bytes, other.reserved) = (0, 0);
    }

    /// Bytes charged.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// The account that was charged.
    pub fn account(&self) -> &Account {
        &self.account
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        self.account.release(self.reserved);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_release_below_the_awaited_bytes_wakes() {
        struct Wakes(AtomicU64);
        impl std::task::Wake for Wakes {
            fn wake(self: Arc<Self>) {
                self.0.fetch_add(1, Ordering::Relaxed);
            }
        }
        let (account, wakes) = (Account::unbounded(), Arc::new(Wakes(AtomicU64::new(0))));
        let waker = Waker::from(wakes.clone());
        let charges = [10; 3].map(|bytes| account.charge(bytes).unwrap());
        assert!(account.poll_below(15, &mut Context::from_waker(&waker)).is_pending());
        for (charge, count) in charges.into_iter().zip([0, 1, 1]) {
            drop(charge);
            assert_eq!(wakes.0.load(Ordering::Relaxed), count);
        }
        assert!(account.poll_below(15, &mut Context::from_waker(&waker)).is_ready());
    }

    #[test]
    fn a_query_and_the_node_have_bounds() {
        let memory = QueryMemory::new(100, 60);
        let (a, b) = (memory.account(), memory.account());
        let held = a.charge(60).unwrap();
        assert_eq!(a.charge(1).unwrap_err(), Exceeded::Query { bytes_max: 60 });
        assert_eq!(b.charge(50).unwrap_err(), Exceeded::Node { bytes_max: 100 });
        assert_eq!((a.held_bytes(), b.held_bytes(), memory.held_bytes()), (60, 0, 60));
        drop(held);
        let _all = b.charge(60).unwrap();
        assert_eq!((memory.held_bytes(), memory.refused_count()), (60, 2));
    }

    #[test]
    fn charges_grow_shrink_and_end() {
        let memory = QueryMemory::new(1 << 20, 1 << 20);
        let account = memory.account();
        let mut charge = account.open();
        for _ in 0..1000 {
            charge.add(10).unwrap();
        }
        assert!(
            charge.bytes() == 10_000 && account.held_bytes() >= 10_000 && account.held_bytes() < 10_000 + STEP_BYTES
        );
        // The last bytes fit although a whole step would not.
        charge.set(1 << 20).unwrap();
        assert!(charge.add(1).is_err());
        charge.set(5).unwrap();
        assert!(account.held_bytes() <= 5 + STEP_BYTES);
        charge.absorb(account.charge(100).unwrap());
        assert_eq!(charge.bytes(), 105);
        assert!(account.charge(u64::MAX).is_err());
        drop(charge);
        assert_eq!((account.held_bytes(), memory.held_bytes()), (0, 0));
    }

    #[test]
    fn threads_never_exceed_the_bound() {
        let memory = QueryMemory::new(1000, 1000);
        std::thread::scope(|scope| {
            for _ in 0..4 {
                let account = memory.account();
                scope.spawn(move || {
                    for i in 0..1000 {
                        let _held = account.charge(i % 700);
                        assert!(account.node().held_bytes() <= 1000);
                    }
                });
            }
        });
        assert_eq!(memory.held_bytes(), 0);
    }

    #[test]
    fn errors_say_how_much_and_what_to_do() {
        let text = Exceeded::Query { bytes_max: 25 << 20 }.to_string();
        assert_eq!(text, "query needs more than 25 MiB of memory: narrow its time range, its selector or its step");
        assert!(Exceeded::Node { bytes_max: 1 << 19 }.to_string().contains("0.50 MiB"));
        let of_tenant = QueryMemory::new(100, 60).account_within(50).charge(51).unwrap_err();
        assert!(of_tenant.to_string().contains("a single query (limit: 50 bytes)"), "{of_tenant}");
    }

    #[test]
    fn a_lone_tenant_has_all_memory_and_yields_to_a_small_one() {
        let memory = QueryMemory::shared(Limit { capacity: 8 << 20, reserve: 4 << 20 }, 4 << 20);
        let [first, second, third, small] = ["a", "a", "a", "b"].map(|name| memory.account_for(&name.into()));
        let mut held = [first.open(), second.open()];
        (0..2048).for_each(|step| held[step / 1024].add(STEP_BYTES).unwrap());
        assert_eq!(third.charge(1).unwrap_err(), Exceeded::Node { bytes_max: 8 << 20 });
        let _small = small.charge(1 << 20).unwrap();
        assert_eq!([&first, &second, &small].map(Account::must_yield), [true, false, false]);
        held[0].set(1).unwrap();
        assert!(first.charge(1).is_err() && first.charge(1).is_err());
        drop(held);
        let large = memory.report().tenants["a"];
        assert_eq!((large.used, large.refusals, memory.held_bytes()), (0, 2, 1 << 20));
        assert!(first.charge(1).is_ok(), "an empty account begins anew");
    }

    #[test]
    fn narrow_memory_ends_the_largest_queries_and_admits_a_small_tenant_meanwhile() {
        let memory = QueryMemory::shared(Limit { capacity: 64 << 20, reserve: 32 << 20 }, 32 << 20);
        let charge = |tenant: &str, mebibytes: u64| memory.account_for(&tenant.into()).charge(mebibytes << 20);
        let held = [charge("a", 30), charge("a", 2), charge("b", 20), charge("c", 4)].map(Result::unwrap);
        memory.set_narrow(true);
        assert_eq!(held.each_ref().map(|one| one.account().must_yield()), [true, false, true, false]);
        assert!(charge("small", 1).is_ok(), "{:?}", memory.report());
        drop(held);
        assert_eq!(charge("a", 17).unwrap_err(), Exceeded::Node { bytes_max: 16 << 20 });
        assert!(charge("a", 16).is_ok());
        memory.set_narrow(false);
        assert!(charge("a", 32).is_ok());
    }

    #[test]
    fn a_tiny_query_passes_while_six_tenants_churn_through_the_reserve() {
        const MIB: u64 = 1 << 20;
        let memory = QueryMemory::shared(Limit { capacity: 200 * MIB, reserve: 50 * MIB }, 100 * MIB);
        let charge = |tenant: &str, mebibytes: u64| memory.account_for(&tenant.into()).charge(mebibytes * MIB);
        // These never end, although they must yield.
        let _stuck = [charge("a", 100).unwrap(), charge("a", 100).unwrap()];
        let mut held = std::collections::VecDeque::new();
        for (round, tenant) in ["a", "b", "c", "d", "e", "f"].into_iter().cycle().take(120).enumerate() {
            held.extend((1..=40).rev().filter_map(|mebibytes| charge(tenant, mebibytes).ok()));
            let tiny = [1, 2, 2].map(|mebibytes| charge("small", mebibytes));
            let stays = tiny.iter().all(|one| one.as_ref().is_ok_and(|one| !one.account().must_yield()));
            assert!(stays && memory.held_bytes() <= 300 * MIB, "round {round}: {:?}", memory.report());
            if round >= 6 {
                held.pop_front();
            }
        }
        held.extend((0..200).filter_map(|n| charge(&format!("t{n}"), 4).ok()));
        assert!(memory.held_bytes() <= 300 * MIB, "the last room has a bound: {:?}", memory.report());
    }
}
