//! Differences that equal answers hide: in the menus of variables, and behind queries that are empty or have a fallback.
use serde_json::{Value, json};
use trine_protocol::remote_write::TimeSeries;
use trine_test_kit::{Cluster, now_ms};

use super::data::{Data, RANGE_MS, Span, counter, labels, lines};
use super::stack::{Metrics, causes, queries};
use crate::switching::source::{assert_has, run, trine};

/// A file for `--dashboards`, with the variable `h`.
fn dashboard(plugin: &str, variable: &str, regex: &str, target: Value) -> String {
    let datasource = json!({"type": plugin});
    let variable = json!({"name": "h", "type": "query", "datasource": datasource, "query": variable, "regex": regex});
    json!({"title": "Shop", "panels": [{"datasource": datasource, "targets": [target]}], "templating": {"list": [variable]}})
        .to_string()
}

/// The series of the old system. The host `gone` has ended before the range.
fn series(start_ms: i64) -> Vec<TimeSeries> {
    let of = |name, host, start_ms| counter(&labels(&[("__name__", name), ("host", host)]), start_ms, 1.0);
    let live = [("req", "a"), ("req", "b"), ("req", "kube-c"), ("disk_free", "a")];
    live.map(|(name, host)| of(name, host, start_ms))
        .into_iter()
        .chain([of("req", "gone", start_ms - 5 * RANGE_MS)])
        .collect()
}

async fn write(metrics: &Metrics, tenant: &str, change: impl Fn(&mut Vec<TimeSeries>)) {
    let mut series = series(metrics.start_ms);
    series.pop();
    change(&mut series);
    Data { series, ..Data::default() }.write_series(&metrics.cluster.http, tenant).await;
}

#[tokio::test]
async fn menus_and_the_data_behind_answers_are_compared() {
    let metrics = Metrics::start().await;
    Data { series: series(metrics.start_ms), ..Data::default() }.write_series(&metrics.old, "").await;
    write(&metrics, "whole", |_| {}).await;
    write(&metrics, "one-host", |series| drop(series.drain(1..3))).await;
    write(&metrics, "no-kube", |series| drop(series.remove(2))).await;
    write(&metrics, "no-disk", |series| series.truncate(3)).await;
    write(&metrics, "off", |series| series[3].samples.iter_mut().for_each(|sample| sample.value *= 0.97)).await;
    write(&metrics, "late", |series| series.iter_mut().for_each(|series| drop(series.samples.drain(..25)))).await;
    check_menus(&metrics).await;
    check_alerts(&metrics).await;
    check_fallbacks(&metrics).await;
}

