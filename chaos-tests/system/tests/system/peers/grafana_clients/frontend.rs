//! Lists of metrics and labels, variables and searches, as the package `@grafana/prometheus` asks for them and reads them.
//!
//! The package is under the AGPL. Its bundle exists only in the test's own folder.
use serde_json::{Value, json};
use trine_test_kit::{installed, output_of};

use super::{TENANT, start};
use crate::harness::grafana_modules;
use crate::peers::{SCRIPTS, client};

#[tokio::test]
async fn lists_and_variables_are_the_same_by_each_api() {
    let (cluster, grafana) = start().await;
    let node = || client(installed("node", "nodejs"));
    let bundle = cluster.dir().join("frontend.cjs");
    output_of(
        node().arg(format!("{SCRIPTS}/grafana_clients/bundle.js")).arg(&bundle).env("NODE_PATH", grafana_modules()),
    );
    for api in ["labels", "series", "search"] {
        let asked_before = grafana.requests().len();
        let uid = format!("trine-metrics-{TENANT}");
        let read: Value =
            serde_json::from_str(&output_of(node().arg(&bundle).args([&*grafana.url, &uid, api]))).unwrap();
        let path = format!("/api/v1/{api}");
        assert!(grafana.requests()[asked_before..].iter().any(|request| request.path.contains(&path)), "{api}");
        let expected = json!({
            "exemplars": true,
            "metrics": ["latency_bucket", "latency_count", "latency_sum", "queue_length"],
            "histograms": ["latency_bucket"],
            "help": "Orders that wait",
            "label_names(queue_length)": ["job", "queue"],
            "label_values(queue)": ["fast", "slow"],
            "label_values(latency_bucket, le)": ["+Inf", "1", "2"],
            "metrics(queue.*)": ["queue_length"],
            "query_result(scalar(sum(queue_length)))": ["45"],
            "queue_length{queue=\"slow\"}": ["queue_length{job=\"cart\",queue=\"slow\"}"],
            "search": (api == "search").then_some(["queue_length"]),
        });
        assert_eq!(read, expected, "{api}");
    }
}
