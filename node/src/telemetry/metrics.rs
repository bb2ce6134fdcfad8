//! Metrics of the cluster layer, as one node sees it. [`METRICS`] defines them once, for `/metrics` and for
//! `docs/metrics.md`.
mod backups;
#[cfg(test)]
mod document;
mod expiry;
mod generator;
mod healing;
mod jobs;
mod rules;
mod scraping;
mod tier;

use trine_actors::Cluster;
use trine_actors::cluster::{Layer, PeerZone, Replayed};
use trine_actors::host::slowness::Delays;
use trine_actors::host::watchdog::RuntimeKind;
use trine_actors::ingest::spread::SpreadView;
use trine_actors::meta::{META_SHARD, Operation, OperationState};
use trine_actors::rpc::proto::{ReplicaStatus, ScrubReply, StatusReply, Verification};
use trine_actors::shard::{BlockOrigin, MergeCounts, SealCause};
use trine_api::MetricsSource;
use trine_api::metrics::MetricKind::{Counter, Gauge};
use trine_api::metrics::{Label, Metric, MetricFamily, Reading};
use trine_store::model::Signal;
use trine_store::wal::WalStats;

use crate::tls::Ends;

/// Shares of the memory budget.
const SHARES: Label = (
    "share",
    "series, samples, heads, queries, block_cache, answer_cache, writes, seals, scraping, discovery, rules, \
     span_metrics, block_lists",
);

const RUNTIME: Label = ("runtime", "main, raft, shards");

/// The zone of a peer.
const ZONE: Label = ("zone", "same, other, unknown");

/// An open operation.
const OPERATION: &[Label] =
    &[("id", ""), ("kind", "rebalance, repair, drain, replace, move, backfill, backup, verify, restore, split")];

