//! Metrics from traces in the shards that this node leads (ADR 0023).
//!
//! Apply does the counting (`trine_store::generator`). This service puts time and settings into the shards' logs, and
//! writes the counters as samples. From level 3 on, it takes them to one shard first, which keeps their sums (ADR 0036).
//! A shard without spans gets no entry.
mod collect;
mod samples;
mod ship;
mod wanted;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use collect::Collector;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use tokio::time::Instant;
use trine_store::entry::{encode_generator, encode_raise};
use trine_store::generator::{Clock, Command};
use trine_store::model::Signal;
use trine_store::part::PartHead;
use trine_store::shard::PartOutcome;
use wanted::Wanted;

use crate::context::NodeContext;
use crate::error::WriteError;
use crate::host::clock::unix_ms;
use crate::host::level::Level;
use crate::jobs::Job;
use crate::meta::MetaState;
use crate::shard::ShardHandle;

pub(crate) use ship::report;

const TICK: Duration = Duration::from_millis(500);
/// Age at which a shard's time is renewed.
const CLOCK_EVERY: Duration = Duration::from_millis(950);
/// This node's clock counts unless it differs by more from that of most nodes, which is known to a second only.
const SKEW_MS_MAX: u64 = 3_000;
/// Time for which a new leader keeps settings that are newer than its own, because its metadata may be behind.
const METADATA_PATIENCE: Duration = Duration::from_secs(30);
/// The sums are written so long after the start of an interval, or after half of it. The shards have shipped by then.
const SUMS_DELAY_MS: i64 = 2_000;
/// Least memory of a shard's generator.
const SHARD_BYTES_MIN: u64 = 512 << 10;

fn shard_bytes(context: &NodeContext, shards_count: u64) -> u64 {
    (context.budget.shares.generator / shards_count.max(1)).max(SHARD_BYTES_MIN)
}

/// The most bytes that all tenants together have in the replicas of this node, if their leaders have its budget.
pub(crate) fn bytes_limit(context: &NodeContext) -> u64 {
    let each = shard_bytes(context, context.meta().shards.len() as u64);
    trine_store::generator::bytes_limit(context.handles().len() as u64, each, ship::sums_bytes(context))
}

/// The latest entries that this node has proposed to a shard.
#[derive(Clone, Copy, Debug)]
struct Steered {
    term: u64,
    /// Time of the first entries in this term.
    began: Instant,
    at: Instant,
    settings_version: u64,
}

#[derive(Debug, Default)]
struct Steering {
    wanted: Wanted,
    shards: BTreeMap<u32, Steered>,
}

/// The work that is due in a shard.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Due {
    Shipment,
    Collection,
}

/// The service.
pub(crate) struct Generators {
    context: Arc<NodeContext>,
    steering: Mutex<Steering>,
    /// Id of the last shipment of each shard that this node has seen added.
    delivered: Mutex<BTreeMap<u32, u64>>,
}

impl Generators {
    pub(crate) fn new(context: Arc<NodeContext>) -> Self {
        Self { context, steering: Mutex::default(), delivered: Mutex::default() }
    }

    /// Makes sure that spans find the current time and settings ahead of them in the log.
    pub(crate) fn before_part(&self, handle: &ShardHandle, part: &[u8]) {
        if PartHead::decode(part).is_ok_and(|head| head.signal == Signal::Traces) {
            self.steer(handle);
        }
    }

