//! The task beside a replica that decides when to seal, and tells raft what a durable manifest allows it to forget.
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep_until};
use tracing::{debug, warn};
use trine_raft::GroupStatus;
use trine_store::entry::SealReason;
use trine_store::model::Signal;

use super::handle::{ShardHandle, SubmitError};
use super::seal_policy::{HeadSize, SealCause, SealCounts, SealPolicy, heads_count};
use crate::host::budget::Budget;
use crate::host::clock::unix_ms;
use crate::host::level::Level;
use crate::meta::{MetaState, Target};

/// Min interval between two checks of the shard.
const TICK: Duration = Duration::from_millis(250);
/// Max interval between two checks.
const REST_MAX: Duration = Duration::from_secs(60);
/// Timeout of a seal. The sealer then logs a warning and checks again.
const SEAL_TIMEOUT: Duration = Duration::from_secs(120);
/// Time for which the log of the newest seal stays, so that a slow follower needs no snapshot.
const FOLLOWERS_PATIENCE: Duration = Duration::from_secs(10);
/// Time until a purge shows in the list of the replicas that hold the log back.
const PURGE_DELAY: Duration = Duration::from_secs(1);

/// Runs until `stop` changes. It checks the shard after an event or at a deadline, so an idle shard costs nothing.
pub(super) async fn keep(
    handle: ShardHandle,
    (head_age_max, meta): (Duration, watch::Receiver<Arc<MetaState>>),
    budget: Arc<Budget>,
    seals: Arc<SealCounts>,
    mut log_pressure: watch::Receiver<Vec<u64>>,
    mut stop: watch::Receiver<bool>,
) {
    let mut sealed = handle.sealed.clone();
    // Each applied entry, election and purge changes the status.
    let mut statuses = handle.group.watch();
    let mut pressure = std::pin::pin!(budget.next_pressure());
    let (mut earliest, mut latest) = (Instant::now(), Instant::now());
    let mut first_fact: Option<Instant> = None;
    // The seal in progress: the loop goes on meanwhile, since what it makes durable must be forgotten.
    let mut sealing: Option<JoinHandle<()>> = None;
    let mut newest_seal = (*sealed.borrow(), Instant::now());
    let mut changed_meta = meta.clone();
    let mut heads = heads_count(&meta.borrow(), handle.shard);
    let mut last_cause = None;
    let mut unpurged_at = Instant::now();
    let unarchived = || {
        let needed = |target: Target| {
            let is_archived = meta.borrow().archive_of(target, unix_ms()).is_some();
            handle.observed().unarchived[target as usize].get(is_archived)
        };
        Target::ALL.into_iter().filter_map(needed).min()
    };
    loop {
        let is_due = async {
            sleep_until(earliest).await;
            tokio::select! {
                () = sleep_until(latest) => {}
                () = &mut pressure, if first_fact.is_some() => {}
                Ok(()) = statuses.changed() => {}
                Ok(()) = log_pressure.changed() => {}
                Ok(()) = changed_meta.changed() => changed_meta.mark_changed(),
            }
        };
        tokio::select! {
            _ = stop.changed() => return,
            changed = sealed.changed() => {
                if changed.is_err() { return }
                let (before, _) = std::mem::replace(&mut newest_seal, (*sealed.borrow_and_update(), Instant::now()));
                forget(&handle, before, unarchived()).await;
                latest = earliest;
                continue;
            }
            () = is_due => {}
        }
        let now = Instant::now();
        (earliest, latest) = (now + TICK, now + REST_MAX);
        pressure.set(budget.next_pressure());
        let status = statuses.borrow_and_update().clone();
        if sealing.is_some() || !is_purged(&status, *handle.sealed.borrow()) {
            unpurged_at = Instant::now();
        }
        if is_purge_due(&status, newest_seal.0, newest_seal.1.elapsed()) {
            forget(&handle, newest_seal.0, unarchived()).await;
            latest = earliest;
        } else if !is_purged(&status, newest_seal.0) {
            latest = newest_seal.1 + FOLLOWERS_PATIENCE;
        }
        if changed_meta.has_changed().unwrap_or(false) {
            heads = heads_count(&changed_meta.borrow_and_update(), handle.shard);
        }
        let policy = SealPolicy::new(&budget.shares, heads, head_age_max);
        handle.observed().series_bytes_max.store(policy.series_bytes_max, Ordering::Relaxed);
        sealing = sealing.filter(|task| !task.is_finished());
        let is_laggard = log_pressure.borrow_and_update().contains(&handle.replica);
        if sealing.is_some() || (is_laggard && status.is_leader) {
            latest = earliest;
        }
        if !status.is_leader || sealing.is_some() {
            first_fact = first_fact.filter(|_| status.is_leader);
            continue;
        }
        let head = head_size(&handle, &budget);
        first_fact = if head.facts == 0 { None } else { first_fact.or_else(|| Some(Instant::now())) };
        let age = first_fact.map_or(Duration::ZERO, |at| at.elapsed());
        if first_fact.is_some() {
            latest = latest.min(now + policy.until_next_age(age).min(REST_MAX));
        }
        let pressed = budget.facts_bytes() > budget.shares.heads_soft;
        // The replica stays in the list until the log of its last seal is purged. Another seal would not help.
        let holds_log_back = unpurged_at.elapsed() >= PURGE_DELAY && is_laggard;
        if let Some(cause) = policy.decide(head, age, pressed).or(holds_log_back.then_some(SealCause::Log)) {
            let only = policy
                .rows_to_seal(head)
                .filter(|_| cause == SealCause::Bytes && !holds_log_back && age < head_age_max);
            first_fact = first_fact.filter(|_| only.is_some());
            seals.count(if only.is_some() { SealCause::Rows } else { cause });
            if last_cause.replace(cause) != Some(cause) && cause == SealCause::Series {
                warn!(
                    shard = handle.shard,
                    series_bytes = head.series_bytes,
                    "active series fill the shard's memory, so writes cost more CPU and disk; add memory or drop series"
                );
            }
            latest = earliest;
            sealing = Some(tokio::spawn(seal(handle.clone(), only, cause.reason())));
        }
    }
}

