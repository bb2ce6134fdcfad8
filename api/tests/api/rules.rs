//! States of rules and alerts, Alertmanagers and the configuration, as Prometheus, Mimir and Loki show them.
use std::collections::BTreeMap;

use serde_json::{Value, json};
use trine_api::server;
use trine_query::rules::group::Language;
use trine_query::rules::status::{
    AlertState, AlertStatus, AlertingStatus, Alertmanagers, GroupStatus, Health, RuleStates, RuleStatus,
};

use crate::client::{Client, NOW_S, enc};

fn labels(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
    pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
}

fn recording(name: &str, pairs: &[(&str, &str)]) -> RuleStatus {
    RuleStatus {
        name: name.to_owned(),
        query: "sum(up)".to_owned(),
        labels: labels(pairs),
        health: Health::Unknown,
        last_error: None,
        evaluation_s: 0.0,
        last_evaluation_ms: 0,
        alerting: None,
    }
}

fn alerting(name: &str, pairs: &[(&str, &str)], state: Option<AlertState>, alerts: Vec<AlertStatus>) -> RuleStatus {
    let annotations = labels(&[("summary", "{{ $labels.job }} says \"é\"")]);
    let alerting = AlertingStatus { state, for_ms: 90_500, keep_firing_for_ms: 0, annotations, alerts };
    RuleStatus { alerting: Some(alerting), ..recording(name, pairs) }
}

fn group(language: Language, file: &str, name: &str, rules: Vec<RuleStatus>) -> GroupStatus {
    GroupStatus {
        language,
        file: file.to_owned(),
        name: name.to_owned(),
        interval_ms: 15_000,
        limit: 0,
        evaluation_s: 0.25,
        last_evaluation_ms: NOW_S * 1000 + 5,
        rules,
    }
}

fn firing() -> AlertStatus {
    AlertStatus {
        labels: trine_store::model::Labels::from_pairs([("alertname", "Errors"), ("job", "api")]).unwrap(),
        annotations: vec![("summary".to_owned(), "api says \"é\"".to_owned())],
        state: AlertState::Firing,
        active_at_ms: NOW_S * 1000,
        keep_firing_since_ms: Some(NOW_S * 1000 + 1500),
        value: 12.5,
    }
}

/// Groups of both languages in no order. Two differ in nothing but their language.
fn client() -> Client {
    use Language::{LogQl, PromQl};
    let client = Client::new();
    let errors =
        alerting("Errors", &[("severity", "page"), ("t", "{{ $value }}")], Some(AlertState::Firing), vec![firing()]);
    let groups = vec![
        group(PromQl, "team/b", "api", vec![alerting("Down", &[], None, Vec::new())]),
        group(PromQl, "/etc/a.yml", "api", vec![recording("job:up:sum", &[("team", "web")]), errors]),
        group(LogQl, "team/b", "api", vec![alerting("Panics", &[], Some(AlertState::Inactive), Vec::new())]),
        group(PromQl, "team/b", "without rules", Vec::new()),
    ];
    let warnings = vec!["n3 did not answer: its groups are missing".to_owned()];
    *client.cluster.rules.states.lock().unwrap() = RuleStates { groups, warnings };
    client
}

/// `file;group;rule` of all rules of an answer.
fn listed(answer: &Value) -> Vec<String> {
    let groups = answer["data"]["groups"].as_array().unwrap_or_else(|| panic!("no groups: {answer}"));
    let text = |value: &Value| value.as_str().unwrap().to_owned();
    let of_group = |group: &Value| {
        let place = format!("{};{}", text(&group["file"]), text(&group["name"]));
        group["rules"].as_array().unwrap().iter().map(|r| format!("{place};{}", text(&r["name"]))).collect::<Vec<_>>()
    };
    groups.iter().flat_map(of_group).collect()
}

