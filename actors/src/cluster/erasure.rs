//! The times by which the copies of deleted data are gone, and the copies that have no such time (ADR 0053).
use std::collections::BTreeSet;
use std::time::Duration;

use futures::future::join_all;
use tracing::debug;
use trine_store::model::Signal;

use super::Cluster;
use crate::backup::Directory;
use crate::backup_jobs::blocking;
use crate::host::level::Level;
use crate::meta::{LineDelete, MetaState, Setting};

/// Allowance for the seals, purges and removals around the rewrite of blocks.
const STEPS_MS: u64 = 10 * 60_000;
/// A shard may wait for two of its ticks before it rewrites a cold block.
const BLOCK_MS: u64 = 10_000;
/// Rate of compactions, unless their limit is lower. `docs/benchmarks/savings.md` has the measured ones.
const BYTES_PER_SECOND: u64 = 8 << 20;
/// A large bucket expires backups every six hours, and keeps the tails of logs for two more.
const BACKUP_UPKEEP_MS: u64 = 8 * 3_600_000;
/// A deletion must not wait for a bucket that is down.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);

/// The bounds of a deletion in a cluster whose nodes and bucket work. Times are Unix ms.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Erasure {
    /// The bound for the data directories.
    pub disks_ms: u64,
    /// The bound with the bucket, the backups and their archived logs. `None` if no schedule expires the backups, or if
    /// a bucket keeps deleted objects.
    pub last_copy_ms: Option<u64>,
    /// The copies outside the bounds, for people.
    pub outside: Vec<String>,
}

impl Cluster {
    /// Returns the bounds of a deletion whose removal begins at `due_ms`.
    pub async fn erasure(&self, tenant: &str, signal: Signal, due_ms: u64) -> Erasure {
        let meta = self.context.meta();
        // A late kept copy takes a second round.
        let rounds =
            1 + u64::from(meta.savings.of(tenant).is_some_and(|own| own.has_kept) && signal != Signal::Metrics);
        let disks_ms = due_ms.saturating_add(STEPS_MS.saturating_add(self.rewrite_ms(signal)).saturating_mul(rounds));
        self.erasure_by(disks_ms, Some(signal)).await
    }

    /// Returns the bounds of a tenant's deletion whose removal begins at `due_ms`.
    pub(super) async fn tenant_erasure(&self, due_ms: u64) -> Erasure {
        let rewrites_ms = Signal::ALL.into_iter().map(|signal| self.rewrite_ms(signal));
        self.erasure_by(rewrites_ms.fold(due_ms.saturating_add(STEPS_MS), u64::saturating_add), None).await
    }

    /// A whole tenant has no `signal`.
    async fn erasure_by(&self, disks_ms: u64, signal: Option<Signal>) -> Erasure {
        let buckets = self.probed_buckets().await;
        let meta = self.context.meta();
        let live = self.context.live();
        let down = meta.nodes.values().filter(|node| !live.contains_key(&node.id));
        let mut outside = copies_outside(&meta, signal);
        outside.extend(down.map(|node| format!("node {}, until it is back", node.name)));
        outside.extend(buckets.iter().map(copies_in_bucket));
        let is_kept = buckets.iter().any(Directory::keeps_deleted);
        Erasure { disks_ms, last_copy_ms: if is_kept { None } else { last_copy_ms(&meta, disks_ms) }, outside }
    }

    /// Returns the folders of backups and tier that lie in buckets, after a removal in each.
    ///
    /// This node may not have written there yet, and an operator can turn versioning on at any time.
    async fn probed_buckets(&self) -> Vec<Directory> {
        let meta = self.context.meta();
        let names = BTreeSet::from_iter(meta.backups.directory.iter().chain(&meta.tier.folder));
        let folders = names.into_iter().filter_map(|name| self.context.directory(name).ok());
        let folders = Vec::from_iter(folders.filter(|folder| folder.bucket().is_some()));
        let mut probes = Vec::new();
        for folder in &folders {
            let probed = folder.clone();
            probes.push(tokio::time::timeout(PROBE_TIMEOUT, blocking(move || probed.try_removal())));
        }
        for outcome in join_all(probes).await {
            if !matches!(outcome, Ok(Ok(()))) {
                debug!(?outcome, "a receipt relies on the earlier answers of a bucket");
            }
        }
        folders
    }

