//! A client without a token, which tries each pod from the moment that it has an address.
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use futures::future::join_all;
use reqwest::StatusCode;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;

use super::shell::PORT;
use crate::client::http_builder;
use crate::error::{Error, Result};
use crate::scenario::check::require;

const PACE: Duration = Duration::from_millis(100);
/// Short, because an address whose pod is gone holds the other pods' requests back.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(500);
const TIMEOUT: Duration = Duration::from_secs(10);
/// Port, path and body of requests that an open node answers with 2xx.
const REQUESTS: [(u16, &str, Option<&str>); 8] = [
    (PORT, "/admin/v1/cluster", None),
    (
        PORT,
        "/v1/logs",
        Some(r#"{"resourceLogs": [{"scopeLogs": [{"logRecords": [{"body": {"stringValue": "x"}}]}]}]}"#),
    ),
    (8080, "/api/v1/query?query=chaos_fact", None),
    (4318, "/v1/traces", Some(r#"{"resourceSpans": []}"#)),
    (PORT, "/metrics", None),
    (3100, "/loki/api/v1/labels", None),
    (4318, "/v1/metrics", Some(r#"{"resourceMetrics": []}"#)),
    (3200, "/api/search/tags", None),
];

#[derive(Debug, Default)]
struct Seen {
    refused_count: u64,
    /// URLs that gave 2xx.
    served: BTreeSet<String>,
}

/// The running client.
#[derive(Debug)]
pub(super) struct Anonymous {
    stop: oneshot::Sender<()>,
    task: JoinHandle<Seen>,
}

impl Anonymous {
    pub(super) fn start(state: &Path) -> Self {
        let (stop, stopped) = oneshot::channel();
        Self { stop, task: tokio::spawn(ask_until(stopped, state.to_owned())) }
    }

    /// Fails if any request was served.
    pub(super) async fn finish(self) -> Result<()> {
        drop(self.stop);
        let seen = self.task.await.map_err(|e| Error::Promise { promise: "the harness", evidence: e.to_string() })?;
        println!("without a token: {} requests got 401, {} URLs were served", seen.refused_count, seen.served.len());
        require(seen.served.is_empty() && seen.refused_count > 0, "no request without a token is served", seen)
    }
}

async fn ask_until(mut stopped: oneshot::Receiver<()>, state: PathBuf) -> Seen {
    // The certificate names the Service, and no pod.
    let builder = http_builder().tls_danger_accept_invalid_certs(true).connect_timeout(CONNECT_TIMEOUT);
    let http = builder.timeout(TIMEOUT).build().expect("an HTTP client can be built");
    let mut seen = Seen::default();
    for (port, path, body) in REQUESTS.into_iter().cycle() {
        if tokio::time::timeout(PACE, &mut stopped).await.is_ok() {
            break;
        }
        let ask = |pod: IpAddr| {
            let url = format!("https://{pod}:{port}{path}");
            let request = body.map_or_else(|| http.get(&url), |body| http.post(&url).body(body));
            request.header("content-type", "application/json").send()
        };
        for reply in join_all(pods(&state).into_iter().map(ask)).await.into_iter().flatten() {
            seen.refused_count += u64::from(reply.status() == StatusCode::UNAUTHORIZED);
            if reply.status().is_success() {
                seen.served.insert(reply.url().to_string());
            }
        }
    }
    seen
}

/// The network plugin of each machine has a file for each address, before the API server knows it.
fn pods(state: &Path) -> Vec<IpAddr> {
    let entries = |folder: PathBuf| std::fs::read_dir(folder).into_iter().flatten().flatten();
    let files = entries(state.to_owned()).flat_map(|machine| entries(machine.path().join("lib/cni/networks/pods")));
    files.filter_map(|file| file.file_name().to_str()?.parse().ok()).collect()
}
