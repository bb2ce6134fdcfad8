//! New series at a shard whose memory for series is full: the leader refuses those of large tenants (ADR 0035).
//!
//! A leader lists the active series only while its shard is nearly full, so other clusters pay nothing for it.
use std::collections::{BTreeSet, HashMap};
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use tokio::sync::watch;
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
/// A small tenant waits so long for a list. Shards fill together, so a busy node may need many seconds for all of them.
const LISTING_WAIT: Duration = Duration::from_millis(100);
/// A tenant with at most this part of a shard's memory for series may pass a listing, with as many series.
const PASSING_TENANT_PART: u64 = 128;
/// The part for all series that pass.
const PASSING_PART: u64 = 16;

/// The lists of the shards that this node leads and that are nearly full.
#[derive(Default)]
pub(super) struct Rooms {
    /// With the term: another leader may have taken new series since.
    shards: Mutex<HashMap<u32, (u64, SharedRoom)>>,
    /// By shard, with a receiver for each [`Unchecked`].
    unchecked: Mutex<HashMap<u32, watch::Sender<()>>>,
    /// Held while stored series are listed, which takes memory.
    pub(super) listing: Arc<tokio::sync::Mutex<()>>,
    warned_minute: AtomicU32,
}

/// Held by a part that no list has noted, until it is stored. A listing waits for it, or it would miss the part's series.
pub(crate) type Unchecked = watch::Receiver<()>;

type SharedRoom = Arc<Room>;

#[derive(Default)]
struct Room {
    /// Empty until the series that the shard stores are listed.
    places: OnceLock<Mutex<Places>>,
    /// Held by the task that lists them.
    lister: Arc<tokio::sync::Mutex<()>>,
    /// Series that have not waited for the list, by tenant. `places` is set under this lock, so it misses none.
    passed: Mutex<HashMap<String, Passed>>,
}

#[derive(Default)]
struct Passed {
    /// By hash.
    keys: HashMap<u64, Vec<u8>>,
    bytes: u64,
}

impl Room {
    /// Notes series for the coming list. Returns false if they are too many, or if the list is there.
    fn pass(&self, tenant: &str, defs: &[DefRef<'_>], bytes_max: u64) -> bool {
        let mut passed = locked(&self.passed);
        let own = passed.get(tenant);
        let new = defs.iter().filter(|def| own.is_none_or(|own| !own.keys.contains_key(&def.hash)));
        let more: u64 = new.map(|def| USUAL_SERIES_BYTES + def.key.len() as u64).sum();
        let used = own.map_or(0, |own| own.bytes);
        let total: u64 = passed.values().map(|one| one.bytes).sum();
        let fits = used + more <= bytes_max / PASSING_TENANT_PART && total + more <= bytes_max / PASSING_PART;
        if !fits || self.places.get().is_some() {
            return false;
        }
        let own = passed.entry(tenant.to_owned()).or_default();
        own.keys.extend(defs.iter().map(|def| (def.hash, def.key.to_vec())));
        own.bytes += more;
        true
    }

    /// Puts the list of the stored series in force.
    fn open(&self, mut places: Places, head: Option<HeadStats>, bytes_max: u64) {
        let mut passed = locked(&self.passed);
        let minute = minute();
        for (tenant, own) in passed.drain() {
            for (hash, key) in own.keys {
                places.add_stored(&tenant, &DefRef { hash, key: &key }, minute);
            }
        }
        if let Some(head) = head {
            places.take_over(&head, bytes_max);
        }
        self.places.get_or_init(|| Mutex::new(places));
    }
}

/// Whether a tenant has few series in the open head.
async fn is_small(handle: &ShardHandle, tenant: &str, bytes_max: u64) -> bool {
    let tenants = handle.series_bytes_by_tenant().await;
    let bytes: u64 = tenants.iter().filter(|(name, _)| owner_of(name) == tenant).map(|(_, bytes)| *bytes).sum();
    bytes <= bytes_max / PASSING_TENANT_PART
}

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
        if cell.places.get().is_none() {
            let tenant = owner_of(part.tenant);
            if let Ok(listed) = tokio::time::timeout(LISTING_WAIT, self.list(handle, &cell, bytes_max)).await {
                listed?;
            } else if left_out.is_empty()
                && is_small(handle, tenant, bytes_max).await
                && cell.pass(tenant, &part.defs, bytes_max)
            {
                return Ok(None);
            } else {
                self.list(handle, &cell, bytes_max).await?;
            }
        }
        let room = cell.places.get().expect("the series are listed");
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

    /// Returns once the room has its list. A task makes it, or each write that times out would begin another one.
    async fn list(&self, handle: &ShardHandle, room: &SharedRoom, bytes_max: u64) -> Result<(), SubmitError> {
        let lister = room.lister.clone().lock_owned().await;
        if room.places.get().is_some() {
            return Ok(());
        }
        let unchecked = self.rooms.wait_for_unchecked(handle.shard);
        let (context, listing, handle, room) =
            (self.context.clone(), self.rooms.listing.clone(), handle.clone(), room.clone());
        let task = tokio::spawn(async move {
            let _lister = lister;
            let waited = tokio::time::timeout(UNCHECKED_TIMEOUT, unchecked).await;
            waited.map_err(|_| SubmitError::Unknown { reason: "earlier writes are not stored yet".into() })?;
            let term = handle.group.term();
            let view = context.confirmed_views(&[handle.shard]).await.0.pop();
            let view = view.ok_or(SubmitError::NotLeader { leader_node: None })?;
            let _only = listing.lock().await;
            if handle.group.term() != term {
                return Err(SubmitError::NotLeader { leader_node: None });
            }
            let head = view.metrics.heads.last().map(|open| open.stats());
            let places = stored(view).await;
            room.open(places, head, bytes_max);
            Ok::<(), SubmitError>(())
        });
        task.await.map_err(|error| SubmitError::Unknown { reason: format!("list the active series: {error}") })?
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
                && let Some(room) = cell.places.get()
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
            let listed = cell.places.get().map(|room| locked(room).bytes_by_tenant());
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

    fn wait_for_unchecked(&self, shard: u32) -> impl Future<Output = ()> + Send + use<> {
        let unchecked = locked(&self.unchecked).entry(shard).or_default().clone();
        async move { unchecked.closed().await }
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
async fn stored(view: Arc<ShardView>) -> Places {
    let listing = tokio::task::spawn_blocking(move || {
        let mut places = Places::default();
        if let Err(error) = add_stored(&view.metrics, &mut places) {
            warn!(shard = view.shard, %error, "the active series of a shard cannot all be listed");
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
    fn few_series_pass_a_listing_and_join_its_list() {
        let room = Room::default();
        let labels = trine_store::model::Labels::from_pairs([("__name__", "up")]).unwrap();
        let key = labels.as_bytes();
        let bytes_max = 2 * (USUAL_SERIES_BYTES + key.len() as u64) * PASSING_TENANT_PART;
        let pass = |tenant: &str, hash: u64| room.pass(tenant, &[DefRef { hash, key }], bytes_max);
        assert_eq!([1, 2, 3, 1].map(|hash| pass("a", hash)), [true, true, false, true]);
        assert_eq!((10..99_u64).filter(|hash| pass(&hash.to_string(), *hash)).count(), 14);
        room.open(Places::default(), None, bytes_max);
        assert_eq!(locked(room.places.get().unwrap()).count(), 16);
        assert!(!pass("b", 4));
    }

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
