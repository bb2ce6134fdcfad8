//! Follows `docs/start/switch.md`, block by block.
//!
//! Debian's Prometheus stands in for Mimir, and a second node for Loki and Tempo. The test is the agent.
use std::process::Command;

use prost::Message;
use serde_json::{Value, json};
use trine_protocol::remote_write::{TimeSeries, WriteRequest};
use trine_test_kit::{Cluster, Http, binary, now_ms, output_of, until};

use super::compare::stack::prometheus;
use crate::differential_logs::peer::PATIENCE;

const PAGE: &str = include_str!("../../../../../docs/start/switch.md");
const RULES: &str = "groups: [{name: shop, rules: [{record: 'orders:sum', expr: 'sum(orders)'}]}]";

#[tokio::test]
async fn the_commands_of_the_page_lead_there_and_back() {
    let home = tempfile::tempdir().unwrap();
    let write = |name: &str, text: &str| {
        std::fs::create_dir_all(home.path().join(name).parent().unwrap()).unwrap();
        std::fs::write(home.path().join(name), text).unwrap();
    };
    let panel = |kind: &str, target: Value| json!({"title": kind, "datasource": {"type": kind}, "targets": [target]});
    let panels = [
        panel("prometheus", json!({"expr": "orders"})),
        panel("loki", json!({"expr": "{service_name=\"shop\"}"})),
        panel("tempo", json!({"queryType": "traceql", "query": "{ name = \"buy\" }"})),
    ];
    write("dashboards/shop.json", &json!({"title": "Shop", "panels": panels}).to_string());
    write("rules/shop.yml", RULES);
    write("prometheus.yml", "");
    let file = format!("prometheus.config_file={:?}", home.path().join("prometheus.yml"));
    let new = Cluster::one(&[&file]).await;
    let old = Cluster::one(&[]).await;
    let (mimir, _program) = prometheus(&old).await;
    let page = PAGE
        .replace("http://mimir:8080/prometheus", mimir.base())
        .replace("http://mimir:8080/api/v1/push", &format!("{}/api/v1/write", mimir.base()))
        .replace("/etc/", "./");
    let page = ["loki:3100", "tempo:3200", "tempo:4318"]
        .iter()
        .fold(page, |page, host| page.replace(&format!("http://{host}"), &old.url));
    assert_eq!(page.matches("://").count(), page.matches("://127.").count(), "the test must own each address");
    let blocks: Vec<&str> =
        page.split("```").skip(1).step_by(2).map(|block| block.split_once('\n').unwrap().1).collect();
    let [_picture, prepare, import, compare, grafana, rules, entry, forward, back] = blocks[..] else {
        panic!("{blocks:?}")
    };
    let shell = |block: &str| {
        let mut command = Command::new("sh");
        command.arg("-ec").arg(format!("trine() {{ \"$TRINE_BIN\" \"$@\"; }}; {block}")).current_dir(home.path());
        output_of(
            command
                .env("TRINE_BIN", binary())
                .env("TRINE_URL", &new.url)
                .env("XDG_STATE_HOME", home.path())
                .env("NO_PROXY", "*"),
        )
    };

    let [history_ms, both_ms] = [40, 10].map(|minutes| now_ms() / 1000 * 1000 + 7 - minutes * 60_000);
    send(&mimir, &old.http, history_ms).await;
    until("the settings", PATIENCE, || new.http.try_json("/admin/v1/settings", &[])).await;
    shell(prepare);
    send(&mimir, &old.http, both_ms).await;
    send(&new.http, &new.http, both_ms).await;
    shell(import);
    assert_eq!(counts(&new.http, &new.http).await, [2; 3]);
    let report = shell(compare);
    assert!(report.contains("4 equal") && home.path().join("report.html").exists(), "{report}");
    shell(grafana);
    shell(rules);
    write("prometheus.yml", entry);
    send(&new.http, &new.http, now_ms()).await;
    shell("trine admin settings set remote_write.delay=20s");
    shell(forward);
    until("the forwarded sample", PATIENCE, || async {
        let found = counts(&mimir, &old.http).await;
        if found == [3, 2, 2] { Ok(()) } else { Err(format!("{found:?}")) }
    })
    .await;
    shell(back);
    assert_eq!(counts(&mimir, &old.http).await, [3; 3]);
}

/// Sends a sample to one server, and a line and a span to the other.
async fn send(metrics: &Http, rows: &Http, time_ms: i64) {
    let request = WriteRequest::of(vec![TimeSeries::of(&[("__name__", "orders")], 1.0, time_ms)]);
    let body = snap::raw::Encoder::new().compress_vec(&request.encode_to_vec()).unwrap();
    metrics.post("/api/v1/write", &[], body).await.success().unwrap();
    let time = format!("{time_ms}000000");
    let line = json!({"streams": [{"stream": {"service_name": "shop"}, "values": [[time, "paid"]]}]});
    let ids = (format!("{time_ms:032x}"), format!("{time_ms:016x}"));
    let span =
        json!({"traceId": ids.0, "spanId": ids.1, "name": "buy", "startTimeUnixNano": time, "endTimeUnixNano": time});
    let spans = json!({"resourceSpans": [{"scopeSpans": [{"spans": [span]}]}]});
    for (path, body) in [("/loki/api/v1/push", line), ("/v1/traces", spans)] {
        rows.post(path, &[("content-type", "application/json")], body.to_string().into()).await.success().unwrap();
    }
}

/// The samples, lines and traces of the last hour.
async fn counts(metrics: &Http, rows: &Http) -> [usize; 3] {
    let [start, end] = [-3600, 1].map(|seconds| (now_ms() / 1000 + seconds).to_string());
    let samples = metrics.json("/api/v1/query", &[("query", "orders[1h]")]).await;
    let lines = rows.json("/loki/api/v1/query_range", &[("query", "{service_name=\"shop\"}")]).await;
    let traces = rows.json("/api/search", &[("q", "{}"), ("start", &start), ("end", &end)]).await;
    let count = |list: &Value| list.as_array().map_or(0, Vec::len);
    let values = |answer: Value| {
        answer["data"]["result"].as_array().unwrap().iter().map(|series| count(&series["values"])).sum()
    };
    [values(samples), values(lines), count(&traces["traces"])]
}
