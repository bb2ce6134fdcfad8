//! Debian's Prometheus and its node exporter, as processes of a test.
use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;

use trine_test_kit::{Program, installed};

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
