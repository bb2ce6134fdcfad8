//! Agents with their default settings lose nothing to a node that has too much to do.
use std::net::TcpStream;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use serde_json::{Value, json};
use tokio::task::JoinHandle;
use trine_test_kit::{Cluster, Http, Program, installed, now_ns, own_address, until};

use super::PATIENCE;
use super::crowd::Crowd;
use crate::harness::{sdk_python, setting};

/// Time under load, as scrapes of Prometheus, one a second. `TRINE_BUSY_SECONDS` sets another.
const SECONDS: usize = 15;
const EXPORTER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/system/edges/busy_exporter.py");

/// The number of a metric in Prometheus' text, or 0.
pub(crate) async fn metric(prometheus: &Http, name: &str) -> Result<f64, String> {
    let text = prometheus.try_get("/metrics", &[]).await?.success()?.text();
    let line = text.lines().find(|line| line.starts_with(name));
    Ok(line.and_then(|line| line.rsplit(' ').next()?.parse().ok()).unwrap_or(0.0))
}

/// Scrapes that a server has, by time.
pub(crate) async fn scrapes(of: &Http) -> Result<Vec<Value>, String> {
    let answer = of.try_get("/api/v1/query", &[("query", "up{job=\"p\"}[10m]")]).await?.success()?.json();
    Ok(answer["data"]["result"][0]["values"].as_array().cloned().unwrap_or_default())
}

/// The SDK's exporter as a process.
struct Exporter {
    child: Child,
    trace_id: String,
}

impl Exporter {
    fn start(protocol: &str, node: &Cluster, trace_id: String) -> Self {
        let mut command = Command::new(sdk_python());
        command.args([EXPORTER, protocol, &node.url, &trace_id]).stdin(Stdio::piped()).stdout(Stdio::piped());
        Self { child: command.spawn().unwrap(), trace_id }
    }

    /// Ends the exporter after its last batch. Returns how many spans it made.
    fn finish(self) -> usize {
        let output = self.child.wait_with_output().unwrap();
        assert!(output.status.success(), "{}", output.status);
        String::from_utf8(output.stdout).unwrap().trim().parse().unwrap()
    }

    async fn stored(trace_id: &str, node: &Cluster) -> Result<usize, String> {
        let trace = node.http.try_get(&format!("/api/v2/traces/{trace_id}"), &[]).await?.success()?.json();
        let scopes = trace["trace"]["resourceSpans"].as_array().into_iter().flatten();
        let scopes = scopes.flat_map(|resource| resource["scopeSpans"].as_array().into_iter().flatten());
        Ok(scopes.filter_map(|scope| scope["spans"].as_array()).map(Vec::len).sum())
    }
}

/// Pushes ten lines a second and repeats as Promtail does by default. Returns how many lines it made, and lost.
fn push_lines(node: &Cluster, mut is_over: tokio::sync::oneshot::Receiver<()>) -> JoinHandle<(usize, usize)> {
    const RETRIES: u32 = 10;
    let http = Http::new(&node.url);
    tokio::spawn(async move {
        let (mut made, mut lost) = (0, 0);
        while is_over.try_recv().is_err() {
            tokio::time::sleep(Duration::from_secs(1)).await;
            let values: Vec<Value> =
                (0..10).map(|n| json!([now_ns().to_string(), format!("line {}", made + n)])).collect();
            made += values.len();
            let body = json!({"streams": [{"stream": {"job": "busy"}, "values": values}]}).to_string().into_bytes();
            let (mut pause, mut tries) = (Duration::from_millis(500), 0);
            loop {
                let push =
                    http.try_post("/loki/api/v1/push", &[("content-type", "application/json")], body.clone()).await;
                match push.map(|reply| reply.status) {
                    Ok(200..=299) => break,
                    Ok(status) if status != 429 && status < 500 => panic!("the lines were refused with {status}"),
                    _ if tries == RETRIES => {
                        lost += 10;
                        break;
                    }
                    _ => tries += 1,
                }
                tokio::time::sleep(pause).await;
                pause *= 2;
            }
        }
        (made, lost)
    })
}

