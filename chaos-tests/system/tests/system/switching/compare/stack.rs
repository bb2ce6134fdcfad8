//! A node and the old systems, which get data and are compared.
use std::process::Command;

use serde_json::Value;
use trine_test_kit::{Cluster, Http, Mock, Program, installed, mock, now_ms, own_address, until};

use super::data::{Data, RANGE_MS};
use crate::differential_logs::peer::{self as loki, PATIENCE};
use crate::differential_traces::tempo::Tempo;
use crate::harness::optional_program;
use crate::switching::source::{Source, keeping_node, run, trine};

pub(super) struct Stack {
    /// Start of the range that is compared.
    pub(super) start_ms: i64,
    prometheus: (Http, Program),
    /// Loki and Tempo of the long form.
    peers: Option<((Http, Program), Tempo)>,
    /// The proxies before them, or their recorded answers.
    sources: [Source; 2],
    /// The server that the command takes for Loki.
    loki: Mock,
    pub(super) cluster: Cluster,
}

impl Stack {
    /// `name` is that of the recordings.
    pub(super) async fn start(name: &str) -> Self {
        let cluster = keeping_node().await;
        let prometheus = prometheus(&cluster).await;
        let names = ["loki", "tempo"].map(|system| format!("compare-{name}-{system}"));
        let programs = [loki::PROGRAM, "TRINE_TEMPO"].map(|name| optional_program(name, "a real Loki and Tempo"));
        let [Some(loki), Some(tempo)] = programs else {
            let sources = [Source::replaying(&names[0]).await, Source::replaying(&names[1]).await];
            let loki = filling_in(&sources[0].url, &cluster.url);
            return Self { start_ms: sources[0].time_ms, prometheus, peers: None, sources, loki, cluster };
        };
        let tempo = Tempo::start(&tempo, cluster.dir());
        let loki = loki::start(&loki, cluster.dir()).await;
        ready(&tempo.http, "/ready").await;
        let start_ms = (now_ms() / RANGE_MS - 2) * RANGE_MS;
        let sources = [
            Source::recording(&names[0], loki.0.base(), start_ms).await,
            Source::recording(&names[1], tempo.http.base(), start_ms).await,
        ];
        let peers = Some((loki, tempo));
        Self { start_ms, prometheus, peers, loki: filling_in(&sources[0].url, &cluster.url), sources, cluster }
    }

    pub(super) async fn write_old(&self, data: &Data) {
        data.write_series(&self.prometheus.0, "").await;
        let Some(((loki, _), tempo)) = &self.peers else { return };
        data.write_lines(loki, "").await;
        data.write_spans(&tempo.otlp, "").await;
        let [start, end] = self.range_s();
        until("all spans in Tempo", PATIENCE, || async {
            let query = [("q", "{}"), ("start", &start), ("end", &end), ("limit", "10000")];
            let found = tempo.http.try_json("/api/search", &query).await?;
            let traces = found["traces"].as_array().into_iter().flatten();
            let count: u64 = traces.filter_map(|trace| trace["spanSet"]["matched"].as_u64()).sum();
            if count == data.spans.len() as u64 { Ok(()) } else { Err(format!("it has {count}")) }
        })
        .await;
    }

    fn range_s(&self) -> [String; 2] {
        [self.start_ms, self.start_ms + RANGE_MS].map(|time_ms| (time_ms / 1000).to_string())
    }

    /// Runs the command, and returns its output.
    pub(super) async fn compare(&self, flags: &str, status: i32) -> String {
        let [start, end] = self.range_s();
        let (loki, tempo) = (&self.loki, &self.sources[1]);
        let old =
            format!("--old-prometheus {} --old-loki {} --old-tempo {}", self.prometheus.0.base(), loki.url, tempo.url);
        let line = format!("compare --url {} {old} --start {start} --end {end} {flags}", self.cluster.url);
        let text = run(trine(self.cluster.dir(), &line), status).await;
        self.sources.iter().for_each(Source::save);
        text
    }
}

