//! Tokens are introduced while Debian's Prometheus writes: it loses no sample, and every node refuses others in the end.
use std::process::Command;
use std::time::Duration;

use serde_json::{Value, json};

use crate::harness::{Cluster, Http, Program, free_tcp_ports, installed, output_of, until};

const PATIENCE: Duration = Duration::from_secs(60);
/// Time after which every node must know a change of tokens.
const KNOWN_AFTER: Duration = Duration::from_secs(5);
const KEY: &str = "a key of tests";

/// Configuration of a Prometheus that scrapes itself, with more lines for its remote write.
fn configuration(at: &str, url: &str, more: &str) -> String {
    format!(
        "global: {{scrape_interval: 1s}}
scrape_configs: [{{job_name: p, static_configs: [{{targets: ['{at}']}}]}}]
remote_write:
- url: {url}/api/v1/write
  queue_config: {{batch_send_deadline: 200ms}}
{more}"
    )
}

async fn metric(of: &Http, name: &str) -> f64 {
    let text = of.get("/metrics", &[]).await.text();
    let values = text.lines().filter(|line| line.starts_with(name)).filter_map(|line| line.rsplit(' ').next());
    values.filter_map(|value| value.parse::<f64>().ok()).sum()
}

/// Calls the admin API with a token.
pub(crate) async fn admin(of: &Http, token: &str, method: reqwest::Method, path: &str, body: Value) -> Value {
    let request = reqwest::Client::new().request(method, format!("{}{path}", of.base())).bearer_auth(token);
    let reply = request.json(&body).send().await.expect("the node answers");
    let (status, text) = (reply.status(), reply.text().await.expect("a body"));
    assert!(status.is_success(), "{path}: {status} {text}");
    serde_json::from_str(&text).expect("JSON")
}

