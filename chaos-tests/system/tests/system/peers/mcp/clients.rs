//! The official client in Python, and a fixed script in place of an assistant.
use std::collections::BTreeSet;

use serde_json::{Value, json};
use trine_test_kit::{output_of, until};

use super::{calls, document, send, start};
use crate::harness::mcp_program;
use crate::peers::grafana_clients::{TENANT, fill};
use crate::peers::{SCRIPTS, TIMEOUT, client, items, settled_cluster, text, trine, until_settings};

#[tokio::test]
async fn the_official_client_calls_every_tool_through_three_nodes_in_both_revisions() {
    let cluster = settled_cluster(&["cluster.shards=3"]).await;
    until_settings(&cluster).await;
    fill(&cluster).await;
    let mut python = client(mcp_program("python"));
    python.arg(format!("{SCRIPTS}/mcp/client.py")).arg(TENANT).arg(json!(calls()).to_string());
    let results: Value = serde_json::from_str(&output_of(python.args(cluster.nodes.iter().map(|n| &n.url)))).unwrap();
    for revision in ["2025-11-25", "2026-07-28"] {
        let tools = items(&results[revision]["tools"]);
        let names: BTreeSet<&str> = tools.iter().map(|tool| text(&tool["name"])).collect();
        assert_eq!(names, calls().iter().map(|call| call.0).collect(), "{revision}");
        assert!(tools.iter().all(|tool| tool["annotations"]["readOnlyHint"] == true));
        for (number, (tool, arguments, expected)) in calls().into_iter().enumerate() {
            let answer = &results[revision]["answers"][number];
            let is_right = answer["isError"] == false && text(&answer["content"][0]["text"]).contains(expected);
            assert!(is_right, "{revision} {tool} {arguments}: {answer}");
        }
    }
}

#[tokio::test]
async fn a_script_finds_the_failing_pod_of_the_demo_in_three_calls_and_12_kib() {
    let cluster = start().await;
    let (http, tenant) = (&cluster.http, [("x-scope-orgid", "demo")]);
    output_of(&mut trine(cluster.first(), &["demo", "--once"]));
    until("the alert fires", TIMEOUT, || async {
        let alerts = http.get_with("/api/v1/alerts", &[], &tenant).await.text();
        alerts.contains("firing").then_some(()).ok_or(alerts)
    })
    .await;
    let mut bytes = 0;
    let mut call = async |tool: &str, arguments: Value| {
        let reply = send(http, &tenant, tool, &arguments).await;
        bytes += reply.body.len();
        document(reply)
    };

    let alert = call("alerts", json!({})).await["alerts"][0].take();
    assert!(alert["state"] == "firing" && alert["rule"]["promql"].is_string(), "{alert}");
    // A shorter range may have fewer than the ten failed traces that a finding needs.
    let explained = call("explain", json!({"alert": alert["name"], "labels": alert["labels"], "start": "-10m"})).await;
    let mut labels = items(&explained["findings"]).iter().flat_map(|finding| finding["labels"].as_object().unwrap());
    let pod = labels.find(|(name, _)| name.contains("pod")).map_or("", |(_, pod)| text(pod));
    assert_eq!(pod, "payment-7d9b8c6f54-x7l2m", "{explained}");
    let lines = call("logql", json!({"query": format!("{{k8s_pod_name={pod:?}}} | detected_level=`error`")})).await;
    assert!(lines["entries"][0].to_string().contains(pod), "{lines}");
    println!("{bytes} bytes");
    assert!(bytes <= 12 << 10);
}
