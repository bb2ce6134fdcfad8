//! Tasks that watch over a running node. Those that wait for other nodes are apart from those that must not.
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::time::Instant;
use tracing::{info, warn};
use trine_collect::panics::pass_on;
use trine_raft::Multi;
use trine_store::wal::WalStats;

use super::membership::update_own_record;
use crate::context::{NodeContext, NodeLog};
use crate::host::level::Level;
use crate::host::watchdog::{RuntimeKind, Watching};
use crate::jobs::{Failure, Job, JobSpec, Jobs};
use crate::meta::{MetaState, write_spare};
use crate::reconciler::end_process;
use crate::shard::Arbiters;

/// Interval at which a node looks at itself.
const LOOK_EVERY: Duration = Duration::from_millis(200);
/// Interval at which a node measures its data directory.
const MEASURE_EVERY: Duration = Duration::from_secs(60);
/// Interval at which a node asks whether it still belongs to the cluster.
const GONE_CHECK_EVERY: Duration = Duration::from_secs(5);
/// Interval at which a node looks whether clocks still differ.
const CLOCK_CHECK_EVERY: Duration = Duration::from_secs(1);
/// Max rate at which the spare export is rewritten.
const SPARE_BYTES_PER_S: u64 = 1 << 20;
const SPARE_RETRY: Duration = Duration::from_secs(60);

/// Starts the watches. `log_pressure` gets the streams that hold the log back.
pub(super) fn start(
    jobs: &Jobs,
    context: &Arc<NodeContext>,
    log: &Arc<NodeLog>,
    log_pressure: watch::Sender<Vec<u64>>,
) {
    let log = log.clone();
    // It outlives a panic, as the announcement in gossip does.
    let was_ready = Arc::new(AtomicBool::new(false));
    jobs.supervise_with(JobSpec::always("readiness"), context.clone(), move |context, job| {
        watch_node(context, log.clone(), log_pressure.clone(), was_ready.clone(), job)
    });
    jobs.supervise_with(JobSpec::always("membership"), context.clone(), watch_membership);
    jobs.supervise_with(JobSpec::always("disk_usage"), context.clone(), measure_disk);
    jobs.supervise_with(JobSpec::always("metadata_purge"), context.clone(), purge_metadata_log);
    jobs.supervise_with(JobSpec::always("metadata_export"), context.clone(), keep_spare_export);
}

/// Keeps the account of the disk, what is announced, and what holds the log back up to date. Waits for no other node.
async fn watch_node(
    context: Arc<NodeContext>,
    log: Arc<NodeLog>,
    log_pressure: watch::Sender<Vec<u64>>,
    was_ready: Arc<AtomicBool>,
    job: Job,
) {
    let mut syncs = Syncs::default();
    let mut ticks = tokio::time::interval(LOOK_EVERY);
    loop {
        ticks.tick().await;
        context.disk.refresh();
        end_if_metadata_stopped(&context);
        if let Some(gossip) = context.gossip.get() {
            gossip.announce_disk(context.disk.is_full());
        }
        let are_heads_large = context.budget.facts_bytes() > context.budget.shares.heads_soft;
        context.fetches.set_pressed(are_heads_large || syncs.are_slow(log.wal.stats()));
        let ready = context.ready().is_ok();
        if was_ready.swap(ready, Ordering::Relaxed) != ready {
            info!(ready, "readiness changed");
            if let Some(gossip) = context.gossip.get() {
                gossip.announce(&context.cluster_id(), ready);
            }
        }
        let laggards: Vec<u64> = log.wal.laggards().into_iter().map(|(stream, _)| stream).collect();
        log_pressure.send_if_modified(|known| {
            let changed = *known != laggards;
            *known = laggards;
            changed
        });
        job.succeed();
    }
}

/// Starts the watchdog for this runtime, that of raft, and those of the shard actors.
pub(super) async fn watch_runtimes(context: &NodeContext, multi: &Multi, arbiters: &Arbiters) -> Option<Watching> {
    // Nodes in virtual time take turns, so each one would look blocked.
    #[cfg(debug_assertions)]
    if context.virtual_host.is_some() {
        return None;
    }
    let mut runtimes = vec![(RuntimeKind::Main, Handle::current()), (RuntimeKind::Raft, multi.runtime().clone())];
    runtimes.extend(arbiters.runtimes().await.into_iter().map(|runtime| (RuntimeKind::Shards, runtime)));
    context.watchdog.clone().watch(&runtimes).inspect_err(|error| warn!(%error, "the watchdog does not start")).ok()
}

/// Time that a sync of the log may take. Every write waits for one on a majority of nodes.
const SYNC_MAX: Duration = Duration::from_millis(50);