const UP: &str = "/etc/a.yml;api;job:up:sum";
const ERRORS: &str = "/etc/a.yml;api;Errors";
const DOWN: &str = "team/b;api;Down";
const PANICS: &str = "team/b;api;Panics";

#[tokio::test]
async fn rules_are_filtered_in_both_spellings() {
    let client = client();
    let all = [UP, ERRORS, DOWN, PANICS];
    for (filter, expected) in [
        (String::new(), &all[..]),
        ("type=ALERT".to_owned(), &[ERRORS, DOWN, PANICS]),
        ("type=record".to_owned(), &[UP]),
        ("rule_name=Down&rule_name[]=Down&rule_name[]=Errors".to_owned(), &[ERRORS, DOWN]),
        ("file=team/b&file[]=team/b&rule_group=api&rule_group[]=api&file=".to_owned(), &[DOWN, PANICS]),
        ("rule_group=other".to_owned(), &[]),
        (format!("match[]={}", enc("{severity=~\"p.*\"}")), &[ERRORS]),
        (format!("match[]={}&match[]={}", enc("{team=\"web\"}"), enc("{severity=\"page\"}")), &[UP, ERRORS]),
        // A template is no value.
        (format!("match[]={}", enc("{t=~\".+\"}")), &[]),
        ("unknown=1&limit_alerts=5".to_owned(), &all),
    ] {
        for prefix in ["", "/prometheus"] {
            let answer = client.get(&format!("{prefix}/api/v1/rules?{filter}")).await.json();
            assert_eq!(listed(&answer), expected, "{prefix} {filter}");
            assert_eq!(answer["warnings"], json!(["n3 did not answer: its groups are missing"]));
        }
    }
}

#[tokio::test]
async fn the_port_or_a_header_chooses_the_language() {
    let main = client();
    let (loki, mimir) = (main.on(server::loki_router), main.on(server::mimir_router));
    let (logs, metrics) = ([("x-trine-rules", "logs")], [("x-trine-rules", "metrics")]);
    for (client, headers, expected) in [
        (&main, &[][..], &[UP, ERRORS, DOWN, PANICS][..]),
        (&main, &logs[..], &[PANICS]),
        (&main, &metrics[..], &[UP, ERRORS, DOWN]),
        (&loki, &[], &[PANICS]),
        (&loki, &metrics[..], &[PANICS]),
        (&mimir, &[], &[UP, ERRORS, DOWN]),
    ] {
        let answer = client.get_with("/prometheus/api/v1/rules", headers).await.json();
        assert_eq!(listed(&answer), expected);
        let alerts = client.get_with("/prometheus/api/v1/alerts", headers).await.json();
        let count = usize::from(expected.contains(&ERRORS));
        assert_eq!(alerts["data"]["alerts"].as_array().unwrap().len(), count, "{alerts}");
    }
    assert_eq!(main.get_with("/api/v1/rules", &[("x-trine-rules", "traces")]).await.status, 400);
}

#[tokio::test]
async fn pages_have_each_group_once() {
    let client = client();
    for (limit, token, next) in
        [("group_limit", "group_next_token", "groupNextToken"), ("max_groups", "next_token", "nextToken")]
    {
        let (mut path, mut seen) = (format!("/api/v1/rules?{limit}=1"), Vec::new());
        loop {
            let answer = client.get(&path).await.json();
            assert_eq!(answer["data"]["groups"].as_array().unwrap().len(), 1, "{answer}");
            seen.extend(listed(&answer));
            let Some(value) = answer["data"][next].as_str() else { break };
            path = format!("/api/v1/rules?{limit}=1&{token}={value}");
        }
        assert_eq!(seen, [UP, ERRORS, DOWN, PANICS]);
    }
    let answer = client.get("/api/v1/rules?group_limit=3").await.json();
    assert!(answer["data"]["groupNextToken"].is_null(), "{answer}");
}

