//! Retention by size: from which time on there is room for what the nodes hold in blocks.
//!
//! Each node says from when on its own bounds leave room; all keep what the fullest one can. So a time is in every
//! shard or in none, and no answer is a part of what it was. Leaders turn that into cut-offs in the logs of their
//! shards.
pub(crate) mod size_limits;

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tracing::{info, warn};
use trine_store::model::Signal;
use trine_store::shard::{BlockEntry, Manifest, cutoff_of_bytes};

use self::size_limits::SizeLimits;
use crate::config::Retention;
use crate::context::NodeContext;
use crate::jobs::{Job, JobSpec, Jobs};
use crate::meta::{MetaState, Setting};
use crate::shard::{Room, ShardHandle, unit_of};

/// Age in ms below which the size limits delete nothing, so that a limit that is too small does not remove new data.
const LEAST_AGE_MS: i64 = 3_600_000;
const LEAST_STEP_MS: i64 = 60_000;
/// A merged block takes this part of the bound of a shard at most, so that little more than is needed goes at a time.
const BLOCK_PART: u64 = 8;
/// Merged blocks may have this many bytes, whatever the bounds.
const BLOCK_BYTES_LEAST: u64 = 1 << 20;
const TICK: Duration = Duration::from_secs(5);

/// Oldest time that the size limits never delete. It moves in steps, so that cut-offs do not move all the time.
fn least_ms(now_ms: i64) -> i64 {
    let least = now_ms.saturating_sub(LEAST_AGE_MS);
    least - least.rem_euclid(LEAST_STEP_MS)
}

impl Retention {
    fn is_by_size(&self) -> bool {
        self.bytes_max > 0 || self.signals_bytes_max.iter().any(|n| *n > 0)
    }

    /// From when on there is room for facts, by signal in ms, on a node with these blocks.
    fn room_from_ms(&self, blocks: &[&BlockEntry], now_ms: i64) -> [i64; Signal::ALL.len()] {
        // What says that it is of the future is as new as can be.
        let newest_ms = |b: &BlockEntry| b.max_time.div_euclid(unit_of(b.signal)).min(now_ms);
        let cutoff = |signal: Option<Signal>, bytes_max: u64| {
            let counted = blocks.iter().filter(|b| signal.is_none_or(|s| b.signal == s));
            let cutoff = (bytes_max > 0).then(|| cutoff_of_bytes(counted.map(|b| (newest_ms(b), b.bytes)), bytes_max));
            cutoff.flatten().unwrap_or(i64::MIN)
        };
        let of_all = cutoff(None, self.bytes_max);
        let least = least_ms(now_ms);
        Signal::ALL.map(|s| cutoff(Some(s), self.signals_bytes_max[s as usize - 1]).max(of_all).min(least))
    }

    /// Size limit of a merged block, by signal, on a node with so many shards.
    fn block_bytes_max(&self, shards: usize) -> [u64; Signal::ALL.len()] {
        let bound = |bytes: u64| if bytes == 0 { u64::MAX } else { bytes };
        let shards = (shards.max(1) as u64).saturating_mul(BLOCK_PART);
        let bytes_max = |bytes: &u64| bound(*bytes).min(bound(self.bytes_max));
        self.signals_bytes_max.each_ref().map(|bytes| match bytes_max(bytes) {
            u64::MAX => u64::MAX,
            bytes => (bytes / shards).max(BLOCK_BYTES_LEAST),
        })
    }
}

/// Wait of a new or lower size limit, in ms.
pub(crate) fn delay_ms(meta: &MetaState) -> u64 {
    meta.setting(Setting::RetentionDelay)
}

/// Whether the size limits evict blocks instead of deleting them.
fn has_tier(context: &NodeContext) -> bool {
    context.meta().tier.is_enabled
        || context.cold.is_used() && context.handles().values().any(ShardHandle::has_cold_blocks)
}

/// Whether nothing is deleted by size. One node's wish for a tier is enough, because a cut-off deletes on all replicas.
pub(crate) fn is_for_tier(context: &NodeContext) -> bool {
    context.config.enables_tier || context.peer_wants_tier.load(Ordering::Relaxed) || has_tier(context)
}

/// Lets the configured limits wait for one tick, and returns those that delete.
async fn limits_in_force(context: &NodeContext, limits: &SizeLimits) -> Retention {
    let meta = context.meta();
    let is_disk_short = context.disk.is_nearly_full();
    if is_for_tier(context) {
        limits.sizes().suspend();
    } else if context.has_served() && limits.sizes().is_waiting() {
        let mut sizes = limits.sizes();
        sizes.wait(TICK.as_millis() as u64, delay_ms(&meta), is_disk_short);
        if !sizes.is_waiting() {
            info!(is_disk_short, "the configured size limits are in force");
        }
    }
    let in_force = limits.sizes().retention();
    if let Err(error) = limits.save().await {
        warn!(%error, "the state of the size limits could not be saved");
    }
    in_force
}

/// Returns the oldest times that this node has room for, by signal in ms.
async fn own_room(context: &NodeContext, room: &Room, limits: &SizeLimits, now_ms: i64) -> [i64; 3] {
    let configured = &context.config.retention;
    let in_force = limits_in_force(context, limits).await;
    if has_tier(context) || !configured.is_by_size() {
        room.set_block_bytes_max([u64::MAX; 3]);
        limits.is_holding.store(false, Ordering::Relaxed);
        return [i64::MIN; 3];
    }
    let manifests: Vec<Arc<Manifest>> = context.handles().values().map(|h| h.observed().manifest.load_full()).collect();
    let blocks: Vec<&BlockEntry> = manifests.iter().flat_map(|m| &m.blocks).collect();
    room.set_block_bytes_max(configured.block_bytes_max(manifests.len()));
    let from_ms = in_force.room_from_ms(&blocks, now_ms);
    let is_holding = configured.room_from_ms(&blocks, now_ms) != from_ms;
    if !limits.is_holding.swap(is_holding, Ordering::Relaxed) && is_holding {
        warn!("the blocks exceed a size limit that is not in force; `trine admin expiry` shows if and when it deletes");
    }
    from_ms
}

