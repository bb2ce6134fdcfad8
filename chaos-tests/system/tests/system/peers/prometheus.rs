//! Debian's Prometheus, its node exporter and Alertmanager, as processes of a test.
use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;

use trine_test_kit::{Mock, Program, installed};

/// Starts Prometheus with a configuration file and further flags. Its data and its log are in `dir`.
pub(super) fn start(file: &Path, address: SocketAddr, dir: &Path, flags: &[&str]) -> Program {
    let mut command = Command::new(installed("prometheus", "prometheus"));
    command
        .arg(format!("--config.file={}", file.display()))
        .arg(format!("--storage.tsdb.path={}", dir.join("prometheus-data").display()))
        .arg(format!("--web.listen-address={address}"))
        .arg("--scrape.discovery-reload-interval=100ms")
        .args(flags);
    Program::start("prometheus", &mut command, dir)
}

/// Starts the node exporter with further flags.
pub(super) fn start_exporter(address: SocketAddr, dir: &Path, flags: &[String]) -> Program {
    let mut command = Command::new(installed("prometheus-node-exporter", "prometheus-node-exporter"));
    command.arg(format!("--web.listen-address={address}")).args(flags);
    Program::start("node-exporter", &mut command, dir)
}

/// Starts Debian's Alertmanager. Each alert is a group of its own, and no notification is repeated.
pub(super) fn start_alertmanager(address: SocketAddr, webhook: &Mock, dir: &Path) -> Program {
    let config = format!(
        "route: {{receiver: webhook, group_by: ['...'], group_wait: 0s, group_interval: 1s, repeat_interval: 24h}}
receivers: [{{name: webhook, webhook_configs: [{{url: 'http://{}/', send_resolved: true}}]}}]
",
        webhook.address
    );
    let file = dir.join("alertmanager.yml");
    std::fs::write(&file, config).expect("the configuration can be written");
    let mut command = Command::new(installed("prometheus-alertmanager", "prometheus-alertmanager"));
    command
        .arg(format!("--config.file={}", file.display()))
        .arg(format!("--storage.path={}", dir.join("alertmanager-data").display()))
        .arg(format!("--web.listen-address={address}"))
        // Without this argument, Alertmanager listens for others of its kind on all addresses.
        .arg("--cluster.listen-address=");
    Program::start("alertmanager", &mut command, dir)
}
