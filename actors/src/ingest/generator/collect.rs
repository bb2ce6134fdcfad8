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

use super::{now_ms, samples};
use crate::context::NodeContext;
use crate::error::WriteError;
use crate::host::level::Level;
use crate::shard::ShardHandle;

/// Shards whose samples are on their way at a time.
const SHARDS_AT_ONCE: usize = 4;
/// Time between two warnings about one tenant's overflow.
const WARN_EVERY: Duration = Duration::from_secs(600);

#[derive(Debug, Default)]
struct Notes {
    /// Time of each shard's latest collection that this node has stored whole.
    stored_ms: BTreeMap<u32, i64>,
    warned: BTreeMap<(Arc<str>, &'static str), Instant>,
}

pub(super) struct Collector<W> {
    context: Arc<NodeContext>,
    write: W,
    turns: Semaphore,
    notes: Mutex<Notes>,
}

impl<W: Fn(Vec<(u32, Bytes)>) -> F, F: Future<Output = Result<(), WriteError>>> Collector<W> {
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
        let Some(mut collections) = handle.collections(time_ms).await else { return };
        // One refused part would fail the batch of all tenants.
        collections.retain(|own| !self.context.meta().tenant_deletions.refuses_writes(&own.tenant));
        let _turn = self.turns.acquire().await;
        if self.store((shard, instance), collections).await {
            self.notes().stored_ms.insert(shard, time_ms);
        }
    }

    /// Writes batch after batch, and returns whether all were stored.
    async fn store(&self, (shard, instance): (u32, String), mut left: Vec<Collection>) -> bool {
        let mut is_whole = true;
        // A shard without a leader would hold up each batch for seconds.
        let mut unavailable = BTreeSet::new();
        while !left.is_empty() {
            let (context, instance) = (self.context.clone(), instance.clone());
            let next = move || (samples::next_batch(&instance, &mut left, |slot| context.shard_of(slot)), left);
            let Ok((mut batch, rest)) = self.context.pool.run(next).await else { return false };
            left = rest;
            batch.overflows.into_iter().for_each(|(tenant, overflow)| self.warn(tenant, &overflow));
            batch.parts.retain(|(to, _)| !unavailable.contains(to));
            if let Err(error) = (self.write)(batch.parts).await {
                if std::mem::take(&mut is_whole) {
                    warn!(shard, %error, "metrics from traces miss a sample; the next one has all counts");
                }
                if let WriteError::Unavailable { shard, .. } = error {
                    unavailable.insert(shard);
                }
            }
        }
        is_whole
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
