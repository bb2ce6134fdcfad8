//! Rules, settings and tokens come back with a restore. Alerts and tokens wait until the operator confirms it.
use std::time::Duration;

use reqwest::{Method, RequestBuilder, StatusCode};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::alertmanager::{Alertmanager, Webhook};
use crate::client::{Client, TIMEOUT, chain};
use crate::cluster::{Cluster, Options};
use crate::error::{Error, Result, io};
use crate::fact::now_ms;
use crate::scenario::check::require;
use crate::wait;

/// Time limit of each wait. It is long, because a restored rule first catches up with all times since its backup.
const PATIENCE: Duration = Duration::from_secs(300);
/// Tenant of the rule, because the ledger of the writers must have only their facts.
const TENANT: &str = "rules";
/// Each evaluation fires a new alert, whose label `tick` has the time of the evaluation in seconds.
const RULES: &str = "name: clock\ninterval: 1s\nrules:\n- alert: Tick\n  expr: count_values('tick', vector(time()))\n";
/// Seconds for which alerts fire in a restored cluster without being sent.
const SILENT_S: f64 = 2.0;
const SETTING: (&str, &str) = ("retention.logs", "45d");
/// Token of the operator of a restored cluster. It is in a file of each node, and not in the backup.
const OPERATOR: &str = "the-token-of-the-operator-of-a-test";
const QUERY: &str = "/api/v1/query?query=1";

/// Things in the metadata of the cluster that is backed up.
pub(super) struct Belongings {
    token: String,
}

impl Belongings {
    pub(super) async fn create(cluster: &Cluster) -> Result<Self> {
        let node = Node::new(cluster, 0);
        cluster.change_settings(&[SETTING]).await?;
        let rules = || node.request(Method::POST, "/config/v1/rules/chaos").header("content-type", "application/yaml");
        answered(StatusCode::ACCEPTED, || rules().header("x-scope-orgid", TENANT).body(RULES)).await?;
        let token = json!({ "name": "reader", "scopes": ["read"], "tenants": ["default"] });
        let (_, made) = send(node.request(Method::POST, "/admin/v1/tokens").json(&token)).await?;
        let token = parse(&made)["token"].as_str().map(str::to_owned);
        Ok(Self { token: token.ok_or(Error::Promise { promise: "a cluster makes tokens", evidence: made })? })
    }

    pub(super) async fn are_back(&self, restored: &Cluster) -> Result<()> {
        let node = Node::new(restored, 0);
        let settings = parse(&answered(StatusCode::OK, || node.get("/admin/v1/settings")).await?);
        require(settings["cluster"][SETTING.0] == SETTING.1, "settings come back", settings)?;
        let rules = answered(StatusCode::OK, || node.get("/config/v1/rules").header("x-scope-orgid", TENANT)).await?;
        require(rules.contains("alert: Tick"), "rules come back", rules)
    }
}

/// The Alertmanager and the operator of one restored cluster.
pub(super) struct Witness {
    webhook: Webhook,
    _alertmanager: Alertmanager,
    dir: TempDir,
}

impl Witness {
    pub(super) async fn start() -> Result<Self> {
        let dir = tempfile::Builder::new().prefix("trine-alerts-").tempdir().map_err(io("create a directory"))?;
        let webhook = Webhook::start();
        let alertmanager = Alertmanager::start(dir.path(), webhook.at).await?;
        let config =
            format!("alerting:\n  alertmanagers:\n  - static_configs:\n    - targets: ['{}']\n", alertmanager.at);
        for (name, text) in [("prometheus.yml", config.as_str()), ("token", OPERATOR)] {
            std::fs::write(dir.path().join(name), text).map_err(io(format!("write {name}")))?;
        }
        Ok(Self { webhook, _alertmanager: alertmanager, dir })
    }

    pub(super) fn configure(&self, options: Options) -> Options {
        let config = format!("prometheus.config_file={:?}", self.dir.path().join("prometheus.yml"));
        options.with(&["--set", &config, "--set", &format!("access.token_file={:?}", self.dir.path().join("token"))])
    }

