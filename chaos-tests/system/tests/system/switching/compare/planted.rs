//! Each planted difference is found, also in a query whose answers may differ on purpose.
use serde_json::{Value, json};

use super::data::{Data, Line, Span, counter, labels, lines};
use super::stack::{Stack, queries};
use crate::switching::source::assert_has;

/// A panel, its query, a change of Trine's data, and a part of the difference. `@` is the name of the panel's own data.
type Plant = (&'static str, &'static str, fn(&mut Data), &'static str);

#[rustfmt::skip]
const PLANTS: [Plant; 20] = [
    ("value", "@", |data| data.series[0].samples[28].value = 7.0, r#""old":"1000280","trine":"7""#),
    ("eighth digit", "@", |data| data.series[0].samples[28].value += 0.01, r#""trine":"1000280.01""#),
    ("NaN", "@", |data| data.series[1].samples[30].value = f64::NAN, r#""trine":"NaN""#),
    ("lost sample", "count_over_time(@[1m])", |data| _ = data.series[0].samples.remove(30), r#""old":"4","trine":"3""#),
    ("lost series", "@", |data| data.series.truncate(1), "1 only in the old system"),
    ("late start", "@", |data| drop(data.series[0].samples.drain(..25)), r#""trine":null"#),
    ("label", "topk(1, @)", |data| data.series[1].labels[1].value = "c".into(), "1 only in Trine"),
    ("gap", "sum(rate(@[$__rate_interval]))", |data| drop(data.series[0].samples.drain(27..33)), "1 of 1 series"),
    ("lost line", r#"{app="@"} | user=~"an.*""#, |data| drop(data.lines.remove(2)), r#"took=2 paid","trine":null"#),
    ("further line", r#"{app="@"}"#, |data| data.lines.push(Line { text: "level=info".into(), ..data.lines[2].clone() }), r#""old":null"#),
    ("text", r#"{app="@", pod="$pod"}"#, |data| data.lines[4].text += " <b>twice</b>", "paid <b>twice</b>"),
    ("nanosecond", r#"{app="@"}"#, |data| data.lines[4].time_ns += 1, ".300000001Z"),
    ("metadata", r#"{app="@"}"#, |data| data.lines[4].user = "bob", "bob"),
    ("count of lines", r#"sum(count_over_time({app="@"}[1m]))"#, |data| drop(data.lines.remove(5)), "1 of 1 series"),
    ("field", r#"max(max_over_time({app="@"} | logfmt | unwrap took [$__auto]))"#, |data| data.lines[2].text = "took=20".into(), r#""old":"2","trine":"20""#),
    ("lost trace", r#"{resource.service.name="@"}"#, |data| data.spans.truncate(4), "Trine lacks 3 of 9"),
    ("lost span", r#"{resource.service.name="@"} > {}"#, |data| data.spans.truncate(5), r#""trine":null"#),
    ("duration", r#"{resource.service.name="@"}"#, |data| data.spans[1].duration_ms = 7, "7000000 ns"),
    ("root", r#"{resource.service.name="@"}"#, |data| data.spans[0].name = "other", ": other"),
    ("status", r#"{resource.service.name="@" && status=error} | count_over_time()"#, |data| data.spans[0].has_failed = true, r#""old":"1","trine":"2""#),
];

/// Queries whose answers differ in equal data, with a part of the reason.
const ON_PURPOSE: [(&str, &str); 4] = [
    ("sum_over_time(case0[1m:15s])", "Prometheus 2 counts"),
    (r#"{app="case8"} | logfmt | level=~"r.*|info""#, "whole value"),
    (r#"{app="twins"} | line_format "x""#, "made equal"),
    (r#"{resource.service.name="case15" && !(name="pay")}"#, "Tempo misses"),
];

/// Other kinds of answers, with a part of their entry in the report.
const KINDS: [(&str, &str); 11] = [
    ("case0[1m]", r#""equal""#),
    (r#"promql: {pod="a"}"#, r#""equal""#),
    ("absent_metric", r#""empty""#),
    ("sum(", "both refuse the query"),
    (r#"{app="crowd"}"#, "compared the newest 999 lines"),
    (r#"{app="none"}"#, r#""empty""#),
    ("traceql: 65", r#""equal""#),
    ("{} | quantile_over_time(duration, .5, 1) by (name)", r#""equal""#),
    ("{} | histogram_over_time(duration)", r#""equal""#),
    (r#"{name="none"}"#, r#""empty""#),
    (r#"{name="none"} | rate()"#, r#""empty""#),
];

fn data_of(number: usize, start_ms: i64) -> Data {
    let name = format!("case{number}");
    let series = |(pod, slope)| counter(&labels(&[("__name__", &name), ("pod", pod)]), start_ms, slope);
    let span = |n: i64| Span {
        service: name.clone(),
        trace: number as i64 * 100 + n / 2 + 1,
        id: n % 2 + 1,
        name: ["order", "pay"][n as usize % 2],
        start_ms: start_ms + 20_100 + n / 2 * 70_000,
        duration_ms: 50 - n,
        has_failed: n % 2 == 1,
    };
    Data {
        series: [("a", 1.0), ("b", 2.0)].map(series).into(),
        lines: lines(&labels(&[("app", &name), ("pod", "a \"1\"")]), start_ms, "paid").collect(),
        spans: (0..6).map(span).collect(),
    }
}

/// Lines that share their times: few in one stream, and more than a page in another.
fn crowds(start_ms: i64) -> Data {
    let line = |app, n: i64| Line {
        labels: labels(&[("app", app)]),
        time_ns: (start_ms + 1 + n / 3) * 1_000_000,
        text: format!("level=info n={n}"),
        user: "ann",
    };
    let lines = (0..6).map(|n| line("twins", n)).chain((0..1_200).map(|n| line("crowd", n)));
    Data { lines: lines.collect(), ..Data::default() }
}

fn dashboard() -> Value {
    let panel = |(number, (title, query, ..)): (usize, &Plant)| {
        let query = query.replace('@', &format!("case{number}"));
        let is_tempo = query.contains("resource.");
        let target = if is_tempo { json!({"query": query, "queryType": "traceql"}) } else { json!({"expr": query}) };
        json!({"title": title, "interval": "15s", "targets": [target]})
    };
    let variable =
        |name, plugin, query| json!({"name": name, "type": "query", "datasource": {"type": plugin}, "query": query});
    let variables = [
        variable("pod", "loki", json!({"type": 1, "label": "pod", "stream": "{service_name=\"$app\"}"})),
        variable("app", "loki", json!("label_values(service_name)")),
        variable("service", "tempo", json!({"type": 1, "label": "service.name"})),
        variable("metric", "prometheus", json!({"query": "metrics(se7)"})),
        variable("top", "prometheus", json!("query_result(topk(1, $metric))")),
    ];
    json!({"title": "Shop", "panels": PLANTS.iter().enumerate().map(panel).collect::<Value>(), "templating": {"list": variables}})
}

#[tokio::test]
async fn each_of_20_planted_differences_is_found_and_none_without_them() {
    let stack = Stack::start("planted").await;
    let [mut whole, mut changed] = [crowds(stack.start_ms), crowds(stack.start_ms)];
    for (number, (_, _, change, _)) in PLANTS.iter().enumerate() {
        let mut data = data_of(number, stack.start_ms);
        whole.extend(data.clone());
        change(&mut data);
        changed.extend(data);
    }
    // All twins of one time.
    changed.lines.drain(..3);
    stack.write_old(&whole).await;
    whole.write(&stack.cluster.http, "whole").await;
    changed.write(&stack.cluster.http, "changed").await;
    std::fs::write(stack.cluster.dir().join("shop.json"), dashboard().to_string()).unwrap();

    let output = stack.compare("--dashboards shop.json --tenant whole --json", 0).await;
    assert_has(&output, &[r#""equal": 20"#, r#""service": "case0""#, r#""top": "case7{pod=\"b\"} 2000784 "#]);
    let found = queries(&stack.compare("--dashboards shop.json --tenant changed --json", 1).await);
    assert_eq!(found.len(), PLANTS.len());
    for (entry, (title, .., part)) in found.iter().zip(PLANTS) {
        assert!(entry["name"] == title && entry["verdict"] == "different", "{entry}");
        assert!(entry["old_ms"].is_number() && entry["trine_ms"].is_number(), "{entry}");
        assert_has(&entry["difference"].to_string(), &[part]);
    }
    check_table_and_page(&stack).await;
    check_other_verdicts(&stack).await;
    check_instants(&stack).await;
}

async fn check_instants(stack: &Stack) {
    let targets = json!([
        {"expr": "count(case4)", "instant": true},
        {"expr": "sum(count_over_time({app=\"case8\"}[$__auto]))", "queryType": "instant"},
        {"query": "{} | count_over_time()", "queryType": "traceql", "metricsQueryType": "instant"},
    ]);
    std::fs::write(stack.cluster.dir().join("panel.json"), json!({"targets": targets}).to_string()).unwrap();
    assert_has(&stack.compare("--dashboards panel.json --tenant whole", 0).await, &["3 equal"]);
    assert_has(&stack.compare("--dashboards panel.json --tenant changed", 1).await, &["3 different,"]);
}

async fn check_table_and_page(stack: &Stack) {
    let table = stack.compare("--dashboards shop.json --tenant changed --tolerance 1e-7 --html a.html", 1).await;
    assert_has(&table, &["different: Shop > lost series", "first  case0{pod=\"a\"} at", "19 queries have different"]);
    let page = std::fs::read_to_string(stack.cluster.dir().join("a.html")).unwrap();
    assert_has(&page, &["<svg", "<mark> &lt;b&gt;twice&lt;/b&gt;</mark>"]);
}

async fn check_other_verdicts(stack: &Stack) {
    let ask = async |cases: &[(&str, &str)], tenant: &str, status: i32| {
        let lines: Vec<_> = cases.iter().map(|case| case.0).collect();
        std::fs::write(stack.cluster.dir().join("a.txt"), format!("\u{feff}# a\r\n\r\n{}", lines.join("\r\n")))
            .unwrap();
        let found = queries(&stack.compare(&format!("--queries a.txt --tenant {tenant} --json"), status).await);
        assert_eq!(found.len(), cases.len());
        found.into_iter().map(|entry| entry.to_string())
    };
    for (entry, (_, part)) in ask(&KINDS, "whole", 0).await.zip(KINDS) {
        assert_has(&entry, &[part]);
    }
    for (entry, (_, reason)) in ask(&ON_PURPOSE, "whole", 0).await.zip(ON_PURPOSE) {
        assert_has(&entry, &["different_on_purpose", reason]);
    }
    for entry in ask(&ON_PURPOSE, "changed", 1).await {
        assert_has(&entry, &[r#""verdict":"different""#]);
    }
}
