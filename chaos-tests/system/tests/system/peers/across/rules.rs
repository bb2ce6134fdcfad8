//! Filters in rules that are checked, stored and backtested.
use serde_json::{Value, json};

use super::routes::filled;
use crate::peers::{items, protocol_cluster, trine};

#[tokio::test]
async fn a_wrong_filter_fails_when_its_rule_is_checked_or_stored() {
    let cluster = protocol_cluster(&[]).await;
    let file = cluster.dir().join("rules.yml").display().to_string();
    let five: String = (0..5).map(|n| format!("__promql__=`on(pod) m > {n}`,")).collect();
    for (expr, advice) in [
        ("m{__logql__=~`a`}", "takes only = or !="),
        ("m{__traceql__=`{}`}", "such as on(pod)"),
        (&format!("m{{{five}}}"), "max 4"),
        ("m{__promql__=`on(pod) m[1m]`}", "write an instant vector"),
        ("m{__promql__=`on(pod) m{__promql__='on(pod) m'}`}", "in another filter"),
        (r#"m{__logql__=`on(pod) {app="a"} |~ "("`}"#, "in the query of __logql__"),
        ("rate({app=`a`} | __promql__=`m` [1m])", "such as on(pod)"),
        ("rate({app=`a`} | unwrap k | __traceql__=`{ status = 1 }` [1m])", "in the query of __traceql__"),
    ] {
        let group = json!({"name": "a", "rules": [{"alert": "A", "expr": expr}]});
        let path = if expr.starts_with('m') { "/prometheus/config/v1/rules/a" } else { "/loki/api/v1/rules/a" };
        let reply = cluster.http.post(path, &[], group.to_string().into()).await;
        assert!(reply.status == 400 && reply.text().contains(advice), "{expr}: {}", reply.text());
        std::fs::write(&file, json!({"groups": [group]}).to_string()).unwrap();
        let checked = trine(cluster.first(), &["check", "rules", &file]).output().unwrap();
        assert!(!checked.status.success() && format!("{checked:?}").contains(advice), "{expr}: {checked:?}");
    }
}

/// Each inner query finds row 100 during one minute. One set for all evaluations would let its alert fire for longer.
#[tokio::test]
async fn each_evaluation_of_a_backtest_has_its_own_set() {
    let (cluster, data) = filled().await;
    let start_ms = data.start_s * 1000;
    let row_ms = start_ms + 160_000;
    let filters = [
        r#"__promql__=`on(k=n) count_over_time(m{n="100"}[15s])`"#,
        r#"__logql__=`on(k=n) {app="a"} | n="100"`"#,
        r#"__traceql__=`on(k=n) { .n = "100" }`"#,
    ];
    let outer = [
        ("promql", "last_over_time(always{$}[1m])"),
        ("logql", "sum(count_over_time({app=`a`} | label_format k=`100` | $ [1m]))"),
    ];
    for ((language, expr), filter) in outer.into_iter().flat_map(|outer| filters.map(|filter| (outer, filter))) {
        let file = json!({"groups": [{"name": "a", "interval": "1m", "rules": [
            {"record": "always", "expr": "vector(1)", "labels": {"k": "100"}},
            {"alert": "A", "expr": expr.replace('$', filter)},
        ]}]});
        let end_ms = start_ms + 600_000;
        let path = format!("/trine/v1/backtest?language={language}&start_unix_ms={start_ms}&end_unix_ms={end_ms}");
        let events = cluster.http.post(&path, &[], file.to_string().into()).await.success().unwrap().text();
        let last: Value = serde_json::from_str(events.lines().last().unwrap()).unwrap();
        let rule = &last["report"]["groups"][0]["rules"][1];
        assert_eq!((rule["failures"].as_u64(), items(&rule["episodes"]).len()), (Some(0), 1), "{file}: {last}");
        let [fired_ms, ended_ms] = ["fired_ms", "ended_ms"].map(|key| rule["episodes"][0][key].as_i64().unwrap());
        assert!((row_ms..row_ms + 60_000).contains(&fired_ms) && ended_ms == fired_ms + 60_000, "{file}: {last}");
    }
}
