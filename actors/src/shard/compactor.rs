//! The task beside a replica that, while it leads, moves the cut-offs of retention and plans compactions. The log carries
//! what it decides.
use std::collections::{BTreeMap, BTreeSet};
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::FutureExt;
use tokio::sync::watch;
use tokio::task::JoinError;
use tracing::{debug, warn};
use trine_store::entry::{encode_age_streams, encode_compact, encode_expire, encode_rewind};
use trine_store::limits::Cutoffs;
use trine_store::model::Signal;
use trine_store::shard::{self, BlockEntry, CompactRequest, CompactionPolicy, ShardView, expiry, plan};

use super::cutoffs::{cutoffs_of, is_in_future, needed};
use super::evicted::{cold_inputs, is_worth_rewrite};
use super::expiry::Expiry;
use super::handle::{ShardHandle, SubmitError};
use super::remnants::{are_readable, remnants, without_usage};
use super::room::{Room, unit_of};
use super::stream_ages::{Searched, next_change};
use crate::config::retention_periods::{RetentionPeriods, SignalAges};
use crate::host::clock::unix_ms;
use crate::host::level::Level;
use crate::meta::MetaState;

impl RetentionPeriods {
    /// The cut-offs of a signal at a time, in the signal's unit.
    pub(crate) fn cutoffs(&self, signal: Signal, now_ms: u64) -> Cutoffs {
        let unit = unit_of(signal);
        let at = |kept_ms: u64| match kept_ms {
            0 => i64::MIN,
            kept_ms => match now_ms.checked_sub(kept_ms) {
                None => i64::MIN,
                Some(at_ms) => i64::try_from(at_ms).unwrap_or(i64::MAX).saturating_mul(unit),
            },
        };
        let of_signal = |kept_ms: &SignalAges| at(kept_ms[signal as usize - 1]);
        let tenants = self.tenants_ms.iter().map(|(tenant, kept_ms)| (tenant.as_str(), of_signal(kept_ms)));
        Cutoffs::new(of_signal(&self.all_ms), tenants)
    }

    /// Lag that cut-offs may have, in ms: a hundredth of the shortest retention, so that few log entries move them.
    fn step_ms(&self) -> u64 {
        let all = self.all_ms.iter().chain(self.tenants_ms.values().flatten()).filter(|ms| **ms > 0);
        all.min().map_or(STEP_MS_MOST, |ms| ms / 100).clamp(STEP_MS_LEAST, STEP_MS_MOST)
    }
}

const STEP_MS_LEAST: u64 = 1_000;
const STEP_MS_MOST: u64 = 600_000;
/// Pause after a compaction. A split and a deletion rewrite each block by itself. With a whole tick for each, the blocks of a
/// split would take room twice for long, and steady deletions would fall behind and hold up all merges.
const SHORT_TICK: Duration = Duration::from_millis(250);
/// A search for facts to expire looks so far ahead, so that an idle shard needs few searches.
const AHEAD_MS: u64 = 60_000;

/// Settings of a compactor.
#[derive(Clone, Debug)]
pub struct CompactorConfig {
    pub policy: CompactionPolicy,
    /// Retention and time that the nodes agree on.
    pub expiry: Arc<Expiry>,
    /// From when on there is room for facts.
    pub room: Arc<Room>,
    /// Between two looks at a shard.
    pub tick: Duration,
    pub meta: watch::Receiver<Arc<MetaState>>,
}

