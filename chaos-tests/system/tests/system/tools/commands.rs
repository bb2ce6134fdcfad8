//! Daily commands against one node: rules, users' text at a terminal and in CSV, plots of spans, exit statuses.
use std::process::Command;

use serde_json::{Value, json};
use trine_test_kit::{Cluster, binary, installed, now_ns, own_address, until_blocking};

use super::demo::{PATIENCE, ends};

const HOSTILE: &str = "=1+2\u{1b}]0;title\u{7}\u{9b}\u{202e}";
const RULES: &str = r#"namespace: team/a
groups:
- name: up & down
  rules: [{alert: Down, expr: up == 0, for: 5m, labels: {v: "1.10"}, annotations: {text: "a\n---\nb\u009b\n"}}]
"#;
const LOG_RULES: &str = r#"groups: [{name: g, rules: [{alert: Loud, expr: 'sum(rate({app="a"}[5m])) > 9'}]}]"#;

/// A shell in the node's directory, whose variables name the node and the tenant.
struct Shell(Cluster);

impl Shell {
    fn command(&self, mut shell: Command, line: &str) -> Command {
        shell.args(["-c", &format!("\"$TRINE\" {line}")]).current_dir(self.0.dir()).env("TRINE", binary());
        shell.envs([
            ("TRINE_URL", self.0.url.trim_start_matches("http://")),
            ("TRINE_TENANT", "ops"),
            ("NO_COLOR", "1"),
        ]);
        shell
    }

    #[track_caller]
    fn run(&self, status: i32, line: &str) -> (String, String) {
        ends(status, &mut self.command(Command::new("sh"), line))
    }

    #[track_caller]
    fn says(&self, status: i32, line: &str, part: &str) {
        let (out, errors) = self.run(status, line);
        assert!(out.contains(part) || errors.contains(part), "{line}: no {part:?} in {out}{errors}");
    }

    fn at_terminal(&self, line: &str) -> String {
        let mut script = self.command(Command::new(installed("script", "bsdutils")), line);
        ends(0, script.args(["--quiet", "--return", "/dev/null"]).envs([("SHELL", "/bin/sh"), ("TERM", "dumb")])).0
    }

    fn write(&self, name: &str, text: &str) {
        std::fs::write(self.0.dir().join(name), text).unwrap();
    }
}

#[tokio::test]
async fn daily_commands_work_with_one_node() {
    let shell = Shell(Cluster::one(&["cluster.shards=1"]).await);
    stored_rules_can_be_loaded_again(&shell);
    text_stays_text(&shell);
    spans_are_plotted(&shell).await;
    lines_are_counted_up_to_now(&shell).await;
    settings_are_looked_up(&shell);
    alerts_are_listed(&shell);
    let limits = shell.at_terminal("admin limits show --tenant ops");
    assert!(limits.contains("5000 (node's bound)") && limits.contains("DESCRIPTION"), "{limits}");
    for (status, line, part) in [
        (0, "status", "1 node  1 shard\n"),
        (0, "version", "trine 0."),
        (0, "drop", "no drop rules"),
        (0, "admin token --json", "[]"),
        (0, "shell-candidates 'trine drop del'", "delete\t"),
        (0, "admin queries", "no query is running"),
        (0, "admin limits show --tenant ops", "\n  logs.max_entries_limit_per_query=5000\n"),
        (0, "import a.om --progress-file progress", "using the tenant ops of TRINE_TENANT"),
        (2, "query promql up --since 3600", "needs a unit"),
        (2, "query promql up --since=3600", "needs a unit"),
        (0, "check cluster", "Alertmanager"),
        (1, "silence add Down --comment test", "Alertmanager"),
        (1, "silence list", "Alertmanager"),
        (1, "admin operations op-7 --pause", "op-7"),
        (1, &format!("status --url {}", own_address()), ": connection refused; use --url"),
        (1, &format!("agent status --address {}", own_address()), ": connection refused\n"),
        (2, "status --url ftp://127.0.0.1", "not supported"),
        (2, "query promql up --since 1h --end 2h", "--end is before --start"),
    ] {
        shell.says(status, line, part);
    }
}