/// Metrics that this crate defines.
const METRICS: &[Metric<Snapshot>] = &[
    // The process and its disk.
    Metric::gauge("trine_node_ready", "1 while the node serves requests, otherwise 0.", |s| flag(s.status.ready)),
    Metric::labelled(Gauge, "trine_node_info", &[("node_name", "")], "Always 1. The label names this node.", |s| {
        vec![reading([&*s.cluster.config().node_name], 1)]
    }),
    Metric::labelled(
        Gauge,
        "trine_cluster_drained_node",
        &[("node_name", "")],
        "1 for each node that is drained or removed. The cluster does not miss these nodes.",
        |s| s.cluster.meta().drained_names().into_iter().map(|name| reading([name], 1)).collect(),
    ),
    Metric::labelled(
        Gauge,
        "trine_cluster_slow_node",
        &[("node_name", ""), ("cause", "cpu, disk, network")],
        "1 for each live node that is much slower than a majority. Such a node hands its leaders over.",
        |s| {
            let meta = s.cluster.meta();
            let slow = s.cluster.slow_nodes().into_iter();
            slow.map(|(node, cause)| reading([meta.name_of(node).as_str(), cause.as_str()], 1)).collect()
        },
    ),
    Metric::counter("trine_node_slow_total", "Times that this node has turned slow.", |s| {
        f64::from(s.cluster.own_slowness().episodes)
    }),
    Metric::labelled(
        Gauge,
        "trine_node_delay_seconds",
        &[("kind", "cpu, disk, network, queue")],
        "Upper quartile of the last 20 delays that this node has probed, in seconds. It has steps of 5 ms, up to 1 s.",
        |s| {
            let Delays { cpu_ms, disk_ms, network_ms, queue_ms } = s.cluster.own_slowness().delays;
            let delays = [("cpu", cpu_ms), ("disk", disk_ms), ("network", network_ms), ("queue", queue_ms)];
            delays.map(|(kind, ms)| (vec![kind.to_owned()], seconds(u64::from(ms)))).into()
        },
    ),
    Metric::gauge("trine_cluster_foreign_nodes", "Live nodes of another cluster that talk to this node.", |s| {
        s.cluster.foreign_nodes().len() as f64
    }),
    Metric::gauge("trine_node_start_time_seconds", "Start of the process, in seconds of Unix time.", |s| {
        seconds(s.status.started_unix_ms)
    }),
    Metric::counter("trine_node_panics_total", "Panics in this process. Each one is a defect of Trine.", |_| {
        trine_query::panics::count() as f64
    }),
    Metric::gauge("trine_node_rules_off", "1 if the node runs with `recovery.no_rules`, otherwise 0.", |s| {
        flag(s.cluster.ruler_config().no_rules)
    }),
    Metric::gauge("trine_node_memory_bytes", "Resident memory of the process, in bytes.", |s| {
        s.status.memory_bytes as f64
    }),
    Metric::gauge("trine_node_memory_budget_bytes", "Memory budget of the node, in bytes.", |s| {
        s.status.memory_budget_bytes as f64
    }),
    Metric::gauge(
        "trine_node_memory_pressure",
        "Work that yields near the memory limit: 0 none, 1 searches and tails, 2 also rules, 3 also writes.",
        |s| f64::from(s.cluster.budget().stage_number()),
    ),
    Metric::labelled(
        Gauge,
        "trine_node_memory_used_bytes",
        &[SHARES],
        "Estimate of the memory that each share of the budget holds, in bytes.",
        |s| s.status.memory_shares.iter().map(|share| reading([&*share.name], share.used_bytes)).collect(),
    ),
    Metric::labelled(
        Gauge,
        "trine_node_memory_share_bytes",
        &[SHARES],
        "Limit of each share of the memory budget that has one, in bytes.",
        |s| s.status.memory_shares.iter().filter_map(|share| Some(reading([&*share.name], share.max_bytes?))).collect(),
    ),
    Metric::gauge("trine_node_disk_used_bytes", "Bytes of all files in the data directory.", |s| {
        s.status.disk_used_bytes as f64
    }),
    Metric::gauge("trine_node_disk_free_bytes", "Free bytes of the file system that holds the data directory.", |s| {
        s.status.disk_free_bytes as f64
    }),
    Metric::gauge("trine_node_disk_reserve_bytes", "Free bytes below which the node refuses writes.", |s| {
        s.cluster.disk().reserve_bytes() as f64
    }),
    Metric::gauge(
        "trine_node_disk_full",
        "1 while the node refuses writes because its disk is full, otherwise 0.",
        |s| flag(s.cluster.disk().is_full()),
    ),
    Metric::counter(
        "trine_node_disk_refused_writes_total",
        "Parts of write requests that the node refused because its disk was full.",
        |s| s.cluster.disk().refused() as f64,
    ),
    Metric::labelled(
        Counter,
        "trine_node_blocked_seconds_total",
        &[RUNTIME],
        "Time for which long tasks or locks blocked threads of a runtime, in seconds. Less than a second at a time is not counted.",
        |s| RuntimeKind::ALL.map(|kind| reading([kind.as_str()], s.cluster.watchdog().blocked_seconds(kind))).into(),
    ),
    Metric::labelled(Gauge, "trine_node_tasks", &[RUNTIME], "Tasks of each runtime that have not ended.", |s| {
        RuntimeKind::ALL.map(|kind| reading([kind.as_str()], s.cluster.watchdog().tasks(kind))).into()
    }),
    // Queries.
    Metric::labelled(
        Counter,
        "trine_query_segments_total",
        &[("outcome", "hit, miss")],
        "Cached answers over sealed data that queries asked for, by whether the cache had them.",
        |s| {
            let (hits, misses) = s.cluster.segments().hits_and_misses();
            vec![reading(["hit"], hits), reading(["miss"], misses)]
        },
    ),
    Metric::gauge(
        "trine_query_segments_bytes",
        "Approximate memory of the cached answers over sealed data, in bytes.",
        |s| s.cluster.segments().bytes() as f64,
    ),
    // The write-ahead log.
    Metric::gauge(
        "trine_store_wal_stalled",
        "1 while the write-ahead log waits for free disk space, otherwise 0.",
        |s| s.wal.stalled as f64,
    ),
    Metric::counter("trine_store_wal_fsyncs_total", "Syncs of the write-ahead log to disk.", |s| s.wal.fsyncs as f64),
    Metric::counter(
        "trine_store_wal_fsync_seconds_total",
        "Time spent on syncs of the write-ahead log to disk, in seconds.",
        |s| s.wal.fsync_ns as f64 / 1e9,
    ),
    Metric::counter("trine_store_wal_written_bytes_total", "Bytes written to the write-ahead log.", |s| {
        s.wal.bytes as f64
    }),
    Metric::gauge("trine_store_wal_segments", "Segment files of the write-ahead log.", |s| s.wal.segments as f64),
    // Heads and blocks.
    Metric::gauge("trine_store_head_bytes", "Memory of the open heads, which are not sealed yet, in bytes.", |s| {
        s.sum(|replica| replica.head_bytes)
    }),
    Metric::gauge("trine_store_head_facts", "Samples, log lines and spans in the open heads.", |s| {
        s.sum(|replica| replica.head_facts)
    }),
    Metric::labelled(
        Counter,
        "trine_store_seals_total",
        &[("reason", "bytes, series, age, log, rows")],
        "Seals that this node began as a leader, by reason. `series` means that active series fill the memory of a shard, and `rows` that log lines or spans were sealed without the metrics.",
        |s| SealCause::ALL.map(|cause| reading([cause.as_str()], s.cluster.seals().get(cause))).into(),
    ),
    Metric::counter(
        "trine_store_index_read_bytes_total",
        "Uncompressed bytes that were read from the indexes of blocks of log lines and spans, because the cache lacked them.",
        |s| s.cluster.index_read_bytes() as f64,
    ),
    Metric::gauge("trine_store_blocks", "Sealed blocks on this node.", |s| s.sum(|replica| replica.blocks_count)),
    Metric::gauge("trine_store_blocks_bytes", "Bytes of the sealed blocks on this node.", |s| {
        s.sum(|replica| replica.blocks_bytes)
    }),
    Metric::gauge(
        "trine_store_blocks_lost",
        "Damaged blocks in quarantine on this node that are not healed yet.",
        |s| s.sum(|replica| replica.blocks_lost),
    ),
    Metric::labelled(
        Gauge,
        "trine_shard_at_risk",
        &[("shard", "")],
        "1 if the majority of the shard needs draining nodes that stop or have stopped, otherwise 0.",
        |s| s.cluster.shard_risks().into_iter().map(|(shard, is)| (vec![shard.to_string()], flag(is))).collect(),
    ),
    Metric::labelled(
        Gauge,
        "trine_store_room_from_seconds",
        &[("signal", "metrics, logs, traces")],
        "Oldest timestamp still kept under the size limit of `[retention]`, in seconds of Unix time. A signal has no sample \
         while all of its data fits.",
        |s| {
            let from = Signal::ALL.into_iter().map(|signal| (signal, s.cluster.room_from_ms(signal)));
            let limited = from.filter(|(_, ms)| *ms > i64::MIN);
            limited.map(|(signal, ms)| (vec![signal.as_str().to_owned()], ms as f64 / 1000.0)).collect()
        },
    ),
    Metric::gauge(
        "trine_store_size_limit_waiting",
        "1 if the blocks of this node exceed a configured size limit that is not in force, otherwise 0.",
        |s| flag(s.cluster.expiry().is_holding),
    ),
    Metric::gauge(
        "trine_node_clock_jump_seconds",
        "Unconfirmed jump of this node's clock, negative for one back. Expiry waits meanwhile. Alert if it is not 0.",
        |s| (s.cluster.expiry().jump_ms / 1000) as f64,
    ),
    // Start of the replicas.
    Metric::gauge(
        "trine_store_replay_bytes",
        "Bytes of the write-ahead log that the replicas on this node had to apply again at their start.",
        |s| s.replayed.total as f64,
    ),
    Metric::gauge(
        "trine_store_replay_done_bytes",
        "Bytes of `trine_store_replay_bytes` that are applied. It is the lower one while the node is not ready.",
        |s| s.replayed.done as f64,
    ),
    Metric::labelled(
        Counter,
        "trine_store_new_blocks_total",
        &[("origin", "written, fetched, refused, late")],
        "Blocks from seals and compactions, by origin. A follower fetches the leader's block, and writes its own \
         if that is late or differs. Run a scrub if `refused` rises.",
        |s| BlockOrigin::ALL.map(|origin| reading([origin.as_str()], s.cluster.new_blocks(origin))).into(),
    ),
    // Connections to other nodes.
    Metric::labelled(
        Counter,
        "trine_peer_sent_bytes_total",
        &[ZONE],
        "Bytes sent to other nodes, without gossip and the headers of packets. The zone is `unknown` if either node \
         has none, and before an upgrade from 0.3.0 is finalised.",
        |s| sent_bytes(s, Layer::Socket),
    ),
    Metric::labelled(
        Counter,
        "trine_peer_sent_plain_bytes_total",
        &[ZONE],
        "Bytes sent to other nodes, before compression and encryption.",
        |s| sent_bytes(s, Layer::Plain),
    ),
    Metric::counter(
        "trine_peer_broken_streams_total",
        "Connections that were closed for an unknown preface, or for a compressed stream that was damaged or cut. \
         A node that stops cuts its streams.",
        |s| s.cluster.link().traffic().broken_count() as f64,
    ),
    // Compaction.
    Metric::counter("trine_store_compactions_total", "Compactions carried out on this node.", |s| s.merged.done as f64),
    Metric::counter(
        "trine_store_compactions_failed_total",
        "Compactions that failed on this node. The node tries them again. Alert if it keeps rising.",
        |s| s.merged.failed as f64,
    ),
    Metric::counter(
        "trine_store_expiries_failed_total",
        "Failed searches for data to expire or to compact. The node tries them again. Alert if it keeps rising.",
        |s| s.cluster.expiries_failed() as f64,
    ),
    Metric::gauge("trine_store_compactions_pending", "Compactions that this node has yet to carry out.", |s| {
        s.cluster.compactions_pending() as f64
    }),
    Metric::counter("trine_store_compaction_blocks_total", "Blocks that compactions merged into others.", |s| {
        s.merged.blocks as f64
    }),
    Metric::labelled(
        Counter,
        "trine_store_compaction_bytes_total",
        &[("direction", "read, written")],
        "Bytes of blocks that compactions read and wrote.",
        |s| vec![reading(["read"], s.merged.bytes_read), reading(["written"], s.merged.bytes_written)],
    ),
    Metric::labelled(
        Counter,
        "trine_store_compaction_dropped_facts_total",
        &[("reason", "folded, expired, deleted")],
        "Samples, log lines and spans that compactions left out, by reason. Folded ones were duplicates.",
        |s| {
            let MergeCounts { folded, expired, deleted, .. } = s.merged;
            vec![reading(["folded"], folded), reading(["expired"], expired), reading(["deleted"], deleted)]
        },
    ),
    // Scrubs.
    Metric::gauge("trine_store_scrub_running", "1 while a scrub reads the blocks of this node, otherwise 0.", |s| {
        flag(s.scrub.running)
    }),
    Metric::counter("trine_store_scrub_runs_total", "Scrubs of this node that ended.", |s| s.scrub.runs as f64),
    Metric::gauge("trine_store_scrub_bytes", "Bytes that the current or last scrub of this node has read.", |s| {
        s.scrub.bytes_done as f64
    }),
    Metric::gauge(
        "trine_store_scrub_damaged",
        "Damaged blocks that the current or last scrub of this node has found.",
        |s| s.scrub.damaged as f64,
    ),
    Metric::gauge(
        "trine_store_scrub_disagreeing",
        "Blocks that differ between replicas, as the current or last scrub of this node has found.",
        |s| s.scrub.disagreeing as f64,
    ),
    Metric::gauge(
        "trine_store_scrub_finish_time_seconds",
        "End of the last scrub since the node started, in seconds of Unix time. 0 if there was none.",
        |s| seconds(s.scrub.finished_unix_ms),
    ),
    // The loss ledger.
    Metric::labelled(
        Counter,
        "trine_dropped_facts_total",
        &[("tenant", ""), ("rule", "")],
        "Samples, exemplars and log lines that a drop rule has dropped on this node.",
        |s| s.cluster.dropped().into_iter().map(|((tenant, rule), facts)| (vec![tenant, rule], facts as f64)).collect(),
    ),
    Metric::gauge(
        "trine_ledger_verify_running",
        "1 while a verification of the ledger counts all data of this node, otherwise 0.",
        |s| flag(s.verification.running),
    ),
    Metric::counter("trine_ledger_verify_runs_total", "Verifications of the ledger that ended on this node.", |s| {
        s.verification.runs as f64
    }),
    Metric::gauge(
        "trine_ledger_verify_facts",
        "Samples, log lines and spans that the current or last verification of the ledger has counted.",
        |s| s.verification.facts_counted as f64,
    ),
    Metric::gauge(
        "trine_ledger_verify_uncounted_replicas",
        "Replicas that the current or last verification of the ledger could not count.",
        |s| s.verification.errors.len() as f64,
    ),
    Metric::gauge(
        "trine_ledger_verify_imbalances",
        "Figures of the ledger that the current or last verification found to be wrong. Alert if it is above 0.",
        |s| trine_actors::integrity::ledger::imbalances([("", &s.verification)]).len() as f64,
    ),
    Metric::gauge(
        "trine_ledger_unbalanced_rows",
        "Pairs of tenant and signal whose data is not fully accounted for after the last seal. Alert if it is above 0.",
        |s| s.cluster.unbalanced_rows() as f64,
    ),
    // Log streams that several shards share.
    Metric::gauge("trine_spread_rows", "Rows of the table of log streams that are spread over several slots.", |s| {
        s.spreads.places.spreads.len() as f64
    }),
    Metric::gauge(
        "trine_spread_settled_seconds",
        "Time ahead of the node's clock for which the slots of log lines are settled, in seconds. Below 0, new log lines \
         wait or get status 503. Alert if it is below 300.",
        |s| s.spreads.places.horizon_ns.saturating_sub(s.spreads.now_ns) as f64 / 1e9,
    ),
    // Raft groups.
    Metric::gauge("trine_raft_leaders", "Shards that this node leads.", |s| {
        s.shards().filter(|replica| replica.leads).count() as f64
    }),
    Metric::counter(
        "trine_raft_leader_moves_total",
        "Leaders that this node has begun to hand over for balance. Each move raises the term of its shard.",
        |s| s.cluster.leader_moves() as f64,
    ),
    Metric::gauge("trine_raft_replicas", "Shards with a replica on this node.", |s| s.shards().count() as f64),
    Metric::counter(
        "trine_raft_terms_total",
        "Sum of the terms of all raft groups on this node. Each election raises it by one or more.",
        |s| s.status.replicas.iter().map(|replica| replica.term).sum::<u64>() as f64,
    ),
    Metric::counter(
        "trine_raft_applied_entries_total",
        "Sum of the applied log positions of all raft groups on this node.",
        |s| s.status.replicas.iter().map(|replica| replica.applied_index).sum::<u64>() as f64,
    ),
    Metric::labelled(
        Counter,
        "trine_raft_replicas_reopened_total",
        &[("cause", "storage, panic")],
        "Replicas that stopped because of an error and were opened again.",
        |s| s.cluster.reopened().map(|(cause, count)| reading([cause], count)).into(),
    ),
    // Operations and keep rules.
    Metric::labelled(
        Gauge,
        "trine_operation_paused",
        OPERATION,
        "0 for each running operation of the cluster, and 1 for each paused one. Every node reports all of them.",
        |s| s.operations(|operation| (operation.state == OperationState::Paused).into()),
    ),
    Metric::labelled(
        Gauge,
        "trine_operation_moves",
        OPERATION,
        "Moves of replicas that each open operation of the cluster has begun. Every node reports all of them.",
        |s| s.operations(|operation| operation.moves_begun),
    ),
    Metric::labelled(
        Gauge,
        "trine_operation_moves_bytes",
        OPERATION,
        "Bytes of the replicas that each open operation of the cluster has begun to move. Every node reports all of them.",
        |s| s.operations(|operation| operation.bytes_begun),
    ),
    Metric::labelled(
        Gauge,
        "trine_keep_delay_seconds",
        &[("tenant", ""), ("rule", "")],
        "Time by which the slowest shard of each keep rule is behind. Every node reports all rules.",
        |s| {
            s.cluster.keep_delays_ms().into_iter().map(|(tenant, rule, ms)| (vec![tenant, rule], seconds(ms))).collect()
        },
    ),
    Metric::counter("trine_keep_gaps_total", "Windows in which a keep rule has left data out.", |s| {
        s.cluster.keep_gaps_count() as f64
    }),
];

