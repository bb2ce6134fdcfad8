//! The node's memory budget and how it is shared out (P6).
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, AtomicU64, Ordering};
use std::time::Duration;

use tokio::sync::futures::Notified;
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};
use trine_query::memory::QueryMemory;
use trine_store::fair::{Limit, Pool};
use trine_store::tsdb::BlockCache;

use super::valve::Stage;
use super::write_reserves::WriteReserves;

/// Shares of the budget, in bytes. One place, so that they add up.
///
/// A reserve admits small tenants to a full pool (ADR 0067). The reserve of series can stay in use for days, so
/// samples and heads shrink by as much. The other reserves, `rule_queries` and `tails` come from the room between the
/// budget and the memory limit, which is twice the budget: see [`Self::pools_bytes`].
/// All shares together exceed that limit, so [`super::valve`] shrinks some of them near it.
#[derive(Clone, Copy, Debug)]
pub struct Shares {
    /// Parts between their decoding and their acknowledgement.
    pub inflight: u64,
    /// Active series of all shards, from feature level 3 on. Their samples get half as much again as they take.
    /// Their reserve is part of that half.
    pub series: u64,
    /// Everything else in the open heads of all shards before they are sealed.
    pub heads_soft: u64,
    /// The same in open and sealing heads before writes are refused.
    pub heads_hard: u64,
    /// The same before committed entries wait. It is higher, because small tenants' writes are admitted beyond `heads_hard`.
    pub heads_applied: u64,
    /// Labels and indexes of the seals that are being written.
    pub seals: u64,
    /// Tables and buffers of the compactions that are running.
    pub compaction: u64,
    /// Recent log records kept in memory for replication and apply.
    pub wal_cache: u64,
    /// Indexes and decoded columns of blocks.
    pub block_cache: u64,
    /// Open and sealing heads of all shards before a replay waits: it leaves room to shards that serve already.
    pub heads_replay: u64,
    /// Answers over sealed data, by segment of their steps.
    pub segments: u64,
    /// Log entries on their way from the disk into heads while replicas are opened.
    pub replay: u64,
    /// Memory of running queries: what they read, group, sort and answer.
    pub query: u64,
    /// Counters, span ids and open edges of metrics from traces, in all shards.
    pub generator: u64,
    /// Targets with their series, and their pages and samples until they are stored.
    pub scrape: u64,
    /// Bodies of requests in flight, compressed and decoded.
    pub requests: u64,
    /// Identities of series that remote write has brought before, some 250 bytes each.
    pub series_cache: u64,
    /// Sums of metrics with delta temporality.
    pub deltas: u64,
    /// Selectors of queries and rules that are not stored yet.
    pub usage: u64,
    /// Alerts and recorded series that rules keep from one evaluation to the next.
    pub rules: u64,
    /// Buffers of the uploads to a bucket, and of the downloads from it.
    pub transfers: u64,
    /// Answers to the reads of evicted blocks, and the index of their cache.
    pub cold: u64,
    /// Memory of the queries of rules. Searches cannot take it.
    pub rule_queries: u64,
    /// Lines of tails that wait for their clients, with frames and socket buffers.
    pub tails: u64,
    /// Reserve beyond `query`.
    pub query_reserve: u64,
    /// Reserve beyond `rule_queries`.
    pub rule_queries_reserve: u64,
    /// Reserve beyond `rules`.
    pub rules_reserve: u64,
    /// Estimate of the memory that many tenants take beyond `generator`. Apply derives its bounds from that share.
    pub generator_reserve: u64,
    /// Reserve beyond `tails`.
    pub tails_reserve: u64,
}