async fn check_menus(metrics: &Metrics) {
    let save = |plugin: &str, variable: &str, regex: &str| {
        metrics.save("a.json", &dashboard(plugin, variable, regex, json!({"expr": "req{host=\"$h\"}"})));
    };
    save("prometheus", "label_values(req, host)", "/^(?!gone)/");
    let table = metrics.compare("--dashboards a.json --tenant one-host", 1).await;
    println!("{table}");
    assert_has(
        &table,
        &["Shop > variable $h", "Trine has 1 of 3 values", "fewer series of `req`", "--var h=a removes"],
    );
    assert_has(&metrics.compare("--dashboards a.json --tenant one-host --var h=a", 0).await, &["1 equal"]);
    assert_has(&metrics.compare("--dashboards a.json --tenant one-host --var h=b", 1).await, &["0 of 1 value"]);

    save("victoriametrics-metrics-datasource", "label_values(req, host)", "/^(?!kube-|gone).*/");
    let table = metrics.compare("--dashboards a.json --tenant no-kube", 0).await;
    assert_has(&table, &["1 variable has the same values", "1 equal", "0 skipped"]);

    save("prometheus", "label_values(req, host)", "");
    assert_has(&metrics.compare("--dashboards a.json --tenant whole", 0).await, &["before or after the range"]);

    save("prometheus", "query_result(sum by (host) (req))", r#"/host="([^"]+)/"#);
    metrics.compare("--dashboards a.json --tenant whole", 0).await;
    assert_has(&metrics.compare("--dashboards a.json --tenant no-kube", 1).await, &["Trine has 2 of 3 values"]);
}

async fn check_alerts(metrics: &Metrics) {
    let rules = "[{record: 'req:sum', expr: sum(req)}, {alert: DiskFull, expr: disk_free < 0.1}]";
    metrics.save("a.yml", &format!("groups: [{{name: host, rules: {rules}}}]"));
    let table = metrics.compare("--rules a.yml --tenant whole", 0).await;
    println!("{table}");
    assert_has(&table, &["1 equal, 1 empty"]);
    let table = metrics.compare("--rules a.yml --tenant no-disk", 1).await;
    println!("{table}");
    assert!(table.starts_with("Trine lacks the metric `disk_free`"), "{table}");
    assert_has(&table, &["this alert can never fire in Trine", "1 equal", "1 different,"]);

    // Each flag that a report names must remove its difference.
    for (tenant, start) in [("off", "Numbers differ --tolerance 5%"), ("late", "Trine's data begins later --start ")] {
        let flags = format!("--rules a.yml --tenant {tenant}");
        let found = causes(&metrics.compare(&format!("{flags} --json"), 1).await);
        assert!(found[0].starts_with(start), "{found:?}");
        metrics.compare(&format!("{flags} --{}", found[0].split_once(" --").unwrap().1), 0).await;
    }

    // The data behind a healthy alert is proof enough.
    metrics.save("a.txt", "disk_free < 0.1");
    assert_has(
        &metrics.compare("--queries a.txt --tenant whole --json", 0).await,
        &["the data of its selectors agrees"],
    );
}

async fn check_fallbacks(metrics: &Metrics) {
    metrics.save("a.txt", "sum(x) or vector(0)\nabsent(x)\nvector(1)");
    assert_has(&metrics.compare("--queries a.txt --tenant misspelt", 1).await, &["3 empty", "no query found data"]);

    let hiding =
        ["req or disk_free", "req unless disk_free < 0", "req or max_over_time(rate(disk_free[1m])[2m:1m] offset 1m)"];
    metrics.save("a.txt", &hiding.join("\n"));
    assert_has(&metrics.compare("--queries a.txt --tenant whole", 0).await, &["3 equal"]);
    let output = metrics.compare("--queries a.txt --tenant no-disk --json", 1).await;
    assert_eq!(causes(&output), ["Trine lacks the metric `disk_free`"]);
    assert!(queries(&output).iter().all(|entry| entry["note"] == "the answers hide that Trine lacks data"), "{output}");
}

/// Another tenant of the node stands in for Loki and Tempo.
#[tokio::test]
async fn lost_streams_and_services_show_in_menus_and_behind_empty_queries() {
    let cluster = Cluster::one(&["cluster.shards=1"]).await;
    let start_ms = now_ms() - 4 * RANGE_MS;
    for (tenant, apps) in [("old", &["cart", "shop"][..]), ("whole", &["cart", "shop"]), ("half", &["cart"])] {
        let mut data = Data::default();
        for (trace, &app) in (1..).zip(apps) {
            data.lines.extend(lines(&labels(&[("app", app)]), start_ms, "paid"));
            let service = app.to_owned();
            data.spans.push(Span { service, trace, id: 1, name: "pay", start_ms, duration_ms: 5, has_failed: false });
        }
        data.write(&cluster.http, tenant).await;
    }
    let logs = dashboard("loki", "label_values(app)", "", json!({"expr": "{app=\"$h\"}"}));
    let traces =
        dashboard("tempo", "label_values(service.name)", "", json!({"query": "{resource.service.name=\"$h\"}"}));
    let hiding = [
        r#"{app="shop"} |= "panic""#,
        r#"sum(count_over_time({app="cart"}[1h])) or sum(count_over_time({app="shop"} |= "panic" [1m]))"#,
        r#"{resource.service.name="shop" && status=error}"#,
    ];
    for (name, text) in [("a.json", logs), ("b.json", traces), ("a.txt", hiding.join("\n"))] {
        std::fs::write(cluster.dir().join(name), text).unwrap();
    }
    let compare = async |tenant: &str, status: i32| {
        let sides = format!("--url {0} --tenant {tenant} --old-loki {0} --old-tempo {0} --old-tenant old", cluster.url);
        let line = format!("compare {sides} --dashboards a.json b.json --queries a.txt --json");
        run(trine(cluster.dir(), &line), status).await
    };
    assert_has(&compare("whole", 0).await, &[r#""equal": 3"#, r#""empty": 2"#]);
    let output = compare("half", 1).await;
    let different = queries(&output).into_iter().filter(|entry| entry["verdict"] == "different");
    let names: Value = different.map(|entry| entry["name"].clone()).collect();
    assert_eq!(names, json!(["variable $h", "variable $h", "line 1", "line 2", "line 3"]), "{output}");
}
