//! Prometheus, OpenTelemetry's SDK and the agent write over TLS to a cluster that requires credentials.
use std::path::{Path, PathBuf};
use std::process::Command;

use rustix::process::Signal;
use serde_json::{Value, json};
use tempfile::TempDir;
use trine_test_kit::{Cluster, Http, Program, binary, installed, output_of, own_address, until};

use super::PATIENCE;
use super::no_drop::{metric, scrapes};
use super::tls::{Authority, publish};
use crate::harness::{Agent, sdk_python};

const EXPORTER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/system/edges/one_span.py");
/// First token of the cluster, with all rights.
const TOKEN: &str = "the-first-token-of-a-test-with-all-rights";
const OLD_KEY: &str = "the old key of a test";
const NEW_KEY: &str = "the new key of a test";

/// A cluster with a key and TLS.
struct Secured {
    cluster: Cluster,
    authority: Authority,
    /// HTTPS address of the first node.
    url: String,
    files: TempDir,
}

impl Secured {
    async fn start(nodes_count: usize) -> Self {
        let (files, authority) = (tempfile::tempdir().unwrap(), Authority::new());
        let file = |name: &str| files.path().join(name);
        publish(files.path(), 0, &authority.issue("127.0.0.1"));
        std::fs::write(file("ca.pem"), &authority.pem).unwrap();
        std::fs::write(file("token"), TOKEN).unwrap();
        let cluster = Cluster::builder(nodes_count)
            .on_localhost()
            .settings(&[
                &format!("tls.certificate_file={:?}", file("current/tls.crt")),
                &format!("tls.key_file={:?}", file("current/tls.key")),
                &format!("tls.client_authority_file={:?}", file("ca.pem")),
                &format!("access.token_file={:?}", file("token")),
                &format!("cluster.key={OLD_KEY:?}"),
                "tls.allow_plain=true",
                "cluster.shards=2",
            ])
            .start()
            .await;
        cluster.settle().await;
        let url = cluster.url.replace("http://", "https://");
        let secured = Self { cluster, authority, url, files };
        until("settings", PATIENCE, || secured.get("/admin/v1/settings", &[])).await;
        secured.admin(&["settings", "set", "access.mode=required"]);
        until("a refusal", PATIENCE, || async {
            let status = secured.cluster.http.try_get("/api/v1/labels", &[]).await?.status;
            if status == 401 { Ok(()) } else { Err(status.to_string()) }
        })
        .await;
        secured
    }

    fn file(&self, name: &str) -> PathBuf {
        self.files.path().join(name)
    }

    fn admin(&self, arguments: &[&str]) -> String {
        let mut command = Command::new(binary());
        command.arg("admin").args(arguments).args(["--url", &self.url, "--ca-file"]).arg(self.file("ca.pem"));
        output_of(command.env("TRINE_TOKEN", TOKEN))
    }

    async fn get(&self, path: &str, query: &[(&str, &str)]) -> Result<Value, String> {
        let bearer = format!("Bearer {TOKEN}");
        Ok(self.cluster.http.get_with(path, query, &[("authorization", &bearer)]).await.success()?.json())
    }

    /// Makes a token for writes, and returns its value.
    async fn token(&self, name: &str) -> String {
        let token = json!({"name": name, "scopes": ["ingest"], "tenants": ["default"]});
        let request = self.authority.client(None).post(format!("{}/admin/v1/tokens", self.url)).bearer_auth(TOKEN);
        let made: Value = request.json(&token).send().await.unwrap().json().await.unwrap();
        made["token"].as_str().unwrap().to_owned()
    }

    /// Writes the configuration of a Prometheus at `at` whose only credential is a certificate with this name.
    async fn configure(&self, at: &str, name: &str) {
        self.token(name).await;
        let [certificate, key] = self.authority.issue(name);
        std::fs::write(self.file(&format!("{name}.crt")), certificate).unwrap();
        std::fs::write(self.file(&format!("{name}.key")), key).unwrap();
        let url = &self.url;
        let text = format!(
            "global: {{scrape_interval: 1s}}
scrape_configs: [{{job_name: p, static_configs: [{{targets: ['{at}']}}]}}]
remote_write:
- url: {url}/api/v1/write
  queue_config: {{batch_send_deadline: 200ms, max_backoff: 500ms}}
  tls_config: {{ca_file: ca.pem, cert_file: {name}.crt, key_file: {name}.key}}
"
        );
        std::fs::write(self.file("prometheus.yml"), text).unwrap();
    }