impl Shares {
    /// Divides the whole budget of a node.
    pub fn of(budget_bytes: u64) -> Self {
        Self {
            inflight: budget_bytes / 16,
            series: budget_bytes / 10 * 3,
            heads_soft: budget_bytes / 5,
            heads_hard: budget_bytes / 5 * 2,
            heads_applied: budget_bytes / 2,
            seals: budget_bytes / 10,
            compaction: budget_bytes / 8,
            // Two seconds of all that a node can take: whoever is further behind is served from the disk.
            wal_cache: (budget_bytes / 16).min(16 << 20),
            block_cache: (budget_bytes / 16).min(512 << 20),
            segments: (budget_bytes / 64).min(64 << 20),
            heads_replay: budget_bytes / 10 * 3,
            replay: budget_bytes / 64,
            query: budget_bytes / 5,
            generator: budget_bytes / 16,
            scrape: budget_bytes / 10,
            requests: budget_bytes / 8,
            series_cache: (budget_bytes / 32).min(512 << 20),
            deltas: budget_bytes / 8,
            usage: (budget_bytes / 32).min(32 << 20),
            rules: (budget_bytes / 5).max(64 << 20),
            transfers: budget_bytes / 32,
            cold: budget_bytes / 32,
            rule_queries: budget_bytes / 5,
            tails: budget_bytes / 16,
            query_reserve: budget_bytes / 10,
            rule_queries_reserve: budget_bytes / 20,
            rules_reserve: budget_bytes / 32,
            generator_reserve: budget_bytes / 16,
            tails_reserve: budget_bytes / 64,
        }
    }

    /// Bytes of all pools that tenants share, if all are full and use their whole reserves. Series count with their samples.
    pub fn pools_bytes(&self) -> u64 {
        let series = self.series / 2 * 3;
        let queries = self.query + self.query_reserve + self.tails + self.tails_reserve;
        let rules = self.rule_queries + self.rule_queries_reserve + self.rules + self.rules_reserve;
        let last_rooms = QueryMemory::last_room_bytes(self.query + self.rule_queries);
        series + queries + rules + last_rooms + self.generator + self.generator_reserve
    }
}

/// The running account of a node.
#[derive(Debug)]
pub struct Budget {
    pub shares: Shares,
    /// The account of all queries on the node, but for those of rules.
    pub queries: QueryMemory,
    /// The account of the queries of rules, also of rules that other nodes evaluate.
    pub rule_queries: QueryMemory,
    /// The memory of the states of all rules on the node.
    pub rules: Pool,
    /// The cache of all blocks on the node.
    pub block_cache: Arc<BlockCache>,
    pub(crate) write_reserves: WriteReserves,
    inflight: Arc<Semaphore>,
    seals: Arc<Semaphore>,
    /// The number of the [`Stage`] of the valve.
    stage: AtomicU8,
    heads_bytes: AtomicU64,
    /// The part of `heads_bytes` that the share of series pays for.
    series_bytes: AtomicU64,
    /// Jobs that run now and make heads smaller.
    shrinking: AtomicU64,
    /// One of them has ended.
    shrunk: Notify,
    /// Heads have changed, and exceed their soft share.
    pressed: Notify,
}

/// A job that makes heads smaller, until it is dropped.
#[derive(Debug)]
pub(crate) struct Shrinking(Arc<Budget>);

impl Drop for Shrinking {
    fn drop(&mut self) {
        self.0.shrinking.fetch_sub(1, Ordering::AcqRel);
        self.0.shrunk.notify_waiters();
    }
}

/// How long applied entries wait for a job that makes heads smaller while none runs: whoever leads looks more often
/// whether to seal. Beyond that the log goes on: nothing here could make room.
const SHRINKING_PATIENCE: Duration = Duration::from_millis(300);

/// One query may hold this part of what all may: a second one always finds room.
const QUERY_PART: u64 = 2;
/// Semaphore permits are 32-bit: one permit stands for this many bytes.
const PERMIT_BYTES: u64 = 64;

/// The bytes of heads that their series, with a share of `series_bytes_max`, do not pay for.
pub(crate) fn beyond_series(bytes: u64, series_bytes: u64, series_bytes_max: u64) -> u64 {
    bytes.saturating_sub(series_bytes.min(series_bytes_max) / 2 * 3)
}

fn seal_permits(bytes: u64) -> u32 {
    u32::try_from(bytes / PERMIT_BYTES).unwrap_or(u32::MAX)
}