/// Runs until `stop` changes.
pub(super) async fn compact(
    handle: ShardHandle,
    config: Arc<CompactorConfig>,
    mut stop: watch::Receiver<bool>,
    #[cfg(debug_assertions)] bugs: trine_raft::Bugs,
) {
    let tick = config.tick;
    #[cfg(debug_assertions)]
    let tick = if bugs.has("hasty-compactor") { tick / 10 } else { tick };
    let mut ticks = tokio::time::interval(tick);
    ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    let mut searched = Searched::default();
    let mut unexpired = Unexpired::default();
    let mut statuses = handle.group.watch();
    let mut has_more = false;
    loop {
        tokio::select! {
            _ = stop.changed() => return,
            _ = ticks.tick() => {}
            () = after_compactions(&handle), if has_more || handle.has_shared_blocks(|block| block.cold.is_none()) => {}
        }
        has_more = false;
        #[cfg(debug_assertions)]
        if bugs.stops_at(&format!("compaction-{}", handle.shard)) {
            continue;
        }
        let is_leader = statuses.borrow_and_update().is_leader;
        // Any cut-off may turn out to lie in the future, once the clock is corrected.
        if !is_leader || is_empty(&handle) && !handle.has_future_cutoff(0) {
            // Only an election or an entry brings work.
            tokio::select! {
                _ = stop.changed() => return,
                Ok(()) = statuses.changed() => {}
            }
        } else if !handle.disk.is_full() {
            // Nothing starts this task again, so a panic must not end it.
            match AssertUnwindSafe(look(&handle, &config, &mut searched, &mut unexpired)).catch_unwind().await {
                Ok(Ok(is_compacting)) => has_more = is_compacting,
                Ok(Err(SubmitError::NotLeader { .. })) => {}
                Ok(Err(error)) => warn!(shard = handle.shard, %error, "an expiry or compaction could not be proposed"),
                Err(_panic) => config.expiry.report_failure(handle.shard, "the compactor panicked"),
            }
        }
    }
}

async fn after_compactions(handle: &ShardHandle) {
    tokio::time::sleep(SHORT_TICK).await;
    while handle.is_compacting() {
        tokio::time::sleep(SHORT_TICK).await;
    }
}

fn is_empty(handle: &ShardHandle) -> bool {
    // In the order in which facts move, so that none is missed.
    let has_open_facts = handle.observed().head_facts.load(Ordering::Relaxed) > 0;
    let view = handle.view();
    let is_sealing = view.logs.heads.len() > 1 || view.traces.heads.len() > 1;
    !has_open_facts && !is_sealing && handle.observed().manifest.load().blocks.is_empty()
}

/// The last search of each signal that found nothing to expire: the log index and the step, and the cut-offs that it tried.
#[derive(Default)]
struct Unexpired([Option<((u64, u64), Cutoffs)>; Signal::ALL.len()]);

impl Unexpired {
    /// Returns the cut-offs that a signal needs at a time. They may be empty unless the shard is a step behind.
    async fn search(
        &mut self,
        view: &Arc<ShardView>,
        signal: Signal,
        (ages, now_ms): &(Arc<RetentionPeriods>, u64),
    ) -> Result<Cutoffs, JoinError> {
        let known = &mut self.0[signal as usize - 1];
        let step_ms = ages.step_ms();
        let key = (view.position, step_ms);
        let wanted = ages.cutoffs(signal, *now_ms);
        if known.as_ref().is_some_and(|(at, tried)| *at == key && !is_behind(tried, &wanted, signal, 0)) {
            return Ok(Cutoffs::default());
        }
        let ahead = ages.cutoffs(signal, now_ms.saturating_add(AHEAD_MS));
        let (view, tried) = (view.clone(), ahead.clone());
        let search = tokio::task::spawn_blocking(move || {
            // Tests put this bug back in debug builds.
            debug_assert!(std::env::var_os("TRINE_TEST_BUG").is_none_or(|bug| bug != "expiry-panics"));
            let is_near = is_behind(&cutoffs_of(&view, signal), &needed(&view, signal, ahead), signal, step_ms);
            is_near.then(|| needed(&view, signal, wanted))
        });
        let found = search.await?;
        *known = found.is_none().then_some((key, tried));
        Ok(found.unwrap_or_default())
    }
}

