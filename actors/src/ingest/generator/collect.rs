//! One collection: the shard's log gives it a time, and the leader writes the counters as samples of that time.
//!
//! A failed collection is not repeated, because the next one has all its counts.
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::Semaphore;
use tokio::time::Instant;
use tracing::{debug, warn};
use trine_store::entry::encode_generator;
use trine_store::generator::{Collection, Command, Overflow};
use trine_store::shard::PartOutcome;

use super::{now_ms, samples};
use crate::context::NodeContext;
use crate::error::WriteError;
use crate::host::level::Level;
use crate::shard::ShardHandle;

/// Shards whose samples are on their way at a time.
const SHARDS_AT_ONCE: usize = 4;
/// Time between two warnings about one tenant's overflow.
const WARN_EVERY: Duration = Duration::from_secs(600);
/// Rows in one command, so that it fits into an entry.
const FOLDED_ROWS_MAX: usize = 4096;

#[derive(Debug, Default)]
struct Notes {
    /// Time of each shard's latest collection that this node has stored whole.
    stored_ms: BTreeMap<u32, i64>,
    warned: BTreeMap<(Arc<str>, &'static str), Instant>,
}

/// The writes of one collection.
#[derive(Debug, Default)]
struct Progress {
    shard: u32,
    instance: String,
    has_failed: bool,
    /// A shard without a leader would hold up each batch for seconds.
    unavailable: BTreeSet<u32>,
}

impl Progress {
    fn fail(&mut self, error: &WriteError) {
        if !std::mem::replace(&mut self.has_failed, true) {
            warn!(shard = self.shard, %error, "metrics from traces miss a sample; the next one has all counts");
        }
        if let WriteError::Unavailable { shard, .. } = error {
            self.unavailable.insert(*shard);
        }
    }
}

pub(super) struct Collector<W> {
    context: Arc<NodeContext>,
    write: W,
    turns: Semaphore,
    notes: Mutex<Notes>,
}

impl<W: Fn(Vec<(u32, Bytes)>) -> F, F: Future<Output = Result<Vec<PartOutcome>, WriteError>>> Collector<W> {
    pub(super) fn new(context: Arc<NodeContext>, write: W) -> Self {
        Self { context, write, turns: Semaphore::new(SHARDS_AT_ONCE), notes: Mutex::default() }
    }

    pub(super) async fn collect(&self, handle: &ShardHandle, interval_ms: i64) {
        let shard = handle.shard;
        let time_ms = now_ms(&self.context);
        let stored_ms = self.notes().stored_ms.get(&shard).copied().unwrap_or(0);
        let entry = encode_generator(&Command::Collect { time_ms, interval_ms, stored_ms });
        if let Err(error) = handle.propose(entry, false).await {
            return debug!(shard, %error, "metrics from traces were not collected");
        }
        let instance =
            if handle.observed().level() >= Level::THIRD { "cluster".into() } else { format!("shard-{shard}") };
        let Some(mut collections) = self.read(handle, time_ms).await else { return };
        let _turn = self.turns.acquire().await;
        let mut progress = Progress { shard, instance, ..Progress::default() };
        if handle.observed().level() >= Level::FOURTH {
            // A row has series in many shards. Its counts can move only while none of them has shown any.
            let zeros: Vec<Collection> = collections.iter().filter_map(Collection::zeros).collect();
            let refused = self.store(&mut progress, zeros).await;
            if !refused.is_empty() {
                let Some(folded) = self.fold(handle, time_ms, Vec::from_iter(refused)).await else { return };
                collections = folded;
            }
            if !progress.has_failed {
                collections.iter_mut().for_each(Collection::skip_zeros);
            }
        }
        self.store(&mut progress, collections).await;
        if !progress.has_failed {
            self.notes().stored_ms.insert(shard, time_ms);
        }
    }

    async fn read(&self, handle: &ShardHandle, time_ms: i64) -> Option<Vec<Collection>> {
        let mut collections = handle.collections(time_ms).await?;
        // One refused part would fail the batch of all tenants.
        collections.retain(|own| !self.context.meta().tenant_deletions.refuses_writes(&own.tenant));
        Some(collections)
    }

    /// Moves refused rows into their overflow rows, and reads the counters again.
    async fn fold(&self, handle: &ShardHandle, time_ms: i64, mut refused: Vec<u64>) -> Option<Vec<Collection>> {
        while !refused.is_empty() {
            let rows = refused.split_off(refused.len().saturating_sub(FOLDED_ROWS_MAX));
            let entry = encode_generator(&Command::Fold { time_ms, rows });
            if let Err(error) = handle.propose(entry, false).await {
                debug!(shard = handle.shard, %error, "refused metrics from traces were not folded");
                return None;
            }
        }
        self.read(handle, time_ms).await
    }

    /// Writes batch after batch, and returns the ids of the rows for whose series a shard had no memory.
    async fn store(&self, progress: &mut Progress, mut left: Vec<Collection>) -> BTreeSet<u64> {
        let mut refused = BTreeSet::new();
        while !left.is_empty() {
            let (context, instance) = (self.context.clone(), progress.instance.clone());
            let next = move || (samples::next_batch(&instance, &mut left, |slot| context.shard_of(slot)), left);
            let Ok((samples::Batch { mut parts, overflows }, rest)) = self.context.pool.run(next).await else {
                progress.has_failed = true;
                break;
            };
            left = rest;
            overflows.into_iter().for_each(|(tenant, overflow)| self.warn(tenant, &overflow));
            parts.retain(|(to, _)| !progress.unavailable.contains(to));
            let outcomes = (self.write)(parts.clone()).await.unwrap_or_else(|error| {
                progress.fail(&error);
                Vec::new()
            });
            let has_refusals = outcomes.iter().any(|outcome| outcome.over_limit.is_some());
            if has_refusals {
                match self.context.pool.run(move || samples::refused_rows(&parts, &outcomes)).await {
                    Ok(rows) => refused.extend(rows),
                    Err(_) => progress.has_failed = true,
                }
            }
        }
        refused
    }

    fn warn(&self, tenant: Arc<str>, Overflow { processor, label, values_count }: &Overflow) {
        let warned = &mut self.notes().warned;
        warned.retain(|_, at| at.elapsed() < WARN_EVERY);
        warned.entry((tenant.clone(), *processor)).or_insert_with(|| {
            warn!(
                %tenant, processor, label, values_count,
                "metrics from traces count new series under metric_overflow=\"true\"; give this label fewer values, or \
                 raise metrics_generator.max_active_series and the memory budget"
            );
            Instant::now()
        });
    }

    fn notes(&self) -> MutexGuard<'_, Notes> {
        self.notes.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