impl Budget {
    pub fn new(budget_bytes: u64) -> Self {
        let shares = Shares::of(budget_bytes);
        let permits = usize::try_from(shares.inflight / PERMIT_BYTES).unwrap_or(usize::MAX).min(Semaphore::MAX_PERMITS);
        let queries = Limit { capacity: shares.query, reserve: shares.query_reserve };
        let rule_queries = Limit { capacity: shares.rule_queries, reserve: shares.rule_queries_reserve };
        Self {
            shares,
            queries: QueryMemory::shared(queries, shares.query / QUERY_PART),
            rule_queries: QueryMemory::for_rules(rule_queries, shares.rule_queries / QUERY_PART),
            rules: Pool::new(Limit { capacity: shares.rules, reserve: shares.rules_reserve }),
            block_cache: Arc::new(BlockCache::new(shares.block_cache as usize)),
            write_reserves: WriteReserves::new(shares.inflight),
            inflight: Arc::new(Semaphore::new(permits)),
            seals: Arc::new(Semaphore::new(seal_permits(shares.seals) as usize)),
            stage: AtomicU8::new(Stage::Open as u8),
            heads_bytes: AtomicU64::new(0),
            series_bytes: AtomicU64::new(0),
            shrinking: AtomicU64::new(0),
            shrunk: Notify::new(),
            pressed: Notify::new(),
        }
    }

    /// Shrinks or restores the shares that yield near the memory limit.
    pub fn set_stage(&self, stage: Stage) {
        self.stage.store(stage as u8, Ordering::Relaxed);
        self.queries.set_narrow(stage >= Stage::Searches);
        self.rule_queries.set_narrow(stage >= Stage::Rules);
    }

    /// The number of the current [`Stage`].
    pub fn stage_number(&self) -> u8 {
        self.stage.load(Ordering::Relaxed)
    }

    /// Refills the reserve of writes, unless the heads are full. A long [`Stage::Writes`] would otherwise stop all tenants.
    pub fn renew_write_reserve(&self) {
        if self.heads_have_room() {
            self.write_reserves.release_heads();
        }
    }

