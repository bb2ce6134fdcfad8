//! Metrics about the generators of the shards that this node leads.
use trine_actors::Cluster;
use trine_api::metrics::MetricKind::Counter;
use trine_api::metrics::{Metric, Reading};
use trine_store::generator::Counts;

pub(super) const METRICS: &[Metric<Cluster>] = &[
    Metric::labelled(
        Counter,
        "trine_generator_spans_total",
        &[("shard", ""), ("outcome", "counted, repeated, late, no_memory")],
        "Spans that metrics from traces have seen since the shard began. The shard's leader reports them.",
        |cluster| {
            let outcomes = |(shard, Counts { counted, repeated, late, no_memory, .. }): (String, Counts)| {
                [("counted", counted), ("repeated", repeated), ("late", late), ("no_memory", no_memory)]
                    .map(|(outcome, count)| -> Reading { (vec![shard.clone(), outcome.to_owned()], count as f64) })
            };
            counts(cluster).flat_map(outcomes).collect()
        },
    ),
    Metric::labelled(
        Counter,
        "trine_generator_evicted_spans_total",
        &[("shard", "")],
        "Spans whose wait for the other end of their edge ended early for lack of memory, since the shard began.",
        |cluster| counts(cluster).map(|(shard, counts)| (vec![shard], counts.evicted as f64)).collect(),
    ),
    Metric::gauge(
        "trine_generator_series",
        "Active series of metrics from traces in the shards that this node leads.",
        |cluster| cluster.generators().iter().map(|(_, status)| status.series_count).sum::<u64>() as f64,
    ),
    Metric::gauge(
        "trine_generator_bytes",
        "Memory for metrics from traces in the shards that this node leads, in bytes.",
        |cluster| cluster.generators().iter().map(|(_, status)| status.bytes).sum::<u64>() as f64,
    ),
];

/// Counts of the shards that have seen spans.
fn counts(cluster: &Cluster) -> impl Iterator<Item = (String, Counts)> {
    let counts = cluster.generators().into_iter().map(|(shard, status)| (shard.to_string(), status.counts));
    counts.filter(|(_, counts)| *counts != Counts::default())
}
