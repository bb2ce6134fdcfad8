//! Alerts and the tail of a restricted reader.
use reqwest::Method;
use serde_json::json;
use trine_protocol::remote_write::{TimeSeries, WriteRequest};
use trine_test_kit::{Cluster, Program, now_ms, now_ns, until};

use super::answers::Caller;
use super::data::{self, MARKER, SHARED, TEAMS, marked};
use super::questions::Question;
use super::restricted_token;
use crate::peers::{TIMEOUT, admin, items, settled_cluster, trine};

const RULES: &str = r#"{"name": "zq7hidden", "interval": "1s", "rules": [
    {"alert": "Busy", "expr": "busy > 0", "annotations": {"summary": "{{ $labels.pod }} is busy"}},
    {"alert": "Any_zq7hidden", "expr": "sum(busy) > 0"}]}"#;

async fn push_line(cluster: &Cluster, team: usize, line: &str) {
    let values = [[now_ns().to_string(), marked(team, line)]];
    let stream = json!({"stream": {"app": "live", TEAMS[team].0: TEAMS[team].1}, "values": values});
    data::post(&cluster.http, team, "/loki/api/v1/push", &json!({"streams": [stream]})).await;
}

/// Gives each team a line of now and a firing alert.
pub(super) async fn write_and_alert(cluster: &Cluster) {
    for team in 0..TEAMS.len() {
        let series = TimeSeries::of(&[("__name__", "busy"), ("pod", &marked(team, "p"))], 1.0, now_ms() - 60_000);
        data::post_samples(&cluster.http, team, WriteRequest::of(vec![series])).await;
        push_line(cluster, team, "first").await;
    }
    let headers = [("x-scope-orgid", SHARED), ("content-type", "application/yaml")];
    cluster.http.post("/config/v1/rules/zq7hidden", &headers, RULES.into()).await.success().unwrap();
    until("all alerts", TIMEOUT, || async {
        let alerts = cluster.http.get_with("/api/v1/alerts", &[], &headers[..1]).await.json();
        if items(&alerts["data"]["alerts"]).len() == 4 { Ok(()) } else { Err(alerts.to_string()) }
    })
    .await;
}

#[tokio::test]
async fn alerts_and_tails_have_only_visible_data_and_a_tail_ends_with_its_token() {
    let cluster = settled_cluster(&[]).await;
    let token = restricted_token(&cluster).await;
    write_and_alert(&cluster).await;
    for question in [Question::Get("/api/v1/alerts".to_owned(), Vec::new()), Question::Mcp("alerts", json!({}))] {
        for caller in [Caller::Token(&token), Caller::Policy] {
            let answer = caller.ask(&cluster.http, &question).await.to_string();
            assert!(answer.matches("p is busy").count() == 1 && !answer.contains(MARKER), "{answer}");
        }
    }
    let command = |arguments: &[&str]| {
        let mut command = trine(cluster.first(), arguments);
        command.env("TRINE_TOKEN", &token).env("TRINE_TENANT", SHARED);
        command
    };
    let output = command(&["alerts"]).output().unwrap();
    let listed = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert!(listed.contains("Busy") && !listed.contains(MARKER) && !listed.contains("warning"), "{listed}");

    let tail = Program::start("tail", &mut command(&["tail", r#"{app="live"}"#]), cluster.dir());
    let shows = async |text: &str| {
        until(text, TIMEOUT, || async { if tail.log().contains(text) { Ok(()) } else { Err(tail.log()) } }).await;
    };
    shows("first").await;
    for team in (0..TEAMS.len()).rev() {
        push_line(&cluster, team, "second").await;
    }
    shows("second").await;
    let operator = json!({"name": "operator", "scopes": ["admin"]});
    let operator = admin(&cluster.http, "", Method::POST, "/admin/v1/tokens", operator).await["token"].take();
    let required = json!({"settings": {"access.mode": "required"}});
    admin(&cluster.http, "", Method::PATCH, "/admin/v1/settings", required).await;
    admin(&cluster.http, operator.as_str().unwrap(), Method::DELETE, "/admin/v1/tokens/shop", json!({})).await;
    shows("not known").await;
    assert!(!tail.log().contains(MARKER), "{}", tail.log());
}
