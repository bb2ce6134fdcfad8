//! The agent and Debian's Prometheus scrape Debian's node exporter, and a recorded page of it, with the same file.
use std::collections::BTreeMap;
use std::fs::File;
use std::process::{Child, Command};
use std::time::{Duration, Instant};

use serde_json::Value;
use trine_actors::collect::config::HttpClientConfig;
use trine_actors::collect::http::{HttpClient, HttpLimits};

use super::*;
use crate::line::Labels;
use crate::targets::tests::PATIENCE;

/// Collectors that read only the kernel's files, and whose series stay while other tests run.
const COLLECTORS: [&str; 9] = ["cpu", "filefd", "loadavg", "meminfo", "netstat", "sockstat", "stat", "uname", "vmstat"];
/// Series that describe one scrape, and so differ between two scrapers.
const OF_ONE_SCRAPE: [&str; 2] = ["scrape_duration_seconds", "scrape_series_added"];

/// Values as text, so that NaN equals NaN.
type Values = BTreeMap<Labels, String>;

/// A program that listens on loopback. It ends when this is dropped.
struct Program {
    child: Child,
    address: String,
}

impl Program {
    /// The system chooses the port, and the program tells it in its log.
    async fn start(name: &str, arguments: &[String], dir: &Path) -> Self {
        let log = dir.join(format!("{name}.log"));
        let mut command = Command::new(name);
        command.arg("--web.listen-address=127.0.0.1:0").args(arguments).stderr(File::create(&log).unwrap());
        let child =
            command.spawn().unwrap_or_else(|error| panic!("this test needs the Debian package {name}: {error}"));
        let mut program = Self { child, address: String::new() };
        let address = || {
            let log = std::fs::read_to_string(&log).unwrap();
            Some(log.split_once("msg=\"Listening on\" address=")?.1.split_once('\n')?.0.to_owned())
        };
        program.address = eventually(name, address).await;
        program
    }
}

impl Drop for Program {
    fn drop(&mut self) {
        self.child.kill().unwrap();
        self.child.wait().unwrap();
    }
}

async fn get(url: String) -> String {
    let client = HttpClient::new(&HttpClientConfig::default()).unwrap();
    let request = http::Request::get(url).body(bytes::Bytes::new()).unwrap();
    let answer = client.send(request, HttpLimits { timeout: PATIENCE, answer_bytes_max: 16 << 20 }).await.unwrap();
    String::from_utf8(answer.into_body().into()).unwrap()
}

async fn stored_by_prometheus(prometheus: &Program) -> Values {
    let answer = get(format!("http://{}/api/v1/query?query=%7Bjob%3D~%22.%2B%22%7D", prometheus.address)).await;
    // Prometheus answers with plain text until it is ready.
    let answer: Value = serde_json::from_str(&answer).unwrap_or_default();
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

fn sent_by_agent(receiver: &Receiver) -> Values {
    receiver.all(|_| true).iter().map(|series| (series.labels(), series.samples[0].value.to_string())).collect()
}

/// Removes the values that change between two scrapes.
fn comparable(mut values: Values) -> Values {
    let changes = |labels: &Labels| labels["job"] == "live" || OF_ONE_SCRAPE.contains(&&*labels["__name__"]);
    values.iter_mut().filter(|(labels, _)| changes(labels)).for_each(|(_, value)| value.clear());
    values
}

#[tokio::test]
async fn the_agent_sends_the_series_and_values_that_prometheus_stores() {
    let (dir, board) = (tempfile::tempdir().unwrap(), Board::default());
    let mut arguments = vec!["--collector.disable-defaults".to_owned()];
    arguments.extend(COLLECTORS.map(|name| format!("--collector.{name}")));
    let exporter = Program::start("prometheus-node-exporter", &arguments, dir.path()).await;
    let page = get(format!("http://{}/metrics", exporter.address)).await;
    let recorded = Site::plain(move |_| (200, TEXT, page.clone())).await;
    let file = format!(
        "global: {{scrape_interval: 1s}}
scrape_configs:
- {{job_name: live, static_configs: [{{targets: ['{}']}}]}}
- {{job_name: recorded, static_configs: [{{targets: ['127.0.0.1:{}']}}]}}",
        exporter.address, recorded.port
    );
    let (_scrapes, receiver) = start_one(dir.path(), &file, &Host::new(NODE), &board).await;
    let folder = dir.path().display();
    let arguments = [format!("--config.file={folder}/jobs.yml"), format!("--storage.tsdb.path={folder}/data")];
    let prometheus = Program::start("prometheus", &arguments, dir.path()).await;

    let began = Instant::now();
    loop {
        let expected = comparable(stored_by_prometheus(&prometheus).await);
        let count = |job: &str| expected.keys().filter(|labels| labels["job"] == job).count();
        let sent =
            if count("live") > 100 && count("recorded") > 100 { sent_by_agent(&receiver) } else { Values::new() };
        let sent = comparable(sent);
        if !sent.is_empty() && sent == expected {
            return;
        }
        let only = |a: &Values, b: &Values| -> Vec<String> {
            a.iter()
                .filter(|(labels, value)| b.get(*labels) != Some(value))
                .take(5)
                .map(|pair| format!("{pair:?}"))
                .collect()
        };
        assert!(
            began.elapsed() < PATIENCE,
            "missing {:?}, too many {:?}",
            only(&expected, &sent),
            only(&sent, &expected)
        );
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
}
