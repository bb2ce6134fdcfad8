//! Real data without a planted incident. It has changes of its own, so the tests print the findings and check their counts.
use std::process::Command;
use std::time::Duration;

use regex::Regex;
use serde_json::json;
use trine_protocol::explain::Signal;
use trine_test_kit::{Cluster, Program, installed, now_ms, own_address, until};

use super::is_long;
use super::tenant::{Tenant, summary};
use crate::tools::demo::PATIENCE;

const DAY_S: i64 = 86_400;
/// The longest baseline, and a range of a sixth of it.
const LENGTH_S_MAX: i64 = DAY_S / 6 * 7;

/// The shortest range that Explain takes.
const RANGE_S_MIN: i64 = 10;

/// Returns the first lines with their seconds since the start. Only the time of day is read, so gaps lose their whole days.
fn timed_lines(text: &str) -> Option<Vec<(i64, &str)>> {
    let clock =
        Regex::new(r"^\d{6} (\d\d)(\d\d)(\d\d) |[ -](\d\d?):(\d\d?):(\d\d?)|-(\d\d)\.(\d\d)\.(\d\d)\.").unwrap();
    let mut lines = Vec::new();
    let mut previous_s = None;
    let mut elapsed_s = 0;
    for line in text.lines() {
        let (_, parts) = clock.captures(line)?.extract::<3>();
        let time_s = parts.iter().fold(0, |sum, part| sum * 60 + part.parse::<i64>().unwrap());
        // A line may be up to a minute older than the one before it.
        elapsed_s += (time_s - previous_s.replace(time_s).unwrap_or(time_s) + 60).rem_euclid(DAY_S) - 60;
        if elapsed_s >= LENGTH_S_MAX {
            break;
        }
        lines.push((elapsed_s, line));
    }
    Some(lines)
}

#[tokio::test]
async fn findings_in_real_logs_are_reproducible() {
    let node = Cluster::one(&[]).await;
    let first_s = now_ms() / 1000 - LENGTH_S_MAX;
    let mut wrong = Vec::new();
    for (name, bytes) in trine_samples::logs() {
        let text = String::from_utf8_lossy(&bytes);
        let lines = timed_lines(&text).unwrap_or_else(|| {
            println!("{name} has no time of day, and gets a line a second");
            (0..).zip(text.lines()).collect()
        });
        let values = lines.iter().zip(1..).map(|((at_s, line), n)| json!([format!("{}{n:09}", first_s + at_s), line]));
        let stream = json!({"stream": {"service_name": name}, "values": Vec::from_iter(values)});
        let tenant = Tenant { http: &node.http, name: &name };
        tenant.post("/loki/api/v1/push", json!({"streams": [stream]})).await;
        let length_s = lines.last().unwrap().0 + 1;
        let range_s = (length_s / 7).max(RANGE_S_MIN);
        let [start, end] = [length_s - range_s, length_s].map(|at_s| (first_s + at_s).to_string());
        let answer = tenant.explain_unchecked(&[("service", &name), ("start", &start), ("end", &end)]).await;
        println!("{name}, the last {range_s} s of {} lines in {length_s} s: {}", lines.len(), summary(&answer));
        assert_eq!(answer.signals, [Signal::Logs]);
        wrong.extend(tenant.wrong_queries(&answer).await);
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[tokio::test]
async fn findings_in_a_scraped_node_exporter_are_reproducible() {
    // The short form has data in half of its baseline, like a new target.
    let (range_s, scraped_s) = if is_long() { (60, 420) } else { (10, 40) };
    let dir = tempfile::tempdir().unwrap();
    let address = own_address();
    let mut command = Command::new(installed("prometheus-node-exporter", "prometheus-node-exporter"));
    command.arg(format!("--web.listen-address={address}")).arg("--collector.disable-defaults");
    // These collectors only read files, and ask no daemon of the machine.
    command.args(
        "cpu diskstats filefd loadavg meminfo netstat sockstat stat time vmstat"
            .split(' ')
            .map(|name| format!("--collector.{name}")),
    );
    let _exporter = Program::start("node-exporter", &mut command, dir.path());
    let file = dir.path().join("prometheus.yml");
    let job = json!({"job_name": "node", "scrape_interval": "1s", "static_configs": [{"targets": [address]}]});
    std::fs::write(&file, json!({"scrape_configs": [job]}).to_string()).unwrap();
    let node = Cluster::one(&[&format!("prometheus.config_file={file:?}")]).await;

    let last_scrape = format!("floor(timestamp(up)) and sum_over_time(up[1h]) > {}", scraped_s + 1);
    let end_s: u64 = until("a baseline and a range are scraped", Duration::from_secs(scraped_s) + PATIENCE, || async {
        let answer = node.http.try_json("/api/v1/query", &[("query", &last_scrape)]).await?;
        answer["data"]["result"][0]["value"][1].as_str().and_then(|text| text.parse().ok()).ok_or(answer.to_string())
    })
    .await;
    let [start, end] = [end_s - 1 - range_s, end_s - 1].map(|time_s| time_s.to_string());
    let tenant = Tenant { http: &node.http, name: "default" };
    let answer = tenant.explain(&[("service", "node"), ("start", &start), ("end", &end)]).await;
    println!("node exporter, the last {range_s} s: {}", summary(&answer));
    assert_eq!(answer.signals, [Signal::Metrics]);
}