/// Returns whether a compaction runs or was proposed.
async fn look(
    handle: &ShardHandle,
    config: &CompactorConfig,
    searched: &mut Searched,
    unexpired: &mut Unexpired,
) -> Result<bool, SubmitError> {
    let view = handle.view();
    let agreed = config.expiry.agreed(handle.replica);
    let now_ms = agreed.as_ref().map_or_else(unix_ms, |(_, now_ms)| *now_ms);
    if let Some(((ages, _), settled_ms)) = agreed.as_ref().zip(config.expiry.settled_ms())
        && handle.observed().level() >= Level::FOURTH
        && handle.has_future_cutoff(settled_ms)
    {
        return rewind(handle, ages, settled_ms).await.map(|()| false);
    }
    for signal in Signal::ALL {
        let found = match &agreed {
            Some(agreed) => unexpired.search(&view, signal, agreed).await,
            // This node's own settings or clock may be wrong, and what it expired here would be gone on every node.
            None => Ok(Cutoffs::default()),
        };
        let mut wanted = found.unwrap_or_else(|error| {
            config.expiry.report_failure(handle.shard, &error.to_string());
            // The size limit still applies.
            Cutoffs::default()
        });
        let (now, room) = (cutoffs_of(&view, signal), config.room.cutoffs(signal));
        let for_age = agreed.as_ref().is_some_and(|(ages, _)| is_behind(&now, &wanted, signal, ages.step_ms()));
        // By size they move a block at a time.
        if for_age || is_behind(&now, &room, signal, 0) {
            wanted.advance(&room);
            handle.propose(encode_expire(signal, &wanted), false).await?;
        }
    }
    let rules = config.expiry.streams().filter(|_| agreed.is_some() && handle.observed().level() >= Level::SECOND);
    if let Some(change) = rules.and_then(|rules| next_change(&view.logs.hidden.ages, &rules, now_ms)) {
        handle.propose(encode_age_streams(&change), false).await?;
    }
    handle.expire_lost().await?;
    // One at a time, so that each plan is made of what the last one has left.
    if handle.is_compacting() {
        return Ok(true);
    }
    // Merges delete nothing by this time, so they need not wait for its confirmation.
    let merge_ms = if config.expiry.settled_ms().is_some() { now_ms } else { now_ms.max(unix_ms()) };
    plan_compactions(handle, config, searched, merge_ms).await
}

/// Takes back cut-offs in the future. Facts that no compaction has removed yet are seen again.
async fn rewind(handle: &ShardHandle, ages: &RetentionPeriods, now_ms: u64) -> Result<(), SubmitError> {
    let view = handle.view();
    for signal in Signal::ALL.into_iter().filter(|signal| is_in_future(&view, *signal, now_ms)) {
        handle.propose(encode_rewind(signal, now_ms, &ages.cutoffs(signal, now_ms)), false).await?;
        warn!(shard = handle.shard, signal = signal.as_str(), "took back expiry that a wrong clock had moved ahead");
    }
    Ok(())
}

/// Returns whether it has proposed one.
async fn plan_compactions(
    handle: &ShardHandle,
    config: &CompactorConfig,
    searched: &mut Searched,
    now_ms: u64,
) -> Result<bool, SubmitError> {
    let manifest = handle.observed().manifest.load_full();
    let view = handle.view();
    let with_expired_stream = searched.expired_block(&view, &config.expiry).await;
    let unusable = handle.unusable_blocks();
    let now_ms = i64::try_from(now_ms).unwrap_or(i64::MAX);
    let (mut wanted, mut has_proposed) = (BTreeSet::new(), false);
    for signal in Signal::ALL {
        let cutoffs = cutoffs_of(&view, signal);
        let times = tenant_times(&view, signal);
        let of_closed = view.blocks_of_closed(signal);
        let expiry_of = |entry: &BlockEntry| {
            let times = times.get(&*entry.file).filter(|_| !unusable.contains(&entry.file))?;
            let now = now_ms.saturating_mul(unit_of(signal));
            match expiry(times.iter().map(|(tenant, min, max)| (*tenant, *min, *max)), &cutoffs, now) {
                shard::Expiry::Wholly => Some(shard::Expiry::Wholly),
                // A deletion cannot wait until a rewrite is worth its cost.
                _ if of_closed.contains(entry.file.as_str()) => Some(shard::Expiry::Partly),
                _ if with_expired_stream.as_ref() == Some(&entry.file) => Some(shard::Expiry::Partly),
                shard::Expiry::Partly => {
                    let times = without_usage(times);
                    let is_due = expiry(times.iter().copied(), &cutoffs, now) != shard::Expiry::Kept
                        && (entry.cold.is_none() || is_worth_rewrite(&view, entry, &times, &cutoffs, now));
                    Some(if is_due { shard::Expiry::Partly } else { shard::Expiry::Kept })
                }
                other => Some(other),
            }
        };
        let bytes_max = config.policy.bytes_max.min(config.room.block_bytes_max(signal));
        let policy = CompactionPolicy { bytes_max, ..config.meta.borrow().compaction_policy(&config.policy, signal) };
        let mut request = plan(&policy, &manifest, signal, now_ms, &expiry_of);
        // The leader fetches cold inputs first, so that an outage of the bucket holds up no other compaction.
        let cold = |request: &CompactRequest| cold_inputs(&view, request, &cutoffs);
        let in_bucket = |request: &CompactRequest| remnants(&view, request, &cutoffs);
        let files = request.as_ref().map(cold).unwrap_or_default();
        let blocks = request.as_ref().map(in_bucket).unwrap_or_default();
        if !files.is_empty() || !are_readable(blocks, cutoffs.clone()).await {
            wanted.extend(files);
            let of_local = |entry: &BlockEntry| expiry_of(entry).filter(|_| entry.cold.is_none());
            request = plan(&policy, &manifest, signal, now_ms, &of_local)
                .filter(|request| cold(request).is_empty() && in_bucket(request).is_empty());
        }
        let Some(request) = request else { continue };
        let (blocks, window_ms) = (request.inputs.len(), request.window_ms);
        handle.propose(encode_compact(&request), false).await?;
        debug!(shard = handle.shard, signal = signal.as_str(), blocks, window_ms, "compaction proposed");
        has_proposed = true;
    }
    handle.observed().wanted.store(Arc::new(wanted));
    Ok(has_proposed)
}

