//! Metrics of damage and its repair.
use std::collections::BTreeMap;

use trine_actors::Cluster;
use trine_api::metrics::MetricKind::{Counter, Gauge};
use trine_api::metrics::{Label, Metric, Reading};

use super::reading;

/// Kinds of things that can be damaged.
const KINDS: Label = ("kind", "replica, block, wal, metadata");

pub(super) const METRICS: &[Metric<Cluster>] = &[
    Metric::labelled(
        Counter,
        "trine_replicas_quarantined_total",
        &[
            ("kind", "replica, wal"),
            (
                "reason",
                "wal_corrupt, log_missing, log_unusable, directory_missing, manifest_missing, manifest_damaged, \
                 block_damaged, file_missing, file_unreadable",
            ),
        ],
        "Replicas that the node found damaged and took out of use.",
        |cluster| found(cluster, |kind| matches!(kind, "replica" | "wal")),
    ),
    Metric::labelled(
        Counter,
        "trine_healing_found_total",
        &[KINDS, ("reason", "")],
        "Replicas, blocks, log streams and copies of the metadata that the node found damaged.",
        |cluster| found(cluster, |_| true),
    ),
    Metric::labelled(
        Counter,
        "trine_healing_healed_total",
        &[KINDS],
        "Replicas, blocks, log streams and copies of the metadata that were damaged and are healed.",
        |cluster| cluster.healing().counts().healed.iter().map(|(kind, count)| reading([kind], *count)).collect(),
    ),
    Metric::labelled(
        Gauge,
        "trine_healing_records",
        &[KINDS, ("state", "quarantined, healing, healed, failed")],
        "Records of damage that `/admin/v1/healing` lists, by state. Alert on `failed`.",
        |cluster| {
            let mut records = BTreeMap::new();
            for record in cluster.healing().records() {
                *records.entry([record.kind.as_str(), record.state.as_str()]).or_insert(0) += 1;
            }
            records.into_iter().map(|(labels, count)| reading(labels, count)).collect()
        },
    ),
    Metric::counter(
        "trine_replicas_replaced_total",
        "Replicas that were replaced on another node while this node led their shard.",
        |cluster| cluster.replicas_replaced() as f64,
    ),
    Metric::counter(
        "trine_fetch_bytes_total",
        "Bytes that this node fetched from other nodes for new replicas.",
        |cluster| cluster.fetched().bytes as f64,
    ),
    Metric::counter(
        "trine_fetch_files_total",
        "Block files that this node fetched from other nodes for new replicas.",
        |cluster| cluster.fetched().files as f64,
    ),
    Metric::counter(
        "trine_fetch_resumed_total",
        "Fetches of a file that continued after an interruption.",
        |cluster| cluster.fetched().resumed as f64,
    ),
];

/// Damage found, by kind and reason.
fn found(cluster: &Cluster, is_wanted: fn(&str) -> bool) -> Vec<Reading> {
    let found = cluster.healing().counts().found;
    let wanted = found.iter().filter(|((kind, _), _)| is_wanted(kind));
    wanted.map(|((kind, reason), count)| reading([kind, reason], *count)).collect()
}
