//! The tools of `mcp-grafana` that query the three APIs and parse their answers, and those that it takes from Trine.
use std::io::{BufRead, BufReader, Write};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

use serde_json::{Value, json};

use super::{TENANT, TRACE_ID, start, text};
use crate::harness::{mcp_grafana, mcp_program};
use crate::peers::mcp::calls;
use crate::peers::{items, until_settings};

/// The server, spoken to over its standard input and output.
struct Server(Child);

impl Server {
    /// Starts it. `flags` must leave only the tools that ask `grafana_url`, and no usage reports.
    fn start(program: PathBuf, flags: &[&str], grafana_url: &str) -> Self {
        let mut command = Command::new(program);
        command.arg("--transport=stdio").args(flags);
        command.env_clear().env("GRAFANA_URL", grafana_url).env("GRAFANA_SERVICE_ACCOUNT_TOKEN", "of-the-test");
        let mut server = Self(command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap());
        let client = json!({"name": "test", "version": "1"});
        server.ask("initialize", &json!({"protocolVersion": "2025-06-18", "capabilities": {}, "clientInfo": client}));
        server.send(&json!({"jsonrpc": "2.0", "method": "notifications/initialized"}));
        server
    }

    fn send(&mut self, message: &Value) {
        writeln!(self.0.stdin.as_mut().unwrap(), "{message}").unwrap();
    }

    fn ask(&mut self, method: &str, params: &Value) -> Value {
        self.send(&json!({"jsonrpc": "2.0", "id": 1, "method": method, "params": params}));
        let lines = BufReader::new(self.0.stdout.as_mut().unwrap()).lines();
        let mut messages = lines.map(|line| serde_json::from_str::<Value>(&line.unwrap()).unwrap());
        messages.find(|message| message["id"] == 1).expect("the server answers")
    }

    /// Returns the text of a tool's answer, or its error.
    fn call(&mut self, tool: &str, mut arguments: Value) -> Result<String, String> {
        let kinds = [("prometheus", "metrics"), ("loki", "logs"), ("tempo", "traces")];
        let (_, signal) = kinds.iter().find(|(kind, _)| tool.contains(kind)).unwrap();
        arguments["datasourceUid"] = format!("trine-{signal}-{TENANT}").into();
        let answer = self.ask("tools/call", &json!({"name": tool, "arguments": arguments}));
        if !answer["error"].is_null() || answer["result"]["isError"] == true {
            return Err(answer.to_string());
        }
        Ok(text(&answer["result"]["content"][0]["text"]).to_owned())
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        drop(self.0.kill().and_then(|()| self.0.wait()));
    }
}

#[tokio::test]
async fn the_tools_read_all_three_signals() {
    let (_cluster, grafana) = start().await;
    let flags = ["--usage-stats=disabled", "--enabled-tools=prometheus,loki,tempo"];
    let mut server = Server::start(mcp_grafana(), &flags, &grafana.url);
    let (slow, cart) = (r#"queue_length{queue="slow"}"#, r#"{app="cart"}"#);
    let range = json!({"expr": slow, "queryType": "range", "startTime": "now-5m", "endTime": "now", "stepSeconds": 10});
    let lines = format!("sum(count_over_time({cart}[1h]))");
    let by_route = "{} | count_over_time() by (span.http.route)";
    let cases = [
        ("query_prometheus", json!({"expr": slow, "queryType": "instant", "endTime": "now"}), "\"42\""),
        ("query_prometheus", range, "\"42\""),
        ("query_prometheus_histogram", json!({"metric": "latency", "percentile": 50}), "\"1.5\""),
        ("list_prometheus_metric_metadata", json!({"metric": "queue_length"}), "Orders that wait"),
        ("list_prometheus_metric_names", json!({"regex": "queue.*"}), "queue_length"),
        ("list_prometheus_label_names", json!({}), "\"queue\""),
        ("list_prometheus_label_values", json!({"labelName": "queue"}), r#"["fast","slow"]"#),
        ("query_loki_logs", json!({"logql": format!("{cart} |= `order 7 `")}), "order 7 was paid by card"),
        ("query_loki_logs", json!({"logql": lines, "queryType": "instant"}), "\"value\":50"),
        ("list_loki_label_names", json!({}), "\"app\""),
        ("list_loki_label_values", json!({"labelName": "app"}), r#"["cart"]"#),
        ("query_loki_stats", json!({"logql": cart}), "\"entries\":50"),
        ("query_loki_patterns", json!({"logql": cart}), "was paid by card"),
        ("analyze_loki_labels", json!({"selector": cart}), "\"app\""),
        ("search_tempo_traces", json!({"query": r#"{ span.http.route = "/cart" }"#}), TRACE_ID.trim_start_matches('0')),
        ("query_tempo_metrics", json!({"query": by_route}), "/cart"),
        ("query_tempo_metrics", json!({"query": by_route, "type": "instant"}), "/cart"),
        ("get_tempo_trace", json!({"trace_id": TRACE_ID}), "GET /cart"),
        ("list_tempo_attribute_names", json!({"scope": "span"}), "http.route"),
        ("list_tempo_attribute_values", json!({"name": "resource.service.name"}), "cart"),
    ];
    let mut wrong = Vec::new();
    for (tool, arguments, expected) in cases {
        let answer = server.call(tool, arguments.clone());
        if !answer.as_ref().is_ok_and(|answer| answer.contains(expected)) {
            wrong.push(format!("{tool} {arguments} lacks {expected}: {answer:?}"));
        }
    }
    let diff = server.call("diff_tempo_traces", json!({"base_trace_id": TRACE_ID, "compare_trace_id": TRACE_ID}));
    if !diff.as_ref().is_err_and(|error| error.contains("Trine does not compare traces")) {
        wrong.push(format!("diff_tempo_traces: {diff:?}"));
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[tokio::test]
async fn version_1_4_finds_the_tools_of_trine_behind_a_tempo_data_source() {
    let (cluster, grafana) = start().await;
    until_settings(&cluster).await;
    // This version has no usage reports.
    let mut server = Server::start(mcp_program("mcp-grafana"), &["--enabled-tools=proxied"], &grafana.url);
    let listed = server.ask("tools/list", &json!({}));
    for (tool, arguments, expected) in calls() {
        let tool = format!("tempo_{tool}");
        assert!(items(&listed["result"]["tools"]).iter().any(|found| found["name"] == tool), "{listed}");
        let answer = server.call(&tool, arguments).unwrap();
        assert!(answer.contains(expected), "{tool}: {answer}");
    }
}