/// State of the node at one scrape.
struct Snapshot {
    cluster: Cluster,
    status: StatusReply,
    wal: WalStats,
    scrub: ScrubReply,
    verification: Verification,
    spreads: SpreadView,
    replayed: Replayed,
    merged: MergeCounts,
}

impl Snapshot {
    fn new(cluster: &Cluster) -> Self {
        Self {
            cluster: cluster.clone(),
            status: cluster.own_status(),
            wal: cluster.wal_stats(),
            scrub: cluster.scrub_here(false),
            verification: cluster.verification(),
            spreads: cluster.spread_view(),
            replayed: cluster.replayed(),
            merged: cluster.merged(),
        }
    }

    /// Replicas of shards; the metadata's is left out.
    fn shards(&self) -> impl Iterator<Item = &ReplicaStatus> {
        self.status.replicas.iter().filter(|replica| replica.shard != META_SHARD)
    }

    fn sum(&self, value: fn(&ReplicaStatus) -> u64) -> f64 {
        self.shards().map(value).sum::<u64>() as f64
    }

    /// A value of each open operation.
    fn operations(&self, value: fn(&Operation) -> u64) -> Vec<Reading> {
        let meta = self.cluster.meta();
        let open = meta.balance.open.iter();
        open.map(|operation| reading([&operation.id, operation.work.kind()], value(operation))).collect()
    }
}

