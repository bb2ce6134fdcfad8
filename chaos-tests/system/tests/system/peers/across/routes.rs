//! The routes that take filters, those that refuse them, and the limits of inner queries.
use reqwest::Method;
use serde_json::json;
use trine_test_kit::{Cluster, output_of, until};

use super::{Data, LOGS, METRICS, ROWS, TRACES};
use crate::peers::{TIMEOUT, admin, client, protocol_cluster, request, set, trine, until_settings};

const BY_METRICS: &str = r#"__promql__=`on(pod) m{pod=".*"}`"#;
const BY_LOGS: &str = r#"__logql__=`on(pod) {app="a", pod=".*"}`"#;

pub(super) async fn filled() -> (Cluster, Data) {
    let (cluster, data) = (protocol_cluster(&[]).await, Data::new(1));
    until_settings(&cluster).await;
    data.push_series(&cluster.http).await;
    data.push_lines(&cluster.http, 0..ROWS).await;
    data.push_spans(&cluster.http, 0..ROWS, 1).await;
    (cluster, data)
}

#[tokio::test]
async fn lookups_and_rules_answer_as_with_a_plain_matcher() {
    let (cluster, data) = filled().await;
    let http = &cluster.http;
    let of_logs = "labels label/pod/values series index/stats index/volume index/volume_range patterns detected_labels detected_fields";
    let of_logs = of_logs.split(' ').map(|path| (format!("/loki/api/v1/{path}"), BY_METRICS, "pod=`.*`"));
    let of_metrics =
        ["labels", "label/n/values", "series"].map(|path| (format!("/api/v1/{path}"), BY_LOGS, "pod=`.*`"));
    let of_spans = ["tags", "tag/span.n/values"]
        .map(|path| (format!("/api/v2/search/{path}"), r#".__promql__=`on(user=pod) m{pod=".*"}`"#, ".user=`.*`"));
    for (path, filter, plain) in of_logs.chain(of_metrics).chain(of_spans) {
        let ask = async |tenant, matcher| {
            let mut answer =
                data.ask(http, tenant, &path, &format!("{{{matcher}}}")).await.success().expect(&path).json();
            answer["metrics"].take();
            answer.pointer_mut("/data/stats").map(serde_json::Value::take);
            answer
        };
        let filtered = ask("default", filter).await;
        assert_eq!(filtered, ask("default", plain).await, "{path}");
        assert_ne!(filtered, ask("other", filter).await, "{path}");
    }

    // The inner query of the alert reads a result of the same group, and its outer query another one.
    let group = json!({"name": "a", "interval": "1s", "rules": [
        {"record": "logged", "expr": format!("count by (pod) (last_over_time(m{{{BY_LOGS}}}[1h]))")},
        {"alert": "Found", "expr": "logged{__promql__=`on(pod) logged > 0`}"},
        {"alert": "Lost", "expr": "absent(logged{__promql__=`on(pod) logged < 0`})"},
    ]});
    let file = cluster.dir().join("rules.yml").display().to_string();
    std::fs::write(&file, json!({"groups": [group]}).to_string()).unwrap();
    output_of(client("promtool").args(["check", "rules", &file]));
    output_of(&mut trine(cluster.first(), &["rules", "load", &file]));
    until("both alerts", TIMEOUT, || async {
        let alerts = http.try_json("/api/v1/alerts", &[]).await?;
        let labels = json!([0, 1].map(|n| &alerts["data"]["alerts"][n]["labels"]));
        (labels == json!([{"alertname": "Found", "pod": ".*"}, {"alertname": "Lost"}]))
            .then_some(())
            .ok_or(alerts.to_string())
    })
    .await;
}

#[tokio::test]
async fn a_wrong_or_forbidden_filter_gets_advice() {
    let (cluster, data) = filled().await;
    let http = &cluster.http;
    let refuses = async |tenant: &str, path: &str, query: &str, advice: &str| {
        until(query, TIMEOUT, || async {
            let reply = data.ask(http, tenant, path, query).await;
            ([400, 422].contains(&reply.status) && reply.text().contains(advice)).then_some(()).ok_or(reply.text())
        })
        .await;
    };
    let five: String = (0..5).map(|n| format!("__promql__=`on(pod) m > {n}`,")).collect();
    for (path, query, advice) in [
        (METRICS, "m{__traceql__=`{}`}", "such as on(pod)"),
        (METRICS, "m{__logql__=~`a`}", "takes only = or !="),
        (METRICS, "m{__traceql__=`on(resource.pod) {}`}", "on(outer=inner)"),
        (METRICS, "m{__promql__=`on(a, b) m`}", "takes one key"),
        (METRICS, &format!("m{{{five}}}"), "max 4"),
        (LOGS, "{app=`a`} | __traceql__=`{ .a = }`", "in the query of __traceql__: invalid TraceQL"),
        (LOGS, r#"{app="a"} | __traceql__=`{ .__traceql__ = "{}" }`"#, "in another filter"),
        (LOGS, "{app=`a`} | __promql__=`m`", "such as on(pod)"),
        (TRACES, "{} | by(.__logql__)", "belongs in { }"),
    ] {
        refuses("default", path, query, advice).await;
    }
    let selector = format!("{{{BY_LOGS}}}");
    refuses("a|b", METRICS, &selector, "a query of several tenants").await;
    for path in ["/loki/api/v1/delete", "/api/v1/admin/tsdb/delete_series"] {
        let parameters = [("query", &*selector), ("match[]", &*selector), ("start", &data.start_s.to_string())];
        let text = request(http, Method::POST, path).query(&parameters).send().await.unwrap().text().await.unwrap();
        assert!(text.contains("not allowed in a deletion"), "{text}");
    }
    let tail = trine(cluster.first(), &["tail", &selector]).output().unwrap();
    assert!(String::from_utf8_lossy(&tail.stderr).contains("not allowed in a tail"), "{tail:?}");
    let retention = format!("logs.retention_stream=[{{selector: '{selector}', period: forever}}]");
    let refused = trine(cluster.first(), &["admin", "settings", "set", &retention]).output().unwrap();
    assert!(String::from_utf8_lossy(&refused.stderr).contains("not allowed in a rule of retention"), "{refused:?}");

    set(&cluster, "default", json!({"logs.required_labels": "team", "traces.max_search_duration": "1m"})).await;
    refuses("default", METRICS, &selector, "missing required matchers [team]").await;
    refuses("default", LOGS, "{team=`a`} | __traceql__=`{}`", "exceeds the limit of 1m").await;
    set(&cluster, "few", json!({"logs.minimum_labels_number": "2", "traces.max_metrics_duration": "2m"})).await;
    refuses("few", LOGS, &format!("{{app=`a`, {BY_METRICS}}}"), "(1 of 2)").await;
    let by_span_metrics = "m{__traceql__=`on(n) {} | rate() by (.n)`}";
    refuses("few", METRICS, by_span_metrics, "exceeds the limit of 2m").await;
    assert_eq!(data.rows(http, METRICS, by_span_metrics).await.len() as u64, ROWS);
}

#[tokio::test]
async fn reserved_names_are_plain_labels_while_filters_are_off() {
    let (cluster, data) = filled().await;
    let http = &cluster.http;
    let run = |words: &[&str]| output_of(&mut trine(cluster.first(), words));
    let answer =
        async |tenant, path, query: &str| data.ask(http, tenant, path, query).await.success().map(|reply| reply.text());
    admin(http, "", Method::PATCH, "/admin/v1/settings", json!({"settings": {"query.across_signals": "false"}})).await;
    until("the setting", TIMEOUT, || answer("default", METRICS, "m{__logql__=`x`}")).await;
    let file = cluster.dir().join("input");
    for name in ["__promql__", "__logql__", "__traceql__"] {
        let time_s = data.start_s + 60;
        std::fs::write(&file, format!("p{{n=\"1\",{name}=\"x\"}} 1 {time_s}\np{{n=\"2\"}} 1 {time_s}\n# EOF\n"))
            .unwrap();
        run(&["import", file.to_str().unwrap()]);
        for op in ["=", "=~"] {
            assert_eq!(data.rows(http, METRICS, &format!("p{{{name}{op}`x`}}")).await, [1].into());
        }
        for (tenant, path, query, part) in [
            ("default|b", METRICS, "p{NAME=`x`}", name),
            ("default", "/api/v1/series", "p{NAME=`x`}", name),
            ("default", METRICS, "absent(p{NAME=`y`})", name),
            ("default", METRICS, "info(p, {NAME=``})", name),
            ("default", LOGS, "{app=`a`, NAME!=`x`} | label_format NAME=`7` | NAME > 5", name),
            ("default", LOGS, "absent_over_time({NAME=`x`}[1m])", name),
            ("default", TRACES, "{ .NAME = `x` || true } | select(.NAME)", "traceID"),
        ] {
            let text = answer(tenant, path, &query.replace("NAME", name)).await.expect(query);
            assert!(text.contains(part), "{query}: {text}");
        }
        std::fs::write(&file, format!("groups: [{{name: g, rules: [{{record: r, expr: 'p{{{name}=`x`}}'}}]}}]"))
            .unwrap();
        run(&["rules", "load", file.to_str().unwrap()]);
        run(&["rules", "backfill", file.to_str().unwrap(), "--start=-5m", "--dry-run"]);
        std::fs::write(&file, std::fs::read_to_string(&file).unwrap().replace("record", "alert")).unwrap();
        run(&["rules", "backtest", file.to_str().unwrap(), "--start=-5m"]);
        // Each rule has its own tenant. Replacing one shortens a retention, which waits and holds up the next change.
        let retention = format!("[{{selector: '{{{name}=`x`}}', period: forever}}]");
        set(&cluster, name.trim_matches('_'), json!({"logs.retention_stream": retention})).await;
        run(&["delete", "logs", &format!("{{{name}=`x`}}"), "--dry-run"]);
    }
}
