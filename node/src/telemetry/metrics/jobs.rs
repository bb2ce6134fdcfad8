//! Metrics of the background jobs. Their label is `name`, because a scrape sets `job`.
use trine_api::metrics::Metric;
use trine_api::metrics::MetricKind::{Counter, Gauge};
use trine_protocol::admin::JobStatus;

use super::seconds;

pub(super) const METRICS: &[Metric<Vec<JobStatus>>] = &[
    Metric::labelled(
        Gauge,
        "trine_job_last_success_time_seconds",
        &[("name", "")],
        "Last successful step of each background job on this node, in seconds of Unix time.",
        |jobs| above_zero(jobs, |job| job.last_success_unix_ms.map_or(0.0, seconds)),
    ),
    Metric::labelled(
        Gauge,
        "trine_job_failing_seconds",
        &[("name", "")],
        "Duration of the oldest lasting failure of each background job that has one, in seconds.",
        |jobs| above_zero(jobs, |job| job.failing_for_s as f64),
    ),
    Metric::labelled(
        Counter,
        "trine_job_failures_total",
        &[("name", "")],
        "Failed steps of each background job that has had any. An election causes a few.",
        |jobs| above_zero(jobs, |job| job.failures as f64),
    ),
    Metric::labelled(
        Counter,
        "trine_job_panics_total",
        &[("name", "")],
        "Panics of each background job that has had any. The job restarts after each one.",
        |jobs| above_zero(jobs, |job| job.panics as f64),
    ),
];

/// Leaves zeros out, because each node would store more than a hundred series of them.
fn above_zero(jobs: &[JobStatus], read: fn(&JobStatus) -> f64) -> Vec<(Vec<String>, f64)> {
    jobs.iter().filter(|job| read(job) > 0.0).map(|job| (vec![job.name.clone()], read(job))).collect()
}
