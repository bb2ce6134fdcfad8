//! Configuration APIs of the rulers: the requests of Grafana, `mimirtool` and `lokitool`, and bad ones.
use std::collections::BTreeMap;

use axum::body::Body;
use http::Request;
use trine_api::backend::NotStored;
use trine_api::{ApiConfig, server};
use trine_query::rules::group::{Group, Language, read_group};
use trine_query::rules::status::{GroupStatus, Health, RuleStates, RuleStatus};

use crate::client::{Client, enc};

const MIMIR: [&str; 4] = ["/prometheus/config/v1/rules", "/config/v1/rules", "/rules", "/prometheus/rules"];
const LOKI: [&str; 2] = ["/loki/api/v1/rules", "/api/prom/rules"];
const ACCEPTED: &str = r#"{"status":"success","data":null,"errorType":"","error":""}"#;

async fn send(client: &Client, method: &str, path: &str, body: &str) -> (u16, String) {
    // `curl --data-binary` sends this type with any body.
    let request =
        Request::builder().method(method).uri(path).header("content-type", "application/x-www-form-urlencoded");
    let answer = client.send(request.body(Body::from(body.to_owned())).unwrap()).await;
    (answer.status.as_u16(), answer.text())
}

/// Whether nobody has stored a group.
fn is_empty(client: &Client) -> bool {
    client.cluster.rules.stored.lock().unwrap().values().all(BTreeMap::is_empty)
}

fn yaml(name: &str, expr: &str) -> String {
    format!("name: {name}\ninterval: 1m\nrules:\n  - alert: A\n    expr: {expr}\n    for: 0s\n")
}

/// Loads a file with two groups, prints it, synchronises it with one that has another group, and deletes the rest.
async fn loads_lists_and_synchronises(base: &str, expr: &str, no_groups: (u16, &str)) {
    let client = Client::new();
    let (one, two) = (yaml("one", expr), yaml("two/2", expr));
    let accepted = (202, ACCEPTED);
    for (method, path, body, (status, expected)) in [
        ("GET", "", "", no_groups),
        // Grafana asks so whether there is a ruler.
        ("GET", "/test/test", "", (404, "group does not exist\n")),
        ("GET", "/team%2Fa", "", no_groups),
        ("GET", "/team%2Fa/one", "", (404, "group does not exist\n")),
        ("POST", "/team%2Fa", one.as_str(), accepted),
        ("POST", "/team%2Fa", two.as_str(), accepted),
        ("POST", "/team%2Fa", one.as_str(), accepted),
        ("DELETE", "/team%2Fa/one", "", accepted),
        ("DELETE", "/team%2Fa/one", "", (404, "group does not exist\n")),
        ("GET", "/team%2Fa/one", "", (404, "group does not exist\n")),
        ("PUT", "/team%2Fa", "", (405, "Method Not Allowed\n")),
        ("DELETE", "/other", "", (404, "group namespace does not exist\n")),
    ] {
        assert_eq!(
            send(&client, method, &format!("{base}{path}"), body).await,
            (status, expected.to_owned()),
            "{path}"
        );
    }
    let language = if expr.contains('{') { Language::LogQl } else { Language::PromQl };
    let answer = client.get(&format!("{base}/team%2Fa/two%2F2")).await;
    assert_eq!(answer.header("content-type"), "application/yaml");
    let group = read_group(&answer.text(), language).unwrap();
    assert_eq!((group.name.as_str(), group.interval_ms, group.rules.len()), ("two/2", Some(60_000), 1));
    let list = client.get(base).await.text();
    assert!(list.starts_with("team/a:\n") && list.contains("name: two/2"), "{list}");
    assert_eq!(client.get(&format!("{base}/team%2Fa")).await.text(), list);
    assert_eq!(send(&client, "DELETE", &format!("{base}/team%2Fa"), "").await, (202, ACCEPTED.to_owned()));
    assert!(is_empty(&client));
}

#[tokio::test]
async fn mimirtool_loads_lists_and_synchronises() {
    for base in MIMIR {
        loads_lists_and_synchronises(base, "up == 0", (200, "{}\n")).await;
    }
}