#[tokio::test]
async fn tokens_are_introduced_without_a_lost_sample() {
    let cluster = Cluster::start_with(&[&format!("cluster.key={KEY:?}")]).await;
    let (first, last) = (&cluster.first().http, &cluster.nodes[2].http);
    let at = format!("127.0.0.1:{}", free_tcp_ports(1)[0]);
    let file = cluster.dir().join("prometheus.yml");
    std::fs::write(&file, configuration(&at, &cluster.first().url, "")).unwrap();
    let mut command = Command::new(installed("prometheus", "prometheus"));
    command.arg(format!("--config.file={}", file.display())).arg(format!("--web.listen-address={at}"));
    command.arg(format!("--storage.tsdb.path={}", cluster.dir().join("prometheus").display()));
    command.arg("--web.enable-lifecycle");
    let _program = Program::start("prometheus", &mut command, cluster.dir());
    let prometheus = Http::new(&format!("http://{at}"));
    let stored = async |token: &str| -> Result<usize, String> {
        let headers = [("authorization", format!("Bearer {token}"))];
        let headers: Vec<(&str, &str)> = headers.iter().map(|(name, value)| (*name, value.as_str())).collect();
        let answer = first.get_with("/api/v1/query", &[("query", "up[10m]")], &headers).await.success()?.json();
        Ok(answer["data"]["result"][0]["values"].as_array().map_or(0, Vec::len))
    };
    until("samples without a token", PATIENCE, || async {
        if stored("").await? > 2 { Ok(()) } else { Err("few".to_owned()) }
    })
    .await;

    let set = |mode: &str| json!({"settings": {"access.mode": mode}});
    until("settings of the new cluster", PATIENCE, || async {
        last.try_get("/admin/v1/settings", &[]).await?.success()
    })
    .await;
    let (post, patch) = (reqwest::Method::POST, reqwest::Method::PATCH);
    admin(first, "", patch.clone(), "/admin/v1/settings", set("observe")).await;
    until("the writer in the list", PATIENCE, || async {
        let access = last.try_get("/admin/v1/access", &[]).await?.success()?.json();
        let kinds = access["refused"].as_array().cloned().unwrap_or_default();
        let is_listed = kinds.iter().any(|kind| kind["path"] == "/api/v1/write" && kind["from"] == "127.0.0.1");
        if is_listed { Ok(()) } else { Err(access.to_string()) }
    })
    .await;

    let make = async |name: &str, scope: &str| -> String {
        let tenant = if scope == "admin" { "*" } else { "default" };
        let request = json!({"name": name, "scopes": [scope], "tenants": [tenant]});
        let made = admin(first, "", post.clone(), "/admin/v1/tokens", request).await;
        made["token"].as_str().unwrap().to_owned()
    };
    let (writer, reader, operator) =
        (make("agents", "write").await, make("people", "read").await, make("ops", "admin").await);
    let secret = cluster.dir().join("token");
    std::fs::write(&secret, &writer).unwrap();
    let more = format!("  authorization: {{credentials_file: {}}}\n", secret.display());
    std::fs::write(&file, configuration(&at, &cluster.first().url, &more)).unwrap();
    assert_eq!(prometheus.post("/-/reload", &[], Vec::new()).await.status, 200);
    until("the token in use", PATIENCE, || async {
        let tokens = last.try_get("/admin/v1/tokens", &[]).await?.success()?.json();
        let agents = tokens.as_array().into_iter().flatten().find(|token| token["name"] == "agents").cloned();
        let used = agents.unwrap_or_default()["values"][0]["last_used_from"].clone();
        if used == "127.0.0.1" { Ok(()) } else { Err(tokens.to_string()) }
    })
    .await;

    admin(first, "", patch.clone(), "/admin/v1/settings", set("required")).await;
    for node in &cluster.nodes {
        until("refusals on every node", KNOWN_AFTER, || async {
            let status = node.http.try_get("/api/v1/query", &[("query", "1")]).await?.status;
            if status == 401 { Ok(()) } else { Err(status.to_string()) }
        })
        .await;
    }
    let before = stored(&reader).await.unwrap();
    until("more samples with the token", PATIENCE, || async {
        if stored(&reader).await? > before + 2 { Ok(()) } else { Err("few".to_owned()) }
    })
    .await;
    assert!(stored(&writer).await.unwrap_err().starts_with("403"));

    // The token gets a new value, which the writer then sends as a password.
    let rotated =
        admin(last, &operator, post.clone(), "/admin/v1/tokens/agents/rotate", json!({"overlap_s": 600})).await;
    let password = cluster.dir().join("password");
    std::fs::write(&password, rotated["token"].as_str().unwrap()).unwrap();
    let more = format!("  basic_auth: {{username: any, password_file: {}}}\n", password.display());
    std::fs::write(&file, configuration(&at, &cluster.first().url, &more)).unwrap();
    assert_eq!(prometheus.post("/-/reload", &[], Vec::new()).await.status, 200);
    until("the new value in use", PATIENCE, || async {
        let tokens = admin(first, &operator, reqwest::Method::GET, "/admin/v1/tokens", json!(null)).await;
        let agents = tokens.as_array().into_iter().flatten().find(|token| token["name"] == "agents").cloned();
        let values = agents.unwrap_or_default()["values"].as_array().cloned().unwrap_or_default();
        let are_used = values.len() == 2 && values.iter().all(|value| value["last_used_from"] == "127.0.0.1");
        if are_used { Ok(()) } else { Err(format!("{values:?}")) }
    })
    .await;
    let before = stored(&reader).await.unwrap();
    until("more samples with the new value", PATIENCE, || async {
        if stored(&reader).await? > before + 2 { Ok(()) } else { Err("few".to_owned()) }
    })
    .await;
    for counter in ["prometheus_remote_storage_samples_failed_total", "prometheus_remote_storage_samples_dropped_total"]
    {
        assert_eq!(metric(&prometheus, counter).await, 0.0, "{counter}");
    }

    // Who has lost all tokens has the cluster's key.
    let key = cluster.dir().join("key");
    std::fs::write(&key, KEY).unwrap();
    let mut revoke = Command::new(env!("CARGO_BIN_EXE_trine"));
    revoke
        .args(["admin", "token", "revoke", "people", "--url", &cluster.first().url])
        .arg("--cluster-key-file")
        .arg(&key);
    assert!(output_of(&mut revoke).starts_with("revoked people"));
    for node in &cluster.nodes {
        until("a revoked token refused on every node", KNOWN_AFTER, || async {
            let headers = [("authorization", format!("Bearer {reader}"))];
            let headers: Vec<(&str, &str)> = headers.iter().map(|(name, value)| (*name, value.as_str())).collect();
            let status = node.http.get_with("/api/v1/query", &[("query", "1")], &headers).await.status;
            if status == 401 { Ok(()) } else { Err(status.to_string()) }
        })
        .await;
    }
    until("the revocation in the audit trail", PATIENCE, || async {
        let mut audit = Command::new(env!("CARGO_BIN_EXE_trine"));
        audit.args(["admin", "audit", "--url", &cluster.nodes[1].url]).arg("--cluster-key-file").arg(&key);
        let text = output_of(&mut audit);
        let is_there =
            text.lines().any(|line| line.contains("(cluster key)") && line.contains("DELETE /admin/v1/tokens/people"));
        if is_there { Ok(()) } else { Err(text) }
    })
    .await;
    admin(last, &operator, patch, "/admin/v1/settings", set("off")).await;
}
