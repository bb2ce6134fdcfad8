//! Alertmanagers that get the tenant in `X-Scope-OrgID`: a mock of Mimir's, and Debian's beside another ruler.
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::{Arc, Mutex};

use reqwest::Method;
use serde_json::{Value, json};
use trine_test_kit::mock::{Request, Response, json_reply, reply};
use trine_test_kit::{Cluster, Http, Mock, memory_dir, own_address, until};

use super::{call, fire, get, sent, silence_of};
use crate::backup::trine;
use crate::peers::prometheus::start_alertmanager;
use crate::peers::{TIMEOUT, items, text, until_settings};

const SILENCES: &str = "/trine/v1/silences";

/// The Alertmanager of one tenant in Mimir.
#[derive(Default)]
struct Held {
    /// By labels.
    alerts: BTreeMap<String, Value>,
    silences: Vec<Value>,
}

/// Answers as Mimir does. Only the tenants in `all` have a configuration, and the replicas of `broken` fail.
fn mimir(all: &mut BTreeMap<&str, Held>, request: &Request) -> Response {
    if request.headers.get_all("x-scope-orgid").iter().count() != 1 {
        return reply(401, &[], "no org id");
    }
    let tenant = request.header("x-scope-orgid");
    let Some(held) = all.get_mut(tenant) else {
        return reply(if tenant == "broken" { 500 } else { 412 }, &[], "the Alertmanager is not configured");
    };
    let answer = match (request.method.as_str(), request.path.trim_start_matches("/alertmanager/api/v2/")) {
        ("POST", "alerts") => {
            for mut alert in items(&request.json()).iter().cloned() {
                alert["status"] = json!({"state": "active"});
                held.alerts.insert(alert["labels"].to_string(), alert);
            }
            json!({})
        }
        ("GET", "alerts") => held.alerts.values().cloned().collect(),
        ("GET", "silences") => json!(held.silences),
        ("POST", "silences") => {
            let mut silence = request.json();
            silence["id"] = json!(tenant);
            silence["status"] = json!({"state": "active"});
            held.silences.push(silence);
            json!({"silenceID": tenant})
        }
        ("DELETE", path) if path == format!("silence/{tenant}") => {
            held.silences.clear();
            json!({})
        }
        _ => return reply(404, &[], ""),
    };
    json_reply(200, &answer)
}

async fn start(dir: &Path, alertmanagers: Value) -> Cluster {
    let file = dir.join("prometheus.yml");
    let config = json!({"global": {"external_labels": {"site": "x"}}, "alerting": {"alertmanagers": alertmanagers}});
    std::fs::write(&file, config.to_string()).unwrap();
    let cluster = Cluster::one(&["cluster.shards=1", &format!("prometheus.config_file={}", file.display())]).await;
    until_settings(&cluster).await;
    cluster
}

#[tokio::test]
async fn each_tenant_has_its_own_alerts_and_silences_in_mimir() {
    let all = Arc::new(Mutex::new(BTreeMap::from(["a", "b"].map(|tenant| (tenant, Held::default())))));
    let held = all.clone();
    let mimir = Mock::start(move |request| mimir(&mut held.lock().unwrap(), request));
    let dir = memory_dir();
    let group = json!({"tenant_header": true, "path_prefix": "/alertmanager",
        "http_headers": {"X-Scope-OrgID": {"values": ["a"]}}, "static_configs": [{"targets": [mimir.address.to_string()]}]});
    let cluster = start(dir.path(), json!([group])).await;
    let http = &cluster.http;

    // The refusals of two tenants hold up no other.
    for tenant in ["default", "broken"] {
        fire(http, tenant, "Full", json!({})).await;
        until("the refused request", TIMEOUT, || async {
            let is_asked = mimir.requests().iter().any(|request| request.header("x-scope-orgid") == tenant);
            is_asked.then_some(()).ok_or(tenant.to_owned())
        })
        .await;
    }
    let own = [("a", json!({"disk": "a"})), ("b", json!({"tenant": "acme"}))];
    for (tenant, labels) in &own {
        fire(http, tenant, "Full", labels.clone()).await;
    }
    for (tenant, mut labels) in own {
        labels["alertname"] = json!("Full");
        assert_eq!(sent(http, tenant, "Full").await, labels);
        let (status, made) = call(http, tenant, Method::POST, SILENCES, silence_of(&labels)).await;
        assert_eq!((status, &made["id"]), (200, &json!(tenant)), "{made}");
        labels["site"] = json!("x");
        let all = all.lock().unwrap();
        assert_eq!(Vec::from_iter(all[tenant].alerts.values().map(|alert| &alert["labels"])), [&labels]);
        let matchers = items(&all[tenant].silences[0]["matchers"]).iter();
        assert_eq!(Value::from_iter(matchers.map(|one| (text(&one["name"]), one["value"].clone()))), labels);
    }
    assert!(text(&get(http, "default", "alerting").await["problem"]).contains("without a configuration"));
    assert!(!trine(&cluster, "check cluster", 0, &[]).await.contains("cannot be reached"));

    // A silence of another tool belongs to the tenant that has it.
    all.lock().unwrap().get_mut("b").unwrap().silences[0]["createdBy"] = json!("amtool");
    trine(&cluster, "silence list --tenant b", 0, &["amtool", r#"tenant="acme""#]).await;
    trine(&cluster, "silence expire b --tenant a", 1, &["404"]).await;
    trine(&cluster, "silence expire b --tenant b", 0, &[]).await;
    assert_eq!(Vec::from_iter(all.lock().unwrap().values().map(|held| held.silences.len())), [1, 0]);
}

#[tokio::test]
async fn with_the_header_an_alert_equals_that_of_another_ruler() {
    let (dirs, webhook) = ([memory_dir(), memory_dir()], Mock::start(|_| reply(200, &[], "")));
    let addresses = [own_address(), own_address()];
    let _alertmanagers = [0, 1].map(|n| start_alertmanager(addresses[n], &webhook, dirs[n].path()));
    let group =
        |n: usize| json!({"tenant_header": n == 0, "static_configs": [{"targets": [addresses[n].to_string()]}]});
    let cluster = start(dirs[0].path(), json!([group(0), group(1)])).await;
    let alertmanagers = addresses.map(|address| Http::new(&format!("http://{address}")));
    fire(&cluster.http, "team-a", "Full", json!({})).await;
    for alertmanager in &alertmanagers {
        until("the alert of Trine", TIMEOUT, || async {
            let alerts = alertmanager.try_json("/api/v2/alerts", &[]).await?;
            alerts.get(0).map(drop).ok_or(alerts.to_string())
        })
        .await;
        let other = json!([{"labels": {"alertname": "Full", "site": "x"}}]).to_string();
        let headers = [("content-type", "application/json")];
        alertmanager.post("/api/v2/alerts", &headers, other.into()).await.success().unwrap();
    }
    trine(&cluster, "silence add Full --comment known --tenant team-a", 0, &[]).await;
    // The second group gets the label, so it has two alerts, of which the silence covers one.
    for (alertmanager, expected) in alertmanagers.iter().zip([&["suppressed"][..], &["active", "suppressed"]]) {
        let alerts = alertmanager.json("/api/v2/alerts", &[]).await;
        let mut states = Vec::from_iter(items(&alerts).iter().map(|alert| text(&alert["status"]["state"])));
        states.sort_unstable();
        assert_eq!(states, expected, "{alerts}");
    }
    assert_eq!(get(&cluster.http, "team-b", "alerting").await["silences"], json!([]));
}
