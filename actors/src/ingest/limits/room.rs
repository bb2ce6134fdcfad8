//! New series at a shard whose memory for series is full: the leader refuses those of large tenants (ADR 0035).
//!
//! A leader lists the active series only while its shard is nearly full, so other clusters pay nothing for it.
use std::collections::{BTreeSet, HashMap};
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::{OnceCell, watch};
use tracing::warn;
use trine_store::fair::Report;
use trine_store::memory::Account;
use trine_store::model::signal::key_hash;
use trine_store::model::tenant::owner_of;
use trine_store::part::{DefRef, PartRef};
use trine_store::shard::{OverLimit, ShardView};
use trine_store::tsdb::{self, HeadStats, MetricsView};

use super::Limits;
use super::places::{KEPT_MINUTES, Places, USUAL_SERIES_BYTES};
use super::series::{MINUTE_MS, minute};
use crate::host::clock::unix_ms;
use crate::host::level::Level;
use crate::shard::{ShardHandle, SubmitError};

/// Older blocks say nothing about the series that are active now.
const RECENT_MS: i64 = 60 * MINUTE_MS as i64;
/// Max wait of a listing for the parts that were not checked.
const UNCHECKED_TIMEOUT: Duration = Duration::from_secs(5);

/// The lists of the shards that this node leads and that are nearly full.
#[derive(Default)]
pub(super) struct Rooms {
    /// With the term: another leader may have taken new series since.
    shards: Mutex<HashMap<u32, (u64, SharedRoom)>>,
    /// By shard, with a receiver for each [`Unchecked`].
    unchecked: Mutex<HashMap<u32, watch::Sender<()>>>,
    /// Held while stored series are listed, which takes memory.
    pub(super) listing: tokio::sync::Mutex<()>,
    warned_minute: AtomicU32,
}

/// Held by a part that no list has noted, until it is stored. A listing waits for it, or it would miss the part's series.
pub(crate) type Unchecked = watch::Receiver<()>;

/// Empty until the series that the shard stores are listed.
type SharedRoom = Arc<OnceCell<Mutex<Places>>>;

