//! Follows the sections of `docs/start/switch.md` on Mimir, VictoriaMetrics, Loki and Tempo, block by block.
//!
//! Debian's Prometheus stands in for Mimir, and a second node for Loki and Tempo. The test is the agent.
use std::process::Command;

use prost::Message;
use serde_json::{Value, json};
use trine_protocol::remote_write::{TimeSeries, WriteRequest};
use trine_test_kit::{Cluster, Http, Program, installed, now_ms, own_address, until};

use super::compare::stack::prometheus;
use crate::differential_logs::peer::PATIENCE;
use crate::harness::guide::{Guide, shell};

const RULES: &str = "groups: [{name: shop, rules: [{record: 'orders:sum', expr: 'sum(orders)'}]}]";

#[tokio::test]
async fn the_commands_for_mimir_loki_and_tempo_lead_there_and_back() {
    let home = home();
    let file = home.path().join("prometheus.yml");
    std::fs::write(&file, "").unwrap();
    let new = Cluster::one(&[&format!("prometheus.config_file={file:?}")]).await;
    let old = Cluster::one(&[]).await;
    let (mimir, _program) = prometheus(&old).await;
    let mut guide = Guide::sections(&["Prepare", "Mimir or Thanos", "Loki", "Tempo"]);
    let mut take = |language: &str| {
        let block = guide
            .take(language)
            .replace("http://mimir:8080/prometheus", mimir.base())
            .replace("http://mimir:8080/api/v1/push", &format!("{}/api/v1/write", mimir.base()));
        let hosts = ["loki:3100", "tempo:3200", "tempo:4318"];
        hosts.iter().fold(block, |block, host| block.replace(&format!("http://{host}"), &old.url))
    };
    let [prepare, metrics, rules, entry, forward, end_forwarding, logs, logs_back, traces, traces_back] =
        ["sh", "sh", "sh", "yaml", "sh", "sh", "sh", "sh", "sh", "sh"].map(&mut take);
    guide.assert_followed();
    let run = |block: &str| shell(block, home.path(), &new.url);

    let [history_ms, both_ms] = [40, 10].map(minutes_ago_ms);
    send(&mimir, &old.http, history_ms).await;
    until("the settings", PATIENCE, || new.http.try_json("/admin/v1/settings", &[])).await;
    run(&prepare);
    send(&mimir, &old.http, both_ms).await;
    send(&new.http, &new.http, both_ms).await;
    for (block, verdict) in [(metrics, "2 equal"), (logs, "1 equal"), (traces, "1 equal")] {
        let shown = run(&block);
        assert!(shown.contains(verdict), "{shown}");
    }
    assert_eq!(counts(&new.http, &new.http).await, [2; 3]);

    run(&rules);
    std::fs::write(&file, entry).unwrap();
    send(&new.http, &new.http, now_ms()).await;
    run("trine admin settings set remote_write.delay=20s");
    run(&forward);
    until("the forwarded sample", PATIENCE, || async {
        let found = counts(&mimir, &old.http).await;
        if found == [3, 2, 2] { Ok(()) } else { Err(format!("{found:?}")) }
    })
    .await;
    for block in [end_forwarding, logs_back, traces_back] {
        run(&block);
    }
    assert_eq!(counts(&mimir, &old.http).await, [3; 3]);
}

#[tokio::test]
async fn the_commands_for_victoria_metrics_bring_its_history() {
    let home = home();
    let new = Cluster::one(&[]).await;
    let address = own_address();
    let mut command = Command::new(installed("victoria-metrics", "victoria-metrics"));
    command.arg(format!("-httpListenAddr={address}")).arg("-storageDataPath=victoria").current_dir(home.path());
    let _program = Program::start("victoria-metrics", &mut command, new.dir());
    let victoria = Http::new(&format!("http://{address}"));
    until("VictoriaMetrics", PATIENCE, || async { victoria.try_get("/health", &[]).await?.success() }).await;
    // The samples cover the compared hour, because the two systems look back differently at the end of a series.
    let samples = (0..80).rev().map(|minutes| TimeSeries::of(&[("__name__", "orders")], 1.0, minutes_ago_ms(minutes)));
    write_samples(&victoria, samples.collect()).await;
    until("the samples in VictoriaMetrics", PATIENCE, || async {
        victoria.get("/internal/force_flush", &[]).await;
        let export = victoria.get("/api/v1/export", &[("match[]", "orders")]).await.text();
        if export.is_empty() { Err("no series".to_owned()) } else { Ok(()) }
    })
    .await;

    let mut guide = Guide::sections(&["Prepare", "VictoriaMetrics"]);
    until("the settings", PATIENCE, || new.http.try_json("/admin/v1/settings", &[])).await;
    shell(&guide.take("sh"), home.path(), &new.url);
    let shown = shell(&guide.take("sh").replace("http://victoria:8428", victoria.base()), home.path(), &new.url);
    assert!(shown.contains("2 equal"), "{shown}");
    guide.assert_followed();
}

/// Returns a folder with the team's dashboard and rules.
fn home() -> tempfile::TempDir {
    let home = tempfile::tempdir().unwrap();
    let panel = |kind: &str, target: Value| json!({"title": kind, "datasource": {"type": kind}, "targets": [target]});
    let panels = [
        panel("prometheus", json!({"expr": "orders"})),
        panel("loki", json!({"expr": "{service_name=\"shop\"}"})),
        panel("tempo", json!({"queryType": "traceql", "query": "{ name = \"buy\" }"})),
    ];
    let dashboard = json!({"title": "Shop", "panels": panels}).to_string();
    for (folder, file, text) in [("dashboards", "shop.json", dashboard.as_str()), ("rules", "shop.yml", RULES)] {
        std::fs::create_dir(home.path().join(folder)).unwrap();
        std::fs::write(home.path().join(folder).join(file), text).unwrap();
    }
    home
}

fn minutes_ago_ms(minutes: i64) -> i64 {
    now_ms() / 1000 * 1000 + 7 - minutes * 60_000
}

async fn write_samples(server: &Http, series: Vec<TimeSeries>) {
    let body = snap::raw::Encoder::new().compress_vec(&WriteRequest::of(series).encode_to_vec()).unwrap();
    server.post("/api/v1/write", &[], body).await.success().unwrap();
}

/// Sends a sample to one server, and a line and a span to the other.
async fn send(metrics: &Http, rows: &Http, time_ms: i64) {
    write_samples(metrics, vec![TimeSeries::of(&[("__name__", "orders")], 1.0, time_ms)]).await;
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
