//! Metrics about backups, the object store, restores and recoveries.
use trine_actors::Cluster;
use trine_api::metrics::MetricKind::Counter;
use trine_api::metrics::{Label, Metric, Reading};
use trine_bucket::{Count, Operation};

use super::{flag, reading, seconds};

const OPERATION: &[Label] = &[("operation", "read, write, list, delete, identity")];

pub(super) const METRICS: &[Metric<Cluster>] = &[
    Metric::gauge(
        "trine_backup_success_time_seconds",
        "Time of the cluster's last backup that succeeded, in seconds of Unix time. 0 if there was none.",
        |cluster| seconds(cluster.meta().backups.last.as_ref().map_or(0, |(_, time_ms)| *time_ms)),
    ),
    Metric::gauge(
        "trine_backup_failed",
        "1 if the cluster's last backup, or the tier's, has failed, otherwise 0.",
        |cluster| flag(cluster.meta().backups.has_failed || cluster.meta().folders.tier.has_failed),
    ),
    Metric::gauge(
        "trine_backup_interval_seconds",
        "Interval between the cluster's scheduled backups, in seconds. 0 without a schedule.",
        |cluster| seconds(cluster.meta().backups.plan.as_ref().map_or(0, |plan| plan.every_ms)),
    ),
    Metric::gauge(
        "trine_backup_tier_success_time_seconds",
        "Time of the last successful backup of the tier's schedule beside the operator's, in seconds of Unix time. Otherwise 0.",
        |cluster| seconds(cluster.meta().folders.tier.last.as_ref().map_or(0, |(_, time_ms)| *time_ms)),
    ),
    Metric::gauge(
        "trine_backup_tier_interval_seconds",
        "Interval of the tier's schedule of backups beside the operator's, in seconds. Otherwise 0.",
        |cluster| seconds(cluster.meta().folders.tier.plan.as_ref().map_or(0, |plan| plan.every_ms)),
    ),
    Metric::gauge(
        "trine_backup_verified_time_seconds",
        "Time of the last verification of the cluster's backups, in seconds of Unix time. 0 if there was none.",
        |cluster| seconds(cluster.backup_health().verified_ms),
    ),
    Metric::gauge(
        "trine_backup_damaged_files",
        "Files of the cluster's backups in which verifications have found damage, and that are not replaced yet.",
        |cluster| cluster.backup_health().damaged_files as f64,
    ),
    Metric::gauge(
        "trine_backup_archive_failed",
        "1 if this node cannot write its shards' logs into the backup directory, otherwise 0.",
        |cluster| flag(cluster.backup_health().has_archive_failed),
    ),
    Metric::gauge(
        "trine_backup_halted",
        "1 if another cluster with the same id has used the folder of the backups or of the tier, otherwise 0.",
        |cluster| flag(cluster.meta().is_halted()),
    ),
    Metric::labelled(
        Counter,
        "trine_object_store_requests_total",
        OPERATION,
        "Requests to the object store and its identity service, with retries.",
        |cluster| by_operation(cluster, |count| count.requests),
    ),
    Metric::labelled(
        Counter,
        "trine_object_store_failures_total",
        OPERATION,
        "Requests to the object store and its identity service that have failed. An absent object is no failure.",
        |cluster| by_operation(cluster, |count| count.failures),
    ),
    Metric::labelled(
        Counter,
        "trine_object_store_bytes_total",
        OPERATION,
        "Bytes that successful requests have sent to the object store, or received from it.",
        |cluster| by_operation(cluster, |count| count.bytes),
    ),
    Metric::gauge(
        "trine_restore_unconfirmed",
        "1 while a restored cluster waits for `trine backup confirm` and sends no alerts, otherwise 0.",
        |cluster| flag(cluster.meta().is_unconfirmed()),
    ),
    Metric::gauge(
        "trine_replicas_kept_aside",
        "Replicas of the cluster that a recovery or restore has left out, and that have not contributed their data yet.",
        |cluster| cluster.meta().aside.len() as f64,
    ),
];

fn by_operation(cluster: &Cluster, value: fn(Count) -> u64) -> Vec<Reading> {
    let Some(store) = &cluster.config().object_store else { return Vec::new() };
    Operation::ALL.map(|operation| reading([operation.as_str()], value(store.count(operation)))).to_vec()
}