    /// Whether a part may enter the heads. `tenant` is called only if the part needs the reserve.
    pub(crate) fn admit_part<'a>(&self, tenant: impl FnOnce() -> &'a str, bytes: usize) -> bool {
        if self.heads_have_room() && self.stage_number() < Stage::Writes as u8 {
            self.write_reserves.release_heads();
            return true;
        }
        self.write_reserves.try_heads(tenant(), bytes)
    }

    /// Room for a part of that many bytes until the permit is dropped; `None` when the bound is reached.
    pub fn try_inflight(&self, bytes: usize) -> Option<OwnedSemaphorePermit> {
        let permits = u32::try_from(bytes as u64 / PERMIT_BYTES + 1).ok()?;
        self.inflight.clone().try_acquire_many_owned(permits).ok()
    }

    /// Waits for room for a seal that takes so many bytes. A seal that needs more than the whole share runs alone.
    pub(crate) async fn room_for_seal(&self, bytes: u64) -> Option<OwnedSemaphorePermit> {
        self.seals.clone().acquire_many_owned(seal_permits(bytes.min(self.shares.seals))).await.ok()
    }

    /// Replaces a shard's share of the heads' account.
    pub fn heads_changed(&self, before: u64, after: u64) {
        // Two adds and not a store: shards report independently.
        self.heads_bytes.fetch_add(after, Ordering::Relaxed);
        self.heads_bytes.fetch_sub(before, Ordering::Relaxed);
        if self.facts_bytes() > self.shares.heads_soft {
            self.pressed.notify_waiters();
        }
    }

    /// Ends at the first change after this call that leaves the heads above their soft share.
    pub(crate) fn next_pressure(&self) -> Notified<'_> {
        self.pressed.notified()
    }

    pub fn heads_bytes(&self) -> u64 {
        self.heads_bytes.load(Ordering::Relaxed)
    }

    /// Replaces the bytes of a shard's series, which are part of its heads.
    pub(crate) fn series_changed(&self, before: u64, after: u64) {
        self.series_bytes.fetch_add(after, Ordering::Relaxed);
        self.series_bytes.fetch_sub(before, Ordering::Relaxed);
    }

    pub fn series_bytes(&self) -> u64 {
        self.series_bytes.load(Ordering::Relaxed)
    }

    /// The bytes of heads that count against their soft and hard share.
    pub fn facts_bytes(&self) -> u64 {
        beyond_series(self.heads_bytes(), self.series_bytes(), self.shares.series)
    }

    /// Bytes of the parts in flight.
    pub fn inflight_bytes(&self) -> u64 {
        (self.shares.inflight / PERMIT_BYTES).saturating_sub(self.inflight.available_permits() as u64) * PERMIT_BYTES
    }

    /// Bytes that running seals have taken.
    pub fn seals_bytes(&self) -> u64 {
        (self.shares.seals / PERMIT_BYTES).saturating_sub(self.seals.available_permits() as u64) * PERMIT_BYTES
    }

    /// Marks a job that makes heads smaller: compressing a tail, or writing a sealed head.
    pub(crate) fn shrinking(self: &Arc<Self>) -> Shrinking {
        self.shrinking.fetch_add(1, Ordering::AcqRel);
        Shrinking(self.clone())
    }

    /// Waits, while heads have `bytes_max` or more, for jobs that run and make heads smaller. What the log holds must
    /// be applied some time, but need not be faster than heads can be compressed and sealed: so a replay stays within
    /// the budget.
    pub(crate) async fn heads_may_grow(&self, bytes_max: u64) {
        self.wait_while(|| self.facts_bytes() >= bytes_max).await;
    }

    /// Waits until jobs that make heads smaller have ended a condition, or until no such job runs.
    pub(crate) async fn wait_while(&self, is_too_large: impl Fn() -> bool) {
        while is_too_large() {
            let mut shrunk = std::pin::pin!(self.shrunk.notified());
            // From here on no end of a job is missed.
            shrunk.as_mut().enable();
            if !is_too_large() {
                return;
            }
            if self.shrinking.load(Ordering::Acquire) > 0 {
                shrunk.await;
            } else if tokio::time::timeout(SHRINKING_PATIENCE, shrunk).await.is_err()
                && self.shrinking.load(Ordering::Acquire) == 0
            {
                return;
            }
        }
    }

    /// Whether heads leave room for more writes.
    pub fn heads_have_room(&self) -> bool {
        self.facts_bytes() < self.shares.heads_hard
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refuses_beyond_the_bound_and_frees_on_drop() {
        let b = Budget::new(16 << 20);
        let held = b.try_inflight(900 << 10).expect("room");
        assert!(b.try_inflight(900 << 10).is_none());
        drop(held);
        assert!(b.try_inflight(900 << 10).is_some());
        b.heads_changed(0, b.shares.heads_hard);
        assert!(!b.heads_have_room());
        b.heads_changed(b.shares.heads_hard, 1);
        assert!(b.heads_have_room());
    }

    #[tokio::test]
    async fn seals_take_turns_beyond_their_share() {
        let budget = Budget::new(100 << 20);
        let small = (budget.room_for_seal(4 << 20).await.unwrap(), budget.room_for_seal(4 << 20).await.unwrap());
        let mut huge = std::pin::pin!(budget.room_for_seal(u64::MAX));
        assert!(futures::poll!(huge.as_mut()).is_pending());
        drop(small);
        let _alone = huge.await.unwrap();
        assert!(futures::poll!(std::pin::pin!(budget.room_for_seal(1 << 20))).is_pending());
    }

    #[tokio::test(start_paused = true)]
    async fn entries_wait_for_room_while_something_makes_it() {
        let b = Arc::new(Budget::new(16 << 20));
        let max = b.shares.heads_hard;
        b.heads_may_grow(max).await;
        b.heads_changed(0, max);
        let (first, second) = (b.shrinking(), b.shrinking());
        let mut waiting = std::pin::pin!(b.heads_may_grow(max));
        assert!(futures::poll!(waiting.as_mut()).is_pending());
        drop(first);
        assert!(futures::poll!(waiting.as_mut()).is_pending(), "one job goes on and there is no room yet");
        b.heads_changed(1, 0);
        drop(second);
        waiting.await;

        // Nobody makes room: a while later the log goes on all the same.
        b.heads_changed(0, 1);
        let before = tokio::time::Instant::now();
        b.heads_may_grow(max).await;
        assert_eq!(before.elapsed(), SHRINKING_PATIENCE);
    }

    #[tokio::test]
    async fn a_write_that_the_reserve_admits_is_applied_during_a_seal() {
        let budget = Arc::new(Budget::new(1 << 30));
        let _seal = budget.shrinking();
        budget.heads_changed(0, budget.shares.heads_hard + budget.shares.inflight);
        assert!(budget.admit_part(|| "small", 1 << 10) && !budget.admit_part(|| "large", 9 << 20));
        assert!(futures::poll!(std::pin::pin!(budget.heads_may_grow(budget.shares.heads_applied))).is_ready());
    }

    #[test]
    fn the_series_cache_follows_the_budget_up_to_a_limit() {
        let shares = Shares::of(1 << 30);
        assert_eq!((shares.requests, shares.series_cache), (128 << 20, 32 << 20));
        assert_eq!(Shares::of(64 << 30).series_cache, 512 << 20);
    }

    #[test]
    fn all_pools_with_their_reserves_leave_a_fifth_of_the_memory_limit() {
        for budget_bytes in [256 << 20, 512 << 20, 1 << 30, 64 << 30] {
            let shares = Shares::of(budget_bytes);
            assert!(shares.pools_bytes() <= budget_bytes / 5 * 8, "{} bytes in {shares:?}", shares.pools_bytes());
        }
    }

    #[test]
    fn searches_take_no_memory_from_the_rules_of_their_tenant() {
        let (budget, tenant) = (Budget::new(100 << 20), Arc::<str>::from("a"));
        let _full = [10 << 20; 2].map(|bytes| budget.queries.account_for(&tenant).charge(bytes).unwrap());
        let (search, rule) = (budget.queries.account_for(&tenant), budget.rule_queries.account_for(&tenant));
        assert!(search.charge(1).is_err() && !search.is_for_rules());
        assert!(rule.charge(10 << 20).is_ok() && rule.is_for_rules());
    }

    #[test]
    fn each_stage_refuses_more_large_work_and_no_small_work() {
        let budget = Budget::new(1 << 30);
        let admits = |bytes: usize| {
            let fits = |memory: &QueryMemory| memory.account_for(&"a".into()).charge(bytes as u64).is_ok();
            [fits(&budget.queries), fits(&budget.rule_queries), budget.admit_part(|| "a", bytes)]
        };
        for (stage, large) in [
            (Stage::Searches, [false, true, true]),
            (Stage::Rules, [false, false, true]),
            (Stage::Writes, [false; 3]),
            (Stage::Open, [true; 3]),
        ] {
            budget.set_stage(stage);
            assert_eq!((admits(60 << 20), admits(1 << 20)), (large, [true; 3]), "{stage:?}");
        }
    }

    #[test]
    fn the_last_stage_slows_a_flood_of_writes_and_admits_a_small_tenant() {
        let budget = Budget::new(1 << 30);
        let flood = || (0..100).filter(|_| budget.admit_part(|| "flood", 1 << 20)).count();
        budget.set_stage(Stage::Writes);
        assert_eq!((flood(), budget.admit_part(|| "small", 64 << 10)), (4, true));
        budget.renew_write_reserve();
        assert_eq!(flood(), 4);
        budget.heads_changed(0, budget.shares.heads_hard);
        budget.renew_write_reserve();
        assert_eq!(flood(), 0, "full heads keep their bound");
    }

    #[test]
    fn heads_lose_the_bytes_that_series_take_from_their_reserve() {
        let budget = Budget::new(1 << 30);
        let Shares { series, heads_hard, .. } = budget.shares;
        let lent = series / 4;
        budget.series_changed(0, series);
        budget.heads_changed(0, series / 2 * 3 + heads_hard - lent);
        assert_eq!(heads_hard - budget.facts_bytes(), lent);
        budget.series_changed(0, lent);
        budget.heads_changed(0, lent);
        assert_eq!((budget.facts_bytes(), budget.heads_have_room()), (heads_hard, false));
    }
}