fn stored_rules_can_be_loaded_again(shell: &Shell) {
    shell.write("a.yml", RULES);
    shell.write("logs.yml", LOG_RULES);
    shell.says(0, "check rules a.yml", "1 group, 0 recording rules and 1 alerting rule (PromQL)");
    shell.says(1, "rules load a.yml logs.yml", "--language");
    shell.says(0, "rules get", "no stored rules");
    shell.says(0, "rules load a.yml", "loaded group \"up & down\" of namespace \"team/a\": 1 rule (PromQL)");
    shell.says(0, "rules load logs.yml --language logql", "namespace \"logs\": 1 rule (LogQL)");
    let yaml = |text: &str| serde_saphyr::from_str::<Value>(text).unwrap();
    assert_eq!(yaml(&shell.run(0, "rules get team/a 'up & down' --tenant ops").0), yaml(RULES));
    let all = shell.run(0, "rules get").0;
    shell.write("all.yml", &all);
    shell.run(0, "rules load all.yml --tenant copy");
    assert_eq!(shell.run(0, "rules get --tenant copy").0, all);
    until_blocking("the rule in the list", PATIENCE, || match shell.run(0, "rules list") {
        (out, errors) if out.contains("Down") && errors.contains("Alertmanager") => Ok(()),
        (out, errors) => Err(out + &errors),
    });
    shell.says(2, "rules delete", "<NAMESPACE>");
    shell.says(2, "rules delete logs ''", "not a valid name");
    shell.says(1, "rules delete logs --language promql", "no namespace \"logs\"");
    shell.says(0, "rules delete logs", "deleted namespace \"logs\" (LogQL)");
    shell.run(0, "rules delete team/a 'up & down'");
    shell.says(0, "rules get", "no stored rules");
}

fn text_stays_text(shell: &Shell) {
    let time_s = now_ns() / 1_000_000_000 - 60;
    let line = json!({"time_ns": format!("{time_s}000000007"), "labels": {"service_name": "@a"}, "line": HOSTILE});
    shell.write("lines.json", &format!("{:#}", json!([line])));
    shell.write("a.om", &format!("a{{b=\"{HOSTILE}\"}} -1 {time_s}\n# EOF\n"));
    shell.says(0, "import lines.json a.om --progress-file progress", "1 sample, 0 exemplars, 1 line and");
    let logs = r#"query logql '{service_name="@a"}' --since 5m"#;
    let csv = shell.run(0, &format!("{logs} --format csv")).0;
    assert_eq!(csv, format!("service_name,timestamp,line\n'@a,{time_s}.000000007,'{HOSTILE}\n"));
    let samples = format!("query promql a --time {time_s}");
    shell.says(0, &format!("{samples} --format csv"), &format!("\na,'{HOSTILE},{time_s}.000,-1\n"));
    shell.says(0, &format!("{samples} --format csv --raw"), &format!("\na,{HOSTILE},"));
    let queries = [logs, &samples].map(|query| ["", "--json", "--format csv"].map(|form| format!("{query} {form}")));
    let exports = ["--signal logs", "--match a"].map(|choice| format!("export --since 5m {choice}"));
    for line in queries.iter().flatten().chain(&exports) {
        let shown = shell.at_terminal(line);
        assert!(
            shown.contains("202e") && !shown.contains(['\u{1b}', '\u{7}', '\u{9b}', '\u{202e}']),
            "{line}: {shown:?}"
        );
    }
    let json: Value = serde_json::from_str(&shell.at_terminal(&format!("{samples} --json"))).unwrap();
    assert_eq!(json["data"]["result"][0]["metric"]["b"], HOSTILE);
}