    async fn wait_used(&self, name: &str) {
        until(&format!("a request of {name}"), PATIENCE, || async {
            let tokens = self.get("/admin/v1/tokens", &[]).await?;
            let is_used = |token: &Value| token["name"] == name && token["values"][0]["last_used_from"] == "127.0.0.1";
            if tokens.as_array().unwrap().iter().any(is_used) { Ok(()) } else { Err(tokens.to_string()) }
        })
        .await;
    }
}

fn start_prometheus(dir: &Path, at: &str) -> Program {
    let mut command = Command::new(installed("prometheus", "prometheus"));
    command.arg(format!("--config.file={}", dir.join("prometheus.yml").display()));
    command.arg(format!("--storage.tsdb.path={}", dir.join("prometheus").display()));
    Program::start("prometheus", command.arg(format!("--web.listen-address={at}")), dir)
}

#[tokio::test]
async fn prometheus_loses_no_sample_while_certificates_and_the_cluster_key_change() {
    let mut secured = Secured::start(3).await;
    let at = own_address().to_string();
    let prometheus = Http::new(&format!("http://{at}"));
    secured.configure(&at, "old").await;
    let program = start_prometheus(secured.files.path(), &at);
    secured.wait_used("old").await;
    publish(secured.files.path(), 1, &secured.authority.issue("127.0.0.1"));
    secured.configure(&at, "new").await;
    program.signal(Signal::HUP);
    secured.wait_used("new").await;
    // Prometheus itself may skip a scrape when it replaces its queue.
    let before = scrapes(&prometheus).await.unwrap().len();

    // The first node stops right after this change, and must still store its record.
    secured.admin(&["token", "revoke", "old"]);
    for (key, second) in [(OLD_KEY, NEW_KEY), (NEW_KEY, OLD_KEY), (NEW_KEY, "")] {
        secured.cluster.set(&[&format!("cluster.key={key:?}"), &format!("cluster.second_key={second:?}")]);
        for n in 0..3 {
            secured.cluster.restart(n).await;
        }
    }
    let made = until("more scrapes", PATIENCE, || async {
        Some(scrapes(&prometheus).await?).filter(|made| made.len() > before).ok_or_else(|| "none".to_owned())
    })
    .await;
    until("every scrape in the cluster", PATIENCE, || async {
        let answer = secured.get("/api/v1/query", &[("query", "up{job=\"p\"}[10m]")]).await?;
        let stored = answer["data"]["result"][0]["values"].as_array().cloned().unwrap_or_default();
        made[before..].iter().find(|scrape| !stored.contains(scrape)).map_or(Ok(()), |lost| Err(lost.to_string()))
    })
    .await;
    assert_eq!(metric(&prometheus, "prometheus_remote_storage_samples_failed_total").await, Ok(0.0));
    let trail = secured.admin(&["audit"]);
    assert!(trail.contains("DELETE /admin/v1/tokens/old"), "{trail}");
}

#[tokio::test]
async fn the_sdk_exports_over_grpc_and_http_with_tls_and_a_token() {
    let mut exporter = Command::new(sdk_python());
    let secured = Secured::start(1).await;
    exporter.arg(EXPORTER).env_clear().env("OTEL_EXPORTER_OTLP_ENDPOINT", &secured.url);
    exporter.env("OTEL_EXPORTER_OTLP_CERTIFICATE", secured.file("ca.pem"));
    exporter.env("OTEL_EXPORTER_OTLP_HEADERS", format!("authorization=Bearer%20{}", secured.token("sdk").await));
    output_of(&mut exporter);
    let names = secured.get("/api/search/tag/name/values", &[]).await.unwrap();
    assert_eq!(names["tagValues"], json!(["grpc", "http"]));
}

#[tokio::test]
async fn an_agent_keeps_its_lines_until_its_token_is_right() {
    let (secured, agent) = (Secured::start(1).await, Agent::new());
    agent.write("config.yml", &super::agent::files_config("secured", "[]"));
    agent.write("app.log", "sent in secret\n");
    agent.write("token", "a wrong token");
    agent.write("ca.pem", &secured.authority.pem);
    let _program = agent.start(&["--url", &secured.url, "--ca-file", "ca.pem", "--token-file", "token"]).await;
    agent.status("a refusal", |status| status["clients"][0]["last_error"].to_string().contains("401")).await;
    agent.write("token", &format!("{}\n", secured.token("agent").await));
    agent.status("an acknowledged line", |status| status["clients"][0]["acknowledged_lines"] == 1).await;
    let answer = secured.get("/loki/api/v1/query_range", &[("query", r#"{job="secured"}"#)]).await.unwrap();
    assert_eq!(answer["data"]["result"][0]["values"][0][1], "sent in secret", "{answer}");
}
