//! A node and the old systems, which get data and are compared.
use std::process::Command;

use serde_json::Value;
use trine_test_kit::{Cluster, Http, Program, installed, now_ms, own_address, until};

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
            return Self { start_ms: sources[0].time_ms, prometheus, peers: None, sources, cluster };
        };
        let tempo = Tempo::start(&tempo, cluster.dir());
        let loki = loki::start(&loki, cluster.dir()).await;
        ready(&tempo.http, "/ready").await;
        let start_ms = (now_ms() / RANGE_MS - 2) * RANGE_MS;
        let sources = [
            Source::recording(&names[0], loki.0.base(), start_ms).await,
            Source::recording(&names[1], tempo.http.base(), start_ms).await,
        ];
        Self { start_ms, prometheus, peers: Some((loki, tempo)), sources, cluster }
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
        let [loki, tempo] = &self.sources;
        let old =
            format!("--old-prometheus {} --old-loki {} --old-tempo {}", self.prometheus.0.base(), loki.url, tempo.url);
        let line = format!("compare --url {} {old} --start {start} --end {end} {flags}", self.cluster.url);
        let text = run(trine(self.cluster.dir(), &line), status).await;
        self.sources.iter().for_each(Source::save);
        text
    }
}

/// Starts Debian's Prometheus with its default limits.
pub(crate) async fn prometheus(cluster: &Cluster) -> (Http, Program) {
    let address = own_address();
    let mut command = Command::new(installed("prometheus", "prometheus"));
    command.current_dir(cluster.dir()).arg(format!("--web.listen-address={address}"));
    command.args(["--config.file=/dev/null", "--storage.tsdb.path=prometheus", "--web.enable-remote-write-receiver"]);
    let program = Program::start("prometheus", &mut command, cluster.dir());
    let http = Http::new(&format!("http://{address}"));
    ready(&http, "/-/ready").await;
    (http, program)
}

async fn ready(http: &Http, path: &str) {
    until(http.base(), PATIENCE, || async { http.try_get(path, &[]).await?.success().map(drop) }).await;
}

/// The queries of all sources in the output of `--json`.
pub(super) fn queries(output: &str) -> Vec<Value> {
    let report: Value = serde_json::Deserializer::from_str(output).into_iter().next().unwrap().expect(output);
    report["sources"]
        .as_array()
        .unwrap()
        .iter()
        .flat_map(|source| source["queries"].as_array().unwrap().clone())
        .collect()
}