async fn spans_are_plotted(shell: &Shell) {
    let time = (now_ns() - 60_000_000_000).to_string();
    let span = json!({"traceId": "1".repeat(32), "spanId": "1".repeat(16), "name": "=pay",
        "startTimeUnixNano": time, "endTimeUnixNano": time});
    let request = json!({"resourceSpans": [{"scopeSpans": [{"spans": [span]}]}]});
    let headers = [("Content-Type", "application/json"), ("X-Scope-OrgID", "ops")];
    shell.0.http.post("/v1/traces", &headers, request.to_string().into_bytes()).await.json();
    let rate = "query traceql '{} | rate() by (name)' --step 10s --since 5m";
    shell.says(0, &format!("{rate} --format csv"), "0.000,0.1\n");
    let plot = shell.at_terminal(rate);
    assert!(plot.contains("└──") && plot.contains("name=\"=pay\""), "{plot}");
    shell.says(0, "query traceql {} --format csv", ",'=pay\n");
    shell.says(0, "query traceql {} --format csv", "Z,<1 ms,1,");
    shell.says(0, "query traceql {} --format csv --numbers", "Z,0,1,");
    shell.says(0, "query traceql {} --waterfall", ": 1 span,");
    assert_ends_by_now(&shell.run(0, "query traceql '{} | rate()' --step 10m --format csv").0);
}

#[track_caller]
fn assert_ends_by_now(csv: &str) {
    let last_s: f64 = csv.lines().last().and_then(|row| row.split(',').rev().nth(1)?.parse().ok()).expect(csv);
    assert!(last_s <= now_ns() as f64 / 1e9, "{csv}");
}

async fn lines_are_counted_up_to_now(shell: &Shell) {
    let push = json!({"streams": [{"stream": {"app": "new"}, "values": [[now_ns().to_string(), "a line"]]}]});
    let headers = [("Content-Type", "application/json"), ("X-Scope-OrgID", "ops")];
    shell.0.http.post("/loki/api/v1/push", &headers, push.to_string().into_bytes()).await.success().unwrap();
    let count = "query logql 'sum by (app) (count_over_time({app=\"new\"}[1h]))'";
    assert_eq!(shell.run(0, &format!("{count} --time now")).0, "APP  VALUE\nnew      1\n");
    shell.says(0, &format!("{count} --time -5m"), "no series");
    shell.says(2, "query logql '{app=\"new\"}' --time now", "needs a metric query");
    let range = shell.run(0, &format!("{count} --step 10m --format csv")).0;
    assert!(range.starts_with("app,timestamp,value\n") && range.ends_with(",1\n"), "{range}");
    assert_ends_by_now(&range);
    shell.says(
        0,
        "delete logs '{app=\"new\"}' --tenant opps --dry-run",
        "\"opps\" has no data in Trine; check --tenant",
    );
}

fn settings_are_looked_up(shell: &Shell) {
    let out = |line: &str| shell.run(0, &format!("admin settings {line}")).0;
    out("set retention.logs=90d --tenant ops");
    let plain = "TENANT  SETTING         VALUE\n(all)   retention.logs  30d\nops     retention.logs  90d\n";
    assert_eq!(out("retention.logs"), plain);
    for described in [out("retention --describe"), shell.at_terminal("admin settings")] {
        assert!(described.contains("  Max age of log lines"), "{described}");
    }
    assert!(!out("").contains("DESCRIPTION"));
    let lines = ["get retention.logs", "get retention.logs --tenant ops", "get logs.max_line_size"];
    assert_eq!(lines.map(out), ["30d\n", "90d\n", "off\n"]);
    shell.says(0, "admin settings get balance.mode --describe", "Form: off, repair, full\n");
    shell.says(2, "admin settings get retention.lgos", "did you mean \"retention.logs\"?");
    shell.says(2, "admin settings max_line", "logs.max_line_size");
}

fn alerts_are_listed(shell: &Shell) {
    shell.says(0, "alerts", "no firing or pending alerts");
    shell.write("on.yml", "groups: [{name: g, interval: 1s, rules: [{alert: On, expr: vector(5), labels: {a: b}}]}]");
    shell.run(0, "rules add on.yml");
    until_blocking("the alert", PATIENCE, || match shell.run(0, "alerts").0 {
        out if out.contains("\nOn     firing  ") && out.ends_with(" 5  -      a=\"b\"\n") => Ok(()),
        out => Err(out),
    });
    shell.says(0, "alerts --state pending --json", "\"alerts\": []");
    shell.run(0, "rules remove on");
}
