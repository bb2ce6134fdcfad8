//! Metrics of scrapes, discovery and `remote_write`, under Prometheus' names. A node without jobs and receivers has none.
use trine_actors::Cluster;
use trine_api::metrics::MetricKind::{Counter, Gauge};
use trine_api::metrics::{Metric, Reading};

/// Makes the table from rows of kind, name, labels and help.
macro_rules! metrics {
    ($($kind:ident $name:literal [$($label:literal),*] $help:literal;)*) => {
        pub(super) const METRICS: &[Metric<Cluster>] =
            &[$(Metric::labelled($kind, $name, &[$(($label, "")),*], $help, |cluster| readings(cluster, $name)),)*];
    };
}

metrics! {
    Gauge "prometheus_sd_discovered_targets" ["config", "name"] "Targets that discovery has found for the job, before relabelling.";
    Counter "prometheus_sd_refresh_failures_total" ["config", "mechanism"] "Failed looks at a source of the job's discovery.";
    Counter "prometheus_sd_file_read_errors_total" [] "Files of discovery that could not be read.";
    Counter "prometheus_sd_dns_lookup_failures_total" [] "Failed lookups of DNS discovery.";
    Counter "prometheus_sd_consul_rpc_failures_total" [] "Failed requests of Consul discovery.";
    Counter "prometheus_sd_http_failures_total" [] "Failed requests of HTTP discovery.";
    Counter "prometheus_sd_kubernetes_failures_total" [] "Failed lists and watches of Kubernetes' API.";
    Counter "prometheus_sd_kubernetes_events_total" ["event", "role"] "Changes of Kubernetes objects that were received.";
    Gauge "trine_scrape_cluster_targets" ["scrape_job"] "Targets of the job on all nodes.";
    Gauge "prometheus_target_scrape_pool_targets" ["scrape_job"] "Targets of the job that this node scrapes.";
    Gauge "prometheus_target_metadata_cache_entries" ["scrape_job"] "Metric families of the job's targets on this node.";
    Counter "prometheus_target_scrape_pool_sync_total" ["scrape_job"] "Changes of the job's discovery that were relabelled.";
    Counter "prometheus_target_sync_length_seconds_count" ["scrape_job"] "Changes of the job's discovery that were timed.";
    Counter "prometheus_target_sync_length_seconds_sum" ["scrape_job"] "Time for relabelling the job's targets, in seconds.";
    Counter "prometheus_target_sync_failed_total" ["scrape_job"] "Targets whose labels lead nowhere, or that have no room in memory.";
    Counter "prometheus_target_interval_length_seconds_count" ["interval"] "Intervals between two scrapes of a target.";
    Counter "prometheus_target_interval_length_seconds_sum" ["interval"] "Length of the intervals between scrapes, in seconds.";
    Counter "prometheus_target_scrape_pool_exceeded_target_limit_total" [] "Scrapes that failed because of `target_limit`.";
    Counter "prometheus_target_scrape_pool_exceeded_label_limits_total" [] "Scrapes that failed because of a limit on labels.";
    Counter "prometheus_target_scrapes_exceeded_sample_limit_total" [] "Scrapes that failed because of `sample_limit`.";
    Counter "prometheus_target_scrapes_exceeded_body_size_limit_total" [] "Scrapes that failed because of `body_size_limit`.";
    Counter "prometheus_target_scrapes_exceeded_native_histogram_bucket_limit_total" [] "Scrapes that failed because of `native_histogram_bucket_limit`.";
    Counter "prometheus_target_scrapes_sample_duplicate_timestamp_total" [] "Scraped samples whose series had another value at their time.";
    Counter "prometheus_target_scrapes_sample_out_of_bounds_total" [] "Scraped samples that were too old or too far in the future.";
    Counter "prometheus_target_scrapes_sample_out_of_order_total" [] "Always 0, because Trine takes samples in any order.";
    Gauge "trine_scrape_memory_bytes" [] "Memory of this node's targets, pages and samples, in bytes.";
    Counter "prometheus_remote_storage_samples_total" ["remote_name", "url"] "Samples that the receiver has accepted.";
    Counter "prometheus_remote_storage_histograms_total" ["remote_name", "url"] "Native histograms that the receiver has accepted.";
    Counter "prometheus_remote_storage_exemplars_total" ["remote_name", "url"] "Exemplars that the receiver has accepted.";
    Counter "prometheus_remote_storage_metadata_total" ["remote_name", "url"] "Metadata entries that the receiver has accepted.";
    Counter "prometheus_remote_storage_bytes_total" ["remote_name", "url"] "Compressed bytes of samples that the receiver has accepted.";
    Counter "prometheus_remote_storage_samples_failed_total" ["remote_name", "url"] "Samples in requests that the receiver has refused.";
    Counter "prometheus_remote_storage_histograms_failed_total" ["remote_name", "url"] "Native histograms in requests that the receiver has refused.";
    Counter "prometheus_remote_storage_exemplars_failed_total" ["remote_name", "url"] "Exemplars in requests that the receiver has refused.";
    Counter "prometheus_remote_storage_metadata_failed_total" ["remote_name", "url"] "Metadata entries in requests that the receiver has refused.";
    Counter "prometheus_remote_storage_samples_retried_total" ["remote_name", "url"] "Samples in requests that had to be retried.";
    Counter "prometheus_remote_storage_samples_dropped_total" ["reason", "remote_name", "url"] "Samples that relabelling or `sample_age_limit` has dropped.";
    Counter "prometheus_remote_storage_histograms_dropped_total" ["reason", "remote_name", "url"] "Native histograms with custom buckets, which remote write 1.0 cannot carry.";
    Counter "prometheus_remote_storage_sent_batch_duration_seconds_count" ["remote_name", "url"] "Requests to the receiver.";
    Counter "prometheus_remote_storage_sent_batch_duration_seconds_sum" ["remote_name", "url"] "Time of the requests to the receiver, in seconds.";
    Gauge "prometheus_remote_storage_highest_timestamp_in_seconds" [] "The present, in Unix seconds. Alerts of Prometheus compare it with the sent time.";
    Gauge "prometheus_remote_storage_queue_highest_timestamp_seconds" ["remote_name", "url"] "The present, in Unix seconds, for the alerts of newer versions of Prometheus.";
    Gauge "prometheus_remote_storage_queue_highest_sent_timestamp_seconds" ["remote_name", "url"] "Time up to which all of this node's shards are forwarded, in Unix seconds.";
    Gauge "trine_remote_write_behind_seconds" ["remote_name", "url"] "Time by which forwarding is behind, beyond `remote_write.delay`.";
    Counter "trine_remote_write_repeated_samples_total" ["remote_name", "url"] "Samples that the receiver had already, after a retry or a new leader.";
    Counter "trine_remote_write_late_samples_total" [] "Samples that are stored but not forwarded, because their time was forwarded before they came.";
    Gauge "trine_remote_write_unusable_entries" [] "Entries of `remote_write` that send nothing because of an error in the file.";
}

fn readings(cluster: &Cluster, name: &str) -> Vec<Reading> {
    let rows = if name.contains("_remote_") { cluster.forwarding_counts() } else { cluster.scrape_counts() };
    let rows = rows.into_iter().filter(|row| row.0 == name);
    rows.map(|(_, labels, value)| (labels.into_iter().map(|(_, value)| value).collect(), value)).collect()
}