fn sent_bytes(snapshot: &Snapshot, layer: Layer) -> Vec<Reading> {
    let traffic = snapshot.cluster.link().traffic();
    PeerZone::ALL.map(|zone| reading([zone.as_str()], traffic.sent_bytes(layer, zone))).into()
}

fn flag(is_so: bool) -> f64 {
    f64::from(u8::from(is_so))
}

fn seconds(unix_ms: u64) -> f64 {
    unix_ms as f64 / 1000.0
}

fn reading<const N: usize>(labels: [&str; N], count: u64) -> Reading {
    (labels.map(str::to_owned).into(), count as f64)
}

/// Families of the cluster layer.
pub(crate) struct NodeMetrics {
    cluster: Cluster,
    certificates: Ends,
}

impl NodeMetrics {
    pub(crate) fn new(cluster: Cluster, certificates: Ends) -> Self {
        Self { cluster, certificates }
    }
}

impl MetricsSource for NodeMetrics {
    fn families(&self) -> Vec<MetricFamily> {
        let snapshot = Snapshot::new(&self.cluster);
        let tier = tier::State { cluster: self.cluster.meta().tier.clone(), node: self.cluster.tier_here() };
        let jobs = self.cluster.jobs_here();
        let others = rules::METRICS
            .iter()
            .chain(scraping::METRICS)
            .chain(generator::METRICS)
            .chain(backups::METRICS)
            .chain(healing::METRICS)
            .map(|metric| metric.family(&self.cluster))
            .chain(tier::METRICS.iter().map(|metric| metric.family(&tier)))
            .chain(jobs::METRICS.iter().map(|metric| metric.family(&jobs)))
            .chain(expiry::METRICS.iter().map(|metric| metric.family(self)));
        METRICS.iter().map(|metric| metric.family(&snapshot)).chain(others).collect()
    }
}
