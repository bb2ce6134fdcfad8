//! New series at a shard whose memory for series is full: the leader refuses them, and goes on with the active ones (ADR 0035).
//!
//! A leader lists the active series only while its shard is nearly full, so other clusters pay nothing for it.
use std::collections::{BTreeSet, HashMap};
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::{OnceCell, watch};
use tracing::warn;
use trine_store::memory::Account;
use trine_store::model::signal::key_hash;
use trine_store::shard::{OverLimit, ShardView};
use trine_store::tsdb::{self, HeadStats, MetricsView};

use super::Limits;
use super::series::{MINUTE_MS, minute};
use crate::host::clock::unix_ms;
use crate::host::level::Level;
use crate::shard::{ShardHandle, SubmitError, series_bytes_limit};

/// A series keeps its place for so many minutes after its latest sample.
const KEPT_MINUTES: u32 = 10;
/// Older blocks say nothing about the series that are active now.
const RECENT_MS: i64 = 60 * MINUTE_MS as i64;
/// Memory of a series until a head tells it.
const USUAL_SERIES_BYTES: u64 = 230;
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
type SharedRoom = Arc<OnceCell<Mutex<Room>>>;

/// The active series of one shard. Pure: the time comes in.
#[derive(Debug)]
struct Room {
    /// The minute of the latest sample, by the hash of tenant and labels.
    series: hashbrown::HashMap<u64, u32>,
    series_bytes: u64,
}

impl Room {
    fn new(hashes: impl IntoIterator<Item = u64>, minute: u32) -> Self {
        Self { series: hashes.into_iter().map(|hash| (hash, minute)).collect(), series_bytes: USUAL_SERIES_BYTES }
    }

    /// Notes the series of a part, by position and hash. Returns the positions of the new ones that do not fit into `bytes_max`.
    fn admit(&mut self, series: &[(u32, u64)], head: &HeadStats, bytes_max: u64, minute: u32) -> Vec<u32> {
        if head.defined > self.series.len() as u64 / 2 {
            self.series_bytes = head.series_bytes.div_ceil(head.defined).max(1);
        }
        // The head also has series that have ended, until a seal drops them.
        let has_memory = head.series_bytes < series_bytes_limit(bytes_max);
        let count_max = if has_memory { bytes_max / self.series_bytes } else { 0 };
        let mut refused = Vec::new();
        for &(position, hash) in series {
            let has_room = (self.series.len() as u64) < count_max;
            match self.series.get_mut(&hash) {
                Some(seen) => *seen = minute,
                None if has_room => drop(self.series.insert(hash, minute)),
                None => refused.push(position),
            }
        }
        refused
    }

    fn prune(&mut self, minute: u32) {
        self.series.retain(|_, seen| *seen + KEPT_MINUTES > minute);
    }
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
        series: &[(u32, u64)],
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
            Ok(Mutex::new(stored(view).await))
        };
        let room = cell.get_or_try_init(list).await?;
        let Some(head) = handle.view().metrics.heads.last().map(|open| open.stats()) else { return Ok(None) };
        let mut room = locked(room);
        let refused = room.admit(series, &head, bytes_max, minute());
        if refused.is_empty() {
            return Ok(None);
        }
        let active = room.series.len() as u64;
        if self.rooms.warned_minute.swap(minute(), Ordering::Relaxed) != minute() {
            warn!(
                shard = handle.shard,
                active, "no memory for new series, refusing them; add memory or nodes beyond three, or drop series"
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
        let rooms: Vec<_> = shards.values().map(|(_, room)| room.clone()).collect();
        drop(shards);
        rooms.iter().filter_map(|room| room.get()).for_each(|room| locked(room).prune(minute()));
    }
}

impl Rooms {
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
async fn stored(view: Arc<ShardView>) -> Room {
    let listing = tokio::task::spawn_blocking(move || {
        let mut hashes = Vec::new();
        if let Err(error) = add_stored(&view.metrics, &mut hashes) {
            warn!(shard = view.shard, %error, "the active series of a shard cannot all be listed");
        }
        hashes
    });
    Room::new(listing.await.unwrap_or_default(), minute())
}

fn add_stored(view: &MetricsView, hashes: &mut Vec<u64>) -> tsdb::Result<()> {
    let now_ms = unix_ms() as i64;
    // A sender that is behind has older samples.
    let newest_ms = view.newest_ms().unwrap_or(now_ms).clamp(now_ms - RECENT_MS, now_ms);
    let range = (newest_ms - i64::from(KEPT_MINUTES) * MINUTE_MS as i64, i64::MAX);
    for tenant in view.tenants()? {
        view.for_each_labels(&tenant, &[], range, &Account::unbounded(), &mut |labels| {
            hashes.push(key_hash(&tenant, labels.as_bytes()));
        })?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn defs(hashes: &[u64]) -> Vec<(u32, u64)> {
        (0..).zip(hashes.iter().copied()).collect()
    }

    fn head(defined: u64, series_bytes: u64) -> HeadStats {
        HeadStats { defined, series_bytes, ..tsdb::MetricsHead::new(tsdb::HeadConfig::default()).stats() }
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

    #[test]
    fn known_series_keep_their_place_while_the_head_is_empty() {
        let mut room = Room::new([1, 2, 3], 0);
        let bytes_max = 4 * USUAL_SERIES_BYTES;
        assert_eq!(room.admit(&defs(&[7, 8, 1, 9, 2, 3, 7]), &head(0, 0), bytes_max, 0), [1, 3]);
    }

    #[test]
    fn a_series_that_has_ended_gives_its_place_to_a_new_one() {
        let mut room = Room::new([1, 2], 0);
        assert_eq!(room.admit(&defs(&[1, 3]), &head(2, 1000), 1000, 5), [1]);
        room.prune(KEPT_MINUTES);
        assert_eq!(room.admit(&defs(&[3, 4, 1]), &head(2, 1000), 1000, KEPT_MINUTES), [1]);
    }

    #[test]
    fn a_head_that_is_full_of_ended_series_takes_no_new_one() {
        let mut room = Room::new([1], 0);
        assert_eq!(room.admit(&defs(&[1, 2]), &head(20, 2000), 1000, 0), [1]);
        assert_eq!(room.admit(&defs(&[1, 2]), &head(1, 100), 1000, 0), [0; 0]);
    }
}