async fn stored_lines(node: &Cluster) -> Result<usize, String> {
    let query = [("query", "sum(count_over_time({job=\"busy\"}[1h]))")];
    let answer = node.http.try_get("/loki/api/v1/query", &query).await?.success()?.json();
    Ok(answer["data"]["result"][0]["value"][1].as_str().and_then(|n| n.parse().ok()).unwrap_or(0))
}

/// Starts Prometheus with defaults, which scrapes itself each second and writes to the node.
fn start_prometheus(node: &Cluster) -> (Http, Program) {
    let at = own_address().to_string();
    let config = format!(
        "global: {{scrape_interval: 1s}}\nscrape_configs: [{{job_name: p, static_configs: [{{targets: [\"{at}\"]}}]}}]\n\
         remote_write: [{{url: \"{}/api/v1/write\"}}]\n",
        node.url
    );
    let file = node.dir().join("prometheus.yml");
    std::fs::write(&file, config).unwrap();
    let mut prometheus = Command::new(installed("prometheus", "prometheus"));
    prometheus.arg(format!("--config.file={}", file.display())).arg(format!("--web.listen-address={at}"));
    prometheus.arg(format!("--storage.tsdb.path={}", node.dir().join("prometheus").display()));
    (Http::new(&format!("http://{at}")), Program::start("prometheus", &mut prometheus, node.dir()))
}

#[tokio::test]
async fn agents_lose_nothing_to_a_busy_node_with_few_descriptors() {
    let seconds = setting("TRINE_BUSY_SECONDS").unwrap_or(SECONDS);
    let prlimit = installed("prlimit", "util-linux");
    // Each shard needs descriptors and memory, so the node has as many as a user's.
    let settings = ["node.memory_bytes=\"128MiB\"", "cluster.shards=16"];
    let node =
        Cluster::builder(1).below(&[prlimit.to_str().unwrap(), "--nofile=200:200"]).settings(&settings).start().await;
    // Connections of clients that vanished leave room for the node's own files.
    let idle: Vec<TcpStream> = (0..250).map(|_| TcpStream::connect(node.address()).unwrap()).collect();
    drop(idle);
    for _ in 0..2 {
        let reply = node.http.post("/admin/v1/flush", &[], Vec::new()).await;
        assert_eq!(reply.status, 200, "{}", reply.text());
    }
    let (source, _prometheus) = start_prometheus(&node);
    until("scrapes in Trine", PATIENCE, || async {
        if scrapes(&node.http).await?.is_empty() { Err("none yet".to_owned()) } else { Ok(()) }
    })
    .await;
    let crowd = Crowd::start(&node);
    let exporters =
        [("grpc", "0a".repeat(16)), ("http", "0b".repeat(16))].map(|(by, id)| Exporter::start(by, &node, id));
    let (end, is_over) = tokio::sync::oneshot::channel();
    let lines = push_lines(&node, is_over);
    let before = scrapes(&source).await.unwrap().len();
    until("scrapes beside the crowd", PATIENCE + Duration::from_secs(seconds as u64), || async {
        let count = scrapes(&source).await?.len() - before;
        if count >= seconds { Ok(()) } else { Err(format!("{count} scrapes")) }
    })
    .await;
    drop(crowd);
    end.send(()).unwrap();
    let during = scrapes(&source).await.unwrap();
    until("every scrape in Trine", PATIENCE, || async {
        let ours = scrapes(&node.http).await?;
        let missing = during.iter().filter(|scrape| !ours.contains(scrape)).count();
        if missing == 0 { Ok(()) } else { Err(format!("{missing} of {} are missing", during.len())) }
    })
    .await;
    assert!(metric(&source, "prometheus_remote_storage_samples_failed_total").await.unwrap() < 1.0);
    let (made, lost) = lines.await.unwrap();
    assert_eq!((stored_lines(&node).await.unwrap(), lost), (made, 0));
    for exporter in exporters {
        let id = exporter.trace_id.clone();
        let made = tokio::task::spawn_blocking(|| exporter.finish()).await.unwrap();
        assert_eq!(Exporter::stored(&id, &node).await.unwrap(), made, "spans of trace {id}");
    }
}