#[tokio::test]
async fn rules_and_alerts_have_prometheus_form() {
    let client = client();
    let answer = client.get("/api/v1/rules?file=/etc/a.yml").await.json();
    let alert = json!({
        "labels": {"alertname": "Errors", "job": "api"}, "annotations": {"summary": "api says \"é\""},
        "state": "firing", "activeAt": "2026-11-21T21:46:40Z", "keepFiringSince": "2026-11-21T21:46:41.5Z",
        "value": "1.25e+01",
    });
    let never = "0001-01-01T00:00:00Z";
    let expected = json!([{
        "name": "api", "file": "/etc/a.yml", "interval": 15, "limit": 0,
        "evaluationTime": 0.25, "lastEvaluation": "2026-11-21T21:46:40.005Z",
        "rules": [
            {
                "name": "job:up:sum", "query": "sum(up)", "labels": {"team": "web"}, "health": "unknown",
                "evaluationTime": 0, "lastEvaluation": never, "type": "recording",
            },
            {
                "state": "firing", "name": "Errors", "query": "sum(up)", "duration": 90.5, "keepFiringFor": 0,
                "labels": {"severity": "page", "t": "{{ $value }}"},
                "annotations": {"summary": "{{ $labels.job }} says \"é\""}, "alerts": [alert], "health": "unknown",
                "evaluationTime": 0, "lastEvaluation": never, "type": "alerting",
            },
        ],
    }]);
    assert_eq!(answer["data"]["groups"], expected);
    assert_eq!(client.get("/api/v1/alerts").await.json()["data"], json!({"alerts": [alert]}));
    let answer = client.get("/api/v1/rules?exclude_alerts=true&type=alert").await.json();
    let groups = answer["data"]["groups"].as_array().unwrap();
    let states: Vec<_> = groups.iter().map(|group| group["rules"][0]["state"].as_str().unwrap()).collect();
    assert_eq!(states, ["firing", "unknown", "inactive"]);
    assert!(groups.iter().all(|group| group["rules"][0]["alerts"].is_null()), "{answer}");
    assert_eq!(groups[2]["rules"][0]["lastError"], "", "Loki always has it");
}

#[tokio::test]
async fn alertmanagers_and_configuration_are_those_in_force() {
    let client = Client::new();
    let rules = &client.cluster.rules;
    *rules.alertmanagers.lock().unwrap() = Alertmanagers {
        active: vec!["http://am:9093/api/v2/alerts?a=\"b\"".to_owned()],
        dropped: vec!["c".to_owned()],
    };
    *rules.configuration.lock().unwrap() = "global:\n  external_labels:\n    \"a\": \"é\\\"\"\n".to_owned();
    let data = async |path: &str| client.get(path).await.json()["data"].clone();
    let expected = json!({
        "activeAlertmanagers": [{"url": "http://am:9093/api/v2/alerts?a=\"b\""}],
        "droppedAlertmanagers": [{"url": "c"}],
    });
    assert_eq!(data("/prometheus/api/v1/alertmanagers").await, expected);
    let yaml = "global:\n  external_labels:\n    \"a\": \"é\\\"\"\n";
    assert_eq!(data("/api/v1/status/config").await, json!({ "yaml": yaml }));
}

#[tokio::test]
async fn a_reload_says_why_it_failed() {
    let client = Client::new();
    let send = async |method: &str| {
        let answer = client.ask(method, "/-/reload", &[], "").await;
        (answer.status.as_u16(), answer.text())
    };
    assert_eq!(send("POST").await, (200, String::new()));
    assert_eq!(send("PUT").await, (200, String::new()));
    assert_eq!(send("GET").await, (405, "Only POST or PUT requests allowed".to_owned()));
    *client.cluster.rules.broken.lock().unwrap() = Some("line 3: unknown field \"é\"".to_owned());
    assert_eq!(send("POST").await, (500, "failed to reload config: line 3: unknown field \"é\"\n".to_owned()));
    assert_eq!(*client.cluster.rules.reloads.lock().unwrap(), 3);
}
