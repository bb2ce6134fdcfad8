//! A newcomer's tools on one node with the demo: `trine demo`, `query traceql`, completions and `trine grafana`.
use std::process::{Command, Output};
use std::time::Duration;

use serde_json::{Value as Json, json};
use trine_test_kit::{Cluster, binary, until};

use super::{grafana, shell, text};

pub(crate) const PATIENCE: Duration = Duration::from_secs(60);

/// The program, with the node as its cluster.
pub(crate) fn trine(node: &Cluster, arguments: &[&str]) -> Command {
    let mut command = Command::new(binary());
    command.args(arguments).env("TRINE_URL", &node.url).env_remove("GRAFANA_TOKEN").env_remove("TRINE_TOKEN");
    command
}

/// Standard output and standard error of a command that must end with `status`.
#[track_caller]
pub(crate) fn ends(status: i32, command: &mut Command) -> (String, String) {
    let Output { status: ended, stdout, stderr } = command.output().unwrap();
    assert_eq!(ended.code(), Some(status), "{command:?}: {}", text(&stderr));
    (text(&stdout), text(&stderr))
}

/// The `data` of an answer for a tenant.
pub(crate) async fn data(node: &Cluster, tenant: &str, path: &str, query: &[(&str, &str)]) -> Json {
    node.http.get_with(path, query, &[("X-Scope-OrgID", tenant)]).await.json()["data"].take()
}

#[tokio::test]
async fn the_demo_feeds_the_terminal_and_grafana() {
    let node = Cluster::one(&["cluster.shards=2", "telemetry.ingest_own=true", "telemetry.interval_s=1"]).await;
    ends(0, &mut trine(&node, &["admin", "settings", "set", "metrics_generator.collection_interval=2s"]));
    ends(0, &mut trine(&node, &["demo", "--once"]));
    let metadata = data(&node, "demo", "/api/v1/metadata", &[]).await;
    assert_eq!(metadata["http_server_request_duration_seconds"][0]["type"], "histogram", "{metadata}");
    a_failed_trace_is_listed_and_drawn(&node);
    the_incident_shows_in_alerts_and_the_service_graph(&node).await;
    grafana::deploy_is_the_output_for_the_demo(&node).await;
    grafana::each_panel_has_data(&node).await;
    grafana::pods::links_are_found_beside_promtail(&node).await;
    grafana::config_maps_have_the_labels_of_the_sidecar(&node);
    grafana::the_api_takes_everything_twice_or_names_a_permission(&node);
    shell::bash_completes_names_of_the_cluster_as_text(&node).await;
    a_second_run_continues_the_history(&node).await;
    grafana::tokens_are_references(&node).await;
}

fn a_failed_trace_is_listed_and_drawn(node: &Cluster) {
    let traceql =
        |status, more: &[&str]| ends(status, trine(node, &["query", "traceql", "--tenant", "demo"]).args(more));
    let (list, _) = traceql(0, &["{ status = error }", "--start", "-2m", "--limit", "2", "--waterfall"]);
    let rows: Vec<&str> = list.lines().take_while(|line| !line.is_empty()).collect();
    assert!(rows.len() == 3 && rows[1].ends_with("frontend  POST /checkout"), "{list}");
    let (drawn, _) = traceql(0, &[&rows[1][..32]]);
    assert!(list.ends_with(&drawn) && drawn.contains("\n    payment: POST /charges "), "{list}");
    assert!(drawn.contains("! failed: card authorization timed out"), "{drawn}");
    assert!(traceql(0, &["{ name = \"none\" }"]).1.contains("no traces match"));
    assert!(traceql(1, &["abc"]).1.contains("no trace has the id abc"));
    assert!(traceql(1, &["{ status = "]).1.contains("400"));
}

async fn the_incident_shows_in_alerts_and_the_service_graph(node: &Cluster) {
    let failed = "sum by (server) (increase(traces_service_graph_request_failed_total{client=\"checkout\"}[5m])) > 0";
    let edges = data(node, "demo", "/api/v1/query", &[("query", failed)]).await;
    assert_eq!(edges["result"][0]["metric"], json!({"server": "payment"}), "{edges}");
    until("the alert fires", PATIENCE, || async {
        let alerts = data(node, "demo", "/api/v1/alerts", &[]).await;
        let alert = &alerts["alerts"][0];
        let fires = alert["labels"]["alertname"] == "PaymentsFail" && alert["state"] == "firing";
        if fires { Ok(()) } else { Err(alerts.to_string()) }
    })
    .await;
}

async fn a_second_run_continues_the_history(node: &Cluster) {
    let lines = || async {
        let query = "sum(count_over_time({service_name=~\".+\"}[1h]))";
        let answer = data(node, "demo", "/loki/api/v1/query", &[("query", query)]).await;
        answer["result"][0]["value"][1].as_str().unwrap().parse::<u32>().unwrap()
    };
    let first = lines().await;
    ends(0, &mut trine(node, &["demo", "--once"]));
    let second = lines().await;
    assert!(first > 4000 && (first..first * 5 / 4).contains(&second), "{first} lines, then {second}");
}
