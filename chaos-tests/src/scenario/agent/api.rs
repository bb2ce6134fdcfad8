//! A mock of Kubernetes' API on loopback. It lists and watches the pods of one node, and nothing else.
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::{JoinHandle, JoinSet};

use super::pod::{NODE, Phase, Pod};
use crate::error::{Result, io};

/// Longest silence of a watch.
const QUIET_MAX: Duration = Duration::from_secs(20);

/// A running server. It ends when this is dropped.
pub(super) struct Api {
    pub(super) at: SocketAddr,
    history: watch::Sender<History>,
    task: JoinHandle<()>,
}

/// The pods of now, and all changes so far. The version of a change is its position, from 1.
#[derive(Default)]
struct History {
    pods: BTreeMap<String, Value>,
    events: Vec<String>,
}

impl Api {
    pub(super) async fn start() -> Result<Self> {
        let listener = TcpListener::bind("127.0.0.1:0").await.map_err(io("listen as Kubernetes"))?;
        let at = listener.local_addr().map_err(io("listen as Kubernetes"))?;
        let history = watch::Sender::new(History::default());
        Ok(Self { at, task: tokio::spawn(accept(listener, history.clone())), history })
    }

    /// Content of a kubeconfig file that leads here.
    pub(super) fn kubeconfig(&self) -> String {
        let file = json!({
            "current-context": "mock",
            "contexts": [{"name": "mock", "context": {"cluster": "mock", "user": "mock"}}],
            "clusters": [{"name": "mock", "cluster": {"server": format!("http://{}", self.at)}}],
            "users": [{"name": "mock", "user": {"token": "a token of the test"}}],
        });
        file.to_string()
    }

    /// Adds or changes a pod.
    pub(super) fn put(&self, pod: &Pod, phase: Phase) {
        self.history.send_modify(|history| {
            let object = pod.object(phase, history.events.len() + 1);
            let before = history.pods.insert(pod.name.clone(), object.clone());
            history.record(if before.is_some() { "MODIFIED" } else { "ADDED" }, &object);
        });
    }

    pub(super) fn delete(&self, pod: &Pod) {
        self.history.send_modify(|history| {
            history.pods.remove(&pod.name);
            history.record("DELETED", &pod.object(Phase::Succeeded, history.events.len() + 1));
        });
    }

    /// Whether a client watches now.
    pub(super) fn is_watched(&self) -> bool {
        self.history.receiver_count() > 0
    }
}

impl Drop for Api {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl History {
    fn record(&mut self, kind: &str, object: &Value) {
        self.events.push(format!("{}\n", json!({"type": kind, "object": object})));
    }

    fn list(&self) -> Value {
        let items: Vec<&Value> = self.pods.values().collect();
        json!({"kind": "PodList", "metadata": {"resourceVersion": self.events.len().to_string()}, "items": items})
    }
}

async fn accept(listener: TcpListener, history: watch::Sender<History>) {
    let mut connections = JoinSet::new();
    while let Ok((client, _)) = listener.accept().await {
        connections.spawn(serve(client, history.clone()));
        // Connections end with errors, because the agent is killed.
        while connections.try_join_next().is_some() {}
    }
}

/// Answers one request of HTTP/1.1. The end of the connection ends the body.
async fn serve(client: TcpStream, history: watch::Sender<History>) -> std::io::Result<()> {
    client.set_nodelay(true)?;
    let mut client = BufReader::new(client);
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        if client.read_line(&mut head).await? == 0 {
            return Ok(());
        }
    }
    let target = head.split(' ').nth(1).unwrap_or_default();
    let url = reqwest::Url::parse(&format!("http://mock{target}")).map_err(std::io::Error::other)?;
    let query: BTreeMap<String, String> = url.query_pairs().into_owned().collect();
    let is_for_node =
        query.get("fieldSelector").is_some_and(|fields| fields.contains(&format!("spec.nodeName={NODE}")));
    if url.path() != "/api/v1/pods" || !is_for_node {
        return client.write_all(b"HTTP/1.1 403 Forbidden\r\nconnection: close\r\n\r\n").await;
    }
    client.write_all(b"HTTP/1.1 200 OK\r\ncontent-type: application/json\r\nconnection: close\r\n\r\n").await?;
    if !query.contains_key("watch") {
        let list = history.borrow().list().to_string();
        return client.write_all(list.as_bytes()).await;
    }
    let mut version: usize = query.get("resourceVersion").and_then(|text| text.parse().ok()).unwrap_or(0);
    let mut history = history.subscribe();
    loop {
        let events = history.borrow_and_update().events.get(version..).unwrap_or_default().to_vec();
        version += events.len();
        // An empty line keeps a quiet watch from counting as dead.
        client.write_all(format!("{}\n", events.concat()).as_bytes()).await?;
        if let Ok(changed) = tokio::time::timeout(QUIET_MAX, history.changed()).await {
            changed.map_err(std::io::Error::other)?;
        }
    }
}