/// Passes requests on to Loki's source. The node's default tenant answers those that the recording lacks, which are the
/// bare selectors of empty queries.
fn filling_in(source: &str, node: &str) -> Mock {
    let [source, node] = [source, node].map(str::to_owned);
    Mock::start_at(own_address(), move |request| {
        let [source, node] = [&source, &node].map(|url| Http::new(url));
        async move {
            let target =
                if request.query.is_empty() { request.path } else { format!("{}?{}", request.path, request.query) };
            let mut reply = source.get(&target, &[]).await;
            if reply.status == 418 {
                reply = node.get(&target, &[]).await;
            }
            mock::reply(reply.status, &[], reply.body)
        }
    })
}

/// A node, and a Prometheus with the external label `cluster="eu"`.
pub(super) struct Metrics {
    /// Start of the range that is compared.
    pub(super) start_ms: i64,
    pub(super) old: Http,
    _program: Program,
    pub(super) cluster: Cluster,
}

impl Metrics {
    pub(super) async fn start() -> Self {
        let cluster = Cluster::one(&["cluster.shards=1"]).await;
        let (old, _program) = configured(&cluster, "global: {external_labels: {cluster: eu}}").await;
        Self { start_ms: (now_ms() / RANGE_MS - 2) * RANGE_MS, old, _program, cluster }
    }

    pub(super) fn save(&self, name: &str, text: &str) {
        std::fs::write(self.cluster.dir().join(name), text).unwrap();
    }

    /// Runs the command, and returns its output.
    pub(super) async fn compare(&self, flags: &str, status: i32) -> String {
        let [start, end] = [self.start_ms, self.start_ms + RANGE_MS].map(|time_ms| time_ms / 1000);
        let start = if flags.contains("--start") { String::new() } else { format!(" --start {start}") };
        let sides = format!("--url {} --old-prometheus {}", self.cluster.url, self.old.base());
        run(trine(self.cluster.dir(), &format!("compare {sides}{start} --end {end} {flags}")), status).await
    }
}

/// Starts Debian's Prometheus with its default limits.
pub(crate) async fn prometheus(cluster: &Cluster) -> (Http, Program) {
    configured(cluster, "").await
}

async fn configured(cluster: &Cluster, config: &str) -> (Http, Program) {
    std::fs::write(cluster.dir().join("old-prometheus.yml"), config).unwrap();
    let address = own_address();
    let mut command = Command::new(installed("prometheus", "prometheus"));
    command.current_dir(cluster.dir()).arg(format!("--web.listen-address={address}"));
    command.args([
        "--config.file=old-prometheus.yml",
        "--storage.tsdb.path=prometheus",
        "--web.enable-remote-write-receiver",
    ]);
    let program = Program::start("prometheus", &mut command, cluster.dir());
    let http = Http::new(&format!("http://{address}"));
    ready(&http, "/-/ready").await;
    (http, program)
}

async fn ready(http: &Http, path: &str) {
    until(http.base(), PATIENCE, || async { http.try_get(path, &[]).await?.success().map(drop) }).await;
}

fn report(output: &str) -> Value {
    serde_json::Deserializer::from_str(output).into_iter().next().unwrap().expect(output)
}

/// The texts of the causes in the output of `--json`, each followed by its flag.
pub(super) fn causes(output: &str) -> Vec<String> {
    let line = |cause: &Value| {
        ["text", "flag"].map(|key| cause[key].as_str()).into_iter().flatten().collect::<Vec<_>>().join(" ")
    };
    report(output)["causes"].as_array().into_iter().flatten().map(line).collect()
}

/// The queries of all sources in the output of `--json`.
pub(super) fn queries(output: &str) -> Vec<Value> {
    report(output)["sources"]
        .as_array()
        .unwrap()
        .iter()
        .flat_map(|source| source["queries"].as_array().unwrap().clone())
        .collect()
}