#[tokio::test]
async fn lokitool_loads_lists_and_synchronises() {
    for base in LOKI {
        let expr = "count_over_time({app=\"a\"}[1m]) > 0";
        loads_lists_and_synchronises(base, expr, (404, "no rule groups found\n")).await;
    }
}

#[tokio::test]
async fn tenants_and_languages_have_their_own_groups() {
    let client = Client::new();
    let post = async |path: &str, tenant: &str, expr: &str| {
        client.post(path, &[("x-scope-orgid", tenant)], yaml("g", expr)).await.status.as_u16()
    };
    assert_eq!(post("/config/v1/rules/n", "a", "up").await, 202);
    assert_eq!(post("/api/prom/rules/n", "a", "rate({b=\"c\"}[1m])").await, 202);
    for (path, tenant, expected) in [
        ("/config/v1/rules/n/g", "a", "expr: up"),
        ("/loki/api/v1/rules/n/g", "a", "rate({b="),
        ("/config/v1/rules/n/g", "b", "group does not exist"),
    ] {
        let text = client.get_with(path, &[("x-scope-orgid", tenant)]).await.text();
        assert!(text.contains(expected), "{path} {tenant}: {text}");
    }
}

#[tokio::test]
async fn bad_groups_are_refused_and_not_stored() {
    let client = Client::new();
    let good = yaml("g", "up");
    let huge = format!("{good}#{}", "x".repeat(10 << 20));
    for (path, body, status, expected) in [
        ("/n", huge.as_str(), 400, "http: request body too large\n"),
        ("/n", "name: g\nrules: {", 400, "unable to decode rule group: line "),
        (
            "/n",
            "name: g\nrule: []",
            400,
            "unable to decode rule group: line 2, column 1: unknown field \"rule\", did you",
        ),
        ("/n", "{\"name\": 5, \"rules\": [5]}", 400, "unable to decode rule group: line 1"),
        ("/n", "", 400, "Groupname must not be empty\n"),
        (
            "/n",
            "name: g\nrules:\n- alert: A\n  expr: sum(\n",
            400,
            "line 3, column 3: group \"g\", rule 1, \"A\": could not",
        ),
        ("/n", "name: a/../b\nrules: []", 400, "invalid groupname: path traversal not allowed\n"),
        ("/a%2F..%2Fb", good.as_str(), 400, "invalid namespace: path traversal not allowed\n"),
        ("/%2Fetc%2Frules.yml", good.as_str(), 403, "namespace is protected, no modification allowed"),
        ("/%FF", good.as_str(), 400, "Invalid UTF-8 in `namespace`"),
    ] {
        for base in MIMIR {
            let (found, text) = send(&client, "POST", &format!("{base}{path}"), body).await;
            assert!(found == status && text.contains(expected), "{path}: {found} {text}");
        }
    }
    assert!(is_empty(&client));
}

#[tokio::test]
async fn a_group_needs_one_tenant() {
    let client = Client::with(ApiConfig { require_tenant: true, ..ApiConfig::default() });
    for base in MIMIR.iter().chain(&LOKI) {
        for headers in [&[][..], &[("x-scope-orgid", "a|b")], &[("x-scope-orgid", "a"), ("x-scope-orgid", "b")]] {
            let answer = client.post(&format!("{base}/n"), headers, yaml("g", "up")).await;
            let error = answer.json();
            assert_eq!((answer.status.as_u16(), &error["errorType"]), (400, &"bad_data".into()), "{base} {headers:?}");
            assert!(error["error"].as_str().unwrap().starts_with("no valid org id found"), "{error}");
        }
    }
    assert!(is_empty(&client));
}

#[tokio::test]
async fn a_cluster_that_cannot_store_says_why() {
    let client = Client::new();
    for (why, status, expected) in [
        (NotStored::Limit("per-user rules limit: 3".to_owned()), 400, "per-user rules limit: 3\n"),
        (NotStored::Level("finish the upgrade first".to_owned()), 409, "finish the upgrade first\n"),
        (
            NotStored::Unavailable("no leader".to_owned()),
            503,
            r#"{"status":"error","errorType":"server_error","error":"no leader"}"#,
        ),
    ] {
        *client.cluster.rules.refuse.lock().unwrap() = Some(why);
        for (method, path) in [("POST", "/rules/n"), ("DELETE", "/rules/n"), ("DELETE", "/api/prom/rules/n/g")] {
            let answer = send(&client, method, path, &yaml("g", "up")).await;
            assert_eq!(answer, (status, expected.to_owned()), "{method} {path}");
        }
    }
}