    /// Requires silence and a refused token before the confirmation, and alerts and a valid token after it.
    ///
    /// The cluster asks for tokens from then on.
    pub(super) async fn sees_confirmation(&self, restored: &Cluster, belongings: &Belongings) -> Result<()> {
        let nodes: Vec<Node> = (0..restored.len()).map(|n| Node::new(restored, n)).collect();
        nodes[0].wait_tick(now_ms() as f64 / 1000.0 + SILENT_S).await?;
        let required = json!({ "settings": { "access.mode": "required" } });
        let operator = |method, path| nodes[0].request(method, path).bearer_auth(OPERATOR);
        answered(StatusCode::OK, || operator(Method::PATCH, "/admin/v1/settings").json(&required)).await?;
        for node in &nodes {
            answered(StatusCode::UNAUTHORIZED, || node.get(QUERY)).await?;
            let reply = send(node.get(QUERY).bearer_auth(&belongings.token)).await?;
            require(reply.0 == StatusCode::UNAUTHORIZED, "a restored token is refused until the confirmation", reply)?;
        }
        let early = self.webhook.received();
        require(early.is_empty(), "no alert is sent until the confirmation", early)?;

        let reply = send(operator(Method::POST, "/admin/v1/restore/confirm")).await?;
        require(reply.0.is_success(), "the operator confirms a restore", reply)?;
        for node in &nodes {
            answered(StatusCode::OK, || node.get(QUERY).bearer_auth(&belongings.token)).await?;
        }
        wait::until("an alert after the confirmation", PATIENCE, || async {
            if self.webhook.received().is_empty() { Err("none".to_owned()) } else { Ok(()) }
        })
        .await
    }
}

/// Requests to one node.
struct Node {
    client: Client,
    url: String,
}

impl Node {
    fn new(cluster: &Cluster, n: usize) -> Self {
        Self { client: Client::new(), url: format!("http://{}", cluster.http(n)) }
    }

    fn request(&self, method: Method, path: &str) -> RequestBuilder {
        self.client.http().request(method, format!("{}{path}", self.url)).timeout(TIMEOUT)
    }

    fn get(&self, path: &str) -> RequestBuilder {
        self.request(Method::GET, path)
    }

    /// Waits until the alert of this time in Unix seconds fires, or a later one.
    async fn wait_tick(&self, time_s: f64) -> Result<()> {
        wait::until("an alert of the restored rule", PATIENCE, || async {
            let reply = send(self.get("/api/v1/alerts").header("x-scope-orgid", TENANT)).await;
            let alerts = parse(&reply.map_err(|error| error.to_string())?.1);
            let tick = |alert: &Value| alert["labels"]["tick"].as_str()?.parse::<f64>().ok();
            let mut ticks = alerts["data"]["alerts"].as_array().into_iter().flatten().filter_map(tick);
            if ticks.any(|tick_s| tick_s >= time_s) { Ok(()) } else { Err(alerts.to_string()) }
        })
        .await
    }
}

async fn send(request: RequestBuilder) -> Result<(StatusCode, String)> {
    let failed = |error: reqwest::Error| Error::Request { url: "a node".into(), reason: chain(&error) };
    let reply = request.send().await.map_err(failed)?;
    Ok((reply.status(), reply.text().await.map_err(failed)?))
}

/// Repeats a request until it gets this status, and returns the body.
async fn answered(status: StatusCode, request: impl Fn() -> RequestBuilder) -> Result<String> {
    wait::until(&format!("{status} for {:?}", request()), PATIENCE, || async {
        let reply = send(request()).await.map_err(|error| error.to_string())?;
        if reply.0 == status { Ok(reply.1) } else { Err(format!("{reply:?}")) }
    })
    .await
}

fn parse(text: &str) -> Value {
    serde_json::from_str(text).unwrap_or_else(|_| text.into())
}