    /// Names the nodes that have yet to erase the traces of a request, once its blocks are rewritten.
    pub fn unwiped_nodes(&self, request: &LineDelete) -> Vec<String> {
        let meta = self.context.meta();
        let awaits =
            |node| meta.line_deletes.open_repeats(request).chain([request]).any(|one| meta.awaits_wipe(one, node));
        meta.nodes.values().filter(|node| awaits(node.id)).map(|node| node.name.clone()).collect()
    }

    /// The time that this node needs to rewrite all its blocks of a signal. Each is read twice.
    fn rewrite_ms(&self, signal: Signal) -> u64 {
        let rate = match self.context.config.compaction_bytes_per_second {
            0 => BYTES_PER_SECOND,
            limit => limit.min(BYTES_PER_SECOND),
        };
        let (mut bytes, mut blocks_max) = (0u64, 0u64);
        for handle in self.context.handles().values() {
            let manifest = handle.observed().manifest.load_full();
            let blocks = manifest.blocks.iter().filter(|block| block.signal == signal);
            blocks_max = blocks_max.max(blocks.clone().count() as u64);
            bytes += blocks.map(|block| block.whole().bytes).sum::<u64>();
        }
        (bytes.saturating_mul(2_000) / rate).saturating_add(blocks_max * BLOCK_MS)
    }
}

/// An object goes only after the last backup that names it. One sweep then notes it, and a later one deletes it.
fn last_copy_ms(meta: &MetaState, disks_ms: u64) -> Option<u64> {
    let mut waits_ms = Vec::new();
    if meta.backups.directory.is_some() {
        waits_ms.extend([meta.backups_turnover_ms()?, BACKUP_UPKEEP_MS]);
    }
    if meta.tier.folder.is_some() {
        waits_ms.extend([2 * meta.setting(Setting::TierSweepInterval), meta.setting(Setting::TierDeleteDelay)]);
    }
    Some(waits_ms.into_iter().fold(disks_ms, u64::saturating_add))
}

fn copies_in_bucket(folder: &Directory) -> String {
    let condition = if folder.keeps_deleted() {
        "whose bucket keeps them until its own rules remove them"
    } else {
        "if its bucket has any"
    };
    format!("old versions, soft-deleted objects and replicas of {}, {condition}", folder.name())
}

fn copies_outside(meta: &MetaState, signal: Option<Signal>) -> Vec<String> {
    let of_signal = signal.map(|signal| match signal {
        Signal::Traces => "the log lines of the traces, which need `trine delete logs`",
        Signal::Logs | Signal::Metrics => {
            "the write-ahead log, until later writes overwrite it or a deletion of traces erases it"
        }
    });
    let mut outside = Vec::from_iter(of_signal.map(str::to_owned));
    outside.push("snapshots and quarantined files, until they expire".to_owned());
    outside.push("queries that have quoted the data, in nodes' logs of level debug or from before 0.4.0".to_owned());
    if signal.is_some() {
        outside.push("rules, saved views and usage records that quote the data".to_owned());
    }
    if meta.level < Level::FOURTH && signal != Some(Signal::Metrics) {
        let missed = if signal == Some(Signal::Logs) {
            "lines that a node keeps just as it fails"
        } else {
            "hidden or expired traces on nodes of 0.3.0"
        };
        outside.push(format!("{missed}; repeat the deletion once the upgrade is finalised"));
    }
    if meta.is_unconfirmed() && signal != Some(Signal::Metrics) {
        outside.push("all copies, until `trine backup confirm`; a restored cluster only hides the data".to_owned());
    }
    outside.extend(meta.lasting_backups());
    outside
        .extend(meta.tier.folder.iter().map(|folder| format!("objects in {folder} that another cluster has pinned")));
    outside.extend(meta.tier.pinned.iter().map(|folder| format!("objects that this cluster borrows from {folder}")));
    outside
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::meta::BackupPlan;

    #[test]
    fn the_last_copy_waits_for_backups_and_then_for_sweeps() {
        let mut meta = MetaState::default();
        assert_eq!(last_copy_ms(&meta, 5), Some(5));
        meta.backups.directory = Some("/b".to_owned());
        assert_eq!(last_copy_ms(&meta, 5), None);
        meta.backups.plan = Some(BackupPlan { to: "/b".to_owned(), every_ms: 10, keep_ms: 100, began_ms: 0 });
        assert_eq!(last_copy_ms(&meta, 5), Some(125 + BACKUP_UPKEEP_MS));
        meta.tier.folder = Some("/b".to_owned());
        assert_eq!(last_copy_ms(&meta, 5), Some(125 + BACKUP_UPKEEP_MS + 36 * 3_600_000));
    }
}