/// Whether cut-offs have to move, by a step at least.
fn is_behind(now: &Cutoffs, wanted: &Cutoffs, signal: Signal, step_ms: u64) -> bool {
    let step = i64::try_from(step_ms).unwrap_or(i64::MAX).saturating_mul(unit_of(signal));
    let mut moved = now.clone();
    moved.advance(wanted);
    moved.is_beyond(now, step)
}

/// Tenants of each block with the times of their facts, by file.
fn tenant_times(view: &ShardView, signal: Signal) -> BTreeMap<&str, Vec<(&str, i64, i64)>> {
    let rows = match signal {
        Signal::Metrics => {
            return view.metrics.blocks.iter().map(|b| (b.name(), b.tenant_times().collect())).collect();
        }
        Signal::Logs => &view.logs,
        Signal::Traces => &view.traces,
    };
    rows.blocks.iter().map(|b| (b.name(), b.tenant_times().collect())).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cut_offs_follow_the_clock_in_steps_and_tenants_have_their_own() {
        let retention = RetentionPeriods {
            all_ms: [1_000_000, 0, 2_000_000],
            tenants_ms: [("long".to_owned(), [0; 3]), ("short".to_owned(), [200_000; 3])].into(),
        };
        let metrics = retention.cutoffs(Signal::Metrics, 10_000_000);
        assert_eq!((metrics.of("a"), metrics.of("long"), metrics.of("short")), (9_000_000, i64::MIN, 9_800_000));
        let logs = retention.cutoffs(Signal::Logs, 10_000_000);
        assert_eq!((logs.of("a"), logs.of("short")), (i64::MIN, 9_800_000_000_000));
        let ages = RetentionPeriods { all_ms: [20_000_000; 3], ..RetentionPeriods::default() };
        assert_eq!(ages.cutoffs(Signal::Logs, 10_000_000), Cutoffs::default(), "longer than there has been time");
        assert_eq!(retention.step_ms(), 2_000);
        assert_eq!(RetentionPeriods::default().step_ms(), STEP_MS_MOST);
        let later = |ms: u64| retention.cutoffs(Signal::Metrics, 10_000_000 + ms);
        let is_behind = |wanted: &Cutoffs| is_behind(&metrics, wanted, Signal::Metrics, 2_000);
        assert!(!is_behind(&later(1_999)) && is_behind(&later(2_000)));
        assert!(!is_behind(&Cutoffs::default()), "what has expired stays so");
        assert!(super::is_behind(&Cutoffs::default(), &metrics, Signal::Metrics, 2_000));
        assert!(!super::is_behind(&Cutoffs::default(), &Cutoffs::default(), Signal::Metrics, 2_000));
    }
}