    /// Collects in every interval, and stores the samples by `write`.
    pub(crate) async fn run<F>(&self, job: Job, write: impl Fn(Vec<(u32, Bytes)>) -> F)
    where
        F: Future<Output = Result<Vec<PartOutcome>, WriteError>>,
    {
        let collector = &Collector::new(self.context.clone(), write);
        let mut running = FuturesUnordered::new();
        let mut busy = BTreeSet::new();
        let mut ticks = tokio::time::interval(TICK);
        ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                Some(done) = running.next() => drop(busy.remove(&done)),
                _ = ticks.tick() => {
                    let interval_ms = wanted::interval_ms(&self.context.meta());
                    let due = self.due(interval_ms).into_iter();
                    for (handle, due) in due.filter(|(handle, due)| busy.insert((handle.shard, *due))) {
                        running.push(async move {
                            match due {
                                Due::Shipment => self.ship(&handle).await,
                                Due::Collection => collector.collect(&handle, interval_ms).await,
                            }
                            (handle.shard, due)
                        });
                    }
                    job.succeed();
                }
            }
        }
    }

    /// Keeps the time of shards with waiting spans going, and returns the work that is due.
    fn due(&self, interval_ms: i64) -> Vec<(ShardHandle, Due)> {
        let now_ms = now_ms(&self.context);
        // A wrong time in samples would stay, so they wait until the clocks of most nodes are known.
        let is_timed = self.context.clocks.wall_ms(self.context.meta().nodes_in_use()).is_some();
        let mut all = Vec::new();
        for handle in self.context.handles().values() {
            let status = handle.observed().generator.load();
            let delay_ms =
                if handle.observed().level() >= Level::THIRD { SUMS_DELAY_MS.min(interval_ms / 2) } else { 0 };
            let due = [
                (is_timed && status.is_due_to_ship(now_ms, interval_ms)).then_some(Due::Shipment),
                (is_timed && status.is_due(now_ms, interval_ms, delay_ms)).then_some(Due::Collection),
            ];
            if (due != [None; 2] || status.is_waiting) && self.steer(handle) {
                all.extend(due.into_iter().flatten().map(|due| (handle.clone(), due)));
            }
        }
        all
    }

    /// Proposes time and settings unless the shard has fresh ones. Returns whether this node may write to the shard.
    fn steer(&self, handle: &ShardHandle) -> bool {
        let meta = self.context.meta();
        let (is_leader, term) = handle.group.with_status(|status| (status.is_leader, status.term));
        if meta.level < Level::SECOND || !is_leader || self.context.disk.is_full() {
            return false;
        }
        // The lock is held until the entries are queued, so that no other part overtakes them.
        let Steering { wanted, shards } = &mut *self.steering.lock().unwrap_or_else(PoisonError::into_inner);
        wanted.update(&meta);
        let last = shards.get(&handle.shard).filter(|last| last.term == term);
        if last.is_none_or(|last| last.at.elapsed() >= CLOCK_EVERY || last.settings_version != wanted.version) {
            let at = Instant::now();
            let began = last.map_or(at, |last| last.began);
            if self.entries(handle, &meta, wanted, began).into_iter().all(|entry| handle.propose_ahead(entry)) {
                shards.insert(handle.shard, Steered { term, began, at, settings_version: wanted.version });
            }
        }
        true
    }

    fn entries(&self, handle: &ShardHandle, meta: &MetaState, wanted: &Wanted, began: Instant) -> Vec<Vec<u8>> {
        let status = handle.observed().generator.load();
        let is_behind = wanted.version < status.settings_version && began.elapsed() < METADATA_PATIENCE;
        let mut commands = if is_behind { Vec::new() } else { wanted.changes(&status.settings) };
        if wanted.is_on() || is_behind || status.bytes > 0 {
            let shards_count = meta.shards.len().max(1) as u64;
            let bytes_max = shard_bytes(&self.context, shards_count);
            // From level 3 on, all shards count for the same series.
            let shards_count = if meta.level >= Level::THIRD { 1 } else { shards_count };
            commands.push(Command::Clock(Clock { now_ms: now_ms(&self.context), bytes_max, shards_count }));
        }
        // The first spans of a new cluster may come before the reconciler has raised the shard.
        let raise = (handle.observed().level() < meta.level).then(|| encode_raise(meta.level));
        raise.into_iter().chain(commands.iter().map(encode_generator)).collect()
    }
}

/// The time for entries and samples, Unix ms.
fn now_ms(context: &NodeContext) -> i64 {
    let own_ms = unix_ms();
    let median_ms = context.clocks.wall_ms(context.meta().nodes_in_use());
    median_ms.filter(|median_ms| median_ms.abs_diff(own_ms) > SKEW_MS_MAX).unwrap_or(own_ms) as i64
}