#[tokio::test]
async fn names_stay_text_in_paths_and_yaml() {
    let client = Client::new();
    let names = ["true", "null", "~", "1.0", "a: b # c", "- x", "é/ü", "\"q\" 'q'", "a\nb", "{a}", "%2F", "0x1F", " "];
    for name in names {
        let path = format!("/config/v1/rules/{}", enc(name).replace('+', "%20"));
        let group = Group { name: name.to_owned(), ..Group::default() }.to_yaml().unwrap();
        assert_eq!(send(&client, "POST", &path, &group).await, (202, ACCEPTED.to_owned()), "{group}");
        let text = client.get(&format!("{path}/{}", enc(name).replace('+', "%20"))).await.text();
        assert_eq!(read_group(&text, Language::PromQl).map(|group| group.name), Ok(name.to_owned()), "{text}");
    }
    let text = client.get("/config/v1/rules").await.text();
    let listed: BTreeMap<String, Vec<BTreeMap<String, serde_json::Value>>> =
        trine_query::go::yaml::read(&text).unwrap();
    let mut sorted = names;
    sorted.sort_unstable();
    assert_eq!(listed.keys().map(String::as_str).collect::<Vec<_>>(), sorted, "{text}");
}

/// Grafana takes a group without a configuration for one that is being deleted.
#[tokio::test]
async fn groups_of_files_are_shown_to_grafana_and_protected() {
    let client = Client::new();
    let rule = RuleStatus {
        name: "job:up:sum".to_owned(),
        query: "sum by (job) (up)".to_owned(),
        labels: BTreeMap::new(),
        health: Health::Ok,
        last_error: None,
        evaluation_s: 0.0,
        last_evaluation_ms: 0,
        alerting: None,
    };
    let group = |file: &str| GroupStatus {
        language: Language::PromQl,
        file: file.to_owned(),
        name: "g".to_owned(),
        interval_ms: 60_000,
        limit: 0,
        evaluation_s: 0.0,
        last_evaluation_ms: 0,
        rules: vec![rule.clone()],
    };
    let groups = vec![group("/etc/a.yml"), group("deleted a moment ago")];
    *client.cluster.rules.states.lock().unwrap() = RuleStates { groups, warnings: Vec::new() };
    let grafana = [("user-agent", "Grafana/12.1.0")];
    let list = client.get_with("/config/v1/rules", &grafana).await.text();
    assert!(list.starts_with("/etc/a.yml:\n") && list.contains("sum by (job) (up)"), "{list}");
    assert!(!list.contains("deleted"), "{list}");
    assert_eq!(client.get("/config/v1/rules").await.text(), "{}\n", "tools that synchronise would delete it");
    let one = client.get("/config/v1/rules/%2Fetc%2Fa.yml/g").await;
    assert_eq!(read_group(&one.text(), Language::PromQl).unwrap().rules[0].name(), "job:up:sum");
    assert_eq!(client.get_with("/api/prom/rules", &grafana).await.status, 404);
    for path in ["/%2Fetc%2Fa.yml", "/%2Fetc%2Fa.yml/g"] {
        assert_eq!(send(&client, "DELETE", &format!("/config/v1/rules{path}"), "").await.0, 403, "{path}");
    }
}

#[tokio::test]
async fn grafana_learns_that_rules_can_be_edited() {
    let client = Client::new();
    let mimir = client.on(server::mimir_router);
    for path in ["/api/v1/status/buildinfo", "/prometheus/api/v1/status/buildinfo"] {
        let info = mimir.get(path).await.json();
        let features = info["data"]["features"].as_object().unwrap();
        assert_eq!(features["ruler_config_api"], "true");
        assert!(features.values().all(serde_json::Value::is_string), "{info}");
    }
}
