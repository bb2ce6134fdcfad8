//! Metrics of scrapes. They have Prometheus' names, because the alerts and dashboards of its mixin read them.
use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::sync::{Mutex, MutexGuard, PoisonError};

use trine_query::promql::format_duration_ms;

use super::Scraper;
use super::fetch::Failure;
use super::known::Scrape;
use super::page::{TOO_NEW, TOO_OLD};
use crate::discovery;
use crate::scrape::env::ScrapeEnv;

/// Name, labels and value of a metric.
pub type CountRow = (&'static str, Vec<(&'static str, String)>, f64);

const SAMPLE_LIMIT: &str = "prometheus_target_scrapes_exceeded_sample_limit_total";
const BODY_LIMIT: &str = "prometheus_target_scrapes_exceeded_body_size_limit_total";
const BUCKET_LIMIT: &str = "prometheus_target_scrapes_exceeded_native_histogram_bucket_limit_total";
const LABEL_LIMIT: &str = "prometheus_target_scrape_pool_exceeded_label_limits_total";
const TARGET_LIMIT: &str = "prometheus_target_scrape_pool_exceeded_target_limit_total";
const DUPLICATE: &str = "prometheus_target_scrapes_sample_duplicate_timestamp_total";
const OUT_OF_BOUNDS: &str = "prometheus_target_scrapes_sample_out_of_bounds_total";
/// It stays 0, because Trine takes samples in any order.
const OUT_OF_ORDER: &str = "prometheus_target_scrapes_sample_out_of_order_total";
/// Intervals that are told apart. Relabelling may give each target its own.
const INTERVALS_MAX: usize = 64;

#[derive(Default)]
pub(super) struct Counts(Mutex<Totals>);

#[derive(Default)]
struct Totals {
    events: BTreeMap<&'static str, u64>,
    /// For each configured interval, the number of real ones and their ms.
    intervals: BTreeMap<i64, (u64, i64)>,
}

impl Counts {
    pub(super) fn scraped(&self, scrape: &Scrape, interval_ms: i64, since_last_ms: Option<i64>) {
        let Totals { events, intervals } = &mut *self.totals();
        let limit = match &scrape.failure {
            Some(Failure::SampleLimit) => Some(SAMPLE_LIMIT),
            Some(Failure::BodySize) => Some(BODY_LIMIT),
            Some(Failure::BucketLimit(_)) => Some(BUCKET_LIMIT),
            Some(Failure::LabelLimit(_)) => Some(LABEL_LIMIT),
            Some(Failure::TargetLimit { .. }) => Some(TARGET_LIMIT),
            _ => None,
        };
        let untimely = scrape.samples.refused.iter().filter(|(reason, _)| [TOO_OLD, TOO_NEW].contains(reason));
        for (name, count) in untimely.map(|(_, count)| (OUT_OF_BOUNDS, *count)).chain(limit.map(|name| (name, 1))) {
            *events.entry(name).or_default() += count;
        }
        if let Some(ms) =
            since_last_ms.filter(|_| intervals.len() < INTERVALS_MAX || intervals.contains_key(&interval_ms))
        {
            let (count, sum_ms) = intervals.entry(interval_ms).or_default();
            (*count, *sum_ms) = (*count + 1, *sum_ms + ms);
        }
    }

    pub(super) fn duplicates(&self, count: u64) {
        *self.totals().events.entry(DUPLICATE).or_default() += count;
    }

    fn totals(&self) -> MutexGuard<'_, Totals> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<G: ScrapeEnv> Scraper<G> {
    /// The metrics of this node. There are none without a job.
    pub fn counts(&self) -> Vec<CountRow> {
        let mut rows: Vec<CountRow> = Vec::new();
        for (name, pool) in self.pools().iter() {
            let listing = &pool.settled.0;
            let (syncs, seconds, invalid) = listing.totals;
            let families =
                pool.running.values().filter_map(|running| Some(running.owned.shown().families.as_ref()?.all.len()));
            let of_job = [
                ("prometheus_target_scrape_pool_targets", pool.running.len() as f64),
                ("prometheus_target_scrape_pool_sync_total", syncs as f64),
                ("prometheus_target_sync_length_seconds_count", syncs as f64),
                ("prometheus_target_sync_length_seconds_sum", seconds),
                ("prometheus_target_sync_failed_total", (invalid + pool.refused as u64) as f64),
                ("prometheus_target_metadata_cache_entries", families.sum::<usize>() as f64),
                ("trine_scrape_cluster_targets", pool.job.target_count.load(Ordering::Relaxed) as f64),
            ];
            rows.extend(of_job.map(|(metric, value)| (metric, vec![("scrape_job", name.clone())], value)));
            let labels = vec![("config", name.clone()), ("name", "scrape".to_owned())];
            rows.push(("prometheus_sd_discovered_targets", labels, listing.found_count() as f64));
        }
        if rows.is_empty() {
            return rows;
        }
        let totals = self.counts.totals();
        let names =
            [SAMPLE_LIMIT, BODY_LIMIT, BUCKET_LIMIT, LABEL_LIMIT, TARGET_LIMIT, DUPLICATE, OUT_OF_BOUNDS, OUT_OF_ORDER];
        rows.extend(names.map(|name| (name, Vec::new(), totals.events.get(name).copied().unwrap_or_default() as f64)));
        for (interval_ms, (count, sum_ms)) in &totals.intervals {
            let labels = || vec![("interval", format_duration_ms(*interval_ms as u64))];
            rows.push(("prometheus_target_interval_length_seconds_count", labels(), *count as f64));
            rows.push(("prometheus_target_interval_length_seconds_sum", labels(), *sum_ms as f64 / 1000.0));
        }
        rows.extend(discovery::counters().into_iter().map(|(name, labels, count)| (name, labels, count as f64)));
        rows.push(("trine_scrape_memory_bytes", Vec::new(), self.memory.held_bytes() as f64));
        rows
    }
}
