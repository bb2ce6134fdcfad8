//! A real Tempo with its default limits, which has a history in its blocks.
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use trine_test_kit::{Http, Program, localhost_ports, until};

use super::data::{DAY_S, History, send};

const TIMEOUT: Duration = Duration::from_secs(120);
/// Tempo files spans by their own times, although they are two days old.
const OLD: &str = "ingestion_time_range_slack: 72h";

/// Returns the URL of the query API.
pub(super) async fn start(program: &str, dir: &Path, history: &History) -> (String, Program) {
    let [http, grpc, gossip, otlp] = localhost_ports();
    let dir = dir.join("tempo");
    let config = format!(
        "usage_report: {{reporting_enabled: false}}
server: {{http_listen_address: 127.0.0.1, http_listen_port: {http}, grpc_listen_address: 127.0.0.1, grpc_listen_port: {grpc}, log_level: warn}}
memberlist: {{bind_addr: [127.0.0.1], bind_port: {gossip}, advertise_addr: 127.0.0.1}}
distributor: {{receivers: {{otlp: {{protocols: {{http: {{endpoint: '127.0.0.1:{otlp}'}}}}}}}}}}
backend_scheduler: {{local_work_path: scheduler}}
live_store: {{ring: {{instance_addr: 127.0.0.1}}, wal: {{path: live, {OLD}}}, shutdown_marker_dir: marker,
  flush_check_period: 1s, max_trace_idle: 1s, max_block_duration: 1s}}
block_builder: {{wal: {{path: builder, {OLD}}}}}
storage: {{trace: {{backend: local, local: {{path: blocks}}, wal: {{path: wal, {OLD}}}, blocklist_poll: 2s}}}}
"
    );
    std::fs::create_dir(&dir).unwrap();
    std::fs::write(dir.join("tempo.yaml"), config).unwrap();
    let tempo = Program::start("tempo", Command::new(program).arg("-config.file=tempo.yaml").current_dir(&dir), &dir);
    let [http, otlp] = [http, otlp].map(|port| Http::new(&format!("http://127.0.0.1:{port}")));
    until("Tempo", TIMEOUT, || async { http.try_get("/ready", &[]).await?.success().map(drop) }).await;
    send(&otlp, "old", &[&history.in_tempo[..], &history.in_both].concat()).await;
    finds(&http, history, "{}", history.traces_count()).await;
    send(&otlp, "old", &history.late).await;
    finds(&http, history, &format!("{{ name = {:?} }}", history.late[0].spans[0].name), 1).await;
    (http.base().to_owned(), tempo)
}

async fn finds(http: &Http, history: &History, query: &str, count: usize) {
    let [start, end] =
        [history.midnight_s - DAY_S / 2, history.midnight_s + DAY_S / 2].map(|time_s| time_s.to_string());
    let query = [("q", query), ("limit", "10000"), ("start", &start), ("end", &end)];
    until("the traces in Tempo's blocks", TIMEOUT, || async {
        let found = http.try_json("/api/search", &query).await?["traces"].as_array().map_or(0, Vec::len);
        if found == count { Ok(()) } else { Err(format!("{found} of {count}")) }
    })
    .await;
}
