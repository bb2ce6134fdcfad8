//! A Tempo on loopback that reports to nobody.
use std::path::Path;
use std::process::Command;

use trine_test_kit::{Http, Program, localhost_ports};

/// Searches find spans by their own times, however old they are when they arrive.
const OLD: &str = "ingestion_time_range_slack: 24h";

/// A running Tempo.
#[derive(Debug)]
pub(crate) struct Tempo {
    /// The query API.
    pub(crate) http: Http,
    /// OTLP over HTTP.
    pub(crate) otlp: Http,
    _program: Program,
}

impl Tempo {
    /// Starts `program` with its files in `dir`.
    pub(crate) fn start(program: &str, dir: &Path) -> Self {
        let [http, grpc, gossip, otlp] = localhost_ports();
        let dir = dir.join("tempo");
        std::fs::create_dir_all(&dir).expect("the directory can be made");
        let config = dir.join("tempo.yaml");
        let data = dir.display();
        let text = format!(
            "usage_report: {{reporting_enabled: false}}\n\
             server: {{http_listen_address: 127.0.0.1, http_listen_port: {http}, grpc_listen_address: 127.0.0.1, grpc_listen_port: {grpc}, log_level: warn}}\n\
             query_frontend: {{search: {{query_backend_after: 24h}}, metrics: {{query_backend_after: 24h}}}}\n\
             overrides: {{defaults: {{read: {{metrics_spanonly_fetch: false}}}}}}\n\
             memberlist: {{bind_addr: [127.0.0.1], bind_port: {gossip}, advertise_addr: 127.0.0.1}}\n\
             distributor: {{receivers: {{otlp: {{protocols: {{http: {{endpoint: \"127.0.0.1:{otlp}\"}}}}}}}}}}\n\
             live_store: {{complete_block_timeout: 25h, wal: {{path: {data}/live, {OLD}}}, shutdown_marker_dir: {data}/marker}}\n\
             block_builder: {{wal: {{path: {data}/builder, {OLD}}}}}\n\
             storage: {{trace: {{backend: local, local: {{path: {data}/blocks}}, wal: {{path: {data}/wal, {OLD}}}}}}}\n"
        );
        std::fs::write(&config, text).expect("the configuration can be written");
        let mut command = Command::new(program);
        command.arg(format!("-config.file={}", config.display())).current_dir(&dir);
        let program = Program::start("tempo", &mut command, &dir);
        let at = |port: u16| Http::new(&format!("http://127.0.0.1:{port}"));
        Self { http: at(http), otlp: at(otlp), _program: program }
    }
}
