//! A real Loki with default settings and deletion, which the test starts and ends.
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use trine_test_kit::{Http, Program, localhost_ports, until};

/// Names the program. Without it, the recorded sample is replayed.
pub(crate) const PROGRAM: &str = "TRINE_LOKI";
/// Loki counts itself ready some 15 s after its ingester is.
pub(crate) const PATIENCE: Duration = Duration::from_secs(120);

/// Starts the Loki at `program` on loopback, with its files in `dir`, and waits until it is ready.
///
/// It reports to no one: `analytics.reporting_enabled` is off.
pub(crate) async fn start(program: &str, dir: &Path) -> (Http, Program) {
    start_with(program, dir, "").await
}

/// The same with `further` sections in its configuration.
pub(crate) async fn start_with(program: &str, dir: &Path, further: &str) -> (Http, Program) {
    let ports: [u16; 2] = localhost_ports();
    let files = dir.join("loki");
    std::fs::create_dir(&files).expect("a new directory can be made");
    let settings = format!(
        "auth_enabled: false
analytics: {{reporting_enabled: false}}
server:
  http_listen_address: 127.0.0.1
  http_listen_port: {}
  grpc_listen_address: 127.0.0.1
  grpc_listen_port: {}
  log_level: warn
common:
  instance_addr: 127.0.0.1
  path_prefix: {files}
  replication_factor: 1
  ring: {{kvstore: {{store: inmemory}}}}
  storage: {{filesystem: {{chunks_directory: {files}/chunks, rules_directory: {files}/rules}}}}
compactor: {{retention_enabled: true, delete_request_store: filesystem}}
schema_config:
  configs:
    - {{from: 2020-10-24, store: tsdb, object_store: filesystem, schema: v13, index: {{prefix: index_, period: 24h}}}}
{further}
",
        ports[0],
        ports[1],
        files = files.display()
    );
    let config = files.join("loki.yaml");
    std::fs::write(&config, settings).expect("a file can be written");
    let mut command = Command::new(program);
    // Its store of delete requests makes a directory where it runs.
    command.current_dir(&files).arg(format!("-config.file={}", config.display()));
    let process = Program::start("loki", &mut command, dir);
    let http = Http::new(&format!("http://127.0.0.1:{}", ports[0]));
    until("Loki", PATIENCE, || async { http.try_get("/ready", &[]).await?.success().map(drop) }).await;
    (http, process)
}