fn open_head(handle: &ShardHandle) -> Option<HeadStats> {
    handle.view().metrics.heads.last().map(|open| open.stats())
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The bytes that a shard has for series, if its active series may take most of them.
fn scarce_bytes(handle: &ShardHandle) -> Option<u64> {
    let bytes_max = handle.observed().series_bytes_max.load(Ordering::Relaxed);
    if bytes_max == 0 || handle.observed().level() < Level::THIRD {
        return None;
    }
    let view = handle.observed().view.load();
    // After a seal or a restart, the open head has not met all active series yet.
    let is_recent = |block: &tsdb::BlockSummary| block.max_time > unix_ms() as i64 - RECENT_MS;
    let newest = view.metrics.blocks.iter().rev().take(2).map(|block| block.summary()).filter(is_recent);
    let in_blocks = newest.map(|block| block.series * USUAL_SERIES_BYTES);
    let bytes = view.metrics.heads.iter().map(|head| head.stats().series_bytes).chain(in_blocks).max();
    (bytes? >= bytes_max / 4 * 3).then_some(bytes_max)
}

impl Limits {
    /// Lets a part pass without a check of the memory, unless its shard is nearly full or has a list.
    pub(crate) fn unchecked(&self, handle: &ShardHandle) -> Option<Unchecked> {
        if scarce_bytes(handle).is_some() { None } else { self.rooms.pass(handle.shard) }
    }

    /// Adds the positions of the new series for which a shard has no memory. Says why, if there are any.
    pub(super) async fn without_memory(
        &self,
        handle: &ShardHandle,
        part: &PartRef<'_>,
        left_out: &mut BTreeSet<u32>,
    ) -> Result<Option<OverLimit>, SubmitError> {
        let cell = self.rooms.of(handle.shard, handle.group.term());
        let bytes_max = handle.observed().series_bytes_max.load(Ordering::Relaxed);
        let list = async || {
            let waited = tokio::time::timeout(UNCHECKED_TIMEOUT, self.rooms.wait_for_unchecked(handle.shard)).await;
            waited.map_err(|_| SubmitError::Unknown { reason: "earlier writes are not stored yet".into() })?;
            let view = self.context.confirmed_views(&[handle.shard]).await.0.pop();
            let view = view.ok_or(SubmitError::NotLeader { leader_node: None })?;
            let _only = self.rooms.listing.lock().await;
            Ok(Mutex::new(stored(view, bytes_max).await))
        };
        let room = cell.get_or_try_init(list).await?;
        let Some(head) = open_head(handle) else { return Ok(None) };
        let mut room = locked(room);
        let series = (0..).zip(&part.defs).filter(|(position, _)| !left_out.contains(position));
        let refused = room.admit(part.tenant, series, &head, bytes_max, minute());
        if refused.is_empty() {
            return Ok(None);
        }
        let active = room.count();
        self.refused_series.count_refusals(owner_of(part.tenant), refused.len() as u64);
        if self.rooms.warned_minute.swap(minute(), Ordering::Relaxed) != minute() {
            warn!(
                shard = handle.shard,
                tenant = part.tenant,
                active,
                "no memory for new series, refusing them; add memory or nodes beyond three, or drop series"
            );
        }
        left_out.extend(refused);
        Ok(Some(OverLimit { limit: bytes_max, active, is_of_memory: true, ..OverLimit::default() }))
    }

    /// Forgets series that have ended, and the lists that are not needed any more.
    pub(super) fn prune_rooms(&self) {
        let handles = self.context.handles();
        let mut shards = locked(&self.rooms.shards);
        shards.retain(|shard, (term, _)| {
            let leads = |handle: &&ShardHandle| handle.group.is_leader() && handle.group.term() == *term;
            handles.get(shard).filter(leads).and_then(scarce_bytes).is_some()
        });
        drop(shards);
        for handle in handles.values() {
            let mut active_bytes = 0;
            if let Some(head) = open_head(handle)
                && let Some(cell) = self.rooms.find(handle.shard)
                && let Some(room) = cell.get()
            {
                let mut room = locked(room);
                room.prune(&head, handle.observed().series_bytes_max.load(Ordering::Relaxed), minute());
                active_bytes = room.bytes();
            }
            handle.observed().active_series_bytes.store(active_bytes, Ordering::Relaxed);
        }
    }

    /// The bytes of each tenant's series in the shards that this node leads, and its refused series.
    pub(crate) async fn series_report(&self) -> Report {
        let mut report = self.refused_series.report();
        let led: Vec<_> = self.context.handles().values().filter(|handle| handle.group.is_leader()).cloned().collect();
        for handle in led {
            report.capacity += handle.observed().series_bytes_max.load(Ordering::Relaxed);
            let cell = self.rooms.find(handle.shard).unwrap_or_default();
            let listed = cell.get().map(|room| locked(room).bytes_by_tenant());
            let tenants = match listed {
                Some(tenants) => tenants,
                None => handle.series_bytes_by_tenant().await,
            };
            for (name, bytes) in tenants {
                report.tenants.entry(owner_of(&name).into()).or_default().used += bytes;
            }
        }
        report
    }
}

impl Rooms {
    fn find(&self, shard: u32) -> Option<SharedRoom> {
        locked(&self.shards).get(&shard).map(|(_, room)| room.clone())
    }

    fn pass(&self, shard: u32) -> Option<Unchecked> {
        // The lock keeps a list from being made in between.
        let shards = locked(&self.shards);
        (!shards.contains_key(&shard)).then(|| locked(&self.unchecked).entry(shard).or_default().subscribe())
    }

    async fn wait_for_unchecked(&self, shard: u32) {
        let unchecked = locked(&self.unchecked).entry(shard).or_default().clone();
        unchecked.closed().await;
    }

    fn of(&self, shard: u32, term: u64) -> SharedRoom {
        let mut shards = locked(&self.shards);
        let known = shards.entry(shard).or_insert_with(|| (term, Arc::default()));
        if known.0 != term {
            *known = (term, Arc::default());
        }
        known.1.clone()
    }
}

/// The series that a shard has stored lately.
async fn stored(view: Arc<ShardView>, bytes_max: u64) -> Places {
    let listing = tokio::task::spawn_blocking(move || {
        let mut places = Places::default();
        if let Err(error) = add_stored(&view.metrics, &mut places) {
            warn!(shard = view.shard, %error, "the active series of a shard cannot all be listed");
        }
        if let Some(open) = view.metrics.heads.last() {
            places.take_over(&open.stats(), bytes_max);
        }
        places
    });
    listing.await.unwrap_or_default()
}

fn add_stored(view: &MetricsView, places: &mut Places) -> tsdb::Result<()> {
    let now_ms = unix_ms() as i64;
    // A sender that is behind has older samples.
    let newest_ms = view.newest_ms().unwrap_or(now_ms).clamp(now_ms - RECENT_MS, now_ms);
    let range = (newest_ms - i64::from(KEPT_MINUTES) * MINUTE_MS as i64, i64::MAX);
    let minute = minute();
    for tenant in view.tenants()? {
        view.for_each_labels(&tenant, &[], range, &Account::unbounded(), &mut |labels| {
            let key = labels.as_bytes();
            places.add_stored(&tenant, &DefRef { hash: key_hash(&tenant, key), key }, minute);
        })?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_listing_waits_for_unchecked_parts_and_no_later_one_passes() {
        let (rooms, mut context) = (Rooms::default(), std::task::Context::from_waker(std::task::Waker::noop()));
        let (earlier, _of_other_shard) = (rooms.pass(0).unwrap(), rooms.pass(1).unwrap());
        rooms.of(0, 1);
        assert!(rooms.pass(0).is_none());
        let mut waiting = std::pin::pin!(rooms.wait_for_unchecked(0));
        assert!(waiting.as_mut().poll(&mut context).is_pending());
        drop(earlier);
        assert!(waiting.poll(&mut context).is_ready());
    }
}
