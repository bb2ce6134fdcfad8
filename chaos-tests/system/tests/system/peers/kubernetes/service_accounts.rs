//! An agent writes with the token of its service account, and needs no stored secret.
use serde_json::json;
use trine_test_kit::{ApiServer, Cluster, output_of, until};

use crate::harness::Agent;
use crate::peers::{TIMEOUT, text, trine, until_settings};

const OPERATOR: &str = "the token of an operator, which is long enough";
const CONFIG: &str = "scrape_configs: [{job_name: app, static_configs: [{labels: {job: app, __path__: FILE}}]}]";

#[tokio::test]
async fn an_agent_writes_with_a_projected_token_that_kubernetes_renews() {
    let Some(api) = ApiServer::around_test() else { return };
    api.install_roles("ops", &["agent.enabled=true", "agent.serviceAccountToken=true"]).await;
    let own_token = api.mount_account("ops", "trine").await;
    let token_file = format!("access.token_file={}", api.write("operator", OPERATOR).display());
    let issuer = ["access.issuers.pods.kubernetes=true", r#"access.issuers.pods.audiences=["trine"]"#];
    let node = Cluster::builder(1).settings(&issuer).settings(&[&token_file]).start().await;
    until_settings(&node).await;
    let admin = |arguments: &[&str]| output_of(trine(node.first(), arguments).env("TRINE_TOKEN", OPERATOR));
    let grant = |name: &str| {
        let claims = [json!({"name": "sub", "value": "system:serviceaccount:ops:trine-agent"})];
        json!([{"name": name, "issuer": "pods", "claims": claims, "scopes": ["ingest"], "tenants": ["prod"], "only": []}])
    };
    // The Job of the chart runs this command. Here it runs with old values, and then with new ones.
    for name in ["old", "agents"] {
        admin(&["admin", "grant", "sync", "helm.", &grant(name).to_string()]);
    }
    let listed = admin(&["admin", "grant", "list"]);
    assert!(listed.contains("helm.agents") && !listed.contains("helm.old"), "{listed}");
    admin(&["admin", "token", "create", "ops", "--scope", "admin"]);
    admin(&["admin", "settings", "set", "access.mode=required"]);

    let projected = async |account: &str| {
        let path = format!("/api/v1/namespaces/ops/serviceaccounts/{account}/token");
        let answer = api.post(&path, &json!({"spec": {"audiences": ["trine"], "expirationSeconds": 3600}})).await;
        text(&answer["status"]["token"]).to_owned()
    };
    for (token, status, reason) in [
        (own_token, 401, "another audience"),
        (projected("trine").await, 403, "system:serviceaccount:ops:trine"),
        (projected("trine-agent").await, 403, "does not have the scope read"),
    ] {
        until(reason, TIMEOUT, || async {
            let reply =
                node.http.get_with("/api/v1/labels", &[], &[("authorization", &format!("Bearer {token}"))]).await;
            if reply.status == status && reply.text().contains(reason) { Ok(()) } else { Err(reply.text()) }
        })
        .await;
    }

    let agent = Agent::new();
    agent.write("config.yml", &CONFIG.replace("FILE", &agent.write("app.log", "first\n").to_string_lossy()));
    agent.write("token", &projected("trine").await);
    let _program = agent.start(&["--url", &node.url, "--token-file", "token"]).await;
    agent.status("a refusal", |status| status.to_string().contains("no grant")).await;
    agent.write("token", &projected("trine-agent").await);
    until("the line that was refused at first", TIMEOUT, || async {
        let lines = admin(&["query", "logql", r#"{job="app"}"#, "--tenant", "prod"]);
        if lines.contains("first") { Ok(()) } else { Err(lines) }
    })
    .await;
}