/// Syncs of the log up to the last look.
#[derive(Debug, Default)]
struct Syncs {
    count: u64,
    ns: u64,
    are_slow: bool,
}

impl Syncs {
    /// Whether the syncs since the last look took too long on average. Without any, the answer stays.
    fn are_slow(&mut self, stats: WalStats) -> bool {
        if let Some(mean_ns) = (stats.fsync_ns - self.ns).checked_div(stats.fsyncs - self.count) {
            self.are_slow = u128::from(mean_ns) > SYNC_MAX.as_nanos();
        }
        (self.count, self.ns) = (stats.fsyncs, stats.fsync_ns);
        self.are_slow
    }
}

/// Keeps this node's record in the metadata up to date, and ends the process if the cluster has let the node go.
async fn watch_membership(context: Arc<NodeContext>, job: Job) {
    let mut ticks = tokio::time::interval(LOOK_EVERY);
    ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    let mut backoff = job.backoff("");
    let mut gone_checked = Instant::now();
    loop {
        ticks.tick().await;
        backoff.note(update_own_record(&context).await);
        let check_every = if context.clocks.differ() { CLOCK_CHECK_EVERY } else { GONE_CHECK_EVERY };
        if gone_checked.elapsed() >= check_every {
            gone_checked = Instant::now();
            context.leave_if_gone().await;
        }
    }
}

/// Keeps the size of the data directory up to date.
async fn measure_disk(context: Arc<NodeContext>, job: Job) {
    let mut ticks = tokio::time::interval(MEASURE_EVERY);
    ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        let disk = context.disk.clone();
        pass_on(tokio::task::spawn_blocking(move || disk.measure()).await);
        job.succeed();
    }
}

/// Purges the metadata log behind its exports.
async fn purge_metadata_log(context: Arc<NodeContext>, job: Job) {
    let Some(meta) = context.meta.get() else { return };
    let mut exports = meta.machine.watch_exports();
    let mut backoff = job.backoff("");
    while exports.changed().await.is_ok() {
        let index = *exports.borrow_and_update();
        let done = async {
            meta.group.snapshot_taken().await?;
            meta.group.purge_through(index).await
        };
        match done.await {
            Ok(()) => backoff.succeed(),
            Err(error) => {
                exports.mark_changed();
                tokio::time::sleep(backoff.fail(error)).await;
            }
        }
    }
}

/// Keeps a recent export for a recovery. The group's own export may be 64 entries old.
async fn keep_spare_export(context: Arc<NodeContext>, job: Job) {
    let Some(meta) = context.meta.get() else { return };
    let mut changes = meta.state.clone();
    changes.mark_changed();
    let mut written = MetaState::default();
    let mut backoff = job.backoff("");
    while changes.changed().await.is_ok() {
        // During a replay, the file is newer than the state.
        while !meta.group.has_caught_up() {
            tokio::time::sleep(LOOK_EVERY).await;
        }
        // Elections and tickets change all the time, and a recovery does without the newest ones.
        let state = MetaState::clone(&changes.borrow_and_update());
        let state = MetaState { elections: Default::default(), writers: Default::default(), ..state };
        if state.level < Level::FOURTH || state == written {
            backoff.succeed();
            continue;
        }
        let (machine, dir) = (meta.machine.clone(), context.config.data_dir.clone());
        let write = move || {
            let bytes = machine.export_bytes();
            write_spare(&dir, &bytes).map(|()| bytes.len() as u64)
        };
        let Some(outcome) = pass_on(tokio::task::spawn_blocking(write).await) else { return };
        let pause = match outcome {
            Ok(bytes) => {
                written = state;
                backoff.succeed();
                Duration::from_secs(bytes.div_ceil(SPARE_BYTES_PER_S))
            }
            Err(error) => {
                changes.mark_changed();
                let failure = Failure::to("write the spare export of the metadata", &error);
                backoff.fail(failure.lasting().retry_after(SPARE_RETRY))
            }
        };
        tokio::time::sleep(pause).await;
    }
}

/// Nothing opens the metadata group again but a new start of the process, which looks at its store first.
fn end_if_metadata_stopped(context: &NodeContext) {
    let stopped = context.meta.get().and_then(|meta| meta.group.status().stopped);
    if let Some(reason) = stopped
        && !*context.stopping.borrow()
    {
        end_process(context, "the metadata group's replica", &reason.to_string());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn copies_give_way_while_syncs_are_slow() {
        let mut syncs = Syncs::default();
        let mut look =
            |fsyncs, ms: u64| syncs.are_slow(WalStats { fsyncs, fsync_ns: ms * 1_000_000, ..WalStats::default() });
        assert_eq!([look(10, 20), look(11, 220), look(11, 220), look(21, 240)], [false, true, true, false]);
    }
}
