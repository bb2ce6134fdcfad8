//! Metrics about old blocks in a bucket.
use trine_actors::meta::{SweepOutcome, Tier};
use trine_actors::tier::NodeTier;
use trine_api::metrics::Metric;

use super::{flag, seconds};

pub(super) struct State {
    pub(super) cluster: Tier,
    pub(super) node: NodeTier,
}

impl State {
    fn sweep(&self, figure: fn(&SweepOutcome) -> u64) -> u64 {
        self.cluster.last_sweep.as_ref().map_or(0, figure)
    }
}

pub(super) const METRICS: &[Metric<State>] = &[
    Metric::gauge("trine_tier_enabled", "1 while old blocks move into a bucket, otherwise 0.", |s| {
        flag(s.cluster.is_enabled)
    }),
    Metric::gauge("trine_tier_halted", "1 if another cluster with the same id uses the bucket, otherwise 0.", |s| {
        flag(s.cluster.halted_by.is_some())
    }),
    Metric::gauge(
        "trine_tier_failing",
        "1 if this node cannot read or write blocks in the bucket, otherwise 0.",
        |s| flag(s.node.problem.is_some()),
    ),
    Metric::gauge("trine_tier_stored_bytes", "Live objects of the shards that this node leads, in bytes.", |s| {
        s.node.stored_bytes as f64
    }),
    Metric::gauge("trine_tier_backlog_bytes", "Blocks that wait for their upload on this node, in bytes.", |s| {
        s.node.backlog_bytes as f64
    }),
    Metric::gauge("trine_tier_cold_bytes", "Blocks that this node has evicted, in bytes.", |s| {
        s.node.cold_bytes as f64
    }),
    Metric::gauge("trine_tier_outline_bytes", "Outlines of the evicted blocks on this node, in bytes.", |s| {
        s.node.outline_bytes as f64
    }),
    Metric::gauge("trine_tier_cache_bytes", "Size of this node's cache of the bucket, in bytes.", |s| {
        s.node.cache_bytes as f64
    }),
    Metric::counter("trine_tier_uploads_total", "Blocks that this node has uploaded and verified.", |s| {
        s.node.uploaded as f64
    }),
    Metric::counter("trine_tier_evictions_total", "Blocks that this node has replaced by their outlines.", |s| {
        s.node.evicted as f64
    }),
    Metric::counter("trine_tier_read_requests_total", "Requests for the content of evicted blocks.", |s| {
        s.node.read_requests as f64
    }),
    Metric::counter("trine_tier_read_bytes_total", "Bytes of the requests for the content of evicted blocks.", |s| {
        s.node.read_bytes as f64
    }),
    Metric::gauge(
        "trine_tier_sweep_time_seconds",
        "Start of the last sweep of the bucket, in seconds of Unix time. 0 if there was none.",
        |s| seconds(s.sweep(|sweep| sweep.at_ms)),
    ),
    Metric::gauge("trine_tier_sweep_failed", "1 if the last sweep has ended early, otherwise 0.", |s| {
        s.sweep(|sweep| sweep.problem.is_some().into()) as f64
    }),
    Metric::gauge(
        "trine_tier_missing_objects",
        "Objects that a replica needs and that the last sweep has not found.",
        |s| s.sweep(|sweep| sweep.missing) as f64,
    ),
];