/// Starts the job that applies the size limits.
pub(crate) fn start(jobs: &Jobs, context: &Arc<NodeContext>, room: Arc<Room>, limits: Arc<SizeLimits>) {
    jobs.supervise_with(JobSpec::always("size_limits"), context.clone(), move |context, job| {
        keep(context, room.clone(), limits.clone(), job)
    });
}

/// Keeps up to date from when on there is room, here and everywhere.
async fn keep(context: Arc<NodeContext>, room: Arc<Room>, limits: Arc<SizeLimits>, job: Job) {
    let mut ticks = tokio::time::interval(TICK);
    ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        let Some(gossip) = context.gossip.get() else { continue };
        // This node's own clock may be wrong, and would let the newest data go.
        let Some(now_ms) = context.clocks.median_ms(context.meta().nodes_in_use()) else { continue };
        let now_ms = i64::try_from(now_ms).unwrap_or(i64::MAX);
        let from_ms = own_room(&context, &room, &limits, now_ms).await;
        gossip.announce_room(from_ms);
        room.rewind(now_ms);
        job.succeed();
        if is_for_tier(&context) {
            continue;
        }
        let cluster = context.cluster_id();
        let live = gossip.live();
        let peers = live.borrow();
        let members = peers.values().filter(|peer| !cluster.is_empty() && peer.cluster == cluster);
        let said: Vec<[i64; Signal::ALL.len()]> = members.map(|peer| peer.room_from_ms).collect();
        drop(peers);
        room.advance(of_fullest(from_ms, &said, now_ms));
    }
}

/// Combines the oldest times that this node and its peers have room for. Whatever a peer says, the newest hour stays.
fn of_fullest(own: [i64; 3], peers: &[[i64; 3]], now_ms: i64) -> [i64; 3] {
    let least = least_ms(now_ms);
    let later = |a: [i64; 3], b: &[i64; 3]| std::array::from_fn(|i| a[i].max(b[i]));
    peers.iter().fold(own, later).map(|ms| ms.min(least))
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW_MS: i64 = 1_000 * LEAST_AGE_MS;

    fn block(signal: Signal, newest_ms: i64, bytes: u64) -> BlockEntry {
        BlockEntry {
            signal,
            file: String::new(),
            bytes,
            crc: 0,
            facts: 1,
            series: 1,
            min_time: 0,
            max_time: newest_ms.saturating_mul(unit_of(signal)),
            digest: 0,
            made_at: 0,
            window_ms: 0,
            cold: None,
        }
    }

    #[test]
    fn the_oldest_blocks_of_a_signal_or_of_all_go() {
        let (metrics, logs) = (Signal::Metrics, Signal::Logs);
        let blocks = [block(metrics, 100, 10), block(logs, 200, 10), block(metrics, 300, 10), block(logs, 400, 10)];
        let blocks: Vec<&BlockEntry> = blocks.iter().collect();
        let none = i64::MIN;
        let of = |bytes_max, signals_bytes_max| {
            let retention = Retention { bytes_max, signals_bytes_max, ..Retention::default() };
            retention.room_from_ms(&blocks, NOW_MS)
        };
        for (bytes_max, signals, expected) in [
            (0, [0; 3], [none; 3]),
            (40, [0; 3], [none; 3]),
            (39, [0; 3], [101; 3]),
            (20, [0; 3], [201; 3]),
            (0, [10, 0, 0], [101, none, none]),
            (0, [0, 15, 1], [none, 201, none]),
            (39, [0, 15, 0], [101, 201, 101]),
        ] {
            assert_eq!(of(bytes_max, signals), expected, "{bytes_max} {signals:?}");
        }
    }

    #[test]
    fn the_newest_hour_stays_and_a_time_of_the_future_counts_as_now() {
        let retention = Retention { bytes_max: 15, ..Retention::default() };
        let (future, old) = (block(Signal::Traces, i64::MAX / 1_000_000, 10), block(Signal::Traces, 5, 10));
        assert_eq!(retention.room_from_ms(&[&future, &old], NOW_MS), [6; 3]);
        assert_eq!(retention.room_from_ms(&[&future, &future], NOW_MS), [NOW_MS - LEAST_AGE_MS; 3]);
        assert_eq!(of_fullest([7; 3], &[[6, 8, i64::MAX]], NOW_MS), [7, 8, NOW_MS - LEAST_AGE_MS]);
    }

    #[test]
    fn blocks_stay_small_enough_for_the_bound() {
        let retention =
            |bytes_max, metrics| Retention { bytes_max, signals_bytes_max: [metrics, 0, 0], ..Retention::default() };
        assert_eq!(retention(0, 0).block_bytes_max(4), [u64::MAX; 3]);
        assert_eq!(retention(32 << 30, 64 << 30).block_bytes_max(4), [1 << 30; 3]);
        assert_eq!(retention(0, 32 << 30).block_bytes_max(4), [1 << 30, u64::MAX, u64::MAX]);
        assert_eq!(retention(1, 0).block_bytes_max(0), [BLOCK_BYTES_LEAST; 3]);
    }
}
