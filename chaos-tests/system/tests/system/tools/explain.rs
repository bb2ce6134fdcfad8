//! `trine explain` on a node with the demo, and on nodes that cannot answer in full.
use std::collections::BTreeSet;
use std::process::Command;

use serde_json::{Value as Json, json};
use trine_protocol::explain::{Explanation, Probe, Unfinished};
use trine_test_kit::mock::{Mock, reply};
use trine_test_kit::{Cluster, binary, until};

use super::demo::{PATIENCE, data, ends, trine};

const RULES: &str = "name: memory\nrules:\n  - alert: Memory\n    expr: container_memory_working_set_bytes > 2e8\n";

#[tokio::test]
async fn each_subject_leads_to_the_leaking_pod_of_the_demo() {
    let node = Cluster::one(&["cluster.shards=2"]).await;
    let (planted, _) = ends(0, &mut trine(&node, &["demo", "--once", "--incident", "leak", "--seed", "2"]));
    let pod = planted.split('"').nth(1).unwrap();
    let times: Vec<&str> = planted.split_whitespace().skip_while(|word| *word != "--start").take(4).collect();
    let explain =
        |status, more: &[&str]| ends(status, trine(&node, &["explain", "--tenant", "demo"]).args(&times).args(more));
    let headers = [("X-Scope-OrgID", "demo"), ("Content-Type", "application/yaml")];
    let stored = node.http.post("/prometheus/config/v1/rules/shop", &headers, RULES.as_bytes().to_vec()).await;
    assert_eq!(stored.status, 202, "{}", stored.text());

    let (text, _) = explain(0, &["--service", "frontend", "--counts"]);
    assert!(text.contains(pod) && text.contains("─━") && !text.contains('\u{1b}'), "{text}");
    pasted_commands_print_their_counts(&text);
    for (flag, query) in [
        ("--promql", "sum(container_memory_working_set_bytes)"),
        ("--logql", "{service_name=~\".+\"}"),
        ("--traceql", "{ status = error }"),
    ] {
        let (text, _) = explain(0, &[flag, query, "--plots", "0"]);
        assert!(text.contains(pod) && !text.contains('━'), "{flag}: {text}");
    }
    until("the rule runs", PATIENCE, || async {
        let rules = data(&node, "demo", "/api/v1/rules", &[]).await;
        if rules["groups"][0]["rules"][0]["name"] == "Memory" { Ok(()) } else { Err(rules.to_string()) }
    })
    .await;
    let (json, _) = explain(0, &["--alert", "Memory", "--label", &format!("pod={pod}"), "--json"]);
    assert!(serde_json::from_str::<Json>(&json).unwrap()["findings"].to_string().contains(pod), "{json}");

    let (_, advice) = explain(1, &["--service", "paymnet"]);
    assert!(
        advice.contains("has no data") && advice.contains(", payment") && advice.contains("data: demo"),
        "{advice}"
    );
    assert!(explain(1, &["--promql", "sum("]).1.contains("parse error"));
    assert!(explain(1, &["--alert", "Unknown"]).1.contains("Unknown"));
}

/// Runs the command below each count in a shell.
fn pasted_commands_print_their_counts(text: &str) {
    let lines: Vec<&str> = text.lines().collect();
    let mut languages = BTreeSet::new();
    for pair in lines.windows(2) {
        let Some(arguments) = pair[1].strip_prefix("            trine query ") else { continue };
        let script = format!("\"$0\" query {arguments}");
        let (printed, _) = ends(0, Command::new("sh").args(["-c", &script]).arg(binary()));
        let number = |text: &str| text.split_whitespace().last().map_or(0.0, |word| word.parse::<f64>().unwrap());
        assert!((number(&printed) - number(pair[0])).abs() <= 1e-9 * number(pair[0]).abs(), "{pair:?}: {printed}");
        languages.extend(arguments.split(' ').next());
    }
    assert_eq!(Vec::from_iter(languages), ["logql", "promql", "traceql"], "{text}");
}

#[test]
fn an_incomplete_answer_never_passes_for_a_quiet_one() {
    let explain = |shards: &'static str, unfinished| {
        let mut body = json!(Explanation { unfinished, ..Explanation::default() });
        body["signals"] = json!(["logs"]);
        let node = Mock::start(move |_| reply(200, &[("x-trine-completeness", shards)], body.to_string()));
        ends(0, Command::new(binary()).args(["explain", "--service", "a", "--url", &node.url]))
    };
    let (text, warnings) = explain("2/2", Vec::new());
    assert!(text.ends_with("\nnothing stands out\n") && warnings.is_empty(), "{text}{warnings}");
    let late = Unfinished { probe: Probe::Fields, reason: "out of time".to_owned() };
    for (shards, unfinished, warning) in
        [("1/2", Vec::new(), "only 1/2 shards"), ("2/2", vec![late], "`fields` did not finish: out of time")]
    {
        let (text, warnings) = explain(shards, unfinished);
        assert!(text.contains("incomplete") && warnings.contains(warning), "{text}{warnings}");
    }
}
