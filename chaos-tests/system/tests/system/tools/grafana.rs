//! `trine grafana` on a node with the demo.
mod mock;
pub(crate) mod pods;

use std::path::{Path, PathBuf};

use serde_json::{Value as Json, json};
use trine_protocol::remote_write::{Sample, TimeSeries, WriteRequest};
use trine_protocol::snappy;
use trine_test_kit::{Cluster, now_ms, until};

use self::mock::{Grafana, TOKEN};
use super::demo::{PATIENCE, data, ends, trine};

const FILES: [&str; 4] = [
    "datasources/trine.yaml",
    "dashboards/trine.yaml",
    "dashboards/trine/cluster.json",
    "dashboards/trine/tenants.json",
];
/// Flags with which `deploy/grafana` is made. See docs/operations/grafana.md.
const DEPLOY_FLAGS: [&str; 10] = [
    "--ui-url",
    "http://127.0.0.1:9090",
    "--source-url",
    "$TRINE_URL",
    "--tenant-variable",
    "TRINE_TENANT",
    "--token-variable",
    "TRINE_TOKEN",
    "--mounted-at",
    "/etc/grafana/provisioning",
];

fn deploy() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../deploy/grafana/provisioning")
}

fn read(path: PathBuf) -> String {
    std::fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

/// The data source with a uid in a provisioning file.
fn source(file: &str, uid: &str) -> Json {
    let document: Json = serde_saphyr::from_str(file).unwrap();
    let found = document["datasources"].as_array().unwrap().iter().find(|source| source["uid"] == uid);
    found.unwrap_or_else(|| panic!("no {uid} in {file}")).clone()
}

#[tokio::test]
async fn the_scrape_interval_is_that_of_the_slowest_job() {
    let node = Cluster::one(&[]).await;
    // Each run of 40 samples ends at one of the ages.
    for (tenant, metric, job, interval_s, ages_s) in [
        ("mixed", "up", "node", 15, &[0][..]),
        ("mixed", "up", "snmp", 90, &[0]),
        ("outage", "up", "node", 30, &[0, 1_500]),
        ("sdk", "target_info", "shop", 60, &[0]),
        ("fast", "up", "node", 5, &[0]),
    ] {
        let now_ms = now_ms();
        let times_ms = ages_s
            .iter()
            .rev()
            .flat_map(|age_s| (0..40_i64).rev().map(move |n| now_ms - (age_s + n * interval_s) * 1000 - n % 3 * 20));
        let samples = times_ms.map(|timestamp| Sample { value: 1.0, timestamp }).collect();
        let series = TimeSeries { samples, ..TimeSeries::of(&[("__name__", metric), ("job", job)], 0.0, 0) };
        let body = snappy::body(&WriteRequest::of(vec![series]));
        node.http.post("/api/v1/write", &[("x-scope-orgid", tenant)], body).await.success().unwrap();
    }
    let intervals = |more: &[&str]| {
        let dir = node.dir().join("intervals");
        let tenants = ["--tenant=mixed", "--tenant=outage", "--tenant=sdk", "--tenant=fast"];
        ends(0, trine(&node, &["grafana", "--dir"]).arg(&dir).args(tenants).args(more));
        let file = read(dir.join(FILES[0]));
        let of = |suffix| source(&file, &format!("trine-metrics{suffix}"))["jsonData"]["timeInterval"].clone();
        json!(["", "-mixed", "-outage", "-sdk", "-fast"].map(of))
    };
    // The overview of tenants follows the writes.
    until("the measured intervals", PATIENCE, || {
        let found = intervals(&[]);
        let is_right = found == json!(["1m", "90s", "30s", "1m", "15s"]);
        std::future::ready(if is_right { Ok(()) } else { Err(found.to_string()) })
    })
    .await;
    assert_eq!(intervals(&["--scrape-interval", "2m"]), json!(["2m", "2m", "2m", "2m", "2m"]));
}

/// Compares `deploy/grafana` with a new output, or writes it if `TRINE_FIX` is set.
pub(crate) async fn deploy_is_the_output_for_the_demo(node: &Cluster) {
    let dir = if std::env::var_os("TRINE_FIX").is_some() { deploy() } else { node.dir().join("deploy") };
    // The node's own metrics, and those of its spans, need some seconds until they have a rate and an interval.
    let report = until("the links of the tenant trine", PATIENCE, || {
        let (_, report) = ends(0, trine(node, &["grafana", "--dir"]).arg(&dir).args(DEPLOY_FLAGS));
        let own = report.split("Tenant trine").nth(1).unwrap_or_default();
        let is_settled =
            own.matches("Rate; Errors").count() == 2 && own.contains("traceID") && !own.contains("none yet");
        let has_interval = own.contains("15s for trine");
        std::future::ready(if is_settled && has_interval { Ok(report) } else { Err(report) })
    })
    .await;
    for part in ["Tenant demo: 8 of 8 links found", "Tenant default: no recent data", "left out"] {
        assert!(report.contains(part), "{part}: {report}");
    }
    for file in FILES {
        let advice = "run this test with TRINE_FIX=1";
        assert!(
            read(dir.join(file)) == read(deploy().join(file)),
            "deploy/grafana has an old {file}; {advice}\n{report}"
        );
    }
    let file = read(dir.join(FILES[0]));
    for signal in ["metrics", "logs", "traces"] {
        let kept = source(&file, &format!("trine-{signal}"));
        assert!(kept["name"] == format!("Trine {signal}") && kept["url"] == "$TRINE_URL", "{kept}");
        assert_eq!(kept["secureJsonData"]["httpHeaderValue1"], "$TRINE_TENANT");
    }
    assert!(source(&file, "trine-traces-demo")["correlations"].is_array());
    assert!(source(&file, "trine-traces-trine")["correlations"].is_null(), "the node is in no pod");
}

pub(crate) async fn each_panel_has_data(node: &Cluster) {
    for file in &FILES[2..] {
        let dashboard: Json = serde_json::from_str(&read(deploy().join(file))).unwrap();
        assert_eq!(dashboard["templating"]["list"][0]["current"]["value"], "trine-metrics-trine");
        let panels = dashboard["panels"].as_array().unwrap();
        assert!(panels.len() > 5);
        for panel in panels {
            let query = panel["targets"][0]["expr"].as_str().unwrap();
            let query = query.replace("$__rate_interval", "1m").replace("$__range", "3600s");
            let answer = data(node, "trine", "/api/v1/query", &[("query", &query)]).await;
            let value = answer["result"][0]["value"][1].as_str().and_then(|text| text.parse::<f64>().ok());
            assert!(value.is_some_and(f64::is_finite), "{}: {answer}", panel["title"]);
            let (_, subject) = panel["links"][0]["url"].as_str().unwrap().rsplit_once('&').unwrap();
            let headers = [("X-Scope-OrgID", "trine"), ("Content-Type", "application/x-www-form-urlencoded")];
            let explained = node.http.post("/trine/v1/explain", &headers, subject.as_bytes().to_vec()).await;
            assert_eq!(explained.status, 200, "{subject}: {}", explained.text());
        }
    }
}

pub(crate) fn config_maps_have_the_labels_of_the_sidecar(node: &Cluster) {
    let (out, _) = ends(0, &mut trine(node, &["grafana", "--configmaps", "--namespace", "watch", "--tenant", "a.b"]));
    let maps: Vec<Json> = out.split("\n---\n").map(|text| serde_saphyr::from_str(text).unwrap()).collect();
    for (map, label) in maps.iter().zip(["grafana_datasource", "grafana_dashboard"]) {
        assert!(map["kind"] == "ConfigMap" && map["metadata"]["namespace"] == "watch", "{map}");
        assert_eq!(map["metadata"]["labels"], json!({label: "1"}));
    }
    let file = maps[0]["data"]["trine.yaml"].as_str().unwrap();
    assert!(source(file, "trine-logs")["url"] == node.url && file.contains("Trine logs (a.b)"), "{file}");
    assert!(!file.contains("isDefault") && !file.contains("demo"), "{file}");
    let dashboard: Json = serde_json::from_str(maps[1]["data"]["trine-tenants.json"].as_str().unwrap()).unwrap();
    assert_eq!(dashboard["uid"], "trine-tenants");
}

pub(crate) fn the_api_takes_everything_twice_or_names_a_permission(node: &Cluster) {
    let mock = Grafana::start();
    let run = |status, token: &str, tenant| {
        let mut command = trine(node, &["grafana", "--grafana-url", mock.url(), "--tenant", tenant]);
        ends(status, command.env("GRAFANA_TOKEN", token))
    };
    let own = json!({"uid": "own", "sourceUID": "trine-traces-demo", "description": "made by a user"});
    mock.state().correlations.push(own.clone());
    for _ in 0..2 {
        assert!(run(0, TOKEN, "demo").0.starts_with("Stored 6 data sources and 2 dashboards"));
        let state = mock.state();
        let from = |uid: &str| state.correlations.iter().filter(|link| link["sourceUID"] == uid).count();
        assert_eq!((state.sources.len(), state.dashboards.len()), (6, 2));
        assert_eq!((from("trine-traces-demo"), from("trine-logs-demo"), &state.correlations[0]), (2, 5, &own));
        let link = &state.sources["trine-traces-demo"]["jsonData"]["tracesToLogsV2"];
        assert_eq!(link["query"], r#"{service_name=~".+"} | trace_id="${__span.traceId}""#);
    }
    let (_, refusal) = run(1, "wrong", "default");
    assert!(refusal.contains("does not accept the token") && refusal.contains("datasources:create"), "{refusal}");
    for permission in ["datasources:read", "datasources:write", "folders:create", "dashboards:create"] {
        mock.state().missing = permission;
        let (_, refusal) = run(1, TOKEN, "default");
        assert!(refusal.contains(&format!("lacks the permission {permission}")), "{refusal}");
    }
    mock.state().sources.get_mut("trine-metrics").unwrap()["readOnly"] = true.into();
    assert!(run(1, TOKEN, "default").1.contains("from a provisioning file"));
}

/// Makes the node require tokens.
pub(crate) async fn tokens_are_references(node: &Cluster) {
    let create = |more: &[&str]| {
        let (out, _) = ends(0, trine(node, &["admin", "token", "create"]).args(more));
        out.split_whitespace().find(|word| word.starts_with("trine_")).unwrap().to_owned()
    };
    create(&["ops", "--scope", "admin"]);
    let token = create(&["grafana", "--scope", "read", "--tenant", "pods"]);
    ends(0, &mut trine(node, &["admin", "settings", "set", "access.mode=required"]));
    until("tokens are required", PATIENCE, || async {
        let status = node.http.get("/trine/v1/overview", &[]).await.status;
        if status == 401 { Ok(()) } else { Err(status.to_string()) }
    })
    .await;
    assert!(ends(1, &mut trine(node, &["grafana", "--configmaps"])).1.contains("401"));
    let dir = node.dir().join("secured");
    let (out, report) = ends(0, trine(node, &["grafana", "--dir"]).arg(&dir).env("TRINE_TOKEN", &token));
    let file = read(dir.join(FILES[0]));
    assert_eq!(source(&file, "trine-logs-pods")["secureJsonData"]["basicAuthPassword"], "$TRINE_TOKEN");
    assert_eq!(source(&file, "trine-traces-pods")["secureJsonData"]["httpHeaderValue3"], "Bearer $TRINE_TOKEN");
    assert!(report.contains("Tenant pods: 8 of 8") && !file.contains("demo"), "{report}");
    let mock = Grafana::start();
    let mut through_api = trine(node, &["grafana", "--grafana-url", mock.url()]);
    let (_, advice) = ends(0, through_api.env("TRINE_TOKEN", &token).env("GRAFANA_TOKEN", TOKEN));
    assert!(advice.contains("as the password") && mock.state().sources["trine-logs-pods"]["basicAuth"] == true);
    assert!(advice.contains("Bearer TOKEN") && mock.state().sources["trine-traces-pods"]["basicAuth"].is_null());
    for written in [&out, &report, &file, &advice, &mock.state().received] {
        assert!(!written.contains(&token), "{written}");
    }
}
