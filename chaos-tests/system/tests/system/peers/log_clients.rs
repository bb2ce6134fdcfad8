//! Logging libraries that push to Loki: Python's `python-logging-loki` and Node's `winston-loki`.
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::harness::{Cluster, installed, output_of, sdk_python};
use crate::syslog::lines;

const HERE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/peers");
const PACKAGES: [&str; 2] = ["winston@3.17.0", "winston-loki@6.1.3"];

/// The directory with the packages. It is in the target directory and made on first use, which needs npm's registry.
fn node_modules() -> PathBuf {
    let dir = Path::new(env!("CARGO_TARGET_TMPDIR")).join("winston");
    let stamp = dir.join(PACKAGES.join("+"));
    if !stamp.exists() {
        let mut npm = Command::new(installed("npm", "npm"));
        output_of(
            npm.args(["install", "--no-audit", "--no-fund", "--ignore-scripts", "--prefix"]).arg(&dir).args(PACKAGES),
        );
        std::fs::write(stamp, "").expect("the directory can be written to");
    }
    dir.join("node_modules")
}

#[tokio::test]
async fn lines_of_logging_libraries_arrive_with_their_labels_and_levels() {
    let (python, modules) = (sdk_python(), node_modules());
    let cluster = Cluster::start().await;
    let url = &cluster.first().url;
    output_of(Command::new(python).arg(format!("{HERE}/log_clients.py")).arg(format!("{url}/loki/api/v1/push")));
    output_of(
        Command::new(installed("node", "nodejs"))
            .arg(format!("{HERE}/log_clients.js"))
            .arg(url)
            .env("NODE_PATH", modules),
    );
    for client in ["python", "winston-json", "winston-protobuf"] {
        let found = lines(&cluster, &format!("{{client=\"{client}\"}}"), 2).await;
        let labels = |text: &str| found.iter().find(|(line, _)| line.contains(text)).map(|(_, labels)| labels);
        let (warning, error) = labels("stock is low: 3 €").zip(labels("payment failed")).expect("both lines are there");
        let seen = [&warning["detected_level"], &error["detected_level"], &error["order"]];
        assert_eq!(seen, ["warn", "error", "42"], "{client}");
    }
}
