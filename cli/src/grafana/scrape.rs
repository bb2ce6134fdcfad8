//! Finds a tenant's scrape interval. Grafana's `$__rate_interval` is four of them, and a rate needs two samples.
//!
//! The samples tell it, because the scraper may be an agent or a Prometheus whose file the cluster has never seen.
use serde_json::Value as Json;

use super::starts::seconds;
use crate::client::{Client, Failure};
use crate::moment;

/// Grafana's own default. A shorter interval would only add steps to each graph.
const INTERVAL_S_MIN: u64 = 15;
/// The default of Prometheus and of OpenTelemetry's SDKs.
const INTERVAL_S_DEFAULT: u64 = 60;
/// Times at which the interval is measured. Their median hides an outage.
const STEPS: i64 = 12;
/// Metrics with a sample at each scrape or export, and the max interval that each may set, in seconds. Only `up` is always
/// regular: a process that runs now and then must not make all graphs coarse.
const SIGNS: [(&str, f64); 4] =
    [("up", 600.0), ("target_info", 60.0), ("container_cpu_usage_seconds_total", 60.0), ("trine_node_ready", 60.0)];

/// The longest interval of the tenant's jobs, in seconds. `None` if no job has two samples that can be read.
pub(super) async fn measured_s(client: &Client, (start_ms, end_ms): (i64, i64)) -> Result<Option<u64>, Failure> {
    let step_s = ((end_ms - start_ms) / STEPS / 1000).max(1);
    let [start, end] = [end_ms - STEPS * step_s * 1000, end_ms].map(seconds);
    let step = step_s.to_string();
    let mut longest = None;
    for (metric, interval_s_max) in SIGNS {
        // A gap lengthens the mean interval of a series, so the shortest one of a job counts.
        let query = format!(
            "max(min by (job) ((ts_of_last_over_time({metric}[15m]) - ts_of_first_over_time({metric}[15m])) \
             / (count_over_time({metric}[15m]) - 1 > 0)))"
        );
        let parameters = [("query", query.as_str()), ("start", &start), ("end", &end), ("step", &step)];
        match client.get::<Json>("/api/v1/query_range", &parameters).await {
            Ok(answer) => longest = longest.max(median(&answer).map(|median_s| rounded(median_s.min(interval_s_max)))),
            Err(failure) if failure.is_about_query() => {}
            Err(failure) => return Err(failure),
        }
    }
    Ok(longest)
}

/// The longest interval in the cluster's own configuration of scrapes, in seconds. A tenant's token may not read it.
pub(super) async fn configured_s(client: &Client) -> u64 {
    let answer: Json = client.get("/api/v1/status/config", &[]).await.unwrap_or_default();
    longest_in(answer["data"]["yaml"].as_str().unwrap_or_default())
}

fn longest_in(yaml: &str) -> u64 {
    let values = yaml.lines().filter_map(|line| line.trim_start_matches([' ', '-']).strip_prefix("scrape_interval: "));
    let lengths_s = values.filter_map(|value| moment::seconds(value.trim_matches(['"', '\''])).ok());
    lengths_s.map(rounded).max().unwrap_or(INTERVAL_S_DEFAULT)
}

fn median(answer: &Json) -> Option<f64> {
    let points = answer["data"]["result"][0]["values"].as_array()?;
    let mut values: Vec<f64> = points.iter().filter_map(|point| point[1].as_str()?.parse().ok()).collect();
    values.sort_by(f64::total_cmp);
    values.get(values.len() / 2).copied()
}

/// Rounds to five seconds, so that jitter does not change the files from run to run.
fn rounded(interval_s: f64) -> u64 {
    (((interval_s / 5.0).round() * 5.0) as u64).max(INTERVAL_S_MIN)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_slowest_job_of_a_configuration_counts() {
        let jobs = "global:\n  scrape_interval: 30s\nscrape_configs:\n- scrape_interval: \"2m\"\n";
        assert_eq!([jobs, "global:\n  scrape_interval: 5s\n", ""].map(longest_in), [120, 15, 60]);
    }
}
