//! Logging libraries that push to Loki: Python's `python-logging-loki` and Node's `winston-loki`.

use trine_test_kit::{installed, output_of};

use super::syslog::lines;
use super::{SCRIPTS, client, protocol_cluster};
use crate::harness::{node_modules, sdk_python};

#[tokio::test]
async fn lines_of_logging_libraries_arrive_with_their_labels_and_levels() {
    let (python, modules) = (sdk_python(), node_modules());
    let cluster = protocol_cluster(&[]).await;
    let url = &cluster.url;
    output_of(client(python).arg(format!("{SCRIPTS}/log_clients.py")).arg(format!("{url}/loki/api/v1/push")));
    output_of(
        client(installed("node", "nodejs")).arg(format!("{SCRIPTS}/log_clients.js")).arg(url).env("NODE_PATH", modules),
    );
    for library in ["python", "winston-json", "winston-protobuf"] {
        let found = lines(&cluster, &format!("{{client=\"{library}\"}}"), 2).await;
        let labels = |text: &str| found.iter().find(|(line, _)| line.contains(text)).map(|(_, labels)| labels);
        let (warning, error) = labels("stock is low: 3 €").zip(labels("payment failed")).expect("both lines are there");
        let seen = [&warning["detected_level"], &error["detected_level"], &error["order"]];
        assert_eq!(seen, ["warn", "error", "42"], "{library}");
    }
}
