//! The agent and Debian's Prometheus scrape Debian's node exporter, and a recorded page of it, with the same file.
use std::collections::BTreeMap;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use prost::Message;
use serde_json::Value;
use trine_agent::line::Labels;
use trine_agent::scrape::Scrapes;
use trine_agent::status::StatusBoard;
use trine_agent::targets::Host;
use trine_protocol::remote_write::WriteRequest;
use trine_test_kit::mock::reply;
use trine_test_kit::{Http, Mock, Program, installed, own_address, until};

use super::lane::{BOUNDS, TIMEOUT, outbox};

/// Collectors that read only the kernel's files, and whose series stay while other tests run.
const COLLECTORS: [&str; 9] = ["cpu", "filefd", "loadavg", "meminfo", "netstat", "sockstat", "stat", "uname", "vmstat"];
/// Series that describe one scrape, and so differ between two scrapers.
const OF_ONE_SCRAPE: [&str; 2] = ["scrape_duration_seconds", "scrape_series_added"];

/// Values as text, so that NaN equals NaN.
type Values = BTreeMap<Labels, String>;

/// Starts a program of the Debian package with its name, and waits until `path` answers.
async fn start(name: &str, arguments: &[String], path: &str, dir: &Path) -> (Program, Http) {
    let address = own_address();
    let mut command = Command::new(installed(name, name));
    let program = Program::start(name, command.arg(format!("--web.listen-address={address}")).args(arguments), dir);
    let http = Http::new(&format!("http://{address}"));
    until(name, TIMEOUT, || async { http.try_get(path, &[]).await?.success() }).await;
    (program, http)
}

async fn stored_by_prometheus(prometheus: &Http) -> Values {
    let answer = prometheus.json("/api/v1/query", &[("query", r#"{job=~".+"}"#)]).await;
    let pair = |series: &Value| {
        let mut labels: Labels = serde_json::from_value(series["metric"].clone()).unwrap();
        // Prometheus 3 and Trine write quantiles as floats. Debian has Prometheus 2.
        labels
            .get_mut("quantile")
            .into_iter()
            .filter(|value| !value.contains('.'))
            .for_each(|value| value.push_str(".0"));
        (labels, series["value"][1].as_str().unwrap().parse::<f64>().unwrap().to_string())
    };
    answer["data"]["result"].as_array().into_iter().flatten().map(pair).collect()
}

fn sent_by_agent(receiver: &Mock) -> Values {
    let mut values = Values::new();
    for request in receiver.requests() {
        assert_eq!(request.path, "/api/v1/write");
        let message = snap::raw::Decoder::new().decompress_vec(&request.body).unwrap();
        for series in WriteRequest::decode(&message[..]).unwrap().timeseries {
            assert!(series.labels.is_sorted_by(|a, b| a.name < b.name));
            let labels = series.labels.into_iter().map(|label| (label.name, label.value)).collect();
            values.insert(labels, series.samples[0].value.to_string());
        }
    }
    values
}

/// A few series of `a` that `b` lacks, or has with another value.
fn only(a: &Values, b: &Values) -> Vec<String> {
    a.iter().filter(|(labels, value)| b.get(*labels) != Some(value)).take(5).map(|pair| format!("{pair:?}")).collect()
}

/// Removes the values that change between two scrapes.
fn comparable(mut values: Values) -> Values {
    let changes = |labels: &Labels| labels["job"] == "live" || OF_ONE_SCRAPE.contains(&&*labels["__name__"]);
    values.iter_mut().filter(|(labels, _)| changes(labels)).for_each(|(_, value)| value.clear());
    values
}

#[tokio::test]
async fn the_agent_sends_the_series_and_values_that_prometheus_stores() {
    let (dir, board) = (tempfile::tempdir().unwrap(), StatusBoard::default());
    let mut arguments = vec!["--collector.disable-defaults".to_owned()];
    arguments.extend(COLLECTORS.map(|name| format!("--collector.{name}")));
    let (_exporter, exporter) = start("prometheus-node-exporter", &arguments, "/metrics", dir.path()).await;
    let page = exporter.get("/metrics", &[]).await.text();
    let recorded = Mock::start(move |_| reply(200, &[("content-type", "text/plain; version=0.0.4")], page.clone()));
    let jobs = format!(
        "global: {{scrape_interval: 1s}}
scrape_configs:
- {{job_name: live, static_configs: [{{targets: ['{}']}}]}}
- {{job_name: recorded, static_configs: [{{targets: ['{}']}}]}}",
        exporter.base().trim_start_matches("http://"),
        recorded.address
    );
    let file = dir.path().join("jobs.yml");
    std::fs::write(&file, jobs).unwrap();
    let receiver = Mock::start(|_| reply(200, &[], ""));
    let outbox = outbox(dir.path(), &receiver.url, BOUNDS, &board);
    let scrapes = Scrapes::start(&file, &Host::new("node"), vec![outbox.clone()], 32 << 20, &board).unwrap();
    let folder = dir.path().display();
    let arguments = [format!("--config.file={folder}/jobs.yml"), format!("--storage.tsdb.path={folder}/data")];
    let (_prometheus, prometheus) = start("prometheus", &arguments, "/-/ready", dir.path()).await;

    until("equal series", TIMEOUT, || async {
        let expected = comparable(stored_by_prometheus(&prometheus).await);
        let counts = ["live", "recorded"].map(|job| expected.keys().filter(|labels| labels["job"] == job).count());
        if counts.iter().any(|count| *count <= 100) {
            return Err(format!("the jobs have {counts:?} series in Prometheus"));
        }
        let sent = comparable(sent_by_agent(&receiver));
        let difference = || format!("missing {:?}, too many {:?}", only(&expected, &sent), only(&sent, &expected));
        (sent == expected).then_some(()).ok_or_else(difference)
    })
    .await;
    // An outbox that still runs would create its folder again.
    scrapes.stop().await;
    outbox.stop(Duration::ZERO).await;
}