async fn seal(handle: ShardHandle, only: Option<Signal>, reason: SealReason) {
    let sealed = match only {
        Some(signal) => handle.seal_rows(signal).await,
        None => handle.seal(reason, SEAL_TIMEOUT).await,
    };
    match sealed {
        Ok(()) => debug!(shard = handle.shard, ?reason, "sealed by the sealer"),
        Err(SubmitError::NotLeader { .. }) => {}
        Err(error) => warn!(shard = handle.shard, %error, ?reason, "a seal did not finish"),
    }
}

fn head_size(handle: &ShardHandle, budget: &Budget) -> HeadSize {
    let view = handle.view();
    let metrics = view.metrics.heads.last().map(|open| open.stats());
    let rows_bytes = [&view.logs, &view.traces].map(|rows| rows.heads.last().map_or(0, |open| open.bytes));
    HeadSize {
        // All sizes are of one view. With an older total, series that were just packed would count as samples.
        bytes: metrics.map_or(0, |stats| stats.bytes) + rows_bytes.iter().sum::<u64>(),
        series_bytes: metrics.map_or(0, |stats| stats.series_bytes),
        active_bytes: handle.observed().active_series_bytes.load(Ordering::Relaxed),
        series: metrics.map_or(0, |stats| stats.series),
        facts: handle.observed().head_facts.load(Ordering::Relaxed),
        rows_bytes,
        has_many_log_runs: view.logs.heads.last().is_some_and(|open| open.has_many_runs()),
        node_bytes: budget.facts_bytes(),
        keeps_series: handle.observed().level() >= Level::THIRD,
    }
}

/// Whether the log up to the seal at `index` is still there, and no follower is waited for any more.
fn is_purge_due(status: &GroupStatus, index: u64, age: Duration) -> bool {
    let is_alone = status.voters.len() + status.learners.len() == 1;
    !is_purged(status, index) && (is_alone || age >= FOLLOWERS_PATIENCE)
}

fn is_purged(status: &GroupStatus, index: u64) -> bool {
    status.purged.map_or(0, |purged| purged.index) >= index
}

/// Lets raft offer the manifest as its snapshot, and purge the log up to `index`, as far as it is archived.
///
/// Raft builds the snapshot in the background, and purges only as far as a finished one reaches. So it may take a second call.
async fn forget(handle: &ShardHandle, index: u64, unarchived: Option<u64>) {
    let index = unarchived.map_or(index, |needed| index.min(needed.saturating_sub(1)));
    if let Err(error) = handle.group.snapshot_taken().await {
        warn!(shard = handle.shard, %error, "raft did not take the snapshot");
        return;
    }
    if let Err(error) = handle.group.purge_through(index).await {
        warn!(shard = handle.shard, %error, "raft did not purge its log");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_log_of_a_seal_waits_only_for_followers() {
        let members = |count: u64| (1..=count).map(|n| (trine_raft::ReplicaId(n), trine_raft::NodeId(n))).collect();
        let [alone, three] = [1, 3].map(|count| GroupStatus { voters: members(count), ..GroupStatus::default() });
        assert!(is_purge_due(&alone, 7, Duration::ZERO));
        assert!(!is_purge_due(&alone, 0, FOLLOWERS_PATIENCE));
        assert!(!is_purge_due(&three, 7, Duration::ZERO));
        assert!(is_purge_due(&three, 7, FOLLOWERS_PATIENCE));
    }
}
