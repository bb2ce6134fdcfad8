//! Tokens are introduced while Debian's Prometheus writes: it loses no sample, and every node refuses others in the end.
use std::net::SocketAddr;

use serde_json::json;
use trine_test_kit::{Http, output_of, own_address, until};

use super::{TIMEOUT, admin, prometheus, settled_cluster, spread_timeout, trine, until_settings};

const KEY: &str = "a key of tests";

/// Configuration of a Prometheus that scrapes itself, with more lines for its remote write.
fn configuration(at: SocketAddr, url: &str, more: &str) -> String {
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

#[tokio::test]
async fn tokens_are_introduced_without_a_lost_sample() {
    let cluster = settled_cluster(&[&format!("cluster.key={KEY:?}")]).await;
    let (first, last) = (&cluster.http, &cluster.nodes[2].http);
    let at = own_address();
    let file = cluster.dir().join("prometheus.yml");
    std::fs::write(&file, configuration(at, &cluster.url, "")).unwrap();
    let _program = prometheus::start(&file, at, cluster.dir(), &["--web.enable-lifecycle"]);
    let prometheus = Http::new(&format!("http://{at}"));
    let stored = async |token: &str| -> Result<usize, String> {
        let headers = [("authorization", format!("Bearer {token}"))];
        let headers: Vec<(&str, &str)> = headers.iter().map(|(name, value)| (*name, value.as_str())).collect();
        let answer = first.get_with("/api/v1/query", &[("query", "up[10m]")], &headers).await.success()?.json();
        Ok(answer["data"]["result"][0]["values"].as_array().map_or(0, Vec::len))
    };
    until("samples without a token", TIMEOUT, || async {
        if stored("").await? > 2 { Ok(()) } else { Err("few".to_owned()) }
    })
    .await;

    let set = |mode: &str| json!({"settings": {"access.mode": mode}});
    until_settings(&cluster).await;
    let (post, patch) = (reqwest::Method::POST, reqwest::Method::PATCH);
    admin(first, "", patch.clone(), "/admin/v1/settings", set("observe")).await;
    until("the writer in the list", TIMEOUT, || async {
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
    std::fs::write(&file, configuration(at, &cluster.url, &more)).unwrap();
    assert_eq!(prometheus.post("/-/reload", &[], Vec::new()).await.status, 200);
    until("the token in use", TIMEOUT, || async {
        let tokens = last.try_get("/admin/v1/tokens", &[]).await?.success()?.json();
        let agents = tokens.as_array().into_iter().flatten().find(|token| token["name"] == "agents").cloned();
        let used = agents.unwrap_or_default()["values"][0]["last_used_from"].clone();
        if used == "127.0.0.1" { Ok(()) } else { Err(tokens.to_string()) }
    })
    .await;

    admin(first, "", patch.clone(), "/admin/v1/settings", set("required")).await;
    for node in &cluster.nodes {
        until("refusals on every node", spread_timeout(), || async {
            let status = node.http.try_get("/api/v1/query", &[("query", "1")]).await?.status;
            if status == 401 { Ok(()) } else { Err(status.to_string()) }
        })
        .await;
    }
    let before = stored(&reader).await.unwrap();
    until("more samples with the token", TIMEOUT, || async {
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
    std::fs::write(&file, configuration(at, &cluster.url, &more)).unwrap();
    assert_eq!(prometheus.post("/-/reload", &[], Vec::new()).await.status, 200);
    until("the new value in use", TIMEOUT, || async {
        let tokens = admin(first, &operator, reqwest::Method::GET, "/admin/v1/tokens", json!(null)).await;
        let agents = tokens.as_array().into_iter().flatten().find(|token| token["name"] == "agents").cloned();
        let values = agents.unwrap_or_default()["values"].as_array().cloned().unwrap_or_default();
        let are_used = values.len() == 2 && values.iter().all(|value| value["last_used_from"] == "127.0.0.1");
        if are_used { Ok(()) } else { Err(format!("{values:?}")) }
    })
    .await;
    let before = stored(&reader).await.unwrap();
    until("more samples with the new value", TIMEOUT, || async {
        if stored(&reader).await? > before + 2 { Ok(()) } else { Err("few".to_owned()) }
    })
    .await;
    for counter in ["prometheus_remote_storage_samples_failed_total", "prometheus_remote_storage_samples_dropped_total"]
    {
        assert_eq!(metric(&prometheus, counter).await, 0.0, "{counter}");
    }

    // An operator who has lost all tokens still has the cluster's key.
    let key = cluster.dir().join("key");
    std::fs::write(&key, KEY).unwrap();
    let mut revoke = trine(cluster.first(), &["admin", "token", "revoke", "people"]);
    revoke.arg("--cluster-key-file").arg(&key);
    assert!(output_of(&mut revoke).starts_with("revoked people"));
    for node in &cluster.nodes {
        until("a revoked token refused on every node", spread_timeout(), || async {
            let headers = [("authorization", format!("Bearer {reader}"))];
            let headers: Vec<(&str, &str)> = headers.iter().map(|(name, value)| (*name, value.as_str())).collect();
            let status = node.http.get_with("/api/v1/query", &[("query", "1")], &headers).await.status;
            if status == 401 { Ok(()) } else { Err(status.to_string()) }
        })
        .await;
    }
    until("the revocation in the audit trail", TIMEOUT, || async {
        let text = output_of(trine(&cluster.nodes[1], &["admin", "audit", "--cluster-key-file"]).arg(&key));
        let is_there =
            text.lines().any(|line| line.contains("(cluster key)") && line.contains("DELETE /admin/v1/tokens/people"));
        if is_there { Ok(()) } else { Err(text) }
    })
    .await;
    admin(last, &operator, patch, "/admin/v1/settings", set("off")).await;
}
